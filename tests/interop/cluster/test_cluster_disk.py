"""A disk that takes 500 ms for every fsync: heartbeats go on, and what must be on disk waits."""
import time

import pytest

from lab import Cluster, Connection, check, wait_until

FSYNC_MS = 500


def form_on_a_slow_disk():
    """Forms a cluster of three. Returns the longest turn of a control lcore in microseconds."""
    with Cluster(3, environment={"POLLIS_TEST_FSYNC_DELAY_MS": str(FSYNC_MS)}) as lab:
        started = time.monotonic()
        check(lab.cli(1, "CLUSTER", "ADDSLOTSRANGE", "0", "5000") == "OK", "ADDSLOTSRANGE")
        waited = time.monotonic() - started
        check(waited > 0.4, f"the reply came after {waited:.2f} s, before the slots were on disk")
        for i, first, last in ((2, 5001, 10000), (3, 10001, 16383)):
            check(lab.cli(i, "CLUSTER", "ADDSLOTSRANGE", str(first), str(last)) == "OK", "ADDSLOTSRANGE")
        for i in (2, 3):
            check(lab.cli(1, "CLUSTER", "MEET", f"10.78.0.{10 + i}", "6379") == "OK", "MEET")
        wait_until(lambda: all(lab.info(i)["cluster_state"] == "ok" for i in (1, 2, 3)), "the cluster is ok", 25)
        saves = lab.counters(1)["cluster_saves"]
        check(saves >= 2, f"only {saves} saves")
        check(not any("fail" in flags or "fail?" in flags for _, flags, _, _ in lab.nodes(1).values()), "nobody was suspected")
        return max(lab.counters(i)["control_longest_turn_us"] for i in (1, 2, 3))


def test_a_slow_disk_delays_replies_but_not_the_control_lcore():
    longest = form_on_a_slow_disk()
    check(longest < FSYNC_MS * 1000, f"a turn of {longest} us was long enough to contain an fsync")


@pytest.mark.parametrize("counts", [(2, 0), pytest.param((0, 2), marks=pytest.mark.long)], ids=["pollis", "valkey"])
def test_a_new_role_is_told_on_a_link_that_comes_up_during_its_save(counts):
    """No heartbeat makes up for it here, as in a large cluster, where gossip postpones them."""
    options = ["--cluster-node-timeout", "600000", "--enable-debug-command", "yes"]
    with Cluster(*counts, options, {"POLLIS_TEST_FSYNC_DELAY_MS": str(FSYNC_MS)}, version="valkey-9.1") as lab:
        primary, replica = lab.everybody()
        lab.form({primary: (0, 16383)})
        for who in lab.everybody():
            lab.ask(who, "DEBUG", "DISABLE-CLUSTER-RANDOM-PING", 1)
        primary_id = lab.ask(primary, "CLUSTER", "MYID")
        lab.ask(replica, "DEBUG", "DISABLE-CLUSTER-RECONNECTION", 1)
        lab.ask(replica, "DEBUG", "CLUSTERLINK", "KILL", "TO", primary_id)
        with Connection(lab.address(replica), 20) as admin:
            admin.send(("CLUSTER", "REPLICATE", primary_id))
            wait_until(lambda: lab.flags(replica, replica) == {"slave"}, "the role is decided")
            lab.ask(replica, "DEBUG", "DISABLE-CLUSTER-RECONNECTION", 0)
            check(admin.receive() == b"OK", "the role is saved")
        wait_until(lambda: lab.flags(primary, replica) == {"slave"}, "the primary knows its replica")


def test_with_appendfsync_always_a_mark_is_synced_before_the_reply():
    with Cluster(2, 0, ("--appendonly", "yes", "--appendfsync", "always")) as lab:
        lab.form({1: (0, 8191), 2: (8192, 16383)})
        source = lab.cli(1, "CLUSTER", "MYID")
        for slot in range(10):
            saves = lab.counters(2)["cluster_saves"]
            assert lab.cli(2, "CLUSTER", "SETSLOT", str(slot), "IMPORTING", source) == "OK"
            assert lab.counters(2)["cluster_saves"] > saves
