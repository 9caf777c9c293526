"""Prepares new nodes, introduces them to the members, and waits for their sync."""
from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Sequence

from pollis_backup.report import Failure
from pollis_cluster import conditions
from pollis_cluster.acl import Accounts
from pollis_cluster.job import Job, NotYet, Pace, Working
from pollis_cluster.node import Node, Refused, each, names, service_addresses, service_words
from pollis_cluster.placement import shared_risk
from pollis_cluster.survey import Cluster
from pollis_cluster.weights import dataset
from pollis_tool import decode

MEET_EVERY_S = 1
MEETS_MAX = 8  # of one node at a time; gossip does the rest
# A new node keeps its own values of these, but they change replies or durability.
COMPARED = ("appendonly", "appendfsync", "maxmemory-policy", "notify-keyspace-events", "min-replicas-to-write", "min-sync-replicas",
            "cluster-node-timeout", "cluster-shard-timeout", "cluster-require-full-coverage")


def check_is_new(cluster: Cluster, node: Node) -> None:
    """It may have come some way already, by an interrupted command."""
    ours = cluster.members.keys() | cluster.guests.keys()
    if node.view.keys() - ours and not (node.view.keys() - {node.id}) & cluster.members.keys():
        raise Failure(f"{node} belongs to another cluster")
    if node.id not in cluster.members and (node.has_keys or node.row.slots):
        raise Failure(f"{node} has keys or slots. Start it with an empty folder")


def check_address_is_free(cluster: Cluster, addresses: frozenset[str], own: Collection[Node]) -> None:
    for node in cluster.everybody():
        if (host := node.bus[0] or node.peer.name.rpartition(":")[0].strip("[]")) in addresses:
            raise Failure(f"{host} is the address of a node, so it cannot be a service address")
    others = [node for node in cluster.everybody() if node not in own and not node.error]
    for node, value in zip(others, each(others, lambda node: node.setting("service-address"))):
        if taken := addresses & service_addresses(value):
            raise Failure(f"{names(sorted(taken))} is the service address of {node}, which is in another shard")


def check_placement(job: Job, shards: Sequence[Sequence[Node]]) -> None:
    everywhere = [node.place for node in job.cluster.staying() if not node.error]
    objections: list[str] = []
    for nodes in shards:
        if risk := shared_risk([node.place for node in nodes if not node.error], everywhere):
            (objections if risk[1] else job.notes).append(f"{names(nodes)} would be a shard {risk[0]}")
    job.object_to(objections)


def check_fits(primary: Node, replica: Node) -> None:
    if conditions.databases(replica) < conditions.databases(primary):
        raise Failure(f"{replica} has fewer databases than {primary}. Restart it with the same number")
    ours, theirs = (node.setting("sync-replication") == "yes" for node in (primary, replica))
    if ours != theirs and not (ours and replica.setting("cluster-replica-no-failover") == "yes"):
        raise Failure(f"only {primary if ours else replica} has sync-replication yes, and {replica if ours else primary} would be in its shard")


def differences(model: Node, node: Node) -> Iterator[str]:
    ours, theirs = model.config(*COMPARED), node.config(*COMPARED)
    for name in COMPARED:
        if name in ours and name in theirs and ours[name] != theirs[name]:
            yield f'{node} has {name} "{decode(theirs[name])}", and {model} has "{decode(ours[name])}"'


class Outfit:
    """What the new nodes of one shard get before any client can be sent to them."""

    def __init__(self, job: Job, model: Node, nodes: Sequence[Node], address: str) -> None:
        self.job, self.accounts, self.nodes = job, Accounts.of(model), nodes
        self.address = " ".join(service_words(address))
        self.steps = [step for node in nodes for step in self.accounts.plan_copy(node)]
        for node in nodes:
            job.notes += differences(model, node)
            if job.args.force and Accounts.of(node).would_revert(self.accounts.logins):
                job.notes.append(f"if the container of {node} has POLLIS_PASSWORD, its next start brings the old password back")
            if self.lacks_address(node):
                if node.server[0] != "Pollis":
                    raise Failure(f"{node} runs {node.server[0]}, which cannot hold the service address of its shard")
                self.steps.append(f"Give {node} the service address {self.address}" if self.address else f"Remove the service address of {node}")

    def lacks_address(self, node: Node) -> bool:
        return service_addresses(node.setting("service-address")) != service_addresses(self.address)

    def apply(self) -> None:
        changed: set[Node] = set()

        def equip(node: Node) -> None:
            if self.lacks_address(node):
                node.ask("CONFIG", "SET", "service-address", self.address)
                changed.add(node)
            if self.accounts.copy_to(node):
                changed.add(node)
            try:
                node.save(users=True)  # also without a change, which an interrupted command may have made
            except Refused:
                if node in changed:
                    raise

        self.job.until(lambda: each(self.nodes, equip), look=False)


def introduce(job: Job, new: Sequence[Node]) -> None:
    """Both sides get CLUSTER MEET, because a node with a password admits a stock server only so."""
    cluster, next_at = job.cluster, 0.0

    def strangers(viewer: Node) -> list[Node]:
        return [node for node in (cluster.staying() if viewer in new else new) if node.id not in viewer.view and not node.error]

    def meet(viewer: Node) -> None:
        for node in strangers(viewer)[:MEETS_MAX]:
            viewer.ask("CLUSTER", "MEET", *map(str, node.bus))

    def step() -> None:
        nonlocal next_at
        conditions.need_answers(new)
        lonely = [viewer for viewer in cluster.staying() if not viewer.error and strangers(viewer)]
        if lonely and time.monotonic() >= next_at:
            next_at = time.monotonic() + MEET_EVERY_S
            each(lonely, meet)
        if lonely:
            raise NotYet(f"{lonely[0]} does not know {strangers(lonely[0])[0]}. If that lasts, check the bus ports, and look for \"Refused\" in both logs")

    job.until(step)


def attach(job: Job, groups: Sequence[Sequence[Node]], primary_of: Callable[[Sequence[Node]], Node]) -> None:
    """Makes the nodes of each group follow its primary, which may be one of them. Returns when they are in sync, and all members know that."""
    pace = Pace()

    def step() -> None:
        links = [(node, primary) for group in groups for primary in [primary_of(group)] for node in group if node is not primary]
        nodes = [node for group in groups for node in group]
        conditions.need_answers([primary for _, primary in links] + [node for node in nodes if not node.is_loading])
        for node, primary in links:
            if not node.error and node.row.primary != primary.id:
                follow(node, primary)
        if waiting := [(node, primary) for node, primary in links if not node.is_in_sync or node.row.primary != primary.id]:
            if any(node.number("master_sync_in_progress") or node.is_loading for node, _ in waiting):
                done = sum(min(max(node.number("master_sync_read_bytes"), dataset(node)), dataset(primary)) for node, primary in links)
                raise Working(f"Copying keys to {waiting[0][0]}: {pace.text(done, sum(dataset(primary) for _, primary in links))}")
            node, primary = waiting[0]
            raise NotYet(f"{node} is not in sync with {primary}" + (f": {why}" if (why := node.info.get("master_link_error")) else ""))
        conditions.need_agreement(job.cluster.staying(), nodes)

    job.until(step)


def follow(node: Node, primary: Node) -> None:
    if node.row.slots or node.in_set:  # a set's member follows by itself
        raise NotYet(f"{node} does not follow {primary}")
    try:
        node.ask("CLUSTER", "REPLICATE", primary.id)
    except Refused as error:
        if error.reply.startswith("NOPERM"):
            raise
        raise NotYet(str(error)) from error  # it may not have heard of a failover yet


def leader(nodes: Sequence[Node]) -> Node:
    """Returns the primary of a new shard: the node that has slots or replicas already, or else the first."""
    followed = {node.row.primary for node in nodes}
    return max(nodes, key=lambda node: (bool(node.row.slots), not node.row.primary, node.id in followed))


def own_address(nodes: Sequence[Node]) -> str:
    """Returns the service address that the nodes of a new shard have been started with."""
    values = {service_addresses(node.setting("service-address")) for node in nodes} - {frozenset()}
    if len(values) > 1:
        raise Failure(f"{names(nodes)} would be one shard, but have different service addresses. Choose with --service-address")
    return " ".join(next(iter(values), ()))


def describe(nodes: Sequence[Node]) -> str:
    primary = leader(nodes)
    replicas = [node for node in nodes if node is not primary]
    return f"{primary}" + (f", with the replica{'s' * (len(replicas) > 1)} {names(replicas)}" if replicas else "")
