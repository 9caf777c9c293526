"""Processor time of operations at a size and at ten times that size, Pollis beside redis-server.

A growth factor is the second time divided by the first. The target is that Pollis's factor is at
most twice redis-server's. Times are those of the whole server process, and the shortest of the
rounds counts. Needs root and /dev/net/tun. POLLIS_BUILD selects a build that exists already.
"""
from __future__ import annotations

import argparse
import binascii
import contextlib
import os
import pathlib
import resource
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from lab import Cluster, Node, check, wait_until
from lab.node import NODE_IP
from lab.resp import Connection, fields
from lab.settings import PORT
from lab.stock import DEBIAN, VERSIONS, RedisServer

Command = Sequence[object]

RATIO_MAX = 2.0
ROW_SECONDS = 1.0  # no further round of one server and size begins after this time
OPTIONS = ("--maxclients", "8000", "--enable-debug-command", "yes")


class Server:
    """A running server, and the connections that a row has opened to it."""

    def __init__(self, address: tuple[str, int], pid: int) -> None:
        self.address = address
        self.clock = ~pid << 3 | 2  # what clock_getcpuclockid() returns on Linux
        self.threads = pathlib.Path(f"/proc/{pid}/task")
        self.main = Connection(address, 120)
        self.others: list[Connection] = []
        self.seconds = 0.0

    def connect(self) -> Connection:
        self.others.append(Connection(self.address, 120))
        return self.others[-1]

    def clients(self, field: str) -> int:
        return int(fields(self.main.call("INFO", "clients"))[field])

    def is_asleep(self) -> bool:
        return not any(") R " in stat.read_text() for stat in self.threads.glob("*/stat"))

    def processor_seconds(self) -> float:
        """The kernel's count lags by up to a tick while a thread runs, so all must sleep first."""
        wait_until(self.is_asleep, "the server's threads sleep", every=0.0002)
        return time.clock_gettime(self.clock)

    @contextlib.contextmanager
    def timed(self) -> Iterator[None]:
        time.sleep(0.02)  # the server finishes the work of the preparation
        started = self.processor_seconds()
        yield
        time.sleep(0.002)  # work that follows the reply counts too
        self.seconds = self.processor_seconds() - started

    def reset(self) -> None:
        while self.others:
            self.others.pop().close()
        wait_until(lambda: self.clients("connected_clients") == 1, "the clients have left", 120)
        self.main.call("FLUSHALL", "SYNC")


def batches(items: Iterable[object], size: int) -> list[list[object]]:
    every = list(items)
    return [every[i:i + size] for i in range(0, len(every), size)]


def names(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{i}" for i in range(count)]


def run(connection: Connection, commands: Iterable[Command]) -> None:
    """Pipelines the commands. Replies are only searched for errors, which is fast."""
    connection.send(*commands, ("PING", "last reply"))
    while not connection.buffer.endswith(b"last reply\r\n"):
        check(b"\n-" not in b"\n" + connection.buffer, f"an error: {connection.buffer[:200]!r}")
        connection.buffer = connection.buffer[-16:]
        connection.more()
    check(b"\n-" not in b"\n" + connection.buffer, f"an error: {connection.buffer[:200]!r}")
    connection.buffer = b""


def fill(s: Server, command: str, key: str, members: Iterable[object]) -> None:
    """Adds the members to a collection, in a hash or sorted set with the value or score 1."""
    if command == "HSET":
        members = (word for member in members for word in (member, 1))
    elif command == "ZADD":
        members = (word for member in members for word in (1, member))
    run(s.main, ((command, key, *batch) for batch in batches(members, 1000)))


def subscribe_each(s: Server, command: str, channels: list[str], per_client: int) -> None:
    for batch in batches(channels, per_client):
        run(s.connect(), [(command, *batch)])


# ---- rows: each prepares a server for the size n, and times one operation ----

def slot_of(tag: str) -> int:
    return binascii.crc_hqx(tag.encode(), 0) % 16384


LEAVING_SLOT = slot_of("leaves")


def subscribe_staying(s: Server, n: int) -> None:
    tags = [tag for tag in names("t", n) if slot_of(tag) != LEAVING_SLOT]
    run(s.connect(), (("SSUBSCRIBE", *names(f"{{{tag}}}", 100)) for tag in tags[:n // 100]))


def slot_leaves(s: Server, n: int) -> None:
    subscribe_staying(s, n)
    subscriber = s.connect()
    run(subscriber, [("SSUBSCRIBE", *names("{leaves}", n // 10))])
    with s.timed():
        s.main.call("CLUSTER", "DELSLOTS", LEAVING_SLOT)
        for _ in range(n // 10):
            check(subscriber.receive()[0] == b"sunsubscribe", "the channel is closed")
    s.main.call("CLUSTER", "ADDSLOTS", LEAVING_SLOT)


def shard_idle(s: Server, n: int) -> None:
    subscribe_staying(s, n)
    with s.timed():
        time.sleep(1)


def difference(add: str) -> Callable[[Server, int], None]:
    def row(s: Server, n: int) -> None:
        small = names("small", n // 20)
        score = (1,) if add == "ZADD" else ()
        fill(s, add, "all", names("m", n))
        run(s.main, ((add, key, *score, f"m{i}") for i, key in enumerate(small)))
        head = ("ZDIFFSTORE", "out", 1 + len(small)) if add == "ZADD" else ("SDIFFSTORE", "out")
        with s.timed():
            check(s.main.call(*head, "all", *small) == n - len(small), "the difference's size")
    return row


def psubscribe(s: Server, n: int) -> None:
    with s.timed():
        subscribe_each(s, "PSUBSCRIBE", names("p*", n), 100)


def xread_block(s: Server, n: int) -> None:
    with s.timed():
        s.main.call("XREAD", "BLOCK", 1, "STREAMS", *names("s", n), *["$"] * n)


def subscribe(s: Server, n: int) -> None:
    with s.timed():
        subscribe_each(s, "SUBSCRIBE", names("c", n), 1000)


def publish(s: Server, n: int) -> None:
    subscribe_each(s, "SUBSCRIBE", names("c", n), 1000)
    with s.timed():
        run(s.main, (("PUBLISH", channel, "x") for channel in names("other", 5000)))


def set_beside_watches(s: Server, n: int) -> None:
    subscribe_each(s, "WATCH", names("w", n), 200)
    with s.timed():
        run(s.main, (("SET", key, "x") for key in names("other", 5000)))


def expire_in_tag(s: Server, n: int) -> None:
    pairs = (word for key in names("{tag}", n) for word in (key, 1))
    run(s.main, (("MSET", *batch) for batch in batches(pairs, 1000)))
    with s.timed():
        run(s.main, (("SET", f"{{tag}}due{i}", 1, "PX", 10 + 10 * i) for i in range(100)))
        time.sleep(1.1)
        wait_until(lambda: s.main.call("DBSIZE") == n, "the keys have expired", 60)


def push_to_workers(s: Server, n: int) -> None:
    for _ in range(n):
        s.connect().send(("BRPOP", "queue", 0))
    wait_until(lambda: s.clients("blocked_clients") == n, "the workers wait", 60)
    with s.timed():
        run(s.main, [("LPUSH", "queue", "job")] * 100)


def random_members(add: str, draw: str) -> Callable[[Server, int], None]:
    def row(s: Server, n: int) -> None:
        fill(s, add, "key", names("m", n))
        with s.timed():
            run(s.main, [(draw, "key", 300)] * 20)
    return row


def randomkey(s: Server, n: int) -> None:
    s.main.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    run(s.main, (("SET", key, 1, "PX", 1) for key in names("k", n)))
    time.sleep(0.01)
    s.main.call("RANDOMKEY")  # the first call may delete all of them
    with s.timed():
        run(s.main, [("RANDOMKEY",)] * 20)
    s.main.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)


def rename_hash(s: Server, n: int) -> None:
    fill(s, "HSET", "k0", names("f", n))
    with s.timed():
        run(s.main, (("RENAME", f"k{i}", f"k{i + 1}") for i in range(20)))


def rename_string(s: Server, n: int) -> None:
    s.main.call("SETRANGE", "{k}0", n - 1, "x")
    with s.timed():
        run(s.main, (("RENAME", f"{{k}}{i}", f"{{k}}{i + 1}") for i in range(20)))


def ltrim(s: Server, n: int) -> None:
    fill(s, "RPUSH", "list", names("e", n))
    with s.timed():
        s.main.call("LTRIM", "list", 0, 9)


def lua_strings(s: Server, n: int) -> None:
    fill(s, "RPUSH", "queue", (f'{{"id":{100000 + i},"args":"'.ljust(600, "x") for i in range(n)))
    script = "return #redis.call('LRANGE', KEYS[1], 0, -1)"
    with s.timed():
        check(s.main.call("EVAL", script, 1, "queue") == n, "the script has read the list")
    s.main.call("SCRIPT", "FLUSH", "SYNC")


class Row(NamedTuple):
    name: str
    size: int
    what: str
    measure: Callable[[Server, int], None]
    in_cluster: bool = False


ROWS = (
    Row("slot-leaves", 3000, "a slot with n/10 shard channels leaves, n stay", slot_leaves, True),
    Row("shard-idle", 8000, "an idle second with n shard channels", shard_idle, True),
    Row("zdiffstore", 2000, "n members less n/20 small sets", difference("ZADD")),
    Row("sdiffstore", 2000, "n members less n/20 small sets", difference("SADD")),
    Row("xread-block", 2000, "XREAD BLOCK on n streams", xread_block),
    Row("subscribe", 25000, "n channels, 1000 for each client", subscribe),
    Row("publish", 25000, "5000 PUBLISH beside n channels", publish),
    # This follows publish, because redis-server's emptied table of patterns slows PUBLISH down.
    Row("psubscribe", 2000, "n patterns, 100 for each client", psubscribe),
    Row("watch", 10000, "5000 SET beside n watched keys", set_beside_watches),
    Row("expire", 15000, "100 keys expire beside n lasting ones of their hash tag", expire_in_tag),
    Row("brpop", 600, "100 LPUSH with n workers in BRPOP", push_to_workers),
    Row("srandmember", 25000, "20 times 300 of n members", random_members("SADD", "SRANDMEMBER")),
    Row("hrandfield", 25000, "20 times 300 of n fields", random_members("HSET", "HRANDFIELD")),
    Row("zrandmember", 25000, "20 times 300 of n members", random_members("ZADD", "ZRANDMEMBER")),
    Row("randomkey", 8000, "20 RANDOMKEY among n expired keys", randomkey),
    Row("rename-hash", 10000, "20 RENAME of a hash of n fields to other slots", rename_hash),
    Row("rename-string", 3000000, "20 RENAME of a string of n bytes in one slot", rename_string),
    Row("ltrim", 10000, "LTRIM keeps 10 of n elements", ltrim),
    Row("lua-strings", 2000, "a script reads n similar strings of 600 bytes", lua_strings),
)


@contextlib.contextmanager
def standalone_servers(version: str) -> Iterator[tuple[Server, Server]]:
    with Node(*OPTIONS) as node, tempfile.TemporaryDirectory() as folder:
        assert node.process is not None
        stock = RedisServer(folder, *OPTIONS, version=version)
        with stock as client:
            client.connection_pool.disconnect()
            yield (Server((NODE_IP, PORT), node.process.pid),
                   Server(("127.0.0.1", stock.port), stock.process.pid))


@contextlib.contextmanager
def cluster_servers(version: str) -> Iterator[tuple[Server, Server]]:
    """Each of the two servers is a cluster by itself."""
    options = ("--cluster-require-full-coverage", "no")
    with Cluster(1, stock=1, options=options, version=version, memory=1024) as lab:
        for who in lab.everybody():
            lab.ask(who, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: all(lab.info(who)["cluster_state"] == "ok" for who in lab.everybody()),
                   "both clusters are ok", 15)
        ours, theirs = (Server(lab.address(who), lab.processes[who].pid) for who in lab.everybody())
        yield ours, theirs


def shortest_ms(row: Row, server: Server, size: int, rounds: int) -> float:
    times: list[float] = []
    deadline = time.monotonic() + ROW_SECONDS
    while not times or (len(times) < rounds and time.monotonic() < deadline):
        row.measure(server, size)
        times.append(server.seconds)
        server.reset()
    return min(times) * 1000


def report(row: Row, servers: tuple[Server, Server], rounds: int) -> float:
    """Prints the row's line, and returns the ratio of the two growth factors."""
    line, factors = f"{row.name:14}{row.size:8}", []
    for server in servers:
        small, large = (shortest_ms(row, server, n, rounds) for n in (row.size, 10 * row.size))
        factors.append(large / small)
        line += f"{small:11.2f}{large:9.2f}{large / small:7.1f}"
    ratio = factors[0] / factors[1]
    print(f"{line}{ratio:8.2f}{'  missed' if ratio > RATIO_MAX else ''}", flush=True)
    return ratio


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     epilog="rows:\n" + "\n".join(f"  {row.name:15}{row.what}" for row in ROWS),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="only these rows")
    parser.add_argument("--lcores", type=int, choices=(1, 3), default=1, help="data lcores")
    parser.add_argument("--stock", choices=VERSIONS, default=DEBIAN, help="the other server")
    parser.add_argument("--rounds", type=int, default=3, help="at most so many for each figure")
    args = parser.parse_args()
    if unknown := set(args.rows) - {row.name for row in ROWS}:
        parser.error(f"unknown rows: {', '.join(sorted(unknown))}")
    os.environ["POLLIS_SHAPE"] = "one" if args.lcores == 1 else "three"
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    print(f"{'':22}{f'Pollis, data lcores: {args.lcores}':>27}{args.stock:>27}")
    print(f"{'row':14}{'n':>8}" + f"{'ms at n':>11}{'at 10 n':>9}{'factor':>7}" * 2 + "   ratio")
    missed = []
    for in_cluster, start in ((True, cluster_servers), (False, standalone_servers)):
        rows = [row for row in ROWS
                if row.in_cluster == in_cluster and (not args.rows or row.name in args.rows)]
        if rows:
            with start(args.stock) as servers:
                missed += [r.name for r in rows if report(r, servers, args.rounds) > RATIO_MAX]
    print(f"target, a ratio of at most {RATIO_MAX:g}:",
          f"missed by {', '.join(missed)}" if missed else "met")
    return 1 if missed else 0
