"""Atomic slot migration: beginning and watching one, and a client that writes meanwhile."""
from __future__ import annotations

import logging
import random
from collections.abc import Sequence
from typing import Any

from redis.cluster import RedisCluster
from redis.crc import key_slot

from lab.background import Background
from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.network import Who
from lab.resp import Connection, Refusal

VALKEY, REDIS = "valkey-9.1", "redis-8.8"  # the versions, and the names of their protocols
OPTIONS = ("--cluster-node-timeout", "60000", "--cluster-allow-replica-migration", "no",
           "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0")
ENDS = ("success", "completed", "failed", "cancelled", "canceled")
LATER_MS = 4102444800000  # an expiry time that no test reaches
WAIT_S = 40


def node_id(lab: Cluster, who: Who) -> str:
    return lab.cli(who, "CLUSTER", "MYID")


def jobs(node: Connection, protocol: str = VALKEY) -> list[dict[str, Any]]:
    """The node's jobs of one protocol, newest first."""
    words = ["GETSLOTMIGRATIONS"] if protocol == VALKEY else ["MIGRATION", "STATUS", "ALL"]
    return [{name.decode(): value.decode() if isinstance(value, bytes) else value
             for name, value in zip(job[::2], job[1::2])} for job in node.call("CLUSTER", *words)]


def await_state(lab: Cluster, who: Who, *states: str, protocol: str = VALKEY) -> dict[str, Any]:
    """Returns the node's newest job once it is in one of the states, or has ended."""
    with Connection(lab.address(who), WAIT_S) as node:
        wait_until(lambda: any(job["state"] in states + ENDS for job in jobs(node, protocol)[:1]),
                   lambda: f"{who} reaches {states}: {jobs(node, protocol)}", WAIT_S, every=0.01)
        job = jobs(node, protocol)[0]
    check(job["state"] in states, f"{who} was to reach {states}: {job}")
    return job


def begin(lab: Cluster, source: Who, target: Who, slots: Sequence[int],
          protocol: str = VALKEY) -> None:
    if protocol == VALKEY:
        lab.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *slots,
                "NODE", node_id(lab, target))
    else:
        lab.ask(target, "CLUSTER", "MIGRATION", "IMPORT", *slots)


def move(lab: Cluster, source: Who, target: Who, slots: Sequence[int],
         protocol: str = VALKEY) -> None:
    """Moves the ranges, and waits until both ends report success."""
    begin(lab, source, target, slots, protocol)
    for who in (source, target) if protocol == VALKEY else (target, source):
        await_state(lab, who, "success", "completed", protocol=protocol)


def tag_in(first: int, last: int, number: int = 0) -> str:
    """Returns a hash tag, with its braces, whose slot is in the range. Each number has its own."""
    return next(tag for tag in (f"{{{number}.{i}}}" for i in range(1000000))
                if first <= key_slot(tag.encode()) <= last)


def value_of(node: Connection, key: bytes) -> tuple[Any, ...]:
    """The type, expiry and value of a key, in a form that is equal on all kinds of servers."""
    kind = node.call("TYPE", key)
    value: Any
    if kind == b"hash":
        names = sorted(node.call("HKEYS", key))
        value = (names, node.call("HMGET", key, *names),
                 node.call("HPEXPIRETIME", key, "FIELDS", len(names), *names))
    elif kind == b"stream":
        groups = [group[:8] for group in node.call("XINFO", "GROUPS", key)]
        value = (node.call("XRANGE", key, "-", "+"), groups,
                 [node.call("XPENDING", key, group[1])[:3] for group in groups
                  if group[5] > 0])
    elif kind == b"set":
        value = sorted(node.call("SMEMBERS", key))
    else:
        words: dict[bytes, list[str | bytes | int]] = {
            b"string": ["GET", key], b"list": ["LRANGE", key, 0, -1],
            b"zset": ["ZRANGE", key, 0, -1, "WITHSCORES"]}
        value = node.call(*words[kind])
    return kind, node.call("PEXPIRETIME", key), value


def contents(address: tuple[str, int], db: int = 0) -> dict[bytes, tuple[Any, ...]]:
    """All keys of a server. A key of a slot that it does not serve raises Refusal."""
    with Connection(address, WAIT_S) as node:
        node.send(["READONLY"], ["SELECT", db])
        node.receive()  # an error outside cluster mode
        check(not isinstance(node.receive(), Refusal), "SELECT")
        return {key: value_of(node, key) for key in node.call("KEYS", "*")}


class Writer(Background):
    """A cluster client that writes all types of keys. A standalone server gets the same commands,
    so it has the expected replies and contents."""

    stop_s = 2 * WAIT_S

    def __init__(self, address: tuple[str, int], model: tuple[str, int], name: str) -> None:
        super().__init__(name)
        logging.getLogger("redis.cluster").disabled = True  # it logs each -MOVED as an error
        self.cluster = RedisCluster(host=address[0], port=address[1], socket_timeout=WAIT_S)
        self.cluster.cluster_response_callbacks.clear()
        self.model = Connection(model, WAIT_S)
        self.random, self.calls = random.Random(name), 0

    def draw(self) -> list[object]:
        n, tag = self.calls + 1, f"{{{self.random.randrange(40)}}}{self.name}"
        member = self.random.randrange(100)
        commands: list[list[object]] = [
            ["INCR", f"{tag}n"], ["APPEND", f"{tag}a", n], ["RPUSH", f"{tag}l", n, "x"],
            ["LREM", f"{tag}l", 1, "x"], ["SADD", f"{tag}s", member], ["DEL", f"{tag}d"],
            ["SETRANGE", f"{tag}d", member, "x" * (70000 if member == 0 else 3)],
            ["ZADD", f"{tag}z", member / 4, member], ["HINCRBY", f"{tag}h", member % 5, 1],
            ["HPEXPIREAT", f"{tag}h", LATER_MS + n, "FIELDS", 1, member % 5],
            ["PEXPIREAT", f"{tag}a", LATER_MS + n], ["XADD", f"{tag}x", f"{n}-1", "f", n],
            ["SUNIONSTORE", f"{tag}u", f"{tag}s"]]
        return self.random.choice(commands)

    def turn(self) -> None:
        words = self.draw()
        reply, expected = self.cluster.execute_command(*words), self.model.call(*words)
        check(reply == expected, lambda: f"{words[:3]}: {reply}, and not {expected}")
        self.calls += 1

    def write_more(self, calls: int = 100) -> None:
        """Returns when the thread has made so many more calls."""
        goal = self.calls + calls
        wait_until(lambda: self.calls >= goal or self.error, "the client writes", WAIT_S)
        check(self.error is None, f"the client, after {self.calls} calls: {self.error!r}")

    def stop(self) -> None:
        self.write_more()
        super().stop()
