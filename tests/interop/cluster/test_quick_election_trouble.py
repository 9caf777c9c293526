"""Quick elections with slow disks, busy or failing replicas, and a second crash. The node timeout is
so long that no test could pass by it."""
import contextlib
import itertools
import os

import pytest

from lab import Cluster, Connection, Down, Refusal, stays, wait_until
from lab.background import Background, running
from lab.measure.failover_probe import last_failover
from lab.quick_election import KEY, NEVER, SYNC_AT_ONCE, THIRDS, await_calm, cause, role, slow_saves
from lab.sync_shard import sync_shard

WAIT_S = 60
long = pytest.mark.long


@contextlib.contextmanager
def shard(replicas, *options):
    """Node 1 is the primary, and 2 and 3 vote."""
    with Cluster(3 + len(replicas), options=(*NEVER, *SYNC_AT_ONCE, *options)) as lab:
        lab.form(THIRDS, dict.fromkeys(replicas, 1))
        await_calm(lab, 1, replicas)
        yield lab


def increment(lab, *nodes):
    """Waits until one of the nodes takes a write. Returns that node, and its reply."""
    def attempt():
        who = next(turns)
        return who, lab.ask(who, "INCR", KEY, seconds=WAIT_S)

    turns = itertools.cycle(nodes)
    return wait_until(attempt, f"one of {nodes} serves", WAIT_S, every=0.001, tolerate=(Refusal,))


def fail_saves(lab, who):
    with contextlib.suppress(FileNotFoundError):
        os.remove(lab.path(who, "rdb"))
    os.mkdir(lab.path(who, "rdb"))
    lab.ask(who, "CONFIG", "SET", "save", "3600 1")
    lab.ask(who, "BGSAVE")
    wait_until(lambda: "rdb_last_bgsave_status:err" in lab.text(who, "INFO", "persistence"),
               f"the save of {who} fails")


class Suitor(Background):
    """Keeps trying to write at one node, and counts what that acknowledges."""

    def __init__(self, lab, who):
        super().__init__(f"at {who}", pause_s=0.005)
        self.lab, self.who, self.writes = lab, who, 0

    def turn(self):
        with contextlib.suppress(Refusal, Down):
            self.lab.ask(self.who, "INCR", KEY)
            self.writes += 1


@long
def test_only_one_of_two_replicas_with_slow_disks_serves():
    """The one that stands first is slower, so the other can stand before it has heard of a win."""
    def settled():
        winners = [who for who in (4, 5) if role(lab, who) == b"master"]
        return len(winners) == 1 and b"connected" in lab.ask(9 - winners[0], "ROLE") and winners[0]

    with shard((4, 5)) as lab:
        for who, delay_ms in zip(sorted((4, 5), key=lambda who: lab.ask(who, "CLUSTER", "MYID")), (480, 300)):
            slow_saves(lab, delay_ms, who)
        await_calm(lab, 1, (4, 5))
        clients = {who: Suitor(lab, who) for who in (4, 5)}
        with running(*clients.values()):
            lab.kill(1)
            winner = wait_until(settled, "one replica follows the other", WAIT_S)
            wait_until(lambda: clients[winner].writes, "the winner serves")
        assert clients[9 - winner].writes == 0
        assert int(lab.ask(winner, "GET", KEY)) >= clients[winner].writes


@long
def test_a_replica_that_cannot_write_leaves_the_slots_to_the_restarted_primary():
    with shard((4,), "--appendonly", "yes") as lab:
        increment(lab, 1)
        fail_saves(lab, 4)
        await_calm(lab, 1, (4,))
        lab.kill(1)
        stays(lambda: role(lab, 4) == b"slave", "node 4 does not stand", 1)
        lab.start(1)
        assert increment(lab, 1, 4) == (1, 2)


@long
def test_a_replica_stands_when_its_long_command_has_ended():
    with shard((4,), "--enable-debug-command", "yes") as lab, Connection(lab.address(4), WAIT_S) as sleeper:
        sleeper.send(("DEBUG", "SLEEP", 3))
        increment(lab, 1)
        lab.kill(1)
        assert sleeper.receive() == b"OK"
        assert increment(lab, 4) == (4, 2)
        assert cause(lab, 4) == "crash_notice"


@long
def test_an_election_outlasts_the_slow_saves_of_its_voters():
    with shard((4,)) as lab:
        slow_saves(lab, 2200, 2, 3)
        await_calm(lab, 1, (4,))
        increment(lab, 1)
        lab.kill(1)
        assert increment(lab, 4) == (4, 2)
        assert cause(lab, 4) == "crash_notice"


def test_a_winner_redirects_no_reader_while_it_saves_its_role():
    with shard((4,)) as lab:
        slow_saves(lab, 100, 4)
        await_calm(lab, 1, (4,))
        increment(lab, 1)
        with Connection(lab.address(4), WAIT_S) as reader:
            reader.call("READONLY")
            wait_until(lambda: reader.call("GET", KEY) == b"1", "the replica has the key")
            lab.kill(1)
            wait_until(lambda: reader.call("GET", KEY) == b"1" and "Failover complete" in lab.log(4),
                       "the replica takes over", WAIT_S, every=0.01)


def test_a_blocked_reader_waits_on_while_a_winner_saves_its_role():
    with shard((4,)) as lab:
        slow_saves(lab, 300, 4)
        await_calm(lab, 1, (4,))
        with Connection(lab.address(4), WAIT_S) as reader:
            reader.call("READONLY")
            reader.send(("XREAD", "BLOCK", 0, "STREAMS", KEY, 0))
            wait_until(lambda: b"blocked_clients:1" in lab.ask(4, "INFO", "clients"), "the reader waits")
            lab.ask(4, "CLUSTER", "FAILOVER")
            wait_until(lambda: "Failover complete" in lab.log(4), "the replica takes over", WAIT_S)
            lab.ask(4, "XADD", KEY, "1-1", "f", "v")
            assert reader.receive() == [[KEY.encode(), [[b"1-1", [b"f", b"v"]]]]]


def test_a_winner_keeps_the_readers_of_a_primary_that_has_timed_out():
    """Only this election needs the node timeout, since it flags the primary as failed."""
    def serves_all():
        assert reader.call("GET", KEY) is None
        try:
            return lab.ask(4, "GET", KEY) is None
        except Refusal as refusal:
            refusals.append(str(refusal))
            return False

    refusals = []
    with shard((4,), "--cluster-require-full-coverage", "no") as lab:
        slow_saves(lab, 300, 4)
        await_calm(lab, 1, (4,))
        with Connection(lab.address(4), WAIT_S) as reader:
            reader.call("READONLY")
            lab.strike("stop", 1)
            for who in (2, 3, 4):
                lab.ask(who, "CONFIG", "SET", "cluster-node-timeout", 3000)
            wait_until(serves_all, "the replica takes over", WAIT_S, every=0.01)
        assert "CLUSTERDOWN Hash slot not served" in refusals, "others are not sent to the failed node"


@pytest.mark.alone
@pytest.mark.quiet
def test_a_winner_that_crashes_at_its_first_write_is_replaced():
    """Its own write may have reached no other node. The sibling then stands only if the notice comes
    within 100 ms of the winner's last frame, for which the keeper needs a free core."""
    with shard((4, 5)) as lab:
        increment(lab, 1)
        lab.kill(1)
        first, _ = increment(lab, 4, 5)
        lab.kill(first)
        second, count = increment(lab, 9 - first)
        assert count in (2, 3)
        assert cause(lab, second) == "crash_notice"


@long
def test_a_takeover_from_a_failing_disk_is_not_reported_as_manual():
    with sync_shard(voters=0, timeout_ms=1500) as members:
        lab, (primary, *replicas) = members.lab, members.settle()
        fail_saves(lab, primary)
        winner, _ = increment(lab, *replicas)
        assert cause(lab, winner) == "disk_error"
        assert "user request" not in lab.log(winner)


@long
def test_a_recovery_without_voters_reports_the_time_of_its_detection():
    with sync_shard("--keeper-timeout", "0", voters=0, timeout_ms=1500) as members:
        lab, (primary, *replicas) = members.lab, members.settle()
        lab.kill(primary)
        winner, _ = increment(lab, *replicas)
        assert cause(lab, winner) == "recovery"
        assert float(last_failover(lab.address(winner))["detect_ms"]) >= 1500
