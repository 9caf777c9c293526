"""Prints how long a synchronous shard takes no writes when its primary's host is lost.

Pollis has cluster-shard-timeout 100 and the default node timeout. Its primary is frozen (stop), cut
off (cut), or killed with its keepers (kill). Each row runs on taps, and on the kernel's sockets.

  valkey    V: Valkey 9.1 with three shards and a node timeout of 500 ms, after kill -9
  one       one shard of three nodes
  pairs     two shards of two nodes, with arbiters
  zone      two of three primaries fail together; their shards have three nodes
  pauses    two pauses of 0.3 s, the second during the first primary's full sync of 2.5 s;
            with one shard and with three. The figure is the sum of both gaps.
  etcd      three members of etcd, with an election timeout of 1000 ms, the default, and of 100 ms.
            It needs the program etcd: Debian's etcd-server, or etcd of conda-forge.
  clients   the libraries with the options of app/doc/operate/failover.md; one shard is frozen

A gap lasts from the sending of the last write that the old primary acknowledged to the first reply
of its successor, to a client that is connected already. A library's gap is its longest time between
two replies.
"""
from __future__ import annotations

import argparse
import itertools
import os
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from bench.etcd import etcd_cluster
from bench.quick_failover import PEER, Stage
from lab import Connection, Down, Missing, Processes, Refusal, became, check, drivers, require, run, stock, wait_until
from lab.background import Background, running
from lab.client_programs import NODE_CLIENTS, go_program, node_program, php_program, python_program
from lab.measure.failover_probe import Address, Outcome, key_at, probe, ready_shard
from lab.measure.header import print_header
from lab.network import isolate
from lab.process import Process
from lab.silent_host import FAULTS, ONE, PAIRS, THREE, ZONES, Layout, Site, watched
from lab.sync_shard import state

TIMEOUT_MS = 100
SHAPES = {"taps": "one", "sockets": "kernel"}
REST_S = 0.5  # before a fault; the first beats arm the replicas
RESTART_S = 1.5  # a node consents only 2 s after its start
PAUSE_S, BETWEEN_PAUSES_S = 0.3, 0.7
SYNC_US = 2_500_000  # for the only key
TRIES = 10  # of the two pauses, for each round
HANG_S = 10


class Row(NamedTuple):
    name: str
    gaps_ms: list[float]
    limit: float | None = None  # of the median, in V
    lost: int | None = None  # acknowledged writes


def valkey_rows(rounds: int) -> Iterator[Row]:
    stage = Stage("valkey", "")
    with stage.lab:
        stage.form()
        outcomes = [stage.play_round() for _ in range(rounds)]
    yield Row("valkey", [each.since_strike_ms for each in outcomes if isinstance(each, Outcome)])


def sites(layout: Layout) -> Iterator[tuple[str, Site]]:
    for name, shape in SHAPES.items():
        os.environ["POLLIS_SHAPE"] = shape
        with watched(layout, TIMEOUT_MS, memory=320) as site:
            yield name, site


def lose_hosts(site: Site, how: str, shards: int) -> Outcome:
    """The primaries of the first shards fail."""
    site.settle()
    time.sleep(REST_S)
    victims = [shard.settle()[0] for shard in site.shards[:shards]]
    shard = wait_until(lambda: ready_shard(site.lab.address(victims[0])), "the shard is ready")
    assert shard
    # The probe would wait for a reply of a voter that has failed too.
    voters = [at for at in shard.voters if at not in map(site.lab.address, victims)]
    outcome = probe(shard._replace(voters=voters), site.prepare(how, *victims))
    for who in victims:
        site.lab.recover(how, who)
    time.sleep(RESTART_S if how == "kill" else 0)
    return outcome


def fault_rows(name: str, layout: Layout, shards: int, limit: float) -> Callable[[int], Iterator[Row]]:
    def rows(rounds: int) -> Iterator[Row]:
        for shape, site in sites(layout):
            for how in FAULTS:
                outcomes = [lose_hosts(site, how, shards) for _ in range(rounds)]
                yield Row(f"{name}, {how}, {shape}", [each.gap_ms for each in outcomes], limit,
                          sum(each.lost for each in outcomes))

    return rows


class Knocker(Background):
    """Increments a key at one member, whatever its role, and notes the replies with their times."""

    def __init__(self, address: Address, key: str, replies: list[tuple[float, int]]) -> None:
        super().__init__("at a member", 0.001)
        self.address, self.key, self.replies = address, key, replies
        self.link = Connection(address, HANG_S)

    def turn(self) -> None:
        try:
            value = self.link.call("INCR", self.key)
            self.replies.append((time.monotonic(), value))
        except Refusal:
            pass
        except Down:
            self.link.close()
            self.link = Connection(self.address, HANG_S)

    def hang_up(self) -> None:
        self.link.close()


def pause_twice(site: Site) -> tuple[float, int] | None:
    """Returns the sum of the two longest gaps in ms, and the number of lost writes. Returns None if
    the first primary has needed no full sync."""
    lab, first = site.lab, site.settle()[0]
    replies: list[tuple[float, int]] = []
    key = key_at(lab.address(first))
    with running(*(Knocker(lab.address(who), key, replies) for who in site.shard.members)):
        time.sleep(REST_S)
        with site.fault("stop", first):
            time.sleep(PAUSE_S)
        time.sleep(BETWEEN_PAUSES_S)
        second = next(who for who, its in site.shard.states().items() if its["role"] == "master")
        check(second != first, "the first primary has been replaced")
        if state(lab, first)["master_link_status"] == "up":
            return None
        with site.fault("stop", second):
            time.sleep(PAUSE_S)
        site.settle()
    times = sorted(at for at, _ in replies)
    gaps = sorted(b - a for a, b in zip(times, times[1:]))
    return sum(gaps[-2:]) * 1000, len(replies) - len({value for _, value in replies})


def pause_rows(rounds: int) -> Iterator[Row]:
    for name, layout in (("one shard", ONE), ("three shards", THREE)):
        for shape, site in sites(layout):
            for who in site.shard.members:
                site.lab.ask(who, "CONFIG", "SET", "rdb-key-save-delay", SYNC_US)
            tries = (pause_twice(site) for _ in range(TRIES * rounds))
            results = list(itertools.islice(filter(None, tries), rounds))
            yield Row(f"pauses, {name}, {shape}", [ms for ms, _ in results], 2, sum(lost for _, lost in results))


def etcd_rows(rounds: int) -> Iterator[Row]:
    for timeout_ms in (1000, TIMEOUT_MS):
        with etcd_cluster(timeout_ms) as cluster:
            for how in FAULTS:
                yield Row(f"etcd {timeout_ms} ms, {how}", [cluster.gap_ms(how) for _ in range(rounds)])


def library_gap_ms(site: Site, program: list[str]) -> float:
    """It is infinite if the library hangs."""
    def times(client: Process) -> list[float]:
        return [float(at) for at in re.findall(r"^(\d+\.\d+)\n", programs.log(client), re.MULTILINE)]

    primary = site.settle()[0]
    with Processes() as programs:
        client = programs.start("client", [*program, "counter", *map(site.lab.endpoint, site.shard.members)])
        wait_until(lambda: times(client), lambda: f"{program} writes: {programs.log(client)}")
        time.sleep(REST_S)
        with site.fault("stop", primary):
            struck_s = time.monotonic()
            goes_on = became(lambda: sum(at > struck_s for at in times(client)) > 10, HANG_S)
            seen = times(client)
    return max(b - a for a, b in zip(seen, seen[1:]) if b > struck_s) * 1000 if goes_on else float("inf")


def client_rows(rounds: int) -> Iterator[Row]:
    with tempfile.TemporaryDirectory() as folder:
        programs = {"redis-py": python_program("timeouts.py"),
                    **{name: [*node_program("timeouts.js"), name] for name in NODE_CLIENTS},
                    "php-redis": php_program("timeouts.php"), "go-redis": go_program("timeouts.go", folder)}
        for shape, site in sites(ONE):
            for name, program in programs.items():
                yield Row(f"{name}, {shape}", [library_gap_ms(site, program) for _ in range(rounds)])


PARTS: dict[str, Callable[[int], Iterator[Row]]] = {
    "valkey": valkey_rows,
    "one": fault_rows("one", ONE, 1, 0.3),
    "pairs": fault_rows("pairs", PAIRS, 1, 0.3),
    "zone": fault_rows("zone", ZONES, 2, 1),
    "pauses": pause_rows,
    "etcd": etcd_rows,
    "clients": client_rows,
}


def measure(parts: list[str], rounds: int) -> list[str]:
    """Prints the rows, and returns those that have missed a limit."""
    misses, v_ms = [], float("nan")
    print(f"{'gaps in ms':32}{'rounds':>7}{'median':>8}{'worst':>8}{'of V':>7}{'limit':>6}{'lost':>5}")
    for row in (row for part in parts for row in PARTS[part](rounds)):
        median_ms = statistics.median(row.gaps_ms)
        v_ms = median_ms if row.name == "valkey" else v_ms
        print(f"{row.name:32}{len(row.gaps_ms):7}{median_ms:8.0f}{max(row.gaps_ms):8.0f}{median_ms / v_ms:7.2f}"
              f"{row.limit or '-':>6}{'-' if row.lost is None else row.lost:>5}", flush=True)
        if row.lost or float("inf") in row.gaps_ms or (row.limit and median_ms > row.limit * v_ms):
            misses.append(row.name)
    return misses


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="of each row; the median counts (default 5)")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="ROW",
                        help="these rows; the limits need valkey")
    options = parser.parse_args()
    try:
        print_header(stock.find(PEER).server)
        if "etcd" in options.only:
            require("etcd")
            print(run("etcd", "--version").stdout.splitlines()[0])
        isolate()
        os.environ[drivers.SWITCH] = "1"
        misses = measure([part for part in PARTS if part in options.only], options.rounds)
    except Missing as missing:
        print(f"bench lost-host: {missing}", file=sys.stderr)
        return Missing.EXIT_STATUS
    print(f"NOT MET: {'; '.join(misses)}" if misses else "ok: no row has missed a limit")
    return 1 if misses else 0
