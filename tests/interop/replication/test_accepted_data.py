"""What a node has accepted, it can load, and so can its replica and the target of a migration.

No limit for clients applies to a file, a primary's stream or a migration source.
"""
import os
import signal

import pytest

from lab import KERNEL_IP, Node, check, wait_until
from lab.aof import persistence
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.imports import POLLIS, REDIS, VALKEY, Site, tag_of
from lab.resp import Connection, Down, fields
from lab.stock import RedisServer

MB = 1 << 20
LEAST = ("--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb", "--maxclients", "4",
         "--client-output-buffer-limit", "normal 1mb 0 0")


def beyond_the_least_limits(stock):
    """Writes that a client of a node with LEAST could not make. The stock server runs them."""
    stock.set("payload", b"p" * 2 * MB)
    stock.rpush("payloads", b"q" * 2 * MB, "short")
    payloads = [stock.dump(key) for key in ("payload", "payloads")]  # compressed
    stock.flushall()
    writes = [
        ("SET", "set", b"s" * 3 * MB), ("APPEND", "set", "x"), ("SETRANGE", "range", 2 * MB, "x"),
        ("SETBIT", "bit", 16 * MB, 1), ("BITFIELD", "field", "SET", "u8", 16 * MB, 7),
        ("BITOP", "OR", "op", "bit", "set"), ("SET", b"k" * 2 * MB, "v"), ("HSET", "hash", "f", b"h" * 2 * MB),
        ("RESTORE", "string", 0, payloads[0]), ("RESTORE", "list", 0, payloads[1]),
        ("RPUSH", "wide", *range(150000)),
        ("MULTI",), *[("APPEND", "queue", b"t" * 1000)] * 2000, ("EXEC",),
    ]
    with Connection(("127.0.0.1", stock.connection_pool.connection_kwargs["port"])) as link:
        link.send(*writes)
        replies = [link.receive() for _ in writes]
    check(not any(isinstance(reply, Exception) for reply in replies), "stock accepts the writes")
    return writes


def test_a_node_with_the_least_limits_replays_a_stream_and_a_file(tmp_path):
    options = ("--enable-debug-command", "yes", "--appendonly", "yes", *LEAST)
    with RedisServer(str(tmp_path), "--appendonly", "yes", "--appendfsync", "always") as stock:
        writes = beyond_the_least_limits(stock)
        digest = stock.execute_command("DEBUG", "DIGEST")
    with Node(*options, "--dir", str(tmp_path)) as node:
        client = node.redis()
        wait_until(lambda: not persistence(client)["loading"], "the file is loaded")
        check(client.execute_command("DEBUG", "DIGEST") == digest, "the file gives the same keys")
        primary = Primary()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"))
        primary.acknowledged(1000)
        for words in [*writes, ("SELECT", 1), ("SET", "end", 1)]:
            primary.say(*words)
        wait_until(lambda: "db1" in client.info("keyspace"), lambda: f"the stream is applied: {client.info('replication')}")
        primary.say("DEL", "end")
        wait_until(lambda: client.execute_command("DEBUG", "DIGEST") == digest, "the stream gives the same keys")


@pytest.mark.long
def test_a_string_beyond_512_mb_is_loaded_without_the_directive():
    with Node("--proto-max-bulk-len", "1gb", memory=2048) as node:
        node.redis().setrange("k", 540000000, "x")
        node.redis(socket_timeout=120).save()
        node.kill()
        node.options.clear()
        node.start()
        wait_until(lambda: not persistence(node.redis())["loading"], "the file is loaded", 120)
        check(node.redis().getrange("k", 539999999, -1) == b"\0x", "the string is whole")


def test_no_client_makes_a_string_that_could_not_be_loaded():
    with Node("--proto-max-bulk-len", "16gb", "--enable-debug-command", "yes") as node:
        check(b"string exceeds maximum allowed size" in node.cli("DEBUG", "POPULATE", "1", "k", str(1 << 32)), "DEBUG POPULATE")
        check(b"string exceeds maximum allowed size" in node.cli("SETRANGE", "k", str(1 << 32), "x"), "SETRANGE")
        check(b"out of range" in node.cli("SETBIT", "k", str(8 << 32), "1"), "SETBIT")


# ---- extreme data ----

LONG, WIDE, QUEUED = 513 * MB, 1000000, 100000
TAG = tag_of(0)
PATIENCE_S = 240


def write_extremes(lab):
    """The long string is one argument, and the transaction has more than 1 GB."""
    value = b"v" * LONG
    with Connection(lab.address(1), PATIENCE_S) as link:
        link.call("RPUSH", f"{TAG}wide", *range(WIDE))
        link.send(("MULTI",), ("SET", f"{TAG}long", value), ("SET", f"{TAG}long", value), ("APPEND", f"{TAG}long", "end"))
        for _ in range(QUEUED // 1000):
            link.send(*[("INCR", f"{TAG}count")] * 1000)
        for _ in range(QUEUED + 4):
            link.receive()
        check(link.call("EXEC")[-1] == QUEUED, "the transaction has run")


def has_extremes(lab, who):
    with Connection(lab.address(who), PATIENCE_S) as link:
        link.send(("READONLY",), ("STRLEN", f"{TAG}long"), ("GETRANGE", f"{TAG}long", -5, -1), ("LLEN", f"{TAG}wide"),
                  ("LINDEX", f"{TAG}wide", -1), ("GET", f"{TAG}count"))
        return [link.receive() for _ in range(6)] == [b"OK", LONG + 3, b"vvend", WIDE, b"%d" % (WIDE - 1), b"%d" % QUEUED]


def arrives(lab, who, how):
    wait_until(lambda: has_extremes(lab, who), f"the data arrives by {how}", PATIENCE_S, every=0.5, tolerate=(Down,))


def restart_replica(site, how, full_syncs):
    site.lab.start(2)
    arrives(site.lab, 2, how)
    site.settle()
    check(fields(site.lab.ask(1, "INFO", "stats"))["sync_full"] == str(full_syncs), f"full syncs after {how}")


def move_slot(site, protocol, source, target):
    site.begin(protocol, source, target, 0, 0)
    arrives(site.lab, target, f"the migration of {protocol}")
    site.wait(lambda: site.count(source, 0) == 0 and site.agrees(), "the source has deleted its keys")


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.alone
def test_extreme_data_passes_every_way():
    appendonly = ["--appendonly", "yes"]
    site = Site([POLLIS, POLLIS], [POLLIS], options=(
        "--proto-max-bulk-len", "1gb", "--client-query-buffer-limit", "4gb", "--cluster-node-timeout", "120000",
        "--client-output-buffer-limit", "replica 0 0 0", "--auto-aof-rewrite-percentage", "0", "--repl-timeout", "240"))
    lab = site.lab
    lab.memory = 7168
    lab.own_options = lambda who: [*appendonly, "--proto-max-bulk-len", "1mb"] if who == 2 else []
    with site:
        write_extremes(lab)
        arrives(lab, 2, "the stream")
        site.settle()
        lab.ask(2, "SAVE", seconds=PATIENCE_S)
        wait_until(lambda: fields(lab.ask(2, "INFO", "persistence"))["aof_buffer_length"] == "0", "the file is written", PATIENCE_S)
        lab.kill(2, signal.SIGTERM)
        restart_replica(site, "the append-only file", 1)
        lab.kill(2)
        appendonly.clear()
        restart_replica(site, "the RDB file", 1)
        lab.kill(2)
        os.unlink(lab.path(2, "rdb"))
        restart_replica(site, "a full sync", 2)
        move_slot(site, VALKEY, 1, 3)
        move_slot(site, REDIS, 3, 1)
        arrives(lab, 2, "the stream of an import")
