"""SIGTERM and SHUTDOWN: every connection gets a FIN, nothing is reset, exit status 0. SIGHUP ends nothing."""
import os
import signal
import socket

import pytest

from lab import NODE_IP, PORT, Node, check, wait_until


def connections(count):
    out = []
    for _ in range(count):
        s = socket.create_connection((NODE_IP, PORT), timeout=5)
        s.sendall(b"PING\r\n")
        check(s.recv(100) == b"+PONG\r\n", "PING")
        out.append(s)
    return out


@pytest.mark.core
@pytest.mark.asan
def test_sigterm_and_shutdown_close_every_connection_with_a_fin():
    with Node() as lab:
        lab.process.send_signal(signal.SIGHUP)  # redis-server ignores it
        clients = connections(100)
        lab.process.send_signal(signal.SIGTERM)
        try:  # it drains: who comes now is reset, and not told that there are too many
            with socket.create_connection((NODE_IP, PORT), timeout=5) as late:
                check(late.recv(100) in (b"", b"+PONG\r\n"), "nothing is said to who comes late")
        except OSError:
            pass
        for s in clients:
            check(s.recv(100) == b"", "FIN, not data")
            s.close()
        check(lab.process.wait(timeout=10) == 0, f"exit status {lab.process.returncode}: {lab.log()}")
        lab.start()
        clients = connections(3)
        clients[0].sendall(b"SHUTDOWN NOSAVE\r\n")
        for s in clients:
            check(s.recv(100) == b"", "FIN, not data")
            s.close()
        check(lab.process.wait(timeout=10) == 0, f"exit status {lab.process.returncode}: {lab.log()}")
        print("shutdown: 103 connections closed in order")


@pytest.mark.asan
@pytest.mark.shapes("three")
def test_shutdown_nosave_ends_a_background_save_and_leaves_no_file():
    """As redis-server, which kills its child and removes the temporary file."""
    with Node("--rdb-key-save-delay", "10000") as lab:
        r = lab.redis()
        r.mset({f"key:{i}": b"v" * 10 * i for i in range(2000)})
        r.bgsave()
        wait_until(lambda: r.info("persistence")["current_save_keys_processed"] > 0, "keys are taken")
        r.shutdown(nosave=True)
        check(lab.process.wait(timeout=10) == 0, f"exit status {lab.process.returncode}: {lab.log()}")
        check(not any(name.endswith(".rdb") for name in os.listdir(lab.folder)), "a file is left")
