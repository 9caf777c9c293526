"""Decides which stock replies the node may give when several stock servers are asked."""
from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from lab.stock import CURRENT, DEBIAN

ALL = (DEBIAN, *CURRENT)

Answer = TypeVar("Answer")


def versions(asked: Sequence[str] | None) -> Sequence[str]:
    """Return the versions that the arguments of --stock select."""
    names = (ALL if name == "all" else [name] for name in asked or [DEBIAN])
    return list(dict.fromkeys(version for group in names for version in group))


def judges(answers: Mapping[str, Answer], equal: Callable[[Answer, Answer], bool]) -> list[str]:
    """Return the current servers if both were asked and agree, and otherwise all servers."""
    if set(CURRENT) <= set(answers) and equal(*(answers[version] for version in CURRENT)):
        return list(CURRENT)
    return list(answers)


def passes(answers: Mapping[str, Answer], ours: Answer,
           equal: Callable[[Answer, Answer], bool]) -> bool:
    """Return whether the node's answer equals that of a judge. equal() gets stock's first."""
    return any(equal(answers[version], ours) for version in judges(answers, equal))
