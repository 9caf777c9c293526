"""The commands add-replica, remove-replica and replace."""
from __future__ import annotations

import contextlib
import hashlib

from pollis_backup.report import Failure
from pollis_cluster import conditions, joining, leaving
from pollis_cluster.job import Job, NotYet
from pollis_cluster.node import Node, Refused, each, endpoint, resolve
from pollis_cluster.placement import crowding
from pollis_cluster.survey import Cluster, Shard
from pollis_cluster.weights import dataset


def present_shard(cluster: Cluster, new: Node) -> Shard | None:
    """Returns the shard that an interrupted command has put the node in."""
    shard = cluster.shard_of([new])
    return shard if shard.slots or shard.replicas else None


def await_primary(job: Job, nodes: list[Node]) -> Shard:
    def step() -> Shard:
        shard = job.cluster.shard_of(nodes)
        try:
            conditions.need_answers([shard.primary])
        except NotYet as reason:
            raise type(reason)(f"{reason}\nNo replica has taken over. pollis-status shows the remedy.") from reason
        return shard

    return job.until(step)


def prepare(job: Job, shard: Shard, new: Node, without: Node | None = None) -> joining.Outfit:
    if (present := present_shard(job.cluster, new)) and present.primary is not shard.primary:
        raise Failure(f"{new} is already in the shard of {present}")
    if new.in_set != shard.primary.in_set:
        raise Failure(f"only {new if new.in_set else shard} has the directive replica-set")
    if not new.in_set or not present:
        joining.check_is_new(job.cluster, new)
    joining.check_fits(shard.primary, new)
    if not present:
        joining.check_placement(job, [[node for node in [*shard.nodes, new] if node is not without]])
        job.object_to(conditions.memory_risks(Shard(new, []), dataset(shard.primary)))
    return joining.Outfit(job, shard.primary, [new], shard.primary.setting("service-address"))


def attach(job: Job, shard: Shard, new: Node) -> None:
    joining.attach(job, [[new]], lambda _: job.cluster.shard_of(shard.nodes).primary)


def add_replica(job: Job) -> str:
    cluster = job.enter_cluster()
    (new,) = cluster.invite([job.args.new])

    def need(shard: Shard) -> tuple[object, ...]:
        """A shard that has no copy at the node's place comes before one with fewer copies."""
        places = [node.place for node in shard.nodes if not node.error]
        return len(places) > 1, crowding(new.place, places), len(places)

    chosen = cluster.shard_of([cluster.member(job.args.shard)]) if job.args.shard else present_shard(cluster, new) or min(cluster.serving(), key=need)
    if chosen.nodes == [new]:
        raise Failure(f"{new} cannot be its own replica")
    shard = await_primary(job, chosen.nodes)
    outfit = prepare(job, shard, new)
    job.announce([*outfit.steps, f"Add {new} to the shard of {shard}, and wait for its sync"])
    outfit.apply()
    joining.introduce(job, [new])
    attach(job, shard, new)
    return f"{new} is in sync in the shard of {cluster.shard_of([new])}."


def check_can_spare(job: Job, shard: Shard, old: Node) -> None:
    """If old is the primary, a replica takes its place."""
    left = sum(node.is_in_sync for node in shard.replicas if node is not old) - (old is shard.primary)
    if shard.primary.error:
        raise Failure(f"{shard.primary.error}\n{old} may have the last copy of its keys")
    if old.error or not shard.slots:
        return
    needed = max(int(shard.primary.setting("min-replicas-to-write") or 0),
                 max(int(shard.primary.setting("min-sync-replicas") or 0), 1) if shard.is_synchronous else 0)
    if max(left, 0) < needed:
        raise Failure(f"without {old}, {shard} would have too few replicas to take writes. Add another first, or replace it with an empty node")
    if left <= 0:
        job.object_to([f"without {old}, its shard would have no replica" if old is shard.primary else f"{old} is the last replica of {shard}"])


def remove_replica(job: Job) -> str:
    cluster = job.enter_cluster()
    old = leaving.need_leaver(cluster, job.args.old)
    if old.id in cluster.members:
        shard = cluster.shard_of([old])
        if old.row.slots or (shard.primary is old and shard.replicas):
            raise Failure(f"{old} is a primary. Use replace or remove-shard, or send CLUSTER FAILOVER to a replica first")
        if shard.primary is not old:
            check_can_spare(job, shard, old)
    job.announce([f"Make all members forget {old}"] + [f"Reset {old}, which deletes its copy of the keys"] * (not old.error))
    return f"{old} has left the cluster.{leaving.dismiss(job, [old])}"


def find_old(job: Job, new: Node) -> Node | None:
    """If the new node has the old one's address, the members list the old one without any."""
    cluster = job.cluster
    old = leaving.find_leaver(cluster, job.args.old, other_than=[new])
    if not old and set(resolve(job.args.old)) & set(resolve(job.args.new)):
        homeless = [node for node in cluster.members.values() if node.error and ("noaddr" in node.row.flags or node.peer.name.startswith(":"))]
        if homeless[1:]:
            raise Failure(f"several members have lost their address. Give one of these IDs: {' '.join(node.id for node in homeless)}")
        old = next(iter(homeless), None)
    if not present_shard(cluster, new) and (not old or old.id not in cluster.members):
        raise Failure(f"no other member has the address or ID {job.args.old}. pollis-status lists the members")
    return old


def shard_to_repair(job: Job, old: Node | None, new: Node) -> Shard:
    cluster = job.cluster
    if old and old.id in cluster.members:
        shard = cluster.shard_of([old])
        if shard.slots or shard.replicas:
            return shard
    if cluster.contact.in_set:
        return cluster.serving()[0]
    if job.args.shard:
        return cluster.shard_of([cluster.member(job.args.shard)])
    if found := present_shard(cluster, new) or (old and cluster.former_shard(old)):
        return found
    raise Failure(f"the members do not tell which shard {old} was in. Name one of its nodes with --shard")


def set_list(job: Job, shard: Shard, old: Node | None, new: Node) -> str:
    """Returns the directive replica-set with the new node in place of the old one."""
    if old and not old.error:
        raise Failure(f"{old} still runs. Stop it first: a primary then hands over, and the set goes on with two nodes")
    name, *listed = shard.primary.setting("replica-set").split()
    if new.info["replica_set_name"] != name:
        raise Failure(f"{new} has the directive of the set {new.info['replica_set_name']}, not of {name}")
    running = {node.bus[:2] for node in [*shard.nodes, new] if not node.error} | set(resolve(job.args.new))
    stale = [entry for entry in listed if not running & set(resolve(entry))]
    if any({new.bus[:2], *resolve(job.args.new)} & set(resolve(entry)) for entry in listed):
        stale = []  # the new node has its entry, so any other is that of a member that is only down
    if stale[1:]:
        raise Failure(f"no running member has the addresses {' and '.join(stale)}. Change replica-set with the command set")
    own = next((entry for entry in new.setting("replica-set").split()[1:] if set(resolve(entry)) & set(resolve(job.args.new))), None)
    return " ".join([name, *(own or endpoint(*new.bus[:2]) if entry in stale else entry for entry in listed)])


def change_lists(job: Job, nodes: list[Node], listing: str) -> None:
    def change(node: Node) -> None:
        node.ask("CONFIG", "SET", "replica-set", listing)
        node.save()

    job.until(lambda: each(nodes, change), look=False)


def mark_of(old: Node) -> str:
    """A script in the new node's cache tells a repeated command that the node has joined in place of old. It is never run."""
    return f"return 'pollis-cluster: replaces {old.id}'"


def has_mark(new: Node, old: Node) -> bool:
    try:
        return bool(new.ask("SCRIPT", "EXISTS", hashlib.sha1(mark_of(old).encode()).hexdigest(), kind=list) == [b":1"])
    except Refused:
        return False


def replace(job: Job) -> str:
    cluster = job.enter_cluster(also_a_set=True)
    (new,) = cluster.invite([job.args.new])
    old = find_old(job, new)
    cluster.leaving = {old.id} if old else set()
    shard = await_primary(job, shard_to_repair(job, old, new).nodes)
    outfit = prepare(job, shard, new, without=old)
    is_known = bool(old and any(old.id in node.view for node in cluster.members.values()))
    if old and old in shard.nodes and new in shard.nodes and not old.error and not has_mark(new, old):
        check_can_spare(job, shard, old)
        job.notes.append(f"{new} is in this shard already, so the shard will have one node fewer")
    listing = set_list(job, shard, old, new) if new.in_set else ""
    steps = [*outfit.steps, *[f"Set replica-set to {listing}"] * bool(listing), f"Add {new} to the shard of {shard}, and wait for its sync"]
    if old:
        steps += [f"Let a replica take over from {old}"] * (old is shard.primary) + [f"Make all members forget {old}"] + [f"Reset {old}"] * (not old.error)
    job.announce(steps)
    if old and not old.error and new not in shard.nodes:
        with contextlib.suppress(Refused):
            new.ask("SCRIPT", "LOAD", mark_of(old))
    outfit.apply()
    if listing:
        change_lists(job, [node for node in dict.fromkeys([*shard.nodes, new]) if not node.error], listing)
    else:
        joining.introduce(job, [new])
    attach(job, shard, new)
    remark = ""
    if old:
        leaving.hand_over(job, old, [node for node in dict.fromkeys([new, *shard.nodes]) if node is not old])
        leaving.linger(job, [old] if not old.error and old.id in cluster.members else [])
        remark = leaving.dismiss(job, [old])
    job.until(lambda: conditions.need_copies(cluster.shard_of([new]), [node for node in cluster.staying() if not node.error]))
    if not is_known:
        return (f"No member has the address or ID {job.args.old}. It has been removed already, or the name is wrong. "
                f"{new} is in the shard of {cluster.shard_of([new])}.{remark}")
    return f"{new} has replaced {old} in the shard of {cluster.shard_of([new])}.{remark}"
