"""Where the ports listen. Valkey 9.1 runs on the same host with the same directives."""
import socket
import subprocess

import pytest

from lab import BUILD, KERNEL_IP, NODE_IP, PORT, Connection, Node, Refusal, fields, stock
from lab import wait_until
from lab.network import IPV6_READY, Hosts
from lab.shared import HOST_IP, HOST_IP6, PEER_IP, PEER_IP6, Host
from lab.stock import RedisServer
from lab.tls import TLS_PORT, Certificates

SECOND_IP, SECOND_IP6 = "10.76.0.50", "fd00:76::50"
NODE_IP6, KERNEL_IP6 = "fd00:77::2", "fd00:77::1"
BUS_PORT = PORT + 10000
VALKEY = "valkey-9.1"


def open_ports(addresses, ports):
    found = set()
    for endpoint in ((address, port) for address in addresses for port in ports):
        try:
            socket.create_connection(endpoint, 20).close()
            found.add(endpoint)
        except ConnectionRefusedError:
            pass
    return found


@pytest.mark.parametrize("words", [
    HOST_IP, HOST_IP6, f"{SECOND_IP} {SECOND_IP6}", "cache1 localhost", "127.0.0.1 -::1",
    f"-10.76.0.99 -{HOST_IP}", "0.0.0.0", "::*"])
def test_the_same_ports_are_open_as_with_valkey(words, tmp_path):
    Hosts(str(tmp_path)).set("cache1", SECOND_IP)
    options = ["--bind", *words.split(), "--cluster-enabled", "yes", "--tls-port", str(TLS_PORT),
               *Certificates(tmp_path).directives(), "--protected-mode", "no", "--save", ""]
    addresses = [HOST_IP, HOST_IP6, SECOND_IP, SECOND_IP6]
    ports = (PORT, TLS_PORT, BUS_PORT)
    with Host() as host:
        host.space.ip("addr", "add", f"{SECOND_IP}/24", "dev", "eth0")
        host.space.ip("addr", "add", f"{SECOND_IP6}/64", "dev", "eth0", "nodad", "preferred_lft", "0")
        host.start(argv=[stock.find(VALKEY).server, *options, "--cluster-config-file", "stock.conf"])
        expected = open_ports(addresses, ports)
        host.kill()
        host.start(*options)
        assert open_ports(addresses, ports) == expected
        assert bool(expected) != (words == "127.0.0.1 -::1")
        assert ("XDP carries no client" in host.log()) == (not expected)


def meet(valkey, address):
    """Returns whether the stock node has got to know the node at that address."""
    def others():
        return [line for line in valkey.call("CLUSTER", "NODES").decode().splitlines()
                if "myself" not in line]

    valkey.call("CLUSTER", "MEET", address, PORT)
    wait_until(lambda: not any("handshake" in line for line in others()), "the handshake ends")
    return bool(others())


def check_meetings(folder, own_addresses, bound, omitted):
    server = RedisServer(str(folder), "--cluster-enabled", "yes", "--cluster-port", "17000",
                         "--cluster-node-timeout", "2000", "--bind", "127.0.0.1", *own_addresses,
                         "--bind-source-addr", "", version=VALKEY)
    with server, Connection(("127.0.0.1", server.port)) as valkey, \
            Connection((bound, PORT), 20) as node:
        assert not meet(valkey, omitted)
        assert open_ports([bound, omitted], [BUS_PORT]) == {(bound, BUS_PORT)}
        assert fields(node.call("CLUSTER", "INFO"))["cluster_known_nodes"] == "1"
        wait_until(lambda: meet(valkey, bound), "the nodes meet at the address that bind lists")


@pytest.mark.parametrize("bound, omitted", [(HOST_IP, HOST_IP6), (HOST_IP6, HOST_IP)])
def test_meet_fails_at_an_omitted_address_of_the_interface(bound, omitted, tmp_path):
    with Host() as host:
        host.start("--cluster-enabled", "yes", "--bind", bound)
        check_meetings(tmp_path, (PEER_IP, PEER_IP6), bound, omitted)


@pytest.mark.shapes("queues")
@pytest.mark.parametrize("bound, omitted", [(NODE_IP, NODE_IP6), (NODE_IP6, NODE_IP)])
def test_meet_fails_at_an_omitted_address_of_the_node(bound, omitted, tmp_path):
    with Node("--ip", f"{NODE_IP}/24 {NODE_IP6}/64", "--cluster-enabled", "yes", "--bind", bound,
              "--lcore-ports", "7100") as node:
        node.space.ip("addr", "add", f"{KERNEL_IP6}/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        assert open_ports([bound, omitted], [7100]) == {(bound, 7100)}
        check_meetings(tmp_path, (KERNEL_IP, KERNEL_IP6), bound, omitted)


@pytest.mark.shapes("three")
def test_config_set_moves_all_ports(tmp_path):
    Hosts(str(tmp_path)).set("cache1", NODE_IP)
    ports = (PORT, BUS_PORT)
    with Node("--cluster-enabled", "yes") as node, Connection((NODE_IP, PORT), 20) as client:
        assert fields(client.call("INFO"))["listener0"] == "name=tcp,bind=*,bind=-::*,port=6379"
        with pytest.raises(Refusal, match="'bind'.* - Failed to bind to specified addresses"):
            client.call("CONFIG", "SET", "bind", "10.77.0.300")
        assert client.call("CONFIG", "GET", "bind")[1] == b"* -::*"
        for words, count in (("127.0.0.1", 0), ("cache1", 2), ("", 0), ("*", 2)):
            client.call("CONFIG", "SET", "bind", words)
            wait_until(lambda: len(open_ports([NODE_IP], ports)) == count, f"bind {words}")
        wait_until(lambda: "all its TCP ports are closed" in node.log(), "the log warns")


@pytest.mark.parametrize("line, named", [
    ("127.0.0.1 # was 0.0.0.0", "'#'"), ("10.99.0.300", "'10.99.0.300'"),
    ("0.0.0.0,::1", "'0.0.0.0,::1'"), ("-nowhere.invalid", "'nowhere.invalid'"),
    ("127.0.0.1 -", "''"), (" ".join(f"127.0.0.{i}" for i in range(1, 18)), "more than 16")])
def test_a_bad_word_stops_the_start(line, named, tmp_path):
    file = tmp_path / "bad.conf"
    file.write_text(f"port {PORT}\nbind {line}\n")
    assert subprocess.run([stock.find(VALKEY).server, file], capture_output=True, timeout=60).returncode
    for check in ([], ["--check"]):
        done = subprocess.run([f"{BUILD}/app/pollis", *check, file, "--ip", f"{NODE_IP}/24"],
                              capture_output=True, text=True, timeout=60)
        said = done.stdout + done.stderr
        assert done.returncode != 0 and "bad.conf:2: bind" in said and named in said, said
