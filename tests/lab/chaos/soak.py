"""Episodes of faults during migrations, in a cluster that gains and loses a shard again and again.

Each fault begins within moments of a migration's start, and mostly hits one of its ends. The only
remedies are to restart the nodes and to end the cuts. The seed selects the faults, but not their timing.
"""
from __future__ import annotations

import itertools
import shutil
import time
from collections.abc import Callable, Iterator

from lab import Who
from lab.chaos.moves import PROTOCOLS, move, moving
from lab.chaos.sharded import ASK_S, Sharded

NEW_SHARD = (10, 11, 12)
NEW_SHARD_EPISODES = 3  # of each 4
TIMEOUT_S = 2

Fault = Callable[[Who, Who], None]  # gets the two ends of a migration, in any order


class Soak:
    def __init__(self, cluster: Sharded, moves_at_a_time: int) -> None:
        self.cluster, self.lab, self.random = cluster, cluster.lab, cluster.random
        self.moves_at_a_time = moves_at_a_time
        self.faults = self.rounds()

    def rounds(self) -> Iterator[Fault]:
        faults: list[Fault] = [self.kill_one, self.kill_both, self.isolate, self.part_shards, self.cut_and_kill,
                               self.lose_shard, self.lose_all, self.lose_all, self.storm]
        while True:
            yield from self.random.sample(faults, len(faults))

    def pause(self) -> None:
        """Ends before the nodes have noticed a fault, during their elections, or after those."""
        time.sleep(self.random.choice((0.2, 1.5, 3)) * TIMEOUT_S * self.random.uniform(0.5, 1))

    def kill(self, *nodes: Who) -> None:
        for who in filter(self.lab.alive, nodes):
            self.cluster.note("kills", who)
            self.lab.kill(who)

    def cut(self, *nodes: Who, others: tuple[Who, ...] = ()) -> None:
        ways = self.random.choice(("in", "out", "in and out", "in and out"))
        pairs = [(a, b) for b, a in itertools.product(others or self.cluster.nodes(), nodes) if b not in nodes]
        self.cluster.note("cuts", f"{nodes} from {others or 'all'}, {ways}")
        self.lab.network.cut(pairs if "out" in ways else [])
        self.lab.network.cut([(b, a) for a, b in pairs] if "in" in ways else [])

    # ---- faults ----

    def kill_one(self, one: Who, other: Who) -> None:
        self.kill(one)
        if self.random.random() < 0.5:
            self.cluster.takes_writes()  # two members are enough

    def kill_both(self, one: Who, other: Who) -> None:
        self.kill(one, other)

    def isolate(self, one: Who, other: Who) -> None:
        self.cut(one)

    def part_shards(self, one: Who, other: Who) -> None:
        self.cut(*self.cluster.shard_of(one), others=tuple(self.cluster.shard_of(other)))

    def cut_and_kill(self, one: Who, other: Who) -> None:
        self.kill(other)
        self.cut(*self.cluster.shard_of(one))

    def lose_shard(self, one: Who, other: Who) -> None:
        self.cluster.note("power failures of a shard", self.cluster.shard_of(one))
        self.cluster.lose_power(*self.cluster.shard_of(one))

    def lose_all(self, one: Who, other: Who) -> None:
        """Some nodes start first, and must not act on what the others know better."""
        nodes, shard = self.cluster.nodes(), self.cluster.shard_of(one)
        early = self.random.choice((shard, [who for who in nodes if who not in shard],
                                    self.random.sample(nodes, self.random.randint(1, len(nodes)))))
        self.cluster.note("power failures of all nodes", f"{early} start first")
        self.cluster.lose_power(*nodes)
        self.lab.start(*early)

    def storm(self, one: Who, other: Who) -> None:
        for _ in range(self.random.randint(3, 6)):
            who = self.random.choice([*self.cluster.shard_of(one), *self.cluster.shard_of(other)])
            if not self.lab.alive(who):
                self.cluster.check_health()
                self.lab.start(who)
            elif self.random.random() < 0.6:
                self.kill(who)
            else:
                self.cut(who, others=tuple(self.random.sample(self.cluster.nodes(), 4)))
            time.sleep(self.random.choice((0.1, 1)) * self.random.uniform(0, TIMEOUT_S))

    # ---- the new shard ----

    def add_shard(self) -> None:
        cluster = self.cluster
        cluster.note("new shards", NEW_SHARD)
        for disk in (cluster.disks[who] for who in NEW_SHARD):
            shutil.rmtree(disk.directory)
            disk.directory.mkdir()
            disk.begin_journal()
            disk.order("delay", str(cluster.sync_ms))
        self.lab.start(*NEW_SHARD)
        cluster.shards.append(NEW_SHARD)
        cluster.join(NEW_SHARD)

    def remove_shard(self) -> None:
        cluster = self.cluster
        others = [shard for shard in cluster.shards if shard[0] not in NEW_SHARD]
        for slots in cluster.ranges_of(NEW_SHARD):
            target, protocol = self.random.choice(others), self.random.choice(PROTOCOLS)
            cluster.wait(lambda: slots.acked_by in target or move(cluster, slots, target, protocol),
                         f"{slots} leave the new shard")
        cluster.settle()
        cluster.note("removed shards", NEW_SHARD)
        ids = [self.lab.ask(who, "CLUSTER", "MYID") for who in NEW_SHARD]
        cluster.lose_power(*NEW_SHARD)
        cluster.shards = [rest for shard in cluster.shards if (rest := [who for who in shard if who not in NEW_SHARD])]
        for who, name in itertools.product(cluster.nodes(), map(bytes.decode, ids)):
            cluster.wait(lambda: name not in cluster.view(who) or cluster.ask(who, f"CLUSTER FORGET {name}"),
                         f"{who} forgets {name}")
        cluster.settle()

    def episode(self) -> None:
        cluster = self.cluster
        age = cluster.counts["episodes"] % (NEW_SHARD_EPISODES + 1)
        fault = next(self.faults)
        cluster.note("episodes", fault.__name__)
        with cluster.load():
            if age == 0:
                self.add_shard()
            elif age == NEW_SHARD_EPISODES:
                self.remove_shard()
            with moving(cluster, self.moves_at_a_time) as movers:
                if age > 0:  # otherwise the fault meets the first slots of the new shard
                    time.sleep(self.random.uniform(0, 2))
                    movers.has_begun.clear()
                movers.has_begun.wait(ASK_S)
                ends = self.random.sample(movers.ends, 2)
                time.sleep(self.random.choice((0.2, 0.6)) * self.random.random())
                fault(*ends)
                self.pause()
                cluster.note("heals", "all")
                cluster.heal()
