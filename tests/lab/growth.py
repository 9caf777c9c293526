"""A replica set that becomes a cluster by the manual's steps, and clients that remember their writes.

    with GrowingSet(count=6) as lab, lab.load():        # 1 to 3 are the set; the others are in cluster mode
        for _ in range(3):
            lab.convert(lab.next_member())
        lab.add_shard(4, 5, 6)
        lab.check_writes()
"""
from __future__ import annotations

import collections
import contextlib
import itertools
import os
import signal
from collections.abc import Iterator, Sequence
from typing import Any

from lab.background import Background, running
from lab.expect import check, wait_until
from lab.manual import code_blocks
from lab.migration import tag_in
from lab.network import SLOTS, Who
from lab.replica_set import MEMBERS, PASSWORD
from lab.resp import Connection, Down, Refusal
from lab.sentinels import SentinelSet
from lab.sync_shard import WAIT_S, SyncShard

DATABASES = (0, 3, 15)
HALVES = ((0, SLOTS // 2 - 1), (SLOTS // 2, SLOTS - 1))
REDIRECTS_MAX = 5


def cluster_directives() -> dict[str, str]:
    """Those that the manual puts in place of replica-set, and the shard timeout that its set has already."""
    lines = code_blocks("start/one-shard.md")["Growing into a cluster"][0].replace("a-long-random-password", PASSWORD)
    return {"cluster-shard-timeout": "1000"} | {name: value for name, value in map(str.split, lines.splitlines())}


class Ledger(Background):
    """Creates keys of one slot in one database. It follows MOVED, and tries the next address after any other error."""

    def __init__(self, addresses: Sequence[tuple[str, int]], database: int, tag: str) -> None:
        super().__init__(f"{tag} in database {database}", pause_s=0.02)
        self.database, self.tag = database, tag
        self.addresses = itertools.cycle(addresses)
        self.numbers = itertools.count()
        self.node: Connection | None = None
        self.acknowledged: list[str] = []
        self.errors: collections.Counter[str] = collections.Counter()

    def connect(self, address: tuple[str, int]) -> Connection:
        node = Connection(address, 5)
        try:
            node.call("SELECT", self.database)
        except (Down, Refusal):
            node.close()
            raise
        return node

    def call(self, node: Connection, *words: object) -> tuple[Connection, Any]:
        """Returns the connection that has answered. It closes the others."""
        for _ in range(REDIRECTS_MAX):
            try:
                return node, node.call(*words)
            except (Down, Refusal) as error:
                node.close()
                if not str(error).startswith("MOVED"):
                    raise
                host, _, port = str(error).split()[2].rpartition(":")
            node = self.connect((host, int(port)))
        node.close()
        raise Refusal("TRYAGAIN too many redirections")

    def turn(self) -> None:
        key = f"{self.tag}{next(self.numbers)}"
        try:
            node, self.node = self.node or self.connect(next(self.addresses)), None
            self.node, _ = self.call(node, "SET", key, self.database)
            self.acknowledged.append(key)
        except (Down, Refusal) as error:
            self.errors[error.kind if isinstance(error, Refusal) else "down"] += 1

    def hang_up(self) -> None:
        if self.node:
            self.node.close()

    def check(self, address: tuple[str, int]) -> None:
        """address: of a primary."""
        keys = self.acknowledged[:]
        node, values = self.call(self.connect(address), "MGET", *keys)
        node.close()
        lost = [key for key, value in zip(keys, values) if value != b"%d" % self.database]
        check(not lost, f"{self.name}: {len(lost)} of {len(keys)} writes are lost, such as {lost[:3]}")


class GrowingSet(SentinelSet):
    """It takes the arguments of ReplicaSet.

    directives: for each node in cluster mode, what it has in place of replica-set. Tests may change it before a start.
    """

    def __init__(self, *options: str, count: int = 3, **arguments: Any) -> None:
        super().__init__("--shutdown-on-sigterm", "failover", "--repl-diskless-sync-delay", "0", *options, count=count, **arguments)
        self.directives: dict[Who, dict[str, str]] = {who: cluster_directives() for who in range(len(MEMBERS) + 1, count + 1)}
        self.ledgers: list[Ledger] = []

    def files_and_mode(self, who: Who) -> list[str]:
        if who not in self.directives:
            return super().files_and_mode(who)
        os.makedirs(self.home(who), exist_ok=True)
        return ["--dir", self.home(who), *(word for name, value in self.directives[who].items() for word in (f"--{name}", value))]

    def in_step(self, *members: int) -> list[int]:
        """Waits until a shard, by default the first, can lose any member. Returns the primary, and then its replicas."""
        shard = SyncShard(self, members or MEMBERS)

        def roles() -> list[int]:
            found = shard.roles(shard.members)
            return found if all(self.state(who).get("sync_ready") == "1" for who in found) else []

        return wait_until(roles, lambda: f"the shard is ready: {shard.describe()}", WAIT_S, tolerate=(Down,))

    # ---- the steps ----

    def next_member(self) -> int:
        """The primary comes last."""
        return next(who for who in reversed(self.in_step()) if who not in self.directives)

    def convert(self, who: int) -> None:
        self.directives[who] = cluster_directives()
        self.restart(who)

    def restart(self, who: int) -> None:
        self.kill(who, signal.SIGTERM)
        self.start(who)
        self.in_step()

    def add_shard(self, primary: int, *replicas: int) -> None:
        """It gets no slots."""
        self.meet(*self.directives)
        self.replicate(primary, *replicas)
        self.in_step(primary, *replicas)
        wait_until(lambda: self.info(primary).get("cluster_state") == "ok", "the new primary can serve", WAIT_S)

    # ---- the clients ----

    @contextlib.contextmanager
    def load(self, addresses: Sequence[tuple[str, int]] = ()) -> Iterator[None]:
        """Writes to each of DATABASES, in both HALVES of the slots. The clients start from addresses, or from the members."""
        addresses = addresses or [self.address(who) for who in MEMBERS]
        self.ledgers = [Ledger(addresses, database, tag_in(*half)) for database in DATABASES for half in HALVES]
        with running(*self.ledgers):
            self.takes_writes()
            yield

    def takes_writes(self) -> None:
        before = [len(ledger.acknowledged) for ledger in self.ledgers]
        wait_until(lambda: all(len(ledger.acknowledged) > then + 1 for ledger, then in zip(self.ledgers, before)),
                   lambda: f"writes are acknowledged: {[dict(ledger.errors) for ledger in self.ledgers]}", WAIT_S)

    def check_writes(self) -> None:
        """Checks that writes go on, and that none that was acknowledged is missing."""
        def all_are_there() -> bool:
            primary = self.in_step()[0]
            for ledger in self.ledgers:
                ledger.check(self.address(primary))
            return True

        self.takes_writes()
        wait_until(all_are_there, "the keys can be read", WAIT_S, tolerate=(Down, Refusal))
