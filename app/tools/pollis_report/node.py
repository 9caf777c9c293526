"""Commands, and temporary nodes on this machine."""
from __future__ import annotations

import contextlib
import os
import pathlib
import re
import secrets
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

from pollis_report.report import Failure, Report

START_S = 60
COMMAND_S = 30
WORTH_SHOWING = re.compile(r" \* (profile of|port \d|interface |The link)| # (?!Pollis|Config|User|Cluster state)")


def run(argv: Sequence[str], given: str = "", seconds: float = COMMAND_S) -> str:
    try:
        out = subprocess.run(argv, input=given, capture_output=True, text=True, timeout=seconds,
                             check=False)
    except subprocess.TimeoutExpired:
        raise Failure(f"no result within {seconds:.0f} s") from None
    except OSError as error:
        raise Failure(f"{argv[0]}: {error.strerror}") from None
    if out.returncode != 0:
        raise Failure((out.stderr + out.stdout).strip()[-300:] or f"status {out.returncode}")
    return out.stdout


def read(path: str) -> str:
    try:
        return pathlib.Path(path).read_text(encoding="utf-8", errors="replace").strip()
    except OSError:
        return ""


def fields(info: str) -> dict[str, str]:
    return dict(re.findall(r"^(\w+):(\S*)", info, re.MULTILINE))


def wait_for(what: str, holds: Callable[[], object], seconds: float = START_S, every: float = 0.02) -> float:
    """Returns the seconds that it took."""
    began = time.monotonic()
    while not holds():
        if time.monotonic() > began + seconds:
            raise Failure(f"waited {seconds:.0f} s in vain until {what}")
        time.sleep(every)
    return time.monotonic() - began


class Node:
    """A temporary node. near is the command prefix of its clients, or None if it has none."""

    def __init__(self, folder: str, port: int) -> None:
        self.folder, self.port = folder, port
        self.password = secrets.token_hex(16)
        self.near: list[str] | None = None
        self.address = ""

    def start(self, argv: Sequence[str], directives: str = "") -> None:
        config = pathlib.Path(self.folder, "pollis.conf")
        config.write_text(f'port {self.port}\nrequirepass {self.password}\nsave ""\nmaxclients 500\n'
                          f'masterauth {self.password}\n{directives}'
                          f'dir "{self.folder}"\nunixsocket "{self.folder}/socket"\n')
        with open(f"{self.folder}/log", "wb") as log:
            self.process = subprocess.Popen(
                [*argv, "--config", str(config)], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**os.environ, "RUNTIME_DIRECTORY": self.folder})

    def await_ready(self) -> None:
        deadline = time.monotonic() + START_S
        while "Ready to accept" not in self.log():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise Failure((self.log().splitlines() or ["it has logged nothing"])[-1])
            time.sleep(0.05)
        self.address = self.ask("CONFIG", "GET", "ip").split()[1].partition("/")[0]

    def stop(self) -> int:
        self.process.terminate()
        try:
            return self.process.wait(COMMAND_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()

    def log(self) -> str:
        return read(f"{self.folder}/log")

    def ask(self, *words: str, given: str = "", remote: bool = False) -> str:
        way = (self.remote("redis-cli") if remote
               else ["redis-cli", "-s", f"{self.folder}/socket", "-a", self.password])
        return run([*way, "--no-auth-warning", *(["-x"] if given else []), *words], given).strip()

    def use_client(self, near: list[str]) -> None:
        """Makes sure that the other machine reaches this node, and no other server."""
        self.near = near
        if fields(self.ask("INFO", "server", remote=True)).get("run_id") != fields(
                self.ask("INFO", "server"))["run_id"]:
            raise Failure(f"another server answers at {self.address}:{self.port}")

    def remote(self, program: str) -> list[str]:
        return [*(self.near or []), program, "-h", self.address, "-p", str(self.port),
                "-a", self.password]

    def counters(self) -> dict[str, float]:
        pairs = re.findall(r"^(\w+):([\d.]+)\s*$", self.ask("INFO", "dpdk"), re.MULTILINE)
        return {name: float(value) for name, value in pairs}


@contextlib.contextmanager
def started(report: Report, argv: Sequence[str], port: int, directives: str = "") -> Iterator[Node]:
    with tempfile.TemporaryDirectory(prefix="pollis-report-") as folder:
        node = Node(folder, port)
        node.start(argv, directives)
        try:
            node.await_ready()
            yield node
        finally:
            status = node.stop()
            for line in filter(WORTH_SHOWING.search, node.log().splitlines()):
                report.quote_once("  log: " + re.split(r" [*#] ", line, maxsplit=1)[-1])
        if status != 0:
            raise Failure(f"the node ended with status {status}")
