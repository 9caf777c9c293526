"""Connections that wait for ARP."""
from lab import NET, Cluster, Connection, check, wait_until

PEERS = 10


def test_many_connections_open_through_one_next_hop_at_once():
    """All stock servers have one address, as peers behind a gateway have one next hop. A SYN that
    is dropped is sent again only after 1 s, which ends a handshake if the node timeout is short."""
    with Cluster(1, stock=PEERS, options=["--cluster-node-timeout", "15000"]) as lab:
        # Nobody answers ARP for the peers until the node has opened all its connections.
        lab.space.ip("addr", "del", f"{NET}.1/24", "dev", "br0")
        lab.space.ip("addr", "add", f"{NET}.2/24", "dev", "br0")
        with Connection(lab.address(1), 20) as node:
            node.send(*(("CLUSTER", "MEET", *lab.address(who)) for who in lab.everybody()[1:]))
            check([node.receive() for _ in range(PEERS)] == [b"OK"] * PEERS, "MEET is accepted")
            wait_until(lambda: b"cluster_connections:%d" % PEERS in node.call("INFO", "clients"),
                       "the node connects to all peers")
        lab.space.ip("addr", "del", f"{NET}.2/24", "dev", "br0")
        lab.space.ip("addr", "add", f"{NET}.1/24", "dev", "br0")
        wait_until(lambda: all(lab.flags(1, who) == {"master"} for who in lab.everybody()),
                   lambda: f"the node knows all its peers: {lab.nodes(1)}")
        check("bus_arp_failed:0\n" in lab.cli(1, "INFO", "dpdk"), "no packet was dropped")
