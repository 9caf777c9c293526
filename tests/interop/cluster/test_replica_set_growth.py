"""A replica set grows into a cluster ("Growing into a cluster" in app/doc/start/one-shard.md)."""
import contextlib
import pathlib
import shutil
import signal

import pytest
from redis.cluster import ClusterNode, RedisCluster
from redis.sentinel import Sentinel

from lab import PORT, Connection, Down, Refusal, fields, wait_until
from lab.faults import Wires
from lab.growth import DATABASES, HALVES, GrowingSet, cluster_directives
from lab.managed import run_tool
from lab.manual import code_blocks
from lab.migration import await_state, begin
from lab.replica_set import MEMBERS, NAME, PASSWORD
from lab.service_address import SERVICE_IP
from lab.sync_shard import ALWAYS, WAIT_S

NEW = (4, 5, 6)


@pytest.fixture(autouse=True)
def password_for_tools(monkeypatch):
    monkeypatch.setenv("REDISCLI_AUTH", PASSWORD)


def move_half(lab):
    """Begins again if a failover has ended the job."""
    def has_moved():
        source, target = lab.in_step()[0], lab.in_step(*NEW)[0]
        if "{}-{}".format(*HALVES[1]) in lab.nodes(source)[lab.endpoint(target)][3]:
            return True
        begin(lab, source, target, HALVES[1])
        await_state(lab, source, "success", "failed", "cancelled")
        return False

    wait_until(has_moved, "the new shard has half of the slots", WAIT_S, tolerate=(Down, Refusal))


def operate(lab, words):
    """The manual's hosts 192.0.2.11 to 16 are the nodes 1 to 6. A crash may just have happened."""
    lab.in_step()
    if words[0] == "rebalance":
        lab.in_step(*NEW)
    run_tool(*(lab.endpoint(int(word[-1])) if word.startswith("192.0.2.") else word for word in words), password=PASSWORD)


def assert_two_shards(lab):
    """Each has the keys of one half in all databases, and no others."""
    def tags(who, database):
        with Connection(lab.address(who), WAIT_S) as node:
            node.call("SELECT", database)
            return {key.decode().partition("}")[0] + "}" for key in node.call("KEYS", "*")}

    lab.check_writes()
    halves = sorted([ledger.tag] for ledger in lab.ledgers[:2])
    wait_until(lambda: all(sorted(list(tags(lab.in_step(*shard)[0], database)) for shard in (MEMBERS, NEW)) == halves for database in DATABASES),
               "each shard has its keys", WAIT_S, tolerate=(Down, Refusal))
    print(sum(len(ledger.acknowledged) for ledger in lab.ledgers), "writes;", [dict(ledger.errors) for ledger in lab.ledgers])


def assert_refused(lab, who, why):
    """Returns what the node has logged."""
    file, logged = pathlib.Path(lab.home(who), "nodes.conf"), len(lab.log(who))
    before = file.read_bytes()
    with pytest.raises(AssertionError, match=why):
        lab.start(who)
    assert file.read_bytes() == before
    return lab.log(who)[logged:]


def crash_primary(lab):
    lab.kill(primary := lab.in_step()[0])
    lab.takes_writes()
    lab.start(primary)


def lose_power(lab):
    lab.kill_together(*lab.everybody())
    lab.start(*lab.everybody())


@pytest.mark.long
@pytest.mark.parametrize("crash", [None, crash_primary, lose_power])
def test_a_set_with_three_databases_becomes_two_shards(crash):
    """The crash follows every step."""
    add, rebalance = (line.split()[1:] for line in code_blocks("start/one-shard.md")["Growing into a cluster"][2].splitlines())
    steps = [*3 * [lambda: lab.convert(lab.next_member())], lambda: operate(lab, add), lambda: operate(lab, rebalance)]
    with GrowingSet(*ALWAYS, count=6) as lab, lab.load():
        ids = [lab.ask(who, "CLUSTER", "MYID") for who in MEMBERS]
        for step in steps:
            step()
            if crash:
                crash(lab)
            lab.check_writes()
        assert_two_shards(lab)
        assert [lab.ask(who, "CLUSTER", "MYID") for who in MEMBERS] == ids
        assert not any("vars replicaSet" in pathlib.Path(lab.home(who), "nodes.conf").read_text() for who in MEMBERS)


@pytest.mark.long
def test_the_service_address_stays_with_the_first_shard():
    """The clients know no other address."""
    with GrowingSet(*ALWAYS, count=6, network=Wires, own_options=lambda who: ("--service-address", SERVICE_IP) * (who in MEMBERS)) as lab, \
            lab.load([(SERVICE_IP, PORT)]):
        for _ in MEMBERS:
            lab.convert(lab.next_member())
            crash_primary(lab)
            lab.check_writes()
        lab.add_shard(*NEW)
        move_half(lab)
        assert_two_shards(lab)
        wait_until(lambda: min(lab.ask(NEW[0], "CLUSTER", "SLOTS"))[2][0].decode() == SERVICE_IP, "the map names the address", WAIT_S)


def test_both_kinds_of_client_work_until_the_primary_restarts_and_the_set_can_go_back():
    with GrowingSet(*ALWAYS, "--shutdown-timeout", "2") as lab:
        old = Sentinel(lab.sentinels(), socket_timeout=WAIT_S).master_for(NAME, password=PASSWORD, socket_timeout=WAIT_S)
        old.mset({"a": 1, "b": 1})
        for _ in range(2):
            lab.convert(lab.next_member())
        last = lab.next_member()
        if lab.in_step()[0] != last:  # a busy machine has caused a failover
            lab.ask(last, "CLUSTER", "FAILOVER")
            lab.primary(last)
        new = RedisCluster(startup_nodes=[ClusterNode(*lab.address(who)) for who in lab.directives], password=PASSWORD)
        old.connection_pool.disconnect()
        assert (new.incr("a"), old.mget("a", "b")) == (2, [b"2", b"1"])
        lab.convert(last)
        assert new.incr("a") == 3
        with pytest.raises(Down):
            lab.ask_sentinel(last, "PING")

        for who in reversed(lab.in_step()):
            del lab.directives[who]
            lab.restart(who)
        assert lab.ask(lab.ready(), "MGET", "a", "b") == [b"3", b"1"]


def test_a_member_names_what_it_lacks_for_cluster_mode_and_stays_a_member():
    with GrowingSet(*ALWAYS, "--databases", "32", count=4) as lab:
        primary, replica, _ = lab.in_step()
        lab.kill(replica, signal.SIGTERM)
        lab.directives[replica] = {"cluster-enabled": "yes"}
        assert ("needs: sync-replication yes, cluster-databases 32, cluster-shard-timeout 1000, masterauth with the password of requirepass\n"
                in assert_refused(lab, replica, "Growing into a cluster"))
        ip, port = lab.address(replica)
        complete = cluster_directives() | {"cluster-databases": "32"}
        lab.directives[replica] = complete | {"replica-announce-ip": ip, "replica-announce-port": str(port), "replica-priority": "0"}
        assert (f"needs: cluster-announce-ip {ip}, cluster-announce-port {port}, cluster-replica-priority in place of replica-priority\n"
                in assert_refused(lab, replica, "Growing into a cluster"))

        lab.lose_folder(4)
        shutil.copytree(lab.home(replica), lab.home(4))
        lab.directives[4] = complete
        assert_refused(lab, 4, "at another address")
        del lab.directives[replica]
        lab.start(replica)
        lab.settle()


@pytest.mark.long
def test_keys_beyond_cluster_databases_are_never_dropped():
    """First a member has too few databases, although it passes the check. Then the new shard has."""
    with GrowingSet(*ALWAYS, count=6) as lab, lab.load():
        few = cluster_directives() | {"cluster-databases": "4"}
        lab.kill(member := lab.next_member(), signal.SIGTERM)
        lab.directives[member] = few | {"databases": "4"}
        lab.start(member)
        wait_until(lambda: "cluster-databases" in lab.state(member).get("master_link_error", ""), "it names the cause", WAIT_S)
        assert lab.state(member).get("sync_ready") != "1"
        lab.takes_writes()
        lab.convert(member)
        for _ in range(2):
            lab.convert(lab.next_member())
        lab.check_writes()

        lab.kill_together(*NEW)
        lab.directives |= dict.fromkeys(NEW, few)
        lab.start(*NEW)
        lab.add_shard(*NEW)
        begin(lab, source := lab.in_step()[0], lab.in_step(*NEW)[0], HALVES[1])
        await_state(lab, source, "failed")
        lab.check_writes()
        for who in reversed(lab.in_step(*NEW)):
            lab.directives[who] = cluster_directives()
            lab.kill(who, signal.SIGTERM)
            lab.start(who)
            lab.in_step(*NEW)
        move_half(lab)
        assert_two_shards(lab)


@pytest.mark.long
@pytest.mark.parametrize("is_down", [False, True])
def test_a_member_that_was_not_converted_exits_when_there_is_a_second_shard(is_down):
    """It would serve the keys of both shards. If it was down, its nodes.conf knows of one."""
    with GrowingSet(*ALWAYS, count=6) as lab, lab.load():
        for _ in range(2):
            lab.convert(lab.next_member())
        forgotten = lab.next_member()
        lab.ask(source := lab.in_step()[1], "CLUSTER", "FAILOVER")
        wait_until(lambda: lab.in_step()[0] == source, "a converted member leads", WAIT_S)
        lab.add_shard(*NEW)
        if is_down:
            lab.kill(forgotten)
        begin(lab, source, lab.in_step(*NEW)[0], HALVES[1])
        await_state(lab, source, "success")
        if is_down:
            with contextlib.suppress(AssertionError):  # it may exit before it is ready
                lab.start(forgotten)
        wait_until(lambda: not lab.alive(forgotten), "it exits", WAIT_S)
        assert "has 2 shards, and a replica set has one" in lab.log(forgotten)
        lab.convert(forgotten)
        assert_two_shards(lab)
        assert fields(lab.ask(forgotten, "INFO", "cluster"))["cluster_enabled"] == "1"
