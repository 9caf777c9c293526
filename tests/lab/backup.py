"""Runs pollis-backup, and interferes with it at chosen moments."""
from __future__ import annotations

import contextlib
import itertools
import os
import select
import socket
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from lab.background import Background
from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.migration import VALKEY, WAIT_S, tag_in
from lab.network import SLOTS, Who
from lab.process import die_with_parent
from lab.resp import Connection
from lab.settings import BUILD, ROOT
from lab.stock import RedisServer

TOOL = f"{ROOT}/app/packaging/pollis_backup/pollis-backup"
TOOL_S = 300
SERVER_NUMBERS = itertools.count()  # a stock server writes a file for a backup, which the next must not load


def start_tool(*words: object, **environment: str) -> subprocess.Popen[str]:
    """Its temporary nodes are those of the build under test, and have their folders in the current one."""
    environment = {**os.environ, "PATH": f"{BUILD}/app:{os.environ['PATH']}", "TMPDIR": os.getcwd(), **environment}
    return subprocess.Popen([TOOL, *map(str, words)], env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            preexec_fn=die_with_parent)


def outcome(process: subprocess.Popen[str], status: int = 0) -> str:
    """Returns the output, once the tool has ended with this status."""
    text = process.communicate(timeout=TOOL_S)[0]
    check(process.returncode == status and "Traceback" not in text, f"status {process.returncode} of {process.args!r}:\n{text}")
    return text


def tool(*words: object, status: int = 0, **environment: str) -> str:
    return outcome(start_tool(*words, **environment), status)


@contextlib.contextmanager
def standalone(*options: str, version: str = VALKEY) -> Iterator[tuple[Any, tuple[str, int], str]]:
    """Yields a client, the address and the endpoint of a stock server."""
    server = RedisServer(".", "--dbfilename", f"{next(SERVER_NUMBERS)}.stock", *options, version=version)
    with server as client:
        wait_until(client.ping, "it has loaded its file")
        yield client, ("127.0.0.1", server.port), f"127.0.0.1:{server.port}"


def even_ranges(nodes: Sequence[Who]) -> dict[Who, tuple[int, int]]:
    return {who: (SLOTS * i // len(nodes), SLOTS * (i + 1) // len(nodes) - 1) for i, who in enumerate(nodes)}


class Counters(Background):
    """Increments a counter on each shard in turn. So no counter is ever ahead of an earlier one, or 2 behind the first."""

    def __init__(self, lab: Cluster, ranges: dict[Who, tuple[int, int]], pause_s: float = 0) -> None:
        super().__init__("counters", pause_s)
        self.keys = [f"{tag_in(*slots)}counter" for slots in ranges.values()]
        self.nodes = [Connection(lab.address(who), WAIT_S, lab.tls) for who in ranges]

    def turn(self) -> None:
        for node, key in zip(self.nodes, self.keys):
            with self.timed():
                node.call("INCR", key)


@contextlib.contextmanager
def proxy(pick: Callable[[], tuple[str, int]], on_request: Callable[[bytes], None] = lambda data: None) -> Iterator[str]:
    """Yields the endpoint of a proxy, which asks pick for the server of each connection."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), socket.create_connection(pick()) as node:
                while data := (end := select.select([self.request, node], [], [])[0][0]).recv(65536):
                    if end is self.request:
                        on_request(data)
                    (self.request if end is node else node).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield "{}:{}".format(*server.socket.getsockname())
        finally:
            server.shutdown()


@contextlib.contextmanager
def tripwire(address: tuple[str, int], word: bytes, action: Callable[[], object], skip: int = 0) -> Iterator[str]:
    """Yields the endpoint of a proxy. It runs the action once, before it passes on the request that has word for the time skip + 1.

    Given as the tool's NODE, it gets all connections to that member.
    """
    sightings = iter(range(skip, -1, -1))
    acted = threading.Event()

    def watch(data: bytes) -> None:
        if word in data and next(sightings, None) == 0:
            action()
            acted.set()

    with proxy(lambda: address, watch) as endpoint:
        yield endpoint
    check(acted.wait(WAIT_S), f"the action at {word!r} has run")
