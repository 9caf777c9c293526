"""A cluster with a password, whose nodes can change their passwords, addresses and programs.

    with Guarded(3, stock=1, outsiders=["r1"]) as lab:      # r1 has no password
        lab.found(1, 2, 3)
        lab.restart(2, place=50)                            # at 10.78.0.50
        lab.await_whole()
"""
from __future__ import annotations

import functools
import re
import signal
from collections.abc import Iterable, Sequence
from typing import Any, Self

from lab import process
from lab.cluster import FORM_S, Cluster
from lab.expect import check, wait_until
from lab.faults import Wires
from lab.imports import VALKEY, tag_of
from lab.network import NET, SLOTS, Namespace, Who
from lab.resp import Connection, Down, Refusal, fields
from lab.settings import PORT

PASSWORD = "first-password"
BUS_PORT = PORT + 10000
CURE = re.compile(r"run (CLUSTER MEET [\d. ]+) here")


class Places(Wires):
    """Each node has its usual address until it is moved."""

    def __init__(self, space: Namespace, count: int) -> None:
        super().__init__(space, count)
        self.places: dict[Who, int] = {}

    def address(self, who: Who) -> tuple[str, int]:
        return (f"{NET}.{self.places[who]}", PORT) if who in self.places else super().address(who)

    def place(self, who: Who) -> int:
        return int(self.address(who)[0].rpartition(".")[2])

    def namespace(self, who: Who) -> Namespace:
        """A host gets its address when its server starts. Its ARP requests tell the other nodes."""
        space = super().namespace(who)
        if who in self.hosts:
            self.vacate(who)
            space.ip("addr", "add", f"{self.address(who)[0]}/24", "dev", "wire")
            space.ip("neighbour", "flush", "all")
            for ip in f"{NET}.1", *(self.address(node)[0] for node in range(1, self.count + 1)):
                space.ip("neighbour", "replace", ip, "dev", "wire", "use")
        return space

    def vacate(self, who: Who) -> None:
        if who in self.hosts:
            self.hosts[who].ip("addr", "flush", "dev", "wire")


class Guarded(Cluster):
    """outsiders have no password, and spares are not started. The rest is as for Cluster."""

    def __init__(self, count: int, stock: int = 0, options: Sequence[str] = (), *,
                 outsiders: Iterable[Who] = (), spares: Iterable[Who] = (), **more: Any) -> None:
        more = {"network": Places, "version": VALKEY, "admission": (), **more}
        super().__init__(count, stock, ["--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no", *options], **more)
        self.passwords: dict[Who, str | None] = dict.fromkeys(self.everybody(), PASSWORD)
        self.passwords.update(dict.fromkeys(outsiders))
        self.directives: dict[Who, Sequence[str]] = {}  # in place of those for its password
        self.files_of: dict[Who, Who] = {}
        self.spares = set(spares)
        self.members: list[Who] = []

    def __enter__(self) -> Self:
        super().__enter__()
        self.spares.clear()
        return self

    def start(self, *nodes: Who, ready: str = process.READY) -> None:
        super().start(*(who for who in nodes if who not in self.spares), ready=ready)

    def command(self, who: Who) -> list[str]:
        password, name = self.passwords[who], self.files_of.get(who, who)
        usual = ["--requirepass", password, "--masterauth", password] if password else ["--protected-mode", "no"]
        return [*super().command(who), *self.directives.get(who, usual),
                "--dbfilename", f"{name}.rdb", "--cluster-config-file", f"{name}.nodes.conf"]

    def ask(self, who: Who, *arguments: object, seconds: float = 20) -> Any:
        with Connection(self.address(who), seconds, self.tls) as connection:
            if self.passwords[who]:
                connection.call("AUTH", self.passwords[who])
            return connection.call(*arguments)

    def cli(self, who: Who, *arguments: str) -> str:
        password = self.passwords[who]
        return super().cli(who, *(["-a", password, "--no-auth-warning"] if password else []), *arguments)

    def id_of(self, who: Who) -> str:
        return str(self.ask(who, "CLUSTER", "MYID").decode())

    def manage(self, *words: str) -> str:
        """redis-cli --cluster."""
        out = self.tool("redis-cli", "-a", PASSWORD, "--no-auth-warning", "--cluster", *words, "--cluster-yes", timeout=FORM_S)
        check("[ERR]" not in out and "failed" not in out, f"--cluster {words[0]}: {out[-1000:]}")
        return out

    def found(self, *primaries: Who, replicas: Sequence[Who] = ()) -> None:
        """Forms a cluster by one MEET from each node to the first, and gives each shard a key."""
        self.members = [*primaries, *replicas]
        firsts = [SLOTS * i // len(primaries) for i in range(len(primaries) + 1)]
        self.assign_slots({who: (firsts[i], firsts[i + 1] - 1) for i, who in enumerate(primaries)})
        for who in self.members[1:]:
            self.ask(who, "CLUSTER", "MEET", *self.address(primaries[0]))
        self.await_whole()
        for who, slot in zip(primaries, firsts):
            self.ask(who, "SET", tag_of(slot), "value")
        for who, primary in zip(replicas, primaries):
            self.replicate(primary, who)
            wait_until(functools.partial(self.is_in_sync, who), f"{who} is in sync", FORM_S)

    def is_in_sync(self, who: Who) -> bool:
        return "master_link_status:up" in self.text(who, "INFO", "replication")

    def stop(self, *nodes: Who, how: signal.Signals = signal.SIGTERM) -> None:
        for who in nodes:
            self.kill(who, how)
            self.network.vacate(who)

    def restart(self, who: Who, place: int | None = None, how: signal.Signals = signal.SIGTERM) -> None:
        self.stop(who, how=how)
        self.network.places[who] = place or self.network.place(who)
        self.start(who)

    def replace(self, old: Who, new: Who, place: int | None = None) -> None:
        """Stops a member, and starts a spare on its files; by default at its address."""
        self.stop(old)
        self.files_of[new] = self.files_of.get(old, old)
        self.network.places[new] = place or self.network.place(old)
        self.members[self.members.index(old)] = new
        self.start(new)

    def is_linked(self, who: Who, ids: set[str]) -> bool:
        """Whether the node has both links with each of these other nodes, and suspects none."""
        links = {(link[1], link[3].decode()) for link in self.ask(who, "CLUSTER", "LINKS")}
        rows = [row for row in map(str.split, self.text(who, "CLUSTER", "NODES").splitlines()) if row[0] in ids]
        return (links >= {(way, peer) for way in (b"to", b"from") for peer in ids} and len(rows) == len(ids)
                and all(row[7] == "connected" and row[4] == "0" and not {"fail", "fail?"} & set(row[2].split(",")) for row in rows))

    def await_whole(self) -> None:
        ids = {who: wait_until(functools.partial(self.id_of, who), f"{who} answers", tolerate=(Down,)) for who in self.members}
        for who in self.members:
            wait_until(lambda: self.is_linked(who, set(ids.values()) - {ids[who]}) and self.info(who).get("cluster_state") == "ok",
                       lambda: f"{who} is ok, and linked to all members:\n{self.text(who, 'CLUSTER', 'NODES')}", FORM_S,
                       tolerate=(Down, Refusal))

    def printed_cure(self, who: Who) -> list[str]:
        """Waits until the log names the command that admits a refused node."""
        wait_until(lambda: CURE.search(self.log(who)), f"{who} logs a refusal")
        return str(CURE.findall(self.log(who))[-1]).split()

    def risk(self, who: Who, name: str) -> str | None:
        return fields(self.text(who, "INFO", "risks")).get(f"risk_detail_{name}")
