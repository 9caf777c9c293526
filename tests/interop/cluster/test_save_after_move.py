"""A shard saves the keys that have moved to it (app/doc/operate/slot-migration.md, "Running a migration")."""
import pytest

from lab import fields, stays
from lab.imports import POLLIS, VALKEY, Site, tag_of

SAVE_POINTS = ("--save", "3600 1")
KEYS = [f"{tag_of(100)}{n}" for n in range(100)]


def saves(site, who):
    return int(fields(site.lab.ask(who, "INFO", "persistence"))["rdb_saves"])


def write_and_save(site, *slots):
    for slot in slots:
        site.lab.ask(1, "MSET", *(word for n in range(len(KEYS)) for word in (f"{tag_of(slot)}{n}", "old")))
    for who in site.kinds:
        site.lab.ask(who, "SAVE")


def open_slot(site, slot, target):
    site.lab.ask(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", site.ids[1])
    site.lab.ask(1, "CLUSTER", "SETSLOT", slot, "MIGRATING", site.ids[target])


def move_by_migrate(site, slot, target):
    open_slot(site, slot, target)
    keys = site.lab.ask(1, "CLUSTER", "GETKEYSINSLOT", slot, len(KEYS))
    site.lab.ask(1, "MIGRATE", *site.lab.address(target), "", 0, 20000, "KEYS", *keys)
    for who in (target, 1):
        site.lab.ask(who, "CLUSTER", "SETSLOT", slot, "NODE", site.ids[target])


def move_atomically(site, slot, target):
    site.begin(VALKEY, 1, target, slot, slot)
    site.reaches(1, "success")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("move", (move_by_migrate, move_atomically))
def test_saved_keys_survive_a_crash_of_their_new_shard(move):
    """Valkey 9.1 loses them."""
    with Site([POLLIS], [POLLIS, POLLIS], options=SAVE_POINTS) as site:
        write_and_save(site, 100)
        move(site, 100, 2)
        site.wait(lambda: [saves(site, who) for who in (1, 2, 3)] == [1, 2, 2], "the target's shard saves")
        for who in (3, 2):
            site.lab.kill(who)
        site.lab.start(2, 3)
        site.wait(lambda: site.lab.ask(site.primary(1) or 2, "MGET", *KEYS) == [b"old"] * len(KEYS), "it has the keys")


def test_a_reshard_causes_one_save_when_no_import_is_open():
    with Site([POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        write_and_save(site, 100, 101, 102)
        open_slot(site, 101, 2)
        move_by_migrate(site, 100, 2)
        stays(lambda: saves(site, 2) == 1, "an open import delays the save", 2.5)
        move_by_migrate(site, 101, 2)
        site.wait(lambda: saves(site, 2) == 2, "the target saves")
        move_by_migrate(site, 102, 2)
        stays(lambda: saves(site, 2) == 2, "the next such save waits for a minute", 2.5)


@pytest.mark.long
def test_an_import_that_stays_open_does_not_prevent_the_save():
    with Site([POLLIS], [POLLIS], options=SAVE_POINTS) as site:
        write_and_save(site, 100)
        open_slot(site, 101, 2)
        move_by_migrate(site, 100, 2)
        stays(lambda: saves(site, 2) == 1, "the save waits", 50)
        site.wait(lambda: saves(site, 2) == 2, "the target saves")


@pytest.mark.parametrize("options", ((), (*SAVE_POINTS, "--appendonly", "yes")), ids=("no files", "appendonly"))
def test_no_save_follows_unless_snapshots_keep_the_keys(options):
    with Site([POLLIS], [POLLIS], options=options) as site:
        write_and_save(site, 100)
        move_atomically(site, 100, 2)
        stays(lambda: saves(site, 2) == 1, "the target does not save", 2.5)
