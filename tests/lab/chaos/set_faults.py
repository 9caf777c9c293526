"""The faults of scripts/lab chaos-lossless --set: those of lossless.py without other shards, and the
loss of a folder."""
from __future__ import annotations

import contextlib
import pathlib
import time
from collections.abc import Iterator, Sequence

from lab import Down, Routers, wait_until
from lab.chaos.lossless import LOOK_S, MEMBERS, Shard
from lab.chaos.set_workload import SetWorkload
from lab.replica_set import ReplicaSet, replica_set
from lab.sync_shard import ALWAYS


class FaultySet(Shard):
    lab: ReplicaSet

    def file(self, who: int, name: str = "rdb") -> pathlib.Path:
        return pathlib.Path(self.lab.home(who), f"dump.{name}")

    def command(self, who: int) -> None:
        words = self.random.choice(("FAILOVER", "FAILOVER FORCE"))
        if self.tell(who, "CLUSTER", *words.split()):
            self.note(words, who)

    def lost_folder(self) -> None:
        who = self.random.choice((self.primary, *MEMBERS))
        self.note("lost folders", who)
        self.lab.lose_folder(who)
        time.sleep(self.random.uniform(0, 2 * self.timeout_s))
        self.lab.start(who)

    def final_values(self, groups: Sequence[int]) -> list[str]:
        """The clients have stopped, so the replicas must come to have the primary's data too."""
        wait_until(lambda: len({self.lab.ask(who, "DEBUG", "DIGEST") for who in MEMBERS}) == 1,
                   "all members have the same data", self.progress_s, every=LOOK_S, tolerate=(Down,))
        return super().final_values(groups)


@contextlib.contextmanager
def faulty_set(always: bool, pause_s: float, seed: int, timeout_s: float) -> Iterator[FaultySet]:
    with replica_set("--idle-mode", "adaptive", "--enable-debug-command", "yes",
                     *(ALWAYS if always else ("--sync-census", "yes")), network=Routers) as lab:
        shard = FaultySet(lab, True, SetWorkload(lab, MEMBERS, pause_s), seed, timeout_s)
        shard.strikes.remove(shard.other_shard_fails)
        shard.strikes += [shard.single_fault, shard.lost_folder, *([shard.power_failure] if always else [])]
        yield shard
