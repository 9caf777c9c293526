"""The stream is kept for replicas that are absent or syncing. A stock server does the same with a
backlog that is large enough, so it plays each scenario with one."""
import contextlib
import os
import subprocess

import pytest

from lab import Connection, Down, freeze, wait_until
from lab.localhost import POLLIS, PORTS, Localhost
from lab.measure.failover_probe import ask, key_at
from lab.oom import MemoryGroup
from lab.resp import fields

MB = 1 << 20
P, R = (("127.0.0.1", port) for port in PORTS[:2])
MISSED = 40  # megabytes: more than the backlog and the sockets hold
SERVERS = (POLLIS, pytest.param("valkey-9.1", marks=pytest.mark.long))


def options(host):
    backlog = () if host.name == POLLIS else ("--repl-backlog-size", "64mb")
    return "--save", "", "--enable-debug-command", "yes", *backlog


def info(address, name):
    return fields(ask(address, "INFO")).get(name)


def write(address, megabytes, key="key"):
    with Connection(address, 60) as client:
        for n in range(megabytes):
            client.call("SET", key, b"%08d" % n * (MB // 8))


def await_copy(primary, replica):
    wait_until(lambda: info(replica, "master_link_status") == "up" and
               info(replica, "master_repl_offset") == info(primary, "master_repl_offset"),
               "the replica has caught up", 60, tolerate=(Down,))
    assert ask(replica, "DEBUG", "DIGEST") == ask(primary, "DEBUG", "DIGEST")


def follow(host, address, primary):
    host.node(address[1], *options(host), "--replicaof", *primary)


def stop(host, address):
    with contextlib.suppress(Down):
        ask(address, "SHUTDOWN", "SAVE")
    assert host.nodes[address[1]].wait(60) == 0


@contextlib.contextmanager
def pair(name, *more):
    with Localhost(name) as host:
        host.node(P[1], *options(host), *more)
        follow(host, R, P)
        await_copy(P, R)
        write(P, 1)
        await_copy(P, R)
        yield host


def await_release(address):
    assert info(address, "repl_absent_replicas") == "0"
    wait_until(lambda: int(info(address, "mem_total_replication_buffers")) < 20 * MB,
               "only the backlog is left")


@pytest.mark.parametrize("name", SERVERS)
def test_a_replica_that_restarts_needs_no_full_sync(name):
    with pair(name) as host:
        stop(host, R)
        write(P, MISSED)
        assert name != POLLIS or info(P, "repl_absent_replicas") == "1"
        follow(host, R, P)
        await_copy(P, R)
        assert info(P, "sync_full") == "1"
        if name == POLLIS:
            await_release(P)


@pytest.mark.parametrize("name", SERVERS)
def test_what_was_on_its_way_to_a_stalled_replica_is_kept(name):
    with pair(name) as host:
        ask(R, "SAVE")
        freeze(host.nodes[R[1]])
        write(P, MISSED)
        host.nodes[R[1]].kill()
        host.nodes[R[1]].wait()
        follow(host, R, P)
        await_copy(P, R)
        assert info(P, "sync_full") == "1"


@pytest.mark.parametrize("name", SERVERS)
def test_a_replaced_primary_needs_no_full_sync(name):
    with pair(name) as host:
        stop(host, P)
        ask(R, "REPLICAOF", "NO", "ONE")
        write(R, MISSED)
        follow(host, P, R)
        await_copy(R, P)
        assert info(R, "sync_full") == "0"
        if name == POLLIS:
            await_release(R)


def test_nor_does_one_in_a_cluster():
    """Valkey 9.1 makes a full sync here, whatever its backlog."""
    with Localhost() as host:
        member = (*options(host), "--shutdown-on-sigterm", "save", "failover")
        for port in PORTS:
            host.member(port, *member)
        host.create()
        successor = host.shard(P[1]).replicas[0]
        key = key_at(P)
        write(P, 1, key)
        await_copy(P, successor)
        assert host.stop(host.nodes[P[1]]) == 0
        wait_until(lambda: info(successor, "role") == "master", "the replica takes over", 60)
        write(successor, MISSED, key)
        host.member(P[1], *member)
        await_copy(successor, P)
        assert info(successor, "sync_full") == "0"
        await_release(successor)


@pytest.mark.parametrize("more, megabytes, cause", [
    ((), 70, "64 MB, which is set by the size of the data"),
    (("--client-output-buffer-limit", "replica 24mb 0 0"), 30, "24 MB, which is set by client-output"),
], ids=("data", "output limit"))
def test_an_absent_replica_is_given_up_beyond_the_budget(more, megabytes, cause):
    with pair(POLLIS, *more) as host:
        stop(host, R)
        write(P, megabytes)
        wait_until(lambda: cause in host.log(host.nodes[P[1]]), "the log names the limit")
        await_release(P)
        follow(host, R, P)
        await_copy(P, R)
        assert info(P, "sync_full_no_backlog") == "1"


@contextlib.contextmanager
def slow_sync(host, *more):
    """A node loads until the block ends. A stock primary cannot be hurried, and saves for 20 s."""
    is_stock = host.name != POLLIS
    host.node(P[1], *options(host), "--rdb-key-save-delay", 20000 if is_stock else 0, *more)
    ask(P, "DEBUG", "POPULATE", 1000 if is_stock else 20000)
    host.node(R[1], *options(host), "--replicaof", *P, "--key-load-delay", 0 if is_stock else 10000)
    wait_until(lambda: info(P, "sync_full") == "1", "the sync begins")
    yield
    ask(R, "CONFIG", "SET", "key-load-delay", 0)


@pytest.mark.parametrize("name", (POLLIS, pytest.param("redis-8.8", marks=pytest.mark.long)))
def test_a_full_sync_outlasts_more_writes_than_the_default_output_limit(name):
    with Localhost(name) as host:
        with slow_sync(host):
            write(P, 330)
        await_copy(P, R)
        assert info(P, "sync_full") == "1"


@pytest.mark.parametrize("name", SERVERS)
def test_another_output_limit_ends_a_full_sync(name):
    with Localhost(name) as host, slow_sync(host, "--client-output-buffer-limit", "replica 70mb 0 0"):
        write(P, 80)
        wait_until(lambda: "overcoming of output buffer limits" in host.log(host.nodes[P[1]]),
                   "the replica is disconnected")


@pytest.mark.long  # it needs a memory cgroup
@pytest.mark.parametrize("limit", ("replica 256mb 64mb 60", "replica 0 0 0"))
@pytest.mark.parametrize("how", (freeze, subprocess.Popen.kill), ids=("frozen", "absent"))
def test_a_full_node_stays_below_the_limit_of_its_container(how, limit):
    with MemoryGroup() as group, Localhost() as host:
        group.limit(320 * MB)
        unprivileged, host.prefix = host.prefix, [*group.prefix, *host.prefix]
        host.node(P[1], *options(host), "--maxmemory", "230mb", "--maxmemory-policy", "allkeys-lru",
                  "--client-output-buffer-limit", limit)
        host.prefix = unprivileged
        follow(host, R, P)
        await_copy(P, R)
        value = os.urandom(4000)
        with Connection(P, 60) as client:
            def write_all():
                for first in range(0, 55000, 100):
                    client.call("MSET", *(word for n in range(first, first + 100) for word in (n, value)))
            write_all()
            await_copy(P, R)
            assert info(P, "repl_stream_limited_by") == "memory"
            how(host.nodes[R[1]])
            write_all()
            write_all()
        wait_until(lambda: "set by the free memory" in host.log(host.nodes[P[1]]), "the log names the limit")
        assert (group.kills(), info(P, "evicted_keys"), ask(P, "DBSIZE")) == (0, "0", 55000)


@pytest.mark.long  # it needs a memory cgroup
def test_the_stream_of_an_absent_replica_leaves_room_for_a_burst_of_keys():
    """Stock keeps only its backlog for such a replica, and so survives."""
    with MemoryGroup() as group, Localhost() as host:
        group.limit(320 * MB)
        unprivileged, host.prefix = host.prefix, [*group.prefix, *host.prefix]
        host.node(P[1], *options(host), "--maxmemory", "240mb", "--maxmemory-policy", "allkeys-lru")
        host.prefix = unprivileged
        follow(host, R, P)
        await_copy(P, R)
        host.nodes[R[1]].kill()
        wait_until(lambda: info(P, "repl_absent_replicas") == "1", "the replica is awaited")
        value = os.urandom(100000)
        with Connection(P, 60) as client:
            for n in range(1100):
                client.call("SET", n, value)
            client.send(*(("COPY", n % 1000, f"copy{n}") for n in range(1300)))
            for _ in range(1300):
                client.receive()
        assert group.kills() == 0
