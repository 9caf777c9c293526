"""Frames that have an 802.1Q tag: for their priority alone (VLAN 0), as some switches and adapters send all of theirs, and for the node's VLAN.

A client of raw frames tags everything, ARP included. redis-server behind the kernel's stack serves it, and so does the node. A node with --vlan
answers in that VLAN only, and tags all that it sends: the kernel takes the tag off, and tells it beside the frame.
"""
import contextlib
import os
import socket
import struct

from lab import NODE_IP, PORT, Namespace, Node, Processes, became, check, run
from lab.frames import ACK, IPV4_TYPE, PSH, SYN, TCP, arp, ether, ipv4, mac, tcp

ARP_TYPE, TAG_TYPE, PRIORITY = 0x806, 0x8100, 5 << 13
ETH_P_ALL = 3
SOL_PACKET, PACKET_AUXDATA, TP_STATUS_VLAN_VALID = 263, 8, 1 << 4
OURS = mac("02:00:00:00:00:50")
EVERYBODY = b"\xff" * 6
CONNECTIONS = 12  # with three lcores some are each one's


class TaggingClient:
    def __init__(self, device, address, server, vlan=0):
        self.address, self.server, self.vlan = address, server, vlan
        self.raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        self.raw.bind((device, ETH_P_ALL))
        self.raw.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
        self.raw.settimeout(0.2)

    def send(self, to, kind, payload, vlan=0):
        self.raw.send(ether(to, OURS, TAG_TYPE, struct.pack("!HH", PRIORITY | (vlan or self.vlan), kind) + payload))

    def next_frame(self):
        """A frame without its tag, and the VLAN of that tag."""
        frame, beside, _, _ = self.raw.recvmsg(4096, 64)
        told = [struct.unpack("=IIIHHHH", data[:20]) for level, kind, data in beside if (level, kind) == (SOL_PACKET, PACKET_AUXDATA)]
        return frame, told[0][5] & 0xfff if told and told[0][0] & TP_STATUS_VLAN_VALID else 0

    def receive(self, wanted, seconds=20):
        """What wanted() makes of the first frame to us that it takes. Who asks for our address is told."""
        def look():
            try:
                frame, vlan = self.next_frame()
            except socket.timeout:
                return None
            if vlan != self.vlan:
                return None
            kind, payload = int.from_bytes(frame[12:14], "big"), frame[14:]
            if kind == ARP_TYPE and payload[6:8] == b"\0\1" and payload[24:28] == socket.inet_aton(self.address):
                self.send(frame[6:12], ARP_TYPE, arp(2, OURS, self.address, frame[6:12], self.server))
            return wanted(kind, payload) if frame[:6] == OURS else None
        return became(look, seconds, every=0)

    def find(self, seconds=20):
        """The server's MAC address."""
        self.send(EVERYBODY, ARP_TYPE, arp(1, OURS, self.address, b"\0" * 6, self.server))
        return self.receive(lambda kind, payload: payload[8:14] if kind == ARP_TYPE and payload[6:8] == b"\0\2" else None, seconds)

    def ping(self, port, vlan=0):
        """A connection, and what the server says to PING on it. None: it says nothing."""
        def segment(flags, seq, ack, data=b""):
            self.send(there, IPV4_TYPE, ipv4(self.address, self.server, TCP, tcp(self.address, self.server, (port, PORT), flags, seq=seq, ack=ack,
                                                                                 window=60000, data=data)), vlan)

        def answer(kind, payload):
            if kind != IPV4_TYPE or payload[9] != TCP or payload[22:24] != port.to_bytes(2, "big"):
                return None
            end = int.from_bytes(payload[2:4], "big")
            return payload[33], int.from_bytes(payload[24:28], "big"), payload[20 + (payload[32] >> 4) * 4:end]
        there = self.find()
        check(there, f"{self.server} does not answer ARP")
        segment(SYN, 1000, 0)
        opened = self.receive(answer, 1 if vlan else 20)
        if opened is None:
            return None
        check(opened[0] == SYN | ACK, f"flags {opened[0]}")
        segment(ACK | PSH, 1001, opened[1] + 1, b"PING\r\n")
        return self.receive(lambda kind, payload: (answer(kind, payload) or (0, 0, b""))[2] or None)


@contextlib.contextmanager
def redis_server():
    """In a namespace of its own, behind a pair of interfaces: the end here is called stock."""
    space = Namespace(f"pollis-s{os.getpid()}")
    try:
        run("ip", "link", "add", "stock", "type", "veth", "peer", "name", "far", "netns", space.name)
        space.ip("addr", "add", "10.77.1.2/24", "dev", "far")
        space.ip("link", "set", "far", "up")
        run("ip", "link", "set", "stock", "up")
        with Processes(["ip", "netns", "exec", space.name]) as processes:
            processes.serve("stock", ["redis-server", "--port", PORT, "--save", "", "--protected-mode", "no", "--dir", processes.folder])
            yield
    finally:
        space.remove()


def served(device, address, server, vlan=0):
    client = TaggingClient(device, address, server, vlan)
    for port in range(40000, 40000 + CONNECTIONS):
        said = client.ping(port)
        check(said == b"+PONG\r\n", f"{server} says {said} to port {port}")
    check(client.ping(50000, vlan=8) is None, f"{server} answers another VLAN")


def test_redis_server_serves_frames_with_a_priority_tag():
    with redis_server():
        served("stock", "10.77.1.50", "10.77.1.2")


def test_the_node_serves_frames_with_a_priority_tag():
    with Node(memory=512):
        served("dtap0", "10.77.0.50", NODE_IP)


def test_a_node_in_a_vlan_answers_only_there():
    with Node("--vlan", "7", memory=512):
        served("dtap0", "10.77.0.50", NODE_IP, vlan=7)
        check(TaggingClient("dtap0", "10.77.0.51", NODE_IP).find(2) is None, "a node in VLAN 7 answers ARP without a VLAN")
