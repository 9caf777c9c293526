"""The commands add-shard, remove-shard, rebalance and move."""
from __future__ import annotations

from collections.abc import Sequence

from pollis_backup.report import Failure
from pollis_cluster import balance, conditions, joining, leaving, weights
from pollis_cluster.create import VOTERS_MIN
from pollis_cluster.job import Job
from pollis_cluster.mover import Move, Mover, await_calm
from pollis_cluster.node import Node, each, names, service_addresses
from pollis_cluster.placement import crowding
from pollis_cluster.survey import Shard
from pollis_tool import counted


def mover_for(job: Job, shards: Sequence[Shard], transfers: Sequence[balance.Transfer], parts: Sequence[tuple[dict[int, float], float]] = ()) -> Mover:
    """parts are the results of weights.measure(), if the plan has needed them already."""
    parts = parts or each({shards[transfer.source].primary for transfer in transfers}, weights.measure)
    sizes = {slot: weight for part in parts for slot, weight in weights.with_missed(*part).items()}
    return Mover(job, [Move(shards[source], shards[target], slots) for source, target, slots in transfers], sizes)


def check_new_shard(job: Job, nodes: list[Node]) -> None:
    cluster, primary = job.cluster, joining.leader(nodes)
    for node in nodes:
        joining.check_is_new(cluster, node)
        if node.in_set:
            raise Failure(f"{node} has the directive replica-set")
        if others := [other for other in cluster.shard_of([node]).nodes if other not in nodes]:
            raise Failure(f"{node} is already in a shard with {names(others)}")
        if node is not primary and node.row.slots:
            raise Failure(f"{node} and {primary} are the primaries of two shards")
        if node is not primary:
            joining.check_fits(primary, node)
    if primary.setting("sync-replication") == "yes" and not nodes[1:]:
        raise Failure(f"{primary} has sync-replication, so name its replicas too")
    joining.check_placement(job, [nodes])


def add_shard(job: Job) -> str:
    """The shard gets one slot. That makes it a voter, lets it fail over, and tells rebalance that it is complete."""
    cluster = job.enter_cluster()
    nodes = cluster.invite(job.args.new)
    cluster.in_transit = {node.id for node in nodes}
    await_calm(job)
    others = [shard for shard in cluster.serving() if shard.primary not in nodes]
    if not others:
        raise Failure(f"{names(nodes)} are the cluster's only shard")
    nodes.sort(key=lambda node: crowding(node.place, [shard.primary.place for shard in others]))
    check_new_shard(job, nodes)
    primary = joining.leader(nodes)
    source = max(others, key=lambda shard: (bool(conditions.protocols(shard.primary) & conditions.protocols(primary)), len(shard.slots)))
    address = job.args.service_address or joining.own_address(nodes)
    joining.check_address_is_free(cluster, service_addresses(address), nodes)
    if not address and source.primary.setting("service-address"):
        job.notes.append("the new shard has no service address, unlike the others")
    needed = conditions.databases(source.primary)
    job.object_to(f"{node} has fewer databases than {source}" for node in nodes if conditions.databases(node) < needed)
    outfit = joining.Outfit(job, source.primary, nodes, address)
    target = Shard(primary, [node for node in nodes if node is not primary])
    mover = mover_for(job, [source, target], [] if primary.row.slots else [balance.Transfer(0, 1, frozenset([max(source.slots)]))])
    mover.check(compares_users=False)
    job.announce([*outfit.steps, f"Add the primary {joining.describe(nodes)}", *mover.steps()])
    outfit.apply()
    joining.introduce(job, nodes)
    joining.attach(job, [nodes], joining.leader)
    cluster.in_transit = set()
    mover.run()
    job.until(lambda: conditions.need_calm(cluster, [cluster.shard_of(nodes)], job.args.force))
    return f"The shard of {joining.leader(nodes)} has joined. Run rebalance to give it its share of the slots."


def shard_to_empty(job: Job, nodes: list[Node]) -> Shard | None:
    """All nodes of the shard must be named. A node that has lost its last slot may follow another shard, which a repeated command must spare."""
    cluster = job.cluster
    shards = [shard for shard in cluster.shards() if shard.primary in nodes]
    for shard in shards:
        if unnamed := [node for node in shard.nodes if node not in nodes]:
            raise Failure(f"the shard of {shard} also has {names(unnamed)}. Name all its nodes")
    serving = [shard for shard in shards if shard.slots]
    if serving[1:]:
        raise Failure(f"{names(serving)} lead different shards. Remove one shard at a time")
    followers = [node for node in nodes if node.id in cluster.members and cluster.shard_of([node]).primary not in nodes]
    if followers and (serving or len(followers) == len(nodes)):
        raise Failure(f"{followers[0]} is a replica of {cluster.shard_of(followers[:1])}. Name all nodes of one shard, or use remove-replica")
    return next(iter(serving), None)


def remove_shard(job: Job) -> str:
    cluster = job.enter_cluster()
    nodes = list(dict.fromkeys(leaving.need_leaver(cluster, name) for name in job.args.old))
    if not any(node.row.slots for node in nodes):
        cluster.in_transit = {node.id for node in nodes}
    await_calm(job)
    shard, shards = shard_to_empty(job, nodes), cluster.serving()
    if shard and len(shards) == 1:
        raise Failure(f"{shard} leads the only shard")
    if shard and len(shards) == VOTERS_MIN and not all(other.is_synchronous for other in shards if other != shard):
        job.object_to([f"automatic failover needs {VOTERS_MIN} shards or sync-replication"])
    if shard:  # a primary without a common protocol gets nothing, unless all are such
        able = [other for other in shards if other == shard or conditions.protocols(other.primary) & conditions.protocols(shard.primary)]
        shards = able if able[1:] else shards
    mover = mover_for(job, shards, balance.emptying([other.slots for other in shards], shards.index(shard)) if shard else [])
    mover.check()
    job.announce([*mover.steps(), f"Make all members forget {names(nodes)}", "Reset these nodes"])
    mover.run(keep_roles=nodes)
    leaving.linger(job, [node for node in nodes if node.id in cluster.members and not node.error])
    remark = leaving.dismiss(job, nodes)
    return f"{names(nodes)} {'have' if nodes[1:] else 'has'} left the cluster, and can be stopped.{remark}"


def rebalance(job: Job) -> str:
    cluster = job.enter_cluster()
    await_calm(job)
    shards = cluster.serving()
    job.notes += [f"{shard} has no slots, and gets none. Make it a shard with add-shard" for shard in cluster.shards() if not shard.slots]
    slots = [shard.slots for shard in shards]
    parts = each((shard.primary for shard in shards), weights.measure) if job.args.by == "memory" else []
    if parts:
        sampled = {slot: weight for part, _ in parts for slot, weight in part.items()}
        transfers = balance.by_memory(slots, sampled, [load for _, load in parts])
    else:
        transfers = balance.by_slots(slots)
    return run_moves(job, mover_for(job, shards, transfers, parts), f"the {job.args.by} of {counted(len(shards), 'shard')} cannot be more even")


def move(job: Job) -> str:
    cluster = job.enter_cluster()
    named = cluster.member(job.args.to)
    await_calm(job)
    shards, target, slots = cluster.serving(), cluster.shard_of([named]), frozenset().union(*job.args.slots)
    if not target.slots:
        raise Failure(f"{target} has no slots. Make it a shard with add-shard")
    sources = [index for index, shard in enumerate(shards) if shard != target and shard.slots & slots]
    for index in sources:
        if shards[index].slots <= slots:
            raise Failure(f"{shards[index]} would have no slot left. Use remove-shard")
    transfers = [balance.Transfer(index, shards.index(target), shards[index].slots & slots) for index in sources]
    return run_moves(job, mover_for(job, shards, transfers), f"{target} has these slots")


def run_moves(job: Job, mover: Mover, why_none: str) -> str:
    mover.check()
    job.announce(mover.steps() or [f"Move nothing, because {why_none}"])
    mover.run()
    return f"Moved {counted(sum(len(move.slots) for move in mover.moves), 'slot')}."
