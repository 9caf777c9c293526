"""Counts the instructions of a request with callgrind, and compares them with the recorded counts.

A count covers the data lcore from the received frame to the sent one, without a driver. The node
runs in virtual time (tests/bench/count.c), so a busy machine gives the same counts. They depend on
the compiler, but not on the processor: build/count is for x86-64-v3. The load has 64 connections,
keys of 16 bytes and values of 64. With --load '--server 10.77.0.100', it uses a service address.

Exit status 2: a count exceeds the one in tests/bench/results/instructions.txt by more than 2 %.
If that is intended, run --write, and give the reason in the commit.
"""
import argparse
import os
import pathlib
import re
import shlex
from collections.abc import Sequence

from lab import BUILD, NODE_IP, ROOT, Missing, Processes, check, require, run
from lab.measure.header import say_verdict

COUNT_BUILD = f"{ROOT}/build/count"
RECORD = pathlib.Path(ROOT, "tests/bench/results/instructions.txt")
GROWTH_MAX = 0.02
KEYS, REQUESTS = 4096, 16384
LOADS = {"GET": "--load", "GET, pipeline 16": "--pipeline 16",
         "SET": "--mix 0:1", "SET, pipeline 16": "--mix 0:1 --pipeline 16",
         "replicated SET": "replicated --mix 0:1",
         "replicated SET, pipeline 16": "replicated --mix 0:1 --pipeline 16"}


def compiler() -> str:
    return f"{os.uname().machine} {run('cc', '-dumpversion').stdout.strip().partition('.')[0]}"


def command(build: str, loads: Sequence[str], directives: Sequence[str]) -> list[object]:
    core = min(os.sched_getaffinity(0))
    argv: list[object] = [
        f"{build}/tests/bench/bench_count", "--lcores", f"0@{core},1@{core}", "--no-huge", "-m", 512,
        "--no-pci", "--no-shconf", "--no-telemetry", *(f"--vdev=net_null{i},no-rx=1" for i in range(3)),
        "--", "--ip", f"{NODE_IP}/24", "--idle-mode", "busy", "--dbfilename", "none", "--save", "",
        "--protected-mode", "no", "--repl-diskless-sync-delay", 0, *directives]
    for number, load in enumerate(loads):
        argv += ["run", *(["replicated"] if load.startswith("replicated") else []),
                 "--ip", f"10.77.0.{10 + 2 * number}/24", "--server", NODE_IP, "--keys", KEYS,
                 *shlex.split(load.removeprefix("replicated")), "--warm-up", 0, "--requests", REQUESTS]
    return argv


def count(build: str, loads: dict[str, str], directives: Sequence[str] = (),
          profiles: str | None = None) -> dict[str, int]:
    require("valgrind")
    with Processes() as processes:
        out = os.path.abspath(profiles or f"{processes.folder}/profile")
        done = processes.run(["valgrind", "--tool=callgrind", "--instr-atstart=no", "--collect-atstart=no",
                              f"--callgrind-out-file={out}",
                              *command(build, list(loads.values()), directives)], 600)
        check(done.returncode == 0, f"bench_count ended with status {done.returncode}: {done.stderr[-2000:]}")
        texts = [pathlib.Path(f"{out}.{i + 1}").read_text() for i in range(len(loads))]
    return {name: round(int(re.findall(r"^totals: (\d+)", text, re.M)[0]) / REQUESTS)
            for name, text in zip(loads, texts)}


def recorded() -> dict[str, str]:
    return dict(re.findall(r"^(.*): (.*)$", RECORD.read_text(), re.M))


def compare(counts: dict[str, int]) -> bool:
    growth = {name: now / int(recorded()[name]) - 1 for name, now in counts.items()}
    for name, now in counts.items():
        print(f"{name}: {now} ({100 * growth[name]:+.1f} %)")
    above = [name for name in counts if growth[name] > GROWTH_MAX]
    return say_verdict(not above, f"more than {100 * GROWTH_MAX:.0f} % above the recorded count: "
                       f"{'; '.join(above) or 'no load'}; wanted: none (see scripts/bench instructions --help)")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--write", action="store_true", help="record the counts of build/count")
    parser.add_argument("--profiles", metavar="PATH", help="keep PATH.1 and so on, for callgrind_annotate")
    parser.add_argument("--load", action="append", metavar="'[replicated] OPTIONS'",
                        help="count this load of pollis-bench instead; may be repeated")
    parser.add_argument("--directives", default="", help="further options of the node, as one argument")
    options = parser.parse_args()
    build = BUILD if os.environ.get("POLLIS_BUILD") else COUNT_BUILD
    comparable = os.path.abspath(build) == COUNT_BUILD and not options.load and not options.directives
    if options.write and not comparable:
        parser.error("--write records only the default loads of build/count")
    loads = {load: load for load in options.load} if options.load else LOADS
    counts = count(build, loads, shlex.split(options.directives), options.profiles)
    if comparable and not options.write and compiler() == recorded()["compiler"]:
        return 0 if compare(counts) else 2
    lines = "".join(f"{name}: {number}\n" for name, number in counts.items())
    print(lines, end="")
    if options.write:
        RECORD.write_text(f"compiler: {compiler()}\n{lines}\nscripts/bench instructions --write\n")
    elif comparable:
        raise Missing(f"the recorded counts are for the compiler {recorded()['compiler']}, and this is {compiler()}")
    return 0
