"""A replica that has missed a slot move, and a member that has missed one (cluster/RULES.md "UPDATE to a stale node")."""
import pytest

from lab import SLOTS, Cluster, Down, Refusal, Routers, stays, wait_until
from lab.imports import tag_of

KEYS = 100
WAIT_S = 20


def wait(condition, what):
    return wait_until(condition, what, WAIT_S, tolerate=(Down, Refusal))


def owner(lab, seen_by, slot):
    return next((lab.at(f"{node[0].decode()}:{node[1]}") for first, last, node, *_ in lab.ask(seen_by, "CLUSTER", "SLOTS")
                 if first <= slot <= last), None)


def move_by_keys(lab, slot, source, target):
    ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (source, target)}
    lab.ask(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
    lab.ask(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
    if keys := lab.ask(source, "CLUSTER", "GETKEYSINSLOT", slot, KEYS):
        lab.ask(source, "MIGRATE", *lab.address(target), "", 0, 60000, "KEYS", *keys)
    for who in (target, source):
        lab.ask(who, "CLUSTER", "SETSLOT", slot, "NODE", ids[target])


def fill(lab, who, slot):
    keys = [f"{tag_of(slot)}{n}" for n in range(KEYS)]
    lab.ask(who, "MSET", *(word for key in keys for word in (key, 1)))
    return keys


def ranges(*primaries):
    return {who: (i * SLOTS // len(primaries), (i + 1) * SLOTS // len(primaries) - 1) for i, who in enumerate(primaries)}


@pytest.mark.parametrize("how, primaries", [("TAKEOVER", (1, 2, 3)), pytest.param("FORCE", (1, 2, 3, 4, 5), marks=pytest.mark.long)])
def test_a_replica_that_cannot_reach_the_new_owner_learns_of_the_move_from_the_others(how, primaries):
    """The target has the greatest epoch, so it takes no new one. The source takes one later. Valkey 9.1 loses the keys
    after TAKEOVER, and its voters refuse FORCE."""
    source, *others, target = primaries
    replica = target + 1
    with Cluster(replica, network=Routers) as lab:
        lab.form(ranges(*primaries), {replica: source})
        keys = fill(lab, source, 0)
        lab.kill(replica)
        wait(lambda: "fail" in lab.flags(source, replica), "the source knows that its replica is down")
        move_by_keys(lab, 0, source, target)
        wait(lambda: lab.agree(*primaries), "the primaries agree")
        assert lab.ask(source, "CLUSTER", "BUMPEPOCH").startswith(b"BUMPED")
        wait(lambda: len({lab.nodes(who)[lab.endpoint(source)][2] for who in primaries}) == 1, "they know the source's epoch")
        lab.kill(source)
        lab.network.cut([(replica, target), (target, replica)])
        lab.start(replica)
        wait(lambda: owner(lab, replica, 0) == target, "the replica learns of the move")
        lab.ask(replica, "CLUSTER", "FAILOVER", how)
        wait(lambda: owner(lab, others[0], 1) == replica, "it takes over")
        lab.network.heal()
        wait(lambda: lab.agree(replica, *others, target), "all agree")
        assert owner(lab, target, 0) == target and lab.ask(target, "EXISTS", *keys) == KEYS


def fail_over_beside_a_stale_member(lab, primary, replica, witness, giver, keys):
    """The witness has no slots, and names the giver as the owner of the last one."""
    assert owner(lab, witness, SLOTS - 1) == giver
    stays(lambda: owner(lab, replica, SLOTS - 1) == primary, "the replica does not believe it", 0.3)
    wait(lambda: lab.ask(replica, "CLUSTER", "FAILOVER", "TAKEOVER"), "the replica takes over")
    lab.network.heal()
    wait(lambda: owner(lab, giver, SLOTS - 1) == replica == owner(lab, witness, 0), "it has all slots of its primary")
    assert wait(lambda: lab.ask(replica, "EXISTS", *keys), "it serves") == KEYS


@pytest.mark.parametrize("how", ["SETSLOT", "pause", pytest.param("ADDSLOTS", marks=pytest.mark.long)])
def test_a_member_that_has_missed_a_move_takes_no_slot_from_a_replica_that_hears_the_former_owner(how):
    """An empty slot needs no import, so its new owner keeps the smaller epoch."""
    def updates():
        return int(lab.info(replica).get("cluster_stats_messages_update_received", 0))

    primary, witness, giver, replica, slot = 1, 2, 3, 4, SLOTS - 1
    with Cluster(4, network=Routers) as lab:
        lab.form(ranges(primary, giver), {replica: primary})
        lab.network.cut(pair for who in (primary, giver) for pair in ((who, witness), (witness, who)))
        for who in (giver, primary):
            if how != "ADDSLOTS":
                lab.ask(who, "CLUSTER", "SETSLOT", slot, "NODE", lab.ask(primary, "CLUSTER", "MYID"))
            else:
                lab.ask(who, "CLUSTER", "DELSLOTS", slot)
        if how == "ADDSLOTS":
            lab.ask(primary, "CLUSTER", "ADDSLOTS", slot)
        wait(lambda: owner(lab, replica, slot) == primary == owner(lab, giver, slot), "the slot has moved")
        keys = wait(lambda: fill(lab, primary, slot), "the primary serves it")
        wait(lambda: lab.ask(replica, "DBSIZE") == KEYS, "the replica has the keys")
        lab.network.cut(pair for who in (replica, giver) for pair in ((who, primary), (primary, who)))
        lab.kill(primary)
        before = updates()
        wait(lambda: updates() > before, "the witness corrects the replica")
        if how == "pause":
            lab.strike("stop", giver)
            wait(lambda: owner(lab, replica, slot) == giver, "the replica believes it while the former owner is silent")
            lab.recover("stop", giver)
            wait(lambda: owner(lab, replica, slot) == primary, "and no longer when that is heard")
        fail_over_beside_a_stale_member(lab, primary, replica, witness, giver, keys)


@pytest.mark.long
def test_nor_does_a_stock_member_that_was_down_during_a_rebalance():
    """It returns after the new owner is lost, and the giver has the greater epoch by then."""
    primary, witness, giver, replica, slot = 1, "r1", 2, 3, SLOTS - 1
    with Cluster(3, 1, network=Routers) as lab:
        lab.form(ranges(primary, giver), {replica: primary})
        keys = fill(lab, giver, slot)
        lab.kill(witness)
        move_by_keys(lab, slot, giver, primary)
        wait(lambda: owner(lab, replica, slot) == primary and lab.ask(replica, "DBSIZE") == KEYS, "the replica has the slot")
        assert lab.ask(giver, "CLUSTER", "BUMPEPOCH").startswith(b"BUMPED")
        lab.network.cut(pair for who in (replica, giver) for pair in ((who, primary), (primary, who)))
        lab.kill(primary)
        lab.start(witness)
        wait(lambda: lab.nodes(witness)[lab.endpoint(giver)][2] == lab.info(giver)["cluster_my_epoch"]
             and not lab.flags(replica, witness) & {"fail", "fail?"}, "the witness is back")
        fail_over_beside_a_stale_member(lab, primary, replica, witness, giver, keys)
