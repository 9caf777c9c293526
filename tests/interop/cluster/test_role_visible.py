"""Commands that are pipelined behind a change of role see the new role."""
import os

import pytest

from lab import Cluster, stock, wait_until
from lab.localhost import POLLIS, Localhost
from lab.quick_election import slow_saves
from lab.resp import Connection, fields

pytestmark = pytest.mark.parametrize("name", [*stock.CURRENT, POLLIS])
OPTIONS = ("--repl-diskless-sync-delay", "3600")  # a full sync would answer -LOADING


def check_change(client, command, primary):
    """primary is the address of the new one, or None."""
    client.send(command, ["INFO", "replication"], ["ROLE"], ["HELLO"])
    reply, info, role, hello = (client.receive() for _ in range(4))
    assert reply == b"OK"
    info = fields(info)
    roles = info["role"], role[0], hello[hello.index(b"role") + 1]
    if primary is None:
        assert roles == ("master", b"master", b"master")
    else:
        assert roles == ("slave", b"slave", b"replica")
        assert (info["master_host"], int(info["master_port"])) == (role[1].decode(), role[2]) == primary


def cluster_on_one_core(name):
    """On one core, a data lcore finds the new role and the reply in the same turn."""
    core = min(os.sched_getaffinity(0))
    return (Cluster(3, 0, OPTIONS, lcores=lambda who: f"(0,1)@{core}") if name == POLLIS
            else Cluster(0, 3, OPTIONS, version=name))


def let_no_wake_up_preempt(pid):
    for thread in set(map(int, os.listdir(f"/proc/{pid}/task"))) - {pid}:
        os.sched_setscheduler(thread, os.SCHED_BATCH, os.sched_param(0))


def test_in_a_cluster(name):
    with cluster_on_one_core(name) as lab:
        *primaries, node = lab.everybody()
        first = primaries[0]
        lab.form({first: (1, 8191), primaries[1]: (8192, 16383), node: (0, 0)})
        ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in primaries}
        if name == POLLIS:
            let_no_wake_up_preempt(lab.processes[node].pid)
        with Connection(lab.address(node), 20) as client:
            check_change(client, ["CLUSTER", "SETSLOT", 0, "NODE", ids[first]], lab.address(first))
            for who in primaries[::-1] * 6:
                check_change(client, ["CLUSTER", "REPLICATE", ids[who]], lab.address(who))
            check_change(client, ["CLUSTER", "FAILOVER", "TAKEOVER"], None)
        wait_until(lambda: "slave" in lab.flags(first, first), "the old primary follows")
        with Connection(lab.address(first), 20) as client:
            check_change(client, ["CLUSTER", "RESET"], None)


def test_a_change_back_while_the_first_change_is_saved(name):
    with cluster_on_one_core(name) as lab:
        *primaries, node = lab.everybody()
        lab.form({primaries[0]: (0, 8191), primaries[1]: (8192, 16383)})
        lab.replicate(primaries[0], node)
        ids = [lab.ask(who, "CLUSTER", "MYID") for who in primaries]
        if name == POLLIS:
            slow_saves(lab, 100, node)
            let_no_wake_up_preempt(lab.processes[node].pid)
        with Connection(lab.address(node), 20) as other, Connection(lab.address(node), 20) as client:
            for _ in range(5):
                other.send(["CLUSTER", "REPLICATE", ids[1]])
                wait_until(lambda: b"myself,slave " + ids[1] in client.call("CLUSTER", "NODES"), "it has decided")
                check_change(client, ["CLUSTER", "REPLICATE", ids[0]], lab.address(primaries[0]))
                assert other.receive() == b"OK"


def test_outside_a_cluster(name):
    with Localhost(name) as lab:
        for port in (7001, 7002, 7003):
            lab.node(port, *OPTIONS)
        with Connection((lab.ip, 7001), 20) as client:
            for primary in [(lab.ip, 7002), (lab.ip, 7003), None] * 4:
                check_change(client, ["REPLICAOF", *(primary or ("NO", "ONE"))], primary)


def test_data_is_stale_as_soon_as_another_primary_is_named(name):
    with Localhost(name) as lab:
        lab.node(7002)
        lab.node(7001, "--replicaof", lab.ip, 7002, "--replica-serve-stale-data", "no")
        with Connection((lab.ip, 7001), 20) as client:
            wait_until(lambda: fields(client.call("INFO"))["master_link_status"] == "up", "the link is up")
            client.send(["GET", "key"], ["REPLICAOF", lab.ip, 7003], ["GET", "key"])
            assert (client.receive(), client.receive()) == (None, b"OK")
            assert str(client.receive()).startswith("MASTERDOWN")
