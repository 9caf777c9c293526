"""Compares the latency of GET with Valkey 9.1 at fixed request rates.

64 connections send evenly spaced requests, with at most 16 open on each. A latency counts from the
time when its request was due. Server and client have one core each, the servers take turns, and
each figure is the median of the rounds.

  veth      pollis --interface and Valkey, each on a veth pair
  loopback  the same two servers at 127.0.0.1
  vhost     Pollis on the DPDK port of scripts/bench, where Valkey cannot run

Needs root and hugepages, which it reserves.
"""
import argparse
import contextlib
import statistics
from collections.abc import Sequence

from bench.veth import node
from lab import BUILD, PORT, Hugepages, Processes, stock
from lab.measure.generator import Run, reports
from lab.measure.header import print_header
from lab.shared import HOST_IP, Host
from lab.vhost import CLIENT_CORE, NODE, SERVER_CORE, Link, generator_command, node_command

KERNEL_RATES, PORT_RATES = (10000, 40000), (10000, 40000, 400000, 800000)
NODE_MB, CLIENT_MB, KEYS = 512, 256, 20000


def summary(runs: Sequence[Run], rate: int) -> str:
    served, *quantiles = (statistics.median(run[name] for run in runs)
                          for name in ("rps", "p50_us", "p99_us", "p999_us"))
    return " / ".join(f"{us:.0f}" for us in quantiles) if served > 0.95 * rate else "overloaded"


def print_rows(processes: Processes, link: str, generators: Sequence[Sequence[object]],
               rates: Sequence[int], options: argparse.Namespace) -> None:
    def each(*load: object) -> list[Run]:
        return [reports(processes, [*argv, "--json", "--quiet", "--keys", KEYS, *load])[0] for argv in generators]

    each("--load-only")
    rounds = [{rate: each("--rate", rate, "--pipeline", 16, "--seconds", options.seconds) for rate in rates}
              for _ in range(options.rounds)]
    for rate in rates:
        cells = (summary(runs, rate) for runs in zip(*(one[rate] for one in rounds)))
        print(f"{link:8}{rate:12}", *(f"{cell:>22}" for cell in cells), sep="  ", flush=True)


def kernel_generator(namespace: str, address: str) -> list[object]:
    return ["ip", "netns", "exec", namespace, "taskset", "-c", CLIENT_CORE,
            f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{address}:{PORT}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=0.5, help="of each run (0.5)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each row and server (3)")
    options = parser.parse_args()
    peer = stock.find("valkey-9.1").server
    print_header(peer)
    print(f"\np50 / p99 / p99.9 in us\n{'link':8}{'requests/s':>12}{'Pollis':>24}{'Valkey':>24}")
    with Processes() as processes, contextlib.ExitStack() as stack:
        hosts = [Host(), Host()]
        hosts[1].name += "-stock"
        for host, argv in zip(hosts, (node(NODE), ["taskset", "-c", str(SERVER_CORE), peer])):
            stack.enter_context(host).start(argv=[*argv, "--save", "", "--protected-mode", "no"])
        print_rows(processes, "veth", [kernel_generator(h.peer.name, HOST_IP) for h in hosts], KERNEL_RATES, options)
        print_rows(processes, "loopback", [kernel_generator(h.name, "127.0.0.1") for h in hosts], KERNEL_RATES, options)
    with Hugepages(NODE_MB + CLIENT_MB), Processes() as processes:
        link = Link(processes.folder)
        processes.serve("node", node_command(link.vhost(), NODE_MB, "--idle-mode", "busy"))
        print_rows(processes, "vhost", [generator_command(link.virtio(), CLIENT_MB)], PORT_RATES, options)
