"""A replica set: three nodes with the directive replica-set and one password.

    with replica_set("--appendonly", "yes") as lab:     # founded at node 1
        primary, replica, other = lab.settle()
        lab.ask(primary, "MSET", "a", 1, "b", 2)

    with ReplicaSet() as lab:                           # three new nodes
        lab.found(at=2)

A busy machine may cause a failover at any time, so settle() finds out who has which role.
"""
from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator, Sequence
from typing import Any, Self

from lab.cluster import Cluster
from lab.expect import wait_until
from lab.network import Who
from lab.resp import Connection, Down, fields
from lab.sync_shard import WAIT_S, SyncShard

NAME = "shop"
PASSWORD = "one-password"
MEMBERS = (1, 2, 3)


def url_of(address: tuple[str, int]) -> str:
    """With the password, for an IPv4 address."""
    return "redis://:{}@{}:{}".format(PASSWORD, *address)


class ReplicaSet(Cluster):
    """Each node has a folder of its own. Connections of this process log in by themselves.

    options: directives for all nodes. count: nodes beyond the third start with the same line.
    lines: the name and the members for nodes with another line. Tests may change it before a start.
    """

    def __init__(self, *options: str, count: int = 3, password: str | None = PASSWORD,
                 lines: dict[Who, tuple[str, Sequence[Who]]] | None = None, **arguments: Any) -> None:
        if password:
            arguments["admission"] = ()
        super().__init__(count, **arguments)
        self.options = [*(("--requirepass", password) if password else ()), *options]
        self.password, self.lines = password, lines or {}

    def __enter__(self) -> Self:
        Connection.password = self.password
        return super().__enter__()

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        Connection.password = None
        super().__exit__(trouble)

    def line(self, who: Who) -> list[str]:
        """The arguments of the node's directive."""
        name, members = self.lines.get(who, (NAME, MEMBERS))
        addresses = map(self.address, members)
        return [name, *(f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}" for ip, port in addresses)]

    def home(self, who: Who) -> str:
        return self.path(who, "dir")

    def files_and_mode(self, who: Who) -> list[str]:
        os.makedirs(self.home(who), exist_ok=True)
        member = ["--replica-set", *self.line(who)] if isinstance(who, int) else []
        return ["--dir", self.home(who), *member]

    def kill_together(self, *nodes: Who) -> None:
        SyncShard(self, MEMBERS).kill(*nodes)

    def lose_folder(self, *nodes: Who) -> None:
        """Kills the nodes at the same moment, and removes their files."""
        self.kill_together(*nodes)
        for who in nodes:
            shutil.rmtree(self.home(who))

    def state(self, who: Who) -> dict[str, str]:
        """INFO replication, or nothing if the node does not answer."""
        return fields(self.text(who, "INFO", "replication"))

    def found(self, at: int = 1, members: Sequence[int] = MEMBERS) -> list[int]:
        wait_until(lambda: self.state(at).get("sync_waits_for") == "init", "all nodes have started", WAIT_S)
        self.ask(at, "CLUSTER", "INIT")
        return self.settle(*members)

    def settle(self, *nodes: int) -> list[int]:
        """Waits until the nodes, by default all three, are in step and serve their clients.
        Returns the primary, and then its replicas."""
        shard = SyncShard(self, nodes or MEMBERS)

        def roles() -> list[int]:
            found = shard.roles(shard.members)
            states = {self.state(who).get("replica_set_state") for who in found}
            return found if states <= {"primary", "replica"} else []

        return wait_until(roles, lambda: f"the set settles: {shard.describe()}", WAIT_S, tolerate=(Down,))

    def primary(self, *among: int) -> int:
        """Waits until one of the nodes serves as the primary."""
        return wait_until(lambda: next((who for who in among or MEMBERS if self.alive(who) and
                                        self.state(who).get("replica_set_state") == "primary"), 0),
                          "the set has a primary", WAIT_S)


@contextlib.contextmanager
def replica_set(*options: str, **arguments: Any) -> Iterator[ReplicaSet]:
    with ReplicaSet(*options, **arguments) as lab:
        lab.found()
        yield lab
