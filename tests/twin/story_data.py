"""What replicas are told of writes, and what clients are told."""
import random

from lab import Refusal
from twin import check, same_data, story, wait_until

CLIENTS = 8  # so that each lcore has some
ROUNDS = 2500
KEYS = 4  # of one tag: most commands meet a key of another type, or none
WRITES = (  # {k} and {l} are keys, {i} a small number, {v} a text
    "SET {k} {v}", "SET {k} {v} NX", "SET {k} {v} XX", "SET {k} {v} GET", "SET {k} {v} EX 1000 XX", "SETNX {k} {v}", "SETEX {k} 1000 {v}", "GETSET {k} {v}",
    "GETDEL {k}", "GETEX {k} PERSIST", "APPEND {k} {v}", "SETRANGE {k} {i} {v}", "SETBIT {k} {i} 1", "INCR {k}", "INCRBYFLOAT {k} 1.5", "MSET {k} {v} {l} {i}",
    "MSETNX {k} {v} {l} {i}", "DEL {k}", "UNLINK {k} {l}", "EXPIRE {k} 1000 NX", "EXPIRE {k} 1000 XX", "EXPIRE {k} -1 GT", "PERSIST {k}", "RENAME {k} {l}",
    "RENAMENX {k} {l}", "COPY {k} {l}", "COPY {k} {l} REPLACE", "RESTORE {k} 0 nonsense", "RPUSH {k} {v} {i} c", "LPUSHX {k} {v}", "LPOP {k} 2",
    "LSET {k} 0 {v}",
    "LTRIM {k} 1 -1", "LREM {k} 1 {v}", "LINSERT {k} BEFORE {i} {v}", "LMOVE {k} {l} LEFT RIGHT", "BLPOP {k} {l} 1", "BRPOP {k} 1",
    "BLMOVE {k} {l} LEFT LEFT 1",
    "BRPOPLPUSH {k} {l} 1", "BLMPOP 1 2 {k} {l} LEFT COUNT 2", "BZPOPMIN {k} 1", "BZMPOP 1 2 {k} {l} MAX", "SADD {k} {i} {v}", "SREM {k} {i}",
    "SMOVE {k} {l} {i}",
    "SPOP {k} 100", "SUNIONSTORE {k} {k} {l}", "SDIFFSTORE {k} {k} {l}", "ZADD {k} {i} {v} 1.5 m", "ZADD {k} NX {i} {v}", "ZADD {k} XX GT CH {i} {v}",
    "ZADD {k} XX INCR 1 {v}", "ZINCRBY {k} 1 {v}", "ZREM {k} {v}", "ZPOPMIN {k}", "ZREMRANGEBYRANK {k} 0 1", "ZREMRANGEBYSCORE {k} 0 {i}",
    "ZREMRANGEBYLEX {k} [a (n", "ZUNIONSTORE {k} 2 {k} {l}", "HSET {k} {i} {v}", "HSETNX {k} {i} {v}", "HDEL {k} {i}", "HINCRBY {k} {i} 3",
    "HINCRBYFLOAT {k} {i} 0.5", "SORT {k} ALPHA STORE {l}",
    "XADD {k} {i}-* f {v}", "XADD {k} MAXLEN ~ 2 9-* f {v}", "XTRIM {k} MAXLEN 1", "XDEL {k} {i}-0", "XGROUP CREATE {k} g 0 MKSTREAM",
    "XREADGROUP GROUP g c COUNT 1 STREAMS {k} >", "XACK {k} g {i}-0", "XGROUP DESTROY {k} g", "FLUSHALL nonsense", "FLUSHDB nonsense", "FLUSHALL SYNC nonsense")
OTHERS = (("DBSIZE",), ("PING",), ("PUBLISH", "channel", "x"), ("TIME",), ("ECHO", "x"))  # that all lcores answer, or the client's own


def transaction(draw, tags):
    tag = draw.choice(tags)
    words = []
    for _ in range(draw.randrange(1, 6)):
        k, other = (f"k{draw.randrange(KEYS)}{{{tag}}}" for _ in range(2))
        words.append(tuple(word.format(k=k, l=other, i=draw.randrange(12), v=draw.choice(("v", "7", "-3", "m", "text", "x" * 300)))
                           for word in draw.choice(WRITES).split()))
    if draw.random() < 0.8:
        words.insert(draw.randrange(len(words) + 1), draw.choice(OTHERS))
    return [("MULTI",), *words, ("EXEC",)]


def plain(words, reply):
    """What can be compared: errors by their text, sets in any order, of the time nothing."""
    if isinstance(reply, Refusal):
        return str(reply)
    return None if words[0] == "TIME" else sorted(reply) if words[0] == "SPOP" and isinstance(reply, list) else reply


def told(link, commands):
    link.send(*commands)
    replies = [link.receive() for _ in commands]
    if isinstance(replies[-1], list):
        replies[-1] = [plain(words, reply) for words, reply in zip(commands[1:-1], replies[-1])]
    return [plain(words, reply) for words, reply in zip(commands, replies)]


@story("X A", spare="D", quick=True)
def a_replica_has_what_transactions_changed_and_nothing_else(x, a, d):
    """Random transactions at X, most of whose commands fail or change nothing, and the same at D, which is alone. Replies and data are the same."""
    draw = random.Random(1)
    d.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until(lambda: d.cluster_info("cluster_state") == "ok", "D serves")
    links, alone = [x.connect() for _ in range(CLIENTS)], d.connect()
    syncs = int(x.info("sync_full"))
    for n in range(ROUNDS):
        commands = transaction(draw, x.tags)
        here, there = told(links[n % CLIENTS], commands), told(alone, commands)
        check(here == there, f"{commands}: X said {here}, redis-server {there}")
        if n % 100 == 99:
            same_data(x, a)
            check(x.digest() == d.digest(), f"X has other data than D after {n + 1} transactions")
    check(a.follows(x), f"A follows X: {a.info('master_link_status')}")
    check(int(x.info("sync_full")) == syncs, "A went on from where it was")
