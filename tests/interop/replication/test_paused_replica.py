"""A replica outside a cluster redirects the clients that ask for it, paused or not, as Valkey does."""
import contextlib
import select
import signal
import socket

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, Refusal, fields, freeze, wait_until

pytestmark = pytest.mark.shapes("two")

VALKEY = "valkey-9.1"
OPTIONS = ("--repl-diskless-sync-delay", "0")


def stock_server(folder):
    folder.mkdir()
    return RedisServer(str(folder), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no", *OPTIONS, version=VALKEY)


def connect(stack, address, *lines):
    client = stack.enter_context(Connection(address, 30))
    for line in lines:
        client.call(*line.split())
    return client


def ask(client, *lines):
    client.send(*map(str.split, lines))
    return [str(reply) if isinstance(reply := client.receive(), Refusal) else reply for _ in lines]


def shows(admin, name, value):
    wait_until(lambda: fields(admin.call("INFO", "everything")).get(name) == value, f"{name} is {value}")


def switch_by_hand(stack, address, other):
    admin, client = connect(stack, address, "SET k v1"), connect(stack, address, "CLIENT CAPA redirect")
    reader, plain = connect(stack, address, "CLIENT CAPA redirect", "READONLY"), connect(stack, address)
    other.client.set("k", "v2")
    # A listener that never answers keeps the former primary from syncing.
    silent = stack.enter_context(socket.create_server((KERNEL_IP, 0))).getsockname()[1]
    admin.call("CLIENT", "PAUSE", 600000, "WRITE")
    for port, link, value in ((silent, "down", b"v1"), (other.port, "up", b"v2")):
        freeze(other.process)  # PING would get -LOADING during the sync
        admin.call("REPLICAOF", KERNEL_IP, port)
        redirect = f"REDIRECT {KERNEL_IP}:{port}"
        assert ask(client, "GET k", "SET k x", "PING") == [redirect, redirect, b"PONG"]
        other.process.send_signal(signal.SIGCONT)
        shows(admin, "master_link_status", link)
        assert ask(client, "GET k", "SET k x") == [redirect, redirect]
        assert ask(reader, "GET k", "SET k x") == [value, redirect]
        assert ask(plain, "GET k") == [value]
        shows(admin, "paused_reason", "client_pause")
    admin.call("CLIENT", "UNPAUSE")
    admin.call("REPLICAOF", "NO", "ONE")


def switch_by_failover(stack, address, other):
    """Until the new primary has taken over, it would send the client back."""
    admin = connect(stack, address)
    clients = [connect(stack, address, "CLIENT CAPA redirect") for _ in range(2)]
    other.client.execute_command("REPLICAOF", *address)
    wait_until(lambda: "state=online" in fields(admin.call("INFO", "replication")).get("slave0", ""), "it has a replica")
    wait_until(lambda: other.client.info("replication")["master_link_status"] == "up", "that has synced")
    freeze(other.process)
    admin.call("SET", "k", "v3")
    admin.call("FAILOVER", "TO", KERNEL_IP, other.port, "TIMEOUT", 1, "FORCE")
    shows(admin, "master_failover_state", "failover-in-progress")
    shows(admin, "paused_reason", "failover_in_progress")
    clients[0].send(("GET", "k"))
    clients[1].send(("SET", "k", "x"))
    assert not select.select([client.socket for client in clients], [], [], 0.2)[0]
    other.process.send_signal(signal.SIGCONT)
    assert [str(client.receive()) for client in clients] == [f"REDIRECT {KERNEL_IP}:{other.port}"] * 2


@pytest.mark.parametrize("server", [VALKEY, "pollis"])
def test_a_pause_delays_no_redirection_but_a_failover_does(server, tmp_path):
    with Node(*OPTIONS), contextlib.ExitStack() as stack:
        address = (NODE_IP, PORT)
        if server == VALKEY:
            stack.enter_context(tested := stock_server(tmp_path / "tested"))
            address = (KERNEL_IP, tested.port)
        stack.enter_context(other := stock_server(tmp_path / "other"))
        switch_by_hand(stack, address, other)
        switch_by_failover(stack, address, other)


def test_a_replica_with_a_damaged_file_redirects_like_one_without(tmp_path):
    (tmp_path / "dump.rdb").write_bytes(b"REDIS0010 damaged")
    with Node("--dir", str(tmp_path), "--replicaof", KERNEL_IP, "7001") as node, contextlib.ExitStack() as stack:
        client = connect(stack, (NODE_IP, PORT), "CLIENT CAPA redirect")
        shows(client, "loading", "0")
        assert "dump.rdb" in node.log()
        assert ask(client, "GET k", "SET k x") == [f"REDIRECT {KERNEL_IP}:7001"] * 2
        shows(client, "paused_reason", "none")
        shows(client, "stop_reasons", "files_damaged,replica")
