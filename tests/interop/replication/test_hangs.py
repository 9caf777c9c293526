"""A primary whose disk or helper thread hangs is replaced, as Valkey is when its one thread hangs.

The cases with Valkey in the node's place are the control.
"""
import contextlib
import select
import socket
import time

import pytest

from lab import PORT, Cluster, Connection, Down, Processes, Refusal, aof, check, stays, wait_until
from lab.background import running
from lab.counter import PinnedCounter
from lab.network import SLOTS
from lab.shared import HOST_IP, HOST_IP6, Host
from lab.sync_shard import ALWAYS, EVERYSEC, sync_shard
from lab.tls import Certificates

VALKEY = "valkey-9.1"
SERVERS = [pytest.param(VALKEY, marks=pytest.mark.long), "pollis"]
TIMEOUT_S = 2
TLS_PORT = 6380
BEATS = ("--cluster-shard-timeout", "1000")
LOG = ["EVAL_RO", "redis.log(redis.LOG_WARNING, 'a line')", "0"]
HANGS = {  # the directives, and the primary's files that hang
    "everysec": (EVERYSEC, "appendonlydir*"),
    "always": (ALWAYS, "appendonlydir*"),
    "nodes.conf": ((), "nodes.conf*"),
    "log": ((), "log"),
    "all": (EVERYSEC, "*"),
}


@pytest.fixture
def disk(tmp_path):
    return aof.Disk(tmp_path)


@contextlib.contextmanager
def shard(server, disk, *options):
    """Yields the cluster, a primary and its replica. Two more primaries vote."""
    counts = (0, 4) if server == VALKEY else (4, 0) if BEATS[0] in options else (2, 2)
    with Cluster(*counts, ["--repl-diskless-sync-delay", "0", *options], version=VALKEY,
                 prefix_command=disk.prefix) as lab:
        primary, replica, first, second = lab.everybody()
        lab.form({primary: (2, SLOTS - 1), first: (0, 0), second: (1, 1)}, {replica: primary})
        yield lab, primary, replica


def is_primary(lab, who):
    return lab.ask(who, "ROLE")[0] == b"master"


def follows(lab, who):
    return "master_link_status:up" in lab.text(who, "INFO", "replication")


def writer(lab, who):
    return PinnedCounter(Connection(lab.address(who), 60), "count", 0.002, (Down, Refusal))


def is_replaced(server, disk, options, files):
    with shard(server, disk, *options) as (lab, primary, replica), \
            running(counter := writer(lab, primary)), Connection(lab.address(primary), 60) as admin:
        counter.await_more()
        began = time.monotonic()
        disk.order("hang", f"*/{primary}.{files}")
        if not files.startswith("appendonlydir"):
            admin.send(LOG, ["CLUSTER", "SAVECONFIG"])
        wait_until(lambda: is_primary(lab, replica), "the replica takes over")
        print(f"replaced after {(took := time.monotonic() - began):.2f} s")
        check(took >= TIMEOUT_S, "but not before the node timeout")
        kept = wait_until(lambda: int(lab.ask(replica, "GET", "count")), "it serves", tolerate=(Refusal,))
        stays(lambda: counter.value <= kept, "it has every acknowledged write", 0.3)
        disk.withdraw("hang")
        wait_until(lambda: follows(lab, primary) and lab.flags(replica, primary) == {"slave"},
                   "the old primary returns as a replica")
        check(lab.ask(primary, "PING") == b"PONG", "and answers")
        check(server == VALKEY or files in ("log", "*") or counter.value <= kept,
              "a node that could learn of the failover has dropped its held replies")


@pytest.mark.parametrize("hang", HANGS)
@pytest.mark.parametrize("server", SERVERS)
def test_a_primary_with_a_hung_file_is_replaced(server, hang, disk):
    is_replaced(server, disk, *HANGS[hang])


@pytest.mark.parametrize("policy", (EVERYSEC, ALWAYS), ids=("everysec", "always"))
def test_the_shard_timeout_changes_nothing(policy, disk):
    is_replaced("pollis", disk, (*policy, *BEATS), "*")


@pytest.mark.parametrize("options, voters", [(EVERYSEC, 2), (ALWAYS, 0), ((*ALWAYS, *BEATS), 2)],
                         ids=("everysec", "always-alone", "always-beats"))
def test_a_sync_shard_replaces_it_and_loses_nothing(options, voters, disk):
    with sync_shard(*options, voters=voters, timeout_ms=TIMEOUT_S * 1000,
                    prefix_command=disk.prefix) as members, members.load():
        primary, *replicas = members.settle()
        began = time.monotonic()
        disk.order("hang", f"*/{primary}.[an]*")  # all but the log
        wait_until(lambda: any(is_primary(members.lab, who) for who in replicas), "a replica takes over")
        print(f"replaced after {(took := time.monotonic() - began):.2f} s")
        check(took >= TIMEOUT_S, "but not before the node timeout")
        members.recovers()
        disk.withdraw("hang")
        members.settle()


@pytest.mark.parametrize("server", SERVERS)
def test_a_stall_of_7_s_causes_no_failover_with_the_default_timeout(server, disk):
    beats = BEATS if server != VALKEY else ()
    with shard(server, disk, *ALWAYS, *beats, "--cluster-node-timeout", "15000") as (lab, primary, replica), \
            running(counter := writer(lab, primary)):
        disk.order("hang", f"*/{primary}.*")
        stays(lambda: lab.flags(replica, primary) == {"master"}, "it is not suspected", 7)
        disk.withdraw("hang")
        counter.await_more()


@pytest.mark.parametrize("server", SERVERS)
def test_a_slow_disk_and_hangs_for_which_nobody_waits_cause_no_failover(server, disk):
    timeout_s = 3
    with shard(server, disk, *EVERYSEC, "--repl-ping-replica-period", "1",
               "--cluster-node-timeout", f"{timeout_s}000") as (lab, primary, replica):
        def is_not_suspected(what):
            stays(lambda: lab.flags(replica, primary) == {"master"}, what, 2 * timeout_s)

        disk.order("hang", f"*/{primary}.appendonlydir*")
        is_not_suspected("a node without writes needs no disk")
        disk.order("hang", "*/temp-*.rdb")
        with running(counter := writer(lab, primary)):
            disk.order("stall")
            lab.ask(primary, "BGSAVE")
            is_not_suspected("BGSAVE and the syncs of everysec may hang")
            check("rdb_bgsave_in_progress:1" in lab.text(primary, "INFO"), "the save does hang")
            counter.await_more()
            disk.withdraw("stall")
            lab.ask(primary, "CONFIG", "SET", "appendfsync", "always")
            disk.order("slow")
            is_not_suspected("each sync takes a second")
            counter.await_more()
            disk.withdraw("hang")


@contextlib.contextmanager
def standalone(server, count, disk, *options):
    with Cluster(*((0, count) if server == VALKEY else (count, 0)),
                 ["--cluster-enabled", "no", "--repl-diskless-sync-delay", "0", *options],
                 version=VALKEY, prefix_command=disk.prefix) as lab:
        yield lab, *lab.everybody()


@pytest.mark.parametrize("hang", ("always", "all"))
@pytest.mark.parametrize("server", SERVERS)
def test_sentinel_replaces_it(server, hang, disk, tmp_path):
    options, files = HANGS[hang]
    with standalone(server, 2, disk, *options) as (lab, primary, replica), Processes() as processes:
        ip, port = lab.address(primary)
        lab.ask(replica, "REPLICAOF", ip, port)
        wait_until(lambda: follows(lab, replica), "the replica is in sync")
        (config := tmp_path / "sentinel.conf").write_text(
            f"sentinel monitor shop {ip} {port} 1\nsentinel down-after-milliseconds shop 3000\n")
        processes.serve("sentinel", ["redis-server", config, "--sentinel"], "+slave")
        with running(counter := writer(lab, primary)), Connection(lab.address(primary), 60) as admin:
            counter.await_more()
            began = time.monotonic()
            disk.order("hang", f"*/{primary}.{files}")
            admin.send(LOG)
            wait_until(lambda: is_primary(lab, replica), "Sentinel promotes the replica", tolerate=(Down,))
            print(f"replaced after {time.monotonic() - began:.2f} s")
            disk.withdraw("hang")
            check(lab.ask(primary, "PING") == b"PONG", "the old primary answers again")


def await_held_ping(probe):
    def is_held():
        probe.send(["PING"])
        if not select.select([probe.socket], [], [], 1)[0]:
            return True
        check(probe.receive() == b"PONG", "PING never fails")
        return False

    wait_until(is_held, "PING gets no answer")


@pytest.mark.parametrize("server", SERVERS)
def test_ping_waits_while_the_last_save_hangs(server, disk):
    with standalone(server, 1, disk) as (lab, node), Connection(lab.address(node), 20) as admin, \
            Connection(lab.address(node), 20) as probe:
        disk.order("hang", "*/temp-*.rdb")
        admin.send(["SHUTDOWN", "SAVE"])
        await_held_ping(probe)
        disk.withdraw("hang")
        check(lab.processes[node].wait(20) == 0, "the node ends in order")


@pytest.mark.parametrize("thread", ("TLS thread", "routes"))
def test_ping_waits_while_a_network_thread_hangs(thread, disk):
    """Each thread is given something to write to a hung log."""
    with Host() as host:
        host.start(argv=[*disk.prefix, *host.pollis("--tls-port", str(TLS_PORT), *Certificates().directives())])
        with Connection((HOST_IP, PORT), 20) as probe:
            check(probe.call("PING") == b"PONG", "the node answers")
            disk.order("hang", host.log_path)
            if thread == "TLS thread":
                with socket.create_connection((HOST_IP, TLS_PORT), 20) as plain:
                    plain.sendall(b"PING without TLS\r\n")
            else:
                host.space.ip("addr", "del", f"{HOST_IP6}/64", "dev", "eth0")
            await_held_ping(probe)
            disk.withdraw("hang")
            check(probe.receive() == b"PONG", "the reply follows when the thread goes on")
