"""Commands on values of many leaves, nodes or words, against Valkey 9.1.

The random calls of test_diff.py keep their values small. These reach the code that works on a leaf
or a group of members at a time.
"""
import contextlib
import itertools
import json
import random

import pytest

from lab import NODE_IP, PORT, Node, RedisServer
from wire import Wire, parse, request

UNORDERED = {"SINTER", "SDIFF", "SMEMBERS", "HKEYS"}


def name(draw, count):
    number = draw.randrange(count)
    return f"member:{number}:" + "x" * (300 if number % 97 == 0 else number % 40)


def names(draw, count, most=60):
    return [name(draw, count) for _ in range(draw.randint(1, most))]


def score(draw):
    return draw.choice((draw.randrange(5), draw.random() * 10.0 ** draw.randint(-8, 18), round(draw.gauss(0, 99), 2)))


def lists(draw):
    for key, item in (("short", lambda: f"item:{draw.randrange(40)}"), ("mixed", lambda: name(draw, 200))):
        yield "RPUSH", key, *(item() for _ in range(3000))
        for _ in range(80):
            yield draw.choice(("LPUSH", "RPUSH")), key, *(item() for _ in range(draw.randint(1, 90)))
            yield draw.choice(("LPOP", "RPOP")), key, draw.randrange(60)
            yield ("LPOS", key, item(), "RANK", draw.choice((1, 3, -1, -4)), "COUNT", draw.choice((0, 1, 5)),
                   "MAXLEN", draw.choice((0, 700)))
            yield "LINSERT", key, draw.choice(("BEFORE", "AFTER")), item(), item()
            yield "LREM", key, draw.choice((0, 1, 9, -1, -9)), item()
        yield "LRANGE", key, 0, -1


def sets_and_hashes(draw):
    for _ in range(150):
        key = draw.choice("abc")
        yield "SADD", key, *names(draw, 4000, 150)
        yield "SREM", key, *names(draw, 4000)
        yield "SMISMEMBER", key, *names(draw, 4000)
        yield "SADD", f"numbers:{key}", *(draw.randint(-400, 400) * (1 + ord(key) % 2) for _ in range(9))
        yield "SINTER", *(f"numbers:{key}" for key in draw.sample("abc", 2))
        yield "SINTERCARD", 3, *"abc", "LIMIT", draw.choice((0, 3, 200))
        yield "HSET", "hash", *(word for field in names(draw, 4000) for word in (field, draw.random()))
        yield "HDEL", "hash", *names(draw, 4000, 20)
        yield "HMGET", "hash", *names(draw, 4000)
    yield "SADD", "few", *range(-40, 40, 7)
    yield "SADD", "wide", 1 << 40, *range(-300, 300, 3)
    yield "SADD", "mixed", "text", *range(-100, 100, 5)
    for keys in itertools.combinations(("few", "wide", "mixed", "numbers:a", "numbers:b"), 3):
        yield "SINTER", *keys
    yield from (("SINTER", *"abc"), ("SDIFF", *"abc"), ("SMEMBERS", "numbers:a"), ("HKEYS", "hash"))


def fields_with_times(draw):
    """The hash grows beyond the small form. Times of 2^48 ms and more do not fit in that."""
    for key, latest in (("grows", 1 << 45), ("late", 1 << 45), ("late", 1 << 49)):
        for count in range(10, 900 if key == "grows" else 40, 10):
            fields = [f"field:{draw.randrange(count)}" for _ in range(12)]
            yield "HSET", key, *(word for field in fields for word in (field, "v" * draw.randrange(30)))
            yield "HPEXPIREAT", key, latest + draw.randrange(5), "FIELDS", 8, *fields[:8]
            yield "HPERSIST", key, "FIELDS", 1, fields[0]
            yield "HDEL", key, fields[1]
            yield "HPEXPIRETIME", key, "FIELDS", 20, *(f"field:{draw.randrange(count)}" for _ in range(20))
            yield "HMGET", key, *fields
        yield "HKEYS", key


def single_members(draw):
    for first in range(0, 20000, 1000):
        yield "SADD", "set", *(f"m{n}" for n in range(first, first + 1000))
        yield "ZADD", "z", *(word for n in range(first, first + 1000) for word in (n, f"m{n}"))
    for _ in range(1000):
        member = f"m{draw.randrange(30000)}"
        yield draw.choice((("SISMEMBER", "set", member), ("SADD", "set", member), ("SREM", "set", member),
                           ("ZINCRBY", "z", 1, member), ("ZRANK", "z", member), ("ZREM", "z", member)))


def sorted_sets(draw):
    for _ in range(200):
        first = draw.randrange(2500)
        yield "ZADD", "z", "CH", *(word for member in names(draw, 5000, 200) for word in (score(draw), member))
        yield "ZREM", "z", *names(draw, 5000, 20)
        yield "ZMSCORE", "z", *names(draw, 5000)
        yield "ZREVRANK", "z", name(draw, 5000)
        yield draw.choice(("ZPOPMIN", "ZPOPMAX")), "z", draw.randrange(40)
        yield "ZREMRANGEBYRANK", "z", first, first + draw.randrange(40)
        yield draw.choice(("ZRANGE", "ZREVRANGE")), "z", first, first + 50, "WITHSCORES"
        yield "ZADD", "names", *(word for member in names(draw, 3000) for word in (0, member))
        yield "ZLEXCOUNT", "names", *(draw.choice("([") + name(draw, 3000) for _ in range(2))
        yield "ZRANGEBYLEX", "names", draw.choice("([") + name(draw, 3000), "+", "LIMIT", 0, 5
    yield "ZPOPMAX", "z", 5000


def streams(draw):
    yield "XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"
    for last in range(1, 1200):
        yield "XADD", "s", "MAXLEN", 350, f"{last}-0", draw.choice("aab"), draw.random()
        if last % 10 == 0:
            ids = [last - draw.randrange(min(last, 400)) for _ in range(12)]
            yield "XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"
            yield "XDEL", "s", *ids[:2]
            yield "XCLAIM", "s", "g", "d", 0, *(sorted(ids) if last % 20 else ids)
            yield "XAUTOCLAIM", "s", "g", "e", 0, ids[2], "COUNT", 25
            yield "XTRIM", "s", "MINID", max(last - draw.randint(250, 400), 0)
            yield "XRANGE", "s", "-", "+", "COUNT", 2


def sorts_and_places(draw):
    yield "RPUSH", "ids", *range(600)
    yield "MSET", *(word for n in range(550) for word in (f"w:{n}", draw.choice((n % 7, draw.random()))))
    yield "GEOADD", "places", *(word for n in range(3000) for word in (
        13 + draw.random(), 52 + draw.random(), n))
    for _ in range(60):
        order = draw.choice(("ASC", "DESC"))
        yield "SORT", "ids", "BY", "w:*", "LIMIT", draw.randrange(50), draw.randrange(150), "GET", "w:*", "GET", "#", order
        area = draw.choice((("BYRADIUS", draw.random() * 30), ("BYBOX", draw.random() * 40, draw.random() * 40)))
        yield ("GEOSEARCH", "places", "FROMLONLAT", 13 + draw.random(), 52 + draw.random(), *area, "km", order,
               "COUNT", draw.randint(1, 40), "WITHDIST", "WITHCOORD")


def strings(draw):
    for number in range(100):
        letters = draw.choice(("ab", "ACGT", "abcdefghijklmnopqrstuvwxyz"))
        yield "MSET", *(word for key in "ab" for word in (key, "".join(draw.choices(letters, k=draw.randrange(200)))))
        yield "LCS", "a", "b"
        yield "LCS", "a", "b", "IDX", "WITHMATCHLEN"
        yield "PFADD", f"log:{number % 9}", *names(draw, 99999, 30)
        yield "PFCOUNT", *(f"log:{n}" for n in draw.sample(range(9), 3))
    for number in range(20):
        yield "SET", f"bits:{number}", draw.randbytes(draw.randrange(14000))
    for operation in ("AND", "OR", "XOR") * 8:
        yield "BITOP", operation, "out", *(f"bits:{n}" for n in draw.sample(range(21), draw.choice((1, 2, 3, 18, 20))))
        yield "GET", "out"
    for count in range(40):
        yield "BITFIELD", "bits:0", *(word for _ in range(count) for word in draw.choice((
            ("GET", "i61", draw.randrange(200)), ("INCRBY", "u5", draw.randrange(200), 19),
            ("OVERFLOW", draw.choice(("SAT", "WRAP", "FAIL"))), ("SET", "i9", draw.randrange(200), 300))))


def lua(draw):
    for _ in range(500):
        text = "".join(draw.choices('abcdefgh /"\\\n\x7f\x1fé', [30] * 9 + [1] * 7, k=draw.randrange(40)))
        yield ("EVAL", "local n = tonumber(ARGV[1]) return {tostring(n), tostring(ARGV[1] / 7), "
               "cjson.encode(cjson.decode(ARGV[2]))}", 0, score(draw),
               json.dumps([score(draw), text, text * draw.randrange(50)], ensure_ascii=draw.random() < 0.5))
        yield ("EVAL", "local words = {} for word in ARGV[1]:gmatch(ARGV[2]) do words[#words + 1] = "
               "word:upper() .. word:lower() end return words", 0, text.title(),
               draw.choice(("%a+", "%S+", "([^/ ]+)", "[a-e%c]+", "%a*")))
    for _ in range(500):  # a table's size shows in # and pairs() once it has holes
        count, nils = draw.randrange(draw.choice((10, 140))), draw.choice((0, 0, 0.02, 0.4))
        packed = b"\xdc\0" + bytes([count, *(0xc0 if draw.random() < nils else 1 for _ in range(count))])
        yield ("EVAL", "local t = cmsgpack.unpack(ARGV[1]) local seen = {#t} "
               "for i = 2, #ARGV do local k = tonumber(ARGV[i]) t[k] = not t[k] or nil seen[i] = #t end "
               "for k in pairs(t) do seen[#seen + 1] = k end return seen", 0, packed,
               *(draw.randrange(2 * count + 3) for _ in range(draw.randrange(20))))


@pytest.fixture
def wires(tmp_path):
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(RedisServer(str(tmp_path), version="valkey-9.1"))
        theirs = Wire(("127.0.0.1", int(client.config_get("port")["port"])))
        stack.enter_context(Node())
        yield Wire((NODE_IP, PORT)), theirs


@pytest.mark.parametrize("family", [lists, sets_and_hashes, fields_with_times, single_members, sorted_sets, streams,
                                    sorts_and_places, strings, lua])
def test_large_values_give_the_replies_of_stock(wires, family):
    calls = list(family(random.Random(105)))
    for first in range(0, len(calls), 50):
        some = calls[first:first + 50]
        for wire in wires:
            wire.send(b"".join(request([word if isinstance(word, bytes) else str(word).encode() for word in call])
                               for call in some))
        for call, (ours, theirs) in [(call, [wire.reply() for wire in wires]) for call in some]:
            assert not theirs.startswith(b"-"), call[:8]
            if call[0] in UNORDERED:
                ours, theirs = (sorted(parse(reply)[1]) for reply in (ours, theirs))
            assert ours == theirs, call[:16]
