"""What clients meet during a long script or a pause. Each scenario runs on Valkey first."""
import fcntl
import socket
import termios

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, wait_until
from lab.resp import fields

# A busy server accepts HELLO, so its error can tell the script to end.
PUSH_LATER = """repeat for i = 1, 1e5 do end until redis.call('INFO', 'errorstats'):find('NOPROTO')
return redis.call('RPUSH', KEYS[1], 'job')"""


def answer(client, *words):
    client.send(words)
    return str(client.receive())


def worker_that_left_pops_nothing(address, admin):
    admin.call("CONFIG", "SET", "busy-reply-threshold", 1)
    with Connection(address, 20) as worker, Connection(address, 20) as other:
        worker.send(("BLPOP", "jobs", 0))
        wait_until(lambda: fields(other.call("INFO", "clients"))["blocked_clients"] == "1", "the worker waits", every=0.01)
        admin.send(("EVAL", PUSH_LATER, 1, "jobs"))
        wait_until(lambda: answer(other, "PING").startswith("BUSY"), "the server is busy", every=0.01)
        worker.socket.shutdown(socket.SHUT_WR)
        wait_until(lambda: fcntl.ioctl(worker.socket, termios.TIOCOUTQ, bytes(4)) == bytes(4), "the FIN is acknowledged", every=0.01)
        assert answer(other, "PING").startswith("BUSY")
        assert answer(other, "HELLO", 9).startswith("NOPROTO")
        assert admin.receive() == 1
        assert admin.call("LLEN", "jobs") == 1


def demoted_primary_refuses_during_its_pause(address, admin):
    with socket.create_server((admin.socket.getsockname()[0], 0)) as primary:
        admin.call("CLIENT", "PAUSE", 600000, "WRITE")
        admin.call("REPLICAOF", *primary.getsockname())
        primary.settimeout(20)
        with primary.accept()[0]:
            for write in ("SET", "k", 1), ("BLPOP", "jobs", 0), ("FLUSHALL",):
                assert answer(admin, *write).startswith("READONLY")
            admin.call("CLIENT", "UNPAUSE")
            admin.call("REPLICAOF", "NO", "ONE")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("scenario", [worker_that_left_pops_nothing, demoted_primary_refuses_during_its_pause])
def test_a_stall_treats_clients_as_valkey_does(scenario, tmp_path):
    with Node(memory=512):
        valkey = RedisServer(str(tmp_path), version="valkey-9.1")
        with valkey:
            for address in ("127.0.0.1", valkey.port), (NODE_IP, PORT):
                with Connection(address, 20) as admin:
                    scenario(address, admin)
