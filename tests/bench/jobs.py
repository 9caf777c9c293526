"""The CPU time of whole jobs, in Pollis and in stock servers.

All threads, children and nodes count, until they rest again. The servers have default settings and
use the kernel's sockets. Most jobs work on 140 MB of mixed data, and job_list.py describes each.
The programs take turns. A ratio is the better peer's time divided by Pollis's.

Two rows are outside the mean. "restore" is given in units of Pollis's full sync, and
"create-cluster" in units of the first peer's time. scripts/bench latency has the p99 beside jobs.

Needs root and redis-cli. Exit status 2: a target was missed.
"""
import argparse
import pathlib
import statistics
import tempfile

from bench import selection
from bench.job_list import HELD_OUT, TUNED, Job, create_cluster, restore
from bench.job_stage import Stage
from lab import Processes, require
from lab.measure import programs
from lab.measure.header import say_verdict
from lab.measure.programs import Program
from lab.network import isolate, take_down_on_signals

JOBS = TUNED | HELD_OUT
RESTORE, CREATE, SYNC = "restore", "create-cluster", "full-sync"
RATIO_MIN, MEAN_MIN = 0.9, 1.7
RESTORE_MAX, CREATE_MAX = 4, 1.25


def seconds_of(job: Job, program: Program, files: str, scale: float) -> float:
    with Processes() as processes:
        stage = Stage(processes, program, pathlib.Path(files, program.name), scale)
        job(stage)
        return stage.seconds


def print_verdicts(ratios: dict[str, float], costs: dict[str, list[float]]) -> bool:
    """Prints the means of the groups that were measured completely."""
    verdicts = []
    for group, names in (("held out", HELD_OUT), ("all jobs", JOBS)):
        if names.keys() <= ratios.keys():
            its = [ratios[name] for name in names]
            print(f"{group}: {len(its)} jobs, mean {statistics.geometric_mean(its):.2f}, from {min(its):.2f} to {max(its):.2f}")
    if JOBS.keys() <= ratios.keys():
        mean = statistics.geometric_mean(ratios.values())
        verdicts.append((mean >= MEAN_MIN, f"all jobs: a mean of {mean:.2f}; wanted: {MEAN_MIN}"))
    if ratios:
        slow = [name for name, ratio in ratios.items() if ratio < RATIO_MIN]
        verdicts.append((not slow, f"below {RATIO_MIN}: {', '.join(slow) or 'no job'}; wanted: none"))
    if RESTORE in costs:
        syncs = costs[RESTORE][0] / costs[SYNC][0]
        verdicts.append((syncs <= RESTORE_MAX, f"a restore takes {syncs:.2f} full syncs; wanted: at most {RESTORE_MAX}"))
    if len(costs.get(CREATE, ())) > 1:
        factor = costs[CREATE][0] / costs[CREATE][1]
        verdicts.append((factor <= CREATE_MAX, f"creating a cluster takes {factor:.2f} times as much; wanted: at most {CREATE_MAX}"))
    return all([say_verdict(*verdict) for verdict in verdicts])


def main() -> int:
    known = JOBS | {RESTORE: restore, CREATE: create_cluster}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    selection.add_options(parser, known)
    programs.add_options(parser)
    options = parser.parse_args()
    names = selection.selected(parser, options.only, list(known))
    if RESTORE in names and SYNC not in names:
        names.insert(0, SYNC)
    require("redis-cli")
    chosen = programs.chosen(options)
    isolate()
    take_down_on_signals()
    print(f"\n{'job, CPU ms':<24}", *(f"{program.name:>11}" for program in chosen), " ratio", flush=True)
    costs, ratios = {}, {}
    with tempfile.TemporaryDirectory() as files:
        for name in names:
            players = chosen[:{RESTORE: 1, CREATE: 2}.get(name)]
            rounds = [[seconds_of(known[name], program, files, options.scale) for program in players] for _ in range(options.rounds)]
            ours, *theirs = costs[name] = [statistics.median(its) for its in zip(*rounds)]
            if theirs and name in JOBS:
                ratios[name] = min(theirs) / ours
            print(f"{name:<24}", *(f"{seconds * 1000:11.0f}" for seconds in costs[name]),
                  *([f"{ratios[name]:6.2f}"] if name in ratios else []), flush=True)
    print()
    return 0 if options.against or print_verdicts(ratios, costs) else 2
