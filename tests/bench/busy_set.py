"""Prints how a replica set with default settings treats members that are busy, and silent ones.

  writers   The primary can send 100 Mbit/s. 150 clients write 100 KB after 100 KB, and retry 0.1 s
            after an error. Valkey 9.1 has two replicas, and each of its writes is followed by WAIT 1.
            Replies come in bursts, so the rate counts the time until the last of them.
  failover  The primary is frozen (stop) or cut off (cut). The time runs until a replica acknowledges
            a write. The last release is measured too, so both use taps. With "published", every
            member has published a message before, so that the beats take their other way.
  told      Both replicas are frozen. The time runs until a writer is disconnected or refused.

Each round has a new deployment.
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import os
import statistics
import time
from collections.abc import Iterator

from bench.sentinel import SHAPES, VALKEY, deployment
from lab import BUILD, Connection, Down, Refusal, Wires, drivers, release, stock, wait_until
from lab.background import Background, running
from lab.measure.failover_probe import Address, probe, ready_shard
from lab.measure.header import print_header, say_verdict
from lab.network import isolate
from lab.replica_set import MEMBERS, replica_set
from lab.sentinels import STOCK
from lab.slow_link import slow_link
from lab.sync_shard import WAIT_S

PARTS = ("writers", "failover", "told")
WRITERS, VALUE, RETRY_S = 150, b"x" * 100_000, 0.1
RATE_LIMIT = 0.9  # of Valkey's replies
FAILOVER_LIMIT = 1.1  # of the release's time
TOLD_LIMIT_MS = 1500  # cluster-shard-timeout and 0.5 s
REST_S = 2  # a node consents only so long after its start


class Writer(Background):
    stop_s = WAIT_S

    def __init__(self, address: Address, key: str, waits: bool) -> None:
        super().__init__(key)
        self.address, self.waits = address, waits
        self.connection: Connection | None = Connection(address, WAIT_S)
        self.replies = self.errors = 0

    def turn(self) -> None:
        try:
            self.connection = self.connection or Connection(self.address, WAIT_S)
            self.connection.call("SET", self.name, VALUE)
            if self.waits:
                self.connection.call("WAIT", 1, 0)
            self.replies += 1
        except (Down, Refusal):
            self.errors += 1
            self.hang_up()
            time.sleep(RETRY_S)

    def hang_up(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = None


def fill_link(server: str, seconds: float) -> tuple[float, int]:
    """Returns the replies per second, and the number of errors."""
    with deployment(server) as lab:
        primary = lab.ready()
        writers = [Writer(lab.address(primary), f"key{n}", server == VALKEY) for n in range(WRITERS)]
        with slow_link(lab, primary):
            begun = time.monotonic()
            with running(*writers):
                time.sleep(seconds)
                for writer in writers:
                    writer.stopping = True
            took_s = time.monotonic() - begun
    return sum(writer.replies for writer in writers) / took_s, sum(writer.errors for writer in writers)


def writers_part(options: argparse.Namespace) -> Iterator[str]:
    """Each part prints its table, and yields what has missed a limit."""
    results = collections.defaultdict(list)
    for _ in range(options.rounds):
        for server in (VALKEY, *SHAPES):
            results[server].append(fill_link(server, options.seconds))
    medians = {server: statistics.median(rate for rate, _ in rounds) for server, rounds in results.items()}
    print(f"\n{'writers':16}{'per s':>8}{'ratio':>7}{'errors':>7}  rounds")
    for server, rounds in results.items():
        ratio, errors = medians[server] / medians[VALKEY], sum(errors for _, errors in rounds)
        print(f"{server:16}{medians[server]:8.1f}{ratio:7.2f}{errors:7} ", *(round(rate) for rate, _ in rounds), flush=True)
        if server != VALKEY and (ratio < RATE_LIMIT or errors):
            yield f"{server} has {ratio:.2f} of Valkey's replies, and {errors} errors"


def fail_over(build: str, fault: str, publishes: bool) -> float:
    os.environ["POLLIS_SHAPE"] = SHAPES["taps"]
    with replica_set(build=build, network=Wires) as lab:
        primary = lab.settle()[0]
        shard = wait_until(lambda: ready_shard(lab.address(primary)), "a replica can take over", WAIT_S)
        assert shard
        for who in MEMBERS if publishes else ():
            lab.ask(who, "PUBLISH", "news", "text")
        time.sleep(REST_S)
        return probe(shard, lambda: lab.strike(fault, primary)).gap_ms


def failover_part(options: argparse.Namespace) -> Iterator[str]:
    cases = {"release": (options.against or release.node_build(release.LAST), False),
             "this": (BUILD, False), "published": (BUILD, True)}
    results = collections.defaultdict(list)
    for _ in range(options.rounds):
        for fault in ("stop", "cut"):
            for name, (build, publishes) in cases.items():
                results[fault, name].append(fail_over(build, fault, publishes))
    print(f"\n{'failover':16}{'ms':>8}{'ratio':>7}  rounds")
    for (fault, name), rounds in results.items():
        ratio = statistics.median(rounds) / statistics.median(results[fault, "release"])
        print(f"{fault:5}{name:11}{statistics.median(rounds):8.0f}{ratio:7.2f} ", *(f"{ms:.0f}" for ms in rounds), flush=True)
        if ratio > FAILOVER_LIMIT:
            yield f"{fault} ({name}) takes {ratio:.2f} of the release's time"


def tell(server: str) -> float:
    with deployment(server) as lab:
        primary = lab.ready()
        with Connection(lab.address(primary), WAIT_S) as writer:
            for who in set(lab.members) - {primary}:
                lab.strike("stop", who)
            begun = time.monotonic()
            with contextlib.suppress(Down, Refusal):
                writer.call("SET", "k", "v")
                raise AssertionError("a write was acknowledged without a replica")
            return (time.monotonic() - begun) * 1000


def told_part(options: argparse.Namespace) -> Iterator[str]:
    print(f"\n{'told':16}{'worst ms':>8}  rounds")
    for server in SHAPES:
        rounds = [tell(server) for _ in range(options.rounds)]
        print(f"{server:16}{max(rounds):8.0f} ", *(f"{ms:.0f}" for ms in rounds), flush=True)
        if max(rounds) > TOLD_LIMIT_MS:
            yield f"a client on {server} is told after {max(rounds):.0f} ms"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="by default all")
    parser.add_argument("--rounds", type=int, default=5, help="the median counts (default 5)")
    parser.add_argument("--seconds", type=float, default=10, help="for which the writers write (default 10)")
    parser.add_argument("--against", metavar="BUILD", help="the folder of another build, instead of the last release's")
    options = parser.parse_args()
    os.environ[drivers.SWITCH] = "1"
    print_header(stock.find(STOCK).server)
    isolate()
    parts = {"writers": writers_part, "failover": failover_part, "told": told_part}
    misses = [miss for name in options.only for miss in parts[name](options)]
    return 0 if say_verdict(not misses, "; ".join(misses) or "all figures are within their limits") else 1
