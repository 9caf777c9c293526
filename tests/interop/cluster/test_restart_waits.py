"""A restarted primary waits only for a copy that can be newer, and stops no other shard
(cluster/election/restart.h, cluster/election/last_run.h)."""
import pathlib
import re
import shutil
import signal
import types

import pytest

from lab import Cluster, fields, stays, wait_until
from lab.measure import restarts
from lab.measure.outage import PEER, WAIT_S, Layout, Scene
from lab.quick_election import role

pytestmark = [pytest.mark.repeats_on_kernel, pytest.mark.timeout(240)]
BOTH = pytest.mark.parametrize("ours", [pytest.param(False, marks=pytest.mark.long, id="valkey"), pytest.param(True, id="pollis")])
NO_TIMEOUT = {"timeout_ms": 120000, "patience": 1}  # an outage that waits for it counts as endless
DIFFER = "not those of this node's last shutdown"
SAVES = ("--save", "3600 1")  # the lab turns the default save points off
SAVING = Layout(timeout_ms=2000, options=SAVES)
ALWAYS = (*restarts.APPENDS, "--appendfsync", "always")
SLOW_LOAD = ("--key-load-delay", "50000")  # 10 s for 200 keys
LOADS = "Node configuration loaded"


def is_brief(outage):
    return outage.ms < NO_TIMEOUT["timeout_ms"] / 2


def is_loading(scene, who):
    return "loading:1" in scene.lab.text(who, "INFO", "persistence").split()


def kept(scene, keys, *nodes):
    """Waits until one of the nodes takes writes, and counts these keys there."""
    return wait_until(lambda: [scene.lab.ask(who, "EXISTS", *keys) for who in nodes if restarts.accepts(scene, who, keys[0])],
                      f"one of {nodes} serves", tolerate=restarts.ENDS, seconds=WAIT_S)[0]


def await_risk(scene, who, name):
    """Returns its detail and its remedy."""
    def reported():
        info = fields(scene.lab.text(who, "INFO", "risks"))
        return f"risk_detail_{name}" in info and f"{info[f'risk_detail_{name}']}. {info[f'risk_remedy_{name}']}"

    return wait_until(reported, f"{who} reports {name}", WAIT_S)


def await_wait(scene, primary, member, state):
    """Returns the command that the primary prints, in INFO and in its log."""
    def named():
        detail = fields(scene.lab.text(primary, "INFO", "risks")).get("risk_detail_handover_waits", "")
        return detail.startswith(f"{scene.lab.endpoint(member)} {state}") and detail in scene.lab.log(primary) and detail

    return re.search(r"(CLUSTER \w+ \w+) on (this node|it)$", wait_until(named, f"{primary} says that {member} {state}", WAIT_S))[1].split()


def await_note(scene, who, member_id):
    wait_until(lambda: f"vars absent:{member_id} " in pathlib.Path(scene.lab.path(who, "nodes.conf")).read_text(), f"{who} notes the absence", WAIT_S)


def cut_off(scene, who):
    scene.lab.network.cut(pair for other in scene.lab.everybody() if other != who for pair in ((who, other), (other, who)))


def replace_by_ghost(scene, who):
    """The replica comes back with an empty folder, and joins again. Returns its old ID, which nobody forgets."""
    lab = scene.lab
    old_id = lab.text(who, "CLUSTER", "MYID")
    scene.kill_with_keeper(who)
    for file in pathlib.Path(lab.folder).glob(f"{who}.[nr]*"):
        file.unlink()
    lab.start(who)
    lab.meet()
    lab.replicate(scene.primary, who)
    wait_until(lambda: "master_link_status:up" in lab.text(who, "INFO", "replication"), "it is in sync", WAIT_S)
    return old_id


def rewrite(scene, who):
    scene.lab.ask(who, "BGREWRITEAOF")
    wait_until(lambda: {"aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"} <= set(scene.lab.text(who, "INFO", "persistence").split()),
               "the rewrite ends")


def assert_load_stops_no_other_shard(scene, who, *others):
    lab = scene.lab
    lab.start(who, *others, ready=LOADS)
    wait_until(lambda: is_loading(scene, who), "it loads")
    stays(lambda: all(lab.info(voter)["cluster_state"] == "ok" for voter in scene.voters), "the others serve",
          2 * scene.layout.timeout_ms / 1000)
    assert is_loading(scene, who)


@BOTH
def test_a_zone_that_returns_does_not_outbid_takeover(ours):
    with restarts.Created(restarts.ZONES, ours) as scene:
        assert restarts.zone_returns(scene).lost == 0


@BOTH
def test_a_handover_that_cannot_succeed_stops_no_other_shard(ours):
    with Scene(restarts.CUT_OFF, ours) as scene:
        assert restarts.futile_handover(scene).ms == 0
        if ours:
            await_wait(scene, scene.primary, scene.replica, "has newer data")
            scene.lab.network.heal()
            wait_until(lambda: role(scene.lab, scene.replica) == b"master", "the replica takes over", WAIT_S)
            assert scene.lab.ask(scene.replica, "DBSIZE") >= restarts.KEYS


def test_an_old_primary_waits_for_its_successor_until_it_is_forced():
    with Scene(Layout(timeout_ms=2000, options=ALWAYS), True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        keys = restarts.write(scene, old, "old")
        restarts.replace_primary(scene)
        scene.kill_with_keeper(new)
        lab.start(old)
        risk = await_risk(scene, old, "failover_blocked")
        assert lab.endpoint(new) in risk and role(lab, old) == b"slave"
        lab.ask(old, *re.search("CLUSTER FAILOVER [A-Z]+", risk)[0].split())
        assert kept(scene, keys, old) == len(keys)


def test_an_old_primary_does_not_erase_a_successor_that_reboots():
    with Scene(Layout(timeout_ms=2000, options=ALWAYS), True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        restarts.write(scene, old, "old")
        restarts.replace_primary(scene)
        keys = restarts.write(scene, new, "new", 0)
        scene.kill_with_keeper(new)
        lab.start(old)
        wait_until(lambda: all("fail" in lab.flags(who, new) for who in (old, *scene.voters)), "the winner fails", WAIT_S)
        stays(lambda: role(lab, old) == b"slave", "the old primary does not stand", 3)
        lab.start(new)
        assert kept(scene, keys, new, old) == len(keys)


def test_a_successor_that_loads_is_not_marked_as_failed():
    with Scene(Layout(timeout_ms=3000, options=(*ALWAYS, *SLOW_LOAD)), True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        restarts.write(scene, old, "old")
        restarts.replace_primary(scene)
        keys = restarts.write(scene, new, "new", 0)
        rewrite(scene, new)
        lab.kill(new)
        assert_load_stops_no_other_shard(scene, new, old)
        assert kept(scene, keys, new) == len(keys)


def test_a_primary_without_a_replica_stops_no_other_shard_while_it_loads():
    with Scene(Layout(timeout_ms=3000, options=(*ALWAYS, *SLOW_LOAD)), True) as scene:
        scene.lab.ask(scene.replica, "CLUSTER", "REPLICATE", scene.lab.text(scene.voters[0], "CLUSTER", "MYID"))
        scene.lab.await_primary(scene.replica, scene.voters[0])
        keys = restarts.write(scene, scene.primary, "old", 0) + restarts.write(scene, scene.primary, "new", 0)
        rewrite(scene, scene.primary)
        scene.lab.kill(scene.primary)
        assert_load_stops_no_other_shard(scene, scene.primary)
        assert kept(scene, keys, scene.primary) == len(keys)


def test_a_running_replica_replaces_a_primary_that_loads():
    with Scene(Layout(timeout_ms=3000, options=(*SAVES, "--key-load-delay", "1000000")), True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        keys = restarts.write(scene, old, "old")
        lab.ask(old, "SAVE")
        scene.kill_with_keeper(old)
        lab.start(old, ready=LOADS)
        assert kept(scene, keys, new) == len(keys) and is_loading(scene, old)


@pytest.mark.parametrize("fails_first", [False, True])
def test_an_empty_primary_does_not_erase_a_replica_that_is_away(fails_first):
    with Scene(SAVING, True) as scene:
        lab, primary, replica = scene.lab, scene.primary, scene.replica
        keys = restarts.write(scene, primary, "old")
        replica_id = lab.text(replica, "CLUSTER", "MYID")
        cut_off(scene, replica)
        if fails_first:
            await_note(scene, primary, replica_id)
        lab.recover("kill", primary)
        await_wait(scene, primary, replica, "does not answer")
        assert not restarts.accepts(scene, primary, keys[0])
        lab.network.heal()
        assert kept(scene, keys, primary, replica) == len(keys)


def test_a_successor_that_restarts_empty_waits_for_the_old_primary():
    with Scene(SAVING, True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        keys = restarts.write(scene, old, "old")
        lab.ask(old, "SAVE")
        restarts.replace_primary(scene)
        lab.kill(new)
        pathlib.Path(lab.path(new, "rdb")).unlink(missing_ok=True)
        lab.start(new)
        await_wait(scene, new, old, "does not answer")
        lab.start(old)
        assert kept(scene, keys, old, new) == len(keys)


@pytest.mark.parametrize("state", ["does not answer", "is loading", "has newer data"])
def test_the_printed_command_ends_the_wait(state):
    with Scene(SAVING, True) as scene:
        lab, primary, replica = scene.lab, scene.primary, scene.replica
        old = restarts.write(scene, primary, "old")
        lab.ask(primary, "SAVE")
        new = restarts.write(scene, primary, "new")
        lab.ask(replica, "SAVE")
        if state == "has newer data":
            lab.network.cut(pair for who in scene.voters for pair in ((who, replica), (replica, who)))
        else:
            scene.kill_with_keeper(replica)
        scene.kill_with_keeper(primary)
        if state == "is loading":
            lab.own_options = lambda who: (*SAVES, "--key-load-delay", "1000000") if who == replica else SAVES
            lab.start(replica, ready=LOADS)
        lab.start(primary)
        command = await_wait(scene, primary, replica, state)
        assert not restarts.accepts(scene, primary, old[0])
        lab.ask(primary, *command)
        assert kept(scene, old + new, primary) == len(old)


@pytest.mark.parametrize("saves_first", [False, True], ids=["saves_later", "idle"])
def test_a_primary_does_not_wait_for_a_replica_that_failed_before_its_save(saves_first):
    with Scene(SAVING._replace(options=(*SAVES, "--repl-ping-replica-period", "1")), True) as scene:
        lab, primary, replica = scene.lab, scene.primary, scene.replica
        keys = restarts.write(scene, primary, "old")
        replica_id = lab.text(replica, "CLUSTER", "MYID")
        if saves_first:
            lab.ask(primary, "SAVE")
        cut_off(scene, replica)
        await_note(scene, primary, replica_id)
        if not saves_first:
            keys += restarts.write(scene, primary, "new", 0)
            lab.ask(primary, "SAVE")
        lab.recover("kill", primary)
        assert kept(scene, keys, primary) == len(keys)


@pytest.mark.parametrize("fails_over", [False, True])
def test_a_forgotten_old_id_does_not_stop_a_shard_after_a_power_failure(fails_over):
    with Scene(SAVING._replace(replicas=(2,)), True) as scene:
        lab, shard = scene.lab, scene.shards[0]
        keys = restarts.write(scene, scene.primary, "old", 2)
        ghost = replace_by_ghost(scene, shard[2])
        for who in shard[:2]:
            await_note(scene, who, ghost)
        for who in shard:
            lab.ask(who, "SAVE")
        if fails_over:
            lab.ask_to_take_over(scene.replica, scene.primary, *scene.voters)
            lab.await_primary(scene.primary, scene.replica)
        for who in lab.everybody():
            lab.strike("stop", who)
        for who in lab.everybody():
            scene.kill_with_keeper(who)
        lab.start(*lab.everybody())
        assert kept(scene, keys, *shard) == len(keys)


def test_a_forgotten_old_id_does_not_stop_a_cache():
    with Scene(Layout(timeout_ms=2000), True) as scene:
        lab = scene.lab
        keys = restarts.write(scene, scene.primary, "old")
        replace_by_ghost(scene, scene.replica)
        for who in *scene.voters, scene.replica, scene.primary:
            lab.kill(who, signal.SIGTERM)
        pathlib.Path(lab.path(scene.replica, "rdb")).unlink(missing_ok=True)
        lab.start(*lab.everybody())
        assert kept(scene, keys, scene.primary) == 0


@pytest.mark.parametrize("has_file", [True, False])
def test_a_stock_replica_that_does_not_stand_stops_no_shard_for_good(has_file):
    with Cluster(1, 3, (*SAVES, "--repl-diskless-sync-delay", "0"), version=PEER) as lab:
        lab.form({1: (0, 5460), "r2": (5461, 10922), "r3": (10923, 16383)}, {"r1": 1})
        scene = types.SimpleNamespace(lab=lab)
        old = restarts.write(scene, 1, "old")
        if has_file:
            lab.ask(1, "SAVE")
        new = restarts.write(scene, 1, "new")
        lab.ask("r1", "SAVE")
        for who in "r1", 1:
            lab.kill(who)
        lab.start("r1", 1)
        if has_file:
            assert kept(scene, old + new, 1) == len(old)
        else:
            wait_until(lambda: lab.counters(1).get("cluster_handover_overdue"), "the replica lets a round pass", WAIT_S)
        wait_until(lambda: all(lab.info(who)["cluster_state"] == "ok" for who in ("r2", "r3")), "the stock shards serve", WAIT_S)
        if not has_file:
            assert not restarts.accepts(scene, 1, old[0])
            lab.ask("r1", *await_wait(scene, 1, "r1", "has newer data"))
            assert kept(scene, old + new, "r1") == len(old + new)


@BOTH
def test_a_shard_finds_itself_at_new_addresses(ours):
    with restarts.Movable(restarts.WITH_SPARES._replace(**NO_TIMEOUT, options=("--cluster-ping-interval", "1000")), ours) as scene:
        outage = restarts.new_addresses(scene)
        assert is_brief(outage) and outage.lost == (0 if ours else restarts.KEYS)


@BOTH
@pytest.mark.parametrize("options", [(), restarts.APPENDS], ids=["rdb", "aof"])
def test_a_primary_that_has_stopped_in_order_does_not_wait_for_its_replica(ours, options):
    with Scene(Layout(options=options, **NO_TIMEOUT), ours) as scene:
        lab, primary = scene.lab, scene.primary
        outage = restarts.missing_replica(scene)
        assert is_brief(outage) and outage.lost == 0
        for _ in "with a write", "without":
            restarts.shut_down(scene, primary)
            lab.start(primary)
            wait_until(lambda: lab.info(primary).get("cluster_state") == "ok", "it serves again", 60)
        assert DIFFER not in lab.log(primary)


def test_a_replaced_file_is_named_in_the_log():
    with Scene(Layout(**NO_TIMEOUT), True) as scene:
        lab, primary = scene.lab, scene.primary
        restarts.write(scene, primary, "old")
        lab.ask(primary, "SAVE")
        shutil.copy(lab.path(primary, "rdb"), lab.path(primary, "backup"))
        keys = restarts.write(scene, primary, "new")
        restarts.shut_down(scene, scene.replica, primary)
        shutil.copy(lab.path(primary, "backup"), lab.path(primary, "rdb"))
        lab.start(primary)
        wait_until(lambda: DIFFER in lab.log(primary), "the warning")
        stays(lambda: not restarts.accepts(scene, primary, keys[0]), "it waits for its replica", 3)
        assert restarts.outage(scene, [scene.replica], keys).lost == 0
