"""A replica with several data lcores applies its stream on all of them.
Its readers see the writes in the primary's order, and it ends with the primary's data."""
import contextlib
import random
import tempfile

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, check, wait_until
from lab.background import Repeating, running
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.lcores import one_connection_to_each_lcore
from lab.measure.local import encode
from lab.settings import drawn_from
from lab.stock import CURRENT, DEBIAN

OPTIONS = ("--enable-debug-command", "yes")
KEYS, ROUNDS = 200, 150


def batched(client):
    return client.info("dpdk")["replica_batched_commands"]


@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_readers_never_see_a_later_write_without_an_earlier_one():
    """Each round sets all counters in their order, and adds one key."""
    draw = random.Random(drawn_from())

    def read_backwards(connection):
        earlier, later = sorted(draw.sample(range(KEYS), 2))
        newer = int(connection.call("GET", f"counter:{later}") or 0)
        size = connection.call("DBSIZE")
        older = int(connection.call("GET", f"counter:{earlier}") or 0)
        check(older >= newer, f"counter {later} is {newer}, and then counter {earlier} is {older}")
        check(newer < 2 or size >= KEYS + newer, f"{size} keys in round {newer}")

    with Node(*OPTIONS, memory=256) as node, contextlib.ExitStack() as stack:
        primary, client = Primary(), node.redis()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"), offset=0)
        primary.acknowledged(0)
        readers = [Repeating(lambda c=connection: read_backwards(c))
                   for connection in one_connection_to_each_lcore(client, stack)]
        offset = 0
        with running(*readers):
            for number in range(1, ROUNDS + 1):
                value = b"%d" % number
                text = encode([(b"SET", b"round:" + value, value),
                               *((b"SET", b"counter:%d" % i, value) for i in range(KEYS))])
                primary.link.sendall(text)
                offset += len(text)
                if number % 3 == 0:
                    wait_until(lambda: client.info("replication")["slave_repl_offset"] == offset,
                               "the rounds are applied", every=0)
        check(client.dbsize() == KEYS + ROUNDS, "all keys are there")
        check((batched(client) > 0) == (client.info("dpdk")["data_lcores"] > 1), "there were batches")


@pytest.mark.shapes("two")
def test_no_write_behind_an_unsupported_payload_is_applied():
    array = b"\x1c\1" + (14).to_bytes(2, "little") + bytes(8)
    before, behind = ([(b"SET", b"%s:%d" % (name, i), b"1") for i in range(300)] for name in (b"before", b"behind"))
    with Node(*OPTIONS, memory=256) as node:
        primary, client = Primary(), node.redis()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"), offset=0)
        primary.acknowledged(0)
        primary.link.sendall(encode([*before, (b"RESTORE", b"array", b"0", array), *behind]))
        failure = wait_until(lambda: client.info("replication").get("master_last_failed_command"), "RESTORE fails")
        assert "type 28 (array)" in failure and 'key "array" in database 0' in failure
        assert sorted(client.keys()) == sorted(words[1] for words in before)


def mixed_writes(client, draw, count):
    forms = ("SET s{k} {v}", "SET e{k} {v} EX 9000", "INCR n{k}", "APPEND a{k} {v}", "DEL s{k}",
             "ZADD z{k} {v} m{v}", "ZPOPMIN z{k}", "HSET h{k} f{v} {v}", "RPUSH l{k} {v}",
             "LPOP l{k}", "SADD t{k} m{v}", "SPOP t{k}", "XADD x{k} * f {v}", "PFADD p{k} {v}",
             "MSET {{m{k}}}a {v} {{m{k}}}b {v}", "MOVE s{k} 1", "SET long{k} " + "x{v}" * 300)
    rare = ("MSET s{k} {v} s{v} {k}", "COPY z{k} z{v} REPLACE", "LTRIM l{k} 0 2", "SELECT 1",
            "SELECT 0", "EVAL redis.call('incr',KEYS[1])redis.call('del',KEYS[2]) 2 n{k} h{k}")
    pipe = client.pipeline(transaction=False)
    for _ in range(count):
        form = draw.choice(rare if draw.random() < 0.005 else forms)
        pipe.execute_command(*form.format(k=draw.randrange(300), v=draw.randrange(300)).split())
    pipe.execute(raise_on_error=False)


@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_the_digest_is_the_primarys_after_a_full_sync_a_mixed_stream_and_a_restart():
    draw = random.Random(drawn_from())
    with Node(*OPTIONS, memory=512) as node, tempfile.TemporaryDirectory() as folder:
        server = RedisServer(folder, "--bind", KERNEL_IP, "127.0.0.1", "--protected-mode", "no",
                             "--repl-diskless-sync-delay", "0")
        with server as primary, Connection((NODE_IP, PORT)) as other:
            replica = node.redis()

            def is_equal():
                return other.call("DEBUG", "DIGEST") == primary.execute_command("DEBUG", "DIGEST")

            mixed_writes(primary, draw, 15000)
            replica.execute_command("REPLICAOF", KERNEL_IP, server.port)
            wait_until(is_equal, "the full sync is loaded")
            with running(Repeating(lambda: other.call("KEYS", "none"))):  # barriers
                mixed_writes(primary, draw, 15000)
            wait_until(is_equal, "the stream is applied")
            check(primary.info("stats")["sync_full"] == 1, "there was one full sync")
            replica.save()
            digest = other.call("DEBUG", "DIGEST")
        node.kill()
        node.start()
        wait_until(lambda: node.cli("DEBUG", "DIGEST").strip() == digest, "the file is loaded")


COMMON_WRITES = (
    "MULTI;INCR n{k};EXPIRE n{k} 9000;EXEC", "PUBLISH channel{k} text", "MSET a{k} 1 b{k} 1",
    "EVAL redis.call('incr',KEYS[1])redis.call('sadd',KEYS[2],1) 2 n{k} s{k}",
    "LPUSH l{k} 1 2;LTRIM l{k} 0 0", "ZADD z{k} 1 m;ZREMRANGEBYSCORE z{k} 0 1", "SETBIT bits{k} 7 1",
    "XADD x * f v;XREADGROUP GROUP g c STREAMS x >", "SET r{k} 1;RENAME r{k} t{k}",
    "SELECT 1;SET other{k} 1;SELECT 0")


@pytest.mark.shapes("two")
@pytest.mark.parametrize("version", [DEBIAN, *CURRENT])
def test_70_percent_of_a_stock_stream_with_10_percent_of_a_common_write_run_in_batches(version):
    with Node(*OPTIONS, memory=256) as node, tempfile.TemporaryDirectory() as folder:
        server = RedisServer(folder, "--bind", KERNEL_IP, "127.0.0.1", "--protected-mode", "no",
                             "--repl-diskless-sync-delay", "0", version=version)
        with server as primary, Connection((NODE_IP, PORT)) as other:
            replica = node.redis()

            def is_equal():
                return other.call("DEBUG", "DIGEST") == primary.execute_command("DEBUG", "DIGEST")

            def has_applied():
                offset = primary.info("replication")["master_repl_offset"]
                return replica.info("replication")["slave_repl_offset"] >= offset

            def writes():
                stats = replica.info("commandstats")
                return sum(row["calls"] for name, row in stats.items() if name != "cmdstat_info")

            primary.xgroup_create("x", "g", mkstream=True)
            replica.execute_command("REPLICAOF", KERNEL_IP, server.port)
            wait_until(is_equal, "the full sync is loaded")
            for form in COMMON_WRITES:
                pipe = primary.pipeline(transaction=False)
                for k in range(1500):
                    for words in (form if k % 10 == 0 else "SET key{k} 1").split(";"):
                        pipe.execute_command(*words.format(k=k).split())
                before = writes(), batched(replica)
                pipe.execute()
                wait_until(has_applied, "the stream is applied")
                share = (batched(replica) - before[1]) / (writes() - before[0])
                print(f"{share:.0%} with {form}")
                check(share >= 0.7 or replica.info("dpdk")["data_lcores"] == 1,
                      f"{share:.0%} ran in batches with {form}")
            check(is_equal(), "the digests are equal")
