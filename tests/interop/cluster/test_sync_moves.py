"""Atomic migrations without faults, under clients whose history must be strictly serializable.
test_slot_export.py has the stock peers of a shard without sync-replication."""
import os
import time

import pytest

from lab import check, release
from lab.chaos.moves import FAILED, PROTOCOLS, completed, move, moving
from lab.chaos.sharded import THREE_BY_THREE, sharded
from lab.imports import VALKEY
from lab.sync_shard import MODE

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]  # the first run builds the release

MOVES = int(os.environ.get("POLLIS_MOVES", "500"))
AT_A_TIME = int(os.environ.get("POLLIS_MOVES_AT_A_TIME", "3"))
SYNC_MS = 10
PATIENT_MS = 15000


def test_concurrent_moves_on_slow_disks_stop_no_slot():
    with sharded(THREE_BY_THREE, *MODE, sync_ms=SYNC_MS, timeout_ms=PATIENT_MS) as cluster:
        begun = time.monotonic()
        cluster.ask(1, "SET b 1")
        check(time.monotonic() - begun >= SYNC_MS / 1000, "the disks are slow")
        with cluster.load(), moving(cluster, AT_A_TIME, [VALKEY]):
            while (done := completed(cluster)) < MOVES:
                cluster.wait(lambda: completed(cluster) > done, f"move {done + 1} succeeds")
        check(cluster.counts[FAILED] == 0, "no job fails without a fault")


def move_both_ways(cluster, protocols):
    """A range of each shard goes to the other one, and returns."""
    with cluster.load():
        for protocol in protocols:
            for home, away in (cluster.shards, cluster.shards[::-1]):
                slots = cluster.ranges_of(home)[0]
                for target in (away, home):
                    check(move(cluster, slots, target, protocol), f"{slots} move to {target} as in {protocol}")
                    cluster.settle()


@pytest.mark.parametrize("peer", PROTOCOLS)
def test_slots_move_between_a_sync_shard_and_a_stock_server(peer):
    with sharded([(1, 2, 3), ("r1",)], *MODE, version=peer, timeout_ms=PATIENT_MS) as cluster:
        move_both_ways(cluster, [peer])


@pytest.mark.parametrize("ours", ("yes", "no"))
@pytest.mark.parametrize("theirs", ("yes", "no"))
def test_slots_move_to_and_from_the_last_release(ours, theirs):
    new, old = THREE_BY_THREE[:2]
    with sharded([new, old], own_builds=dict.fromkeys(old, release.node_build(release.LAST)), timeout_ms=PATIENT_MS,
                 own_options=lambda who: ["--sync-replication", ours if who in new else theirs]) as cluster:
        move_both_ways(cluster, PROTOCOLS)
