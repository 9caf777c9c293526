"""Who has been killed does nothing any more: CLIENT KILL has answered, and none of its clients' commands is carried out later. Told with redis-server
first. Their commands wait for the end of a pause, or for a lcore that is busy; their keys are several lcores'."""
import time

import pytest

from lab import NODE_IP, PORT, Node, RedisServer, check, wait_until
from wire import Wire, request

CLIENTS, ROUNDS = 12, 20


def blocked(admin):
    return int(admin.call(b"INFO", b"clients").split(b"blocked_clients:")[1].split()[0])


def kill(ids):
    return [[b"CLIENT", b"KILL", b"ID", one] for one in ids]


def connect(address):
    wires = [Wire(address) for _ in range(CLIENTS)]
    return wires, [wire.call(b"CLIENT", b"ID")[1:-2] for wire in wires]


def say(admin, calls):
    admin.send(b"".join(map(request, calls)))
    return [admin.reply() for _ in calls]


def paused(address, admin, transaction):
    """Writes that a pause has stopped; it ends right behind the kill."""
    wires, ids = connect(address)
    admin.call(b"FLUSHALL")
    admin.call(b"CLIENT", b"PAUSE", b"60000", b"WRITE")
    for number, wire in enumerate(wires):
        wire.send(request([b"MSET", b"a%d" % number, b"1", b"b%d" % number, b"2"] if number % 2 else [b"SET", b"a%d" % number, b"1"]))
    wait_until(lambda: blocked(admin) >= CLIENTS, f"all {CLIENTS} clients are paused", every=0.001)
    calls = [*kill(ids), [b"CLIENT", b"UNPAUSE"]]
    answers = say(admin, [[b"MULTI"], *calls, [b"EXEC"]] if transaction else calls)
    check(b"".join(answers).endswith(b":1\r\n" * CLIENTS + b"+OK\r\n"), f"CLIENT KILL: {answers}")
    time.sleep(0.05)
    return admin.call(b"DBSIZE")


def busy(address, admin):
    """Writes of several lcores' keys, which wait as long as one of them is busy: they run before the kill, or never."""
    wires, ids = connect(address)
    sleeper = Wire(address)
    admin.call(b"FLUSHALL")
    sleeper.send(request([b"DEBUG", b"SLEEP", b"0.1"]))
    time.sleep(0.02)
    admin.send(b"".join(map(request, [*kill(ids), [b"DBSIZE"]])))
    time.sleep(0.02)
    for number, wire in enumerate(wires):
        wire.send(request([b"MSET", *(b"%d:%d" % (number, key) for key in range(8))]))
    left = [admin.reply() for _ in range(CLIENTS + 1)][-1]
    sleeper.reply()
    time.sleep(0.05)
    return left, admin.call(b"DBSIZE")


def stories(address, who):
    admin = Wire(address)
    for transaction in (True, False):
        for _ in range(ROUNDS):
            left = paused(address, admin, transaction)
            check(left == b":0\r\n", f"{who}: clients that were killed in a pause wrote when it ended: DBSIZE {left}")
    for _ in range(ROUNDS):
        at_once, later = busy(address, admin)
        check(at_once == later, f"{who}: clients wrote after they had been killed: DBSIZE {at_once}, then {later}")


@pytest.mark.shapes("two", "three")
def test_a_killed_client_writes_nothing_more(tmp_path):
    server = RedisServer(str(tmp_path))
    with server:
        stories(("127.0.0.1", server.port), "redis-server")
    with Node("--enable-debug-command", "yes") as lab:
        stories((NODE_IP, PORT), "pollis")
        check(lab.alive(), "the node is gone")
