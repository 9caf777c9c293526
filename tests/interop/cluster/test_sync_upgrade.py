"""A cluster of the last release with sync-replication is upgraded one node at a time, under writes."""
import itertools
import signal

import pytest

from lab import BUILD, check, fields, release
from lab.chaos.moves import PROTOCOLS, move
from lab.chaos.sharded import THREE_BY_THREE, sharded
from lab.sync_shard import MODE

ORDERS = {"replicas-first": (2, 5, 8, 3, 6, 9, 1, 4, 7), "shard-by-shard": (2, 3, 1, 5, 6, 4, 8, 9, 7)}


def upgrade(cluster, who):
    def version():
        return fields(cluster.ask(who, "INFO server"))["pollis_version"]

    primary, replica, _ = cluster.shard_of(who)
    if who == primary:
        cluster.promote(replica)
    old = version()
    cluster.note("upgrades", who)
    cluster.lab.kill(who, signal.SIGTERM)
    cluster.takes_writes()
    cluster.lab.own_builds[who] = BUILD
    cluster.heal()
    cluster.settle()
    check(version() != old, f"{who} still runs {old}")


def crash(cluster, who):
    cluster.note("kills", who)
    cluster.lab.kill(who)
    cluster.takes_writes()
    cluster.heal()
    cluster.settle()


def trade_slots(cluster, who, protocol):
    """The node's shard gives a range to the next shard, and gets another."""
    pair = cluster.shard_of(who), cluster.shard_of((who + 2) % 9 + 1)
    for slots, target in zip([cluster.ranges_of(shard)[0] for shard in pair], pair[::-1]):
        check(move(cluster, slots, target, protocol), f"{slots} move to {target} as in {protocol}")
        cluster.settle()


@pytest.mark.long
@pytest.mark.timeout(1200)  # the first run builds the release
@pytest.mark.parametrize("order", ORDERS)
def test_a_cluster_fails_over_and_moves_slots_at_each_stage_of_its_upgrade(order):
    """In the first shard, the primary that moves slots and crashes is new, and has old replicas.
    In the second it is old, and has new replicas. The third shard has no crash."""
    with sharded(THREE_BY_THREE, *MODE, build=release.node_build(release.LAST), timeout_ms=4000) as cluster:
        for who, protocol in zip(ORDERS[order], itertools.cycle(PROTOCOLS)):
            with cluster.load():
                upgrade(cluster, who)
                victim = {2: 2, 3: 3, 5: 4, 6: 4}.get(who)
                if victim:
                    cluster.promote(victim)
                trade_slots(cluster, who, protocol)
                if victim:
                    crash(cluster, victim)
        with cluster.load():
            cluster.note("power failures of all nodes", "after the upgrade")
            cluster.lose_power(*cluster.nodes())
            cluster.heal()
