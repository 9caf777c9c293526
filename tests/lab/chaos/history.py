"""What clients saw of a cluster, and whether it could have been so. Pure: knows no cluster, no clock, no thread.

One writer for each key writes versions 1, 2, 3 ...; every write is followed by WAIT 1 on the same connection. Operations are given with the
times at which they began and ended; only "a ended before b began" is ever used of them.

The claim. A shard has one primary and exactly one replica. WAIT 1 answers 1 only when the replica has applied the write, so from then on both
members have it; whoever is primary later has it, as long as no member loses its memory while it alone has the data. The run's faults keep to
that: a shard is whole (link up) before a fault hits it; a killed stock primary starts again only when the other has taken over (it would come
back empty, and its replica would follow it; a Pollis primary hands over instead); no second fault hits the same shard. FORCE and TAKEOVER skip the
handshake of offsets, not this rule: they are given to a replica whose link is up. A write that is not acknowledged may survive or not.

    H1  A read that begins after a write was acknowledged sees that version or a later one, whoever answers as primary.
    H2  At the end both members have the same version of every key, not older than the last acknowledged.
    H3  A read sees a version that somebody has sent, and that was not refused.
    H4  Within one primary's reign no read goes back: a read that begins after another ended sees no older version.
    H5  A write that was answered OK is seen by later reads in the same reign, acknowledged or not.

A write without an answer may still be on its way and arrive after later ones: its key is retired, so that H1 to H4 stay true of it.
"""
from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, Optional, Union

ACKED, APPLIED, REFUSED, UNKNOWN = "acked", "applied", "refused", "unknown"
SHOWN = 40
END = float("inf")


class Write(NamedTuple):
    key: str
    version: int
    begin: float
    end: float
    outcome: str  # ACKED: OK and WAIT 1; APPLIED: OK only; REFUSED: an error; UNKNOWN: no answer
    reign: Optional[str] = None  # under which it was applied; None: not known


class Read(NamedTuple):
    key: str
    version: int  # 0: no such key; -1: a value that no writer writes, see H3
    begin: float
    end: float
    reign: str  # one node's time as primary


class Final(NamedTuple):
    key: str
    version: int
    member: str


class Violation(NamedTuple):
    rule: str
    key: str
    what: str
    operations: tuple  # of that key, around the moment


Timed = Union[Write, Read]
Operation = Union[Write, Read, Final]
Breach = tuple[str, str, float]  # rule, what, moment


class Floor:
    """The highest version that operations which ended before a moment have shown; asked in the order of moments."""

    def __init__(self, shown: Iterable[tuple[float, int]]) -> None:
        self.shown = sorted(shown)  # (end, version)
        self.next, self.version = 0, 0

    def at(self, moment: float) -> int:
        while self.next < len(self.shown) and self.shown[self.next][0] < moment:
            self.version = max(self.version, self.shown[self.next][1])
            self.next += 1
        return self.version


def lost_acknowledged(writes: list[Write], reads: list[Read]) -> Iterator[Breach]:
    floor = Floor((w.end, w.version) for w in writes if w.outcome == ACKED)
    for read in reads:
        if 0 <= read.version < floor.at(read.begin):
            yield "H1", f"read {read.version} at {read.reign}, after {floor.version} was acknowledged", read.begin


def invented(writes: list[Write], reads: list[Read]) -> Iterator[Breach]:
    sent = {w.version: w for w in writes}
    for read in reads:
        write = sent.get(read.version)
        if read.version != 0 and (write is None or write.begin > read.end or write.outcome == REFUSED):
            yield "H3", f"read {read.version}, which was {'refused' if write and write.outcome == REFUSED else 'not sent'}", read.begin


def went_back(writes: list[Write], reads: list[Read]) -> Iterator[Breach]:
    for reign in sorted({read.reign for read in reads}):
        within = [read for read in reads if read.reign == reign]
        seen = Floor((read.end, read.version) for read in within)
        applied = Floor((w.end, w.version) for w in writes if w.reign == reign and w.outcome in (ACKED, APPLIED))
        for read in within:
            if 0 <= read.version < seen.at(read.begin):
                yield "H4", f"read {read.version} after {seen.version} in the reign {reign}", read.begin
            if 0 <= read.version < applied.at(read.begin):
                yield "H5", f"read {read.version} after {applied.version} was applied in the reign {reign}", read.begin


def unequal_ends(writes: list[Write], finals: list[Final]) -> Iterator[Breach]:
    acked = max((w.version for w in writes if w.outcome == ACKED), default=0)
    sent = {0} | {w.version for w in writes if w.outcome != REFUSED}
    for final in finals:
        if final.version < acked:
            yield "H2", f"{final.member} ends with {final.version}, {acked} was acknowledged", END
        if final.version not in sent:
            yield "H3", f"{final.member} ends with {final.version}, which nobody sent", END
    if len({final.version for final in finals}) > 1:
        yield "H2", "members differ: " + ", ".join(f"{final.member} has {final.version}" for final in finals), END


def around(operations: Sequence[Timed], moment: float) -> tuple[Timed, ...]:
    """Those near a moment, in the order in which they began."""
    before = [op for op in operations if op.begin <= moment]
    after = [op for op in operations if op.begin > moment]
    return tuple(before[-SHOWN:] + after[:SHOWN // 4])


def check_key(key: str, operations: Sequence[Operation]) -> list[Violation]:
    """[Violation] of one key's operations, the first of each rule."""
    writes = sorted((op for op in operations if isinstance(op, Write)), key=lambda op: op.begin)
    reads = sorted((op for op in operations if isinstance(op, Read)), key=lambda op: op.begin)
    finals = [op for op in operations if isinstance(op, Final)]
    timed: list[Timed] = sorted([*writes, *reads], key=lambda op: op.begin)
    found: dict[str, Violation] = {}
    for breaches in (lost_acknowledged(writes, reads), invented(writes, reads), went_back(writes, reads), unequal_ends(writes, finals)):
        for rule, what, moment in breaches:
            found.setdefault(rule, Violation(rule, key, what, (*around(timed, moment), *finals)))
    return [found[rule] for rule in sorted(found)]


def check_history(operations: Iterable[Operation]) -> list[Violation]:
    """[Violation] of all, in the order of keys."""
    by_key: dict[str, list[Operation]] = {}
    for op in operations:
        by_key.setdefault(op.key, []).append(op)
    return [violation for key in sorted(by_key) for violation in check_key(key, by_key[key])]
