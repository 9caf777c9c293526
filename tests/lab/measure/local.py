"""Servers on Unix sockets, and the CPU time that they use for a deep pipeline.

    with servers([OURS, peer("valkey-9.1")]) as (ours, theirs):
        seconds = ours.cost(encode([b"GET", b"key"] for _ in range(1000)))

The thread that runs commands has one core. All other threads and the client share the other.
"""
import contextlib
import os
import pathlib
import select
import socket
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from lab.expect import check, wait_until
from lab.measure.programs import Program
from lab.needs import Hugepages
from lab.network import isolate, take_down_on_signals
from lab.process import Processes
from lab.resp import Down, LocalConnection, fields, request
from lab.vhost import CLIENT_CORE, SERVER_CORE, node_command

MEMORY_MB = 1024
PATIENCE_S = 120
CPUCLOCK_SCHED = 2
LAST_REPLY = b"end of the pipeline\r\n"


def encode(commands: Iterable[Sequence[bytes]]) -> bytes:
    return b"".join(map(request, commands))


def pipeline(link: socket.socket, requests: bytes, name: str) -> None:
    """Sends and receives at the same time. Replies are only searched for errors."""
    unsent, tail = memoryview(requests + encode([(b"ECHO", LAST_REPLY[:-2])])), b"\r\n"
    while not tail.endswith(LAST_REPLY):
        readable, writable, _ = select.select([link], [link] if unsent else [], [], PATIENCE_S)
        check(readable or writable, f"{name} answers")
        if writable:
            unsent = unsent[link.send(unsent[:1 << 20], socket.MSG_DONTWAIT):]
        if readable:
            received = link.recv(1 << 20)
            check(received, f"{name} keeps the connection")
            tail = tail[-len(LAST_REPLY):] + received
            error = tail.find(b"\r\n-") if b"-" in tail else -1
            check(error < 0, f"{name} answers {tail[error + 2:error + 200]!r}")


def process_seconds(pid: int) -> float:
    """The CPU time of all threads so far, with those that have ended."""
    return time.clock_gettime(~pid << 3 | CPUCLOCK_SCHED)  # clock_getcpuclockid(3)


def threads_of(pid: int) -> list[pathlib.Path]:
    return list(pathlib.Path(f"/proc/{pid}/task").iterdir())


def data_lcore_of(pid: int) -> pathlib.Path:
    return next(thread for thread in threads_of(pid)
                if os.sched_getaffinity(int(thread.name)) == {SERVER_CORE})


def cpu_seconds(thread: pathlib.Path) -> float:
    """While the thread runs, the figure lags by up to one tick of the kernel."""
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


class LocalServer:
    def __init__(self, processes: Processes, program: Program) -> None:
        self.processes = processes
        self.name, self.path, self.is_node = program
        self.folder = tempfile.mkdtemp(dir=processes.folder)
        self.start()

    def start(self) -> None:
        """Returns when the server has loaded its file."""
        options = ["--unixsocket", f"{self.folder}/socket", "--dir", self.folder,
                   "--enable-debug-command", "yes"]
        label = os.path.basename(self.folder)
        if not self.is_node:
            self.process = self.processes.serve(label, [self.path, "--port", 0, "--save", "", *options])
            self.thread = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}")
            os.sched_setaffinity(self.process.pid, {SERVER_CORE})
        else:
            self.process = self.processes.serve(label, node_command(
                f"net_tap0,iface={label}", MEMORY_MB, "--idle-mode", "adaptive", *options,
                program=self.path))
            self.thread = data_lcore_of(self.process.pid)
        wait_until(self.connect, "the server accepts clients", tolerate=(Down,))
        wait_until(lambda: self.field("persistence", "loading") == 0, "the file is loaded",
                   PATIENCE_S, every=0.02)

    def connect(self) -> bool:
        self.link = LocalConnection(f"{self.folder}/socket")
        self.link.socket.settimeout(PATIENCE_S)
        return True

    def restart(self) -> None:
        self.link.close()
        self.processes.stop(self.process)
        self.start()

    def call(self, *words: object) -> Any:
        return self.link.call(*words)

    def field(self, section: str, name: str) -> int:
        return int(fields(self.call("INFO", section))[name])

    def clear(self) -> None:
        self.call("FLUSHALL", "SYNC")
        self.await_sleep()  # Pollis frees the keys after the reply

    def await_sleep(self) -> None:
        wait_until(lambda: ") R " not in (self.thread / "stat").read_text(),
                   "the thread that runs commands sleeps", PATIENCE_S, every=0.0002)

    def pipeline(self, requests: bytes) -> None:
        pipeline(self.link.socket, requests, self.name)

    def seconds(self) -> float:
        self.await_sleep()
        return process_seconds(self.process.pid)

    def cost(self, requests: bytes) -> float:
        """A data lcore's CPU time includes polling for the client, and its busy cycles include the
        time in which it was preempted. Both are upper bounds, and the lower one counts."""
        busy_before = self.busy_seconds() if self.is_node else 0
        before, own_before = self.seconds(), cpu_seconds(self.thread)
        self.pipeline(requests)
        used, own = self.seconds() - before, cpu_seconds(self.thread) - own_before
        polling = max(own - (self.busy_seconds() - busy_before), 0) if self.is_node else 0
        return used - polling

    def busy_seconds(self) -> float:
        info = fields(self.call("INFO", "dpdk"))
        return int(info["busy_cycles"]) / int(info["tsc_hz"])


@contextlib.contextmanager
def servers(programs: Sequence[Program]) -> Iterator[list[LocalServer]]:
    isolate()
    take_down_on_signals()
    os.sched_setaffinity(0, {CLIENT_CORE})
    nodes = sum(program.is_node for program in programs)
    with Hugepages(nodes * MEMORY_MB), Processes() as processes:
        yield [LocalServer(processes, program) for program in programs]
