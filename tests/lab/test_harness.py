"""A broken harness must turn the run red: each test here sabotages one part of it."""
import json
import os
import pathlib
import re
import shutil

import pytest
import redis
import results
import tiers

from lab import ROOT, Refusal, process, wait_until

pytestmark = pytest.mark.core

PASSED = json.dumps({"name": "unit / a", "result": "OK", "duration": 1})
SKIPPED = json.dumps({"name": "unit / a", "result": "SKIP", "duration": 1})


def verdicts(found):
    return [result.verdict for result in found]


@pytest.mark.parametrize("log, status, expected", [
    (PASSED, 0, ["passed"]),
    (None, 0, ["failed"]),
    ("", 0, ["failed"]),
    (PASSED, 1, ["passed", "failed"]),
    (SKIPPED, 0, ["failed"]),
], ids=["control", "no_log", "empty_log", "exit_status", "skip_in_ci"])
def test_a_meson_suite_must_report_tests(tmp_path, monkeypatch, log, status, expected):
    meson = tmp_path / "meson"
    writes = "" if log is None else f"printf %s '{log}' >meson-logs/unit.json"
    meson.write_text(f"#!/bin/sh\n{writes}\nexit {status}\n")
    meson.chmod(0o755)
    (tmp_path / "meson-logs").mkdir()
    (tmp_path / "meson-logs" / "unit.json").write_text(PASSED)  # of an earlier run
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("CI", "true")
    assert verdicts(results.meson_suite(tmp_path, "unit", tmp_path)) == expected


@pytest.mark.parametrize("source, ci, expected", [
    ("def test_it(): lab.require('sh')", "true", "passed"),
    ("def test_it(): lab.require('no-such-tool')", "", "skipped"),
    ("def test_it(): lab.require('no-such-tool')", "true", "failed"),
    ("def test_it(): pytest.skip('why not')", "true", "failed"),
    ("pytest.skip('why not', allow_module_level=True)", "true", "failed"),
    ("def test_it(): os.abort()", "", "failed"),
    ("def test_it(): os._exit(0)", "", "failed"),
    ("", "", "failed"),
], ids=["control", "missing", "missing_in_ci", "skip_in_ci", "module_skip_in_ci", "crash", "exit",
        "no_test"])
def test_pytest_must_run_its_tests(tmp_path, source, ci, expected):
    tests = pathlib.Path(ROOT, "tests")
    for name in ("conftest.py", "pytest.ini"):
        shutil.copy(tests / name, tmp_path)
    (tmp_path / "test_it.py").write_text(f"import os, lab, pytest\n{source}\n")
    environment = {"CI": ci, "PYTHONPATH": f"{tests}:{ROOT}/scripts/lib"}
    found = results.pytest_run(tmp_path, ["test_it.py"], tmp_path / "it.log", environment)
    assert verdicts(found) == [expected], found


def test_a_run_needs_a_passed_test_and_no_failed_one():
    def status(*kinds):
        return tiers.report([results.Result("a", kind) for kind in kinds])

    assert status("passed", "skipped") == 0
    assert [status(), status("skipped"), status("passed", "failed")] == [1, 1, 1]


@pytest.mark.parametrize("options, name, sanitizer, status", [
    ("--part live", "a/test_a.py::test_listed[one]", False, 0),
    ("--part twin", "twin/test_twin.py::test_scenario[three-a_story-valkey-9.1]", False, 0),
    ("--part live", "a/test_a.py::test_listed_too[one]", False, 1),
    ("--part live", "a/test_a.py::test_other_text[one]", False, 1),
    ("--part live", "a/test_b.py::test_listed[one]", False, 1),
    ("--part live", "a/test_a.py::test_listed[one]", True, 1),
    ("--only live", "a/test_a.py::test_listed[one]", False, 1),
], ids=["listed", "scenario", "longer_name", "other_text", "other_file", "sanitizer", "ci"])
def test_only_the_long_tier_passes_with_a_known_failure(tmp_path, monkeypatch, options, name, sanitizer, status):
    table = tmp_path / "failures.tsv"
    table.write_text("test\ttext\tcause\n"
                     "a/test_a.py::test_listed\tnot within \\d+ s: saved\tA slow disk.\n"
                     "a/test_a.py::test_other_text\tConnection reset\tA stall.\n"
                     "twin/story_a.py::a_story\tnot within\tOverload.\n")
    detail = "AssertionError: not within 10 s: saved"
    found = [results.Result("other", "passed"), results.Result(name, "failed", detail=detail, sanitizer=sanitizer)]
    monkeypatch.setattr(tiers, "KNOWN_FAILURES", table)
    monkeypatch.setattr(tiers, "LOGS", tmp_path / "logs")
    monkeypatch.setattr(tiers, "TIMES", tmp_path / "times.txt")
    monkeypatch.setattr(tiers, "pytest_run", lambda *_, **__: list(found))
    monkeypatch.setattr(tiers.Run, "build_release", lambda _: True)
    monkeypatch.setattr("sys.argv", ["scripts/test", *options.split()])
    assert tiers.main() == status


@pytest.mark.parametrize("broken", [None, "build/asan", "build/count", "build/tsan", "sim (release)"])
def test_a_step_in_the_background_counts(tmp_path, monkeypatch, broken):
    def run_logged(argv, log, *_):
        log.touch()
        return int("scripts/build" in argv and f"build/{argv[argv.index('scripts/build') + 1]}" == broken)

    def meson_suite(build, suite, *_):
        name = f"{suite} ({build.name})"
        return [results.Result(name, "failed" if name == broken else "passed")]

    for name, value in {"LOGS": tmp_path / "logs", "TIMES": tmp_path / "times.txt", "run_logged": run_logged, "meson_suite": meson_suite,
                        "targets_without": lambda *_: [], "pytest_run": lambda *_, **__: [results.Result("live", "passed")]}.items():
        monkeypatch.setattr(tiers, name, value)
    monkeypatch.setattr("os.uname", lambda: os.uname_result(("", "", "", "", "x86_64")))
    monkeypatch.setattr("sys.argv", ["scripts/test", "--all"])
    assert tiers.main() == bool(broken)
    steps = {line.partition("\t")[2] for line in tiers.TIMES.read_text().splitlines()}
    assert broken or steps >= {"live-quiet", "live-alone", "live", "live-asan", "unit (asan)", "sim (release)", "instructions", "stress (tsan)"}


def test_each_known_failure_names_a_test_and_a_text():
    for row in results.known_failures(tiers.KNOWN_FAILURES):
        path, name = row.test.split("::")
        assert f"def {name}(" in pathlib.Path(ROOT, "tests", path).read_text(), row
        assert not re.search(row.text, "AssertionError: another failure"), row


def test_wait_until_fails_when_its_time_is_over():
    with pytest.raises(AssertionError, match=r"never \(division by zero\)"):
        wait_until(lambda: 1 / 0, "never", 0.1, tolerate=(ZeroDivisionError,))


@pytest.mark.parametrize("line", ["==7==ERROR: AddressSanitizer: heap-use-after-free",
                                  "a.c:1:2: runtime error: signed integer overflow"])
def test_a_sanitizer_report_in_a_log_fails(line):
    process.check_no_sanitizer_report("Ready to accept connections\n")
    with pytest.raises(AssertionError, match="sanitizer report"):
        process.check_no_sanitizer_report(f"Ready to accept connections\n{line}\n")


def test_a_trap_for_undefined_behaviour_is_reported_with_its_line(tmp_path):
    source, program, log = (str(tmp_path / name) for name in ("sum.c", "sum", "log"))
    (tmp_path / "sum.c").write_text("int main(int argc, char **argv) {\nreturn argc + 0x7fffffff;\n}\n")
    process.run("gcc", "-g1", "-fsanitize=address,undefined", "-fsanitize-undefined-trap-on-error",
                source, "-o", program)
    process.start_server([program], log).wait(60)
    with pytest.raises(AssertionError, match=r"(?s)sanitizer report.*sum\.c:2"):
        process.check_no_sanitizer_report(process.read_log(log))


def test_a_wait_outlasts_loading_but_no_other_error():
    errors = [Refusal("LOADING Redis is loading"), redis.BusyLoadingError(), Refusal("ERR other")]

    def ask():
        raise errors.pop(0)

    with pytest.raises(Refusal, match="ERR other"):
        wait_until(ask, "an answer", every=0)
