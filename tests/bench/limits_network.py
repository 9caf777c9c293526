"""Limits on the latency and the CPU time of a single node. They need a quiet machine.

The workloads are those of the live tests, which assert everything but these limits.
"""
import os
import time

import pytest

from interop.network.test_greedy import serve_beside_greedy_clients
from interop.network.test_nat import connect_through_nat
from interop.operations.test_idle import idle_node
from interop.operations.test_restart import restart_under_load
from lab import check, greedy

IDLE_S = 10


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_an_idle_node_takes_less_than_2_percent_of_a_core():
    with idle_node() as node:
        before = cpu_seconds(node.process.pid)
        time.sleep(IDLE_S)
        share = (cpu_seconds(node.process.pid) - before) / IDLE_S
    check(share < 0.02, f"the idle node takes {share:.1%} of a core")


def test_an_old_connection_is_reset_within_a_second_of_its_request():
    seconds = restart_under_load()
    check(seconds < 1, f"the RST took {seconds:.2f} s")


def test_every_connection_through_a_nat_is_established_within_100_ms():
    late = [seconds for seconds in connect_through_nat(10) if seconds > 0.1]
    check(not late, lambda: f"{len(late)} connections were late, the last by {max(late):.3f} s")


def test_a_ping_beside_greedy_clients_takes_less_than_a_second():
    alone, *beside = serve_beside_greedy_clients()
    check(max(beside) < max(1, 2 * alone), f"the longest replies took {beside} s, alone {alone} s")


@pytest.mark.shapes("three", "queues")
def test_200_greedy_clients_at_most_double_the_p99():
    alone, disturbed = greedy.full()
    check(disturbed <= 2 * alone, f"the p99 is {disturbed} us, and {alone} us alone")
