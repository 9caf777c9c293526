"""What must hold before members change or slots move. The manual's "While slots move" has the reasons."""
from __future__ import annotations

from collections.abc import Iterator, Sequence

from pollis_backup.report import Failure, slots_text
from pollis_backup.shards import key_counts
from pollis_cluster.acl import Accounts, differing, read_users, user_names
from pollis_cluster.job import NotYet, Working
from pollis_cluster.node import Node, Refused, each
from pollis_cluster.survey import Cluster, Shard
from pollis_tool import SLOT_COUNT, size

VALKEY, REDIS = "Valkey", "Redis"  # the protocols of atomic migration
FIRST_VERSIONS = {VALKEY: (9, 0), REDIS: (8, 4)}
VALKEY_PAUSE_MIN_MS = 5000
MEMORY_SHARE_MAX = 0.9


def need_answers(nodes: Sequence[Node]) -> None:
    for node in nodes:
        if isinstance(node.error, Refused):
            raise node.error
        if node.is_loading:
            raise Working(f"{node} is loading its keys")
        if node.error:
            raise NotYet(str(node.error))


def need_agreement(viewers: Sequence[Node], about: Sequence[Node]) -> None:
    """The viewers that answer know the role and the slots of these nodes."""
    for viewer in viewers:
        for node in about if not viewer.error else ():
            seen = viewer.view.get(node.id)
            if not seen:
                raise NotYet(f"{viewer} does not know {node}. If that lasts, check the bus ports, and look for \"Refused\" in both logs")
            if (seen.primary, seen.slots) != (node.row.primary, node.row.slots):
                raise NotYet(f"{viewer} has not heard of the role or the slots of {node}")
            if not node.error and {"fail", "fail?"} & set(seen.flags):
                raise NotYet(f"{viewer} does not reach {node}")


def need_calm(cluster: Cluster, shards: Sequence[Shard], spare_absent: bool) -> None:
    """The cluster is whole and agrees, and these shards have all their copies. spare_absent lets nodes without slots be down."""
    members = [node for node in cluster.members.values() if node.id not in cluster.in_transit or cluster.shard_of([node]).slots]
    present = [node for node in members if not (spare_absent and node.error and not node.row.slots)]
    try:
        need_answers(present)
    except NotYet as reason:
        raise type(reason)(f"{reason}\nSlots move only while all nodes run. Start it, or use replace, remove-replica or --force.") from reason
    for node in present:
        if node.row.open_slots:
            raise Failure(f"{node} is moving {slots_text(frozenset(node.row.open_slots))} key by key. "
                          "Wait for that reshard. If none is running, follow the remedy of pollis-status")
    need_agreement(present, present)
    if (owned := sum(last - first + 1 for node in present for first, last in node.row.slots)) != SLOT_COUNT:
        raise NotYet(f"the primaries have {owned} slots instead of {SLOT_COUNT}")
    need_service(present)
    for shard in shards:
        need_copies(shard, present)


def need_copies(shard: Shard, present: Sequence[Node]) -> None:
    for replica in shard.replicas:
        if replica in present and not replica.is_in_sync:
            raise (Working if replica.number("master_sync_in_progress") else NotYet)(f"{replica} is not in sync with {shard}")
    if shard.slots and shard.primary.info.get("sync_ready") == "0" and all(node in present for node in shard.nodes):
        raise NotYet(f"the shard of {shard} lacks a synchronous replica")


def need_service(nodes: Sequence[Node]) -> None:
    for node in nodes:
        if node.info.get("cluster_state") != "ok":
            raise NotYet(f"{node} does not serve (cluster_state:{node.info.get('cluster_state')})")


def protocols(node: Node) -> set[str]:
    name, version = node.server
    if name == "Pollis":
        return {VALKEY, REDIS}
    return {name} if tuple(int(part) for part in version.split(".")[:2]) >= FIRST_VERSIONS[name] else set()


def protocol_between(source: Node, target: Node) -> str:
    common = protocols(source) & protocols(target)
    if not common:
        raise Failure(f"slots cannot move atomically from {source} ({' '.join(source.server)}) to {target} ({' '.join(target.server)}). "
                      "Both need Pollis or Valkey 9, or both Pollis or Redis 8.4")
    return VALKEY if VALKEY in common else REDIS


def databases(node: Node) -> int:
    return int(node.setting("databases" if node.in_set else "cluster-databases") or 1)


def check_pair(source: Shard, target: Shard) -> None:
    """Fails if the keys could not arrive."""
    protocol = protocol_between(source.primary, target.primary)
    highest = max(key_counts(source.primary.info), default=0)
    if highest and protocol == REDIS:
        raise Failure(f"{source} has keys in database {highest}, and {target} runs Redis, which has only database 0")
    for node in target.nodes if highest else ():
        if not node.error and databases(node) <= highest:
            raise Failure(f"{source} has keys in database {highest}, which {node} lacks. Restart it with a greater cluster-databases")


def user_risks(source: Shard, target: Shard) -> Iterator[str]:
    model = Accounts.of(source.primary)
    nodes = [node for node in target.nodes if not node.error]
    for node, users in zip(nodes, each(nodes, read_users)):
        if names := differing(model.users, users, node.server == source.primary.server):
            yield f"{source} and {node} differ in these users, whose clients could be locked out: {user_names(names)}. Use copy-users"


def pair_risks(source: Shard, target: Shard) -> Iterator[str]:
    nodes = [node for node in source.nodes + target.nodes if not node.error]
    if len(versions := sorted({version for name, version in (node.server for node in nodes) if name == "Pollis"})) > 1:
        yield f"the shards of {source} and {target} run Pollis {' and '.join(versions)}. Finish the upgrade first"
    if source.is_synchronous and not target.is_synchronous:
        yield f"the shard of {source} has sync-replication, and that of {target} does not"
    if source.replicas and not target.replicas:
        yield f"{target} has no replica, so the keys would have only one copy"
    if all(node.server[0] == "Pollis" for node in (source.primary, target.primary)):
        return
    pause = "cluster-slot-migration-write-pause-timeout"
    for node in nodes:
        if node.server[0] == "Pollis" and int(node.setting("cluster-failback") or 0):
            yield f"{node} has cluster-failback, which must be 0 while Redis or Valkey nodes move slots"
        if node.server[0] == VALKEY and int(node.setting("cluster-manual-failover-timeout") or VALKEY_PAUSE_MIN_MS) < VALKEY_PAUSE_MIN_MS:
            yield f"{node} has a cluster-manual-failover-timeout below {VALKEY_PAUSE_MIN_MS}, so a late handover could discard writes"
    if source.primary.server[0] == REDIS and int(source.primary.setting(pause)) < int(target.primary.setting(pause)):
        yield f"{source} has a lower {pause} than {target}, so a late handover could discard writes"


def memory_risks(target: Shard, arriving: float) -> Iterator[str]:
    used = target.primary.counted_memory
    for node in target.nodes:
        for name in "maxmemory", "mem_capacity":
            if arriving and 0 < node.number(name) * MEMORY_SHARE_MAX < used + arriving:
                yield f"{node} would hold about {size(int(used + arriving))}, and its {name} is {size(node.number(name))}"
