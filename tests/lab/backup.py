"""Runs pollis-backup, and interferes with it at chosen moments."""
from __future__ import annotations

import collections
import contextlib
import itertools
import os
import resource
import select
import selectors
import socket
import socketserver
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Self

from lab.background import Background
from lab.cluster import Cluster
from lab.expect import check, wait_until
from lab.migration import VALKEY, WAIT_S, tag_in
from lab.network import SLOTS, Who
from lab.process import die_with_parent
from lab.resp import Connection
from lab.settings import BUILD, ROOT
from lab.stock import RedisServer

TOOL = f"{ROOT}/app/tools/pollis_backup/pollis-backup"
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


class MockMembers:
    """A healthy cluster of primaries with one replica each, on ports of 127.0.0.1. One thread answers what the tools ask about it."""

    def __init__(self, count: int) -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
        self.selector = selectors.DefaultSelector()
        self.listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
        self.endpoints = ["{}:{}".format(*listener.getsockname()) for listener in self.listeners]
        self.ids = [f"{number + 1:08x}" * 5 for number in range(count)]
        self.requests: collections.Counter[str] = collections.Counter()
        self.shard_count = shards = count // 2
        rows = [f"master - 0 0 {number + 1} connected {first}-{last}" for number, (first, last) in enumerate(even_ranges(range(shards)).values())]
        rows += [f"slave {self.ids[number]} 0 0 {number + 1} connected" for number in range(shards)]
        self.nodes = "".join(f"{self.ids[number]} {self.endpoints[number]}@1 {row}\n" for number, row in enumerate(rows)).encode()
        self.shards = self.encoded([["slots", [], "nodes", [["id", self.ids[number], "port", self.endpoints[number].split(":")[1], "ip", "127.0.0.1"]
                                                            for number in (shard, shard + shards)]] for shard in range(shards)])
        self.thread, self.is_running = threading.Thread(target=self.serve), True

    def __enter__(self) -> Self:
        for number, listener in enumerate(self.listeners):
            self.selector.register(listener, selectors.EVENT_READ, (number, listener))
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_running = False
        self.thread.join()
        for key in self.selector.get_map().values():
            key.data[1].close()
        self.selector.close()

    def encoded(self, value: Any) -> bytes:
        if isinstance(value, list):
            return b"*%d\r\n" % len(value) + b"".join(map(self.encoded, value))
        return b"$%d\r\n%s\r\n" % (len(value), os.fsencode(value))

    def reply(self, number: int, command: str) -> bytes:
        self.requests[command] += 1
        start = f"{self.ids[number]} {self.endpoints[number]}@1 ".encode()
        if command == "CLUSTER SHARDS":
            return self.shards
        if command == "ACL LIST":
            return self.encoded(["user default on nopass ~* &* +@all"])
        if command == "CLUSTER NODES":
            return self.encoded(self.nodes.replace(start, start + b"myself,", 1))
        info = f"run_id:{self.ids[number]}\r\nrole:{'master' if number < self.shard_count else 'slave'}\r\ncluster_enabled:1\r\n"
        return self.encoded({"CLUSTER MYID": self.ids[number], "CLUSTER INFO": "cluster_state:ok\r\n"}.get(command, info if "INFO" in command else []))

    def answer(self, number: int, words: list[str]) -> bytes:
        return self.reply(number, " ".join(words[:2]))

    def serve(self) -> None:
        """The tools send these requests one at a time, so each is one segment."""
        while self.is_running:
            for key, _ in self.selector.select(0.05):
                number, end = key.data
                if end is self.listeners[number]:
                    connection = end.accept()[0]
                    self.selector.register(connection, selectors.EVENT_READ, (number, connection))
                elif request := end.recv(65536):
                    end.sendall(self.answer(number, request.decode().split("\r\n")[2::2]))
                else:
                    self.selector.unregister(end)
                    end.close()
