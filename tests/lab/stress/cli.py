"""Runs a mixed concurrent workload against one node with several data lcores. It is meant
for sanitizer builds.

Clients come, go, wait, subscribe, run transactions, disconnect in the middle of a command and are
killed; operators pause, flush, save and set; replicas ask for full syncs; the node ends and starts
again. Rounds alternate between a node alone and one that has a redis-server as its replica, and
between a queue for each lcore and one for all. The invariants are listed in
tests/lab/stress/run.py.

    scripts/build tsan && scripts/lab stress --build build/tsan --minutes 30

Needs root, /dev/net/tun and redis-server. It removes everything that it created.
POLLIS_PATIENCE multiplies the time limits of waits; the default here is 3.
Exit status: 0 on success, 77 if redis-server is missing, else 1: seed and round are printed, and
the logs are kept in build/stress-SEED.
"""
import argparse
import os
import pathlib
import shutil
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
ROUND_S = 90  # of load
PATIENCE = "3"  # a node with a sanitizer on a busy machine is slow, also to start


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/lab stress", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--lcores", type=int, default=4, help="data lcores")
    parser.add_argument("--build", default=os.environ.get("POLLIS_BUILD", "build/release"), metavar="DIR",
                        help="build directory, such as build/tsan, build/asan")
    parser.add_argument("--seed", type=int, default=None, help="default: from the clock; it is printed")
    parser.add_argument("--only", choices=("alone", "cluster"), help="rounds of one kind")
    parser.add_argument("--go-on", action="store_true", help="begin the next round after one that failed; the exit status is still 1")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    from lab import Missing
    from lab.stress.run import Run, stress_lab
    os.environ.setdefault("POLLIS_PATIENCE", PATIENCE)
    seed = options.seed if options.seed is not None else int(time.time()) & 0xffffff
    kept = ROOT / "build" / f"stress-{seed}"
    shutil.rmtree(kept, ignore_errors=True)
    print(f"stress: seed {seed}, {options.lcores} data lcores, {options.build}", flush=True)
    until = time.monotonic() + options.minutes * 60
    number = answers = failures = 0
    while number == 0 or time.monotonic() < until:
        cluster = options.only == "cluster" or (options.only is None and number % 2 == 1)
        queues = options.lcores if number % 4 < 2 else 1
        what = f"round {number}, {'with a replica' if cluster else 'alone'}, {queues} queues"
        begun = time.monotonic()
        try:
            with stress_lab(options.lcores, cluster, queues, ROOT / options.build, kept / str(number)) as lab:
                run = Run(lab, f"{seed}/{number}")
                run.round(min(ROUND_S, max(until - begun, 4) / 2))
                answers += run.answers
            print(f"{what}: {run.answers} answers, {time.monotonic() - begun:.0f} s", flush=True)
        except Missing as e:
            print(f"stress: {e}", file=sys.stderr)
            return Missing.EXIT_STATUS
        except Exception as e:  # whatever it is, its seed is what one needs to know
            failures += 1
            print(f"{what}: FAILED: {type(e).__name__}: {e}\nlogs: {kept / str(number)}", flush=True)
            if not options.go_on:
                break
        number += 1
    print(f"stress: {'FAILED: ' if failures else ''}seed {seed}, {number} rounds, {answers} answers, {failures} failures")
    return 1 if failures else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("stress: interrupted; all nodes were stopped")
