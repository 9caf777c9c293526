"""The steps of scripts/test, and which tier has which. scripts/test has installed their needs."""
import argparse
import collections
import os
import pathlib
import shutil
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from results import Result, meson_suite, pytest_run, run_logged, tail

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
LOGS = ROOT / "build" / "results"
SUITES = ("unit", "pkt", "sim", "scenario", "fuzz-smoke")
LIVE_JOBS = 2 * (os.cpu_count() or 1)  # live tests mostly wait
IN_BACKGROUND = ("nice", "-n", "19")
SLOWEST_SHOWN = 20
ONE_OR_TWO = "(one or two)"  # shapes
SANITIZED = f"asan and {ONE_OR_TWO} and not long"
ASAN_NODE = {
    "POLLIS_BUILD": "build/asan",
    "POLLIS_PATIENCE": "3",
    "LSAN_OPTIONS": f"suppressions={ROOT}/tests/lab/leaks.supp:print_suppressions=0",
    "UBSAN_OPTIONS": "print_stacktrace=1",
}


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.results: list[Result] = []
        self.began = time.monotonic()

    def record(self, step: str, results: list[Result]) -> None:
        self.results += results
        lines = [f"[{time.monotonic() - self.began:4.0f} s] {step}: {summary(results)}"]
        for result in results:
            if result.verdict != "passed":
                lines.append(f"{result.verdict.upper()} {result.name}: {result.detail.strip()}")
        print("\n".join(lines), flush=True)

    def build(self, kind: str, *targets: str, prefix: Sequence[str] = ()) -> bool:
        log = LOGS / f"build.{kind}.log"
        status = run_logged([*prefix, "scripts/build", kind, *targets], log, ROOT, {})
        output = tail(log.read_text(errors="replace"))
        if status != 0:
            self.record(f"build/{kind}", [Result(f"build/{kind}", "failed", detail=output)])
        else:
            print(f"[{time.monotonic() - self.began:4.0f} s] build/{kind} is built\n{output}".strip(),
                  flush=True)
        return status == 0

    def wants(self, suite: str) -> bool:
        return self.options.only in (None, suite)

    def suites(self, kind: str, names: Sequence[str], prefix: Sequence[str] = ()) -> None:
        for name in filter(self.wants, names):
            self.record(f"{name} ({kind})", meson_suite(ROOT / "build" / kind, name, LOGS, prefix))

    def live(self, step: str, markers: str, jobs: int = LIVE_JOBS, kind: str = "release") -> None:
        environment = ASAN_NODE if kind == "asan" else {}
        shape = ["--shape", self.options.shape] if self.options.shape else []
        arguments = ["-m", markers, "-k", self.options.match, *shape]
        if jobs > 1:
            arguments += ["-n", str(jobs), "--dist", "loadgroup"]  # hands out one test at a time
        results = pytest_run(ROOT / "tests", arguments, LOGS / f"{step}.log", environment,
                             may_be_empty=bool(self.options.match))
        for i, first in enumerate(results):
            if first.stalled:  # its time limits meant nothing; both logs are kept
                log = LOGS / f"{step}.again-{i}.log"
                again = pytest_run(ROOT / "tests", [first.name, *shape], log, environment)
                if all(result.verdict == "passed" for result in again):
                    detail = f"failed while the machine stalled, then passed\n{first.detail}"
                    results[i] = first._replace(verdict="flaky", detail=detail)
        self.record(step, [result._replace(name=f"{result.name} (asan)") if environment else result
                           for result in results])

    def without_nodes(self) -> None:
        self.suites("release", (*SUITES, "stress"))
        if self.wants("stress") and self.build("tsan", "stress"):
            self.suites("tsan", ("stress",))

    def default_tier(self) -> None:
        self.without_nodes()
        self.live("live", f"core and {ONE_OR_TWO}")

    def all_tier(self) -> None:
        self.without_nodes()
        if self.options.only in SUITES and self.build("asan"):
            self.suites("asan", SUITES)
        if not self.wants("live"):
            return
        if self.options.only:
            self.live("live", "not long and not alone")
        else:
            self.live_and_sanitized()
        self.live("live-alone", "not long and alone", jobs=1)

    def live_and_sanitized(self) -> None:
        """The sanitized build and its suites get the processor time that live tests leave."""
        with ThreadPoolExecutor(max_workers=1) as background:
            built = background.submit(self.build, "asan", prefix=IN_BACKGROUND)
            suites = background.submit(
                lambda: self.suites("asan", SUITES if built.result() else (), IN_BACKGROUND))
            self.live("live", "not long and not alone")
            if built.result():
                self.live("live-asan", f"{SANITIZED} and not also_in_two", LIVE_JOBS - 1, "asan")
            suites.result()

    def long_tier(self) -> None:
        self.live("long", "long and not alone", 2 * LIVE_JOBS)
        self.live("long-alone", "long and alone", jobs=1)
        if not self.options.only and self.build("asan", "app/pollis"):
            self.live("long-asan", f"{SANITIZED} and also_in_two", kind="asan")


def summary(results: Sequence[Result]) -> str:
    counts: dict[str, int] = collections.Counter(result.verdict for result in results)
    rest = "".join(f", {counts[kind]} {kind}" for kind in ("skipped", "flaky") if counts[kind])
    return f"{counts['passed']} passed, {counts['failed']} failed{rest}"


def report(results: Sequence[Result]) -> int:
    print("slowest tests:")
    for result in sorted(results, key=lambda result: -result.seconds)[:SLOWEST_SHOWN]:
        print(f"{result.seconds:7.1f} s  {result.name}")
    failed = [result.name for result in results if result.verdict == "failed"]
    for name in failed:
        print(f"failed: {name}")
    print(summary(results))
    return 1 if failed or not any(result.verdict == "passed" for result in results) else 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test", add_help=False, allow_abbrev=False)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--only", choices=(*SUITES, "stress", "live", "planted"))
    parser.add_argument("--shape", choices=("one", "two", "three", "queues"))
    parser.add_argument("--match", default="")
    options = parser.parse_args()
    if options.only == "planted":
        options.match = "test_planted"
    elif options.only not in (None, "live"):
        options.match = ""  # it chooses among live tests only
    if options.match:
        options.all, options.long = options.all or not options.long, options.long or not options.all
    if options.match or options.shape:
        options.only = "live"
    if options.only and (options.only != "live" or not options.long):
        options.all = True
    return options


def main() -> int:
    options = arguments()
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    run = Run(options)
    if run.build("release"):
        if options.all:
            run.all_tier()
        if options.long and run.wants("live"):
            run.long_tier()
        if not options.all and not options.long:
            run.default_tier()
    return report(run.results)


if __name__ == "__main__":
    sys.exit(main())
