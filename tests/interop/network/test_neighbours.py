"""Connections that wait for ARP, a port that is mute at first, and a firewall between the nodes."""
import signal
import time

import pytest

from lab import NET, Cluster, Connection, check, fields, run, stays, wait_until
from lab.faults import Routers, Wires
from lab.needs import require
from lab.quick_election import KEY, NEVER, SYNC_AT_ONCE, THIRDS, await_shard, role

PEERS = 10
MUTE_S = 2
HOLD_S = 1  # of the node's 1.5 s, its start has used a part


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


def test_a_replaced_primary_holds_commands_from_when_its_port_works():
    """The port is mute for longer than the node holds commands after its start. The other nodes
    are frozen until the command is sent, so it arrives before the news of the successor."""
    with Cluster(4, options=[*NEVER, *SYNC_AT_ONCE], network=Wires) as lab:
        lab.form(THIRDS, {4: 1})
        await_shard(lab, 1, [4], [2, 3])
        lab.kill(1)
        wait_until(lambda: role(lab, 4) == b"master", "the replica takes over")
        for who in 2, 3, 4:
            lab.strike("stop", who)
        lab.network.plug = lab.network.isolate
        lab.start(1)
        time.sleep(MUTE_S)
        began = time.monotonic()
        lab.network.rejoin(1)
        with Connection(lab.address(1), 20) as client:
            client.send(("INCR", KEY))
            for who in 2, 3, 4:
                lab.processes[who].send_signal(signal.SIGCONT)
            reply = str(client.receive())
        check(reply.endswith(f" {lab.endpoint(4)}") or time.monotonic() - began > HOLD_S, reply)


@pytest.mark.parametrize("refusal", ("admin-prohibited", "port-unreachable"))
def test_a_firewall_that_rejects_for_2_s_deposes_no_primary(refusal):
    """It resets the primary's connections, and refuses new ones by ICMP, in both directions."""
    require("nft")
    with Cluster(4, options=["--cluster-node-timeout", "15000", "--cluster-ping-interval", "200", *SYNC_AT_ONCE],
                 network=Routers) as lab:
        lab.form(THIRDS, {4: 1})
        await_shard(lab, 1, [4], [2, 3])
        epoch = max(int(lab.info(who)["cluster_current_epoch"]) for who in lab.everybody())
        run("sysctl", "-w", "net.ipv4.icmp_ratemask=0")
        run("nft", "add table ip wall; add chain ip wall wall { type filter hook forward priority 0; }; " + "; ".join(
            f"add rule ip wall wall ip {end} {lab.address(1)[0]} {rule}" for end in ("saddr", "daddr")
            for rule in (f"tcp flags syn reject with icmp type {refusal}", "ip protocol tcp reject with tcp reset")))
        lab.ask(1, "INCR", KEY)
        wait_until(lambda: int(fields(lab.text(4, "INFO", "dpdk"))["icmp_tcp_unreachable"]) > 0,
                   "the replica is refused")
        stays(lambda: role(lab, 4) == b"slave", "the replica waits", 2)
        run("nft", "delete table ip wall")
        wait_until(lambda: lab.ask(4, "DBSIZE") == 1 and lab.agree(), "the replica has the write")
        check(role(lab, 1) == b"master" and lab.info(4)["cluster_current_epoch"] == str(epoch), "there was no election")
        check(lab.counters(4)["cluster_election_waiting"] == 0, "none was planned")
