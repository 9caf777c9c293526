"""pollis-backup save and verify. Stock servers read the files."""
import json
import os
import pathlib
import shutil
import signal

import pytest

from lab import ROOT, Cluster, Connection, RedisServer, fields, run, wait_until
from lab.background import running
from lab.backup import TOOL, Counters, MockMembers, even_ranges, outcome, start_tool, tool, tripwire
from lab.migration import OPTIONS, VALKEY, move, node_id, tag_in

PATIENT = ("--max-pause", "40")
GOLDEN = pathlib.Path(ROOT, "tests/golden")


def stored(folder, name, key):
    version = "redis-8.8" if pathlib.Path(folder, name).read_bytes().startswith(b"REDIS0014") else VALKEY
    with RedisServer(os.path.abspath(folder), "--dbfilename", name, version=version) as server:
        return wait_until(lambda: [int(server.get(key))], "the file is loaded")[0]


def is_paused(lab, who):
    return fields(lab.text(who, "INFO", "clients"))["paused_actions"] != "none"


def check_backups_are_of_one_instant(lab, ranges, count):
    counters, firsts = Counters(lab, ranges), []
    counters.turn()
    with running(counters):
        for number in range(count):
            tool("save", *PATIENT, lab.endpoint(lab.everybody()[number % len(lab.everybody())]), number)
    for number in range(count):
        values = [stored(str(number), f"shard-{shard}.rdb", key) for shard, key in enumerate(counters.keys, 1)]
        assert values == sorted(values, reverse=True) and values[0] - values[-1] <= 1, f"backup {number} has {values}"
        firsts.append(values[0])
    assert firsts == sorted(set(firsts)), "the client wrote between the backups"


@pytest.mark.shapes("two")
@pytest.mark.parametrize("count", [2, pytest.param(20, marks=pytest.mark.long)])
def test_each_backup_is_a_state_that_existed(count):
    with Cluster(3, options=OPTIONS) as lab:
        lab.form(ranges := even_ranges([1, 2, 3]))
        lab.ask(2, "CONFIG", "SET", "repl-diskless-sync", "no")
        check_backups_are_of_one_instant(lab, ranges, count)


@pytest.mark.long
@pytest.mark.parametrize("version", [VALKEY, "redis-8.8"])
def test_a_mixed_cluster_is_saved_without_the_delay_of_a_diskless_sync(version):
    with Cluster(1, stock=2, version={"r1": version}, options=[*OPTIONS, "--repl-diskless-sync-delay", "600"]) as lab:
        lab.form(ranges := even_ranges([1, "r1", "r2"]))
        check_backups_are_of_one_instant(lab, ranges, 4)


@pytest.mark.long
def test_a_shard_with_sync_replication_is_saved():
    with Cluster(4, options=OPTIONS, own_options=lambda who: ["--sync-replication", "yes"] if who > 1 else []) as lab:
        lab.form(ranges := even_ranges([1, 2]), {3: 2, 4: 2})
        wait_until(lambda: "sync_ready:1" in lab.text(2, "INFO", "replication"), "the shard is ready", 60)
        check_backups_are_of_one_instant(lab, ranges, 4)


def spoiled(lab, word, action, *options):
    """Returns the message. The tool has removed its files, and ended its pause."""
    with tripwire(lab.address(1), word, action) as endpoint:
        text = tool("save", *(options or PATIENT), endpoint, "backup", status=1)
    assert not os.path.exists("backup") and not is_paused(lab, 1) and not is_paused(lab, 2)
    return text


@pytest.mark.long
def test_a_failover_or_a_move_spoils_a_backup():
    with Cluster(3, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]), {3: 2})
        assert "10 slots (0-9) moved" in spoiled(lab, b"REPLCONF", lambda: move(lab, 1, 2, (0, 9)))
        wait_until(lab.agree, "all know of the move")

        def open_slot():
            lab.ask(1, "CLUSTER", "SETSLOT", 50, "MIGRATING", node_id(lab, 2))

        assert "is moving 1 slot (50) key by key" in spoiled(lab, b"PAUSE", open_slot)
        assert "remedy of pollis-status" in tool("save", lab.endpoint(2), "backup", status=1)
        lab.ask(1, "CLUSTER", "SETSLOT", 50, "STABLE")

        def fail_over():
            lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
            wait_until(lambda: "slave" in lab.flags(1, 2), "the roles have changed")

        text = spoiled(lab, b"UNPAUSE", fail_over)
        assert "there was a failover" in text or f"{lab.endpoint(2)}: " in text or f"{lab.endpoint(2)} did not stay paused" in text
        lab.kill(2)
        text = tool("save", *PATIENT, lab.endpoint(1), "without-a-replica")
        assert "of 2 shards" in text and f"Warning: no replica of {lab.endpoint(3)} has answered" in text
        lab.kill(3)
        assert lab.endpoint(3) in tool("save", "--timeout", 2, lab.endpoint(1), "backup", status=1)


@pytest.mark.long
def test_a_failover_that_the_old_primary_has_not_heard_of_spoils_a_backup():
    with Cluster(3, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]), {3: 2})

        def fail_over_unheard():
            for who in 1, 2:
                lab.ask(who, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
            lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")

        assert f"{lab.endpoint(3)} disagree about 8192 slots" in spoiled(lab, b"PAUSE", fail_over_unheard)


def test_a_pause_that_ends_early_spoils_a_backup():
    with Cluster(2, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]))

        def await_expiry():
            wait_until(lambda: not is_paused(lab, 2), "the pause expires")

        assert "the pause of 0.3 s expired" in spoiled(lab, b"SYNC", await_expiry, "--max-pause", "0.3")
        assert "did not stay paused" in spoiled(lab, b"SYNC", lambda: lab.ask(2, "CLIENT", "UNPAUSE"))

        def write_between_pauses():
            lab.ask(1, "CLIENT", "UNPAUSE")
            lab.ask(1, "SET", tag_in(0, 99), "value")
            lab.ask(1, "CLIENT", "PAUSE", 40000, "WRITE")

        assert "did not stay paused" in spoiled(lab, b"SYNC", write_between_pauses)


@pytest.mark.long
def test_another_snapshot_or_pause_is_awaited():
    with Cluster(2, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]))
        lab.ask(2, "CLIENT", "PAUSE", 600000, "WRITE")
        assert f"{lab.endpoint(2)} is paused" in tool("save", "--wait", 0.2, lab.endpoint(1), "backup", status=1)
        assert is_paused(lab, 2)
        lab.ask(2, "CLIENT", "UNPAUSE")
        lab.ask(1, "MSET", *(f"{tag_in(0, 99)}{n}" for n in range(2000)))
        lab.ask(1, "CONFIG", "SET", "rdb-key-save-delay", 500000)
        assert f"expired before the snapshot of {lab.endpoint(1)}" in spoiled(lab, b"PAUSE", lambda: lab.ask(1, "BGSAVE"), "--max-pause", "3")
        process = start_tool("save", *PATIENT, lab.endpoint(1), "backup")
        assert process.stdout.readline() == f"Waiting: {lab.endpoint(1)} is making another snapshot\n"
        assert not is_paused(lab, 1)
        lab.ask(1, "CONFIG", "SET", "rdb-key-save-delay", 0)
        lab.ask(1, "BGSAVE", "CANCEL")
        assert "Saved 1,000 keys of 2 shards" in outcome(process)


@pytest.mark.long
def test_an_older_snapshot_of_a_stock_server_is_not_taken():
    """Valkey lets a second replica share a file that it is writing."""
    with Cluster(1, stock=1, version=VALKEY, options=OPTIONS) as lab:
        lab.form(even_ranges(["r1", 1]))
        lab.ask("r1", "MSET", *(f"{tag_in(0, 99)}{n}" for n in range(20)))
        lab.ask("r1", "CONFIG", "SET", "rdb-key-save-delay", 500000)
        with Connection(lab.address("r1"), 40) as replica:
            def begin_older_snapshot():
                replica.call("PSYNC", "?", -1)
                lab.ask("r1", "SET", tag_in(0, 99), "later")

            with tripwire(lab.address("r1"), b"PAUSE", begin_older_snapshot) as endpoint:
                assert "did not begin during the pause" in tool("save", *PATIENT, endpoint, "backup", status=1)


@pytest.mark.long
def test_a_killed_tool_leaves_no_lasting_pause_and_no_backup():
    with Cluster(2, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]))
        with tripwire(lab.address(1), b"SYNC", lambda: process.terminate()) as endpoint:
            process = start_tool("save", "--max-pause", 600, endpoint, "backup")
            assert "interrupted" in outcome(process, 1)
        assert not os.path.exists("backup") and not is_paused(lab, 1) and not is_paused(lab, 2)

        with tripwire(lab.address(1), b"SYNC", lambda: process.kill()) as endpoint:
            process = start_tool("save", endpoint, "backup")
            outcome(process, -signal.SIGKILL)
        for who, slots in even_ranges([1, 2]).items():
            assert lab.ask(who, "SET", tag_in(*slots), "value") == b"OK"
        assert all(name.endswith(".part") for name in os.listdir("backup"))
        assert "not a complete backup" in tool("verify", "backup", status=1)
        assert "not empty" in tool("save", lab.endpoint(1), "backup", status=1)


@pytest.mark.long
def test_a_primary_that_has_restarted_without_its_keys_is_not_saved():
    with Cluster(2, options=[*OPTIONS, "--cluster-node-timeout", "600000"]) as lab:
        lab.form(even_ranges([1]), {2: 1})
        lab.ask(1, "SET", "key", "value")
        lab.kill(2)
        lab.kill(1)
        lab.start(1)
        assert "is paused for a failover" in tool("save", "--wait", 1, lab.endpoint(1), "backup", status=1) and not os.path.exists("backup")


@pytest.mark.long
def test_slots_without_an_owner_are_named():
    with Cluster(1, options=OPTIONS) as lab:
        lab.form(even_ranges([1]))
        lab.ask(1, "CLUSTER", "DELSLOTSRANGE", 0, 9)
        assert "Warning: no file covers 10 slots (0-9)" in tool("save", lab.endpoint(1), "backup")


@pytest.mark.long
def test_a_full_disk_fails_the_backup():
    os.mkdir("small")
    with Cluster(2, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]))
        lab.ask(1, "SET", tag_in(0, 99), os.urandom(1 << 20))
        script = f"mount -t tmpfs -o size=64k none small; {TOOL} save --max-pause 40 {lab.endpoint(1)} small/backup; echo status $?; ls small"
        assert lab.tool("unshare", "--mount", "sh", "-c", script).endswith("No space left on device\nstatus 1\n")


def test_only_the_seed_is_asked_for_the_list_of_all_shards():
    pathlib.Path("other").touch()
    counts = []
    for members in 6, 60:
        with MockMembers(members) as mocks:
            assert "is not empty" in tool("save", mocks.endpoints[0], ".", status=1), "it has found and checked the shards"
            counts.append(mocks.requests["CLUSTER SHARDS"])
    assert counts[0] == counts[1]


def flip(path, at):
    content = bytearray(path.read_bytes())
    content[at] ^= 1
    path.write_bytes(content)


def test_the_recorded_backup_is_verified():
    text = tool("verify", "--quiet", GOLDEN / "backup")
    assert "shard-1.rdb: 20 keys" in text and "shard-2.rdb: 20 keys" in text and "Warning" not in text
    for entry in json.loads((GOLDEN / "backup/manifest.json").read_text())["files"]:
        assert "RDB looks OK" in run("redis-check-rdb", str(GOLDEN / "backup" / entry["name"])).stdout


def test_damage_is_found_before_anything_is_written():
    file, manifest = pathlib.Path("backup/shard-2.rdb"), pathlib.Path("backup/manifest.json")
    plain = ["backup/shard-1.rdb", file]
    with RedisServer(".") as server:
        server.set("mine", "value")
        node = f"127.0.0.1:{server.connection_pool.connection_kwargs['port']}"
        for damage, paths, message in (
                (lambda: flip(file, -20), ["backup"], "shard-2.rdb is damaged: its checksum is wrong"),
                (lambda: os.truncate(file, 200), ["backup"], "shard-2.rdb is damaged: it has 200 bytes"),
                (file.unlink, ["backup"], "shard-2.rdb is missing"),
                (manifest.unlink, ["backup"], "not a complete backup"),
                (lambda: manifest.write_text(manifest.read_text().replace("16383", "16382")), ["backup"], "manifest.json is damaged"),
                (lambda: manifest.write_text("[]"), ["backup"], "manifest.json is damaged"),
                (lambda: manifest.write_text('{"format": 2}'), ["backup"], "reads only format 1"),
                (lambda: flip(file, -20), plain, "shard-2.rdb cannot be loaded"),
                (lambda: os.truncate(file, 200), plain, "shard-2.rdb cannot be loaded: the file is truncated\n"),
                (lambda: os.truncate(file, 0), plain, "shard-2.rdb is not an RDB file"),
                (file.unlink, plain, "No such file"),
                (lambda: shutil.copy(GOLDEN / "newer/redis-8.8.0-vector-set.rdb", file), plain, "cannot be loaded: unsupported value type")):
            shutil.rmtree("backup", ignore_errors=True)
            shutil.copytree(GOLDEN / "backup", "backup")
            damage()
            assert message in tool("restore", "--merge", node, *paths, status=1)
        assert message in tool("verify", *paths, status=1) and message in tool("restore", "--flush", node, *paths, status=1)
        assert server.keys() == [b"mine"]
