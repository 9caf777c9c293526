"""A server with default settings on a port of 127.0.0.1, and what it costs in memory and CPU time."""
import itertools
import os
import pathlib
import re
import tempfile
from collections.abc import Iterable
from typing import Any

from lab import Connection, Down, keeper, wait_until
from lab.measure.local import pipeline, process_seconds
from lab.measure.programs import Program
from lab.process import Processes
from lab.resp import fields

PATIENCE_S = 300
POLL_S = 0.02
PORTS = itertools.cycle(range(7001, 17000))


class Server:
    """It saves nothing by itself. It ends with the block of processes."""

    def __init__(self, processes: Processes, program: Program, *options: object, password: str = "") -> None:
        self.processes, self.program, self.options, self.password = processes, program, options, password
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=processes.folder))
        self.address = ("127.0.0.1", next(PORTS))
        self.endpoint = "{}:{}".format(*self.address)

    def start(self) -> "Server":
        """Returns when the server has loaded its files."""
        login = ["--requirepass", self.password, "--masterauth", self.password] if self.password else []
        family, _, version = self.program.name.partition("-")
        if family == "redis" and [*map(int, version.split("."))] >= [8, 12]:  # or it refuses a bus without TLS
            login += ["--cluster-bus-port-protected-mode", "no"]
        self.process = self.processes.serve(self.folder.name, [
            self.program.path, "--port", self.address[1], "--dir", self.folder, "--save", "", "--enable-debug-command", "yes",
            "--repl-diskless-sync-delay", 0, *login, *self.options])
        self.link = self.connect()
        self.await_field("persistence", "loading", "0")
        self.pids = [self.process.pid, *keeper.keepers_of(self.process.pid)]
        return self

    def connect(self) -> Connection:
        link = wait_until(lambda: Connection(self.address, PATIENCE_S), "the server accepts clients", tolerate=(Down,))
        if self.password:
            link.call("AUTH", self.password)
        return link

    def stop(self) -> None:
        self.link.close()
        self.processes.stop(self.process)

    def call(self, *words: object) -> Any:
        return self.link.call(*words)

    def field(self, section: str, name: str) -> str | None:
        return fields(self.call("INFO", section)).get(name)

    def number(self, section: str, name: str) -> int:
        return int(fields(self.call("INFO", section))[name])

    def await_field(self, section: str, name: str, value: object) -> None:
        wait_until(lambda: self.field(section, name) == str(value), f"{self.program.name} has {name}:{value}", PATIENCE_S, every=POLL_S)

    def load(self, batches: Iterable[bytes]) -> None:
        """The connection is closed afterwards, so that its buffers do not count."""
        with self.connect() as link:
            for requests in batches:
                pipeline(link.socket, requests, self.program.name)

    def follow(self, primary: "Server") -> None:
        self.call("REPLICAOF", *primary.address)
        self.await_field("replication", "master_link_status", "up")

    def resident_bytes(self) -> int:
        """Without the pages of the program and its libraries."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return sum(int(kb) << 10 for kb in re.findall(r"^Rss(?:Anon|Shmem):\s*(\d+)", status, re.M))

    def seconds(self) -> float:
        """The CPU time of all threads, of the children that have ended, and of a node's keeper."""
        stat = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        children = (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")
        return children + sum(map(process_seconds, self.pids))
