"""A shard with sync-replication, and clients that remember each write that it has acknowledged.

    with sync_shard(*ALWAYS) as shard, shard.load():
        primary, replica, other = shard.settle()
        shard.kill(primary, replica)
        shard.lab.start(primary, replica)
        shard.recovers()

A busy machine may cause a failover at any time, so settle() finds out who has which role.
"""
from __future__ import annotations

import contextlib
import functools
import itertools
import re
from collections.abc import Iterator, Sequence
from typing import Any

from lab.background import Background, running
from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.network import SLOTS, Who
from lab.resp import Connection, Down, Refusal, fields

MODE = ("--sync-replication", "yes")
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")
EVERYSEC = ("--appendonly", "yes", "--appendfsync", "everysec")
OPTIONS = ("--cluster-allow-replica-migration", "no", "--repl-diskless-sync-delay", "0")
WAIT_S = 60
BATCH = 8
TELLING = re.compile(r"role|master_(host|link_status|repl_offset)|sync_(whole|set_|epoch|prom|ref|wait)")


def state(lab: Cluster, who: Who) -> dict[str, str]:
    return fields(lab.ask(who, "INFO", "replication"))


class Ledger(Background):
    """Adds new numbers to a set, at whichever member takes them."""

    def __init__(self, shard: SyncShard, key: str) -> None:
        super().__init__(key, pause_s=0.01)
        self.shard = shard
        self.numbers, self.attempts = itertools.count(), itertools.count()
        self.connection: Connection | None = None
        self.acknowledged: list[int] = []

    def turn(self) -> None:
        batch = list(itertools.islice(self.numbers, BATCH))
        try:
            if self.connection is None:
                members = self.shard.members
                who = members[next(self.attempts) % len(members)]
                self.connection = Connection(self.shard.lab.address(who), 3)
            self.connection.send(*(("SADD", self.name, number) for number in batch))
            for number in batch:
                if isinstance(reply := self.connection.receive(), Refusal):
                    raise reply
                self.acknowledged.append(number)
        except (Down, Refusal):
            self.hang_up()

    def hang_up(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = None


class SyncShard:
    def __init__(self, lab: Cluster, members: Sequence[int]) -> None:
        self.lab, self.members = lab, tuple(members)
        self.ledgers = [Ledger(self, f"ledger{n}") for n in range(2)]

    def states(self, nodes: Sequence[int] = ()) -> dict[int, dict[str, str]]:
        """INFO replication of those that run."""
        return {who: state(self.lab, who) for who in nodes or self.members if self.lab.alive(who)}

    def describe(self) -> str:
        lines = ((who, self.lab.text(who, "INFO", "replication").split()) for who in self.members)
        return "".join(f"\n{who}: {' '.join(filter(TELLING.match, words))}" for who, words in lines)

    def roles(self, nodes: Sequence[int]) -> list[int]:
        """The primary and then its replicas, if they are exactly these nodes and all are in step."""
        states = self.states(nodes)
        for primary, its in states.items():
            replicas = [who for who in states if states[who].get("master_link_status") == "up"
                        and states[who]["master_host"] == self.lab.address(primary)[0]]
            if len(replicas) == len(nodes) - 1 and ("sync_set" not in its or (
                    (its["sync_refusal"], its["sync_set_changing"]) == ("none", "0")
                    and its["sync_set_size"] == its["sync_set_linked"] == str(len(replicas))
                    and all((each.get("sync_whole"), each.get("sync_set")) == ("1", its["sync_set"])
                            for each in states.values()))):
                return [primary, *replicas]
        return []

    def settle(self, *nodes: int) -> list[int]:
        """Waits for roles(), by default of all members, and until each voter knows the roles."""
        def known() -> list[int]:
            roles = self.roles(nodes or self.members)
            voters = [who for who in self.lab.everybody() if isinstance(who, str)]
            return roles if all(self.lab.flags(voter, who) == {"slave"}
                                for voter in voters for who in roles[1:]) else []

        return wait_until(known, lambda: f"the shard settles: {self.describe()}", WAIT_S,
                          tolerate=(Down,))

    def kill(self, *nodes: Who) -> None:
        """They end at the same moment."""
        for who in nodes:
            self.lab.strike("kill", who)
        for who in nodes:
            self.lab.kill(who)

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        with running(*self.ledgers):
            self.takes_writes()
            yield

    def acknowledged(self) -> list[int]:
        return [len(ledger.acknowledged) for ledger in self.ledgers]

    def takes_writes(self) -> None:
        """Waits for a write that is sent from now on. A batch may be on its way."""
        before = self.acknowledged()
        wait_until(lambda: all(now > then + BATCH for now, then in zip(self.acknowledged(), before)),
                   lambda: f"writes are acknowledged: {self.describe()}", WAIT_S)

    def read(self, key: str) -> list[set[int]]:
        for who in filter(self.lab.alive, self.members):
            with contextlib.suppress(Down, Refusal):
                return [set(map(int, self.lab.ask(who, "SMEMBERS", key, seconds=3)))]
        return []

    def recovers(self) -> None:
        """Checks that writes go on, and that none that was acknowledged is missing."""
        self.takes_writes()
        for ledger in self.ledgers:
            promised = set(ledger.acknowledged[:])
            found, = wait_until(functools.partial(self.read, ledger.name), "a member answers reads",
                                WAIT_S)
            check(promised <= found, f"{len(promised - found)} of {len(promised)} writes are lost")


@contextlib.contextmanager
def sync_shard(*options: str, nodes: int = 3, voters: int = 2, timeout_ms: int = 1000,
               mode: Sequence[str] = MODE, **arguments: Any) -> Iterator[SyncShard]:
    """Nodes 1 to 3 have all slots but one for each stock voter. Further nodes have no role yet.

    options and mode are for the Pollis nodes, and arguments for Cluster.
    """
    further = arguments.pop("own_options", lambda who: ())
    with Cluster(nodes, voters, [*OPTIONS, "--cluster-node-timeout", str(timeout_ms)], **arguments,
                 own_options=lambda who: [*mode, *options, *further(who)] if isinstance(who, int)
                 else []) as lab:
        ranges: dict[Who, tuple[int, int]] = {f"r{n + 1}": (n, n) for n in range(voters)}
        lab.assign_slots({**ranges, 1: (voters, SLOTS - 1)})
        lab.meet()
        wait_until(lambda: all(lab.info(who)["cluster_slots_ok"] == str(SLOTS) for who in lab.everybody()),
                   "all nodes know the slots", WAIT_S)
        lab.replicate(1, 2, 3)
        shard = SyncShard(lab, (1, 2, 3))
        shard.settle()
        wait_until(lambda: all(lab.info(who)["cluster_state"] == "ok" for who in lab.everybody()),
                   "every node is ok", WAIT_S)
        yield shard
