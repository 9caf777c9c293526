"""A new epoch renews all claims of its shard, also those to slots that have just left."""
import concurrent.futures
import contextlib
import time

import pytest

from lab import SLOTS, Connection, Refusal, check, stays
from lab.background import Background, running
from lab.imports import POLLIS, VALKEY, WAIT_S, Site, tag_of

PER_RESHARD = 8


def move_by_keys(site, source, target, slots):
    """Sends the commands of redis-cli --cluster reshard, which itself refuses to run beside another one."""
    primaries = [target, source, *({shard[0] for shard in site.shards} - {source, target})]
    with contextlib.ExitStack() as stack:
        nodes = {who: stack.enter_context(Connection(site.lab.address(who), WAIT_S)) for who in primaries}
        for slot in slots:
            nodes[target].call("CLUSTER", "SETSLOT", slot, "IMPORTING", site.ids[source])
            nodes[source].call("CLUSTER", "SETSLOT", slot, "MIGRATING", site.ids[target])
            while keys := nodes[source].call("CLUSTER", "GETKEYSINSLOT", slot, 10):
                nodes[source].call("MIGRATE", *site.lab.address(target), "", 0, 60000, "KEYS", *keys)
            for who in primaries:
                nodes[who].call("CLUSTER", "SETSLOT", slot, "NODE", site.ids[target])


class Counters(Background):
    """Increments a key of each slot in turn, and follows redirections."""

    stop_s = 2 * WAIT_S

    def __init__(self, lab, slots):
        super().__init__("counters", pause_s=0.001)
        self.nodes = {lab.endpoint(who): Connection(lab.address(who), WAIT_S) for who in lab.everybody()}
        self.counts, self.turns = dict.fromkeys(map(tag_of, slots), 0), 0

    def increment(self, key):
        node, deadline = next(iter(self.nodes.values())), time.monotonic() + WAIT_S
        while True:
            try:
                self.counts[key], before = node.call("INCR", key), self.counts[key]
                return check(self.counts[key] == before + 1, f"{key} is {self.counts[key]} after {before}")
            except Refusal as error:
                kind, *_, endpoint = str(error).split()
                check(kind in ("MOVED", "ASK") and time.monotonic() < deadline, f"{key} is not served: {error}")
                node = self.nodes[endpoint]
                if kind == "ASK":
                    node.call("ASKING")

    def turn(self):
        self.increment(list(self.counts)[self.turns % len(self.counts)])
        self.turns += 1


@pytest.mark.parametrize("runs", [3, pytest.param(20, marks=pytest.mark.long)])
def test_three_reshards_at_once_leave_no_open_slot_and_lose_nothing(runs):
    """Three groups of slots go around a ring. Valkey stops serving some of them here."""
    with Site([POLLIS], [POLLIS], [POLLIS], options=["--cluster-node-timeout", "15000"]) as site:
        groups = [range(i * SLOTS // 3, i * SLOTS // 3 + PER_RESHARD) for i in range(3)]
        counters = Counters(site.lab, [slot for group in groups for slot in group])
        for key in counters.counts:
            counters.increment(key)
        with running(counters), concurrent.futures.ThreadPoolExecutor(3) as pool:
            for run in range(runs):
                moves = [pool.submit(move_by_keys, site, (run + i) % 3 + 1, (run + i + 1) % 3 + 1, group)
                         for i, group in enumerate(groups)]
                for move in moves:
                    move.result()
                site.wait(site.agrees, lambda: f"no slot is open after run {run}: {[site.view(who) for who in site.kinds]}")
        for key in counters.counts:
            counters.increment(key)
        assert sum(site.lab.ask(who, "DBSIZE") for who in site.kinds) == len(counters.counts)


@pytest.mark.parametrize("how", ["atomic", pytest.param("by keys", marks=pytest.mark.long)])
def test_a_replica_that_has_missed_a_move_does_not_win_the_slots_back(how):
    """Its primary has the greatest epoch, and the new owner is paused. Valkey loses the keys here."""
    slots, other = range(100, 110), SLOTS - 1
    with Site([POLLIS, POLLIS], [POLLIS], [POLLIS]) as site:
        (source, replica), (target,), (third,) = site.shards
        lab = site.lab
        for slot in slots:
            lab.ask(source, "SET", tag_of(slot), slot)
        lab.kill(replica)
        for giver, taker, moving in ((source, target, slots), (third, source, [other])):
            if how == "atomic":
                site.begin(VALKEY, giver, taker, moving[0], moving[-1])
                for who in (giver, taker):
                    site.reaches(who, "success")
            else:
                move_by_keys(site, giver, taker, moving)
            site.wait(lambda: lab.agree(source, target, third), "the primaries agree")
        lab.strike("stop", target)
        lab.start(replica)
        site.wait(lambda: site.is_replicated(0) and "fail" not in lab.flags(third, replica), "the replica is back")
        lab.ask_to_take_over(replica, source, third)
        site.wait(lambda: site.owner(third, 0) == replica, "the replica takes over")
        lab.recover("stop", target)
        site.wait(lambda: site.owner(target, 0) == replica, "the target hears the winner")
        stays(lambda: site.count(target, *slots) == len(slots), "the target keeps its keys", 0.3)
        values = site.wait(lambda: [lab.ask(target, "GET", tag_of(slot)) for slot in slots], "the target serves")
        assert values == [b"%d" % slot for slot in slots]
        site.wait(lambda: site.owner(replica, slots[0]) == target, "the winner knows the owner")
