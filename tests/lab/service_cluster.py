"""A cluster whose shards have service addresses, and clients that keep a map of it.

    with ServiceCluster(sync=True) as lab:              # formed, and the map names the addresses
        holder, replica, other = lab.roles()
        with lab.fault("freeze", holder):
            lab.await_holder(replica, other)

The first shard is the one under test. It has the keys with TAG.
"""
from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import Any, Self

from redis.crc import key_slot

from lab.background import Background
from lab.cluster import Cluster
from lab.detector import VOTER_START_S
from lab.expect import check, wait_until
from lab.faults import Wires
from lab.measure.failover_probe import ready_shard
from lab.network import NET, SLOTS, Who
from lab.resp import Connection, Down, Refusal, fields
from lab.service_address import WAITS, Waiting
from lab.settings import PORT
from lab.sync_shard import MODE, WAIT_S

Address = tuple[str, int]
Layout = Sequence[Sequence[Who]]  # the nodes of each shard, its first primary first

PAIR: Layout = ((1, 2), (3,), (4,))
TRIPLE: Layout = ((1, 2, 3), (4,), (5,))
TAG = "{b}"
TAG_SLOT = key_slot(TAG.encode())


def service_of(shard: int) -> Address:
    return f"{NET}.{100 + shard}", PORT


def moved_to(refusal: Refusal | str) -> Address:
    host, _, port = str(refusal).split()[2].rpartition(":")
    return host, int(port)


class ServiceCluster(Cluster):
    """It takes the arguments of Cluster, and has the default node timeout.

    sync: the first shard has sync-replication.
    named: the shards whose members have the directive, by default all.
    empty: so many of the last shards get no slots.
    timeout_ms: cluster-shard-timeout. The block then begins when the voters can confirm a silence.
    """

    def __init__(self, *options: str, sync: bool = False, layout: Layout = (), named: Sequence[int] | None = None,
                 empty: int = 0, timeout_ms: int = 0, **arguments: Any) -> None:
        self.layout = layout or (TRIPLE if sync else PAIR)
        self.members = self.layout[0]
        self.sync, self.empty, self.timeout_ms = sync, empty, timeout_ms
        self.named = range(len(self.layout)) if named is None else named
        nodes = [who for members in self.layout for who in members]
        ours = sum(isinstance(who, int) for who in nodes)
        arguments.setdefault("network", Wires)
        timeout = ["--cluster-shard-timeout", str(timeout_ms)] if timeout_ms else []
        super().__init__(ours, len(nodes) - ours, ["--cluster-node-timeout", "15000", *options], **arguments)
        self.our_options = ["--repl-diskless-sync-delay", "0", *timeout]

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            owners = self.layout[:len(self.layout) - self.empty]
            self.form({members[0]: (i * SLOTS // len(owners), (i + 1) * SLOTS // len(owners) - 1) for i, members in enumerate(owners)},
                      {who: members[0] for members in self.layout for who in members[1:]})
            for shard in self.named:
                self.await_holder(*self.layout[shard])
            self.roles()
            self.await_voters()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def start(self, *nodes: Who, **arguments: Any) -> None:
        super().start(*nodes, **arguments)
        self.started = time.monotonic()

    def await_voters(self) -> None:
        """A node takes no part in a suspicion soon after its start."""
        time.sleep(max(0, self.started + VOTER_START_S - time.monotonic()) if self.timeout_ms else 0)

    def files_and_mode(self, who: Who) -> list[str]:
        shard = next(i for i, members in enumerate(self.layout) if who in members)
        if isinstance(who, str):
            return super().files_and_mode(who)
        return [*super().files_and_mode(who), *self.our_options, *(MODE if self.sync and shard == 0 else ()),
                *(["--service-address", service_of(shard)[0]] if shard in self.named else [])]

    # ---- the members' view ----

    def state(self, who: Who) -> dict[str, str]:
        return fields(self.ask(who, "INFO", "replication"))

    def holds(self, who: Who) -> bool:
        return self.state(who).get("service_address_state") == "holding"

    def describe(self, nodes: Sequence[Who] = ()) -> str:
        return "".join(f"\n{who}: " + " ".join(word for word in self.text(who, "INFO", "replication").split()
                                               if word.startswith(("role", "service_address", "sync_refusal")))
                       for who in nodes or self.members if who not in self.frozen)

    def await_holder(self, *among: Who) -> Who:
        """Waits until exactly one of these nodes holds an address."""
        def holder() -> Who:
            holders = [who for who in among if self.holds(who)]
            return holders[0] if len(holders) == 1 else 0

        return wait_until(holder, lambda: f"one of {among} holds the address: {self.describe(among)}", WAIT_S)

    def roles(self) -> list[Who]:
        """Waits until the first shard can lose its primary. Returns that, and then its replicas."""
        def settled() -> list[Who]:
            states = {who: self.state(who) for who in self.members}
            primary, *others = sorted(self.members, key=lambda who: states[who]["role"] != "master")
            shard = ready_shard(self.address(primary))
            is_known = 0 not in self.named or (
                self.holds(primary) and all(states[who].get("service_address_state") == "standby" for who in others))
            is_ready = not others or (shard is not None and len(shard.replicas) == len(others))
            return [primary, *others] if is_ready and is_known else []

        return wait_until(settled, lambda: f"the shard settles: {self.describe()}", WAIT_S, every=0.1, tolerate=(Down, Refusal))

    def ready(self) -> Who:
        return self.roles()[0]

    def map(self, who: Who) -> list[Address]:
        """The primaries in its CLUSTER SLOTS, by their slots."""
        return [(owner[0].decode(), owner[1]) for _, _, owner, *_ in sorted(self.ask(who, "CLUSTER", "SLOTS"))]

    def await_map(self, *primaries: Address, at: Sequence[Who] = ()) -> None:
        """By default, all Pollis nodes are asked."""
        for who in at or range(1, self.count + 1):
            wait_until(lambda: self.map(who) == list(primaries), lambda: f"{who} names {primaries}, not {self.map(who)}", WAIT_S)

    def serving(self, address: Address = service_of(0)) -> Who:
        """Waits until a write at the address succeeds. Returns the node that has taken it."""
        def writes() -> Who:
            with Connection(address, 4, self.tls) as connection:
                connection.call("INCR", TAG + "served")
                name = connection.call("CONFIG", "GET", "dbfilename")[1].decode()
            return next(who for who in self.everybody() if name == f"{who}.rdb")

        return wait_until(writes, f"{address} serves", WAIT_S, tolerate=(Down, Refusal))

    @contextlib.contextmanager
    def waiting(self) -> Iterator[Waiting]:
        """An idle, a blocked and a subscribed connection to the first shard's address, which its members know."""
        with contextlib.closing(Waiting()) as waiting:
            for kind in WAITS:
                waiting.add(kind, Connection(service_of(0), WAIT_S, self.tls))
            wait_until(lambda: all(int(self.state(who)["service_address_connections"]) >= len(WAITS) for who in self.members),
                       lambda: f"the members know of the connections: {self.describe()}", WAIT_S)
            yield waiting

    # ---- faults ----

    def begin_fault(self, how: str, holder: Who) -> None:
        """how is one of service_address.FAULTS."""
        if how == "handover":
            self.ask(next(who for who in self.members if who != holder), "CLUSTER", "FAILOVER")
            return
        for each in ("cut", "stop") if how == "freeze" else (how,):
            self.strike(each, holder)

    def repair(self, how: str, who: Who) -> None:
        for each in {"handover": (), "freeze": ("cut", "stop")}.get(how, (how,)):
            self.recover(each, who)

    @contextlib.contextmanager
    def fault(self, how: str, holder: Who) -> Iterator[None]:
        self.begin_fault(how, holder)
        yield
        self.repair(how, holder)


class MapWriter(Background):
    """Increments a key with so many requests at a time. It follows MOVED and ASK, and then returns to
    the address in the map, as a library does. Any other error, and a missing reply, fail it."""

    def __init__(self, address: Address, key: str, depth: int = 1, pause_s: float = 0.002) -> None:
        super().__init__(key, pause_s)
        self.address, self.key, self.depth = address, key, depth
        self.link: Connection | None = None
        self.value = self.turns = 0
        self.redirections: list[str] = []

    def take(self, reply: Any) -> None:
        while isinstance(reply, Refusal):
            check(reply.kind in ("MOVED", "ASK"), f"{self.key} got {reply}")
            self.redirections.append(str(reply))
            with Connection(moved_to(reply), WAIT_S) as other:
                other.send(("ASKING",) if reply.kind == "ASK" else ("PING",), ("INCR", self.key), ("CLUSTER", "SLOTS"))
                _, reply, ranges = other.receive(), other.receive(), other.receive()
            slot = key_slot(self.key.encode())
            self.address = next(((owner[0].decode(), owner[1]) for first, last, owner, *_ in ranges if first <= slot <= last), self.address)
        self.value += 1
        check(reply == self.value, f"{self.key} is {reply} instead of {self.value}")

    def turn(self) -> None:
        self.link = self.link or Connection(self.address, WAIT_S)
        self.link.send(*self.depth * [("INCR", self.key)])
        replies = [self.link.receive() for _ in range(self.depth)]
        if any(isinstance(reply, Refusal) for reply in replies):
            self.hang_up()
        for reply in replies:
            self.take(reply)
        self.turns += 1

    def hang_up(self) -> None:
        if self.link:
            self.link.close()
        self.link = None
