"""A shard with sync-replication elects by its own term, and no member vouches for its own files."""
import contextlib
import pathlib
import shutil

import pytest

from lab import SLOTS, Down, check, wait_until
from lab.sync_shard import ALWAYS, WAIT_S, state, sync_shard

PATIENT_MS = 60000  # no failure is detected
long = pytest.mark.long


@contextlib.contextmanager
def stopped(lab, who):
    """The node ends in order, and does not hand over."""
    with contextlib.suppress(Down):
        lab.ask(who, "SHUTDOWN", "SAVE")
    wait_until(lambda: not lab.alive(who), f"{who} ends", WAIT_S)
    yield
    lab.start(who)


def all_see_the_owner(shard, *members):
    lab = shard.lab

    def agree():
        primary = lab.endpoint(shard.settle(*members)[0])
        return all(lab.nodes(who)[primary][-1] == (f"{lab.stock}-{SLOTS - 1}",)
                   for who in filter(lab.alive, lab.everybody()))

    wait_until(agree, "every node gives the slots to the primary", WAIT_S, tolerate=(Down,))


def test_an_old_folder_does_not_overwrite_the_replicas(tmp_path):
    with sync_shard(voters=0, timeout_ms=PATIENT_MS) as shard, shard.load():
        lab, primary = shard.lab, shard.settle()[0]
        with stopped(lab, primary):
            for file in ("rdb", "nodes.conf"):
                shutil.copy(lab.path(primary, file), tmp_path / file)
        shard.recovers()
        shard.settle()
        with stopped(lab, primary):
            for file in ("rdb", "nodes.conf"):
                shutil.copy(tmp_path / file, lab.path(primary, file))
        shard.recovers()


@long
@pytest.mark.parametrize("files", ((), ALWAYS), ids=("rdb", "always"))
def test_the_nodes_file_of_a_former_replica_leaves_no_slot_unowned(files):
    with sync_shard(*files, timeout_ms=15000) as shard, shard.load():
        lab = shard.lab
        primary, replica, _ = shard.settle()
        file = pathlib.Path(lab.path(replica, "nodes.conf"))
        old = file.read_bytes()
        lab.ask_to_take_over(replica, primary, "r1", "r2")
        wait_until(lambda: shard.settle()[0] == replica, "the replica takes over", WAIT_S)
        shard.recovers()
        with stopped(lab, replica):
            file.write_bytes(old)
        shard.recovers()
        all_see_the_owner(shard)


@long
def test_a_shard_elects_while_the_stock_primaries_are_down_and_tells_them_later():
    with sync_shard("--cluster-require-full-coverage", "no") as shard, shard.load():
        lab = shard.lab
        primary, *replicas = shard.settle()
        shard.kill("r1", "r2")
        wait_until(lambda: lab.info(primary)["cluster_slots_pfail"] == "2", "the shard is a minority", WAIT_S)
        shard.recovers()
        shard.kill(primary)
        shard.recovers()
        lab.start("r1", "r2")
        all_see_the_owner(shard, *replicas)
        lab.start(primary)
        all_see_the_owner(shard)
        shard.recovers()


@long
def test_a_new_config_epoch_ends_no_link():
    with sync_shard(timeout_ms=PATIENT_MS) as shard, shard.load():
        lab, primary = shard.lab, shard.settle()[0]
        term = state(lab, primary)["sync_epoch"]
        wait_until(lambda: lab.cli("r1", "CLUSTER", "BUMPEPOCH")
                   and "BUMPED" in lab.cli(primary, "CLUSTER", "BUMPEPOCH"), "a new epoch", WAIT_S)
        shard.recovers()
        check({its["sync_epoch"] for its in shard.states().values()} == {term}, "the term goes on")
