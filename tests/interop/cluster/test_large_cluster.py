"""What a cluster of many nodes costs a member, and what happens at the limit."""
import contextlib
import socket

import pytest

from lab import Cluster, wait_until
from lab.mock_peers import MEET, MockPeers
from lab.resp import fields
from lab.tls import Certificates

PATIENT = ["--cluster-node-timeout", "300000"]
KEYS = 20
TLS_PORT = 6390


def number(lab, section, name, who=1):
    return int(fields(lab.ask(who, "INFO", section, seconds=120))[name])


def slow_reader(ip, port, tls):
    reader = socket.socket()
    reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    reader.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    reader.settimeout(120)
    reader.connect((ip, TLS_PORT if tls else port))
    return tls.wrap_socket(reader) if tls else reader


def whole_reply(reader):
    reader.sendall(b"PING\r\n")
    reply = b""
    while not reply.endswith(b"+PONG\r\n"):
        more = reader.recv(1 << 16)
        assert more
        reply += more
    return reply


@pytest.mark.parametrize("command, nodes, readers, kilobytes_each, secure", [
    pytest.param("SLOTS", 400, 500, 10, False, marks=(pytest.mark.asan, pytest.mark.shapes("two"))),
    pytest.param("SLOTS", 1000, 10000, 10, False, marks=pytest.mark.long),
    pytest.param("SHARDS", 1100, 10000, 10, False, marks=pytest.mark.long),
    pytest.param("SLOTS", 1000, 1000, 30, True, marks=pytest.mark.long)])
def test_slow_readers_of_the_topology_evict_no_key(command, nodes, readers, kilobytes_each, secure):
    options, tls = [*PATIENT, "--maxclients", str(readers + 50), "--maxmemory-policy", "allkeys-lru", "--rx-mbufs", str(4096 + 2 * readers)], None
    if secure:
        certificates = Certificates()
        options += ["--tls-port", str(TLS_PORT), *certificates.directives()]
        tls = certificates.context(certificates)
    with (Cluster(1, options=options, memory=1024) as lab, contextlib.ExitStack() as stack,
          MockPeers(nodes, slots=range(15495)) as mocks):
        lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", 15495, 16383)
        mocks.join(lab, 1)
        wait_until(lambda: lab.info(1)["cluster_state"] == "ok", "the cluster is up", 60)
        for i in range(KEYS):
            lab.ask(1, "SET", f"{{a}}{i}", "x" * 1000)
        clients = [stack.enter_context(slow_reader(*lab.address(1), tls)) for _ in range(readers)]
        used, lost = number(lab, "memory", "used_memory"), sum(peer.links_lost for peer in mocks.peers)
        lab.ask(1, "CONFIG", "SET", "maxmemory", used + readers * kilobytes_each * 1024)
        for client in clients:
            client.sendall(f"CLUSTER {command}\r\n".encode())
        wait_until(lambda: f"cluster|{command.lower()}:calls={readers}," in lab.text(1, "INFO", "commandstats"), "all have asked", 120)
        print("bytes for each reader:", (number(lab, "memory", "used_memory") - used) // readers)
        lab.ask(1, "SET", "a", "b")
        assert number(lab, "stats", "evicted_keys") == 0 and lab.ask(1, "DBSIZE") == KEYS + 1

        # The readers keep their reply when a newer one replaces it.
        lab.ask(1, "CLUSTER", "DELSLOTS", 16383)
        assert "16382" in str(lab.ask(1, "CLUSTER", command))
        assert number(lab, "dpdk", "evicted_stalled") == 0
        for client in clients[::readers // 4]:
            reply = whole_reply(client)
            assert b":16383\r\n" in reply and all(peer.id.encode() in reply for peer in mocks.primaries)
            assert len(reply) > 2 * kilobytes_each * 1024
        assert number(lab, "clients", "connected_clients") > readers
        assert sum(peer.links_lost for peer in mocks.peers) == lost


def test_the_limit_of_nodes_costs_no_capacity_and_the_log_names_it():
    with (Cluster(2, options=PATIENT, own_options=lambda who: ["--cluster-nodes-max", "16"] if who == 2 else []) as lab,
          MockPeers(20) as mocks):
        assert lab.ask(1, "CONFIG", "GET", "cluster-nodes-max")[1] == b"4096"
        assert number(lab, "memory", "mem_capacity", 2) - number(lab, "memory", "mem_capacity") < 2 << 20
        for peer in mocks.peers:
            mocks.tell(peer, (lab.address(2)[0], 16379), MEET)
        wait_until(lambda: "more nodes than cluster-nodes-max (16)" in lab.log(2), "the log names the limit", 60)
        assert lab.log(2).count("more nodes than") == 1


@pytest.mark.long
def test_4096_nodes_fit_by_default():
    with Cluster(1, options=[*PATIENT, "--rx-mbufs", "24000"], memory=512) as lab, MockPeers(2048, 2047) as mocks:
        mocks.join(lab, 1)
        wait_until(lambda: lab.info(1)["cluster_state"] == "ok", "the cluster is up", 60)
        assert int(lab.info(1)["cluster_known_nodes"]) == 4096
        print("resident MB:", number(lab, "memory", "used_memory_rss") >> 20)
