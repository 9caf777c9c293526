"""Commands that meet a running script or a MIGRATE give the results of redis-server.

The sleeps only make the overlap likely. Every check also holds if the commands do not overlap.
"""
import contextlib
import socket
import struct
import time

import pytest

from lab import Node, check, shape, wait_until
from lab.node import KERNEL_IP, NODE_IP
from lab.resp import Connection, Down, fields
from lab.settings import PORT

pytestmark = [pytest.mark.core, pytest.mark.asan, pytest.mark.shapes("two", "three")]

SCRIPT_S = 0.5
SPIN = f"""local start = os.clock()
while os.clock() - start < {SCRIPT_S} do end
"""


@pytest.fixture(name="connect")
def fixture_connect():
    """Starts a node. connect(n) returns a connection to data lcore n, modulo their number."""
    with Node("--enable-debug-command", "yes", "--busy-reply-threshold", "60000"), \
            contextlib.ExitStack() as stack:
        def connect(lcore):
            for _ in range(200):
                client = stack.enter_context(Connection((NODE_IP, PORT), 30))
                if (client.call("CLIENT", "ID") - 1 - lcore) % shape().data_lcores == 0:
                    return client
            raise AssertionError(f"no connection has reached lcore {lcore}")
        yield connect


def hold(client, key, script=SPIN + "return 1"):
    """Starts a script that keeps the key's slot locked."""
    client.send(("EVAL", script, 1, key))
    time.sleep(SCRIPT_S / 5)


def await_blocked(client):
    wait_until(lambda: fields(client.call("INFO", "clients"))["blocked_clients"] == "1",
               "a client is blocked")


def test_a_pipeline_runs_whole_if_its_client_closes_without_reading(connect):
    holder, client = connect(0), connect(1)
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 0, 0))
    hold(holder, "held")
    client.send(("SET", "before", 1), ("INCR", "held"), ("SET", "after", 1))
    client.close()
    holder.receive()
    wait_until(lambda: holder.call("MGET", "before", "held", "after") == [b"1"] * 3,
               "all three commands have run")


def test_blpop_is_served_first_while_another_of_its_keys_is_busy(connect):
    holder, waiter, pusher = connect(0), connect(1), connect(1)
    waiter.send(("BLPOP", "jobs", "held", 0))
    await_blocked(pusher)
    hold(holder, "held")
    pusher.send(("RPUSH", "jobs", "job"), ("LPOP", "jobs"))
    replies = [pusher.receive(), pusher.receive()]
    check(replies == [1, None], f"RPUSH and LPOP: {replies}")
    check(waiter.receive() == [b"jobs", b"job"], "BLPOP gets the element")


def test_dbsize_does_not_change_during_a_script(connect):
    holder, writer = connect(0), connect(1)
    hold(holder, "held", f"local n = redis.call('dbsize') {SPIN} return redis.call('dbsize') - n")
    writer.call("SET", "new", 1)
    added = holder.receive()
    check(added == 0, f"the script saw {added} more keys")


def test_a_request_during_a_script_does_not_see_an_expired_key(connect):
    holder, reader = connect(0), connect(0)
    holder.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    holder.call("SET", "brief", 1, "PX", 100)
    hold(holder, "held")
    time.sleep(0.15)
    check(reader.call("GET", "brief") is None, "the key has expired")


def test_a_timeout_does_not_begin_before_its_request(connect):
    holder, waiter = connect(0), connect(0)
    hold(holder, "held")
    time.sleep(SCRIPT_S / 2)
    start = time.monotonic()
    check(waiter.call("WAIT", 1, 400) == 0, "there is no replica")
    waited = time.monotonic() - start
    check(waited > 0.39, f"WAIT 1 400 returned after {waited:.3f} s")


def test_blmove_loses_nothing_while_its_destination_is_migrated(connect):
    mover, waiter, pusher = connect(0), connect(1), connect(2)
    mover.call("RPUSH", "to", "old")
    waiter.send(("BLMOVE", "from", "to", "LEFT", "RIGHT", 0))
    await_blocked(mover)
    with socket.create_server((KERNEL_IP, 0)) as listener:
        listener.settimeout(30)
        mover.send(("MIGRATE", *listener.getsockname(), "to", 0, 30000))
        target = listener.accept()[0]
        with target:
            target.settimeout(30)
            request = b""
            while b"old" not in request:
                more = target.recv(4096)
                check(more, "MIGRATE sends the value")
                request += more
                if more.endswith(b"SELECT\r\n$1\r\n0\r\n"):
                    target.sendall(b"+OK\r\n")
            pusher.send(("RPUSH", "from", "new"))
            time.sleep(0.1)
            target.sendall(b"+OK\r\n")
            replies = [mover.receive(), pusher.receive(), waiter.receive()]
    check(replies == [b"OK", 1, b"new"], f"MIGRATE, RPUSH and BLMOVE: {replies}")
    left = mover.call("LRANGE", "to", 0, -1)
    check(left == [b"new"], f"the destination has {left}")


def test_a_subscriber_gets_every_message_or_is_closed(connect):
    count, publisher, subscriber = 80, connect(0), connect(1)
    publisher.call("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0")
    subscriber.call("SUBSCRIBE", "news")
    publisher.call("EVAL", f"""local text = string.rep('x', 2^20)
for _ = 1, {count} do redis.call('publish', 'news', text) end""", 0)
    try:
        for _ in range(count):
            assert subscriber.receive()[0] == b"message"
    except Down as end:
        assert "timed out" not in str(end)
