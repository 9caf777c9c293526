"""Only a SHUTDOWN that is accepted ends a script that has written, and nothing of that script
reaches a client, a replica or a file. Valkey runs the same scenarios."""
import contextlib
import signal
from types import SimpleNamespace

import pytest

from lab import NODE_IP, PORT, Connection, Down, Node, RedisServer, freeze, stays, wait_until

HALF = ("EVAL", "redis.call('decrby', KEYS[1], 10) redis.call('lpush', KEYS[2], 'half') "
        "redis.call('pexpire', KEYS[1], 1) while true do end", 2, "{k}a", "{k}list")
WIDE = b"*1201\r\n$4\r\nMSET\r\n" + b"$1\r\nx\r\n" * 1200
FAILED = "ERR Errors trying to SHUTDOWN"
pytestmark = [pytest.mark.asan, pytest.mark.shapes("three")]
BOTH = pytest.mark.parametrize("kind", ("valkey-9.1", "pollis"))


@contextlib.contextmanager
def serving(kind, folder, *options):
    options = ("--busy-reply-threshold", "20", "--repl-diskless-sync-delay", "0",
               "--dir", str(folder), *options)
    with contextlib.ExitStack() as stack:
        if kind == "pollis":
            server, address = Node(*options, memory=512), (NODE_IP, PORT)
        else:
            server = RedisServer(str(folder), "--cluster-port", "16379", *options, version=kind)
            address = ("127.0.0.1", server.port)
        stack.enter_context(server)
        yield SimpleNamespace(process=server.process, address=address,
                              connect=lambda: stack.enter_context(Connection(address, 30)))
        assert kind != "pollis" or "lack of memory" not in server.log()


def ask(client, request):
    client.socket.sendall(request if request.startswith(b"*") else request + b"\r\n")
    return str(client.receive())


def make_busy(server, *commands):
    runner, probe = server.connect(), server.connect()
    runner.send(*commands)
    wait_until(lambda: ask(probe, b"PING").startswith("BUSY"), "the script is busy")
    return runner


def assert_refused(server, client, request, error):
    assert ask(client, request).startswith(error), request[:40]
    with server.connect() as other:  # a busy Valkey reads no more from a client whose SHUTDOWN failed
        assert ask(other, b"SCRIPT KILL").startswith("UNKILLABLE"), request[:40]


def assert_exits(server, request):
    with server.connect() as client, pytest.raises(Down, match="closed|reset"):
        ask(client, request)
    assert server.process.wait(60) == 0


@BOTH
def test_a_refused_shutdown_leaves_the_script_running(kind, tmp_path):
    with serving(kind, tmp_path) as server:
        limited, queuing, listening, *others = (server.connect() for _ in range(9))
        limited.call("ACL", "SETUSER", "limited", "on", "nopass", "+@all", "-shutdown")
        limited.call("AUTH", "limited", "any")
        queuing.call("MULTI")
        listening.call("SUBSCRIBE", "news")
        make_busy(server, HALF)
        assert "not allowed inside a transaction" in ask(queuing, b"SHUTDOWN NOSAVE")
        assert ask(listening, b"SHUTDOWN NOSAVE").startswith("ERR Can't execute")
        assert_refused(server, limited, b"SHUTDOWN NOSAVE", "NOPERM")
        for client in others:  # they are spread over the lcores
            for words in (b"NOSAVE FROCE", b"NOSAVE SAVE", b"NOSAVE ABORT", b"FROCE"):
                assert_refused(server, client, b"SHUTDOWN " + words, "ERR syntax")
            assert_refused(server, client, b"SHUTDOWN ABORT", "ERR No shutdown in progress")
            for request in (b"SHUTDOWN", b"SHUTDOWN SAVE", WIDE, b"MSET" + b' "x y"' * 1200):
                assert_refused(server, client, request, "BUSY")
        assert_exits(server, b'SHUTDOWN "NOSAVE"\r\nSHUTDOWN ABORT')


@BOTH
def test_safe_is_refused_before_the_script_ends(kind, tmp_path):
    with serving(kind, tmp_path, "--cluster-enabled", "yes") as server:
        client = server.connect()
        client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: b"cluster_state:ok" in client.call("CLUSTER", "INFO"), "it serves")
        make_busy(server, HALF)
        assert_refused(server, client, b"SHUTDOWN NOSAVE SAFE", FAILED)
        assert_exits(server, b"SHUTDOWN NOSAVE SAFE FORCE")


@BOTH
def test_an_incomplete_append_only_file_is_found_before_the_script_ends(kind, tmp_path):
    with serving(kind, tmp_path, "--rdb-key-save-delay", "100000") as server:
        client = server.connect()
        client.call("MSET", *range(4000))
        client.call("CONFIG", "SET", "appendonly", "yes")
        make_busy(server, HALF)
        assert_refused(server, client, b"SHUTDOWN NOSAVE", FAILED)
        assert_exits(server, b"SHUTDOWN NOSAVE FORCE")


@BOTH
def test_nothing_of_an_ended_script_or_its_transaction_is_kept(kind, tmp_path):
    with serving(kind, tmp_path, "--appendonly", "yes") as server:
        client, blocked = server.connect(), server.connect()
        client.call("SET", "{k}a", 100)
        blocked.send(("BLMOVE", "{k}list", "{k}moved", "LEFT", "LEFT", 0))
        wait_until(lambda: b"blocked_clients:1" in client.call("INFO", "clients"), "it blocks")
        runner = make_busy(server, ("MULTI",), ("SET", "{k}before", 1), HALF,
                           ("SET", "{k}after", 1), ("EXEC",))
        assert_exits(server, b"SHUTDOWN NOSAVE")
        with pytest.raises(Down):
            blocked.receive()
        with pytest.raises(Down):
            while runner.receive() in (b"OK", b"QUEUED"):
                pass
    with serving(kind, tmp_path, "--appendonly", "yes") as server:
        client = server.connect()
        assert (client.call("KEYS", "*"), client.call("GET", "{k}a")) == ([b"{k}a"], b"100")


def test_a_node_that_waits_for_its_replica_stays_busy_and_saves_nothing(tmp_path_factory):
    """Valkey's script goes on during this wait, so its clients get the same error."""
    folder = tmp_path_factory.mktemp("primary")
    with serving("pollis", folder, "--shutdown-timeout", "100", "--save", "1 2") as server:
        stock = RedisServer(str(tmp_path_factory.mktemp("replica")), "--replicaof", NODE_IP, str(PORT))
        with stock as replica:
            client = server.connect()
            wait_until(lambda: replica.info()["master_link_status"] == "up", "the replica follows")
            freeze(stock.process)
            client.call("SET", "{k}a", 100)
            runner = make_busy(server, HALF)
            server.connect().send(("SHUTDOWN", "NOSAVE"))
            with pytest.raises(Down):
                runner.receive()
            server.process.terminate()  # which would save
            for request in (b"SHUTDOWN ABORT", b"GET {k}a", b"SAVE", b"SYNC"):
                assert ask(client, request).startswith("BUSY"), request
            stock.process.send_signal(signal.SIGCONT)
            assert server.process.wait(60) == 0
            assert (replica.keys(), replica.get("{k}a")) == ([b"{k}a"], b"100")
    assert not list(folder.iterdir())


@BOTH
def test_a_signal_that_waits_for_the_script_does_not_cancel_now(kind, tmp_path_factory):
    folder = tmp_path_factory.mktemp("primary")
    with serving(kind, folder, "--shutdown-timeout", "1000", "--repl-timeout", "1000", "--save", "1000 1") as server:
        stock = RedisServer(str(tmp_path_factory.mktemp("replica")), "--replicaof", *map(str, server.address),
                            version="valkey-9.1")
        with stock as replica, contextlib.ExitStack() as stack:
            client = server.connect()
            wait_until(lambda: replica.info()["master_link_status"] == "up", "the replica follows")
            freeze(stock.process)
            stack.callback(stock.process.send_signal, signal.SIGCONT)
            client.call("SET", "{k}a", 100)
            make_busy(server, HALF)
            server.process.terminate()
            stays(lambda: ask(client, b"SCRIPT KILL").startswith("UNKILLABLE"), "the script goes on", 0.3)
            assert_exits(server, b"SHUTDOWN NOSAVE NOW")
    assert not list(folder.glob("*.rdb"))
