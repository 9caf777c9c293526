"""A primary starts from an RDB file that is older than a move (app/doc/operate/slot-migration.md)."""
import pathlib
import shutil

import pytest

from lab import SLOTS, Cluster, Down, Refusal, wait_until
from lab.backup import tool
from lab.imports import POLLIS, VALKEY, WAIT_S, Site, tag_of
from lab.manual import code_blocks
from lab.settings import ROOT
from lab.stock import DEBIAN, VERSIONS, RedisServer

GOLDEN = pathlib.Path(ROOT, "tests/golden/departed")
MOVING, STAYS = range(100, 120), tag_of(0)
KEYS = [f"{tag_of(slot)}{n}" for slot in MOVING for n in range(3)]


def save_and_move(site, source, target, slots=MOVING):
    for key in (STAYS, *(f"{tag_of(slot)}{n}" for slot in slots for n in range(3))):
        site.wait(lambda: site.lab.ask(source, "SET", key, "old"), "the key is written")
    for who in site.kinds:
        site.lab.ask(who, "SAVE")
    site.begin(VALKEY, source, target, slots[0], slots[-1])
    for who in (source, target):
        site.reaches(who, "success")
    site.lab.ask(source, "CLUSTER", "SAVECONFIG")


def restart(lab, who):
    lab.kill(who)
    lab.start(who)
    wait_until(lambda: lab.info(who).get("cluster_state") == "ok", f"{who} serves", WAIT_S)


def open_slots(lab, who):
    return [int(word[1:].split("-")[0]) for word in lab.nodes(who)[lab.endpoint(who)][3] if word[0] == "["]


def kept_files(lab):
    return {path.name: path.read_bytes() for path in pathlib.Path(lab.folder).glob("*.moved-*")}


def is_clean(site, who):
    site.wait(lambda: site.lab.ask(who, "KEYS", "*") == [STAYS.encode()], f"{who} has only its own key")
    assert open_slots(site.lab, who) == []


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)])
def test_moved_keys_do_not_come_back(kind):
    with Site([kind], [kind]) as site:
        (source,), (target,) = site.shards
        lab = site.lab
        save_and_move(site, source, target)
        lab.ask(target, "DEL", KEYS[0])
        lab.ask(target, "SET", KEYS[1], "new")
        restart(lab, source)
        is_clean(site, source)
        site.wait(lambda: lab.info(target)["cluster_state"] == "ok", "the target serves, even if the restart was slow")
        lab.tool("redis-cli", "--cluster", "fix", lab.endpoint(source), "--cluster-yes", "--cluster-replace")
        assert lab.ask(target, "MGET", *KEYS[:3]) == [None, b"new", b"old"]
        site.begin(VALKEY, source, target, 1, 1)
        site.reaches(source, "success")


def test_a_save_during_the_wait_for_a_replica_does_not_bring_them_back():
    with Site([POLLIS, POLLIS], [POLLIS]) as site:
        lab = site.lab
        save_and_move(site, 1, 3)
        for who in (2, 1):
            lab.kill(who)
        lab.start(1)
        wait_until(lambda: lab.ask(1, "DBSIZE") == len(KEYS) + 1 and lab.ask(1, "SAVE"), "it saves the old keys",
                   tolerate=(Down, Refusal))
        restart(lab, 1)
        is_clean(site, 1)


def test_more_keys_than_one_turn_deletes_do_not_come_back():
    with Site([POLLIS], [POLLIS]) as site:
        for slot in MOVING:
            pairs = [word for n in range(1000) for word in (f"{tag_of(slot)}{n}", "old")]
            site.wait(lambda: site.lab.ask(1, "MSET", *pairs), "the keys are written")
        save_and_move(site, 1, 2)
        restart(site.lab, 1)
        is_clean(site, 1)


def test_a_kept_file_is_never_overwritten():
    with Site([POLLIS], [POLLIS]) as site:
        lab = site.lab
        save_and_move(site, 1, 2)
        first = pathlib.Path(lab.path(1, "rdb")).read_bytes()
        for _ in range(2):
            restart(lab, 1)
            is_clean(site, 1)
            assert kept_files(lab) == {"1.rdb.moved-1": first}
        assert "Slots 100-119 have moved to other shards" in lab.log(1)
        save_and_move(site, 1, 2, range(200, 201))
        second = pathlib.Path(lab.path(1, "rdb")).read_bytes()
        restart(lab, 1)
        is_clean(site, 1)
        assert kept_files(lab) == {"1.rdb.moved-1": first, "1.rdb.moved-2": second}


def test_the_manual_recovers_the_last_copy():
    """The whole shards crash, and only the source's file has the keys. A client writes one anew, and deletes one that has stayed."""
    commands, = code_blocks("operate/durability.md")["Recovering keys from a kept file"]
    with Site([POLLIS], [POLLIS]) as site:
        lab = site.lab
        save_and_move(site, 1, 2)
        for who in (1, 2):
            lab.kill(who)
        lab.start(1, 2)
        is_clean(site, 1)
        site.wait(lambda: lab.ask(2, "SET", KEYS[0], "new"), "the target serves")
        assert lab.ask(2, "DBSIZE") == 1
        site.wait(lambda: lab.info(1)["cluster_state"] == "ok", "the source serves")
        assert lab.ask(1, "DEL", STAYS) == 1

        count, copy = (line.replace("192.0.2.11", lab.endpoint(1)).replace("/var/lib/pollis/dump.rdb", lab.path(1, "rdb")).split()[1:]
                       for line in commands.splitlines())
        assert f"Would recover {len(KEYS) - 1} keys" in tool(*count) and lab.ask(2, "DBSIZE") == 1
        assert f"Recovered {len(KEYS) - 1} keys" in tool(*copy)
        assert lab.ask(1, "EXISTS", STAYS) == 0
        assert [lab.ask(2, "GET", key) for key in KEYS] == [b"new"] + [b"old"] * (len(KEYS) - 1)


@pytest.mark.long
def test_a_replica_with_an_old_snapshot_loses_the_keys_too():
    with Site([POLLIS, POLLIS], [POLLIS]) as site:
        site.wait(lambda: [site.lab.ask(1, "SET", key, "old") for key in (STAYS, *KEYS)], "the keys are written")
        site.settle()
        save_and_move(site, 1, 3)
        for who in (2, 1):
            site.lab.kill(who)
        site.lab.start(1, 2)
        site.settle()
        for who in (1, 2):
            is_clean(site, who)


def without_list(site):
    """A stock server saves the file again."""
    with RedisServer(site.lab.folder, "--dbfilename", "1.rdb") as stock:
        stock.save()


def edit_nodes_file(site, old, new):
    path = pathlib.Path(site.lab.path(1, "nodes.conf"))
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def of_another_shard(site):
    edit_nodes_file(site, site.shard_id, "a" * 40)


def with_marks(site):
    marks = "".join(f" [{slot}-<-{site.ids[2]}]" for slot in MOVING)
    edit_nodes_file(site, f"120-{SLOTS // 2 - 1}", f"120-{SLOTS // 2 - 1}{marks}")


def cannot_be_kept(site):
    for number in range(1, 1001):
        pathlib.Path(site.lab.path(1, f"rdb.moved-{number}")).touch()


def with_an_append_only_file(site):
    site.lab.options += ["--appendonly", "yes"]


def with_sync_replication(site):
    site.lab.options += ["--sync-replication", "yes"]


@pytest.mark.parametrize("change", [without_list, cannot_be_kept, *(
    pytest.param(change, marks=pytest.mark.long)
    for change in (of_another_shard, with_marks, with_an_append_only_file, with_sync_replication))])
def test_other_files_keep_their_keys_and_open_the_slots(change):
    with Site([POLLIS], [POLLIS]) as site:
        lab = site.lab
        save_and_move(site, 1, 2)
        site.shard_id = lab.text(1, "CLUSTER", "MYSHARDID")
        lab.kill(1)
        change(site)
        before = kept_files(lab)
        lab.start(1)
        site.wait(lambda: open_slots(lab, 1) == list(MOVING), "the slots are open")
        assert site.count(1, *MOVING) == len(KEYS)
        assert kept_files(lab) == before


def test_a_file_that_is_newer_than_nodes_conf_keeps_its_keys():
    """After a power failure, nodes.conf can lack a slot that has just come."""
    with Site([POLLIS], [POLLIS]) as site:
        lab = site.lab
        lab.ask(2, "CLUSTER", "SAVECONFIG")
        before = pathlib.Path(lab.path(2, "nodes.conf")).read_bytes()
        save_and_move(site, 1, 2)
        lab.ask(2, "SAVE")
        for who in (1, 2):
            lab.kill(who)
        pathlib.Path(lab.path(2, "nodes.conf")).write_bytes(before)
        lab.start(2)
        site.wait(lambda: open_slots(lab, 2) == list(MOVING), "the slots are open")
        assert site.count(2, *MOVING) == len(KEYS)


def start_from_golden(lab, knows_target=True):
    lab.kill(1)
    shutil.copy(GOLDEN / "dump.rdb", lab.path(1, "rdb"))
    lines = (GOLDEN / "nodes.conf").read_text().splitlines(keepends=True)
    if not knows_target:
        del lines[2:4]
    pathlib.Path(lab.path(1, "nodes.conf")).write_text("".join(lines))
    lab.start(1)


def test_a_slot_without_owner_is_taken_with_its_keys():
    with Cluster(1) as lab:
        start_from_golden(lab, knows_target=False)
        wait_until(lambda: lab.nodes(1)[lab.endpoint(1)][3] == (f"0-{SLOTS // 2 - 1}",), "it takes the slots")
        assert lab.ask(1, "DBSIZE") == len(KEYS) + 1


def test_the_recorded_list_of_slots_is_understood():
    with Cluster(1) as lab:
        start_from_golden(lab)
        wait_until(lambda: lab.ask(1, "KEYS", "*") == [STAYS.encode()], "the moved keys are gone",
                   tolerate=(Down, Refusal))
        assert kept_files(lab) == {"1.rdb.moved-1": (GOLDEN / "dump.rdb").read_bytes()}


@pytest.mark.parametrize("version", [version if version == DEBIAN else pytest.param(version, marks=pytest.mark.long)
                                     for version in VERSIONS])
def test_stock_servers_load_a_file_with_the_list(version, tmp_path):
    shutil.copy(GOLDEN / "dump.rdb", tmp_path)
    with RedisServer(str(tmp_path), version=version) as stock:
        assert stock.dbsize() == len(KEYS) + 1
