"""Scripts in cluster mode beside a redis-server, each of them with half of the slots: which keys a script may use, declared or not, by its first line."""
import socket
import tempfile

from lab import Node, RedisServer, check, say, wait_until

OPTIONS = ("--cluster-enabled", "yes", "--cluster-require-full-coverage", "no")
LUA, ANY_SLOT, NO_CLUSTER = "#!lua\n", "#!lua flags=allow-cross-slot-keys\n", "#!lua flags=no-cluster\n"
GET = "return redis.call('get', '%s')"
# Here: bar, hello (of another slot, and with three data lcores of another lcore). Elsewhere: foo.
CALLS = [
    ("EVAL", GET % "bar", 0), ("EVAL", GET % "foo", 0), ("EVAL", GET % "foo", 1, "bar"), ("EVAL", GET % "hello", 1, "bar"),
    ("EVAL", LUA + GET % "hello", 1, "bar"), ("EVAL", LUA + GET % "bar", 1, "bar"), ("EVAL", LUA + GET % "hello", 0),
    ("EVAL", LUA + "redis.call('get', 'bar') " + GET % "hello", 0), ("EVAL", ANY_SLOT + GET % "hello", 1, "bar"), ("EVAL", ANY_SLOT + GET % "foo", 1, "bar"),
    ("EVAL", NO_CLUSTER + "return 1", 0), ("EVAL", "return 1", 2, "bar", "hello"), ("EVAL", "return 1", 1, "foo"),
    ("EVAL", ANY_SLOT + "return 1", 2, "bar", "hello"), ("EVAL", "return redis.call('mget', 'bar', 'hello')", 0),
    ("EVAL", "return redis.pcall('mget', 'bar', 'hello')", 1, "bar"), ("EVAL", "return redis.call('dbsize')", 0), ("EVAL_RO", LUA + "return 1", 0),
    ("EVAL", "return redis.call('cluster', 'reset')", 0), ("EVAL", "return redis.call('spublish', 'foo', 'b')", 0), ("FCALL", "none", 1, "foo"),
    ("EVAL", "redis.call('set', 'bar', 1) redis.call('set', 'hello', 2) return redis.call('set', 'foo', 3)", 0), ("GET", "bar"), ("GET", "hello"),
]


def answers(client):
    client.execute_command("CLUSTER ADDSLOTSRANGE", 0, 8191)
    wait_until(lambda: client.execute_command("CLUSTER INFO")["cluster_state"] == "ok", "the cluster is ok")
    return [say(client, call) for call in CALLS]


def test_scripts_may_use_the_slots_that_redis_server_allows():
    with socket.socket() as probe:  # the usual one, 10000 above the other, may not exist
        probe.bind(("127.0.0.1", 0))
        bus = str(probe.getsockname()[1])
    with tempfile.TemporaryDirectory() as folder, RedisServer(folder, *OPTIONS, "--cluster-port", bus) as stock:
        expected = answers(stock)
    with tempfile.TemporaryDirectory() as folder, Node("--dir", folder, *OPTIONS) as lab:
        found = answers(lab.redis())
    wrong = [f"{call}: {ours}, redis-server: {theirs}" for call, theirs, ours in zip(CALLS, expected, found, strict=True) if ours != theirs]
    check(not wrong, "\n".join(wrong))
    print(f"{len(CALLS)} scripts in cluster mode are answered as by redis-server")
