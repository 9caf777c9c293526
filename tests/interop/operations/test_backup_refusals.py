"""pollis-backup restore finds out beforehand what would fail. A restore that is refused has changed nothing."""
import os
import pathlib
import random
import shutil

import pytest

from lab import ROOT, Cluster, Connection, fields, wait_until
from lab.backup import even_ranges, standalone, tool
from lab.migration import LATER_MS, OPTIONS, VALKEY, tag_in

GOLDEN = pathlib.Path(ROOT, "tests/golden")
BACKUP = GOLDEN / "backup"
LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"


def refused(addresses, *words):
    """Returns the message."""
    def state():
        for address in addresses:
            with Connection(address, 40) as node:
                yield node.call("DEBUG", "DIGEST"), node.call("FUNCTION", "LIST")

    before = list(state())
    text = tool("restore", *words, status=1)
    assert list(state()) == before and any(digest.strip(b"0") for digest, _ in before), text
    assert "Repeat it" not in text
    return text


def saved(*commands, folder="backup"):
    with standalone() as (server, _, endpoint):
        for words in commands:
            server.execute_command(*words)
        tool("save", endpoint, folder)
        return server.execute_command("DEBUG", "DIGEST")


@pytest.fixture(name="lab")
def mixed_cluster():
    with Cluster(1, stock=1, version=VALKEY, options=OPTIONS) as lab:
        lab.form(ranges := even_ranges([1, "r1"]))
        for who, slots in ranges.items():
            lab.ask(who, "SET", tag_in(*slots), "mine")
        lab.addresses = [lab.address(who) for who in ranges]
        yield lab


def test_flush_needs_the_files_of_all_shards(lab):
    seed = lab.endpoint(1)
    assert "no file covers 8192 slots (8192-16383)" in refused(lab.addresses, "--flush", seed, BACKUP / "shard-1.rdb")
    with Connection(lab.address("r1"), 40) as node:
        for number in range(200):
            node.call("SET", tag_in(8192, 16383, number), "value")
    tool("save", "--max-pause", 40, seed, "backup")
    assert "no file covers" in refused(lab.addresses, "--flush", seed, "backup/shard-2.rdb"), "Valkey's file lists no slots"
    assert "Restored 201 keys" in tool("restore", "--flush", seed, "backup/shard-1.rdb", "backup/shard-2.rdb")
    assert "Warning: no file covers" in tool("restore", "--flush", "--force", seed, BACKUP / "shard-1.rdb")
    assert [lab.ask(who, "DBSIZE") for who in (1, "r1")] == [20, 0]


@pytest.mark.parametrize("who", [1, pytest.param("r1", marks=pytest.mark.long)])
def test_a_primary_that_refuses_writes_or_large_values_is_found(lab, who):
    lab.ask(who, "CONFIG", "SET", "min-replicas-to-write", 1)
    for options in ["--flush"], ["--merge"], ["--flush", "--force"]:
        assert "NOREPLICAS" in refused(lab.addresses, *options, lab.endpoint(1), BACKUP)
    lab.ask(who, "CONFIG", "SET", "min-replicas-to-write", 0)
    large = tag_in(*even_ranges([1, "r1"])[who]) + "large"
    saved(["DEBUG", "POPULATE", 3000], ["RPUSH", large, *(os.urandom(1000) for _ in range(3000))])
    for limit in "client-query-buffer-limit", "proto-max-bulk-len":
        lab.ask(who, "CONFIG", "SET", "client-query-buffer-limit", "1gb")
        lab.ask(who, "CONFIG", "SET", limit, "1mb")
        text = refused(lab.addresses, "--flush", lab.endpoint(1), "backup")
        assert limit in text and large in text
    text = tool("restore", "--flush", "--force", lab.endpoint(1), "backup", status=1)
    assert f"1 key could not be restored:\n  '{large}'" in text and "Restored 3,000 keys" in text
    assert lab.ask(1, "DBSIZE") + lab.ask("r1", "DBSIZE") == 3000, "one bad key costs no other"
    lab.ask(who, "CONFIG", "SET", "proto-max-bulk-len", "4mb")
    assert "Restored 3,001 keys" in tool("restore", "--flush", lab.endpoint(1), "backup")


@pytest.mark.long
def test_a_list_above_the_default_limit_of_an_argument():
    with standalone("--rdbcompression", "no") as (server, address, endpoint):
        server.execute_command("DEBUG", "POPULATE", 2000)
        server.eval("for i = 1, 520 do redis.call('RPUSH', 'large', ARGV[1]) end", 0, bytes(1 << 20))
        tool("save", endpoint, "backup")
        assert "of 'large'. Raise its proto-max-bulk-len" in refused([address], "--flush", endpoint, "backup")
        server.config_set("proto-max-bulk-len", "1gb")
        assert "Restored 2,001 keys" in tool("restore", "--flush", endpoint, "backup") and server.llen("large") == 520


@pytest.mark.parametrize("command, is_needed", [("RESTORE", True), ("FLUSHALL", True), ("FUNCTION", False)])
def test_a_renamed_command_is_found_if_the_backup_needs_it(command, is_needed):
    with standalone("--rename-command", command, "") as (server, address, endpoint):
        server.set("mine", "value")
        if is_needed:
            assert f"it refuses {command}: ERR unknown command" in refused([address], "--flush", endpoint, BACKUP)
        else:
            assert "Restored 40 keys" in tool("restore", "--flush", endpoint, BACKUP)


@pytest.mark.long
def test_flush_deletes_nothing_if_a_right_is_missing_on_any_primary(lab):
    saved(["DEBUG", "POPULATE", 40], ["FUNCTION", "LOAD", LIBRARY])
    for who in 1, "r1":
        lab.ask(who, "FUNCTION", "LOAD", LIBRARY.replace("42", "1"))
        for rule in "-restore", "-function|restore", "-function|flush", "-flushall", "-select", "resetkeys":
            lab.ask(who, "ACL", "SETUSER", "default", rule)
            assert "NOPERM" in refused(lab.addresses, "--flush", lab.endpoint(1), "backup"), rule
            lab.ask(who, "ACL", "SETUSER", "default", "+@all", "allkeys")


def test_a_merge_goes_on_after_a_key_that_the_user_may_not_write():
    saved(["DEBUG", "POPULATE", 3000], ["SET", "other\x1b", "value"])
    with standalone() as (server, _, endpoint):
        server.execute_command("ACL", "SETUSER", "default", "resetkeys", "~key:*")
        text = tool("restore", "--merge", endpoint, "backup", status=1)
        assert r"'other\x1b' of database 0" in text and "NOPERM" in text and server.dbsize() == 3000


def test_a_library_that_the_target_refuses_costs_no_key():
    saved(["DEBUG", "POPULATE", 100], ["FUNCTION", "LOAD", LIBRARY.replace("redis.", "server.")])
    with standalone(version="redis-7.0") as (server, _, endpoint):
        assert "functions could not be restored" in tool("restore", "--flush", endpoint, "backup", status=1) and server.dbsize() == 100


@pytest.mark.parametrize("size", [1, pytest.param(1 << 20, marks=pytest.mark.long)])
def test_a_value_that_the_target_cannot_store_is_found(size):
    saved(["DEBUG", "POPULATE", 100], ["HSET", "session", "a", "x" * size], ["HPEXPIREAT", "session", LATER_MS, "FIELDS", 1, "a"])
    with standalone(version="redis-7.0") as (server, address, endpoint):
        server.set("mine", "value")
        assert "cannot store values like that of 'session'" in refused([address], "--flush", endpoint, "backup")
    with standalone(version="redis-8.8") as (server, _, endpoint):
        assert "Restored 101 keys" in tool("restore", endpoint, "backup")


@pytest.mark.long
def test_a_lack_of_memory_is_found(lab):
    saved(["DEBUG", "POPULATE", 1600, "key", 10000])
    for who in 1, "r1":
        used = int(fields(lab.text(who, "INFO", "memory"))["used_memory"])
        lab.ask(who, "CONFIG", "SET", "maxmemory", used + (4 << 20), "maxmemory-policy", "allkeys-lru")
        for option in "--flush", "--merge":
            assert f"{lab.endpoint(who)} needs about" in refused(lab.addresses, option, lab.endpoint(1), "backup")
        lab.ask(who, "CONFIG", "SET", "maxmemory", used + (14 << 20))
    for option in "--merge", "--merge", "--flush":  # the keys fit once, and not twice
        assert "Restored 1,600 keys" in tool("restore", option, lab.endpoint(1), "backup")


def test_lists_that_fit_only_compressed_are_restored():
    saved(*(["RPUSH", f"jobs:{n}", *[b"job " * 100] * 500] for n in range(60)))
    with standalone() as (server, address, endpoint):
        server.set("mine", 1)
        server.config_set("maxmemory", server.info()["used_memory"] + (6 << 20))
        assert "needs about" in refused([address], "--flush", endpoint, "backup")
        server.config_set("list-compress-depth", 1)
        assert "Restored 60 keys" in tool("restore", "--flush", endpoint, "backup")


@pytest.mark.parametrize("option", ["--flush", "--merge"])
def test_a_value_that_fits_only_without_its_request_is_refused(option):
    value = random.Random(1).randbytes(12 << 20)
    saved(["SET", "large", value])
    with standalone("--maxmemory-policy", "allkeys-lru") as (server, address, endpoint):
        server.execute_command("DEBUG", "POPULATE", 1000, "mine")
        server.config_set("maxmemory", server.info()["used_memory"] + (18 << 20))
        assert "needs about" in refused([address], option, endpoint, "backup")


@pytest.mark.long
def test_a_full_node_can_be_flushed():
    with standalone() as (server, address, endpoint):
        server.execute_command("DEBUG", "POPULATE", 10000, "mine", 1000)
        server.config_set("maxmemory", "5mb")
        assert "OOM" in refused([address], "--merge", endpoint, BACKUP)
        assert "Restored 40 keys" in tool("restore", "--flush", endpoint, BACKUP)
        saved(["DEBUG", "POPULATE", 10000, "key", 1000])
        text = tool("restore", "--flush", "--force", endpoint, "backup", status=1)
        assert "OOM" in text and "The restore is incomplete" in text, "it does not offer each further key singly"


def test_a_merge_stops_before_it_evicts():
    """Redis needs more memory for small keys than the estimate, which is that of Pollis."""
    saved(["DEBUG", "POPULATE", 40000])
    with standalone("--maxmemory-policy", "allkeys-lru", version="redis-7.0") as (server, _, endpoint):
        server.execute_command("DEBUG", "POPULATE", 1000, "mine")
        server.config_set("maxmemory", server.info()["used_memory"] + 2500000)
        assert "would have to evict keys" in tool("restore", "--merge", endpoint, "backup", status=1)
        assert server.info()["evicted_keys"] == 0 and len(server.keys("mine:*")) == 1000


def test_input_that_would_stay_unread_is_refused():
    snapshot, appended = (BACKUP / "shard-1.rdb").read_bytes(), (GOLDEN / "aof/redis-6.2-preamble.aof").read_bytes()
    for name, content in {"cut.aof": appended[:-5], "two.rdb": snapshot * 2, "more.rdb": snapshot + b"*1\r\n$8\r\nFLUSHALL\r\n",
                          "marked.rdb": snapshot + b"0123456789abcdef0123" * 2}.items():
        pathlib.Path(name).write_bytes(content)
    with standalone() as (server, address, endpoint):
        server.set("mine", "value")
        for path, message in ((GOLDEN / "aof/redis-6.2-preamble.aof", "is an append-only file"), ("cut.aof", "is an append-only file"),
                              (GOLDEN / "aof/redis-6.2-commands.aof", "run SAVE"), (GOLDEN / "aof/pollis", "run SAVE"),
                              (GOLDEN / "aof/pollis/appendonly.aof.2.base.rdb", "only the base"),
                              ("two.rdb", "more data after the end"), ("more.rdb", "more data after the end")):
            assert message in refused([address], "--flush", endpoint, path) and message in tool("verify", path, status=1)
    assert "20 keys" in tool("verify", "marked.rdb"), "redis-cli --rdb - leaves this mark"
    assert "none of their later commands" in tool("verify", shutil.copy(GOLDEN / "aof/pollis/appendonly.aof.2.base.rdb", "."))


def test_a_consumer_keeps_the_time_at_which_it_was_last_seen():
    def consumer(address):
        with Connection(address, 40) as node:
            stream = node.call("XINFO", "STREAM", "jobs", "FULL")
        group, = stream[stream.index(b"groups") + 1]
        found, = group[group.index(b"consumers") + 1]
        return dict(zip(found[::2], found[1::2]))

    with standalone() as (server, address, endpoint):
        server.xadd("jobs", {"a": 1})
        server.xgroup_create("jobs", "group", 0)
        wait_until(lambda: server.xreadgroup("group", "worker", {"jobs": ">"}) == [] and consumer(address)[b"seen-time"] > consumer(address)[b"active-time"],
                   "a later read has found nothing")
        before = consumer(address)
        tool("save", endpoint, "backup")
        tool("restore", "--flush", endpoint, "backup")
        assert consumer(address) == {**before, b"active-time": before[b"seen-time"]}, "as backup.md says"
