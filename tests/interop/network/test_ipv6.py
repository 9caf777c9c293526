"""IPv6 and fragments against Linux and stock servers. The texts are those of redis-server 7.0.15."""
import contextlib
import os
import pathlib
import socket
import struct

import pytest
import redis

from lab import NODE_IP, PORT, Bridge6, Cluster, Connection, Namespace, Node, Refusal, fields
from lab import process, stock, wait_until
from lab.network import IPV6_READY

NODE, KERNEL, FAR = "fd00:77::2", "fd00:77::1", "fd00:79::2"
BOTH = f"{NODE_IP}/24 {NODE}/64"
LONG = bytes(range(256)) * 2000


@contextlib.contextmanager
def ipv6_node(*options, ip=BOTH, **arguments):
    with Node("--ip", ip, *options, **arguments) as node:
        node.space.ip("addr", "add", f"{KERNEL}/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        yield node


def connect(address=NODE, port=PORT):
    return Connection((address, port), 20)


def dpdk(connection):
    return fields(connection.call("INFO", "dpdk"))


def sysctl(name, value):
    pathlib.Path("/proc/sys/net", name).write_text(str(value), encoding="ascii")


def ping(family, address, data):
    """Returns the data of the echo reply. Linux cuts the request and joins the reply."""
    ipv6 = family == socket.AF_INET6
    message = struct.pack("!BBHHH", 128 if ipv6 else 8, 0, 0, 1, 1) + data
    if not ipv6:  # the kernel computes the checksum of ICMPv6 only
        total = sum(struct.unpack(f"!{len(message) // 2}H", message))
        message = message[:2] + struct.pack("!H", 0xffff - total % 0xffff) + message[4:]
    protocol = socket.IPPROTO_ICMPV6 if ipv6 else socket.IPPROTO_ICMP
    with socket.socket(family, socket.SOCK_RAW, protocol) as raw:
        raw.settimeout(20)
        raw.sendto(message, (address, 0))
        while (reply := raw.recv(65536)[0 if ipv6 else 20:])[0] != (129 if ipv6 else 0):
            pass
        return reply[8:]


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("queues")
def test_clients_of_both_versions_share_a_node():
    with ipv6_node() as node, contextlib.ExitStack() as stack:
        old = stack.enter_context(connect(NODE_IP))
        clients = [stack.enter_context(connect()) for _ in range(12)]
        for i, client in enumerate(clients):
            assert client.call("SET", i, LONG) == b"OK"
            assert old.call("GET", i) == client.call("GET", i) == LONG
        own = f"[{KERNEL}]:{clients[0].socket.getsockname()[1]}"
        assert f" addr={own} laddr=[{NODE}]:{PORT} ".encode() in clients[0].call("CLIENT", "INFO")
        assert old.call("CLIENT", "KILL", "ADDR", own) == 1
        assert old.call("CONFIG", "GET", "ip") == [b"ip", BOTH.encode()]
        assert ping(socket.AF_INET6, NODE, LONG[:6000]) == LONG[:6000]
        assert ping(socket.AF_INET, NODE_IP, LONG[:6000]) == LONG[:6000]
        assert (node.dpdk()["reassembled"], node.dpdk()["ipv6_assigned"]) == (2, 1)

        for bind, served, refused in (("*", NODE_IP, NODE), ("FD00:77:0::2", NODE, NODE_IP),
                                      ("127.0.0.1 -::*", NODE, NODE_IP)):
            old.call("CONFIG", "SET", "bind", bind)
            with connect(served) as client:
                assert client.call("PING") == b"PONG"
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection((refused, PORT), 20)
        old.call("CONFIG", "SET", "protected-mode", "yes")
        with connect() as client, pytest.raises(Refusal, match="DENIED .* protected mode"):
            client.call("GET", "a")


def test_replication_and_migrate_with_a_stock_server(tmp_path):
    with ipv6_node("--repl-diskless-sync-delay", "0", ip=f"{NODE}/64"), connect() as ours:
        log = str(tmp_path / "log")
        server = process.start_server(
            [stock.find().server, "--bind", KERNEL, "--port", "7000", "--protected-mode", "no",
             "--save", "", "--repl-diskless-sync-delay", "0"], log)
        try:
            process.await_line(server, log, process.READY)
            with connect(KERNEL, 7000) as theirs:
                ours.call("SET", "moved", LONG)
                assert ours.call("MIGRATE", KERNEL, 7000, "moved", 0, 20000) == b"OK"
                assert theirs.call("MIGRATE", NODE, PORT, "moved", 0, 20000) == b"OK"
                assert ours.call("GET", "moved") == LONG
                follow(theirs, ours, (NODE, PORT), (KERNEL, 7000))
                follow(ours, theirs, (KERNEL, 7000), (NODE, PORT))
        finally:
            process.end(server)


def follow(replica, primary, source, own):
    key = f"from {source[0]}"
    primary.call("SET", key, LONG)
    replica.call("REPLICAOF", *source)
    wait_until(lambda: b"master_link_status:up" in replica.call("INFO"), "the link is up")
    primary.call("APPEND", key, "!")
    wait_until(lambda: replica.call("GET", key) == LONG + b"!", "the stream arrives")
    assert fields(replica.call("INFO"))["master_host"] == source[0]
    assert fields(primary.call("INFO"))["slave0"].startswith("ip={},port={},".format(*own))
    assert f" addr=[{source[0]}]:{source[1]} ".encode() in replica.call("CLIENT", "LIST")
    replica.call("REPLICAOF", "NO", "ONE")


@pytest.mark.shapes("three")
def test_a_router_with_a_smaller_mtu():
    """It cuts the client's IPv4 segments into fragments, and refuses our long IPv6 segments."""
    with ipv6_node("--gateway", "10.77.0.1 fe80::1") as node:
        far = Namespace(f"pollis-far{os.getpid()}")
        try:
            node.space.ip("link", "add", "near", "type", "veth", "peer", "far", "netns", far.name)
            for space, link, last in ((node.space, "near", 1), (far, "far", 2)):
                space.ip("link", "set", link, "up")
                space.ip("addr", "add", f"10.79.0.{last}/24", "dev", link)
                space.ip("addr", "add", f"fd00:79::{last}/64", "dev", link, "nodad")
            for link in ("dtap0", "near"):  # the router cannot solicit while its link-local address is tentative
                node.space.ip("addr", "add", "fe80::1/64", "dev", link, "nodad")
            node.space.ip("route", "add", NODE_IP, "dev", "dtap0", "mtu", "lock", "600")
            node.space.ip("route", "add", FAR, "dev", "near", "mtu", "lock", "1280")
            far.ip("route", "add", "default", "via", "10.79.0.1")
            far.ip("route", "add", "default", "via", "fd00:79::1")
            sysctl("ipv4/ip_forward", 1)
            sysctl("ipv6/conf/all/forwarding", 1)
            far.join()
            sysctl("ipv4/ip_no_pmtu_disc", 1)
            for address in (NODE_IP, NODE) * 6:
                with connect(address) as client:
                    client.call("SET", "key", LONG[:30000])
                    assert client.call("GET", "key") == LONG[:30000]
        finally:
            far.remove()
        assert node.dpdk()["reassembled"] >= 6 * 20
        assert node.dpdk()["path_mtu"] > 0


@pytest.mark.long
def test_an_address_that_linux_has_is_not_used_until_linux_gives_it_up():
    def take_address(node):
        node.space.ip("tuntap", "add", "dtap0", "mode", "tap", "multi_queue", "pi")
        node.space.ip("link", "set", "dtap0", "up")
        node.space.ip("addr", "add", f"{NODE}/64", "dev", "dtap0", "nodad")

    with Node("--ip", BOTH, prepare=take_address) as node:
        wait_until(lambda: f"Another host uses the IPv6 address {NODE}" in node.log(), "the log")
        assert node.dpdk()["ipv6_assigned"] == 0 and node.dpdk()["ipv6_conflicts"] > 0
        node.space.ip("addr", "del", f"{NODE}/64", "dev", "dtap0")
        node.space.ip("addr", "add", f"{KERNEL}/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "the next try succeeds", 60)
        with connect() as client:
            assert client.call("PING") == b"PONG"


class BridgeWithBoth(Bridge6):
    """Pollis nodes have an IPv4 address too, which nobody uses."""

    def options(self, who):
        return ["--ip", f"10.78.0.{10 + who}/24 {self.address(who)[0]}/64", "--port", str(PORT)]


@pytest.mark.parametrize("network", [Bridge6, pytest.param(BridgeWithBoth, marks=pytest.mark.long)])
def test_a_mixed_cluster_reshards_and_fails_over(network):
    with Cluster(3, stock=2, network=network, options=("--repl-diskless-sync-delay", "0")) as lab:
        lab.create(1, 2, "r1")
        ids = {who: lab.cli(who, "CLUSTER", "MYID") for who in lab.everybody()}
        for replica, primary in (("r2", 1), (3, "r1")):
            lab.ask(replica, "CLUSTER", "MEET", *lab.address(primary))
            wait_until(lambda: lab.cli(replica, "CLUSTER", "REPLICATE", ids[primary]) == "OK",
                       "the replica knows its primary")
        everybody = {lab.endpoint(who) for who in lab.everybody()}
        wait_until(lambda: all(set(lab.nodes(who)) == everybody for who in lab.everybody()),
                   "all nodes know all addresses", 60)
        wait_until(lab.agree, "all nodes know where the slots are")
        for who in (2, "r1"):  # "b" is in slot 3300, which node 1 has
            with pytest.raises(Refusal, match=f"^MOVED 3300 fd00:78::11:{PORT}$"):
                lab.ask(who, "GET", "b")
            assert min(lab.ask(who, "CLUSTER", "SLOTS"))[2][:2] == [b"fd00:78::11", PORT]

        with redis.RedisCluster(*lab.address(2)) as client:
            for i in range(300):
                client.set(i, i)
        out = lab.tool("redis-cli", "--cluster", "reshard", lab.endpoint(2), "--cluster-yes",
                       "--cluster-from", f"{ids[1]},{ids['r1']}", "--cluster-to", ids[2],
                       "--cluster-slots", "60")
        assert out.count("Moving slot") == 120 and "ERR" not in out, out

        for replica, primary in (("r2", 1), (3, "r1")):
            wait_until(lambda: "master_link_status:up" in lab.cli(replica, "INFO") and
                       lab.ask(replica, "DBSIZE") == lab.ask(primary, "DBSIZE"), "it has all keys")
            lab.kill(primary)
            wait_until(lambda: "master" in lab.flags(2, replica), "the replica takes over", 60)
            lab.start(primary)
            wait_until(lambda: "slave" in lab.flags(primary, primary), "it rejoins as a replica", 60)
            wait_until(lambda: all(lab.info(who).get("cluster_state") == "ok" for who in ids),
                       "every node is ok", 60)
        assert "fd00:78::12:6379@16379" in pathlib.Path(lab.path(1, "nodes.conf")).read_text()
        with redis.RedisCluster(*lab.address(2)) as client:
            assert [int(client.get(i)) for i in range(300)] == list(range(300))
