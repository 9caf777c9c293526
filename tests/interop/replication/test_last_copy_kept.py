"""A replica keeps its keys in a file when its primary has lost them (app/doc/operate/durability.md)."""
import contextlib
import pathlib
import shutil
import signal
import tempfile

import pytest
import redis

from lab import KERNEL_IP, PORT, SLOTS, Cluster, Node, RedisServer, aof, run, say, stays, wait_until

SAVE_POINTS = ("--save", "3600 1")


class Pair:
    """A stock primary without files, and its replica."""

    def __init__(self, node, folder):
        self.node, self.replica, self.folder = node, node.redis(), folder
        self.start()
        say(self.replica, f"REPLICAOF {KERNEL_IP} {PORT}")
        self.await_sync()

    def start(self):
        self.server = RedisServer(self.folder, "--port", str(PORT), "--bind", "*", "--protected-mode", "no",
                                  "--repl-diskless-sync-delay", "0")
        self.server.client = redis.Redis(port=PORT)
        self.primary = self.server.__enter__()

    def await_sync(self):
        wait_until(lambda: self.replica.info("replication")["master_replid"] == self.primary.info("replication")["master_replid"],
                   "the replica has the primary's history")
        aof.await_link(self.primary, self.replica)

    def write(self, key, value=1):
        self.primary.set(key, value)
        aof.await_link(self.primary, self.replica)

    def crash(self):
        self.server.__exit__(None, None, None)
        self.start()


@contextlib.contextmanager
def pair_with(*options, **more):
    with Node(*options, memory=256, **more) as node, tempfile.TemporaryDirectory() as folder:
        pair = Pair(node, folder)
        try:
            yield pair
        finally:
            pair.server.__exit__(None, None, None)


def kept(folder):
    """The keys in each kept file, as a stock server loads them."""
    found = {}
    for path in pathlib.Path(folder).glob("dump.rdb.replaced-*"):
        with tempfile.TemporaryDirectory() as other:
            shutil.copy(path, f"{other}/dump.rdb")
            with RedisServer(other) as stock:
                found[path.suffix] = sorted(stock.keys())
    return found


@pytest.mark.asan
@pytest.mark.shapes("three")
@pytest.mark.parametrize("files", (SAVE_POINTS, ("--appendonly", "yes")), ids=("snapshots", "appendonly"))
def test_the_first_and_the_latest_copy_survive_a_crash_loop(files):
    """No file of a Valkey 9.1 replica has the keys."""
    with pair_with(*files) as pair:
        for key in ("first", "second", "third", None):
            if key:
                pair.write(key)
            pair.crash()
            pair.await_sync()
            assert pair.replica.dbsize() == 0
        assert kept(pair.node.folder) == {".replaced-1": [b"first"], ".replaced-2": [b"third"]}
        wait_until(lambda: b"dump.rdb.replaced-" in pair.node.cli("INFO", "risks"), "files_kept names a file")


def test_the_small_file_of_an_earlier_incident_is_replaced_first():
    with pair_with(*SAVE_POINTS, "--rdbcompression", "no") as pair:
        for key, size in (("earlier", 1), ("large", 10000), ("latest", 1)):
            pair.write(key, "x" * size)
            pair.crash()
            pair.await_sync()
        assert kept(pair.node.folder) == {".replaced-1": [b"latest"], ".replaced-2": [b"large"]}


def test_a_small_copy_replaces_no_large_one():
    with pair_with(*SAVE_POINTS, "--rdbcompression", "no") as pair:
        for key, size in (("earlier", 6000), ("large", 10000), ("small", 1), ("latest", 1)):
            pair.write(key, "x" * size)
            pair.crash()
            pair.await_sync()
        assert kept(pair.node.folder) == {".replaced-1": [b"earlier"], ".replaced-2": [b"large"], ".replaced-3": [b"latest"]}


def test_the_keys_stay_until_the_file_is_on_the_disk(tmp_path):
    disk = aof.Disk(tmp_path)
    with pair_with(*SAVE_POINTS, *disk.options, "--repl-timeout", "2", prefix_command=disk.prefix) as pair:
        pair.write("key")
        disk.order("hang", "*.kept")
        pair.crash()
        wait_until(lambda: list(disk.directory.glob("*.kept")), "the file has begun")
        stays(lambda: pair.replica.get("key") == b"1", "the replica has the key", 3)
        disk.withdraw("hang")
        pair.await_sync()
        assert kept(disk.directory) == {".replaced-1": [b"key"]}
        assert pair.primary.info("stats")["sync_full"] == 1


def test_no_file_is_kept_for_an_ordinary_full_sync():
    with pair_with(*SAVE_POINTS) as pair:
        pair.write("key")
        pair.primary.config_set("repl-backlog-size", 16384)
        pair.primary.pipeline().client_kill_filter(_type="slave").set("large", "x" * 200000).set("last", "x" * 200000).execute()
        wait_until(lambda: pair.primary.info("stats")["sync_full"] == 2, "the backlog is too short")
        pair.await_sync()
        say(pair.replica, "REPLICAOF NO ONE")
        pair.crash()
        pair.primary.mset({"other": 1, "keys": 1})
        say(pair.replica, f"REPLICAOF {KERNEL_IP} {PORT}")
        pair.await_sync()
        assert kept(pair.node.folder) == {}


@pytest.mark.shapes("three")
@pytest.mark.parametrize("new_keys, files", [(0, 1), (1, 1), (2, 0)])
def test_a_primary_at_a_new_address_does_not_erase_the_last_copy(new_keys, files):
    """A pod without a volume returns so. A file is kept if fewer than half as many keys arrive, of any type or database."""
    with pair_with(*SAVE_POINTS) as pair, tempfile.TemporaryDirectory() as folder:
        for key in "abcd":
            pair.write(key)
        pair.server.process.kill()
        returned = RedisServer(folder, "--bind", "*", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")
        with returned as pair.primary:
            for words in (("SET", "string", 1), ("EVAL", "redis.call('SELECT', 1) redis.call('RPUSH', 'list', 1, 2, 3)", 0))[:new_keys]:
                pair.primary.execute_command(*words)
            say(pair.replica, f"REPLICAOF {KERNEL_IP} {returned.port}")
            pair.await_sync()
        assert list(kept(pair.node.folder).values()) == files * [[b"a", b"b", b"c", b"d"]]


def test_the_keys_outlast_two_restarts_beside_a_primary_that_has_lost_its_folder():
    """The second full sync overwrites dump.rdb.replaced."""
    with pair_with(*SAVE_POINTS) as pair:
        pair.write("key")
        pair.node.options += ["--replicaof", KERNEL_IP, str(PORT)]
        for _ in range(2):
            pair.node.kill(signal.SIGTERM)
            pair.crash()
            pair.node.start()
            pair.await_sync()
            pair.write("later")
        assert kept(pair.node.folder)[".replaced-1"] == [b"key"]


@pytest.mark.long
def test_a_replica_that_fails_over_or_changes_its_shard_keeps_no_file():
    with Cluster(3, options=SAVE_POINTS) as lab:
        lab.form({1: (0, SLOTS - 2), 2: (SLOTS - 1, SLOTS - 1)}, {3: 1})
        lab.ask(1, "SET", "key", 1)
        lab.ask_to_take_over(3, 1, 2)
        lab.await_primary(1, 3)
        wait_until(lambda: "master_link_status:up" in lab.text(1, "INFO", "replication"), "the former primary follows")
        lab.replicate(2, 1)
        wait_until(lambda: lab.ask(1, "DBSIZE") == 0, "it has the other shard's keys")
        assert not list(pathlib.Path(lab.folder).glob("*.replaced-*"))


def test_a_cache_keeps_no_file():
    with pair_with() as pair:
        pair.write("key")
        pair.crash()
        pair.await_sync()
        assert kept(pair.node.folder) == {}


def test_the_file_leaves_room_for_a_save(tmp_path):
    run("mount", "-t", "tmpfs", "-o", "size=36m", "none", tmp_path)
    try:
        with pair_with(*SAVE_POINTS, "--dir", str(tmp_path), "--rdbcompression", "no") as pair:
            pair.write("key", "x" * (20 << 20))
            pair.crash()
            pair.await_sync()
            assert "too little disk space" in pair.node.log()
            pair.write("key", "x" * (20 << 20))
            assert pair.replica.save() and [path.name for path in tmp_path.iterdir()] == ["dump.rdb"]
    finally:
        run("umount", "-l", tmp_path)


def test_the_file_leaves_room_for_the_append_only_file_to_grow(tmp_path):
    run("mount", "-t", "tmpfs", "-o", "size=76m", "none", tmp_path)
    try:
        with pair_with("--appendonly", "yes", "--dir", str(tmp_path), "--rdbcompression", "no") as pair:
            pair.write("key", "x" * (20 << 20))
            pair.crash()
            pair.await_sync()
            assert "too little disk space" in pair.node.log()
    finally:
        run("umount", "-l", tmp_path)
