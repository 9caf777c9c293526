"""pollis-backup recover. test_old_snapshot.py has the manual's commands, with a file .moved-1."""
import os
import pathlib
import shutil

import pytest
from redis.crc import key_slot

from lab import Cluster, Connection, wait_until
from lab.backup import even_ranges, standalone, tool, tripwire
from lab.migration import LATER_MS, OPTIONS, contents, tag_in
from lab.stock import DEBIAN

NAMES = (b"", b"line\r\nbreak", b"-ERR", bytes(range(256)), *(b"key%d" % n for n in range(100)))
LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return {} end)"


def stock_file(name, *commands):
    """Returns the keys of the databases 0 and 3."""
    with standalone() as (client, address, _):
        with Connection(address, 40) as node:
            for words in commands:
                node.call(*words)
        client.save()
        shutil.copy(client.config_get("dbfilename")["dbfilename"], name)
        return {database: contents(address, database) for database in (0, 3)}


def files_of(folder):
    return {path: path.read_bytes() for path in pathlib.Path(folder).iterdir()}


def test_missing_keys_return_in_all_databases_and_no_other_changes():
    fill = [("RPUSH", name, "old", name) for name in NAMES]
    expected = stock_file("dump.rdb.lost-1", ("FUNCTION", "LOAD", LIBRARY.format(1)), *fill, ("SELECT", 3), *fill)
    with Cluster(2, options=[*OPTIONS, "--cluster-databases", "4"]) as lab:
        lab.form(ranges := even_ranges([1, 2]))
        for who, (first, last) in ranges.items():
            with Connection(lab.address(who), 40) as node:
                node.call("FUNCTION", "LOAD", LIBRARY.format(2))
                node.call("SELECT", 3)
                for name in NAMES[::2]:
                    if first <= key_slot(name) <= last:
                        node.call("SET", name, "new", "PXAT", LATER_MS)
            expected[3] |= contents(lab.address(who), 3)

        def found(database):
            return contents(lab.address(1), database) | contents(lab.address(2), database)

        command = "recover", lab.endpoint(1), "dump.rdb.lost-1"
        assert "Would recover 156 keys" in tool(*command, "--dry-run") and not found(0)
        slots = [key_slot(b"key1"), key_slot(b"key3")]
        assert "Left out 204 keys" in tool(*command, "--slots", "{0}-{0},{1}".format(*slots)) and set(found(0)) == {b"key1", b"key3"}
        output = tool(*command)
        assert "Recovered 152 keys" in output and "kept 56 keys" in output and "Left out the functions" in output
        assert {database: found(database) for database in expected} == expected
        assert lab.ask(1, "FCALL", "answer", 0) == 2
        assert "Recovered 0 keys" in tool(*command)


def test_a_key_that_a_client_writes_at_the_last_moment_stays():
    """The write comes after the tool has found the key missing. The other keys of its batch arrive."""
    stock_file("kept.rdb", ("MSET", "a", "old", "raced", "old", "b", "old"))
    with standalone(version=DEBIAN) as (client, address, _):
        with tripwire(address, b"\x00\x03old", lambda: client.set("raced", "new")) as endpoint:
            tool("recover", endpoint, "kept.rdb")
        assert client.mget("a", "raced", "b") == [b"old", b"new", b"old"]


def test_kept_append_only_files_are_read_and_not_changed_and_the_newest_file_wins():
    stock_file("older.rdb", ("MSET", f"{tag_in(0, 9)}both", "rdb", "only", "rdb"))
    with Cluster(1, options=[*OPTIONS, "--appendonly", "yes", "--appendfilename", "shop.aof", "--cluster-databases", "4"]) as lab:
        lab.form(even_ranges([1]))
        with Connection(lab.address(1), 40) as node:
            for words in ("SET", f"{tag_in(0, 9)}both", "aof"), ("SET", "deleted", 1), ("DEL", "deleted"), ("SELECT", 3), ("SET", "far", 1):
                node.call(*words)
        lab.kill(1)
        shutil.move(lab.path(1, "appendonlydir"), kept := "appendonlydir.replaced")
        before = files_of(kept)
        lab.start(1)
        wait_until(lambda: lab.info(1).get("cluster_state") == "ok", "it serves", 40)
        assert "Recovered 3 keys" in tool("recover", lab.endpoint(1), "older.rdb", kept)
        assert [lab.ask(1, "GET", key) for key in (f"{tag_in(0, 9)}both", "only", "deleted")] == [b"aof", b"rdb", None]
        assert list(contents(lab.address(1), 3)) == [b"far"] and files_of(kept) == before


def test_bad_input_changes_nothing():
    stock_file("kept.rdb", ("SET", "near", 1), ("SELECT", 3), ("SET", "far", 1))
    pathlib.Path("short.rdb").write_bytes(pathlib.Path("kept.rdb").read_bytes()[:-12])
    os.mkdir("folder")
    with Cluster(1, options=OPTIONS) as lab:
        lab.form(even_ranges([1]))
        for name, why in ("kept.rdb", "cluster-databases 4"), ("short.rdb", "truncated"), ("folder", "no folder of append-only"), ("none", "No such file"):
            assert why in tool("recover", lab.endpoint(1), name, status=1)
        assert lab.ask(1, "DBSIZE") == 0


@pytest.mark.parametrize("ranges", ["", "9-1", "16384", "1-2-3", "1,", "x"])
def test_wrong_slots_are_refused(ranges):
    assert "--slots" in tool("recover", "./no.socket", "none", f"--slots={ranges}", status=2)
