"""A keeper holds no lock of its dead node, and a node notices when its keepers end."""
import fcntl
import re
import signal
import time

import pytest

from interop.network.test_keeper_stream import QUIET, follow, to_port_of
from lab import NODE_IP, OPEN, PORT, Node, Processes, keeper, stock, wait_until
from lab.loss import dropping
from lab.node import pollis_command

SEND_WAIT_S = 0.1  # for which a reply waits until its write has been transmitted


def is_unlocked(path):
    with open(path) as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


@pytest.mark.parametrize("server", ("valkey-9.1", "pollis"))
def test_a_crash_frees_an_inherited_lock_and_a_nodes_conf_outside_dir(server, tmp_path):
    """On a tap, the keeper stays for long enough to tell its end from the release of the locks."""
    locks = tmp_path / "launcher.lock", tmp_path / "nodes.conf"
    program, *eal = pollis_command("locks", "net_tap0,iface=dtap0", "(0-1)@0", 512)
    argv = [stock.find(server).server] if server != "pollis" else [
        program, "--no-shconf", "--no-telemetry", *eal, "--ip", f"{NODE_IP}/24", *OPEN, "--keeper-timeout", 60000]
    with Processes(("flock", "--no-fork", str(locks[0]))) as processes:
        process = processes.serve(server, [*argv, "--dir", processes.folder, "--cluster-enabled", "yes",
                                           "--cluster-config-file", locks[1]])
        assert not is_unlocked(locks[0])
        process.kill()
        wait_until(lambda: all(map(is_unlocked, locks)), "the locks are free")
        assert server != "pollis" or keeper.keepers_of(process.pid)


@pytest.mark.parametrize("spare_first", (False, True))
def test_the_end_of_each_keeper_is_in_the_log_and_in_info(spare_first):
    with Node(memory=512) as node:
        first = int(re.search(r"the keeper is process (\d+)", node.log())[1])
        wait_until(lambda: len(keeper.keepers_of(node.process.pid)) == 2, "both have their name")
        spare, = set(keeper.keepers_of(node.process.pid)) - {first}
        assert node.dpdk()["keepers"] == 2
        victims = sorted({"keeper": first, "spare keeper": spare}.items(), reverse=spare_first)
        for left, (name, pid) in zip((1, 0), victims):
            keeper.end([pid], signal.SIGKILL)
            wait_until(lambda: f"the {name}, process {pid}, has ended" in node.log(), "it is logged")
            assert (node.dpdk()["keepers"], node.dpdk()["keepers_missing"]) == (left, 2 - left)
            assert ("No keeper is left" in node.log()) == (left == 0)


@pytest.mark.parametrize("timeout, keepers", [("0", 0), ("100", 2)])
def test_an_orderly_stop_reports_no_lost_keeper(timeout, keepers):
    with Node("--keeper-timeout", timeout, memory=512) as node:
        assert (node.dpdk()["keepers"], node.dpdk()["keepers_missing"]) == (keepers, 0)
        node.kill(signal.SIGTERM)
        assert node.process.returncode == 0 and "new keepers" not in node.log()


def test_without_its_keepers_a_reply_waits_for_the_transmission():
    """The write exceeds the link's window. Load on the machine can only lengthen the wait."""
    with Node(*QUIET, memory=512) as node:
        client, replica = follow((NODE_IP, PORT))
        keeper.end(keeper.keepers_of(node.process.pid), signal.SIGKILL)
        wait_until(lambda: not node.dpdk().get("keepers"), "the node has noticed")
        with client, replica, dropping(to_port_of(replica)):
            began = time.monotonic()
            assert client.call("SET", "key", b"v" * 200000) == b"OK"
            assert time.monotonic() - began > 0.9 * SEND_WAIT_S
