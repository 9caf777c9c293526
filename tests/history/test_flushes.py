"""The checker of histories with FLUSHALL: an example of each violation, and an exhaustive search."""
import itertools
import random

import pytest

from history.flushes import Violation, check, parse

A, B, C = "aaaaaa", "bbbbbb", "cccccc"


def write(begin, end, token, log):
    return f"1 {begin} {end} write ok token={token} logs={log},{log}"


def look(begin, end, log, other=None):
    return f"1 {begin} {end} look ok logs={log},{log if other is None else other}"


def flush(begin, end, outcome="ok"):
    return f"1 {begin} {end} flush {outcome}"


WRITE_A = write(10, 20, A, A)
GOOD = {
    "a flush between two writes": [WRITE_A, flush(30, 40), write(50, 60, B, B), look(70, 80, B)],
    "a write before its concurrent flush": [WRITE_A, flush(30, 60), write(40, 50, B, A + B), look(70, 80, "")],
    "a write after its concurrent flush": [WRITE_A, flush(30, 60), write(40, 50, B, B), look(70, 80, B)],
    "an unanswered flush is late": [flush(1, 2, "unanswered"), WRITE_A, look(30, 40, "")],
    "an unanswered flush never happens": [WRITE_A, flush(30, 40, "unanswered"), look(50, 60, A)],
    "an unanswered write is late": [f"1 1 2 write unanswered token={A}", flush(10, 20), look(30, 40, A)],
}
BAD = {
    "a transaction reaches one slot": ("torn", [WRITE_A, look(15, 16, A, "")]),
    "a flush reaches one slot": ("torn", [WRITE_A, flush(30, 60), look(40, 50, "", A)]),
    "a flush falls inside a write": ("torn", [WRITE_A, flush(30, 60), f"1 40 50 write ok token={B} logs={A}{B},{B}"]),
    "a flush is lost": ("no order", [WRITE_A, flush(30, 40), look(50, 60, A)]),
    "a flush that was shown is undone":
        ("no order", [WRITE_A, flush(30, 40, "unanswered"), look(50, 60, ""), look(70, 80, A)]),
    "a flush happens twice": ("no order", [flush(1, 2), WRITE_A, look(30, 40, "")]),
    "an unanswered flush happens twice":
        ("no order", [flush(1, 2, "unanswered"), WRITE_A, write(30, 40, B, B), look(50, 60, "")]),
    "a flush happens before it is sent": ("no order", [WRITE_A, look(21, 29, ""), flush(30, 40)]),
    "a refused flush happens": ("no order", [WRITE_A, flush(30, 40, "refused"), look(50, 60, "")]),
    "a write is lost": ("no order", [WRITE_A, write(30, 40, B, A + B), write(50, 60, C, A + C)]),
    "a read is old": ("no order", [WRITE_A, write(30, 40, B, A + B), flush(1, 2, "unanswered"), look(50, 60, A)]),
    "a write returns after a flush": ("two places", [WRITE_A, flush(30, 40), write(50, 60, B, B), look(70, 80, B + A)]),
    "a refused write happens": ("refused", [f"1 1 2 write refused token={A}", look(30, 40, A)]),
    "nobody sent a token": ("invented", [look(30, 40, A)]),
}


@pytest.mark.parametrize("name", GOOD)
def test_a_serializable_history_is_accepted(name):
    check(GOOD[name])


@pytest.mark.parametrize("name", BAD)
def test_a_violation_is_found(name):
    with pytest.raises(Violation, match=BAD[name][0]):
        check(BAD[name][1])


@pytest.mark.parametrize("lines", [["1 1 2 read ok log="], [WRITE_A, WRITE_A]])
def test_a_malformed_history_proves_nothing(lines):
    with pytest.raises(ValueError):
        check(lines)


def has_order(log, left):
    """Tries all orders of the operations."""
    if all(op.outcome != "ok" for op in left):
        return True
    for index, op in enumerate(left):
        after = "" if op.kind == "flush" else log + op.token
        if (op.outcome != "refused" and all(other.end >= op.begin for other in left if other.outcome == "ok")
                and set(op.logs) <= {after} and has_order(after, left[:index] + left[index + 1:])):
            return True
    return False


def random_history(rng):
    """A server's replies, with some times and outcomes that may be wrong."""
    log, lines = "", []
    for n in range(6):
        kind = rng.choice(("write", "write", "look", "flush"))
        outcome = rng.choices(("ok", "unanswered", "refused"), (12, 4, 1))[0]
        token = f"{n:06}" if kind == "write" else ""
        if outcome == "ok" or rng.random() < 0.5:
            log = "" if kind == "flush" else log + token
        at = rng.randrange(12) if rng.random() < 0.25 else 2 * n
        words = [f"token={token}"] * (kind == "write") + [f"logs={log}"] * (outcome == "ok" and kind != "flush")
        lines.append(f"1 {at - rng.randrange(3)} {at + rng.randrange(3)} {kind} {outcome} {' '.join(words)}")
    return lines


def test_the_checker_agrees_with_an_exhaustive_search():
    verdicts = []
    for lines in map(random_history, itertools.repeat(random.Random(1), 1500)):
        verdicts.append(has_order("", list(itertools.starmap(parse, enumerate(lines)))))
        if verdicts[-1]:
            check(lines)
        else:
            with pytest.raises(Violation):
                check(lines)
    assert min(verdicts.count(True), verdicts.count(False)) > 200
