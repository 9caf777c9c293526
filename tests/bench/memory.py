"""Bytes per key at several numbers of keys, Pollis beside redis-server: 16 byte keys, 64 byte
values.

The result is the growth of used_memory divided by the number of keys. Both are filled through the
same client, one at a time, in a namespace of their own. Needs root, /dev/net/tun, redis-server,
python3-redis. The last line is Pollis's worst figure against the limit of the project.

With --types: bytes per element of a million elements instead, in one collection, in collections of
100 and of 10 elements. Elements are 8 or 100 bytes long, a hash has such fields and values, a
sorted set random scores. The last line is Pollis's worst figure against redis-server's.

With --stream N: bytes per entry of a stream of so many, with a field of 16 bytes and with three of
100 bytes together, and bytes per pending entry when ten consumers have read a tenth. The last line
is Pollis's worst figure against redis-server's.

With --small: bytes per counter, per member of sets of 100 short strings, and per entry of one
stream, beside Valkey 9.1. The last line is Pollis's worst figure against Valkey's.

With --expiry: the delay between a key's expiry and its event, and the time to remove 500,000
sessions that expire together, beside keys without a TTL (the last count in --keys). The last line
compares Pollis's longest delay with the limit.
"""
from __future__ import annotations

import argparse
import os
import random
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    import redis

Address = tuple[str, int]
Figures = TypeVar("Figures")

WORST_ALLOWED = 122
ELEMENTS = 1000000
PIECE = 1000
TIMERS = 20
SESSIONS = 500000
LATEST_ALLOWED = 0.2  # seconds
VALUE = b"v" * 64
ENTRIES = {"one field": ["field", "v" * 16], "three fields": ["user", "12345678", "event", "e" * 12, "data", "d" * 80]}
# Ten entries in a millisecond, so that both servers store the same IDs.
ADD_ENTRIES = """for n = ARGV[1], ARGV[2] - 1 do
  redis.call('xadd', KEYS[1], 1700000000000 + math.floor(n / 10) .. '-*', unpack(ARGV, 3))
end"""
COUNT = "for n = ARGV[1], ARGV[2] - 1 do redis.call('incrby', string.format('key:%012d', n), n) end"
READ_ENTRIES = "for n = 1, ARGV[1] / 10 do redis.call('xreadgroup', 'group', 'group', n % 10, 'count', 10, 'streams', KEYS[1], '>') end"


def fill(address: Address, begin: int, end: int) -> None:
    """SETs in pieces; every reply is +OK."""
    with socket.create_connection(address, timeout=30) as s:
        for first in range(begin, end, PIECE):
            last = min(first + PIECE, end)
            s.sendall(b"".join(b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$64\r\n%s\r\n" % (n, VALUE) for n in range(first, last)))
            want, got = 5 * (last - first), b""
            while len(got) < want:
                more = s.recv(65536)
                if not more:
                    sys.exit("bench memory: the connection was closed")
                got += more
            if got != b"+OK\r\n" * (last - first):
                sys.exit(f"bench memory: {got[:80]!r}")


def used(address: Address) -> int:
    import redis
    with redis.Redis(host=address[0], port=address[1]) as r:
        return r.info("memory")["used_memory"]


def measure(address: Address, counts: list[int]) -> list[float]:
    time.sleep(0.2)
    empty, before, figures = used(address), 0, []
    for count in counts:
        fill(address, before, count)
        before = count
        time.sleep(0.2)
        figures.append((used(address) - empty) / count)
    return figures


def add_command(kind: str, key: str, elements: list[int | bytes], scores: random.Random) -> list[Any]:
    """The words that add those elements to a collection."""
    if kind == "hash":
        return ["HSET", key, *(word for element in elements for word in (element, element))]
    if kind == "zset":
        return ["ZADD", key, *(word for element in elements for word in (scores.randrange(1 << 30), element))]
    return ["RPUSH" if kind == "list" else "SADD", key, *elements]


def fill_collections(client: redis.Redis, kind: str, size: int, per_key: int) -> None:
    """ELEMENTS of size bytes (0: integers), per_key in each collection."""
    scores = random.Random(1)
    for first in range(0, ELEMENTS, PIECE):
        elements: list[int | bytes] = [n if size == 0 else b"%0*d" % (size, n) for n in range(first, first + PIECE)]
        with client.pipeline(transaction=False) as pipe:
            for at in range(0, PIECE, per_key):
                pipe.execute_command(*add_command(kind, f"key:{(first + at) // per_key}", elements[at:at + per_key], scores))
            pipe.execute()


def shapes() -> list[tuple[str, int, int]]:
    """What is compared: type, size of an element, elements in a collection."""
    sizes = {"hash": (8, 100), "list": (8, 100), "set": (0, 8, 100), "zset": (8, 100)}
    return [(kind, size, per_key) for per_key in (ELEMENTS, 100, 10) for kind in sizes for size in sizes[kind]]


def used_at_rest(address: Address) -> int:
    """What was flushed is released in steps, which take longer on a busy machine."""
    before, now = None, used(address)
    while before is None or now < before:
        time.sleep(0.5)
        before, now = now, used(address)
    return now


def measure_types(address: Address) -> list[float]:
    import redis
    figures = []
    with redis.Redis(host=address[0], port=address[1]) as client:
        for shape in shapes():
            client.flushall()
            empty = used_at_rest(address)
            fill_collections(client, *shape)
            time.sleep(0.2)
            figures.append((used(address) - empty) / ELEMENTS)
    return figures


def tell_types(ours: list[float], theirs: list[float]) -> int:
    """The table; 1 if we need more than redis-server anywhere."""
    print("type   element        per key   pollis  redis-server  ratio")
    ratios = [mine / other for mine, other in zip(ours, theirs)]
    for (kind, size, per_key), mine, other, ratio in zip(shapes(), ours, theirs, ratios):
        print(f"{kind:<6} {f'{size} bytes' if size else 'integer':<10} {per_key:>11}  {mine:>7.1f}  {other:>12.1f}  {ratio:>5.2f}")
    print(f"worst: {max(ratios):.2f} of redis-server's")
    return 0 if max(ratios) <= 1 else 1


def measure_stream(address: Address, count: int) -> dict[str, float]:
    import redis
    figures = {}
    with redis.Redis(host=address[0], port=address[1]) as client:
        add, read = client.register_script(ADD_ENTRIES), client.register_script(READ_ENTRIES)

        def used_without_scripts() -> int:
            """Only one of the two counts its interpreter."""
            client.script_flush()
            return used_at_rest(address)

        for name, fields in ENTRIES.items():
            client.flushall()
            empty = used_without_scripts()
            for first in range(0, count, PIECE):
                add(["stream"], [first, min(first + PIECE, count), *fields])
            filled = used_without_scripts()
            figures[name] = (filled - empty) / count
        client.xgroup_create("stream", "group", "0")
        for _ in range(0, count // 10, PIECE):
            read(["stream"], [PIECE])
        figures["pending"] = (used_without_scripts() - filled) / client.xpending("stream", "group")["pending"]
    return figures


def tell_stream(ours: dict[str, float], theirs: dict[str, float], peer: str = "redis-server") -> int:
    """The table; 1 if we need more than the peer anywhere."""
    print(f"entry          pollis {peer:>13}  ratio")
    for name, mine in ours.items():
        print(f"{name:<12}  {mine:>7.2f}  {theirs[name]:>12.2f}  {mine / theirs[name]:>5.3f}")
    worst = max(mine / theirs[name] for name, mine in ours.items())
    print(f"worst: {worst:.3f} of {peer}'s")
    return 0 if worst <= 1 else 1


def measure_small(address: Address) -> dict[str, float]:
    import redis
    with redis.Redis(host=address[0], port=address[1]) as client:
        empty = used_at_rest(address)
        for first in range(0, ELEMENTS, 100 * PIECE):
            client.eval(COUNT, 0, first, first + 100 * PIECE)
        client.script_flush()
        figures = {"counter": (used_at_rest(address) - empty) / ELEMENTS}
        client.flushall()
        empty = used_at_rest(address)
        fill_collections(client, "set", 8, 100)
        figures["set member"] = (used_at_rest(address) - empty) / ELEMENTS
    return figures | {name: size for name, size in measure_stream(address, ELEMENTS // 5).items() if name in ENTRIES}


def event_delays(address: Address) -> list[float]:
    """Seconds from the end of each timer to its event; one after another, so that none waits for the others."""
    import redis
    delays = []
    with redis.Redis(host=address[0], port=address[1]) as client, client.pubsub() as events:
        client.config_set("notify-keyspace-events", "Ex")
        events.subscribe("__keyevent@0__:expired")
        events.get_message(timeout=5)
        for n in range(TIMERS):
            begun = time.monotonic()
            client.set(f"timer:{n}", "x", px=1000)
            event = events.get_message(timeout=60)
            delays.append(time.monotonic() - begun - 1 if event else float("inf"))
        client.config_set("notify-keyspace-events", "")
    return delays


def time_of_sessions(address: Address, lasting: int) -> float:
    """Seconds until SESSIONS keys that end at one moment have been deleted."""
    import redis
    with redis.Redis(host=address[0], port=address[1]) as client:
        end_ms = int(time.time() * 1000) + 60000
        for first in range(0, SESSIONS, PIECE):
            with client.pipeline(transaction=False) as pipe:
                for n in range(first, first + PIECE):
                    pipe.set(f"session:{n}", VALUE, pxat=end_ms)
                pipe.execute()
        if client.dbsize() != lasting + SESSIONS:
            sys.exit("bench memory: filling took longer than the sessions last")
        time.sleep(max(0, end_ms / 1000 - time.time()))
        while client.dbsize() > lasting:
            time.sleep(0.01)
        return time.time() - end_ms / 1000


def measure_expiry(address: Address, lasting: int) -> tuple[list[float], float]:
    fill(address, 0, lasting)
    return event_delays(address), time_of_sessions(address, lasting)


def tell_expiry(lasting: int, figures: dict[str, tuple[list[float], float]]) -> int:
    """1 if an event of ours, the first, came too late."""
    for name, (delays, sessions) in figures.items():
        print(f"{name}: among {lasting} lasting keys events come {sorted(delays)[TIMERS // 2]:.3f} s after their time, the latest {max(delays):.3f} s; "
              f"{SESSIONS} sessions are deleted after {sessions:.2f} s")
    latest = max(figures["pollis"][0])
    print(f"latest event: {latest:.3f} s of at most {LATEST_ALLOWED}")
    return 0 if latest <= LATEST_ALLOWED else 1


def redis_server(measured: Callable[[Address], Figures], version: str) -> Figures:
    from lab import RedisServer
    with tempfile.TemporaryDirectory() as home:
        server = RedisServer(home, version=version)
        with server:
            return measured(("127.0.0.1", server.port))


def pollis(measured: Callable[[Address], Figures], memory: int = 1024) -> Figures:
    from lab import NODE_IP, PORT, Node
    with Node(memory=memory) as lab:
        figures = measured((NODE_IP, PORT))
        info = lab.redis().info("memory")
        print(f"pollis: {info['used_memory_rss'] >> 20} MB got for {info['used_memory'] >> 20} MB used")
        return figures


def main() -> int:
    from lab import stock
    from lab.measure.header import print_header
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, nargs="+", default=[700000, 1000000, 1500000, 2000000], help="key counts, in ascending order")
    parser.add_argument("--ours-only", action="store_true")
    parser.add_argument("--types", action="store_true", help="measure bytes per element of collections")
    parser.add_argument("--stream", type=int, metavar="N", help="measure a stream with this many entries")
    parser.add_argument("--small", action="store_true", help="measure counters, small sets and a stream")
    parser.add_argument("--expiry", action="store_true", help="measure the delay of key expiry")
    parser.add_argument("--stock", choices=stock.VERSIONS, default=stock.DEBIAN, metavar="VERSION",
                        help=f"the baseline that the tables call redis-server: {', '.join(stock.VERSIONS)} ({stock.DEBIAN})")
    options = parser.parse_args()
    if options.types:
        return tell_types(pollis(measure_types), redis_server(measure_types, options.stock))
    if options.small:
        return tell_stream(pollis(measure_small), redis_server(measure_small, "valkey-9.1"), "valkey-server")
    if options.stream:
        return tell_stream(pollis(lambda address: measure_stream(address, options.stream), 512 + options.stream * 160 // 1000000),
                           redis_server(lambda address: measure_stream(address, options.stream), options.stock))
    if options.expiry:
        lasting = options.keys[-1]
        figures = {"pollis": pollis(lambda address: measure_expiry(address, lasting), 1024 + lasting * WORST_ALLOWED // 1000000)}
        if not options.ours_only:
            figures["redis-server"] = redis_server(lambda address: measure_expiry(address, lasting), options.stock)
        return tell_expiry(lasting, figures)

    def measured(address: Address) -> list[float]:
        return measure(address, options.keys)

    peer = stock.find(options.stock).server if not options.ours_only else None
    print_header(*[peer] if peer else [])
    ours = pollis(measured)
    theirs = [] if options.ours_only else redis_server(measured, options.stock)
    for i, count in enumerate(options.keys):
        beside = f"   {os.path.basename(peer)} {theirs[i]:.1f}" if peer else ""
        print(f"{count} keys: pollis {ours[i]:.1f} bytes per key{beside}")
    print(f"worst: {max(ours):.1f} of at most {WORST_ALLOWED}")
    return 0 if max(ours) <= WORST_ALLOWED else 1
