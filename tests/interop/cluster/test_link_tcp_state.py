"""Bus links and the link to the primary show what ss -ti shows for a server on the kernel's sockets."""
import pytest

from lab import Cluster, fields, wait_until


def pairs(text, separator):
    return dict(pair.split("=") for pair in text.split(separator))


def bus_links(lab, who):
    links = [pairs(line, " ") for line in lab.ask(who, "CLUSTER", "TCP-STATS").decode().splitlines()]
    return {(link["direction"], link["node"]): link for link in links}


def primary_link(lab, who):
    text = fields(lab.ask(who, "INFO", "replication")).get("master_link_tcp")
    return text and pairs(text, ",")


@pytest.mark.shapes("three")
def test_links_show_their_round_trips_and_retransmissions():
    with Cluster(2, options=("--cluster-node-timeout", "10000")) as lab:
        lab.form({1: (0, 16383)}, {2: 1})
        primary = lab.cli(1, "CLUSTER", "MYID")
        wait_until(lambda: set(bus_links(lab, 2)) == {("to", primary), ("from", primary)}, "both links exist")
        client = pairs(lab.ask(2, "CLIENT", "INFO").decode().strip(), " ")
        for link in (bus_links(lab, 2)["to", primary], primary_link(lab, 2)):
            assert (link["tcp"], link["mss"]) == (client["tcp"], client["mss"]) and int(link["rtt"]) > 0
        assert primary_link(lab, 1) is None

        lab.strike("stop", 1)
        wait_until(lambda: int(primary_link(lab, 2)["retrans"]) > 0, "the replica repeats its ACK")
        wait_until(lambda: int(bus_links(lab, 2)["to", primary]["retrans"]) > 0, "it repeats its PING")
