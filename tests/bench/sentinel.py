"""Prints the gap that each Sentinel client sees when the primary fails, beside Valkey 9.1.

Pollis is a replica set with its defaults. Valkey has two replicas and three sentinels, with a
down-after-milliseconds of 1000, and always uses kernel sockets. Each failover has a new deployment,
and all libraries write during the same one, each with a pause of 5 ms between its writes.

  kill     kill -9 of the primary. A Valkey sentinel on its host goes on running
  frozen   the primary's host stops, and answers no packet

  default  the library's own timeouts
  connect  a connect timeout of 100 ms; redis-py also tries each sentinel only once
  both     that, and a timeout of 500 ms for replies

  sentinel the library asks the sentinels
  haproxy  it knows only the address of HAProxy, which has app/packaging/haproxy.cfg

The host that fails is the first in each client's list of sentinels, which is the worst place. By
default, redis-py tries a dead sentinel four times, with random pauses that add up to at most 14 s.
go-redis ignores the order, and stays with the sentinel that has answered first.
A library hangs if it has not written 15 s after the other sentinels have named a new primary, or
8 s if the host is frozen.
The limit applies to kill on kernel sockets, with default timeouts.
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import math
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from lab import Missing, Processes, Wires, became, drivers, stock, wait_until
from lab.haproxy import haproxy
from lab.measure.header import print_header, say_verdict
from lab.network import isolate
from lab.sentinel_clients import LIBRARIES, Settings, Writer, program
from lab.sentinels import STOCK, SentinelSet, StockSentinels, WithSentinels

LIMIT = 0.3  # of Valkey's gap
HANG_S = {"kill": 15, "frozen": 8}
TIMEOUTS = {"default": (0, 0), "connect": (100, 0), "both": (100, 500)}  # to connect, and for a reply
FAULTS = {"kill": ("default", "connect"), "frozen": ("default", "both")}  # and their timeouts
SHAPES = {"kernel": "kernel", "taps": "one"}
VALKEY = "valkey"


@contextlib.contextmanager
def by_sentinels(lab: WithSentinels) -> Iterator[Settings]:
    yield Settings(lab.sentinels())


@contextlib.contextmanager
def by_haproxy(lab: WithSentinels) -> Iterator[Settings]:
    with haproxy(lab) as address:
        yield Settings([address], name="")


# A route starts what clients need to reach the primary of a set, and yields their settings. Valkey's
# clients always use its sentinels.
Route = Callable[[WithSentinels], contextlib.AbstractContextManager[Settings]]
ROUTES: dict[str, Route] = {"sentinel": by_sentinels, "haproxy": by_haproxy}


class Case(NamedTuple):
    """One failover."""

    fault: str
    server: str = VALKEY  # or one of SHAPES
    route: str = "sentinel"


LIMITED = Case("kill", "kernel")


class Result(NamedTuple):
    gap_ms: float  # infinite if the library hangs
    lost: int


Results = dict[tuple[Case, str, str], list[Result]]  # also by timeouts and library


def deployment(server: str, *options: str) -> WithSentinels:
    if server == VALKEY:
        return StockSentinels(*options)
    os.environ["POLLIS_SHAPE"] = SHAPES[server]
    return SentinelSet("--maxclients", "256", *options, network=Wires)


def result_of(writer: Writer, struck_s: float, named_s: float) -> Result:
    times = [at for at, _ in writer.writes()]
    gaps = [later - at for at, later in zip(times, times[1:]) if later > struck_s]
    return Result(max(gaps) * 1000 if times[-1] > named_s else math.inf, writer.lost())


def fail_over(case: Case, commands: Mapping[str, Sequence[str]]) -> dict[tuple[str, str], Result]:
    """Returns the results by timeouts and library."""
    def all_write_after(unix_s: float) -> bool:
        return all(writer.has_written_after(unix_s) for writer in writers.values())

    with deployment(case.server) as lab:
        primary = lab.ready()
        with ROUTES[case.route](lab) as settings, Processes() as programs:
            writers = {(timeouts, library): Writer(programs, f"{library}-{timeouts}", argv, settings._replace(
                connect_ms=TIMEOUTS[timeouts][0], reply_ms=TIMEOUTS[timeouts][1]))
                for timeouts in FAULTS[case.fault] for library, argv in commands.items()}
            wait_until(lambda: all_write_after(0), lambda: f"all libraries write: {[w.describe() for w in writers.values() if not w.writes()]}", 60)
            time.sleep(0.5)
            struck_s = time.time()
            if case.fault == "kill":
                lab.strike("kill", primary)
            else:
                lab.freeze_host(primary)
            time.sleep(0.5)  # polls would compete with the election
            lab.await_named(*(who for who in lab.members if who != primary))
            named_s = time.time()
            became(lambda: all_write_after(named_s), HANG_S[case.fault], every=0.25)
            return {key: result_of(writer, struck_s, named_s) for key, writer in writers.items()}


def columns(rounds: Sequence[Result]) -> str:
    gaps = [result.gap_ms for result in rounds]
    return "".join(f"{ms:8.0f}" if math.isfinite(ms) else f"{'hangs':>8}" for ms in (statistics.median(gaps), max(gaps))) \
        + f"{sum(result.lost for result in rounds):6}"


def print_table(case: Case, timeouts: str, libraries: Sequence[str], results: Results) -> list[str]:
    """Returns what has missed a limit."""
    misses = []
    print(f"\n{case.fault}, {case.server}, by {case.route}, timeouts: {timeouts}")
    print(f"{'':13}{'Pollis':>8}{'worst':>8}{'lost':>6}{'Valkey':>8}{'worst':>8}{'lost':>6}{'ratio':>7}")
    for library in libraries:
        ours, theirs = (results[each, timeouts, library] for each in (case, Case(case.fault)))
        own_ms, peer_ms = (statistics.median(result.gap_ms for result in rounds) for rounds in (ours, theirs))
        ratio = f"{own_ms / peer_ms:.2f}" if math.isfinite(own_ms + peer_ms) else "-"
        print(f"{library:13}{columns(ours)}{columns(theirs)}{ratio:>7}")
        if (case, timeouts) == (LIMITED, "default") and not own_ms / peer_ms <= LIMIT:
            misses.append(f"{library} has {ratio} of Valkey's gap")
        if any(result.lost for result in ours):
            misses.append(f"{library} has lost writes: {' '.join(case)}")
    return misses


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="the median counts (default 5)")
    parser.add_argument("--brief", action="store_true", help="on kernel sockets, run only the case with a limit")
    for option, choices in (("faults", [*FAULTS]), ("servers", [*SHAPES]), ("routes", [*ROUTES]), ("libraries", [*LIBRARIES])):
        parser.add_argument(f"--{option}", nargs="+", choices=choices, default=choices, help="by default all")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    cases = [Case(fault, server, route) for fault in options.faults for server in options.servers for route in options.routes]
    if options.brief:
        cases = [case for case in cases if case.server != "kernel" or case == LIMITED]
    results: Results = collections.defaultdict(list)
    os.environ[drivers.SWITCH] = "1"
    with tempfile.TemporaryDirectory() as folder:
        try:
            print_header(stock.find(STOCK).server)
            commands = {library: program(library, folder) for library in options.libraries}
            isolate()
        except Missing as missing:
            print(f"bench sentinel: {missing}", file=sys.stderr)
            return Missing.EXIT_STATUS
        for number in range(1, options.rounds + 1):
            for case in (*map(Case, options.faults), *cases):
                found = fail_over(case, commands)
                print(f"round {number}, {' '.join(case)}:", *(f"{result.gap_ms:.0f}" for result in found.values()),
                      file=sys.stderr, flush=True)
                for (timeouts, library), result in found.items():
                    results[case, timeouts, library].append(result)
    print(f"\nThe longest gap in ms: the median of {options.rounds} rounds, and the worst. lost: acknowledged writes, in all rounds")
    misses = [miss for case in cases for timeouts in FAULTS[case.fault]
              for miss in print_table(case, timeouts, options.libraries, results)]
    return 0 if say_verdict(not misses, "; ".join(misses) or f"no write is lost, and no gap exceeds its limit of {LIMIT}") else 1
