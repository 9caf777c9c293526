"""A replica that has the only copy of a shard's keys keeps them, and takes over."""
import os

import pytest

from lab import Cluster, Down, Refusal, check, fields, wait_until

KEYS = 100
SLOT = 3300  # of the tag {b}; the first primary has it
WAIT_S = 20
COPIER = ["--user", "copier", "on", ">secret", "+psync", "+replconf", "+ping",
          "--masteruser", "copier", "--masterauth", "secret"]


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication"))


def becomes(lab, who, **expected):
    wait_until(lambda: expected.items() <= state(lab, who).items(),
               lambda: f"{who} shows {expected}: {state(lab, who)}", WAIT_S, tolerate=(Down,))


def attach(lab, primary, replica):
    lab.replicate(primary, replica)
    becomes(lab, replica, master_link_status="up")
    for who in lab.everybody():
        wait_until(lambda who=who: "slave" in lab.flags(who, replica), f"{who} knows the replica")


def fill(lab, primary, replica):
    attach(lab, primary, replica)
    lab.ask(primary, "MSET", *(word for i in range(KEYS) for word in (f"{{b}}{i}", i)))
    wait_until(lambda: lab.ask(replica, "DBSIZE") == KEYS, "the replica has the keys")


def meet(lab, *primaries):
    lab.create(*primaries)
    lab.meet()


@pytest.mark.parametrize("how", ["by CLUSTER MYID", "by the bus", "before masterauth"])
def test_a_replica_does_not_sync_from_another_node_at_the_address_of_its_primary(how):
    """The primary returns without nodes.conf and without keys, as from a volume that is missing."""
    options = ["--repl-diskless-sync-delay", "0", *(COPIER if how == "before masterauth" else [])]
    with Cluster(2, 2, options, version="valkey-9.1") as lab:
        meet(lab, 1, "r1", "r2")
        fill(lab, 1, 2)
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        lab.kill(1)
        os.remove(lab.path(1, "nodes.conf"))
        if how == "by the bus":
            lab.options += "--user default on nopass ~* &* +@all -cluster|myid".split()
        lab.start(1)
        lab.ask(2, "CLIENT", "KILL", "TYPE", "master")

        def stranger_was_asked():
            end = "master_link_end_other_node" if how == "by CLUSTER MYID" else "master_link_end_unconfirmed"
            asked = lab.ask(1, "ACL", "LOG") if how == "by the bus" else state(lab, 2)[end] != "0"
            return asked or lab.ask(2, "DBSIZE") != KEYS

        wait_until(stranger_was_asked, "the replica has reached the new node", WAIT_S)
        wait_until(lambda: lab.info(2)["cluster_slots_fail"] != "0", "the old primary has failed", WAIT_S)
        check(fields(lab.ask(1, "INFO", "stats"))["sync_full"] == "0", "the new node was not asked for a sync")
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "no")
        becomes(lab, 2, role="master")
        check(lab.ask(2, "DBSIZE") == KEYS, "the new primary has all keys")


def test_a_restarted_replica_takes_over_from_a_primary_that_has_restarted_empty():
    """The replica needs longer for its file than the primary would wait for a silent one."""
    files = ["--appendonly", "yes", "--appendfsync", "always", "--key-load-delay", "40000",
             "--loading-process-events-interval-bytes", "1024"]
    with Cluster(2, 2, ["--repl-diskless-sync-delay", "0"], own_options=lambda who: files if who == 2 else []) as lab:
        meet(lab, 1, "r1", "r2")
        fill(lab, 1, 2)
        wait_until(lambda: fields(lab.ask(2, "INFO", "persistence"))["aof_rewrite_in_progress"] == "0"
                   and lab.ask(2, "BGREWRITEAOF"), "the keys go into the base", tolerate=(Refusal,))
        wait_until(lambda: fields(lab.ask(2, "INFO", "persistence"))["aof_rewrite_in_progress"] == "0",
                   "the base is written")
        lab.kill(2)
        lab.kill(1)
        lab.start(1, 2, ready="Server initialized")
        becomes(lab, 1, role="slave", master_link_status="up")
        check(lab.ask(1, "DBSIZE") == lab.ask(2, "DBSIZE") == KEYS, "both nodes have all keys")


@pytest.mark.parametrize("mode", ["yes", "no"])
def test_a_shard_without_slots_keeps_the_keys_that_it_has_imported(mode):
    with Cluster(2, 3, ["--repl-diskless-sync-delay", "0"], version="valkey-9.1",
                 own_options=lambda who: ["--sync-replication", mode] if who in (1, 2) else []) as lab:
        meet(lab, "r1", "r2", "r3")
        attach(lab, 1, 2)
        keys = [f"{{b}}{i}" for i in range(KEYS)]
        lab.ask("r1", "MSET", *(word for key in keys for word in (key, key)))
        lab.ask(1, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", lab.ask("r1", "CLUSTER", "MYID"))
        lab.ask("r1", "CLUSTER", "SETSLOT", SLOT, "MIGRATING", lab.ask(1, "CLUSTER", "MYID"))

        def migrate(to, moved):
            wait_until(lambda: lab.ask("r1", "MIGRATE", *lab.address(to), "", 0, 20000, "REPLACE", "KEYS", *moved),
                       f"keys move to {to}", WAIT_S, tolerate=(Refusal,))

        migrate(1, keys[1:])
        wait_until(lambda: lab.ask(2, "DBSIZE") == KEYS - 1, "the replica has the keys")
        lab.recover("kill", 1)
        wait_until(lambda: state(lab, 1)["role"] == "slave" or lab.ask(2, "DBSIZE") == 0, "a sync", WAIT_S,
                   tolerate=(Down, Refusal))
        check(lab.ask(2, "DBSIZE") == KEYS - 1, "the replica has kept the keys")
        becomes(lab, 1, master_link_status="up")
        migrate(2, keys[:1])
        for who in (2, "r1"):
            lab.ask(who, "CLUSTER", "SETSLOT", SLOT, "NODE", lab.ask(2, "CLUSTER", "MYID"))
        wait_until(lambda: lab.ask(2, "MGET", *keys) == [key.encode() for key in keys], "the reshard ends", WAIT_S,
                   tolerate=(Refusal,))


def test_a_replica_continues_with_a_new_primary_that_has_never_heard_it():
    options = ["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600"]
    with Cluster(2, 1, options, version="valkey-9.1") as lab:
        lab.assign_slots({1: (0, 16383)})
        lab.meet(1, 2)
        lab.replicate(1, 2)
        wait_until(lambda: lab.ask(1, "SET", "key", 1), "the primary serves", WAIT_S, tolerate=(Refusal,))
        becomes(lab, 2, master_link_status="up")
        wait_until(lambda: lab.ask(2, "DBSIZE") == 1, "the replica has the key")
        lab.ask(2, "SAVE")
        lab.kill(2)
        lab.ask("r1", "CLUSTER", "MEET", *lab.address(1))
        primary = lab.ask(1, "CLUSTER", "MYID")
        wait_until(lambda: lab.ask("r1", "CLUSTER", "REPLICATE", primary), "it joins", WAIT_S, tolerate=(Refusal,))
        becomes(lab, "r1", master_link_status="up")
        wait_until(lambda: "slave" in lab.flags(1, "r1"), "the primary knows its new replica", WAIT_S)
        lab.ask("r1", "CLUSTER", "FAILOVER")
        becomes(lab, 1, master_link_status="up")
        lab.ask("r1", "CONFIG", "RESETSTAT")
        lab.start(2)
        becomes(lab, 2, master_host=lab.address("r1")[0], master_port=str(lab.address("r1")[1]), master_link_status="up")
        assert fields(lab.ask("r1", "INFO", "stats"))["sync_full"] == "0"


def test_a_replica_that_was_down_continues_with_a_new_primary_that_joined_meanwhile():
    """Valkey 9.1 needs no full sync here either."""
    options = ["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600"]
    with Cluster(3, 2, options) as lab:
        meet(lab, 1, "r1", "r2")
        fill(lab, 1, 2)
        lab.ask(2, "SAVE")
        lab.kill(2)
        lab.ask(3, "CLUSTER", "REPLICATE", lab.ask(1, "CLUSTER", "MYID"))
        becomes(lab, 3, master_link_status="up")
        lab.ask(3, "CONFIG", "SET", "cluster-quick-election", "no")  # it would overtake TAKEOVER
        lab.kill(1)
        lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: lab.ask(3, "SET", "{b}new", 1), "the new primary serves", tolerate=(Refusal,))
        lab.start(2)
        becomes(lab, 2, master_host=lab.address(3)[0], master_link_status="up")
        stats = fields(lab.ask(3, "INFO", "stats"))
        check((stats["sync_full"], stats["sync_partial_ok"]) == ("0", "1"), f"one partial sync: {stats}")
        wait_until(lambda: lab.ask(2, "DBSIZE") == KEYS + 1, "the replica has the new key")
