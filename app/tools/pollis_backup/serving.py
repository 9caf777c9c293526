"""Checks that the primaries serve, so that their keys are the cluster's.

A primary that is cut off still claims its slots after a replica has taken them. It reports that the cluster is down only after a
timeout. Until then, the signs are that its replicas do not confirm it, and that its lease has ended or its epoch is old.
"""
from __future__ import annotations

import argparse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from pollis_backup.report import Failure, refuse
from pollis_backup.shards import THREADS_MAX, Info, Link, Shard, parse_info
from pollis_tool import SLOT_COUNT


def read_state(shard: Shard, args: argparse.Namespace) -> Info:
    with Link(shard.peer, args) as link:
        info = link.info("replication")
        try:
            return info | (parse_info(link.ask("CLUSTER", "INFO")) if shard.peer.node_id else {})
        except Failure as error:
            if not str(error.__cause__).startswith("NOPERM"):
                raise
    return info


def doubts(shard: Shard, state: Info, newest_epoch: int) -> Iterator[str]:
    """Slots without an owner put the cluster down too, but they are no reason to doubt the owners of the others."""
    if state.get("master_link_status") == "down":
        yield f"{shard.address} is a replica that has lost its primary."
    elif state.get("cluster_state") == "fail" and int(state["cluster_slots_assigned"]) == SLOT_COUNT:
        yield f"{shard.address} does not serve: it reports that the cluster is down."
    elif state.get("sync_lease_ms") == "0" and 2 * shard.followers < int(state["sync_set_size"]):
        yield f"{shard.address} may have been replaced: its lease has ended, and too few of its replicas answer."
    elif shard.followers < shard.replicas and int(state.get("cluster_current_epoch", newest_epoch)) < newest_epoch:
        yield f"{shard.address} may have been replaced: a replica does not answer, and other primaries know of a later election."


def check_serving(shards: list[Shard], args: argparse.Namespace) -> list[str]:
    """Returns warnings. With --force, it returns the doubts among them."""
    with ThreadPoolExecutor(THREADS_MAX) as pool:
        states = list(pool.map(lambda shard: read_state(shard, args), shards))
    newest_epoch = max(int(state.get("cluster_current_epoch", 0)) for state in states)
    warnings = [doubt for shard, state in zip(shards, states) for doubt in doubts(shard, state, newest_epoch)]
    if not args.force:
        refuse(warnings, "Its keys may be outdated. Save through a node that serves, or use --force if this may be the last copy.")
    warnings += [f"no replica of {shard.address} has answered." for shard in shards if shard.replicas and not shard.followers]
    if any(shard.peer.node_id and "cluster_state" not in state for shard, state in zip(shards, states)):
        warnings.append("the state of the cluster was not checked. Allow this user +cluster|info.")
    return [f"Warning: {warning}" for warning in warnings]
