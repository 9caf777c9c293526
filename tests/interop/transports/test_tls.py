"""TLS for clients and replication, against Python's ssl, redis-cli and redis-server."""
import contextlib
import hmac
import itertools
import os
import shutil
import signal
import socket
import ssl
import struct
import subprocess

import pytest
import redis

from lab import (BUILD, KERNEL_IP, NODE_IP, OPEN, PORT, Connection, Down, Node, RedisServer, Refusal,
                 check, fields, run, wait_until)
from lab.tls import TLS_PORT, Certificates

ADDRESS = (NODE_IP, TLS_PORT)
STOCK_TLS_PORT = 7443
NULL_CIPHER = "ECDHE-ECDSA-NULL-SHA:@SECLEVEL=0"


def node_with(certificates, *options):
    return Node("--tls-port", str(TLS_PORT), *certificates.directives(), *options, memory=512)


def ping(context, address=ADDRESS):
    """Returns the common name of the server's certificate; None if the client is refused."""
    try:
        with Connection(address, 20, tls=context) as client:
            check(client.call("PING") == b"PONG", "PING")
            return client.socket.getpeercert()["subject"][0][0][1]
    except Down:
        return None


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("three")
def test_clients_get_the_same_replies_over_tls():
    good = Certificates()
    value = os.urandom(3_000_000)
    with node_with(good, "--busy-reply-threshold", "50") as node:
        plain = node.redis()
        client = redis.Redis(NODE_IP, TLS_PORT, socket_timeout=20, **good.redis_options())
        client.set("large", value)
        check(client.get("large") == value and plain.get("large") == value, "a value of 3 MB")
        pipeline = client.pipeline(transaction=False)
        for _ in range(3000):
            pipeline.incr("counter")
        check(pipeline.execute() == list(range(1, 3001)), "a pipeline keeps its order")

        with Connection(ADDRESS, 20, tls=good.context(good)) as waits:
            waits.send(["BLPOP", "list", 0], ["SUBSCRIBE", "news"])
            wait_until(lambda: plain.info("clients")["blocked_clients"] == 1, "BLPOP blocks")
            plain.rpush("list", "item")
            check(waits.receive() == [b"list", b"item"] and waits.receive()[2] == 1, "BLPOP")
            plain.publish("news", value)
            check(waits.receive() == [b"message", b"news", value], "a published message")

        with Connection(ADDRESS, 20, tls=good.context(good)) as leaves:
            leaves.send(["GET", "large"], ["QUIT"])
            check(leaves.receive() == value and leaves.receive() == b"OK", "replies before QUIT")
            leaves.socket.suppress_ragged_eofs = False
            check(leaves.socket.recv(1) == b"", "the node sends close_notify")

        with Connection((NODE_IP, PORT), 20) as script:
            script.send(["EVAL", "while true do end", 0])
            killer = ["redis-cli", *good.cli_options(), "-h", NODE_IP, "-p", str(TLS_PORT)]
            wait_until(lambda: "OK" in run(*killer, "SCRIPT", "KILL").stdout,
                       "a new TLS client ends the script")
            check(isinstance(script.receive(), Refusal), "the script was killed")

        wait_until(lambda: node.dpdk()["tls_connections"] == 1, "the other connections are freed")
        node.kill(signal.SIGTERM)
        check(node.process.returncode == 0, "the node ends with a TLS client connected")


def resumes(context, first, second):
    with Connection(first, 20, tls=context) as client:
        client.call("PING")
        session = client.socket.session
    with context.wrap_socket(socket.create_connection(second, 20), session=session) as again:
        again.sendall(b"PING\r\n")
        return again.session_reused


@pytest.mark.asan
def test_refused_clients_are_counted_and_logged():
    good, other = Certificates(), Certificates(name="other")
    old = good.context(good)
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    cases = (
        (None, "tls_failed_plain_text", "the peer does not use TLS"),
        (good.context(None), "tls_failed_no_certificate", "the peer has sent no certificate"),
        (good.context(other), "tls_failed_bad_certificate", "unable to get local issuer"),
        (other.context(good), "tls_failed_alert", "unknown ca"),
        (old, "tls_failed_protocol", "unsupported protocol"),
    )
    with node_with(good, "--tls-protocols", "TLSv1.3") as node:
        for context, counter, reason in cases:
            check(ping(context) is None, f"{counter}: the client is refused")
            wait_until(lambda: any("Error accepting a client connection" in line and reason in line
                                   and f"addr={KERNEL_IP}:" in line
                                   for line in node.log().splitlines()), f"the log has: {reason}")
            check(node.dpdk()[counter] == 1, counter)
        check(node.redis().info("stats")["total_commands_processed"] <= len(cases), "no PING ran")

        with Connection(ADDRESS, 20, tls=good.context(good)) as client:
            client.call("PING")
            os.write(client.socket.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
            with pytest.raises(Down, match="BAD_RECORD_MAC"):
                client.receive()
        wait_until(lambda: "Error on a TLS connection" in node.log(), "a damaged record is logged")
        check(resumes(good.context(good), ADDRESS, ADDRESS), "a ticket resumes the session")


def unencrypted_records(certificates, plain, log):
    """Does a TLS 1.2 handshake for a cipher that only signs. Returns a function that makes the
    next record, which OpenSSL would not do for a second ClientHello (RFC 5246 5, 6.2.3.1, 6.3)."""
    context = certificates.context(certificates)
    context.maximum_version, context.keylog_filename = ssl.TLSVersion.TLSv1_2, log
    context.set_ciphers(NULL_CIPHER)
    incoming, outgoing, received = ssl.MemoryBIO(), ssl.MemoryBIO(), b""
    session = context.wrap_bio(incoming, outgoing)
    while True:
        try:
            session.do_handshake()
            break
        except ssl.SSLWantReadError:
            plain.sendall(outgoing.read())
            more = plain.recv(65536)
            check(more, "the node continues the handshake")
            received += more
            incoming.write(more)
    client_random, master = map(bytes.fromhex, log.read_text().split()[-2:])
    seed = b"key expansion" + received[11:43] + client_random
    key = hmac.digest(master, hmac.digest(master, seed, "sha256") + seed, "sha256")[:20]
    numbers = itertools.count(1)

    def record(kind, text):
        signed = struct.pack("!QBHH", next(numbers), kind, 0x303, len(text)) + text
        text += hmac.digest(key, signed, "sha1")
        return struct.pack("!BHH", kind, 0x303, len(text)) + text
    return record


@pytest.mark.asan
def test_a_client_that_renegotiates_and_does_not_read_is_reset(tmp_path):
    good = Certificates()
    hello = bytes([1, 0, 0, 0])
    with node_with(good, "--tls-ciphers", NULL_CIPHER) as node, socket.socket() as plain:
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        plain.settimeout(20)
        plain.connect(ADDRESS)
        record = unencrypted_records(good, plain, tmp_path / "keys")
        plain.sendall(record(22, hello))
        check(plain.recv(100)[:7] == bytes([21, 3, 3, 0, 22, 1, 100]), "no_renegotiation")
        plain.sendall(record(23, b"PING\r\n"))
        check(b"+PONG" in plain.recv(100), "the connection stays open")
        with contextlib.suppress(ConnectionError):
            plain.sendall(b"".join(record(22, hello) for _ in range(10000)))
        wait_until(lambda: node.dpdk()["tls_failed_protocol"] == 1, "the client is reset")
        check(ping(good.context(good)) == "node", "other clients are served")


def test_the_bus_demands_a_certificate_even_from_a_resumed_client():
    good = Certificates()
    anonymous = good.context(None)
    anonymous.maximum_version = ssl.TLSVersion.TLSv1_2  # so that the handshake itself fails
    with node_with(good, "--tls-auth-clients", "no", "--tls-cluster", "yes",
                   "--cluster-enabled", "yes") as node:
        check(resumes(anonymous, ADDRESS, ADDRESS), "a client needs no certificate")
        with pytest.raises(ssl.SSLError):
            resumes(anonymous, ADDRESS, (NODE_IP, TLS_PORT + 10000))
        wait_until(lambda: "Error accepting cluster node connection" in node.log(), "the log")


@pytest.mark.asan
@pytest.mark.shapes("three")
def test_config_set_starts_tls_and_renews_certificates():
    good, other = Certificates(), Certificates(name="other")
    context = good.context(good)
    with Node(memory=512) as node, Connection((NODE_IP, PORT), 20) as admin:
        def refused(*words):
            with pytest.raises(Refusal) as refusal:
                admin.call("CONFIG", "SET", *words)
            return str(refusal.value)

        check("Unable to update TLS" in refused("tls-port", TLS_PORT), "no certificate yet")
        wait_until(lambda: "No tls-cert-file configured!" in node.log(), "the log says why")
        admin.call("CONFIG", "SET", "tls-port", TLS_PORT,
                   *(word.removeprefix("--") for word in good.directives()))
        with Connection(ADDRESS, 20, tls=context) as early:
            for renewed, used in zip(good.issue("renewed"), (good.cert, good.key)):
                shutil.copy(renewed, used)
            check(ping(context) == "node", "files are not watched")
            admin.call("CONFIG", "SET", "tls-cert-file", good.cert)
            check(ping(context) == "renewed", "the same path is read again")

            for words in (("tls-key-file", other.key), ("tls-protocols", "TLSv9"),
                          ("tls-key-file", good.issue("rsa", "rsa:2048")[1]),
                          ("tls-ciphers", "none"), ("tls-ca-cert-file", ""),
                          ("tls-dh-params-file", good.cert), ("tls-cert-file", "/nonexistent")):
                check("Unable to update TLS" in refused(*words), words)
            check("Unable to listen" in refused("port", TLS_PORT), "one port for both")
            check(ping(context) == "renewed", "a refused change leaves everything as it was")

            admin.call("CONFIG", "SET", "tls-ca-cert-file", other.ca, "port", 0, "tls-port", PORT)
            check(ping(context, (NODE_IP, PORT)) is None, "the old authority is not trusted")
            check(ping(good.context(other), (NODE_IP, PORT)), "the new one is")
            check(ping(None, (NODE_IP, PORT)) is None and ping(context) is None, "the old ports")
            check(early.call("PING") == b"PONG", "connections stay")
        admin.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        admin.call("CONFIG", "SET", "tls-key-file-pass", "secret")
        check("secret" not in str(admin.call("SLOWLOG", "GET")), "a passphrase is not logged")


def test_check_reads_the_certificates():
    good, other = Certificates(), Certificates(name="other")
    argv = [f"{BUILD}/app/pollis", "--check", "--ip", "10.0.0.1/24", *OPEN, "--tls-port", str(TLS_PORT),
            *good.directives()]
    check("would start" in run(*argv, "--tls-key-file", os.path.basename(good.key)).stdout, "dir")
    done = subprocess.run([*argv, "--tls-key-file", other.key], capture_output=True, text=True,
                          check=False, timeout=60)
    check(done.returncode == 1 and "key values mismatch" in done.stdout, done.stdout)


def follow(replica, primary, host, port):
    """Checks a full sync and the stream after it."""
    value = os.urandom(500_000)
    primary.mset({f"key{i}": value for i in range(8)})
    replica.execute_command("REPLICAOF", host, port)
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the full sync")
    primary.set("last", value)
    check(primary.execute_command("WAIT", 1, 20000) == 1, "WAIT")
    check(replica.mget("key7", "last") == [value, value], "the replica has the keys")


@pytest.mark.asan
def test_replication_over_tls_in_both_directions():
    good, other = Certificates(), Certificates(name="other")
    options = ("--tls-replication", "yes", "--repl-diskless-sync-delay", "0")
    with node_with(good, *options) as node, RedisServer(
            node.folder, "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no", "--tls-port",
            str(STOCK_TLS_PORT), *good.directives(), *options) as stock:
        ours = node.redis()
        follow(stock, ours, NODE_IP, TLS_PORT)
        stock.execute_command("REPLICAOF", "NO", "ONE")
        stock.flushall()

        ours.execute_command("CONFIG", "SET", "tls-ca-cert-file", other.ca)
        ours.execute_command("REPLICAOF", KERNEL_IP, STOCK_TLS_PORT)
        wait_until(lambda: "Error connecting with TLS: the peer's certificate" in node.log(),
                   "a primary with an untrusted certificate is refused")
        ours.execute_command("CONFIG", "SET", "tls-ca-cert-file", good.ca)
        follow(ours, stock, KERNEL_IP, STOCK_TLS_PORT)
        check(stock.info("replication")["slave0"]["port"] == TLS_PORT, "it reports its TLS port")
        check(fields(node.cli("INFO", "server"))["tcp_port"] == str(PORT), "tcp_port")


@pytest.mark.asan
def test_tls_records_chooses_who_encrypts():
    good = Certificates()
    context, old = good.context(good), good.context(good)
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    value = os.urandom(100_000)
    with node_with(good) as node, contextlib.ExitStack() as stack:
        clients = []

        def connect(mode, tls):
            """Returns how many handshakes have led to each cipher library."""
            node.redis().config_set("tls-records", mode)
            clients.append(stack.enter_context(Connection(ADDRESS, 20, tls=tls)))
            for client in clients:
                client.call("SET", mode, value)
                check(client.call("GET", mode) == value, f"a value after the change to {mode}")
            info = node.dpdk()
            return info["tls_handshakes_evp"], info["tls_handshakes_ipsec_mb"]

        check(connect("openssl", context) == (0, 0), "OpenSSL keeps the records")
        check(connect("auto", old) == (0, 0), "OpenSSL keeps TLS 1.2")
        check(connect("evp", context) == (1, 0), "the node's records with EVP")
        linked = "libIPSec_MB" in run("readelf", "-d", f"{BUILD}/app/pollis").stdout
        check(connect("auto", context) == ((1, 1) if linked else (2, 0)), "the best library")
