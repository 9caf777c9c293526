"""Shows that cluster-shard-timeout causes no election while no primary is lost.

Three primaries run on taps, and the first has a replica. redis-benchmark writes to each primary as
fast as it can. These disturbances follow each other until the time is over, each at least once:
a snapshot on every node; a command of 1 s on the primary, the replica and a voter; a cut between
the primary and its replica; the death of the replica, and its restart.

With --one-shard the cluster is one shard of three with sync-replication, under the same load and
without disturbances. POLLIS_SHAPE=kernel runs it on the kernel's sockets.

Needs root, /dev/net/tun, redis-benchmark and an otherwise idle machine.
Exit status: 2 if there was an election, 1 if a client met an error or a step failed.
"""
import argparse
import collections
import contextlib
import subprocess
import time
from collections.abc import Callable, Iterator

from lab import Cluster, Who, check, die_with_parent, fields, require, wait_until
from lab.detector import PRIMARY, REPLICA, TAG, VOTERS, await_watched, between, watched_shard
from lab.network import isolate
from lab.silent_host import ONE, watched

TAGS: dict[Who, str] = {PRIMARY: TAG, VOTERS[0]: "{c}", VOTERS[1]: "{a}"}
KEYS = 100000
LOG_LINES = 15  # of the replica, after an election
MEMORY_MB = 512
FAULT_S = 2.5  # the replica has stopped suspecting by then, so this is no gap between beats
SUMS = ("cluster_suspected", "cluster_suspicion_confirmed", "cluster_disregarded")
MAXIMA = ("cluster_longest_beat_gap_ms", "control_longest_stall_us")


class Soak:
    def __init__(self, lab: Cluster) -> None:
        self.lab = lab
        self.figures: collections.Counter[str] = collections.Counter()
        self.first_epoch = self.epoch()

    def epoch(self) -> int:
        return max(int(self.lab.info(who)["cluster_current_epoch"]) for who in TAGS)

    def elections(self) -> int:
        """Each attempt takes an epoch, whether it is won or not."""
        return self.epoch() - self.first_epoch

    def requests(self) -> int:
        return sum(int(fields(self.lab.text(who, "INFO", "stats"))["total_commands_processed"])
                   for who in TAGS)

    def collect(self, who: Who) -> None:
        """Call it once for each process, before it ends."""
        counters = self.lab.counters(who)
        self.figures.update({name: counters[name] for name in SUMS})
        for name in MAXIMA:
            self.figures[name] = max(self.figures[name], counters[name])

    def snapshots(self) -> None:
        for who in self.lab.everybody():
            self.lab.ask(who, "BGSAVE", "SCHEDULE")
        for who in self.lab.everybody():
            wait_until(lambda: "bgsave_in_progress:0" in self.lab.text(who, "INFO", "persistence"),
                       f"the snapshot of {who} ends", 120, every=0.2)

    def long_commands(self) -> None:
        for who in (PRIMARY, REPLICA, VOTERS[0]):
            check(self.lab.ask(who, "DEBUG", "SLEEP", 1) == b"OK", f"DEBUG SLEEP at {who}")

    def cut(self) -> None:
        self.lab.network.cut(between(PRIMARY, [REPLICA]))
        time.sleep(FAULT_S)
        self.lab.network.heal()
        time.sleep(FAULT_S)  # for TCP's next retransmission

    def dead_replica(self) -> None:
        self.collect(REPLICA)
        self.lab.kill(REPLICA)
        time.sleep(FAULT_S)
        self.lab.start(REPLICA)

    def run(self, seconds: float, has_load: Callable[[], bool]) -> int:
        """Returns the number of complete rounds. It ends at the first election."""
        rounds, until = 0, time.monotonic() + seconds
        while rounds == 0 or time.monotonic() < until:
            for disturb in (self.snapshots, self.long_commands, self.cut, self.dead_replica):
                disturb()
                if self.elections() > 0:
                    print(f"an election began in round {rounds + 1}, at: {disturb.__name__}")
                    print(*self.lab.log(REPLICA).splitlines()[-LOG_LINES:], sep="\n")
                    return rounds
                check(has_load(), f"redis-benchmark met an error at: {disturb.__name__}")
                await_watched(self.lab, PRIMARY, REPLICA)
            rounds += 1
        return rounds


@contextlib.contextmanager
def load(lab: Cluster, tags: dict[Who, str]) -> Iterator[Callable[[], bool]]:
    """Yields a function that says whether all generators run. Each ends at its first error."""
    with contextlib.ExitStack() as stack:
        generators = []
        for who, tag in tags.items():
            ip, port = lab.address(who)
            argv = ["redis-benchmark", "-h", ip, "-p", port, "-c", 16, "-P", 16, "-r", KEYS, "-q",
                    "-n", 2 * 10**9, "SET", f"{tag}:__rand_int__", "v" * 64]
            generators.append(stack.enter_context(subprocess.Popen(
                list(map(str, argv)), stdout=subprocess.DEVNULL, preexec_fn=die_with_parent)))
            stack.callback(generators[-1].kill)
        yield lambda: all(generator.poll() is None for generator in generators)


def soak_one_shard(timeout_ms: int, seconds: float) -> int:
    with watched(ONE, timeout_ms, memory=MEMORY_MB) as site:
        lab, term, (primary, *replicas) = site.lab, site.term(), site.settle()
        with load(lab, {primary: TAG}) as has_load:
            time.sleep(seconds)
            elections = site.term() - term
            check(elections or has_load(), "redis-benchmark met an error")
        requests = int(fields(lab.text(primary, "INFO", "stats"))["total_commands_processed"])
        print(f"one shard, cluster-shard-timeout {timeout_ms} ms, {seconds:.0f} s")
        print(f"requests: {requests} ({requests / seconds:.0f} per second)")
        for name in MAXIMA:
            print(f"{name}: {max(lab.counters(who)[name] for who in replicas)}")
        print(f"cluster_suspected: {site.total('cluster_suspected')}")
    print(f"{'NOT MET' if elections else 'ok'}: {elections} elections; wanted: none")
    return 2 if elections else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=600,
                        help="no round of disturbances begins after this time (600)")
    parser.add_argument("--timeout", type=int, default=100, help="cluster-shard-timeout, ms (100)")
    parser.add_argument("--one-shard", action="store_true", help="load a synchronous shard instead")
    options = parser.parse_args()
    require("redis-benchmark")
    isolate()
    if options.one_shard:
        return soak_one_shard(options.timeout, options.seconds)
    with watched_shard(options.timeout, memory=MEMORY_MB) as lab:
        soak = Soak(lab)
        before, begun = soak.requests(), time.monotonic()
        with load(lab, TAGS) as has_load:
            rounds = soak.run(options.seconds, has_load)
        took, requests = time.monotonic() - begun, soak.requests() - before
        elections = soak.elections()
        for who in lab.everybody():
            soak.collect(who)
    print(f"cluster-shard-timeout {options.timeout} ms, {took:.0f} s, {rounds} rounds")
    print(f"requests: {requests} ({requests / took:.0f} per second)")
    for name in (*MAXIMA, *SUMS):
        print(f"{name}: {soak.figures[name]}")
    print(f"{'NOT MET' if elections else 'ok'}: {elections} elections; wanted: none")
    return 2 if elections else 0
