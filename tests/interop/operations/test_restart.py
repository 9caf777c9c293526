"""kill -9 under load without a keeper, then the same command line at once: it starts, serves, and clients of the old process get RST."""
import socket
import subprocess
import time

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Node, check, die_with_parent, wait_until


def restart_under_load():
    """Returns the seconds until a client of the old process is reset."""
    with Node("--keeper-timeout", "0") as lab:
        load = subprocess.Popen(["redis-benchmark", "-h", NODE_IP, "-t", "set,get", "-c", "50", "-n", "10000000", "-q"],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                preexec_fn=die_with_parent)
        old = socket.create_connection((NODE_IP, PORT), timeout=5)
        old.sendall(b"PING\r\n")
        check(old.recv(100) == b"+PONG\r\n", "PING")
        client = lab.redis()
        wait_until(lambda: client.info("stats")["total_commands_processed"] > 10000, "it is under load")
        lab.kill()
        load.kill()
        load.wait()
        lab.start()
        check(lab.cli("PING") == b"PONG\n", "the new process serves")
        # The kernel retries a lost request with backoff; it is asked anew, and has to hear RST at once.
        resets = lab.dpdk()["resets_sent"]
        started = time.monotonic()
        try:
            old.sendall(b"PING\r\n")
            answer = old.recv(100)
            check(False, f"an unknown connection was answered with {answer!r}")
        except (ConnectionResetError, BrokenPipeError):
            pass
        waited = time.monotonic() - started
        check(lab.dpdk()["resets_sent"] > resets, "the reset came from the new process")
        return waited


def test_a_node_restarts_after_a_kill_and_resets_old_connections():
    restart_under_load()


@pytest.mark.parametrize("subcommand, kept", [("RESTART", b"1"), ("CRASH-AND-RECOVER", None)])
def test_debug_restarts_the_node_in_the_same_process(subcommand, kept):
    with Node("--enable-debug-command", "yes", "--save", "3600 1") as lab:
        client = lab.redis()
        client.set("key", "1")
        before = client.info("server")
        with socket.create_connection((NODE_IP, PORT), timeout=30) as operator:
            operator.sendall(f"MULTI\r\nDEBUG {subcommand}\r\nDISCARD\r\n".encode())
            replies = operator.makefile("rb")
            assert [replies.readline()[:1] for _ in range(3)] == [b"+", b"-", b"+"]
            operator.sendall(f"DEBUG {subcommand} 10\r\n".encode())
            wait_until(lambda: lab.log().count("Ready to accept") == 2, "the second start", 60)
        lab.space.ip("addr", "replace", f"{KERNEL_IP}/24", "dev", "dtap0")
        lab.space.ip("link", "set", "dtap0", "up")
        client = lab.redis()
        after = client.info("server")
        assert after["process_id"] == before["process_id"] and after["run_id"] != before["run_id"]
        assert client.get("key") == kept
