"""The shapes of scripts/bench shapes.

A request is a line of commands, separated by " ; ". In it, {i} counts the requests, {k} is a random
one of the shape's keys, {n} is {k} + 1, {r} a random number below 100, and {v} the shape's value. A
word that begins with @ stands for an argument in ARGUMENTS. shape_work.py has further shapes.
"""
from typing import NamedTuple

Fill = tuple[tuple[int, str], ...]  # requests, each with the number of times that it is sent


class Shape(NamedTuple):
    name: str
    request: str
    fill: Fill = ()
    requests: int = 10000  # in a round
    keys: int = 1000
    value: int = 16  # bytes
    refills: bool = False  # the requests change the data for good, so each round starts afresh
    subscribers: int = 0  # of the channel "news"
    events: str = ""  # notify-keyspace-events


class File(NamedTuple):
    """Gives the two shapes save-NAME and load-NAME."""

    name: str
    fill: Fill
    elements: int


LIMITER = ("local n = redis.call('INCR', KEYS[1]) "
           "if n == 1 then redis.call('EXPIRE', KEYS[1], 100) end return n")
ARGUMENTS = {
    "@limiter": LIMITER,
    "@loop": "local s = 0 for i = 1, 10 do s = s + #redis.call('GET', KEYS[1]) end return s",
    "@library": "#!lua name=bench\n"
                "redis.register_function('read', function(k) return redis.call('GET', k[1]) end)",
}


def each(count: int, words: str) -> str:
    """Repeats the words, with # replaced by 0, 1, ..."""
    return " ".join(words.replace("#", str(n)) for n in range(count))


def strings(keys: int, size: int = 16) -> Fill:
    return ((1, f"DEBUG POPULATE {keys} key {size}"),)


def hashes(keys: int, size: int) -> Fill:
    return ((keys, "HSET key:{i} " + each(size, "field:# {v}")),)


def sets(keys: int, size: int, member: str = "member:#") -> Fill:
    return ((keys, "SADD key:{i} " + each(size, member)),)


def zsets(keys: int, size: int) -> Fill:
    return ((keys, "ZADD key:{i} " + each(size, "#7 member:#")),)


def lists(keys: int, size: int) -> Fill:
    return ((keys, "RPUSH key:{i} " + each(size, "{v}")),)


def large(command: str, words: str, thousands: int, key: str = "large") -> Fill:
    return ((thousands, f"{command} {key} " + each(1000, words)),)


def overlapping(command: str, words: str) -> Fill:
    """The collections a and b have 1,000 elements each, and 500 in common."""
    return tuple((1, f"{command} {key} " + each(500, words.replace("*", part)))
                 for key in "ab" for part in (key, "both"))


STRINGS = strings(1000)
BITMAPS = strings(3, 128 << 10)
LOGS = tuple(fill for key in "abc" for fill in large("PFADD", key + "{i}:#", 20, key))
STREAM = ((20000, "XADD stream 1-{i} field {v}"),)
PLACES = ((1000, "GEOADD places 13.{r}{i} 52.{i}{r} place:{i}"),)
SETS, ZSETS = overlapping("SADD", "*:#"), overlapping("ZADD", "#7 *:#")
LARGE_HASH = large("HSET", "f:{i}:# {v}", 100)
LARGE_SET = large("SADD", "m:{i}:#", 100)
LARGE_ZSET = large("ZADD", "#{r}{i} m:{i}:#", 100)
LARGE_LIST = large("RPUSH", "{v}", 100)

COMMANDS = (
    Shape("ping", "PING", requests=50000),
    Shape("get", "GET key:{k}", STRINGS, 50000),
    Shape("get-missing", "GET none:{k}", STRINGS, 50000),
    Shape("set", "SET key:{k} {v}", STRINGS, 30000),
    Shape("set-new", "SET key:{i} {v}", requests=30000, refills=True),
    Shape("set-ex", "SET key:{k} {v} EX 100", STRINGS, 20000),
    Shape("set-nx-del", "SET lock:{k} {v} NX PX 10000 ; DEL lock:{k}"),
    Shape("getex", "GETEX key:{k} EX 100", STRINGS, 20000),
    Shape("getrange", "GETRANGE key:{k} 2 9", STRINGS, 20000),
    Shape("setrange", "SETRANGE key:{k} 4 abcd", STRINGS, 20000),
    Shape("append", "APPEND key:{k} {v}", requests=20000, refills=True),
    Shape("incr", "INCR key:{k}", requests=30000),
    Shape("incrbyfloat", "INCRBYFLOAT key:{k} 0.25"),
    Shape("mget-10", "MGET " + each(10, "key:{k}#"), strings(10000), 5000),
    Shape("mset-10", "MSET " + each(10, "key:{k}# {v}"), strings(10000), 5000),
    Shape("exists", "EXISTS key:{k}", STRINGS, 30000),
    Shape("expire", "EXPIRE key:{k} 100", STRINGS, 20000),
    Shape("ttl", "TTL key:{k}", ((1000, "SET key:{i} {v} EX 1000"),), 30000),
    Shape("del", "DEL key:{i}", strings(30000), 30000, refills=True),
    Shape("rename", "RENAME key:{k} other ; RENAME other key:{k}", STRINGS),
    Shape("copy-hash-100", "COPY key:{r} copy REPLACE", hashes(100, 100)),
    Shape("dump-hash-100", "DUMP key:{r}", hashes(100, 100), 1000),
    Shape("restore-hash-100", "RESTORE other:{r} 0 @dump REPLACE", hashes(1, 100), 1000),
    Shape("restore-zset-1000", "RESTORE other:{r} 0 @dump REPLACE", zsets(1, 1000), 100),
    Shape("scan-100", "SCAN 0 COUNT 100", strings(100000), 500),
    Shape("sort-100", "SORT key:{r}", sets(100, 100, "#{r}"), 500),

    Shape("hget", "HGET key:{k} field:7", hashes(1000, 10), 20000),
    Shape("hset", "HSET key:{k} field:7 {v}", hashes(1000, 10), 20000),
    Shape("hset-new-10", "HSET key:{i} " + each(10, "field:# {v}"), requests=3000, refills=True),
    Shape("hset-new-100", "HSET key:{i} " + each(100, "field:# {v}"), requests=300, refills=True),
    Shape("hincrby", "HINCRBY key:{k} count 1", hashes(1000, 10), 20000),
    Shape("hmget-5", "HMGET key:{k} " + each(5, "field:#"), hashes(1000, 10)),
    Shape("hgetall-100", "HGETALL key:{r}", hashes(100, 100), 1000),
    Shape("hset-hdel", "HSET key:{k} other {v} ; HDEL key:{k} other", hashes(1000, 10)),
    Shape("hexpire", "HEXPIRE key:{k} 1000 FIELDS 1 field:7", hashes(1000, 10)),

    Shape("lpush", "LPUSH list {v}", requests=30000, refills=True),
    Shape("rpop", "RPOP large", large("RPUSH", "{v}", 31), 30000, refills=True),
    Shape("lpush-ltrim", "LPUSH key:{r} {v} ; LTRIM key:{r} 0 99", lists(100, 100)),
    Shape("lmove", "LMOVE key:{r} key:{r} LEFT RIGHT", lists(100, 100)),
    Shape("lindex", "LINDEX key:{r} {r}", lists(100, 100), 20000),
    Shape("lrange-100", "LRANGE key:{r} 0 99", lists(100, 100), 2000),

    Shape("sadd-srem", "SADD key:{r} other ; SREM key:{r} other", sets(100, 100)),
    Shape("sadd-new-100", "SADD key:{i} " + each(100, "member:#"), requests=300, refills=True),
    Shape("sismember", "SISMEMBER key:{k} member:{r}", sets(100, 100), 20000, 100),
    Shape("sismember-integers", "SISMEMBER key:{k} {r}", sets(100, 500, "#"), 20000, 100),
    Shape("smembers-100", "SMEMBERS key:{r}", sets(100, 100), 2000),
    Shape("spop", "SPOP large", large("SADD", "m:{i}:#", 30), 20000, refills=True),
    Shape("sinter-1000", "SINTER a b", SETS, 200),
    Shape("sunionstore-1000", "SUNIONSTORE out a b", SETS, 100),
    Shape("sdiff-1000", "SDIFF a b", SETS, 100),

    Shape("zadd", "ZADD key:{k} {i} member:{r}", zsets(100, 100), keys=100, refills=True),
    Shape("zadd-new-100", "ZADD key:{i} " + each(100, "{r}# member:#"), requests=200, refills=True),
    Shape("zincrby", "ZINCRBY key:{k} 13 member:{r}", zsets(100, 100), keys=100),
    Shape("zscore", "ZSCORE key:{k} member:{r}", zsets(100, 100), 20000, 100),
    Shape("zrank", "ZRANK key:{k} member:{r}", zsets(100, 100), 20000, 100),
    Shape("zrange-100", "ZRANGE key:{r} 0 99 WITHSCORES", zsets(100, 100), 1000),
    Shape("zrangebyscore-10", "ZRANGEBYSCORE key:{r} 400 500", zsets(100, 100), 5000),
    Shape("zpopmin", "ZPOPMIN large", large("ZADD", "#{r} m:{i}:#", 21), 20000, refills=True),
    Shape("zunionstore-1000", "ZUNIONSTORE out 2 a b", ZSETS, 30),
    Shape("zinterstore-1000", "ZINTERSTORE out 2 a b", ZSETS, 50),

    Shape("xadd", "XADD stream * field {v}", requests=20000, refills=True),
    Shape("xadd-maxlen", "XADD stream MAXLEN ~ 1000 * field {v}", requests=20000),
    Shape("xrange-100", "XRANGE stream 1-{k} + COUNT 100", STREAM, 500),
    Shape("xreadgroup-xack", "XREADGROUP GROUP g c COUNT 1 STREAMS stream > ; XACK stream g 1-{i}",
          (*STREAM, (1, "XGROUP CREATE stream g 0")), 5000, refills=True),

    Shape("setbit", "SETBIT key:0 {k} 1", BITMAPS, 20000, 1 << 20),
    Shape("bitfield", "BITFIELD key:0 INCRBY u8 #{k} 1", BITMAPS),
    Shape("bitcount-128k", "BITCOUNT key:0", BITMAPS, 2000),
    Shape("bitpos-128k", "BITPOS zeros 1", ((1, "SETBIT zeros 1048575 1"),), 2000),
    Shape("bitop-128k", "BITOP AND out key:0 key:1", BITMAPS, 500),
    Shape("pfadd", "PFADD a {i}", LOGS, 20000),
    Shape("pfcount-3", "PFCOUNT a b c", LOGS, 500),
    Shape("pfmerge-3", "PFMERGE out a b c", LOGS, 500),
    Shape("geoadd", "GEOADD places 13.{r} 52.{i} place:{k}", PLACES),
    Shape("geosearch", "GEOSEARCH places FROMLONLAT 13.5 52.5 BYRADIUS 10 km ASC", PLACES, 500),

    Shape("multi-exec", "MULTI ; INCR count:{k} ; EXPIRE count:{k} 100 ; EXEC", requests=5000),
    Shape("eval-limiter", "EVAL @limiter 1 count:{k}", requests=5000),
    Shape("eval-loop", "EVAL @loop 1 key:{k}", STRINGS, 2000),
    Shape("fcall", "FCALL read 1 key:{k}", (*STRINGS, (1, "FUNCTION LOAD REPLACE @library"))),
    Shape("publish-50", "PUBLISH news {v}", requests=1000, subscribers=50),
)

SIZES = (
    *(Shape(f"{name}-{label}", request, strings(100, size), count, 100, size)
      for label, size, count in (("1k", 1000, 10000), ("10k", 10000, 2000), ("100k", 100000, 200))
      for name, request in (("get", "GET key:{k}"), ("set", "SET key:{k} {v}"))),
    Shape("get-among-500k", "GET key:{k}", strings(500000), 100000, 500000),
    Shape("hget-among-500k", "HGET key:{k} field:1", hashes(500000, 2), 100000, 500000),
    Shape("hget-among-500", "HGET key:{k} field:1", hashes(500, 2), 100000, 500),
    Shape("hget-of-100", "HGET key:{k} field:{r}", hashes(100, 100), keys=100),
    Shape("hget-of-100k", "HGET large f:{r}:{k}", LARGE_HASH, 20000),
    Shape("hset-of-100k", "HSET large f:{r}:{k} {v}", LARGE_HASH, 20000),
    Shape("sismember-of-100k", "SISMEMBER large m:{r}:{k}", LARGE_SET, 20000),
    Shape("srandmember-of-100k", "SRANDMEMBER large", LARGE_SET, 20000),
    Shape("zscore-of-100k", "ZSCORE large m:{r}:{k}", LARGE_ZSET, 20000),
    Shape("zincrby-of-100k", "ZINCRBY large 7919 m:{r}:{k}", LARGE_ZSET),
    Shape("zrank-of-100k", "ZRANK large m:{r}:{k}", LARGE_ZSET),
    Shape("lindex-of-100k", "LINDEX large {k}", LARGE_LIST, keys=100000),
)

FILES = (
    File("strings", strings(200000, 64), 200000),
    File("hashes-10", hashes(30000, 10), 300000),
    File("hashes-100", hashes(5000, 100), 500000),
    File("zset-200k", large("ZADD", "#{r}{i} m:{i}:#", 200), 200000),
)
