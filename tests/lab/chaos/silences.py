"""The faults of scripts/lab chaos-lossless --silences: primaries that fall silent, and then return.

The shard has cluster-shard-timeout 100, the default node timeout, no files and no census. An episode
begins with a settled shard, and ends when that has recovered without an operator.
"""
from __future__ import annotations

import collections
import datetime
import random
import time
from collections.abc import Sequence

from lab import Down, check, wait_until
from lab.chaos.lossless import AGAIN_S, LONG_FAULT_S
from lab.chaos.workload import Workload
from lab.silent_host import FAULTS, FEW_SLOTS, ONE, PAIRS, Site
from lab.sync_shard import WAIT_S

LAYOUTS = {"one": ONE, "pairs": PAIRS}
TIMEOUT_MS = 100
TIMEOUT_S = TIMEOUT_MS / 1000


class FirstShardWorkload(Workload):
    def may_use(self, slot: int) -> bool:
        return slot >= FEW_SLOTS


class SilentShard:
    """It has the methods of lossless.Shard that a run needs."""

    mode = True

    def __init__(self, site: Site, pause_s: float, seed: int) -> None:
        self.site, self.lab = site, site.lab
        self.workload: Workload = FirstShardWorkload(site.lab, site.shard.members, pause_s)
        self.random = random.Random(seed)
        self.counts: collections.Counter[str] = collections.Counter()
        self.primary = site.shard.members[0]
        self.longest_outages: dict[str, float] = collections.defaultdict(float)  # by what came before

    def settle(self) -> None:
        primary = self.site.settle()[0]
        self.await_write("the shard has settled")
        self.counts["changes of the primary"] += primary != self.primary
        self.primary = primary

    def final_values(self, groups: Sequence[int]) -> list[str]:
        finals: list[str] = []

        def read() -> bool:
            self.workload.read_finals(self.site.settle()[0], groups, finals)
            return len(finals) == len(groups)

        wait_until(read, "the final values are read", WAIT_S, tolerate=(Down,))
        return finals

    def note(self, kind: str, who: int) -> None:
        self.counts[kind] += 1
        with open(self.lab.path("faults", "log"), "a", encoding="utf-8") as log:
            print(f"{datetime.datetime.now().time()} {kind}: {who}", file=log)

    def await_write(self, after: str, occasion: str = "") -> None:
        since = time.monotonic()
        wait_until(lambda: self.workload.acked_at > since or self.workload.errors,
                   lambda: f"writes go on after {after}: {self.site.shard.describe()}", WAIT_S)
        check(not self.workload.errors, lambda: f"a client failed: {self.workload.errors[0]!r}")
        if occasion:
            self.longest_outages[occasion] = max(self.longest_outages[occasion], time.monotonic() - since)

    def outlast_fault(self, who: int, occasion: str) -> None:
        """Writes must go on while the fault lasts."""
        how = self.random.choice(FAULTS)
        self.note(f"{how}s of {'primaries' if who == self.primary else 'replicas'}", who)
        with self.site.fault(how, who):
            self.await_write(f"a {how} of {who}", occasion)
            time.sleep(self.random.uniform(0, 1))

    def lose_host(self) -> None:
        self.outlast_fault(self.random.choice((self.primary, self.primary, *self.site.shard.members)), "a single fault")

    def two_in_a_row(self) -> None:
        """A replica is cut off, and another member fails soon after its return. In a pair the
        same one fails again, because it may have left the set, and could then not take over."""
        absent = self.random.choice([who for who in self.site.shard.members if who != self.primary])
        self.note("long cuts", absent)
        with self.site.fault("cut", absent):
            time.sleep(self.random.uniform(0, LONG_FAULT_S))
        time.sleep(self.random.uniform(0, AGAIN_S))
        others = [who for who in self.site.shard.members if who != absent]
        self.outlast_fault(self.random.choice(others) if len(others) > 1 else absent, "a second fault")

    def pauses(self) -> None:
        """Each ends near the moment of an election, and the next may meet the sync that follows."""
        for _ in range(self.random.randint(1, 4)):
            how, who = self.random.choice(("stop", "stop", "cut")), self.workload.acked_by
            assert isinstance(who, int)
            self.note(f"short {how}s", who)
            with self.site.fault(how, who):
                time.sleep(self.random.uniform(0.6, self.random.choice((1.4, 3))) * TIMEOUT_S)
            self.await_write(f"a short {how} of {who}", "a single fault")
            time.sleep(self.random.uniform(0, 0.3))

    def episode(self) -> None:
        self.random.choice((self.lose_host, self.lose_host, self.pauses, self.pauses, self.two_in_a_row))()
        self.settle()
        time.sleep(self.random.uniform(0.1, 0.5))
        self.counts["episodes"] += 1
