"""Decides which slots go where. Shards are numbered, and each is given as its slots."""
from __future__ import annotations

import heapq
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

MEMORY_TOLERANCE = 0.05  # of the mean
MEMORY_TOLERANCE_MIN = 1 << 20
MEMORY_ENOUGH = 0.005  # of the mean; a smaller rest is not worth splitting a range


class Transfer(NamedTuple):
    source: int
    target: int
    slots: frozenset[int]


def by_slots(shards: Sequence[Collection[int]]) -> list[Transfer]:
    """The fullest shards keep the odd slots, so that as few as possible move."""
    share, odd = divmod(sum(map(len, shards)), len(shards))
    fullest = set(sorted(range(len(shards)), key=lambda shard: -len(shards[shard]))[:odd])
    return to_quotas(shards, [share + (shard in fullest) for shard in range(len(shards))])


def emptying(shards: Sequence[Collection[int]], leaving: int) -> list[Transfer]:
    """Each slot goes to the shard that then has the fewest. No other slot moves."""
    quotas = [0 if shard == leaving else len(slots) for shard, slots in enumerate(shards)]
    heap = sorted((quota, shard) for shard, quota in enumerate(quotas) if shard != leaving)
    for _ in shards[leaving]:
        shard = heap[0][1]
        quotas[shard] += 1
        heapq.heapreplace(heap, (quotas[shard], shard))
    return to_quotas(shards, quotas)


def to_quotas(shards: Sequence[Collection[int]], quotas: Sequence[int]) -> list[Transfer]:
    room = [quota - len(slots) for slots, quota in zip(shards, quotas)]
    transfers = []
    for source, slots in enumerate(shards):
        spare = sorted(slots)[quotas[source]:]
        for target in range(len(shards)):
            if spare and room[target] > 0:
                given, spare = spare[:room[target]], spare[room[target]:]
                room[target] -= len(given)
                transfers.append(Transfer(source, target, frozenset(given)))
    return transfers


def by_memory(shards: Sequence[Collection[int]], weights: Mapping[int, float], loads: Sequence[float]) -> list[Transfer]:
    """weights has the bytes of each slot, and loads those of each shard, which may be more than its slots explain.

    A slot moves only if its target stays below the load that its source had. Each shard keeps a slot.
    """
    loads = list(loads)
    mean = sum(loads) / len(loads)
    if max(abs(load - mean) for load in loads) <= max(mean * MEMORY_TOLERANCE, MEMORY_TOLERANCE_MIN):
        return []
    targets = sorted((shard for shard, load in enumerate(loads) if load < mean), key=loads.__getitem__)
    transfers = []
    for source in sorted(set(range(len(shards))) - set(targets), key=lambda shard: -loads[shard]):
        kept = set(shards[source])
        for target in targets:
            given: set[int] = set()
            for slot in sorted(kept, reverse=True):
                room = min(loads[source] - mean, mean - loads[target])
                fits = weights[slot] < 2 * room
                if len(given) == len(kept) - 1 or (not fits and room < mean * MEMORY_ENOUGH):
                    break
                if fits:
                    given.add(slot)
                    loads[source] -= weights[slot]
                    loads[target] += weights[slot]
            given = trimmed(given, weights)
            if given:
                kept -= given
                transfers.append(Transfer(source, target, frozenset(given)))
    return transfers


def trimmed(slots: set[int], weights: Mapping[int, float]) -> set[int]:
    """Empty slots move only where they keep a range in one piece."""
    heavy = [slot for slot in slots if weights[slot]]
    first, last = min(heavy, default=0), max(heavy, default=-1)
    return {slot for slot in slots if first <= slot <= last}
