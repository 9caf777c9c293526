"""Compares the latency of GET with Valkey 9.1 at fixed request rates.

64 connections send evenly spaced requests, with at most 16 open on each. A latency counts from the
time when its request was due. Server and client have one core each. Each round runs the rows and
servers in a new random order, and each figure is the median of the rounds. A run is repeated if the
hypervisor took either core for more than 0.5 % of its time, because 1 % would decide the p99.

  veth      pollis --interface and Valkey, each on a veth pair
  loopback  the same two servers at 127.0.0.1
  vhost     Pollis on the DPDK port of scripts/bench, where Valkey cannot run

Needs root and hugepages, which it reserves. It takes about 7 minutes if no run is repeated.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import random
import re
import statistics
from collections.abc import Callable, Mapping, Sequence

from bench.veth import node
from lab import BUILD, PORT, Hugepages, Processes, stock
from lab.measure.generator import Run, reports
from lab.measure.header import print_header
from lab.shared import HOST_IP, Host
from lab.vhost import CLIENT_CORE, NODE, SERVER_CORE, Link, generator_command, node_command

KERNEL_RATES, PORT_RATES = (10000, 40000), (10000, 40000, 400000, 800000)
NODE_MB, CLIENT_MB, KEYS = 512, 256, 20000
STEAL_SHARE_MAX = 0.005


def stolen_ms(stat: str) -> list[float]:
    """The steal time of each core, from the text of /proc/stat."""
    return [int(line.split()[8]) * 1000 / os.sysconf("SC_CLK_TCK") for line in stat.splitlines()
            if re.match(r"cpu\d", line)]


def read_stolen_ms() -> list[float]:
    return stolen_ms(pathlib.Path("/proc/stat").read_text(encoding="ascii"))


def undisturbed(measure: Callable[[], Run], limit_ms: float, tries: int,
                stolen: Callable[[], list[float]] = read_stolen_ms) -> Run:
    """Returns the first run within the limit, or else the one with the least steal time. Its
    latencies play no part in the choice."""
    runs: list[Run] = []
    while len(runs) < tries and all(run["stolen_ms"] > limit_ms for run in runs):
        before, run, after = stolen(), measure(), stolen()
        runs.append({**run, "stolen_ms": max(after[core] - before[core] for core in (CLIENT_CORE, SERVER_CORE))})
    return {**min(runs, key=lambda run: run["stolen_ms"]), "tries": len(runs)}


def steal_limit_ms(seconds: float) -> float:
    return max(STEAL_SHARE_MAX * seconds * 1000, 1000 / os.sysconf("SC_CLK_TCK"))


def summary(runs: Sequence[Run], rate: int) -> str:
    served, *quantiles = (statistics.median(run[name] for run in runs)
                          for name in ("rps", "p50_us", "p99_us", "p999_us"))
    return " / ".join(f"{us:.0f}" for us in quantiles) if served > 0.95 * rate else "overloaded"


def print_rows(processes: Processes, links: Mapping[str, Sequence[Sequence[object]]],
               rates: Sequence[int], options: argparse.Namespace) -> list[Run]:
    """links has a generator for each server. Returns the runs that count."""
    def generate(argv: Sequence[object], *load: object) -> Run:
        return reports(processes, [*argv, "--json", "--quiet", "--keys", KEYS, *load])[0]

    for argv in itertools.chain(*links.values()):
        generate(argv, "--load-only")
    cells: dict[tuple[str, int, int], list[Run]] = {
        (link, rate, server): [] for link in links for rate in rates for server in range(len(links[link]))}
    for _ in range(options.rounds):
        for link, rate, server in random.sample(list(cells), len(cells)):
            cells[link, rate, server].append(undisturbed(
                lambda: generate(links[link][server], "--rate", rate, "--pipeline", 16, "--seconds", options.seconds),
                steal_limit_ms(options.seconds), options.tries))
    for link, rate in itertools.product(links, rates):
        row = (summary(cells[link, rate, server], rate) for server in range(len(links[link])))
        print(f"{link:8}{rate:12}", *(f"{cell:>22}" for cell in row), sep="  ", flush=True)
    return list(itertools.chain(*cells.values()))


def print_steal(runs: Sequence[Run], seconds: float) -> None:
    limit = steal_limit_ms(seconds)
    print(f"\nsteal: of {len(runs)} runs of {seconds:g} s, {sum(run['tries'] > 1 for run in runs)} were repeated, and "
          f"{sum(run['stolen_ms'] > limit for run in runs)} stayed above {limit:.0f} ms; "
          f"the most in a run that counts is {max(run['stolen_ms'] for run in runs):.0f} ms")


def kernel_generator(namespace: str, address: str) -> list[object]:
    return ["ip", "netns", "exec", namespace, "taskset", "-c", CLIENT_CORE,
            f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{address}:{PORT}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=10, help="of each run (10)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each row and server (3)")
    parser.add_argument("--tries", type=int, default=3, choices=range(1, 100), metavar="N",
                        help="of a run with steal time; the one with the least counts (3)")
    options = parser.parse_args()
    peer = stock.find("valkey-9.1").server
    print_header(peer)
    print(f"\np50 / p99 / p99.9 in us\n{'link':8}{'requests/s':>12}{'Pollis':>24}{'Valkey':>24}")
    with Processes() as processes, contextlib.ExitStack() as stack:
        hosts = [Host(), Host()]
        hosts[1].name += "-stock"
        for host, argv in zip(hosts, (node(NODE), ["taskset", "-c", str(SERVER_CORE), peer])):
            stack.enter_context(host).start(argv=[*argv, "--save", "", "--protected-mode", "no"])
        runs = print_rows(processes, {"veth": [kernel_generator(h.peer.name, HOST_IP) for h in hosts],
                                      "loopback": [kernel_generator(h.name, "127.0.0.1") for h in hosts]},
                          KERNEL_RATES, options)
    with Hugepages(NODE_MB + CLIENT_MB), Processes() as processes:
        link = Link(processes.folder)
        processes.serve("node", node_command(link.vhost(), NODE_MB, "--idle-mode", "busy"))
        runs += print_rows(processes, {"vhost": [generator_command(link.virtio(), CLIENT_MB)]}, PORT_RATES, options)
    print_steal(runs, options.seconds)
