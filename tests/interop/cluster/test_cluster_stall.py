"""A data lcore that stands still: below the node timeout nobody notices, beyond it the node must be called failed, and returns."""
import contextlib
import ctypes
import glob
import os
import socket
import time

import pytest

from lab import Cluster, check, shape, stays, wait_until

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WALL = 17, 0x4206, 0x4207, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.ptrace.argtypes = [ctypes.c_long, ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p]


@contextlib.contextmanager
def data_lcore_stands_still(pid):
    """Stops one thread, as a debugger would; the control lcore runs on."""
    tids = [int(path.split("/")[4]) for path in glob.glob(f"/proc/{pid}/task/*/comm")
            if open(path, encoding="utf-8").read().startswith(("rte-worker", "lcore-worker"))]
    check(len(tids) == shape().data_lcores, f"threads of data lcores: {tids}")
    tid = tids[0]
    check(LIBC.ptrace(PTRACE_SEIZE, tid, None, None) == 0 and LIBC.ptrace(PTRACE_INTERRUPT, tid, None, None) == 0,
          f"ptrace: {os.strerror(ctypes.get_errno())}")
    os.waitpid(tid, WALL)
    try:
        yield
    finally:
        LIBC.ptrace(PTRACE_DETACH, tid, None, None)


def suspected(lab):
    return any(lab.flags(observer, 2) & {"fail", "fail?"} for observer in (1, 3))


def a_lcore_that_stands_still(lab):
    """Stopped by a debugger: below the node timeout (2 s) nobody notices. Beyond it, the node fails."""
    lab.create()
    ip, port = lab.address(2)
    with data_lcore_stands_still(lab.processes[2].pid):
        stays(lambda: not suspected(lab), "nobody takes a slow command for a dead node", 1.3, every=0)
        # Control polls the queue meanwhile, so the bus port accepts connections.
        socket.create_connection((ip, port + 10000), 0.4).close()
    check(lab.counters(2)["cluster_data_stopped"] == 0, "the watchdog was patient")
    with data_lcore_stands_still(lab.processes[2].pid):
        wait_until(lambda: "fail" in lab.flags(1, 2) and "fail" in lab.flags(3, 2), "a node whose data plane stands still is called failed", 12)
        # The others count from their first unanswered ping, which can be from the stall before.
        wait_until(lambda: "A data lcore has been unresponsive" in lab.log(2), "the watchdog says so", 12)
    wait_until(lambda: all(lab.info(i)["cluster_state"] == "ok" for i in (1, 2, 3)), "it returns", 12)
    check(lab.counters(2)["cluster_data_stopped"] == 1, "the watchdog counted one stop")


def a_command_that_sleeps(lab):
    """DEBUG SLEEP on the lcore that polls the only queue, node timeout 2 s. The node is silent meanwhile, as redis-server is."""
    lab.create()
    ip, port = lab.address(2)
    with socket.create_connection((ip, port), 10) as link:
        link.sendall(b"DEBUG SLEEP 1.3\r\n")
        stays(lambda: not suspected(lab), "nobody suspects the node within the node timeout", 2.5, every=0)
        check(link.recv(16) == b"+OK\r\n", "DEBUG SLEEP answers")
        link.sendall(b"DEBUG SLEEP 5\r\n")
        wait_until(lambda: suspected(lab), "the node is suspected before two node timeouts", 3.9)
        check(link.recv(16) == b"+OK\r\n", "DEBUG SLEEP answers")
    check(lab.counters(2)["cluster_data_stopped"] == 1, "one stall was longer than the node timeout")
    wait_until(lambda: all(lab.info(i)["cluster_state"] == "ok" for i in (1, 2, 3)), "all is well", 12)


# Both tests run alone: on busy cores a stall would last longer than the test intends.
@pytest.mark.alone
def test_a_stalled_data_lcore_fails_the_node_only_after_the_node_timeout():
    with Cluster(3) as lab:
        a_lcore_that_stands_still(lab)


@pytest.mark.alone
def test_a_slow_command_raises_suspicion_only_after_the_node_timeout():
    options = ["--cluster-node-timeout", "2000", "--enable-debug-command", "yes"]
    with Cluster(3, options=options) as lab:
        a_command_that_sleeps(lab)


def test_a_quiet_node_on_kernel_sockets_sleeps_from_tick_to_tick_until_it_has_a_replica(monkeypatch):
    """A busy machine can only lower the number of its sleeps."""
    def sleeps():
        with open(f"/proc/{pid}/task/{pid}/status", encoding="ascii") as status:
            return int(status.read().split("\nvoluntary_ctxt_switches:")[1].split()[0])

    def is_quiet_for_a_second():
        before, began = sleeps(), time.monotonic()
        time.sleep(1)
        return sleeps() - before < 50 * (time.monotonic() - began)

    monkeypatch.setenv("POLLIS_SHAPE", "kernel")
    with Cluster(2, options=["--cluster-node-timeout", "15000"]) as lab:
        pid = lab.processes[1].pid
        lab.form({1: (0, 16383)})
        wait_until(is_quiet_for_a_second, "the control lcore sleeps for longer than 20 ms", 20)
        lab.replicate(1, 2)
        wait_until(lambda: "slave" in lab.flags(1, 2), "it knows its replica", 20)
        stays_awake = (not is_quiet_for_a_second() for _ in range(30))
        assert any(stays_awake), "failovers need prompt turns"
