"""Runs meson test and pytest, and reads what they report. A run that tested nothing fails."""
import json
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple
from xml.etree import ElementTree

Verdict = Literal["passed", "failed", "skipped", "flaky", "known"]

NO_TESTS_SELECTED = 5  # pytest's exit status
RETRIED = "failed attempt: "  # begins a line of a test's output, if the test has repeated something


class Result(NamedTuple):
    name: str
    verdict: Verdict
    seconds: float = 0
    detail: str = ""  # why it failed, or was skipped
    stalled: bool = False  # it failed, and a pause of the whole machine may be the reason
    sanitizer: bool = False  # it failed with a sanitizer's report, which nothing excuses


def run_logged(argv: Sequence[str], log: pathlib.Path, folder: pathlib.Path,
               environment: Mapping[str, str]) -> int:
    with open(log, "wb") as output:
        return subprocess.run(argv, cwd=folder, env={**os.environ, **environment}, check=False,
                              stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode


def tail(text: str, lines: int = 45) -> str:
    return "\n".join(text.splitlines()[-lines:])


def vouched(results: list[Result], step: str, status: int, log: pathlib.Path) -> list[Result]:
    """Adds a failure if the runner reported no test, or failed without naming one."""
    if results and (status == 0 or any(result.verdict == "failed" for result in results)):
        return results
    why = f"exit status {status}" if results else "no test was reported"
    output = tail(log.read_text(errors="replace"), 20)
    return [*results, Result(step, "failed", detail=f"{why}: see {log}\n{output}")]


def meson_result(line: str, build: str) -> Result:
    test = json.loads(line)
    name = test["name"].split(" / ")[-1]
    verdict: Verdict = "passed" if test["result"] in ("OK", "EXPECTEDFAIL") else "failed"
    if test["result"] == "SKIP" and not os.environ.get("CI"):
        verdict = "skipped"
    output = tail(test.get("stdout", "") + test.get("stderr", ""))
    return Result(f"{name} ({build})", verdict, test["duration"],
                  output if verdict == "skipped" else f"{test['result']}\n{output}")


def meson_suite(build: pathlib.Path, suite: str, logs: pathlib.Path,
                omitted: Sequence[str] = (), prefix: Sequence[str] = ()) -> list[Result]:
    """prefix lowers the priority, so the tests get more time."""
    report = build / "meson-logs" / f"{suite}.json"
    report.unlink(missing_ok=True)
    log = logs / f"{suite}.{build.name}.log"
    argv = [*prefix, "meson", "test", "--no-rebuild", "--suite", suite, "--logbase", suite,
            "--num-processes", str((os.cpu_count() or 1) + 1),  # some tests sleep
            *(f"--no-suite={name}" for name in omitted),
            "--timeout-multiplier", "16" if prefix else "8"]
    environment = {"CK_FORK": "yes" if build.name == "release" else "no",
                   "ASAN_OPTIONS": f"handle_sigill=1:handle_sigtrap=1:{os.getenv('ASAN_OPTIONS', '')}",
                   "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1"}
    status = run_logged(argv, log, build, environment)
    lines = report.read_text().splitlines() if report.exists() else []
    results = [meson_result(line, build.name) for line in lines]
    return vouched(results, f"{suite} ({build.name})", status, log)


def pytest_result(case: ElementTree.Element) -> Result:
    name = f"{case.get('file')}::{case.get('name')}".partition("@")[0]  # without xdist's group
    seconds = float(case.get("time", 0))
    stalled = case.find("properties/property[@name='stalled']") is not None
    retried = [line for line in case.findtext("system-out", "").splitlines() if line.startswith(RETRIED)]
    for trouble in case:
        if trouble.tag in ("failure", "error"):
            output = tail(case.findtext("system-out", ""), 25)
            detail = "\n".join([*retried, tail(trouble.text or "", 25), output])
            sanitizer = "sanitizer report" in (trouble.text or "")
            return Result(name, "failed", seconds, detail, stalled and not sanitizer, sanitizer)
        if trouble.tag == "skipped":
            return Result(name, "skipped", seconds, trouble.get("message", ""))
    return Result(name, "flaky" if retried else "passed", seconds, "\n".join(retried))


def pytest_run(folder: pathlib.Path, arguments: Sequence[str], log: pathlib.Path,
               environment: Mapping[str, str], may_be_empty: bool = False) -> list[Result]:
    report = log.with_suffix(".xml")
    report.unlink(missing_ok=True)
    argv = [sys.executable, "-m", "pytest", "-v", "--tb=short", "-o", "junit_logging=system-out",
            f"--junitxml={report}", *arguments]
    # Each worker and each twin scenario would otherwise compile all its modules again.
    status = run_logged(argv, log, folder, {**environment, "PYTHONDONTWRITEBYTECODE": ""})
    if status == NO_TESTS_SELECTED and may_be_empty:
        return []
    cases = ElementTree.parse(report).iter("testcase") if report.exists() else ()
    return vouched([pytest_result(case) for case in cases], log.stem, status, log)


class KnownFailure(NamedTuple):
    test: str  # FILE::NAME. NAME is a test, or a twin scenario, which is a test's parameter.
    text: str  # a regular expression that occurs in the output of this failure
    cause: str


def known_failures(table: pathlib.Path) -> list[KnownFailure]:
    return [KnownFailure(*line.split("\t")) for line in table.read_text().splitlines()[1:]]


def excuse(result: Result, known: Sequence[KnownFailure]) -> Result:
    """Gives the verdict "known" to a listed test that has failed with the listed text."""
    if result.verdict != "failed" or result.sanitizer:
        return result
    file, _, test = result.name.partition("::")
    for row in known:
        path, _, name = row.test.partition("::")
        is_listed = file == ("twin/test_twin.py" if path.startswith("twin/") else path) and name in re.findall(r"\w+", test)
        if is_listed and re.search(row.text, result.detail):
            return result._replace(verdict="known", detail=f"{row.cause}\n{result.detail}")
    return result
