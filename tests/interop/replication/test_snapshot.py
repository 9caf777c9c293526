"""A snapshot is the moment of its cut, whatever is written while it is sent, and the stream goes on from there.

Replicas that the test plays read slowly while a writer changes everything, large collections above all. What they got is loaded by a
redis-server, whose DEBUG DIGEST must be that of the cut; the stream, replayed there, leads to the digest that the node has in the end.
"""
import random
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, Refusal, check, drawn_from, wait_until
from lab.background import Background

LARGE = 12000  # items of a large collection
KEYS = 5000
TEXTS = 100  # values of 60 KB: together more than may be under way
MARK = 40
NEW = 4000


def name(i):
    return f"item:{i}:{'x' * (i % 9)}"


def fill(node):
    """Keys of every size and type."""
    commands = []
    for n in range(0, LARGE, 1000):
        some = [name(i) for i in range(n, n + 1000)]
        commands += [("RPUSH", "list", *some), ("SADD", "set", *some), ("HSET", "hash", *[word for item in some for word in (item, item[::-1])]),
                     ("ZADD", "zset", *[word for i, item in enumerate(some) for word in (i / 4, item)])]
        commands += [("XADD", "stream", f"{i + 1}-1", "field", name(i)) for i in range(n, n + 1000)]
    commands += [("XGROUP", "CREATE", "stream", "group", 0)]
    commands += [("SET", f"text:{i}", f"{i}" * (60000 // len(str(i)))) for i in range(TEXTS)]
    commands += [("SET", f"key:{i}", "v" * (i % 60)) for i in range(KEYS)]
    commands += [("SET", f"{{one}}:{i}", i, "PX", 3600000 + i) for i in range(3000)]
    for at in range(0, len(commands), 200):
        batch = commands[at:at + 200]
        node.send(*batch)
        for command in batch:
            check(not isinstance(node.receive(), Refusal), f"filling: {command[:2]}")


class Writer(Background):
    """Changes what is there, until it is stopped."""

    def __init__(self):
        super().__init__(pause_s=0.001)
        self.node, self.random, self.count = Connection((NODE_IP, PORT), 20), random.Random(drawn_from()), 0

    def command(self):
        r = self.random
        n = r.randrange(LARGE)
        item = name(n)
        return r.choice((
            ("LSET", "list", r.randrange(1000), n), ("LPOP", "list"), ("RPUSH", "list", item), ("SREM", "set", item), ("SADD", "set", n),
            ("HDEL", "hash", item), ("HSET", "hash", item, n), ("ZINCRBY", "zset", 1, item), ("ZREM", "zset", item),
            ("APPEND", f"text:{n % TEXTS}", "more"), ("SETRANGE", f"text:{n % TEXTS}", 7, "other"),
            ("SET", f"key:{n % KEYS}", n), ("DEL", f"key:{n % KEYS}"), ("SET", f"{{one}}:{n % 3000}", "new"), ("PERSIST", f"{{one}}:{n % 3000}"),
            ("XADD", "stream", "*", "field", item), ("XDEL", "stream", f"{n + 1}-1"), ("XTRIM", "stream", "MAXLEN", LARGE // 2),
            ("XREADGROUP", "GROUP", "group", f"c{n % 9}", "COUNT", 3, "STREAMS", "stream", ">"), ("XACK", "stream", "group", f"{n + 1}-1"),
            ("RENAME", "set", "set"), ("COPY", "zset", "zcopy", "REPLACE")))

    def turn(self):
        batch = [self.command() for _ in range(20)]
        with self.timed():
            self.node.send(*batch)
            self.count += len([self.node.receive() for _ in batch])

    def hang_up(self):
        self.node.close()


class Replica:
    """One that asks for a whole sync; after that, what it has not read yet is in its socket."""

    def __init__(self, *capabilities):
        self.link = Connection((NODE_IP, PORT), 30)
        for capability in capabilities:
            check(self.link.call("REPLCONF", "capa", capability) == b"OK", capability)
        self.link.send(("PSYNC", "?", "-1"))

    def line(self):
        """Without the empty lines that say that the node lives."""
        return self.link.line().lstrip(b"\n")

    def header(self):
        """Its offset; the length of what follows, or the mark behind it."""
        word, _, offset = self.line().split()
        check(word == b"+FULLRESYNC", word)
        form = self.line()
        return int(offset), int(form[1:]) if not form.startswith(b"$EOF:") else form[5:]

    def snapshot(self, end, pause):
        """Reads it, with a pause after each 64 KB."""
        while len(self.link.buffer) < end if isinstance(end, int) else self.link.buffer[-MARK:] != end:
            self.link.more()
            time.sleep(pause)
        size = end if isinstance(end, int) else len(self.link.buffer) - MARK
        out, self.link.buffer = self.link.buffer[:size], self.link.buffer[size if isinstance(end, int) else size + MARK:]
        return out

    def whole(self):
        offset, end = self.header()
        return offset, self.snapshot(end, 0)

    def stream(self, count):
        while len(self.link.buffer) < count:
            self.link.more()
        return self.link.buffer[:count]


def digest_of(folder, rdb, stream, expected, at_end):
    """A redis-server that loads one and then replays the other."""
    with open(f"{folder}/got.rdb", "wb") as f:
        f.write(rdb)
    server = RedisServer(folder, "--dbfilename", "got.rdb")
    with server as stock:
        found = stock.execute_command("DEBUG", "DIGEST")
        check(expected in (None, found), f"the snapshot has the digest {found}, the cut had {expected}")
        with Connection(("127.0.0.1", server.port), 30) as feeder:
            feeder.send(("CLIENT", "REPLY", "OFF"))
            feeder.socket.sendall(stream)
            feeder.send(("CLIENT", "REPLY", "ON"), ("PING",))
            while feeder.receive() != b"PONG":
                pass
        found = stock.execute_command("DEBUG", "DIGEST")
        check(found == at_end, f"after the stream the digest is {found}, the node's {at_end}")


def story(folder):
    node = Connection((NODE_IP, PORT), 30)
    fill(node)
    at_cut = node.call("DEBUG", "DIGEST")
    replicas = [Replica("eof", "psync2"), Replica(), Replica("eof")]
    writer = Writer()
    with ThreadPoolExecutor() as readers:  # at the same time: replicas that share a snapshot wait for the slowest, as at a redis-server
        others = [readers.submit(replica.whole) for replica in replicas[1:]]
        first = replicas[0].header()  # another one may get its snapshot first, so those are read already
        writer.start()
        got = [(first[0], replicas[0].snapshot(first[1], 0.005))]
        got += [other.result() for other in others]
    writer.stop()
    for replica, (offset, _) in zip(replicas, got):
        replica.link.send(("REPLCONF", "ACK", offset))
    at_end = node.call("DEBUG", "DIGEST")
    info = dict(line.split(b":", 1) for line in node.call("INFO", "replication").split(b"\r\n") if b":" in line)
    offset_at_end = int(info[b"master_repl_offset"])
    for i, (replica, (offset, rdb)) in enumerate(zip(replicas, got)):
        digest_of(folder, rdb, replica.stream(offset_at_end - offset), None if i else at_cut, at_end)
    return sum(len(rdb) for _, rdb in got), writer


def evicted_beside(client):
    """What is kept for a replica that does not read evicts nothing: only new keys do. How many went for NEW of them."""
    client.config_set("maxmemory-policy", "allkeys-random")
    memory = client.info("memory")
    client.config_set("maxmemory", memory["used_memory"] - memory["mem_not_counted_for_evict"] + (1 << 20))
    replica = Replica("eof")
    replica.header()
    with Connection((NODE_IP, PORT), 20) as node:
        for first in range(0, NEW, 100):
            node.send(*[("SET", f"new:{i}", "x" * 500) for i in range(first, first + 100)])
            for _ in range(100):
                node.receive()
    replica.link.close()
    return client.info("stats")["evicted_keys"]


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_a_snapshot_and_its_stream_lead_to_the_digest_of_the_primary():
    begun = time.monotonic()
    with tempfile.TemporaryDirectory() as home, Node("--enable-debug-command", "yes", "--cluster-enabled", "yes", "--dir", home) as lab:
        check(lab.cli("CLUSTER", "ADDSLOTSRANGE", "0", "16383") == b"OK\n", "all slots are ours")
        wait_until(lambda: b"cluster_state:ok" in lab.cli("CLUSTER", "INFO"), "the cluster is ok")
        size, wrote = story(home)
        evicted = evicted_beside(lab.redis())
        check(0 < evicted < NEW, f"{evicted} keys were evicted for {NEW} new ones beside a snapshot")
        print(f"three snapshots, {size >> 20} MB, each as at its cut under {wrote.count} writes (20 took {wrote.longest * 1000:.0f} ms at most), and the "
              f"stream leads to the node's digest; {evicted} evictions for {NEW} keys ({time.monotonic() - begun:.1f} s)")


@pytest.mark.shapes("two", "three")
def test_a_snapshot_ends_if_one_lcore_has_long_values_and_another_a_large_slot(tmp_path):
    """The lcore that is done first must not keep the end of its last record to itself."""
    with Node("--dir", tmp_path), Connection((NODE_IP, PORT), 30) as node:
        for first in range(0, 12000, 200):
            node.call("MSET", *(word for i in range(first, first + 200)
                                for word in (f"{{06S}}{i}", "v" * 1000)))  # slot 0
        for i in range(20):
            node.call("SET", f"long:{i}", "v" * 100000)
        for _ in range(3):
            replica = Replica("eof")
            assert len(replica.whole()[1]) > 14000000
            replica.link.close()
