#!/usr/bin/python3
"""Reads the node's table of risks. As a program, it rewrites the parts of other files that are made from it."""
import ast
import json
import pathlib
import re
import textwrap
from collections.abc import Callable, Iterator
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
STRING = r'"(?:[^"\\]|\\.)*"'
ROW = re.compile(rf'\{{"(\w+)", RISK_(\w+), \w+, \w+, (\d+),\s+"(\w+)", (\d+),\s+((?:{STRING}\s*)+),\s+((?:{STRING}\s*)+)\}}')
PART = re.compile(r"(?<=begin risks: written by tests/lab/risk_table.py)(.*\n)((?:.*\n)*?)(?=.*end risks)")


class Risk(NamedTuple):
    severity: str
    grace_s: int
    alert: str
    alert_after_s: int
    problem: str
    remedy: str


RISKS = {name: Risk(severity.lower(), int(grace), alert, int(after), *(ast.literal_eval(f"({text})") for text in texts))
         for name, severity, grace, alert, after, *texts in ROW.findall((ROOT / "app/node/loop/risk_table.c").read_text())}


def alert_rules(_: str) -> Iterator[str]:
    for name, risk in RISKS.items():
        yield f"      - alert: {risk.alert}"
        yield f'        expr: redis_cluster_risk_{name}{{job="pollis"}} == 1'
        if risk.alert_after_s:
            yield f"        for: {risk.alert_after_s // 60}m"
        yield f"        labels: {{severity: {risk.severity}, risk: {name}}}"
        yield "        annotations:\n          summary: >-"
        yield from textwrap.wrap(f"{risk.problem}. {risk.remedy}", 100, initial_indent=" " * 12, subsequent_indent=" " * 12, break_on_hyphens=False)
        yield ""


def manual_rows(_: str) -> Iterator[str]:
    yield from ("", "| Risk | Severity | Problem |", "|---|---|---|")
    for name, risk in RISKS.items():
        lasts = f", for {risk.grace_s} s" if risk.grace_s else ""
        yield f"| `{name}` | {risk.severity} | {risk.problem}{lasts}. |"
    yield ""


def status_texts(before: str) -> Iterator[str]:
    """Only the risks that are there already, because the tool finds no others by itself."""
    for name, risk in RISKS.items():
        if f'"{name}":' in before:
            *lines, last = textwrap.wrap(risk.remedy, 140, break_on_hyphens=False)
            yield f'    "{name}": (\n        "{risk.severity}", {json.dumps(risk.problem)},'
            yield from (f"        {json.dumps(line + ' ')}" for line in lines)
            yield f"        {json.dumps(last)}),"


WRITERS: dict[str, Callable[[str], Iterator[str]]] = {
    "app/tools/monitoring/alerts.yml": alert_rules,
    "app/tools/monitoring/pollis-status": status_texts,
    "app/doc/reference/info.md": manual_rows,
}


def rewritten(file: str) -> str:
    text, count = PART.subn(lambda part: part[1] + "".join(f"{line}\n" for line in WRITERS[file](part[2])), (ROOT / file).read_text())
    if count != 1:
        raise ValueError(f"{file} has {count} parts for the risks")
    return text


if __name__ == "__main__":
    for path in WRITERS:
        (ROOT / path).write_text(rewritten(path))
