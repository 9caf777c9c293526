"""The table "offload": values of 100 KB with TSO and LRO."""
import json
import subprocess
from collections.abc import Sequence

from bench.vhost.servers import CLIENT_MB, JUMBO_MBUFS, Pollis, Redis, best, check_run, fail, load, run_once
from bench.vhost.shape_list import HUGE_VALUE, Shape, shapes
from bench.vhost.throughput import head, print_row, row_of
from lab import ROOT, Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict
from lab.vhost import Link, generator_command, node_command

OFFLOAD_MB = 768
HUGE_RATIO_MIN = 3


def offloaded_run(processes: Processes, shape: Shape, seconds: float, options: Sequence[object]) -> Run:
    """The node is on net_virtio_user, which offers TSO and LRO. It does not reconnect to a new backend, so each run has a node of its own."""
    link = Link(processes.folder, "offload")
    device = link.vhost("tso=1", "linear-buffer=1", "ext-buffer=1")
    asks = processes.start("generator", generator_command(device, CLIENT_MB, "--mtu", shape.mtu, "--long-frames", "--load", "--json", "--quiet",
                                                          *shape.options(seconds)), stdout=subprocess.PIPE)
    link.await_vhost(asks)
    node = processes.start("offloaded", node_command(link.virtio(), OFFLOAD_MB, "--mtu", shape.mtu, "--rx-mbufs", JUMBO_MBUFS, *options))
    report = asks.communicate(timeout=120)[0]
    processes.stop(node)
    if asks.returncode != 0:
        fail(f"{shape.name}: {processes.log(asks)[-1000:]}\n{processes.log(node)[-1000:]}")
    return json.loads(report)


def offload_table(processes: Processes, seconds: float, rounds: int, ceiling: int) -> bool:
    redis = Redis(processes)
    wanted = [shape for shape in shapes(False) if shape.value == HUGE_VALUE and not shape.card]
    load(processes, [redis], wanted[0])
    print(f"\n{head()}", flush=True)
    ratios = []
    with open(f"{ROOT}/drivers-config/net_virtio_user.conf", encoding="ascii") as shipped, \
            open(f"{processes.folder}/net_virtio_user.conf", "w", encoding="ascii") as copying:
        copying.write(shipped.read().replace(" zero-copy", ""))
    for shape, copies in [(shape, False) for shape in wanted] + [(shape, True) for shape in wanted if shape.op == "get"]:
        options = ["--profile-dir", processes.folder] if copies else []
        ours, theirs = zip(*[(offloaded_run(processes, shape, seconds, options), run_once(processes, redis, shape, seconds)) for _ in range(rounds)])
        for run in ours:
            check_run(f"{Pollis.name} {shape.name}", run)
        row = row_of(shape, best(list(ours)), best(list(theirs)), ceiling)
        if copies:
            row["shape"] += "-copy"
        else:
            ratios.append(row["ratio"])
        print_row(row)
    processes.stop(redis.server)
    return say_verdict(min(ratios) >= HUGE_RATIO_MIN,
                       f"values of 100 KB are {min(ratios):.1f} to {max(ratios):.1f} times redis-server; wanted: {HUGE_RATIO_MIN}")
