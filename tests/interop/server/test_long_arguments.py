"""The long value of a SET is received into a blob. Every command must see its bytes."""
import random

import pytest

from lab import Node, stock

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
