"""An allkeys-lru cache whose value sizes keep changing refuses no write.

In the first half of the run the cache fills EAL's memory, and the second has a maxmemory.
POLLIS_CACHE_SECONDS sets the duration. Client and node together use about a fifth of one core.
"""
import contextlib
import itertools
import os
import random
import time

import pytest

from lab import NODE_IP, PORT, Connection, Node, drawn_from, fields, shape

SECONDS = int(os.environ.get("POLLIS_CACHE_SECONDS", "60"))
CORE_SHARE = 0.2
MB = 1 << 20
MAXMEMORY = 64 * MB
SIZES = (100, 200, 1000, 3000, 10000, 30000, 100000, 300000, 1000000)
BATCH_BYTES, BATCH_WRITES = 500000, 500
HOT_KEYS, HOT_BYTES = 5000, 8 * MB


def value_of(number, size):
    return (b"%d:" % number).ljust(size, b"v")


class Cache:
    """Some keys of each phase stay in use, so that their pages do not become free by themselves."""

    def __init__(self, node, clients):
        self.clients = clients
        self.node_clock = ~node.process.pid << 3 | 2  # what clock_getcpuclockid() returns on Linux
        self.random = random.Random(drawn_from())
        self.numbers = itertools.count()
        self.hot = []
        self.writes = self.bytes = 0
        self.refusals = []

    def cpu_seconds(self):
        return time.process_time() + time.clock_gettime(self.node_clock)

    def write(self, size):
        """All clients write at the same time, one of them in a transaction."""
        count = max(1, min(BATCH_WRITES, BATCH_BYTES // size))
        batches = [[(next(self.numbers), self.random.randint(size // 2, size))
                    for _ in range(count)] for _ in self.clients]
        for client, batch in zip(self.clients, batches):
            sets = [("SET", number, value_of(number, length)) for number, length in batch]
            client.send(*([("MULTI",), *sets, ("EXEC",)] if client is self.clients[0] else sets))
        for client, batch in zip(self.clients, batches):
            if client is self.clients[0]:
                last = [client.receive() for _ in range(count + 2)][-1]
                replies = last if isinstance(last, list) else [last] * count
            else:
                replies = [client.receive() for _ in batch]
            self.refusals += [(key, reply) for key, reply in zip(batch, replies) if reply != b"OK"]
            self.hot += [key for key in batch if self.random.random() < 0.1]
            self.writes += count
            self.bytes += sum(length for _, length in batch)

    def read(self):
        hot = self.hot = self.random.sample(self.hot, min(len(self.hot), HOT_KEYS))
        while sum(length for _, length in hot) > HOT_BYTES:
            del hot[len(hot) * 9 // 10:]
        if hot:
            self.clients[1].call("TOUCH", *(number for number, _ in hot))
            assert self.clients[2].call("GET", hot[0][0]) in (None, value_of(*hot[0]))

    def phase(self, size, end):
        goal = self.bytes + self.random.uniform(0.2, 2) * min(MAXMEMORY, size * 100000)
        for batch in itertools.count():
            if self.bytes >= goal or time.monotonic() >= end:
                return
            before = self.cpu_seconds()
            self.write(size)
            if batch % 8 == 0:
                self.read()
            time.sleep((self.cpu_seconds() - before) * (1 / CORE_SHARE - 1))


@pytest.mark.long
@pytest.mark.shapes("three")
@pytest.mark.timeout(SECONDS + 300)
def test_a_cache_with_changing_value_sizes_refuses_no_write():
    options = ("--maxclients", "100", "--maxmemory-policy", "allkeys-lru")
    with Node(*options, memory=210 + 30 * shape().data_lcores) as node, \
            contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection((NODE_IP, PORT), 60)) for _ in range(3)]
        cache = Cache(node, clients)
        for maxmemory in (0, MAXMEMORY):
            clients[0].call("CONFIG", "SET", "maxmemory", maxmemory)
            end = time.monotonic() + SECONDS / 2
            while time.monotonic() < end:
                size = cache.random.choice(SIZES)
                cache.phase(size, end)
                info = fields(clients[0].call("INFO"))
                print(f"{time.strftime('%T')} maxmemory {maxmemory // MB} MB, values up to {size}: "
                      f"{int(info['used_memory']) // MB} MB used; in all {cache.writes} writes, "
                      f"{cache.bytes // MB} MB, {info['evicted_keys']} evicted, "
                      f"{len(cache.refusals)} refused", flush=True)
        assert not cache.refusals, cache.refusals[:10]
        assert int(info["evicted_keys"]) > 0
