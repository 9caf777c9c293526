"""Three primaries with cluster-shard-timeout and the default node timeout. The first has replicas.

    with watched_shard(750) as lab:     # 1 has the replica 4; 2 and 3 vote
        lab.network.cut(between(1, [4]))
"""
import contextlib
import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from lab import Cluster, Routers, Who, fields, wait_until
from lab.cluster import Ranges

PRIMARY, VOTERS, REPLICA = 1, (2, 3), 4
TAG = "{b}"  # of keys in the first shard
SLOTS: Ranges = {1: (0, 5460), 2: (5461, 10922), 3: (10923, 16383)}
VOTER_START_S = 4  # DETECTOR_MEMORY_MS: a voter gives no answers for so long after its start


def between(one: Who, others: Iterable[Who]) -> list[tuple[Who, Who]]:
    """Both directions, for Routers.cut()."""
    return [pair for other in others if other != one for pair in ((one, other), (other, one))]


def total(lab: Cluster, counter: str, nodes: Iterable[Who]) -> int:
    return sum(lab.counters(who)[counter] for who in nodes)


def await_watched(lab: Cluster, primary: Who, replica: Who) -> None:
    """Waits until the replica is in sync, and all that take part in a suspicion know of it."""
    def is_in_sync() -> bool:
        info = fields(lab.text(replica, "INFO", "replication"))
        return (info.get("master_host"), info.get("master_link_status")) == (
            lab.address(primary)[0], "up")

    wait_until(is_in_sync, f"{replica} follows {primary}", 60)
    wait_until(lambda: all(lab.flags(who, replica) == {"slave"} for who in (primary, *VOTERS)),
               f"{replica} is known as a replica", 60)


@contextlib.contextmanager
def watched_shard(timeout_ms: int, options: Sequence[str] = (), **more: Any) -> Iterator[Cluster]:
    """more: for Cluster."""
    directives = ["--cluster-node-timeout", "15000", "--cluster-shard-timeout", str(timeout_ms),
                  "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0", *options]
    with Cluster(4, options=directives, network=Routers, **more) as lab:
        started = time.monotonic()
        lab.form(SLOTS, {REPLICA: PRIMARY})
        await_watched(lab, PRIMARY, REPLICA)
        wait_until(lambda: timeout_ms == 0 or lab.counters(REPLICA)["cluster_longest_beat_gap_ms"] > 0,
                   "the replica gets beats")
        time.sleep(max(0, started + VOTER_START_S - time.monotonic()))
        yield lab
