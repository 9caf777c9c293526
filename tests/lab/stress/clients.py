"""The clients of a stress (run.py): threads that come, do a few things of one kind, and go, in order or in the middle of a command.

What each expects is little, and never changes: every command is answered within ANSWER_S, an error is one that it may meet, and a value that is
read is a whole one that somebody wrote. A connection that is closed is no fault: others kill clients.
"""
import json
import random
import socket
import struct
import time
import traceback

from lab import Connection, Down, Refusal, check
from lab.background import Background

ANSWER_S = 60  # a sanitizer makes a node ten times slower, and two cores are shared by all
SIZES = (1, 20, 20, 20, 300, 4000, 17000, 100000)  # from 16 KB on a value is sent by reference
KEYS = 60  # of each type
TAGS = 40  # in a cluster: the keys of one command are of one slot
HOT_TAGS, HOT_KEYS = 4, 4  # half of all commands are about so few slots, and keys of each type
ACCOUNTS = 8
EXPECTED = ("LOADING", "MASTERDOWN", "CLUSTERDOWN", "UNBLOCKED", "READONLY", "MOVED", "EXECABORT", "NOREPLICAS",  # roles change, and nodes start
            "ERR WAIT cannot be used", "ERR no such key", "ERR index out of range", "ERR Background save already", "ERR Can't BGSAVE",
            "ERR No such client", "ERR Another child process", "OOM", "NOGROUP", "BUSYGROUP")


class Unanswered(Exception):
    """A command without an answer, or with one that it cannot have."""


def text(size):
    return b"%d:" % size + b"%c" % (97 + size % 26) * size


def is_whole(value):
    size, colon, _ = value.partition(b":")
    return bool(colon) and size.isdigit() and value == text(int(size))


class Client(Background):
    def __init__(self, run, kind, number):
        super().__init__(f"{kind}{number}")
        self.act = KINDS[kind][0]
        self.run_of, self.address = run, run.address
        self.random = random.Random(f"{run.seed}/{run.phase}/{self.name}")
        self.node = None
        self.answers = 0

    def turn(self):
        try:
            with Connection(self.address, ANSWER_S) as self.node:
                self.visit()
        except Down as down:
            if isinstance(down.__cause__, TimeoutError):
                raise Unanswered(f"{self.name}: no connection within {ANSWER_S // 4} s, or no answer within {ANSWER_S} s") from down
            time.sleep(0.02)
        except Exception as e:  # the run reports only the message
            raise Unanswered(f"{self.name}: {e!r} at {traceback.extract_tb(e.__traceback__)[-1].line}") from e

    def visit(self):
        if self.run_of.cluster:
            self.call("READONLY")
        for _ in range(self.random.randrange(1, 25)):
            if self.stopping:
                break
            self.act(self)
            time.sleep(self.random.random() * 0.01)
        if self.random.random() < 0.5:  # with a FIN; otherwise the connection is reset
            self.node.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 0, 0))

    def receive(self):
        answer = self.node.receive()
        self.answers += 1
        for refusal in answer if isinstance(answer, list) else [answer]:
            if isinstance(refusal, Refusal):
                self.refused(refusal)
        return answer

    def refused(self, refusal):
        if not str(refusal).startswith(EXPECTED):
            raise Unanswered(f"{self.name}: {refusal}")
        if refusal.kind == "MOVED":
            host, _, port = str(refusal).rsplit(" ", 1)[1].rpartition(":")
            self.address = (host, int(port))

    def call(self, *words):
        """The answer; an error that may be is a value."""
        self.node.send(words)
        return self.receive()

    def calls(self, *commands):
        self.node.send(*commands)
        return [self.receive() for _ in commands]

    def keys(self, kind, count=1):
        """Names of keys that one command may have: of any slots, in a cluster of one slot."""
        if self.random.random() < 0.5:
            tags = self.random.choices(range(HOT_TAGS), k=count)
            return [f"{{{tags[0 if self.run_of.cluster else i]}}}{kind}{number}"
                    for i, number in enumerate(self.random.sample(range(HOT_KEYS), count))]
        tag = f"{{{self.random.randrange(TAGS)}}}" if self.run_of.cluster else ""
        return [f"{tag}{kind}{number}" for number in self.random.sample(range(KEYS), count)]

    def text(self):
        return text(self.random.choice(SIZES))

    def expect_whole(self, values):
        for value in values:
            if isinstance(value, bytes):
                check(is_whole(value), f"{self.name} read what nobody wrote: {value[:60]}")


# ---- data ----

def values(c):
    one, two, three = c.keys("s", 3)
    answers = c.calls(("SET", one, c.text()), ("GET", two), ("MSET", two, c.text(), three, c.text()), ("MGET", one, two, three),
                      ("SET", two, c.text(), "PX", c.random.choice((5, 500, 60000))), ("GETDEL", three), ("COPY", one, three, "REPLACE"), ("GET", three))
    c.expect_whole([answers[1], *(answers[3] if isinstance(answers[3], list) else []), answers[5], answers[7]])


def collections(c):
    l, l2 = c.keys("l", 2)
    t, t2 = c.keys("t", 2)
    z, = c.keys("z")
    h, = c.keys("h")
    words = [("RPUSH", l, c.text(), c.text()), ("LRANGE", l, 0, 5), ("LMOVE", l, l2, "LEFT", "RIGHT"), ("LTRIM", l2, 0, 12), ("LPOP", l),
             ("SADD", t, c.text(), c.text()), ("SPOP", t), ("SMOVE", t, t2, text(20)), ("SUNION", t, t2), ("SPOP", t2, 3),
             ("ZADD", z, c.random.random(), c.text()), ("ZPOPMIN", z), ("HSET", h, c.random.randrange(40), c.text()), ("HGETALL", h), ("HDEL", h, 1, 2, 3)]
    c.random.shuffle(words)
    c.calls(*words)


def transactions(c):
    """Over several slots, watched or not, with members that leave by reference; some are given up."""
    one, two = c.keys("s", 2)
    t, = c.keys("t")
    if c.run_of.cluster:
        t = two[:two.index("}") + 1] + "t1"
        one = two
    if c.random.random() < 0.6:
        c.call("WATCH", one, two)
    c.calls(("MULTI",), ("SET", one, c.text()), ("GET", two), ("SADD", t, text(17000)), ("SPOP", t), ("GET", one))
    end = c.random.choice(("EXEC", "EXEC", "EXEC", "DISCARD", None))
    if end is None:
        raise Down("in the middle of a transaction")
    answer = c.call(end)
    if end == "EXEC" and isinstance(answer, list) and answer:
        c.expect_whole((answer[1], answer[3], answer[4]))
    if c.random.random() < 0.3:
        c.calls(("WATCH", one), ("UNWATCH",))


def copies(c):
    """Copies share their nodes and long values, and then change in different slots."""
    kind = c.random.choice("ltzhx")
    one, two = c.keys(kind, 2)
    members = [c.random.randrange(500) for _ in range(150)]
    grow, change = {
        "l": (("RPUSH", *members), ("LTRIM", 0, 200)), "t": (("SADD", *members), ("SPOP", 20)),
        "z": (("ZADD", *members), ("ZPOPMAX", 20)), "h": (("HSET", *members), ("HDEL", *members[:20])),
        "x": (("XADD", "MAXLEN", 50, "*", "f", c.text()), ("XTRIM", "MAXLEN", 20))}[kind]
    if kind == "t":  # other clients expect whole values there
        grow = ("SADD", *map(text, members))
    c.calls((grow[0], one, *grow[1:]), ("COPY", one, two, "REPLACE"), (change[0], one, *change[1:]),
            (change[0], two, *change[1:]), ("PEXPIRE", two, c.random.choice((5, 500, 60000))),
            c.random.choice((("RENAME", one, two), ("UNLINK", one), ("DUMP", one))))
    if kind == "h" and not c.run_of.cluster:  # the cluster's Redis 7.0 has no field TTLs
        c.call("HPEXPIRE", two, c.random.choice((5, 500)), "FIELDS", 10, *members[20:40:2])


DECLARED = "redis.call('decrby', KEYS[1], ARGV[1]) return redis.call('incrby', KEYS[2], ARGV[1])"
UNDECLARED = "redis.call('decrby', KEYS[1], ARGV[1]) return redis.call('incrby', ARGV[2], ARGV[1])"
STOPPING = "redis.call('decr', KEYS[1]) redis.call('keys', 'none') return redis.call('incr', KEYS[2])"


def bankers(c):
    """Transactions and scripts move money, and the balances always add up to 0."""
    accounts = [f"{{{0 if c.run_of.cluster else n % HOT_TAGS}}}account{n}" for n in range(ACCOUNTS)]
    for _ in range(10):
        one, two = c.random.sample(accounts, 2)
        n = c.random.randrange(100)
        transfer = c.random.choices(
            ([("MULTI",), ("DECRBY", one, n), ("INCRBY", two, n), ("EXEC",)],
             [("EVAL", DECLARED, 2, one, two, n)], [("EVAL", UNDECLARED, 1, one, n, two)],
             [("EVAL", STOPPING, 2, one, two)]), (30, 30, 30, 1))[0]
        balances = c.calls(*transfer, ("MGET", *accounts))[-1]
        if isinstance(balances, list):
            check(sum(int(balance or 0) for balance in balances) == 0, f"balances: {balances}")


def hammers(c):
    """Long pipelines of short commands keep a few slots locked."""
    forms = (("INCR",), ("GET",), ("PEXPIRE", 20), ("DEL",), ("INCRBY", 5))
    c.calls(*((name, f"{{{c.random.randrange(HOT_TAGS)}}}count{c.random.randrange(3)}", *rest)
              for name, *rest in c.random.choices(forms, k=200)))


def movers(c):
    """MIGRATE of keys that others use, to a redis-server that is no member of the cluster."""
    keys = c.keys(c.random.choice("slz"), 2)
    c.node.send(("MIGRATE", *c.run_of.target, "", 0, ANSWER_S * 1000, "REPLACE",
                 *c.random.choice(((), ("COPY",))), "KEYS", *keys))
    if c.random.random() < 0.1:
        raise Down("while its keys move")
    c.receive()


# ---- waiting ----

def waiters(c):
    """Some are served, some wait in vain, some leave meanwhile."""
    one, two = c.keys("q", 2)
    seconds = c.random.choice((0.01, 0.2, 1))
    words = c.random.choice((("BLPOP", one, two, seconds), ("BLMOVE", one, two, "LEFT", "RIGHT", seconds), ("BLMPOP", seconds, 2, one, two, "LEFT"),
                             ("BZPOPMIN", one + "z", two + "z", seconds)))
    if c.random.random() < 0.3:
        c.node.send(words[:-1] + (0,) if words[0] in ("BLPOP", "BLMOVE", "BZPOPMIN") else words)
        time.sleep(c.random.random() * 0.05)
        raise Down("while it waits")
    c.call(*words)


def pushers(c):
    one, = c.keys("q")
    c.calls(("RPUSH", one, c.text()), ("ZADD", one + "z", 1, c.text()), ("LTRIM", one, 0, 3), ("ZREMRANGEBYRANK", one + "z", 3, -1))


def acknowledged(c):
    """WAIT: answered in time, or left; without an end, too. Only a cluster's node knows it."""
    if not c.run_of.cluster:
        return waiters(c)
    one, = c.keys("s")
    if c.random.random() < 0.3:
        c.node.send(("SET", one, text(20)), ("WAIT", 5, 0))
        time.sleep(c.random.random() * 0.05)
        raise Down("while it waits")
    return c.calls(("SET", one, text(20)), ("WAIT", c.random.randrange(3), c.random.choice((1, 50, 300))))


# ---- messages ----

def listeners(c):
    """A message that we publish ourselves arrives, between others'."""
    channel, mine = f"c{c.random.randrange(10)}", f"own.{c.name}.{c.random.randrange(1 << 30)}"
    with Connection(c.address, ANSWER_S) as listener:
        listener.send(("SUBSCRIBE", channel, mine), ("PSUBSCRIBE", c.random.choice(("c*", "*}s0"))), ("SSUBSCRIBE", "shard"))
        subscribed = 0
        while subscribed < 4:
            message = listener.receive()
            if isinstance(message, Refusal):
                return c.refused(message)
            subscribed += message[0].endswith(b"subscribe")
        if c.call("PUBLISH", mine, text(300)) != 1:
            return None  # somebody has killed the listener
        while (message := listener.receive())[2] != text(300) or message[1] != mine.encode():
            pass
        if c.random.random() < 0.5:
            listener.send(("UNSUBSCRIBE",), ("PUNSUBSCRIBE",))
    return None


def publishers(c):
    c.calls(*(("PUBLISH", f"c{c.random.randrange(10)}", c.text()) for _ in range(3)), ("PUBSUB", "CHANNELS"), ("PUBSUB", "NUMPAT"))


def monitors(c):
    """Reads a little of what all do."""
    if c.call("MONITOR") != b"OK":
        return
    until = time.monotonic() + c.random.random()
    c.node.socket.settimeout(1)
    while time.monotonic() < until and not c.stopping:
        try:
            c.node.more()
        except Down:
            break
        c.node.buffer = b""
    raise Down("a monitor leaves")


# ---- connections that break ----

def breakers(c):
    """Half a command, replies that nobody reads, or a large value that ends in its middle."""
    one, = c.keys("s")
    how = c.random.randrange(3)
    if how == 0:
        c.node.send(*([("GET", one)] * 50), ("LRANGE", *c.keys("l"), 0, -1))
    else:
        size = c.random.choice(SIZES)
        command = b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s" % (len(one), one.encode(), size + 10, b"x" * (size // how))
        try:
            c.node.socket.sendall(command)
        except OSError as e:
            raise Down("killed meanwhile") from (e if isinstance(e, TimeoutError) else None)
    time.sleep(c.random.random() * 0.02)
    raise Down("in the middle")


# ---- operators ----

SETTINGS = (("notify-keyspace-events", "KEA"), ("notify-keyspace-events", ""), ("slowlog-log-slower-than", "0"), ("slowlog-log-slower-than", "10000"),
            ("maxmemory-policy", "volatile-lfu"), ("maxmemory-policy", "noeviction"), ("latency-monitor-threshold", "1"), ("hz", "50"),
            ("latency-monitor-threshold", "0"), ("latency-tracking", "no"), ("latency-tracking", "yes"), ("timeout", "300"), ("timeout", "0"),
            ("maxmemory", "24mb"), ("maxmemory", "0"), ("maxmemory-policy", "volatile-lru"))


def operators(c):
    """Whatever needs all lcores."""
    r = c.random
    what = r.randrange(14)
    if what == 0:
        c.call("CLIENT", "PAUSE", r.randrange(1, 150), r.choice(("WRITE", "ALL")))
        if r.random() < 0.5:
            c.call("CLIENT", "UNPAUSE")
    elif what in (1, 2):
        listed = c.call("CLIENT", "LIST")
        rows = [dict(word.split("=", 1) for word in row.split() if "=" in word) for row in listed.decode().splitlines()]
        if ids := [row["id"] for row in rows]:
            c.call("CLIENT", *r.choice((("KILL", "ID"), ("UNBLOCK",))), r.choice(ids))
    elif what == 3:
        c.call("CONFIG", "SET", *r.choice(SETTINGS))
    elif what == 4:
        c.call(r.choice(("FLUSHALL", "FLUSHDB")), r.choice(("SYNC", "ASYNC")))
    elif what == 5:
        c.call("BGSAVE")
    elif what == 6:
        c.call("SCAN", r.randrange(1000), "COUNT", 50)
    else:
        c.call(*r.choice((("INFO", "everything"), ("KEYS", "s1*"), ("DBSIZE",), ("SLOWLOG", "GET", 20), ("SLOWLOG", "RESET"), ("LATENCY", "LATEST"),
                          ("CONFIG", "GET", "*"), ("RANDOMKEY",), ("MEMORY", "USAGE", *c.keys("l")), ("OBJECT", "ENCODING", *c.keys("h")),
                          ("CLIENT", "KILL", "TYPE", r.choice(("pubsub", "normal"))) if r.random() < 0.1 else ("LASTSAVE",))))


def replicas(c):
    """Asks for a whole snapshot and leaves somewhere in it, or in the stream behind it. Only a cluster's node has replicas."""
    if not c.run_of.cluster:
        return operators(c)
    c.calls(("REPLCONF", "listening-port", "7999"), ("REPLCONF", "capa", "eof", "capa", "psync2"))
    c.node.send(("PSYNC", "?", "-1"))
    answer = c.node.line().lstrip(b"\n")  # a primary that is not ready yet sends newlines
    left = c.random.choice((0, 1000, 200000, 1 << 30))
    until = time.monotonic() + 2
    c.node.socket.settimeout(2)
    while answer.startswith(b"+") and left > 0 and time.monotonic() < until:
        try:
            c.node.more()
        except Down:
            break
        left -= len(c.node.buffer)
        c.node.buffer = b""
    raise Down("a replica leaves")


def observers(c):
    """DPDK's own tools read counters while they are counted."""
    lab, what = c.run_of.lab, c.random.choice(("info", "lcores", "connections", "drops", "slots"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as tool:
        tool.settimeout(ANSWER_S)
        try:
            tool.connect(f"/var/run/dpdk/{lab.name}-1/dpdk_telemetry.v2")
            tool.recv(1024)  # who answers
            tool.send(f"/pollis/{what}".encode())
            answer = tool.recv(1 << 16)
        except (FileNotFoundError, ConnectionError) as e:
            raise Down("the node ends") from e
    check(not answer or f"/pollis/{what}" in json.loads(answer), f"telemetry says {answer[:200]}")


KINDS = {  # what it does, and how many there are
    "values": (values, 4), "collections": (collections, 3), "transactions": (transactions, 4), "waiters": (waiters, 5), "pushers": (pushers, 2),
    "acknowledged": (acknowledged, 2), "listeners": (listeners, 2), "publishers": (publishers, 1), "monitors": (monitors, 1),
    "breakers": (breakers, 2), "operators": (operators, 2), "replicas": (replicas, 1),
    "observers": (observers, 1), "copies": (copies, 2), "bankers": (bankers, 4),
    "hammers": (hammers, 3), "movers": (movers, 1),
}


def all_clients(run):
    return [Client(run, kind, number) for kind, (_, count) in KINDS.items() for number in range(count)]
