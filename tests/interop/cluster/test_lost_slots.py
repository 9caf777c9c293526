"""A primary that loses a slot with keys in it to a claim of a greater epoch: they are gone at its replicas, too, as with Redis 7.2 and Valkey
(db.c, delKeysInSlot). Else they would be back when the slot is, and the replica has taken over."""
import shutil

import pytest
import redis

from lab import Cluster, Down, Refusal, check, fields, wait_until
from lab.stock import RedisServer
from lab.sync_shard import WAIT_S, sync_shard

KEYS, OTHERS = 500, 50


@pytest.mark.core
@pytest.mark.asan
def test_keys_of_a_lost_slot_are_deleted_at_the_replicas_too():
    with Cluster(2, stock=2) as lab:  # 1 leads 2 (ours) and r2; r1 takes a slot away
        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: 1, "r2": 1})
        node = redis.Redis(*lab.address(1), socket_timeout=10)
        slot = int(lab.cli(1, "CLUSTER", "KEYSLOT", "{bar}"))
        for i in range(KEYS):
            node.set(f"{{bar}}{i}", i)
        for i in range(OTHERS):
            node.set(f"{{c}}{i}", i)
        check(node.wait(2, 5000) == 2, "replicas have the keys")
        lab.cli("r1", "CLUSTER", "BUMPEPOCH")  # first, or a ping of 1 could take the slot back
        lab.cli("r1", "CLUSTER", "SETSLOT", str(slot), "NODE", lab.cli("r1", "CLUSTER", "MYID"))
        count = {who: lambda who=who: int(lab.cli(who, "CLUSTER", "COUNTKEYSINSLOT", str(slot))) for who in (1, 2, "r2")}
        for who in (1, 2, "r2"):
            wait_until(lambda: count[who]() == 0, f"{who} has no key of the lost slot", 10)
            check(int(lab.cli(who, "DBSIZE")) == OTHERS, f"{who} keeps the others")
        print(f"lost slots: {KEYS} keys are gone at the primary, at our replica and at a stock one")


def slowly_loading(options):
    """Node 1 has an append-only file, and takes 100 ms to load each key of its base."""
    files = ["--appendonly", "yes", "--appendfsync", "always", "--rdbcompression", "no",
             "--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"]
    return Cluster(2, 1, options, version="valkey-9.1", own_options=lambda who: files if who == 1 else [])


def info(lab, who):
    return fields(lab.ask(who, "INFO"))


def rewrite(lab):
    lab.ask(1, "BGREWRITEAOF")
    wait_until(lambda: info(lab, 1).items() >= {("aof_rewrite_in_progress", "0"), ("aof_rewrite_scheduled", "0")},
               "the keys are in the base")


def begin_load(lab):
    lab.start(1, ready="Server initialized")
    wait_until(lambda: "db0" in info(lab, 1), "the first keys are loaded", tolerate=(Down,))


@pytest.mark.parametrize("role", ["slave", "master"])
def test_a_primary_that_loses_slots_while_it_loads_ends_with_the_keys_of_its_shard(role):
    """Node 1 loses one slot to r1. If its role is to be slave, it first loses all others to node 2."""
    slot, lost, kept = 5061, [f"{{bar}}{i}" for i in range(OTHERS)], [f"{{b}}{i}" for i in range(KEYS)]
    options = ["--repl-diskless-sync-delay", "0", "--cluster-replica-no-failover", "yes"]
    with slowly_loading(options) as lab:
        def slots(seen_by, who):
            return lab.nodes(seen_by).get(lab.endpoint(who), [()])[-1]

        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: 1})
        for keys in (lost, kept):
            lab.ask(1, "MSET", *(word for key in keys for word in (key, "v" * 1024)))
        wait_until(lambda: lab.ask(2, "DBSIZE") == KEYS + OTHERS, "the replica has the keys")
        rewrite(lab)
        lab.kill(1)
        if role == "slave":
            lab.ask(2, "CLUSTER", "FAILOVER", "TAKEOVER")
            wait_until(lambda: slots("r1", 2), "r1 knows the successor")
            # While the slot has no owner at 2 and r1 is stopped, no UPDATE can tell 1 about it.
            lab.strike("stop", "r1")
            lab.ask(2, "CLUSTER", "FLUSHSLOT", slot)
            lab.ask(2, "CLUSTER", "DELSLOTS", slot)
            lab.strike("stop", 2)
        begin_load(lab)
        if role == "slave":
            lab.recover("stop", 2)
            wait_until(lambda: slots(1, 1) == (str(slot),), "1 has only one slot left")
            lab.recover("stop", "r1")
        lab.ask("r1", "CLUSTER", "BUMPEPOCH")
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "NODE", lab.ask("r1", "CLUSTER", "MYID"))
        wait_until(lambda: str(slot) in slots(1, "r1"), "1 knows the new owner")
        check(info(lab, 1)["loading"] == "1", "1 is still loading")
        lab.ask(1, "CONFIG", "SET", "key-load-delay", 0)

        replica = 1 if role == "slave" else 2
        wait_until(lambda: info(lab, replica).get("master_link_status") == "up", "the replica is in sync")
        check(info(lab, 1)["role"] == role, f"1 is a {role}")
        for who in (1, 2):
            wait_until(lambda: sorted(lab.ask(who, "KEYS", "*")) == sorted(key.encode() for key in kept),
                       lambda: f"{who} has just the {KEYS} keys of the shard's slots: {lab.ask(who, 'DBSIZE')}", 10)


def test_deleting_a_lost_slot_does_not_hide_that_a_replica_is_ahead():
    """Node 1 restarts from files that lack its last write, and loses a slot while it loads them."""
    slot, keys = 5061, [f"{{{tag}}}{i}" for tag in ("bar", "b") for i in range(KEYS)]
    options = ["--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "8000"]
    with slowly_loading(options) as lab:
        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: 1})
        for part in (keys[:KEYS], keys[KEYS:]):
            lab.ask(1, "MSET", *(word for key in part for word in (key, "v" * 1024)))
        rewrite(lab)
        folder = lab.path(1, "appendonlydir")
        shutil.copytree(folder, f"{folder}.old")
        lab.ask(1, "SET", "{b}last", 1)
        wait_until(lambda: lab.ask(2, "DBSIZE") == len(keys) + 1, "the replica has all writes")
        lab.kill(1)
        shutil.rmtree(folder)
        shutil.move(f"{folder}.old", folder)
        begin_load(lab)
        lab.ask("r1", "CLUSTER", "BUMPEPOCH")
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "NODE", lab.ask("r1", "CLUSTER", "MYID"))
        wait_until(lambda: str(slot) in lab.nodes(1)[lab.endpoint("r1")][-1], "1 knows the new owner", 30)
        check(info(lab, 1)["loading"] == "1", "1 is still loading")
        lab.ask(1, "CONFIG", "SET", "key-load-delay", 0)
        wait_until(lambda: "up" in (info(lab, who).get("master_link_status") for who in (1, 2)), "the shard is in sync", 30)
        check(all(lab.ask(who, "KEYS", "*last") for who in (1, 2)), "both have the last write")


def test_a_slot_that_is_back_before_its_keys_were_deleted_keeps_them():
    """The replica is dead, so node 1 stays unsure of its role until it forgets that. A
    deletion at the end of that time could hit writes that it has just acknowledged."""
    with Cluster(2, 1, ["--cluster-node-timeout", "10000", "--appendonly", "yes", "--appendfsync", "always"],
                 version="valkey-9.1") as lab:
        def take_slot(who, told):
            lab.ask(who, "CLUSTER", "BUMPEPOCH")  # first, or a heartbeat could take the slot back
            lab.ask(who, "CLUSTER", "SETSLOT", 5061, "NODE", lab.ask(who, "CLUSTER", "MYID"))
            wait_until(lambda: "5061" not in lab.nodes(told)[lab.endpoint(told)][-1]
                       and "0-8191" not in lab.nodes(told)[lab.endpoint(told)][-1], f"{told} has lost the slot", 30)

        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: 1})
        lab.ask(1, "SET", "{bar}old", 1)
        replica_id = lab.ask(2, "CLUSTER", "MYID")
        lab.kill(2)
        lab.kill(1)
        lab.start(1)
        take_slot("r1", told=1)
        take_slot(1, told="r1")
        check(lab.info(1)["cluster_state"] == "fail", "1 still waits for its replica")
        lab.ask(1, "CLUSTER", "FORGET", replica_id)
        wait_until(lambda: lab.ask(1, "SET", "{bar}new", 1), "1 accepts a write", 30, tolerate=(Refusal,))
        lab.ask(1, "CONFIG", "SET", "hz", 10)  # a barrier, in which deletions would run
        check(lab.ask(1, "MGET", "{bar}old", "{bar}new") == [b"1", b"1"], "a deletion came late")


def test_a_restarted_primary_does_not_outbid_a_whole_replica_with_its_deletions():
    """With sync-replication. The primary's old file has many keys of a slot that has moved since."""
    slot, keys = 5061, [f"{{bar}}{i}" for i in range(2900)]
    with sync_shard() as shard:
        lab = shard.lab
        primary, _, other = shard.settle()
        shard.kill(other)
        wait_until(lambda: info(lab, primary).items() >= {("sync_set_size", "1"), ("sync_set_changing", "0")},
                   "the dead replica has left the set", WAIT_S)
        lab.ask(primary, "MSET", *(word for key in keys for word in (key, 1)))
        lab.ask(primary, "SAVE")
        lab.ask(primary, "DEL", *keys)
        lab.ask(primary, "SADD", "{b}last", 1)
        source, target = (lab.ask(who, "CLUSTER", "MYID") for who in (primary, "r1"))
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "IMPORTING", source)
        lab.ask(primary, "CLUSTER", "SETSLOT", slot, "MIGRATING", target)
        shard.kill(primary)
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "NODE", target)
        lab.start(primary)
        found = wait_until(lambda: shard.read("{b}last"), shard.describe, WAIT_S)
        check(found == [{1}], "the acknowledged write is there")


@pytest.mark.parametrize("last, db", [(8191, 0), (8191, 3), (5061, 0)], ids=["db0", "db3", "last_slot"])
def test_a_source_keeps_the_keys_that_it_has_not_moved_when_the_target_claims(last, db):
    """The commands of redis-cli --cluster fix, with a heartbeat in between. Without that heartbeat,
    Valkey ends with all keys at the target."""
    slot, keys = 5061, [f"{{bar}}{i}" for i in range(5)]
    with Cluster(2, 2, ["--cluster-databases", "4"], version="valkey-9.1") as lab:
        lab.form({"r2": (0, slot - 1), 1: (slot, last), "r1": (last + 1, 16383)}, {2: 1})
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (1, "r1")}
        source, target = (redis.Redis(*lab.address(who), db=db, socket_timeout=10) for who in ids)
        source.mset({key: key for key in keys})
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "IMPORTING", ids[1])
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "MIGRATING", ids["r1"])
        source.migrate(*lab.address("r1"), keys[:3], db, 5000)

        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "STABLE")
        claim = target.pipeline()
        for words in (("DELSLOTS", slot), ("ADDSLOTS", slot), ("BUMPEPOCH",)):
            claim.execute_command("CLUSTER", *words)
        claim.execute()
        wait_until(lambda: str(slot) in " ".join(lab.nodes(1)[lab.endpoint("r1")][-1]), "1 hears the claim", 30)
        check(source.execute_command("CLUSTER", "COUNTKEYSINSLOT", slot) == 2, "1 has the other keys")

        lab.ask(1, "CLUSTER", "DELSLOTS", slot)
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "NODE", ids["r1"])
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "IMPORTING", ids["r1"])
        source.migrate(*lab.address("r1"), keys[3:], db, 5000)
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "STABLE")
        check(target.mget(keys) == [key.encode() for key in keys], "the target has all keys")


@pytest.mark.parametrize("state", ["half_moved", "claimed", "failed_over"])
def test_the_tool_finds_the_unmoved_keys_and_leaves_no_mark(state):
    """In the last two states, an earlier redis-cli --cluster fix has ended after the target's claim."""
    slot, keys = 5061, [f"{{bar}}{i}" for i in range(5)]
    with Cluster(2, 2, version="valkey-9.1") as lab:
        lab.form({"r2": (0, slot - 1), 1: (slot, 8191), "r1": (8192, 16383)}, {2: 1})
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (1, "r1")}
        source, target = (redis.Redis(*lab.address(who), socket_timeout=10) for who in ids)
        source.mset({key: key for key in keys})
        check(source.wait(1, 10000) == 1, "2 has the keys")
        lab.ask("r1", "CLUSTER", "SETSLOT", slot, "IMPORTING", ids[1])
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "MIGRATING", ids["r1"])
        source.migrate(*lab.address("r1"), keys[:3], 0, 5000)
        if state != "half_moved":
            lab.ask("r1", "CLUSTER", "SETSLOT", slot, "NODE", ids["r1"])
            wait_until(lambda: f"[{slot}-<-" in lab.cli(1, "CLUSTER", "NODES"), "1 hears the claim")
        if state == "failed_over":
            lab.ask(2, "CLUSTER", "FAILOVER")
            wait_until(lambda: info(lab, 1).get("master_link_status") == "up", "1 follows 2")
            check(f"[{slot}-<-" in lab.cli(2, "CLUSTER", "NODES"), "2 shows the slot as importing")

        lab.tool("redis-cli", "--cluster", "fix", lab.endpoint(1), "--cluster-yes")
        check(target.mget(keys) == [key.encode() for key in keys], "the target has all keys")
        for who in (1, 2):
            wait_until(lambda: "[" not in lab.cli(who, "CLUSTER", "NODES") and lab.ask(who, "DBSIZE") == 0,
                       f"{who} has no mark and no key")


def test_a_replica_stays_when_the_setslot_for_a_first_slot_times_out():
    """A replica of Valkey 9.1 leaves for the source, with either kind of primary."""
    target, replica = 2, 3
    with Cluster(3) as lab:
        lab.form({1: (0, 16383)}, {replica: target})
        source_id, target_id = (lab.ask(who, "CLUSTER", "MYID") for who in (1, target))
        wait_until(lambda: "state=online" in lab.text(target, "INFO", "replication"), "the replica is online")
        lab.ask(target, "CLUSTER", "SETSLOT", 5, "IMPORTING", source_id)
        lab.strike("stop", replica)
        with pytest.raises(Refusal, match="^NOREPLICAS"):
            lab.ask(target, "CLUSTER", "SETSLOT", 5, "NODE", target_id, "TIMEOUT", 200)
        lab.recover("stop", replica)
        lab.ask(target, "CLUSTER", "SETSLOT", 6, "IMPORTING", source_id, "TIMEOUT", 10000)
        wait_until(lambda: "[6-<-" in lab.text(replica, "CLUSTER", "NODES"), "it has read the stream", 5)
        assert lab.ask(replica, "CLUSTER", "MYSHARDID") == lab.ask(target, "CLUSTER", "MYSHARDID")


def test_old_keys_at_the_source_do_not_hold_up_an_import_task():
    with Cluster(2) as lab:
        lab.form({1: (0, 8191), 2: (8192, 16383)})
        lab.ask(1, "SET", "bar", "old")  # in slot 5061
        lab.ask(1, "SET", "b", "moves")  # in slot 3300
        lab.ask(1, "SAVE")
        lab.ask(1, "DEL", "bar")
        lab.give_slot(5061, 1, 2)
        lab.kill(1)
        with RedisServer(lab.folder, "--dbfilename", "1.rdb") as stock:
            stock.save()  # without the list of slots
        lab.start(1)
        wait_until(lambda: "[5061-<-" in lab.text(1, "CLUSTER", "NODES"), "the old key opens its slot")
        lab.ask(2, "CLUSTER", "MIGRATION", "IMPORT", 3300, 3300)
        wait_until(lambda: lab.text(2, "GET", "b") == "moves", "the slot has moved")
