"""The long value of a SET is received into a blob. Every command must see its bytes."""
import random
import socket

import pytest

from lab import Node, stock
from lab.expect import wait_until
from lab.node import NODE_IP
from lab.settings import PORT

SIZES = (64 * 1024 - 1, 64 * 1024, 100000, 3000000)
WIDE_PAIRS = 2000  # more arguments than a group of calls has room for


def replies(r, size):
    one, two = (random.Random(seed).randbytes(size) for seed in (1, 2))
    pairs = [word for i in range(WIDE_PAIRS) for word in (f"key:{i}", i)]
    pipe = r.pipeline(transaction=False)
    for command in (
            ("FLUSHALL",),
            ("SET", "a", one), ("APPEND", "a", "end"), ("SETRANGE", "a", 0, "start"), ("GET", "a"),
            ("SET", "b", one, "EX", 1000), ("SET", "b", two, "KEEPTTL", "GET"), ("GET", "b"),
            ("SETNX", "b", one), ("GETSET", "b", one), ("SETEX", "c", 1000, two), ("GET", "c"),
            ("MSET", "d", one, "e", two), ("MGET", "b", "d", "e"),
            ("MSET", *pairs, "f", two), ("GET", "f"),
            ("SET", one, two), ("GET", one), ("ECHO", two),
            ("HSET", "hash", "field", one), ("HGET", "hash", "field"),
            ("MULTI",), ("SET", "g", one), ("GET", "g"), ("EXEC",),
            ("EVAL", "return redis.call('set', KEYS[1], ARGV[1])", 1, "h", two), ("GET", "h"),
            ("CLIENT", "PAUSE", 20, "WRITE"), ("SET", "i", one), ("GET", "i")):
        pipe.execute_command(*command)
    pipe.response_callbacks = {}
    return pipe.execute()


@pytest.mark.core
def test_long_arguments_are_answered_as_by_redis(tmp_path):
    with Node() as lab, stock.RedisServer(tmp_path) as theirs:
        for size in SIZES:
            pairs = zip(replies(lab.redis(), size), replies(theirs, size), strict=True)
            assert [i for i, (ours, wanted) in enumerate(pairs) if ours != wanted] == [], size


def test_a_long_argument_is_logged_if_the_aof_starts_while_it_arrives():
    """The input buffer has an empty argument in its place, so its bytes must not be copied to the log."""
    value = random.Random(1).randbytes(200000)
    request = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n" % (len(value), value)
    with Node("--appendfsync", "always") as node, socket.create_connection((NODE_IP, PORT), 20) as writer:
        r = node.redis()
        writer.sendall(request[:100000])
        wait_until(lambda: any(int(c["qbuf"]) >= 90000 for c in r.client_list()), "the first half arrives")
        r.config_set("appendonly", "yes")
        wait_until(lambda: not any(map(r.info().get, ("aof_rewrite_scheduled", "aof_rewrite_in_progress"))),
                   "the AOF has its base")
        writer.sendall(request[100000:])
        assert writer.recv(5) == b"+OK\r\n"
        node.kill()
        node.options += ["--appendonly", "yes"]
        node.start()
        assert node.redis().get("k") == value
