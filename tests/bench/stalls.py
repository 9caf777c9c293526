"""Prints the longest wait of a small GET in each scenario of tests/lab/stalls.py, beside Valkey 9.1.

A wait is the CPU time that the serving thread uses between the request and its reply. A real-time
probe on that thread's core measures it, so other processes do not count. The node is on a tap,
with hugepages unless the row says otherwise. With --grows it uses kernel sockets and has no fixed size.
"""
import argparse
import contextlib
import gc
import multiprocessing
import os
import pathlib
import statistics
import tempfile
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection as Pipe

from lab import NODE_IP, PORT, Connection, Hugepages, Node, RedisServer, stalls, stock
from lab.measure.header import print_header
from lab.network import isolate
from lab.process import Processes
from lab.settings import BUILD

PEER = "valkey-9.1"
SERVER_CORE, CLIENT_CORE = 1, 0
LCORES = f"0@{CLIENT_CORE},1@{SERVER_CORE}"
PAUSE_S = 0.0001
MEMORY_MB = 1024
GOAL_MS = 1.0
GOAL_WITHOUT_HUGEPAGES_MS = 5.0

Server = tuple[tuple[str, int], pathlib.Path]  # its address, and its serving thread in /proc


def data_lcore(pid: int) -> pathlib.Path:
    return next(thread for thread in pathlib.Path(f"/proc/{pid}/task").iterdir()
                if os.sched_getaffinity(int(thread.name)) == {SERVER_CORE})


@contextlib.contextmanager
def growing_pollis(*options: str) -> Iterator[Server]:
    with Processes() as processes:
        argv = [f"{BUILD}/app/pollis", f"--lcores={LCORES}", "--", "--port", str(PORT), *options]
        node = processes.serve("node", argv, cwd=processes.folder)
        yield ("127.0.0.1", PORT), data_lcore(node.pid)


@contextlib.contextmanager
def pollis(*options: str, hugepages: bool = True) -> Iterator[Server]:
    os.environ["POLLIS_LCORES"] = LCORES
    argv = ["--in-memory" if hugepages and word == "--no-huge" else word
            for word in Node(*options, memory=MEMORY_MB).command()]
    with contextlib.ExitStack() as stack:
        if hugepages:
            stack.enter_context(Hugepages(MEMORY_MB))
        node = stack.enter_context(Node(command=lambda _: argv))
        assert node.process
        yield (NODE_IP, PORT), data_lcore(node.process.pid)


@contextlib.contextmanager
def valkey(*options: str) -> Iterator[Server]:
    with tempfile.TemporaryDirectory() as folder:
        server = RedisServer(folder, *options, "--cluster-port", "16379", version=PEER)
        with server:
            pid = server.process.pid
            os.sched_setaffinity(pid, {SERVER_CORE})
            yield ("127.0.0.1", server.port), pathlib.Path(f"/proc/{pid}/task/{pid}")


def probe(server: Server, pipe: Pipe) -> None:
    gc.disable()
    os.sched_setaffinity(0, {SERVER_CORE})
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    schedstat, longest = os.open(server[1] / "schedstat", os.O_RDONLY), 0
    with Connection(server[0], stalls.ANSWER_S) as link:
        link.call("PING")
        pipe.recv()
        pipe.send("begun")
        while not pipe.poll():
            before = int(os.pread(schedstat, 100, 0).split()[0])
            link.call("GET", "probe")
            longest = max(longest, int(os.pread(schedstat, 100, 0).split()[0]) - before)
            time.sleep(PAUSE_S)
    pipe.send(longest / 1e6)


def longest_wait_ms(server: Server, scenario: stalls.Scenario, share: float) -> float:
    ours, theirs = multiprocessing.Pipe()
    prober = multiprocessing.Process(target=probe, args=(server, theirs), daemon=True)
    prober.start()  # first, or it would keep the scenario's connections open
    theirs.close()
    with stalls.Stage(server[0]) as stage:
        if scenario.in_cluster:
            stage.take_all_slots()
        steps = scenario.steps(stage, int(scenario.size * share))
        next(steps)
        ours.send("begin")
        ours.recv()
        next(steps, None)
        ours.send("end")
        longest = float(ours.recv())
    prober.join()
    return longest


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", default=[""], help="scenarios whose names contain this")
    parser.add_argument("--rounds", type=int, default=3, help="the median counts (default 3)")
    parser.add_argument("--share", type=float, default=1, help="of the full sizes (default 1)")
    parser.add_argument("--grows", action="store_true",
                        help="run only the rows without hugepages, on a node that grows")
    options = parser.parse_args()
    print_header(stock.find(PEER).server)
    isolate()
    os.sched_setaffinity(0, {CLIENT_CORE})
    print(f"{'scenario':32} {'size':>10} {'Pollis ms':>10} {'Valkey ms':>10}")
    misses = 0
    for scenario in stalls.SCENARIOS:
        if not any(text in scenario.name for text in options.only) or (options.grows and scenario.hugepages):
            continue
        waits = []
        for _ in range(options.rounds):
            node = (growing_pollis(*scenario.options) if options.grows
                    else pollis(*scenario.options, hugepages=scenario.hugepages))
            for start in node, valkey(*scenario.options):
                with start as server:
                    waits.append(longest_wait_ms(server, scenario, options.share))
        own, peer = statistics.median(waits[::2]), statistics.median(waits[1::2])
        missed = own >= (GOAL_MS if scenario.hugepages else GOAL_WITHOUT_HUGEPAGES_MS) and own > peer
        misses += missed
        print(f"{scenario.name:32} {scenario.size * options.share:10.0f} {own:10.2f} {peer:10.2f}"
              + ("" if scenario.hugepages else "  no hugepages") + ("  MISSED" if missed else ""), flush=True)
    print(f"{'NOT MET' if misses else 'ok'}: each wait is below {GOAL_MS:g} ms "
          f"({GOAL_WITHOUT_HUGEPAGES_MS:g} ms without hugepages), or at most Valkey's")
    return 1 if misses else 0
