"""cluster-shard-timeout: a lost host is replaced without waiting for the node timeout, it
acknowledges no write after that, and nothing else causes an election (cluster/RULES.md "Beats" to "Short lease")."""
import contextlib
import ctypes
import os
import pathlib
import signal
import time

import pytest

from lab import BUILD, NODE_IP, PORT, Connection, Down, Node, Refusal, check, fields, release, stays, wait_until
from lab.background import running
from lab.counter import PinnedCounter
from lab.detector import PRIMARY, REPLICA, TAG, VOTER_START_S, VOTERS, await_watched, between, total, watched_shard

TIMEOUT_MS = 750  # no pause of a loaded machine is that long
TIMEOUT_S = TIMEOUT_MS / 1000
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207


def counter(lab, who, may_end=False):
    return PinnedCounter(Connection(lab.address(who), 60), f"{TAG}n", 0.005, (Down, Refusal) if may_end else ())


@contextlib.contextmanager
def cut_off(lab, who):
    """Clients still reach the node."""
    lab.network.cut(between(who, lab.everybody()))
    yield
    lab.network.heal()


@contextlib.contextmanager
def deaf(lab, who):
    """The node's packets arrive, but it gets only those of clients."""
    lab.network.cut([(other, who) for other in lab.everybody() if other != who])
    yield
    lab.network.heal()


@contextlib.contextmanager
def stopped(lab, who):
    lab.strike("stop", who)
    yield
    lab.recover("stop", who)


@contextlib.contextmanager
def control_lcore_stopped(lab, who):
    """The control lcore is the main thread. The data lcores go on serving."""
    libc, pid = ctypes.CDLL(None), lab.processes[who].pid
    libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p]
    check(libc.ptrace(PTRACE_SEIZE, pid, None, None) == 0, "ptrace")
    try:
        libc.ptrace(PTRACE_INTERRUPT, pid, None, None)
        os.waitpid(pid, 0)
        yield
    finally:
        libc.ptrace(PTRACE_DETACH, pid, None, None)


def resets(lab, who):
    return int(fields(lab.text(who, "INFO", "dpdk"))["client_end_unconfirmed"])


def serves(lab, who):
    """With sync-replication, a successor takes writes only when it has a replica again."""
    state = fields(lab.ask(who, "INFO", "replication"))
    if "sync_refusal" in state:
        return state["role"] == "master" and state["sync_refusal"] != "none"
    try:
        return lab.ask(who, "SET", f"{TAG}new{who}", 1)
    except Refusal:
        return False


def lose_host(lab, fault, old, new):
    """Returns the last value that the old primary acknowledged."""
    confirmed = lab.counters(new)["cluster_silence_confirmed"]
    writer = counter(lab, old, may_end=True)
    with running(writer), Connection(lab.address(old), 60) as late, Connection(lab.address(old), 60) as reader:
        writer.await_more()
        with fault(lab, old):
            wait_until(lambda: serves(lab, new), f"{new} takes over", every=0.005)
            replaced_at = time.monotonic()
            reader.send(("EXISTS", f"{TAG}new{new}"))
            if fault is cut_off:
                for probe in (("PING",), ("INFO",), ("CLUSTER", "NODES")):
                    check(lab.ask(old, *probe), f"the old primary answers {probe}")
            late.send(("SET", f"{TAG}late", 1))
            time.sleep(0.2)  # so that the write usually runs during the fault
        await_watched(lab, new, old)
        with contextlib.suppress(Down):
            check(late.receive() != b"OK", "the old primary acknowledges no later write")
        with contextlib.suppress(Down):
            check(reader.receive() != 0, "the old primary serves no old value")
    check(writer.sent_at < replaced_at, "no write was acknowledged after the successor's first")
    check(lab.counters(new)["cluster_silence_confirmed"] == confirmed + 1, "the detector found it")
    check(total(lab, "cluster_pfail", (new, *VOTERS)) == 0, "no node timeout has passed")
    return writer.value


def await_beats(lab, primary):
    """A replica suspects nothing before a beat that follows a prompt echo. After a cut, one of the two
    links may still wait for a retransmission, so this counts what arrives on each, in turns."""
    def received(who):
        return int(lab.info(who).get("cluster_stats_messages_module_received", 0))

    for who in (primary, PRIMARY + REPLICA - primary) * 4:
        before = received(who)
        wait_until(lambda: received(who) > before, f"{who} gets a beat or an echo")


def test_a_lost_host_is_replaced_and_acknowledges_no_later_write():
    with watched_shard(TIMEOUT_MS) as lab:
        lose_host(lab, cut_off, PRIMARY, REPLICA)
        check(resets(lab, PRIMARY) > 0, "the clients with held replies were reset")
        await_beats(lab, REPLICA)
        lose_host(lab, control_lcore_stopped, REPLICA, PRIMARY)


@pytest.mark.shapes("kernel")
def test_a_primary_that_stops_in_order_is_replaced_unless_it_keeps_its_role():
    with watched_shard(TIMEOUT_MS) as lab:
        await_beats(lab, PRIMARY)
        lab.kill(PRIMARY, signal.SIGTERM)
        wait_until(lambda: serves(lab, REPLICA), "the replica takes over")
        check(lab.counters(REPLICA)["cluster_silence_confirmed"] == 1, "the detector found it")
        lab.start(PRIMARY)
        await_watched(lab, REPLICA, PRIMARY)
        await_beats(lab, REPLICA)
        lab.ask(REPLICA, "CONFIG", "SET", "cluster-restart-handover", "no")
        lab.kill(REPLICA, signal.SIGTERM)
        stays(lambda: not serves(lab, PRIMARY), "the replica waits", 2 * TIMEOUT_S)


def test_a_deaf_primary_is_replaced_and_acknowledges_no_later_write():
    with watched_shard(TIMEOUT_MS) as lab:
        lose_host(lab, deaf, PRIMARY, REPLICA)


@pytest.mark.long
@pytest.mark.shapes("two")
def test_a_stopped_process_is_replaced_and_acknowledges_no_later_write():
    with watched_shard(TIMEOUT_MS) as lab:
        lose_host(lab, stopped, PRIMARY, REPLICA)


@pytest.mark.long
@pytest.mark.parametrize("fault", [cut_off, stopped])
def test_with_sync_replication_a_lost_host_loses_no_write(fault):
    with watched_shard(TIMEOUT_MS, ["--sync-replication", "yes"]) as lab:
        wait_until(lambda: lab.ask(PRIMARY, "SET", f"{TAG}n", 0), "the shard takes writes",
                   tolerate=(Refusal,))
        last = lose_host(lab, fault, PRIMARY, REPLICA)
        first = wait_until(lambda: lab.ask(REPLICA, "INCR", f"{TAG}n"), "writes are taken again",
                           tolerate=(Refusal,))
        check(first > last, f"the successor counts on from {last}, not {first}")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_lost_host_is_replaced_at_each_stage_of_an_upgrade():
    """PRIMARY keeps the old release. The replica is upgraded first, and then the voters."""
    with watched_shard(TIMEOUT_MS, build=release.node_build(release.LAST)) as lab:
        lab.build = BUILD
        for upgraded in ((REPLICA,), VOTERS):
            for who in upgraded:
                lab.kill(who)
                lab.start(who)
            await_watched(lab, PRIMARY, REPLICA)
            time.sleep(VOTER_START_S)
            with cut_off(lab, PRIMARY):
                wait_until(lambda: serves(lab, REPLICA), "the old release is replaced")
            check(total(lab, "cluster_pfail", VOTERS) == 0, "no node timeout has passed")
            await_watched(lab, REPLICA, PRIMARY)
            await_beats(lab, REPLICA)
            lose_host(lab, deaf, REPLICA, PRIMARY)


def test_other_faults_cause_no_election_and_writes_go_on():
    def offset(who):
        return fields(lab.text(who, "INFO", "replication"))["master_repl_offset"]

    def await_disregarded(primary, count):
        wait_until(lambda: lab.counters(primary)["cluster_disregarded"] >= count,
                   "the voters agree to disregard the replica")
        time.sleep(TIMEOUT_S)
        writer.await_more()

    with watched_shard(TIMEOUT_MS) as lab:
        writer = counter(lab, PRIMARY)
        with running(writer):
            lab.ask(PRIMARY, "DEBUG", "SLEEP", 3 * TIMEOUT_S)
            writer.await_more()
            lab.network.cut(between(PRIMARY, [REPLICA]))
            wait_until(lambda: lab.counters(REPLICA)["cluster_suspected"], "the replica suspects")
            await_disregarded(PRIMARY, 1)
            lab.network.heal()
        check(total(lab, "cluster_suspicion_confirmed", VOTERS) == 0, "no voter has confirmed")
        check(lab.info(REPLICA)["cluster_current_epoch"] == "3", "there was no election")

        wait_until(lambda: offset(REPLICA) == offset(PRIMARY), "the replica catches up")
        await_beats(lab, PRIMARY)
        writer = counter(lab, PRIMARY, may_end=True)
        with running(writer):
            writer.await_more()
            lab.ask(REPLICA, "CLUSTER", "FAILOVER")
            await_watched(lab, REPLICA, PRIMARY)
        check(resets(lab, PRIMARY) == 0, "a manual failover resets no client")

        await_beats(lab, REPLICA)
        writer = counter(lab, REPLICA)
        with running(writer):
            before = lab.counters(REPLICA)["cluster_disregarded"]
            lab.kill(PRIMARY)
            await_disregarded(REPLICA, before + 1)
        check(lab.info(REPLICA)["cluster_current_epoch"] == "4", "there was no other election")


def test_the_log_gets_a_thread_with_the_timeout_and_is_complete_at_the_exit():
    def has_thread():
        tasks = pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()
        return any((task / "comm").read_text() == "pollis-log\n" for task in tasks)

    with Node("--cluster-enabled", "yes", memory=300) as node, \
            Connection((NODE_IP, PORT), 20) as client:
        check(not has_thread(), "there is no log thread by default")
        client.call("CONFIG", "SET", "cluster-shard-timeout", TIMEOUT_MS)
        wait_until(has_thread, "the log thread starts")
        client.send(("SHUTDOWN", "NOSAVE"))
        check(node.process.wait(60) == 0 and "bye bye" in node.log(), "the last line is written")
