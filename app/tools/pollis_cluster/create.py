"""The command create."""
from __future__ import annotations

from collections.abc import Sequence

from pollis_backup.report import Failure
from pollis_cluster import conditions, joining, placement
from pollis_cluster.job import Job, NotYet
from pollis_cluster.node import Node, Refused, names, service_addresses
from pollis_tool import SLOT_COUNT, counted

VOTERS_MIN = 3


def check_nodes(job: Job, groups: list[list[Node]], ranges: list[tuple[int, int]]) -> None:
    """A node may have what an interrupted command has given it, and nothing else."""
    for group, slots in zip(groups, ranges):
        for node in group:
            if node.in_set:
                raise Failure(f"{node} has the directive replica-set. Found a replica set with CLUSTER INIT")
            if node.view.keys() - job.cluster.guests.keys():
                raise Failure(f"{node} belongs to a cluster with other nodes")
            if node.row.slots not in ([], [slots]) or node.row.primary not in (None, *(other.id for other in group)):
                raise Failure(f"{node} already has other slots, or another primary")
            if node.has_keys and len(node.view) == 1:
                raise Failure(f"{node} has keys. Start it with an empty folder")
            if node is not group[0]:
                joining.check_fits(group[0], node)
        if len(owners := [node for node in group if node.row.slots]) > 1:
            raise Failure(f"{names(owners)} have the same slots")
        if group[0].setting("sync-replication") == "yes" and not group[1:]:
            raise Failure(f"{group[0]} has sync-replication, which needs --replicas")
    if len(groups) < VOTERS_MIN and groups[0][0].setting("sync-replication") != "yes":
        job.object_to([f"automatic failover needs {VOTERS_MIN} shards or sync-replication, and this cluster would have {len(groups)}"])
    joining.check_placement(job, groups)


def choose_addresses(job: Job, groups: list[list[Node]]) -> list[str]:
    """Without the option, a shard keeps the service address that its nodes have in their files."""
    given = job.args.service_address
    if given and len(given) != len(groups):
        raise Failure(f"give --service-address once for each of the {len(groups)} shards")
    addresses = given or [joining.own_address(group) for group in groups]
    taken = {node.bus[0] for group in groups for node in group}
    for address in addresses:
        if twice := taken & service_addresses(address):
            raise Failure(f"{names(sorted(twice))} cannot be the service address of a shard, because a node or another shard has it")
        taken |= service_addresses(address)
    return addresses


def assign(groups: Sequence[Sequence[Node]], ranges: Sequence[tuple[int, int]]) -> None:
    """Different epochs spare the nodes their collisions."""
    nodes = [node for group in groups for node in group]
    conditions.need_answers(nodes)
    for epoch, node in enumerate(nodes, 1):
        if len(node.view) == 1 and not node.row.epoch:
            try:
                node.ask("CLUSTER", "SET-CONFIG-EPOCH", str(epoch))
            except Refused as error:  # a handshake is under way
                raise NotYet(str(error)) from error
    for group, slots in zip(groups, ranges):
        if not any(node.row.slots for node in group):
            joining.leader(group).ask("CLUSTER", "ADDSLOTSRANGE", *map(str, slots))


def create(job: Job) -> str:
    cluster, copies = job.cluster, job.args.replicas + 1
    count, rest = divmod(len(job.args.new), copies)
    if rest or count > SLOT_COUNT:
        raise Failure(f"{counted(len(job.args.new), 'node')} do not make shards of {copies}. Check --replicas")
    nodes = cluster.invite(job.args.new)
    groups = [[nodes[index] for index in shard] for shard in placement.deal([node.place for node in nodes], count)]
    ranges = [(SLOT_COUNT * shard // count, SLOT_COUNT * (shard + 1) // count - 1) for shard in range(count)]
    check_nodes(job, groups, ranges)
    outfits = [joining.Outfit(job, nodes[0], group, address) for group, address in zip(groups, choose_addresses(job, groups))]
    job.announce([*(step for outfit in outfits for step in outfit.steps),
                  *(f"Give slots {first}-{last} to {joining.describe(group)}" for group, (first, last) in zip(groups, ranges))])
    for outfit in outfits:
        outfit.apply()
    job.until(lambda: assign(groups, ranges))
    joining.introduce(job, nodes)
    joining.attach(job, groups, joining.leader)
    cluster.enter([str(nodes[0])])
    job.until(lambda: conditions.need_calm(cluster, cluster.shards(), spare_absent=False))
    return f"The cluster serves, with {counted(count, 'shard')} and {counted(len(nodes), 'node')}."
