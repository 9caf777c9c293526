"""Each class of client-output-buffer-limit limits only its own clients, and no snapshot."""
import os

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, wait_until
from lab.resp import fields

COUNT = 200
VALUE = os.urandom(40000).hex().encode()  # 16 MB in all, which is more than sockets hold


def limit(admin, limits):
    admin.call("CONFIG", "SET", "client-output-buffer-limit", limits)


def write(admin, command):
    for number in range(COUNT):
        admin.call(command, number, VALUE)


def monitor_is_normal(address, admin):
    limit(admin, "normal 0 0 0 pubsub 1mb 0 0")
    with Connection(address, 20) as monitor:
        monitor.call("MONITOR")
        write(admin, "SET")
        assert all(VALUE in monitor.receive() for _ in range(COUNT))
    limit(admin, "normal 1mb 0 0 pubsub 0 0 0")
    with Connection(address, 20) as monitor:
        monitor.call("MONITOR")
        write(admin, "SET")
        wait_until(lambda: fields(admin.call("INFO", "stats"))["client_output_buffer_limit_disconnections"] == "1", "the monitor is closed")


def subscriber_is_not_normal(address, admin):
    limit(admin, "normal 1mb 0 0 pubsub 0 0 0")
    with Connection(address, 20) as subscriber:
        subscriber.call("PSUBSCRIBE", "*")
        write(admin, "PUBLISH")
        assert all(subscriber.receive()[3] == VALUE for _ in range(COUNT))


def snapshot_is_no_output(address, admin):
    limit(admin, "replica 64kb 0 0")
    admin.call("CONFIG", "SET", "repl-backlog-size", "16kb", "repl-diskless-sync-delay", 0)
    with Connection(address, 20) as replica:
        replica.call("REPLCONF", "capa", "eof")
        replica.send(("PSYNC", "?", -1))
        assert b"+FULLRESYNC" in replica.line()
        mark = replica.line().partition(b"$EOF:")[2]
        assert len(mark) == 40
        while mark not in replica.buffer:
            replica.buffer = replica.buffer[-len(mark):]
            replica.more()


@pytest.mark.parametrize("scenario", [monitor_is_normal, subscriber_is_not_normal, snapshot_is_no_output])
def test_a_queue_has_only_the_limit_of_its_class(scenario, tmp_path):
    with Node(memory=512):
        valkey = RedisServer(str(tmp_path), version="valkey-9.1")
        with valkey:
            for address in ("127.0.0.1", valkey.port), (NODE_IP, PORT):
                with Connection(address, 20) as admin:
                    write(admin, "SET")
                    scenario(address, admin)
