"""A shard of two with min-sync-replicas 0 takes writes while either member is down.

Nodes 1 and 2 are the shard. The others have no slots, and each node has a zone of its own.
"""
import contextlib
import pathlib
import signal

import pytest

from lab import Cluster, Down, Refusal, Wires, check, stays, wait_until
from lab.network import SLOTS
from lab.sync_shard import ALWAYS, MODE, OPTIONS, WAIT_S, SyncShard, state

long = pytest.mark.long


@contextlib.contextmanager
def pair(*options, nodes=3, stock=0, timeout_ms=1000, **arguments):
    def own_options(who):
        ours = [*MODE, "--min-sync-replicas", "0", "--availability-zone", f"z{who}", *options]
        return ours if isinstance(who, int) else []

    with Cluster(nodes, stock, [*OPTIONS, "--cluster-node-timeout", str(timeout_ms)],
                 own_options=own_options, **arguments) as lab:
        lab.form({1: (0, SLOTS - 1)}, {2: 1})
        shard = SyncShard(lab, (1, 2))
        protected(shard)
        with shard.load():
            yield shard


def protected(shard, *arbiters):
    """Waits for both members and one of these arbiters, or any. Returns the three nodes."""
    lab = shard.lab
    ids = {lab.text(who, "CLUSTER", "MYID"): who for who in arbiters or range(3, lab.count + 1)}

    def roles():
        members = shard.roles(shard.members)
        its = state(lab, members[0]) if members else {}
        if its.get("sync_arbiter_apart") == "1" and its["sync_arbiter"] in ids:
            return [*members, ids[its["sync_arbiter"]]]
        return []

    return wait_until(roles, lambda: f"the shard has an arbiter: {shard.describe()}", WAIT_S,
                      tolerate=(Down,))


def await_field(lab, who, name, value):
    wait_until(lambda: state(lab, who).get(name) == value,
               lambda: f"{who} has {name}:{value}: {state(lab, who)}", WAIT_S, tolerate=(Down,))


def refuses(lab, who, *command):
    try:
        lab.ask(who, *command)
    except Refusal:
        return True
    return False


def set_minimum(shard, count):
    for who in filter(shard.lab.alive, shard.members):
        shard.lab.ask(who, "CONFIG", "SET", "min-sync-replicas", count)


def test_the_replica_crashes_and_joins_again():
    with pair(timeout_ms=60000) as shard:
        shard.kill(2)
        shard.recovers()
        check(shard.lab.counters(3)["cluster_tiebreaks_given"] > 0, "the arbiter has decided")
        shard.lab.start(2)
        protected(shard)
        shard.recovers()


@long
@pytest.mark.shapes("three")
@pytest.mark.parametrize("how", ("kill", "stop", "cut"))
def test_each_member_fails_in_turn(how):
    with pair(network=Wires) as shard:
        for role in (0, 1, 0):
            victim = protected(shard)[role]
            shard.lab.strike(how, victim)
            shard.takes_writes()
            shard.lab.recover(how, victim)
            protected(shard)
            shard.recovers()


@long
def test_planned_failovers_and_restarts():
    with pair(timeout_ms=60000) as shard:
        lab = shard.lab
        for how in ((), ("FORCE",)):
            _, replica, _ = protected(shard)
            check(lab.counters(3)["cluster_tiebreaks_given"] == 0, "both copies were kept")
            lab.ask(replica, "CLUSTER", "FAILOVER", *how)
            await_field(lab, replica, "role", "master")
            shard.recovers()
        _, replica, _ = protected(shard)
        lab.kill(replica, signal.SIGTERM)
        shard.recovers()


@long
@pytest.mark.parametrize("absent", (0, 1, 2), ids=("primary", "replica", "arbiter"))
def test_two_of_three_are_enough_after_all_have_crashed_with_always(absent):
    with pair(*ALWAYS) as shard:
        roles = protected(shard)
        shard.kill(*roles)
        shard.lab.start(*(who for who in roles if who != roles[absent]))
        shard.recovers()


@long
def test_a_replica_that_was_left_behind_waits_for_the_only_copy():
    with pair(*ALWAYS) as shard:
        lab, (primary, replica, arbiter) = shard.lab, protected(shard)
        shard.kill(replica)
        shard.recovers()
        shard.kill(primary, arbiter)
        lab.start(replica, arbiter)
        await_field(lab, replica, "sync_waits_for", "member")
        stays(lambda: state(lab, replica)["role"] == "slave", "the replica does not take over", 5)
        lab.start(primary)
        shard.recovers()
        protected(shard)


@long
def test_the_shard_stops_and_says_so_if_the_only_copy_is_lost():
    with pair() as shard:
        lab, (primary, replica, _) = shard.lab, protected(shard)
        lab.strike("stop", replica)
        shard.takes_writes()
        lab.recover("kill", primary)
        lab.recover("stop", replica)
        for who in shard.members:
            await_field(lab, who, "sync_waits_for", "operator")
            check(lab.info(who)["cluster_state"] == "fail", f"{who} reports the stop")
            check(refuses(lab, who, "GET", "key"), f"{who} shows no old data")
        lab.ask(replica, "CLUSTER", "FAILOVER", "TAKEOVER")
        shard.takes_writes()
        protected(shard)


@long
def test_an_arbiter_that_is_gone_is_replaced():
    with pair(nodes=8) as shard:
        lab, left = shard.lab, set(range(3, 9))

        def forget(who):
            for member in shard.members:
                lab.ask(member, "CLUSTER", "FORGET", lab.ask(who, "CLUSTER", "MYID"))

        def join_as_spare(who):
            lab.ask(who, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
            lab.replicate(shard.settle()[0], who)

        for remove in (lab.kill, forget, join_as_spare,
                       lambda who: lab.ask(who, "CLUSTER", "RESET", "HARD"),
                       lambda who: lab.ask(who, "CLUSTER", "RESET", "SOFT")):
            arbiter = protected(shard, *left)[2]
            left.remove(arbiter)
            remove(arbiter)
        shard.kill(protected(shard, *left)[0])
        shard.recovers()


@long
def test_a_new_replica_replaces_a_lost_one_and_a_second_one_the_arbiter():
    with pair(nodes=4) as shard:
        lab, (primary, replica, _) = shard.lab, protected(shard)
        shard.kill(replica)
        shard.members = (primary, 3)
        shard.recovers()
        lab.replicate(primary, 3)
        protected(shard, 4)
        lab.start(replica)
        shard.members = (1, 2, 3)
        check(state(lab, shard.settle()[0])["sync_arbiter"] == "", "three members need no arbiter")
        wait_until(lambda: "tiebreak:" not in pathlib.Path(lab.path(4, "nodes.conf")).read_text(),
                   "the tiebreak is released", WAIT_S)
        shard.recovers()


@long
def test_config_set_works_in_both_directions():
    with pair() as shard:
        lab = shard.lab
        set_minimum(shard, 1)
        for who in shard.members:
            await_field(lab, who, "sync_arbiter", "")
        set_minimum(shard, 0)
        primary, replica, _ = protected(shard)
        shard.kill(replica)
        shard.recovers()
        set_minimum(shard, 1)
        await_field(lab, primary, "sync_refusal", "empty_set")
        check(refuses(lab, primary, "SET", "key", 1), "one copy is not enough any more")
        set_minimum(shard, 0)
        shard.recovers()


@long
def test_a_stock_node_is_no_arbiter():
    with pair(stock=1, timeout_ms=3000) as shard:
        lab = shard.lab
        arbiter = lab.text(3, "CLUSTER", "MYID")
        lab.kill(3)
        for who in shard.members:
            lab.ask(who, "CLUSTER", "FORGET", arbiter)
        for who in shard.members:
            await_field(lab, who, "sync_arbiter", "")
        stays(lambda: state(lab, 1)["sync_arbiter"] == "", "none is chosen", 3)
        shard.recovers()
