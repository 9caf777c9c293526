"""Users that certificates name, certificates that are reloaded, and INFO tls. Most scenarios also
run on Valkey 9.1."""
import contextlib
import os
import pathlib
import shutil
import socket
import time

import pytest
import redis

from lab import NODE_IP, PORT, Connection, Down, Node, RedisServer, Refusal, run, wait_until
from lab.tls import EC_KEY, TLS_PORT, Certificates

BOTH = pytest.mark.parametrize("kind", ["pollis", "valkey-9.1"])


@contextlib.contextmanager
def server(kind, authority, *options):
    """Yields a client of the plain port, and the address of the TLS port."""
    options = ("--tls-port", str(TLS_PORT), *authority.directives(), *options)
    if kind == "pollis":
        with Node(*options, memory=512) as node:
            yield node.redis(), (NODE_IP, TLS_PORT)
    else:
        run("ip", "link", "set", "lo", "up")
        with RedisServer(os.path.dirname(authority.base), *options, version=kind) as client:
            yield client, ("127.0.0.1", TLS_PORT)


def client_context(authority, name, *uris):
    cert, key = f"{authority.base}-client.crt", f"{authority.base}-client.key"
    names = ",".join(["DNS:admin", *(f"URI:{uri}" for uri in uris)])
    authority.request(name, cert, key, EC_KEY, "-CA", authority.ca, "-CAkey", authority.ca_key,
                      "-addext", f"subjectAltName={names}")
    context = authority.context(None)
    context.load_cert_chain(cert, key)
    return context


def whoami(address, context):
    """Returns the user, or the first word of the error, or None if the handshake fails."""
    try:
        with Connection(address, 20, tls=context) as client:
            return client.call("ACL", "WHOAMI").decode()
    except Refusal as error:
        return str(error).split()[0]
    except Down:
        return None


def certificates(client):
    """The fields of INFO tls as texts, since a serial number may look like a decimal one."""
    client.set_response_callback("INFO", lambda reply, **_: reply)
    lines = client.execute_command("INFO", "tls").decode().splitlines()
    return dict(line.split(":") for line in lines[1:] if line)


def serial_of(file):
    return run("openssl", "x509", "-noout", "-serial", "-in", file).stdout.strip().split("=")[1]


def shown_certificate(address, context):
    with Connection(address, 20, tls=context) as client:
        assert client.call("PING") == b"PONG"
        return client.socket.getpeercert()["serialNumber"]


@BOTH
@pytest.mark.asan
@pytest.mark.shapes("three")
def test_a_certificate_authenticates_the_enabled_user_that_it_names(kind, tmp_path):
    good, other = Certificates(tmp_path), Certificates(tmp_path, "other")
    app = client_context(good, "app", "spiffe://a/first", "spiffe://a/second")
    stranger = client_context(other, "app", "spiffe://a/first")
    stranger.load_verify_locations(good.ca)
    with server(kind, good, "--tls-auth-clients", "optional") as (admin, address):
        for user in ("admin", "app", "spiffe://a/first", "spiffe://a/second"):
            admin.execute_command("ACL", "SETUSER", user, "on", "+acl|whoami")
        admin.config_set("requirepass", "secret")
        assert whoami(address, app) == "NOAUTH"

        admin.config_set("tls-auth-clients-user", "CN")
        assert [whoami(address, c) for c in (app, good.context(None), stranger)] == [
            "app", "NOAUTH", None]
        assert whoami(address, client_context(good, "APP")) == "NOAUTH"
        with Connection(address, 20, tls=app) as client:
            client.send(["GET", "k"], ["RESET"], ["ACL", "WHOAMI"])
            assert [str(client.receive())[:6] for _ in range(3)][::2] == ["NOPERM", "NOAUTH"]
            session = client.socket.session
        with app.wrap_socket(socket.create_connection(address, 20), session=session) as resumed:
            resumed.sendall(b"ACL WHOAMI\r\n")
            assert resumed.recv(100) == b"$3\r\napp\r\n" and resumed.session_reused

        admin.config_set("tls-auth-clients-user", "URI")
        assert whoami(address, client_context(good, "app")) == "NOAUTH"
        for user in ("spiffe://a/first", "spiffe://a/second"):
            assert whoami(address, app) == user
            admin.execute_command("ACL", "SETUSER", user, "off")
        assert whoami(address, app) == "NOAUTH"
        assert [(e["username"], e["object"]) for e in admin.acl_log() if e["reason"] == "tls-cert"
                ] == [("spiffe://a/second", ""), ("APP", "")]
        assert admin.info("stats")["acl_access_denied_tls_cert"] == 2

        admin.config_set("tls-auth-clients-user", "CN")
        admin.config_set("tls-auth-clients", "no")
        assert [whoami(address, c) for c in (app, stranger)] == ["NOAUTH", "NOAUTH"]


@BOTH
def test_info_describes_the_certificates_that_expire_first(kind, tmp_path):
    good = Certificates(tmp_path)
    (tmp_path / "authorities").mkdir()
    brief = str(tmp_path / "authorities/brief.crt")
    good.request("brief", brief, str(tmp_path / "brief.key"), EC_KEY, "-days", "1")
    began = time.time()
    with server(kind, good) as (admin, _):
        def expect(use, file, days):
            info = certificates(admin)
            assert info[f"tls_{use}_cert_serial"] == (serial_of(file) if file else "none")
            missing = days * 86400 - int(info[f"tls_{use}_cert_expires_in_seconds"])
            assert 0 <= missing <= (time.time() - began + 60 if file else 0)
        expect("server", good.cert, 2)
        expect("client", None, 0)
        expect("ca", good.ca, 2)
        cert, key = good.issue("client")
        admin.execute_command("CONFIG", "SET", "tls-client-cert-file", cert, "tls-client-key-file",
                              key, "tls-ca-cert-dir", os.path.dirname(brief))
        expect("client", cert, 2)
        expect("ca", brief, 1)
        admin.config_set("tls-port", 0)
        for use in ("server", "client", "ca"):
            expect(use, None, 0)


@BOTH
@pytest.mark.shapes("three")
def test_renewed_files_are_loaded_without_a_command(kind, tmp_path):
    good, other = Certificates(tmp_path), Certificates(tmp_path, "other")
    context, stranger = good.context(good), good.context(other)
    with server(kind, good, "--tls-auto-reload-interval", "1") as (admin, address), \
            Connection(address, 20, tls=context) as established:
        assert whoami(address, stranger) is None
        good.issue("node")
        wait_until(lambda: certificates(admin)["tls_server_cert_serial"] == serial_of(good.cert),
                   "the certificate is reloaded")
        assert shown_certificate(address, context) == serial_of(good.cert)

        os.symlink(other.ca, tmp_path / "link")  # as Kubernetes replaces files
        os.replace(tmp_path / "link", good.ca)
        wait_until(lambda: whoami(address, stranger) == "default", "the new CA is trusted")
        assert whoami(address, context) is None
        assert established.call("PING") == b"PONG"


@pytest.mark.asan
def test_unusable_files_change_nothing(tmp_path):
    good = Certificates(tmp_path)
    context, serial = good.context(good), serial_of(good.cert)
    cert, key = good.issue("renewed")
    chain = pathlib.Path(cert).read_bytes() + pathlib.Path(good.ca).read_bytes()
    with Node("--tls-port", str(TLS_PORT), *good.directives(), "--tls-auto-reload-interval", "1",
              memory=512) as node:
        def refused(reason):
            wait_until(lambda: f"stay in use. {reason}" in node.log(), reason)
            assert shown_certificate((NODE_IP, TLS_PORT), context) == serial
            assert certificates(node.redis())["tls_server_cert_serial"] == serial
        shutil.copy(key, good.key)
        refused("Failed to load private key")
        pathlib.Path(good.cert).write_bytes(chain[:-100])
        refused("Failed to load certificate")
        os.remove(good.ca)
        pathlib.Path(good.cert).write_bytes(chain)
        refused("Failed to configure CA")
        with pytest.raises(redis.ResponseError, match="Unable to update TLS"):
            node.redis().config_set("tls-auto-reload-interval", 0)

        pathlib.Path(good.ca).write_bytes(chain)
        wait_until(lambda: "TLS materials reloaded successfully" in node.log(), "the reload")
        assert shown_certificate((NODE_IP, TLS_PORT), context) == serial_of(cert)


@pytest.mark.asan
@pytest.mark.shapes("three")
def test_clients_are_served_while_config_set_reads_certificates(tmp_path):
    good, other = Certificates(tmp_path), Certificates(tmp_path, "other")
    os.mkfifo(tmp_path / "slow.crt")
    with server("pollis", good) as (client, address), Connection((NODE_IP, PORT), 20) as admin:
        admin.send(("CONFIG", "SET", "tls-ca-cert-file", str(tmp_path / "slow.crt")))
        with open(tmp_path / "slow.crt", "wb") as file:
            assert client.set("key", 1) and client.config_set("maxmemory", "100mb")
            assert whoami(address, good.context(good)) == "default"
            file.write(pathlib.Path(other.ca).read_bytes())
        assert admin.receive() == b"OK"
        assert [whoami(address, good.context(shown)) for shown in (good, other)] == [None, "default"]
