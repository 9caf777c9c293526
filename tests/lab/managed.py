"""Runs pollis-cluster on nodes that have a password and a configuration file each.

    with Managed(6) as lab:
        lab.run("create", *lab.endpoints(1, 2, 3, 4, 5, 6), "--replicas", 1)
"""
from __future__ import annotations

import binascii
import os
import pathlib
import random
import subprocess
from collections.abc import Callable
from typing import Any, Self

from lab.background import Background
from lab.backup import outcome
from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.network import SLOTS, Who
from lab.process import die_with_parent
from lab.resp import Connection, Down, Refusal
from lab.settings import ROOT

TOOL = f"{ROOT}/app/tools/pollis_cluster/pollis-cluster"
PASSWORD = "the-first-password"
WAIT_S = 60
REDIRECTIONS_MAX = 16


def start_tool(*words: object, password: str = "", new: str = "", **environment: str) -> subprocess.Popen[str]:
    """The tool reads new from its standard input."""
    reader, writer = os.pipe()
    os.write(writer, f"{new}\n".encode())
    os.close(writer)
    with open(reader) as source:
        return subprocess.Popen([TOOL, *map(str, words)], env={**os.environ, "REDISCLI_AUTH": password, **environment}, text=True, stdin=source,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, preexec_fn=die_with_parent)


def run_tool(*words: object, status: int = 0, **arguments: str) -> str:
    """Returns the output, which has no password."""
    text = outcome(start_tool(*words, **arguments), status)
    check(not any(secret and secret in text for secret in arguments.values()), f"a password is in the output:\n{text}")
    print(*words, "\n", text)
    return text


def slot_of(key: str) -> int:
    return binascii.crc_hqx(key.encode(), 0) % SLOTS


class Managed(Cluster):
    """Connections of this process log in with password. lines returns further lines for a node's file."""

    def __init__(self, count: int, stock: int = 0, *options: str, lines: Callable[[Who], str] = lambda who: "", **arguments: Any) -> None:
        super().__init__(count, stock, ["--cluster-node-timeout", "5000", *options], admission=(), **arguments)
        self.lines = lines

    def __enter__(self) -> Self:
        Connection.password = PASSWORD
        return super().__enter__()

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        Connection.password = None
        super().__exit__(trouble)

    def file(self, who: Who) -> pathlib.Path:
        return pathlib.Path(self.path(who, "conf"))

    def command(self, who: Who) -> list[str]:
        if not self.file(who).exists():
            self.file(who).write_text(f"requirepass {PASSWORD}\nmasterauth {PASSWORD}\n{self.lines(who)}\n")
        argv = super().command(who)
        return [argv[0], str(self.file(who)), *argv[1:]] if isinstance(who, str) else [*argv, "--config", str(self.file(who))]

    def endpoints(self, *nodes: Who) -> list[str]:
        return [self.endpoint(who) for who in nodes]

    def run(self, *words: object, status: int = 0, **arguments: str) -> str:
        return run_tool(*words, status=status, **{"password": Connection.password or "", **arguments})

    def refuses(self, *words: object, **arguments: str) -> str:
        """Returns the output of a command that fails, and leaves all nodes as they were."""
        before = self.state()
        text = self.run(*words, status=1, **arguments)
        check(text.endswith("Nothing was changed.\n") and self.state() == before, f"something has changed:\n{text}")
        return text

    def state(self) -> dict[Who, object]:
        return {who: (self.layout(who), self.ask(who, "ACL", "LIST"), sorted(self.config(who).items()), self.file(who).read_text())
                for who in self.everybody() if self.alive(who) and who not in self.frozen}

    def config(self, who: Who) -> dict[str, str]:
        words = [word.decode() for word in self.ask(who, "CONFIG", "GET", "*")]
        return dict(zip(words[::2], words[1::2]))

    def layout(self, who: Who) -> dict[str, tuple[str, tuple[str, ...]]]:
        """The primary and the slots of each node that this one lists."""
        return {row[0]: (row[3], tuple(row[8:])) for row in map(str.split, self.ask(who, "CLUSTER", "NODES").decode().splitlines())}

    def id_of(self, who: Who) -> str:
        return str(self.ask(who, "CLUSTER", "MYID").decode())

    def shards(self, *members: Who) -> dict[Who, tuple[int, set[Who]]]:
        """Returns each primary's number of slots and its replicas. All must list exactly these members in the same way, and no open slot."""
        nodes = {self.id_of(who): who for who in members}
        layout = self.layout(members[0])
        check(layout.keys() == nodes.keys(), f"the members are {layout}, not {nodes}")
        for who in members:
            check(self.layout(who) == layout and "[" not in str(layout), f"{who} lists {self.layout(who)}, not {layout}")
        return {nodes[key]: (sum(int(text.split("-")[-1]) - int(text.split("-")[0]) + 1 for text in slots),
                             {nodes[other] for other in layout if layout[other][0] == key})
                for key, (primary, slots) in layout.items() if primary == "-"}

    def settled(self, *members: Who) -> dict[Who, tuple[int, set[Who]]]:
        """The same after a fault."""
        return wait_until(lambda: self.shards(*members), "the members agree", WAIT_S, tolerate=(AssertionError, Down))


class ClusterClient:
    """Knows the owner of each slot only from MOVED, as the simplest clients do."""

    def __init__(self, seeds: list[tuple[str, int]], *login: str) -> None:
        self.seeds, self.login = seeds, login
        self.owners: dict[int, tuple[str, int]] = {}
        self.connections: dict[tuple[str, int], Connection] = {}

    def call(self, command: str, key: str, *words: object) -> Any:
        slot = slot_of(key)
        for _ in range(REDIRECTIONS_MAX):
            address = self.owners.get(slot) or random.choice(self.seeds)
            try:
                if address not in self.connections:
                    self.connections[address] = LoggedIn(address, self.login)
                return self.connections[address].call(command, key, *words)
            except (Down, Refusal) as error:
                self.owners = {other: owner for other, owner in self.owners.items() if owner != address}
                if isinstance(error, Down) and address in self.connections:
                    self.connections.pop(address).close()
                if not isinstance(error, Refusal) or error.kind != "MOVED":
                    raise
                host, _, port = str(error).split()[2].rpartition(":")
                self.owners[slot] = host, int(port)
        raise Refusal("MOVED without an end")

    def close(self) -> None:
        while self.connections:
            self.connections.popitem()[1].close()


class LoggedIn(Connection):
    password = None

    def __init__(self, address: tuple[str, int], login: tuple[str, ...]) -> None:
        super().__init__(address, WAIT_S / 4)
        self.call("AUTH", *login)


class Writer(Background):
    """Increments keys all over the slots, and often logs in anew. It fails at a lost or repeated write, and at an error unless expects_errors."""

    KEYS = 60

    def __init__(self, prefix: str, seeds: list[tuple[str, int]], *login: str) -> None:
        super().__init__(prefix, pause_s=0.005)
        self.client = ClusterClient(seeds, *login)
        self.bounds = {f"{prefix}:{number}": [0, 0] for number in range(self.KEYS)}  # the least and the greatest possible value
        self.expects_errors = self.may_lose = False
        self.turns = self.errors = 0

    def turn(self) -> None:
        key = list(self.bounds)[(self.turns + self.errors) % self.KEYS]
        bounds, was_expected = self.bounds[key], self.expects_errors
        bounds[1] += 1
        if self.turns % (2 * self.KEYS) == 0:
            self.client.close()
        try:
            value = self.client.call("INCR", key)
        except (Down, Refusal):
            if not was_expected and not self.expects_errors:
                raise
            self.errors += 1
            return
        check((self.may_lose or bounds[0] < value) and value <= bounds[1], f"{key} is {value}, after {bounds}")
        bounds[:] = value, value
        self.turns += 1

    def await_round(self) -> None:
        """Waits until each key has been written twice without an error."""
        mark = [self.turns, self.errors]

        def is_round_over() -> bool:
            check(not self.error, f"{self.name} met {self.error!r}")
            if self.errors != mark[1]:
                mark[:] = self.turns, self.errors
            return self.turns > mark[0] + 2 * self.KEYS

        wait_until(is_round_over, f"{self.name} writes all its keys", WAIT_S)

    def hang_up(self) -> None:
        self.client.close()
