"""Messages between lcores keep one order and little memory, and everyday commands stop no lcore."""
import contextlib
import time

import pytest

from lab import SHAPES, Node, Refusal, wait_until
from lab.lcores import one_connection_to_each_lcore

MB = 1 << 20


@pytest.fixture
def three(monkeypatch):
    """A client, and a function that returns a new connection to each of three data lcores."""
    monkeypatch.setenv("POLLIS_LCORES", SHAPES["three"].lcores())
    with Node("--enable-debug-command", "yes", "--client-output-buffer-limit", "pubsub 0 0 0",
              "--notify-keyspace-events", "KA") as node, contextlib.ExitStack() as connections:
        admin = node.redis()
        yield admin, lambda: one_connection_to_each_lcore(admin, connections)


def replies(link, count):
    return [link.receive() for _ in range(count)]


def test_subscribers_of_a_channel_see_one_order_without_a_barrier(three):
    admin, connect = three
    publishers, subscribers = connect(), connect()
    barriers = admin.info("dpdk")["barriers"]
    for link in subscribers:
        link.call("SUBSCRIBE", "news", "other")
    for batch in range(20):
        for number, link in enumerate(publishers):
            link.send(*(("PUBLISH", "news", f"{number} {batch} {i}") for i in range(100)))
    assert all(replies(link, 2000) == [3] * 2000 for link in publishers)
    first, *others = (replies(link, 6001) for link in subscribers)
    assert others == [first, first]
    for command in ("LATENCY LATEST", "LATENCY HISTOGRAM", "SLOWLOG LEN", "SLOWLOG GET", "ROLE",
                    "LASTSAVE", "PUBSUB CHANNELS"):
        publishers[1].call(*command.split())
    subscribers[0].call("UNSUBSCRIBE")
    subscribers[1].close()
    wait_until(lambda: admin.pubsub_numsub("news") == [(b"news", 1)], "two have left")
    assert admin.info("dpdk")["barriers"] == barriers


def test_the_events_of_a_key_keep_their_order_through_a_stall(three):
    _, connect = three
    (writer, deleter, sleeper), subscriber = connect(), connect()[2]
    subscriber.call("SUBSCRIBE", "__keyspace@0__:key")
    sleeper.send(("DEBUG", "SLEEP", 1))
    writer.send(*[("MULTI",), ("SET", "key", 1), ("EXEC",)] * 3000)
    replies(writer, 9000)
    deleter.call("DEL", "key")
    assert [event for _, _, event in replies(subscriber, 3001)] == [b"set"] * 3000 + [b"del"]


@pytest.mark.long
def test_memory_stays_level_under_a_flood_of_events(three):
    admin, connect = three
    key = "k" * 200
    writer, *subscribers = connect()
    for link in subscribers:
        link.call("SUBSCRIBE", f"__keyspace@0__:{key}")
    before = admin.info("memory")["used_memory"]
    for _ in range(40):
        writer.send(*[("SET", key, 1)] * 5000)
        for link in (writer, *subscribers):
            replies(link, 5000)
    assert admin.info("memory")["used_memory_peak"] < before + 8 * MB


@pytest.mark.long
def test_a_burst_of_80_mb_reaches_a_subscriber_without_a_limit(three):
    _, connect = three
    publisher, subscriber, _ = connect()
    subscriber.call("SUBSCRIBE", "news")
    publisher.call("EVAL", f"for i = 1, 80 do redis.call('publish', 'news', ('x'):rep({MB} + i)) end", 0)
    assert [len(subscriber.receive()[2]) - MB for _ in range(80)] == list(range(1, 81))


def test_a_barrier_that_waits_for_a_script_holds_up_no_other_lcore(three):
    """Without the limit, the transaction would wait until the script is busy, and be refused."""
    _, connect = three
    scripter, asker, other = connect()
    scripter.send(("EVAL", "while true do end", 1, "key"))
    time.sleep(0.1)  # the sleeps make the overlap likely; the test also holds without it
    other.send(("DEBUG", "SLEEP", 0.2))
    time.sleep(0.1)
    asker.send(("KEYS", "none"))
    other.send(("MULTI",), ("INCR", "free"), ("EXEC",))
    assert replies(other, 4)[3] == [1]
    wait_until(lambda: other.call("SCRIPT", "KILL"), "the script is killed", tolerate=(Refusal,))


def test_a_quoted_inline_command_behind_a_busy_slot_keeps_its_arguments(three):
    admin, connect = three
    scripter, writer, _ = connect()
    scripter.send(("EVAL", "local t = os.clock() repeat until os.clock() > t + 0.2", 1, "k"))
    time.sleep(0.05)
    writer.socket.sendall(b'PING\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n1\r\nSET "j" "a b"\r\n')
    assert replies(writer, 3) == [b"PONG", b"OK", b"OK"] and admin.get("j") == b"a b"
