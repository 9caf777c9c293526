"""A copy of a cluster node's folder does not start beside its original, and a move needs no step.

With Valkey and Pollis 0.5.0, the member's address flips between the two.
"""
import os
import pathlib
import select
import shutil
import signal
import socket

import pytest

from lab import NET, stays, wait_until
from lab.guarded import BUS_PORT, Guarded
from lab.imports import tag_of
from lab.loss import dropping
from lab.mock_peers import HEADER
from lab.resp import Down, Refusal
from lab.tls import Certificates

COPY = 4
FORWARDER = f"{NET}.1"
FOUND = "has used this node's ID and key"
NOTICED = ("cluster_address_changed", "cluster_role_changed", "cluster_fail", "cluster_fail_told")


def shard(options=(), count=4):
    """The node timeout is the default. Nodes from COPY on are not started."""
    return Guarded(count, options=["--cluster-node-timeout", "15000", *options], spares=range(COPY, count + 1))


def copy_folder(lab, source, target):
    if lab.alive(source):
        lab.ask(source, "SAVE")
    for name in "rdb", "nodes.conf":
        shutil.copy(lab.path(source, name), lab.path(target, name))


def noticed(lab):
    return {(who, name): lab.counters(who)[name] for who in lab.members for name in NOTICED}


def check_ends_as_copy(lab, who, original):
    wait_until(lambda: len({sum("slave" in seen[1] for seen in lab.nodes(member).values()) for member in lab.members}) == 1,
               "all members know the replica, whose new role they count too")
    before, log = noticed(lab), len(lab.log(who)) if who in lab.processes else 0
    lab.start(who, ready="Server initialized")  # it may end before its file is loaded
    assert lab.processes[who].wait(30) == 1
    assert f"{lab.address(original)[0]}@{BUS_PORT} {FOUND}" in lab.log(who)[log:]
    stays(lambda: noticed(lab) == before, "the cluster does not notice", 0.3)
    lab.await_whole()


def move(lab, old, new):
    """The node is stopped, its folder is copied, and the copy starts at another address."""
    lab.ask(old, "SAVE")
    lab.stop(old)
    copy_folder(lab, old, new)
    lab.members[lab.members.index(old)] = new
    lab.start(new)
    lab.await_whole()


@pytest.mark.shapes("kernel")
def test_a_copy_of_a_primary_ends_stays_ended_and_is_replaced_by_a_move():
    with shard() as lab:
        lab.found(1, 2, replicas=[3])
        copy_folder(lab, 1, COPY)
        lab.ask(1, "SET", tag_of(0), "newer")
        check_ends_as_copy(lab, COPY, 1)
        assert "master" in lab.flags(3, 1) and lab.ask(1, "GET", tag_of(0)) == b"newer"

        lab.ask(1, "SAVE")
        lab.stop(1)
        with pytest.raises(AssertionError, match=FOUND):
            lab.start(COPY)
        copy_folder(lab, 1, COPY)
        lab.members[0] = COPY
        lab.start(COPY)
        lab.await_whole()
        wait_until(lambda: lab.ask(COPY, "DBSIZE") == 1, "the moved node has its key", tolerate=(Down, Refusal))


def test_a_copy_of_a_replica_gets_no_data_and_keeps_its_file(tmp_path):
    tls = Certificates(str(tmp_path))
    with shard([*tls.directives(), "--tls-port", "6380", "--tls-cluster", "yes", "--tls-replication", "yes",
                "--cluster-port", str(BUS_PORT)]) as lab:
        lab.members = [1, 3]
        lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        lab.ask(3, "CLUSTER", "MEET", lab.address(1)[0], 6380, BUS_PORT)
        lab.await_whole()
        lab.ask(3, "CLUSTER", "REPLICATE", lab.id_of(1))
        wait_until(lambda: lab.is_in_sync(3), "the replica is in sync")
        copy_folder(lab, 3, COPY)
        lab.ask(1, "SET", "key", "newer")
        saved, syncs = os.stat(lab.path(COPY, "rdb")), lab.text(1, "INFO", "commandstats").split("cmdstat_psync:")[1].split(",")[0]
        check_ends_as_copy(lab, COPY, 3)
        assert f"cmdstat_psync:{syncs}," in lab.text(1, "INFO", "commandstats")
        assert os.stat(lab.path(COPY, "rdb")).st_mtime_ns == saved.st_mtime_ns


@pytest.mark.repeats_on_kernel
def test_after_a_move_the_old_host_and_an_older_copy_learn_of_it_from_the_members():
    with shard(["--cluster-replica-no-failover", "yes"], 5) as lab:
        lab.found(1, 2, replicas=[3])
        copy_folder(lab, 1, 5)
        move(lab, 1, COPY)
        check_ends_as_copy(lab, 5, COPY)
        check_ends_as_copy(lab, 1, COPY)


def test_a_copy_ends_although_its_first_syn_is_lost():
    with shard() as lab:
        lab.found(1, 2)
        copy_folder(lab, 1, COPY)
        to_original = f"ip saddr {lab.address(COPY)[0]} ip daddr {lab.address(1)[0]} tcp flags syn"
        with dropping(f"{to_original} numgen inc mod 1000 0", bridged=True):
            check_ends_as_copy(lab, COPY, 1)


@pytest.mark.shapes("kernel")
def test_a_move_after_a_lost_host_needs_no_step():
    """The members still have links with the lost host, and name its address."""
    with shard() as lab:
        lab.found(1, 2)
        copy_folder(lab, 1, COPY)
        lab.network.isolate(1)
        lab.stop(1, how=signal.SIGKILL)
        lab.members[0] = COPY
        lab.start(COPY)
        lab.await_whole()
        assert lab.ask(COPY, "GET", tag_of(0)) == b"value"


def test_a_node_whose_former_address_forwards_to_itself_is_no_copy():
    """So it is in a container. The node hangs up without an answer, and need not wait for one."""
    def restart():
        """The node does not wait for a tap that is plugged in late."""
        lab.stop(1)
        file = pathlib.Path(lab.path(1, "nodes.conf"))
        file.write_text(file.read_text().replace(f"{lab.address(1)[0]}:", f"{FORWARDER}:"))
        lab.start(1)
        return select.select([forwarder], [], [], 2)[0]

    with Guarded(2) as lab, socket.create_server((FORWARDER, BUS_PORT)) as forwarder:
        lab.found(1, 2)
        wait_until(restart, "the node knocks", 30)
        with forwarder.accept()[0] as outer, socket.create_connection((lab.address(1)[0], BUS_PORT), 20) as inner:
            with outer.makefile("rb") as stream:
                inner.sendall(stream.read(HEADER.size))
                assert stream.read() == b""
            lab.await_whole()
            assert select.select([inner], [], [], 0)[0] == [] and FOUND not in lab.log(1)
