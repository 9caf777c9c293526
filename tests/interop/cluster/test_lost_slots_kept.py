"""Keys of a slot that another shard takes without a move (app/doc/operate/durability.md)."""
import pathlib
import shutil
import tempfile

import pytest

from lab import SLOTS, Cluster, Connection, RedisServer, aof, fields, stays, wait_until
from lab.imports import POLLIS, REDIS, VALKEY, Site, tag_of

SAVE_POINTS = ("--save", "3600 1")
FILES_MAX = 16


def kept(folder):
    """The keys in each kept file, as a stock server loads them."""
    found = {}
    for path in pathlib.Path(folder).glob("*.rdb.*-*"):
        with tempfile.TemporaryDirectory() as other:
            shutil.copy(path, f"{other}/dump.rdb")
            with RedisServer(other) as stock:
                found[path.name] = sorted(key.decode() for key in stock.keys())
    return found


def write(lab, *slots):
    for slot in slots:
        lab.ask(1, "SET", tag_of(slot), "value")
    return sorted(map(tag_of, slots))


def take(lab, who, first, last):
    """As redis-cli --cluster fix does it."""
    with Connection(lab.address(who), 20) as client:
        for words in (("MULTI",), ("CLUSTER", "DELSLOTSRANGE", first, last), ("CLUSTER", "ADDSLOTSRANGE", first, last),
                      ("CLUSTER", "BUMPEPOCH"), ("EXEC",)):
            client.call(*words)


@pytest.mark.asan
@pytest.mark.shapes("three")
@pytest.mark.parametrize("files", (SAVE_POINTS, ("--appendonly", "yes")), ids=("snapshots", "appendonly"))
def test_one_file_has_the_keys_of_all_slots_of_a_claim(files):
    """Valkey 9.1 deletes them, and keeps no file."""
    with Site([POLLIS, POLLIS], [POLLIS], options=files) as site:
        lab = site.lab
        own, lost = write(lab, 0), write(lab, *range(1, 200))
        take(lab, 3, 1, 4000)
        for who in (1, 2):
            site.wait(lambda: lab.ask(who, "KEYS", "*") == [own[0].encode()], f"{who} has deleted the keys")
        assert kept(lab.folder) == {"1.rdb.lost-1": lost}
        assert "Slots 1-199 went to another shard without their keys" in lab.log(1)
        site.wait(lambda: b"1.rdb.lost-1" in lab.ask(1, "INFO", "risks"), "files_kept names the file")


def test_a_primary_that_loses_all_slots_keeps_the_keys_before_its_sync():
    with Cluster(2, options=SAVE_POINTS) as lab:
        lab.form({1: (0, 8191), 2: (8192, SLOTS - 1)})
        lost = write(lab, 0, 100)
        take(lab, 2, 0, 8191)
        wait_until(lambda: "master_link_status:up" in lab.text(1, "INFO", "replication"), "1 replicates 2")
        assert (lab.ask(1, "DBSIZE"), kept(lab.folder)) == (0, {"1.rdb.lost-1": lost})


def test_the_keys_stay_until_the_file_is_on_the_disk(tmp_path):
    disk = aof.Disk(tmp_path)
    with Cluster(2, options=SAVE_POINTS, own_prefix=lambda who: disk.prefix if who == 1 else ()) as lab:
        lab.form({1: (0, 8191), 2: (8192, SLOTS - 1)})
        lost = write(lab, 100)
        disk.order("hang", "*.kept")
        take(lab, 2, 100, 100)
        wait_until(lambda: list(pathlib.Path(lab.folder).glob("*.kept")), "the file has begun")
        stays(lambda: lab.ask(1, "SET", tag_of(0), 1) and lab.ask(1, "DBSIZE") == 2, "1 has the key, and serves", 1)
        disk.withdraw("hang")
        wait_until(lambda: lab.ask(1, "DBSIZE") == 1, "1 deletes the key")
        assert kept(lab.folder) == {"1.rdb.lost-1": lost}


def test_an_import_of_the_slot_waits_for_the_file():
    with Site([POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        lab = site.lab
        lost = write(lab, 100)
        lab.ask(1, "CONFIG", "SET", "rdb-key-save-delay", 2_000_000)
        lab.ask(1, "BGSAVE")  # the file cannot begin before this has ended
        lab.ask(1, "CONFIG", "SET", "rdb-key-save-delay", 0)
        take(lab, 2, 100, 100)
        site.wait(lambda: site.owner(1, 100) == 2, "1 has lost the slot")
        site.begin(VALKEY, 2, 1, 100, 100)
        site.reaches(1, "success")
        assert (lab.ask(1, "DBSIZE"), kept(lab.folder)) == (0, {"1.rdb.lost-1": lost})


@pytest.mark.parametrize("protocol", (VALKEY, REDIS))
def test_a_synchronous_shard_keeps_hidden_keys_before_an_import_deletes_them(protocol):
    with Site([POLLIS, POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        lab = site.lab
        for who in (1, 2):
            lab.ask(who, "CONFIG", "SET", "sync-replication", "yes")
        site.wait(lambda: site.state(1).get("sync_set_size") == "1" and site.is_replicated(0), "the shard is synchronous")
        lost = write(lab, 100)
        take(lab, 3, 100, 100)
        site.wait(lambda: b"risk_detail_keys_hidden" in lab.ask(1, "INFO", "risks"), "1 hides the key")
        lab.ask(1, "CLUSTER", "SETSLOT", 100, "STABLE")
        site.settle()
        site.begin(protocol, 3, 1, 100, 100)
        site.wait(lambda: site.owner(1, 100) == 1, "the slot is back")
        assert (lab.ask(1, "DBSIZE"), kept(lab.folder)) == (0, {"1.rdb.lost-1": lost})


def test_the_last_number_is_used_again():
    with Site([POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        lab = site.lab
        for number in range(1, FILES_MAX + 1):
            pathlib.Path(lab.path(1, f"rdb.lost-{number}")).touch()
        write(lab, 100)
        take(lab, 2, 100, 100)
        site.wait(lambda: lab.ask(1, "DBSIZE") == 0, "1 deletes the key")
        sizes = {path.name: path.stat().st_size for path in pathlib.Path(lab.folder).glob("*.lost-*")}
        assert (len(sizes), [name for name, size in sizes.items() if size]) == (FILES_MAX, [f"1.rdb.lost-{FILES_MAX}"])


def test_a_cache_keeps_no_file():
    with Site([POLLIS], [POLLIS]) as site:
        write(site.lab, 100)
        take(site.lab, 2, 100, 100)
        site.wait(lambda: site.lab.ask(1, "DBSIZE") == 0, "1 deletes the key")
        assert kept(site.lab.folder) == {}


def test_a_failover_with_a_full_sync_writes_no_file():
    with Site([POLLIS, POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        lab = site.lab
        write(lab, 100)
        site.settle()
        lab.strike("stop", 2)
        lab.ask(1, "CLIENT", "KILL", "TYPE", "replica")
        write(lab, 101)
        lab.strike("stop", 1)
        lab.recover("stop", 2)
        lab.ask(2, "CLUSTER", "FAILOVER", "TAKEOVER")
        lab.recover("stop", 1)
        site.settle()
        assert (fields(lab.ask(2, "INFO", "stats"))["sync_full"], kept(lab.folder)) == ("1", {})


@pytest.mark.parametrize("protocol", (VALKEY, REDIS))
def test_a_move_of_all_slots_writes_no_file(protocol):
    with Site([POLLIS], [POLLIS], options=(*SAVE_POINTS, "--cluster-allow-replica-migration", "yes")) as site:
        keys = write(site.lab, 0, 100)
        site.begin(protocol, 1, 2, 0, SLOTS // 2 - 1)
        site.wait(lambda: site.state(1).get("master_link_status") == "up", "1 replicates 2")
        assert (site.lab.ask(2, "DBSIZE"), kept(site.lab.folder)) == (len(keys), {})
