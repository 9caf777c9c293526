"""Compares the cost of a pipelined SET on a primary with a replica and on one without.

A cost is the time for which the primary works on one request, with its driver, as in scripts/bench
production. A row has the median costs, and the median of the ratios within each round. The primary
is at either end of a vhost-user link:

  vhost   net_vhost has TSO, but copies every byte on the primary's core.
  virtio  net_virtio_user has TSO and zero-copy. The other end copies, as a NIC would.

The two primaries take turns on one core. Each is a cluster of one shard, and they have the same
settings and the same generator. The replica shares the other core with that generator.

Needs root, two cores and hugepages, which it reserves. Exit status 2: a target was missed.
"""
import argparse
import contextlib
import json
import signal
import subprocess
from collections.abc import Iterator
from statistics import median

from lab import BUILD, NODE_IP, ROOT, Hugepages, Processes, check
from lab.measure.generator import Run
from lab.measure.header import print_header, say_verdict
from lab.network import isolate, take_down_on_signals
from lab.process import Process
from lab.vhost import CLIENT_CORE, CLIENT_IP, Link, node_command, shard_options

TIMES_MAX, TIMES_AIM = 1.5, 1.3
KEYS = {64: 1000000, 1024: 100000}  # by the size of their values
DRIVERS = ("vhost", "virtio")
REPLICA_IP = "10.77.0.3"
NODE_MB, SPARE_MB = 512, 256


class Shard:
    """A primary and its generator. They are stopped except in running(), because they poll."""

    def __init__(self, processes: Processes, driver: str, *replicas: str) -> None:
        self.processes, self.replicas = processes, replicas
        link = Link(processes.folder)
        if driver == "vhost":
            self.primary = self.start_primary(link.vhost())
            self.generator = self.start_generator(link.virtio())
        else:
            self.generator = self.start_generator(link.vhost("tso=1", "linear-buffer=1", "ext-buffer=1"))
            link.await_vhost(self.generator)
            self.primary = self.start_primary(link.virtio())
        self.run("--requests", 1)  # the first run waits until the shard is ready

    def directives(self, ip: str) -> list[object]:
        folder, shard = self.processes.folder, (NODE_IP, *self.replicas)
        return [*(shard_options(folder, ip, shard) if ip in shard else ("--dir", folder)), "--idle-mode", "busy",
                "--dbfilename", f"{ip}.rdb", "--maxclients", 1000, "--rx-mbufs", 16383,
                "--profile-dir", f"{ROOT}/drivers-config"]

    def start_primary(self, device: str) -> Process:
        return self.processes.serve("primary", node_command(
            device, NODE_MB, *self.directives(NODE_IP), "--repl-diskless-sync-delay", 0, "--shutdown-timeout", 0))

    def start_generator(self, device: str) -> Process:
        argv = node_command(device, NODE_MB, *self.directives(REPLICA_IP), "run", "-", ip=f"{REPLICA_IP}/24",
                            core=CLIENT_CORE, program=f"{BUILD}/tests/bench/bench_lossless")
        return self.processes.start("generator", argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        for process in self.primary, self.generator:
            process.send_signal(signal.SIGCONT)
        yield
        for process in self.primary, self.generator:
            process.send_signal(signal.SIGSTOP)

    def run(self, *options: object) -> Run:
        assert self.generator.stdin and self.generator.stdout
        with self.running():
            print("--ip", f"{CLIENT_IP}/24", "--server", NODE_IP, "--json", "--quiet", "--warm-up", 0.05, *options,
                  sep="|", file=self.generator.stdin, flush=True)
            found = (json.loads(line) for line in self.generator.stdout if line.startswith("{"))
            run: Run = {**next(found, {}), **next(found, {})}
        check(run.get("errors") == 0, lambda: run.get("first_error") or self.processes.log(self.generator))
        return run

    def measure(self, size: int, seconds: float, is_first: bool) -> float:
        if is_first:
            self.run("--command", "FLUSHALL SYNC", "--connections", 1, "--requests", 1)
        run = self.run(*["--load"] * is_first, "--mix", "0:100", "--connections", 64, "--pipeline", 16,
                       "--value-size", size, "--keys", KEYS[size], "--seconds", seconds)
        check(run["replicated_bytes"] >= run["requests"] * size * len(self.replicas),
              f"the replica did not keep up: {run}")
        return float(run["server_ns_per_request"])


def compare(driver: str, seconds: float, rounds: int) -> float:
    """Prints a row for each size, and returns the highest ratio."""
    worst = 0.0
    with Processes() as first, Processes() as second:
        shards = Shard(first, driver), Shard(second, driver, REPLICA_IP)
        for size in KEYS:
            runs = [[shard.measure(size, seconds, i == 0) for shard in shards] for i in range(rounds)]
            alone, followed = (median(run[i] for run in runs) for i in range(2))
            times = median(run[1] / run[0] for run in runs)
            worst = max(worst, times)
            print(f"{f'set-c64-p16-{size}B-{driver}':<25} {alone:9.0f} {followed:18.0f} {times:6.2f}", flush=True)
        for shard in shards:
            shard.generator.kill()  # a primary cannot close its port while the other end is stopped
    return worst


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=0.1, help="of each run (0.1)")
    parser.add_argument("--rounds", type=int, default=31, help="runs of each size and primary (31)")
    parser.add_argument("--only", choices=DRIVERS, help="the rows of this driver")
    options = parser.parse_args()
    print_header()
    isolate()
    take_down_on_signals()
    print(f"\n{'shape':<25} {'alone ns':>9} {'with a replica ns':>18} {'times':>6}")
    with Hugepages(4 * NODE_MB + SPARE_MB):
        ratios = {driver: compare(driver, options.seconds, options.rounds)
                  for driver in DRIVERS if options.only in (None, driver)}
    met = [say_verdict(worst <= TIMES_MAX, f"on {driver}, a replica multiplies the cost by up to {worst:.2f}; "
                       f"wanted: at most {TIMES_MAX}, and the aim is {TIMES_AIM}") for driver, worst in ratios.items()]
    return 0 if all(met) else 2
