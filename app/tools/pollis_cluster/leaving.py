"""Takes nodes out of a cluster.

The members forget a node before it is reset. After a reset it has another ID, and a repeated command could not tell which to forget.
"""
from __future__ import annotations

import time
from collections.abc import Sequence

from pollis_backup.report import Failure
from pollis_cluster import conditions
from pollis_cluster.job import Job, NotYet, Working
from pollis_cluster.node import Node, Refused, each, names
from pollis_cluster.survey import Cluster
from pollis_tool import Peer

FAILOVER_EVERY_S = 6  # a manual failover is given up after 5 s
MIGRATION = "cluster-allow-replica-migration"


def find_leaver(cluster: Cluster, name: str, other_than: Sequence[Node] = ()) -> Node | None:
    """Returns a member, or a node that answers and that the members have forgotten, or that has been reset."""
    node = cluster.find(name, other_than)
    if node is None:
        node = cluster.reach(name)
        if node.error or not node.is_member_kind or node.id in (other.id for other in other_than):
            return None
        if node.id in cluster.members:
            raise Failure(f"{name} leads to {cluster.members[node.id]}, as a service address does. Name the node by its own address or ID")
        if node.row.slots or (len(node.view) > 1 and not node.view.keys() & cluster.members.keys()):
            raise Failure(f"{name} belongs to another cluster")
    elif node.id not in cluster.members:
        node.look()
    if node is cluster.contact:
        raise Failure(f"{node} is to leave, so name a member that stays as the first argument")
    return node


def need_leaver(cluster: Cluster, name: str) -> Node:
    node = find_leaver(cluster, name)
    if not node:
        raise Failure(f"no member has the address or ID {name}. It has been removed already, or the name is wrong")
    return node


def hand_over(job: Job, old: Node, successors: Sequence[Node]) -> None:
    """Returns when old has no slots, and all members know who has them."""
    cluster, next_at = job.cluster, 0.0

    def step() -> None:
        nonlocal next_at
        shard = cluster.shard_of(successors)
        conditions.need_agreement(cluster.staying(), [node for node in shard.nodes if not node.error and (node is not old or old.row.slots)])
        if not old.row.slots:
            return
        reason = f"{old} has not handed over its slots"
        if time.monotonic() >= next_at:
            for node in (node for node in successors if node.is_in_sync):
                try:
                    node.ask("CLUSTER", "FAILOVER")
                    next_at = time.monotonic() + FAILOVER_EVERY_S
                    break
                except Refused as error:  # a spare of a synchronous shard cannot lead
                    reason = str(error)
        raise NotYet(reason)

    job.until(step)


def linger(job: Job, nodes: Sequence[Node]) -> None:
    """A member redirects the clients that still come to it. After its reset, they get an error."""
    end = time.monotonic() + job.args.linger

    def step() -> None:
        each(nodes, lambda node: node.look(with_view=False))
        if (left := end - time.monotonic()) > 0 and any(node.number("connected_clients") > 1 for node in nodes):
            raise Working(f"Redirecting the clients of {names(nodes)}: {left:.0f} s left")

    job.until(step, look=False)


def dismiss(job: Job, nodes: Sequence[Node]) -> str:
    """Returns a remark about those that could not be reset."""
    cluster = job.cluster
    cluster.leaving |= {node.id for node in nodes}
    cluster.guests |= {node.id: node for node in nodes if node.id in cluster.members}

    def forget(viewer: Node) -> None:
        for node in nodes:
            try:
                if node.id in viewer.view:
                    viewer.ask("CLUSTER", "FORGET", node.id)
            except Refused as error:
                if error.reply.startswith("NOPERM"):
                    raise
                if "Unknown node" not in error.reply:  # gossip can be quicker
                    raise NotYet(str(error)) from error

    def step() -> None:
        viewers = [viewer for viewer in cluster.staying() if any(node.id in viewer.view for node in nodes)]
        for node in nodes:
            if any(viewer.view[node.id].slots for viewer in viewers if node.id in viewer.view) or (node.view and node.row.slots):
                raise NotYet(f"{node} has slots")
        each(viewers, forget)
        for node in nodes:
            if node.error:  # a lost host would cost a timeout at each look
                cluster.guests.pop(node.id, None)
        if viewers:
            raise NotYet(f"{viewers[0]} still lists a node that is to leave")

    job.until(step)
    running = [node for node in nodes if not node.error]
    for node in sorted(running, key=lambda node: not node.row.primary):
        job.until(lambda: reset(cluster, node), look=False)
    absent = [node for node in cluster.staying() if node.error]
    lost = [node for node in nodes if node.error and str(node) != node.id]
    remark = f" {names(lost)} could not be reset, and must not start again with the old files." * bool(lost)
    return remark + f" {names(absent)} did not answer, and may need this command again." * bool(absent)


def reset(cluster: Cluster, node: Node) -> None:
    """A reset deletes the keys of a replica. A primary refuses it until it has deleted those that have moved."""
    if had_address := bool(node.setting("service-address")):
        node.ask("CONFIG", "SET", "service-address", "")
    try:
        node.ask("CLUSTER", "RESET", "HARD")
    except Refused as error:
        raise NotYet(str(error)) from error
    node.peer = Peer(node.peer.addresses)  # it has a new ID
    node.ask("CONFIG", "SET", MIGRATION, cluster.contact.setting(MIGRATION))
    try:
        node.save()  # also without a change, which an interrupted command may have made
    except Refused:
        if had_address:
            raise
