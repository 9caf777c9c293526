"""Prints the gap that cluster clients see with service addresses, without them, and with Valkey 9.1.

The cluster has three shards on taps, and the first one fails. Pollis has a shard timeout of 100 ms,
and Valkey a node timeout of 500 ms. Each library has its defaults, and one address of that shard and
of each other. The faults, the four clients and their gaps are those of scripts/bench address. The
subscribers use SSUBSCRIBE, because libraries send SUBSCRIBE to any node. go-redis has none,
because it renews SSUBSCRIBE at any node too. The parts are:

  async, sync  with addresses. A library's median may exceed the server's by 200 ms, ioredis's by 400
  own          the asynchronous cluster without addresses. Clients hang, so each fault has new ones
  valkey       likewise
"""
from __future__ import annotations

import argparse
import itertools
import os
import tempfile
from collections.abc import Sequence

from bench.address import LIBRARIES, TIMEOUT_MS, Commands, Rounds, fail_over, missed_limits, print_tables, show_progress, started
from lab import drivers, stock
from lab.measure.header import print_header, say_verdict
from lab.network import isolate
from lab.sentinel_clients import KINDS, Settings, program
from lab.sentinels import STOCK
from lab.service_address import FAULTS
from lab.service_cluster import ServiceCluster, service_of

PARTS = ("async", "sync", "own", "valkey")
NAMES = ("go-redis", "node-redis", "valkey-glide", "redis-py-url", "ioredis")
MORE_MS = 100  # than the limits of a replica set


def cluster_of(part: str) -> ServiceCluster:
    if part == "valkey":
        return ServiceCluster("--cluster-node-timeout", "500", layout=(("r1", "r2"), ("r3",), ("r4",)), named=[], version=STOCK)
    return ServiceCluster("--maxclients", "256", sync=part == "sync", named=[] if part == "own" else None, timeout_ms=TIMEOUT_MS)


def play(part: str, commands: Commands, faults: Sequence[str], kinds: Sequence[str], rounds: Rounds) -> int:
    """One cluster and its clients go through the faults. Returns the number of lost writes."""
    with cluster_of(part) as lab:
        seeds = [service_of(i) if i in lab.named else lab.address(members[0]) for i, members in enumerate(lab.layout)]
        lab.await_map(*seeds)
        with started(commands, Settings(seeds, name="", password="", cluster=True), kinds) as clients:
            for fault in faults:
                lab.roles()
                victim, gaps = fail_over(lab, clients, lambda who: lab.begin_fault(fault, who))
                rounds[fault].append(gaps)
                show_progress(f"{part}, {fault}", gaps)
                if lab.named:
                    lab.repair(fault, victim)
                    lab.await_voters()
            return sum(client.lost() for client in clients.values() if client.kind in ("busy", "idle"))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="the median counts (default 5)")
    for option, choices in (("parts", PARTS), ("libraries", NAMES), ("kinds", KINDS)):
        parser.add_argument(f"--{option}", nargs="+", choices=choices, default=choices, help="by default all")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS[:3], help="by default all but handover")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    os.environ.update({drivers.SWITCH: "1", "POLLIS_SHAPE": "one"})
    misses: list[str] = []
    with tempfile.TemporaryDirectory() as folder:
        print_header(stock.find(STOCK).server)
        commands = {name: program(LIBRARIES[name].program, folder) for name in options.libraries}
        isolate()
        print(f"Gaps in ms, in {options.rounds} faults: the median and the worst of the slowest client, and each client's median")
        for part in options.parts:
            rounds: Rounds = {fault: [] for fault in options.faults}
            faults = [fault for _, fault in itertools.product(range(options.rounds), options.faults)]
            has_addresses = part in ("async", "sync")
            lost = sum(play(part, commands, batch, options.kinds, rounds) for batch in ([faults] if has_addresses else zip(faults)))
            print_tables(part, rounds)
            print(f"{part}: {lost} acknowledged writes were lost")
            misses += [f"{part}: {miss}" for miss in missed_limits(rounds, MORE_MS) if has_addresses]
            misses += [f"{lost} writes were lost with sync-replication"] if lost and part == "sync" else []
    return 0 if say_verdict(not misses, "; ".join(misses) or "no gap exceeds its limit") else 1
