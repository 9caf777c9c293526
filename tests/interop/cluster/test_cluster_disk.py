"""A disk that takes 500 ms for every fsync: heartbeats go on, and what must be on disk waits."""
import time

from lab import Cluster, check, wait_until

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
