"""For which replicas an atomic migration waits, and what its message says meanwhile."""
import signal
import time

import pytest

from lab import Refusal
from lab.imports import ENDED, POLLIS, VALKEY, Site, tag_of
from lab.stock import DEBIAN
from lab.sync_shard import MODE

PATIENT = ["--cluster-node-timeout", "600000"]
SHORTEST_WAIT_S = 0.2  # of a step for a replica that counts
LONG = pytest.mark.long


def names(site, who, node, *words):
    """Waits until the message of the newest job names the node, and has the words."""
    wanted = (site.ids[node], site.lab.endpoint(node), *words)
    site.wait(lambda: any(all(word in job["message"] for word in wanted) for job in site.jobs(who)[:1]),
              lambda: f"{who} says {wanted}: {site.jobs(who)[:1]}")


def longest_write(site, source, target, slot):
    """Moves the slot, and returns for how long it took no write."""
    site.begin(VALKEY, source, target, slot, slot)
    longest, written, who = 0, time.monotonic(), source
    while True:
        try:
            site.lab.ask(who, "INCR", tag_of(slot))
        except Refusal:
            who = source + target - who
            continue
        longest, written = max(longest, time.monotonic() - written), time.monotonic()
        if who == target:
            return longest
        time.sleep(0.005)


@pytest.mark.parametrize("side", ["source", "target"])
def test_the_pause_does_not_wait_for_a_replica_that_was_silent_before(side):
    """Such a wait would prolong every pause, so one short pause is enough, however busy the machine is."""
    with Site([POLLIS] * (1 + (side == "source")), [POLLIS] * (1 + (side == "target")), options=PATIENT) as site:
        source, target = (shard[0] for shard in site.shards)
        replica = max(site.shards, key=len)[1]
        pauses = []
        for slot in range(10):
            site.lab.strike("stop", replica)
            pauses.append(longest_write(site, source, target, slot))
            site.lab.recover("stop", replica)
            for who in (source, target):
                site.reaches(who, "success")
            if pauses[-1] < SHORTEST_WAIT_S:
                return
        pytest.fail(f"all pauses were long: {pauses}")


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(DEBIAN, marks=LONG)])
def test_an_import_waits_for_a_hung_replica_only_until_that_is_marked_as_failed(kind):
    """Redis does not tell its primary its node ID."""
    with Site([POLLIS], [POLLIS, kind], options=PATIENT) as site:
        (source,), (target, replica) = site.shards
        lab = site.lab
        lab.strike("stop", replica)
        site.begin(VALKEY, source, target, 0, 0)
        site.wait(lambda: "this replica lags" in lab.log(target), "the target waits")
        assert f"{site.ids[replica]} at {lab.endpoint(replica)}: this replica lags" in lab.log(target)
        for who in (source, target):
            lab.ask(who, "CONFIG", "SET", "cluster-node-timeout", 2000)
        for who in (source, target):
            site.reaches(who, "success")

        for n in range(20):
            lab.ask(source, "SETRANGE", f"{tag_of(1)}{n}", 1000000, "x")
        site.begin(VALKEY, source, target, 1, 1)
        for who in (source, target):
            site.reaches(who, "success")
        assert lab.log(target).count("this replica lags") == 1
        assert "state=online" in lab.text(target, "INFO", "replication")
        assert site.count(target, 1) == 20


def test_a_job_names_the_dead_replica_that_keeps_it_open():
    with Site([POLLIS, POLLIS], [POLLIS], options=PATIENT) as site:
        (source, replica), (target,) = site.shards
        site.lab.kill(replica)
        site.begin(VALKEY, source, target, 0, 0)
        for who in (source, target):
            names(site, who, replica, "has not saved the new owner", "Restart it")
        site.begin(VALKEY, source, target, 1, 1)
        assert "one export at a time" in site.jobs(source)[0]["message"]
        site.lab.start(replica)
        for who in (source, target):
            site.wait(lambda: [(job["state"], job["message"]) for job in site.jobs(who)] == [("success", "")] * 2,
                      lambda: f"both jobs end without a message: {site.jobs(who)}")


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=LONG)])
def test_a_restarted_primary_imports_although_its_replica_never_returns(kind):
    with Site([kind], [kind, kind], [kind], options=["--cluster-node-timeout", "2000"]) as site:
        (source,), (target, replica), _ = site.shards
        lab = site.lab
        lab.ask(source, "SET", tag_of(0), "value")
        lab.kill(replica)
        lab.kill(target, signal.SIGTERM)
        lab.start(target)
        site.wait(lambda: "fail" in lab.flags(target, replica)
                  and all(lab.info(who)["cluster_state"] == "ok" for who in (source, target)), "the target serves")
        site.begin(VALKEY, source, target, 0, 0)
        site.wait(lambda: site.jobs(source)[0]["state"] in ENDED, "the job ends")
        assert site.jobs(source)[0]["state"] == "success", site.jobs(source)
        assert site.wait(lambda: lab.ask(target, "GET", tag_of(0)), "the target has the key") == b"value"


def test_an_import_into_a_synchronous_pair_fails_when_its_replica_has_failed():
    with Site([POLLIS] * 2, [POLLIS] * 2, options=MODE) as site:
        (source, _), (target, replica) = site.shards
        site.wait(lambda: site.lab.ask(source, "SET", tag_of(0), "value"), "the key is written")
        site.lab.kill(replica)
        site.begin(VALKEY, source, target, 0, 0)
        names(site, target, replica, "min-sync-replicas", "Restart or replace it")
        site.reaches(source, "failed")
        site.lab.start(replica)
        site.settle()
        site.reaches(target, "failed")
        site.begin(VALKEY, source, target, 0, 0)
        site.reaches(source, "success")
        assert site.lab.ask(target, "GET", tag_of(0)) == b"value"
