"""The append-only file on replicas, through full syncs, restarts and changes of role."""
import signal

import pytest
import redis

from lab import KERNEL_IP, NODE_IP, PORT, Cluster, Node, RedisServer, aof, check, say, wait_until
from lab.aof import await_link, await_rewrite, contents, write_every_type

REACHABLE = ("--bind", "*", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")


def await_files(*clients):
    """WAITAOF is not enough: the GETACK that it sends moves the offset, and is written later."""
    wait_until(lambda: all(aof.persistence(client)["aof_buffer_length"] == 0 for client in clients),
               "the files have the whole stream")


def syncs(primary):
    stats = primary.info("stats")
    return stats["sync_full"], stats["sync_partial_ok"]


@pytest.mark.asan
@pytest.mark.shapes("three")
def test_a_replica_continues_after_a_crash_and_keeps_its_keys_as_a_primary(tmp_path):
    with Node(*aof.OPTIONS, memory=256) as node, RedisServer(str(tmp_path), *REACHABLE) as primary:
        client = node.redis()
        client.set("before the sync", 1)
        write_every_type(primary, 1)
        follow = ["--replicaof", f"{KERNEL_IP} {primary.config_get('port')['port']}"]
        other = redis.Redis(port=int(follow[1].split()[1]), db=7)
        say(client, f"REPLICAOF {follow[1]}")
        await_link(primary, client)
        await_rewrite(client)
        node.options += follow
        for n, rewrites in ((2, False), (3, True)):
            write_every_type(primary, n)
            say(primary, "WAIT 1 0")
            if rewrites:
                aof.rewrite(client)
            other.incr("counter")
            await_link(primary, client)
            await_files(client)
            node.kill()
            other.incr("counter")
            node.start()
            client = node.redis()
            await_link(primary, client)
            check(contents(client) == contents(primary), "no write is lost or repeated")
            check(contents(node.redis(db=7)) == contents(other), "the stream's database is kept")
        check(syncs(primary) == (1, 2), f"the restarts needed no full sync: {syncs(primary)}")

        say(client, "REPLICAOF NO ONE")
        client.incr("counter")
        check(say(client, "WAITAOF 1 0 0") == [1, 0], "a promoted replica goes on in its file")
        before, history = contents(client), client.info("replication")["master_replid"]
        node.options = list(aof.OPTIONS)
        node.kill()
        node.start()
        client = node.redis()
        check(contents(client) == before, "the keys are back")
        check(client.info("replication")["master_replid2"] == history, "with the new history")


def test_a_restarted_primary_lets_its_replica_continue(tmp_path):
    with Node(*aof.OPTIONS, "--appendfsync", "always", memory=256) as node, \
            RedisServer(str(tmp_path), *aof.OPTIONS, "--replicaof", NODE_IP, str(PORT),
                        version="valkey-9.1") as replica:
        client = node.redis()
        await_link(client, replica)
        write_every_type(client, 1)
        check(say(client, "WAITAOF 1 1 0") == [1, 1], "the replica's FACK counts")
        replica.config_set("appendonly", "no")
        client.incr("counter")
        check(say(client, "WAITAOF 1 1 50") == [1, 0], "a replica without a file does not")
        node.kill(signal.SIGTERM)
        node.start()
        client = node.redis()
        client.incr("counter")
        await_link(client, replica)
        check(syncs(client) == (0, 1) and contents(replica) == contents(client), "a partial sync")


def test_a_replica_reports_what_it_has_synced(tmp_path):
    with Node(*aof.OPTIONS, "--appendfsync", "no", memory=256) as node, \
            RedisServer(str(tmp_path), *REACHABLE, version="valkey-9.1") as primary:
        client = node.redis()
        say(client, f"REPLICAOF {KERNEL_IP} {primary.config_get('port')['port']}")
        await_link(primary, client)
        await_rewrite(client)
        check("cannot be used with replica" in say(client, "WAITAOF 0 0 0"), "WAITAOF is refused")
        primary.incr("counter")
        check(say(primary, "WAITAOF 0 1 100") == [0, 0], "the write is not synced")
        client.config_set("appendfsync", "always")
        check(say(primary, "WAITAOF 0 1 0") == [0, 1], "now it is")


def test_a_cluster_comes_back_from_its_files():
    """A restarted primary has no backlog, so both files must end at the same offset."""
    with Cluster(2, options=(*aof.OPTIONS, "--appendfsync", "always",
                             "--repl-ping-replica-period", "3600")) as lab:
        lab.form({1: (0, 16383)}, {2: 1})
        wait_until(lambda: lab.cli(1, "INCR", "counter").strip() == "1", "a write")
        lab.ask(1, "INCR", "counter")
        wait_until(lambda: lab.ask(2, "DEBUG", "DIGEST") == lab.ask(1, "DEBUG", "DIGEST") and
                   b"aof_rewrite_in_progress:0" in lab.ask(2, "INFO"), "its file has a base")
        lab.ask_to_take_over(2, 1)
        wait_until(lambda: lab.cli(2, "SET", "promoted", "1").strip() == "OK", "the failover")
        demoted, promoted = (redis.Redis(*lab.address(n)) for n in (1, 2))
        lab.ask(1, "DEBUG", "AOF-FLUSH-SLEEP", 200_000)
        promoted.incr("counter")
        lab.await_primary(1, 2)
        await_link(promoted, demoted)
        check(say(promoted, "WAITAOF 1 1 20000") == [1, 1], "both files have the new history")
        await_link(promoted, demoted)
        await_files(promoted, demoted)
        digest = lab.ask(2, "DEBUG", "DIGEST")
        for node in (1, 2):
            lab.kill(node)
        lab.start(1, 2)
        wait_until(lambda: b"master_link_status:up" in lab.ask(1, "INFO") + lab.ask(2, "INFO") and
                   lab.ask(1, "DEBUG", "DIGEST") == lab.ask(2, "DEBUG", "DIGEST") == digest,
                   "both nodes have all keys again")
        check(all(b"sync_full:0" in lab.ask(n, "INFO") for n in (1, 2)), "without a full sync")
