"""The clients of scripts/lab chaos-lossless --set. Like those of Sentinel, they ask for a node's role
when they connect, and never again.

Rounds alternate. One has the groups of workload.py, with each key in a slot of its own. The next
has the log of tests/history/flushes.py, and FLUSHALL.
"""
from __future__ import annotations

import random
import time
from collections.abc import Iterable, Sequence
from typing import Any

from history import flushes
from lab import Cluster, Connection, Who
from lab.chaos.workload import LONG_SCRIPT_CALLS, WRITER_KINDS, Command, Request, Workload

COPIES = 4  # of the log, in database 0; another is in database 1
FLUSH_SHARE = 0.08
WRITE = """local logs = {}
           for i, key in ipairs(KEYS) do
               redis.call('APPEND', key, ARGV[1])
               for _ = 1, ARGV[2] / #KEYS do redis.call('EXISTS', key) end
               logs[i] = redis.call('GET', key)
           end
           redis.call('SELECT', 1)
           redis.call('APPEND', KEYS[1], ARGV[1])
           return {logs, redis.call('GET', KEYS[1])}"""
FLUSHES: list[list[Command]] = [
    [("FLUSHALL",)], [("FLUSHALL", "ASYNC")], [("MULTI",), ("FLUSHALL", "SYNC"), ("EXEC",)],
    [("EVAL", "return redis.call('FLUSHALL')", 0)]]


class SpreadRequest(Request):
    def key(self, name: str) -> str:
        return f"{name}:{self.group}"


class FlushRequest(SpreadRequest):
    """A write or look with calls is a script or a single command, and otherwise a transaction."""

    def commands(self) -> list[Command]:
        keys = [self.key(f"copy{n}") for n in range(COPIES)]
        if self.kind == "flush":
            return random.choice(FLUSHES)
        if self.calls is not None:
            return [("EVAL", WRITE, COPIES, *keys, self.token, self.calls) if self.token else ("MGET", *keys)]
        appends: list[Command] = [("APPEND", key, self.token) for key in keys if self.token]
        return [("MULTI",), *appends, ("SELECT", 1), *appends[:1], ("MGET", keys[0]), ("SELECT", 0),
                ("MGET", *keys), ("EXEC",)]

    def reply_fields(self, reply: Any) -> str:
        if self.kind == "flush":
            return ""
        if self.calls is None:
            reply = reply[-3] + reply[-1]
        elif self.token:
            reply = [*reply[0], reply[1]]
        return f"logs={','.join((log or b'').decode() for log in reply)}"


class SetWorkload(Workload):
    request = SpreadRequest

    def __init__(self, lab: Cluster, members: Iterable[Who], pause: float) -> None:
        super().__init__(lab, members, pause)
        self.flushing = False
        self.flushed_groups: set[int] = set()  # one for each round with FLUSHALL
        self.finals: dict[int, str] = {}  # they cannot be read again after the next round

    def open_group(self) -> None:
        if not self.groups:
            self.flushing = bool(self.history) and not self.flushing
        super().open_group()
        if self.flushing:
            self.flushed_groups.add(self.groups[-1])

    def draw(self, kinds: Sequence[str]) -> Request:
        if not self.flushing:
            return super().draw(kinds)
        group, calls = self.groups[-1], random.choice((None, None, None, 0, 0, LONG_SCRIPT_CALLS))
        if kinds is not WRITER_KINDS:
            return FlushRequest("look", group, calls=calls)
        if random.random() < FLUSH_SHARE:
            return FlushRequest("flush", group)
        with self.lock:
            self.tokens += 1
            return FlushRequest("write", group, f"{self.tokens % 16**6:06x}", calls=calls)

    def use(self, connection: Connection, node: Who, kinds: Sequence[str]) -> None:
        if connection.call("ROLE")[0] == b"master":
            while not self.stopping.is_set() and self.operate(connection, node, kinds) == "ok":
                time.sleep(random.uniform(0, 2 * self.pause))

    def final_request(self, group: int) -> Request:
        return FlushRequest("look", group) if group in self.flushed_groups else super().final_request(group)

    def read_finals(self, primary: Who, groups: Sequence[int], finals: list[str]) -> None:
        missing = [group for group in groups if group not in self.finals]
        read: list[str] = []
        super().read_finals(primary, missing, read)
        self.finals |= zip(missing, read)
        if len(read) == len(missing):
            finals[:] = [self.finals[group] for group in groups]

    def judge(self, groups: Iterable[int], finals: list[str], path: str) -> tuple[bool, str]:
        final_of = dict(zip(groups, finals))
        lines = [line for group in final_of if group in self.flushed_groups for line in self.history[group]]
        summaries = [f"{len(lines)} operations beside {sum(' flush ok ' in line for line in lines)} "
                     "acknowledged FLUSHALL"] if lines else []
        for group in self.flushed_groups.intersection(final_of):
            history = [*self.history[group], final_of.pop(group)]
            with open(path, "w", encoding="ascii") as file:
                file.writelines(history)
            try:
                flushes.check(history)
            except flushes.Violation as violation:
                return False, str(violation)
        if not final_of:
            return True, summaries[0]
        is_good, summary = super().judge(final_of, list(final_of.values()), path)
        return is_good, "; ".join([summary, *summaries])
