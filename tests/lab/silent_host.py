"""Synchronous shards with cluster-shard-timeout, and the faults that leave a primary silent.

    with watched(ONE, 750) as site:
        primary = site.settle()[0]
        with site.fault("stop", primary):
            site.shard.recovers()

The first shard of a layout is the one under test, and has nearly all slots.
"""
from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from lab import SLOTS, Cluster, Down, Refusal, Who, Wires, keeper, wait_until
from lab.detector import VOTER_START_S
from lab.measure.failover_probe import ready_shard
from lab.sync_shard import MODE, OPTIONS, WAIT_S, SyncShard, state

Layout = Sequence[Sequence[int]]  # the nodes of each shard

ONE: Layout = ((1, 2, 3),)
PAIRS: Layout = ((1, 2), (3, 4))  # each has its arbiter in the other
THREE: Layout = ((1, 2, 3), (4,), (5,))
ZONES: Layout = ((1, 2, 3), (4, 5, 6), (7,))
FAULTS = ("stop", "cut", "kill")  # kill ends the keepers too
FEW_SLOTS = 100  # of each other shard; they come first
DEFAULT_TIMEOUT_MS = 15000


class Site:
    def __init__(self, lab: Cluster, layout: Layout) -> None:
        self.lab, self.layout = lab, layout
        self.shards = [SyncShard(lab, members) for members in layout if len(members) > 1]
        self.shard = self.shards[0]

    def form(self) -> None:
        first, *others = self.layout
        ranges: dict[Who, tuple[int, int]] = {
            members[0]: (i * FEW_SLOTS, (i + 1) * FEW_SLOTS - 1) for i, members in enumerate(others)}
        self.lab.form({**ranges, first[0]: (len(others) * FEW_SLOTS, SLOTS - 1)},
                      {who: members[0] for members in self.layout for who in members[1:]})

    def is_protected(self, shard: SyncShard) -> list[int]:
        roles = shard.roles(shard.members)
        if not roles or not ready_shard(self.lab.address(roles[0])):
            return []
        return roles if len(roles) > 2 or all(state(self.lab, who)["sync_arbiter"] for who in roles) else []

    def settle(self) -> list[int]:
        """Waits until each shard can lose its primary. Returns the first one's primary and replicas."""
        def roles() -> list[int]:
            found = [self.is_protected(shard) for shard in self.shards]
            return found[0] if all(found) else []

        return wait_until(roles, lambda: f"the shards settle: {''.join(s.describe() for s in self.shards)}",
                          WAIT_S, every=0.1, tolerate=(Down, Refusal))

    def prepare(self, how: str, *nodes: int) -> Callable[[], None]:
        """Returns a function that begins the fault at once."""
        keepers = [pid for who in nodes if how == "kill" for pid in keeper.keepers_of(self.lab.processes[who].pid)]

        def strike() -> None:
            for pid in keepers:
                os.kill(pid, signal.SIGKILL)
            for who in nodes:
                self.lab.strike(how, who)

        return strike

    @contextlib.contextmanager
    def fault(self, how: str, who: int) -> Iterator[None]:
        self.prepare(how, who)()
        yield
        self.lab.recover(how, who)

    def total(self, counter: str, nodes: Sequence[int] = ()) -> int:
        """The sum of a field of INFO cluster, by default over the first shard."""
        return sum(self.lab.counters(who)[counter] for who in nodes or self.shard.members)

    def term(self) -> int:
        return max(int(each["sync_epoch"]) for each in self.shard.states().values())


@contextlib.contextmanager
def watched(layout: Layout, timeout_ms: int, *options: str, **arguments: Any) -> Iterator[Site]:
    """timeout_ms: cluster-shard-timeout. The node timeout is the default, unless options set it."""
    def own_options(who: Who) -> list[str]:
        size = next(len(members) for members in layout if who in members)
        pair = ["--min-sync-replicas", "0", "--availability-zone", f"z{who}"]
        return [*(MODE if size > 1 else ()), *(pair if size == 2 else ())]

    directives = [*OPTIONS, "--cluster-node-timeout", str(DEFAULT_TIMEOUT_MS),
                  "--cluster-shard-timeout", str(timeout_ms), *options]
    with Cluster(sum(map(len, layout)), options=directives, own_options=own_options, network=Wires,
                 **arguments) as lab:
        started = time.monotonic()
        site = Site(lab, layout)
        site.form()
        site.settle()
        if len(layout) > 1:
            time.sleep(max(0, started + VOTER_START_S - time.monotonic()))
        yield site
