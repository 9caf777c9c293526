"""Append-only files that a save has overtaken (app/doc/operate/durability.md, "Turning it on")."""
import pathlib
import random
import resource
import signal
import time

import pytest
import redis

from lab import NODE_IP, PORT, Connection, Node, aof, became, check, stays, wait_until
from lab.stock import RedisServer

ON, OFF = ["--appendonly", "yes"], ["--appendonly", "no"]
SAVE_POINTS = ["--save", "3600 1"]


def restart(node, options, how=signal.SIGTERM):
    node.kill(how)
    node.options += options
    node.start()
    return node.redis()


def replace_key(client):
    client.delete("deleted")
    client.set("new", 1)


@pytest.mark.shapes("three")
@pytest.mark.parametrize("stop", ("in order", "after a save"))
def test_a_restart_has_the_writes_since_appendonly_was_turned_off(stop):
    """Valkey 9.1 loses the new key, and brings the deleted one back."""
    with Node(*ON, *SAVE_POINTS, memory=256) as node:
        client = node.redis()
        client.set("deleted", 1)
        client.config_set("appendonly", "no")
        replace_key(client)
        if stop == "after a save":
            wait_until(client.save, "no other save is under way", tolerate=(redis.ResponseError,))
        client = restart(node, [], signal.SIGTERM if stop == "in order" else signal.SIGKILL)
        assert client.keys() == [b"new"]
        client.set("later", 1)
        assert sorted(restart(node, [], signal.SIGKILL).keys()) == [b"later", b"new"]
        with RedisServer(node.folder, *ON, "--appenddirname", f"{aof.FOLDER}.outdated") as stock:
            assert stock.keys() == [b"deleted"]


@pytest.mark.parametrize("options", (ON, OFF), ids=("on", "off"))
def test_a_save_follows_when_appendonly_is_turned_off(options):
    """No save point counts the key that was loaded. Valkey 9.1 does not save, and starts empty without appendonly."""
    with Node(*ON, *SAVE_POINTS, memory=256) as node:
        node.redis().set("key", 1)
        client = restart(node, [], signal.SIGKILL)
        client.config_set("appendonly", "no")
        wait_until(lambda: client.info("persistence")["rdb_saves"] == 1, "the node saves")
        assert restart(node, options, signal.SIGKILL).keys() == [b"key"]


def test_no_save_follows_without_save_points():
    with Node(*ON, memory=256) as node:
        client = node.redis()
        client.set("key", 1)
        client.config_set("appendonly", "no")
        stays(lambda: client.info("persistence")["rdb_saves"] == 0, "the node does not save", 2.5)


def test_that_save_does_not_stop_writes_on_a_full_disk():
    value = random.Random(1).randbytes(100_000)
    with Node(*ON, *SAVE_POINTS, "--aof-write-before-reply", "no", memory=256) as node:
        client = node.redis()
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (len(value) // 2, -1))  # this leaves room for the log
        client.set("key", value)
        wait_until(lambda: client.info("persistence")["aof_last_write_status"] == "err", "writes are refused")
        client.config_set("appendonly", "no")
        wait_until(lambda: client.info("persistence")["rdb_last_bgsave_time_sec"] >= 0, "the save has ended")
        assert client.set("other", 1) and client.info("persistence")["rdb_saves"] == 0
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (-1, -1))


def test_it_has_the_writes_of_a_run_without_appendonly():
    with Node(*ON, *SAVE_POINTS, memory=256) as node:
        node.redis().set("deleted", 1)
        replace_key(restart(node, OFF))
        assert restart(node, ON).keys() == [b"new"]


def test_the_file_of_a_rewrite_without_appendonly_stays_until_it_is_outdated():
    with Node(*SAVE_POINTS, memory=256) as node:
        client = node.redis()
        client.set("deleted", 1)
        aof.rewrite(client)
        client.save()
        assert aof.listed(node.folder) == ["1.base.rdb b"]
        replace_key(client)
        assert restart(node, ON).keys() == [b"new"]


@pytest.mark.parametrize("dump, mistakes", (("none", 2), ("older", 1)))
def test_a_start_that_lacks_appendonly_by_mistake_leaves_the_files(dump, mistakes):
    with Node(*ON, *SAVE_POINTS, memory=256) as node:
        client = node.redis()
        client.set("deleted", 1)
        if dump == "older":
            client.save()
            time.sleep(0.02)  # the times of files are coarse
        replace_key(client)
        node.kill()
        for _ in range(mistakes):
            restart(node, OFF)
        assert restart(node, ON).keys() == [b"new"]


def test_the_files_of_another_server_in_the_same_dir_stay():
    with Node(*SAVE_POINTS, memory=256) as node, RedisServer(node.folder, *ON, "--dbfilename", "other.rdb") as other:
        other.set("other", 1)
        node.redis().set("own", 1)
        restart(node, []).save()
        assert aof.listed(node.folder) == ["1.base.rdb b", "1.incr.aof i"]


def test_a_save_under_another_name_leaves_the_files():
    with Node(*ON, "--enable-protected-configs", "yes", memory=256) as node:
        client = node.redis()
        client.set("key", 1)
        client.config_set("appendonly", "no")
        client.config_set("dbfilename", "backup.rdb")
        client.save()
        assert restart(node, []).keys() == [b"key"]


def test_appendonly_is_turned_on_again_during_the_save(tmp_path):
    disk = aof.Disk(tmp_path)
    with Node(*ON, *disk.options, memory=256, prefix_command=disk.prefix) as node:
        client = node.redis()
        client.set("deleted", 1)
        client.config_set("appendonly", "no")
        disk.order("hang", "*/temp-*.rdb")
        client.bgsave()
        client.config_set("appendonly", "yes")
        replace_key(client)
        became(lambda: "rewrite finished" in node.log(), 0.5)
        disk.withdraw("hang")
        aof.await_rewrite(client)
        assert restart(node, [], signal.SIGKILL).keys() == [b"new"]


@pytest.mark.long
def test_a_power_failure_at_each_step_leaves_the_old_keys_or_the_new(tmp_path):
    disk, found = aof.Disk(tmp_path), []
    with Node(*ON, *disk.options, memory=256, prefix_command=disk.prefix) as node:
        for step in range(1, 50):
            client = node.redis()
            client.set("key", "old")
            client.config_set("appendonly", "no")
            client.set("key", "new")
            with Connection((NODE_IP, PORT), 20) as admin:
                disk.order("kill", str(step))
                admin.send(["SAVE"])
                became(lambda: not node.alive() or "DB saved" in node.log(), 20, 0.005)
            has_saved = "DB saved" in node.log()
            node.kill()
            disk.lose_power(random.Random(step))
            found.append(restart(node, []).get("key"))
            if has_saved:
                break
        check(len(found) > 5 and set(found) == {b"old", b"new"} and found[-1] == b"new", f"the values were {found}")
        assert len(list(pathlib.Path(disk.directory, f"{aof.FOLDER}.outdated").iterdir())) == 3
