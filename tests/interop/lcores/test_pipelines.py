"""A client that sends many commands at once about keys of several slots is answered as by redis-server, byte by byte, and others see its
commands take effect in their order."""
import random
import socket
import threading
import time

import pytest
import redis

from lab import KERNEL_IP, NODE_IP, PORT, Node, RedisServer, became, check, drawn_from, say
from lab.background import Repeating, running
from lab.pipelines import FORMS, answers, check_same
from lab.resp import request

pytestmark = [pytest.mark.core, pytest.mark.asan, pytest.mark.shapes("two", "three", "queues")]

COMMANDS, KEYS, SECONDS, SCRIPTS = 60000, 400, 3, 40


def stream(seed):
    draw = random.Random(seed)
    forms = [[command.split() for command in form.split(" & ")] for form in FORMS]

    def word(w):
        if w == "K":
            return f"key:{draw.randrange(KEYS)}"
        return str(draw.choice([draw.randrange(100), "v" * draw.choice([1, 30, 30, 300])])) if w == "V" else w

    return b"".join(request([word(w) for w in command]) for _ in range(COMMANDS) for command in draw.choice(forms))


def many(*commands):
    return b"".join(request(command.split()) if isinstance(command, str) else request(command) for command in commands)


def check_replies(redis_server):
    data = stream(drawn_from())
    ours, stock = answers((NODE_IP, PORT), data), answers(("127.0.0.1", redis_server.port), data)
    check_same(ours, stock)


def check_scripts(ours, stock):
    """Scripts that have used only their own keys so far, until a pipeline has one that needs another key."""
    draw, data = random.Random(drawn_from()), b""
    for n in range(SCRIPTS):
        script = ("eval", f"return redis.call('incr', KEYS[1]) + redis.call('incr', ARGV[1]) -- {n}", "1")
        key, other, *keys = [f"n:{draw.randrange(10**6)}" for _ in range(30)]
        data += many(*[(*script, key, key)] * 20, *[f"incr {k}" for k in keys], (*script, key, other), f"lrange {key} 0 1", f"get {other}")
    check(answers(ours, data) == answers(stock, data), "scripts in a pipeline are not answered as by redis-server")


def answers_after_the_end(address):
    """A client that sends FIN behind its last command, and listens then."""
    with socket.create_connection(address, timeout=30) as s:
        s.sendall(many(*[f"incr end:{n % 50}" for n in range(3000)]))
        s.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: s.recv(1 << 16), b""))


def moved_meanwhile(address, target_address):
    """What is left of a key that a pipeline writes while the key is on its way to a slow target."""
    client, asks = redis.Redis(*address), redis.Redis(*address)
    client.set("moves", "old")
    with socket.create_server((target_address, 0)) as target:
        mover = threading.Thread(target=lambda: say(asks, f"MIGRATE {target_address} {target.getsockname()[1]} moves 0 60000"))
        mover.start()
        link, _ = target.accept()
        with link:
            sent = link.recv(1 << 16)
            link.sendall(b"+OK\r\n")  # SELECT
            while b"RESTORE" not in sent:
                more = link.recv(1 << 16)
                assert more
                sent += more
            data = many(*[f"set m:{n} x" for n in range(40)], "mset m:1 new moves new m:2 new m:3 new", *[f"get m:{n}" for n in range(40)])
            writer = threading.Thread(target=answers, args=(address, data))
            writer.start()
            time.sleep(0.5)
            link.sendall(b"+OK\r\n")
            mover.join()
            writer.join()
    return client.get("moves")


def check_wide(redis_server):
    """Around 1024 arguments (SERVE_ARGS_MAX), which is what a group of commands has room for, alone and behind others."""
    data = b"".join(request(["set", "key:1", "v"]) * before + request(["exists", *(f"key:{i}" for i in range(size - 1))]) + request(["ping"])
                    for size in range(1020, 1028) for before in range(3))
    ours, stock = answers((NODE_IP, PORT), data), answers(("127.0.0.1", redis_server.port), data)
    check(ours == stock, f"commands of many arguments: {ours!r}, redis-server {stock!r}")


def check_order(clients):
    """A queue names jobs that are there, and of two counters the one that is raised first is never behind."""
    seen = [0, 0]
    job = iter(range(10**9))
    producer, worker, counter, reader, pauser = clients

    def produce():
        with producer.pipeline(transaction=False) as p:
            for n in (next(job) for _ in range(40)):
                p.set(f"job:{n}", n).rpush(f"queue:{n % 7}", n)
            p.execute()

    def consume():
        for queue in range(7):
            taken = worker.lpop(f"queue:{queue}", 5) or []
            for n in taken:
                check(worker.getdel(f"job:{n.decode()}") == n, f"job {n!r} is in the queue, and nowhere else")
                seen[0] += 1

    def count():
        with counter.pipeline(transaction=False) as p:
            for _ in range(30):
                for name in "abcdef":
                    p.incr(name)
            p.execute()

    def read():
        with reader.pipeline(transaction=False) as p:
            for _ in range(10):
                for name in "fedcba":
                    p.get(name)
            values = [int(v or 0) for v in p.execute()]
        rounds = [values[i:i + 6] for i in range(0, len(values), 6)]
        check(all(one == sorted(one) for one in [*rounds, *map(list, zip(*rounds))]), f"counters, each round the last one first: {rounds}")
        seen[1] += 1

    def pause():
        pauser.execute_command("CLIENT", "PAUSE", 2000, "WRITE")
        before = pauser.get("a")
        time.sleep(0.02)
        check(pauser.get("a") == before, "a write took effect in a pause")
        pauser.execute_command("CLIENT", "UNPAUSE")
        time.sleep(0.3)

    with running(*map(Repeating, (produce, consume, count, read, pause))) as failed:
        time.sleep(SECONDS)
        became(lambda: failed() or min(seen) > 100, 60)  # a busy machine needs longer
    check(min(seen) > 100, f"hardly anything was seen: {seen}")


def test_pipelines_are_answered_as_by_redis_server(tmp_path):
    with Node():
        stock = RedisServer(str(tmp_path))
        with stock:
            check_replies(stock)
            ours, its = (NODE_IP, PORT), ("127.0.0.1", stock.port)
            check_scripts(ours, its)
            check(answers_after_the_end(ours) == answers_after_the_end(its), "a client that sends no more does not hear all answers")
            left = [moved_meanwhile(address, host) for address, host in ((its, "127.0.0.1"), (ours, KERNEL_IP))]
            check(left[0] == left[1], f"a key that is written while it moves: redis-server has {left[0]}, the node {left[1]}")
            check_wide(stock)


def test_other_clients_see_a_pipeline_take_effect_in_order(tmp_path):
    stock = RedisServer(str(tmp_path))
    with stock:
        check_order([redis.Redis(port=stock.port) for _ in range(5)])  # what the node is asked for, redis-server does
    with Node() as lab:
        check_order([lab.redis() for _ in range(5)])
