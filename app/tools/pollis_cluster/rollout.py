"""Makes one change on many nodes, and names those that it misses."""
from __future__ import annotations

import contextlib
import getpass
import itertools
import os
import sys
import time
from collections.abc import Callable
from typing import TypeVar

from pollis_backup.report import Failure, refuse
from pollis_cluster.job import Job, Pace
from pollis_cluster.node import Node, Silent, each
from pollis_tool import counted

RETRY_S = 4  # a member of a replica set refuses clients for 3 s after a failover
RETRY_PAUSE_S = 0.25

T = TypeVar("T")


def new_password() -> str:
    password = os.environ.get("POLLIS_NEW_PASSWORD")
    if not password and sys.stdin.isatty():
        with contextlib.suppress(EOFError):
            password = getpass.getpass("The new password: ")
            if password != getpass.getpass("Again: "):
                raise Failure("the passwords differ")
    elif not password:
        password = os.fsdecode(sys.stdin.buffer.readline().rstrip(b"\r\n"))
    if not password:
        raise Failure("the new password is empty. Give it on standard input, or in POLLIS_NEW_PASSWORD")
    return password


class Rollout:
    """nodes are those that have taken every step so far."""

    def __init__(self, job: Job) -> None:
        self.job = job
        job.cluster.enter(job.args.members)
        self.nodes = list(job.cluster.members.values())
        self.missed: dict[Node, Failure] = {}
        self.has_containers = False
        self.step(self.look, "Asking")
        if not self.nodes:
            self.need_all("No member answers.")

    def look(self, node: Node) -> None:
        node.look(with_view=False)
        if node.error:
            raise node.error
        if node.is_member_kind and not node.id:
            raise Failure(f"{node} belongs to a cluster or replica set, unlike {self.job.cluster.contact}")

    def step(self, work: Callable[[Node], T], title: str, nodes: list[Node] | None = None) -> dict[Node, T]:
        """Returns the result of each node that has taken the step."""
        chosen, results = self.nodes if nodes is None else nodes, {}
        pace, done, deadline = Pace(), itertools.count(1), time.monotonic() + min(RETRY_S, self.job.args.wait)

        def attempt(node: Node) -> None:
            while node not in results and node not in self.missed:
                try:
                    results[node] = work(node)
                except Failure as error:
                    if isinstance(error, Silent) and time.monotonic() < deadline:
                        time.sleep(RETRY_PAUSE_S)
                    else:
                        self.missed[node] = error
            if (count := next(done)) < len(chosen) and pace.is_worth_showing():
                self.job.progress.show(f"{title}: {count} of {len(chosen)} nodes, {pace.text(count, len(chosen))}")

        each(chosen, attempt)
        self.nodes = [node for node in self.nodes if node not in self.missed]
        return {node: results[node] for node in chosen if node in results}

    def check(self, trial: Callable[[Node], T]) -> dict[Node, T]:
        """A node that refuses the trial stops the command. One that is silent is only missed."""
        before = set(self.missed)
        results = self.step(trial, "Checking")
        if refusals := [str(error) for node, error in self.missed.items() if node not in before and not isinstance(error, Silent)]:
            raise Failure("\n".join(refusals))
        if not results:
            self.need_all("No member answers.")
        return results

    def announce(self, steps: list[str]) -> None:
        self.job.notes += [f"this will miss {error}" for error in self.missed.values()]
        self.job.announce(steps + ["Save that on each node"] * (not self.job.args.no_save))

    def change(self, work: Callable[[Node], T]) -> dict[Node, T]:
        """work changes a node and reads the result back. One node goes first, and all that run the same server must show its result."""
        first = self.nodes[0]
        results = self.step(work, "Changing", [first])
        if not results and not isinstance(self.missed[first], Silent):
            raise Failure(f"{self.missed[first]}\nNo other node was tried.")
        results |= self.step(work, "Changing", [node for node in self.nodes if node is not first])
        models: dict[tuple[str, str], Node] = {}
        for node, result in results.items():
            if result != results[model := models.setdefault(node.server, node)]:
                self.missed[node] = Failure(f"{node}: it has taken the change, but shows another result than {model}")
        return results

    def save(self, users: bool = False, directives: bool = True) -> None:
        self.step(lambda node: node.save(users, directives), "Saving")
        self.has_containers = any(self.step(Node.is_in_container, "Asking").values())

    def need_all(self, advice: str) -> None:
        refuse([f"missed {error}" for error in self.missed.values()], advice)

    def finish(self, summary: str) -> str:
        total = len({*self.nodes, *self.missed})
        self.need_all(f"{total - len(self.missed)} of {counted(total, 'node')} are done.")
        written = ", and in their files. At a container's next start, its variables and arguments override those." if self.has_containers else ", and saved."
        return f"{summary} on {counted(total, 'node')}" + (", not saved." if self.job.args.no_save else written)
