"""The table "loss": our stack beside the kernel's, over wires that lose frames."""
import subprocess
from typing import Any

from bench.vhost.servers import REDIS_PORT, Pollis, Redis, Server, checked, client
from bench.vhost.shape_list import HUGE_VALUE
from lab import BUILD, Namespace, Processes
from lab.measure.header import say_verdict
from lab.vhost import CLIENT_CORE, SERVER_CORE

LOSSES, LOSS_DELAY_US, LOSS_KEYS, LOSS_P999_MIN = (0, 0.1, 1, 5), 50, 100, 10  # percent, each way; a round trip is twice the delay
LOSS_NAMESPACES, LOSS_IPS = ("pollis-loss-a", "pollis-loss-b"), ("10.78.0.1", "10.78.0.2")


class Kernels:
    """redis-server and its client, each in a namespace of its own, on a wire that misbehaves (tests/bench/shim.c)."""
    name = "kernel"

    def __init__(self, processes: Processes, faults: str) -> None:
        self.processes = processes
        taps = [option for i in (0, 1) for option in ("--vdev", f"net_tap{i},iface=loss{i}")]
        self.shim = processes.serve("shim", [f"{BUILD}/tests/bench/bench_shim", "--no-huge", "-m", 128, "--no-pci", "--no-shconf", "--no-telemetry",
                                             "-l", CLIENT_CORE, *taps, "--", faults], "ready")
        self.spaces = [Namespace(name) for name in LOSS_NAMESPACES]
        for i, (space, ip) in enumerate(zip(self.spaces, LOSS_IPS)):
            subprocess.run(["ip", "link", "set", f"loss{i}", "netns", space.name], check=True)
            space.ip("addr", "add", f"{ip}/24", "dev", f"loss{i}")
            space.ip("link", "set", f"loss{i}", "up")
        self.server = processes.serve("kernel", ["ip", "netns", "exec", LOSS_NAMESPACES[1], "taskset", "-c", SERVER_CORE, Redis.baseline,
                                                 "--port", REDIS_PORT, "--protected-mode", "no", "--save", "", "--appendonly", "no",
                                                 "--dir", processes.folder])

    @staticmethod
    def command() -> list[Any]:
        return ["ip", "netns", "exec", LOSS_NAMESPACES[0], "taskset", "-c", SERVER_CORE, f"{BUILD}/app/bench/pollis-bench-sockets",
                "--server", f"{LOSS_IPS[1]}:{REDIS_PORT}"]

    def end(self) -> None:
        self.processes.stop(self.server)
        self.processes.stop(self.shim)
        for space in self.spaces:
            space.remove()


def loss_row(processes: Processes, server: Server, loss: float, seconds: float) -> tuple[float, float]:
    """(p50 and p99.9 of a small request, MB/s of values of 100 KB, both ways)"""
    client(processes, server, ["--load-only", "--connections", 1, "--value-size", 64, "--keys", LOSS_KEYS])
    small = checked(processes, server, "loss", ["--connections", 16, "--value-size", 64, "--keys", LOSS_KEYS, "--seconds", seconds])
    client(processes, server, ["--load-only", "--connections", 1, "--value-size", HUGE_VALUE, "--keys", LOSS_KEYS])
    large = checked(processes, server, "loss", ["--connections", 1, "--pipeline", 8, "--value-size", HUGE_VALUE, "--keys", LOSS_KEYS, "--mix", "1:1",
                                                "--seconds", seconds])
    goodput = large["rps"] * HUGE_VALUE / 1e6
    print(f"{server.name:<7} {loss:>6} {small['rps']:>10.0f} {small['p50_us']:>8.0f} {small['p99_us']:>8.0f} "
          f"{small['p999_us']:>9.0f} {goodput:>8.1f}", flush=True)
    return small["p999_us"], goodput


def loss_table(processes: Processes, seconds: float) -> bool:
    print(f"\n{'stacks':<7} {'loss %':>6} {'requests/s':>10} {'p50 us':>8} {'p99 us':>8} {'p99.9 us':>9} {'MB/s':>8}")
    good = True
    for loss in LOSSES:
        faults = f"loss={loss},delay={LOSS_DELAY_US},seed=1"
        node = Pollis(processes, options=("--net-impair", faults))
        ours = loss_row(processes, node, loss, seconds)
        processes.stop(node.node)
        kernels = Kernels(processes, faults)
        try:
            theirs = loss_row(processes, kernels, loss, seconds)
        finally:
            kernels.end()
        good &= say_verdict(ours[1] >= theirs[1], f"{loss} % lost: {ours[1]:.0f} MB/s against {theirs[1]:.0f}; wanted: at least as many")
        if loss == 0.1:
            good &= say_verdict(ours[0] * LOSS_P999_MIN <= theirs[0], f"{loss} % lost: p99.9 {ours[0]:.0f} us against {theirs[0]:.0f}; wanted: a tenth")
    return good
