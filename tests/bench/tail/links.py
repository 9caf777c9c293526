"""The latency of a GET on real links, as its client sees it. These figures need a quiet machine."""
import contextlib
import statistics
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence

from bench.tail.neighbours import CLUSTER, meet
from bench.tail.stage import COMMON, KEYS, NODE_MB, Server
from lab import BUILD, KERNEL_IP, NODE_IP, OPEN, PORT, Processes, run, stock
from lab.measure.generator import Run, reports
from lab.shared import HOST_IP, PEER_IP, Host
from lab.vhost import Link, generator_command, node_command

CLIENT_MB, RATE, SECONDS = 256, 20000, 0.4
PIPELINE = ("--pipeline", 1000, "--aside", "GET {key}")
Rows = Iterator[tuple[str, Run]]


class Generator:
    def __init__(self, processes: Processes, argv: Sequence[object]) -> None:
        self.processes, self.argv = processes, [*argv, "--json", "--quiet", "--keys", KEYS]
        reports(processes, [*self.argv, "--load-only", "--pipeline", 64])

    def measure(self, *options: object) -> Run:
        return reports(self.processes, [*self.argv, "--rate", RATE, "--seconds", SECONDS, "--warm-up", 0.05, *options])[0]

    def rows(self) -> Rows:
        yield "nothing", self.measure("--pipeline", 1000)
        yield "1x1000-gets", self.measure(*PIPELINE)


def on_sockets(processes: Processes, host: str) -> Generator:
    return Generator(processes, ["taskset", "-c", 0, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{host}:{PORT}"])


def vhost(program: str) -> Rows:
    with Processes() as processes:
        link = Link(processes.folder)
        processes.serve("node", node_command(link.vhost(), NODE_MB - CLIENT_MB, "--idle-mode", "busy", program=program))
        yield from Generator(processes, generator_command(link.virtio(), CLIENT_MB)).rows()


def tap(program: str, lcores: str) -> Rows:
    with Processes() as processes:
        processes.serve("node", [program, "--lcores", lcores, "--in-memory", "-m", NODE_MB, "--no-pci", "--no-telemetry",
                                 "--vdev", "net_tap0,iface=dtap0", "--", "--ip", f"{NODE_IP}/24", *COMMON])
        run("ip", "addr", "add", f"{KERNEL_IP}/24", "dev", "dtap0")
        run("ip", "link", "set", "dtap0", "up")
        yield from on_sockets(processes, NODE_IP).rows()


def veth(program: str) -> Rows:
    """The replica and the target are the same program on kernel sockets, on the client's core."""
    is_valkey = "valkey" in program
    options = ["--save", "", "--repl-diskless-sync-delay", "0", *OPEN, *CLUSTER]
    with Host() as host, Processes() as processes, contextlib.ExitStack() as connections:
        def peer(port: int) -> Server:
            connections.callback(processes.start(f"peer{port}", [
                "taskset", "-c", 0, program, "--port", port, "--bind", PEER_IP,
                "--dir", tempfile.mkdtemp(dir=processes.folder), *options]).kill)
            other = connections.enter_context(Server(PEER_IP, port))
            meet(node, other)
            return other

        host.start(argv=[*(["taskset", "-c", "1", program] if is_valkey else [
            program, "--no-shconf", "--lcores", "0@0,1@1", "--", "--interface", "eth0"]), *options])
        node = connections.enter_context(Server(HOST_IP, PORT))
        node.take_all_slots()
        generator = on_sockets(processes, HOST_IP)
        yield from generator.rows()
        node.call("SET", "a", "x" * 64)  # in slot 15495
        probes = ("--pipeline", 1000, "--command", "GET a", "--reply", "bulk:64")
        replica = peer(PORT + 1)
        replica.call("CLUSTER", "REPLICATE", node.call("CLUSTER", "MYID"))
        node.await_field("replication", "connected_slaves", "1")
        yield "full-sync", generator.measure(*probes)
        replica.await_field("replication", "master_link_status", "up")
        node.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 15000, "NODE", peer(PORT + 2).call("CLUSTER", "MYID"))
        yield "migration-source", generator.measure(*probes)


LINKS: dict[str, Callable[[str], Rows]] = {
    "vhost": vhost,
    "tap": lambda program: tap(program, "0@0,1@1"),
    "tap-2-lcores": lambda program: tap(program, "0@0,1@1,2@0"),
    "veth": veth,
}


def cell(runs: Sequence[Run]) -> str:
    p50, p99 = (statistics.median(each[name] for each in runs) for name in ("p50_us", "p99_us"))
    load = statistics.median(each["aside"] for each in runs) / SECONDS
    return f"{p50:9.1f}{p99:9.1f}{load:10.0f}"


def print_links(names: Sequence[str], programs: Mapping[str, str], rounds: int) -> None:
    for name in names:
        servers = {**programs, **({"Valkey 9.1": stock.find("valkey-9.1").server} if name == "veth" else {})}
        runs: dict[str, dict[str, list[Run]]] = {}
        for _ in range(rounds):
            for server, program in servers.items():
                for case, each in LINKS[name](program):
                    runs.setdefault(case, {}).setdefault(server, []).append(each)
        print(f"\n{name:17}", *(f"{server[-28:]:>28}" for server in servers), sep=" |")
        print(f"{'in us':17}", *(f"{'p50':>9}{'p99':>9}{'load/s':>10}" for _ in servers), sep=" |")
        for case, its in runs.items():
            print(f"{case:17}", *map(cell, its.values()), sep=" |", flush=True)
