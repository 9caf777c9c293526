"""On a shared interface the kernel carries the cluster bus. Valkey 9.1 is the control."""
import contextlib
import signal
import time

import pytest

from lab import PORT, Cluster, Connection, Refusal, Wires, keeper, stock, wait_until
from lab.detector import VOTER_START_S
from lab.needs import require
from lab.network import NET, NET6, Bridge
from lab.process import run
from lab.quick_election import KEY, NEVER, await_shard, crash_under_writes, form, role
from lab.shared import HOST_IP, PEER_IP, Host, Interfaces, inside
from lab.stock import RedisServer
from lab.tls import TLS_PORT, Certificates

VALKEY = "valkey-9.1"
BUS_PORT = PORT + 10000
SECOND_IP = "10.76.0.50"
STOCK_BUS_PORT = 17000


def close_firewall(space, *rules):
    """A usual firewall. It also drops a reset that belongs to no connection."""
    require("nft")
    run("ip", "netns", "exec", space.name, "nft", "-f", "-", input=f"""
        flush ruleset
        table inet filter {{
            chain input {{
                type filter hook input priority 0; policy drop;
                ct state invalid drop
                ct state established,related accept
                iif lo accept
                meta l4proto ipv6-icmp accept
                {"; ".join(rules)}
            }}
        }}""")


def nft(lab, who, command):
    return run("ip", "netns", "exec", lab.network.namespace(who).name, "nft", command).stdout


def start(host, server, *more):
    options = ["--cluster-enabled", "yes", "--cluster-node-timeout", "1000", "--dir", host.folder,
               "--cluster-config-file", f"{server}.conf", *more]
    if server == VALKEY:
        host.start(argv=[stock.find(VALKEY).server, "--protected-mode", "no", "--save", "", *options])
    else:
        host.start(*options)


def other_node(folder, *options):
    return RedisServer(str(folder), "--cluster-enabled", "yes", "--cluster-port", str(STOCK_BUS_PORT),
                       "--cluster-node-timeout", "1000", "--bind", "*", "--protected-mode", "no",
                       *options, version=VALKEY)


def rows(connection):
    return [line.split() for line in connection.call("CLUSTER", "NODES").decode().splitlines()]


def meet(connection, *address):
    """Returns whether the handshake has succeeded."""
    connection.call("CLUSTER", "MEET", *address)
    wait_until(lambda: not any("handshake" in row[2] for row in rows(connection)), "the handshake ends")
    return len(rows(connection)) > 1


def addresses(connection):
    """A node's address for itself, and for the only other node."""
    return tuple(row[1].split("@")[0].rpartition(":")[0]
                 for row in sorted(rows(connection), key=lambda row: "myself" not in row[2])
                 if "handshake" not in row[2])


@pytest.mark.parametrize("server", [VALKEY, pytest.param("pollis", marks=pytest.mark.asan)])
def test_the_firewall_keeps_a_stranger_out(server, tmp_path):
    with Host() as host:
        start(host, server)
        other = other_node(tmp_path)
        with other, Connection(("127.0.0.1", other.port)) as stranger, \
                Connection((HOST_IP, PORT), 20) as node:
            close_firewall(host.space, f"tcp dport {PORT} accept")
            node.call("CONFIG", "SET", "bind", "*")  # this must not give the bus to XDP
            assert not meet(stranger, HOST_IP, PORT)
            assert len(rows(node)) == 1

            run(*host.command("nft", "add chain inet filter output { type filter hook output priority 0; }; "
                              f"add rule inet filter output tcp dport {STOCK_BUS_PORT} drop"))
            assert not meet(node, PEER_IP, other.port, STOCK_BUS_PORT)
            assert len(rows(stranger)) == 1

            close_firewall(host.space, f"ip saddr {PEER_IP} tcp dport {{ {PORT}, {BUS_PORT} }} accept")
            wait_until(lambda: meet(stranger, HOST_IP, PORT), "a node that the rules allow joins")
        assert "bus bypasses" not in host.log()


def learned_addresses(server, folder):
    """What both nodes have learned after each kind of MEET."""
    def is_whole():
        return all(len(seen) == 2 and all(seen) for seen in map(addresses, (node, peer)))

    learned = []
    with Host() as host:
        host.space.ip("addr", "add", f"{SECOND_IP}/24", "dev", "eth0")
        for number, (is_local, target) in enumerate([
                (False, SECOND_IP), (False, None), (True, "127.0.0.1"), (True, None)]):
            start(host, server, "--cluster-config-file", f"{number}.conf", "--cluster-node-timeout", "15000")
            node = Connection((HOST_IP, PORT), 20)
            with inside(host.space if is_local else host.peer):
                other = other_node(folder, "--cluster-config-file", f"{server}{number}.conf",
                                   "--cluster-node-timeout", "15000")
                with other, node, Connection(("127.0.0.1", other.port)) as peer:
                    learned.append(addresses(node))
                    if target:
                        assert meet(peer, target, PORT)
                    else:
                        assert meet(node, "127.0.0.1" if is_local else PEER_IP, other.port, STOCK_BUS_PORT)
                    wait_until(is_whole, "both nodes know both addresses")
                    learned.append((addresses(node), addresses(peer)[0]))
            host.peer.join()
            host.kill()
    return learned


def test_addresses_are_learned_as_by_valkey(tmp_path):
    assert learned_addresses("pollis", tmp_path) == learned_addresses(VALKEY, tmp_path)


def test_the_own_address_follows_the_machine_and_the_directive_ip(tmp_path):
    with Host() as host:
        start(host, "pollis")
        other = other_node(tmp_path)
        with other, Connection(("127.0.0.1", other.port)) as peer:
            with Connection((HOST_IP, PORT), 20) as node:
                wait_until(lambda: meet(peer, HOST_IP, PORT), "the nodes meet")
                wait_until(lambda: addresses(node) == (HOST_IP, PEER_IP), "the node knows the peer")
                node.call("CLUSTER", "SAVECONFIG")
            host.kill()
            host.space.ip("addr", "del", f"{HOST_IP}/24", "dev", "eth0")
            host.space.ip("addr", "add", f"{SECOND_IP}/24", "dev", "eth0")
            for address, options in ((SECOND_IP, ()), (HOST_IP, ("--ip", f"{HOST_IP}/24"))):
                if options:
                    host.space.ip("addr", "add", f"{HOST_IP}/24", "dev", "eth0")
                start(host, "pollis", *options)
                with Connection((address, PORT), 20) as node:
                    wait_until(lambda: addresses(node)[0] == addresses(peer)[1] == address,
                               f"both know the node at {address}")
                host.kill()


class Guarded(Interfaces, Wires):
    """Each host allows only the ports for clients and the bus, and only from the cluster's network."""

    def lay_out(self):
        super().lay_out()
        ports = f"tcp dport {{ {PORT}, {TLS_PORT}, {BUS_PORT} }} accept"
        for host in self.hosts.values():
            close_firewall(host, f"ip saddr {NET}.0/24 {ports}", f"ip6 saddr {NET6}/64 {ports}")

    def namespace(self, who):
        return self.hosts.get(who) or Wires.namespace(self, who)


class Mixed(Guarded):
    """Node 2 has a NIC of its own."""

    def lay_out(self):
        super().lay_out()
        self.space.ip("link", "del", self.wire(2))
        self.hosts.pop(2).remove()

    def device(self, who):
        return Wires.device(self, who) if who == 2 else None

    def options(self, who):
        return Wires.options(self, who) if who == 2 else super().options(who)


class Guarded6(Guarded):
    def lay_out(self):
        super().lay_out()
        self.space.ip("addr", "add", f"{NET6}1/64", "dev", "br0", "nodad")
        for who, host in self.hosts.items():
            host.ip("addr", "flush", "dev", "eth0", "scope", "global")
            host.ip("addr", "add", f"{NET6}{10 + who}/64", "dev", "eth0", "nodad")
        self.address = lambda who: (f"{NET6}{10 + who}", PORT)


class OneHost(Bridge):
    """All nodes know each other as 127.0.0.1. Each Pollis node shares another interface."""

    def lay_out(self):
        for who in range(1, self.count + 1):
            self.space.ip("link", "add", f"eth{who}", "up", "type", "veth", "peer", "name", f"far{who}")
            self.space.ip("link", "set", f"far{who}", "up")
            self.space.ip("addr", "add", f"10.78.{who}.2/24", "dev", f"eth{who}")

    def address(self, who):
        return "127.0.0.1", 7100 + who if isinstance(who, int) else super().address(who)[1]

    def device(self, who):
        return None

    def options(self, who):
        return ["--interface", f"eth{who}", "--port", str(self.address(who)[1])]

    def plug(self, who):
        pass


def with_stock_voters(network):
    return Cluster(2, 2, network=network, memory=320, version={"r2": VALKEY},
                   own_options=lambda who: NEVER if isinstance(who, int) else NEVER[:2])


def crash_both(lab, voters, **how):
    """Node 2 replaces node 1, and then the reverse."""
    form(lab, (1, *voters), (2,))
    crash_under_writes(lab, 1, (2,), **how)
    lab.start(1)
    await_shard(lab, 2, (1,), voters)
    crash_under_writes(lab, 2, (1,), **how)


@pytest.mark.asan
def test_notices_pass_firewalls_between_both_kinds_of_nodes():
    with with_stock_voters(Mixed) as lab:
        crash_both(lab, ("r1", "r2"))


@pytest.mark.long
def test_nodes_on_one_host_fail_over_quickly():
    with with_stock_voters(OneHost) as lab:
        crash_both(lab, ("r1", "r2"), ending="reset|closed")


@pytest.mark.long
@pytest.mark.parametrize("network", [Guarded6, Mixed])
def test_notices_with_tls(network, tmp_path):
    tls = [*Certificates(tmp_path).directives(), "--tls-port", str(TLS_PORT), "--tls-cluster", "yes",
           "--tls-replication", "yes", "--cluster-port", str(BUS_PORT)]
    with Cluster(4, options=(*NEVER, *tls), network=network, memory=320) as lab:
        crash_both(lab, (3, 4))


@pytest.mark.long
@pytest.mark.parametrize("network, primary, replica", [(Guarded, 1, 2), (Mixed, 2, 1)])
def test_the_firewall_applies_to_a_notice_and_the_keeper_repeats_it(network, primary, replica):
    with Cluster(4, options=(*NEVER, "--keeper-timeout", "60000"), network=network, memory=320) as lab:
        form(lab, (primary, 3, 4), (replica,))
        nft(lab, replica, "add chain inet filter lossy { type filter hook input priority -1; }; "
            "add rule inet filter lossy tcp flags & rst == rst counter drop")
        nft(lab, replica, "add chain inet filter calls { type filter hook input priority -1; }; "
            f"add rule inet filter calls ip saddr {lab.address(primary)[0]} tcp flags & (syn | ack) == syn drop")
        lab.kill(primary)
        wait_until(lambda: "packets 0 " not in nft(lab, replica, "list chain inet filter lossy"),
                   "a reset is dropped")
        assert lab.counters(replica)["cluster_crash_noticed"] == 0
        nft(lab, replica, "flush chain inet filter lossy")
        wait_until(lambda: role(lab, replica) == b"master", "the replica is elected")


@pytest.mark.long
@pytest.mark.parametrize("network", [Guarded, Mixed])
def test_a_notice_on_a_connection_passes_firewalls_and_needs_no_reset(network):
    with with_stock_voters(network) as lab:
        form(lab, (1, "r1", "r2"), (2,))
        nft(lab, 1, "add chain inet filter resets { type filter hook output priority 0; }; "
            f"add rule inet filter resets ip daddr {lab.address(2)[0]} tcp flags & rst == rst drop")
        crash_under_writes(lab, 1, (2,))


@contextlib.contextmanager
def with_detector():
    options = (*NEVER, "--cluster-shard-timeout", "1000", "--shutdown-on-sigterm", "failover")
    with Cluster(4, options=options, network=Guarded, memory=320) as lab:
        started = time.monotonic()
        form(lab, (1, 3, 4), (2,))
        wait_until(lambda: lab.counters(2)["cluster_longest_beat_gap_ms"] > 0, "the replica gets beats")
        time.sleep(max(0, started + VOTER_START_S - time.monotonic()))
        yield lab


@pytest.mark.long
def test_a_lost_host_is_detected_and_a_stop_hands_over():
    with with_detector() as lab:
        lab.strike("cut", 1)
        wait_until(lambda: lab.ask(2, "INCR", KEY), "the replica serves", tolerate=(Refusal,))
        assert lab.counters(2)["cluster_silence_confirmed"] == 1
        lab.recover("cut", 1)
        wait_until(lambda: role(lab, 1) == b"slave", "the old primary follows")
        await_shard(lab, 2, (1,), (3, 4))
        last = lab.ask(2, "INCR", KEY)
        lab.kill(2, signal.SIGTERM)
        assert lab.ask(1, "INCR", KEY) == last + 1
        assert lab.counters(1)["cluster_crash_noticed"] == 0


@pytest.mark.long
def test_a_crash_without_a_keeper_is_a_silence():
    """The frozen node's links get unread data, so its kernel resets them instead of sending a FIN."""
    with with_detector() as lab:
        lab.strike("stop", 1)
        lab.ask(2, "PUBLISH", "channel", "message")
        keeper.end(keeper.keepers_of(lab.processes[1].pid), signal.SIGKILL)
        lab.kill(1)
        wait_until(lambda: lab.ask(2, "INCR", KEY), "the replica serves", tolerate=(Refusal,))
        assert lab.counters(2)["cluster_silence_confirmed"] == 1


@pytest.mark.long
def test_an_orderly_stop_without_a_handover_is_a_silence():
    with with_detector() as lab:
        lab.ask(1, "CONFIG", "SET", "shutdown-on-sigterm", "default")
        lab.kill(1, signal.SIGTERM)
        wait_until(lambda: lab.ask(2, "INCR", KEY), "the replica serves", tolerate=(Refusal,))
        assert lab.counters(2)["cluster_silence_confirmed"] == 1
