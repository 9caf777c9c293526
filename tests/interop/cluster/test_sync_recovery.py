"""A shard with sync-replication recovers without an operator, and has every acknowledged write.

Clients write all the time. No test sends a command to repair anything, except sync-census.
"""
import contextlib
import errno
import itertools
import os
import random
import signal
import time

import pytest

from lab import BUILD, Down, Routers, aof, check, drawn_from, release, run, stays, wait_until
from lab.background import running
from lab.shards import Writer
from lab.sync_shard import ALWAYS, EVERYSEC, WAIT_S, state, sync_shard

CENSUS = ("--sync-census", "yes")
PATIENT_MS = 60000  # a node timeout with which every failover is one that was asked for
long = pytest.mark.long


def censuses(shard):
    return sum(shard.lab.counters(who)["cluster_sync_censuses"] for who in shard.members)


def crash(shard, *nodes):
    shard.kill(*nodes)
    shard.lab.start(*nodes)


# ---- members that have kept their data ----


@pytest.mark.parametrize("voters", (0, pytest.param(2, marks=long)))
def test_all_members_crash_with_always(voters):
    with sync_shard(*ALWAYS, voters=voters) as shard, shard.load():
        crash(shard, *shard.members)
        shard.recovers()
        check(censuses(shard) == 0, "the files are proof enough")


@long
def test_the_primary_and_a_replica_crash_with_always():
    with sync_shard(*ALWAYS) as shard, shard.load():
        primary, replica, _ = shard.settle()
        crash(shard, primary, replica)
        shard.recovers()
        shard.settle()


@long
@pytest.mark.parametrize("absent", (0, 1), ids=("primary", "replica"))
def test_two_members_are_enough_after_all_have_crashed_with_always(absent):
    with sync_shard(*ALWAYS) as shard, shard.load():
        roles = shard.settle()
        shard.kill(*roles)
        shard.lab.start(*(who for who in roles if who != roles[absent]))
        shard.recovers()
        shard.lab.start(roles[absent])
        shard.settle()
        shard.recovers()


@long
@pytest.mark.timeout(900)
@pytest.mark.shapes("three")
def test_twenty_power_failures_of_all_nodes_lose_nothing_with_always(tmp_path):
    """Each round also discards what the members had not synced."""
    chance, disk = random.Random(drawn_from()), aof.Disk(tmp_path)
    for who in (1, 2, 3):
        (disk.directory / str(who)).mkdir()
    disk.begin_journal()
    with (sync_shard(*ALWAYS, prefix_command=disk.prefix,
                     own_options=lambda who: ["--dir", f"{disk.directory}/{who}"]) as shard,
          shard.load()):
        for _ in range(20):
            if chance.random() < 0.5:
                shard.settle()
            time.sleep(chance.uniform(0, 0.3))
            shard.kill(*shard.lab.everybody())
            disk.lose_power(chance)
            shard.lab.start(*shard.lab.everybody())
            shard.recovers()
        shard.settle()


# ---- members that may have lost writes ----


def stops_and_says_why(shard):
    lab = shard.lab

    def said():
        infos = [lab.info(who) for who in shard.members]
        return {(info.get("cluster_state"), info.get("sync_waits_for")) for info in infos}

    wait_until(lambda: said() == {("fail", "census")}, lambda: f"the members say why: {said()}",
               WAIT_S)
    wait_until(lambda: any("sync-census" in lab.log(who) for who in shard.members),
               "the log names the remedy", WAIT_S)
    before = shard.acknowledged()
    stays(lambda: shard.acknowledged() == before and censuses(shard) == 0, "the shard has stopped", 1)


def recovers_by_a_census(shard):
    shard.recovers()
    check(censuses(shard) > 0, "the census is counted")
    wait_until(lambda: all(shard.lab.info(who)["cluster_state"] == "ok" for who in shard.members),
               "the members are ok again", WAIT_S)


def everysec_and_all_crash(shard):
    crash(shard, *shard.members)


def no_files_and_two_crash(shard):
    crash(shard, *shard.settle()[:2])


@pytest.mark.parametrize("files, fault", (
    pytest.param(EVERYSEC, everysec_and_all_crash, id="everysec"),
    pytest.param((), no_files_and_two_crash, id="no-files", marks=long)))
def test_a_shard_without_a_proof_stops_until_the_census_is_allowed(files, fault):
    with sync_shard(*files) as shard, shard.load():
        fault(shard)
        stops_and_says_why(shard)
        for who in shard.members:
            shard.lab.ask(who, "CONFIG", "SET", "sync-census", "yes")
        recovers_by_a_census(shard)


@long
@pytest.mark.parametrize("voters", (0, 2))
@pytest.mark.parametrize("files, fault", (
    pytest.param(EVERYSEC, everysec_and_all_crash, id="everysec"),
    pytest.param((), no_files_and_two_crash, id="no-files")))
def test_a_census_finds_the_member_that_has_every_write(files, fault, voters):
    with sync_shard(*files, *CENSUS, voters=voters) as shard, shard.load():
        fault(shard)
        recovers_by_a_census(shard)


@long
def test_a_census_needs_every_member():
    """The member that stays down is the only one that still has the writes."""
    with sync_shard(*CENSUS, own_options=lambda who: EVERYSEC if who == 1 else ()) as shard, shard.load():
        if shard.settle()[0] != 1:
            shard.lab.ask_to_take_over(1, shard.settle()[0])
        wait_until(lambda: shard.settle()[0] == 1, "the node with a file is the primary", WAIT_S)
        shard.kill(1, 2, 3)
        shard.lab.start(2, 3)
        wait_until(lambda: all(shard.lab.info(who)["cluster_state"] == "fail" for who in (2, 3)),
                   "the shard is down", WAIT_S)
        before = shard.acknowledged()
        stays(lambda: shard.acknowledged() == before, "two empty members take no write", 5)
        shard.lab.start(1)
        recovers_by_a_census(shard)


# ---- members that go ----


@long
def test_a_replica_returns_after_the_other_has_died_for_good():
    with sync_shard(*EVERYSEC) as shard, shard.load():
        primary, resting, dying = shard.settle()
        shard.lab.kill(resting, signal.SIGTERM)
        shard.settle(primary, dying)
        shard.takes_writes()
        shard.kill(dying)
        shard.lab.start(resting)
        shard.recovers()
        shard.settle(primary, resting)


@long
def test_both_replicas_are_replaced_with_redis_cli():
    with sync_shard(nodes=5) as shard, shard.load():
        lab = shard.lab
        primary, *old = shard.settle()
        lab.replicate(primary, 4, 5)
        wait_until(lambda: all(state(lab, who).get("sync_whole") == "1" and
                               state(lab, who).get("master_link_status") == "up" for who in (4, 5)),
                   "the new replicas have caught up", WAIT_S)
        for who in old:
            out = lab.tool("redis-cli", "--cluster", "del-node", lab.endpoint(primary),
                           lab.cli(who, "CLUSTER", "MYID"))
            check("RESET" in out and "ERR" not in out, out)
        shard.members = (primary, 4, 5)
        shard.recovers()
        shard.kill(*old, shard.settle()[0])
        shard.recovers()


# ---- a primary that runs, and cannot serve ----


@long
def test_a_primary_that_is_cut_from_its_replicas_only_is_replaced():
    with sync_shard(network=Routers) as shard, shard.load():
        primary, *replicas = shard.settle()
        shard.lab.network.cut(way for who in replicas for way in ((primary, who), (who, primary)))
        shard.settle(*replicas)
        shard.recovers()
        shard.lab.network.heal()
        shard.settle()
        shard.recovers()


@contextlib.contextmanager
def small_disk(folder):
    folder.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=32m", "none", str(folder))
    try:
        yield
    finally:
        run("umount", "-l", str(folder))


def fill(path):
    with open(path, "wb", buffering=0) as file, pytest.raises(OSError) as full:
        for _ in range(64):
            file.write(bytes(1 << 20))
    check(full.value.errno == errno.ENOSPC, f"the disk is full: {full.value}")


@long
@pytest.mark.parametrize("files", (EVERYSEC, ALWAYS), ids=("everysec", "always"))
def test_a_primary_with_a_full_disk_is_replaced(tmp_path, files):
    with contextlib.ExitStack() as stack:
        for who in (1, 2, 3):
            stack.enter_context(small_disk(tmp_path / str(who)))
        shard = stack.enter_context(
            sync_shard(*files, own_options=lambda who: ["--dir", f"{tmp_path}/{who}"]))
        stack.enter_context(shard.load())
        primary, *replicas = shard.settle()
        fill(tmp_path / f"{primary}/ballast")
        wait_until(lambda: any(state(shard.lab, who)["role"] == "master" for who in replicas),
                   lambda: f"a replica takes over: {shard.describe()}", WAIT_S)
        shard.recovers()
        # It exits, as Redis does: with always at once, and otherwise as a replica.
        wait_until(lambda: not shard.lab.alive(primary), "the old primary ends", WAIT_S)
        check("Exiting" in shard.lab.log(primary), "it says why")
        os.unlink(tmp_path / f"{primary}/ballast")
        shard.lab.start(primary)
        shard.settle()
        shard.recovers()


@long
@pytest.mark.parametrize("fault", ("kill", "stop"))
@pytest.mark.parametrize("voters", (0, 1))
def test_a_cluster_of_one_or_two_shards_fails_over(voters, fault):
    with sync_shard(voters=voters) as shard, shard.load():
        primary, *replicas = shard.settle()
        shard.lab.strike(fault, primary)
        shard.members = tuple(replicas)
        shard.settle()
        shard.recovers()


# ---- planned changes, during which a client gets no error ----


@contextlib.contextmanager
def strict_client(shard):
    """It follows redirections, and fails at any other error. The block gets a function that waits
    for its next write."""
    writer = Writer(shard.lab.address(shard.settle()[0]), "{strict}")
    writer.pause_s = 0.002

    def writes():
        before = writer.count
        wait_until(lambda: writer.count > before + 1 or writer.error, "the client writes", WAIT_S)
        check(writer.error is None, f"the client met {writer.error!r}")

    with running(writer):
        writes()
        yield writes
    values = shard.lab.ask(shard.settle()[0], "MGET", *writer.acknowledged)
    check(values == [value.encode() for value in writer.acknowledged.values()], "its writes are kept")


def switch(shard, value, order, writes):
    lab = shard.lab
    for who in order:
        lab.ask(who, "CONFIG", "SET", "sync-replication", value)
        writes()
    wait_until(lambda: all(("sync_set" in its) == (value == "yes") for its in shard.states().values()),
               lambda: f"sync-replication {value} is in force: {shard.describe()}", WAIT_S)
    shard.settle()
    writes()


@pytest.mark.parametrize("orders", (
    pytest.param([(1, 2, 3), (3, 1, 2)], id="two-orders"),
    pytest.param(list(itertools.permutations((1, 2, 3))), id="all-orders", marks=long)))
def test_the_mode_is_switched_on_and_off_in_any_order(orders):
    with sync_shard(mode=(), voters=0, timeout_ms=PATIENT_MS) as shard, strict_client(shard) as writes:
        for order in orders:
            switch(shard, "yes", order, writes)
            switch(shard, "no", order, writes)


@long
def test_a_shard_that_was_switched_on_fails_over_without_loss():
    with sync_shard(mode=()) as shard:
        switch(shard, "yes", shard.members, lambda: None)
        with shard.load():
            shard.kill(shard.settle()[0])
            shard.recovers()


@long
def test_replicas_that_missed_the_switch_do_not_replace_their_primary():
    with sync_shard(*ALWAYS, timeout_ms=2000) as shard:
        lab = shard.lab
        primary, *replicas = shard.settle()
        shard.kill(*replicas)
        lab.ask(primary, "CONFIG", "SET", "sync-replication", "no")
        with shard.load():
            lab.start(*replicas)
            stays(lambda: all(state(lab, who)["role"] == "slave" for who in replicas),
                  "the replicas do not take over", 6)
            switch(shard, "no", replicas, shard.takes_writes)
            shard.recovers()


@long
@pytest.mark.timeout(900)  # the first run builds the release
@pytest.mark.parametrize("before_failover", (1, 2))
def test_a_shard_of_the_last_release_is_upgraded_one_node_at_a_time(before_failover):
    """The primary hands over when one replica is upgraded, or when both are."""
    with sync_shard(*ALWAYS, timeout_ms=15000, build=release.node_build(release.LAST)) as shard:
        lab = shard.lab
        primary, *replicas = shard.settle()
        lab.build = BUILD
        with strict_client(shard) as writes:
            for upgraded, who in enumerate((*replicas, primary), 1):
                lab.kill(who, signal.SIGTERM)
                writes()
                lab.start(who)
                shard.settle()
                if upgraded == before_failover:
                    lab.ask_to_take_over(replicas[0], primary, "r1", "r2")
                    wait_until(lambda: shard.settle()[0] == replicas[0], "the replica takes over",
                               WAIT_S, tolerate=(Down,))
                writes()
        with shard.load():
            crash(shard, *shard.members)
            shard.recovers()
