"""A node on a tap with more data lcores than the driver has queues."""
import os

import pytest

from lab import Node


@pytest.mark.parametrize("data_lcores", [5, 15])
def test_all_data_lcores_serve_on_a_tap(data_lcores, monkeypatch):
    cores = sorted(os.sched_getaffinity(0))
    monkeypatch.setenv("POLLIS_LCORES",
                       ",".join(f"{i}@{cores[i % len(cores)]}" for i in range(data_lcores + 1)))
    with Node() as node:
        assert node.dpdk()["data_lcores"] == data_lcores
        clients = [node.redis() for _ in range(4 * data_lcores)]
        assert [client.incr("n") for client in clients] == list(range(1, len(clients) + 1))
