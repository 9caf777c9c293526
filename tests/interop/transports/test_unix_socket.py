"""The Unix socket, with redis-py, redis-cli and redis-benchmark."""
import os
import stat

import pytest
import redis

from lab import Node, check, run, wait_until


def local_client(path, **more):
    return redis.Redis(unix_socket_path=str(path), socket_timeout=20, **more)


@pytest.fixture(name="path")
def socket_path(tmp_path_factory):
    """The path of a socket must be short."""
    return tmp_path_factory.mktemp("unix") / "socket"


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("three")
def test_local_clients_are_ordinary_clients(path):
    value = os.urandom(3_000_000)
    with Node("--unixsocket", str(path), "--unixsocketperm", "660", "--slowlog-log-slower-than",
              "0", "--repl-diskless-sync-delay", "0", memory=512) as node:
        remote, local = node.redis(), local_client(path)
        check(stat.S_IMODE(path.stat().st_mode) == 0o660, "the mode of the socket")
        check(local.config_get("unixsocketperm") == {"unixsocketperm": "660"}, "CONFIG GET")
        local.set("large", value)
        check(local.get("large") == value and remote.get("large") == value, "a value of 3 MB")
        check(f"{path}:0".encode() in [e[4] for e in local.execute_command("SLOWLOG", "GET")],
              "SLOWLOG")
        pipeline = local.pipeline(transaction=False)
        for i in range(3000):
            pipeline.incr(f"counter:{i % 10}")
        check(pipeline.execute() == [i // 10 + 1 for i in range(3000)], "a pipeline")

        waits = local.connection_pool.make_connection()
        waits.send_command("BLPOP", "list", 0)
        wait_until(lambda: remote.info("clients")["blocked_clients"] == 1, "BLPOP blocks")
        listed = [(c["flags"], c["addr"], c["laddr"]) for c in remote.client_list()]
        check(("bU", f"{path}:0", f"{path}:0") in listed, listed)
        remote.rpush("list", "item")
        check(waits.read_response() == [b"list", b"item"], "BLPOP")
        waits.send_command("SUBSCRIBE", "news")
        check(waits.read_response()[2] == 1 and remote.publish("news", value) == 1, "SUBSCRIBE")
        check(waits.read_response() == [b"message", b"news", value], "a published message")
        waits.send_command("RESET")
        waits.send_command("MONITOR")
        check([waits.read_response(), waits.read_response()] == [b"RESET", b"OK"], "MONITOR")
        local.echo("seen")
        check(f"[0 unix:{path}]".encode() in waits.read_response(), "MONITOR names the socket")
        check(remote.client_kill_filter(addr=f"{path}:0") == 2, "CLIENT KILL")

        dump = path.with_name("dump.rdb")
        run("redis-cli", "-s", str(path), "--rdb", str(dump))
        check("11 keys read" in run("redis-check-rdb", str(dump)).stdout, "redis-cli --rdb")
        run("redis-benchmark", "-s", str(path), "-c", "200", "-n", "4000", "-t", "incr", "-q")
        check(remote.get("counter:__rand_int__") == b"4000", "200 clients at once")
        wait_until(lambda: len(remote.client_list()) == 1, "the clients are gone")
        local.shutdown(nosave=True)
        wait_until(lambda: not path.exists(), "the socket is removed at the exit")


def test_only_local_clients_pass_protected_mode_and_the_local_settings(path):
    with Node("--unixsocket", str(path), "--protected-mode", "yes", "--enable-debug-command",
              "local", "--enable-protected-configs", "local", memory=512) as node:
        local = local_client(path)
        commands = [("DEBUG", "SLEEP", 0), ("CONFIG", "SET", "dbfilename", "other.rdb")]
        check(node.cli("GET", "key").startswith(b"DENIED Redis is running in protected mode"), "TCP")
        for command in commands:
            local.execute_command(*command)
        local.config_set("protected-mode", "no")
        for command in commands:
            with pytest.raises(redis.ResponseError, match="not allowed|protected config"):
                node.redis().execute_command(*command)
        local.config_set("requirepass", "secret")
        with pytest.raises(redis.AuthenticationError):
            local_client(path).get("key")
        check(local_client(path, password="secret").ping(), "the password counts locally too")


def test_the_work_for_a_local_client_counts_as_busy(path):
    with Node("--unixsocket", str(path), "--enable-debug-command", "local", memory=512):
        local = local_client(path)
        before = local.info("dpdk")
        local.execute_command("DEBUG", "SLEEP", 0.2)
        wait_until(lambda: local.info("dpdk")["busy_cycles"] - before["busy_cycles"]
                   >= 0.15 * before["tsc_hz"], "busy_cycles includes the command")


def test_a_node_can_listen_on_the_socket_alone(path):
    with Node("--unixsocket", str(path), "--port", "0", memory=512) as node:
        check(run("redis-cli", "-s", str(path), "PING").stdout == "PONG\n", "PING")
        with pytest.raises(redis.ConnectionError):
            node.redis().ping()
