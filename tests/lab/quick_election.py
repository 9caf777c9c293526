"""A shard whose primary crashes. With NEVER, only a quick election can replace it in time."""
import re
from collections.abc import Sequence

from lab import Cluster, Connection, Down, Refusal, Who, check, wait_until
from lab.background import Background

NEVER = ("--cluster-node-timeout", "600000", "--cluster-ping-interval", "200")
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
