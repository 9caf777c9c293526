"""One server, and the connection to it."""
from __future__ import annotations

import argparse
import contextlib
import functools
import ipaddress
import re
import socket
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from pollis_backup.report import Failure
from pollis_backup.shards import Info, key_counts, parse_info, slots_in
from pollis_client import Client, encode
from pollis_tool import Loading, Member, Peer, Refusal, ask_for_nodes, checked, connect, decode, explain, member_of, split_address

THREADS_MAX = 256
PIPELINE_MAX = 256  # commands; both sides' buffers must hold them
LOGIN_ERRORS = ("NOAUTH", "WRONGPASS")
PING_TIMES = re.compile(r"(?m)^(\S+ \S+ \S+ \S+) \d+ \d+ ")

T = TypeVar("T")
Word = str | bytes
Login = tuple[str | None, str | None]  # a user and a password


class Silent(Failure):
    """A node does not answer, or not yet."""


class Refused(Failure):
    """A node has replied with an error."""

    def __init__(self, address: str, reply: str) -> None:
        super().__init__(f"{address}: {reply}")
        self.reply = reply


@functools.cache
def parse_row(line: str) -> Member:
    """Most rows are the same in all views, once their times are left out."""
    return member_of(line.split(), {}, False)


def pairs(reply: list[Any]) -> dict[str, Any]:
    return {decode(name): value for name, value in zip(reply[::2], reply[1::2])}


def resolve(address: str) -> list[tuple[str, int]]:
    """Returns the IP addresses of HOST[:PORT], each with the port."""
    try:
        return [(str(entry[4][0]), int(entry[4][1])) for entry in socket.getaddrinfo(*split_address(address), type=socket.SOCK_STREAM)]
    except (OSError, UnicodeError):
        return []


def endpoint(ip: str, port: int) -> str:
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def service_words(value: str) -> list[str]:
    """Returns the words of a service-address directive in their usual order and spelling: IPv4, IPv6, and a host name."""
    def ranked(word: str) -> tuple[int, str]:
        try:
            return (ip := ipaddress.ip_address(word)).version, str(ip)
        except ValueError:
            return 7, word

    return [word for _, word in sorted(map(ranked, value.replace(",", " ").split()))]


def service_addresses(value: str) -> frozenset[str]:
    return frozenset(service_words(value))


class Node:
    """info and view are as of the last look(). One thread at a time may use a node."""

    def __init__(self, peer: Peer, args: argparse.Namespace, logins: Sequence[Login]) -> None:
        self.peer, self.args, self.logins = peer, args, logins
        self.info: Info = {}
        self.view: dict[str, Member] = {}  # its CLUSTER NODES, by ID
        self.listed: Member | None = None  # as the contact lists it
        self.bus = ("", 0, 0)  # the arguments of a CLUSTER MEET with it
        self.error: Failure | None = None
        self.client: Client | None = None
        self.cleanup = contextlib.ExitStack()

    def __str__(self) -> str:
        return self.id if self.peer.name.startswith(":") else self.peer.name

    # ---- the connection ----

    def open(self) -> Client:
        if self.listed and self.listed.needs_tls and "myself" not in self.listed.flags:
            raise Refusal("it has only a TLS port: use --tls")
        *others, last = (argparse.Namespace(**{**vars(self.args), "user": user, "password": password}) for user, password in self.logins)
        for args in others:
            try:
                return self.cleanup.enter_context(connect(self.peer, args))
            except Refusal as error:
                if not str(error).startswith(LOGIN_ERRORS):
                    raise
        return self.cleanup.enter_context(connect(self.peer, last))

    def close(self) -> None:
        self.cleanup.close()
        self.client = None

    def talk(self, exchange: Callable[[Client], T]) -> T:
        """A connection that the node has closed meanwhile is opened again, so the exchange must be safe to repeat."""
        try:
            if self.client:
                try:
                    return exchange(self.client)
                except ConnectionError:
                    self.close()
            self.client = self.open()
            return exchange(self.client)
        except Refusal as error:
            text = explain(error, self.args)
            for _, password in self.logins:
                text = text.replace(f"'{password}'", "'...'")
            if text.startswith(("LOADING", "BUSY ", "CLUSTERDOWN", "TRYAGAIN", "MASTERDOWN", "READONLY")):
                raise Silent(f"{self}: {text}") from error
            raise Refused(str(self), text) from error
        except (OSError, ValueError) as error:
            self.close()
            raise Silent(f"{self}: {explain(error, self.args)}") from error

    def ask(self, *words: Word, kind: type = bytes) -> Any:
        return self.talk(lambda client: checked(client.ask(*words), "a command", kind))

    def ask_all(self, commands: Sequence[Sequence[Word]]) -> list[Any]:
        """Returns the raw replies, also those that are errors."""
        def exchange(client: Client) -> list[Any]:
            replies = []
            for start in range(0, len(commands), PIPELINE_MAX):
                batch = commands[start:start + PIPELINE_MAX]
                client.send(b"".join(map(encode, batch)))
                replies += [client.read() for _ in batch]
            return replies

        return self.talk(exchange)

    # ---- asking ----

    def look(self, with_view: bool = True) -> None:
        """Leaves a failure in error."""
        self.error, self.info, self.view = None, {}, {}
        try:
            self.info = parse_info(self.ask("INFO"))
            if with_view and self.is_member_kind:
                self.talk(self.read_view)
        except (Silent, Refused) as error:
            self.error = error

    def read_view(self, client: Client) -> None:
        text = checked(ask_for_nodes(client), "CLUSTER NODES")
        lines = PING_TIMES.sub(r"\1 0 0 ", text).splitlines()
        own = re.search(r"(?m)^(\w+) (\S*):(\d+)@(\d+)\S* myself,", text)
        if not own:
            raise ConnectionError("unexpected reply to CLUSTER NODES")
        self.view = {member.id: member for member in map(parse_row, lines) if "handshake" not in member.flags}
        reached_at = client.socket.getpeername()[0] if client.socket.family != socket.AF_UNIX else ""
        self.bus = own[2] or reached_at, int(own[3]), int(own[4])
        self.peer = Peer(self.peer.addresses, own[1])
        self.info |= parse_info(checked(client.ask("CLUSTER", "INFO"), "CLUSTER INFO"))

    def config(self, *names: str) -> dict[str, bytes]:
        """Lacks the directives that the server does not know."""
        return pairs(self.ask("CONFIG", "GET", *names, kind=list))

    def setting(self, name: str) -> str:
        return decode(self.config(name).get(name, b""))

    def is_in_container(self) -> bool:
        """Our image's entry script sets probe-password, and puts its variables and arguments behind the configuration file."""
        return self.server[0] == "Pollis" and bool(self.setting("probe-password"))

    def save(self, users: bool = False, directives: bool = True) -> None:
        if self.args.no_save:
            return
        try:
            if users and self.setting("aclfile"):
                self.ask("ACL", "SAVE")
            elif users:
                directives = True
            if directives:
                self.ask("CONFIG", "REWRITE")
        except Refused as error:
            raise Refused(str(self), f"it has the change, but cannot save it ({error.reply}). If you edit its files yourself, use --no-save") from error

    # ---- what the last look has shown ----

    @property
    def id(self) -> str:
        return self.peer.node_id or ""

    @property
    def row(self) -> Member:
        """A node knows its own role and slots first."""
        return self.view.get(self.id) or self.listed or Member(self.id, self.peer.name, [], None, 0, [], [], None, False)

    @property
    def slots(self) -> frozenset[int]:
        return slots_in(self.row.slots)

    @property
    def in_set(self) -> bool:
        return "replica_set_name" in self.info

    @property
    def is_member_kind(self) -> bool:
        return self.info.get("cluster_enabled") == "1" or self.in_set

    @property
    def is_loading(self) -> bool:
        return bool(self.number("loading")) or (self.error is not None and isinstance(self.error.__cause__, Loading))

    @property
    def is_in_sync(self) -> bool:
        return not self.error and self.info.get("master_link_status") == "up"

    @property
    def has_keys(self) -> bool:
        return any(key_counts(self.info).values())

    @property
    def counted_memory(self) -> int:
        """What it compares with maxmemory."""
        return self.number("used_memory") - self.number("mem_not_counted_for_evict")

    @property
    def server(self) -> tuple[str, str]:
        """Such as ("Valkey", "9.1.0")."""
        return next(((name.title(), self.info[f"{name}_version"]) for name in ("pollis", "valkey", "redis") if f"{name}_version" in self.info), ("", ""))

    @property
    def place(self) -> tuple[str, str]:
        """The zone, or "", and the machine. Only the address tells that of a stock server."""
        return self.info.get("availability_zone") or self.row.zone or "", self.info.get("machine_id") or self.bus[0] or self.peer.name.rpartition(":")[0]

    def number(self, name: str) -> int:
        return int(self.info.get(name, 0))


def each(nodes: Iterable[Node], work: Callable[[Node], T]) -> list[T]:
    """Works on all nodes at once. Raises the first exception when all have ended."""
    with ThreadPoolExecutor(THREADS_MAX) as pool:
        futures = [pool.submit(work, node) for node in nodes]
    return [future.result() for future in futures]


def names(nodes: Iterable[object]) -> str:
    return ", ".join(map(str, nodes))
