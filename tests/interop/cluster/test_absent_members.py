"""Atomic migrations while a node of either shard is down."""
import pytest

from lab.imports import POLLIS, REDIS, SLOTS, VALKEY, Site, tag_of
from lab.sync_shard import MODE

KEY = tag_of(0)


@pytest.mark.parametrize("kind, members, options", [
    pytest.param(POLLIS, 2, (), id="pollis"),
    pytest.param(POLLIS, 3, MODE, id="sync", marks=pytest.mark.long),
    pytest.param(VALKEY, 2, (), id="valkey", marks=pytest.mark.long)])
def test_a_shard_is_emptied_after_its_old_primary_has_died(kind, members, options):
    others = [kind] * (members - 1)
    with Site([kind] * members, others, others,
              options=["--cluster-allow-replica-migration", "yes", *options]) as site:
        (dead, *_), (target, *_), (third, *_) = site.shards
        site.wait(lambda: site.lab.ask(dead, "SET", KEY, "value"), "the key is written")
        site.settle()
        site.lab.kill(dead)
        source = site.wait(lambda: site.primary(0), "a replica takes over")
        site.wait(lambda: all(site.owner(who, 0) == source for who in (source, target, third)),
                  "all primaries know the successor")
        site.begin(VALKEY, source, target, 0, SLOTS // 3 - 1)
        site.reaches(target, "success")
        site.wait(lambda: site.owner(third, 0) == target, "the third shard knows the new owner")
        site.begin(VALKEY, target, third, 0, 0)
        site.reaches(third, "success")
        assert site.wait(lambda: site.lab.ask(third, "GET", KEY), "the slot is served") == b"value"


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)])
def test_a_silent_replica_does_not_prolong_the_pause(kind):
    with Site([kind, kind], [kind]) as site:
        (source, replica), (target,) = site.shards
        ask = site.lab.ask
        for who in (source, target):
            ask(who, "CONFIG", "SET", "cluster-node-timeout", 600000)
        site.settle()
        ask(source, "SET", KEY, "moves")
        ask(source, "SET", tag_of(1), "stays")
        site.lab.kill(replica)
        site.begin(VALKEY, source, target, 0, 0)
        site.wait(lambda: ask(target, "GET", KEY), "the target serves the slot")
        site.wait(lambda: ask(source, "KEYS", "*") == [tag_of(1).encode()], "the source shows only its own key")
        assert ask(source, "DBSIZE") == 1
        assert ask(source, "FUNCTION", "FLUSH") == ask(source, "FLUSHALL") == b"OK"
        assert ask(source, "DBSIZE") == 0
        site.lab.start(replica)
        for who in (source, target):
            site.reaches(who, "success")
        assert ask(target, "GET", KEY) == b"moves"


@pytest.mark.long
def test_an_old_snapshot_does_not_hold_a_slot_that_has_moved_back():
    """The silent replica keeps the job open, so the snapshot has the record of the grant."""
    with Site([POLLIS], [POLLIS, POLLIS],
              options=["--save", "", "--cluster-slot-migration-write-pause-timeout", "600000"]) as site:
        (source,), (target, replica) = site.shards
        ask = site.lab.ask
        for who in (source, target):
            ask(who, "CONFIG", "SET", "cluster-node-timeout", 600000)
        site.settle()
        site.lab.kill(replica)
        site.begin(VALKEY, source, target, 0, 1)
        site.wait(lambda: ask(target, "SET", KEY, "value"), "the target serves the slots")
        ask(source, "SAVE")
        site.lab.start(replica)
        site.reaches(source, "success")
        site.begin(VALKEY, target, source, 1, 1)
        site.reaches(target, "success")
        site.lab.kill(source)
        site.lab.start(source)
        site.wait(lambda: ask(source, "SET", tag_of(1), "value"), "the slot that has returned is served")
        assert ask(target, "GET", KEY) == b"value"


@pytest.mark.long
def test_a_target_without_replicas_does_not_repeat_an_import_that_timed_out():
    with Site([POLLIS] * 2, [POLLIS] * 2,
              options=[*MODE, "--repl-timeout", "5", "--repl-ping-replica-period", "1"]) as site:
        (source, _), (target, replica) = site.shards
        site.wait(lambda: site.lab.ask(source, "SET", KEY, "value"), "the key is written")
        site.lab.kill(replica)
        site.lab.ask(target, "CLUSTER", "FORGET", site.ids[replica])
        site.wait(lambda: site.state(target)["sync_refusal"] != "none", "writes are refused")
        site.begin(REDIS, source, target, 0, 0)
        assert site.reaches(target, "canceled", REDIS)["retries"] == 0
        assert site.lab.ask(source, "GET", KEY) == b"value"
