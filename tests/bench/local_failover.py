"""The gap after kill -9 of a primary, in a cluster of six unprivileged nodes on 127.0.0.1.

The node timeout is 500 ms. The gap lasts from the signal to the first write that the replica
acknowledges. Target: the median is at most 0.05 of Valkey's.
"""
import argparse
import statistics

from lab.localhost import POLLIS, PORTS, Localhost
from lab.measure.failover_probe import probe
from lab.network import isolate, take_down_on_signals

TARGET = 0.05
OPTIONS = ("--cluster-node-timeout", 500)


def median_gap_ms(name: str) -> float:
    gaps = []
    with Localhost(name) as host:
        for port in PORTS:
            host.member(port, *OPTIONS)
        host.create()
        for port in PORTS[:3]:
            outcome = probe(host.shard(port), host.nodes[port].kill)
            steps = (f"{step}={ms}" for step, ms in outcome.timeline.items() if step.endswith("_ms"))
            print(f"{name:12}{outcome.since_strike_ms:8.1f} ms, {outcome.lost} writes lost", *steps)
            gaps.append(outcome.since_strike_ms)
            host.nodes[port].wait()
            host.member(port, *OPTIONS)
            host.shard(outcome.winner[1])
    return statistics.median(gaps)


def main() -> int:
    argparse.ArgumentParser(description=__doc__).parse_args()
    isolate()
    take_down_on_signals()
    ratio = median_gap_ms(POLLIS) / median_gap_ms("valkey-9.1")
    print(f"{ratio:.3f} of Valkey's gap: the target was {'met' if ratio <= TARGET else 'missed'}")
    return int(ratio > TARGET)
