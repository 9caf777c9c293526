"""The clients of workload.py for a cluster of several shards.

The slots are divided into ranges, which move as a whole. Each range has clients and a history of its
own, so a range that is stopped does not reduce the load on the others.
"""
from __future__ import annotations

import itertools
import random
import threading
import time
from collections.abc import Sequence

from lab import SLOTS, Cluster, Connection, Down, Refusal, Who
from lab.chaos.workload import ANSWER_S, READER_KINDS, RETRY_S, Workload, slot_of

RANGES = 12
MOVING_PAUSE_S = 0.03
RESTING_PAUSE_S = 0.5
STRAY_READS = 0.1  # the share of reads after which a client tries any node, to find a second owner


class Range(Workload):
    """Each client stays at its node until that fails it, so a deposed owner still gets requests."""

    def __init__(self, lab: Cluster, index: int, owner: Who) -> None:
        super().__init__(lab, [owner], MOVING_PAUSE_S)
        self.first, self.last = index * SLOTS // RANGES, (index + 1) * SLOTS // RANGES - 1
        self.moving = threading.Event()

    def __repr__(self) -> str:
        return f"{self.first}-{self.last}"

    def may_use(self, slot: int) -> bool:
        return self.first <= slot <= self.last

    def next_node(self, connection: Connection) -> Who:
        """Returns the node to which this one redirects, or else any."""
        tag = next(n for n in itertools.count() if self.may_use(slot_of(n)))
        try:
            connection.call("EXISTS", tag)
        except Refusal as error:
            if error.kind == "MOVED" and (owner := self.lab.at(str(error).split()[2])):
                return owner
        time.sleep(RETRY_S)
        return random.choice(self.lab.everybody())

    def visit(self, node: Who, kinds: Sequence[str]) -> Who:
        """Uses a node for as long as it serves the range, and returns the next one to try."""
        with Connection(self.lab.address(node), ANSWER_S) as connection:
            while not self.stopping.is_set():
                outcome = self.operate(connection, node, kinds)
                if outcome == "unanswered":
                    raise Down(outcome)
                if outcome == "refused":
                    time.sleep(random.uniform(0, self.pause))
                    return self.next_node(connection)
                self.moving.wait(random.uniform(0, 2 * RESTING_PAUSE_S))
                time.sleep(random.uniform(0, 2 * self.pause))
                if kinds is READER_KINDS and random.random() < STRAY_READS:
                    break
        return random.choice(self.lab.everybody())

    def run_client(self, node: Who, kinds: Sequence[str]) -> None:
        while not self.stopping.is_set():
            try:
                node = self.visit(node, kinds)
            except Down:
                node = random.choice(self.lab.everybody())
                self.stopping.wait(RETRY_S if self.moving.is_set() else RESTING_PAUSE_S)
            except Exception as error:  # the main thread reports it
                self.errors.append(error)
                return
