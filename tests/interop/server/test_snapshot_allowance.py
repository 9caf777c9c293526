"""A snapshot costs a node neither its life nor its writes (app/doc/operate/sizing.md, "Snapshots")."""
import contextlib
import pathlib
import shutil
import socket

import pytest

from lab import BUILD, NODE_IP, PORT, Connection, Node, Refusal, aof, fields, freeze, wait_until
from lab.localhost import NOBODY, PORTS, Localhost
from lab.measure.failover_probe import ask
from lab.oom import MemoryGroup

ADDRESS = (NODE_IP, PORT)
SOURCE, TARGET = (("127.0.0.1", port) for port in PORTS[:2])
FILES = ("--save", "3600 1", "--rdbcompression", "no", "--enable-debug-command", "yes")
FIXED_CACHE = ("--memory-overdraft", "25mb", "--maxmemory", "130mb", "--maxmemory-policy", "allkeys-lru")
OVERWRITE = "for n = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('SET', KEYS[1] .. ':' .. n, ARGV[3]) end"


def info(address, name):
    return fields(ask(address, "INFO", "everything"))[name]


def write(address, prefix, megabytes, size=1000):
    """Any error fails the test."""
    step = max(1, 200_000 // size)
    with Connection(address, 60) as client:
        for first in range(0, megabytes * 1_000_000 // size, step):
            client.call("EVAL", OVERWRITE, 1, prefix, first, step, b"x" * size)


def await_save(address):
    wait_until(lambda: (info(address, "rdb_saves"), info(address, "rdb_last_bgsave_status")) == ("1", "ok"), "a save succeeds", 60)


# ---- a cache of a fixed size ----

@contextlib.contextmanager
def full_cache(folder, size):
    disk = aof.Disk(folder)
    with Node(*FILES, *FIXED_CACHE, *disk.options, memory=256, prefix_command=disk.prefix) as node:
        write(ADDRESS, "old", 130, size)
        yield node, disk


@pytest.mark.shapes("three")
@pytest.mark.parametrize("size", (1000, 200_000))
def test_a_save_whose_disk_hangs_is_given_up_and_repeated(tmp_path, size):
    with full_cache(tmp_path, size) as (_, disk):
        disk.order("hang", "*/temp-*.rdb")
        ask(ADDRESS, "BGSAVE")
        write(ADDRESS, "new", 200, size)
        disk.withdraw("hang")
        wait_until(lambda: ask(ADDRESS, "SET", "key", 1) and info(ADDRESS, "rdb_bgsave_in_progress") == "0", "the save ends")
        assert info(ADDRESS, "snapshots_given_up") == "1"
        await_save(ADDRESS)


def test_writes_wait_for_a_slow_save(tmp_path):
    with full_cache(tmp_path, 1000) as (_, disk):
        disk.order("delay", "100")
        ask(ADDRESS, "CONFIG", "SET", "rdb-key-save-delay", 40)
        ask(ADDRESS, "BGSAVE")
        write(ADDRESS, "new", 200)
        await_save(ADDRESS)
        assert info(ADDRESS, "snapshots_given_up") == "0"


def test_a_save_that_one_command_leaves_without_memory_does_not_stop_writes(tmp_path):
    with full_cache(tmp_path, 1000):
        ask(ADDRESS, "CONFIG", "SET", "rdb-key-save-delay", 1000, "lua-time-limit", 0)
        ask(ADDRESS, "BGSAVE")
        ask(ADDRESS, "EVAL", "for n = 0, 129999 do redis.call('SETRANGE', 'old:' .. n, 0, 'y') end", 0)
        ask(ADDRESS, "CONFIG", "SET", "rdb-key-save-delay", 0)
        wait_until(lambda: info(ADDRESS, "rdb_last_bgsave_status") == "err", "the save fails", every=0.01)
        ask(ADDRESS, "SET", "key", 1)
        await_save(ADDRESS)


@pytest.mark.parametrize("size", (1000, 100_000, pytest.param(1_000_000, marks=pytest.mark.long)))
def test_a_frozen_replica_is_cut_off_before_a_write_is_refused(size):
    """The proportions are those of app/packaging/container/statefulset.yaml."""
    with Node(*FILES, *FIXED_CACHE, "--memory-overdraft", "50mb", "--maxmemory", "290mb", memory=512), \
            socket.create_connection(ADDRESS) as replica, Connection(ADDRESS, 60) as client:
        client.call("DEBUG", "POPULATE", 280_000_000 // max(size, 100_000), "old", max(size, 100_000))
        replica.sendall(aof.encode("REPLCONF capa eof", "PSYNC ? -1"))
        wait_until(lambda: info(ADDRESS, "sync_full") == "1", "the snapshot is under way")
        if size == 1000:
            write(ADDRESS, "new", 240)
        for n in range(240_000_000 // size if size > 1000 else 0):
            client.call("SET", f"new:{n}", b"x" * size)
        assert (info(ADDRESS, "connected_slaves"), info(ADDRESS, "replica_cut_backlog")) == ("0", "1")


# ---- 200 MB of keys in a container of 300 MB: the kernel kills Valkey 9.1 in each case ----

@contextlib.contextmanager
def container(*options, keys_left=200_000):
    """The keys are in one slot. The folder control takes the orders of tests/lab/faulty_disk.c."""
    with MemoryGroup() as group, Localhost() as host:
        group.limit(300 << 20)
        control = pathlib.Path(host.folder, "control")
        control.mkdir()
        (control / "journal").touch()
        for path in (control, control / "journal"):
            shutil.chown(path, NOBODY)
        library = shutil.copy(f"{BUILD}/tests/faulty_disk.so", host.folder)
        plain = host.prefix
        host.prefix = [*group.prefix, *plain, "env", f"LD_PRELOAD={library}", f"POLLIS_TEST_DISK={control}"]
        host.member(SOURCE[1], *FILES, *options)
        host.prefix = plain
        ask(SOURCE, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: b"cluster_state:ok" in ask(SOURCE, "CLUSTER", "INFO"), "the node serves")
        ask(SOURCE, "DEBUG", "POPULATE", 200_000, "{b}", 1000)
        yield host, control
        assert (group.kills(), ask(SOURCE, "DBSIZE")) == (0, keys_left)


@pytest.mark.long
@pytest.mark.parametrize("command", ("BGSAVE", "BGREWRITEAOF"))
@pytest.mark.parametrize("order, text", (("delay", "100"), ("hang", "*/temp-*")), ids=("slow", "hung"))
def test_a_file_does_not_end_a_node_in_a_container(command, order, text):
    with container() as (host, control):
        (control / order).write_text(text, "ascii")
        ask(SOURCE, command)
        write(SOURCE, "{b}", 200)
        (control / order).unlink()
        if command == "BGSAVE":
            await_save(SOURCE)
        else:
            wait_until(lambda: "rewrite finished successfully" in host.log(host.nodes[SOURCE[1]]), "a rewrite succeeds", 60)


def begin_migration(host, *options):
    target = host.member(TARGET[1], "--save", "", *options)
    ask(SOURCE, "CLUSTER", "MEET", *TARGET)
    target_id = ask(TARGET, "CLUSTER", "MYID")
    wait_until(lambda: target_id in ask(SOURCE, "CLUSTER", "NODES") and b"cluster_state:ok" in ask(TARGET, "CLUSTER", "INFO"), "they have met")
    return target, lambda slot: ask(SOURCE, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target_id)


def job_state():
    job = ask(SOURCE, "CLUSTER", "GETSLOTMIGRATIONS")[0]
    return job[job.index(b"state") + 1]


@pytest.mark.long
def test_a_target_that_freezes_during_the_snapshot_does_not_end_the_source():
    with container() as (host, _):
        target, move = begin_migration(host)
        move(3300)
        wait_until(lambda: ask(TARGET, "CLUSTER", "COUNTKEYSINSLOT", 3300) > 0, "keys arrive", every=0.001)
        freeze(target)
        write(SOURCE, "{b}", 200)
        assert job_state() == b"failed"


@pytest.mark.long
def test_a_slow_migration_delays_writes_and_succeeds():
    with container("--rdb-key-save-delay", "30", keys_left=0) as (host, _):
        _, move = begin_migration(host)
        move(3300)
        with contextlib.suppress(Refusal):  # MOVED, at the end
            write(SOURCE, "{b}", 200)
        wait_until(lambda: job_state() in (b"success", b"failed"), "the job ends", 60)
        assert (job_state(), ask(TARGET, "DBSIZE")) == (b"success", 200_000)


@pytest.mark.long
def test_a_target_that_freezes_after_the_snapshot_does_not_end_the_source():
    """The snapshot of one key ends, and only the changes wait."""
    with container("--rdb-key-save-delay", "500000") as (host, _), Connection(SOURCE, 60) as client:
        target, move = begin_migration(host)
        client.call("SET", "bar", 1)
        move(5061)
        wait_until(lambda: info(SOURCE, "rdb_bgsave_in_progress") == "1", "the snapshot has begun", every=0.01)
        freeze(target)
        wait_until(lambda: info(SOURCE, "rdb_bgsave_in_progress") == "0", "the snapshot has ended")
        for _ in range(2000):
            client.call("SET", "bar", b"x" * 100_000)
        assert job_state() == b"failed" and client.call("DEL", "bar") == 1
