"""Programs that worked with earlier releases, and depend on more than newer servers promise."""
import hashlib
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


def evaluate(client, texts):
    """Returns their digests."""
    with client.pipeline(transaction=False) as pipeline:
        for text in texts:
            pipeline.eval(text, 0)
        pipeline.execute()
    return [hashlib.sha1(text.encode()).hexdigest() for text in texts]


@pytest.mark.shapes("three")
def test_scripts_from_eval_stay_up_to_a_limit():
    with Node(memory=256) as node:
        client = node.redis()

        def cached():
            return client.info("memory")["number_of_cached_scripts"]

        digests = evaluate(client, [f"return {n}" for n in range(3000)])
        check(all(client.script_exists(*digests)), "all stay, as in Redis 7.0")
        loaded = client.script_load("return 'loaded'")
        client.config_set("eval-cache-size", "2mb")
        for batch in range(40):
            check(client.evalsha(digests[7], 0) == 7, "a script that is in use stays")
            evaluate(client, [f"return '{batch} {n}'" for n in range(50)])
        wait_until(lambda: 1500 < cached() <= 2048, "about 2 MB of scripts remain")
        client.config_set("eval-cache-size", "32mb")
        client.config_set("maxmemory", "32mb")
        evaluate(client, ["return 'small node'"])
        wait_until(lambda: 750 < cached() <= 1024, "1/32 of maxmemory remains")
        evaluate(client, [f"return {n} --{'x' * 4000}" for n in range(600)])
        wait_until(lambda: cached() == 501, "500 remain, however long they are")
        check(client.evalsha(loaded, 0) == b"loaded", "a loaded script is never evicted")
