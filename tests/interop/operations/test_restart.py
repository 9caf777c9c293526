"""kill -9 under load, then the same command line at once: it starts, serves, and clients of the old process get RST."""
import socket
import subprocess
import time

from lab import NODE_IP, PORT, Node, check, die_with_parent, wait_until


def restart_under_load():
    """Returns the seconds until a client of the old process is reset."""
    with Node() as lab:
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
