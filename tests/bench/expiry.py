"""Prints how many keys a server holds for each live one, under pipelined SET ... EX 1 of new keys.

The figure is the largest of ten samples a second. The node is on a tap, without hugepages.
"""
import argparse
import os
import subprocess
import time

from bench.stalls import CLIENT_CORE, PEER, pollis, valkey
from lab import Connection, stock
from lab.measure.header import print_header
from lab.network import isolate
from lab.resp import fields

GOAL = 1.3
SAMPLES_PER_S = 10


def measure(address: tuple[str, int], seconds: int) -> tuple[float, float]:
    """Returns the keys for each live one, and the writes in the last second."""
    load = ["redis-benchmark", "-h", address[0], "-p", str(address[1]), "-c", "8", "-P", "256", "-q",
            "-n", "2000000000", "-r", "2000000000", "SET", "__rand_int__", "value", "EX", "1"]
    samples: list[tuple[float, int]] = []
    worst = live = 0.0
    with Connection(address, 20) as link, subprocess.Popen(load, stdout=subprocess.DEVNULL) as writers:
        try:
            for _ in range(seconds * SAMPLES_PER_S):
                time.sleep(1 / SAMPLES_PER_S)
                link.send(("DBSIZE",), ("INFO", "stats"))
                keys, expired = link.receive(), int(fields(link.receive())["expired_keys"])
                samples.append((time.monotonic(), keys + expired))
                if len(samples) > SAMPLES_PER_S:
                    then, now = samples[-1 - SAMPLES_PER_S], samples[-1]
                    live = (now[1] - then[1]) / (now[0] - then[0])
                    worst = max(worst, keys / live)
        finally:
            writers.kill()
    return worst, live


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=6, help="for each server (default 6)")
    seconds = max(parser.parse_args().seconds, 2)
    print_header(stock.find(PEER).server)
    isolate()
    os.sched_setaffinity(0, {CLIENT_CORE})
    print(f"{'server':8} {'keys per live key':>18} {'writes per s':>13}")
    ratios = {}
    for name, start in (("Pollis", pollis(hugepages=False)), ("Valkey", valkey())):
        with start as (address, _):
            ratios[name], rate = measure(address, seconds)
        print(f"{name:8} {ratios[name]:18.2f} {rate:13.0f}", flush=True)
    missed = ratios["Pollis"] > GOAL
    print(f"{'NOT MET' if missed else 'ok'}: at most {GOAL} keys for each live one")
    return int(missed)
