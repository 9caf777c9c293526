"""On a shared interface, Pollis reaches and is reached by the same peers as Valkey on that host.

Each setup runs twice, first with Valkey. Its steps are shell lines for one of three machines:

    far ---- peer (wire, 10.76.0.1) ---- (eth0, 10.76.0.2) host ---- far, if it is a container
"""
import contextlib
import itertools
import os
import pathlib
import signal
import socket
import struct
from typing import NamedTuple

import pytest

from lab import PORT, Connection, Down, check, fields, frames, freeze, process, require, run, stock, wait_until
from lab.resp import LocalConnection
from lab.shared import HOST_IP, HOST_IP6, PEER_IP, PEER_IP6, Host, Service

VALUE = os.urandom(300_000)
SECOND, SECOND6, FAR, FAR6 = "10.76.0.50", "fd00:76::50", "10.75.0.2", "fd00:75::2"
# How Pollis must carry a connection. For Valkey, the first three all mean that it is served.
XDP, KERNEL, EITHER, REFUSED, CONTAINER = "XDP", "the kernel", "either", "refused", "the container"


class Client(NamedTuple):
    address: str
    path: str
    machine: str = "peer"
    port: int = PORT


class Primary(NamedTuple):
    """The server is told to replicate address, and must arrive at a listener on that machine."""
    address: str
    machine: str = "peer"
    path: str = KERNEL


class Setup(NamedTuple):
    steps: list[str]  # before the server starts
    story: list[str | Client | Primary]
    directives: list[str] = []


def cable(machine, name, network, other, other_name):
    """A veth pair, whose ends get the numbers 1 and 2 in 10.network.0.0/24 and fd00:network::/64."""
    return [f"{machine}: ip link add {name} type veth peer name {other_name} netns ${other}"] + [
        f"{who}: ip addr add 10.{network}.0.{number}/24 dev {end}; "
        f"ip addr add fd00:{network}::{number}/64 dev {end} nodad; ip link set {end} up"
        for who, end, number in ((machine, name, 1), (other, other_name, 2))]


def far_behind(machine):
    return [*cable(machine, "out", 75, "far", "in"),
            "far: ip route add default via 10.75.0.1; ip route add default via fd00:75::1",
            f"{machine}: echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding"]


def nft(machine, kind, hook, *rules):
    chain = f"chain c {{ type {kind} hook {hook} priority 0; {'; '.join(rules)}; }}"
    return f"{machine}: nft 'table inet {hook} {{ {chain}; }}'"


def both(path, machine="peer", port=PORT):
    return [Client(address, path, machine, port) for address in (HOST_IP, HOST_IP6)]


# Neighbour discovery would wait up to 2 s for the link-local address of a new link.
NO_DAD = [f"{machine}: echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad{more}" for machine, more in (
    ("host", "; ip addr add fe80::2/64 dev eth0 nodad"), ("peer", "; ip addr add fe80::1/64 dev wire nodad"), ("far", ""))]
# With the usual MTU of 65536, the size of a segment depends on how far the receive window has grown.
SHORT_LOOPBACK = "host: ip link set lo mtu 1500"
ETH1 = cable("peer", "wire1", 74, "host", "eth1")
ROUTED = [*far_behind("peer"), f"host: ip route add default via {PEER_IP}; ip route add default via {PEER_IP6}"]
ADD_SECOND = f"host: ip addr add {SECOND}/24 dev eth0; ip addr add {SECOND6}/64 dev eth0 nodad preferred_lft 0"
ADD_OWN = f"host: ip addr add {HOST_IP}/24 dev eth0; ip addr add {HOST_IP6}/64 dev eth0 nodad"
FLUSH = "host: ip addr flush dev eth0 scope global"
JUMBO = ["host: ip link set eth0 mtu 9001", "peer: ip link set wire mtu 9001"]
BACK_BY_ETH1 = ("host: ip route add 10.75.0.0/24 via 10.74.0.1 table 9; ip route add fd00:75::/64 via fd00:74::1 table 9; "
                f"ip rule add from {HOST_IP} table 9; ip -6 rule add from {HOST_IP6} table 9")
FAR_PRIMARIES = [Primary(FAR, "far"), Primary(FAR6, "far")]

QUICK = {
    "localhost": Setup([], [*both(XDP), *both(KERNEL, "host"), Client("127.0.0.1", KERNEL, "host"),
                            Client("::1", KERNEL, "host"), Primary(PEER_IP), Primary("127.0.0.1", "host")]),
    "late addresses": Setup([FLUSH], [Client("127.0.0.1", KERNEL, "host"), ADD_OWN, *both(XDP),
                                      Primary(PEER_IP)]),
    "policy route through a second NIC": Setup([*ROUTED, *ETH1], [
        *both(XDP, "far"), BACK_BY_ETH1, *both(KERNEL, "far"), *both(XDP)]),
    "answers that XDP does not see": Setup([
        *ETH1, f"peer: ip route add {HOST_IP} via 10.74.0.2; ip route add {HOST_IP6} via fd00:74::2"],
        [*both(KERNEL), Primary(PEER_IP), Primary(PEER_IP6)]),
    "route MTU behind a silent gateway": Setup([
        *JUMBO, *far_behind("peer"), "far: ip link set in mtu 9001", nft("peer", "filter", "output", "icmp type 3 drop",
                                                                         "icmpv6 type 2 drop"),
        f"host: ip route add default via {PEER_IP} mtu 1500; ip route add default via {PEER_IP6} mtu 1400"],
        [*both(XDP, "far"), *FAR_PRIMARIES]),
    "NAT to the server": Setup([nft("host", "nat", "prerouting", f"tcp dport 7000 redirect to :{PORT}")],
                               [*both(KERNEL, port=7000), *both(XDP)]),
    "NAT away from the server": Setup(far_behind("host"), [
        *both(XDP), nft("host", "nat", "prerouting", f"tcp dport {PORT} dnat ip to {FAR}",
                        f"tcp dport {PORT} dnat ip6 to {FAR6}"), *both(CONTAINER)]),
    "bind to a second address": Setup([ADD_SECOND], [
        Client(SECOND, XDP), *both(REFUSED), Client("127.0.0.1", REFUSED, "host"), Primary(PEER_IP)],
        ["--bind", SECOND]),
}
LONG = {
    "several addresses": Setup([ADD_SECOND], [*both(XDP), Client(SECOND, KERNEL), Client(SECOND6, KERNEL)]),
    "floating address": Setup([], [ADD_SECOND, Client(SECOND, KERNEL), Client(SECOND6, KERNEL), *both(XDP)]),
    "the address moves to a container and back": Setup(far_behind("host"), [
        *both(XDP), f"host: ip addr del {HOST_IP}/24 dev eth0; ip route add {PEER_IP} dev eth0; "
        f"ip route add {HOST_IP} via {FAR}", f"far: ip addr add {HOST_IP} dev in", Client(HOST_IP, CONTAINER),
        f"host: ip addr add {HOST_IP}/24 dev eth0", "host: ip route flush via " + FAR, Client(HOST_IP, XDP)]),
    "IPv4 after IPv6": Setup([f"host: ip addr del {HOST_IP}/24 dev eth0"], [
        Client(HOST_IP6, XDP), f"host: ip addr add {HOST_IP}/24 dev eth0", *both(XDP)]),
    "IPv6 only": Setup([*ROUTED, "host: ip -4 addr flush dev eth0"], [
        Client(HOST_IP6, XDP), Client(HOST_IP6, XDP, "far"), Primary(FAR6, "far")]),
    "second NIC": Setup(ETH1, [Client("10.74.0.2", KERNEL), Client("fd00:74::2", KERNEL), *both(XDP),
                               Primary("10.74.0.1"), Primary("fd00:74::1")]),
    "two NICs in one subnet": Setup([
        "peer: ip link add wire1 type veth peer name eth1 address 02:00:00:00:00:09 netns $host; "
        "ip link add br0 type bridge; ip addr flush dev wire; ip link set wire master br0; "
        f"ip link set wire1 master br0 up; ip addr add {PEER_IP}/24 dev br0; ip link set br0 up",
        "host: ip addr add 10.76.0.3/24 dev eth1; ip link set eth1 up"], [
        Client(HOST_IP, EITHER), Client("10.76.0.3", KERNEL),
        f"peer: ip neighbour replace {HOST_IP} lladdr 02:00:00:00:00:09 dev br0", Client(HOST_IP, KERNEL)]),
    "asymmetric route": Setup([*far_behind("peer"), *ETH1, "host: ip route add default via 10.74.0.1; "
                               "ip route add default via fd00:74::1"], [*both(KERNEL, "far"), Primary(FAR, "far")]),
    "policy route by source and port": Setup([
        *far_behind("peer"), f"host: ip route add default via 10.76.0.99; ip route add default via {PEER_IP} table 9; "
        f"ip rule add from {HOST_IP} ipproto tcp sport {PORT} table 9"], [Client(HOST_IP, XDP, "far")]),
    "multipath": Setup([*far_behind("peer"), *ETH1, f"host: ip route add default nexthop via {PEER_IP} "
                        "nexthop via 10.74.0.1"], [Client(HOST_IP, EITHER, "far")]),
    "IPv4 through an IPv6 gateway": Setup([*far_behind("peer"), f"host: ip -4 route add default via inet6 {PEER_IP6}"],
                                          [Client(HOST_IP, XDP, "far")]),
    "advmss and the MTU of IPv6": Setup([f"host: ip route add {PEER_IP} dev eth0 advmss 1000; "
                                         "echo 1300 > /proc/sys/net/ipv6/conf/eth0/mtu"], both(XDP)),
    "pod with a /32 and a link route": Setup([
        f"host: ip -4 addr flush dev eth0; ip addr add {HOST_IP}/32 dev eth0; ip route add 169.254.1.1 dev eth0; "
        "ip route add default via 169.254.1.1", "peer: ip addr add 169.254.1.1 dev wire scope link",
        *far_behind("peer")], [Client(HOST_IP, XDP), Client(HOST_IP, XDP, "far"), Primary(FAR, "far")]),
    "bridge": Setup([FLUSH, "host: ip link add br0 type bridge; ip link set eth0 master br0; ip link set br0 up",
                     ADD_OWN.replace("eth0", "br0"), "peer: ip link set wire gso_max_segs 1"], both(XDP),
                    ["--interface", "br0"]),
    "port of a bridge": Setup([FLUSH, "host: ip link add br0 type bridge; ip link set eth0 master br0; ip link set br0 up",
                               ADD_OWN.replace("eth0", "br0")], both(KERNEL)),
    "macvlan": Setup([f"host: ip link add mv0 link eth0 up type macvlan; ip addr add {SECOND}/24 dev mv0"],
                     [Client(SECOND, KERNEL), Client(HOST_IP, EITHER)]),
    "VXLAN": Setup([f"{machine}: ip link add vx0 up type vxlan id 5 remote {other} dstport 4789; "
                    f"ip addr add 10.73.0.{number}/24 dev vx0"
                    for machine, other, number in (("peer", HOST_IP, 1), ("host", PEER_IP, 2))],
                   [Client("10.73.0.2", KERNEL), Primary("10.73.0.1"), *both(XDP)]),
    "local container": Setup(far_behind("host"), [*both(KERNEL, "far"), Primary(FAR, "far")]),
    "NAT of outgoing connections": Setup([*ROUTED, nft("host", "nat", "output", f"ip daddr 10.96.0.1 dnat ip to {FAR}")],
                                         [Primary("10.96.0.1", "far"), *both(XDP)]),
    "NAT for one client": Setup([*far_behind("peer"), *ROUTED[-1:], nft(
        "host", "nat", "prerouting", f"ip saddr {FAR} tcp dport {PORT} redirect to :1")],
        [Client(HOST_IP, REFUSED, "far"), Client(HOST_IP, XDP)]),
    "firewall": Setup([*ROUTED, nft("host", "filter", "input", "ct state established accept",
                                    f"ip saddr {PEER_IP} tcp dport {PORT} accept", "meta l4proto tcp reject with tcp reset")],
                      [Client(HOST_IP, XDP), Client(HOST_IP6, REFUSED), *both(REFUSED, "far")]),
    "bind as in redis.conf": Setup([], [*both(REFUSED), *both(REFUSED, "host"), Client("127.0.0.1", KERNEL, "host"),
                                        Client("::1", KERNEL, "host")], ["--bind", "127.0.0.1", "-::1"]),
    "bind to IPv4": Setup([ADD_SECOND], [Client(HOST_IP, XDP), Client(SECOND, KERNEL), Client(HOST_IP6, REFUSED)],
                          ["--bind", "0.0.0.0"]),
    "bind to a second NIC": Setup(ETH1, [Client("10.74.0.2", KERNEL), Client("fd00:74::2", REFUSED), *both(REFUSED)],
                                  ["--bind", "10.74.0.2"]),
    "the last bind line counts": Setup([ADD_SECOND], [
        Client(HOST_IP6, XDP), Client(SECOND6, REFUSED), Client(HOST_IP, REFUSED), Client("127.0.0.1", KERNEL, "host")],
        ["--bind", HOST_IP, "--bind", HOST_IP6, "127.0.0.1"]),
}


class Result(NamedTuple):
    path: str
    source: str = ""  # the server's address in a connection that it has opened
    sizes: tuple[int, ...] = ()  # none of these may be larger with Pollis


class Site:
    """The three machines, and a server on the host."""

    def __init__(self, host, steps):
        self.host = host
        self.machines = {"host": host.space, "peer": host.peer, "far": host.namespace("-far")}
        self.socket_path = f"{host.folder}/socket"
        for step in (*NO_DAD, SHORT_LOOPBACK, *steps):
            self.run(step)

    def run(self, step):
        machine, line = step.split(": ", 1)
        names = {name: space.name for name, space in self.machines.items()}
        run("ip", "netns", "exec", names[machine], "sh", "-ec", line, env=os.environ | names)

    def start_pollis(self, *directives):
        self.host.start("--unixsocket", self.socket_path, *directives)
        self.ask("SET", "large", VALUE)

    def start_valkey(self, *directives):
        known = () if "--interface" in directives else directives
        self.host.process = process.start_server(self.host.command(
            stock.find("valkey-9.1").server, "--save", "", "--protected-mode", "no", "--unixsocket", self.socket_path,
            *known), self.host.log_path, folder=self.host.folder)
        wait_until(lambda: self.ask("SET", "large", VALUE), "Valkey starts", tolerate=(Down,), every=0.01)

    def ask(self, *words):
        with LocalConnection(self.socket_path) as server:
            return server.call(*words)

    @contextlib.contextmanager
    def on(self, machine):
        self.machines[machine].join()
        try:
            yield
        finally:
            self.host.peer.join()

    def listen(self, machine, port):
        with self.on(machine):
            listener = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
        listener.settimeout(30)
        return listener

    def kernel_file(self, machine, name):
        with self.on(machine):
            return [line.split() for line in pathlib.Path("/proc/thread-self/net", name).read_text().splitlines()]

    def path_of(self, connection):
        """The host's kernel has a socket for each connection that it carries."""
        port = f":{connection.getsockname()[1]:04X}"
        sockets = self.kernel_file("host", "tcp") + self.kernel_file("host", "tcp6")
        return KERNEL if any(row[2].endswith(port) and row[3] in ("01", "03") for row in sockets) else XDP

    def too_long_packets(self):
        """Those that the peer could not forward."""
        names, values = self.kernel_file("peer", "snmp")[:2]
        return int(values[names.index("FragFails")]) + int(dict(self.kernel_file("peer", "snmp6"))["Ip6InTooBigErrors"])

    def segment_sizes(self, connection):
        """The longest segment that the server takes, and the longest one that it has sent."""
        return struct.unpack_from("16xII", connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 24))

    def try_client(self, client):
        try:
            with self.on(client.machine):
                connection = Connection((client.address, client.port), 30)
        except Down as error:
            check(isinstance(error.__cause__, ConnectionRefusedError), f"{client}: {error}")
            return Result(REFUSED)
        with connection:
            if client.path == CONTAINER:
                return self.answer_in_container(connection)
            check(connection.call("PING") == b"PONG" and connection.call("GET", "large") == VALUE, f"{client}")
            return Result(self.path_of(connection.socket),
                          sizes=(*self.segment_sizes(connection.socket), self.too_long_packets()))

    def answer_in_container(self, connection):
        connection.send(["PING"])
        with self.container.accept()[0] as accepted:
            accepted.settimeout(30)
            check(b"PING" in accepted.recv(100), "the container gets the request")
            accepted.sendall(b"+container\r\n")
            check(connection.receive() == b"container", "the container answers")
        return Result(CONTAINER)

    def try_primary(self, primary):
        with self.listen(primary.machine, 7000) as listener:
            self.ask("REPLICAOF", primary.address, 7000)
            link, source = listener.accept()
        with link:
            link.settimeout(30)
            check(b"PING" in link.recv(100), f"{primary}: the replica greets")
            result = Result(self.path_of(link), source[0], self.segment_sizes(link)[:1])
            self.ask("REPLICAOF", "NO", "ONE")
        return result

    def attempt(self, peer):
        return self.try_client(peer) if isinstance(peer, Client) else self.try_primary(peer)

    def tell(self, story):
        """Yields the peers of a story, and runs the steps between them."""
        with self.listen("far", PORT) as self.container:
            for step in story:
                if isinstance(step, str):
                    self.run(step)
                else:
                    yield step


@pytest.mark.parametrize("setup", [pytest.param(setup, id=name.replace(" ", "-"), marks=marks)
                                   for table, marks in ((QUICK, ()), (LONG, pytest.mark.long))
                                   for name, setup in table.items()])
def test_pollis_has_the_same_peers_as_valkey(setup):
    require("nft")
    with Host() as host:
        site = Site(host, setup.steps)
        site.start_valkey(*setup.directives)
        expected = [site.attempt(peer) for peer in site.tell(setup.story)]
    with Host() as host:
        site = Site(host, setup.steps)
        site.start_pollis(*setup.directives)
        for peer, valkey in zip(site.tell(setup.story), expected, strict=True):
            served = peer.path in (XDP, KERNEL, EITHER)
            check(valkey.path == (KERNEL if served else peer.path), f"the table is wrong about Valkey: {peer}, {valkey}")
            pollis = site.attempt(peer)
            if peer.path == XDP and pollis.path == KERNEL:  # for a moment after the address has come
                wait_until(lambda: site.attempt(peer).path == XDP, f"XDP carries {peer}")
            else:
                check(pollis.path == peer.path or (peer.path, pollis.path) in ((EITHER, XDP), (EITHER, KERNEL)),
                      f"{peer}: {pollis}")
            check(pollis.source == valkey.source and all(map(int.__le__, pollis.sizes, valkey.sizes)),
                  f"{peer}: {pollis} with Pollis, {valkey} with Valkey")


def test_open_connections_follow_routes_and_addresses():
    with Host() as host:
        site = Site(host, [*far_behind("peer"), FLUSH])
        site.start_pollis()
        freeze(host.process)  # so that the kernel accepts the first connection
        site.run(f"{ADD_OWN}; ip route add default via {PEER_IP}")
        with site.on("far"):
            early = Connection((HOST_IP, PORT), 30)
            host.process.send_signal(signal.SIGCONT)
            wait_until(lambda: f"{HOST_IP}: XDP serves it" in host.log(), "the late address is taken")
            fast = Connection((HOST_IP, PORT), 30)
        check(early.call("GET", "large") == VALUE and site.path_of(early.socket) == KERNEL, "the kernel keeps its own")
        check(fast.call("GET", "large") == VALUE and site.path_of(fast.socket) == XDP, "XDP has the new one")

        site.run(f"host: ip route replace default via {PEER_IP} mtu 1000")
        wait_until(lambda: fast.call("GET", "large") == VALUE and site.segment_sizes(fast.socket)[1] <= 960,
                   "the connection follows the route's MTU")

        site.run("peer: ip link add mv0 link wire up type macvlan; ip addr add 10.76.0.7/32 dev mv0; "
                 "echo 1 > /proc/sys/net/ipv4/conf/wire/arp_ignore")
        site.run("host: ip route add default via 10.76.0.7 table 9; ip rule add table 9")
        site.run(nft("peer", "filter", "forward", "iifname wire drop"))
        check(fast.call("PING") == b"PONG", "the connection follows a rule to another gateway")

        site.run(f"host: ip addr del {HOST_IP}/24 dev eth0")
        wait_until(lambda: f"has lost the node's address {HOST_IP}" in host.log(), "the loss is noticed")
        with site.on("host"), socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x800)) as kernel:
            kernel.settimeout(30)
            fast.send(["SET", "key", "value"])
            wait_until(lambda: b"key" in kernel.recv(2000), "the kernel gets the segment")
        check(site.ask("EXISTS", "key") == 0, "the node does not")
        site.run(f"host: ip addr add {HOST_IP}/24 dev eth0; ip route add default via 10.76.0.7")
        check(fast.receive() == b"OK", "the connection goes on when the address is back")


def send_segment(raw, source, port, flags, **more):
    segment = frames.tcp(source, HOST_IP, (port, PORT), flags, **more)
    raw.sendto(frames.ipv4(source, HOST_IP, frames.TCP, segment), (HOST_IP, 0))


def start_either(site, server):
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # the test's packets keep their order
    (site.start_pollis if server == "pollis" else site.start_valkey)()


either = pytest.mark.parametrize("server", ["pollis", pytest.param("valkey", marks=pytest.mark.long)])


@either
def test_forged_segments_end_no_connection(server):
    """Their sender knows the client's address and port, but no sequence number (RFC 5961)."""
    require("nft")
    with Host() as host, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        site = Site(host, [*ROUTED, *ETH1])
        start_either(site, server)
        with site.on("far"):
            fast = Connection((HOST_IP, PORT), 30)
        site.run(f"host: ip route add {PEER_IP} via 10.74.0.1")
        slow = Connection((HOST_IP, PORT), 30)
        site.run(f"host: ip route del {PEER_IP}")
        paths = {fast: XDP if server == "pollis" else KERNEL, slow: KERNEL}
        check(all(one.call("PING") and site.path_of(one.socket) == path for one, path in paths.items()), "both paths")
        for rules in ("host: true", nft("host", "filter", "input", "tcp flags syn drop")):
            site.run(rules)
            for connection, path in paths.items():
                own = connection.socket.getsockname()
                # The node takes the first SYN. The second is too long for it, and the kernel drops the third.
                for seq, more in enumerate(({}, {"data": bytes(200)}, {"offset": 0}), 1):
                    send_segment(raw, *own, frames.SYN, seq=seq << 20, **more)
                    for flags in (frames.ACK, frames.RST):
                        send_segment(raw, *own, flags, seq=(seq << 20) + 1)
                        check(connection.call("PING") == b"PONG", f"{path} keeps its connection")


def test_a_forged_syn_does_not_take_a_connection_that_waits_for_accept():
    with Host() as host, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        site = Site(host, [*ETH1, f"peer: ip route add {HOST_IP} via 10.74.0.2 src {PEER_IP}"])
        start_either(site, "pollis")
        freeze(host.process)
        with Connection((HOST_IP, PORT), 30) as client:
            site.run(f"peer: ip route del {HOST_IP}")
            send_segment(raw, *client.socket.getsockname(), frames.SYN)
            client.socket.sendall(b"PING\r\n")
            wait_until(lambda: any(row[4].endswith(":00000006") for row in site.kernel_file("host", "tcp")),
                       "the kernel has the request")
            host.process.send_signal(signal.SIGCONT)
            check(client.receive() == b"PONG" and counter_of(site, "half_open") == 0, "the node has opened nothing")


@either
def test_a_host_behind_the_firewall_disturbs_no_connection_and_gets_no_answer(server):
    """It begins 70,000 handshakes, while the kernel has a connection to the server and one to a container."""
    require("nft")
    stranger = "10.99.0.{}".format
    with Host() as host, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        site = Site(host, [*far_behind("host"), *ETH1, f"host: ip route add default via {PEER_IP}",
                           "host: nft 'table ip raw { chain c { type filter hook prerouting priority raw; "
                           "ip saddr 10.99.0.0/24 drop; }; }'"])
        start_either(site, server)
        site.run(f"host: ip route add {PEER_IP} via 10.74.0.1")
        direct = Connection((HOST_IP, PORT), 30)
        check(direct.call("PING") == b"PONG" and site.path_of(direct.socket) == KERNEL, "the kernel carries it")
        site.run(nft("host", "nat", "prerouting", f"ip saddr {PEER_IP} tcp dport {PORT} tcp sport 9 dnat ip to {FAR}"))
        with site.listen("far", PORT) as container, socket.create_connection((HOST_IP, PORT), 30, (PEER_IP, 9)) as near:
            ends = near, container.accept()[0]
            ends[1].settimeout(30)
            for source, port, flags in itertools.product((1, 2), range(1, 35_001), (frames.SYN, frames.ACK)):
                send_segment(raw, stranger(source), port, flags)
            check(direct.call("PING") == b"PONG", "the connection to the server goes on")
            Service.echo(ends)
        if server == "pollis":
            send_segment(raw, stranger(3), 9, frames.ACK)
            check(site.attempt(Client(HOST_IP6, XDP)).path == XDP, "the node has seen what came before")
            check(counter_of(site, "resets_sent") == 0, "a stray ACK is for the firewall, as is a guess at a SYN cookie")


def counter_of(site, name):
    return int(fields(site.ask("INFO", "dpdk"))[name])


def test_a_syn_in_fragments_does_not_pass_the_firewall():
    """The first fragment ends before the flags, and the frame's padding has an ACK in their place."""
    require("nft")
    with Host() as host, socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        site = Site(host, ["host: ip link set eth0 address 02:00:00:00:00:02"])
        site.start_pollis()
        with socket.create_connection((HOST_IP, PORT), 30, (PEER_IP, 9)) as client:
            client.sendall(b"QUIT\r\n")
            check(client.makefile("rb").read() == b"+OK\r\n", "the node closes first, and has TIME-WAIT")
        site.run(nft("host", "filter", "input", f"tcp dport {PORT} drop"))
        wire.bind(("wire", 0))
        syn = frames.tcp(PEER_IP, HOST_IP, (9, PORT), frames.SYN)
        for packet in (frames.ipv4(PEER_IP, HOST_IP, frames.TCP, syn[:8], fragment=0x2000) + bytes([frames.ACK]) * 18,
                       frames.ipv4(PEER_IP, HOST_IP, frames.TCP, syn[8:], fragment=1)):
            wire.send(frames.ether(frames.mac("02:00:00:00:00:02"), wire.getsockname()[4], frames.IPV4_TYPE, packet))
        wait_until(lambda: counter_of(site, "drop_ip_fragment") > 0, "the SYN is dropped")
        check(counter_of(site, "half_open") == 0, "and opens nothing")


def test_a_client_connects_with_a_syn_cookie():
    with Host() as host, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        site = Site(host, [f"host: ip route add default via {PEER_IP}"])
        site.start_pollis()
        ports = itertools.count(1)

        def connects_with_cookie(address):
            for port in itertools.islice(ports, 100):
                send_segment(raw, "10.99.0.1", port, frames.SYN)
            before = counter_of(site, "cookies_good")
            with Connection((address, PORT), 30) as client:
                check(client.call("ECHO", VALUE) == VALUE and site.path_of(client.socket) == XDP, address)
            return counter_of(site, "cookies_good") > before

        for address in (HOST_IP, HOST_IP6):
            wait_until(lambda: connects_with_cookie(address), "cookies are in use")


def connect_with_number(source, seq):
    """Returns a connection to the node whose initial sequence number is seq."""
    repair, queue, queue_seq, send_queue = 19, 20, 21, 2  # <linux/tcp.h>
    client = socket.socket()
    for option, value in ((repair, 1), (queue, send_queue), (queue_seq, seq), (repair, 0)):
        client.setsockopt(socket.IPPROTO_TCP, option, value)
    client.settimeout(30)
    client.bind(source)
    client.connect((HOST_IP, PORT))
    return client


def test_an_ended_connection_leaves_its_ports_to_the_kernel():
    with Host() as host:
        site = Site(host, ETH1)
        site.start_pollis()
        for path, seq in ((XDP, 5000), (KERNEL, 6000)):  # the second lies in the first one's window
            with connect_with_number((PEER_IP, 9), seq) as client:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.sendall(b"PING\r\n")
                check(client.recv(100) == b"+PONG\r\n" and site.path_of(client) == path, path)
            wait_until(lambda: fields(site.ask("INFO", "clients"))["connected_clients"] == "1", "the client has left")
            site.run(f"host: ip route replace {PEER_IP} via 10.74.0.1")


def test_syns_that_arrive_together_open_one_connection():
    """The router holds back a SYN and its repetition until it knows the host's MAC."""
    with Host() as host:
        site = Site(host, [*ROUTED, "host: ip link set eth0 arp off",
                           "peer: echo 60 > /proc/sys/net/ipv4/neigh/wire/mcast_solicit"])
        site.start_pollis()
        with site.on("far"):
            client = socket.socket()
        client.setblocking(False)
        client.connect_ex((HOST_IP, PORT))
        wait_until(lambda: client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 3)[2] > 0, "the SYN is repeated")
        site.run("host: ip link set eth0 arp on")
        client.settimeout(30)
        client.sendall(b"PING\r\n")
        check(client.recv(100) == b"+PONG\r\n" and site.path_of(client) == XDP, "only the node has answered")
        check(fields(site.ask("INFO", "dpdk"))["half_open"] == "0", "and has no other connection")
        client.close()


@pytest.mark.long
def test_a_syn_flood_from_many_sources_overflows_a_bounded_queue():
    with Host() as host, socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        site = Site(host, [f"host: ip route add default via {PEER_IP}"])
        site.start_pollis()

        def flood(first, count):
            for number in range(first, first + count):
                source = f"10.99.{number >> 8}.{number & 255}"
                raw.sendto(frames.ipv4(source, HOST_IP, frames.TCP, frames.tcp(source, HOST_IP, (9, PORT), frames.SYN)),
                           (HOST_IP, 0))

        def counter(name):
            return int(fields(client.call("INFO", "dpdk"))[name])

        with Connection((HOST_IP, PORT), 30) as client:
            freeze(host.process)
            flood(0, 8000)
            host.process.send_signal(signal.SIGCONT)
            wait_until(lambda: counter("drop_port_full") > 0, "the SYNs that found no room are counted")
            flood(8000, 20000)  # more sources than the cache has routes
            check(counter("cookies_sent") > 0 and client.call("GET", "large") == VALUE, "a connection goes on")
        check(site.attempt(Client(HOST_IP, XDP)).path == XDP, "and a new one opens")
