"""The table of --against: two builds of the node, which take turns on the same cores."""
import json
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import Any

from bench.vhost.servers import Pollis, check_run, fail, load, pollis_for
from bench.vhost.shape_list import Shape
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict
from lab.vhost import NODE

SLOWER_MAX = 0.05
TURN_SECONDS = 0.01  # a host that moves our cores apart halves some rates; short turns expose both nodes to that equally
SWITCH_PRIORITY, CLIENT_PATIENCE_SECONDS = 10, 60


def take_turns(processes: Processes, nodes: Sequence[Pollis], shape: Shape, seconds: float) -> list[Run]:
    """One run of each node. Both run at once, but only one node and its client have the cores at a time."""
    clients: list[subprocess.Popen[Any]] = []
    for node in nodes:
        clients.append(processes.start(f"client{len(clients)}", node.command() + ["--json", "--quiet", *shape.options(len(nodes) * seconds)],
                                       stdout=subprocess.PIPE))
        clients[-1].send_signal(signal.SIGSTOP)
    deadline = time.monotonic() + len(nodes) * seconds + CLIENT_PATIENCE_SECONDS
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(SWITCH_PRIORITY))  # so that all turns are equally long
    while any(its_client.poll() is None for its_client in clients) and time.monotonic() < deadline:
        for node, its_client in zip(nodes, clients):
            node.rest(False)
            its_client.send_signal(signal.SIGCONT)
            time.sleep(TURN_SECONDS)
            its_client.send_signal(signal.SIGSTOP)
            node.rest(True)
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    runs = []
    for node, its_client in zip(nodes, clients):
        if its_client.returncode != 0:
            fail(f"{shape.name}: the client of {node.binary} failed: {processes.log(its_client)[-1000:]}")
        run = json.loads(its_client.communicate()[0])
        check_run(f"{node.binary} {shape.name}", run)
        resting = run["server_growth"].get("interrupted_cycles", 0) / run["requests"]  # counted as busy by a stopped node
        runs.append({**run, "rps": run["rps"] * len(nodes), "cycles_per_request": run["cycles_per_request"] - resting})
    return runs


def pairs_of_start(processes: Processes, binaries: Sequence[str], wanted: list[Shape], seconds: float) -> dict[str, list[Run]]:
    """{shape: a run of each binary} of one start of both."""
    runs: dict[str, list[Run]] = {}
    nodes: list[Pollis] = []
    before: Shape | None = None
    for shape in wanted:
        if before is None or before.port != shape.port:
            for node in nodes:
                node.rest(False)
                processes.stop(node.node)
            nodes = []
            for i, binary in enumerate(binaries):
                nodes.append(pollis_for(processes, shape, binary, f"node{i}"))
                nodes[i].rest(True)
        if before is None or (before.port, before.value) != (shape.port, shape.value):
            load(processes, nodes, shape)
        before, runs[shape.name] = shape, take_turns(processes, nodes, shape, seconds)
    for node in nodes:
        node.rest(False)
        processes.stop(node.node)
    return runs


def against_table(processes: Processes, other: str, wanted: list[Shape], rounds: int, seconds: float) -> bool:
    starts = []
    for i in range(rounds):
        order = -1 if i % 2 else 1  # the node that starts first gets other pages
        runs = pairs_of_start(processes, (NODE, other)[::order], wanted, seconds)
        starts.append({name: pair[::order] for name, pair in runs.items()})
        print(f"start {i + 1} of {rounds}", file=sys.stderr, flush=True)
    print(f"\n{'shape':<24} {'this/s':>9} {'other/s':>9} {'change':>7} {'range':>13} {'pkts/req':>8} {'other':>7} "
          f"{'cycles/req':>10} {'ratio':>5} {'range':>9}")
    slower, ratios = [], []
    for shape in wanted:
        pairs = [start[shape.name] for start in starts]
        rps, packets, cycles = ([statistics.median(run[field] for run in runs) for runs in zip(*pairs)]
                                for field in ("rps", "packets_per_request", "cycles_per_request"))
        costs = [this["cycles_per_request"] / that["cycles_per_request"] for this, that in pairs]
        changes = [this["rps"] / that["rps"] - 1 for this, that in pairs]
        low, change, high = min(changes), statistics.median(changes), max(changes)
        ratios.append(1 + change)
        slower += [shape.name] if change < -SLOWER_MAX else []
        print(f"{shape.name:<24} {rps[0]:>9.0f} {rps[1]:>9.0f} {100 * change:>+6.1f}% {100 * low:>+6.1f} {100 * high:>+6.1f} "
              f"{packets[0]:>8.2f} {packets[1]:>7.2f} "
              f"{cycles[0]:>10.0f} {statistics.median(costs):>5.2f} {min(costs):>4.2f} {max(costs):>4.2f}")
    print(f"geometric mean of all shapes: {100 * (statistics.geometric_mean(ratios) - 1):+.1f} %")
    return say_verdict(not slower, f"slower than {other} by more than {100 * SLOWER_MAX:.0f} %: {', '.join(slower) or 'no shape'}; wanted: none")
