"""Compares the node's run of a file with the control run and the known failures."""
from __future__ import annotations

import collections
import dataclasses
import re
from collections.abc import Mapping

from .catalog import Harness, TestFile
from .known import Known
from .output import Result


@dataclasses.dataclass
class Verdict:
    stock: int  # tests that the stock server passed
    passed: int = 0  # of those, tests that the node passed
    expected: int = 0  # equal to stock, unless the number of tests is random
    errors: list[str] = dataclasses.field(default_factory=list)
    unlisted: dict[str, str] = dataclasses.field(default_factory=dict)  # test and reason
    listed: dict[str, Known] = dataclasses.field(default_factory=dict)
    obsolete: list[str] = dataclasses.field(default_factory=list)  # listed, but did not fail

    @property
    def is_good(self) -> bool:
        return not self.errors and not self.unlisted


def judge_control(control: Result) -> Verdict:
    count = control.passed.total()
    return Verdict(count, 0, count, [f"the control failed: {error}" for error in control.errors])


def judge(file: TestFile, control: Result, ours: Result, known: Mapping[str, Known]) -> Verdict:
    verdict = judge_control(control)
    verdict.errors += ours.errors
    if file.varies:
        verdict.passed = ours.passed.total()
        verdict.expected = verdict.passed + len(ours.failed)
        failed = {re.sub(r"\d+", "N", name): reason for name, reason in ours.failed}
        missing = collections.Counter(name for name in known if known[name].skip)
    else:
        verdict.passed = (ours.passed & control.passed).total()
        failed = dict(ours.failed)
        missing = control.passed - ours.passed
    if file.harness is Harness.EXTERNAL:  # tests that the stock server fails do not count
        failed = {name: reason for name, reason in failed.items() if name in missing}

    # After an error, and after a failure in the cluster harness, the rest of a file does not run.
    ended_early = bool(ours.errors or (file.harness is Harness.CLUSTER and ours.failed))
    for name in missing:
        if not ended_early or (name in known and known[name].skip):
            failed.setdefault(name, "it did not run")
    for name, reason in failed.items():
        if name in known:
            verdict.listed[name] = known[name]
        else:
            verdict.unlisted[name] = reason
    verdict.obsolete = [name for name in known
                        if name not in failed and (name in ours.passed or not ended_early)]
    return verdict
