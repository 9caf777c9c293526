"""Measures the speedup of two data lcores over one.

A node with two data lcores takes turns with two nodes that have one each (tests/bench/lcores.c).
So both cores are always busy: a virtual machine's may be two threads of one physical core. Each
lcore runs a load generator between its turns: 64 connections, a million keys, values of 64 bytes.

  times     two lcores against one, by their cycles; the median of the rounds
  goal      it is met if times is at most 0.1 below it, and the load did not enter the barrier
  by rate   the same by requests a second, which includes the generators' time. The row of one
            connection is judged by this figure
  cycles    busy cycles of a request outside of the driver, with one lcore and with two
  line      cycles that a cache line takes from one core to the other, measured in each round

Virtual cores move on their host. They are near (a line takes less than 300 cycles, as within one L3
cache) or far. A row uses the rounds of the more frequent placement. On near cores the
goal is 1.8 for all loads that are spread over the slots.

The row "held" has the latency of one lcore's clients, while a script on the other lcore holds a
slot that they do not use for 100 ms. Their p99 should not double. The lower quartile of the rounds
counts: a stall of the host only adds latency, while waiting for the script shows in each round.

Needs root and two cores. It reserves 1.4 GB of hugepages for the run, unless enough are free.
"""
import argparse
import contextlib
import hashlib
import json
import os
import statistics
import subprocess
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from lab import ROOT, Hugepages, Processes
from lab.process import REALTIME

PROGRAM = "tests/bench/bench_lcores"
NODES, NODE_MB = 3, 448
FAR_CYCLES, NEAR_GOAL, TOLERANCE = 300, 1.8, 0.1
HOLD_US = 100000
# A template's arguments are separated by blanks, so scripts have tabs.
SCRIPT = "redis.call('get',KEYS[1])\treturn\tredis.call('set',KEYS[1],ARGV[1])"
HOLD = "redis.call('get',KEYS[1])\tfor\ti=1,ARGV[1]\tdo\tend\treturn\t1"

Options = Sequence[str]  # of pollis-bench
Answer = dict[str, Any]  # of bench_lcores


def template(command: str, reply: str) -> Options:
    return ("--command", command, "--reply", reply)


def once(command: str) -> Options:
    return ("--command", command, "--connections", "1", "--requests", "1")


class Dataset(NamedTuple):
    maxmemory: str = "0"
    fill: str = "SET {key} {value}"


class Row(NamedTuple):
    title: str
    options: Options
    goals: dict[int, float]  # on far cores, by pipeline
    dataset: Dataset = Dataset()
    stream: bool = False
    spread: bool = True  # over slots and connections
    one_connection: bool = False


SET, ZIPF, ONE_KEY = ("--mix", "0:1"), ("--zipf", "0.99"), ("--keys", "1")
EVALSHA = f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 {{key}} {{value}}"
ROWS = {
    "get": Row("uniform GET", (), {1: 1.8, 16: 1.6}),
    "mix": Row("uniform, 10 % SET", ("--mix", "9:1"), {1: 1.8, 16: 1.6}),
    "set": Row("uniform SET", SET, {1: 1.8, 16: 1.6}),
    "stream": Row("uniform SET, stream on", SET, {1: 1.7, 16: 1.6}, stream=True),
    "zipf-get": Row("Zipf 0.99 GET", ZIPF, {1: 1.7, 16: 1.5}),
    "zipf-mix": Row("Zipf, 10 % SET", (*ZIPF, "--mix", "9:1"), {1: 1.7, 16: 1.5}),
    "zipf-half": Row("Zipf, 50 % SET", (*ZIPF, "--mix", "1:1"), {1: 1.7, 16: 1.5}),
    "mget": Row("MGET of 8", template("MGET" + " {key}" * 8, "array:8"), {1: 1.7, 16: 1.55}),
    "exec": Row("EXEC of two slots",
                (*template("SET {key} {value}", "array:2"), "--transaction", "2"),
                {1: 1.6, 16: 1.5}),
    "script": Row("a proven script", template(EVALSHA, "simple"), {1: 1.6, 16: 1.5}),
    "key-get": Row("one key, GET", ONE_KEY, {1: 1.7, 16: 1.3}, spread=False),
    "key-set": Row("one key, SET", (*ONE_KEY, *SET), {1: 1.5, 16: 1.05}, spread=False),
    "connection": Row("one connection, GET", ("--connections", "1"), {256: 0.95}, spread=False,
                      one_connection=True),
    "tag-get": Row("one hash tag, GET", template("GET {1}{key}", "bulk:64"), {1: 1.7, 16: 1.3},
                   Dataset(fill="SET {1}{key} {value}"), spread=False),
    "evict": Row("SET of new keys, eviction", (*SET, "--keys", "4000000000"), {1: 1.6, 16: 1.5},
                 Dataset(maxmemory="64mb")),
}
NAMES = (*ROWS, "held")


class Node:
    """A bench_lcores whose data lcores have these cores."""

    def __init__(self, processes: Processes, program: Sequence[str], cores: Sequence[int]) -> None:
        # The main thread starts the lcore that takes its core last.
        lcores = ",".join(f"{lcore}@{core}" for lcore, core in enumerate([cores[-1], *cores]))
        ports = [f"--vdev=net_null{port},no-rx=1" for port in range(len(cores) + 1)]
        eal = ["--lcores", lcores, "--in-memory", "-m", str(NODE_MB), "--no-pci", "--no-telemetry"]
        self.lcores = len(cores)
        self.process = processes.start("node", [*program, *eal, *ports], text=True, bufsize=1,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=None)

    def send(self, *arguments: str) -> None:
        print(*arguments, sep="|", file=self.process.stdin)

    def answer(self) -> Answer:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line.endswith("}\n"):
            raise SystemExit(f"bench lcores: a node ended with status {self.process.wait()}")
        return dict(json.loads(line))

    def ask(self, *arguments: str) -> Answer:
        self.send(*arguments)
        return self.answer()

    def load(self, dataset: Dataset) -> None:
        limit = f"CONFIG SET maxmemory {dataset.maxmemory} maxmemory-policy allkeys-lru"
        for command in (limit, f"SCRIPT LOAD {SCRIPT}"):
            self.ask("run", *once(command))
        self.ask("run", "--load-only", "--fill", dataset.fill, "--connections", "4")


class Figures(NamedTuple):
    cycles: float  # of a request
    rate: float  # requests a second
    barriers: int


class Round(NamedTuple):
    line: int
    one: Figures
    two: Figures


def run(nodes: Sequence[Node], row: Row, options: Options) -> Figures:
    """Runs the nodes at the same time, and returns the figures of an average one."""
    for node in nodes:
        node.send(*("run", *row.options, *options) * (1 if row.one_connection else node.lcores))
    answers = [node.answer() for node in nodes]
    for answer in answers:
        if (answer["stream_bytes"] > 0) != row.stream:
            raise SystemExit(f"bench lcores: {row.title}: {answer['stream_bytes']} bytes of stream")
        if (answer["evicted_keys"] > 0) != (row.dataset.maxmemory != "0"):
            raise SystemExit(f"bench lcores: {row.title}: {answer['evicted_keys']} keys evicted")
    generators = [generator for answer in answers for generator in answer["generators"]]
    return Figures(sum(a["cycles"] for a in answers) / sum(g["replies"] for g in generators),
                   sum(g["replies"] / g["seconds"] for g in generators) / len(nodes),
                   sum(a["barriers"] for a in answers))


def report(name: str, pipeline: int, rounds: Sequence[Round]) -> bool:
    """Prints a row, and returns whether its goal is met."""
    row, barriers = ROWS[name], sum(r.two.barriers for r in rounds)
    far = statistics.median_high(r.line for r in rounds) >= FAR_CYCLES
    rounds = [r for r in rounds if (r.line >= FAR_CYCLES) == far]
    by_cycles = statistics.median(2 * r.one.cycles / r.two.cycles for r in rounds)
    by_rate = statistics.median(r.two.rate / r.one.rate for r in rounds)
    times = by_rate if row.one_connection else by_cycles
    goal = row.goals[pipeline] if far or not row.spread else NEAR_GOAL
    met = round(times, 2) >= round(goal - TOLERANCE, 2) and barriers == 0
    one = statistics.median(r.one.cycles for r in rounds)
    two = statistics.median(r.two.cycles for r in rounds)
    line = statistics.median(r.line for r in rounds)
    print(f"{row.title:<26}{pipeline:>8}{times:>7.2f}{goal:>6.2f}{'yes' if met else 'NO':>5}"
          f"{by_rate:>9.2f}{one:>8.0f}{two:>7.0f}{barriers:>10}{line:>6.0f}"
          f"{'far' if far else 'near':>5}{len(rounds):>7}", flush=True)
    return met


def measure(name: str, singles: Sequence[Node], double: Node,
            options: argparse.Namespace) -> list[str]:
    """Measures a load at each of its pipelines. Returns the goals that it missed."""
    row, missed = ROWS[name], []
    for node in (*singles, double):
        node.ask("stream", "on" if row.stream else "off")
    for pipeline in (p for p in row.goals if options.pipeline in (None, p)):
        load = ("--pipeline", str(pipeline), "--seconds", str(options.seconds))
        rounds = []
        for _ in range(options.rounds):
            one = run(singles, row, load)
            rounds.append(Round(double.ask("line")["cycles"], one, run([double], row, load)))
        if not report(name, pipeline, rounds):
            missed.append(f"{name} at pipeline {pipeline}")
    return missed


def measure_held(double: Node, rounds: int) -> list[str]:
    def hold(loops: int) -> Options:
        return once(f"EVAL {HOLD} 1 held {loops}")

    double.ask("stream", "off")
    trial = 2000000
    trial_us = min(double.ask("run", *hold(trial))["generators"][0]["p99_us"] for _ in range(5))
    # None of the first 256 keys is in the slot of "held". The script begins after 50 ms.
    clients = ("--keys", "256", "--rate", "200000", "--seconds", "0.2")
    free, held = [], []
    for _ in range(rounds):
        free.append(double.ask("run", *hold(0), "--rate", "20", "run", *clients))
        held.append(double.ask("run", *hold(int(trial * HOLD_US / trial_us)), "--rate", "20",
                               "run", *clients))
    script_us = statistics.median(a["generators"][0]["p99_us"] for a in held)
    before, during = (sorted(a["generators"][1]["p99_us"] for a in answers)[rounds // 4]
                      for answers in (free, held))
    barriers = sum(answer["barriers"] for answer in held)
    met = during <= 2 * before and barriers == 0
    print(f"a script holds a slot for {script_us / 1000:.0f} ms: p99 on the other lcore "
          f"{during:.0f} us, without it {before:.0f} us; {barriers} barriers; "
          f"met: {'yes' if met else 'NO'}", flush=True)
    return [] if met else ["held"]


@contextlib.contextmanager
def started(program: Sequence[str], dataset: Dataset) -> Iterator[list[Node]]:
    """Each dataset gets new nodes: used ones would still free and move the last one's keys."""
    with Processes() as processes:
        nodes = [Node(processes, program, cores) for cores in ([1], [0], [1, 0])]
        for node in nodes:
            node.load(dataset)
        yield nodes


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--seconds", type=float, default=0.1, help="duration of each run")
    parser.add_argument("--only", nargs="+", choices=NAMES, default=NAMES, metavar="ROW",
                        help="choose from: " + ", ".join(NAMES))
    parser.add_argument("--pipeline", type=int, choices=(1, 16, 256), help="run only this pipeline depth")
    parser.add_argument("--build", help=f"a folder in which {PROGRAM} is built already")
    parser.add_argument("--realtime", action="store_true",
                        help="keep other processes off the cores while a load runs")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    return options


def main() -> None:
    options = read_options()
    if options.build is None:
        subprocess.run([f"{ROOT}/scripts/build", "release", PROGRAM], check=True)
    program = [os.path.join(options.build or f"{ROOT}/build/release", PROGRAM)]
    if options.realtime:
        program = [*REALTIME, *program]
    datasets: dict[Dataset, list[str]] = {}
    for name in (name for name in NAMES if name in options.only):
        datasets.setdefault(ROWS[name].dataset if name in ROWS else Dataset(), []).append(name)
    missed = []
    with Hugepages(NODES * NODE_MB):
        print(f"{'load':<26}{'pipeline':>8}{'times':>7}{'goal':>6}{'met':>5}{'by rate':>9}"
              f"{'cycles of 1, 2':>15}{'barriers':>10}{'line':>6}{'rounds':>12}")
        for dataset, names in datasets.items():
            with started(program, dataset) as (*singles, double):
                for name in names:
                    missed += (measure(name, singles, double, options) if name in ROWS
                               else measure_held(double, options.rounds))
    print("missed: " + "; ".join(missed) if missed else "ok: all goals are met")
