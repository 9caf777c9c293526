"""Measures what eviction and expiry add to a SET, beside Valkey 9.1.

Costs are measured as by scripts/bench-shapes. Eviction uses allkeys-lru. Its rows have keys in all
slots, and then keys with 16 hash tags.

  cost    a SET of a new key among 1 million, with room and in a full cache
  misses  a client reads keys with Zipf 0.9, and writes those that are missing. Exact LRU with as
          many keys as Pollis holds is computed for comparison. Valkey is left out, because its LRU
          clock counts seconds
  expiry  SETs of new keys with a TTL of 2 s, and the keys that defragmentation visits for each.
          The client pauses in every third second, so that expired keys leave holes for a while

Needs root, /dev/net/tun and hugepages, which it reserves. Exit status 2: a target was missed.
"""
import argparse
import collections
import itertools
import random
import time
from collections.abc import Iterable

from lab import stock
from lab.measure.header import print_header, say_verdict
from lab.measure.local import POLLIS, LocalServer, encode, servers

PEER = "valkey-9.1"
TIMES_MAX, MORE_MISSES_MAX, VISITS_MAX = 3, 0.01, 0.1
ROUNDS, TAGS, VALUE = 6, 16, b"v" * 64
EXPIRY_S = 8


def name_of(number: int, tagged: bool) -> bytes:
    return b"{tag%d}new:%d" % (number % TAGS, number) if tagged else b"new:%d" % number


def sets(numbers: Iterable[int], tagged: bool, *options: bytes) -> bytes:
    return encode((b"SET", name_of(number, tagged), VALUE, *options) for number in numbers)


def populate(server: LocalServer, keys: int, tagged: bool) -> None:
    server.call("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", "allkeys-lru")
    server.clear()
    for tag in range(TAGS):  # as large as the new keys, so that each SET evicts one
        prefix = f"{{tag{tag}}}" if tagged else f"old{tag}"
        server.call("DEBUG", "POPULATE", keys // TAGS, prefix, len(VALUE))


def eviction_cost(everyone: list[LocalServer], keys: int, tagged: bool) -> bool:
    count = keys // 20
    batches = [sets(range(i * count, (i + 1) * count), tagged) for i in range(2 * ROUNDS)]
    times = []
    for server in everyone:
        populate(server, keys, tagged)
        costs = []
        for number, batch in enumerate(batches):  # in turns, because the machine's speed changes
            limit = server.field("memory", "used_memory") if number % 2 else 0
            server.call("CONFIG", "SET", "maxmemory", limit)
            costs.append(server.cost(batch) * 1e9 / count)
        with_room, evicting = min(costs[::2]), min(costs[1::2])
        times.append(evicting / with_room)
        print(f"{server.name}: {with_room:.0f} ns with room, {evicting:.0f} ns when it evicts")
    return say_verdict(times[0] <= TIMES_MAX, f"an evicting SET costs {times[0]:.2f} times one with "
                       f"room; wanted: at most {TIMES_MAX}")


def exact_miss_ratio(numbers: list[int], capacity: int) -> float:
    """Of the second half of the requests."""
    cache: collections.OrderedDict[int, None] = collections.OrderedDict()
    misses = 0
    for i, number in enumerate(numbers):
        misses += number not in cache and i >= len(numbers) // 2
        cache[number] = None
        cache.move_to_end(number)
        if len(cache) > capacity:
            cache.popitem(last=False)
    return misses / (len(numbers) // 2)


def keys_written(server: LocalServer) -> int:
    return int(server.call("DBSIZE")) + server.field("stats", "evicted_keys")


def miss_ratio(nodes: list[LocalServer], keys: int, tagged: bool) -> bool:
    weights = list(itertools.accumulate(rank ** -0.9 for rank in range(1, keys + 1)))
    numbers = random.Random(1).choices(range(keys), cum_weights=weights, k=2 * keys)
    warm_up, measured = (sets(half, tagged, b"NX", b"GET")
                         for half in (numbers[:keys], numbers[keys:]))
    excess, maxmemory = [], 0
    for node in nodes:
        populate(node, keys // 5, tagged)
        maxmemory = maxmemory or node.field("memory", "used_memory")  # the same for all builds
        node.call("CONFIG", "SET", "maxmemory", maxmemory)
        node.pipeline(warm_up)
        before = keys_written(node)
        node.pipeline(measured)
        ratio = (keys_written(node) - before) / keys
        held = node.call("DBSIZE")
        exact = exact_miss_ratio(numbers, held)
        excess.append(ratio - exact)
        print(f"{node.name}: miss ratio {ratio:.4f}, exact LRU {exact:.4f}, {held} keys")
    return say_verdict(excess[0] <= MORE_MISSES_MAX, f"the miss ratio is {excess[0]:+.4f} from that "
                       f"of exact LRU; wanted: at most +{MORE_MISSES_MAX}")


def defrag_visits(server: LocalServer) -> int:
    return sum(server.field("stats", f"active_defrag_key_{name}") for name in ("hits", "misses"))


def expiry(everyone: list[LocalServer], keys: int) -> bool:
    batch = encode((b"SET", b"round####:%07d" % n, VALUE, b"EX", b"2") for n in range(keys // 10))
    visits = []
    for server in everyone:
        populate(server, 0, False)
        before, began, writes = defrag_visits(server), server.seconds(), 0
        until = time.monotonic() + EXPIRY_S
        while (left := until - time.monotonic()) > 0:
            if int(left) % 3 == 2:
                time.sleep(left % 1)
            server.pipeline(batch.replace(b"####", b"%04d" % (writes // (keys // 10) % 10000)))
            writes += keys // 10
        visits.append((defrag_visits(server) - before) / writes)
        print(f"{server.name}: {(server.seconds() - began) * 1e9 / writes:.0f} ns, "
              f"{visits[-1]:.2f} visits")
    return say_verdict(visits[0] <= VISITS_MAX, f"defragmentation visits {visits[0]:.2f} keys for "
                       f"each write; wanted: at most {VISITS_MAX}")


def main() -> int:
    parts = ("cost", "misses", "expiry")
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    parser.add_argument("--keys", type=int, default=1000000, help="number of keys (1000000)")
    parser.add_argument("--against", metavar="BINARY", help="also measure this build of the node")
    options = parser.parse_args()
    print_header(stock.find(PEER).server)
    good = True
    with servers([POLLIS, *filter(None, [options.against]), PEER]) as everyone:
        for part, tagged in itertools.product(options.only, (False, True)):
            if part == "expiry" and tagged:
                continue
            print(f"\n{part}{', with hash tags' if tagged else ''}")
            good &= (eviction_cost(everyone, options.keys, tagged) if part == "cost" else
                     miss_ratio(everyone[:-1], options.keys, tagged) if part == "misses" else
                     expiry(everyone, options.keys))
    return 0 if good else 2
