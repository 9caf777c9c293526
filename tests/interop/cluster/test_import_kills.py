"""The source or the target of an atomic slot migration is killed at each stage.

No key that WAIT has confirmed may be lost, and no deleted key may come back. To reach each stage
with any server, source and target run in turns: one is stopped while the other works. A stage is a
state that either of them shows for the first time.
"""
import contextlib
import itertools
import time

import pytest

from lab import Down, Refusal, check
from lab.imports import ENDED, POLLIS, REDIS, VALKEY, Site, tag_of
from lab.resp import Connection
from lab.stock import DEBIAN

SLOTS = 4  # of each migration
OLD_KEYS = 400
TURN_S = 0.03
TURNS_MAX = 1000


class Trial:
    """A migration of its own slots from the first shard to the second, and what clients were told."""

    def __init__(self, site, protocol, number):
        self.site, self.protocol = site, protocol
        self.slots = range(number * SLOTS, (number + 1) * SLOTS)
        self.ends = {"source": site.primary(0), "target": site.primary(1)}
        self.allowed = {}  # the values that each key may have; None stands for a deleted key
        self.numbers = itertools.count()
        self.old = [self.key(f"old{n}") for n in range(OLD_KEYS)]
        while not self.write(self.ends["source"], dict.fromkeys(self.old, b"x" * 2000), 20):
            check(next(self.numbers) < OLD_KEYS + 5, "the old keys are written")

    def key(self, name):
        return tag_of(self.slots[next(self.numbers) % SLOTS]) + name

    def write(self, who, values, seconds):
        """Sets or deletes keys. Returns whether WAIT has confirmed all that."""
        for key, value in values.items():
            self.allowed.setdefault(key, {None}).add(value)
        try:
            with Connection(self.site.lab.address(who), seconds) as client:
                client.send(*(("SET", key, value) if value else ("DEL", key)
                              for key, value in values.items()), ("WAIT", 1, int(seconds * 800)))
                *replies, replicas = [client.receive() for _ in range(len(values) + 1)]
        except Down:
            return False
        if any(isinstance(reply, Refusal) for reply in (*replies, replicas)) or replicas < 1:
            return False
        self.allowed.update({key: {value} for key, value in values.items()})
        return True

    def change(self, who, seconds):
        values = {self.key(f"new{len(self.allowed)}"): b"new"}
        values.update({self.old.pop(): None} if self.old else {})
        return self.write(who, values, seconds)

    def states(self, who):
        ranges = f"{self.slots[0]}-{self.slots[-1]}"
        return [job["state"] for job in self.site.jobs(who, self.protocol)
                if ranges in (job.get("slots"), job.get("slot_ranges"))]

    def run_to(self, stage):
        """Leaves one end stopped. Returns the stages so far, which are fewer if it has finished."""
        lab, seen = self.site.lab, []
        order = ["source", "target"] if self.protocol == VALKEY else ["target", "source"]
        lab.strike("stop", self.ends[order[1]])
        self.site.begin(self.protocol, *self.ends.values(), self.slots[0], self.slots[-1])
        for _, side in zip(range(TURNS_MAX), itertools.cycle(order)):
            lab.strike("stop", self.ends["target" if side == "source" else "source"])
            lab.recover("stop", self.ends[side])
            time.sleep(TURN_S)
            if side == "source":
                self.change(self.ends[side], 0.2)
            with contextlib.suppress(Down):
                seen += [(side, state) for state in self.states(self.ends[side])[:1]
                         if (side, state) not in seen]
            if len(seen) > stage or sum(state in ENDED for _, state in seen) == 2:
                return seen
        raise AssertionError(f"the migration does not end: {seen}")

    def kill(self, side):
        site, victim = self.site, self.ends[side]
        site.lab.kill(victim)
        for who in list(site.lab.frozen):
            site.lab.recover("stop", who)
        site.wait(lambda: site.primary(0) and site.primary(1), "a replica takes over")
        site.lab.start(victim)
        site.wait(lambda: not site.view(victim)[site.ids[victim]][2], "the victim steps down")
        if site.state(victim)["role"] == "master":  # it has lost its slots to two shards
            heir = next(who for who in site.shards[side == "target"]
                        if who != victim and site.state(who)["role"] == "master")
            site.wait(lambda: site.lab.ask(victim, "CLUSTER", "REPLICATE", site.ids[heir]),
                      "the victim follows its heir")
        site.wait(site.agrees, lambda: f"all nodes agree: {[site.view(who) for who in site.kinds]}")
        # A target would try again. A killed Pollis resets no connection, so a Redis source that has
        # nothing to send would go on waiting.
        for shard in (1, 0) if self.protocol == REDIS else ():
            if shard == 1 or site.kinds[site.primary(0)] == REDIS:
                site.lab.ask(site.primary(shard), "CLUSTER", "MIGRATION", "CANCEL", "ALL")

    def is_over(self):
        return all(state in ENDED for shard in (0, 1)
                   for state in self.states(self.site.primary(shard)))

    def verify(self):
        """Returns the shard that has the slots."""
        site = self.site
        site.wait(self.is_over, lambda: "both shards end the migration: "
                  f"{[self.states(site.primary(shard)) for shard in (0, 1)]}")
        site.settle()
        owners = {site.owner(site.primary(2), slot) for slot in self.slots}
        check(len(owners) == 1, f"the slots move together: {owners}")
        shard = 0 if owners == {site.primary(0)} else 1
        for who in site.shards[shard]:
            with Connection(site.lab.address(who), 20) as client:
                client.call("READONLY")
                client.send(*(("GET", key) for key in self.allowed))
                wrong = [key for key in self.allowed if client.receive() not in self.allowed[key]]
            check(not wrong, f"{who} has wrong values for {len(wrong)} keys: {wrong[:5]}")
        for who in site.shards[1 - shard]:
            if site.kinds[who] == POLLIS:
                site.wait(lambda who=who: site.count(who, *self.slots) == 0,
                          f"{who} keeps no key of the other shard")
        return shard

    def finish(self):
        """Keys that a failed attempt has left at the target would come back with the next one."""
        if self.verify() == 1:
            return
        self.site.wait(lambda: self.change(self.site.primary(0), 20), "the source takes writes")
        self.site.begin(self.protocol, self.site.primary(0), self.site.primary(1), self.slots[0],
                        self.slots[-1])
        self.site.wait(lambda: self.site.owner(self.site.primary(2), self.slots[0])
                       == self.site.primary(1), "the second attempt moves the slots")
        check(self.verify() == 1, "the slots stay at the target")


def kill_at(stages, protocol, source, target, victim, replicas=1, options=()):
    with Site([source] * (1 + replicas), [target] * (1 + replicas), [DEBIAN],
              own_options=lambda kind: options if kind == POLLIS else []) as site:
        for stage in stages:
            trial = Trial(site, protocol, stage)
            seen = trial.run_to(stage)
            print(f"killing the {victim} after", *seen[-1], flush=True)
            trial.kill(victim)
            trial.finish()
            if len(seen) <= stage or sum(state in ENDED for _, state in seen) == 2:
                return


def test_the_target_is_killed_during_a_migration():
    kill_at([4], VALKEY, POLLIS, POLLIS, "target")


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.shapes("three")
@pytest.mark.parametrize("victim", ["source", "target"])
@pytest.mark.parametrize("protocol, source, target", [
    (VALKEY, VALKEY, VALKEY), (VALKEY, VALKEY, POLLIS), (VALKEY, POLLIS, VALKEY),
    (VALKEY, POLLIS, POLLIS),
    (REDIS, REDIS, REDIS), (REDIS, REDIS, POLLIS), (REDIS, POLLIS, REDIS), (REDIS, POLLIS, POLLIS)])
def test_a_kill_at_each_stage_loses_nothing(protocol, source, target, victim):
    kill_at(itertools.count(), protocol, source, target, victim)


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.shapes("three")
@pytest.mark.parametrize("victim", ["source", "target"])
@pytest.mark.parametrize("protocol", [VALKEY, REDIS])
def test_a_kill_at_each_stage_with_sync_replication(protocol, victim):
    kill_at(itertools.count(), protocol, POLLIS, POLLIS, victim, replicas=2,
            options=["--sync-replication", "yes"])
