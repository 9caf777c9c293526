"""The self-test and the benchmarks, on the NIC and on a tap."""
from __future__ import annotations

import argparse
import csv
import re
import secrets
import shlex
import time
from collections.abc import Callable, Sequence

from pollis_report.node import COMMAND_S, Node, run, started
from pollis_report.report import Failure, Report

TAP_NODE, TAP_PEER = "198.18.0.2", "198.18.0.1"  # of RFC 2544, in a namespace of their own
CONNECTIONS = 64
KEYS, SMALL_VALUE = 100000, 64  # larger values have fewer keys
TRIAL_BATCHES = 100  # of each connection, to estimate the rate
LARGE_VALUE = 1 << 20
CLIENT_THREADS_MAX = 16
LOSSES = re.compile(r"drop_|retransmits$|timeouts$|no_mbuf$|arp_|port_restarts$")


def self_test(node: Node) -> None:
    remote = node.near is not None
    for size in (1, 1400, LARGE_VALUE):
        value = secrets.token_hex(size)[:size]
        if (reply := node.ask("SET", "value", given=value, remote=remote)) != "OK":
            raise Failure(f"SET of {size} bytes: {reply[:200]}")
        if node.ask("GET", "value", remote=remote) != value:
            raise Failure(f"a value of {size} bytes came back changed")


def await_link(node: Node) -> str:
    deadline = time.monotonic() + COMMAND_S
    while not (counters := node.counters())["link_up"]:
        if time.monotonic() > deadline:
            raise Failure("the link is down")
        time.sleep(0.2)
    return f"{counters['link_mbps']:.0f} Mbit/s" if counters["link_mbps"] else "unknown speed"


def measure(node: Node, command: str, pipeline: int, threads: int, seconds: float,
            size: int = SMALL_VALUE) -> list[float]:
    """Returns requests per second, p99 in ms, the busy share, and the rate at a share of 1."""
    def benchmark(requests: float) -> list[str]:
        argv = [*node.remote("redis-benchmark"), "--csv", "-t", command, "-d", str(size),
                "-r", str(KEYS * SMALL_VALUE // size), "-c", str(CONNECTIONS), "-P", str(pipeline),
                "-n", str(int(requests)),
                *(["--threads", str(threads)] if threads > 1 else [])]
        rows = list(csv.reader(run(argv, seconds=COMMAND_S + 20 * seconds).splitlines()))
        if not rows or len(rows[-1]) < 7:
            raise Failure("redis-benchmark of version 6.2 or newer is needed")
        return rows[-1]

    # With threads, redis-benchmark rounds the time up to 250 ms, so the estimate may be too low.
    requests = float(max(TRIAL_BATCHES * SMALL_VALUE // size, 4) * CONNECTIONS * pipeline)
    for _ in range(4):
        before = node.counters()
        row = benchmark(requests)
        after = node.counters()
        rate = float(row[1])
        if requests / rate >= seconds * 0.8:
            break
        requests = min(rate, 1000 * requests) * seconds
    busy_s = (after["busy_cycles"] - before["busy_cycles"]) / after["tsc_hz"] / after["data_lcores"]
    capacity = (after["calls"] - before["calls"]) / busy_s
    return [rate, float(row[6]), rate / capacity, capacity]


class Series:
    """The same measurements on nodes with more and more data lcores."""

    HEADING = "  lcores command pipeline  requests/s  p99 ms  busy  at 100 % busy  scaling"

    def __init__(self, report: Report, args: argparse.Namespace, name: str) -> None:
        self.report, self.args, self.name = report, args, name
        self.first: dict[tuple[str, int], float] = {}

    def benchmark(self, node: Node, count: int, threads: int, pipelines: Sequence[int]) -> None:
        self.report.say(self.HEADING)
        for pipeline in pipelines:
            for command in ("set", "get"):
                rate, p99, busy, capacity = measure(node, command, pipeline, threads,
                                                    self.args.seconds)
                scaling = capacity / self.first.setdefault((command, pipeline), capacity)
                self.report.say(f"  {count:6} {command.upper():7} {pipeline:8} {rate:11,.0f} "
                                f"{p99:7.2f} {busy:5.0%} {capacity:14,.0f} {scaling:7.2f}x")
        counters = node.counters()
        losses = [f"{name} {n:.0f}" for name, n in counters.items() if n and LOSSES.match(name)]
        self.report.say(f"  forwarded between lcores: {counters['handed_on_share']:.0%} of the "
                        f"packets; losses: {', '.join(losses) or 'none'}")

    def run(self, counts: Sequence[int], step: Callable[[Series, int], None]) -> None:
        for count in counts:
            try:
                step(self, count)
            except Failure as failure:
                self.report.fail(f"{self.name} with {count} data lcore{'s' * (count > 1)}", failure)
                return


def lcores_argument(cores: Sequence[int], count: int) -> list[str]:
    return ["--lcores", ",".join(f"{i}@{cores[i % len(cores)]}" for i in range(count + 1))]


def nic_command(args: argparse.Namespace, count: int) -> list[str]:
    eal = [*lcores_argument(args.cores, count), *shlex.split(args.eal or "")]
    if not any(word.startswith(("-m", "--socket-mem", "--numa-mem")) for word in eal):
        pages = [] if "--no-huge" in eal else ["--no-huge"] if args.interface else ["--in-memory"]
        eal += [*pages, "-m", str(384 + 128 * count)]
    options = [word for name in ("interface", "ip", "gateway") if getattr(args, name)
               for word in (f"--{name}", getattr(args, name))]
    return [args.pollis, *eal, "--", *options, *shlex.split(args.options)]


def client_threads(node: Node, count: int) -> int:
    return min(int(run([*(node.near or []), "nproc"])), 2 * count, CLIENT_THREADS_MAX)


def test_nic(series: Series, count: int) -> None:
    args, report = series.args, series.report
    with started(report, nic_command(args, count), args.port) as node:
        link = await_link(node)
        if args.client is not None:
            node.use_client(shlex.split(args.client))
        self_test(node)
        way = "through the NIC" if node.near is not None else "on the Unix socket"
        report.say(f"  {count} data lcore{'s' * (count > 1)}: link up, {link}; self-test {way} passed")
        if node.near is not None:
            series.benchmark(node, count, client_threads(node, count), (1, 16))


def test_cores(series: Series, count: int) -> None:
    """Long pipelines keep the share of the tap's system calls small."""
    args = series.args
    eal = [*lcores_argument(args.cores, count), "--no-huge", "-m", str(384 + 128 * count),
           "--no-pci", "--vdev", "net_tap0,iface=dtap0"]
    with started(series.report, ["unshare", "--net", args.pollis, *eal, "--", "--ip",
                                 f"{TAP_NODE}/24"], args.port) as node:
        inside = ["nsenter", "--target", str(node.process.pid), "--net"]
        run([*inside, "ip", "address", "add", f"{TAP_PEER}/24", "dev", "dtap0"])
        run([*inside, "ip", "link", "set", "dtap0", "txqueuelen", "10000", "up"])
        spare = args.cores[count + 1:] or args.cores[:1]
        node.near = [*inside, "taskset", "-c", ",".join(map(str, spare))]
        self_test(node)
        series.benchmark(node, count, min(len(spare), 2 * count, CLIENT_THREADS_MAX), (64,))
