"""Moves slots atomically between two Pollis nodes, and between two Valkey 9.1
nodes, and compares the times and the longest pauses of writes.

The source has --megabytes of strings of 1000 bytes in 4096 slots, and CLUSTER MIGRATESLOTS moves
all of them. The time ends when the source reports success, so it includes the deletion of its keys.
Meanwhile one client writes to a slot that moves, and another to a slot that stays, once a
millisecond each. The pause is the longest time of one write, with its redirection.

Every node has its own link to one Linux bridge: a tap for Pollis, a veth pair for Valkey. A tap has
no offloads, so those of the veth are off too: both carry packets of 1500 bytes with checksums. For
comparison, the row valkey+tso has the veth's defaults, which pass 64 KB at once without a checksum.
A Pollis node has one data lcore. The servers take turns --rounds times, and the fastest run of each
counts.

Needs root, /dev/net/tun, Valkey 9.1 (scripts/install-deps --all) and three times --megabytes of
memory. It builds build/release first, unless POLLIS_BUILD names the build to measure.
Exit status: 1 if a key or a write was lost, 2 if Pollis was slower.
"""
from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import time
from typing import NamedTuple

from redis.crc import key_slot

from lab import SHAPES, SLOTS, Cluster, Connection, Refusal, Who, Wires, check, stock
from lab.background import Background
from lab.measure.header import print_header
from lab.migration import OPTIONS, VALKEY, WAIT_S, await_state, node_id, tag_in
from lab.network import ETHTOOL_SGSO, ETHTOOL_STSO, ETHTOOL_STXCSUM, offload_off

MOVING = 4096
VALUE_SIZE = 1000
FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, ARGV[2]) end"


class Result(NamedTuple):
    seconds: float
    moving_ms: float
    staying_ms: float


class Counter(Background):
    """Increments a key, and notes the longest time that this takes."""

    def __init__(self, lab: Cluster, nodes: tuple[Who, Who], key: str) -> None:
        super().__init__(key, pause_s=0.001)
        self.nodes = [Connection(lab.address(who), WAIT_S) for who in nodes]
        self.key, self.count = key, 0

    def increment(self) -> int:
        while True:
            with contextlib.suppress(Refusal):
                return int(self.nodes[0].call("INCR", self.key))
            self.nodes.reverse()

    def turn(self) -> None:
        self.count += 1
        with self.timed():
            check(self.increment() == self.count, "no write is lost")

    def stop(self) -> float:
        """Returns the longest time in milliseconds."""
        super().stop()
        return self.longest * 1000


def fill(address: tuple[str, int], keys_per_slot: int) -> None:
    tags: dict[int, int] = {}
    for number in itertools.takewhile(lambda _: len(tags) < MOVING, itertools.count()):
        if (slot := key_slot(b"%d" % number)) < MOVING:
            tags.setdefault(slot, number)
    value = os.urandom(VALUE_SIZE)
    with Connection(address, WAIT_S) as node:
        for tag in tags.values():
            node.call("EVAL", FILL, 1, f"{{{tag}}}", keys_per_slot, value)


def end_offloads(lab: Cluster) -> None:
    for host in lab.network.hosts.values():
        host.join()
        for offload in (ETHTOOL_STSO, ETHTOOL_SGSO, ETHTOOL_STXCSUM):
            offload_off("wire", offload)
        host.leave()


def measure(source: Who, target: Who, offloads: bool, megabytes: int) -> Result:
    ours = 2 if isinstance(source, int) else 0
    keys_per_slot = -(-megabytes * 1000000 // (VALUE_SIZE * MOVING))
    with Cluster(ours, 2 - ours, OPTIONS, network=Wires, version=VALKEY,
                 lcores=SHAPES["one"].lcores, memory=256 + megabytes * 3 // 2) as lab:
        if not offloads:
            end_offloads(lab)
        lab.form({source: (0, SLOTS - 2), target: (SLOTS - 1, SLOTS - 1)})
        fill(lab.address(source), keys_per_slot)
        name = node_id(lab, target)
        counters = [Counter(lab, (source, target), tag_in(*slots))
                    for slots in ((0, MOVING - 1), (MOVING, SLOTS - 2))]
        for counter in counters:
            counter.start()
        began = time.monotonic()
        lab.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, MOVING - 1, "NODE", name)
        await_state(lab, source, "success")
        seconds = time.monotonic() - began
        result = Result(seconds, *(counter.stop() for counter in counters))
        check([lab.ask(who, "DBSIZE") for who in (source, target)] ==
              [1, keys_per_slot * MOVING + 1], "all keys have moved")
        return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1000, help="of the values (1000)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each server (3)")
    options = parser.parse_args()
    print_header(stock.find(VALKEY).server)
    pairs: dict[str, tuple[Who, Who, bool]] = {
        "pollis": (1, 2, False), "valkey": ("r1", "r2", False), "valkey+tso": ("r1", "r2", True)}
    runs: dict[str, list[Result]] = {name: [] for name in pairs}
    print(f"\n{options.megabytes} MB in {MOVING} slots; the longest pause of writes is in ms")
    print(f"{'':<10}{'seconds':>9}{'MB/s':>7}{'moving slot':>13}{'other slot':>12}")
    for _, (name, pair) in itertools.product(range(options.rounds), pairs.items()):
        run = measure(*pair, options.megabytes)
        runs[name].append(run)
        print(f"{name:<10}{run.seconds:9.2f}{options.megabytes / run.seconds:7.0f}"
              f"{run.moving_ms:13.1f}{run.staying_ms:12.1f}", flush=True)
    ratio = min(runs["valkey"]).seconds / min(runs["pollis"]).seconds
    print(f"\n{'ok' if ratio >= 1 else 'NOT MET'}: Pollis moves the slots {ratio:.2f} times as "
          "fast as Valkey; wanted: at least 1")
    return 0 if ratio >= 1 else 2
