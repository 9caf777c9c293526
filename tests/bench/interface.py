"""Compares pollis --interface with Valkey 9.1 on the same veth pair.

usage: scripts/bench interface [--seconds S] [--rounds N] [--stock VERSION] [--loopback]
                               [--against BINARY] [--untuned]

Both servers run on core 1 in one network namespace, and use the same address. The client,
pollis-bench-sockets, runs on core 0 at the other end of the veth, with 64 connections, 100,000 keys
and values of 64 bytes. The servers take turns, and the best of --rounds (2) counts. Each runs
alone, so Valkey's packets do not pass the XDP program.

A veth has no device, so the sender's core would also run the receiver's TCP. RPS therefore steers
the server's packets to core 0, and the client's TCP input is no part of the server's figures. The
server's own driver input also runs on core 0, and so does Valkey's TCP input.

With --loopback the client runs on the servers' host and connects to 127.0.0.1, so that the kernel
carries the connections of both. All threads of Pollis then share core 1.

--untuned measures what a new user sees instead: the stock server's own benchmark program runs at
127.0.0.1, and nothing is pinned by hand. Pollis has no port, and the build of --against has
--interface. It prints the median rate of each server, and the loads that miss their targets.

"CPU" is the processor time of the server's process for each request. "work" is the same
without the time in which Pollis polls and finds nothing. Needs root.
"""
from __future__ import annotations

import argparse
import json
import os
import pathlib
import signal
import statistics

from lab import BUILD, PORT, check, run, stock
from lab.measure.header import print_header
from lab.shared import HOST_IP, Host

SHAPES = [(command, pipeline) for pipeline in (1, 16) for command in ("GET", "SET")]
UNTUNED = {"GET, 1 connection": "-t get -c 1 -n 15000",
           "GET, 50 connections": "-t get -n 40000",
           "GET, 1 connection, pipeline 16": "-t get -c 1 -P 16 -n 200000",
           "GET, 50 connections, pipeline 16": "-t get -P 16 -n 500000",
           "GET on new connections": "-t get -k 0 -n 5000",
           "SET of 100 KB, 16 connections": "-t set -c 16 -d 100000 -n 8000",
           "GET of 100 KB, 16 connections": "-t get -c 16 -n 8000"}  # reads the value of the row before
SMALL_TARGET, LARGE_TARGET = 1.0, 0.8  # of the stock server's rate
SERVER_CORE = min(1, (os.cpu_count() or 1) - 1)


def processor_seconds(pid: int) -> float:
    threads = pathlib.Path(f"/proc/{pid}/task").iterdir()
    return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads) / 1e9


def client(address: str, *options: object) -> str:
    return run("taskset", "-c", "0", f"{BUILD}/app/bench/pollis-bench-sockets", "--server",
               f"{address}:{PORT}", "--keys", "100000", "--quiet", *map(str, options)).stdout


def measure(host: Host, address: str, argv: list[str], seconds: float) -> list[tuple[float, ...]]:
    """For each shape: requests per second, then p99, CPU time and work in microseconds."""
    host.start(argv=[*argv, "--save", "", "--protected-mode", "no"])
    assert host.process
    client(address, "--load-only")
    results: list[tuple[float, ...]] = []
    for command, pipeline in SHAPES:
        before = processor_seconds(host.process.pid)
        out = json.loads(client(address, "--json", "--seconds", seconds, "--warm-up", 0,
                                "--pipeline", pipeline, "--mix", "100:0" if command == "GET" else "0:100"))
        used = processor_seconds(host.process.pid) - before
        check(out["requests"] > 0 and out["errors"] + out["wrong"] + out["missing"] == 0, str(out))
        results.append((out["rps"], out["p99_us"], used * 1e6 / out["requests"],
                        out["server_ns_per_request"] / 1000))
    host.kill(signal.SIGTERM)
    return results


def measure_untuned(host: Host, argv: list[str], benchmark: str) -> list[float]:
    """Returns the requests per second for each load."""
    def rate(options: str) -> float:
        return float(run(benchmark, "--csv", *options.split()).stdout.splitlines()[-1].split('"')[3])

    host.start(argv=[*argv, "--save", ""])
    rate("-t set -n 1000")  # creates the key that GET reads
    rates = [rate(options) for options in UNTUNED.values()]
    host.kill(signal.SIGTERM)
    return rates


def compare_untuned(builds: dict[str, str], peer: stock.Stock, rounds: int) -> None:
    servers = {name: [program] if name == "pollis" else [program, "--interface", "eth0"]
               for name, program in builds.items()}
    servers[peer.name] = [peer.server]
    with Host() as host:
        host.space.join()
        runs = [{name: measure_untuned(host, argv, peer.benchmark) for name, argv in servers.items()}
                for _ in range(rounds)]
    print(f"{'requests/s':34}", *(f"{name:>11}" for name in servers))
    for i, load in enumerate(UNTUNED):
        rates = {name: statistics.median(one[name][i] for one in runs) for name in servers}
        print(f"{load:34}", *(f"{rate:11.0f}" for rate in rates.values()))
        ratio, target = rates["pollis"] / rates[peer.name], LARGE_TARGET if "KB" in load else SMALL_TARGET
        if ratio < target:
            print(f"NOT MET: {load}: {ratio:.2f} of {peer.name}, and the target is {target}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--stock", default="valkey-9.1", choices=stock.VERSIONS)
    parser.add_argument("--loopback", action="store_true")
    parser.add_argument("--against", metavar="BINARY", help="also measure this build of the node")
    parser.add_argument("--untuned", action="store_true")
    args = parser.parse_args()
    address, control_core = ("127.0.0.1", SERVER_CORE) if args.loopback else (HOST_IP, 0)
    builds = {"pollis": f"{BUILD}/app/pollis", **({"other": args.against} if args.against else {})}
    servers = {name: ["taskset", "-c", f"{control_core},{SERVER_CORE}", program,
                      "--lcores", f"0@{control_core},1@{SERVER_CORE}", "--",
                      "--interface", "eth0", "--maxmemory", "128mb"] for name, program in builds.items()}
    peer = stock.find(args.stock).server
    servers[args.stock] = ["taskset", "-c", str(SERVER_CORE), peer, "--bind", address]
    print_header(peer)
    if args.untuned:
        compare_untuned(builds, stock.find(args.stock), args.rounds)
        return
    with Host() as host:
        run("ip", "netns", "exec", host.peer.name, "sh", "-c",
            "echo 1 > /sys/class/net/wire/queues/rx-0/rps_cpus")
        if args.loopback:
            host.space.join()
        rounds = [{name: measure(host, address, argv, args.seconds) for name, argv in servers.items()}
                  for _ in range(args.rounds)]
    print(f"{'command':8}{'pipeline':>8}  {'server':12}{'requests/s':>11}{'p99 us':>8}{'CPU us':>8}"
          f"{'work us':>9}")
    for i, (command, pipeline) in enumerate(SHAPES):
        for name in servers:
            rate, p99, cpu, work = max(one[name][i] for one in rounds)
            print(f"{command:8}{pipeline:8}  {name:12}{rate:11,.0f}{p99:8.0f}{cpu:8.2f}{work:9.2f}")
