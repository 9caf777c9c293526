"""Stock client libraries beyond plain commands: a channel, a transaction, a pop that waits. By talk.js, talk.php and talk.rb."""
import subprocess
import threading

import pytest

from lab import NODE_IP, PORT, Node, check
from lab.client_programs import node_program, php_program, ruby_program

EXPECTED = ["news hello", "OK 2", "jobs job"]


def talk(*argv):
    with Node():
        done = subprocess.run([*argv, NODE_IP, str(PORT)], check=False, timeout=60, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        check(done.returncode == 0 and done.stdout.splitlines() == EXPECTED, f"exit status {done.returncode}: {done.stdout}")


def by_python(lab):
    client, other = lab.redis(), lab.redis()
    listener = other.pubsub(ignore_subscribe_messages=True)
    listener.subscribe(news=lambda message: heard.append(message["data"]))
    heard, popped = [], []
    listener.get_message(timeout=5)
    client.publish("news", "hello")
    listener.get_message(timeout=5)
    thread = threading.Thread(target=lambda: popped.append(other.blpop(["none", "jobs"], timeout=5)))
    thread.start()
    with client.pipeline(transaction=True) as pipe:
        check(pipe.set("a", 1).incr("a").rpush("jobs", "job").execute() == [True, 2, 1], "python3-redis: a transaction")
    thread.join(10)
    check(heard == [b"hello"] and popped == [(b"jobs", b"job")], f"python3-redis: {heard}, {popped}")


def test_python_redis_subscribes_transacts_and_blocks():
    with Node() as lab:
        by_python(lab)


@pytest.mark.parametrize("package", ["ioredis", "node-redis", "valkey-glide"])
def test_a_node_js_client_subscribes_transacts_and_blocks(package):
    talk(*node_program("talk.js"), package)


def test_ruby_redis_subscribes_transacts_and_blocks():
    talk(*ruby_program("talk.rb"))


def test_php_redis_subscribes_transacts_and_blocks():
    talk(*php_program("talk.php"))
