"""The table "tls": GET over TLS beside Valkey, and latency during handshakes."""
import statistics
import subprocess
from collections.abc import Sequence
from typing import Any

from bench.vhost.servers import VALKEY_PORT, Pollis, Redis, RestingServer, best, checked, median_p99
from bench.vhost.shape_list import Shape
from lab import BUILD, ROOT, Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict
from lab.network import isolate
from lab.tls import Certificates
from lab.vhost import CLIENT_CORE, SERVER_CORE, node_command

TLS_KEYS, TLS_RATIO_MIN, HANDSHAKES, HANDSHAKES_SHARE_MIN, HANDSHAKES_P99_MAX = 100000, 3, 500, 0.98, 2
TAP, TAP_NODE_IP, TAP_KERNEL_IP, TAP_MB = "pollis-bench", "10.79.0.2", "10.79.0.1", 512


class Neighbour:
    """A server whose generator shares its core, so that the other core is free for handshakes."""

    def __init__(self, name: str, host: str, port: int) -> None:
        self.name, self.host, self.port = name, host, port

    def command(self) -> list[Any]:
        return ["taskset", "-c", SERVER_CORE, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{self.host}:{self.port}"]


def tls_directives(port: int, directives: Sequence[str]) -> list[object]:
    """Clients show no certificate: one core could not also do that part of 500 handshakes a second for both sides."""
    return ["--port", 0, "--tls-port", port, "--tls-auth-clients", "no", *directives]


def tls_throughput(processes: Processes, servers: Sequence[RestingServer], tls: Sequence[str], seconds: float, rounds: int) -> bool:
    print(f"\n{'shape over TLS':<16} {'pollis/s':>9} {'valkey/s':>9} {'ratio':>6} {'cycles/req':>10} {'p99 us':>8} {'valkey p99':>10}  busy")
    ratios = []
    for shape in (Shape("get", 64, 1, 64, TLS_KEYS), Shape("get", 64, 16, 64, TLS_KEYS)):
        runs: list[list[Run]] = [[], []]
        for _ in range(rounds):
            for server, its_runs in zip(servers, runs):
                server.rest(False)
                its_runs.append(checked(processes, server, shape.name, [*tls, "--load", *shape.options(seconds)]))
                server.rest(True)
        pollis, valkey = map(best, runs)
        ratios.append(pollis["rps"] / valkey["rps"])
        print(f"{shape.name:<16} {pollis['rps']:>9.0f} {valkey['rps']:>9.0f} {ratios[-1]:>6.1f} {pollis['cycles_per_request']:>10.0f} "
              f"{pollis['p99_us']:>8.1f} {valkey['p99_us']:>10.1f}  {100 * pollis['server_busy']:.0f} %", flush=True)
    return say_verdict(ratios[0] >= TLS_RATIO_MIN, f"GET over TLS is {ratios[0]:.1f} times Valkey without pipelining; wanted: at least {TLS_RATIO_MIN}")


def beside_handshakes(processes: Processes, server: Neighbour, options: Sequence[object]) -> Run:
    others = processes.serve("handshakes", ["taskset", "-c", CLIENT_CORE, f"{ROOT}/tests/bench/vhost/handshakes.py", server.host, server.port, HANDSHAKES],
                             "started", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    run = checked(processes, server, "tls, handshakes", options)
    run["handshakes"] = float(others.communicate(timeout=20)[0])
    return run


def handshake_row(processes: Processes, server: Neighbour, tls: Sequence[str], seconds: float, rounds: int) -> tuple[float, float]:
    """Returns the rate of handshakes, and the factor by which they raise p99. Few connections keep p99 low, so that a delay shows."""
    options = [*tls, "--load", *Shape("get", 4, 1, 64, 1000).options(seconds)]
    pairs = [(checked(processes, server, "tls, alone", options), beside_handshakes(processes, server, options)) for _ in range(rounds)]
    alone, beside = (median_p99(list(runs)) for runs in zip(*pairs))
    rate = statistics.median(run["handshakes"] for _, run in pairs)
    print(f"{server.name:<8} {rate:>12.0f} {beside:>8.1f} {alone:>8.1f} {beside / alone:>6.2f}", flush=True)
    return rate, beside / alone


def tls_table(processes: Processes, program: str, seconds: float, rounds: int) -> bool:
    isolate()  # for the tap device
    files = Certificates(processes.folder)
    tls, directives = files.cli_options(), ["--tls-cert-file", files.cert, "--tls-key-file", files.key]
    valkey = Redis(processes, "valkey", program, VALKEY_PORT, tls_directives(VALKEY_PORT, directives))
    ours = Pollis(processes, options=["--rx-mbufs", 65535, *tls_directives(6379, directives)])
    good = tls_throughput(processes, (ours, valkey), tls, seconds, rounds)
    processes.stop(ours.node)

    node = processes.serve("tap", node_command(f"net_tap0,iface={TAP}", TAP_MB, "--idle-mode", "adaptive", *tls_directives(6379, directives),
                                               ip=f"{TAP_NODE_IP}/24"))
    subprocess.run(["ip", "addr", "add", f"{TAP_KERNEL_IP}/24", "dev", TAP], check=True)
    print(f"\n{'server':<8} {'handshakes/s':>12} {'p99 us':>8} {'without':>8} {'times':>6}")
    rate, times = handshake_row(processes, Neighbour("pollis", TAP_NODE_IP, 6379), tls, seconds, rounds)
    processes.stop(node)
    handshake_row(processes, Neighbour("valkey", "127.0.0.1", VALKEY_PORT), tls, seconds, rounds)
    processes.stop(valkey.server)
    return say_verdict(rate >= HANDSHAKES_SHARE_MIN * HANDSHAKES and times <= HANDSHAKES_P99_MAX,
                       f"{rate:.0f} handshakes a second raise p99 {times:.2f} times; wanted: at most {HANDSHAKES_P99_MAX} times at {HANDSHAKES}") and good
