"""A full sync has the TTLs of hash fields, or it does not happen (app/doc/reference/compatibility.md).

Redis 7.4 has the handshake of 7.0, so it gets them as commands after the snapshot.
"""
import contextlib
import tempfile

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Node, RedisServer, aof, say, stays, wait_until

KEYS = [f"{n:01000}" for n in range(100)]  # each command repeats the long key


@contextlib.contextmanager
def stock(version, *options):
    with tempfile.TemporaryDirectory() as folder:
        server = RedisServer(folder, "--bind", "*", "--protected-mode", "no", "--repl-diskless-sync-delay", "0",
                             "--logfile", f"{folder}/log", *options, version=version)
        with server as client:
            client.port, client.log = server.port, lambda: open(f"{folder}/log", encoding="ascii").read()
            yield client


def write_hashes(client, fields=1):
    with client.pipeline(transaction=False) as pipeline:
        for key in KEYS:
            for field in range(fields):
                pipeline.hset(key, field, "v").execute_command("HPEXPIREAT", key, aof.FAR_MS + field, "FIELDS", 1, field)
        pipeline.execute()


def is_linked(replica):
    return replica.info("replication")["master_link_status"] == "up"


def await_ttls(replica):
    wait_until(lambda: is_linked(replica) and all(say(replica, ["HPEXPIRETIME", key, "FIELDS", 1, 0]) == [aof.FAR_MS] for key in KEYS),
               "the replica has the TTLs")


def full_syncs(client):
    return client.info("stats")["sync_full"]


@pytest.mark.parametrize("kind", ("pollis", pytest.param("valkey-9.1", marks=pytest.mark.long)))
def test_a_replica_refuses_the_sync(kind):
    with Node(memory=256) as node, stock("valkey-9.1") as primary, stock("valkey-9.1") as valkey, stock("redis-7.4") as last:
        middle, address = (node.redis(), f"{NODE_IP} {PORT}") if kind == "pollis" else (valkey, f"{KERNEL_IP} {valkey.port}")
        write_hashes(primary)
        say(middle, f"REPLICAOF {KERNEL_IP} {primary.port}")
        await_ttls(middle)
        say(last, f"REPLICAOF {address}")
        stays(lambda: not is_linked(last), "the last replica has no link", 2.5)
        if kind == "pollis":
            assert "set rdb-field-ttl-format to redis" in last.log() and full_syncs(middle) == 0
            middle.config_set("rdb-field-ttl-format", "redis")
            await_ttls(last)


@pytest.mark.shapes("three")
def test_the_sync_waits_during_a_pause():
    with Node("--rdb-key-save-delay", "20000", "--shutdown-timeout", "600", memory=256) as node, stock("redis-7.4") as replica:
        primary = node.redis()
        write_hashes(primary)
        say(replica, f"REPLICAOF {NODE_IP} {PORT}")
        wait_until(lambda: full_syncs(primary) == 1, "the sync has begun", every=0.01)
        node.process.terminate()  # the shutdown pauses writes, and waits for the replica
        stays(lambda: not is_linked(replica), "the sync waits", 3)
        assert say(primary, "SHUTDOWN ABORT") == b"OK"
        await_ttls(replica)
        assert full_syncs(primary) == 1


def test_a_sync_with_too_many_ttls_fails_and_is_not_repeated_at_once():
    with Node("--client-output-buffer-limit", "replica 2mb 0 0", memory=256) as node, stock("redis-7.4") as replica:
        primary = node.redis()
        write_hashes(primary, fields=30)
        say(replica, f"REPLICAOF {NODE_IP} {PORT}")
        wait_until(lambda: is_linked(replica) or "raise client-output-buffer-limit" in replica.log(), "the sync ends")
        stays(lambda: not is_linked(replica) and full_syncs(primary) == 1, "there is no other snapshot", 2)
        primary.config_set("rdb-field-ttl-format", "redis")
        await_ttls(replica)


def test_a_risk_names_a_replica_that_lacks_the_state_of_a_stream():
    with Node(memory=256) as node, stock("valkey-9.1") as replica:
        primary = node.redis()
        say(primary, "XADD orders IDMP producer order-1 * field value")
        say(replica, f"REPLICAOF {NODE_IP} {PORT}")
        wait_until(lambda: primary.info("risks").get("risk_detail_replica_lacks_state") == f"{KERNEL_IP}:{replica.port}",
                   "the risk is raised")
        assert replica.xlen("orders") == 1
