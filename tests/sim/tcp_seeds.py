"""Run the TCP simulators over many seeds: at least 60 virtual seconds each, over a link that loses
10 %, reorders 10 %, duplicates 5 % and corrupts 1 % of its frames, and takes 0.1 to 51 ms each
way.

    sim_tcp_pair    two TCP machines with random settings, the rules of tcp.h checked at every step
                    (no bytes on the wire, so no corruption)
    sim_stack_pair  two whole TCP/IP stacks, streams both ways, mbufs and connections back at the
                    baseline

With --segmentation the simulated devices use TSO, and in sim_stack_pair also LRO.

scripts/test runs a few seeds of both. A violation prints its seed and exits with status 1. Replay:
SIMULATOR --seeds 1 --first SEED.
"""
from __future__ import annotations

import argparse
import collections
import concurrent.futures
import os
import pathlib
import re
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHUNKS = {"sim_tcp_pair": 50, "sim_stack_pair": 10}  # seeds of one run: some seconds


def run(program: list[str], first: int, seeds: int, seconds: float) -> tuple[int, str]:
    done = subprocess.run([*program, "--seeds", str(seeds), "--first", str(first), "--seconds", str(seconds)], check=False, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def figures(line: str) -> dict[str, int]:
    """{'lost': 12, ...} of a simulator's last line."""
    return {what: int(number) for number, what in re.findall(r"(\d+) (virtual s|seeds failed|sent again|\w+)", line)}


def simulate(name: str, options: argparse.Namespace) -> bool:
    program = [str(ROOT / "build" / options.build / "tests" / "sim" / name)]
    if options.segmentation:
        program.append("--segmentation")
    chunk = CHUNKS[name]
    end = options.first + options.seeds
    total: collections.Counter[str] = collections.Counter()
    done = bad = 0
    began = status = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        runs = [pool.submit(run, program, first, min(chunk, end - first), options.seconds) for first in range(options.first, end, chunk)]
        for each in concurrent.futures.as_completed(runs):
            code, text = each.result()
            if code != 0:
                bad += 1
                print(text.rstrip(), flush=True)
            total.update(figures(text.splitlines()[-1] if text else ""))
            done += 1
            if time.monotonic() - status > 10:
                status = time.monotonic()
                print(f"{name}: {100 * done // len(runs)} % after {status - began:.0f} s", file=sys.stderr, flush=True)
    print(f"{name}: " + ", ".join(f"{number} {what}" for what, number in total.items() if what != "seed")
          + f"; {time.monotonic() - began:.0f} s", flush=True)
    return bad == 0 and total["seeds"] >= options.seeds


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/sim tcp", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", type=int, default=1000, help="default 1000")
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60, help="virtual seconds of each (60)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--build", default="release", choices=["release", "asan"])
    parser.add_argument("--only", choices=sorted(CHUNKS))
    parser.add_argument("--segmentation", action="store_true", help="simulate TSO and LRO")
    options = parser.parse_args()
    subprocess.run([ROOT / "scripts" / "build", options.build], check=True)
    good = [simulate(name, options) for name in CHUNKS if options.only in (None, name)]
    print("sim-tcp: " + ("no violation" if all(good) else "VIOLATIONS, see above"))
    return 0 if all(good) else 1


if __name__ == "__main__":
    sys.exit(main())
