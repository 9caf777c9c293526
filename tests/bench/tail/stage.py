"""A node on the simulated card (card.c), with its keys, its clients and its peers."""
import contextlib
import json
import os
import socket
import tempfile
from collections.abc import Callable, Sequence
from typing import Any

from lab import PORT, Processes, wait_until
from lab.process import run
from lab.resp import Connection, Down, fields
from lab.settings import BUILD, OPEN

NODE_IP, HOST_IP, TAP = "10.77.0.2", "10.77.0.1", "tail0"
NODE_MB, KEYS, PROBES_PER_S, PATIENCE_S = 1100, 1000000, 50000, 60
COMMON = ("--save", "", "--keeper-timeout", 0, "--repl-diskless-sync-delay", 0, *OPEN)
State = dict[str, Any]


def until(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, what, PATIENCE_S, every=0.005)


class Server(Connection):
    def __init__(self, host: str, port: int) -> None:
        def connect() -> bool:
            Connection.__init__(self, (host, port))
            return True
        wait_until(connect, f"{host}:{port} listens", PATIENCE_S, tolerate=(Down,))
        self.socket.settimeout(PATIENCE_S)
        self.address = (host, port)

    def field(self, section: str, name: str) -> str:
        return fields(self.call("INFO", section))[name]

    def await_field(self, section: str, name: str, value: str) -> None:
        until(lambda: self.field(section, name) == value, f"{name} is {value}")

    def take_all_slots(self) -> None:
        self.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        until(lambda: b"state:ok" in self.call("CLUSTER", "INFO"), "the cluster is ok")


class Stage(contextlib.ExitStack):
    """With spare_core, both lcores share core 1, and helper threads have core 0."""

    def __init__(self, program: str, options: Sequence[object], spare_core: bool) -> None:
        super().__init__()
        with contextlib.ExitStack() as undo:
            undo.push(self)
            self.processes = self.enter_context(Processes())
            self.start(program, options, spare_core)
            undo.pop_all()

    def start(self, program: str, options: Sequence[object], spare_core: bool) -> None:
        ours, its = socket.socketpair()
        with its:
            self.process = self.processes.start("node", [
                "taskset", "-c", "0,1", program, "--lcores", f"0@{int(spare_core)},1@1", "--in-memory", "-m", NODE_MB,
                "--no-pci", "--no-telemetry", "--vdev", "net_null0,no-rx=1", "--", "--ip", f"{NODE_IP}/24",
                "--idle-mode", "busy", "--dir", self.processes.folder, "--rx-mbufs", 16383,
                "--auto-aof-rewrite-percentage", 0, *COMMON, *options],
                env={**os.environ, "TAIL_TAP": TAP, "TAIL_FD": str(its.fileno())}, pass_fds=[its.fileno()])
        self.callback(self.process.kill)
        ours.settimeout(PATIENCE_S)
        self.orders = self.enter_context(self.enter_context(ours).makefile("rw"))
        self.await_load()
        run("ip", "addr", "add", f"{HOST_IP}/24", "dev", TAP)
        run("ip", "link", "set", TAP, "txqueuelen", "10000", "up")
        self.node = self.enter_context(Server(NODE_IP, PORT))
        if "--cluster-enabled" in options:
            self.node.take_all_slots()
        self.fill(KEYS, "SET key:@n @v64")

    def peer(self, *options: object) -> Server:
        """Starts another node, on kernel sockets behind the tap. It is this tree's with any program."""
        port = PORT + len(self.processes.logs)
        self.callback(self.processes.start(f"peer{port}", [
            "taskset", "-c", 0, f"{BUILD}/app/pollis", "--port", port, "--bind", HOST_IP,
            "--dir", tempfile.mkdtemp(dir=self.processes.folder), *COMMON, *options]).kill)
        return self.enter_context(Server(HOST_IP, port))

    def ask(self, order: str) -> State:
        line = ""
        with contextlib.suppress(OSError):
            print(order, file=self.orders, flush=True)
            line = self.orders.readline()
        state: State = json.loads(line or "{}")
        if state.get("errors") != 0:
            raise AssertionError(f"the node failed:\n{self.processes.log(self.process)[-1500:]}")
        return state

    def load(self, template: str, *, connections: int = 1, depth: int = 1, rate: int = 0,
             count: int = 1 << 60, keys: int = KEYS) -> None:
        self.ask(f"load {connections} {depth} {rate} {count} {keys} {template}")

    def await_load(self) -> None:
        until(lambda: self.ask("state")["left"] == 0, "the neighbours have their replies")

    def fill(self, count: int, template: str, depth: int = 32, keys: int = KEYS) -> None:
        self.load(template, connections=8, depth=depth, count=count, keys=keys)
        self.await_load()

    def probe(self, template: str = "GET key:@r") -> None:
        """Begins the measurement."""
        self.ask(f"probe {PROBES_PER_S} {KEYS} {template}")

    def run(self, seconds: float = 0.3) -> None:
        until(lambda: self.ask("state")["seconds"] > seconds, "the time is over")

    def stop(self) -> State:
        state = self.ask("stop")
        self.await_load()
        return state
