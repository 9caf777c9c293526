"""Compares SET with sync-replication with SET + WAIT on Valkey 9.1, and with our
own asynchronous replication. With appendfsync always, it compares it with etcd.

Each primary has one replica. The primary runs on core 1. The replica and the load generator share
core 0.

  sync     Pollis with sync-replication, in a cluster of one shard, on a vhost-user link. The
           replica and the generator take turns in one thread (tests/bench/lossless.c).
  async    the same without sync-replication
  valkey   Valkey 9.1 without cluster mode, over loopback. Each batch of SETs ends with WAIT 1 0.
  always   sync, with appendfsync always on both nodes
  etcd     Put on two members of etcd over loopback, so that each write is synced twice as well.
           h2load sends it by gRPC, always for the same key, with a call for each pipelined request.

The files of always and etcd are on the same disk, in TMPDIR.

Keys have 16 bytes and are drawn from --keys keys that all exist. Values have 64 bytes. The five
run one after the other, --rounds times, and the run with the highest rate counts for each shape.

The targets are at least 4 times Valkey's rate at 64 connections, and at most 1/3 of its median
latency at one connection. The aims are 8 times its rate, and 0.8 of the asynchronous rate.

--against BUILD compares sync, always, async and get, which is async with GET, with another build
folder instead. That needs app/pollis and tests/bench/bench_lossless, compiled with the same
options. The builds alternate, and the median of the changes of all rounds counts. The target is
that no shape is more than 5 % slower.

Needs root, two cores, hugepages (reserved for the run), Valkey 9.1, etcd and h2load
(scripts/install-deps --long).
It builds build/release first, unless POLLIS_BUILD names the build to measure.
Exit status: 1 if a reply was wrong, 2 if a target was missed. The aims do not change it.
"""
from __future__ import annotations

import argparse
import os
import signal
import statistics

from bench.vhost.against import SLOWER_MAX
from lab import BUILD, NODE_IP, ROOT, Hugepages, Missing, Processes, check, keeper, require, stock
from lab.measure import etcd
from lab.measure.generator import Run, reports
from lab.measure.header import print_header, say_verdict
from lab.network import isolate, take_down_on_signals
from lab.vhost import CLIENT_CORE, CLIENT_IP, SERVER_CORE, Link, node_command, shard_options

SHAPES = ((1, 1), (64, 1), (64, 16))  # connections, pipeline
REPLICA_IP = "10.77.0.3"
VALKEY_PORTS = (7380, 7381)
NODE_MB = 768
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")
COMPARED = {"sync": (True, ()), "always": (True, ALWAYS), "async": (False, ()), "get": (False, ())}
ETCD_S_MIN = 1  # 1,024 calls at a time may take longer than a short run
SET_BYTES_MIN = 16 + 64
RATE_MIN, RATE_AIM, LATENCY_MAX, SHARE_AIM = 4, 8, 1 / 3, 0.8


def loads(options: argparse.Namespace, reads: bool = False) -> list[list[object]]:
    """The generator's options for loading the keys, and then for each shape."""
    common: list[object] = ["--json", "--quiet", "--keys", options.keys, "--mix", "100:0" if reads else "0:100"]
    return [[*common, "--load-only", "--connections", 16],
            *([*common, "--connections", connections, "--pipeline", pipeline, "--seconds",
               options.seconds] for connections, pipeline in SHAPES)]


def directives(folder: str, ip: str, mode: bool) -> list[object]:
    return [*shard_options(folder, ip, (NODE_IP, REPLICA_IP)), "--idle-mode", "busy",
            "--dbfilename", f"{ip}.rdb", "--appenddirname", f"{ip}.aof",
            "--maxclients", 1000, "--rx-mbufs", 16383,
            "--profile-dir", f"{ROOT}/drivers-config", "--sync-replication", "yes" if mode else "no"]


def measure_pollis(options: argparse.Namespace, mode: bool, *further: str, build: str = BUILD, reads: bool = False) -> list[Run]:
    with Processes() as processes:
        folder, link = processes.folder, Link(processes.folder)
        argv = node_command(link.virtio(), NODE_MB, *directives(folder, REPLICA_IP, mode), *further,
                            ip=f"{REPLICA_IP}/24", core=CLIENT_CORE,
                            program=f"{build}/tests/bench/bench_lossless")
        for load in loads(options, reads):
            argv += ["run", "--ip", f"{CLIENT_IP}/24", "--server", NODE_IP, *load]
        primary = processes.serve("primary", node_command(link.vhost(), NODE_MB,
                                                          *directives(folder, NODE_IP, mode), *further,
                                                          program=f"{build}/app/pollis"))
        found = reports(processes, argv)[2:]
        keeper.end(keeper.keepers_of(primary.pid), signal.SIGKILL)  # they would wait for the replica
        primary.kill()  # and so would an orderly stop
    for report, replica in zip(found[::2], found[1::2]):
        check(reads or replica["replicated_bytes"] >= report["requests"] * SET_BYTES_MIN,
              f"the replica did not keep up: {replica}, {report['requests']} requests")
    return found[::2]


def start_valkey_pair(processes: Processes, program: str) -> None:
    for core, port in zip((SERVER_CORE, CLIENT_CORE), VALKEY_PORTS):
        follows = [] if core == SERVER_CORE else ["--replicaof", "127.0.0.1", VALKEY_PORTS[0]]
        processes.serve(f"valkey{port}", [
            "taskset", "-c", core, program, "--port", port, "--bind", "127.0.0.1", "--save", "",
            "--dir", processes.folder, "--repl-diskless-sync-delay", 0, *follows])


def measure_valkey(processes: Processes, options: argparse.Namespace, is_loaded: bool) -> list[Run]:
    argv = ["taskset", "-c", CLIENT_CORE, f"{BUILD}/app/bench/pollis-bench-sockets", "--server",
            f"127.0.0.1:{VALKEY_PORTS[0]}", "--wait"]
    fill, *shapes = loads(options)
    if not is_loaded:
        reports(processes, [*argv, *fill])
    return [reports(processes, [*argv, *shape])[0] for shape in shapes]


def measure_etcd(options: argparse.Namespace) -> list[Run]:
    with Processes() as processes:
        url = etcd.start(processes, (SERVER_CORE, CLIENT_CORE))
        # The generator shares its core with the member that does not lead, as ours does.
        core = CLIENT_CORE if url.endswith(f":{etcd.CLIENT_PORT}") else SERVER_CORE
        return [etcd.put(processes, url, core, shape, max(options.seconds, ETCD_S_MIN))
                for shape in SHAPES]


def print_table(best: dict[str, list[Run]]) -> bool:
    """Returns whether the targets are met."""
    print(f"\n{'shape':<16}", *(f"{name + '/s':>9} {'p50 us':>8} {'p99 us':>8}" for name in best))
    for i, (connections, pipeline) in enumerate(SHAPES):
        print(f"{f'set-c{connections}-p{pipeline}-64B':<16}",
              *(f"{runs[i]['rps']:9.0f} {runs[i]['p50_us']:8.1f} {runs[i]['p99_us']:8.1f}"
                for runs in best.values()))
    latency = best["sync"][0]["p50_us"] / best["valkey"][0]["p50_us"]
    rate, share = (best["sync"][1]["rps"] / best[other][1]["rps"] for other in ("valkey", "async"))
    times = f"64 connections reach {rate:.1f} times the rate of Valkey's SET + WAIT"
    print(f"\n{'ok' if rate >= RATE_MIN else 'NOT MET'}: {times}; wanted: at least {RATE_MIN}")
    print(f"{'ok' if latency <= LATENCY_MAX else 'NOT MET'}: one connection has {latency:.3f} of "
          "Valkey's median latency; wanted: at most 1/3")
    print(f"aim {'met' if rate >= RATE_AIM else 'missed'}: {times}; the aim is {RATE_AIM}")
    print(f"aim {'met' if share >= SHARE_AIM else 'missed'}: 64 connections reach {share:.2f} of "
          f"the asynchronous rate; the aim is {SHARE_AIM}")
    on_disk = (f"{ours['rps'] / theirs['rps']:.1f}" for ours, theirs in zip(best["always"], best["etcd"]))
    print(f"with appendfsync always, the shapes reach {', '.join(on_disk)} times the rate of etcd")
    return rate >= RATE_MIN and latency <= LATENCY_MAX


def compare_builds(options: argparse.Namespace) -> bool:
    """Returns whether the target is met."""
    print(f"\n{'shape':<24} {'this/s':>9} {'other/s':>9} {'change':>7} {'range':>13}")
    slower = []
    for name in options.only:
        mode, further = COMPARED[name]
        rounds = []
        for i in range(options.rounds):
            order = -1 if i % 2 else 1
            rounds.append([measure_pollis(options, mode, *further, build=build, reads=name == "get")
                           for build in (BUILD, options.against)[::order]][::order])
        for i, (connections, pipeline) in enumerate(SHAPES):
            shape = f"{name}-c{connections}-p{pipeline}-64B"
            pairs = [(this[i]["rps"], other[i]["rps"]) for this, other in rounds]
            changes = [this / other - 1 for this, other in pairs]
            change = statistics.median(changes)
            print(f"{shape:<24}", *(f"{statistics.median(rates):9.0f}" for rates in zip(*pairs)),
                  f"{change:+7.1%} {100 * min(changes):+6.1f} {100 * max(changes):+6.1f}", flush=True)
            slower += [shape] if change < -SLOWER_MAX else []
    return say_verdict(not slower, f"slower than {options.against} by more than {100 * SLOWER_MAX:.0f} %: "
                       f"{', '.join(slower) or 'no shape'}; wanted: none")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=1, help="of each run (1)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each shape and server (3)")
    parser.add_argument("--keys", type=int, default=1000000, help="number of keys (1000000)")
    parser.add_argument("--against", metavar="BUILD", help="compare with the build in this folder")
    parser.add_argument("--only", nargs="+", choices=COMPARED, default=COMPARED, help="these rows of --against")
    options = parser.parse_args()
    if (os.cpu_count() or 1) < 2:
        raise Missing("needs two cores")
    isolate()
    take_down_on_signals()
    if options.against:
        require(f"{options.against}/app/pollis", f"{options.against}/tests/bench/bench_lossless")
        print_header()
        with Hugepages(2 * NODE_MB):
            return 0 if compare_builds(options) else 2
    valkey = stock.find("valkey-9.1").server
    require(*etcd.PROGRAMS)
    print_header(valkey)
    with Hugepages(2 * NODE_MB), Processes() as peers:
        start_valkey_pair(peers, valkey)
        rounds = [{"sync": measure_pollis(options, True), "async": measure_pollis(options, False),
                   "valkey": measure_valkey(peers, options, i > 0),
                   "always": measure_pollis(options, True, *ALWAYS), "etcd": measure_etcd(options)}
                  for i in range(options.rounds)]
    best = {name: [max(runs, key=lambda report: report["rps"])
                   for runs in zip(*(each[name] for each in rounds))] for name in rounds[0]}
    return 0 if print_table(best) else 2
