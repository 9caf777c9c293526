"""What a client sees of one failover. It needs only Python's standard library.

    shard = wait_until(lambda: ready_shard(primary), "a replica can take over")
    outcome = probe(shard, lambda: os.kill(pid, signal.SIGKILL))

One client increments a counter at the primary as fast as it can. From the fault on, another repeats
that write at each replica, on a connection that is already open. A third reads in another shard,
if there is one.
"""
from __future__ import annotations

import contextlib
import functools
import os
import random
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from lab.background import Background, running
from lab.counter import PinnedCounter
from lab.expect import check, wait_until
from lab.resp import Connection, Down, Refusal, fields

Address = tuple[str, int]

STEPS = ("detect", "wait", "vote", "consent", "save", "switch")
RETRY_S = 0.0002
READ_S = 0.001
LOAD_S = (0.15, 0.25)  # before the fault; the spread keeps it out of step with heartbeats
AFTER_S = 0.05  # the winner declares FAIL after its first write, so the reader goes on
GIVE_UP_S = 40
WHILE_TAKING_OVER = re.compile("LOADING This node (has not joined|is waiting for the other)")


def ask(address: Address, *words: object) -> Any:
    with Connection(address, 20) as link:
        return link.call(*words)


class Seen(NamedTuple):
    """A line of CLUSTER NODES."""

    address: Address
    flags: frozenset[str]
    primary: str
    slots: tuple[str, ...]
    connected: bool


def view_of(address: Address) -> dict[str, Seen]:
    with Connection(address, 20) as link:
        with contextlib.suppress(Refusal):  # a replica set needs it, and older servers lack it
            link.call("CLIENT", "CAPA", "cluster")
        rows = [line.split() for line in link.call("CLUSTER", "NODES").decode().splitlines()]
    ends = [row[1].split("@")[0].rpartition(":") for row in rows]
    return {row[0]: Seen((ip, int(port)), frozenset(row[2].split(",")) - {"myself"}, row[3],
                         tuple(row[8:]), row[7] == "connected")
            for row, (ip, _, port) in zip(rows, ends)}


class Shard(NamedTuple):
    primary: Address
    replicas: list[Address]
    voters: list[Address]  # the other primaries


def ready_shard(primary: Address) -> Shard | None:
    """Returns the shard if its replicas are in sync, and all nodes that live know that."""
    own_id = ask(primary, "CLUSTER", "MYID").decode()
    view = {name: seen for name, seen in view_of(primary).items() if seen.connected}
    members = {name: seen for name, seen in view.items() if own_id in (name, seen.primary)}
    replicas = [seen.address for name, seen in members.items() if name != own_id]
    if not replicas or any(seen.flags - {"master", "slave"} for seen in members.values()):
        return None
    for seen in view.values():
        theirs = view_of(seen.address)
        if any(name not in theirs or theirs[name][1:] != member[1:] for name, member in members.items()):
            return None
        if fields(ask(seen.address, "CLUSTER", "INFO"))["cluster_state"] != "ok":
            return None
    for address in replicas:
        info = fields(ask(address, "INFO", "replication"))
        if info.get("master_link_status") != "up" or info.get("sync_whole") == "0":
            return None
        if info.get("replica_set_state", "replica") != "replica":
            return None
        if len(ask(address, "CLUSTER", "LINKS")) < 2 * (len(view) - 1):
            return None
    info = fields(ask(primary, "INFO", "replication"))
    whole_set = str(min(len(replicas), 2))
    if info.get("sync_set_linked", whole_set) != whole_set or info.get("sync_set_changing") == "1":
        return None
    return Shard(primary, replicas,
                 [seen.address for name, seen in view.items() if seen.slots and name != own_id])


def key_at(address: Address) -> str:
    """A key that belongs to this primary."""
    with Connection(address, 20) as link:
        for key in (f"failover-probe:{n}" for n in range(10000)):
            with contextlib.suppress(Refusal):
                link.call("GET", key)
                return key
    raise AssertionError(f"{address[0]} serves no slot")


def last_failover(address: Address) -> dict[str, str]:
    """The fields failover_last_* without that prefix. A stock server has none."""
    return {name.removeprefix("failover_last_"): value
            for name, value in fields(ask(address, "INFO", "cluster")).items()
            if name.startswith("failover_last_")}


class Writer(PinnedCounter):
    """Increments the key until its connection ends."""

    def stop(self) -> None:
        with contextlib.suppress(OSError):  # after a cut it would wait for its reply
            socket.socket.shutdown(self.connection.socket, socket.SHUT_RDWR)
        super().stop()


class Punctual(Background):
    """Has real-time priority where that is allowed, so that a polling lcore does not delay it."""

    def run(self) -> None:
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        super().run()


class Retrier(Punctual):
    """Increments the key at a replica from the fault on, until one of the replicas accepts that."""

    def __init__(self, connect: Callable[[], Connection], key: str, struck: threading.Event,
                 accepted: threading.Event) -> None:
        super().__init__("at a replica", RETRY_S)
        self.connect, self.link = connect, connect()
        self.key, self.struck, self.accepted = key, struck, accepted
        self.value, self.acknowledged_s, self.refused_s, self.paused_s = 0, 0.0, 0.0, 0.0

    def turn(self) -> None:
        if not self.struck.wait(1):
            return
        sent_s = time.monotonic()
        try:
            self.value = self.link.call("INCR", self.key)
            self.acknowledged_s = time.monotonic()
            self.paused_s = sent_s - (self.refused_s or sent_s)
            self.accepted.set()
        except Refusal as refusal:
            self.refused_s = time.monotonic()
            # The winner of a replica set closes a client whose write meets its change of role.
            if WHILE_TAKING_OVER.search(str(refusal)):
                self.link = self.connect()
        except Down:  # in a replica set, the loser closes its clients when it follows the winner
            self.stopping = True
        if self.accepted.is_set():
            self.stopping = True


class Reader(Punctual):
    """Counts the answers CLUSTERDOWN."""

    def __init__(self, link: Connection, key: str) -> None:
        super().__init__("in another shard", READ_S)
        self.link, self.key, self.refused = link, key, 0

    def turn(self) -> None:
        try:
            self.link.call("GET", self.key)
        except Refusal as refusal:
            check(refusal.kind == "CLUSTERDOWN", f"GET: {refusal}")
            self.refused += 1


class Outcome(NamedTuple):
    winner: Address
    writes: int  # that the old primary acknowledged
    lost: int  # of those
    since_strike_ms: float  # from the call of strike() to the winner's first acknowledgement
    gap_ms: float  # from the sending of the old primary's last acknowledged write to the same
    probe_ms: float  # the pause before the write that was accepted
    cluster_down: int  # such answers of another shard
    timeline: dict[str, str]  # see last_failover()


def probe(shard: Shard, strike: Callable[[], object],
          connect: Callable[[Address], Connection] = lambda to: Connection(to, GIVE_UP_S)) -> Outcome:
    key, other_keys = key_at(shard.primary), {voter: key_at(voter) for voter in shard.voters[:1]}
    before = {address: last_failover(address) for address in shard.replicas}
    struck, accepted = threading.Event(), threading.Event()
    with contextlib.ExitStack() as stack:
        def link(address: Address) -> Connection:
            return stack.enter_context(connect(address))

        writer = Writer(link(shard.primary), key, ends_at=(Down,))
        readers = [Reader(link(voter), other_key) for voter, other_key in other_keys.items()]
        retriers = [Retrier(functools.partial(link, replica), key, struck, accepted)
                    for replica in shard.replicas]
        with running(writer, *readers, *retriers):
            wait_until(lambda: writer.writes > 0 or not writer.is_alive(), "the first write")
            time.sleep(random.uniform(*LOAD_S))
            check(writer.is_alive(), "the primary accepts writes until the fault")
            struck.set()
            struck_s = time.monotonic()
            strike()
            check(accepted.wait(GIVE_UP_S), f"no replica has taken over within {GIVE_UP_S} s")
            time.sleep(AFTER_S)
    winner, first = next(pair for pair in zip(shard.replicas, retriers) if pair[1].value > 0)
    if before[winner]:
        wait_until(lambda: last_failover(winner) != before[winner], "the winner's timeline")
    ask(winner, "DEL", key)
    return Outcome(winner, writer.writes, max(0, writer.value + 1 - first.value),
                   (first.acknowledged_s - struck_s) * 1000,
                   (first.acknowledged_s - writer.sent_at) * 1000,
                   first.paused_s * 1000, sum(reader.refused for reader in readers), last_failover(winner))


def over_tls(context: ssl.SSLContext, port: int) -> Callable[[Address], Connection]:
    """A value for probe()'s connect."""
    return lambda to: Connection((to[0], port), GIVE_UP_S, context)
