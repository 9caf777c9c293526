"""Clients keep a cache by the rules of CLIENT TRACKING while others write, flush, and come and go.
When the writers have stopped, every cached value must be the current one."""
import concurrent.futures
import random
import threading

import pytest

from lab import NODE_IP, PORT, Connection, Node, check

pytestmark = pytest.mark.shapes("three")

KEYS = [f"key:{i}".encode() for i in range(40)]
ROUNDS, WRITES = 8, 60
MODES = [(), (), (), ("BCAST",), ("BCAST", "PREFIX", "key:")]


class Reader(Connection):
    """It speaks as much RESP3 as its commands need."""

    def __init__(self, mode):
        super().__init__((NODE_IP, PORT))
        self.cache = {}
        self.send(("HELLO", 3), ("CLIENT", "TRACKING", "ON", *mode))
        while self.line() != b"+OK":
            pass

    def value(self):
        line = self.line()
        if line[:1] in b"*>":
            items = [self.value() for _ in range(int(line[1:]))]
            return tuple(items) if line[:1] == b">" else items
        check(line[:1] != b"-", line.decode())
        return self.line() if line[:1] == b"$" else None if line == b"_" else line

    def reply(self):
        while isinstance(value := self.value(), tuple):
            for key in KEYS if value[1] is None else value[1]:
                self.cache.pop(key, None)
        return value

    def read(self, keys, form):
        """The forms run in a group of commands, as a script, and inside a barrier."""
        commands = [[("MGET", *keys)],
                    [("EVAL", "return redis.call('mget', unpack(ARGV))", 0, *keys)],
                    [("MULTI",), ("MGET", *keys), ("CLIENT", "UNPAUSE"), ("EXEC",)]][form]
        self.send(*commands)
        values = [self.reply() for _ in commands][-1]
        self.cache.update(zip(keys, values[0] if len(commands) > 1 else values))


def keep_reading(reader, seed, stop):
    chance = random.Random(seed)
    while not stop.is_set():
        reader.read(chance.sample(KEYS, 3), chance.randrange(3))


def write(seed):
    chance = random.Random(seed)
    with Reader(chance.choice(MODES)) as writer:
        for _ in range(WRITES):
            key, other = chance.sample(KEYS, 2)
            writer.send(chance.choices(
                [("INCR", key), ("DEL", key), ("COPY", key, other, "REPLACE"), ("FLUSHDB",)],
                weights=[150, 20, 30, 1])[0])
            writer.reply()


@pytest.mark.parametrize("max_keys", [0, 25])
def test_caches_hold_no_stale_value(max_keys):
    with Node("--tracking-table-max-keys", str(max_keys)), Connection((NODE_IP, PORT)) as plain, \
            concurrent.futures.ThreadPoolExecutor(len(MODES) + 3) as pool:
        readers = [Reader(mode) for mode in MODES]
        compared = 0
        for seed in range(0, 10 * ROUNDS, 10):
            stop = threading.Event()
            reading = [pool.submit(keep_reading, reader, seed + i, stop)
                       for i, reader in enumerate(readers)]
            try:
                list(pool.map(write, range(seed, seed + 3)))
            finally:
                stop.set()
            current = dict(zip(KEYS, plain.call("MGET", *KEYS)))
            for reader, future in zip(readers, reading):
                future.result()
                reader.send(("PING",))
                reader.reply()
                stale = reader.cache.items() - current.items()
                check(not stale, f"cached {stale}, but the node has {current}")
                compared += len(reader.cache)
        check(compared > 0, "nothing was cached")


KEYS_SCAN = ("KEYS", "none*")
SPIN = ("EVAL", "local n = 0 for i = 1, 300000 do n = n + i end return 1", 0)


@pytest.mark.shapes("two", "three")
def test_a_broadcast_precedes_replies_to_commands_sent_after_the_write():
    """The commands behind the write make its turn long. Redis and Valkey keep this order too."""
    with Node(), Reader(()) as writer:
        writer.send(("EVAL", "for i = 1, 50000 do redis.call('set', i, 1) end", 0))
        writer.reply()
        for _ in range(8):
            with Reader(("BCAST", "PREFIX", "key:")) as reader:
                for behind in 3 * [[], [KEYS_SCAN], [SPIN], [("MULTI",), SPIN, ("EXEC",)]]:
                    reader.cache[KEYS[0]] = b"old"
                    writer.send(("SET", KEYS[0], "new"), *behind)
                    writer.reply()
                    reader.send(("PING",))
                    reader.reply()
                    check(not reader.cache, f"PONG came before the invalidation, with {behind}")
                    for _ in behind:
                        writer.reply()


@pytest.mark.parametrize("before, after", [
    ([("BLPOP", KEYS[0], 0)], []),
    ([("MULTI",), ("DBSIZE",), SPIN], [("EXEC",)])], ids=["blocked", "barrier"])
def test_a_broadcast_precedes_replies_that_another_lcore_sends(before, after):
    """Another client gets the element, or its script stops the writer's lcore and polls for it."""
    with Node("--appendonly", "yes"), Reader(()) as writer:
        writer.send(("MSET", "a", "ab" * 700, "b", "ba" * 700))
        writer.reply()
        for _ in range(30):
            with Reader(()) as other, Reader(("BCAST", "PREFIX", "key:")) as reader:
                reader.cache[KEYS[0]] = b"old"
                other.send(*before)
                writer.send(("RPUSH", KEYS[0], 1), ("LCS", "a", "b", "LEN"))
                other.send(*after)
                first, second = (writer, other) if after else (other, writer)
                first.reply()
                reader.send(("PING",))
                reader.reply()
                check(not reader.cache, "PONG came before the invalidation")
                second.reply()
                writer.reply()
