"""CLUSTER commands in a primary's stream, and slots that move away from a replica's shard."""
from redis.crc import key_slot

from twin import Refusal, check, same_data, story, wait_until

NEW_STOCK = ("valkey-9.1", "redis-8.8")


def slot_of(key):
    return key_slot(key.encode())


def fill_slot(node, count, size=10):
    """Writes keys of one slot, and returns that slot."""
    tag = node.tags[0]
    node.pipeline([("SET", f"{n}{{{tag}}}", "x" * size) for n in range(count)])
    return slot_of(tag)


def keys_in(node, slot):
    return node.ask("CLUSTER", "COUNTKEYSINSLOT", slot)


def begin_atomic_migration(source, target, slot):
    if source.stock.name.startswith("valkey"):
        source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id())
    else:
        target.ask("CLUSTER", "MIGRATION", "IMPORT", slot, slot)


@story("A X", peers="valkey-9.1", quick=True)
def flushslot_reaches_the_replica(a, x):
    """Valkey replicates CLUSTER FLUSHSLOT as it is."""
    a.ask("SET", a.key("stays", 1), 1)
    slot = fill_slot(a, 50)
    same_data(a, x)
    a.ask("CLUSTER", "FLUSHSLOT", slot)
    wait_until(lambda: keys_in(x, slot) == 0, "X has deleted the keys", 5)
    check(x.ask("DBSIZE") == 1, "the other slot is untouched")


@story("A X1, B X2", peers=NEW_STOCK)
def replicas_follow_an_atomic_migration(a, x1, b, x2):
    """The source's replica loses the keys and the target's gets them, without a full sync."""
    slot = fill_slot(a, 200)
    syncs = a.info("sync_full"), b.info("sync_full")
    begin_atomic_migration(a, b, slot)
    wait_until(lambda: (keys_in(x1, slot), keys_in(x2, slot)) == (0, 200), "the keys have moved")
    check(x1.follows(a) and x2.follows(b), "a link is down")
    check((a.info("sync_full"), b.info("sync_full")) == syncs, "it took a full sync")
    wait_until(lambda: str(slot) in x2.sees(b)[2], "X2 knows the new owner")
    x2.take_over(b)
    check(keys_in(x2, slot) == 200, "X2 has deleted keys of its own slot")


@story("A X, B, C", peers=NEW_STOCK)
def keys_of_a_broken_import_do_not_outlive_the_failover(a, x, b, _c):
    """A dies while it imports a slot from B. Its keys must not come back with the slot."""
    slot = fill_slot(b, 1500, 5000)
    a.slow("8mbit")
    begin_atomic_migration(b, a, slot)
    wait_until(lambda: x.offset() > 500000, "X gets the first keys")
    a.kill()
    wait_until(x.leads, "X leads")
    wait_until(lambda: keys_in(x, slot) == 0, "X has deleted the keys of the import", 5)


@story("X1 X2", beyond_stock=True, config="idle-mode busy")
def a_failover_during_an_export_keeps_the_keys(old, new):
    """Redis marks the slots at the source's replica, but they still belong to its shard. Lcores
    that poll take their role before the slot table shows the new owner."""
    written = old.write(500)
    for _ in range(3):
        old.ask("DEBUG", "REPLICATE", "CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK",
                "task:source:target:migrate:send-bulk:0-16383")
        same_data(old, new)
        new.fail_over("TAKEOVER")
        wait_until(lambda: old.follows(new), f"{old} follows {new}")
        new.must_have(written)
        old, new = new, old


@story("A X", beyond_stock=True)
def an_unknown_cluster_command_is_not_skipped(a, x):
    """It might have changed keys, so X asks for a full sync."""
    syncs = int(a.info("sync_full"))
    a.ask("DEBUG", "REPLICATE", "CLUSTER", "NO-SUCH-SUBCOMMAND")
    wait_until(lambda: int(a.info("sync_full")) > syncs and x.follows(a), "X has synced anew", 10)


def hands_over_at_shutdown(old, new):
    """The node timeout is 15 s."""
    written = old.write(100)
    same_data(old, new)
    wait_until(new.known_as_replica, f"all know that {new} is a replica")
    old.says("SHUTDOWN", "FAILOVER")
    old.reachable = False
    wait_until(new.leads, f"{new} leads", 8)
    new.must_have(written)


@story("A X, B, C", peers="valkey-9.1", config="cluster-node-timeout 15000")
def a_replica_obeys_shutdown_failover(a, x, _b, _c):
    """A asks X to take over."""
    hands_over_at_shutdown(a, x)


@story("X A, B, C", peers="valkey-9.1", config="cluster-node-timeout 15000")
def shutdown_failover_hands_over_at_once(x, a, _b, _c):
    """X refuses SHUTDOWN SAFE, and asks A to take over."""
    check("Errors trying" in (x.says("SHUTDOWN", "SAFE") or ""), "SHUTDOWN SAFE is refused")
    hands_over_at_shutdown(x, a)


@story("A X, B")
def a_reader_that_waits_at_a_replica_is_redirected(a, x, b):
    """The slot of its stream moves from A to B."""
    key = a.key("stream")
    with x.connect(5) as reader:
        reader.call("READONLY")
        reader.send(("XREAD", "BLOCK", 0, "STREAMS", key, "$"))
        wait_until(lambda: x.info("blocked_clients") == "1", "the reader waits")
        b.ask("CLUSTER", "SETSLOT", slot_of(key), "IMPORTING", a.id())
        for node in (b, a):
            node.ask("CLUSTER", "SETSLOT", slot_of(key), "NODE", b.id())
        reply = reader.receive()
    check(isinstance(reply, Refusal) and reply.kind == "MOVED", f"the reader gets {reply}")


@story("A X1 X2, B, C", peers="valkey-9.1", config="cluster-node-timeout 15000")
def only_the_replica_that_its_primary_names_takes_over(a, x1, x2, _b, _c):
    """A's stream has CLUSTER FAILOVER FORCE REPLICAID, which both replicas read."""
    written = a.write(100)
    same_data(a, x1, x2)
    wait_until(x2.known_as_replica, "all know that X2 is a replica")
    a.ask("DEBUG", "REPLICATE", "CLUSTER", "FAILOVER", "FORCE", "REPLICAID", x2.id())
    wait_until(lambda: x1.follows(x2) and a.follows(x2), "both others follow X2")
    x2.must_have(written)
    check(x1.cluster_info("cluster_stats_messages_auth-req_sent") in ("", "0"), "X1 asked for votes")


def announced_offset(node, other):
    """The replication offset of other, as node has it from the cluster bus."""
    members = [dict(zip(words[::2], words[1::2]))
               for shard in node.ask("CLUSTER", "SHARDS") for words in shard[3]]
    return next(m["replication-offset"] for m in members if m["ip"] == other.address[0])


@story("A X S, B, C", beyond_stock=True, config="cluster-replica-validity-factor 0")
def a_replica_that_refused_its_stream_does_not_win(a, x, s, _b, _c):
    """X stops at a command that it does not know, and cannot sync again. S goes on and leads."""
    written = a.write(100)
    same_data(a, x, s)
    wait_until(lambda: announced_offset(s, x) > 0, "S knows X's offset")
    x.ask("CONFIG", "SET", "masterauth", "wrong")
    a.ask("DEBUG", "REPLICATE", "NO-SUCH-WRITE", a.key("key"))
    wait_until(lambda: x.info("master_link_end_unknown_command") == "1", "X refuses the stream")
    written.update(a.write(100, "later"))
    same_data(a, s)
    wait_until(lambda: announced_offset(s, x) == 0, "S knows that X lacks writes")
    a.kill()
    wait_until(s.leads, "S leads")
    s.must_have(written)


@story("A X S, B, C", peers="redis-8.8", beyond_stock=True)
def a_replica_that_refused_a_snapshot_does_not_win(a, x, s, _b, _c):
    """X misses a write of an array, and refuses the snapshot that has it. Then A dies."""
    a.write(100)
    same_data(a, x, s)
    wait_until(lambda: announced_offset(s, x) > 0, "S knows X's offset")
    a.ask("CONFIG", "SET", "repl-backlog-size", "16kb")
    x.ask("CONFIG", "SET", "masterauth", "wrong")
    x.ask("CLIENT", "KILL", "TYPE", "master")
    a.ask("ARSET", a.key("array"), 0, "a")
    written = a.write(1000, "later", size=1000)
    same_data(a, s)
    x.ask("CONFIG", "SET", "masterauth", "")
    wait_until(lambda: "array" in x.info("master_link_error"), "X refuses the snapshot")
    wait_until(lambda: announced_offset(s, x) == 0, "S knows that X lacks writes")
    check(x.ask("DBSIZE") == 100, "X has its old keys")
    a.kill()
    wait_until(s.leads, "S leads")
    s.must_have(written)
