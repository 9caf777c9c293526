"""Connections that wait for ARP."""
import socket

from lab import NET, Cluster, check, wait_until

PEERS = 10


def test_many_connections_open_through_one_next_hop_at_once():
    """All stock servers have one address, as peers behind a gateway have one next hop. A SYN that
    is dropped is sent again after 1 s, which ends a handshake at this node timeout."""
    with Cluster(1, stock=PEERS, options=["--cluster-node-timeout", "1000"]) as lab:
        # The test talks from another address, so that the node has to ask for that of its peers.
        lab.space.ip("addr", "add", f"{NET}.2/24", "dev", "br0")
        meets = ["CLUSTER MEET {} {}\r\n".format(*lab.address(who)) for who in lab.everybody()[1:]]
        with socket.create_connection(lab.address(1), 20, (f"{NET}.2", 0)) as node:
            node.sendall("".join(meets).encode())
            check(node.makefile("rb").read(5 * PEERS) == b"+OK\r\n" * PEERS, "MEET is accepted")
        wait_until(lambda: all(lab.flags(1, who) == {"master"} for who in lab.everybody()),
                   lambda: f"the node knows all its peers: {lab.nodes(1)}")
        check("bus_arp_failed:0\n" in lab.cli(1, "INFO", "dpdk"), "no packet was dropped")
