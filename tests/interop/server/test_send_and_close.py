"""A client sends 12 KB of writes and closes. Whatever postpones them, as many run as with Valkey.

tests/unit/app/node/requests/test_leaving.c has the reasons that a live test cannot cause at will.
"""
import contextlib
import fcntl
import socket
import tempfile

import pytest

from lab import NODE_IP, PORT, Connection, Node, Refusal, RedisServer, process, shape, wait_until
from lab.aof import encode
from lab.resp import fields

WRITES = 600
HALF = encode("INCR z") * (WRITES // 2)
SIOCOUTQ, SIOCOUTQNSD = 0x5411, 0x894B
VALKEY = "valkey-9.1"


def info(admin, section):
    return fields(admin.call("INFO", section))


def await_departure(link):
    """A reset discards what has not arrived. Lcores that share a queue can reorder frames, as a
    network can, so there the bytes must be acknowledged, and elsewhere only transmitted."""
    reorders = link.getpeername()[0] == NODE_IP and shape().name != "one"
    wait_until(lambda: fcntl.ioctl(link, SIOCOUTQ if reorders else SIOCOUTQNSD, bytes(4)) == bytes(4), "all bytes have left", every=0.001)


def send_and_close(address, middle=b"", half=HALF):
    """One client closes with a FIN, so that its first reply draws a reset. The other resets."""
    for resets in (False, True):
        with Connection(address, 20) as client:
            client.call("RESET")  # it has been accepted, even by a busy server
            if not resets:
                client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes(8))
            client.socket.sendall(half + middle + half)
            await_departure(client.socket)


def await_clients(admin, count):
    wait_until(lambda: info(admin, "clients")["connected_clients"] == str(count), "the clients have ended", every=0.01)


def behind(*commands):
    return lambda address, _: send_and_close(address, encode(*commands))


def inline(address, _):
    send_and_close(address, half=b'INCRBY "z" "\\x31"   \r\n' * (WRITES // 2))


def paused(address, admin):
    admin.call("CLIENT", "PAUSE", 600000, "WRITE")
    send_and_close(address)
    await_clients(admin, 1)
    admin.call("CLIENT", "UNPAUSE")


def slot_is_locked(address, admin):
    admin.send(("EVAL", "for i = 1, 3e6 do end", 1, "z"))
    send_and_close(address)
    admin.receive()


def key_is_migrating(address, admin):
    """The target never answers, so the key stays."""
    with socket.create_server((admin.socket.getsockname()[0], 0)) as target:
        admin.send(("MIGRATE", *target.getsockname(), "z", 0, 100))
        send_and_close(address)
        assert isinstance(admin.receive(), Refusal)


def with_file(fsync):
    def scenario(address, admin):
        admin.call("CONFIG", "SET", "appendonly", "yes", "appendfsync", fsync)
        wait_until(lambda: {info(admin, "persistence")[f"aof_rewrite_{state}"] for state in ("scheduled", "in_progress")} == {"0"},
                   "the file is written", every=0.01)
        for _ in range(10):
            send_and_close(address)
    return scenario


SCENARIOS = {
    "nothing": behind(), "inline": inline, "barrier": behind("KEYS none"), "gather": behind("SLOWLOG LEN"),
    "control lcore": behind("CONFIG SET timeout 1000", "CONFIG SET timeout 0"), "save": behind("SAVE"),
    "spent turn": behind("DEBUG SLEEP 0.01", "SORT none"), "wait that is over": behind("WAIT 0 0"),
    "pop that is served": behind("RPUSH l a", "BLPOP l 0"), "blocked pop": behind("BLPOP none 0"),
    "blocked wait": behind("WAIT 1 0"), "pause": paused, "slot": slot_is_locked, "migrate": key_is_migrating,
    "written file": with_file("everysec"), "synced file": with_file("always"),
}


def writes_that_run(address):
    counts = {}
    with Connection(address, 20) as admin:
        admin.call("CONFIG", "SET", "busy-reply-threshold", 600000)
        for name, scenario in SCENARIOS.items():
            admin.call("SET", "z", 0)
            scenario(address, admin)
            await_clients(admin, 1)
            counts[name] = int(admin.call("GET", "z"))
    return counts


@contextlib.contextmanager
def on_kernel_sockets(node):
    """A second node, with the same lcores and no port of its own."""
    eal = [node.command()[0], "--lcores", shape().lcores(), "--"]
    with tempfile.TemporaryDirectory() as folder:
        server = process.start_server([*eal, "--port", str(PORT), "--bind", "127.0.0.1", "--save", "", *node.options],
                                      f"{folder}/log", folder=folder)
        try:
            process.await_line(server, f"{folder}/log", process.READY)
            yield "127.0.0.1", PORT
        finally:
            process.end(server)


@pytest.mark.shapes("three")
def test_as_many_writes_run_as_with_valkey(tmp_path):
    with Node("--enable-debug-command", "yes", memory=512) as node:
        valkey = RedisServer(str(tmp_path), version=VALKEY)
        with valkey as client:
            client.connection_pool.disconnect()
            expected = writes_that_run(("127.0.0.1", valkey.port))
        print(expected)
        assert writes_that_run((NODE_IP, PORT)) == expected
        with on_kernel_sockets(node) as address:
            assert writes_that_run(address) == expected
