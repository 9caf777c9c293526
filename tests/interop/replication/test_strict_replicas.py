"""The node feeds only commands that stock replicas and its own next start accept, and that give them its data."""
import contextlib

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, Refusal, stock, wait_until
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.resp import request

MAX = 2 ** 63 - 1
ZSET = ["ZADD", "z", -1, "a", 0, "b", 1, "c", 16, "d", "inf", "e"]
# Each is a write, and what replicas must get instead. Stock versions differ in how they read it.
REWRITTEN = [
    (["ZADD", "hex", "GT", "0x10", "0x1", 2, "b"], [["ZADD", "hex", "GT", 16, "0x1", 2, "b"]]),
    (["ZINCRBY", "hex", "-0X1p3", "b"], [["ZINCRBY", "hex", -8, "b"]]),
    (["GEOADD", "geo", "0x10", 1, "0x1"], [["GEOADD", "geo", 16, 1, "0x1"]]),
    (["GEORADIUS", "geo", "0x10", 1, 1, "km", "STORE", "near"], [["DEL", "near"]]),
    (["ZUNIONSTORE", "union", 1, "z", "WEIGHTS", "0x2"], [["DEL", "union"]]),
    (["ZINTERSTORE", "inter", 2, "z", "z", "WEIGHTS", 1, 0], [["DEL", "inter"]]),
    *((["ZRANGESTORE", f"range{n}", "z", low, 99, "BYSCORE"], [["DEL", f"range{n}"]])
      for n, low in enumerate(("", "(", " 1", "0x10", "1\0x"))),
    (["ZREMRANGEBYSCORE", "z", "(", " 1"], [["ZREMRANGEBYRANK", "z", 2, 2]]),
    (["SORT", "list", "STORE", "sorted"], [["DEL", "sorted"], ["RPUSH", "sorted", " 1", 2, "0x10"]]),
    (["SORT", "tiny", "STORE", "tiny-sorted"], [["DEL", "tiny-sorted"]]),
    (["SORT", "list", "LIMIT", 0, 0, "STORE", "emptied"], [["DEL", "emptied"]]),
    (["MOVE", "moved", 1, "REPLACE"], [["SELECT", 1], ["DEL", "moved"], ["SELECT", 0], ["MOVE", "moved", 1]]),
]
AT_THE_LIMIT = [
    ["XADD", "s", "1-1", "f", "v"], ["XGROUP", "CREATE", "s", "g", 0], ["XSETID", "s", "1-1", "ENTRIESADDED", MAX],
    ["XGROUP", "SETID", "s", "g", "1-1", "ENTRIESREAD", MAX], ["XADD", "s", "2-1", "f", "v"],
    ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"], ["XCLAIM", "s", "g", "c", 0, "2-1", "RETRYCOUNT", MAX],
    ["XCLAIM", "s", "g", "d", 0, "2-1"], ["XREADGROUP", "GROUP", "g", "d", "STREAMS", "s", 0]]


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def counters(server):
    return (pairs(server.call("XINFO", "STREAM", "s"))[b"entries-added"], pairs(server.call("XINFO", "GROUPS", "s")[0])[b"entries-read"],
            server.call("XPENDING", "s", "g", "-", "+", 1)[0][3])


def digests(server):
    found = {}
    for database in (1, 0):
        server.call("SELECT", database)
        found |= {(database, key): server.call("DEBUG", "DIGEST-VALUE", key) for key in server.call("KEYS", "*") if key != b"s"}
    return found


def test_stock_replicas_and_the_file_get_what_the_primary_has(tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    with Node("--dir", str(folder), "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes",
              "--repl-diskless-sync-delay", "0", memory=256) as node, contextlib.ExitStack() as stack:
        replicas = {}
        for version in (stock.DEBIAN, *stock.CURRENT):
            server = RedisServer(str(tmp_path_factory.mktemp("replica")), "--replicaof", NODE_IP, str(PORT), version=version)
            client = stack.enter_context(server)
            wait_until(lambda client=client: client.info("replication")["master_link_status"] == "up", f"{version} syncs")
            replicas[version] = client, stack.enter_context(Connection(("127.0.0.1", server.port)))
        ours = stack.enter_context(Connection((NODE_IP, PORT)))
        for words in (ZSET, ["RPUSH", "list", "0x10", 2, " 1"], ["RPUSH", "tiny", "1e-310"], ["SET", "emptied", 1],
                      ["SELECT", 1], ["RPUSH", "moved", "old"], ["SELECT", 0], ["SET", "moved", "new"], *AT_THE_LIMIT):
            ours.call(*words)
        file, = folder.glob("appendonlydir/*.incr.aof")
        for words, instead in REWRITTEN:
            ours.call(*words)
            assert request(words) not in file.read_bytes() and b"".join(map(request, instead)) in file.read_bytes(), words
        ours.call("SET", "end", 1)
        expected = digests(ours)
        assert counters(ours) == (MAX, MAX, MAX) and (0, b"moved") not in expected
        for version, (client, theirs) in replicas.items():
            wait_until(lambda client=client: client.exists("end"), f"{version} has all writes")
            assert client.info("stats")["unexpected_error_replies"] == 0, version
            assert digests(theirs) == expected and counters(theirs) == (MAX, MAX, MAX), version
        node.kill()
        node.start()
        with Connection((NODE_IP, PORT)) as ours:
            assert digests(ours) == expected and counters(ours) == (MAX, MAX, MAX)


def test_what_older_servers_have_fed_is_applied_but_refused_from_clients():
    older = [["SORT", "list", "STORE", "sorted"], ["XGROUP", "SETID", "s", "g", "2-1", "ENTRIESREAD", -MAX - 1]]
    with Node(memory=256), Connection((NODE_IP, PORT)) as ours:
        primary = Primary()
        ours.call("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"))
        primary.acknowledged(1000)
        for words in (["RPUSH", "list", 1, "", -1], *AT_THE_LIMIT[:5], *older, ["SET", "end", 1]):
            primary.say(*words)
        wait_until(lambda: ours.call("EXISTS", "end"), "the stream is applied")
        assert ours.call("LRANGE", "sorted", 0, -1) == [b"-1", b"", b"1"]
        assert pairs(ours.call("XINFO", "GROUPS", "s")[0])[b"entries-read"] == MAX
        ours.call("REPLICAOF", "NO", "ONE")
        for words, error in zip(older, ("can't be converted into double", "must be positive or -1")):
            with pytest.raises(Refusal, match=error):
                ours.call(*words)
