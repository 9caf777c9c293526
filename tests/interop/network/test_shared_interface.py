"""pollis --interface: the node and the kernel share one interface and its addresses."""
import errno
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess

import pytest

from lab import BUILD, PORT, Cluster, Connection, Down, Refusal, check, fields, frames, freeze, require, run, wait_until
from lab.shared import HOST_IP, HOST_IP6, PEER_IP, PEER_IP6, SERVICE_PORT, Host, Interfaces, Service, inside

BOTH = (HOST_IP, HOST_IP6)
ETH_P_ALL = 3
IP_MTU_DISCOVER, IP_PMTUDISC_DONT = 10, 0
PRIMARY_PORT, CLIENT_PORT = 7000, 20000


def ask(*words, address=HOST_IP, port=PORT):
    with Connection((address, port), 30) as client:
        return client.call(*words)


def check_large_value(address):
    value = os.urandom(300_000)
    with Connection((address, PORT), 30) as client:
        check(client.call("SET", "large", value) == b"OK" and client.call("GET", "large") == value,
              f"300 KB come back from {address}")


def connect_out(listener):
    """Makes the node connect to a listener at the peer. Returns the connection and its source port."""
    listener.settimeout(30)
    ask("REPLICAOF", *listener.getsockname()[:2])
    connection, (_, port, *_) = listener.accept()
    return connection, port


def counter(name):
    return int(fields(ask("INFO", "dpdk"))[name])


def can_listen(host, address, port):
    with inside(host.space):
        try:
            socket.create_server((address, port)).close()  # with SO_REUSEADDR, as servers do
        except OSError as error:
            check(error.errno == errno.EADDRINUSE, str(error))
            return False
    return True


def test_without_a_password_other_machines_are_refused_as_by_redis():
    with Host() as host:
        for options, reply in (([], "DENIED"), (["--requirepass", "secret"], "NOAUTH")):
            host.start(argv=[f"{BUILD}/app/pollis", "--interface", "eth0", "--maxmemory", "16mb",
                             *options])
            with socket.create_connection((HOST_IP, PORT), 10) as client:
                client.sendall(b"PING\r\n")
                check(reply in client.recv(100).decode(), reply)
            host.kill(signal.SIGTERM)


def test_one_option_starts_a_node_and_the_kernel_keeps_its_service():
    with Host() as host:
        services = [Service(host.space, address) for address in BOTH]
        config = pathlib.Path(host.folder, "pollis.conf")
        config.write_text("interface eth0\nmaxmemory 16mb\nprotected-mode no\n")
        options = ["--interface", "eth0", "--maxmemory", "16mb", "--protected-mode", "no"]
        for argv, how in ((options, signal.SIGKILL), ([str(config)], signal.SIGTERM)):
            host.start(argv=[f"{BUILD}/app/pollis", *argv])
            check(f"{'generic' if takes_merged_segments() else 'native'} XDP" in host.log() and host.has_program(), host.log())
            for address in BOTH:
                check_large_value(address)
            check(ask("CONFIG", "GET", "ip")[1] == f"{HOST_IP}/24 {HOST_IP6}/64".encode(), "ip")
            if how == signal.SIGTERM:
                ask("CONFIG", "REWRITE")
                check(HOST_IP not in config.read_text(), "CONFIG REWRITE leaves the address open")
            for space in (host.space, host.peer):  # the kernel must still do ARP and ND
                space.ip("neighbour", "flush", "all")
            for service in services:
                service.check()
            host.kill(how)
            wait_until(lambda: not host.has_program(), "the program ends with the node")
            wait_until(lambda: can_listen(host, HOST_IP, PORT), "the port is free again")
        check(host.process.returncode == 0, host.log())
        for service in services:
            service.close()


def ipv6(source, destination, protocol, payload):
    return struct.pack("!IHBB", 6 << 28, len(payload), protocol, 64) + b"".join(
        socket.inet_pton(socket.AF_INET6, address) for address in (source, destination)) + payload


def sample_packets(connect):
    """Yields a name, whether the kernel should get it, the Ethernet type and the packet. After connect(), the
    node has a client at CLIENT_PORT, and has connected from source_port to PRIMARY_PORT."""
    def segment(source, destination):
        return frames.tcp(PEER_IP, HOST_IP, (source, destination), 0)

    for kind, build, host, peer, other, icmp, error, echo in (
            (0x800, frames.ipv4, HOST_IP, PEER_IP, "10.76.0.9", 1, 3, 8),
            (0x86dd, ipv6, HOST_IP6, PEER_IP6, "fd00:76::9", 58, 2, 128)):
        source_port = connect(host, peer)

        def quote(type_, source, protocol, port, remote=CLIENT_PORT):
            return build(peer, host, icmp, frames.icmp(
                type_, 4, data=build(source, peer, protocol, segment(port, remote))))

        for name, to_kernel, packet in (
                ("client port", False, build(peer, host, frames.TCP, segment(CLIENT_PORT, PORT))),
                ("no connection", True, build(peer, host, frames.TCP, segment(CLIENT_PORT + 1, PORT))),
                ("another client", True, build(other, host, frames.TCP, segment(CLIENT_PORT, PORT))),
                ("source port", True, build(peer, host, frames.TCP, segment(PRIMARY_PORT, source_port))),
                ("the peer's port", True, build(peer, host, frames.TCP, segment(PORT, CLIENT_PORT))),
                ("service", True, build(peer, host, frames.TCP, segment(PORT, SERVICE_PORT))),
                ("UDP", True, build(peer, host, frames.UDP, segment(CLIENT_PORT, PORT))),
                ("other address", True, build(peer, other, frames.TCP, segment(CLIENT_PORT, PORT))),
                ("error", False, quote(error, host, frames.TCP, PORT)),
                ("error for a source port", True, quote(error, host, frames.TCP, source_port, PRIMARY_PORT)),
                ("error for no connection", True, quote(error, host, frames.TCP, PORT, CLIENT_PORT + 1)),
                ("error for the service", True, quote(error, host, frames.TCP, SERVICE_PORT)),
                ("error for UDP", True, quote(error, host, frames.UDP, PORT)),
                ("error for another address", True, quote(error, other, frames.TCP, PORT)),
                ("echo", True, quote(echo, host, frames.TCP, PORT))):
            yield f"{name} {kind:x}", to_kernel, kind, packet
    for name, to_kernel, port, more in (("options", False, PORT, {"options": b"\1" * 8}),
                                        ("options, service", True, SERVICE_PORT, {"options": b"\1" * 8}),
                                        ("fragment without a first one", True, PORT, {"fragment": 1}),
                                        ("first fragment", False, PORT, {"fragment": 0x2000}),
                                        ("later fragment", False, SERVICE_PORT, {"fragment": 0x2001}),
                                        ("first fragment, service", True, SERVICE_PORT, {"fragment": 0x2000}),
                                        ("later fragment, service", True, PORT, {"fragment": 1}),
                                        ("first fragment again", False, PORT, {"fragment": 0x2000})):
        yield name, to_kernel, 0x800, frames.ipv4(PEER_IP, HOST_IP, frames.TCP, segment(CLIENT_PORT, port), **more)
    for name, source, protocol in (("another sender's fragment", "10.76.0.9", frames.TCP),
                                   ("fragment of UDP", PEER_IP, frames.UDP)):
        yield name, True, 0x800, frames.ipv4(source, HOST_IP, protocol, segment(CLIENT_PORT, PORT), fragment=1)
    for name, to_kernel, tag, port in (("priority", False, 0xa000, PORT), ("VLAN", True, 0xa005, PORT),
                                       ("priority, service", True, 0xa000, SERVICE_PORT)):
        yield name, to_kernel, 0x8100, struct.pack("!HH", tag, 0x800) + frames.ipv4(
            PEER_IP, HOST_IP, frames.TCP, segment(CLIENT_PORT, port))
    yield "cut short", True, 0x800, frames.ipv4(PEER_IP, HOST_IP, frames.TCP, b"")


def test_only_the_nodes_packets_are_taken_from_the_kernel():
    def connect(own, peer):
        kept.append(socket.create_connection((own, PORT), 30, (peer, CLIENT_PORT)))
        with socket.create_server((peer, PRIMARY_PORT), family=kept[-1].family) as primary:
            link, port = connect_out(primary)
        kept.append(link)
        return port

    kept = []
    with Host() as host, socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        host.start()
        with inside(host.space):
            kernel = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
            kernel.bind(("eth0", 0))
        kernel.settimeout(30)
        wire.bind(("wire", 0))
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # frames keep their order
        macs = kernel.getsockname()[4], wire.getsockname()[4]
        end = frames.ether(*macs, 0x88b5, b"end")
        for name, to_kernel, kind, packet in sample_packets(connect):
            wire.send(frames.ether(*macs, kind, packet))
            wire.send(end)
            untagged = packet[4:] if kind == 0x8100 else packet
            check((untagged in [frame[14:] for frame in iter(lambda: kernel.recv(2000), end)]) == to_kernel, name)


def test_the_nodes_ports_are_reserved_and_follow_config_set():
    with Host() as host:
        with inside(host.space):
            taken = socket.create_server((HOST_IP, 7001))
        host.start("--ip", f"{HOST_IP}/24", "--bind", "*", "::*", "--cluster-enabled", "yes")
        check(b"tcp=kernel" in ask("CLIENT", "INFO", address=HOST_IP6), "ip has selected XDP's address")
        with Connection((HOST_IP, PORT), 30) as old:
            with pytest.raises(Refusal, match="Unable to listen on this port"):
                old.call("CONFIG", "SET", "port", taken.getsockname()[1])
            old.call("CONFIG", "SET", "port", 62000)  # with a dedicated NIC, this is a source port of the bus
            check(ask("PING", port=62000) == b"PONG" and old.call("PING") == b"PONG", "both work")
            with pytest.raises(Down):
                ask("PING")
            check(not can_listen(host, "", PORT), "the old port stays reserved")
            check(can_listen(host, "", 65535), "no source port is reserved")


def routed_client(host):
    """Makes the peer a router to 10.75.0.2 and fd00:75::2, whose link has a smaller MTU."""
    far = host.namespace("-far")
    host.peer.ip("link", "add", "out", "mtu", "1280", "type", "veth", "peer", "name", "in", "netns", far.name)
    for space, name, number in ((host.peer, "out", 1), (far, "in", 2)):
        space.ip("addr", "add", f"10.75.0.{number}/24", "dev", name)
        space.ip("addr", "add", f"fd00:75::{number}/64", "dev", name, "nodad")
        space.ip("link", "set", name, "up")
    # A router solicits from its link-local address. The automatic one may be tentative for 3 s, which fails a connection.
    for name in ("wire", "out"):
        host.peer.ip("addr", "add", "fe80::1/64", "dev", name, "nodad")
    far.ip("route", "add", "default", "via", "10.75.0.1")
    far.ip("route", "add", "default", "via", "fd00:75::1")
    for name in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
        pathlib.Path("/proc/sys/net", name).write_text("1")
    return far


def test_routes_and_neighbours_come_from_the_kernel_and_path_mtu_works():
    with Host() as host:
        far = routed_client(host)
        host.space.ip("route", "add", "default", "via", "10.76.0.99")  # nobody has that address
        host.space.ip("route", "add", "default", "via", PEER_IP6)
        host.start()
        host.space.ip("route", "add", "10.75.0.0/24", "via", PEER_IP)
        for address in BOTH:
            ask("SET", "value", b"v" * 20000)
            with inside(far):
                check(ask("GET", "value", address=address) == b"v" * 20000, f"routed to {address}")
        check(counter("path_mtu") >= 2, "the router's errors have arrived")
        host.peer.ip("route", "add", HOST_IP, "dev", "wire", "mtu", "lock", "576")
        with inside(far), socket.socket() as client:
            client.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DONT)
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1200)
            client.settimeout(30)
            client.connect((HOST_IP, PORT))
            client.sendall(b"APPEND value " + b"v" * 20000 + b"\r\n")
            check(client.recv(100) == b":40000\r\n", "segments arrive that the router has fragmented")
        with Connection((HOST_IP, PORT), 30) as client:
            host.peer.ip("link", "set", "wire", "address", "02:00:00:00:00:07")
            host.space.ip("neighbour", "replace", PEER_IP, "lladdr", "02:00:00:00:00:07", "dev", "eth0",
                          "nud", "permanent")
            check(client.call("PING") == b"PONG", "the node follows a changed neighbour")
        host.kill()
        host.start()
        check(ask("PING") == b"PONG", "a permanent neighbour is used")
        check("PERMANENT" in run("ip", "-n", host.name, "neighbour", "show", PEER_IP).stdout, "and stays so")


@pytest.mark.shapes("two")
def test_every_queue_of_the_interface_is_served_with_jumbo_frames():
    with Host(queues=5, mtu=9000) as host:
        host.start()
        check("5 sockets" in host.log() and "mtu 3498" in host.log(), host.log())
        for address in BOTH * 20:  # the sender's queue depends on its port
            check(ask("PING", address=address) == b"PONG", "PING")
        check_large_value(HOST_IP)


def takes_merged_segments():
    return tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 6)


def test_generic_mode_works_without_root():
    require("setpriv")
    rights = "+net_admin,+net_raw,+bpf,+perfmon,+ipc_lock"
    with Host() as host:
        os.chmod(host.folder, 0o777)
        if not takes_merged_segments():
            host.peer.ip("link", "set", "wire", "gso_max_segs", "1")
        user = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        program, *arguments = host.pollis("--xdp-mode", "generic")
        run("install", program, host.folder)  # where that user can reach it
        argv = ["./pollis", *arguments]
        refused = subprocess.run(host.command(*user, *argv), cwd=host.folder, capture_output=True, text=True,
                                 timeout=60, check=False)
        check(refused.returncode == 1 and "CAP_BPF" in refused.stderr, refused.stderr)
        host.start(argv=[*user, *argv, "--xdp-mode", "auto"])
        check("without XDP" in host.log() and "CAP_BPF" in host.log() and not host.has_program(), host.log())
        check_large_value(HOST_IP)
        host.kill(signal.SIGTERM)
        host.start(argv=[*user, f"--inh-caps={rights}", f"--ambient-caps={rights}", *argv])
        check("generic XDP" in host.log(), host.log())
        for address in BOTH:
            check_large_value(address)
        check((counter("rx_coalesced") > 0) == takes_merged_segments(), "long frames have arrived")


def test_what_cannot_be_shared_is_refused_in_one_line():
    with Host() as host:
        host.space.ip("link", "add", "bare", "type", "veth", "peer", "name", "down")
        service = Service(host.space, HOST_IP)
        host.start()
        for options, words in ((["--interface", "nosuch"], "no such interface"),
                               (["--interface", "lo"], "not an Ethernet interface"),
                               (["--interface", "down"], "it is down"),
                               (["--gateway", PEER_IP], "remove gateway"),
                               (["--vlan", "5"], "remove vlan"),
                               (["--device", "net_tap0"], "remove one"),
                               (["--mtu", "1501"], "remove --mtu"),
                               (["--port", str(SERVICE_PORT)], "TCP port 22: Address already in use"),
                               ([], "TCP port 6379: Address already in use"),
                               (["--port", "7005", "--xdp-mode", "native"], "another node or program uses XDP")):
            argv = host.pollis(*options)
            out = subprocess.run(host.command(argv[0], "--no-shconf", *argv[1:]), capture_output=True, text=True,
                                 timeout=60, check=False)
            check(out.returncode == 1 and words in out.stderr and out.stderr.count("\n") == 1, f"{options}: {out}")
        check(ask("PING") == b"PONG", "the first node was not disturbed")
        service.close()


@pytest.mark.long
@pytest.mark.shapes("two")
def test_a_flood_of_large_replies_and_a_stopped_node_leave_the_kernel_alone():
    value = os.urandom(500_000)
    with Host(queues=2) as host:
        service = Service(host.space, HOST_IP)
        host.start()
        ask("SET", "large", value)
        clients = [Connection((HOST_IP, PORT), 60) for _ in range(32)]
        for client in clients:
            client.send(*[("GET", "large")] * 4)
        freeze(host.process)
        with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
            for _ in range(5000):  # more than the sockets' rings hold
                raw.sendto(frames.tcp(PEER_IP, HOST_IP, (clients[0].socket.getsockname()[1], PORT), 0), (HOST_IP, 0))
        service.check()
        host.process.send_signal(signal.SIGCONT)
        check(all(client.receive() == value for client in clients for _ in range(4)), "all replies are whole")
        wait_until(lambda: fields(ask("INFO", "dpdk"))["drop_port_full"] != "0", "the drops are counted")
        service.close()


@pytest.mark.long
def test_the_node_follows_its_interface_until_that_is_removed():
    with Host() as host:
        host.start()
        with Connection((HOST_IP, PORT), 60) as client:
            client.call("SET", "key", "kept")
            host.space.ip("link", "set", "eth0", "down")
            wait_until(lambda: "is down" in host.log(), "the link is down")
            check(f"has lost the node's address {HOST_IP6}" in host.log(), host.log())
            host.space.ip("link", "set", "eth0", "address", "02:00:00:00:00:08", "up")
            wait_until(lambda: "was restarted" in host.log(), "the new MAC address is taken")
            check(client.call("GET", "key") == b"kept", "the connection goes on")
        host.space.ip("link", "del", "eth0")
        check(host.process.wait(timeout=30) == 1 and "was removed" in host.log(), host.log())
        check(os.path.exists(f"{host.folder}/dump.rdb"), "the keys were saved")


@pytest.mark.long
@pytest.mark.shapes("two")
def test_the_node_follows_the_queues_and_the_mtu_of_its_interface():
    def segment_size():
        with socket.create_connection((HOST_IP, PORT), 30) as client:
            return client.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)

    value = os.urandom(100_000)
    with Host(queues=4) as host:
        host.use_queues(1)
        host.space.ip("link", "set", "eth0", "gso_max_segs", "1")  # a veth passes long frames whatever its MTU
        host.start()
        check("1 socket\n" in host.log(), host.log())
        host.use_queues(4)
        wait_until(lambda: "new queues: 4 sockets" in host.log(), "the new queues are served")
        clients = [Connection((address, PORT), 30) for address in BOTH * 10]
        clients[0].call("SET", "large", value)
        host.peer.ip("link", "set", "wire", "mtu", "1400")
        clients[0].send(("GET", "large"))  # this reply is lost until the node knows the MTU
        wait_until(lambda: counter("retransmits") > 5, "the reply is stalled")
        host.space.ip("link", "set", "eth0", "mtu", "1400")
        check(clients[0].receive() == value, "the stalled reply arrives")
        check(all(client.call("GET", "large") == value for client in clients), "idle connections go on")
        host.peer.ip("link", "set", "wire", "mtu", "1500")
        wait_until(lambda: segment_size() <= 1360, "new connections announce the lower MTU")
        host.space.ip("link", "set", "eth0", "mtu", "1500")
        wait_until(lambda: segment_size() > 1400, "and the higher one again")


@pytest.mark.long
def test_a_node_may_take_only_the_ipv6_address_of_a_bridge():
    with Host() as host:
        for words in ("addr flush dev eth0", "link add br0 type bridge", "link set eth0 master br0",
                      f"addr add {HOST_IP}/24 dev br0", f"addr add {HOST_IP6}/64 dev br0 nodad", "link set br0 up"):
            host.space.ip(*words.split())
        if not takes_merged_segments():
            host.peer.ip("link", "set", "wire", "gso_max_segs", "1")
        host.start("--interface", "br0", "--ip", f"{HOST_IP6}/64", "--bind", "*", "::*")
        check("driver bridge, generic XDP" in host.log(), host.log())
        check_large_value(HOST_IP6)
        check(b"tcp=kernel" in ask("CLIENT", "INFO"), "the kernel serves the other address")


@pytest.mark.long
def test_a_container_behind_the_hosts_nat_keeps_its_connections():
    """With random ports, as kube-proxy sets it up, NAT also chooses the node's source ports."""
    require("nft")
    with Host() as host, socket.create_server((PEER_IP, 443)) as server:
        container = host.namespace("-container")
        host.space.ip("link", "add", "out", "type", "veth", "peer", "name", "in", "netns", container.name)
        for space, name, number in ((host.space, "out", 1), (container, "in", 2)):
            space.ip("addr", "add", f"10.75.0.{number}/24", "dev", name)
            space.ip("link", "set", name, "up")
        container.ip("route", "add", "default", "via", "10.75.0.1")
        with inside(host.space):
            pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        host.start()
        with socket.create_server((PEER_IP, PRIMARY_PORT)) as primary:
            link, port = connect_out(primary)
        run(*host.command("nft", "add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; "
                          f"add rule ip nat out oifname eth0 ip protocol tcp masquerade to :{port}"))
        with inside(container), socket.create_connection((PEER_IP, 443), 30) as near:
            far, source = server.accept()
            check(source == (HOST_IP, port), f"it has the port of the node's connection: {source}")
            Service.echo((near, far))
        link.close()


def test_three_nodes_fail_over_while_their_hosts_keep_serving():
    """Nodes 1 and 2 and a stock server are primaries, and node 3 is the replica of node 1."""
    services = []

    def open_services(lab):
        services.extend(Service(lab.network.namespace(who), lab.address(who)[0]) for who in (1, 2, 3))

    def serves(who):
        return lab.cli(who, "GET", "{b}") == "kept"

    with Cluster(3, stock=1, network=Interfaces, prepare=open_services, memory=320) as lab:
        lab.create(1, 2, "r1")
        lab.ask(3, "CLUSTER", "MEET", *lab.address(1))
        primary = lab.cli(1, "CLUSTER", "MYID")
        wait_until(lambda: lab.cli(3, "CLUSTER", "REPLICATE", primary) == "OK", "3 replicates 1")
        wait_until(lambda: all("slave" in lab.flags(who, 3) for who in (1, 2, "r1")), "all know it")
        wait_until(lambda: "master_link_status:up" in lab.cli(3, "INFO", "replication"), "3 is in sync")
        wait_until(lambda: lab.cli(1, "SET", "{b}", "kept") == "OK", "node 1 takes a write")
        wait_until(lambda: lab.ask(3, "DBSIZE") == 1, "the replica has the key")
        lab.kill(1)
        services[0].check()
        wait_until(lambda: serves(3), "node 3 takes over", 60)
        lab.start(1)
        wait_until(lambda: "master_link_status:up" in lab.cli(1, "INFO", "replication"), "1 follows 3", 60)
        check(lab.ask(1, "DBSIZE") == 1, "node 1 has the key again")
        for service in services:
            service.close()
            check(service.echoes > 0, "the service was in use")


def test_a_slot_moves_between_hosts_whichever_side_connects():
    value = os.urandom(500_000)
    with Cluster(2, stock=0, network=Interfaces, memory=320) as lab:
        lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        lab.ask(2, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        lab.ask(1, "CLUSTER", "MEET", *lab.address(2))
        wait_until(lambda: all("cluster_state:ok" in lab.cli(who, "CLUSTER", "INFO") for who in (1, 2)), "one cluster")
        lab.ask(1, "SET", "{b}", value)
        slot = lab.ask(1, "CLUSTER", "KEYSLOT", "{b}")
        for source, target, words in ((1, 2, ["MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", lab.ask(2, "CLUSTER", "MYID")]),
                                      (2, 1, ["MIGRATION", "IMPORT", slot, slot])):
            lab.ask(1, "CLUSTER", *words)
            wait_until(lambda: lab.ask(target, "GET", "{b}") == value and lab.ask(source, "DBSIZE") == 0,
                       f"node {target} serves the slot", tolerate=(Refusal,))
