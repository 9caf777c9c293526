"""Runs a load generator with --json, and returns its reports."""
import json
from collections.abc import Sequence
from typing import Any

from lab.expect import check
from lab.process import Processes

Run = dict[str, Any]  # the generator's report


def reports(processes: Processes, argv: Sequence[object]) -> list[Run]:
    done = processes.run(argv, 900)
    check(done.returncode == 0, f"the generator ended with status {done.returncode}: "
          f"{done.stdout[-1500:]}{done.stderr[-1500:]}")
    found = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    for report in found:
        check(not report.get("errors"), f"an error reply: {report.get('first_error')}")
    return found
