"""Prints BullMQ's jobs per second on a replica set, beside Valkey 9.1 with two asynchronous replicas.

One process of Node.js adds 50 empty jobs at a time, and runs 50 at a time. All servers have an
append-only file with the same appendfsync, and share the machine's cores and disk with that
process. Valkey always uses kernel sockets. It waits for no replica, so a failover can lose its jobs.
Each round has new deployments.
"""
from __future__ import annotations

import argparse
import collections
import os
import statistics

from bench.sentinel import SHAPES, VALKEY, deployment
from lab import drivers, run, stock
from lab.client_programs import node_program
from lab.measure.header import print_header
from lab.network import isolate
from lab.replica_set import PASSWORD
from lab.sentinels import STOCK

AIM = 0.8  # of Valkey's rate
POLICIES = ("always", "everysec")


def measure(server: str, seconds: float) -> dict[str, int]:
    """Returns the rate with each policy."""
    rates = {}
    with deployment(server, "--appendonly", "yes") as lab:
        primary = lab.ready()
        for policy in POLICIES:
            for who in lab.members:
                lab.ask(who, "CONFIG", "SET", "appendfsync", policy)
            lab.ask(primary, "FLUSHALL")
            rates[policy] = int(run(*node_program("job_rate.js"), *map(str, lab.address(primary)), PASSWORD, str(seconds)).stdout)
    return rates


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3, help="the median counts (default 3)")
    parser.add_argument("--seconds", type=float, default=2, help="of each measurement (default 2)")
    options = parser.parse_args()
    os.environ[drivers.SWITCH] = "1"
    print_header(stock.find(STOCK).server)
    isolate()
    rates: dict[tuple[str, str], list[int]] = collections.defaultdict(list)
    for _ in range(options.rounds):
        for server in (VALKEY, *SHAPES):
            for policy, rate in measure(server, options.seconds).items():
                rates[policy, server].append(rate)
    print(f"\n{'appendfsync':12}{'server':8}{'jobs/s':>8}{'ratio':>7}  rounds")
    ratios = []
    for policy in POLICIES:
        for server in (VALKEY, *SHAPES):
            median = statistics.median(rates[policy, server])
            ratios.append(median / statistics.median(rates[policy, VALKEY]))
            print(f"{policy:12}{server:8}{median:8.0f}{ratios[-1]:7.2f} ", *rates[policy, server])
    print(f"aim {'met' if min(ratios) >= AIM else 'missed'}: {AIM} of Valkey's rate; the lowest ratio is {min(ratios):.2f}")
    return 0
