"""A replica that has the only copy of a shard's keys keeps them, and takes over."""
import os

import pytest

from lab import Cluster, Down, check, fields, wait_until

KEYS = 100
WAIT_S = 20
COPIER = ["--user", "copier", "on", ">secret", "+psync", "+replconf", "+ping",
          "--masteruser", "copier", "--masterauth", "secret"]


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication"))


def becomes(lab, who, **expected):
    wait_until(lambda: expected.items() <= state(lab, who).items(),
               lambda: f"{who} shows {expected}: {state(lab, who)}", WAIT_S, tolerate=(Down,))


def fill(lab, primary, replica):
    """The primary must have slot 3300, which is that of the tag."""
    lab.ask(replica, "CLUSTER", "REPLICATE", lab.ask(primary, "CLUSTER", "MYID"))
    becomes(lab, replica, master_link_status="up")
    for who in lab.everybody():
        wait_until(lambda who=who: "slave" in lab.flags(who, replica), f"{who} knows the replica")
    lab.ask(primary, "MSET", *(word for i in range(KEYS) for word in (f"{{b}}{i}", i)))
    wait_until(lambda: lab.ask(replica, "DBSIZE") == KEYS, "the replica has the keys")


def meet(lab, *primaries):
    lab.create(*primaries)
    nodes = lab.everybody()
    for who in set(nodes) - set(primaries):
        for other in nodes:
            lab.ask(who, "CLUSTER", "MEET", *lab.address(other))
    for who in nodes:
        wait_until(lambda who=who: all(lab.flags(who, other) == {"master"} for other in nodes),
                   f"{who} knows all nodes", WAIT_S)


@pytest.mark.parametrize("user", [[], COPIER], ids=["by CLUSTER MYID", "by the bus"])
def test_a_replica_does_not_sync_from_another_node_at_the_address_of_its_primary(user):
    """The primary returns without nodes.conf and without keys, as from a volume that is missing."""
    options = ["--repl-diskless-sync-delay", "0", *user]
    with Cluster(2, 2, options, version="valkey-9.1") as lab:
        meet(lab, 1, "r1", "r2")
        fill(lab, 1, 2)
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        lab.kill(1)
        os.remove(lab.path(1, "nodes.conf"))
        lab.start(1)
        lab.ask(2, "CLIENT", "KILL", "TYPE", "master")

        def stranger_was_asked():
            asked = lab.ask(1, "ACL", "LOG") if user else state(lab, 2)["master_link_end_other_node"] != "0"
            return asked or lab.ask(2, "DBSIZE") != KEYS

        wait_until(stranger_was_asked, "the replica has reached the new node", WAIT_S)
        wait_until(lambda: lab.info(2)["cluster_slots_fail"] != "0", "the old primary has failed", WAIT_S)
        check(fields(lab.ask(1, "INFO", "stats"))["sync_full"] == "0", "the new node was not asked for a sync")
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "no")
        becomes(lab, 2, role="master")
        check(lab.ask(2, "DBSIZE") == KEYS, "the new primary has all keys")
