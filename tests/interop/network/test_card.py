"""What only a card shows, on the driver of tests/lab/card_driver. A fault that it finds is in the
node's log, and fails the test. The kernel's TCP checks the frames."""
import os

import pytest

from lab import NODE_IP, PORT, Connection, Node, fields, wait_until
from lab.loss import dropping
from lab.network import IPV6_READY

NODE_IPV6 = "fd00:77::2"
RING = 512  # tx-ring of both profiles


@pytest.fixture(params=["card", "offloads"])
def offloads(request, monkeypatch):
    monkeypatch.setenv("POLLIS_SHAPE", request.param)
    return request.param == "offloads"


def small_node(*options):
    return Node("--maxclients", "100", "--rx-mbufs", "4096", *options, memory=210)


def counter(client, name):
    return float(fields(client.call("INFO", "dpdk"))[name])


def check_spreading(address):
    """A wrong hash would send half of the connections to the wrong lcore. With the right one, a
    frame changes lcores only if its own was late."""
    with Connection((address, PORT), 20) as observer:
        before = counter(observer, "handed_on")
        for _ in range(64):
            with Connection((address, PORT), 20) as client:
                assert all(client.call("PING") == b"PONG" for _ in range(10))
        assert counter(observer, "handed_on") - before < 64 * 10 / 4


def test_both_ip_versions_use_the_cards_rss_and_offloads(offloads):
    with small_node("--ip", f"{NODE_IP}/24 {NODE_IPV6}/64") as node:
        node.space.ip("addr", "add", "fd00:77::1/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        assert "net_test_card, 2 queues" in node.log() and "RSS is on, frames arrive" in node.log()
        for address in (NODE_IP, NODE_IPV6):
            check_spreading(address)
            before = node.dpdk()
            with Connection((address, PORT), 20) as client:
                for size in (1, 1400, 20000, 100000, 1 << 20):
                    value = os.urandom(size)
                    assert client.call("SET", "value", value) == b"OK"
                    assert client.call("GET", "value") == value
            after = node.dpdk()
            for name in ("tx_segmented", "tx_zero_copy", "rx_coalesced"):
                assert (after[name] > before[name]) == offloads, name


def test_a_retransmission_leaves_the_mbuf_in_the_ring_alone(offloads):
    with small_node() as node, Connection((NODE_IP, PORT), 20) as client:
        def await_retransmission():
            before = node.dpdk()["retransmits"]
            wait_until(lambda: node.dpdk()["retransmits"] > before, "the reply is sent again")

        for value in (b"short", os.urandom(100000)):
            client.call("SET", "value", value)
            with dropping(f"tcp dport {client.socket.getsockname()[1]}"):
                client.send(("GET", "value"))
                await_retransmission()
            assert client.receive() == value


def test_a_value_that_the_ring_points_at_is_not_reused(offloads):
    with small_node(), Connection((NODE_IP, PORT), 20) as client:
        for _ in range(20):
            value = os.urandom(100000)
            client.call("SET", "value", value)
            assert client.call("GET", "value") == value
            client.call("SETRANGE", "value", 50000, "other")
        assert (counter(client, "pinned_bytes") > 0) == offloads
        for _ in range(RING):
            client.call("PING")
        wait_until(lambda: counter(client, "pinned_bytes") == 0, "the ring has let go of the values")


def test_values_in_the_overdraft_are_copied(offloads):
    """The overdraft is not EAL's memory. A script that has begun to write runs to its end."""
    size, count = 100000, 1400
    with small_node() as node, Connection((NODE_IP, PORT), 60) as client:
        client.call("EVAL", f"for i = 1, {count} do redis.call('setrange', i, {size - 1}, 'x') end", 0)
        assert node.redis().info("memory")["mem_overdraft_used"] > 10 * size
        for key in (1, *range(count - 10, count + 1)):
            assert client.call("GET", key) == bytes(size - 1) + b"x"
        assert (counter(client, "tx_zero_copy") > 0) == offloads
