"""The time of jobs that copy all keys, on the kernel's sockets, and what waits for them meanwhile.

  save       BGSAVE, on a disk where each fsync(), fdatasync() and sync_file_range() takes 10 ms more.
  rewrite    BGREWRITEAOF on such a disk.
  fast-save  BGSAVE on the machine's own disk.
  migration  CLUSTER MIGRATESLOTS of half the slots to another primary, and then back.

The cluster is that of scripts/bench incident. The files have strings, and the migration has mixed
data. Beside each job one client sends a SET every millisecond. Another sends CLUSTER SAVECONFIG every
50 ms, which writes and syncs nodes.conf as a vote does. The servers take turns, and each figure is
the median of the rounds.

Target: a save and a rewrite on the slow disk take at most 3 times as long as the first stock server's.
"""
import argparse
import contextlib
import math
import statistics
import time
from collections.abc import Callable

from bench.incident import Figures, print_table
from bench.incident_shard import (LAST_SLOT, MEMBERS, PATIENCE_S, VOTERS, Nodes, fill, form, info,
                                  running_nodes)
from lab import BUILD, Connection, check, stock, wait_until
from lab.background import Background, running
from lab.localhost import POLLIS, PORTS
from lab.measure.failover_probe import Address, ask
from lab.measure.header import print_header
from lab.migration import ENDS, jobs, tag_in
from lab.network import isolate, take_down_on_signals

SLOW_DISK = f"{BUILD}/tests/bench/slow_disk.so"
TIME = "time, s"
SLOW_TARGET = 3
POLL_S = 0.01


class Probe(Background):
    """Repeats a command, and keeps the time of each reply."""

    def __init__(self, address: Address, pause_s: float, *words: str) -> None:
        super().__init__(words[0], pause_s)
        self.client, self.words = Connection(address, PATIENCE_S), words
        self.waits: list[float] = []

    def turn(self) -> None:
        began = time.monotonic()
        self.client.call(*self.words)
        self.waits.append(time.monotonic() - began)

    def hang_up(self) -> None:
        self.client.close()

    def quantile_us(self, share: float) -> float:
        return sorted(self.waits)[int(share * (len(self.waits) - 1))] * 1e6


def await_files(address: Address) -> None:
    busy = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
    wait_until(lambda: {info(address, "persistence")[name] for name in busy} == {"0"},
               "the file is written", PATIENCE_S, every=POLL_S)


def write_file(command: str) -> Callable[[Nodes], None]:
    def job(nodes: Nodes) -> None:
        primary = nodes.address(MEMBERS[0])
        ask(primary, command)
        await_files(primary)
        status = info(primary, "persistence")
        check(status["rdb_last_bgsave_status"] == status["aof_last_bgrewrite_status"] == "ok", "the job")
    return job


def migrate(nodes: Nodes) -> None:
    ends = [nodes.address(MEMBERS[0]), nodes.address(VOTERS[0])]
    for source, target in (ends, ends[::-1]):
        with Connection(source, PATIENCE_S) as client:
            client.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, LAST_SLOT // 2, "NODE",
                        ask(target, "CLUSTER", "MYID"))
            wait_until(lambda: jobs(client)[0]["state"] in ENDS, "the job ends", PATIENCE_S, every=POLL_S)
            check(jobs(client)[0]["state"] == "success", "the slots have moved")


# The job, its data, and the library that the servers preload.
CASES = {"save": (write_file("BGSAVE"), "strings", SLOW_DISK),
         "rewrite": (write_file("BGREWRITEAOF"), "strings", SLOW_DISK),
         "fast-save": (write_file("BGSAVE"), "strings", None),
         "migration": (migrate, "mixed", None)}


def play(job: Callable[[Nodes], None], nodes: Nodes) -> Figures:
    primary = nodes.address(MEMBERS[0])
    client = Probe(primary, 0.001, "SET", tag_in(LAST_SLOT // 2 + 1, LAST_SLOT), "value")
    vote = Probe(primary, 0.05, "CLUSTER", "SAVECONFIG")
    with running(client, vote):
        began = time.monotonic()
        job(nodes)
        seconds = time.monotonic() - began
    return {TIME: seconds, "SET: p99, us": client.quantile_us(0.99), "SET: longest, us": client.quantile_us(1),
            "nodes.conf: median, us": vote.quantile_us(0.5), "nodes.conf: p90, us": vote.quantile_us(0.9)}


def measure(servers: list[str], case: str, args: argparse.Namespace) -> dict[str, Figures]:
    """All clusters run at once, because the machine's own delays change within seconds."""
    job, data, preload = CASES[case]
    options = ["--save", "", "--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no"]
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(running_nodes(server, options, 0, preload, PORTS[0] + i * len(PORTS)))
                    for i, server in enumerate(servers)]
        for nodes in clusters:
            form(nodes)
            fill(nodes.address(MEMBERS[0]), data, args.megabytes)
        turns = [[play(job, nodes) for nodes in clusters] for _ in range(args.rounds)]
    return {server: {name: statistics.median(figures[name] for figures in rounds) for name in rounds[0]}
            for server, rounds in zip(servers, zip(*turns))}


def limit(case: str, of: dict[str, Figures], against: str | None) -> float:
    theirs = [figures for name, figures in of.items() if name not in (POLLIS, against)]
    return SLOW_TARGET * theirs[0][TIME] if CASES[case][2] and theirs else math.inf


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stock", nargs="*", default=["valkey-9.1"], metavar="NAME", help="versions (valkey-9.1)")
    parser.add_argument("--against", metavar="PATH", help="also measure this Pollis program, such as a release")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--megabytes", type=int, default=500, help="of data (500)")
    parser.add_argument("--rounds", type=int, default=3, help="of each case (3)")
    args = parser.parse_args()
    servers = [POLLIS, *args.stock, *([args.against] if args.against else [])]
    missed = []
    print_header(*(stock.find(name).server for name in args.stock))
    isolate()
    take_down_on_signals()
    for case in args.cases:
        of = measure(servers, case, args)
        print_table(f"{case}, {args.megabytes} MB of {CASES[case][1]}", of)
        missed += [case] if of[POLLIS][TIME] > limit(case, of, args.against) else []
    print(f"\nThe targets were missed: {', '.join(missed)}" if missed else "\nThe targets were met")
    return int(bool(missed))
