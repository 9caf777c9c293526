"""After restarts, a shard goes on with its newest copy (cluster/election/position.h, cluster/election/restart.h)."""
import contextlib
import itertools
import signal

import pytest

from lab import SLOTS, Cluster, Connection, Down, Refusal, check, fields, run, stays, wait_until
from lab.faults import Routers
from lab.imports import POLLIS, VALKEY, WAIT_S, tag_of

SLOT, COUNT = 100, 100
ALWAYS = ["--appendonly", "yes", "--appendfsync", "always"]
BOTH = pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)])


def wait(condition, what):
    return wait_until(condition, what, WAIT_S, tolerate=(Down, Refusal))


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication", "stats"))


def keys(name, slot=SLOT):
    tag = tag_of(slot)
    return [f"{tag}{name}{n}" for n in range(COUNT)]


def write(lab, who, name, replicas=1, slot=SLOT):
    with Connection(lab.address(who), WAIT_S) as client:
        wait(lambda: client.call("MSET", *(word for key in keys(name, slot) for word in (key, "v"))), f"{who} serves")
        client.call("WAIT", replicas, 0)


def count(lab, who, name):
    return wait(lambda: [lab.ask(who, "EXISTS", *keys(name))], f"{who} serves")[0]


def leader(lab, *pair):
    """Waits until one of the two has synced with the other, and returns that other."""
    return wait(lambda: next((a for a, b in itertools.permutations(pair)
                              if state(lab, b).get("master_link_status") == "up"), None), "one follows the other")


def kill_both(lab, primary, replica):
    lab.kill(replica)
    lab.kill(primary)


@contextlib.contextmanager
def shard(kind=POLLIS, timeout_ms=30000, of_primary=()):
    """Yields the cluster, a primary, its replica, and two stock voters."""
    ours = 2 if kind == POLLIS else 0
    options = ["--cluster-node-timeout", str(timeout_ms), "--cluster-ping-interval", "200", "--save", "",
               "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600"]
    with Cluster(ours, 4 - ours, options, network=Routers, version=VALKEY,
                 own_options=lambda who: of_primary if who == (1 if ours else "r1") else ()) as lab:
        primary, replica, *voters = lab.everybody()
        lab.form({voters[0]: (0, 0), voters[1]: (1, 1), primary: (2, SLOTS - 1)}, {replica: primary})
        write(lab, primary, "first")
        if ours:
            wait(lambda: lab.counters(replica)["cluster_token_received"], "the replica would believe a crash notice")
        yield lab, primary, replica, voters


@BOTH
def test_a_winner_that_returns_empty_does_not_wipe_its_predecessor(kind):
    with shard(kind, of_primary=ALWAYS) as (lab, primary, replica, voters):
        lab.kill(primary)
        if kind == POLLIS:
            wait(lambda: "master" in lab.flags(voters[0], replica), "the replica is elected")
        lab.kill(replica)
        lab.start(primary, replica)
        assert count(lab, leader(lab, primary, replica), "first") == COUNT


@BOTH
def test_a_replica_does_not_win_by_a_yield_that_has_ended(kind):
    with shard(kind, timeout_ms=2000) as (lab, primary, replica, voters):
        lab.ask(primary, "SAVE")
        write(lab, primary, "unsaved")
        lab.ask(replica, "SAVE")
        kill_both(lab, primary, replica)
        for other in voters if kind == POLLIS else (*voters, primary):
            lab.network.cut(itertools.permutations((replica, other)))
        lab.start(replica)
        lab.start(primary)
        if kind == POLLIS:
            wait(lambda: "Starting a failover election" in lab.log(replica), "the primary yields")
        lab.network.cut(itertools.permutations((replica, primary)))
        write(lab, primary, "later", replicas=0)
        lab.strike("stop", primary)
        lab.network.heal()
        wait(lambda: all("fail" in lab.flags(who, primary) and not lab.flags(replica, who) & {"fail", "fail?"}
                         for who in voters), "the voters would elect the replica")
        stays(lambda: state(lab, replica)["role"] == "slave", "the replica does not take over", 5)
        lab.recover("stop", primary)
        assert count(lab, leader(lab, primary, replica), "later") == COUNT


@pytest.mark.parametrize("has_newer_file", [True, False])
def test_the_offset_of_an_abandoned_history_does_not_count(has_newer_file):
    """The old primary's file is from after its sync, or has the greatest offset. Valkey always keeps the new
    primary's file."""
    with shard() as (lab, old, new, _):
        lab.network.cut(itertools.permutations((old, new)))
        lab.ask(old, "SET", "abandoned", "x" * 100000)
        lab.ask(old, "SAVE")
        lab.ask(new, "CLUSTER", "FAILOVER", "FORCE")
        write(lab, new, "second", replicas=0)
        if has_newer_file:
            lab.network.heal()
            write(lab, new, "second")
        lab.ask(new, "SAVE")
        if has_newer_file:
            write(lab, new, "third")
            lab.ask(old, "SAVE")
        kill_both(lab, new, old)
        lab.network.heal()
        lab.start(old, new)
        assert count(lab, leader(lab, old, new), "third" if has_newer_file else "second") == COUNT


@pytest.mark.shapes("three")
@pytest.mark.parametrize("case", ["level", "started twice", "ahead"])
def test_a_crashed_primary_returns_by_a_partial_sync_unless_its_files_have_more(case):
    with shard(of_primary=ALWAYS) as (lab, old, new, voters):
        if case == "ahead":
            lab.network.cut(itertools.permutations((old, new)))
            write(lab, old, "lost", replicas=0)
        else:
            wait(lambda: state(lab, old)["master_repl_offset"] == state(lab, new)["master_repl_offset"], "it has all")
        lab.kill(old)
        if case == "ahead":
            lab.ask(new, "CLUSTER", "FAILOVER", "FORCE")
        write(lab, new, "second", replicas=0)
        if case == "started twice":
            for other in (new, *voters):
                lab.network.cut(itertools.permutations((old, other)))
            lab.start(old)
            lab.kill(old, signal.SIGTERM)
        lab.network.heal()
        lab.start(old)
        write(lab, new, "third")
        assert lab.ask(old, "DBSIZE") == lab.ask(new, "DBSIZE") == 3 * COUNT
        assert state(lab, new)["sync_full"] == ("1" if case == "ahead" else "0")


@pytest.mark.parametrize("writes", [False, True])
def test_a_standalone_primary_returns_by_a_partial_sync_unless_it_has_written(writes):
    """The test does what Sentinel would."""
    with Cluster(1, 1, ["--cluster-enabled", "no", "--repl-diskless-sync-delay", "0", *ALWAYS,
                        "--repl-ping-replica-period", "3600"], version=VALKEY) as lab:
        lab.ask("r1", "REPLICAOF", *lab.address(1))
        leader(lab, 1, "r1")
        write(lab, 1, "first")
        wait(lambda: state(lab, 1)["master_repl_offset"] == state(lab, "r1")["master_repl_offset"], "it has all")
        lab.kill(1)
        lab.ask("r1", "REPLICAOF", "NO", "ONE")
        write(lab, "r1", "second", replicas=0)
        lab.start(1)
        if writes:
            lab.ask(1, "SET", "lost", 1)
        lab.ask(1, "REPLICAOF", *lab.address("r1"))
        write(lab, "r1", "third")
        assert lab.ask(1, "DBSIZE") == 3 * COUNT
        assert state(lab, "r1")["sync_full"] == str(int(writes))


@BOTH
def test_a_shard_that_restarts_from_old_files_takes_no_slot_back(kind):
    """The replica's file is the newer one, so Pollis elects it, with the greatest epoch."""
    with shard(kind) as (lab, primary, replica, (target, _)):
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (primary, target)}
        lab.ask(primary, "SAVE")
        write(lab, primary, "other", slot=SLOT + 1)
        lab.ask(replica, "SAVE")
        lab.ask(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", ids[primary])
        lab.ask(primary, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", ids[target])
        lab.ask(primary, "MIGRATE", *lab.address(target), "", 0, 20000, "KEYS", *keys("first"))
        for who in (target, primary):
            lab.ask(who, "CLUSTER", "SETSLOT", SLOT, "NODE", ids[target])
        write(lab, target, "second", replicas=0)
        kill_both(lab, primary, replica)
        lab.start(primary, replica)
        write(lab, leader(lab, primary, replica), "other", slot=SLOT + 1)
        wait(lambda: all(str(SLOT) in lab.nodes(who)[lab.endpoint(target)][3] for who in lab.everybody()),
             "all nodes leave the slot to its new owner")
        assert count(lab, target, "first") == count(lab, target, "second") == COUNT


@pytest.mark.parametrize("handover", ["yes", "no"])
def test_a_primary_that_stops_in_order_and_returns_with_less(handover):
    """With the handover it returns empty, and without it from a backup. The node timeout never passes."""
    with shard(timeout_ms=600000, of_primary=["--cluster-restart-handover", handover]) as (lab, primary, replica, _):
        if handover == "no":
            lab.ask(primary, "SAVE")
        write(lab, primary, "second")
        lab.kill(primary, signal.SIGTERM)
        wait(lambda: state(lab, replica)["master_link_status"] == "down", "the replica has lost its link")
        lab.start(primary)
        leads = leader(lab, primary, replica)
        check(leads == (replica if handover == "yes" else primary), f"{leads} leads")
        term = int(lab.info(leads)["cluster_my_epoch"]) << 24 | (2 if leads == primary else 1)
        check(state(lab, leads)["master_replid"][16:32] == f"{term:016x}", "files rely on the place of the term")
        assert count(lab, leads, "first") == COUNT
        assert count(lab, leads, "second") == (COUNT if handover == "yes" else 0)


def test_a_handover_puts_neither_of_two_shards_into_a_minority():
    with Cluster(3, 0, ["--cluster-node-timeout", "600000", "--repl-diskless-sync-delay", "0"]) as lab:
        lab.form({3: (0, 0), 1: (1, SLOTS - 1)}, {2: 1})
        write(lab, 1, "first")
        logged = {who: len(lab.log(who)) for who in (2, 3)}
        lab.recover("kill", 1)
        assert count(lab, 2, "first") == COUNT
        write(lab, 3, "other", replicas=0, slot=0)
        assert not any("(rejoining)" in lab.log(who)[start:] for who, start in logged.items())


@pytest.mark.parametrize("kind, is_saving",
                         [(POLLIS, False), (POLLIS, True), pytest.param(VALKEY, False, marks=pytest.mark.long)])
def test_a_restore_survives_a_restart_before_any_save(kind, is_saving):
    """Only the primary has a short timeout, for its wait for the replica, so a stall causes no failover.
    With is_saving, that wait ends during a slow save of nodes.conf."""
    with shard(kind, of_primary=["--cluster-node-timeout", "2000"]) as (lab, primary, replica, _):
        lab.ask(primary, "SAVE")
        write(lab, primary, "unwanted")
        lab.ask(replica, "SAVE")
        kill_both(lab, primary, replica)
        lab.environment["POLLIS_TEST_FSYNC_DELAY_MS"] = "1800" if is_saving else "0"
        lab.start(primary)
        del lab.environment["POLLIS_TEST_FSYNC_DELAY_MS"]
        wait(lambda: lab.ask(primary, "PING"), "the primary has loaded its file")
        with Connection(lab.address(primary), WAIT_S) as admin:
            if is_saving:
                admin.send(*[("CLUSTER", "SAVECONFIG")] * 5)
            assert count(lab, primary, "unwanted") == 0
            lab.kill(primary, signal.SIGTERM)
        lab.start(replica, primary)
        assert count(lab, leader(lab, primary, replica), "unwanted") == 0


@BOTH
def test_a_replica_that_still_catches_up_does_not_outrank_a_sibling_with_more(kind):
    """A wrong password keeps a replica from syncing, and a slow wire from catching up."""
    ours = 4 if kind == POLLIS else 0
    options = ["--cluster-node-timeout", "3000", "--save", "", "--repl-diskless-sync-delay", "0",
               "--repl-backlog-size", "16mb", "--cluster-replica-validity-factor", "0",
               "--cluster-allow-replica-migration", "no"]
    with Cluster(ours, 6 - ours, options, network=Routers, version=VALKEY) as lab:
        old, new, behind, ahead, *voters = lab.everybody()
        lab.form({voters[0]: (0, 0), voters[1]: (1, 1), old: (2, SLOTS - 1)}, dict.fromkeys((new, behind, ahead), old))
        write(lab, old, "first", replicas=3)
        for who in (behind, ahead):
            lab.ask(who, "CONFIG", "SET", "masterauth", "wrong", "cluster-replica-no-failover", "yes")
        lab.ask(behind, "CLIENT", "KILL", "TYPE", "master")
        for key in keys("large"):
            lab.ask(old, "SET", key, "x" * 80000)
        write(lab, old, "second", replicas=2)
        lab.kill(old)
        for who in (behind, ahead, *voters):
            wait(lambda: "master" in lab.flags(who, new), "the first winner is known")
        for who in (behind, ahead):
            lab.ask(who, "CONFIG", "SET", "cluster-replica-no-failover", "no")
        wait(lambda: "nofailover" not in lab.flags(behind, ahead) | lab.flags(ahead, behind), "they know their rival")
        run("tc", "-n", lab.network.space.name, "qdisc", "add", "dev", lab.network.wire(behind), "root",
            "tbf", "rate", "2mbit", "burst", "64k", "latency", "50ms")
        lab.ask(behind, "CONFIG", "SET", "masterauth", "")
        wait(lambda: state(lab, behind)["master_replid"] == state(lab, new)["master_replid"], "it has the new ID")
        lab.network.cut(itertools.permutations((new, behind)))
        check(lab.ask(behind, "DBSIZE") < 2 * COUNT, "it has not caught up")
        lab.strike("stop", new)  # without a crash notice, the ranks alone decide
        winner = wait(lambda: next((who for who in (behind, ahead) if state(lab, who)["role"] == "master"), None),
                      "a second winner")
        lab.kill(new)
        assert count(lab, winner, "second") == COUNT
