"""Reads the output of a harness."""
from __future__ import annotations

import collections
import dataclasses
import re

OUTSIDE = "(outside a test)"  # the name of a failure in the code between tests


@dataclasses.dataclass
class Result:
    """One run of one file. Names of tests can repeat, so they are counted."""
    passed: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    failed: list[tuple[str, str]] = dataclasses.field(default_factory=list)  # name and reason
    errors: list[str] = dataclasses.field(default_factory=list)  # faults of the run as a whole
    stand_ins: list[str] = dataclasses.field(default_factory=list)
    seconds: float = 0


def read_test_helper(output: str) -> Result:
    """test_helper.tcl prints a line for each verdict, and the reason on the next line."""
    result = Result()
    body, end, _summary = output.partition("\nExecution time of different units:")
    lines = body.splitlines()
    for line, following in zip(lines, [*lines[1:], ""]):
        verdict = re.match(r"\[(ok|err|exception|TIMEOUT)\]: (.*)", line)
        if verdict is None:
            continue
        kind, text = verdict.groups()
        test = re.fullmatch(r"(.*) in (?:\S*/)?tests/\S+\.tcl", text)
        if kind == "ok":
            result.passed[re.sub(r" \(\d+ ms\)$", "", text)] += 1
        elif kind == "err":
            result.failed.append((test[1], following) if test else (OUTSIDE, f"{text} {following}"))
        else:
            result.errors.append(f"{kind}: {text} {following}")
    if not end and not result.errors:
        result.errors.append("the harness did not reach its end")
    return result


def read_cluster(output: str) -> Result:
    """run.tcl prints a test's name, then whatever the test prints, then OK or FAILED."""
    result = Result()
    for section in re.split(r"^\d\d:\d\d:\d\d> ", output, flags=re.MULTILINE)[1:]:
        name, _, body = section.partition("\n")
        before, failure, reason = body.partition("FAILED: ")
        is_ok = re.search(r"OK$", before, re.MULTILINE) is not None
        if is_ok:
            result.passed[name] += 1
        if failure or not is_ok:
            result.failed.append((OUTSIDE if is_ok else name,
                                  reason.partition("\n")[0] or "it did not finish"))
    if not re.search(r"^(GOOD! No errors|WARNING \d+ test)", output, re.MULTILINE):
        result.errors.append("the harness did not reach its end")
    return result
