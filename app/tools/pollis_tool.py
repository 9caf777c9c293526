"""What the tools for a whole cluster share: their options, connections that check who answers, and the list of members."""
from __future__ import annotations

import argparse
import contextlib
import os
import re
import socket
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pollis_client import SERVICE_SOCKET, Client, password

SLOT_COUNT = 16384


class Refusal(Exception):
    """A node has replied with an error."""


class Loading(ConnectionError):
    """Redis does not tell its node ID while it loads its keys."""


@dataclass(frozen=True)
class Peer:
    """One server. An address does not identify it: a name or a load balancer can lead to another one for each connection."""
    addresses: tuple[str, ...]  # they are tried in this order
    node_id: str | None = None
    run_id: str | None = None  # outside a cluster; with neither ID, any server will do

    @property
    def name(self) -> str:
        return self.addresses[-1]


@dataclass
class Member:
    """A node, as another node lists it."""
    id: str
    address: str
    flags: list[str]
    primary: str | None  # the ID of the node that it replicates
    epoch: int
    slots: list[tuple[int, int]]
    open_slots: list[int]  # those that it migrates or imports key by key; a node lists only its own
    zone: str | None
    needs_tls: bool  # the address is a TLS port, which must not get the password in clear

    def peer(self, seed: str) -> Peer:
        """The member that has answered at seed may be reachable only there, so that address comes first."""
        if "myself" not in self.flags:
            return Peer((self.address,), self.id)
        is_usable = not self.needs_tls and not self.address.startswith(":") and self.address != seed
        return Peer((seed, self.address) if is_usable else (seed,), self.id)


# ---- options ----

def default_node() -> str:
    return SERVICE_SOCKET if os.path.exists(SERVICE_SOCKET) else "127.0.0.1:6379"


def seconds(text: str) -> float:
    if not 0 < float(text) <= 86400:
        raise ValueError
    return float(text)


def add_connection_options(parser: argparse.ArgumentParser, with_password: bool = True) -> None:
    """Each tool adds its own --timeout, and calls load_tls() with the result."""
    add = parser.add_argument
    add("--user", help="the ACL user")
    parser.set_defaults(password=password())
    if with_password:
        add("-a", "--pass", dest="password", help="the password; the variable REDISCLI_AUTH is safer")
    add("--tls", action="store_true", help="use TLS; the options below imply it")
    add("--cacert", metavar="FILE", help="trust all certificates of this authority (default: the system's authorities, with a check of the name)")
    add("--cert", metavar="FILE", help="the client's certificate")
    add("--key", metavar="FILE", help="its private key")
    add("--sni", metavar="NAME", help="the server name to ask for")


def load_tls(parser: argparse.ArgumentParser, args: argparse.Namespace) -> None:
    """Replaces args.tls with a context, if any option asks for TLS."""
    if args.tls or args.cacert or args.cert or args.key or args.sni:
        try:
            args.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            args.tls.check_hostname = not args.cacert
            if args.cacert:
                args.tls.load_verify_locations(args.cacert)
            else:
                args.tls.load_default_certs()
            if args.cert:
                args.tls.load_cert_chain(args.cert, args.key)
        except OSError as error:
            parser.error(f"cannot load --cacert, --cert or --key: {explain(error, args)}")


# ---- asking the nodes ----

def split_address(address: str) -> tuple[str, int]:
    match = re.fullmatch(r"(\[.*\]|[^:]*):(\d+)", address)
    host, port = match.groups() if match else (address, "6379")
    if not host or not 0 < int(port) < 65536:
        raise ConnectionError("no valid address")
    return host.strip("[]"), int(port)


def decode(reply: bytes) -> str:
    """No node may send control characters to the terminal."""
    return re.sub(r"[\0-\t\v-\x1f\x7f-\x9f]", "", reply.decode(errors="replace"))


def ask(client: Client, command: str, *words: str | bytes, kind: type = bytes) -> Any:
    return checked(client.ask(command, *words), command, kind)


def checked(reply: Any, command: str, kind: type = bytes) -> Any:
    if isinstance(reply, bytes) and reply.startswith(b"-"):
        raise Refusal(decode(reply[1:]).partition(", with args")[0])  # those of AUTH have the password
    if not isinstance(reply, kind):
        raise ConnectionError(f"unexpected reply to {command}")
    return decode(reply) if isinstance(reply, bytes) else reply


@contextlib.contextmanager
def dial(address: str, args: argparse.Namespace) -> Iterator[Client]:
    with contextlib.ExitStack() as stack:
        if "/" in address:
            connection = stack.enter_context(socket.socket(socket.AF_UNIX))
            connection.settimeout(args.timeout)
            connection.connect(address)
        else:
            host, port = split_address(address)
            connection = stack.enter_context(socket.create_connection((host, port), args.timeout))
            if args.tls:
                connection = stack.enter_context(args.tls.wrap_socket(connection, server_hostname=args.sni or host))
        client = Client(connection)
        stack.enter_context(client.replies)
        if args.password or args.user:
            ask(client, "AUTH", args.user or "default", args.password or "")
        yield client


def ask_for_nodes(client: Client) -> Any:
    """Returns the raw reply to CLUSTER NODES. A replica set answers it only after CLIENT CAPA cluster."""
    reply = client.ask("CLUSTER", "NODES")
    if isinstance(reply, bytes) and reply.startswith(b"-ERR This instance has cluster support disabled"):
        client.ask("CLIENT", "CAPA", "cluster")
        return client.ask("CLUSTER", "NODES")
    return reply


def own_row(client: Client) -> list[str]:
    """Returns the node's own line of CLUSTER NODES, without parsing those of the others."""
    reply = ask_for_nodes(client)
    if not isinstance(reply, bytes) or (at := reply.find(b" myself,")) < 0:
        checked(reply, "CLUSTER NODES")
        raise ConnectionError("unexpected reply to CLUSTER NODES")
    return decode(reply[reply.rfind(b"\n", 0, at) + 1:].partition(b"\n")[0]).split()


def is_peer(client: Client, peer: Peer) -> bool:
    if peer.node_id is None:
        return not peer.run_id or f"run_id:{peer.run_id}" in ask(client, "INFO", "server").split()
    try:
        return bool(ask(client, "CLUSTER", "MYID") == peer.node_id)
    except Refusal as error:
        if str(error).startswith("NOPERM"):
            return own_row(client)[0] == peer.node_id
        if str(error).startswith("LOADING"):
            raise Loading("it is loading its keys") from error
        if "cluster support disabled" in str(error):
            return False
        raise


@contextlib.contextmanager
def connect(peer: Peer, args: argparse.Namespace) -> Iterator[Client]:
    """Yields a connection on which the peer itself has answered."""
    for address in peer.addresses:
        with contextlib.ExitStack() as stack:
            try:
                client = stack.enter_context(dial(address, args))
                if not is_peer(client, peer):
                    raise ConnectionError("another node answers at its address" if peer.node_id else
                                          "another server answers at its address, or it has restarted")
            except (OSError, Refusal):
                if address == peer.addresses[-1]:
                    raise
                continue
            yield client
            return


def explain(error: Exception, args: argparse.Namespace) -> str:
    if isinstance(error, socket.timeout):
        return f"no reply within {args.timeout:g} s"
    text = re.sub(r" \(_ssl.*", "", getattr(error, "strerror", None) or str(error))
    if text.startswith("NOAUTH"):
        return "it needs a password: set REDISCLI_AUTH"
    if not args.tls and re.search("reset by peer|without a reply|not in the protocol", text):
        return f"{text}; does it need --tls?"
    return text


def member_of(row: list[str], details: dict[str, str], tls: bool) -> Member:
    """row is of CLUSTER NODES, and details are of CLUSTER SHARDS."""
    node_id, endpoint, flags, primary, _, _, epoch, _, *slots = row
    host, _, port = endpoint.partition("@")[0].replace("/", "").rpartition(":")
    port = details.get("tls-port" if tls or "port" not in details else "port", port).lstrip(":")
    return Member(
        node_id, f"[{host}]:{port}" if ":" in host else f"{host}:{port}", flags.split(","), None if primary == "-" else primary, int(epoch),
        slots=[(int(text.split("-")[0]), int(text.split("-")[-1])) for text in slots if text[0] != "["],
        open_slots=[int(text[1:].split("-")[0]) for text in slots if text[0] == "["],
        zone=details.get("availability-zone") or None,
        needs_tls=not tls and "tls-port" in details and "port" not in details)


def read_members(client: Client, tls: bool) -> list[Member]:
    """CLUSTER NODES has the roles and flags. CLUSTER SHARDS adds the zones and both ports."""
    rows = [line.split() for line in checked(ask_for_nodes(client), "CLUSTER NODES").splitlines()]
    details = {}
    for entry in ask(client, "CLUSTER", "SHARDS", kind=list):
        for member in entry[entry.index(b"nodes") + 1]:
            fields = {decode(name): decode(value) for name, value in zip(member[::2], member[1::2]) if isinstance(value, bytes)}
            details[fields["id"]] = fields
    return [member_of(row, details.get(row[0], {}), tls) for row in rows if "handshake" not in row[2]]


# ---- output ----

def size(count: int | None) -> str:
    if count is None:
        return "-"
    power = min(max(count.bit_length() - 1, 0) // 10, 4)
    return f"{count / 1024 ** power:.1f} {'KMGT'[power - 1]}B" if power else f"{count} B"


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}" + ("" if count == 1 else "s")
