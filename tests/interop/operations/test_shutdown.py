"""SIGTERM and SHUTDOWN: every connection gets a FIN, nothing is reset, exit status 0. SIGHUP ends nothing."""
import os
import select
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


@pytest.mark.asan
def test_shutdown_frees_the_parts_that_a_stalled_disk_has_not_taken():
    """A FIFO in place of the temporary file is a disk that takes 64 KB and then stalls."""
    with Node() as lab:
        r = lab.redis()
        r.mset({f"key:{i}": os.urandom(2000) for i in range(10000)})  # more than may be under way
        temporary = f"{lab.folder}/temp-{lab.process.pid}.rdb"
        os.mkfifo(temporary)
        with open(os.open(temporary, os.O_RDONLY | os.O_NONBLOCK), "rb") as disk:
            r.bgsave()
            check(select.select([disk], [], [], 20)[0], "the save has begun")
            wait_until(lambda: r.info("persistence")["current_save_keys_processed"] > 1500,
                       "there are more parts than jobs")
            r.shutdown(nosave=True)
            wait_until(lambda: "bye bye" in lab.log(), "the lcores have stopped")
            os.set_blocking(disk.fileno(), True)
            disk.read()
        check(lab.process.wait(timeout=30) == 0, f"exit status {lab.process.returncode}: {lab.log()}")
        check(os.listdir(lab.folder) == [], "a file is left")


@pytest.mark.asan
@pytest.mark.shapes("two")
def test_shutdown_frees_the_parts_that_a_stalled_replica_has_not_read():
    with Node("--repl-diskless-sync-delay", "0") as lab, socket.socket() as replica:
        r = lab.redis()
        r.mset({f"key:{i}": os.urandom(2000) for i in range(1000)})  # all may be under way
        replica.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        replica.connect((NODE_IP, PORT))
        replica.sendall(b"REPLCONF capa eof capa psync2\r\n")
        check(replica.recv(100) == b"+OK\r\n", "REPLCONF")
        replica.sendall(b"PSYNC ? -1\r\n")
        wait_until(lambda: r.info("replication").get("slave0", {}).get("state") == "send_bulk",
                   "the connection holds the parts of all lcores")
        r.shutdown(nosave=True, now=True)
        check(lab.process.wait(timeout=30) == 0, f"exit status {lab.process.returncode}: {lab.log()}")
