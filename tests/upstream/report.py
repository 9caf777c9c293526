"""Prints the table."""
from __future__ import annotations

import re

from .catalog import TestFile
from .output import Result
from .verdict import Verdict

REASON_COLUMNS_MAX = 200
ROW = "{:<42}{:>6}{:>8}{:>9}  {}"


def heading() -> str:
    return ROW.format("file", "stock", "Pollis", "seconds", "cause")


def shorten(text: str) -> str:
    line = " ".join(text.split())[:REASON_COLUMNS_MAX]
    return re.sub(r"[^ -~]", "?", line)


def retry(file: TestFile, verdict: Verdict) -> str:
    """scripts/test finds this line by its first words, and records it."""
    reasons = "; ".join([*verdict.errors, *(f"{name}: {why}" for name, why in verdict.unlisted.items())])
    return f"failed attempt: {file.title} is run again: {shorten(reasons)}"


def row(file: TestFile, verdict: Verdict, ours: Result | None, with_known: bool) -> str:
    """A file's row and the remarks below it. ours is None if only the control has run."""
    causes = ["ERROR"] * bool(verdict.errors) + ["UNLISTED FAILURE"] * bool(verdict.unlisted)
    causes += dict.fromkeys(known.feature for known in verdict.listed.values())
    passed = f"{verdict.passed}/{verdict.expected}" if file.varies else str(verdict.passed)
    first = ROW.format(file.title, verdict.stock, passed if ours else "-",
                       f"{ours.seconds:.0f}" if ours else "-", "; ".join(causes))

    remarks = [f"error: {shorten(error)}" for error in verdict.errors]
    remarks += [f"failed: {name}: {shorten(reason)}" for name, reason in verdict.unlisted.items()]
    if with_known:
        remarks += [f"known{', skipped' * known.skip}: {name}: {known.cause}"
                    for name, known in verdict.listed.items()]
    remarks += [f"listed, but did not fail: {name}" for name in verdict.obsolete]
    changes = [edit.note for edit in file.edits]
    if 0 < file.instances < 20:
        changes.insert(0, f"{file.instances} of 20 instances")
    if changes:
        remarks.append(f"for both servers: {', '.join(changes)}")
    remarks += [f"not run against Valkey 9.1.0, which lacks a later fix: {name}"
                for name in file.crash_valkey_9_1_0]
    if ours:
        remarks += [f"stand-in: {note}" for note in ours.stand_ins]
    return "\n    ".join([first.rstrip(), *remarks])
