"""Who causes the load: HOTKEYS and the byte counts of CLIENT LIST beside those of Redis 8.8, and MEMORY DOCTOR."""
import contextlib
import os
import random
import re
import socket

import pytest

from lab import NODE_IP, PORT, Cluster, Connection, Node, RedisServer, Refusal, check, wait_until
from lab.lcores import one_connection_to_each_lcore

STOCK = "redis-8.8"
STARTS = ["", "METRICS", "METRICS 1", "x 1 CPU", "METRICS 0 CPU", "METRICS 3 CPU NET CPU", "METRICS x CPU", "METRICS 2 CPU", "METRICS 1 x",
          "METRICS 2 CPU x", "METRICS 2 CPU CPU", "METRICS 2 NET NET", "METRICS 1 CPU NET", "metrics 2 net cpu",
          *(f"METRICS 1 CPU {option}" for option in """COUNT, COUNT 0, COUNT 1, COUNT 64, COUNT 65, COUNT x, COUNT 1 COUNT 2, DURATION 0, DURATION x,
            DURATION 1000000, DURATION 1000001, SAMPLE 0, SAMPLE 2147483647, SAMPLE 2147483648, x 1, SLOTS, SLOTS 0, SLOTS x 1, SLOTS 2 1, SLOTS 1 x,
            SLOTS 1 16384, SLOTS 1 -1, SLOTS 2 1 1, SLOTS 1 16100, SLOTS 1 1 SLOTS 1 2, SLOTS 1 1 COUNT 3, SLOTS 16385 1, SAMPLE 2 SLOTS 1 7""".split(","))]
REQUESTS = [
    "HOTKEYS", "HOTKEYS x", "HOTKEYS GET x", "HOTKEYS GET", "HOTKEYS STOP", "HOTKEYS RESET",
    *(request for words in STARTS for request in (f"HOTKEYS START {words}", "HOTKEYS GET", "HOTKEYS STOP", "HOTKEYS RESET")),
    "HOTKEYS START METRICS 2 CPU NET", "HOTKEYS START x", "HOTKEYS RESET", "SET a 12345", "GET a", "GET absent", "LPUSH a x", "PING",
    "MSET {b}1 11 {b}2 222", "GET {b}1", "HOTKEYS GET", "HOTKEYS STOP", "HOTKEYS STOP", "GET a", "HOTKEYS GET",
    "HOTKEYS START METRICS 1 NET COUNT 1", "GET a", "GET b", "HOTKEYS GET", "HOTKEYS STOP",
    "HOTKEYS START METRICS 1 NET SLOTS 4 15495 3 1 2", "GET a", "GET b", "HOTKEYS GET", "HOTKEYS STOP",
    "HOTKEYS START METRICS 1 NET", "EVAL redis.call('get','{s}inner') 1 {s}", "HOTKEYS GET",
    "COMMAND INFO hotkeys|get hotkeys|start hotkeys|stop hotkeys|reset hotkeys|help"]


def as_map(items):
    return dict(zip(items[::2], items[1::2]))


def without_times(figures):
    """Keeps the order of the fields, and all bytes. Redis lists a key by its time only if a call has taken 1 µs."""
    for name, value in zip(figures[::2], figures[1::2]):
        if name == b"by-cpu-time-us":
            yield name, list(map(type, value)) == [bytes, int] * (len(value) // 2)
        else:
            yield name, type(value) if name.endswith((b"-us", b"-ms")) else value


def replies(address):
    with Connection(address, 60) as client:
        for request in REQUESTS:
            client.send(request.split())
            reply = client.receive()
            if isinstance(reply, Refusal):
                reply = str(reply)
            elif request == "HOTKEYS GET" and reply:
                reply = [list(without_times(figures)) for figures in reply]
            yield request, reply


def compare(ours, theirs):
    differences = [f"Pollis: {one}\nRedis:  {other}" for one, other in zip(list(replies(ours)), list(replies(theirs))) if one != other]
    check(not differences, "\n".join(differences))


def test_hotkeys_replies_as_redis(tmp_path):
    with Node():
        stock = RedisServer(str(tmp_path), version=STOCK)
        with stock:
            compare((NODE_IP, PORT), ("127.0.0.1", stock.port))


def test_hotkeys_replies_as_redis_in_a_cluster():
    with Cluster(1, stock=1, version=STOCK, options=["--cluster-require-full-coverage", "no"]) as lab:
        for who in lab.everybody():
            lab.ask(who, "CLUSTER", "ADDSLOTSRANGE", 0, 5, 7, 7, 9, 16000)
        for who in lab.everybody():
            wait_until(lambda: "cluster_state:ok" in lab.text(who, "CLUSTER", "INFO"), f"{who} serves", 60)
        compare(lab.address(1), lab.address("r1"))


@pytest.mark.shapes("two")
@pytest.mark.parametrize("keys, sample", [(100000, 1), pytest.param(1000000, 1, marks=pytest.mark.long), pytest.param(1000000, 10, marks=pytest.mark.long)])
def test_hotkeys_names_a_key_with_one_request_in_a_hundred(keys, sample):
    """Each other key is read once, and all data lcores take turns."""
    numbers = [*range(keys), *[777] * (keys // 99)]
    random.Random(1).shuffle(numbers)
    with Node("--enable-debug-command", "yes") as node, contextlib.ExitStack() as stack:
        admin = node.redis(120)
        clients = one_connection_to_each_lcore(admin, stack)
        admin.execute_command("DEBUG", "POPULATE", keys)
        clients[0].call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 64, "SAMPLE", sample)
        for turn, first in enumerate(range(0, len(numbers), 2000)):
            client, batch = clients[turn % len(clients)], numbers[first:first + 2000]
            client.send(*(["GET", f"key:{number}"] for number in batch))
            assert all(client.receive() for _ in batch)
        figures = as_map(clients[-1].call("HOTKEYS", "GET")[0])
    print({name: value[:8] if isinstance(value, list) else value for name, value in figures.items()})
    name, size, _, next_size, *rest = figures[b"by-net-bytes"]
    exact = numbers.count(777) * len(b"*2\r\n$3\r\nGET\r\n$7\r\nkey:777\r\n$9\r\nvalue:777\r\n")
    assert name == b"key:777" and len(rest) == 2 * 62
    assert size * sample == pytest.approx(exact, rel=0.02 if sample == 1 else 0.2) and size > 100 * next_size
    assert (keys, sample) != (1000000, 1) or figures[b"by-cpu-time-us"][0] == name


def test_hotkeys_ranks_a_slow_script_above_a_key_with_more_bytes():
    with Node(), Connection((NODE_IP, PORT), 60) as client:
        client.call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET")
        client.call("SET", "large", "x" * 20000)
        client.call("GET", "large")
        client.call("EVAL", "local n = 0 for i = 1, 2e7 do n = n + i end", 1, "slow")
        figures = as_map(client.call("HOTKEYS", "GET")[0])
    assert figures[b"by-cpu-time-us"][::2] == [b"slow", b"large"]
    assert figures[b"by-net-bytes"][::2] == [b"large", b"slow"] and 40000 < figures[b"by-net-bytes"][1] < 40100
    assert figures[b"total-cpu-time-user-ms"] > 0


# ---- CLIENT LIST ----

def client_fields(client):
    return dict(field.split("=", 1) for field in client.call("CLIENT", "INFO").decode().split())


def byte_counts(address):
    with Connection(address, 60) as client:
        client.call("SET", "large", "x" * 100000)
        for key in "large", "absent", "large":
            client.call("GET", key)
        return int(client_fields(client)["tot-net-out"])


@pytest.mark.shapes("kernel")
def test_client_list_counts_the_bytes_of_replies_as_redis(tmp_path):
    with Node("--unixsocket", os.path.abspath("socket")) as node:
        stock = RedisServer(str(tmp_path), version=STOCK)
        with stock:
            assert byte_counts((NODE_IP, PORT)) == byte_counts(("127.0.0.1", stock.port))
        with socket.socket(socket.AF_UNIX) as local:
            local.connect("socket")
            local.sendall(b"PING\r\n")
            assert local.recv(7) == b"+PONG\r\n"
            assert [client["tot-net-out"] for client in node.redis().client_list() if "U" in client["flags"]] == ["7"]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_count_goes_beyond_4_gb():
    size, count = 1 << 22, 1030
    with Node(), Connection((NODE_IP, PORT), 60) as client:
        client.call("SETRANGE", "large", size - 1, "x")
        for _ in range(count):
            client.call("GET", "large")
        assert int(client_fields(client)["tot-net-out"]) == len(f":{size}\r\n") + count * (len(f"${size}\r\n\r\n") + size)


# ---- MEMORY DOCTOR ----

def test_the_doctor_names_each_large_part_and_its_client():
    def finds(pattern):
        wait_until(lambda: re.search(pattern, doctor()), lambda: f"{pattern} is in: {doctor()}", 60)

    def doctor():
        return admin.call("MEMORY", "DOCTOR").decode()

    with Node("--enable-debug-command", "yes"), Connection((NODE_IP, PORT), 60) as admin:
        admin.call("DEBUG", "POPULATE", 10000, "key", 1000)
        assert doctor() == "No memory problems were found.\n"
        for finding, requests in (
                ("Big client buffers for replies", [["MGET", *["key:1"] * 1000]] * 40),
                ("Big client buffers for requests", [["MULTI"], *[["SET", "a", "x" * 10000]] * 1000]),
                ("Watched keys and subscriptions", [["WATCH", f"{number:05000}"] for number in range(2000)])):
            with Connection((NODE_IP, PORT), 60) as client:
                number = client.call("CLIENT", "ID")
                client.send(*requests)
                finds(rf"{finding}.*: [\d.]+M, of which the client id={number} has [\d.]+M\. Look")
                assert "Other buffers" not in doctor()
            wait_until(lambda: finding not in doctor(), "the finding ends with the client", 60)
        for number in range(100):
            admin.call("SCRIPT", "LOAD", f"return {number} -- {'x' * 100000}")
        finds("The code of scripts")
        admin.call("SCRIPT", "FLUSH")
        admin.call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 10000)
        admin.send(*[["EXISTS", *["k" * 120] * 30]] * 3000)
        assert not any(admin.receive() for _ in range(3000))
        finds("Other buffers")
        admin.call("CONFIG", "SET", "maxmemory", "5mb")
        finds("exceeds maxmemory")
