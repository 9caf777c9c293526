"""A node is killed while a thread waits for a frozen file system, so the process cannot end."""
import contextlib
import fcntl
import signal

import pytest

from lab import BUILD, PORT, Cluster, Connection, Down, Processes, Refusal, keeper, stays, stock, wait_until
from lab.frozen_disk import blocked_threads, frozen, own_disk
from lab.quick_election import KEY, NEVER, THIRDS, Counter, await_calm, cause, role

pytestmark = pytest.mark.long  # it needs a loop device
LOCAL = ("127.0.0.1", PORT)


@contextlib.contextmanager
def shard_on(disk, *options):
    """Node 1 has its files on the disk, and node 4 is its replica."""
    own = ["--dir", disk, *options]
    with Cluster(4, options=(*NEVER, "--enable-debug-command", "yes"), own_options=lambda who: own if who == 1 else ()) as lab:
        lab.form(THIRDS, {4: 1})
        await_calm(lab, 1, [4])
        yield lab


def is_locked(path):
    with open(path, "rb") as file, contextlib.suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return False
    return True


def await_successor(lab):
    wait_until(lambda: role(lab, 4) == b"master", "the replica is elected")
    assert cause(lab, 4) == "crash_notice"
    assert lab.alive(1)


@pytest.mark.shapes("two", "kernel")
@pytest.mark.parametrize("how", ("SIGKILL", "SIGSEGV", "the keeper too"))
def test_the_failover_does_not_wait_for_the_disk(how):
    with own_disk() as disk, shard_on(disk, "--appendonly", "yes") as lab:
        node, counter = lab.processes[1], Counter(lab.address(1))
        counter.start()
        wait_until(lambda: counter.acknowledged > 0, "writes are acknowledged")
        with frozen(disk):
            wait_until(lambda: blocked_threads(node.pid), "a thread waits for the disk")
            if how == "the keeper too":
                keeper.end([int(lab.log(1).split("the keeper is process ")[1].split()[0])], signal.SIGKILL)
            node.send_signal(signal.SIGSEGV if how == "SIGSEGV" else signal.SIGKILL)
            await_successor(lab)
            counter.join(20)
            assert isinstance(counter.error, Down) and "timed out" not in str(counter.error)
            count = wait_until(lambda: lab.ask(4, "INCR", KEY), "it serves", tolerate=(Refusal,))
            assert count - counter.acknowledged in (1, 2)
            stays(lambda: is_locked(f"{disk}/1.nodes.conf"), "the files are still the node's", 1)
        node.wait(20)
        lab.start(1)
        assert "DB loaded from append only file" in lab.log(1)
        wait_until(lambda: role(lab, 1) == b"slave" and lab.ask(1, "DEBUG", "DIGEST") == lab.ask(4, "DEBUG", "DIGEST"),
                   "the node returns as a replica", tolerate=(Down, Refusal))


@pytest.mark.parametrize("command", ("SAVE", "BGREWRITEAOF", "CLUSTER SAVECONFIG", "CLUSTER SETSLOT 1 MIGRATING {}"))
def test_it_does_not_matter_which_thread_waits(command):
    with own_disk() as disk, shard_on(disk) as lab, Connection(lab.address(1), 20) as client, frozen(disk):
        client.send(command.format(lab.cli(2, "CLUSTER", "MYID")).split())
        print(wait_until(lambda: blocked_threads(lab.processes[1].pid), "a thread waits for the disk"))
        lab.strike("kill", 1)
        await_successor(lab)


@pytest.mark.parametrize("server", ("stock", "pollis"))
def test_no_new_server_reads_the_files_before_the_last_write_is_over(server):
    """Outside a cluster, no file has a lock. redis-server keeps its port until it has ended."""
    program = stock.find(stock.DEBIAN).server if server == "stock" else f"{BUILD}/app/pollis"
    with own_disk() as disk, Processes() as processes:
        argv = [program, "--dir", disk, "--appendonly", "yes", "--save", ""]
        old = processes.serve("old", argv)
        with Connection(LOCAL, 20) as client:
            client.call("SET", "acknowledged", 1)
            with frozen(disk):
                client.send(("SET", "late", "x" * 1_000_000))
                wait_until(lambda: blocked_threads(old.pid), "a thread waits for the disk")
                old.kill()
                early = processes.start("early", argv)
                assert early.wait(40) == 1
                assert ("Address already in use" if server == "stock" else "still waits for its disk") in processes.log(early)
        old.wait(20)
        processes.serve("new", argv)
        with Connection(LOCAL, 20) as client:
            assert client.call("GET", "acknowledged") == b"1"
            assert client.call("GET", "late") in (None, b"x" * 1_000_000)
