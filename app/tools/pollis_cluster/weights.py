"""Estimates the memory of each slot, because no server counts it."""
from __future__ import annotations

import collections
from collections.abc import Iterable

from pollis_backup.shards import key_counts
from pollis_cluster.node import Node

SAMPLES_MIN, SAMPLES_MAX = 8, 1024  # keys of each slot and database
SAMPLES_SHARED = 16384  # among the slots, in proportion to their keys
BASELINE_MAX = 16 << 20  # what a server counts as its dataset without any key
OVERHEAD_MAX = 1.5  # by which the dataset may exceed the MEMORY USAGE of its keys


def dataset(node: Node) -> int:
    return node.number("used_memory_dataset") if node.has_keys else 0


def sample_size(in_slot: int, in_database: int) -> int:
    return min(max(SAMPLES_SHARED * in_slot // max(in_database, 1), SAMPLES_MIN), SAMPLES_MAX)


def sampled_weights(primary: Node, slots: Iterable[int]) -> dict[int, float]:
    """Multiplies a slot's number of keys by the mean size of some of them. A key that has just gone counts for nothing."""
    weights = dict.fromkeys(sorted(slots), 0.0)
    for database, total in key_counts(primary.info).items():
        select = ("SELECT", str(database))
        _, *counts = primary.ask_all([select, *(("CLUSTER", "COUNTKEYSINSLOT", str(slot)) for slot in weights)])
        filled = {slot: int(count[1:]) for slot, count in zip(weights, counts) if count.startswith(b":") and count != b":0"}
        _, *samples = primary.ask_all([select, *(("CLUSTER", "GETKEYSINSLOT", str(slot), str(sample_size(count, total))) for slot, count in filled.items())])
        keys = [(slot, key) for slot, sample in zip(filled, samples) if isinstance(sample, list) for key in sample]
        _, *usages = primary.ask_all([select, *(("MEMORY", "USAGE", key) for _, key in keys)])
        sizes = collections.defaultdict(list)
        for (slot, _), usage in zip(keys, usages):
            if usage.startswith(b":"):
                sizes[slot].append(int(usage[1:]))
        if keys and not sizes:
            primary.ask("MEMORY", "USAGE", keys[0][1])  # raises the error that all have got
        for slot, known in sizes.items():
            weights[slot] += filled[slot] * sum(known) / len(known)
    return weights


def measure(primary: Node) -> tuple[dict[int, float], float]:
    """Returns the bytes of each slot, and of the shard. Those are more if the samples have missed large keys."""
    weights, counted = sampled_weights(primary, primary.slots), dataset(primary) - BASELINE_MAX
    factor = min(max(counted / (sum(weights.values()) or 1), 1), OVERHEAD_MAX)
    return {slot: weight * factor for slot, weight in weights.items()}, max(sum(weights.values()) * factor, counted)


def with_missed(weights: dict[int, float], load: float) -> dict[int, float]:
    """Spreads the bytes that the samples have missed over the slots that have keys."""
    total = sum(weights.values())
    return {slot: weight * load / total for slot, weight in weights.items()} if total else weights
