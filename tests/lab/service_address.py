"""A replica set with a service address, the faults that move it, and connections that wait there.

    with ServiceSet() as lab:                           # founded, and the address is held
        holder, replica, other = lab.roles()
        with lab.waiting() as waiting, lab.fault("freeze", holder):
            waiting.await_end()
            lab.await_holder(replica, other)
            lab.ask_service("SET", "a", 1)
"""
from __future__ import annotations

import collections
import contextlib
import functools
import ipaddress
import json
import pathlib
import select
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Self

from lab.expect import check, wait_until
from lab.faults import Wires
from lab.network import NET, NET6, Bridge6, Namespace
from lab.replica_set import MEMBERS
from lab.resp import Connection, Down, Refusal, fields
from lab.sentinels import SentinelSet
from lab.settings import PORT
from lab.sync_shard import WAIT_S

SERVICE_IP, SERVICE_IP6 = f"{NET}.100", f"{NET6}100"
FAR_IP, FAR_IP6 = "10.79.0.2", "fd00:79::2"
GATEWAYS = ("--gateway", f"{NET}.1 fe80::1")
FAULTS = ("kill", "freeze", "cut", "handover")
WAITS = {"idle": None, "blocked": ("BLPOP", "never-filled", 0), "subscribed": ("SUBSCRIBE", "silent")}
PAUSE_MS = 800  # near the longest shard timeout, which is the default
PAUSED = "A pause of the machine may be the cause."
ATTEMPTS = 3


def repeated_if_paused(test: Callable[..., None]) -> Callable[..., None]:
    """A busy machine can cause a failover, which rightly ends all connections. A test that fails
    after the members have recorded such a pause begins again."""
    @functools.wraps(test)
    def repeat(**arguments: Any) -> None:
        for _ in range(ATTEMPTS - 1):
            try:
                return test(**arguments)
            except BaseException as error:  # pytest's failures are no Exceptions
                if PAUSED not in getattr(error, "__notes__", ()):
                    raise
                print(f"{error!r}: {PAUSED}")
        return test(**arguments)

    return repeat


@contextlib.contextmanager
def within(seconds: float) -> Iterator[None]:
    """For a block that has to end before a timer of the node does. If it is late, it fails as after a pause."""
    deadline = time.monotonic() + seconds
    try:
        yield
        check(time.monotonic() < deadline, f"the block ends within {seconds} s")
    except BaseException as error:
        if time.monotonic() >= deadline:
            error.add_note(PAUSED)
        raise


@contextlib.contextmanager
def at(host: Namespace) -> Iterator[None]:
    """Sockets that this thread opens during the block belong to that machine."""
    host.join()
    try:
        yield
    finally:
        host.leave()


class Wires6(Wires, Bridge6):
    """Wires with IPv6 alone."""


class DualWires(Wires6):
    """Wires with both families. The members reach each other by IPv4."""

    def lay_out(self) -> None:
        super().lay_out()
        self.space.ip("addr", "add", f"{NET}.1/24", "dev", "br0")

    def address(self, who: int | str) -> tuple[str, int]:
        return f"{NET}.{10 + int(who)}", PORT

    def options(self, who: int) -> list[str]:
        return ["--ip", f"{self.address(who)[0]}/24 {NET6}{10 + who}/64", "--port", str(PORT)]


class Waiting:
    """Connections that send nothing more, so that only the server can end them."""

    def __init__(self) -> None:
        self.connections: list[tuple[str, Connection]] = []
        self.poll = select.epoll()
        self.kinds: dict[int, str] = {}  # of those that are open, by descriptor

    def add(self, kind: str, connection: Connection) -> None:
        """kind is a key of WAITS."""
        self.connections.append((kind, connection))
        if command := WAITS[kind]:
            connection.send(command)
        if kind == "subscribed":
            connection.receive()
        self.kinds[connection.socket.fileno()] = kind
        self.poll.register(connection.socket, select.EPOLLRDHUP | select.EPOLLONESHOT)

    def still_open(self) -> collections.Counter[str]:
        """Counts by kind those that have had neither a reset nor a FIN. It reads nothing."""
        for descriptor, _ in self.poll.poll(0, len(self.kinds) + 1):
            del self.kinds[descriptor]
        return collections.Counter(self.kinds.values())

    def all_open(self) -> bool:
        return self.still_open().total() == len(self.connections)

    def await_end(self, seconds: float = WAIT_S) -> None:
        wait_until(lambda: not self.still_open(), lambda: f"all connections end: {dict(self.still_open())} wait",
                   seconds, every=0.01)

    def close(self) -> None:
        for _, connection in self.connections:
            connection.close()
        self.poll.close()


class ServiceSet(SentinelSet):
    """It takes the arguments of ReplicaSet. Its network is Wires by default.

    ips: the service addresses; by default one, of the members' family.
    named_by: the members that start with the directive. Tests may change it before a start. If all
    do, the block begins when the address is held.
    """

    def __init__(self, *options: str, ips: Sequence[str] = (), named_by: Sequence[int] = MEMBERS,
                 **arguments: Any) -> None:
        arguments.setdefault("network", Wires)
        super().__init__(*options, **arguments)
        self.ips = list(ips or [SERVICE_IP6 if self.network_type in (Bridge6, Wires6) else SERVICE_IP])
        self.named_by = set(named_by)
        self.early_logs: list[str] = []  # as they were when the test first silenced a member

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            if self.named_by >= set(MEMBERS):
                self.roles()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *rest: object) -> None:
        try:
            error = rest[0] if rest and trouble not in (KeyboardInterrupt, SystemExit) else None
            if isinstance(error, BaseException) and self.was_paused():
                error.add_note(PAUSED)
        finally:
            super().__exit__(trouble)

    def files_and_mode(self, who: int | str) -> list[str]:
        directive = ["--service-address", *self.ips] if who in self.named_by else []
        return [*super().files_and_mode(who), *directive]

    # ---- the address ----

    @property
    def service(self) -> tuple[str, int]:
        return self.ips[0], PORT

    def connect(self, address: tuple[str, int] | None = None, seconds: float = WAIT_S) -> Connection:
        """A connection to the service address, or to another. Raises Refusal or Down."""
        return Connection(address or self.service, seconds, self.tls)

    def ask_service(self, *arguments: object, seconds: float = 20) -> Any:
        """One command on a new connection. Raises Refusal or Down."""
        with self.connect(seconds=seconds) as connection:
            return connection.call(*arguments)

    def serving(self, address: tuple[str, int] | None = None) -> int:
        """Waits until a write at the address succeeds. Returns the member that has taken it."""
        def writes() -> int:
            with self.connect(address, seconds=4) as connection:
                connection.call("INCR", "served")
                name = connection.call("CONFIG", "GET", "dir")[1].decode()
            return next(who for who in MEMBERS if self.home(who) == name)

        return wait_until(writes, lambda: f"the address serves: {self.describe()}", WAIT_S, tolerate=(Down, Refusal))

    def mac(self, who: int) -> str:
        """The Ethernet address of a member that answers."""
        self.ask(who, "PING")
        return self.neighbour(self.address(who)[0])

    def neighbour(self, ip: str) -> str:
        """The Ethernet address to which this namespace sends packets for ip, or nothing."""
        entries = json.loads(self.tool("ip", "-json", "neighbour", "show", ip))
        return str(entries[0].get("lladdr", "")) if entries else ""

    @contextlib.contextmanager
    def pinned(self, who: int) -> Iterator[None]:
        """Sends all packets for the addresses to that member, like a router that ignores announcements."""
        mac = self.mac(who)
        for ip in self.ips:
            self.space.ip("neighbour", "replace", ip, "lladdr", mac, "dev", "br0", "nud", "permanent")
        yield
        for ip in self.ips:
            self.space.ip("neighbour", "del", ip, "dev", "br0")

    @contextlib.contextmanager
    def host(self, number: int) -> Iterator[Namespace]:
        """Another machine on the bridge, whose addresses end with that number."""
        host = self.space.add_host(f"h{number}", f"wire-h{number}", f"{NET}.{number}")
        try:
            host.ip("addr", "add", f"{NET6}{number}/64", "dev", "wire", "nodad")
            self.space.ip("link", "set", f"wire-h{number}", "master", "br0", "up")
            yield host
        finally:
            host.remove()

    @contextlib.contextmanager
    def routed_host(self) -> Iterator[Namespace]:
        """A machine in another subnet, for which this namespace routes. The members need GATEWAYS."""
        host = self.space.add_host("far", "near", FAR_IP)
        try:
            host.ip("addr", "add", f"{FAR_IP6}/64", "dev", "wire", "nodad")
            self.space.ip("link", "set", "near", "up")
            self.space.ip("addr", "add", "10.79.0.1/24", "dev", "near")
            self.space.ip("addr", "add", "fd00:79::1/64", "dev", "near", "nodad")
            for router in ("10.79.0.1", "fd00:79::1"):
                host.ip("route", "add", "default", "via", router)
            for link in ("br0", "near"):  # a router cannot solicit while its link-local address is tentative
                self.space.ip("addr", "replace", "fe80::1/64", "dev", link, "nodad")
            for name in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
                pathlib.Path("/proc/sys/net", name).write_text("1", encoding="ascii")
            yield host
        finally:
            host.remove()

    # ---- the members' view ----

    def reachable(self) -> list[int]:
        """The members that run, and whose wire is plugged in."""
        def plugged(who: int) -> bool:
            return "master br0" in self.tool("ip", "link", "show", self.network.wire(who))

        return [who for who in MEMBERS if self.alive(who) and who not in self.frozen and plugged(who)]

    def view(self, who: int) -> dict[str, str]:
        """The fields service_address_* without that prefix, and service_address as "ips"."""
        return {name.removeprefix("service_address").lstrip("_") or "ips": value
                for name, value in self.state(who).items() if name.startswith("service_address")}

    def risk(self, who: int, name: str) -> str | None:
        """The detail of the risk service_address_NAME, if the member has it."""
        return fields(self.ask(who, "INFO", "risks")).get(f"risk_detail_service_address_{name}")

    def was_paused(self) -> bool:
        """Whether a replica has missed its primary for long, before the test silenced any member."""
        if any("has been silent for" in log for log in self.early_logs or list(map(self.log, self.processes))):
            return True
        return not self.early_logs and any(self.counters(who).get("cluster_longest_beat_gap_ms", 0) >= PAUSE_MS
                                           for who in self.reachable())

    def describe(self) -> str:
        return "".join(f"\n{who}: {self.state(who).get('replica_set_state')} {self.view(who)}" for who in self.reachable())

    def await_state(self, who: int, state: str) -> None:
        wait_until(lambda: self.view(who).get("state") == state, lambda: f"{who} is {state}: {self.describe()}", WAIT_S)

    def holds(self, who: int) -> bool:
        view = self.view(who)
        return view.get("state") == "holding" and self.are_ours(view["ips"])

    def are_ours(self, ips: str) -> bool:
        return {ipaddress.ip_address(ip) for ip in ips.split(",") if ip} == set(map(ipaddress.ip_address, self.ips))

    def await_holder(self, *among: int) -> int:
        """Waits until one of these members, by default of those that can be reached, is the primary
        and holds the address."""
        nodes = among or self.reachable()
        return wait_until(lambda: next((who for who in nodes if self.holds(who) and
                                        self.state(who).get("replica_set_state") == "primary"), 0),
                          lambda: f"one of {nodes} holds the address: {self.describe()}", WAIT_S)

    def roles(self) -> list[int]:
        """Waits until the set can lose its holder. Returns the holder, and then its replicas."""
        def ready() -> list[int]:
            holder, *replicas = self.settle()
            views = [self.view(who) for who in replicas]
            stand_by = all(view.get("state") == "standby" and self.are_ours(view["ips"]) for view in views)
            return [holder, *replicas] if stand_by and self.holds(holder) else []

        return wait_until(ready, lambda: f"the address is held: {self.describe()}", WAIT_S)

    def await_reports(self, count: int) -> None:
        """Waits until all members that can be reached know of the same connections, at least count."""
        nodes = self.reachable()

        def known() -> bool:
            first, *others = {int(self.view(who).get("connections", -1)) for who in nodes}
            return first >= count and not others

        wait_until(known, lambda: f"the members know of {count} connections: {self.describe()}", WAIT_S)

    @contextlib.contextmanager
    def waiting(self, each: int = 1, addresses: Sequence[tuple[str, int]] = ()) -> Iterator[Waiting]:
        """Opens that many idle, blocked and subscribed connections to each of the addresses, by default
        to the service addresses. The block begins when the members know of them."""
        with contextlib.closing(Waiting()) as waiting:
            for address in addresses or [(ip, PORT) for ip in self.ips]:
                for kind in each * list(WAITS):
                    waiting.add(kind, self.connect(address))
            self.await_reports(len(waiting.connections))
            check(waiting.all_open(), "no connection ends before a fault")
            yield waiting

    # ---- faults ----

    def strike(self, how: str, who: int | str) -> None:
        if how != "kill" and not self.early_logs:
            self.early_logs = list(map(self.log, self.processes))
        super().strike(how, who)

    def begin_fault(self, how: str, holder: int) -> None:
        """kill: SIGKILL, which its keeper survives. freeze: its host is lost. cut: its link is lost.
        handover: CLUSTER FAILOVER at a replica, which is not awaited."""
        if how == "freeze":
            self.freeze_host(holder)
        elif how == "handover":
            self.ask(next(who for who in MEMBERS if who != holder), "CLUSTER", "FAILOVER")
        else:
            self.strike(how, holder)

    def repair(self, how: str, who: int) -> None:
        """It does not wait until the member is in step again: roles() does."""
        if how == "freeze":
            self.thaw_host(who)
        elif how != "handover":
            self.recover(how, who)

    @contextlib.contextmanager
    def fault(self, how: str, holder: int) -> Iterator[None]:
        self.begin_fault(how, holder)
        yield
        self.repair(how, holder)
