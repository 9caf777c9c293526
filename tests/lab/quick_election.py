"""A shard whose primary crashes. With NEVER, only a quick election can replace it in time."""
import re
import signal
import time
from collections.abc import Collection, Sequence

from lab import Cluster, Connection, Down, Refusal, Who, check, wait_until
from lab.background import Background
from lab.cluster import Ranges
from lab.measure.failover_probe import last_failover, ready_shard

NEVER = ("--cluster-node-timeout", "600000", "--cluster-ping-interval", "200")
SYNC_AT_ONCE = ("--repl-diskless-sync-delay", "0")
THIRDS: Ranges = {1: (0, 5460), 2: (5461, 10922), 3: (10923, 16383)}
NEW_LINK_S = 1
SAVE_DELAY = "POLLIS_TEST_FSYNC_DELAY_MS"
KEY = "{b}n"  # of the first of three primaries


class Counter(Background):
    """Increments KEY at one node, until that has gone."""

    def __init__(self, address: tuple[str, int]) -> None:
        super().__init__("counter")
        self.connection = Connection(address, 20)
        self.acknowledged = 0

    def turn(self) -> None:
        self.acknowledged = self.connection.call("INCR", KEY)

    def hang_up(self) -> None:
        self.connection.close()


def role(lab: Cluster, who: Who) -> bytes:
    return bytes(lab.ask(who, "ROLE")[0])


def form(lab: Cluster, primaries: Sequence[Who], replicas: Sequence[Who]) -> None:
    lab.create(*primaries)
    primary = lab.cli(primaries[0], "CLUSTER", "MYID")
    for replica in replicas:
        for who in (*primaries, *replicas):
            lab.cli(replica, "CLUSTER", "MEET", *map(str, lab.address(who)))
    for replica in replicas:
        wait_until(lambda: lab.cli(replica, "CLUSTER", "REPLICATE", primary) == "OK", "REPLICATE")
    await_shard(lab, primaries[0], replicas, primaries[1:])


def await_shard(lab: Cluster, primary: Who, replicas: Sequence[Who], voters: Sequence[Who]) -> None:
    primary_id = lab.cli(primary, "CLUSTER", "MYID")
    for who in (primary, *replicas, *voters):
        wait_until(lambda: len(lab.ask(who, "CLUSTER", "REPLICAS", primary_id)) == len(replicas),
                   f"{who} knows the shard", tolerate=(Refusal,))
    for replica in replicas:
        wait_until(lambda: b"connected" in lab.ask(replica, "ROLE") and
                   lab.counters(replica)["cluster_token_received"] > 0,
                   f"{replica} follows {primary}, and has its token")


def await_calm(lab: Cluster, primary: Who, replicas: Collection[Who]) -> None:
    """Waits until all nodes that run know the shard, and the primary has sent two more rounds of
    heartbeats. It needs no counter that only some releases have."""
    def is_whole() -> bool:
        shard = ready_shard(lab.address(primary))
        return shard is not None and len(shard.replicas) == len(replicas)

    def pongs() -> int:
        return int(lab.info(primary)["cluster_stats_messages_pong_received"])

    wait_until(is_whole, f"{replicas} follow {primary}", 60, every=0.1, tolerate=(Down, Refusal))
    enough = pongs() + 2 * len(lab.everybody())
    wait_until(lambda: pongs() >= enough, f"{primary} exchanges heartbeats")
    wait_until(is_whole, "nodes that have connected meanwhile are ready", 60, tolerate=(Down, Refusal))


def cause(lab: Cluster, winner: Who) -> str:
    """Waits until the node has reported the election of its present epoch, and returns the cause."""
    def reported() -> str:
        last = last_failover(lab.address(winner))
        return last["cause"] if last["epoch"] == lab.info(winner)["cluster_my_epoch"] else ""

    return wait_until(reported, f"{winner} reports its election")


def slow_saves(lab: Cluster, delay_ms: int, *nodes: Who) -> None:
    """Restarts Pollis nodes, so that each of their saves of nodes.conf takes so much longer.

    Returns when their links are no longer new. A voter takes a link that came up just before a
    crash for that of a restarted primary, and does not renew the evidence then.
    """
    def has_old_links() -> bool:
        ages = [time.time() - link[link.index(b"create-time") + 1] / 1000
                for link in lab.ask(who, "CLUSTER", "LINKS")]
        return len(ages) == 2 * (len(lab.everybody()) - 1) and min(ages) > NEW_LINK_S

    for who in nodes:
        lab.kill(who, signal.SIGTERM)
    lab.environment[SAVE_DELAY] = str(delay_ms)
    lab.start(*nodes)
    del lab.environment[SAVE_DELAY]
    for who in nodes:
        wait_until(has_old_links, f"{who} is linked again", 60, tolerate=(Down,))


def crash_under_writes(lab: Cluster, primary: Who, replicas: Sequence[Who],
                       ending: str = "reset") -> Who:
    """Returns the successor, which has every acknowledged write. ending matches the client's error."""
    counter = Counter(lab.address(primary))
    counter.start()
    wait_until(lambda: counter.acknowledged > 0, "writes are acknowledged")
    lab.kill(primary)
    counter.join(20)
    check(isinstance(counter.error, Down) and re.search(ending, str(counter.error)),
          f"the client learns of the crash: {counter.error!r}")
    winner = wait_until(lambda: [r for r in replicas if role(lab, r) == b"master"],
                        "a replica is elected")[0]
    count = wait_until(lambda: lab.ask(winner, "INCR", KEY), "it serves", tolerate=(Refusal,))
    check(count - counter.acknowledged in (1, 2), f"{count} follows {counter.acknowledged}")
    return winner
