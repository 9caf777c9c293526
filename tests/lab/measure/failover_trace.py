"""What the logs of a cluster say about a failover: when each phase was reached, and whether anybody was called silent too early.

    trace = Trace(texts, ids)                    # who -> its log since the fault, who -> its node id
    trace.phases(victim, successor, fault_s)     # {"pfail": ms, "fail": ms, "asks": ms, "wins": ms}, counted from the fault
    trace.breaches(victim, fault_s, timeout_ms)  # texts; an empty list is what one wants
    trace.marks()                                # {"pfail": n, "fail": n, "told": n, "cleared": n}

The lines are redis-server's, and ours (app/node/cluster/cluster_log.c); its PFAIL takes loglevel debug, ours verbose. Two things are looked at, of which the
second trusts no node's own clock or claim: ours say how long the first unanswered ping had waited; and until the fault every ping
had its answer, so that the first unanswered one was sent at the fault at the earliest, but for what was on the wire.
"""
from __future__ import annotations

import datetime
import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from lab import Who

LINE = re.compile(r"^\d+:[A-Z] (\d+ \w+ \d+ \d\d:\d\d:\d\d\.\d+) \S (.*)$", re.MULTILINE)
NAME = r"(?: \([^)]*\))?"  # since Redis 7.2 a node's name follows its ID
WORDS = {
    "pfail": re.compile(rf"(?:\*\*\* )?NODE (\w{{40}}){NAME} possibly failing(?:: no answer for (\d+) ms)?"),
    "fail": re.compile(rf"Marking node (\w{{40}}){NAME} as failing \(quorum reached\)"),
    "told": re.compile(rf"FAIL message received (?:about|from \w{{40}}{NAME} about) (\w{{40}})"),
    "cleared": re.compile(r"Clear FAIL state for node (\w{40})"),
    "asks": re.compile(r"Starting a failover election for epoch"),
    "denied": re.compile(r"Failover auth denied to (\w{40})"),
    "expired": re.compile(r"Currently unable to failover: Failover attempt expired"),
    "wins": re.compile(r"Failover election won"),
}
WIRE_MS = 20  # a ping that was under way when the fault came: six nodes share two cores


class Trace:
    def __init__(self, texts: dict[Who, str], ids: dict[Who, str]) -> None:
        self.events = []  # (seconds, who, kind, id or None, milliseconds claimed or None)
        self.ids = ids
        for who, text in texts.items():
            for when, words in LINE.findall(text):
                for kind, pattern in WORDS.items():
                    found = pattern.match(words)
                    if found:
                        seconds = datetime.datetime.strptime(when, "%d %b %Y %H:%M:%S.%f").timestamp()
                        groups = found.groups()
                        self.events.append((seconds, who, kind, groups[0] if groups else None, int(groups[1]) if len(groups) > 1 and groups[1] else None))
        self.events.sort(key=lambda event: event[0])

    def phases(self, victim: Who, successor: Who, fault_s: float) -> dict[str, int]:
        out = {}
        for seconds, who, kind, node, _ in self.events:
            mine = who == successor if kind in ("asks", "wins") else node == self.ids[victim]
            # The first of each; of the requests for votes the last, which is what was won.
            if mine and kind in ("pfail", "fail", "asks", "wins") and (kind not in out or kind == "asks"):
                out[kind] = round((seconds - fault_s) * 1000)
        return out

    def breaches(self, victim: Who, fault_s: float, timeout_ms: int) -> list[str]:
        out = []
        for seconds, who, kind, node, claimed in self.events:
            if kind != "pfail":
                continue
            after = round((seconds - fault_s) * 1000)
            if node != self.ids[victim]:
                if who != victim:
                    out.append(f"{who} suspected one that was well, {after} ms after the fault")
            elif claimed is not None and claimed < timeout_ms:
                out.append(f"{who} marked PFAIL when a ping had waited {claimed} ms")
            elif after < timeout_ms - WIRE_MS:
                out.append(f"{who} marked PFAIL {after} ms after the fault")
        return out

    def marks(self) -> dict[str, int]:
        return {kind: sum(event[2] == kind for event in self.events) for kind in ("pfail", "fail", "told", "cleared")}

    def lines(self, since_s: float) -> list[str]:
        return [f"{round((seconds - since_s) * 1000):6} ms  {who} {kind}" + (f" {self.name(node)}" if node else "")
                + (f" after {claimed} ms" if claimed else "")
                for seconds, who, kind, node, claimed in self.events]

    def name(self, node: str) -> str:
        return next((str(who) for who, its in self.ids.items() if its == node), node)
