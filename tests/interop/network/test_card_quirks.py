"""What DPDK allows a card, and a tap never does: the quirks of tests/lab/card_driver/card.h."""
import contextlib
import os
import socket

import pytest

from interop.network.test_card import NODE_IPV6, check_spreading, counter, small_node
from lab import BUILD, NODE_IP, PORT, Connection, Node, wait_until
from lab.network import IPV6_READY
from lab.service_address import SERVICE_IP6, ServiceSet, Wires6

SIZES = (100, 300, 5000, 300000)


@pytest.fixture
def card(monkeypatch):
    def choose(quirks, shape="offloads"):
        monkeypatch.setenv("POLLIS_SHAPE", shape)
        monkeypatch.setenv("POLLIS_CARD_QUIRKS", quirks)
    return choose


@contextlib.contextmanager
def dual_stack_node():
    with small_node("--ip", f"{NODE_IP}/24 {NODE_IPV6}/64") as node:
        node.space.ip("addr", "add", "fd00:77::1/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        yield node


def echo(address):
    """Returns whether the card has cut replies into segments. The first INFO may be one of them."""
    with Connection((address, PORT), 20) as client:
        before = counter(client, "tx_segmented")
        for value in map(os.urandom, SIZES):
            assert client.call("ECHO", value) == value
        return counter(client, "tx_segmented") > before + 1


@pytest.mark.parametrize("shape", ["card", "offloads"])
def test_offloads_that_the_driver_has_only_for_ipv4_are_used_only_there(card, shape):
    card("ipv4-only", shape)
    with dual_stack_node() as node:
        assert not echo(NODE_IPV6)
        assert echo(NODE_IP) == (shape == "offloads")
        assert "refuses tx-tcp-checksum for IPv6," in node.log()
        assert ("refuses tcp-segmentation for IPv6," in node.log()) == (shape == "offloads")


@pytest.mark.parametrize("quirk, in_use", [("no-offloads", "; unused: tx-tcp-checksum tcp-segmentation"),
                                           ("zero-sum", " tcp-segmentation zero-copy; unused: tx-tcp-checksum")])
def test_an_offload_is_off_if_the_driver_refuses_or_changes_its_frames(card, quirk, in_use):
    card(quirk)
    with dual_stack_node() as node:
        for address in (NODE_IP, NODE_IPV6):
            assert echo(address) == (quirk == "zero-sum")
        assert f"offloads in use: rx-ipv4-checksum rx-tcp-checksum tcp-coalescing{in_use}\n" in node.log()


def test_frames_that_the_card_does_not_vouch_for_are_verified(card):
    card("unsure")
    with dual_stack_node() as node:
        for address in (NODE_IP, NODE_IPV6):
            echo(address)
        assert not any(count for name, count in node.dpdk().items() if name.startswith("drop_") and "checksum" in name)


def test_a_ring_is_filled_and_restarted_while_clients_hoard_mbufs(card, tmp_path):
    card("rx-ring")
    faults = ["env", f"LD_PRELOAD={BUILD}/tests/faulty_port.so", f"POLLIS_PORT_FAULTS={tmp_path}"]
    with Node("--maxclients", "300", "--rx-mbufs", "2600", memory=300, prefix_command=faults) as node, \
            Connection((NODE_IP, PORT), 60) as client, contextlib.ExitStack() as hoarders:
        client.call("SET", "value", os.urandom(8000))
        for _ in range(200):
            hoarder = hoarders.enter_context(socket.socket())
            hoarder.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
            hoarder.connect((NODE_IP, PORT))
            hoarder.sendall(b"GET value\r\n" * 20)
        wait_until(lambda: node.dpdk()["data_mbufs_in_use"] > 2000, "few mbufs are left")
        (tmp_path / "reset").touch()
        wait_until(lambda: "Port 0 was restarted" in node.log(), "the rings are full again")
        for value in map(os.urandom, SIZES):
            assert client.call("ECHO", value) == value


def test_only_one_thread_at_a_time_controls_the_port(card):
    """A service address needs another multicast group, while the counters are being read."""
    card("mailbox", "card")
    group = "card: group 33:33:FF:" + socket.inet_pton(socket.AF_INET6, SERVICE_IP6)[-3:].hex(":").upper()
    with ServiceSet(network=Wires6) as lab:
        wait_until(lambda: all(group in lab.log(who) for who in (1, 2, 3)), "each card has the group")
        assert lab.ask_service("PING") == b"PONG"


def test_the_rss_table_is_written_again_after_a_silent_reset(card, tmp_path, monkeypatch):
    card("", "card")
    monkeypatch.setenv("POLLIS_CARD_RESET", str(tmp_path / "reset"))
    with small_node() as node:
        check_spreading(NODE_IP)
        (tmp_path / "reset").touch()
        wait_until(lambda: "Its RSS table was written again" in node.log(), "the node notices the reset")
        check_spreading(NODE_IP)
