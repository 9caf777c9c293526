"""A stopping node that has lost its slots stays until their clients have had a MOVED, or have left."""
import contextlib
import signal

import pytest

from lab import SLOTS, Cluster, Connection, Refusal, freeze, stays, wait_until
from lab.quick_election import NEVER, role

KEY, SLOT = "{06S}", 0
BEYOND_QUIET_S = 1.3  # a node stays for 1 s after any MOVED
long = pytest.mark.long


@contextlib.contextmanager
def shard(*options, replicas=(2,)):
    """Node 1 has one slot. The block also gets a function that connects and sends commands."""
    def connect(*commands):
        client = stack.enter_context(Connection(lab.address(1), 20))
        for command in commands:
            client.call(*command.split())
        return client

    directives = (*NEVER, "--shutdown-timeout", "600", "--repl-diskless-sync-delay", "0", *options)
    voter = len(replicas) + 2
    with Cluster(voter, options=directives) as lab, contextlib.ExitStack() as stack:
        lab.form({1: (SLOT, SLOT), voter: (SLOT + 1, SLOTS - 1)}, dict.fromkeys(replicas, 1))
        yield lab, connect


def stop(lab, logs="Redirecting clients"):
    before = lab.log(1).count(logs)
    lab.processes[1].send_signal(signal.SIGTERM)
    wait_until(lambda: lab.log(1).count(logs) > before, f"node 1 logs '{logs}'")


def ends(lab):
    wait_until(lambda: not lab.alive(1), "node 1 ends")
    assert lab.processes[1].returncode == 0


def is_redirected(client, *command):
    with pytest.raises(Refusal, match="^MOVED"):
        client.call(*command)


def handover(lab):
    lab.ask(1, "CONFIG", "SET", "shutdown-on-sigterm", "failover")
    stop(lab)


def manual_failover(lab):
    lab.ask_to_take_over(2, 1, 3)
    lab.await_primary(1, 2)
    stop(lab)


def resharding(lab):
    lab.ask(1, "CONFIG", "SET", "cluster-allow-replica-migration", "no")
    lab.give_slot(SLOT, 1, 3)
    stop(lab)


@pytest.mark.shapes("three")
@pytest.mark.parametrize("loss", (handover, manual_failover, pytest.param(resharding, marks=long)))
def test_it_waits_for_the_clients_of_its_slots_and_for_no_others(loss):
    with shard() as (lab, connect):
        quiet, leaving = connect(f"GET {KEY}"), connect(f"GET {KEY}")
        connect("INFO")
        connect(f"GET {KEY}", "SUBSCRIBE news")
        loss(lab)
        leaving.close()
        stays(lambda: lab.alive(1), "node 1 waits for the quiet client", BEYOND_QUIET_S)
        is_redirected(quiet, "INCR", KEY)
        ends(lab)


@long
def test_a_primary_that_is_replaced_while_it_waits_for_a_replica_redirects():
    with shard(replicas=(2, 3)) as (lab, connect):
        lab.strike("stop", 3)
        quiet = connect(f"INCR {KEY}")
        stop(lab, "Waiting for replicas")
        lab.ask(2, "CLUSTER", "FAILOVER", "TAKEOVER")
        lab.await_primary(1, 2)
        stays(lambda: lab.alive(1), "node 1 waits for the quiet client", BEYOND_QUIET_S)
        is_redirected(quiet, "INCR", KEY)
        ends(lab)


@long
@pytest.mark.parametrize("loss", (handover, manual_failover))
def test_shutdown_timeout_ends_the_wait(loss):
    with shard("--shutdown-timeout", "4") as (lab, connect):
        connect(f"GET {KEY}")
        loss(lab)
        ends(lab)


@long
def test_an_idle_client_does_not_hold_up_a_node_that_its_successor_needs():
    with shard("--min-replicas-to-write", "1") as (lab, connect):
        connect(f"GET {KEY}")
        handover(lab)
        ends(lab)


@long
def test_after_a_handover_nobody_keeps_an_old_value():
    with shard() as (lab, connect):
        listener = connect()
        target = listener.call("CLIENT", "ID")
        listener.call("SUBSCRIBE", "__redis__:invalidate")
        reader = connect("READONLY", f"CLIENT TRACKING on REDIRECT {target}", f"GET {KEY}")
        handover(lab)
        assert listener.receive()[:2] == [b"message", b"__redis__:invalidate"]
        is_redirected(reader, "GET", KEY)
        ends(lab)


@long
def test_a_former_primary_replicates_while_it_waits_and_can_stay_or_leave_at_once():
    with shard() as (lab, connect):
        reader = connect("READONLY", f"GET {KEY}")
        manual_failover(lab)
        lab.ask(2, "SET", KEY, "new")
        wait_until(lambda: reader.call("GET", KEY) == b"new", "node 1 follows node 2")
        lab.ask(1, "SHUTDOWN", "ABORT")
        stop(lab)
        lab.processes[1].send_signal(signal.SIGINT)
        ends(lab)


@long
def test_a_node_that_is_elected_while_it_waits_hands_over():
    with shard("--shutdown-on-sigterm", "failover") as (lab, connect):
        quiet = connect(f"GET {KEY}")
        manual_failover(lab)
        wait_until(lambda: b"connected" in lab.ask(1, "ROLE"), "node 1 is in sync")
        lab.ask_to_take_over(1, 2, 3)
        wait_until(lambda: b"connected" in lab.ask(2, "ROLE") and "slave" in lab.flags(3, 2) & lab.flags(1, 2),
                   "node 2 is a replica again")
        assert quiet.call("INCR", KEY) == 1
        quiet.close()
        ends(lab)
        assert (role(lab, 2), lab.ask(2, "GET", KEY)) == (b"master", b"1")


def test_a_stopping_primary_takes_no_slot_that_its_replica_would_not_hear_of():
    with shard() as (lab, _):
        me, source = (lab.ask(node, "CLUSTER", "MYID") for node in (1, 3))
        wait_until(lambda: b"state=online" in lab.ask(1, "INFO", "replication"), "node 2 is online")
        lab.ask(1, "CLUSTER", "SETSLOT", SLOT + 1, "IMPORTING", source, "TIMEOUT", 0)
        freeze(lab.processes[2])
        try:
            lab.ask(1, "SET", KEY, "unacknowledged")
            stop(lab, "Waiting for replicas")
            with pytest.raises(Refusal, match="^NOREPLICAS"):
                lab.ask(1, "CLUSTER", "SETSLOT", SLOT + 1, "NODE", me, "TIMEOUT", 200)
            lab.ask(1, "SHUTDOWN", "ABORT")
        finally:
            lab.processes[2].send_signal(signal.SIGCONT)
        lab.ask(1, "CLUSTER", "SETSLOT", SLOT + 1, "NODE", me, "TIMEOUT", 0)


def test_the_replica_hears_of_a_setslot_that_has_waited_for_an_aborted_shutdown():
    with shard() as (lab, connect):
        source, client = lab.ask(3, "CLUSTER", "MYID"), connect()
        wait_until(lambda: b"state=online" in lab.ask(1, "INFO", "replication"), "node 2 is online")
        lab.strike("stop", 2)
        lab.ask(1, "SET", KEY, "unacknowledged")
        stop(lab, "Waiting for replicas")
        client.send(("CLUSTER", "SETSLOT", SLOT + 1, "IMPORTING", source, "TIMEOUT", 0))
        stays(lambda: "-<-" not in lab.text(1, "CLUSTER", "NODES"), "the slot stays closed", 0.1)
        lab.ask(1, "SHUTDOWN", "ABORT")
        lab.recover("stop", 2)
        assert client.receive() == b"OK"
        wait_until(lambda: "-<-" in lab.text(2, "CLUSTER", "NODES"), "node 2 knows of the import")
