"""Mutation testing for proto/inet. Applies one small change at a time, from a fixed
list of operators, and checks that a test fails.

    scripts/mutate --sample 300 --seed 1        test a random sample of all mutants
    scripts/mutate --file tcp_input.c --list    list the mutants of one file

The sources are copied to a temporary directory. A mutant is one changed place in a function of
proto/inet: the objects that see it are compiled, linked into a library, and the unit tests, the
scripts of tests/pkt, the exhaustive exploration and a few seeds of sim_tcp_pair run against it, the
likeliest first, until one fails. The tests themselves are compiled once, from sources as they are.
Hangs are detected by CPU time, so a busy machine does not cause false kills. A mutant
that does not compile is replaced by the next one; one that no test can tell from the original
counts as a survivor.

The last line is `N of M killed`. Exit status: 0 at least --least percent were, 1 fewer, or the
tests fail without any change.
"""
from __future__ import annotations

import argparse
import os
import pathlib
import random
import signal
import sys
import tempfile
import time

from mutate.bench import Bench
from mutate.mutants import INET, ROOT, Mutant, mutants_of


def try_all(mutants: list[Mutant], wanted: int, tried: list[tuple[Mutant, str]]) -> None:
    """Adds (mutant, killer) of the first wanted that compile."""
    with tempfile.TemporaryDirectory(prefix="mutate-") as directory:
        bench = Bench(pathlib.Path(directory))
        bench.begin()
        began = time.monotonic()
        for mutant in mutants:
            if len(tried) == wanted:
                break
            killer = bench.killer(mutant)
            if killer is None:
                continue
            tried.append((mutant, killer))
            if killer == "":
                print(f"survives  {mutant.describe()}", flush=True)
            if len(tried) % 25 == 0:
                print(f"{len(tried)} of {wanted} after {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/mutate", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sample", type=int, default=50, help="number of mutants (50); 0: all")
    parser.add_argument("--seed", type=int, default=1, help="random seed of the sample (1)")
    parser.add_argument("--file", help="mutate only this file of proto/inet")
    parser.add_argument("--least", type=float, default=85, help="percent that must be killed (85)")
    parser.add_argument("--list", action="store_true", help="list the mutants without testing them")
    options = parser.parse_args()
    os.nice(19)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as Ctrl-C: the copy goes, and what was tried counts
    paths = [path.relative_to(ROOT) for path in sorted((ROOT / INET).glob(options.file or "*.[ch]"))]
    mutants = [mutant for path in paths for mutant in mutants_of(path)]
    random.Random(options.seed).shuffle(mutants)
    wanted = min(options.sample or len(mutants), len(mutants))
    if options.list:
        for mutant in mutants[:wanted]:
            print(mutant.describe())
        print(f"{wanted} of {len(mutants)}")
        return 0
    tried: list[tuple[Mutant, str]] = []
    try:
        try_all(mutants, wanted, tried)
    except KeyboardInterrupt:
        print("stopped")
    killed = sum(killer != "" for _, killer in tried)
    print(f"seed {options.seed}: {killed} of {len(tried)} killed, {100 * killed / max(len(tried), 1):.1f} %, of {len(mutants)} that there are")
    return 0 if tried and 100 * killed >= options.least * len(tried) else 1


if __name__ == "__main__":
    sys.exit(main())
