"""Redis 8 loads every stream that the node writes, although it refuses some states that commands can make."""
import random

import pytest
import redis

from lab import NODE_IP, PORT, Node, RedisServer, drawn_from, wait_until

REDIS = "redis-8.8"
EMPTIED = ["XADD s 1-0 f v", "XADD s 2-0 f v", "XDEL s 2-0", "XTRIM s MINID 2-0"]
STREAMS = 300


def random_write(r):
    some = r.randrange(1, 12)
    return r.choice([f"XADD s {some}-0 f v", "XADD s 0-* f v", f"XDEL s {some}", f"XDEL s {some} {some + 1}", f"XTRIM s MINID {some}",
                     f"XTRIM s MINID {some}", f"XTRIM s MAXLEN ~ {some // 2}", f"XADD s MINID {some} 20-* f v",
                     f"XSETID s 30 ENTRIESADDED {some}", f"XGROUP CREATE s g {some} ENTRIESREAD {r.randrange(20)}",
                     f"XGROUP SETID s g {some} ENTRIESREAD {r.randrange(20)}", "XREADGROUP GROUP g c COUNT 2 STREAMS s >"])


def write(client, key, lines):
    with client.pipeline(transaction=False) as pipeline:
        for line in lines:
            pipeline.execute_command(*(key if word == "s" else word for word in line.split()))
        pipeline.execute(raise_on_error=False)


def follower(folder):
    return RedisServer(str(folder), "--replicaof", NODE_IP, str(PORT), version=REDIS)


def await_link(replica):
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the replica syncs")


def test_redis_loads_random_streams_from_a_snapshot_and_from_payloads(tmp_path):
    r = random.Random(drawn_from())
    with Node("--stream-node-max-entries", "3", "--repl-diskless-sync-delay", "0") as node:
        client = node.redis()
        write(client, "emptied", EMPTIED)
        for key in range(STREAMS):
            write(client, key, [*(f"XADD s {n}-0 f v" for n in range(1, r.randrange(2, 10))),
                                *(random_write(r) for _ in range(r.randrange(12)))])
        with follower(tmp_path) as replica:
            await_link(replica)
            replica.execute_command("REPLICAOF", "NO", "ONE")
            for key in client.keys():
                replica.restore("copy", 0, client.dump(key), replace=True)
                assert replica.xrange(key) == replica.xrange("copy") == client.xrange(key)
                added = replica.xinfo_stream(key)["entries-added"]
                assert all((group["entries-read"] or 0) <= added for group in replica.xinfo_groups(key))


def test_a_payload_that_redis_refuses_reaches_its_replica(tmp_path_factory):
    with Node("--repl-diskless-sync-delay", "0") as node, RedisServer(str(tmp_path_factory.mktemp("old"))) as old, \
            follower(tmp_path_factory.mktemp("replica")) as replica:
        await_link(replica)
        write(old, "s", EMPTIED)
        node.redis().restore("s", 0, old.dump("s"))
        wait_until(lambda: replica.exists("s"), "the replica has the stream")
        replica.execute_command("REPLICAOF", "NO", "ONE")
        with pytest.raises(redis.ResponseError, match="Bad data format"):
            replica.restore("copy", 0, old.dump("s"))
