"""The servers that the tables compare, and the runs of their load generators."""
import json
import pathlib
import re
import signal
import sys
from collections.abc import Sequence
from typing import Any, NoReturn, Protocol

from bench.vhost.shape_list import MTU, Shape
from lab import BUILD, ROOT, Missing, Processes, stock
from lab.measure.generator import Run
from lab.vhost import CLIENT_CORE, NODE, SERVER_CORE, Link, generator_command, node_command

REDIS_PORT, VALKEY_PORT, VALKEY = 7379, 7380, "valkey-9.1"
SERVER_MB, CLIENT_MB = 2048, 256
JUMBO_MBUFS = 16383


def fail(what: str) -> NoReturn:
    sys.exit(f"bench: {what}")


class Pollis:
    name = "pollis"

    def __init__(self, processes: Processes, options: Sequence[object] = ("--rx-mbufs", "65535"), mtu: int = MTU, binary: str = NODE,
                 name: str = "pollis") -> None:
        self.mtu, self.binary = mtu, binary
        self.link = Link(processes.folder, name)
        self.node = processes.serve(name, node_command(self.link.vhost(), SERVER_MB, "--mtu", mtu, "--idle-mode", "busy", *options, program=binary))

    def command(self) -> list[Any]:
        return generator_command(self.link.virtio(), CLIENT_MB, "--mtu", self.mtu)

    def rest(self, resting: bool) -> None:
        self.node.send_signal(signal.SIGSTOP if resting else signal.SIGCONT)


def card_profile(folder: str) -> list[object]:
    """Writes the profile of net_vhost with only the checksum offloads, and returns the options for it."""
    shipped = pathlib.Path(ROOT, "drivers-config/net_vhost.conf").read_text()
    pathlib.Path(folder, "net_vhost.conf").write_text(re.sub(r"(?m)^([rt]x-offloads) .*", r"\1 tcp-checksum", shipped))
    return ["--profile-dir", folder]


def pollis_for(processes: Processes, shape: Shape, binary: str = NODE, name: str = "pollis") -> Pollis:
    options = ["--rx-mbufs", 65535 if shape.mtu == MTU else JUMBO_MBUFS, *(card_profile(processes.folder) if shape.card else [])]
    return Pollis(processes, options=options, mtu=shape.mtu, binary=binary, name=name)


class Redis:
    baseline = "redis-server"  # the default program, which --stock replaces

    def __init__(self, processes: Processes, name: str = "redis", program: str | None = None,
                 port: int = REDIS_PORT, options: Sequence[object] = ()) -> None:
        self.name, self.port = name, port
        self.server = processes.serve(name, [
            "taskset", "-c", SERVER_CORE, program or Redis.baseline, "--port", port, "--bind", "127.0.0.1", "--save", "",
            "--appendonly", "no", "--dir", processes.folder, *options])

    def command(self) -> list[Any]:
        return ["taskset", "-c", CLIENT_CORE, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"127.0.0.1:{self.port}"]

    def rest(self, resting: bool) -> None:
        """It sleeps when nobody asks."""


class Server(Protocol):
    name: str

    def command(self) -> list[Any]:
        """Its client, which options follow."""


class RestingServer(Server, Protocol):
    def rest(self, resting: bool) -> None:
        """Uses no processor until it is told to go on."""


def client(processes: Processes, server: Server, options: Sequence[object]) -> Run:
    out = processes.run([*server.command(), "--json", "--quiet", *options])
    if out.returncode != 0:
        fail(f"the client of {server.name} ended with status {out.returncode}: {out.stderr[-1000:]}\n"
             f"command: {' '.join(out.args)}")
    return json.loads(out.stdout)


def check_run(what: str, run: Run) -> None:
    if run["errors"] or run["wrong"] or run["missing"] or run["misses"]:
        fail(f"{what}: {run['errors']} errors, {run['wrong']} wrong, {run['missing']} missing, "
             f"{run['misses']} misses; first error: {run['first_error']}")


def best(runs: list[Run]) -> Run:
    return max(runs, key=lambda run: run["rps"])


def run_once(processes: Processes, server: RestingServer, shape: Shape, seconds: float) -> Run:
    server.rest(False)
    run = client(processes, server, shape.options(seconds))
    server.rest(True)
    check_run(f"{server.name} {shape.name}", run)
    return run


def measure(processes: Processes, servers: Sequence[RestingServer], shape: Shape, rounds: int, seconds: float) -> list[Run]:
    runs: dict[str, list[Run]] = {server.name: [] for server in servers}
    for _ in range(rounds):
        for server in servers:
            runs[server.name].append(run_once(processes, server, shape, seconds))
    return [best(runs[server.name]) for server in servers]


def load(processes: Processes, servers: Sequence[RestingServer], shape: Shape) -> None:
    for server in servers:
        server.rest(False)
        client(processes, server, ["--load-only", "--connections", 16, "--value-size", shape.value, "--keys", shape.keys])
        server.rest(True)


def checked(processes: Processes, server: Server, name: str, options: Sequence[object]) -> Run:
    run = client(processes, server, options)
    check_run(name, run)
    return run


def baseline_of(version: str) -> str:
    if version not in stock.VERSIONS:
        fail(f"--stock takes one of {', '.join(stock.VERSIONS)}")
    return stock.find(version).server


def find_valkey() -> str | None:
    """Returns the program of the second baseline, or says why it is left out."""
    try:
        return stock.find(VALKEY).server
    except Missing as missing:
        print(f"bench: Valkey is left out: {missing}", file=sys.stderr)
        return None
