"""What a peer gets before it is let in. The answers are those of Valkey 9.1."""
import contextlib

import pytest

from lab import NODE_IP, PORT, Connection, Down, Node, Refusal, fields, wait_until
from lab.network import IPV6_READY
from lab.resp import LocalConnection
from lab.shared import HOST_IP, HOST_IP6, Host
from lab.stock import RedisServer
from lab.tls import TLS_PORT, Certificates

NODE_IP6, KERNEL_IP6 = "fd00:77::2", "fd00:77::1"
LCORE_PORT = 7100
OPENINGS = ([], [["AUTH", "default", "anything"]], [["HELLO", "3", "AUTH", "default", "anything"]],
            [["HELLO", "2"]])


@contextlib.contextmanager
def on_tap(*options):
    with Node("--ip", f"{NODE_IP}/24 {NODE_IP6}/64", *options) as node:
        node.space.ip("addr", "add", f"{KERNEL_IP6}/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        yield NODE_IP, NODE_IP6


@contextlib.contextmanager
def on_interface(*options):
    with Host() as host:
        host.start(*options)
        yield HOST_IP, HOST_IP6


def command_table(client):
    """Every command and subcommand, with the least number of arguments that it takes."""
    rows = client.call("COMMAND")
    rows += [sub for row in rows for sub in row[9]]
    calls = {}
    for name, arity, *_ in rows:
        words = name.decode().split("|")
        calls[name.decode()] = words + ["1"] * (abs(arity) - len(words))
    assert len(calls) > 350
    return calls | {"psync": ["PSYNC", "?", "-1"], "get": ["GET", "key"]}


def all_that_arrives(client, commands):
    """A reset may follow the last byte, because the server has not read the commands."""
    with client, contextlib.suppress(Down):
        with contextlib.suppress(Down):
            client.send(*commands)
        while True:
            client.more()
    return client.buffer


def walk_as_refused(address, tls, table):
    """Returns the number of connections. With TLS each carries several commands, to save time."""
    calls, step = list(table.values()), 32 if tls else 1
    talks = [[*opening, *calls[i:i + step]] for opening in OPENINGS
             for i in range(0, len(calls), step)]
    for talk in talks:
        got = all_that_arrives(Connection(address, 20, tls), talk)
        assert got.startswith(b"-DENIED ") and got.index(b"\r\n") == len(got) - 2, (talk, got)
    return len(talks)


@pytest.mark.parametrize("node", [on_tap, on_interface])
@pytest.mark.parametrize("transport", ["tcp", "tls", "lcore-port"])
def test_a_refused_peer_gets_no_byte_except_denied(node, transport, tmp_path):
    certificates = Certificates(tmp_path)
    port, tls, options = {
        "tcp": (PORT, None, []),
        "tls": (TLS_PORT, certificates.context(certificates),
                ["--tls-port", str(TLS_PORT), *certificates.directives()]),
        "lcore-port": (LCORE_PORT, None,
                       ["--cluster-enabled", "yes", "--lcore-ports", str(LCORE_PORT)]),
    }[transport]
    path = tmp_path / "socket"
    with node("--protected-mode", "yes", "--unixsocket", str(path), *options) as addresses, \
            LocalConnection(path) as local:
        table = command_table(local)
        local.call("CONFIG", "RESETSTAT")
        refused = sum(walk_as_refused((address, port), tls, table) for address in addresses)
        stats = fields(local.call("INFO", "everything"))
        assert (stats["rejected_connections"], stats["connected_clients"]) == (str(refused), "1")
        assert {name for name in stats if name.startswith("cmdstat_")} <= {
            "cmdstat_config|resetstat", "cmdstat_info"}


def answers(client, opening, table, pipelined=True):
    """The first word of each error. Later words name the server."""
    calls, replies = [*opening, *table.values()], []
    with client:
        for batch in [calls] if pipelined else [[call] for call in calls]:
            client.send(*batch)
            replies += [client.receive() for _ in batch]
        assert all_that_arrives(client, []) == b""
    kinds = [reply.kind if isinstance(reply, Refusal) else reply for reply in replies]
    return kinds[:len(opening)], dict(zip(table, kinds[len(opening):]))


def test_a_client_without_the_password_gets_the_answers_of_valkey(tmp_path):
    certificates, path = Certificates(tmp_path), tmp_path / "socket"
    tls = certificates.context(certificates)
    with on_tap("--requirepass", "secret", "--unixsocket", str(path), "--tls-port", str(TLS_PORT),
                *certificates.directives()) as addresses, LocalConnection(path) as local, \
            (valkey := RedisServer(str(tmp_path), version="valkey-9.1")), \
            Connection(("127.0.0.1", valkey.port)) as control:
        local.call("AUTH", "secret")
        ours, known = command_table(local), command_table(control)
        ours["quit"] = ours.pop("quit")  # it ends the walk
        # A command that Valkey lacks must get the answer to GET.
        theirs = {name: known.get(name, known["get"]) for name in ours}
        control.call("CONFIG", "SET", "requirepass", "secret")
        for opening in OPENINGS:
            # Valkey closes an unauthenticated client whose replies overflow its buffer, and a
            # timer can shrink that buffer to 1 KB at any moment.
            expected = answers(Connection(("127.0.0.1", valkey.port), 20), opening, theirs,
                               pipelined=False)
            assert answers(LocalConnection(path), opening, ours) == expected
            for address in addresses:
                assert answers(Connection((address, PORT), 20), opening, ours) == expected
                assert answers(Connection((address, TLS_PORT), 20, tls), opening, ours) == expected
