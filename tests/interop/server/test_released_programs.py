"""Programs that worked with earlier releases, and depend on more than newer servers promise."""
import tempfile

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, check, say, stock, wait_until

LONG_MAX = 2**63 - 1
NOW = "local function now() local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 end "
BOUND = "assert(os.clock() - began < 20, 'time stands still') "
AWAITS_TIME = (f"{NOW} local began, first = os.clock(), now() "
               f"while now() < first + 150 do {BOUND} end return 1")
AWAITS_TTL = ("local began = os.clock() redis.call('set', KEYS[1], 'v', 'px', 150) "
              f"while redis.call('pttl', KEYS[1]) > 0 do {BOUND} end "
              "redis.call('set', KEYS[2], 'v', 'px', 100000) "
              "return {redis.call('get', KEYS[1]), "
              "redis.call('pexpiretime', KEYS[2]) - redis.call('pexpiretime', KEYS[1])}")


@pytest.mark.parametrize("version", stock.CURRENT)
def test_a_script_that_waits_for_time_ends_on_a_stock_server(version):
    with (tempfile.TemporaryDirectory() as folder,
          RedisServer(folder, "--busy-reply-threshold", "100", version=version) as client):
        check(client.eval(AWAITS_TIME, 0) == 1, "the script ends")


def test_time_moves_on_in_a_long_script():
    with Node(memory=256) as node:
        client = node.redis(socket_timeout=60)
        check(client.eval(AWAITS_TIME, 0) == 1, "a script that waits for TIME ends")
        value, later_ms = client.eval(AWAITS_TTL, 2, "early", "late")
        check(value == b"v", "no key expires during a script")
        check(later_ms >= 100000, f"a late TTL counts from its command: {later_ms}")


def test_the_greatest_timeout_means_for_ever():
    with Node(memory=256) as node:
        client = node.redis()
        cases = [(f"XREAD BLOCK {LONG_MAX} STREAMS s $", "XADD s 1-1 f v",
                  [[b"s", [[b"1-1", [b"f", b"v"]]]]]),
                 (f"BLPOP l {LONG_MAX // 1000}", "RPUSH l v", [b"l", b"v"])]
        for waits, wakes, reply in cases:
            with Connection((NODE_IP, PORT)) as waiter:
                waiter.send(waits.split())
                wait_until(lambda: client.info("clients")["blocked_clients"] == 1, f"{waits} waits")
                say(client, wakes)
                check(waiter.receive() == reply, waits)


def test_wait_accepts_the_greatest_timeout(tmp_path):
    with Node(memory=256) as node, Connection((NODE_IP, PORT)) as waiter:
        client = node.redis()
        waiter.call("SET", "k", "v")
        check(waiter.call("WAITAOF", 0, 0, LONG_MAX) == [0, 0], "WAITAOF has nothing to wait for")
        waiter.send(("WAIT", 1, LONG_MAX))
        wait_until(lambda: client.info("clients")["blocked_clients"] == 1, "WAIT waits")
        with RedisServer(str(tmp_path), "--replicaof", NODE_IP, str(PORT)):
            check(waiter.receive() == 1, "it ends when a replica has the write")
