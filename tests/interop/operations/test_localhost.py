"""Without ip and interface, the node starts like redis-server: for any user, and beside others."""
import contextlib
import fcntl
import os
import pathlib
import re
import signal
import socket

import pytest

from lab import PORT, Connection, Down, Refusal, fields, keeper, run, wait_until
from lab.localhost import POLLIS, PORTS, Localhost
from lab.measure.failover_probe import ask, key_at, last_failover
from lab.quick_election import NEVER
from lab.tls import Certificates

HOME = ("127.0.0.1", PORT)
OTHER_IP = "192.0.2.1"
TLS_OFFSET = 100


@pytest.fixture(params=[POLLIS, pytest.param("valkey-9.1", marks=pytest.mark.long)])
def host(request):
    with Localhost(request.param) as localhost:
        yield localhost


def readable_certificates(host):
    certificates = Certificates(host.folder)
    os.chmod(certificates.key, 0o644)
    return certificates


def test_the_table_of_descriptors_need_not_grow_for_new_clients():
    with Localhost() as host:
        status = pathlib.Path(f"/proc/{host.node(PORT).pid}/status").read_text()
        assert int(re.search(r"FDSize:\s*(\d+)", status)[1]) > int(ask(HOME, "CONFIG", "GET", "maxclients")[1])


def test_the_bare_command_serves_localhost_on_one_core_and_refuses_strangers(host):
    run("ip", "address", "add", OTHER_IP, "dev", "lo")
    one_core = ("taskset", "-c", max(os.sched_getaffinity(0)), host.program)
    node = host.serve("first", one_core, cwd=host.folder)
    assert host.log(node).count("For the fast path") == (host.name == POLLIS)
    assert ask(HOME, "SET", "a", "b") == b"OK" and ask(("::1", PORT), "GET", "a") == b"b"
    assert f" *:{PORT}" in pathlib.Path(f"/proc/{node.pid}/cmdline").read_text()
    with Connection((OTHER_IP, PORT), 20) as stranger:
        assert "DENIED" in str(stranger.receive())
    second = host.run([host.program, "--dir", host.folder])
    assert second.returncode == 1 and "Address already in use" in second.stdout + second.stderr
    run("redis-cli", "SHUTDOWN")
    host.serve("next", one_core, cwd=host.folder)
    assert ask(HOME, "GET", "a") == b"b" and node.wait(20) == 0


def test_maxclients_fits_the_limit_of_files_and_a_full_node_saves(host):
    host.node(PORT, "--appendonly", "yes")
    with contextlib.ExitStack() as crowd:
        first = crowd.enter_context(Connection(HOME, 20))
        most = int(first.call("CONFIG", "GET", "maxclients")[1])
        assert 900 < most < 1024
        for _ in range(most - 1):
            client = crowd.enter_context(socket.create_connection(HOME, 20))
            client.sendall(b"PING\r\n")
            assert client.recv(100) == b"+PONG\r\n"
        with Connection(HOME, 20) as late:
            assert "max number of clients" in str(late.receive())
        assert first.call("SAVE") == b"OK"


def test_debians_file_starts_a_daemon_with_only_its_paths_changed(host):
    file, pid_file = pathlib.Path(host.folder, "redis.conf"), pathlib.Path(host.folder, "redis-server.pid")
    file.write_text(re.sub(r"/(var/lib|var/log|var/run|run)/redis\b", host.folder,
                           pathlib.Path("/etc/redis/redis.conf").read_text()))
    assert host.start("parent", [host.program, file]).wait(60) == 0
    pid = wait_until(lambda: int(pid_file.read_text()), "it has a pid file", tolerate=(OSError, ValueError))
    try:
        wait_until(lambda: ask(HOME, "SET", "a", "b"), "it serves", tolerate=(Down,))
        assert ask(("::1", PORT), "GET", "a") == b"b"
        with pytest.raises(Down, match="refused"):
            Connection(("127.0.0.2", PORT), 20)
    finally:
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: not pid_file.exists(), "it ends")
    assert "DB saved on disk" in file.with_name("redis-server.log").read_text()


def test_directives_come_from_standard_input_and_a_unix_socket_is_enough(host):
    file = pathlib.Path(host.folder, "input")
    file.write_text(f"port 0\nunixsocket {host.folder}/socket\n")
    with file.open() as text:
        host.serve("node", [host.program, "-", "--dir", host.folder], stdin=text)
    assert run("redis-cli", "-s", f"{host.folder}/socket", "PING").stdout == "PONG\n"
    assert run("ss", "-Hltn").stdout == ""


@pytest.mark.long
def test_a_rewritten_file_keeps_protected_mode_off(host):
    file = pathlib.Path(host.folder, "node.conf")
    file.write_text(f"dir {host.folder}\n")
    file.chmod(0o666)
    node = host.serve("first", [host.program, file])
    assert ask(HOME, "CONFIG", "SET", "protected-mode", "no") == ask(HOME, "CONFIG", "REWRITE")
    assert host.stop(node) == 0
    host.serve("next", [host.program, file])
    assert ask(HOME, "CONFIG", "GET", "protected-mode")[1] == b"no"


def test_a_replica_follows_over_tls_and_ipv6(host):
    tls = (*readable_certificates(host).directives(), "--tls-replication", "yes")
    two_data_lcores = ("--lcores", "(0-2)@(0,1)", "--") if host.name == POLLIS else ()
    host.node(PORT, "--tls-port", PORT + TLS_OFFSET, *tls, eal=two_data_lcores)
    ask(HOME, "SET", "a", "b")
    host.node(PORTS[0], "--replicaof", "::1", PORT + TLS_OFFSET, *tls)
    wait_until(lambda: ask(("::1", PORTS[0]), "GET", "a") == b"b", "the full sync arrives")
    ask(HOME, "SET", "a", "c")
    wait_until(lambda: ask(("::1", PORTS[0]), "GET", "a") == b"c", "the stream arrives")


def test_check_asks_for_ip_only_if_eal_has_a_device():
    with Localhost() as host:
        check = (host.program, "--check", "--dir", host.folder, "--eal-args")
        assert host.run([*check, "-l 0,1"]).returncode == 0
        assert "ip is missing" in host.run([*check, "-l 0,1 --no-huge --vdev net_null0"]).stdout


def test_a_start_dismisses_only_the_keeper_that_is_in_its_way():
    with Localhost() as host:
        old = host.node(PORT, "--keeper-timeout", 60000)
        ask(HOME, "CONFIG", "SET", "port", PORTS[0])
        old.kill()
        old.wait(20)
        host.node(PORTS[1])
        assert keeper.keepers_of(old.pid)
        host.node(PORTS[0])
        assert not keeper.keepers_of(old.pid)


def test_a_start_waits_only_for_a_stopping_node_that_is_in_its_way():
    with Localhost() as host:
        with open("/proc/thread-self/ns/net", "rb") as namespace:
            fcntl.lockf(namespace, fcntl.LOCK_SH, 1, PORT)  # as a node on that port does
            same = host.start("same", [host.program], cwd=host.folder)
            assert "is stopping" not in host.log(host.node(PORTS[0]))
            wait_until(lambda: "is stopping" in host.log(same), "it waits")
        wait_until(lambda: ask(HOME, "PING"), "it starts", tolerate=(Down, Refusal))


def test_nodes_of_a_fixed_size_run_side_by_side():
    with Localhost() as host:
        for port in PORTS[:2]:
            host.node(port, eal=("--no-huge", "-m", "512", "--"))
            assert ask((host.ip, port), "PING") == b"PONG"


def replace(host, shard, kill):
    """Returns the successor's port. With NEVER, only the notice can have caused its election."""
    (replica,), key = shard.replicas, key_at(shard.primary)
    wait_until(lambda: fields(ask(replica, "INFO", "cluster"))["cluster_token_received"] != "0",
               "the replica has a token")
    count = ask(shard.primary, "INCR", key)
    kill()
    assert wait_until(lambda: ask(replica, "INCR", key), "the replica serves", tolerate=(Refusal,)) == count + 1
    wait_until(lambda: last_failover(replica)["cause"] == "crash_notice", "it reports the cause")
    host.nodes[shard.primary[1]].wait(20)
    return replica[1]


def test_six_nodes_of_nobody_form_a_cluster_with_quick_failover():
    with Localhost() as host:
        for port in PORTS:
            host.member(port, *NEVER)
        host.create()
        winner = replace(host, host.shard(PORTS[0]), host.nodes[PORTS[0]].kill)
        host.member(PORTS[0], *NEVER)
        assert replace(host, host.shard(winner), host.nodes[winner].kill) == PORTS[0]


@pytest.mark.long
def test_the_spare_reports_a_crash_on_a_bus_with_tls_and_ipv6():
    def kill_with_keeper():
        keeper.end([int(re.search(r"the keeper is process (\d+)", host.log(node))[1])], signal.SIGKILL)
        node.kill()

    with Localhost(ip="::1") as host:
        tls = (*readable_certificates(host).directives(), "--tls-cluster", "yes", "--tls-replication", "yes")
        for port in PORTS:
            host.member(port, *NEVER, *tls, "--tls-port", port + TLS_OFFSET, "--cluster-port", port + 10000)
        host.create()
        node = host.nodes[PORTS[0]]
        replace(host, host.shard(PORTS[0]), kill_with_keeper)
