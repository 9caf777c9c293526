"""availability-zone, cluster-replica-priority and cluster-failback, also among stock nodes."""
import signal
from contextlib import closing

import pytest

from lab import SLOTS, Cluster, Down, Refusal, fields, release, stays, wait_until
from lab.background import running
from lab.counter import Counter, go_on, is_moved
from lab.resp import Connection

OPTIONS = ["--cluster-node-timeout", "15000", "--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no"]
SYNC = ["--sync-replication", "yes", "--appendonly", "yes"]
THIRDS = ((0, 5460), (5461, 10922), (10923, SLOTS - 1))
KEYS = "bca"  # one in each third
ALL = (0, SLOTS - 1)
WAIT_S = 90
long = pytest.mark.long


def eventually(condition, what):
    return wait_until(condition, what, WAIT_S, tolerate=(Down, Refusal))


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication", "cluster"))


def leads(lab, who):
    return lab.alive(who) and state(lab, who)["role"] == "master"


def is_settled(lab):
    states = [state(lab, who) for who in lab.everybody()]
    return lab.agree() and all(one.get("master_link_status", "up") == "up" and one.get("sync_ready", "1") == "1" for one in states)


def in_zones(zones):
    return lambda who: ["--availability-zone", zones[who]] if who in zones else []


def risks(lab, who):
    info = lab.info(who)
    return [info.get(name) for name in ("cluster_zones", "cluster_zones_critical", "cluster_zone_dependent_shards")]


def counter_at(lab, who, key):
    """Waits until the node takes writes, and returns a client that fails at any error or lost write."""
    value = eventually(lambda: lab.ask(who, "INCR", key), f"{who} takes writes")
    counter = Counter(lab.address(who), 1, ("INCR", key))
    counter.value, counter.pause_s = value, 0.005
    return counter


def shard_counters(lab):
    def primary_of(shard):
        return eventually(lambda: next((who for who in lab.everybody()[shard::3] if leads(lab, who)), None), f"shard {shard} has a primary")

    primaries = [primary_of(shard) for shard in range(3)]
    eventually(lambda: lab.agree(*filter(lab.alive, lab.everybody())), "the running nodes agree")
    return [counter_at(lab, who, key) for who, key in zip(primaries, KEYS)]


def cluster_downs(lab):
    return [lab.log(who).count("fail (owner_failed)") for who in lab.everybody()]


def kill_under_writes(lab, victims):
    """Returns the last acknowledged value in each shard."""
    counters = shard_counters(lab)
    for counter in counters:
        counter.start()
    go_on(counters)
    for who in victims:
        lab.strike("kill", who)
    for who in victims:
        lab.kill(who)
    for counter in counters:
        counter.stopping = True
        counter.join(WAIT_S)
    return [counter.value for counter in counters]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("count, mode, losses", [
    pytest.param(6, [], "ab", id="brief"),
    pytest.param(6, [], "abcabc", id="async", marks=long),
    pytest.param(9, SYNC, "abcabc", id="sync", marks=long)])
def test_zones_are_lost_and_restored_in_turn(count, mode, losses):
    """Without failback, zone b would keep two of the three primaries, and its loss would end the quorum."""
    zones = {i + 1: "abc"[(i + i // 3) % 3] for i in range(count)}
    with Cluster(count, options=[*OPTIONS, *mode, "--cluster-failback", "1"], own_options=in_zones(zones)) as lab:
        def is_balanced():
            return (sorted(zones[who] for who in zones if leads(lab, who)) == ["a", "b", "c"] and is_settled(lab)
                    and all(risks(lab, who) == ["3", "0", "0"] for who in zones))

        lab.form(dict(zip((1, 2, 3), THIRDS)), {who: (who - 1) % 3 + 1 for who in range(4, count + 1)})
        eventually(is_balanced, "no zone is a risk")
        for zone in losses:
            victims = [who for who in zones if zones[who] == zone]
            acknowledged = kill_under_writes(lab, victims)
            counters = shard_counters(lab)
            if mode:
                assert all(counter.value >= value for counter, value in zip(counters, acknowledged))
            else:
                eventually(lambda: all(risks(lab, who)[1] == "1" for who in zones if who not in victims), "one zone holds the quorum")
            with running(*counters):
                downs = cluster_downs(lab)
                lab.start(*victims)
                eventually(is_balanced, f"a primary returns to zone {zone}")
                go_on(counters)
            assert cluster_downs(lab) == downs
            assert [state(lab, who)["failover_last_cause"] for who in victims if leads(lab, who)] == ["failback"]


@pytest.mark.parametrize("old, new", [(1, 2), pytest.param("r1", 1, marks=long)])
def test_a_failback_redirects_a_blocked_client(old, new):
    with Cluster(new, stock=int(old == "r1"), version="valkey-9.1", options=OPTIONS) as lab:
        lab.form({old: ALL}, {new: old})
        eventually(lambda: lab.ask(old, "SET", "b", 1), "the primary takes writes")
        with closing(Connection(lab.address(old), WAIT_S)) as waiter:
            waiter.send(("BLPOP", "list", "0"))
            eventually(lambda: "blocked_clients:1" in lab.text(old, "INFO", "clients"), "the client waits")
            if old == "r1":
                lab.ask_to_take_over(new, old)
            else:
                for who, priority in ((old, 1), (new, 0)):
                    lab.ask(who, "CONFIG", "SET", "cluster-failback", 1, "cluster-replica-priority", priority)
            reply = waiter.receive()
            assert is_moved(reply), reply
            assert waiter.call("PING") == b"PONG"


def zones_in_replies(lab, who):
    """The metadata of CLUSTER SLOTS, and the zones of CLUSTER SHARDS, by node ID."""
    slots = {node[2]: node[3] for row in lab.ask(who, "CLUSTER", "SLOTS") for node in row[2:]}
    shards = {node[1]: node[node.index(b"health") + 2:] for shard in lab.ask(who, "CLUSTER", "SHARDS") for node in shard[3]}
    return slots, shards


def test_zones_are_exchanged_with_valkey_and_disturb_no_other_member():
    zones = {1: "eu-1a", "r1": "eu-1b"}
    with Cluster(2, stock=3, version={"r1": "valkey-9.1", "r2": "redis-8.8"}, own_options=in_zones(zones),
                 own_builds={2: release.node_build(release.LAST)}, options=["--loglevel", "verbose"]) as lab:
        def show(*viewers):
            expected = {lab.ask(who, "CLUSTER", "MYID"): [b"availability-zone", zones[who].encode()] if zones.get(who) else []
                        for who in lab.everybody()}
            eventually(lambda: all(zones_in_replies(lab, who) == (expected, expected) for who in viewers), f"{viewers} show {zones}")

        def configure(who, zone):
            zones[who] = zone
            lab.ask(who, "CONFIG", "SET", "availability-zone", zone)

        configure("r1", "")  # Valkey sends its own zone to Redis 8.8, which logs it
        lab.ask(1, "CONFIG", "SET", "cluster-replica-priority", 7)
        lab.form({who: (slot, SLOTS - 1 if who == "r3" else slot) for slot, who in enumerate(lab.everybody())})
        show(1)
        configure(1, "eu-1c")
        show(1)
        stays(lambda: not any("unknown extension" in lab.log(who) for who in lab.everybody()), "no member complains", 1)
        for who, zone in (("r1", "eu-1b"), (1, "eu-1a"), (1, ""), ("r1", "")):
            configure(who, zone)
            show(1, "r1")
        assert "unknown extension" not in lab.log("r1") + lab.log("r3")
        eventually(lambda: all(lab.info(who)["cluster_slots_ok"] == str(SLOTS) for who in lab.everybody()), "no member is suspected")


@long
def test_a_replica_takes_over_from_valkey_in_a_crowded_zone():
    with Cluster(1, stock=3, version="valkey-9.1", options=OPTIONS, own_options=in_zones({1: "a", "r1": "b", "r2": "b", "r3": "c"})) as lab:
        lab.form(dict(zip(("r1", "r2", "r3"), THIRDS)), {1: "r1"})
        counter = counter_at(lab, "r1", "b")
        with running(counter):
            lab.ask(1, "CONFIG", "SET", "cluster-failback", 1)
            eventually(lambda: leads(lab, 1) and is_settled(lab), "the replica takes over")
            go_on([counter])


@long
def test_failback_waits_for_slot_migrations():
    with Cluster(3, options=OPTIONS, own_options=lambda who: ["--cluster-replica-priority", str(3 - who)]) as lab:
        lab.form({1: (0, SLOTS - 2), 2: (SLOTS - 1, SLOTS - 1)}, {3: 1})
        target, slot = lab.ask(2, "CLUSTER", "MYID"), lab.ask(1, "CLUSTER", "KEYSLOT", "b")
        lab.ask(1, "SET", "b", 1)
        lab.ask(1, "CLUSTER", "SETSLOT", 0, "MIGRATING", target)
        lab.ask(3, "CONFIG", "SET", "cluster-failback", 1)
        stays(lambda: leads(lab, 1), "an open slot delays the failback", 3)
        lab.ask(3, "CONFIG", "SET", "cluster-failback", 0)
        lab.ask(1, "CLUSTER", "SETSLOT", 0, "STABLE")
        lab.ask(2, "CLIENT", "PAUSE", 600000, "WRITE")
        lab.ask(1, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target)
        lab.ask(3, "CONFIG", "SET", "cluster-failback", 1)
        eventually(lambda: lab.counters(1)["cluster_refused_failback_busy"], "the source refuses")
        lab.ask(2, "CLIENT", "UNPAUSE")
        eventually(lambda: lab.ask(2, "GET", "b") == b"1" and leads(lab, 3), "the slot moves, and then the primary")


@long
@pytest.mark.parametrize("preferred, is_frozen", [(2, False), (3, False), (2, True)])
def test_a_planned_stop_hands_over_by_priority(preferred, is_frozen):
    with Cluster(3, options=[*OPTIONS, "--shutdown-on-sigterm", "failover"],
                 own_options=lambda who: ["--cluster-replica-priority", str(int(who != preferred))]) as lab:
        lab.form({1: ALL}, {2: 1, 3: 1})
        eventually(lambda: lab.text(1, "INFO", "replication").count("state=online") == 2, "both replicas are online")
        successor = 5 - preferred if is_frozen else preferred
        if is_frozen:
            lab.strike("stop", preferred)
        lab.processes[1].send_signal(signal.SIGTERM)
        eventually(lambda: leads(lab, successor), f"{successor} takes over")


@long
def test_a_spare_in_a_third_zone_becomes_a_member():
    with Cluster(4, options=[*OPTIONS, *SYNC], own_options=in_zones({1: "a", 2: "b", 3: "a", 4: "c"})) as lab:
        def has_set(*members):
            return (set(state(lab, 1)["sync_set"].split(",")) == {lab.text(who, "CLUSTER", "MYID") for who in members}
                    and state(lab, 1)["sync_set_changing"] == "0")

        lab.form({1: ALL}, {2: 1, 3: 1})
        eventually(lambda: has_set(2, 3) and risks(lab, 1) == ["2", "0", "1"], "two members share a zone")
        counter = counter_at(lab, 1, "b")
        with running(counter):
            lab.replicate(1, 4)
            eventually(lambda: has_set(2, 4) and risks(lab, 1) == ["3", "0", "0"], "the members are in three zones")
            stays(lambda: has_set(2, 4), "they remain the members", 2)
            go_on([counter])
