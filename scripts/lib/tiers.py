"""The steps of scripts/test, and which tier has which. scripts/test has installed their needs."""
import argparse
import collections
import json
import os
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import long_parts
from results import KnownFailure, Result, Verdict, excuse, known_failures, meson_suite, pytest_run, run_logged, tail

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
LOGS = ROOT / "build" / "results"
SUITES = ("unit", "pkt", "sim", "scenario", "fuzz-smoke")
ALL_SUITES = (*SUITES, "stress")
KNOWN_FAILURES = ROOT / "tests" / "long-failures.tsv"
TIMES = LOGS / "times.txt"
ONLY_SANITIZED_SUITES = ("unit", "pkt", "scenario", "fuzz-smoke")  # in the tier --all
LIVE_JOBS = 4 * (os.cpu_count() or 1)  # live tests mostly wait
SANITIZED_JOBS = 2 * (os.cpu_count() or 1)
IN_BACKGROUND = ("nice", "-n", "19")
SLOWEST_SHOWN = 20
ONE_OR_TWO = "(one or two)"  # shapes
SANITIZED = f"asan and {ONE_OR_TWO} and not long"
ONLY_SANITIZED = f"({SANITIZED} and not also_in_two)"  # in the tier --all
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
        self.known: list[KnownFailure] = []  # only the tier --long has known failures

    def record(self, step: str, began: float, results: list[Result], note: str = "") -> None:
        self.results += results
        now = time.monotonic()
        with open(TIMES, "a", encoding="utf-8") as times:
            print(f"{now - began:.0f}\t{step}", file=times)
        lines = [f"[{now - self.began:4.0f} s] {step}: {note or summary(results)}"]
        for result in results:
            if result.verdict != "passed":
                lines.append(f"{result.verdict.upper()} {result.name}: {result.detail.strip()}")
        print("\n".join(lines), flush=True)

    def build(self, kind: str, *targets: str, prefix: Sequence[str] = ()) -> bool:
        return self.build_by(kind, [*prefix, "scripts/build", kind, *targets], ROOT)

    def build_by(self, kind: str, command: Sequence[str], folder: pathlib.Path) -> bool:
        step, log, began = f"build/{kind}", LOGS / f"build.{kind}.log", time.monotonic()
        status = run_logged(command, log, folder, {})
        output = tail(log.read_text(errors="replace"))
        if status != 0:
            self.record(step, began, [Result(step, "failed", detail=output)])
        else:
            self.record(step, began, [], f"built\n{output}".strip())
        return status == 0

    def build_release(self) -> bool:
        """Builds what the first steps need. The simulators use the core that the node's link leaves."""
        if self.options.only in ONLY_SANITIZED_SUITES:
            return self.build("release")
        return self.build_without("release", ONLY_SANITIZED_SUITES)

    def build_without(self, kind: str, suites: Sequence[str], prefix: Sequence[str] = ()) -> bool:
        return (self.build(kind, "build.ninja", prefix=prefix)
                and self.build(kind, *targets_without(kind, suites), prefix=prefix))

    def build_old_release(self) -> None:
        """A test that compiled it would load the others, and could run out of time."""
        code = "from lab import release; release.node_build(release.LAST)"
        self.build_by("last-release", [sys.executable, "-B", "-c", code], ROOT / "tests")

    def wants(self, suite: str) -> bool:
        return self.options.only in (None, suite)

    def suites(self, kind: str, names: Sequence[str], omitted: Sequence[str] = ("brief",),
               prefix: Sequence[str] = ()) -> None:
        """omitted: suites of simulations, which tests/sim/meson.build explains."""
        for name in filter(self.wants, names):
            self.record(f"{name} ({kind})", time.monotonic(),
                        meson_suite(ROOT / "build" / kind, name, LOGS, omitted, prefix))

    def live(self, step: str, markers: str, *more: str, jobs: int = LIVE_JOBS,
             kind: str = "release", may_be_empty: bool = False) -> None:
        began = time.monotonic()
        environment = ASAN_NODE if kind == "asan" else {}
        shape = ["--shape", self.options.shape] if self.options.shape else []
        arguments = ["-m", markers, "-k", self.options.match, *shape, *more]
        if jobs > 1:
            arguments += ["-n", str(jobs), "--dist", "loadgroup"]  # hands out one test at a time
        results = pytest_run(ROOT / "tests", arguments, LOGS / f"{step}.log", environment,
                             may_be_empty=may_be_empty or bool(self.options.match))
        for i, first in enumerate(results):
            if first.stalled:  # its time limits meant nothing; both logs are kept
                log = LOGS / f"{step}.again-{i}.log"
                again = pytest_run(ROOT / "tests", [first.name, *shape], log, environment)
                if all(result.verdict == "passed" for result in again):
                    detail = f"failed while the machine stalled, then passed\n{first.detail}"
                    results[i] = first._replace(verdict="flaky", detail=detail)
        results = [excuse(result, self.known) for result in results]
        if environment:
            results = [result._replace(name=f"{result.name} (asan)") for result in results]
        if results or not may_be_empty:
            self.record(step, began, results)

    def stress(self, with_tsan: bool = False) -> None:
        """Real threads, which need the cores for themselves."""
        self.suites("release", ("stress",))
        if with_tsan:
            self.suites("tsan", ("stress",))

    def build_count(self) -> bool:
        return os.uname().machine == "x86_64" and self.build("count", prefix=IN_BACKGROUND)

    def instructions(self) -> None:
        """Exit status 77 means that the recorded counts are for another compiler."""
        step, log, began = "instructions", LOGS / "instructions.log", time.monotonic()
        status = run_logged(["scripts/bench", step], log, ROOT, {"POLLIS_BUILD": "build/count"})
        verdict: Verdict = "skipped" if status == 77 and not os.getenv("CI") else "failed" if status else "passed"
        self.record(step, began, [Result(step, verdict, detail=tail(log.read_text(errors="replace")))])

    def default_tier(self) -> None:
        with ThreadPoolExecutor(max_workers=1) as background:
            rest = background.submit(self.build_without, "release", ("stress",), IN_BACKGROUND)
            self.live("live", f"core and {ONE_OR_TWO} and not also_in_two")
            rest.result()
        self.suites("release", ("sim",), omitted=("full", "more"))
        self.suites("release", ONLY_SANITIZED_SUITES)
        self.stress()

    def all_tier(self) -> None:
        """Builds and the release simulators do not depend on time. They run one after the other at
        the lowest priority, and so use only the waits of the other steps."""
        self.build_old_release()
        self.live("live-quiet", "not long and quiet", jobs=1)
        with ThreadPoolExecutor(max_workers=1) as background:
            sanitized = background.submit(self.build_without, "asan", ("stress",), IN_BACKGROUND)
            counting = background.submit(self.build_count)
            tsan = background.submit(self.build, "tsan", "stress", prefix=IN_BACKGROUND)
            self.live("live-alone", "not long and alone and not quiet", jobs=1)
            self.live("live", f"not long and not alone and not {ONLY_SANITIZED} and not long_shape")
            # Behind that long step, a simulation could exceed its time limit.
            simulations = background.submit(self.suites, "release", ("sim",), ("brief", "scripted", "more"), IN_BACKGROUND)
            if sanitized.result():
                self.live("live-asan", ONLY_SANITIZED, jobs=SANITIZED_JOBS, kind="asan")
                self.suites("asan", ("sim", *ONLY_SANITIZED_SUITES), omitted=("full",))
            if counting.result():
                self.instructions()
            simulations.result()
        self.stress(tsan.result())

    def one_suite(self) -> None:
        self.suites("release", SUITES)
        self.stress(self.wants("stress") and self.build("tsan", "stress"))
        if self.options.only in SUITES and self.build("asan"):
            self.suites("asan", SUITES)
        if self.wants("live"):
            self.live("live", "not long and not alone")
            self.live("live-alone", "not long and alone", jobs=1)

    def lint(self) -> None:
        log, began = LOGS / "lint.log", time.monotonic()
        status = run_logged(["scripts/check", "--all"], log, ROOT, {})
        self.record("lint", began, [Result("lint", "failed" if status else "passed",
                                           detail=tail(log.read_text(errors="replace")))])

    def long_tests(self, step: str, *selection: str) -> None:
        self.live(step, "long and not alone", *selection, may_be_empty=True)
        self.live(f"{step}-alone", "long and alone", *selection, jobs=1, may_be_empty=True)

    def long_part(self, part: str) -> None:
        began, first = time.monotonic(), len(self.results)
        if part == "lint":
            self.lint()
        elif part == "shapes":
            self.live(part, "long_shape and not long")
        elif part == "unsanitized":
            if self.build("release"):
                self.suites("release", SUITES, omitted=("brief", "full"))
            self.live(part, ONLY_SANITIZED)
        elif part != "sanitized":
            self.long_tests(part, "--part", part)
        elif self.build_without("asan", ONLY_SANITIZED_SUITES):
            self.suites("asan", ("sim",), omitted=("brief", "scripted"))
            self.live(part, f"{SANITIZED} and also_in_two", jobs=SANITIZED_JOBS, kind="asan")
        if len(self.results) == first:
            self.record(part, began, [Result(part, "failed", detail="no test was reported")])

    def long_tier(self) -> None:
        self.known = known_failures(KNOWN_FAILURES)
        if self.options.only:
            self.long_tests("long")
            return
        for part in self.options.part:
            self.long_part(part)


def targets_without(kind: str, suites: Sequence[str]) -> list[str]:
    """All programs and modules, except those that these suites run."""
    build = ROOT / "build" / kind
    tests, targets = (json.loads(subprocess.check_output(["meson", "introspect", build, option]))
                      for option in ("--tests", "--targets"))
    omitted = {test["cmd"][0] for test in tests
               if test["suite"][0].partition(":")[2] in suites}
    return [os.path.relpath(target["filename"][0], build) for target in targets
            if target["type"] in ("executable", "shared module") and target["build_by_default"]
            and target["filename"][0] not in omitted]


def summary(results: Sequence[Result]) -> str:
    counts: dict[str, int] = collections.Counter(result.verdict for result in results)
    rest = "".join(f", {counts[kind]} {kind}" for kind in ("skipped", "flaky", "known") if counts[kind])
    return f"{counts['passed']} passed, {counts['failed']} failed{rest}"


def report(results: Sequence[Result]) -> int:
    print("slowest tests:")
    for result in sorted(results, key=lambda result: -result.seconds)[:SLOWEST_SHOWN]:
        print(f"{result.seconds:7.1f} s  {result.name}")
    failed = any(result.verdict == "failed" for result in results)
    for result in results:
        if result.verdict in ("failed", "known"):
            print(f"{result.verdict}: {result.name}")
    print(summary(results))
    return 1 if failed or not any(result.verdict in ("passed", "flaky") for result in results) else 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test", add_help=False, allow_abbrev=False)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--only", choices=(*ALL_SUITES, "live", "planted"))
    parser.add_argument("--shape", choices=("one", "two", "three", "queues", "kernel", "card", "offloads"))
    parser.add_argument("--match", default="")
    parser.add_argument("--part", choices=long_parts.PARTS, action="append")
    options = parser.parse_args()
    if options.part and (options.only or options.match or options.shape):
        parser.error("--part cannot be combined with --only, --match or --shape")
    options.long |= bool(options.part)
    options.part = options.part or long_parts.PARTS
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
    if run.build_release():
        if options.all and options.only:
            run.one_suite()
        elif options.all:
            run.all_tier()
        if options.long and run.wants("live"):
            run.long_tier()
        if not options.all and not options.long:
            run.default_tier()
    return report(run.results)


if __name__ == "__main__":
    sys.exit(main())
