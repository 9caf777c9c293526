"""A local port through which MIGRATE reaches a node, on connections that the tool has opened.

By itself, MIGRATE would not check who answers, and could not use a Unix socket. With TLS, it would need a client certificate even
where the node asks for none.
"""
from __future__ import annotations

import argparse
import contextlib
import os
import selectors
import socket
import ssl
import threading
from collections.abc import Iterator

from pollis_tool import Peer, Refusal, connect

BUFFER_SIZE = 256 << 10


def is_of_this_user(connection: socket.socket) -> bool:
    """Other users of the machine must not get a connection that has our credentials."""
    host = socket.htonl(socket.INADDR_LOOPBACK)
    ends = [f"{host:08X}:{port:04X}" for _, port in (connection.getpeername(), connection.getsockname())]
    with open("/proc/self/net/tcp", encoding="ascii") as table:  # a socket that was closed has no owner, and the inode 0
        return any(row[1:3] == ends and row[7] == str(os.geteuid()) and row[9] != "0" for row in map(str.split, table))


def forward(one: socket.socket, other: socket.socket, timeout: float) -> None:
    """Returns when either end closes. A readable TLS socket may have no data yet, so reading must not block."""
    buffer = memoryview(bytearray(BUFFER_SIZE))
    with selectors.PollSelector() as selector:
        selector.register(one, selectors.EVENT_READ)
        selector.register(other, selectors.EVENT_READ)
        while True:
            for key, _ in selector.select():
                source, sink = (one, other) if key.fileobj is one else (other, one)
                source.setblocking(False)
                try:
                    size = source.recv_into(buffer)
                except ssl.SSLWantReadError:
                    continue
                if not size:
                    return
                sink.settimeout(timeout)
                sink.sendall(buffer[:size])


@contextlib.contextmanager
def relay(peer: Peer, args: argparse.Namespace) -> Iterator[tuple[str, int]]:
    """Yields the local address. A connection that fails is closed, which MIGRATE reports."""
    def carry(connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError, Refusal):
            if not is_of_this_user(connection):
                return
            with connect(peer, args) as client:
                for end in connection, client.socket:
                    if end.family != socket.AF_UNIX:
                        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                forward(connection, client.socket, args.timeout)

    def accept() -> None:
        with contextlib.suppress(OSError):  # the shutdown ends it
            while True:
                threading.Thread(target=carry, args=[server.accept()[0]], daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield server.getsockname()
        finally:
            server.shutdown(socket.SHUT_RDWR)
