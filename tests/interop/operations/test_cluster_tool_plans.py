"""The plans of pollis-cluster, for seeded random clusters. No node runs."""
import collections
import itertools
import math
import random
import sys

import pytest

from lab import ROOT
from lab.network import SLOTS
from lab.settings import drawn_from

sys.path.insert(0, f"{ROOT}/app/tools")
from pollis_cluster import balance, placement


def random_shards(rng, least=1):
    cuts = [0, *sorted(rng.sample(range(1, SLOTS), rng.randint(least - 1, 8))), SLOTS]
    return [set(range(first, end)) for first, end in itertools.pairwise(cuts)]


def after(shards, transfers):
    shards = [set(slots) for slots in shards]
    for source, target, slots in transfers:
        assert slots and slots <= shards[source] and source != target
        shards[source] -= slots
        shards[target] |= slots
    assert not {transfer.source for transfer in transfers} & {transfer.target for transfer in transfers}
    return shards


@pytest.mark.parametrize("has_zones", [False, True])
def test_no_other_choice_spreads_the_copies_or_the_primaries_better(has_zones):
    rng = random.Random(drawn_from())
    for _ in range(300):
        count, copies, machines = rng.randint(1, 5), rng.randint(1, 3), rng.randint(1, 6)
        places = [(f"zone{machine % 3}" * has_zones, f"machine{machine}") for machine in (rng.randrange(machines) for _ in range(count * copies))]
        shards = placement.deal(places, count)
        assert sorted(itertools.chain(*shards)) == list(range(len(places))) and {len(shard) for shard in shards} == {copies}
        for part in range(not has_zones, 2):
            totals = collections.Counter(place[part] for place in places)
            assert all(number <= math.ceil(totals[name] / count)
                       for shard in shards for name, number in collections.Counter(places[node][part] for node in shard).items())

        def most_in_one_place(primaries):
            return max(collections.Counter(places[node][not has_zones] for node in primaries).values())

        assert most_in_one_place(shard[0] for shard in shards) == min(map(most_in_one_place, itertools.product(*shards)))


def test_a_rebalance_moves_the_fewest_slots_also_if_it_is_interrupted():
    rng = random.Random(drawn_from())
    for _ in range(40):
        shards = random_shards(rng)
        transfers = balance.by_slots(shards)
        counts = [len(slots) for slots in after(shards, transfers)]
        assert max(counts) - min(counts) <= 1
        moved = sum(len(transfer.slots) for transfer in transfers)
        assert moved == sum(max(have - want, 0) for have, want in zip(sorted(map(len, shards)), sorted(counts)))
        done = transfers[:rng.randint(0, len(transfers))]
        assert sum(len(transfer.slots) for transfer in done + balance.by_slots(after(shards, done))) == moved


def test_an_emptied_shard_fills_the_smallest():
    rng = random.Random(drawn_from())
    for _ in range(40):
        shards = random_shards(rng, least=2)
        leaving = rng.randrange(len(shards))
        transfers = balance.emptying(shards, leaving)
        result = after(shards, transfers)
        assert not result[leaving] and {transfer.source for transfer in transfers} == {leaving}
        assert max(len(result[transfer.target]) for transfer in transfers) <= min(len(slots) for slots in result if slots) + 1


def test_a_rebalance_by_memory_ends_within_a_few_slots_of_the_mean():
    rng = random.Random(drawn_from())
    for _ in range(20):
        shards, filled = random_shards(rng, least=2), rng.choice([0.01, 0.3, 1])
        weights = {slot: rng.paretovariate(1.5) * 1e6 * (rng.random() < filled) for slot in range(SLOTS)}
        before = [sum(map(weights.get, slots)) for slots in shards]
        result = after(shards, balance.by_memory(shards, weights, before))
        loads, mean = [sum(map(weights.get, slots)) for slots in result], sum(before) / len(shards)
        assert all(result) and max(loads) <= max(before)
        assert max(loads) <= mean * (1 + balance.MEMORY_TOLERANCE) + max(weights.values())
