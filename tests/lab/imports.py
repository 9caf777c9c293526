"""Shards between which slots move atomically, and a source that a test plays.

    with Site([POLLIS, POLLIS], [VALKEY], [DEBIAN]) as site:   # primary first; slots evenly
        site.shards[0]                                         # [1, 2]
        site.begin(source, target, first, last)
"""
from __future__ import annotations

import functools
import itertools
from collections.abc import Callable, Sequence
from typing import Any, Self

from redis.crc import key_slot

from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.network import Who
from lab.resp import Connection, Down, Refusal, fields

POLLIS, VALKEY, REDIS = "pollis", "valkey-9.1", "redis-8.8"
SLOTS = 16384
WAIT_S = 40
ENDED = ("success", "failed", "cancelled", "completed", "canceled")


@functools.cache
def tag_of(slot: int) -> str:
    """A hash tag of that slot."""
    return next(f"{{{n}}}" for n in itertools.count() if key_slot(b"%d" % n) == slot)


def as_dict(flat: Sequence[Any]) -> dict[str, Any]:
    values = [word.decode() if isinstance(word, bytes) else word for word in flat]
    return dict(zip(values[::2], values[1::2], strict=True))


class Site:
    """A cluster of these shards, each a list of kinds. The first of a shard is its primary."""

    def __init__(self, *shards: Sequence[str], options: Sequence[str] = (),
                 own_options: Callable[[str], Sequence[str]] = lambda kind: ()) -> None:
        ours, stock = itertools.count(1), itertools.count(1)
        self.shards: list[list[Who]] = [
            [next(ours) if kind == POLLIS else f"r{next(stock)}" for kind in shard]
            for shard in shards]
        self.kinds = dict(zip(itertools.chain(*self.shards), itertools.chain(*shards), strict=True))
        self.lab = Cluster(
            next(ours) - 1, next(stock) - 1,
            ["--cluster-allow-replica-migration", "no", "--repl-diskless-sync-delay", "0",
             "--enable-debug-command", "yes", *options],
            version={who: kind for who, kind in self.kinds.items() if isinstance(who, str)},
            own_options=lambda who: own_options(self.kinds[who]))

    def __enter__(self) -> Self:
        self.lab.__enter__()
        try:
            self.form()
        except BaseException as error:
            self.lab.__exit__(type(error))
            raise
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        self.lab.__exit__(trouble)

    def form(self) -> None:
        ask, nodes, count = self.lab.ask, list(self.kinds), len(self.shards)
        self.ids = {who: ask(who, "CLUSTER", "MYID").decode() for who in nodes}
        for i, shard in enumerate(self.shards):
            ask(shard[0], "CLUSTER", "ADDSLOTSRANGE", i * SLOTS // count,
                (i + 1) * SLOTS // count - 1)
        for epoch, who in enumerate(nodes, 1):
            ask(who, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
        self.lab.meet(*nodes)
        for shard in self.shards:
            self.lab.replicate(*shard)
        self.settle()

    @staticmethod
    def wait(condition: Callable[[], Any], what: str | Callable[[], str]) -> Any:
        return wait_until(condition, what, WAIT_S, tolerate=(Down, Refusal))

    # ---- questions ----

    def view(self, who: Who) -> dict[str, tuple[frozenset[str], str, tuple[str, ...]]]:
        """The flags, primary and slots of each node, by ID."""
        rows = [line.split() for line in self.lab.ask(who, "CLUSTER", "NODES").decode().splitlines()]
        return {row[0]: (frozenset(row[2].split(",")) - {"myself"}, row[3], tuple(row[8:]))
                for row in rows}

    def state(self, who: Who) -> dict[str, str]:
        return fields(self.lab.ask(who, "INFO", "replication"))

    def primary(self, shard: int) -> Who | None:
        return next((who for who in self.shards[shard]
                     if self.lab.alive(who) and self.state(who)["role"] == "master"), None)

    def owner(self, seen_by: Who, slot: int) -> Who | None:
        for first, last, node, *_ in self.lab.ask(seen_by, "CLUSTER", "SLOTS"):
            if first <= slot <= last:
                return next(who for who, name in self.ids.items() if name == node[2].decode())
        return None

    def count(self, who: Who, *slots: int) -> int:
        """The keys of these slots in database 0. Only Redis leaves hidden ones out."""
        return sum(self.lab.ask(who, "CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots)

    def jobs(self, who: Who, protocol: str = VALKEY) -> list[dict[str, Any]]:
        """The newest comes first."""
        words = ["GETSLOTMIGRATIONS"] if protocol == VALKEY else ["MIGRATION", "STATUS", "ALL"]
        return [as_dict(job) for job in self.lab.ask(who, "CLUSTER", *words)]

    def reaches(self, who: Who, state: str, protocol: str = VALKEY) -> dict[str, Any]:
        """Waits until the node's newest job has this state, and returns it."""
        job: dict[str, Any] = self.wait(
            lambda: next((job for job in self.jobs(who, protocol)[:1] if job["state"] == state),
                         None), lambda: f"{who} shows {state}: {self.jobs(who, protocol)[:1]}")
        return job

    def is_replicated(self, shard: int) -> bool:
        states = [self.state(who) for who in self.shards[shard] if self.lab.alive(who)]
        primary = [state for state in states if state["role"] == "master"]
        return (len(primary) == 1 and primary[0].get("sync_refusal", "none") == "none"
                and primary[0].get("sync_set_changing", "0") == "0"
                and int(primary[0].get("sync_set_linked", len(states) - 1)) == len(states) - 1
                and all(state.get("master_link_status", "up") == "up" for state in states)
                and len({state["master_repl_offset"] for state in states}) == 1)

    def agrees(self) -> bool:
        views = [self.view(who) for who in self.kinds]
        return (all(view == views[0] for view in views)
                and not any(flags & {"fail", "fail?"} for flags, _, _ in views[0].values())
                and all(fields(self.lab.ask(who, "CLUSTER", "INFO"))["cluster_state"] == "ok"
                        for who in self.kinds))

    # ---- steps ----

    def settle(self) -> None:
        """Waits until all nodes agree, and all replicas have their primaries' data."""
        self.wait(lambda: self.agrees() and all(map(self.is_replicated, range(len(self.shards)))),
                  lambda: f"the cluster settles: {[self.view(who) for who in self.kinds]}")

    def begin(self, protocol: str, source: Who, target: Who, first: int, last: int) -> None:
        if protocol == VALKEY:
            self.lab.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last,
                         "NODE", self.ids[target])
        else:
            self.lab.ask(target, "CLUSTER", "MIGRATION", "IMPORT", first, last)


class PlayedSource(Connection):
    """Speaks Valkey's protocol to a target, in the name of the node that has the slots."""

    names = itertools.count(1)

    def __init__(self, site: Site, source: Who, target: Who, *ranges: int) -> None:
        super().__init__(site.lab.address(target), WAIT_S)
        self.name = f"{next(self.names):040x}"
        self.call("CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", site.ids[source],
                  "NAME", self.name, "SLOTSRANGE", *ranges)
        self.say("ACK")

    def say(self, *words: str) -> None:
        self.send(("CLUSTER", "SYNCSLOTS", *words))

    def expect(self, word: str) -> None:
        while (heard := self.receive()) == [b"CLUSTER", b"SYNCSLOTS", b"ACK"]:
            pass
        check(heard == [b"CLUSTER", b"SYNCSLOTS", word.encode()], f"{heard} instead of {word}")

    def pause(self) -> None:
        self.say("SNAPSHOT-EOF")
        self.expect("REQUEST-PAUSE")
        self.say("PAUSED")

    def grant(self) -> None:
        self.expect("REQUEST-FAILOVER")
        self.say("FAILOVER-GRANTED")
