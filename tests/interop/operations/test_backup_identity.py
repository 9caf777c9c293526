"""The tools check who answers, and a backup is of the primaries that serve."""
import itertools
import json
import os
import pathlib
import random
import shutil
import subprocess
import zlib

import pytest

from lab import ROOT, Cluster, Connection, wait_until
from lab.backup import even_ranges, proxy, standalone, tool
from lab.faults import Wires
from lab.migration import OPTIONS, VALKEY, tag_in

PATIENT = ("--max-pause", "40")
GOLDEN = pathlib.Path(ROOT, "tests/golden/backup")
SAVER_OF_0_4_0 = "saver on >password +info +cluster|nodes +cluster|shards +client|pause +client|unpause +replconf +sync +psync"


def verdict(endpoint):
    done = subprocess.run([f"{ROOT}/app/tools/monitoring/pollis-status", "--json", "--timeout", "30", endpoint], capture_output=True, check=False)
    report = json.loads(done.stdout)
    return (done.returncode, [(risk["name"], risk["subjects"]) for risk in report["risks"]],
            [(node["address"], node["state"], node["keys"]) for shard in report["shards"] for node in shard["nodes"]])


@pytest.mark.parametrize("rounds", [1, pytest.param(20, marks=[pytest.mark.long, pytest.mark.timeout(900)])])
def test_a_relay_that_picks_another_node_for_each_connection(rounds):
    chance = random.Random(int(os.environ.get("POLLIS_SEED", 1)))
    with Cluster(3, stock=3, version=VALKEY, options=OPTIONS) as lab:
        lab.form(ranges := even_ranges([1, 2, "r1"]), {"r2": 1, "r3": 2, 3: "r1"})
        nodes, last = lab.everybody(), [None]

        def pick():
            last[0] = chance.choice([who for who in nodes if who != last[0]])
            return lab.address(last[0])

        def digests():
            return [lab.ask(who, "DEBUG", "DIGEST") for who in ranges]

        with proxy(pick) as endpoint:
            for number in range(rounds):
                for who, slots in ranges.items():
                    lab.ask(who, "SET", tag_in(*slots, number), "saved")
                saved = digests()
                assert f"Saved {3 * (number + 1)} keys of 3 shards" in tool("save", *PATIENT, endpoint, number)
                for who, slots in ranges.items():
                    lab.ask(who, "MSET", tag_in(*slots, number), "changed", tag_in(*slots, number) + "later", "value")
                tool("restore", "--flush", endpoint, number)
                assert digests() == saved
                wait_until(lambda: all(lab.ask(who, "DBSIZE") == number + 1 for who in nodes), "the replicas have the keys")
                assert verdict(endpoint) == verdict(lab.endpoint(1))


def test_a_standalone_server_is_not_taken_for_another():
    with standalone() as (one, first, _), standalone() as (other, second, _):
        one.set("one", 1)
        other.set("other", 1)
        for words in ["save", "backup"], ["restore", "--flush", GOLDEN]:
            with proxy(itertools.cycle([first, second]).__next__) as endpoint:
                assert "another server answers" in tool(*words[:-1], endpoint, words[-1], status=1)
        assert (one.keys(), other.keys()) == ([b"one"], [b"other"]) and not os.path.exists("backup")


def test_the_keys_of_a_restore_go_only_to_the_server_that_was_tried():
    """The name leads to another server once the flush has been sent."""
    with standalone() as (_, first, _), standalone() as (other, second, _):
        addresses = [first]
        with proxy(lambda: addresses[-1], lambda data: b"SYNC" in data and addresses.append(second)) as endpoint:
            assert "another server answers" in tool("restore", "--flush", endpoint, GOLDEN, status=1)
        assert other.dbsize() == 0


def test_a_replica_without_its_primary_is_not_saved():
    with standalone() as (server, _, endpoint), standalone() as (_, gone, _):
        server.set("old", 1)
        with Connection(gone, 40) as primary:
            primary.call("CONFIG", "SET", "requirepass", "unknown")
        server.execute_command("REPLICAOF", *gone)
        assert "has lost its primary" in tool("save", endpoint, "backup", status=1)


@pytest.mark.long
def test_a_replaced_primary_is_saved_only_by_force():
    """The tool runs on the old primary's machine, which reaches no other."""
    path = os.path.abspath("socket")
    with Cluster(3, network=Wires, options=["--sync-replication", "yes", "--repl-diskless-sync-delay", "0"],
                 own_options=lambda who: ["--unixsocket", path] if who == 1 else []) as lab:
        lab.form(even_ranges([1]), {2: 1, 3: 1})
        wait_until(lambda: "sync_ready:1" in lab.text(1, "INFO", "replication"), "the shard is ready", 60)
        lab.ask(1, "SET", "old", "value")
        assert "Warning" not in tool("save", path, "healthy")
        lab.strike("cut", 1)
        winner, = wait_until(lambda: [who for who in (2, 3) if "role:master" in lab.text(who, "INFO", "replication")], "a replica takes over", 60)
        lab.ask(winner, "SET", "new", "value")
        assert "Saved 2 keys" in tool("save", lab.endpoint(winner), "present")
        assert "disagree about" in tool("save", path, "backup", status=1), "the replicas are asked, although the primary suspects them"
        lab.kill(2)
        lab.kill(3)
        assert "use --force" in tool("save", path, "backup", status=1) and not os.path.exists("backup")
        text = tool("save", "--force", path, "backup")
        assert "Saved 1 key " in text and "Warning: no replica of" in text


@pytest.mark.long
def test_a_replaced_primary_that_has_noticed_nothing_is_not_saved():
    with Cluster(3, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]), {3: 1})
        lab.ask(1, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
        lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: "master" in lab.flags(2, 3), "the other primary knows of it")
        lab.strike("stop", 3)
        assert lab.info(1)["cluster_state"] == "ok"
        assert "know of a later election" in tool("save", *PATIENT, lab.endpoint(1), "backup", status=1)


@pytest.mark.long
def test_a_lease_shows_that_a_synchronous_primary_serves():
    """The tool cannot ask the replicas, and its user may not read the cluster's state."""
    with Cluster(3, options=[*OPTIONS, "--sync-replication", "yes"]) as lab:
        lab.form(even_ranges([1]), {2: 1, 3: 1})
        wait_until(lambda: "sync_ready:1" in lab.text(1, "INFO", "replication"), "the shard is ready", 60)
        lab.ask(1, "ACL", "SETUSER", *SAVER_OF_0_4_0.split())
        words = "save", "--user", "saver", lab.endpoint(1)
        text = tool(*words, "healthy", REDISCLI_AUTH="password")
        assert "Warning: no replica of" in text and "+cluster|info" in text
        for who in 2, 3:
            lab.strike("stop", who)
        wait_until(lambda: "sync_lease_ms:0" in lab.text(1, "INFO", "replication"), "the lease ends")
        assert "its lease has ended" in tool(*words, "backup", status=1, REDISCLI_AUTH="password")


def swap_files(folder):
    """Gives each file the other's slots, in a manifest whose checksums are right."""
    path = pathlib.Path(folder, "manifest.json")
    manifest = json.loads(path.read_text())
    one, other = manifest["files"]
    one["slots"], other["slots"] = other["slots"], one["slots"]
    manifest["crc32"] = zlib.crc32(json.dumps({**manifest, "crc32": None}, sort_keys=True).encode())
    path.write_text(json.dumps(manifest))


@pytest.mark.long
def test_a_file_of_another_shard_is_found():
    shutil.copytree(GOLDEN, "pollis")
    with Cluster(0, stock=2, version=VALKEY, options=OPTIONS) as lab:
        lab.form(ranges := even_ranges(["r1", "r2"]))
        for who, slots in ranges.items():
            lab.ask(who, "SET", tag_in(*slots), "value")
        tool("save", *PATIENT, lab.endpoint("r1"), "valkey")
        digests = [lab.ask(who, "DEBUG", "DIGEST") for who in ranges]
        for folder in "pollis", "valkey":
            swap_files(folder)
            assert tool("verify", folder, status=1).count("is of another shard") == 2
            assert "is of another shard" in tool("restore", "--flush", lab.endpoint("r1"), folder, status=1)
            assert [lab.ask(who, "DEBUG", "DIGEST") for who in ranges] == digests
