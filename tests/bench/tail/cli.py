"""Measures the latency of a GET beside other work, in the data lcore's own time.

The real node runs with one data lcore on a simulated card, and has 1 million keys. 50,000 GETs a
second arrive at random times (SETs in everysec-set). The clients run inside the lcore's poll, and
its clock stands still meanwhile. It also stands still while the lcore is preempted, so the machine
may be busy. Interrupts and cold caches remain: on a busy machine they decide any p99 below 25 us.
A preempted command also leaves a debt to the jobs, so the cases with a job need a quieter machine.
Replicas, other cluster nodes and TLS clients are processes behind a tap.

Each figure is the median of the rounds. "load/s" is the rate of the neighbours' commands, and
"seconds" the length of the case, which is that of its job if it has one. The last column names the
phase with the most time in steps of more than 25 us, and its share of the case.

With --against, the two builds alternate, and each row ends with the ratios of this one to the other.

--links measures on real links instead, from a client on core 0 that sends 20,000 evenly spaced GETs a
second for 0.4 s. A latency counts from the time when its request was due. On the veth pair Valkey 9.1
runs too, and there are also a full sync and a migration.

Needs root, two cores and hugepages, which it reserves. A case takes about 3 s.
"""
import argparse
import os
import shutil
import statistics
import subprocess
import sys
from collections.abc import Iterator, Sequence

from bench.tail.links import LINKS, print_links
from bench.tail.neighbours import CASES
from bench.tail.stage import NODE_MB, Stage, State
from lab import BUILD, ROOT, Hugepages
from lab.measure.header import print_header, say_verdict
from lab.network import isolate
from lab.process import run

ON_CARD, ON_LINKS = "tests/bench/tail/bench_tail", "app/pollis"
P90_RATIO_MAX = 1.3
COLUMNS = ("p50", "p90", "p99", "load/s", "seconds")
PHASES = ("other", "receive", "command", "messages", "eviction", "defrag", "lazyfree", "expiry", "script-gc",
          "clients", "barrier", "persistence", "replication", "migration", "transmit")  # enum turn_phase


def built(build: str, target: str) -> str:
    if os.path.exists(f"{build}/build.ninja"):
        subprocess.run(["ninja", "-C", build, target], stdout=sys.stderr, check=True)
    return f"{build}/{target}"


def program_of(other: str, target: str) -> str:
    """other is a program, or a revision. That is built with this tree's card, which it may lack."""
    if os.path.isfile(other):
        return os.path.abspath(other)
    commit = run("git", "-C", ROOT, "rev-parse", "--short", f"{other}^{{commit}}").stdout.strip()
    tree = f"{ROOT}/build/against-{commit}"
    if not os.path.exists(f"{tree}/build/build.ninja"):
        run("git", "-C", ROOT, "archive", "-o", f"{tree}.tar", commit)
        shutil.unpack_archive(f"{tree}.tar", tree)
        os.remove(f"{tree}.tar")
        shutil.copytree(os.path.dirname(__file__), f"{tree}/tests/bench/tail", dirs_exist_ok=True)
        with open(f"{tree}/meson.build", "a", encoding="ascii") as f:
            f.write("subdir('tests/bench/tail')\n")
        run("meson", "setup", "-Dtests=false", "-Dwhole=false", "-Ddebug=false", f"{tree}/build", tree)
    return built(f"{tree}/build", target)


def measure(program: str, names: Sequence[str]) -> Iterator[State]:
    """Runs the cases on one node, whose options are those of the first."""
    with Stage(program, CASES[names[0]].options, CASES[names[0]].spare_core) as stage:
        for name in names:
            CASES[name].steps(stage)
            state = stage.stop()
            yield {**state, "name": name, "load/s": state["done"] / state["seconds"]}


def groups_of(names: Sequence[str]) -> list[list[str]]:
    shared = [name for name in names if CASES[name].keeps_stage]
    return [group for group in (shared, *([name] for name in names if name not in shared)) if group]


def medians(runs: Sequence[State]) -> list[float]:
    return [statistics.median(each[column] for each in runs) for column in COLUMNS]


def longest_steps(runs: Sequence[State]) -> str:
    share, phase = max((statistics.median(each["long_steps"][i] / each["seconds"] for each in runs), phase)
                       for i, phase in enumerate(PHASES))
    return f"{phase} {share:.1%}" if share >= 0.005 else ""


def cells(figures: Sequence[float]) -> str:
    return "{:7.1f}{:7.1f}{:7.1f}{:10.0f}{:8.2f}".format(*figures)


def print_row(name: str, runs: Sequence[Sequence[State]]) -> bool:
    """runs has those of this build, and perhaps of another. Returns whether the p90 is in bounds."""
    this, *others = map(medians, runs)
    row, good = f"{name:17}{cells(this)}", True
    for other in others:
        row += f" |{cells(other)} |" + "".join(f"{a / b:6.2f}" if b else " " * 6 for a, b in zip(this, other))
        good = this[1] <= P90_RATIO_MAX * other[1]
    print(row, longest_steps(runs[0]), flush=True)
    return good


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (all)")
    parser.add_argument("--against", metavar="OTHER", help="a revision, or another build's bench_tail (with --links: pollis)")
    parser.add_argument("--links", nargs="+", choices=LINKS, help="measure on these real links instead")
    parser.add_argument("--rounds", type=int, default=5, choices=range(1, 100), metavar="N", help="runs of each case (5)")
    options = parser.parse_args()
    if unknown := set(options.cases) - set(CASES):
        parser.error(f"no case has the name {', '.join(sorted(unknown))}")
    target = ON_LINKS if options.links else ON_CARD
    # build/shipped has no bench_tail of its own: its tests are a link into build/release.
    this = f"{BUILD}/{target}" if options.links else built(os.path.dirname(os.path.realpath(f"{BUILD}/tests")), target)
    programs = [this, *([program_of(options.against, target)] if options.against else [])]
    isolate()
    os.sched_setaffinity(0, {0})
    print_header()
    if options.links:
        with Hugepages(NODE_MB):
            print_links(options.links, dict(zip(("Pollis", options.against), programs)), options.rounds)
        return 0
    titles = "{:>7}{:>7}{:>7}{:>10}{:>8}".format(*COLUMNS)
    print(f"\n{'in us':17}{titles}" + (f" |{titles} | ratios to {options.against}" if options.against else ""))
    worse = []
    with Hugepages(NODE_MB):
        for group in groups_of(options.cases or list(CASES)):
            runs: list[list[State]] = [[] for _ in programs]
            for _ in range(options.rounds):
                for program, its_runs in zip(programs, runs):
                    its_runs += measure(program, group)
            worse += [name for name in group
                      if not print_row(name, [[each for each in its if each["name"] == name] for its in runs])]
    if not options.against:
        return 0
    return int(not say_verdict(not worse, f"p90 above {P90_RATIO_MAX} times the other's: {', '.join(worse) or 'no case'}"))
