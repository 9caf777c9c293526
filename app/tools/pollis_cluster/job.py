"""What all commands share: the plan, the waits and the progress."""
from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

from pollis_backup.report import Failure, Progress, refuse
from pollis_cluster.node import Silent
from pollis_cluster.survey import Cluster

POLL_MIN_S, POLL_MAX_S = 0.02, 1.0

T = TypeVar("T")


class NotYet(Failure):
    """A step has to be repeated. The text says what it waits for."""


class Working(NotYet):
    """The nodes are copying keys, which has no time limit."""


class DryRun(Exception):
    """The plan has been printed."""


class Pace:
    """Estimates the time left from the rate since its start."""

    def __init__(self) -> None:
        self.start: tuple[float, float] | None = None
        self.created_at = time.monotonic()

    def is_worth_showing(self) -> bool:
        return time.monotonic() - self.created_at > POLL_MAX_S

    def text(self, done: float, total: float) -> str:
        now = time.monotonic()
        self.start = self.start or (now, done)
        began, first = self.start
        share = f"{min(done / total, 1) if total else 1:.0%}"
        if done <= first:
            return share
        left = max(total - done, 0) * (now - began) / (done - first)
        return f"{share}, about " + (f"{left:.0f} s" if left < 120 else f"{left / 60:.0f} min") + " left"


class Job:
    def __init__(self, args: argparse.Namespace, progress: Progress) -> None:
        self.args, self.progress = args, progress
        self.cluster = Cluster(args)
        self.notes: list[str] = []
        self.has_begun = False

    def enter_cluster(self, also_a_set: bool = False) -> Cluster:
        """For the commands that change members."""
        cluster = self.cluster
        cluster.enter(self.args.members)
        if not cluster.contact.id:
            raise Failure(f"{cluster.contact} is a standalone server, and has no cluster")
        self.until(lambda: None)
        if not also_a_set and (in_set := [node for node in cluster.members.values() if node.in_set]):
            raise Failure(f"{in_set[0]} belongs to a replica set, which always has one shard of three nodes")
        if not cluster.serving():
            raise Failure(f"{cluster.contact} is in no cluster that has slots. Name a member of your cluster first, or use create")
        return cluster

    def object_to(self, objections: Iterable[str]) -> None:
        """For risks that the operator may accept."""
        if self.args.force:
            self.notes += objections
        else:
            refuse(list(objections), "To go on regardless, use --force.")

    def announce(self, steps: Iterable[str]) -> None:
        """Nothing may change before this."""
        self.progress.__exit__()
        print("\n".join(["Plan:", *(f"  {step}" for step in steps), *(f"Warning: {note}" for note in dict.fromkeys(self.notes))]), flush=True)
        if self.args.dry_run:
            raise DryRun
        self.has_begun = True

    def until(self, step: Callable[[], T], look: bool = True) -> T:
        """Asks all nodes and runs the step, until that no longer has to wait."""
        deadline, pause = time.monotonic() + self.args.wait, POLL_MIN_S
        while True:
            try:
                if look:
                    self.cluster.look()
                return step()
            except (NotYet, Silent) as reason:
                if isinstance(reason, Working):
                    deadline = time.monotonic() + self.args.wait
                elif time.monotonic() > deadline:
                    raise Failure(f"gave up after {self.args.wait:g} s: {reason}") from reason
                if isinstance(reason, Working) or pause > 10 * POLL_MIN_S:
                    self.progress.show(("" if isinstance(reason, Working) else "Waiting: ") + str(reason).partition("\n")[0])
            time.sleep(pause)
            pause = min(pause * 1.3, POLL_MAX_S)
