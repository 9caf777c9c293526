"""What clients see of the lock of each slot."""
import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import NODE_IP, PORT, Connection, Node, Refusal, check, shape, wait_until
from lab.pipelines import FORMS

pytestmark = [pytest.mark.core, pytest.mark.asan, pytest.mark.shapes("two", "queues")]

ANSWER_S, CONNECTS_MAX = 60, 200
HOLD_MS = (500, 2000, 8000, 30000)  # a busy machine needs the longer attempts
HOLD = """local t = redis.call('time')
local ends, stop = t[1] * 1000 + t[2] / 1000 + ARGV[1], os.clock() + ARGV[1] / 1000
redis.call('set', KEYS[1], 'during')
redis.log(redis.LOG_WARNING, 'held for ' .. ARGV[1] .. ' ms')
while os.clock() < stop do end
redis.call('set', KEYS[1], 'after')
return ends"""
PUSHES = {b"rpush": ("RPUSH", "list", 0), b"lpush": ("LPUSH", "list", 0),
          b"linsert": ("LINSERT", "list", "BEFORE", 0, 0)}
BATCHES, DEPTH = 100, 10
DECLARED = "return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])"
UNDECLARED = "return redis.call('incr', ARGV[1]) + redis.call('incr', ARGV[2])"


@pytest.fixture
def node(monkeypatch):
    """A node with several data lcores. node.connect(n) connects to one of them, from 0."""
    if shape().data_lcores == 1:
        monkeypatch.setenv("POLLIS_SHAPE", "three")
    lcores = shape().data_lcores
    with Node("--busy-reply-threshold", "3600000") as lab, contextlib.ExitStack() as stack:
        def connect(lcore):
            for _ in range(CONNECTS_MAX):
                client = stack.enter_context(Connection((NODE_IP, PORT), ANSWER_S))
                if (client.call("CLIENT", "ID") - 1 - lcore) % lcores == 0:  # IDs go by lcore
                    return client
            raise AssertionError(f"no connection reaches lcore {lcore}")

        lab.connect = connect
        yield lab


def is_served_beside_a_script(node, clients, hold_ms):
    """Returns False if the script ended before the client of another slot had all its replies."""
    holder, reader, neighbour, other = clients
    other.call("SET", "free", 0)
    holder.send(("EVAL", HOLD, 1, "{held}key", hold_ms))
    wait_until(lambda: f"held for {hold_ms} ms" in node.log(), "the script has begun", ANSWER_S)
    reader.send(("GET", "{held}key"), ("GET", "free"))
    neighbour.send(("MGET", "free", "{held}absent"))
    for n in range(1, 11):
        check(other.call("INCR", "free") == n, "INCR")
    seconds, us = map(int, other.call("TIME"))
    in_time = seconds * 1000 + us / 1000 < holder.receive()
    replies = [reader.receive(), reader.receive(), neighbour.receive()]
    check(replies[0] == b"after", f"a client has seen the middle of a script: {replies}")
    check(not in_time or replies[1:] == [b"10", [b"10", None]], f"they did not wait: {replies}")
    return in_time


def test_a_script_delays_only_the_clients_of_its_slot(node):
    clients = [node.connect(lcore) for lcore in (0, 1, 1, 1)]
    check(any(is_served_beside_a_script(node, clients, ms) for ms in HOLD_MS),
          "a client of another slot and lcore waits for the script")


def push(client, event):
    """Returns the event for each length that the list had after one of the client's commands."""
    lengths = []
    for _ in range(BATCHES):
        client.send(*[PUSHES[event]] * DEPTH)
        lengths += [client.receive() for _ in range(DEPTH)]
    return dict.fromkeys(lengths, event)


def test_the_events_of_a_key_arrive_in_the_order_of_its_writes(node):
    """The replies tell the order: each write makes the list one element longer."""
    writers = [node.connect(n) for n in range(len(PUSHES))]
    listeners = [node.connect(n) for n in range(shape().data_lcores)]
    writers[0].call("RPUSH", "list", 0)
    writers[0].call("CONFIG", "SET", "notify-keyspace-events", "Kl")
    for listener in listeners:
        listener.call("SUBSCRIBE", "__keyspace@0__:list")
    events = {}
    with ThreadPoolExecutor(len(writers)) as pool:
        for own in pool.map(push, writers, PUSHES):
            events.update(own)
    written = [events[length] for length in range(2, 2 + len(PUSHES) * BATCHES * DEPTH)]
    for listener in listeners:
        for n, event in enumerate(written):
            message = listener.receive()
            check(message[2] == event, f"event {n} is {message}, but the write was {event}")


def ordinary_commands():
    """Yields commands about many slots."""
    keys = (f"key:{n % 50}" for n in range(10**6))
    for form in FORMS:
        for command in form.split(" & ") if form != "dbsize" else ():
            yield [next(keys) if word == "K" else word for word in command.split()]
    yield from (("WATCH", "a", "b"), ("MULTI",), ("INCR", "c"), ("INCR", "d"), ("EXEC",),
                ("EVAL", DECLARED, 2, "a", "b"), ("EVAL", UNDECLARED, 0, "c", "d"),
                ("SET", "brief", 1, "PX", 1), ("COPY", "a", "e", "REPLACE"), ("SCAN", 0),
                ("SUNIONSTORE", "f", "g", "h"), ("PUBLISH", "channel", "text"), ("INFO",))


def test_ordinary_commands_enter_no_barrier(node):
    """Clients take turns: a command that finds its slot busy for long may use the barrier."""
    clients, commands = [node.connect(n) for n in range(4)], list(ordinary_commands())
    before = node.dpdk()["barriers"]
    for client, pusher in zip(clients, clients[1:] + clients[:1]):
        client.send(*commands)
        replies = [client.receive() for _ in commands]
        check(not any(isinstance(reply, Refusal) for reply in replies[-13:]), f"{replies[-13:]}")
        client.send(("BLMOVE", "jobs", "done", "LEFT", "LEFT", 0))
        wait_until(lambda: b"blocked_clients:1" in pusher.call("INFO", "clients"), "it blocks")
        pusher.call("RPUSH", "jobs", "job")
        check(client.receive() == b"job", "BLMOVE is served")
    check(node.dpdk()["barriers"] == before, "a command has entered the barrier")
    clients[0].call("KEYS", "*")
    check(node.dpdk()["barriers"] > before, "the barrier of KEYS is not counted")
