"""Deployments for Sentinel clients: a replica set with its sentinel ports, and Valkey with three
sentinels. Both have the same methods, name and password.

    with SentinelSet() as lab:                          # or StockSentinels()
        primary = lab.ready()
        lab.ask_sentinel(lab.members[1], "SENTINEL", "MASTERS")
        Sentinel(lab.sentinels()).master_for(NAME, password=PASSWORD)
"""
from __future__ import annotations

import os
import pathlib
import signal
from collections.abc import Sequence
from typing import Any, Self

from lab import process
from lab.cluster import Cluster
from lab.expect import wait_until
from lab.faults import Wires
from lab.network import Who
from lab.replica_set import MEMBERS, NAME, PASSWORD, ReplicaSet
from lab.resp import Connection, Down, Refusal
from lab.sync_shard import WAIT_S

OFFSET = 20000  # from a client port to its sentinel port
STOCK = "valkey-9.1"
DOWN_AFTER_MS = 1000


class Anonymous(Connection):
    """A connection that does not log in."""

    password = None


def row_of(reply: Sequence[bytes]) -> dict[str, str]:
    return {field.decode(): value.decode() for field, value in zip(reply[::2], reply[1::2])}


def typed(connection: Connection) -> tuple[str, Any]:
    """A reply in RESP2 or RESP3, as its type byte and its contents."""
    line = connection.line().decode()
    kind, rest = line[0], line[1:]
    if kind in "*>%" and rest != "-1":
        return kind, [typed(connection) for _ in range(int(rest) * (2 if kind == "%" else 1))]
    if kind in "$=" and rest != "-1":
        while len(connection.buffer) < int(rest) + 2:
            connection.more()
        rest, connection.buffer = connection.buffer[:int(rest)].decode(), connection.buffer[int(rest) + 2:]
    return kind, rest


class WithSentinels(Cluster):
    """Each member's host has a sentinel."""

    members: Sequence[Who]

    def sentinel(self, who: Who) -> tuple[str, int]:
        ip, port = self.address(who)
        return ip, port + OFFSET

    def sentinels(self) -> list[tuple[str, int]]:
        return [self.sentinel(who) for who in self.members]

    def connect_sentinel(self, who: Who, seconds: float = 60) -> Connection:
        return Anonymous(self.sentinel(who), seconds, self.tls)

    def ask_sentinel(self, who: Who, *arguments: object) -> Any:
        """One command on a new connection, without a login. Raises Refusal or Down."""
        with self.connect_sentinel(who) as connection:
            return connection.call(*arguments)

    def rows(self, who: Who, subcommand: str) -> list[dict[str, str]]:
        """The reply to SENTINEL REPLICAS or SENTINELS."""
        return [row_of(row) for row in self.ask_sentinel(who, "SENTINEL", subcommand, NAME)]

    def named(self, who: Who) -> Who | None:
        """The primary that this member's sentinel names."""
        ip, _ = self.ask_sentinel(who, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        return next((member for member in self.members if self.address(member)[0] == ip.decode()), None)

    def await_named(self, *among: Who) -> Who:
        """Waits until the sentinels of these members agree that one of them is the primary."""
        def agreed() -> Who | None:
            first, *others = {self.named(who) for who in among}
            return first if first in among and not others else None

        found = wait_until(agreed, f"the sentinels of {among} name one of them", WAIT_S, tolerate=(Down, Refusal))
        assert found
        return found

    def ready(self) -> Who:
        """Waits until every sentinel shows two replicas and two other sentinels that are up. Returns
        the primary. The flag master_down is a sentinel's last answer about a primary, and in Valkey
        it outlasts the failover."""
        def seen() -> list[list[tuple[str, str]]]:
            return [[(row["flags"].replace(",master_down", ""), row.get("master-link-status", "ok"))
                     for subcommand in ("REPLICAS", "SENTINELS") for row in self.rows(who, subcommand)]
                    for who in self.members]

        wait_until(lambda: seen() == 3 * [2 * [("slave", "ok")] + 2 * [("sentinel", "ok")]],
                   lambda: f"the sentinels see that all are up: {seen()}", WAIT_S, every=0.1, tolerate=(Down, Refusal))
        return self.await_named(*self.members)

    def freeze_host(self, who: Who) -> None:
        """Its programs stop, and its kernel answers nothing. It needs the network Wires."""
        self.strike("cut", who)
        self.strike("stop", who)

    def thaw_host(self, who: Who) -> None:
        self.recover("cut", who)
        self.recover("stop", who)


class SentinelSet(ReplicaSet, WithSentinels):
    """It takes the arguments of ReplicaSet, and is founded at node 1 when the block begins."""

    members = MEMBERS

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            self.found()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self


class StockSentinels(WithSentinels):
    """The servers r1 to r3, each on a host with a sentinel. r1 begins as the primary.

    options: directives for the servers. Connections of this process log in by themselves.
    """

    members = ("r1", "r2", "r3")

    def __init__(self, *options: str, version: str = STOCK, down_after_ms: int = DOWN_AFTER_MS) -> None:
        super().__init__(0, 3, network=Wires, version=version)
        self.options = ["--requirepass", PASSWORD, "--masterauth", PASSWORD, *options]
        self.down_after_ms = down_after_ms
        self.watchers: dict[Who, process.Process] = {}

    def __enter__(self) -> Self:
        Connection.password = PASSWORD
        super().__enter__()
        try:
            # A sentinel reads INFO when it connects, and then only every 10 s.
            wait_until(lambda: self.text("r1", "INFO", "replication").count("state=online") == 2 and
                       all("master_link_status:up" in self.text(who, "INFO", "replication") for who in self.members[1:]),
                       "both replicas are in sync", WAIT_S)
            for who in self.members:
                self.start_sentinel(who)
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        Connection.password = None
        for watcher in self.watchers.values():
            process.end(watcher, signal.SIGKILL)
        super().__exit__(trouble)

    def files_and_mode(self, who: Who) -> list[str]:
        """A server that restarts takes itself for what it was at first, until a sentinel corrects it."""
        os.makedirs(home := self.path(who, "dir"), exist_ok=True)
        return ["--dir", home, *(["--replicaof", *map(str, self.address("r1"))] if who != "r1" else [])]

    def start_sentinel(self, who: Who) -> None:
        (ip, port), (primary_ip, primary_port) = self.sentinel(who), self.address("r1")
        config = pathlib.Path(self.path(who, "sentinel.conf"))
        config.write_text(f"bind {ip}\nport {port}\ndir {self.folder}\n"
                          f"sentinel monitor {NAME} {primary_ip} {primary_port} 2\n"
                          f"sentinel auth-pass {NAME} {PASSWORD}\n"
                          f"sentinel down-after-milliseconds {NAME} {self.down_after_ms}\n"
                          f"sentinel failover-timeout {NAME} 5000\n", encoding="ascii")
        argv = ["ip", "netns", "exec", self.network.namespace(who).name, self.versions[str(who)].server, str(config), "--sentinel"]
        self.watchers[who] = process.start_server(argv, self.path(who, "sentinel.log"), self.environment)

    def freeze_host(self, who: Who) -> None:
        super().freeze_host(who)
        process.freeze(self.watchers[who])

    def thaw_host(self, who: Who) -> None:
        super().thaw_host(who)
        self.watchers[who].send_signal(signal.SIGCONT)
