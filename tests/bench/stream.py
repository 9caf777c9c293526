"""Compares the cost of a pipelined SET on a primary with a replica and on one without.

A cost is the time for which the primary works on one request, as in scripts/bench production. It
includes the driver, which on vhost copies every byte of the stream. The two primaries take turns on
one core, and the replica shares the other core with the generator. Each primary is a cluster of one
shard. The lowest cost of the rounds counts.

Needs root, two cores and hugepages, which it reserves. Exit status 2: a target was missed.
"""
import argparse
import contextlib
import signal
from collections.abc import Iterator

from lab import BUILD, NODE_IP, ROOT, Hugepages, Processes, check, wait_until
from lab.measure.generator import Run, reports
from lab.measure.header import print_header, say_verdict
from lab.network import isolate, take_down_on_signals
from lab.resp import LocalConnection
from lab.vhost import CLIENT_CORE, CLIENT_IP, Link, generator_command, node_command, shard_options

TIMES_MAX, TIMES_AIM = 1.5, 1.3
KEYS = {64: 1000000, 1024: 100000}  # by the size of their values
REPLICA_IP = "10.77.0.3"
NODE_MB, CLIENT_MB = 512, 256


class Primary:
    """It is stopped except in running(), because it polls."""

    def __init__(self, processes: Processes, *replicas: str) -> None:
        self.processes, self.shard = processes, (NODE_IP, *replicas)
        self.link, path = Link(processes.folder), f"{processes.folder}/admin.socket"
        self.process = processes.serve("primary", node_command(
            self.link.vhost(), NODE_MB, *self.directives(NODE_IP), "--unixsocket", path,
            "--repl-diskless-sync-delay", 0, "--shutdown-timeout", 0))
        self.admin = LocalConnection(path)
        if not replicas:  # bench_lossless waits by itself
            wait_until(lambda: b"cluster_state:ok" in self.admin.call("CLUSTER", "INFO"), "the cluster is up")
        self.process.send_signal(signal.SIGSTOP)

    def directives(self, ip: str) -> list[object]:
        return [*shard_options(self.processes.folder, ip, self.shard), "--idle-mode", "busy",
                "--dbfilename", f"{ip}.rdb", "--maxclients", 1000, "--rx-mbufs", 16383,
                "--profile-dir", f"{ROOT}/drivers-config"]

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGCONT)
        yield
        self.admin.call("CLIENT", "KILL", "TYPE", "replica")
        self.admin.call("FLUSHALL", "SYNC")
        self.process.send_signal(signal.SIGSTOP)

    def measure(self, size: int, seconds: float) -> Run:
        load = ["--json", "--quiet", "--load", "--mix", "0:100", "--connections", 64, "--pipeline", 16,
                "--value-size", size, "--keys", KEYS[size], "--seconds", seconds]
        with self.running():
            if len(self.shard) == 1:
                return reports(self.processes, generator_command(self.link.virtio(), CLIENT_MB, *load))[0]
            run, replica = reports(self.processes, node_command(
                self.link.virtio(), NODE_MB, *self.directives(REPLICA_IP),
                "run", "--ip", f"{CLIENT_IP}/24", "--server", NODE_IP, *load,
                ip=f"{REPLICA_IP}/24", core=CLIENT_CORE, program=f"{BUILD}/tests/bench/bench_lossless"))
        check(replica["replicated_bytes"] >= (KEYS[size] + run["requests"]) * size,
              f"the replica did not keep up: {replica}, {run['requests']} requests")
        return run


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=0.5, help="of each run (0.5)")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each size and primary (5)")
    options = parser.parse_args()
    print_header()
    isolate()
    take_down_on_signals()
    print(f"\n{'shape':<20} {'alone ns':>9} {'with a replica ns':>18} {'times':>6}")
    worst = 0.0
    with Hugepages(3 * NODE_MB), Processes() as first, Processes() as second:
        primaries = Primary(first), Primary(second, REPLICA_IP)
        for size in KEYS:
            rounds = [[primary.measure(size, options.seconds)["server_ns_per_request"] for primary in primaries]
                      for _ in range(options.rounds)]
            alone, followed = (float(min(costs)) for costs in zip(*rounds))
            worst = max(worst, followed / alone)
            print(f"{f'set-c64-p16-{size}B':<20} {alone:9.0f} {followed:18.0f} {followed / alone:6.2f}", flush=True)
    return 0 if say_verdict(worst <= TIMES_MAX, f"a replica multiplies the cost by up to {worst:.2f}; wanted: "
                            f"at most {TIMES_MAX}, and the aim is {TIMES_AIM}") else 2
