"""Full syncs from and to a node whose container is little larger than the data, or smaller."""
import contextlib
import signal
import time

import pytest

from interop.replication.test_kept_stream import P, R, await_copy, info
from lab import Connection, freeze, run, wait_until
from lab.localhost import POLLIS, Localhost
from lab.measure.failover_probe import ask
from lab.oom import MemoryGroup, swap_file

pytestmark = pytest.mark.long  # each test needs a memory cgroup

OPTIONS = ("--save", "", "--enable-debug-command", "yes")
SLOW = ("--key-load-delay", "1000")


def start_primary(host, group, eal=(), swap_mb=0):
    group.limit(320 << 20, swap_mb << 20)
    unprivileged, host.prefix = host.prefix, [*group.prefix, *host.prefix]
    host.node(P[1], *OPTIONS, "--maxmemory", "240mb", "--maxmemory-policy", "allkeys-lru", eal=eal)
    host.prefix = unprivileged


@contextlib.contextmanager
def primary_in_320_mb(size=1000, eal=(), name=POLLIS, swap_mb=0):
    """It has 200 MB of values."""
    with MemoryGroup() as group, Localhost(name) as host:
        start_primary(host, group, eal, swap_mb)
        ask(P, "DEBUG", "POPULATE", 200_000_000 // size, "key", size)
        yield host, group
        assert (group.kills(), info(P, "evicted_keys")) == (0, "0")


def freeze_in_sync(host, slow=SLOW):
    replica = host.node(R[1], *OPTIONS, "--replicaof", *P, *slow)
    wait_until(lambda: info(R, "master_sync_in_progress") == "1", "the snapshot is under way")
    freeze(replica)
    return replica


def overwrite(length):
    script = "for n = ARGV[1], ARGV[1] + 999 do redis.call('SETRANGE', 'key:' .. n, 0, ARGV[2]) end"
    with Connection(P, 60) as client:
        for first in range(0, 200000, 1000):
            client.call("EVAL", script, 0, first, b"x" * length)


def overwrite_until_cut_off(host, length):
    overwrite(length)
    wait_until(lambda: "set by the free memory" in host.log(host.nodes[P[1]]), "the log names the limit")


@pytest.mark.parametrize("length", (1000, 1), ids=("whole values", "one byte"))
def test_a_replica_that_freezes_during_its_snapshot_does_not_end_the_primary(length):
    """The kernel kills Valkey 9.1 or its child here, whose copied pages nothing bounds."""
    with primary_in_320_mb() as (host, _):
        replica = freeze_in_sync(host)
        overwrite_until_cut_off(host, length)
        assert ask(P, "DBSIZE") == 200000
        replica.kill()
        replica.wait()
        host.node(R[1], *OPTIONS, "--replicaof", *P)
        await_copy(P, R)


@pytest.mark.alone
def test_nor_does_it_end_a_full_cache_under_pipelines_of_large_values():
    """The clients' buffers and the backlog grow too, and fill the room within 50 ms."""
    writes = ["redis-benchmark", "-p", str(P[1]), *"-t set -r 100000000 -n 4000 -d 100000 -P 16 -c 8".split()]
    with MemoryGroup() as group, Localhost() as host:
        start_primary(host, group, eal=("--lcores", "0@0,1@0,2@1", "--"))
        run(*writes)
        time.sleep(1.1)  # idle buffers return to the kernel
        freeze_in_sync(host, ("--key-load-delay", "20000"))
        run(*writes)
        wait_until(lambda: "set by the free memory" in host.log(host.nodes[P[1]]), "the log names the limit")
        assert (ask(P, "PING"), group.kills()) == (b"PONG", 0)
        assert int(group.file("max_usage_in_bytes", "peak").read_text()) < 317 << 20, "a hugepage more would kill it"


def test_nor_does_a_backup_client_that_stalls():
    with primary_in_320_mb() as (host, _), Connection(P, 60) as backup:
        backup.call("REPLCONF", "capa", "eof", "rdb-only", "1")
        backup.send(("SYNC",))
        wait_until(lambda: info(P, "rdb_bgsave_in_progress") == "1", "the snapshot is under way")
        overwrite_until_cut_off(host, 1000)


def test_nor_do_deletions_of_short_values_which_the_snapshot_copies():
    with primary_in_320_mb() as (host, _), Connection(P, 60) as client:
        host.node(R[1], *OPTIONS, "--replicaof", *P, *SLOW)
        wait_until(lambda: info(R, "master_sync_in_progress") == "1", "the snapshot is under way")
        script = "for n = ARGV[1], ARGV[1] + 999, 2 do redis.call('DEL', 'key:' .. n) end"
        for first in range(0, 200000, 1000):
            client.call("EVAL", script, 0, first)
        assert client.call("DBSIZE") == 100000


def test_deleting_more_than_the_free_memory_does_not_end_a_sync():
    with primary_in_320_mb(100000) as (host, _):
        host.node(R[1], *OPTIONS, "--replicaof", *P, "--key-load-delay", "20000")
        wait_until(lambda: info(R, "master_sync_in_progress") == "1", "the snapshot is under way")
        ask(P, "DEL", *(f"key:{n}" for n in range(1500)))
        ask(R, "CONFIG", "SET", "key-load-delay", 0)
        await_copy(P, R)
        assert info(P, "sync_full") == "1"


def test_a_primary_with_two_lcores_and_hardly_any_room_serves_a_sync():
    with primary_in_320_mb(eal=("--lcores", "0@0,1@0,2@0", "--")) as (host, group):
        group.limit(group.used() + (20 << 20))
        time.sleep(1.3)  # the node reads its limit once a second
        host.node(R[1], *OPTIONS, "--replicaof", *P)
        await_copy(P, R)
        assert info(P, "sync_full") == "1"


@contextlib.contextmanager
def syncing_into(group, name, keys, *more):
    with Localhost(name) as host:
        host.node(P[1], *OPTIONS, "--rdbcompression", "no")
        ask(P, "DEBUG", "POPULATE", keys, "key", 1000)
        host.prefix = [*group.prefix, *host.prefix]
        host.node(R[1], *OPTIONS, *more)
        ask(R, "SET", "old", "value")
        ask(R, "REPLICAOF", *P)
        yield host
        assert group.kills() == 0


@contextlib.contextmanager
def sync_into_150_mb(name, keys, *more, swap_mb=0):
    with MemoryGroup() as group:
        group.limit(150 << 20, swap_mb << 20)
        with syncing_into(group, name, keys, *more) as host:
            yield host


@pytest.mark.parametrize("name", (POLLIS, "valkey-9.1"))
def test_swapdb_needs_room_for_the_data_only_once(name):
    with sync_into_150_mb(name, 90000, "--repl-diskless-load", "swapdb"):
        await_copy(P, R)


@pytest.mark.parametrize("keys", (160000, 135000), ids=("more than the limit", "more than the node leaves of it"))
def test_more_than_the_container_allows_is_refused(keys):
    """The kernel kills a stock replica here."""
    with sync_into_150_mb(POLLIS, keys) as host:
        wait_until(lambda: "The old keys are kept" in host.log(host.nodes[R[1]]), "the sync is refused")
        assert ask(R, "GET", "old") == b"value"


def test_a_replica_that_is_nearly_full_can_repeat_its_sync():
    with MemoryGroup() as group, Localhost(POLLIS) as host:
        group.limit(300 << 20)
        host.node(P[1], *OPTIONS)
        ask(P, "DEBUG", "POPULATE", 240000, "key", 1000)
        host.prefix = [*group.prefix, *host.prefix]
        host.node(R[1], *OPTIONS, "--replicaof", *P)
        wait_until(lambda: info(R, "master_link_status") == "up", "the first sync ends", 60)
        ask(R, "REPLICAOF", "NO", "ONE")
        ask(R, "SET", "diverged", 1)
        ask(R, "REPLICAOF", *P)
        await_copy(P, R)
        assert (info(P, "sync_full"), group.kills()) == ("2", 0)


@pytest.mark.alone  # the swap is the whole machine's
class TestWithSwap:
    @pytest.fixture(autouse=True)
    def swap(self):
        with swap_file(1 << 30):
            yield

    def test_a_replica_loads_more_than_its_memory(self):
        """So do 0.3.0 and Valkey 9.1, though the kernel kills Valkey in 1 of 3 runs with swap to spare."""
        with sync_into_150_mb(POLLIS, 160000, swap_mb=150):
            await_copy(P, R)

    @pytest.mark.parametrize("swap_mb", (0, 1))
    def test_a_replica_does_not_count_on_swap_that_its_container_lacks(self, swap_mb):
        with sync_into_150_mb(POLLIS, 160000, swap_mb=swap_mb) as host:
            wait_until(lambda: "The old keys are kept" in host.log(host.nodes[R[1]]), "the sync is refused")

    @pytest.mark.parametrize("name", (POLLIS, "valkey-9.1"))
    def test_a_primary_keeps_old_values_there(self, name):
        with primary_in_320_mb(name=name, swap_mb=320) as (host, _):
            replica = freeze_in_sync(host)
            overwrite(1)
            replica.send_signal(signal.SIGCONT)
            ask(R, "CONFIG", "SET", "key-load-delay", 0)
            await_copy(P, R)
            assert info(P, "sync_full") == "1"

    @pytest.mark.parametrize("swap_mb", (0, 100))
    def test_a_frozen_replica_is_cut_off_before_the_swap_is_full(self, swap_mb):
        with primary_in_320_mb(swap_mb=swap_mb) as (host, _):
            freeze_in_sync(host)
            overwrite_until_cut_off(host, 1000)

    def test_swap_does_not_count_in_a_group_that_forbids_it_below_the_limit(self):
        with MemoryGroup() as outer:
            outer.limit(150 << 20, 150 << 20)
            with MemoryGroup(outer) as inner, syncing_into(inner, POLLIS, 160000) as host:
                wait_until(lambda: "The old keys are kept" in host.log(host.nodes[R[1]]), "the sync is refused")
