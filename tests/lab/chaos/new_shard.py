"""Episodes of scripts/lab chaos-lossless in which a shard without slots gets its first ones.

A primary is killed during the move. At the end the slots return to the old shard by atomic
migration, where the final reads find what was lost. Every step looks up the primaries anew and can
be repeated, because a busy machine adds failovers of its own.
"""
from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any

from lab import SLOTS, Down, Refusal, wait_until
from lab.chaos.lossless import LOOK_S, MEMBERS, NEW_MEMBERS, Shard
from lab.chaos.workload import slot_of
from lab.imports import ENDED, as_dict

MOVED_ATOMICALLY = (SLOTS // 2, SLOTS - 1)
MIGRATE_MS = 5000


class NewShard:
    def __init__(self, shard: Shard) -> None:
        self.shard, self.ask, self.ids = shard, shard.lab.ask, shard.ids

    def until(self, step: Callable[[int, int], Any], what: str, source: Sequence[int] = MEMBERS,
              target: Sequence[int] = NEW_MEMBERS) -> Any:
        """Repeats a step with the primaries of two settled shards, until it returns something."""
        def attempt() -> Any:
            giver, taker = (self.shard.settled_primary(members) for members in (source, target))
            return giver and taker and step(giver, taker)

        return wait_until(attempt, what, self.shard.progress_s, every=LOOK_S,
                          tolerate=(Down, Refusal))

    def is_known_to_own(self, owner: int, slot: int) -> bool:
        def knows(who: int) -> bool:
            return any(first <= slot <= last and node[2].decode() == self.ids[owner]
                       for first, last, node, *_ in self.ask(who, "CLUSTER", "SLOTS"))

        return all(knows(who) for who in MEMBERS + NEW_MEMBERS)

    def is_migrating(self, who: int) -> bool:
        jobs = self.ask(who, "CLUSTER", "GETSLOTMIGRATIONS")
        return any(as_dict(job)["state"] not in ENDED for job in jobs)

    def begin_migration(self, source: int, target: int, slots: tuple[int, int]) -> Any:
        return self.ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *slots,
                        "NODE", self.ids[target])

    def migrate(self, slots: tuple[int, int], giving: Sequence[int], taking: Sequence[int]) -> None:
        def step(source: int, target: int) -> bool:
            if self.is_migrating(source) or self.is_migrating(target):
                return False
            if self.is_known_to_own(target, slots[0]):
                return True
            self.begin_migration(source, target, slots)
            return False

        self.until(step, f"slots {slots} move to {taking}", giving, taking)

    def crash(self, who: int) -> None:
        self.shard.kill(who)
        self.shard.restart(who)

    def add_atomically(self) -> None:
        """The clients go on writing to the slots."""
        shard = self.shard
        primaries = self.until(
            lambda source, target: self.begin_migration(source, target, MOVED_ATOMICALLY)
            and (source, target), "a migration begins")
        shard.note("shards added atomically", primaries)
        time.sleep(shard.random.choice((0.02, 0.2, 1)) * shard.random.random())
        self.crash(shard.random.choice(primaries))
        self.migrate(MOVED_ATOMICALLY, MEMBERS, NEW_MEMBERS)
        time.sleep(shard.random.uniform(0, 2 * shard.timeout_s))
        self.migrate(MOVED_ATOMICALLY, NEW_MEMBERS, MEMBERS)

    def add_by_keys(self) -> None:
        """As redis-cli --cluster reshard. The guarantee does not cover writes to an open slot, so
        this is the slot of a group that has had all of its writes."""
        workload = self.shard.workload
        wait_until(lambda: len(workload.groups) > 2, "a group is complete", self.shard.progress_s)
        with workload.lock:
            slot = workload.avoided_slot = slot_of(workload.groups[-3])

        def move_keys(source: int, target: int) -> int:
            self.ask(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", self.ids[source])
            self.ask(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", self.ids[target])
            if keys := self.ask(source, "CLUSTER", "GETKEYSINSLOT", slot, SLOTS):
                self.ask(source, "MIGRATE", *self.shard.lab.address(target), "", 0, MIGRATE_MS,
                         "REPLACE", "KEYS", *keys)
            return target

        def assign(source: int, target: int) -> bool:
            for who in (target, source):
                self.ask(who, "CLUSTER", "SETSLOT", slot, "NODE", self.ids[target])
            return self.is_known_to_own(target, slot)

        self.shard.note("shards added by MIGRATE", slot)
        self.crash(self.until(move_keys, f"the keys of slot {slot} move"))
        self.until(move_keys, f"slot {slot} is open at the new primary")
        self.until(assign, f"slot {slot} is assigned")
        self.migrate((slot, slot), NEW_MEMBERS, MEMBERS)
