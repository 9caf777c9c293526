"""Runs valkey-benchmark over a veth pair against pollis --interface, and against Valkey 9.1.

usage: scripts/bench veth [--rounds N] [--against COMMAND]... [--only TEXT]

The server has core 1, and the client core 0. The servers take turns, each on its own pair. The
table has the median rate of each, and its ratio to Valkey's. --against adds another build of the
node, which may be followed by options.
--only selects the loads whose names contain the text. Needs root.
"""
from __future__ import annotations

import argparse
import contextlib
import statistics

from bench.interface import SERVER_CORE
from lab import BUILD, run, stock
from lab.measure.header import print_header
from lab.shared import HOST_IP, Host

LOADS = {"GET, 1 connection": "-t get -c 1 -n 5000",
         "GET, 50 connections": "-t get -n 15000",
         "GET, 1 connection, pipeline 16": "-t get -c 1 -P 16 -n 60000",
         "GET, 50 connections, pipeline 16": "-t get -P 16 -n 150000",
         "GET, new connections": "-t get -k 0 -n 1200",
         "SET of 100 KB, 16 connections": "-t set -c 16 -d 100000 -n 3000",
         "GET of 100 KB, 16 connections": "-t get -c 16 -d 100000 -n 3000"}


def rate(host: Host, benchmark: str, options: str) -> float:
    out = run("ip", "netns", "exec", host.peer.name, "taskset", "-c", "0", benchmark, "-h", HOST_IP, "--csv", *options.split()).stdout
    return float(out.splitlines()[-1].split('"')[3])


def node(program: str, *options: str) -> list[str]:
    return [program, "--no-shconf", "--lcores", f"0@0,1@{SERVER_CORE}", "--", "--interface", "eth0", *options]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--against", metavar="COMMAND", action="append", default=[])
    parser.add_argument("--only", metavar="TEXT", default="")
    args = parser.parse_args()
    peer = stock.find("valkey-9.1")
    loads = [load for load in LOADS if args.only in load]
    servers = {"pollis": node(f"{BUILD}/app/pollis"),
               **{f"other {i}": node(*command.split()) for i, command in enumerate(args.against, 1)},
               peer.name: ["taskset", "-c", str(SERVER_CORE), peer.server]}
    print_header(peer.server)
    print(f"{'requests/s':34}", *(f"{name:>15}" for name in servers))
    with contextlib.ExitStack() as stack:
        hosts = [Host() for _ in servers]
        for i, (host, argv) in enumerate(zip(hosts, servers.values())):
            host.name += f"-{i}"
            stack.enter_context(host).start(argv=[*argv, "--save", "", "--protected-mode", "no"])
        for load in loads:
            for host in hosts:  # creates the key that GET reads
                rate(host, peer.benchmark, LOADS[load].replace("get", "set") + " -n 800")
            runs = [[rate(host, peer.benchmark, LOADS[load]) for host in hosts] for _ in range(args.rounds)]
            rates = [statistics.median(column) for column in zip(*runs)]
            print(f"{load:34}", *(f"{one:10.0f} {one / rates[-1]:4.2f}" for one in rates), flush=True)
