"""The source of a reshard crashes before anybody has heard that the target has taken the slot."""
import itertools

import pytest

from lab import SLOTS, Cluster, Connection, Down, Refusal, check, wait_until
from lab.faults import Routers
from lab.imports import POLLIS, VALKEY, WAIT_S, tag_of

SLOT = 100
KEYS = [f"{tag_of(SLOT)}{n}" for n in range(100)]
OPTIONS = ["--cluster-node-timeout", "5000", "--repl-diskless-sync-delay", "0",
           "--appendonly", "yes", "--appendfsync", "always"]


def wait(condition, what):
    return wait_until(condition, what, WAIT_S, tolerate=(Down, Refusal))


def read_keys(lab, who):
    """MGET, which follows one redirection."""
    try:
        return lab.ask(who, "MGET", *KEYS)
    except Refusal as error:
        kind, *_, endpoint = str(error).split()
        if kind not in ("ASK", "MOVED"):
            raise
    with Connection(lab.address(lab.at(endpoint)), WAIT_S) as client:
        client.call("ASKING")
        return client.call("MGET", *KEYS)


def raise_current_epoch(lab, who, primaries, epoch):
    """BUMPEPOCH does nothing at the node with the greatest epoch, so two primaries take turns."""
    turns = itertools.cycle(primaries)
    wait(lambda: int(lab.ask(next(turns), "CLUSTER", "BUMPEPOCH").split()[1]) >= epoch, f"a primary has epoch {epoch}")
    for each in (who, *primaries):
        wait(lambda: int(lab.info(each)["cluster_current_epoch"]) >= epoch, f"{each} knows epoch {epoch}")


@pytest.mark.parametrize("kind, case", [pytest.param(VALKEY, "first slot", marks=pytest.mark.long),
                                        (POLLIS, "first slot"), (POLLIS, "restart")])
def test_the_target_keeps_the_only_copy(kind, case):
    """The target's shard is cut off for a moment. That is enough for a quick election, but not for Valkey's."""
    ours = 4 if kind == POLLIS else 0
    with Cluster(ours, 6 - ours, OPTIONS, network=Routers, version=VALKEY) as lab:
        source, heir, target, replica, *voters = lab.everybody()
        ranges = {voters[0]: (0, 0), voters[1]: (1, 1), source: (2, SLOTS - 1)}
        lab.form(ranges, {heir: source, replica: target})
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in lab.everybody()}
        lab.ask(source, "MSET", *(word for key in KEYS for word in (key, "v")))
        lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", ids[source])
        lab.ask(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", ids[target])
        lab.ask(source, "MIGRATE", *lab.address(target), "", 0, 20000, "KEYS", *KEYS)
        wait(lambda: [lab.ask(who, "DBSIZE") for who in (heir, replica)] == [0, len(KEYS)], "the replicas follow")

        for pair in itertools.product((target, replica), (source, heir, *voters)):
            lab.network.cut(itertools.permutations(pair))
        lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target])
        epoch = int(lab.info(target)["cluster_my_epoch"])
        raise_current_epoch(lab, heir, voters, epoch)  # so that its election outbids the target
        lab.kill(source)
        if kind == POLLIS:
            wait(lambda: "master" in lab.flags(voters[0], heir), "the source is replaced")
        if case == "restart":
            for who in (replica, target):
                lab.kill(who)
            lab.start(target, replica)
        lab.network.heal()

        for who in (target, replica):
            wait(lambda: lab.nodes(who)[lab.endpoint(heir)][3], f"{who} has heard the winner's claim")
            # A node can learn the winner's role before its claim.
            wait(lambda: len({str(SLOT) in lab.nodes(each)[lab.endpoint(target)][3] for each in (who, heir)}) == 1,
                 lambda: f"{who} and the winner agree: {[lab.ask(each, 'CLUSTER', 'NODES') for each in (who, heir)]}")
        check(ids[heir] not in [line.split()[3] for who in (target, replica)
                                for line in lab.ask(who, "CLUSTER", "NODES").splitlines()], "nobody follows the winner")
        wait(lambda: read_keys(lab, heir) == [b"v"] * len(KEYS), "a client finds all keys")
        wait(lambda: lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target]), "the move is repeated")
        wait(lambda: lab.nodes(heir)[lab.endpoint(target)][3] == (str(SLOT),), "the target has the slot")
        wait(lambda: all(lab.ask(who, "DBSIZE") == len(KEYS) for who in (target, replica)), "both copies remain")


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)])
def test_a_slot_that_moves_back_at_once_is_not_left_open(kind):
    """The target's claim looks like a stale one until it has answered a PING."""
    ours = 2 if kind == POLLIS else 0
    with Cluster(ours, 2 - ours, ["--cluster-node-timeout", "60000"], version=VALKEY) as lab:
        source, target = lab.everybody()
        lab.form({source: (1, SLOTS - 1), target: (0, 0)})
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (source, target)}
        lab.ask(source, "SET", KEYS[0], "v")

        def slots_of_source():
            return lab.nodes(source)[lab.endpoint(source)][3]

        for _ in range(10):
            before = slots_of_source()
            lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", ids[source])
            lab.ask(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", ids[target])
            lab.ask(source, "MIGRATE", *lab.address(target), KEYS[0], 0, 20000)
            lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target])
            wait_until(lambda: slots_of_source()[:len(before)] != before, "the claim arrives", WAIT_S, every=0.001)
            lab.ask(source, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target])
            assert not any(word.startswith("[") for word in slots_of_source())
            source, target = target, source
        assert lab.ask(source, "GET", KEYS[0]) == b"v"
