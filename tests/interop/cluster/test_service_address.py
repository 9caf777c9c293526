"""A service address follows the primary of a replica set, and the connections of a former holder end."""
import collections
import contextlib
import signal
import socket
import struct
import time

import pytest

from lab import NET, PORT, Connection, Down, Refusal, Wires, fields, frames, stays, wait_until
from lab.capture import Capture
from lab.faults import BRIDGE_MAC
from lab.loss import dropping
from lab.replica_set import MEMBERS, PASSWORD
from lab.resp import request
from lab.service_address import (FAR_IP, FAR_IP6, FAULTS, GATEWAYS, SERVICE_IP, SERVICE_IP6, DualWires, ServiceSet, Wires6,
                                 at, repeated_if_paused)
from lab.sync_shard import ALWAYS, WAIT_S
from lab.tls import TLS_PORT, Certificates

BOTH = {"ips": (SERVICE_IP, SERVICE_IP6), "network": DualWires}
FAMILIES = {"ipv4": Wires, "ipv6": Wires6}
LONG = bytes(range(256)) * 400
TICKLE = (frames.ACK, frames.SYN | frames.ACK)
ROUNDS, ALL_ROUNDS_S = 4, 6


def outlast(lab, how, addresses=(), each=1):
    """Brings a fault upon the holder under waiting clients. Returns the holder and its successor."""
    addresses = addresses or [(ip, PORT) for ip in lab.ips]
    holder, *replicas = lab.roles()
    written = lab.ask_service("INCR", "acknowledged")
    with lab.waiting(each, addresses) as waiting, lab.fault(how, holder):
        waiting.await_end()
        winner = lab.await_holder(*replicas)
        assert [lab.serving(address) for address in addresses] == [winner] * len(addresses)
        assert int(lab.ask_service("GET", "acknowledged")) == written
        assert int(lab.view(winner)["takeovers"]) >= 1
        if how in ("freeze", "cut"):  # nobody else can have ended them
            assert int(lab.view(winner)["tickles"]) >= len(waiting.connections)
    return holder, winner


def await_announcements(capture, ip, count):
    before = len(capture.claims(ip, "announcement"))
    wait_until(lambda: len(capture.claims(ip, "announcement")) >= before + count, "the holder announces", WAIT_S)


def connect_from(port, ip):
    """Returns a socket with that source port that has logged in."""
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    client = socket.socket(family)
    client.settimeout(WAIT_S)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.bind(("fd00:78::1" if ":" in ip else f"{NET}.1", port))
    client.connect((ip, PORT))
    assert exchange(client, "AUTH", PASSWORD) == b"+OK\r\n"
    return client


def exchange(client, *words):
    client.sendall(request(words))
    return client.recv(1000)


def ping(ip, data):
    """Returns the sender and the data of the echo reply."""
    family, protocol, kind, answer, header = ((socket.AF_INET6, socket.IPPROTO_ICMPV6, 128, 129, 0) if ":" in ip else
                                              (socket.AF_INET, socket.IPPROTO_ICMP, 8, 0, 20))
    with socket.socket(family, socket.SOCK_RAW, protocol) as raw:
        raw.settimeout(WAIT_S)
        raw.sendto(frames.icmp(kind, 0, data=data), (ip, 0))
        while (reply := raw.recvfrom(65536))[0][header] != answer:
            pass
        return reply[1][0], reply[0][header + 8:]


# ---- faults ----

@pytest.mark.shapes("three")
@pytest.mark.parametrize("how", ["kill", "freeze", "handover", pytest.param("cut", marks=pytest.mark.long)])
@repeated_if_paused
def test_waiting_connections_of_both_families_end_and_the_address_serves_again(how):
    with ServiceSet(**BOTH) as lab:
        outlast(lab, how, each=3)


@pytest.mark.long
@pytest.mark.shapes("two", "three", "queues", "card", "offloads")
@pytest.mark.parametrize("family", FAMILIES)
@repeated_if_paused
def test_the_address_follows_one_fault_after_another_and_a_former_holder_never_claims_it(family):
    with ServiceSet(network=FAMILIES[family]) as lab:
        for how in FAULTS:
            _, winner = outlast(lab, how, each=10)
            with Capture() as capture:
                assert lab.roles()[0] == winner
                await_announcements(capture, lab.ips[0], 1)
                assert {claim.mac for claim in capture.claims(lab.ips[0])} == {lab.mac(winner)}, how


@pytest.mark.parametrize("how", ["cut", *(pytest.param(how, marks=pytest.mark.long) for how in ("kill", "freeze", "handover"))])
@repeated_if_paused
def test_with_tls(tmp_path, how):
    certificates = Certificates(tmp_path)
    with ServiceSet(*certificates.directives(), "--port", "0", "--tls-port", str(PORT), "--tls-cluster", "yes",
                    tls=certificates.context(certificates)) as lab:
        outlast(lab, how)


@pytest.mark.long
@pytest.mark.parametrize("how", FAULTS)
@repeated_if_paused
def test_with_a_plain_port_and_a_tls_port(tmp_path, how):
    certificates = Certificates(tmp_path)
    with ServiceSet(*certificates.directives(), "--tls-port", str(TLS_PORT)) as lab:
        plain = lab.connect
        lab.connect = lambda address=None, seconds=WAIT_S: (
            Connection(address, seconds, certificates.context(certificates)) if address == (SERVICE_IP, TLS_PORT)
            else plain(address, seconds))
        outlast(lab, how, [(SERVICE_IP, PORT), (SERVICE_IP, TLS_PORT)])


@pytest.mark.long
@pytest.mark.parametrize("how", FAULTS)
@repeated_if_paused
def test_clients_behind_a_router_are_told_too(how):
    with ServiceSet(*GATEWAYS, **BOTH) as lab, lab.routed_host() as far, at(far):
        outlast(lab, how)


@pytest.mark.long
@repeated_if_paused
def test_a_client_that_is_pinned_to_a_replaced_holder_gets_neither_an_old_value_nor_an_ok():
    with ServiceSet() as lab:
        holder, *replicas = lab.roles()
        with lab.connect(seconds=5) as reader, lab.connect(seconds=5) as writer, lab.pinned(holder):
            writer.call("SET", "k", "old")
            with lab.fault("freeze", holder):
                lab.ask(lab.await_holder(*replicas), "SET", "k", "new")
                reader.send(("GET", "k"))
                writer.send(("SET", "k", "lost"))
            for client in (reader, writer):
                with contextlib.suppress(Down):
                    assert isinstance(client.receive(), Refusal)
            with pytest.raises((Down, Refusal)):
                lab.ask_service("GET", "k", seconds=5)
        assert lab.ask_service("GET", "k") == b"new"


@pytest.mark.long
@repeated_if_paused
def test_a_pause_of_half_a_second_ends_no_connection():
    with ServiceSet() as lab:
        holder = lab.roles()[0]
        with lab.waiting(3) as waiting:
            lab.strike("stop", holder)
            time.sleep(0.5)
            lab.recover("stop", holder)
            stays(waiting.all_open, "all connections are open", 3)
            assert lab.serving() == holder


# ---- outages ----

@repeated_if_paused
def test_waiting_connections_end_if_nobody_can_win_and_all_restart_at_once():
    with ServiceSet(*ALWAYS) as lab:
        holder, *replicas = lab.roles()
        lab.ask_service("SET", "k", "kept")
        with lab.waiting() as waiting:
            lab.kill_together(*replicas, holder)
            lab.start(holder, *replicas)
            waiting.await_end()
        lab.serving()
        assert lab.ask_service("GET", "k") == b"kept"


@pytest.mark.long
@pytest.mark.parametrize("family", FAMILIES)
@repeated_if_paused
def test_a_keeper_that_hears_no_winner_resets_and_refuses(family):
    with ServiceSet(network=FAMILIES[family]) as lab:
        holder, *replicas = lab.roles()
        with lab.waiting() as waiting:
            lab.kill_together(*replicas, holder)
            waiting.await_end()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(lab.service, 5)


@pytest.mark.parametrize("family", ["ipv4", pytest.param("ipv6", marks=pytest.mark.long)])
@repeated_if_paused
def test_a_holder_without_replicas_tells_new_clients_why_but_does_not_announce(family):
    def refusal():
        lab.space.ip("neighbour", "flush", "to", lab.ips[0])
        try:
            lab.ask_service("GET", "k", seconds=2)
        except Refusal as error:
            return str(error)
        return None

    with ServiceSet(network=FAMILIES[family]) as lab:
        holder, *replicas = lab.roles()
        lab.kill_together(*replicas)
        at_address = wait_until(refusal, "a client that has to ask for the MAC gets an error", WAIT_S, tolerate=(Down,))
        with pytest.raises(Refusal, match="^LOADING ") as at_own:
            lab.ask(holder, "GET", "k")
        assert at_address == str(at_own.value)
        with Capture() as capture:
            stays(lambda: not capture.claims(lab.ips[0], "announcement"), "nobody announces", 1.2)


# ---- the address as a host ----

@pytest.mark.shapes("queues")
@repeated_if_paused
def test_the_address_is_a_host_beside_the_members_own():
    """It answers ping, refuses other ports, and has connections and a path MTU of its own. The
    directive leaves the shard timeout alone. One test has all this, because a set is slow to start."""
    with ServiceSet(*GATEWAYS, **BOTH) as lab:
        holder = lab.roles()[0]
        assert [lab.ask(who, "CONFIG", "GET", "cluster-shard-timeout")[1] for who in MEMBERS] == [b"1000"] * 3
        for ip, own in zip(lab.ips, (f"{NET}.{10 + holder}", f"fd00:78::{10 + holder}")):
            assert ping(ip, LONG[:100]) == (ip, LONG[:100])
            for port in (80, PORT + 10000, lab.sentinel(holder)[1]):
                with pytest.raises(ConnectionRefusedError):
                    socket.create_connection((ip, port), WAIT_S)
            check_one_source_port(ip, own)
        check_path_mtu(lab, holder)


def check_one_source_port(ip, own):
    for port in range(20000, 20008):  # they reach several lcores
        with connect_from(port, ip) as first, connect_from(port, own) as second:
            for client, local in ((first, ip), (second, own)):
                shown = f"[{local}]" if ":" in local else local
                assert f" laddr={shown}:{PORT} " in exchange(client, "CLIENT", "INFO").decode()
            ending, staying = (first, second) if port % 2 else (second, first)
            ending.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            ending.close()
            assert exchange(staying, "PING") == b"+PONG\r\n"


def check_path_mtu(lab, holder):
    """The client announces a full MSS, so only the router's ICMP messages tell of the narrow hop."""
    def lowered():
        return int(fields(lab.ask(holder, "INFO", "dpdk"))["path_mtu"])

    lab.ask_service("SET", "long", LONG)
    with lab.routed_host() as far:
        for ip, client_ip in zip(lab.ips, (FAR_IP, FAR_IP6)):
            lab.space.ip("route", "add", client_ip, "dev", "near", "mtu", "lock", "1280")
            before = lowered()
            for _ in range(4):
                with at(far), lab.connect((ip, PORT)) as client:
                    assert client.call("GET", "long") == LONG
            assert lowered() > before


@pytest.mark.long
@repeated_if_paused
def test_the_holder_answers_a_foreign_claim_and_keeps_its_clients():
    """Its own announcements come once a second, so 10 within the test's time are answers."""
    stranger = frames.mac("02:00:00:00:00:99")
    claim = frames.ether(b"\xff" * 6, stranger, 0x806, frames.arp(1, stranger, SERVICE_IP, bytes(6), SERVICE_IP))
    with ServiceSet() as lab, lab.waiting() as waiting:
        holder = lab.roles()[0]
        time.sleep(2)  # the quick announcements after the start are over
        with Capture() as capture:
            begun = time.monotonic()
            for _ in range(20):
                capture.socket.send(claim)
                time.sleep(0.15)
            answers = len(capture.claims(SERVICE_IP, "announcement")) - (time.monotonic() - begun)
        assert 10 <= answers <= 20 * 8
        assert waiting.all_open() and lab.serving() == holder


# ---- tickles ----

def send_syns(capture, mac, ports):
    """They come from an address that no kernel has, so that nothing answers a tickle or repeats a SYN."""
    for port in ports:
        syn = frames.tcp(f"{NET}.200", SERVICE_IP, (port, PORT), frames.SYN, seq=port)
        capture.socket.send(frames.ether(frames.mac(mac), frames.mac(BRIDGE_MAC), frames.IPV4_TYPE,
                                         frames.ipv4(f"{NET}.200", SERVICE_IP, frames.TCP, syn)))


def sent_to(capture, ports):
    """The flags of the segments from the address to each of the ports."""
    flags = collections.defaultdict(list)
    for segment in capture.segments(SERVICE_IP):
        if segment.client_port in ports:
            flags[segment.client_port].append(segment.flags)
    return dict(flags)


@repeated_if_paused
def test_a_replica_tickles_a_syn_once_and_neither_accepts_nor_refuses_it():
    ports = range(20000, 20020)
    with ServiceSet() as lab, Capture() as capture:
        mac = lab.mac(lab.roles()[1])
        for batch in (ports[:10], ports[10:]):
            send_syns(capture, mac, batch)
            wait_until(lambda: len(sent_to(capture, batch)) == len(batch), "each SYN is tickled", WAIT_S)
        await_announcements(capture, SERVICE_IP, 2)
        for flags in sent_to(capture, ports).values():
            assert flags in ([frames.ACK], list(TICKLE))


@pytest.mark.long
@repeated_if_paused
def test_a_client_whose_syn_has_reached_the_keeper_connects_without_a_retransmission_timeout():
    """Linux would repeat the SYN after 1 s. The replicas are stopped, so that it comes before the win."""
    with ServiceSet() as lab, socket.socket() as client:
        holder, *replicas = lab.roles()
        lab.serving()
        for who in replicas:
            lab.strike("stop", who)
        lab.kill(holder)
        begun = time.monotonic()
        client.setblocking(False)
        client.connect_ex(lab.service)
        time.sleep(0.1)
        for who in replicas:
            lab.recover("stop", who)
        client.settimeout(WAIT_S)
        assert exchange(client, "AUTH", PASSWORD) == b"+OK\r\n"
        assert time.monotonic() - begun < 1
        assert exchange(client, "SET", "k", 1) == b"+OK\r\n"


@pytest.mark.long
@repeated_if_paused
def test_a_connection_that_never_answers_gets_four_rounds_of_tickles():
    with ServiceSet() as lab, lab.waiting(3) as waiting, Capture() as capture:
        holder, *replicas = lab.roles()
        ports = [connection.socket.getsockname()[1] for _, connection in waiting.connections]
        with dropping(f"ip saddr {SERVICE_IP}"):
            lab.begin_fault("freeze", holder)
            winner = lab.await_holder(*replicas)
            time.sleep(2 * ALL_ROUNDS_S)
        assert sent_to(capture, ports) == {port: ROUNDS * list(TICKLE) for port in ports}
        assert int(lab.view(winner)["tickles"]) == ROUNDS * len(ports)


@pytest.mark.long
@repeated_if_paused
def test_a_later_round_ends_the_connections_whose_first_tickles_were_lost():
    with ServiceSet() as lab, lab.waiting(3) as waiting, Capture() as capture:
        ports = [connection.socket.getsockname()[1] for _, connection in waiting.connections]
        with dropping(f"ip saddr {SERVICE_IP}"):
            lab.begin_fault("freeze", lab.roles()[0])
            wait_until(lambda: len(sent_to(capture, ports)) == len(ports), "the first round is sent", WAIT_S)
        waiting.await_end()


@pytest.mark.long
@pytest.mark.shapes("three")
@repeated_if_paused
def test_new_connections_on_the_ports_of_tickled_ones_outlive_all_rounds():
    ports = range(20000, 20020)
    with ServiceSet() as lab, contextlib.ExitStack() as stack:
        holder = lab.roles()[0]
        old = [stack.enter_context(connect_from(port, SERVICE_IP)) for port in ports]
        lab.await_reports(len(old))
        lab.begin_fault("freeze", holder)
        for client in old:
            with client, pytest.raises(ConnectionResetError):
                client.recv(1)
        new = [stack.enter_context(connect_from(port, SERVICE_IP)) for port in ports]
        time.sleep(ALL_ROUNDS_S)
        assert [exchange(client, "PING") for client in new] == [b"+PONG\r\n"] * len(new)


@pytest.mark.long
@pytest.mark.shapes("three")
@repeated_if_paused
def test_a_restarted_replica_learns_of_all_connections_and_of_their_ends():
    with ServiceSet() as lab, lab.waiting(5) as waiting:
        holder, replica, other = lab.roles()
        with lab.waiting(5):
            lab.kill(replica, signal.SIGTERM)
            lab.start(replica)
            lab.roles()
            lab.await_reports(30)
        wait_until(lambda: [lab.view(who)["connections"] for who in MEMBERS] == ["15"] * 3,
                   lambda: f"closed connections are forgotten: {lab.describe()}")
        lab.ask(other, "CONFIG", "SET", "replica-priority", 0)
        lab.begin_fault("freeze", holder)
        waiting.await_end()
        lab.await_holder(replica)
