"""Checks a history with FLUSHALL for strict serializability. README.md describes its operations.

A flush erases the log from which history.c takes the order of the writes. So here each reply shows
the whole log since the last flush, which gives every write its predecessor, and a search finds the
rest. It goes through the history in the order of time, and keeps all states that are still possible.
"""
from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple

TOKEN_LEN = 6
EMPTY = ""


class Violation(Exception):
    """The history is not strictly serializable."""


class Operation(NamedTuple):
    begin: float
    end: float
    kind: str
    outcome: str
    token: str
    logs: tuple[str, ...]
    line: str
    number: int  # of the line, since two flushes may have the same


class Step(NamedTuple):
    """What an operation does to the log, which is known by its last token."""
    before: str | None  # None: any
    after: str
    operation: Operation


# The last token, and the steps that have been taken although their replies are still to come.
State = tuple[str, frozenset[Step]]


def parse(number: int, line: str) -> Operation:
    _, begin, end, kind, outcome, *words = line.split()
    fields = dict(word.split("=") for word in words)
    if kind not in ("write", "look", "flush") or outcome not in ("ok", "refused", "unanswered"):
        raise ValueError(f"a line cannot be parsed: {line}")
    logs = fields["logs"].split(",") if outcome == "ok" and kind != "flush" else ()
    return Operation(int(begin), math.inf if outcome == "unanswered" else int(end), kind, outcome,
                     fields["token"] if kind == "write" else "", tuple(logs), line.strip(), number)


def find_predecessors(operations: list[Operation]) -> dict[str, str]:
    """Returns the token before each one that a reply has shown."""
    writes = {op.token: op for op in operations if op.kind == "write"}
    if len(writes) != sum(op.kind == "write" for op in operations):
        raise ValueError("two writes have one token")
    predecessors: dict[str, str] = {}
    for op in (op for op in operations if op.logs):
        log = op.logs[0]
        if set(op.logs) != {log}:
            raise Violation(f"torn operation: the copies of the log differ\n    {op.line}")
        if not log.endswith(op.token):
            raise Violation(f"wrong order: a write is not the last of its own log\n    {op.line}")
        tokens = [log[at:at + TOKEN_LEN] for at in range(0, len(log), TOKEN_LEN)]
        for before, token in zip([EMPTY, *tokens], tokens):
            if token not in writes:
                raise Violation(f"invented token: no client sent {token}\n    {op.line}")
            if writes[token].outcome == "refused":
                raise Violation(f"refused write applied\n    {writes[token].line}\n    {op.line}")
            if predecessors.setdefault(token, before) != before:
                raise Violation(f"wrong order: {token} has two places\n    {op.line}")
    return predecessors


def steps_of(operations: list[Operation]) -> Iterator[Step]:
    """An unanswered write that no reply shows is left out: at most a flush came after it."""
    predecessors = find_predecessors(operations)
    for op in operations:
        if op.kind == "flush" and op.outcome != "refused":
            yield Step(None, EMPTY, op)
        elif op.token in predecessors:
            yield Step(predecessors[op.token], op.token, op)
        elif op.logs:
            yield Step(op.logs[0][-TOKEN_LEN:], op.logs[0][-TOKEN_LEN:], op)


def explore(states: dict[State, int], pending: set[Step], spare: int) -> None:
    """Adds the states that the pending steps lead to.

    spare counts the unanswered flushes so far. They are all alike, so each state only notes the
    fewest of them that it needs.
    """
    todo = list(states)
    while todo:
        last, taken = state = todo.pop()
        used = states[state]
        moves = [((step.after, taken | {step}), used) for step in pending - taken
                 if step.before in (None, last)]
        if used < spare:
            moves.append(((EMPTY, taken), used + 1))
        for reached, needs in moves:
            if needs < states.get(reached, math.inf):
                states[reached] = needs
                todo.append(reached)


def check(lines: Iterable[str]) -> None:
    """Raises Violation, or ValueError for a malformed history. The log is empty at first."""
    steps = list(steps_of(list(itertools.starmap(parse, enumerate(lines)))))
    shown_at: dict[str | None, float] = {}  # an unanswered write has happened by then
    for step in sorted(steps, key=lambda step: -step.operation.end):
        log = step.operation.logs[0] if step.operation.logs else ""
        shown_at |= {log[at:at + TOKEN_LEN]: step.operation.end for at in range(0, len(log), TOKEN_LEN)}
    events = [(step.operation.begin, False, step) for step in steps]
    for step in steps:
        end = step.operation.end if step.operation.outcome == "ok" else shown_at.get(step.after)
        if end is not None:
            events.append((max(end, step.operation.begin), True, step))
    states: dict[State, int] = {(EMPTY, frozenset()): 0}
    pending: set[Step] = set()
    spare = 0
    for _, ends, step in sorted(events, key=lambda event: event[:2]):
        if ends:
            explore(states, pending, spare)
            lasts = sorted({last or "nothing" for last, _ in states})
            pending.remove(step)
            states = {(last, taken - {step}): used for (last, taken), used in states.items()
                      if step in taken}
            if not states:
                raise Violation(f"no order fits: the log ends with {' or '.join(lasts)} during\n"
                                f"    {step.operation.line}")
        elif step.before is None and step.operation.outcome == "unanswered":
            spare += 1
        else:
            pending.add(step)
