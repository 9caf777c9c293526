"""Bonds of two virtual ports. tests/lab/lacp.py plays the switch."""
import os
import re
import select
import socket

import pytest

from lab import BUILD, NODE_IP, OPEN, PORT, Connection, Down, Node, became, check, run, shape, wait_until
from lab.lacp import Switch, open_raw
from lab.network import ETHTOOL_STXCSUM, offload_off
from lab.node import pollis_command


def member_argument():
    year, month = map(int, re.findall(r"\d+", run("pkg-config", "--modversion", "libdpdk").stdout)[:2])
    return "member" if (year, month) >= (23, 11) else "slave"


def cables(_):
    for near, far in (("node1", "link1"), ("node2", "link2"), ("dtap0", "uplink")):
        run("ip", "link", "add", near, "gso_max_segs", "1", "type", "veth", "peer", "name", far)
        for name in (near, far):
            if name != "dtap0":  # the kernel must not answer on the switch's and the node's ports
                run("ip", "link", "set", name, "arp", "off", "addrgenmode", "none")
            run("ip", "link", "set", name, "up")
    offload_off("dtap0", ETHTOOL_STXCSUM)


def bonded_node(*prefix):
    def command(node):
        members = [f"{member_argument()}=net_af_packet{n}" for n in (1, 2)]
        return [*prefix, f"{BUILD}/app/pollis", "--lcores", shape().lcores(), "--no-huge", "-m", "320", "--no-pci",
                "--file-prefix", node.name, "--vdev", "net_af_packet1,iface=node1",
                "--vdev", "net_af_packet2,iface=node2",
                "--vdev", ",".join(["net_bonding0,mode=4,xmit_policy=l34", *members]), "--",
                "--ip", f"{NODE_IP}/24", *OPEN, "--save", "", "--maxclients", "100", "--idle-mode", "adaptive"]

    return Node(command=command, prepare=cables)


def await_agreement(switch):
    wait_until(lambda: all(link.forwards() for link in switch.links),
               lambda: f"LACP brings up both links: {[vars(link) for link in switch.links]}", 60)


def ping():
    with Connection((NODE_IP, PORT), 10) as client:
        return client.call("PING") == b"PONG"


def test_an_lacp_bond_answers_and_keeps_sending_lacpdus_while_idle():
    with bonded_node() as node, Switch("uplink", ["link1", "link2"]) as switch:
        check("profile of net_bonding" in node.log() and "rings 2048/512" in node.log(), node.log())
        await_agreement(switch)
        for _ in range(8):  # by ARP, and over either link
            wait_until(ping, "the bond answers", tolerate=(Down,))
        switch.uplink_is_cut = True  # so the node has nothing else to send
        before = [link.received for link in switch.links]
        wait_until(lambda: all(link.received >= count + 3 for link, count in zip(switch.links, before)),
                   "the idle node sends LACPDUs on both links", 60)


@pytest.mark.long
def test_a_reset_of_a_member_restarts_the_bond(tmp_path):
    faulty = ["env", f"LD_PRELOAD={BUILD}/tests/faulty_port.so", f"POLLIS_PORT_FAULTS={tmp_path}"]
    with bonded_node(*faulty) as node, Switch("uplink", ["link1", "link2"]) as switch:
        await_agreement(switch)
        wait_until(ping, "the bond answers", tolerate=(Down,))
        with Connection((NODE_IP, PORT), 60) as client:
            value = os.urandom(100_000)
            client.call("SET", "key", value)
            (tmp_path / "reset").touch()  # of the port that registered last, which is a member
            wait_until(lambda: "was restarted" in node.log(), "the bond is restarted")
            check(client.call("GET", "key") == value, "the connection goes on")


@pytest.mark.long
def test_an_idle_node_announces_itself_when_a_members_link_changes():
    """As Linux does (num_grat_arp), so that switches stop sending to a link that has failed. The backup link
    fails here, because net_tap sends no event that would make the bond change its active link."""
    def command(node):
        bond = ",".join(["net_bonding0,mode=1,primary=net_tap0", *(f"{member_argument()}=net_tap{n}" for n in (0, 1))])
        return [*pollis_command(node.name, "net_tap0,iface=dtap0", shape().lcores(), 320)[:-1],
                "--vdev", "net_tap1,iface=backup", "--vdev", bond, "--",
                "--ip", f"{NODE_IP}/24", *OPEN, "--save", "", "--maxclients", "100", "--idle-mode", "adaptive"]

    def announced():
        frame = active.recv(2000) if select.select([active], [], [], 0)[0] else b""
        return frame[12:14] == b"\x08\x06" and frame[28:32] == frame[38:42] == socket.inet_aton(NODE_IP)

    with Node(command=command) as node, open_raw("dtap0") as active:
        wait_until(lambda: not became(announced, 3), "the announcements of the start are over")
        run("ip", "link", "set", "backup", "down")
        wait_until(announced, "the node announces its address")
        check("The link of bond member 1 is down" in node.log(), node.log())
