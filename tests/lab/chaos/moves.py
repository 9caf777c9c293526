"""Atomic migrations between the shards of sharded.py. No job is ever cancelled or repaired."""
from __future__ import annotations

import contextlib
import random
import threading
from collections.abc import Callable, Iterator, Sequence

from lab import Down, Refusal, Who
from lab.chaos.ranges import Range
from lab.chaos.sharded import JOB_LISTS, LOOK_S, WAIT_S, Shard, Sharded, Unsettled, need
from lab.imports import REDIS, VALKEY

PROTOCOLS = (VALKEY, REDIS)
MOVED = {VALKEY: "moves by MIGRATESLOTS", REDIS: "moves by MIGRATION IMPORT"}
FAILED = "moves failed"
JOB_S = 2 * WAIT_S  # a job may have to outlast a fault, and then repl-timeout


def completed(cluster: Sharded) -> int:
    return sum(cluster.counts[kind] for kind in MOVED.values())


def move(cluster: Sharded, slots: Range, target: Shard, protocol: str,
         on_begin: Callable[[Who, Who], None] = lambda giver, taker: None) -> bool:
    """Returns whether the slots have moved. In either case, the job must end and they must take writes."""
    def has_ended() -> bool:
        for shard in (target, source):
            with contextlib.suppress(Unsettled):  # a shard that has lost its last slot joins another
                shard = [cluster.primary(shard)]
            for job in cluster.running_jobs(shard[0], [JOB_LISTS[PROTOCOLS.index(protocol)]]):
                need(job.get("slot_ranges", job.get("slots")) != str(slots), f"{shard[0]} runs {job}")
        return True

    source = cluster.shard_of(slots.acked_by)
    what = f"{slots} from {source} to {target}"
    slots.moving.set()
    try:
        giver, taker = cluster.primary(source), cluster.primary(target)
        who, command = ((taker, f"MIGRATION IMPORT {slots.first} {slots.last}") if protocol == REDIS else
                        (giver, f"MIGRATESLOTS SLOTSRANGE {slots.first} {slots.last} NODE {cluster.id_of(taker)}"))
        with contextlib.suppress(Down):  # the job may have begun
            cluster.ask(who, f"CLUSTER {command}")
    except (Down, Refusal, Unsettled) as error:
        cluster.note("moves refused", f"{what}: {error}")
        return False
    else:
        cluster.note("moves begun", f"{slots} from {giver} to {taker} by {command.split()[0]}")
        on_begin(giver, taker)
        cluster.wait(has_ended, f"the move of {what} ends", JOB_S)
        cluster.takes_writes(slots, seconds=JOB_S)
        has_moved = slots.acked_by in target
        cluster.note(MOVED[protocol] if has_moved else FAILED, what)
        return has_moved
    finally:
        slots.moving.clear()


class Movers:
    """Threads that move random ranges. A shard without slots is served first, and none loses its last range."""

    def __init__(self, cluster: Sharded, protocols: Sequence[str]) -> None:
        self.cluster, self.protocols = cluster, protocols
        self.random = random.Random(cluster.random.random())
        self.lock = threading.Lock()
        self.stopping, self.has_begun = threading.Event(), threading.Event()
        # The source and target of the latest job, or any two primaries with slots before the first one.
        self.ends = self.random.sample([shard[0] for shard in cluster.shards if cluster.ranges_of(shard)], 2)

    def on_begin(self, giver: Who, taker: Who) -> None:
        self.ends = [giver, taker]
        self.has_begun.set()

    def draw(self) -> tuple[Range, Shard, str]:
        cluster = self.cluster
        with self.lock:
            resting = [[each for each in cluster.ranges_of(shard) if not each.moving.is_set()]
                       for shard in cluster.shards]
            slots = self.random.choice([each for ranges in resting for each in ranges[1:]])
            slots.moving.set()
            others = [shard for shard in cluster.shards if slots.acked_by not in shard]
            empty = [shard for shard in others if not cluster.ranges_of(shard)]
            return slots, self.random.choice(empty or others), self.random.choice(self.protocols)

    def run(self) -> None:
        try:
            while not self.stopping.is_set():
                if not move(self.cluster, *self.draw(), self.on_begin):
                    self.stopping.wait(LOOK_S)
        except Exception as error:  # the main thread reports it
            self.cluster.errors.append(error)


@contextlib.contextmanager
def moving(cluster: Sharded, at_a_time: int, protocols: Sequence[str] = PROTOCOLS) -> Iterator[Movers]:
    """Keeps so many migrations running during the block, and then waits for their ends."""
    movers = Movers(cluster, protocols)
    threads = [threading.Thread(target=movers.run, daemon=True) for _ in range(at_a_time)]
    for thread in threads:
        thread.start()
    try:
        yield movers
    finally:
        movers.stopping.set()
    for thread in threads:
        thread.join()
    cluster.check_health()
