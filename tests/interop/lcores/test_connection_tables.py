"""The data lcores divide the places for maxclients, and yet one of them can take all clients."""
import signal

import pytest

from lab import Cluster, Connection, Down
from lab.resp import fields

ONE, THREE = "(0,1)@(0,1)", "(0-3)@(0,1)"


def test_one_lcore_takes_all_clients_and_the_keeper_resets_them():
    with Cluster(1, options=["--maxclients", "300", "--lcore-ports", "7001"], lcores=lambda _: THREE, memory=512) as lab:
        clients = [Connection((lab.address(1)[0], 7002), 60) for _ in range(300)]
        for i, client in enumerate(clients):
            assert client.call("ECHO", i) == b"%d" % i
        lab.kill(1, signal.SIGKILL)
        for client in clients:
            with client, pytest.raises(Down, match="reset"):
                client.receive()


def test_further_lcores_add_little_to_the_cost_of_maxclients():
    with Cluster(4, lcores=lambda who: ONE if who < 3 else THREE, memory=768,
                 own_options=lambda who: [] if who % 2 else ["--maxclients", "100000"]) as lab:
        capacity = {who: int(fields(lab.ask(who, "INFO", "memory"))["mem_capacity"]) >> 20 for who in lab.everybody()}
        print(capacity)
        assert 0 < capacity[3] - capacity[4] < 1.5 * (capacity[1] - capacity[2])
