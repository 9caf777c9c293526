"""Run the test suites of Redis 7.0.15 or Valkey 9.1 against the node, beside a stock server.

  commands     25 files of tests/unit, against one node with 3 data lcores (the default);
               35 files of Valkey's, without a cluster and in database 0
  standalone   the same files without a cluster, where they use several databases
  set          the files that run without a cluster, against the primary of a replica set
  cluster      the 31 files of tests/cluster, or 29 files of Valkey's tests/unit/cluster
  integration  the 13 replication files of tests/integration
  security     the files on ACL and AUTH
  aof          4 files on the append-only file, or Valkey's tests/unit/wait.tcl
  tls          tests/unit/tls.tcl; it also needs Tcl's package tls
  others       every other file of Valkey's, unless tests/upstream/left-out-valkey.toml lists it

Debian's source package and the stock server's results are kept in ~/.cache/pollis/redis-suite.
Needs root, /dev/net/tun, tclsh, nft, the stock server and, the first time, Debian's archive.
POLLIS_BUILD names the build (default: build/release), and POLLIS_SHAPE the data lcores of each node
(default: "three" for commands, standalone and set, otherwise "one"). In the shape "kernel" the
harness starts the node as it starts a stock server, on sockets of the kernel and without a tap.

The last line is "N of M passed". The exit status is 1 if a test fails that is not listed in
tests/upstream/known-failures.toml, if a file runs no test, or if the stock server fails.
"""
from __future__ import annotations

import argparse
import concurrent.futures
import os
import pathlib
import signal
import sys
import tempfile
from collections.abc import Mapping

from lab import BUILD, SHAPES, Missing, require

from . import SetupError, catalog, known, others, report, source, verdict
from .catalog import TestFile
from .known import Known
from .run import Runner
from .verdict import Verdict


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/lab redis-suite", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--suite", action="append", default=[], choices=[*catalog.SUITES["redis"], "others"],
        help="may be repeated")
    add("--single", action="append", default=[], metavar="FILE",
        help="only this file of the suite (hash, type/hash, 02, psync2); may be repeated")
    add("--source", type=pathlib.Path, metavar="DIR",
        help="a source tree of Valkey 9.1 or Redis 7.0, in place of Debian's package")
    add("--tools", type=pathlib.Path, metavar="DIR",
        help="the folder of the stock server and its tools (default: the installed ones)")
    add("--jobs", type=positive, default=1, metavar="N", help="files to run at the same time")
    add("--retry", action="store_true",
        help="run a failed file once more; both runs are printed, and the second one counts")
    add("--strict", action="store_true", help="use no stand-ins")
    add("--control-only", action="store_true", help="run only the stock server, to fill the cache")
    add("--failures", action="store_true", help="also list the known failures, with their causes")
    add("--logs", type=pathlib.Path, default=tempfile.gettempdir(), metavar="DIR",
        help="folder for the suite's whole output (default: %(default)s)")
    add("--least", type=float, metavar="PERCENT",
        help="accept unlisted failures, if each file passes this share of its tests that are "
             "not listed")
    return parser.parse_args()


def make_runner(options: argparse.Namespace) -> Runner:
    require("tclsh", "nft", "ip", "ps", "unshare", "setpriv")
    shape = os.environ.get("POLLIS_SHAPE")
    if shape is not None and shape not in SHAPES:
        raise SetupError(f"POLLIS_SHAPE must be one of {', '.join(SHAPES)}")
    if os.geteuid() != 0:
        raise SetupError("namespaces and taps need root")
    node = pathlib.Path(BUILD, "app/pollis")
    if not options.control_only and not os.access(node, os.X_OK):
        raise SetupError(f"{node} is missing: run scripts/build")
    options.logs.mkdir(parents=True, exist_ok=True)
    return Runner(source.find(options.source, options.tools), node, options.logs.resolve(),
                  shape, options.strict)


def check_file(runner: Runner, file: TestFile, listed: Mapping[str, Known],
               options: argparse.Namespace) -> tuple[Verdict, str]:
    """Returns the verdict on one file, and its part of the table."""
    control = runner.control(file.outside_set)
    if control.errors or options.control_only:
        result = verdict.judge_control(control)
        return result, report.row(file, result, None, options.failures)
    rows = []
    for attempt in range(1 + options.retry):
        ours = runner.run(file, [name for name in listed if listed[name].skip])
        result = verdict.judge(file, control, ours, listed)
        rows.append(report.row(file, result, ours, options.failures))
        if result.is_good:
            break
        if attempt < options.retry:
            rows.append(report.retry(file, result))
    return result, "\n".join(rows)


def is_accepted(result: Verdict, least: float | None) -> bool:
    if least is None or result.errors:
        return result.is_good
    return 100 * result.passed >= least * (result.expected - len(result.listed))


def run_suites(options: argparse.Namespace) -> int:
    runner = make_runner(options)
    suites = dict(catalog.SUITES[runner.source.family])
    if runner.source.family == "valkey":
        suites["others"] = others.find(runner.source.path)
    files = catalog.select(runner.source, suites, options.suite, options.single)
    listed = known.load(known.PATHS[runner.source.family],
                        (file.title for suite in suites.values() for file in suite))
    if not options.control_only:
        runner.check_node_starts(files[0])
    order = sorted(files, key=lambda file: -file.seconds) if options.jobs > 1 else files
    results = {}
    print(report.heading(), flush=True)
    pool = concurrent.futures.ThreadPoolExecutor(options.jobs)
    try:
        futures = {file: pool.submit(check_file, runner, file,
                                     listed.get(file.name, {}) | listed.get(file.outside_set.title, {})
                                     | listed.get(file.title, {}), options)
                   for file in order}
        for file in files:
            results[file.title], text = futures[file].result()
            print(text, flush=True)
    finally:
        runner.stop.set()
        pool.shutdown(cancel_futures=True)

    least = None if options.control_only else options.least
    rejected = [name for name, result in results.items() if not is_accepted(result, least)]
    if rejected:
        print(f"FAILED (logs are in {runner.logs}): {' '.join(rejected)}")
    expected = sum(result.expected for result in results.values())
    if options.control_only:
        print(f"{runner.source.family} {runner.source.stock_version} passed {expected} tests")
    else:
        print(f"{sum(result.passed for result in results.values())} of {expected} passed")
    return 1 if rejected else 0


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return run_suites(options)
    except (SetupError, Missing) as error:
        print(f"redis-suite: {error}", file=sys.stderr)
        return Missing.EXIT_STATUS if isinstance(error, Missing) else 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
