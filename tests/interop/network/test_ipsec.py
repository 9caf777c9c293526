"""On a shared interface, nothing leaves in the clear that an IPsec policy covers.

The policies have no keys, so the kernel drops their packets and counts them. Valkey is the control."""
import contextlib
import select
import socket

import pytest

from lab import PORT, Connection, Refusal, check, run, stock, wait_until
from lab.shared import HOST_IP, HOST_IP6, PEER_IP, PEER_IP6, Host, inside

PAIRS = ((HOST_IP, PEER_IP, socket.AF_INET), (HOST_IP6, PEER_IP6, socket.AF_INET6))
PASSWORD = "not-for-the-wire"
either = pytest.mark.parametrize("server", ["pollis", pytest.param("valkey", marks=pytest.mark.long)])


def start(host, server):
    options = ["--save", "", "--protected-mode", "no", "--masterauth", PASSWORD]
    host.start(argv=host.pollis(*options) if server == "pollis" else [stock.find("valkey-9.1").server, *options])


@contextlib.contextmanager
def policy(host, own, peer):
    host.space.ip(*f"xfrm policy add src {own} dst {peer} proto tcp dir out tmpl proto esp mode transport".split())
    yield
    host.space.ip("xfrm", "policy", "flush")


@contextlib.contextmanager
def withheld(host, watched, what):
    """The kernel must drop what the block makes the server send, so that the peer's socket has no event."""
    def drops():
        lines = run(*host.command("cat", "/proc/net/xfrm_stat")).stdout.splitlines()
        return int(dict(line.split() for line in lines)["XfrmOutNoStates"])

    def has_arrived():
        return any(select.select([watched], [watched], [], 0))

    before = drops()
    yield
    wait_until(lambda: has_arrived() or drops() > before, f"the server tries to send {what}")
    check(not has_arrived(), f"{what} has left in the clear")


@either
def test_passwords_for_other_servers_are_not_sent_in_the_clear(server):
    with Host() as host:
        start(host, server)
        with inside(host.space):
            admin = Connection(("127.0.0.1", PORT), 30)
        admin.call("SET", "key", "value")
        for own, peer, family in PAIRS:
            with socket.create_server((peer, 7000), family=family) as other:
                with policy(host, own, peer):
                    with withheld(host, other, "MIGRATE"), pytest.raises(Refusal, match="IOERR"):
                        admin.call("MIGRATE", peer, 7000, "key", 0, 200, "AUTH", PASSWORD)
                    with withheld(host, other, "the replica's handshake"):
                        admin.call("REPLICAOF", peer, 7000)
                other.settimeout(30)
                link, source = other.accept()
            with link:
                link.settimeout(30)
                check(source[0] == own and b"PING" in link.recv(100), "without the policy, the replica connects")
                link.sendall(b"+PONG\r\n")
                wait_until(lambda: PASSWORD.encode() in link.recv(1000, socket.MSG_PEEK), "it sends masterauth")
                admin.call("REPLICAOF", "NO", "ONE")


@either
def test_a_client_is_not_answered_in_the_clear(server):
    with Host() as host:
        start(host, server)
        for own, peer, family in PAIRS:
            with policy(host, own, peer), socket.socket(family) as client, withheld(host, client, "the SYN-ACK"):
                client.setblocking(False)
                client.connect_ex((own, PORT))


def test_other_clients_are_served_while_policies_come_and_go():
    def uses_kernel(address):
        with Connection((address, PORT), 30) as client:
            return b"tcp=kernel" in client.call("CLIENT", "INFO")

    with Host() as host:
        with policy(host, HOST_IP, "10.76.0.9"):
            host.start()
            check("has IPsec policies" in host.log() and uses_kernel(HOST_IP), host.log())
        wait_until(lambda: not uses_kernel(HOST_IP), "XDP serves new clients")
        with Connection((HOST_IP, PORT), 30) as old, policy(host, HOST_IP, "10.76.0.9"):
            check(uses_kernel(HOST_IP6) and uses_kernel(HOST_IP), "a new policy applies to the very next client")
            check(old.call("PING") == b"PONG", "an open connection goes on")
