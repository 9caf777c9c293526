"""Which commands count as an access to a key, and as a hit or a miss. Eviction depends on the first.

Random calls go to Valkey 9.1, Redis 8.8 and the node. With lfu-log-factor 0, each access raises a
key's OBJECT FREQ by one. Where the stock servers agree, the node must agree with them.
"""
import contextlib
import random
import re

from calls import RUNNING, Generator
from known import INTENDED, KNOWN, matcher
from lab import NODE_IP, PORT, Node, RedisServer, drawn_from, stock
from wire import Wire, parse, request

CALLS = 4000
COUNT_MAX = 200  # OBJECT FREQ stops at 255


def open_servers(stack, folder):
    wires = []
    for version in stock.CURRENT:
        (folder / version).mkdir()
        client = stack.enter_context(RedisServer(str(folder / version), version=version))
        wires.append(Wire(("127.0.0.1", int(client.config_get("port")["port"]))))
    stack.enter_context(Node())
    wires.append(Wire((NODE_IP, PORT)))
    for wire in wires:
        wire.call(*b"CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0 lfu-decay-time 0".split())
    return wires


def keyed_commands(wires):
    """Return the commands with keys that all servers have, except those that run scripts."""
    names = set.intersection(*({name for _, name in parse(wire.call(b"COMMAND", b"LIST"))[1]}
                               for wire in wires))
    keyed = {name.split(b"|")[0].decode() for name in names
             if b"begin_search" in wires[0].call(b"COMMAND", b"INFO", name)}
    return keyed - RUNNING - {"migrate", "watch", "ssubscribe", "sunsubscribe"}


def observe(wire, keys):
    """Read the replies of probe(): the call's, and what it changed of each counter."""
    wire.reply()
    before = [parse(wire.reply())[1] for _ in keys]
    _, reply, stats = (wire.reply() for _ in range(3))
    after = [parse(wire.reply())[1] for _ in keys]
    seen = {name: int(n) for name, n in re.findall(rb"keyspace_(hits|misses):(\d+)", stats)}
    for key, old, new in zip(keys, before, after):
        if new is not None and old is not None and old < COUNT_MAX:
            seen[key] = "used" if new > old else "kept" if new == old else "reset"
    return reply, seen


def probe(args, keys):
    """TOUCH lifts each counter above that of a new key."""
    counts = [[b"OBJECT", b"FREQ", key] for key in keys]
    return b"".join(map(request, [[b"TOUCH", *keys, *keys], *counts, [b"CONFIG", b"RESETSTAT"], args,
                                  [b"INFO", b"stats"], *counts]))


def test_accesses_hits_and_misses_are_those_of_stock(tmp_path):
    wrong, judged = {}, 0
    with contextlib.ExitStack() as stack:
        wires = open_servers(stack, tmp_path)
        commands = keyed_commands(wires)
        generator = Generator(random.Random(drawn_from()), commands, commands, matcher(KNOWN + INTENDED))
        for _ in range(CALLS):
            args = generator.plain().args
            kind, keys = parse(wires[0].call(b"COMMAND", b"GETKEYS", *args))
            if kind != "*":
                continue
            keys = [key for _, key in keys]
            for wire in wires:
                wire.send(probe(args, keys))
            (reply, valkey), (_, redis), (_, ours) = (observe(wire, keys) for wire in wires)
            if reply.startswith(b"-"):
                continue
            judged += 1
            for name, value in valkey.items():
                if redis.get(name) == value and ours.get(name, value) != value:
                    wrong.setdefault(args[0].lower(), (args, name, f"stock {value}, ours {ours[name]}"))
    assert judged > CALLS // 3
    assert not wrong, list(wrong.values())


def test_deletions_that_only_redis_has_count_as_they_do_there(tmp_path):
    with contextlib.ExitStack() as stack:
        _, redis, ours = open_servers(stack, tmp_path)
        for call in (b"DELEX k IFEQ 1", b"DELEX k", b"SET k 2", b"DELEX k IFEQ 1", b"DELEX k",
                     b"XACKDEL k g IDS 1 1-1", b"XDELEX k IDS 1 1-1", b"XADD k 2-2 f v",
                     b"XACKDEL k g IDS 1 1-1", b"XDELEX k IDS 1 1-1"):
            for wire in (redis, ours):
                wire.send(probe(call.split(), [b"k"]))
            assert observe(ours, [b"k"]) == observe(redis, [b"k"]), call
