#!/usr/bin/python3
"""bench - measures Pollis, redis-server, Valkey and the limit of the wire in one run, and prints a table.

usage: scripts/bench [--quick] [--json FILE] [--rounds N] [--seconds S] [--only TEXT] [--realtime]
                     [--against BINARY] [--stock VERSION]
       scripts/bench --instructions | --list

The server's data lcore has core 1 for itself; the client and everything else share core 0.

  ceiling  dpdk-testpmd macswap at both ends of the same net_vhost/net_virtio_user pair, in packets
           per second each way
  pollis   the node on net_vhost, pollis-bench on net_virtio_user
  redis    redis-server over loopback, with pollis-bench-sockets: the same requests, checks and
           clock over the kernel's TCP
  valkey   Valkey 9.1, the fastest peer, in the same way. Its columns are left out with --stock, or
           if it is not installed (scripts/install-deps --all)

A shape is a command with a number of connections, a pipeline depth and a value size, such as
get-c64-p16-64B. Each is run on one server after the other, --rounds times (3), and the best
run counts. Pollis is stopped by SIGSTOP while a peer runs. Keys have 16 bytes and are drawn
at random from a million that all exist (100,000 for the 1 KB values of --quick). A row is marked
"client" if the server's lcore was busy for less than 95 % of the time: the client was the limit.
tests/bench/README.md explains the columns.

  --quick      one round of half a second, with fewer shapes. It ends within 60 s after the build,
               and names the shapes that did not fit
  --json FILE  also writes the rows as a list of objects; - is standard output
  --only TEXT  only shapes whose name contains TEXT, or one of several: get-c64,set-c64
               These names make other tables instead:
                 idle      100,000 connections of which 10,000 send requests, beside 10,000 in all
                 flood     p99 of 64 clients under SYNs, half-open connections and hostile frames
                 loss      our stack beside the kernel's, over wires that lose frames
                 offload   values of 100 KB with TSO and LRO, and the two drivers swapped
                 commands  redis-benchmark's commands, ZRANGE and HGETALL, each with its target
                 scripts   rate limiters, whose three calls are one EVALSHA
                 aof       SET with the append-only file, beside Valkey; the files are in $TMPDIR
                 bigkeys   latency while keys of millions of members change (needs 4 GB)
                 steps     duration of each step of those changes (5 min, needs 7 GB)
                 tls       GET over TLS beside Valkey, and p99 during 500 handshakes a second
  --against BINARY
               compares with another build of the node instead of redis-server. Both are started
               --rounds times, since results vary by up to 10 % between starts. They take
               turns of 10 ms until each has had --seconds, and the median ratio of the
               starts counts. Status 1: a shape is slower by more than 5 %
  --stock VERSION
               the baseline: valkey-9.1, redis-8.8, redis-7.4 or redis-7.0, instead of the
               redis-server in PATH. The tables call it "redis", and the line "peer:" names it
  --list       prints the names of the shapes
  --instructions
               counts instructions per GET and SET without a wire (tests/bench/path.c, callgrind)
  --realtime   runs everything under SCHED_RR, for a machine that has other work

Needs root, two cores, hugepages (reserved for the run), dpdk-testpmd and redis-server
(scripts/install-deps). Ends with status 1 if a reply was wrong or missing, or if GET at 64
connections without pipelining is not more than 5 times as fast as on redis-server. The aims are
reported, and do not change the status: GET at 64 connections 20 times Valkey without pipelining and
7 times at pipeline 16; SET of 100 KB at MTU 1500 1.5 times redis-server. It builds build/release
first, unless POLLIS_BUILD names the build to measure.
"""
from __future__ import annotations

import argparse
import json
import math
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from typing import Any, NoReturn, Protocol

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [f"{ROOT}/scripts/lib", f"{ROOT}/tests"]

from bench_commands import COMMAND_SECONDS, PIPELINED, SCRIPT_RATIOS_MIN, Command, commands, script_commands
from bench_shapes import HUGE_VALUE, JUMBO, MTU, Shape, shapes
from lab import BUILD, NODE_IP, Hugepages, Missing, Namespace, Processes, stock
from lab.measure.header import say_verdict
from lab.network import isolate, take_down_on_signals
from lab.process import REALTIME
from lab.tls import Certificates
from lab.vhost import CLIENT_CORE, CLIENT_IP, NODE, SERVER_CORE, Link, eal, generator_command, node_command

Run = dict[str, Any]  # what a client measured
COUNT_BUILD = os.path.join(ROOT, "build/count")  # for a processor that valgrind knows
REDIS_PORT, VALKEY_PORT, VALKEY = 7379, 7380, "valkey-9.1"
QUICK_SECONDS = 50  # after so long no further shape begins
SERVER_MB, OFFLOAD_MB, CLIENT_MB, TESTPMD_MB = 2048, 768, 256, 256
BUSY_MIN = 0.95
RATIO_MIN = 5
SLOWER_MAX = 0.05
TURN_SECONDS = 0.01  # a host that moves our cores apart halves some rates; short turns expose both nodes to that equally
SWITCH_PRIORITY, CLIENT_PATIENCE_SECONDS = 10, 60
GATE = ("get", 64, 1, 64)
AIMS = (("get-c64-p1-64B", "valkey_ratio", "Valkey", 20),
        ("get-c64-p16-64B", "valkey_ratio", "Valkey", 7),
        ("set-c16-p1-100000B", "ratio", "redis-server", 1.5))
WIDE_IP, WIDE_CLIENT_IP = "10.77.0.2/16", "10.77.1.1/16"  # room for many addresses of the client
WIDE_CLIENT_MB = 1024
IDLE_CONNECTIONS, IDLE_ACTIVE, IDLE_ADDRESSES, IDLE_BYTES_MAX, IDLE_LOSS_MAX = 100000, 10000, 8, 1024, 0.25
FLOOD_RATE = 100000  # requests per second that are due, so that p99 is not a matter of the client's speed
HALF_OPEN, HALF_OPEN_MIN, HOSTILE_FRAMES, FLOOD_P99_MAX = 2000, 0.9, 1000000, 2
STEPS_MB, STEP_US_MAX = 6144, 1000
HUGE_RATIO_MIN = 3
LOSSES, LOSS_DELAY_US, LOSS_KEYS, LOSS_P999_MIN = (0, 0.1, 1, 5), 50, 100, 10  # percent, each way; a round trip is twice the delay
LOSS_NAMESPACES, LOSS_IPS = ("pollis-loss-a", "pollis-loss-b"), ("10.78.0.1", "10.78.0.2")
JUMBO_MBUFS = 16383
TLS_KEYS, TLS_RATIO_MIN, HANDSHAKES, HANDSHAKES_SHARE_MIN, HANDSHAKES_P99_MAX = 100000, 3, 500, 0.98, 2
TAP, TAP_NODE_IP, TAP_KERNEL_IP, TAP_MB = "pollis-bench", "10.79.0.2", "10.79.0.1", 512


TABLES = ("idle", "flood", "loss", "offload", "commands", "scripts", "aof", "bigkeys", "steps", "tls")
BIG_RATE, BIG_SECONDS, BIG_P999_MAX, BIG_ROUNDS = 20000, 2, 2, 3  # requests/s of 16 clients, beside the one that works on the large key
AOF_LOADS, AOF_KEYS = ((1, 1), (64, 1), (64, 16)), 100000  # connections and pipeline
AOF_RATIO_MIN, AOF_REPLY_FIRST_MIN = 1, 0.8  # of Valkey's rate, and of our own without a file


def fail(what: str) -> NoReturn:
    sys.exit(f"bench: {what}")


def macswap(processes: Processes, seconds: float) -> int:
    """Packets per second each way between two testpmd; a few bursts are under way all the time."""
    link = Link(processes.folder, "ceiling")
    options = ["-i", "--forward-mode=macswap", "--total-num-mbufs=16384", "--txd=256", "--rxd=256"]
    ends = [processes.serve(f"testpmd{core}", ["dpdk-testpmd", *eal(device, TESTPMD_MB, core), *options], "testpmd> ", stdin=subprocess.PIPE, text=True)
            for device, core in ((link.vhost(), SERVER_CORE), (link.virtio(), CLIENT_CORE))]

    def say(process: subprocess.Popen[Any], text: str) -> None:
        assert process.stdin is not None
        process.stdin.write(text + "\n")
        process.stdin.flush()

    say(ends[0], "start")
    time.sleep(0.1)
    say(ends[1], "start tx_first 4")
    time.sleep(0.2)
    say(ends[1], "show port stats 0")
    time.sleep(seconds)
    say(ends[1], "show port stats 0")
    for process in reversed(ends):
        say(process, "quit")
        process.wait(timeout=10)  # its output is written when it ends
    rates = re.findall(r"Rx-pps:\s+(\d+)", processes.log(ends[1]))
    if not rates:
        fail(f"testpmd counted nothing:\n{processes.log(ends[1])[-1500:]}")
    return int(rates[-1])


class Pollis:
    name = "pollis"

    def __init__(self, processes: Processes, ip: str = f"{NODE_IP}/24", client_ip: str = f"{CLIENT_IP}/24", client_mb: int = CLIENT_MB,
                 options: Sequence[object] = ("--rx-mbufs", "65535"), mtu: int = MTU, binary: str = NODE, name: str = "pollis") -> None:
        self.client_ip, self.client_mb, self.mtu, self.binary = client_ip, client_mb, mtu, binary
        self.link = Link(processes.folder, name)
        self.node = processes.serve(name, node_command(self.link.vhost(), SERVER_MB, "--mtu", mtu, "--idle-mode", "busy", *options, ip=ip, program=binary))

    def command(self) -> list[Any]:
        return generator_command(self.link.virtio(), self.client_mb, "--mtu", self.mtu, ip=self.client_ip)

    def rest(self, resting: bool) -> None:
        self.node.send_signal(signal.SIGSTOP if resting else signal.SIGCONT)


class Redis:
    baseline = "redis-server"  # the default program, which --stock replaces

    def __init__(self, processes: Processes, name: str = "redis", program: str | None = None,
                 port: int = REDIS_PORT, options: Sequence[object] = ()) -> None:
        self.name, self.port = name, port
        self.server = processes.serve(name, [
            "taskset", "-c", SERVER_CORE, program or Redis.baseline, "--port", port, "--bind", "127.0.0.1", "--save", "",
            "--appendonly", "no", "--dir", processes.folder, *options])

    def command(self) -> list[Any]:
        return ["taskset", "-c", CLIENT_CORE, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"127.0.0.1:{self.port}"]

    def rest(self, resting: bool) -> None:
        """It sleeps when nobody asks."""


class Server(Protocol):
    name: str

    def command(self) -> list[Any]:
        """Its client, which options follow."""


class RestingServer(Server, Protocol):
    def rest(self, resting: bool) -> None:
        """Uses no processor until it is told to go on."""


def client(processes: Processes, server: Server, options: Sequence[object]) -> Run:
    out = processes.run([*server.command(), "--json", "--quiet", *options])
    if out.returncode != 0:
        fail(f"the client of {server.name} ended with status {out.returncode}: {out.stderr[-1000:]}\n"
             f"command: {' '.join(out.args)}")
    return json.loads(out.stdout)


def check_run(server: str, shape: Shape, run: Run) -> None:
    bad = run["errors"] or run["wrong"] or run["missing"] or run["misses"]
    if bad:
        fail(f"{server} {shape.name}: {run['errors']} errors, {run['wrong']} wrong, {run['missing']} missing, "
             f"{run['misses']} misses; first error: {run['first_error']}")


def row_of(shape: Shape, pollis: Run, redis: Run, ceiling: int) -> Run:
    return {
        "shape": shape.name, "op": shape.op, "connections": shape.connections, "pipeline": shape.pipeline,
        "value_size": shape.value, "keys": shape.keys,
        "pollis_rps": round(pollis["rps"]), "redis_rps": round(redis["rps"]),
        "ratio": round(pollis["rps"] / redis["rps"], 2), "macswap_pps": ceiling,
        "cycles_per_request": round(pollis["cycles_per_request"]),
        "rx_tx_cycles_per_request": round(pollis["rx_tx_cycles_per_request"]),
        "packets_per_request": round(pollis["packets_per_request"], 4),
        "p50_us": pollis["p50_us"], "p99_us": pollis["p99_us"], "p999_us": pollis["p999_us"],
        "redis_p50_us": redis["p50_us"], "redis_p99_us": redis["p99_us"], "redis_p999_us": redis["p999_us"],
        "server_busy": round(pollis["server_busy"], 4), "client_limited": pollis["server_busy"] < BUSY_MIN,
        "retransmits": round(pollis["server_retransmits"]),
    }


def head(with_valkey: bool = False) -> str:
    valkey = f" {'valkey/s':>9} {'ratio':>6}" if with_valkey else ""
    return (f"{'shape':<29} {'pollis/s':>10} {'redis/s':>9} {'ratio':>6}{valkey} {'% of wire':>9} "
            f"{'cycles/req':>10} {'+rx,tx':>7} {'pkts/req':>8} {'p50 us':>8} {'p99 us':>8} "
            f"{'p999 us':>8}  {'redis p50':>9} {'p99':>8}  busy")


def print_row(row: Run) -> None:
    share = 100 * row["pollis_rps"] / row["macswap_pps"]
    valkey = f" {row['valkey_rps']:>9} {row['valkey_ratio']:>6.1f}" if "valkey_rps" in row else ""
    print(f"{row['shape']:<29} {row['pollis_rps']:>10} {row['redis_rps']:>9} {row['ratio']:>6.1f}{valkey} {share:>9.0f} "
          f"{row['cycles_per_request']:>10} {row['rx_tx_cycles_per_request']:>7} {row['packets_per_request']:>8.3f} "
          f"{row['p50_us']:>8.1f} {row['p99_us']:>8.1f} {row['p999_us']:>8.1f}  {row['redis_p50_us']:>9.1f} "
          f"{row['redis_p99_us']:>8.1f}  {100 * row['server_busy']:.0f} %{' client' if row['client_limited'] else ''}", flush=True)


def best(runs: list[Run]) -> Run:
    return max(runs, key=lambda run: run["rps"])


def run_once(processes: Processes, server: RestingServer, shape: Shape, seconds: float) -> Run:
    server.rest(False)
    run = client(processes, server, shape.options(seconds))
    server.rest(True)
    check_run(server.name, shape, run)
    return run


def measure(processes: Processes, servers: Sequence[RestingServer], shape: Shape, rounds: int, seconds: float) -> list[Run]:
    runs: dict[str, list[Run]] = {server.name: [] for server in servers}
    for _ in range(rounds):
        for server in servers:
            runs[server.name].append(run_once(processes, server, shape, seconds))
    return [best(runs[server.name]) for server in servers]


def load(processes: Processes, servers: Sequence[RestingServer], shape: Shape) -> None:
    for server in servers:
        server.rest(False)
        client(processes, server, ["--load-only", "--connections", 16, "--value-size", shape.value, "--keys", shape.keys])
        server.rest(True)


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
        check_run(node.binary, shape, run)
        runs.append({**run, "rps": run["rps"] * len(nodes)})
    return runs


def pairs_of_start(processes: Processes, binaries: Sequence[str], wanted: list[Shape], seconds: float) -> dict[str, list[Run]]:
    """{shape: a run of each binary} of one start of both."""
    runs: dict[str, list[Run]] = {}
    nodes: list[Pollis] = []
    before: Shape | None = None
    for shape in wanted:
        if before is None or before.mtu != shape.mtu:
            for node in nodes:
                node.rest(False)
                processes.stop(node.node)
            nodes = []
            for i, binary in enumerate(binaries):
                nodes.append(Pollis(processes, options=["--rx-mbufs", JUMBO_MBUFS if shape.mtu == JUMBO else 65535], mtu=shape.mtu, binary=binary,
                                    name=f"node{i}"))
                nodes[i].rest(True)
        if before is None or (before.mtu, before.value) != (shape.mtu, shape.value):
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
    print(f"\n{'shape':<24} {'this/s':>9} {'other/s':>9} {'change':>7} {'range':>13} {'pkts/req':>8} {'other':>7}")
    slower, ratios = [], []
    for shape in wanted:
        pairs = [start[shape.name] for start in starts]
        rps, packets = ([statistics.median(run[field] for run in runs) for runs in zip(*pairs)] for field in ("rps", "packets_per_request"))
        changes = [this["rps"] / that["rps"] - 1 for this, that in pairs]
        low, change, high = min(changes), statistics.median(changes), max(changes)
        ratios.append(1 + change)
        slower += [shape.name] if change < -SLOWER_MAX else []
        print(f"{shape.name:<24} {rps[0]:>9.0f} {rps[1]:>9.0f} {100 * change:>+6.1f}% {100 * low:>+6.1f} {100 * high:>+6.1f} "
              f"{packets[0]:>8.2f} {packets[1]:>7.2f}")
    print(f"geometric mean of all shapes: {100 * (statistics.geometric_mean(ratios) - 1):+.1f} %")
    return say_verdict(not slower, f"slower than {other} by more than {100 * SLOWER_MAX:.0f} %: {', '.join(slower) or 'no shape'}; wanted: none")


def checked(processes: Processes, server: Server, name: str, options: Sequence[object]) -> Run:
    run = client(processes, server, options)
    if run["errors"] or run["wrong"] or run["missing"] or run["misses"]:
        fail(f"{name}: {run['errors']} errors, {run['wrong']} wrong, {run['missing']} missing, {run['misses']} misses")
    return run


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
    wanted = [shape for shape in shapes(False) if shape.value == HUGE_VALUE]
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
            check_run(Pollis.name, shape, run)
        row = row_of(shape, best(list(ours)), best(list(theirs)), ceiling)
        if copies:
            row["shape"] += "-copy"
        else:
            ratios.append(row["ratio"])
        print_row(row)
    processes.stop(redis.server)
    return say_verdict(min(ratios) >= HUGE_RATIO_MIN,
                       f"values of 100 KB are {min(ratios):.1f} to {max(ratios):.1f} times redis-server; wanted: {HUGE_RATIO_MIN}")


def idle_table(processes: Processes, seconds: float) -> bool:
    """Bytes of a connection that is silent, and what so many of them cost those that are not."""
    node = Pollis(processes, WIDE_IP, WIDE_CLIENT_IP, WIDE_CLIENT_MB, ["--maxclients", IDLE_CONNECTIONS + 100])
    client(processes, node, ["--load-only", "--connections", 16])
    few = checked(processes, node, "idle", ["--connections", 16, "--seconds", 0.1])
    rows = []
    print(f"\n{'connections':>11} {'of them ask':>11} {'requests/s':>10} {'cycles/req':>10} {'+rx,tx':>7} {'p50 us':>8} {'p99 us':>8} "
          f"{'retransmits':>11} {'tx lost':>7} {'mbufs in use':>12} {'used_memory':>11}  busy")
    for connections, active in ((IDLE_ACTIVE, 0), (IDLE_CONNECTIONS, IDLE_ACTIVE)) * 2:
        run = checked(processes, node, "idle", ["--connections", connections, "--addresses", IDLE_ADDRESSES, "--seconds", seconds] +
                      (["--active", active] if active else []))
        after, growth = run["server_after"], run["server_growth"]
        rows.append(run)
        print(f"{connections:>11} {active or connections:>11} {run['rps']:>10.0f} {run['cycles_per_request']:>10.0f} "
              f"{run['rx_tx_cycles_per_request']:>7.0f} {run['p50_us']:>8.0f} {run['p99_us']:>8.0f} {run['server_retransmits']:>11.0f} "
              f"{growth.get('drop_tx_full', 0):>7.0f} {after['data_mbufs_in_use']:>12.0f} {after['used_memory']:>11.0f}  "
              f"{100 * run['server_busy']:.0f} %", flush=True)
    processes.stop(node.node)
    after = rows[-1]["server_after"]
    heap = (after["used_memory"] - few["server_after"]["used_memory"]) / IDLE_CONNECTIONS
    slot = after["connection_bytes"]
    before, beside = max(r["rps"] for r in rows[0::2]), max(r["rps"] for r in rows[1::2])
    good = say_verdict(heap + slot <= IDLE_BYTES_MAX,
                       f"{heap + slot:.0f} bytes per idle connection: {slot:.0f} of the stack's tables and {heap:.0f} of the heap, measured; "
                       f"wanted: at most {IDLE_BYTES_MAX}. {after['connection_trouble_bytes']:.0f} more are set aside for connections with "
                       "losses, which no idle one uses")
    return say_verdict(beside >= (1 - IDLE_LOSS_MAX) * before,
                       f"{beside:.0f} requests/s beside {IDLE_CONNECTIONS} connections are {100 * (beside / before - 1):+.0f} % of {before:.0f} with "
                       f"{IDLE_ACTIVE} in all; wanted: within {100 * IDLE_LOSS_MAX:.0f} %") and good


def before(run: Run, name: str) -> float:
    """A counter of the server's when the measured phase began."""
    return run["server_after"][name] - run["server_growth"].get(name, 0)


def flood_row(name: str, run: Run) -> None:
    after, growth = run["server_after"], run["server_growth"]
    busy, rx, tx = (growth.get(k, 0) for k in ("busy_cycles", "rx_cycles", "tx_cycles"))
    frames = growth.get("rx_packets", 0)
    print(f"{name:<10} {run['flood']:>9.0f} {run['rps']:>10.0f} {run['p50_us']:>8.1f} {run['p99_us']:>8.1f} {run['p999_us']:>8.1f} "
          f"{frames / run['seconds']:>10.0f} {(busy - rx - tx) / frames:>10.0f} {(rx + tx) / frames:>6.0f} {after['used_memory']:>11.0f} "
          f"{after['data_mbufs_in_use']:>6.0f} {after['control_mbufs_in_use']:>7.0f} {before(run, 'half_open'):>9.0f} "
          f"{growth.get('cookies_sent', 0):>9.0f}  {100 * run['server_busy']:.0f} %", flush=True)
    if name == "hostile":
        drops = sorted((k, v) for k, v in growth.items() if k.startswith("drop_") or k == "resets_limited")
        print("           refused: " + ", ".join(f"{k.removeprefix('drop_')} {v:.0f}" for k, v in drops))


def flood_table(processes: Processes, seconds: float, rounds: int, ceiling: int) -> bool:
    """The 99th percentile of 64 clients alone and beside three sorts of strangers, in turn, and what of those is left."""
    node = Pollis(processes, WIDE_IP, WIDE_CLIENT_IP, options=["--gateway", WIDE_CLIENT_IP.split("/", maxsplit=1)[0]])
    client(processes, node, ["--load-only", "--connections", 16])
    common = ["--connections", 64, "--pipeline", 16, "--rate", FLOOD_RATE, "--seconds", seconds, "--warm-up", 0.3]
    quiet: tuple[str, list[object]] = ("nobody", [])
    attacks: tuple[tuple[str, list[object]], ...] = (
        ("SYN flood", ["--flood", ceiling / 2]),
        ("half-open", ["--flood", HALF_OPEN * 10, "--flood-frames", HALF_OPEN]),  # all sent in the warm-up
        ("hostile", ["--flood", HOSTILE_FRAMES / seconds, "--flood-frames", HOSTILE_FRAMES, "--hostile"]))
    print(f"\n{'beside':<10} {'frames/s':>9} {'requests/s':>10} {'p50 us':>8} {'p99 us':>8} {'p999 us':>8} {'received/s':>10} {'cycles/rcv':>10} "
          f"{'+rx,tx':>6} {'used_memory':>11} {'mbufs':>6} {'control':>7} {'half-open':>9} {'cookies':>9}  busy")
    rows: dict[str, list[Run]] = {name: [] for name in ("nobody", *(name for name, _ in attacks))}
    for _ in range(rounds):
        for attack in attacks:
            for name, options in (quiet, attack):
                rows[name].append(checked(processes, node, f"flood, {name}", [*common, *options]))
                flood_row(name, rows[name][-1])
    last = checked(processes, node, "flood, afterwards", common)
    flood_row("afterwards", last)
    processes.stop(node.node)
    return flood_verdict(rows, last)


def median_p99(runs: list[Run]) -> float:
    return statistics.median(run["p99_us"] for run in runs)


def flood_verdict(rows: dict[str, list[Run]], last: Run) -> bool:
    quiet, good = median_p99(rows["nobody"]), True
    for name, runs in rows.items():
        p99 = median_p99(runs)
        if name != "nobody":
            good &= say_verdict(p99 <= FLOOD_P99_MAX * quiet, f"p99 {p99:.1f} us beside {name}, {p99 / quiet:.2f} times the {quiet:.1f} us between them "
                                f"(medians of {len(runs)} and {len(rows['nobody'])}); wanted: at most {FLOOD_P99_MAX} times")
    held = min(before(run, "half_open") for run in rows["half-open"])
    good &= say_verdict(held >= HALF_OPEN_MIN * HALF_OPEN, f"at least {held:.0f} connections were half open meanwhile; wanted: {HALF_OPEN}")
    first = rows["nobody"][0]["server_after"]
    left = {k: last["server_after"][k] - first[k] for k in ("used_memory", "data_mbufs_in_use", "control_mbufs_in_use")}
    return say_verdict(left["used_memory"] <= 0, f"left afterwards: {left}; wanted: no memory") and good


class Kernels:
    """redis-server and its client, each in a namespace of its own, on a wire that misbehaves (tests/bench/shim.c)."""
    name = "kernel"

    def __init__(self, processes: Processes, faults: str) -> None:
        self.processes = processes
        taps = [option for i in (0, 1) for option in ("--vdev", f"net_tap{i},iface=loss{i}")]
        self.shim = processes.serve("shim", [f"{BUILD}/tests/bench/bench_shim", "--no-huge", "-m", 128, "--no-pci", "--no-shconf", "--no-telemetry",
                                             "-l", CLIENT_CORE, *taps, "--", faults], "ready")
        self.spaces = [Namespace(name) for name in LOSS_NAMESPACES]
        for i, (space, ip) in enumerate(zip(self.spaces, LOSS_IPS)):
            subprocess.run(["ip", "link", "set", f"loss{i}", "netns", space.name], check=True)
            space.ip("addr", "add", f"{ip}/24", "dev", f"loss{i}")
            space.ip("link", "set", f"loss{i}", "up")
        self.server = processes.serve("kernel", ["ip", "netns", "exec", LOSS_NAMESPACES[1], "taskset", "-c", SERVER_CORE, Redis.baseline,
                                                 "--port", REDIS_PORT, "--protected-mode", "no", "--save", "", "--appendonly", "no",
                                                 "--dir", processes.folder])

    @staticmethod
    def command() -> list[Any]:
        return ["ip", "netns", "exec", LOSS_NAMESPACES[0], "taskset", "-c", SERVER_CORE, f"{BUILD}/app/bench/pollis-bench-sockets",
                "--server", f"{LOSS_IPS[1]}:{REDIS_PORT}"]

    def end(self) -> None:
        self.processes.stop(self.server)
        self.processes.stop(self.shim)
        for space in self.spaces:
            space.remove()


def loss_row(processes: Processes, server: Server, loss: float, seconds: float) -> tuple[float, float]:
    """(p50 and p99.9 of a small request, MB/s of values of 100 KB, both ways)"""
    client(processes, server, ["--load-only", "--connections", 1, "--value-size", 64, "--keys", LOSS_KEYS])
    small = checked(processes, server, "loss", ["--connections", 16, "--value-size", 64, "--keys", LOSS_KEYS, "--seconds", seconds])
    client(processes, server, ["--load-only", "--connections", 1, "--value-size", HUGE_VALUE, "--keys", LOSS_KEYS])
    large = checked(processes, server, "loss", ["--connections", 1, "--pipeline", 8, "--value-size", HUGE_VALUE, "--keys", LOSS_KEYS, "--mix", "1:1",
                                                "--seconds", seconds])
    goodput = large["rps"] * HUGE_VALUE / 1e6
    print(f"{server.name:<7} {loss:>6} {small['rps']:>10.0f} {small['p50_us']:>8.0f} {small['p99_us']:>8.0f} "
          f"{small['p999_us']:>9.0f} {goodput:>8.1f}", flush=True)
    return small["p999_us"], goodput


def loss_table(processes: Processes, seconds: float) -> bool:
    print(f"\n{'stacks':<7} {'loss %':>6} {'requests/s':>10} {'p50 us':>8} {'p99 us':>8} {'p99.9 us':>9} {'MB/s':>8}")
    good = True
    for loss in LOSSES:
        faults = f"loss={loss},delay={LOSS_DELAY_US},seed=1"
        node = Pollis(processes, options=("--net-impair", faults))
        ours = loss_row(processes, node, loss, seconds)
        processes.stop(node.node)
        kernels = Kernels(processes, faults)
        try:
            theirs = loss_row(processes, kernels, loss, seconds)
        finally:
            kernels.end()
        good &= say_verdict(ours[1] >= theirs[1], f"{loss} % lost: {ours[1]:.0f} MB/s against {theirs[1]:.0f}; wanted: at least as many")
        if loss == 0.1:
            good &= say_verdict(ours[0] * LOSS_P999_MIN <= theirs[0], f"{loss} % lost: p99.9 {ours[0]:.0f} us against {theirs[0]:.0f}; wanted: a tenth")
    return good


def aof_runs(processes: Processes, valkey: str, policy: str, wanted: Sequence[Shape], seconds: float,
             rounds: int) -> list[list[Run]]:
    """For each shape, the best runs of Pollis and of Valkey. Neither rewrites its file meanwhile."""
    with tempfile.TemporaryDirectory(dir=processes.folder) as folder:
        def options(name: str) -> list[str]:
            on = ["--appendonly", "yes", "--appendfsync", policy.replace("reply-first", "everysec")] if policy != "off" else []
            on += ["--aof-write-before-reply", "no"] if (name, policy) == ("pollis", "reply-first") else []
            return ["--dir", folder, "--appenddirname", name, "--auto-aof-rewrite-percentage", "0", *on]
        ours = Pollis(processes, options=["--rx-mbufs", 65535, *options("pollis")])
        theirs = Redis(processes, "valkey", valkey, VALKEY_PORT, options("valkey"))
        load(processes, (ours, theirs), wanted[0])
        runs = [measure(processes, (ours, theirs), shape, rounds, seconds) for shape in wanted]
        processes.stop(ours.node)
        processes.stop(theirs.server)
    return runs


def aof_table(processes: Processes, seconds: float, rounds: int) -> bool:
    valkey = find_valkey() or fail("the table aof needs Valkey")
    wanted = [Shape("set", connections, pipeline, 64, AOF_KEYS) for connections, pipeline in AOF_LOADS]
    print(f"\n{'appendfsync':<11} {'shape':<16} {'pollis/s':>9} {'valkey/s':>9} {'ratio':>6} {'of off':>6} {'cycles/req':>10} {'busy':>5}")
    runs: dict[str, list[list[Run]]] = {}
    for policy in ("off", "reply-first", "everysec", "always"):
        runs[policy] = aof_runs(processes, valkey, policy, wanted, seconds, rounds)
        for shape, (ours, theirs), (off, _) in zip(wanted, runs[policy], runs["off"]):
            print(f"{policy:<11} {shape.name:<16} {ours['rps']:>9.0f} {theirs['rps']:>9.0f} {ours['rps'] / theirs['rps']:>6.2f} "
                  f"{ours['rps'] / off['rps']:>6.2f} {ours['cycles_per_request']:>10.0f} {100 * ours['server_busy']:>3.0f} %", flush=True)
    good = True
    for i, shape in enumerate(wanted):
        share = runs["reply-first"][i][0]["rps"] / runs["off"][i][0]["rps"]
        good &= say_verdict(share >= AOF_REPLY_FIRST_MIN, f"reply-first, {shape.name}: {share:.2f} of the rate "
                            f"without a file; wanted: {AOF_REPLY_FIRST_MIN}")
        for policy in ("everysec", "always"):
            ratio = runs[policy][i][0]["rps"] / runs[policy][i][1]["rps"]
            good &= say_verdict(ratio >= AOF_RATIO_MIN, f"{policy}, {shape.name}: {ratio:.2f} times Valkey; wanted: {AOF_RATIO_MIN}")
    return good


def command_table(processes: Processes, wanted_commands: list[Command], pipelines: Sequence[int], seconds: float, rounds: int) -> bool:
    ours, theirs = Pollis(processes), Redis(processes)
    servers: tuple[RestingServer, ...] = (ours, theirs)
    ours.rest(True)
    met, missed = 0, []
    print(f"\n{'command':<12} {'pipeline':>8} {'reply B':>7} {'pollis/s':>9} {'redis/s':>8} {'ratio':>6} {'wanted':>6} {'cycles/req':>10} {'+rx,tx':>7} "
          f"{'p99 us':>8} {'redis p99':>9}  busy")
    for pipeline in pipelines:
        rates = {server.name: 0 for server in servers}
        for command in wanted_commands:
            runs: dict[str, list[Run]] = {server.name: [] for server in servers}
            for _ in range(rounds):
                for server in servers:
                    server.rest(False)
                    runs[server.name].append(checked(processes, server, command.name, command.options(pipeline, seconds, rates[server.name])))
                    server.rest(True)
            pollis, redis = (best(runs[server.name]) for server in servers)
            rates = {"pollis": pollis["rps"], "redis": redis["rps"]}
            ratio, wanted = pollis["rps"] / redis["rps"], command.wanted(pipeline)
            good = ratio >= wanted
            met += good
            missed += [] if good else [f"{command.name} at pipeline {pipeline}"]
            print(f"{command.name:<12} {pipeline:>8} {command.size:>7} {pollis['rps']:>9.0f} {redis['rps']:>8.0f} {ratio:>6.1f} {wanted:>6} "
                  f"{pollis['cycles_per_request']:>10.0f} {pollis['rx_tx_cycles_per_request']:>7.0f} {pollis['p99_us']:>8.0f} {redis['p99_us']:>9.0f}  "
                  f"{100 * pollis['server_busy']:.0f} %{'' if good else '  NOT MET'}", flush=True)
    ours.rest(False)
    processes.stop(ours.node)
    processes.stop(theirs.server)
    return say_verdict(not missed, f"{met} of {met + len(missed)} are as many times redis-server as is wanted{'; not ' if missed else ''}{', '.join(missed)}")


class BigKey:
    """fill: for each of members, first. aside: what one connection then does to it, so many times (0: for as long); small: the same to a small key."""

    def __init__(self, name: str, members: int, fill: str | None, aside: str, small: str, requests: int = 0) -> None:
        self.name, self.members, self.fill, self.aside, self.small, self.requests = name, members, fill, aside, small, requests


def big_keys(quick: bool) -> list[BigKey]:
    million = 100000 if quick else 1000000
    return [
        BigKey("DEL set", 10 * million, "SADD set {key}", "DEL set", "DEL small", 1),
        BigKey("DEL zset", 10 * million, "ZADD zset {number} {key}", "DEL zset", "DEL small", 1),
        BigKey("write zset", 2 * million, "ZADD ranks {number} {key}", "ZINCRBY ranks 1000000007 {key}", "ZINCRBY rank 1 {value}"),
        BigKey("grow hash", 5 * million, None, "HSET hash {key} {value}", "HSET fields field {value}", 5 * million)]


def big_run(processes: Processes, server: Server, key: BigKey, aside: str, requests: int) -> Run:
    return checked(processes, server, key.name, ["--connections", 17, "--pipeline", 16, "--rate", BIG_RATE, "--seconds", BIG_SECONDS, "--value-size", 16,
                                                 "--keys", key.members, "--command", "GET other", "--reply", "bulk:16", "--aside", aside] +
                   (["--aside-requests", requests] if requests else []))


def big_key_row(processes: Processes, server: Server, key: BigKey) -> float:
    """Answers how many times p99.9 is that beside a small key."""
    client(processes, server, ["--load-only", "--connections", 1, "--keys", 1, "--value-size", 16, "--fill", f"DEL {key.aside.split()[1]}"])
    if key.fill:
        client(processes, server, ["--load-only", "--connections", 16, "--keys", key.members, "--value-size", 16, "--fill", key.fill])
    small = big_run(processes, server, key, key.small, 0)
    big = big_run(processes, server, key, key.aside, key.requests)
    times, interrupted = big["p999_us"] / small["p999_us"], big["server_growth"].get("turns_interrupted", 0)
    long, beside = (sum(run["server_growth"].get(f"turns_from_{1 << i}ms", 0) for i in range(6)) / run["seconds"] for run in (big, small))
    print(f"{key.name:<11} {key.members:>8} {server.name:<7} {big['aside'] / big['seconds']:>8.0f} {big['p999_us']:>9.0f} {small['p999_us']:>9.0f} "
          f"{times:>7.1f} {big['max_us'] / 1000:>9.1f} ms" +
          (f" {long:>15.1f} {beside:>9.1f} {interrupted:>11.0f}" if server.name == "pollis" else ""), flush=True)
    return times


def big_key_table(processes: Processes, quick: bool) -> bool:
    """A pause of the host's comes in one round and not in another, what the node does in each. Turns of 1 ms and more are shown, not judged:
    on a machine whose host pauses for as long, a loop that does nothing has them too. step_table() judges."""
    print(f"\n{'key':<11} {'members':>8} {'server':<7} {'aside/s':>8} {'p99.9 us':>9} {'small key':>9} {'times':>7} {'longest wait':>12} "
          f"{'turns >= 1 ms/s':>15} {'small key':>9} {'interrupted':>11}")
    good = True
    for kind in (Pollis, Redis):
        server = kind(processes)
        client(processes, server, ["--load-only", "--connections", 1, "--keys", 1, "--value-size", 16, "--fill", "SET other {value}"])
        for key in big_keys(quick):
            times = [big_key_row(processes, server, key)]
            while kind is Pollis and len(times) < BIG_ROUNDS and min(times) > BIG_P999_MAX:
                times.append(big_key_row(processes, server, key))
            if kind is Pollis:
                good &= say_verdict(min(times) <= BIG_P999_MAX, f"{key.name}: p99.9 {min(times):.1f} times that beside a small key, wanted: at most "
                                    f"{BIG_P999_MAX} in one of {BIG_ROUNDS} rounds")
        processes.stop(server.node if kind is Pollis else server.server)
    return good


def step_table(processes: Processes, quick: bool) -> bool:
    members, megabytes = (100000, 256) if quick else (10000000, STEPS_MB)
    print(flush=True)
    argv = [f"{BUILD}/tests/bench/bench_steps", "--lcores", f"0@{SERVER_CORE}", "--in-memory", "--no-pci", "--no-telemetry", "--log-level", "error",
            "-m", megabytes, "--", members, STEP_US_MAX]
    with Hugepages(megabytes):
        return processes.start("steps", argv, stdout=None, stderr=None).wait(900) == 0


class Neighbour:
    """A server whose generator shares its core, so that the other core is free for handshakes."""

    def __init__(self, name: str, host: str, port: int) -> None:
        self.name, self.host, self.port = name, host, port

    def command(self) -> list[Any]:
        return ["taskset", "-c", SERVER_CORE, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{self.host}:{self.port}"]


def tls_directives(port: int, directives: Sequence[str]) -> list[object]:
    """Clients show no certificate: one core could not also do that part of 500 handshakes a second for both sides."""
    return ["--port", 0, "--tls-port", port, "--tls-auth-clients", "no", *directives]


def tls_throughput(processes: Processes, servers: Sequence[RestingServer], tls: Sequence[str], seconds: float, rounds: int) -> bool:
    print(f"\n{'shape over TLS':<16} {'pollis/s':>9} {'valkey/s':>9} {'ratio':>6} {'cycles/req':>10} {'p99 us':>8} {'valkey p99':>10}  busy")
    ratios = []
    for shape in (Shape("get", 64, 1, 64, TLS_KEYS), Shape("get", 64, 16, 64, TLS_KEYS)):
        runs: list[list[Run]] = [[], []]
        for _ in range(rounds):
            for server, its_runs in zip(servers, runs):
                server.rest(False)
                its_runs.append(checked(processes, server, shape.name, [*tls, "--load", *shape.options(seconds)]))
                server.rest(True)
        pollis, valkey = map(best, runs)
        ratios.append(pollis["rps"] / valkey["rps"])
        print(f"{shape.name:<16} {pollis['rps']:>9.0f} {valkey['rps']:>9.0f} {ratios[-1]:>6.1f} {pollis['cycles_per_request']:>10.0f} "
              f"{pollis['p99_us']:>8.1f} {valkey['p99_us']:>10.1f}  {100 * pollis['server_busy']:.0f} %", flush=True)
    return say_verdict(ratios[0] >= TLS_RATIO_MIN, f"GET over TLS is {ratios[0]:.1f} times Valkey without pipelining; wanted: at least {TLS_RATIO_MIN}")


def beside_handshakes(processes: Processes, server: Neighbour, options: Sequence[object]) -> Run:
    others = processes.serve("handshakes", ["taskset", "-c", CLIENT_CORE, f"{ROOT}/scripts/lib/handshakes.py", server.host, server.port, HANDSHAKES],
                             "started", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    run = checked(processes, server, "tls, handshakes", options)
    run["handshakes"] = float(others.communicate(timeout=20)[0])
    return run


def handshake_row(processes: Processes, server: Neighbour, tls: Sequence[str], seconds: float, rounds: int) -> tuple[float, float]:
    """Returns the rate of handshakes, and the factor by which they raise p99. Few connections keep p99 low, so that a delay shows."""
    options = [*tls, "--load", *Shape("get", 4, 1, 64, 1000).options(seconds)]
    pairs = [(checked(processes, server, "tls, alone", options), beside_handshakes(processes, server, options)) for _ in range(rounds)]
    alone, beside = (median_p99(list(runs)) for runs in zip(*pairs))
    rate = statistics.median(run["handshakes"] for _, run in pairs)
    print(f"{server.name:<8} {rate:>12.0f} {beside:>8.1f} {alone:>8.1f} {beside / alone:>6.2f}", flush=True)
    return rate, beside / alone


def tls_table(processes: Processes, program: str, seconds: float, rounds: int) -> bool:
    isolate()  # for the tap device
    files = Certificates(processes.folder)
    tls, directives = files.cli_options(), ["--tls-cert-file", files.cert, "--tls-key-file", files.key]
    valkey = Redis(processes, "valkey", program, VALKEY_PORT, tls_directives(VALKEY_PORT, directives))
    ours = Pollis(processes, options=["--rx-mbufs", 65535, *tls_directives(6379, directives)])
    good = tls_throughput(processes, (ours, valkey), tls, seconds, rounds)
    processes.stop(ours.node)

    node = processes.serve("tap", node_command(f"net_tap0,iface={TAP}", TAP_MB, "--idle-mode", "adaptive", *tls_directives(6379, directives),
                                               ip=f"{TAP_NODE_IP}/24"))
    subprocess.run(["ip", "addr", "add", f"{TAP_KERNEL_IP}/24", "dev", TAP], check=True)
    print(f"\n{'server':<8} {'handshakes/s':>12} {'p99 us':>8} {'without':>8} {'times':>6}")
    rate, times = handshake_row(processes, Neighbour("pollis", TAP_NODE_IP, 6379), tls, seconds, rounds)
    processes.stop(node)
    handshake_row(processes, Neighbour("valkey", "127.0.0.1", VALKEY_PORT), tls, seconds, rounds)
    processes.stop(valkey.server)
    return say_verdict(rate >= HANDSHAKES_SHARE_MIN * HANDSHAKES and times <= HANDSHAKES_P99_MAX,
                       f"{rate:.0f} handshakes a second raise p99 {times:.2f} times; wanted: at most {HANDSHAKES_P99_MAX} times at {HANDSHAKES}") and good


def baseline_of(version: str) -> str:
    if version not in stock.VERSIONS:
        fail(f"--stock takes one of {', '.join(stock.VERSIONS)}")
    return stock.find(version).server


def find_valkey() -> str | None:
    """Returns the program of the second baseline, or says why it is left out."""
    try:
        return stock.find(VALKEY).server
    except Missing as missing:
        print(f"bench: Valkey is left out: {missing}", file=sys.stderr)
        return None


def peer_line(program: str) -> str:
    words = subprocess.run([program, "--version"], capture_output=True, text=True,
                           check=False).stdout.split()
    version = next((w for w in words if w.startswith("v=")), "v=?")[2:]
    return f"peer: {os.path.basename(program)} {version}\n"


def machine(baseline: str = "redis-server", valkey: str | None = None) -> str:
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        model = next(iter(re.findall(r"model name\s*:\s*(.*)", f.read())), "unknown")
    commit = subprocess.run(["git", "-C", ROOT, "log", "-1", "--format=%h %s"], capture_output=True, text=True, check=False).stdout.strip()
    return (f"machine: {model}, {os.cpu_count()} cores, Linux {os.uname().release}\n"
            f"commit: {commit or 'unknown'}\n{peer_line(baseline)}{peer_line(valkey) if valkey else ''}"
            f"date: {time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime())}")


def instructions() -> None:
    """Per request, of the path without DPDK: the difference of two counts, so that start and loading cost nothing."""
    few, many = 32000, 64000
    subprocess.run([f"{ROOT}/scripts/build", "count"], check=True)
    print(machine())
    for op in ("get", "set", "limit"):
        counts = []
        for requests in (few, many):
            out = subprocess.run(["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null",
                                  f"{COUNT_BUILD}/tests/bench/bench_path", op, str(requests)],
                                 capture_output=True, text=True, timeout=300, check=False)
            found = re.search(r"Collected : (\d+)", out.stderr)
            if out.returncode != 0 or found is None:
                fail(f"callgrind ended with status {out.returncode}:\n{out.stderr[-1500:]}")
            counts.append(int(found.group(1)))
        print(f"instructions per {op.upper()}: {(counts[1] - counts[0]) / (many - few):.0f}", flush=True)


def check_machine(baseline: str) -> None:
    if os.geteuid() != 0:
        fail("needs root: hugepages and vhost sockets")
    if (os.cpu_count() or 1) < 2:
        fail("needs two cores")
    for program in ("dpdk-testpmd", baseline, "taskset"):
        if shutil.which(program) is None:
            fail(f"{program} is missing: run scripts/install-deps")
    if "POLLIS_BUILD" not in os.environ:
        subprocess.run([f"{ROOT}/scripts/build", "release"], check=True)


def main_table(processes: Processes, wanted: list[Shape], valkey: str | None, rounds: int,
               seconds: float, ceiling: int, until: float) -> list[Run]:
    """No shape begins after the monotonic time until."""
    print(f"\n{head(valkey is not None)}", flush=True)
    peers = [Redis(processes)] + ([Redis(processes, "valkey", valkey, VALKEY_PORT)] if valkey else [])
    ours = Pollis(processes)
    rows, loaded = [], None
    for shape in wanted:
        if time.monotonic() > until:
            print(f"{shape.name:<29} left out: no time left")
            continue
        if shape.mtu != ours.mtu:
            ours.rest(False)
            processes.stop(ours.node)
            ours = Pollis(processes, options=["--rx-mbufs", JUMBO_MBUFS], mtu=shape.mtu)
            loaded = None
        if shape.value != loaded:
            load(processes, (ours, *peers), shape)
            loaded = shape.value
        pollis_run, redis_run, *valkey_runs = measure(processes, (ours, *peers), shape, rounds, seconds)
        rows.append(row_of(shape, pollis_run, redis_run, ceiling))
        for run in valkey_runs:
            rows[-1].update(valkey_rps=round(run["rps"]), valkey_p99_us=run["p99_us"],
                            valkey_ratio=round(pollis_run["rps"] / run["rps"], 2))
        print_row(rows[-1])
    return rows


def print_aims(rows: list[Run]) -> None:
    for shape, field, peer, aim in AIMS:
        for row in rows:
            if row["shape"] == shape and field in row:
                print(f"aim {'met' if row[field] >= aim else 'missed'}: {shape} is "
                      f"{row[field]:.1f} times {peer}; the aim is {aim}")


def verdict(rows: list[Run]) -> bool:
    for row in rows:
        if (row["op"], row["connections"], row["pipeline"], row["value_size"]) == GATE:
            good = row["ratio"] > RATIO_MIN
            print(f"{'ok' if good else 'NOT MET'}: {row['shape']} is {row['ratio']:.1f} times redis-server; wanted: more than {RATIO_MIN}")
            return good
    return True


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--json", metavar="FILE")
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--seconds", type=float)
    parser.add_argument("--only", default="")
    parser.add_argument("--realtime", action="store_true")
    parser.add_argument("--instructions", action="store_true")
    parser.add_argument("--against", metavar="BINARY")
    parser.add_argument("--stock", metavar="VERSION")
    parser.add_argument("--list", action="store_true")
    return parser.parse_args()


def run_tables(processes: Processes, options: argparse.Namespace, wanted: list[Shape], tables: list[str]) -> None:
    begun = time.monotonic()
    rounds = options.rounds or (1 if options.quick else 3)
    seconds = options.seconds or (0.5 if options.quick else 2)
    valkey = find_valkey() if (wanted or {"aof", "tls"} & set(tables)) and not options.stock and not options.against else None
    print(machine(Redis.baseline, valkey))
    if options.against:
        sys.exit(not against_table(processes, options.against, wanted, rounds, seconds))
    ceiling = 0
    if wanted or set(tables) - {"commands", "aof", "bigkeys", "steps", "tls"}:
        ceiling = max(macswap(processes, seconds) for _ in range(rounds))
        print(f"ceiling: testpmd macswap on the same port pair, {ceiling} packets/s each way", flush=True)
    good = True
    if "idle" in tables:
        good &= idle_table(processes, seconds)
    if "flood" in tables:
        good &= flood_table(processes, seconds, rounds, ceiling)
    if "loss" in tables:
        good &= loss_table(processes, seconds)
    if "offload" in tables:
        good &= offload_table(processes, seconds, rounds, ceiling)
    if "commands" in tables:
        good &= command_table(processes, commands(), (1, PIPELINED), options.seconds or COMMAND_SECONDS, rounds)
    if "scripts" in tables:
        good &= command_table(processes, script_commands(), tuple(SCRIPT_RATIOS_MIN), options.seconds or COMMAND_SECONDS, rounds)
    if "aof" in tables:
        good &= aof_table(processes, options.seconds or 1, rounds)
    if "bigkeys" in tables:
        good &= big_key_table(processes, options.quick)
    if "steps" in tables:
        good &= step_table(processes, options.quick)
    if "tls" in tables:
        good &= tls_table(processes, valkey or fail("the table tls needs Valkey"), seconds, rounds)
    if not wanted:
        sys.exit(not good)
    until = begun + QUICK_SECONDS if options.quick else math.inf
    rows = main_table(processes, wanted, valkey, rounds, seconds, ceiling, until)
    text = json.dumps(rows, indent=1) + "\n"
    if options.json == "-":
        print(text)
    elif options.json:
        with open(options.json, "w", encoding="utf-8") as f:
            f.write(text)
    if options.stock is None:
        print_aims(rows)
    if not verdict(rows) or not good:
        sys.exit(1)


def main() -> None:
    options = read_options()
    if options.instructions:
        instructions()
        return
    wanted = [s for s in shapes(options.quick) if any(text in s.name for text in options.only.split(","))]
    if options.list:
        print("\n".join([s.name for s in wanted] + [name for name in TABLES if options.only in name]))
        return
    tables = [name for name in TABLES if name in options.only.split(",")]
    if not wanted and not tables:
        fail(f"no shape has '{options.only}' in its name")
    if options.stock is not None:
        Redis.baseline = baseline_of(options.stock)
    check_machine(Redis.baseline)
    take_down_on_signals()
    megabytes = (2 if options.against else 1) * (SERVER_MB + (WIDE_CLIENT_MB if tables else CLIENT_MB))
    with Hugepages(megabytes), Processes(REALTIME if options.realtime else ()) as processes:
        run_tables(processes, options, wanted, tables)


try:
    main()
except (AssertionError, Missing) as error:
    fail(str(error))
