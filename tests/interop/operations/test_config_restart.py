"""CONFIG SET, CONFIG REWRITE and a restart give the same settings, for every directive."""
import contextlib
import re

import pytest

from lab import BUILD, NODE_IP, Node, run, shape
from lab.config_files import ADMIN, admin, file_options, manual_table, node_command, offered_words
from lab.config_files import settings, table_names, write_files
from lab.shared import HOST_IP, Host
from lab.tls import Certificates

BASE = f"{ADMIN}enable-protected-configs yes\nmaxclients 100\n"
AWKWARD = "a \"b\" 'c' \\n #\t\xe9"
NEED_A_CLUSTER = ("sync-replication",)
TEXTS = (AWKWARD, AWKWARD.replace("\t", ""), "node-1.example", "10.1.2.3", "1 2 3")


def chosen_values(folder, address):
    """Values that cannot be guessed. They are set first, in this order."""
    tls = Certificates(str(folder))
    (folder / "other dir").mkdir()
    run("openssl", "genpkey", "-genparam", "-algorithm", "DH", "-pkeyopt", "group:ffdhe2048",
        "-out", f"{folder}/dh.pem")
    return {
        "dir": folder / "other dir", "bind": f"{address} 127.0.0.1", "maxmemory": "100mb",
        "save": "900 1 800 2", "client-output-buffer-limit": "normal 5mb 3000000 7",
        "notify-keyspace-events": "Kg$", "shutdown-on-sigterm": "nosave now",
        "cluster-shard-timeout": 500, "bind-source-addr": address,
        "tls-cert-file": tls.cert, "tls-key-file": tls.key, "tls-ca-cert-file": tls.ca,
        "tls-client-cert-file": tls.cert, "tls-client-key-file": tls.key, "tls-ca-cert-dir": folder,
        "tls-dh-params-file": folder / "dh.pem", "tls-protocols": "TLSv1.2 TLSv1.3",
        "tls-ciphers": "DEFAULT:!MEDIUM", "tls-ciphersuites": "TLS_AES_128_GCM_SHA256"}


def guesses(call, name, value):
    if value in ("yes", "no"):
        yield "no" if value == "yes" else "yes"
    if re.fullmatch(r"-?\d+", value):
        yield from (int(value) + step for step in (1024, 1, -1))
    error = call("CONFIG", "SET", name, "\0")
    yield from offered_words(error) if isinstance(error, str) else ()
    yield from TEXTS


def changes(call, name, values):
    """Sets the first of the values that changes the directive. Returns whether there was one."""
    before = call("CONFIG", "GET", name)
    return any(call("CONFIG", "SET", name, value) == b"OK" and call("CONFIG", "GET", name) != before
               for value in values if str(value).encode("latin-1") != before[1])


def change_all(call, chosen):
    """Returns the names of the changed directives, in their order."""
    initial, refused = settings(call), manual_table("Refused values")
    assert [name for name, value in chosen.items() if not changes(call, name, [value])] == []
    settable = [name for name in table_names()
                if name in initial and name not in (*chosen, *refused, *NEED_A_CLUSTER, "replica-set", "service-address")
                and "immutable" not in str(call("CONFIG", "SET", name, initial[name]))]
    assert [name for name in settable if not changes(call, name, guesses(call, name, initial[name]))
            ] == [], "no other value was found for these: add one to chosen_values()"
    assert all("needs cluster-enabled" in call("CONFIG", "SET", name, "yes") for name in NEED_A_CLUSTER)
    assert "only the addresses" in call("CONFIG", "SET", "replica-set", "shop a:1 b:1 c:1")
    assert "replica-set" in call("CONFIG", "SET", "service-address", "10.1.2.3")
    return [*chosen, *settable]


@contextlib.contextmanager
def on_a_tap(folder):
    with Node(memory=512, command=node_command(folder)) as node:
        yield NODE_IP, lambda: (node.kill(), node.start())


@contextlib.contextmanager
def with_interface(folder):
    argv = [f"{BUILD}/app/pollis", "--lcores", shape().lcores(), "--no-huge", "-m", "512", "--",
            *file_options(folder), "--interface", "eth0", *shape().options]
    with Host() as host:
        host.start(argv=argv)
        yield HOST_IP, lambda: (host.kill(), host.start(argv=argv))


@pytest.mark.parametrize("started", [on_a_tap, with_interface])
def test_every_settable_directive_survives_a_rewrite_and_a_restart(started, tmp_path):
    write_files(tmp_path, {"main.conf": BASE})
    with started(tmp_path) as (address, restart):
        def rewrite_and_restart(call):
            before = settings(call)
            assert call("CONFIG", "REWRITE") == b"OK"
            restart()
            call = admin(tmp_path)
            assert settings(call) == before
            return call

        def restore_defaults(call):
            for name in reversed(changed):
                if name != "maxclients":  # a node that started with fewer cannot raise it
                    assert call("CONFIG", "SET", name, initial[name]) == b"OK", name
            return call

        call = admin(tmp_path)
        initial = settings(call)
        changed = change_all(call, chosen_values(tmp_path, address))
        assert len(changed) > 150
        call = rewrite_and_restart(call)
        all_changed = (tmp_path / "main.conf").read_bytes().decode("latin-1")
        assert not re.search(r"(?m)^idle-mode", all_changed), "the profile's choice is not pinned"
        assert (started is on_a_tap) == ("\nip " in all_changed), "nor the interface's addresses"
        rewrite_and_restart(restore_defaults(call))

        write_files(tmp_path, {"all.conf": all_changed, "main.conf": f"include {tmp_path}/all.conf"})
        restart()
        rewrite_and_restart(restore_defaults(admin(tmp_path)))


def test_thousands_of_users_survive_a_rewrite_and_a_restart(tmp_path):
    write_files(tmp_path, {"main.conf": BASE})
    with on_a_tap(tmp_path) as (_, restart):
        call = admin(tmp_path)
        for n in range(2000):
            assert call("ACL", "SETUSER", f"user-{n}", "on", f">{n}", f"~{n:0600}:*") == b"OK"
        users = call("ACL", "LIST")
        assert call("CONFIG", "REWRITE") == b"OK" and (tmp_path / "main.conf").stat().st_size > 1 << 20
        restart()
        assert admin(tmp_path)("ACL", "LIST") == users


@pytest.mark.parametrize("size", [8 << 30, (1 << 63) - 1])
def test_a_backlog_beyond_the_memory_of_the_port_survives_a_rewrite_and_a_restart(size, tmp_path):
    write_files(tmp_path, {"main.conf": f"{BASE}cluster-enabled yes\n"})
    with on_a_tap(tmp_path) as (_, restart):
        call = admin(tmp_path)
        assert call("CONFIG", "SET", "repl-backlog-size", size) == call("CONFIG", "REWRITE") == b"OK"
        restart()
        assert admin(tmp_path)("CONFIG", "GET", "repl-backlog-size")[1] == b"%d" % size


def test_a_file_that_would_not_start_the_node_is_not_written(tmp_path):
    path = tmp_path / "main.conf"
    write_files(tmp_path, {"main.conf": f"{BASE}cluster-enabled yes\n"})
    with on_a_tap(tmp_path):
        call = admin(tmp_path)
        before = path.read_bytes()
        assert call("CONFIG", "SET", "port", 55536) == b"OK"
        assert "would not start from it: the cluster bus uses port + 10000" in call("CONFIG", "REWRITE")
        assert path.read_bytes() == before
        assert call("CONFIG", "SET", "port", 6379, "hz", 11) == b"OK"
        path.write_bytes(before := before.ljust((64 << 20) - 1, b"#") + b"\n")
        assert "exceeds the limit of 64 MB" in call("CONFIG", "REWRITE")
        assert path.stat().st_size == len(before)


def test_a_rewrite_keeps_protected_mode_when_the_password_is_gone(tmp_path):
    """A node on a DPDK port starts without a password only if the directive is given."""
    write_files(tmp_path, {"main.conf": f"{BASE}requirepass word\n"})
    with Node(memory=512, command=node_command(tmp_path, admission=())) as node:
        call = admin(tmp_path)
        assert call("CONFIG", "SET", "requirepass", "") == call("CONFIG", "REWRITE") == b"OK"
        node.kill()
        node.start()
        assert admin(tmp_path)("CONFIG", "GET", "protected-mode") == [b"protected-mode", b"yes"]
