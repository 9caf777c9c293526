"""A restarted primary waits only for a copy that can be newer, and stops no other shard
(cluster/election/restart.h, cluster/election/last_run.h)."""
import re
import shutil

import pytest

from lab import fields, stays, wait_until
from lab.measure import restarts
from lab.measure.outage import WAIT_S, Layout, Scene
from lab.quick_election import role

pytestmark = [pytest.mark.rotates_kernel, pytest.mark.timeout(240)]
BOTH = pytest.mark.parametrize("ours", [pytest.param(False, marks=pytest.mark.long, id="valkey"), pytest.param(True, id="pollis")])
NO_TIMEOUT = {"timeout_ms": 120000, "patience": 1}  # an outage that waits for it counts as endless
DIFFER = "not those of this node's last shutdown"
SAVES = ("--save", "3600 1")  # the lab turns the default save points off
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


def rewrite(scene, who):
    scene.lab.ask(who, "BGREWRITEAOF")
    wait_until(lambda: {"aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"} <= set(scene.lab.text(who, "INFO", "persistence").split()),
               "the rewrite ends")


def assert_load_stops_no_other_shard(scene, who):
    lab = scene.lab
    lab.start(who, ready=LOADS)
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
        assert not ours or "No replica has taken over in time" in scene.lab.log(scene.primary)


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
        lab.start(old, ready=LOADS)
        wait_until(lambda: "slave" in lab.flags(new, old), "the old primary follows")
        lab.kill(new)
        assert_load_stops_no_other_shard(scene, new)
        assert kept(scene, keys, new) == len(keys)


def test_a_primary_without_a_replica_stops_no_other_shard_while_it_loads():
    with Scene(Layout((0,), timeout_ms=3000, options=(*ALWAYS, *SLOW_LOAD)), True) as scene:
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
