"""Elections that no voter has seen must not outbid the node to which an operator has given the slots."""
import itertools

import pytest

from lab import Cluster, Down, Refusal, Routers, check, stays, wait_until
from lab.sync_shard import MODE, SyncShard

SLOT, KEY = 3300, "b"
SHARD, VOTERS = (1, 2, 3), ("r1", "r2")


def wait(condition, what):
    wait_until(condition, what, 60, tolerate=(Down, Refusal))


def between(some, others):
    return [*itertools.product(some, others), *itertools.product(others, some)]


@pytest.mark.long
def test_a_cut_off_sync_shard_that_elects_twice_takes_no_slot_back():
    with Cluster(3, 2, ["--cluster-node-timeout", "5000"], network=Routers, version="valkey-9.1",
                 own_options=lambda who: ("--sync-replication", "yes") if who in SHARD else ()) as lab:
        lab.form({"r1": (0, SLOT - 1), 1: (SLOT, SLOT), "r2": (SLOT + 1, 16383)}, {2: 1, 3: 1})
        wait(lambda: lab.ask(1, "SET", KEY, "old"), "the shard serves")
        wait(lambda: all(len(lab.ask(who, "CLUSTER", "LINKS")) == 8 for who in SHARD), "all links are known")
        lab.network.cut(between(SHARD, VOTERS))
        shard = SyncShard(lab, SHARD)
        for wins in range(2):
            replica = wait_until(lambda: shard.roles(SHARD), "the shard settles", 60)[1 + wins]
            wait(lambda: lab.ask(replica, "CLUSTER", "FAILOVER"), f"{replica} may stand")
            wait(lambda: shard.roles(SHARD)[:1] == [replica], f"{replica} wins without a voter")
        lab.ask("r1", "CLUSTER", "BUMPEPOCH")
        lab.ask("r1", "CLUSTER", "SETSLOT", SLOT, "NODE", lab.ask("r1", "CLUSTER", "MYID"))
        wait(lambda: lab.ask("r1", "SET", KEY, "new"), "the new owner serves")
        wait(lambda: not lab.nodes("r2")[lab.endpoint(1)][-1], "the other voter knows it")
        lab.network.heal()
        for who in SHARD:
            wait(lambda: lab.nodes(who)[lab.endpoint("r1")][-1] == (f"0-{SLOT}",), f"{who} accepts it")
        stays(lambda: lab.ask("r1", "GET", KEY) == b"new", "it keeps the slot", 2)


@pytest.mark.long
def test_a_takeover_outranks_the_wins_of_members_that_are_cut_off():
    lost = (1, 2)
    with Cluster(4, 2, network=Routers, version="valkey-9.1",
                 own_options=lambda who: () if who in VOTERS else MODE) as lab:
        lab.form({"r1": (0, SLOT - 1), 1: (SLOT, SLOT), "r2": (SLOT + 1, 16383)}, {2: 1, 3: 1})
        shard = SyncShard(lab, SHARD)
        shard.settle()
        lab.ask(3, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        lab.network.cut(between(lost, (3, 4, *VOTERS)))
        for _ in range(2):
            replica = wait_until(lambda: shard.roles(lost), "two members settle", 60)[1]
            wait(lambda: lab.ask(replica, "CLUSTER", "FAILOVER"), f"{replica} may stand")
            wait(lambda: shard.roles(lost)[:1] == [replica], f"{replica} wins without a voter")
        lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait(lambda: "master" in lab.flags(4, 3), "the new replica knows its primary")
        lab.replicate(3, 4)
        wait(lambda: lab.ask(3, "SET", KEY, "new"), "the new primary serves")
        lab.network.heal()
        wait(lab.agree, "all nodes agree")
        wait(lambda: lab.cli("r1", "-c", "GET", KEY) == "new", "the write is kept")


@pytest.mark.long
def test_a_stale_winner_does_not_outbid_a_target_that_it_cannot_reach():
    """The target has the greatest epoch already, so the UPDATEs about it bring no new epoch."""
    voters, target = ("r1", "r2", "r3"), "r4"
    with Cluster(3, 4, ["--cluster-node-timeout", "5000"], network=Routers,
                 own_options=lambda who: MODE if who in SHARD else ()) as lab:
        lab.form({"r1": (0, 0), "r2": (1, 1), "r3": (2, 2), 1: (4, 16383), target: (3, 3)}, {2: 1, 3: 1})
        shard = SyncShard(lab, SHARD)
        primary, replica, _ = shard.settle()
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (primary, target)}
        wait(lambda: lab.ask(primary, "SET", KEY, "moved"), "the shard serves")
        lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", ids[primary])
        lab.ask(primary, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", ids[target])
        lab.ask(primary, "MIGRATE", *lab.address(target), KEY, 0, 20000)
        wait(lambda: lab.cli(target, "CLUSTER", "BUMPEPOCH").split()[1]
             == lab.nodes(replica)[lab.endpoint(target)][2] == lab.info(replica)["cluster_current_epoch"],
             "the replica knows that the target has the greatest epoch")
        lab.network.cut(between(SHARD, [target]))
        lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target])
        wait(lambda: all(str(SLOT) in lab.nodes(who)[lab.endpoint(target)][-1] for who in voters),
             "the voters know the new owner")
        wait(lambda: lab.ask(replica, "CLUSTER", "FAILOVER"), f"{replica} may stand")
        wait(lambda: shard.roles(SHARD)[:1] == [replica], f"{replica} wins")
        stays(lambda: lab.cli(target, "GET", KEY) == "moved", "the target keeps the slot", 5)
        lab.network.heal()
        wait(lab.agree, "all nodes agree")
        check(lab.cli(target, "GET", KEY) == "moved", "the target has the key")
