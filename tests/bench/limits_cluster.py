"""Speed limits of the cluster and of replication. They need a quiet machine.

The workloads are those of the live tests, which assert everything but these limits.
"""
from interop.cluster.test_cluster_disk import form_on_a_slow_disk
from interop.cluster.test_migrate import only_writers_wait, source_and_targets
from interop.replication import test_newer_primaries as newer
from lab import check

TURN_US_MAX = 5000
ATTEMPTS = 3  # a turn is measured in wall time, so another process can spoil a single run


def test_a_control_turn_takes_less_than_5_ms_on_a_slow_disk():
    turns = []
    for _ in range(ATTEMPTS):
        turns.append(form_on_a_slow_disk())
        if turns[-1] < TURN_US_MAX:
            break
    check(turns[-1] < TURN_US_MAX, f"the longest turns of the control lcore took {turns} us")


def test_more_than_100_calls_a_second_are_served_beside_a_silent_migrate_target():
    with source_and_targets() as (lab, ours, host):
        served = only_writers_wait(lab, ours, host)
    check(served > 100, f"only {served} calls were served")


def test_the_first_ack_is_repeated_within_500_ms():
    with newer.greeted_replica() as (_, _, primary):
        primary.whole(newer.FILE)
        seconds = newer.first_ack_is_said_again(primary)
    check(seconds < 0.5, f"the second ACK came after {seconds:.2f} s")


def test_each_wait_before_a_full_sync_is_half_as_long_again_as_the_last():
    with newer.greeted_replica() as (node, client, primary):
        newer.newer_words(node, client, primary)
        gaps = newer.unknown_words(client, primary)
    check(all(after > 1.5 * before for before, after in zip(gaps, gaps[1:])), f"the waits: {gaps}")
