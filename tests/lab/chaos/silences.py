"""The faults of scripts/lab chaos-lossless --silences: primaries that fall silent, and then return.

The shard has cluster-shard-timeout 100, the default node timeout, no files and no census. An episode
begins with a settled shard, and ends when that has recovered without an operator.
"""
from __future__ import annotations

import collections
import datetime
import random
import time
from collections.abc import Callable, Sequence

from lab import Down, Who, check, wait_until
from lab.chaos.lossless import AGAIN_S, LONG_FAULT_S
from lab.chaos.workload import WRITER_KINDS, Workload
from lab.service_cluster import service_of
from lab.silent_host import FAULTS, FEW_SLOTS, ONE, PAIRS, Site
from lab.sync_shard import WAIT_S

LAYOUTS = {"one": ONE, "pairs": PAIRS}
TIMEOUT_MS = 100
TIMEOUT_S = TIMEOUT_MS / 1000


class FirstShardWorkload(Workload):
    def may_use(self, slot: int) -> bool:
        return slot >= FEW_SLOTS


class AddressWorkload(FirstShardWorkload):
    """The node 0 stands for the service address. Only writes there show that the shard goes on."""

    def address(self, node: Who) -> tuple[str, int]:
        return service_of(0) if node == 0 else super().address(node)

    def run_client(self, node: Who, kinds: Sequence[str]) -> None:
        super().run_client(0 if kinds is WRITER_KINDS else node, kinds)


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

    def last_writer(self) -> int:
        return int(self.workload.acked_by)

    def pauses(self) -> None:
        """Each ends near the moment of an election, and the next may meet the sync that follows."""
        for _ in range(self.random.randint(1, 4)):
            how, who = self.random.choice(("stop", "stop", "cut")), self.last_writer()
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


class ShardAtAddress(SilentShard):
    """All writers use the shard's service address. Readers are there, and at each member."""

    def __init__(self, site: Site, pause_s: float, seed: int) -> None:
        super().__init__(site, pause_s, seed)
        self.workload = AddressWorkload(site.lab, [*site.shard.members, 0], pause_s)
        for who in site.shard.members:
            self.lab.ask(who, "CONFIG", "SET", "service-address", service_of(0)[0])
            self.lab.own_options = self.with_address(self.lab.own_options, who)

    @staticmethod
    def with_address(options: Callable[[Who], Sequence[str]], member: int) -> Callable[[Who], Sequence[str]]:
        return lambda who: [*options(who), *(["--service-address", service_of(0)[0]] if who == member else [])]

    def last_writer(self) -> int:
        return next((who for who, state in self.site.shard.states().items() if state.get("service_address_state") == "holding"), self.primary)
