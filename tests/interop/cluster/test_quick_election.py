"""A crashed primary is replaced on its keeper's notice (cluster/RULES.md Q1 to Q5). The node timeout
is so long that no test could pass by it."""
import signal

import pytest

from lab import Cluster, Connection, Down, Refusal, Wires, stays, wait_until
from lab.background import Background
from lab.shared import Interfaces

NEVER = ("--cluster-node-timeout", "600000", "--cluster-ping-interval", "200")
KEY = "{b}n"  # of the first of three primaries


class Counter(Background):
    """Increments KEY at one node, until that has gone."""

    def __init__(self, address):
        super().__init__("counter")
        self.connection = Connection(address, 20)
        self.acknowledged = 0

    def turn(self):
        self.acknowledged = self.connection.call("INCR", KEY)

    def hang_up(self):
        self.connection.close()


def role(lab, who):
    return lab.ask(who, "ROLE")[0]


def form(lab, primaries, replicas):
    lab.create(*primaries)
    primary = lab.cli(primaries[0], "CLUSTER", "MYID")
    for replica in replicas:
        for who in (*primaries, *replicas):
            lab.cli(replica, "CLUSTER", "MEET", *map(str, lab.address(who)))
    for replica in replicas:
        wait_until(lambda: lab.cli(replica, "CLUSTER", "REPLICATE", primary) == "OK", "REPLICATE")
    await_shard(lab, primaries[0], replicas, primaries[1:])


def await_shard(lab, primary, replicas, voters):
    primary_id = lab.cli(primary, "CLUSTER", "MYID")
    for who in (primary, *replicas, *voters):
        wait_until(lambda: len(lab.ask(who, "CLUSTER", "REPLICAS", primary_id)) == len(replicas),
                   f"{who} knows the shard", tolerate=(Refusal,))
    for replica in replicas:
        wait_until(lambda: b"connected" in lab.ask(replica, "ROLE") and
                   lab.counters(replica)["cluster_token_received"] > 0,
                   f"{replica} follows {primary}, and has its token")


def crash_under_writes(lab, primary, replicas):
    """Returns the successor, which has every acknowledged write."""
    counter = Counter(lab.address(primary))
    counter.start()
    wait_until(lambda: counter.acknowledged > 0, "writes are acknowledged")
    lab.kill(primary)
    counter.join(20)
    assert isinstance(counter.error, Down) and "reset" in str(counter.error)
    winner = wait_until(lambda: next((r for r in replicas if role(lab, r) == b"master"), None),
                        "a replica is elected")
    count = wait_until(lambda: lab.ask(winner, "INCR", KEY), "it serves", tolerate=(Refusal,))
    assert count - counter.acknowledged in (1, 2)
    return winner


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two")
def test_a_crash_is_followed_by_an_election_and_no_other_shard_notices():
    with Cluster(5, options=NEVER) as lab:
        form(lab, (1, 2, 3), (4, 5))
        logged = len(lab.log(2))
        winner = crash_under_writes(lab, 1, (4, 5))
        wait_until(lambda: "fail" in lab.flags(2, 1), "the old primary is marked after the win")
        assert "Cluster state changed: fail" not in lab.log(2)[logged:]
        lab.start(1)
        await_shard(lab, winner, (1, 9 - winner), (2, 3))
        wait_until(lambda: lab.counters(9 - winner)["cluster_token_received"] > 1, "a new token")
        crash_under_writes(lab, winner, (1, 9 - winner))


def test_stock_voters_elect_on_a_notice():
    with Cluster(2, 2, version={"r2": "valkey-9.1"}, own_options=lambda who: (
            NEVER if isinstance(who, int) else NEVER[:2])) as lab:
        form(lab, (1, "r1", "r2"), (2,))
        crash_under_writes(lab, 1, (2,))
        for voter in ("r1", "r2"):
            wait_until(lambda: "fail" in lab.flags(voter, 1) and
                       lab.info(voter)["cluster_state"] == "ok", f"{voter} knows of the failover")


def test_with_sync_replication_on_shared_interfaces():
    with Cluster(5, options=(*NEVER, "--sync-replication", "yes"), network=Interfaces,
                 memory=320) as lab:
        form(lab, (1, 2, 3), (4, 5))
        wait_until(lambda: lab.ask(1, "SET", KEY, 0), "the shard is whole", tolerate=(Refusal,))
        wait_until(lambda: not any("nofailover" in lab.flags(9 - r, r) for r in (4, 5)),
                   "both replicas are members")
        crash_under_writes(lab, 1, (4, 5))


def test_no_election_without_a_crash_or_all_acknowledged_writes_or_the_directive():
    def stays_replica(why):
        stays(lambda: role(lab, 4) == b"slave", why, 0.5)

    def restart():
        tokens = lab.counters(4)["cluster_token_received"]
        lab.start(1)
        wait_until(lambda: lab.counters(4)["cluster_token_received"] > tokens and
                   b"connected" in lab.ask(4, "ROLE") and lab.ask(1, "INCR", KEY),
                   "the primary serves again", tolerate=(Refusal,))

    with Cluster(4, options=(*NEVER, "--appendonly", "yes", "--cluster-restart-handover", "no")) as lab:
        form(lab, (1, 2, 3), (4,))
        lab.kill(1, signal.SIGTERM)
        stays_replica("an orderly stop is no crash")
        assert lab.counters(4)["cluster_crash_noticed"] == 0
        restart()

        lab.ask(1, "CONFIG", "SET", "masterauth", "x", "requirepass", "x")
        with Connection(lab.address(1), 20) as client:
            client.call("AUTH", "x")
            client.call("CLIENT", "KILL", "TYPE", "replica")
            last = client.call("INCR", KEY)
        lab.kill(1)
        wait_until(lambda: lab.counters(4)["cluster_quick_ended_behind"] == 1, "it is behind")
        restart()
        assert lab.ask(1, "GET", KEY) == b"%d" % (last + 1)

        lab.ask(4, "CONFIG", "SET", "cluster-quick-election", "no")
        lab.kill(1)
        wait_until(lambda: lab.counters(4)["cluster_quick_ended_switched_off"] == 1, "it is off")
        stays_replica("cluster-quick-election is off")
        assert "fail" not in lab.flags(2, 1)


def test_the_notice_counts_a_write_whose_client_has_quit():
    with Cluster(4, options=(*NEVER, "--keeper-timeout", "60000"), network=Wires) as lab:
        form(lab, (1, 2, 3), (4,))
        lab.ask(1, "SET", KEY, 1)
        lab.strike("cut", 4)
        with Connection(lab.address(1), 20) as client:
            client.send(("SET", KEY, 2), ("QUIT",))
            assert client.receive() == b"OK"
        lab.kill(1)
        lab.recover("cut", 4)
        wait_until(lambda: lab.counters(4)["cluster_quick_ended_behind"] == 1, "it is behind")
