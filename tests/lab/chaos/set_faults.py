"""The faults of scripts/lab chaos-lossless --set: those of lossless.py without other shards, the
loss of a folder, and a slow link that large values and messages fill."""
from __future__ import annotations

import contextlib
import pathlib
import time
from collections.abc import Iterator, Sequence

from lab import Connection, Down, Refusal, Routers, check, wait_until
from lab.chaos.lossless import LOOK_S, MEMBERS, Shard
from lab.chaos.set_workload import SetWorkload
from lab.replica_set import ReplicaSet, replica_set
from lab.slow_link import LARGE, MBIT, slow_link
from lab.sync_shard import ALWAYS

LARGE_SIZES = (100_000, 4_000_000, len(LARGE), len(LARGE))
MEMORY_MB = 512


class FaultySet(Shard):
    lab: ReplicaSet

    def __init__(self, lab: ReplicaSet, workload: SetWorkload, seed: int, timeout_s: float) -> None:
        super().__init__(lab, True, workload, seed, timeout_s)
        self.strikes.remove(self.other_shard_fails)
        self.strikes += [self.single_fault, self.lost_folder, self.busy_link, self.fault_on_busy_link,
                         *([self.power_failure] if self.always else [])]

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

    def send_large(self) -> None:
        """Sends the primary a value or a message, and waits until the replicas can have it."""
        command, size = self.random.choice(("SET", "PUBLISH")), self.random.choice(LARGE_SIZES)
        self.note(f"large {command}", size)
        with Connection(self.workload.address(self.primary), self.progress_s) as client:
            client.call(command, "large", LARGE[:size])
        if command == "PUBLISH":
            time.sleep((len(MEMBERS) - 1) * size * 8 / (MBIT * 1e6))

    def busy_link(self) -> None:
        """Alone, it must cause neither an error nor an election."""
        self.note("slow links", self.primary)
        term = self.lab.state(self.primary)["sync_epoch"]
        with slow_link(self.lab, self.primary):
            for _ in range(self.random.randint(1, 3)):
                try:
                    self.send_large()
                except (Down, Refusal) as error:
                    raise AssertionError(f"a slow link has caused the error {error!r}") from error
        check(self.lab.state(self.primary).get("sync_epoch") == term, "a slow link has caused an election")

    def fault_on_busy_link(self) -> None:
        """A member fails while a large value or message is under way."""
        command, size = self.random.choice(("SET", "PUBLISH")), self.random.choice(LARGE_SIZES)
        self.note(f"faults beside a large {command}", size)
        with slow_link(self.lab, self.primary), Connection(self.workload.address(self.primary), self.progress_s) as client:
            client.send((command, "large", LARGE[:size]))
            time.sleep(self.random.uniform(0, 2))
            self.outlast_fault(self.random.choice((self.primary, *MEMBERS)), "a fault on a slow link")

    def final_values(self, groups: Sequence[int]) -> list[str]:
        """The clients have stopped, so the replicas must come to have the primary's data too."""
        wait_until(lambda: len({self.lab.ask(who, "DEBUG", "DIGEST") for who in MEMBERS}) == 1,
                   "all members have the same data", self.progress_s, every=LOOK_S, tolerate=(Down,))
        return super().final_values(groups)


def directives(always: bool) -> list[str]:
    return ["--idle-mode", "adaptive", "--enable-debug-command", "yes", *(ALWAYS if always else ("--sync-census", "yes"))]


@contextlib.contextmanager
def faulty_set(always: bool, pause_s: float, seed: int, timeout_s: float) -> Iterator[FaultySet]:
    with replica_set(*directives(always), network=Routers, memory=MEMORY_MB) as lab:
        yield FaultySet(lab, SetWorkload(lab, MEMBERS, pause_s), seed, timeout_s)
