"""What the operator is told: failures and progress."""
from __future__ import annotations

import sys
import time

from pollis_tool import counted

TERMINAL_EVERY_S = 0.2
LOG_EVERY_S = 5
RANGES_SHOWN_MAX = 4
KEY_SHOWN_MAX = 100  # bytes


class Failure(Exception):
    """The command cannot go on. The text says why."""


def refuse(objections: list[str], advice: str) -> None:
    if objections:
        raise Failure("\n".join([*dict.fromkeys(objections), advice]))


class Progress:
    """One line on standard error. A terminal shows it in place, and a log gets it every few seconds."""

    def __init__(self, quiet: bool) -> None:
        self.quiet = quiet
        self.in_place = sys.stderr.isatty()
        self.next_at = 0.0

    def __enter__(self) -> Progress:
        return self

    def __exit__(self, *_: object) -> None:
        if self.in_place and self.next_at:
            print("\r\033[K", end="", file=sys.stderr, flush=True)

    def show(self, text: str) -> None:
        if self.quiet or time.monotonic() < self.next_at:
            return
        self.next_at = time.monotonic() + (TERMINAL_EVERY_S if self.in_place else LOG_EVERY_S)
        print(f"\r{text}\033[K" if self.in_place else f"{text}\n", end="", file=sys.stderr, flush=True)


def keys_text(count: int) -> str:
    return f"{count:,} key" + ("" if count == 1 else "s")


def key_text(key: bytes) -> str:
    """Quotes a name, so that it sends no control characters to the terminal."""
    return repr(key[:KEY_SHOWN_MAX])[1:] + "..." * (len(key) > KEY_SHOWN_MAX)


def ranges_of(slots: frozenset[int]) -> list[str]:
    """As in CLUSTER NODES."""
    firsts = sorted(slot for slot in slots if slot - 1 not in slots)
    lasts = sorted(slot for slot in slots if slot + 1 not in slots)
    return [f"{first}-{last}" if first < last else str(first) for first, last in zip(firsts, lasts)]


def slots_text(slots: frozenset[int]) -> str:
    """Such as "12 slots (0-10 99)"."""
    ranges = ranges_of(slots)
    shown = ranges[:RANGES_SHOWN_MAX] + ["..."] * (len(ranges) > RANGES_SHOWN_MAX)
    return counted(len(slots), "slot") + (f" ({' '.join(shown)})" if slots else "")
