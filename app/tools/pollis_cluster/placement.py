"""Decides which nodes form a shard, and which of them leads. A place is a zone, or "", and a machine."""
from __future__ import annotations

import collections
from collections.abc import Sequence

Place = tuple[str, str]


def crowding(place: Place, others: Sequence[Place]) -> tuple[int, int]:
    """How many of the others share the zone, and how many the machine."""
    return sum(bool(place[0]) and zone == place[0] for zone, _ in others), sum(machine == place[1] for _, machine in others)


def deal(places: Sequence[Place], shard_count: int) -> list[list[int]]:
    """Returns the indexes of each shard's nodes, with its primary first.

    The nodes are dealt like cards, zone by zone and machine by machine. So no shard gets two from one place before each has one.
    """
    zones = {zone: rank for rank, zone in enumerate(dict.fromkeys(zone for zone, _ in places))}
    machines = {place: rank for rank, place in enumerate(dict.fromkeys(places))}
    order = sorted(range(len(places)), key=lambda node: (zones[places[node][0]], machines[places[node]]))
    shards = [order[first::shard_count] for first in range(shard_count)]
    spread_primaries(shards, [zone or machine for zone, machine in places])
    spread_within_zones(shards, places)
    return shards


def spread_primaries(shards: list[list[int]], domains: Sequence[str]) -> None:
    while any(relieve(domain, shards, domains) for domain in dict.fromkeys(domains)):
        pass


def relieve(crowded: str, shards: list[list[int]], domains: Sequence[str]) -> bool:
    """Looks for a chain of changes that takes one primary from this domain to one that has at least two fewer."""
    led = collections.defaultdict(list)
    for shard in shards:
        led[domains[shard[0]]].append(shard)
    chains: dict[str, list[tuple[list[int], int]]] = {crowded: []}
    queue = [crowded]
    for domain in queue:
        if len(led[domain]) < len(led[crowded]) - 1:
            for shard, position in chains[domain]:
                shard[0], shard[position] = shard[position], shard[0]
            return True
        for shard in reversed(led[domain]):
            for position, node in enumerate(shard):
                if domains[node] not in chains:
                    chains[domains[node]] = [*chains[domain], (shard, position)]
                    queue.append(domains[node])
    return False


def spread_within_zones(shards: list[list[int]], places: Sequence[Place]) -> None:
    """A shard with several nodes in its primary's zone leads from the machine with the fewest primaries."""
    leading = collections.Counter(places[shard[0]] for shard in shards)
    for shard in shards:
        leading[places[shard[0]]] -= 1
        zone = places[shard[0]][0]
        best = min((node for node in shard if node == shard[0] or (zone and places[node][0] == zone)), key=lambda node: leading[places[node]])
        shard.insert(0, shard.pop(shard.index(best)))
        leading[places[best]] += 1


def shared_risk(copies: Sequence[Place], everywhere: Sequence[Place]) -> tuple[str, bool] | None:
    """Returns where all copies of a shard would fail together, and whether the cluster has other such places."""
    zones, machines = ({place[part] for place in copies} for part in (0, 1))
    if len(copies) > 1 and len(machines) == 1:
        return "on one machine", len({machine for _, machine in everywhere}) > 1
    if len(copies) > 1 and len(zones) == 1 and "" not in zones and len({zone for zone, _ in everywhere if zone}) > 1:
        return "in one zone", True
    return None
