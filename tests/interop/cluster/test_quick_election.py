"""A crashed primary is replaced on its keeper's notice (cluster/RULES.md "Quick election"). The node timeout
is so long that no test could pass by it."""
import signal

import pytest

from lab import Cluster, Connection, Refusal, stays, wait_until
from lab.loss import dropping
from lab.quick_election import KEY, NEVER, await_shard, crash_under_writes, form, role
from lab.shared import Interfaces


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
    with Cluster(4, options=NEVER) as lab:
        form(lab, (1, 2, 3), (4,))
        lab.ask(1, "SET", KEY, 1)
        with dropping("tcp sport 6379", bridged=True), Connection(lab.address(1), 20) as client:
            client.send(("SET", KEY, 2), ("QUIT",))
            assert client.receive() == b"OK"
            lab.kill(1)
            wait_until(lambda: lab.counters(4)["cluster_crash_noticed"] == 1, "the notice arrives")
            stays(lambda: role(lab, 4) == b"slave", "it lacks the write", 0.5)
        with Connection(lab.address(4), 20) as reader:
            reader.call("READONLY")
            wait_until(lambda: reader.call("GET", KEY) == b"2", "the keeper delivers the write")
