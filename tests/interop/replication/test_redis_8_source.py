"""Redis 8 as the source of a migration: the data of its modules, and what version 8.10 sends.

The test plays Redis 8.10, after that version's source. Expected data comes from Redis 7.0, which gets equivalent commands.
"""
import itertools
import pathlib

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, wait_until
from lab.fake_primary import NO_CHECKSUM, PRIMARY_PORT, Primary, length, text

SECONDS = 30
DEBUG = ("--enable-debug-command", "yes")
OPEN = ("--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no", "--repl-diskless-sync-delay", "0")


def strings(items):
    return b"".join(map(text, items))


def packed_values(template, values):
    body = bytes([template, 1]) + b"".join(bytes([0x80 | len(value)]) + value + bytes([1 + len(value)]) for value in values)
    return text((len(body) + 7).to_bytes(4, "little") + (1 + len(values)).to_bytes(2, "little") + body + b"\xff")


def file_with_templates(control):
    """Runs of small hashes, which the lcores share, and between them hashes with many fields or a long name."""
    templates = {n: [b"field:%d:%d" % (n, i) for i in range(1 + n % 9)] for n in range(100)}
    templates |= {70000: [b"%d" % i for i in range(700)], 300: [b"", b"n" * 300000]}
    data = b"REDIS0015" + b"".join(b"\xf2" + length(n) + length(len(names)) + strings(names) for n, names in templates.items()) + b"\xfe\0"
    commands = []
    for i in range(2000):
        key, n = b"key:%d" % i, {700: 70000, 1400: 300}.get(i, i % 100)
        values = [b"value:%d:%d" % (i, k) for k in range(len(templates[n]))]
        data += b"\x1e" + text(key) + packed_values(n, values) if n < 100 else b"\x20" + text(key) + length(n) + strings(values)
        commands.append(("HSET", key, *itertools.chain(*zip(templates[n], values))))
    control.send(*commands)
    assert all(control.receive() > 0 for _ in commands)
    return data + b"\xff" + NO_CHECKSUM


@pytest.mark.shapes("three")
@pytest.mark.parametrize("load", ["disabled", pytest.param("on-empty-db", marks=pytest.mark.long)])
def test_a_replica_follows_redis_8_10(tmp_path, load):
    with Node(*DEBUG, "--repl-diskless-load", load), Connection((NODE_IP, PORT), SECONDS) as node:
        stock, primary = RedisServer(str(tmp_path), *DEBUG), Primary()
        with stock, Connection(("127.0.0.1", stock.port), SECONDS) as control, primary.listener:
            node.call("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
            primary.asked()
            primary.whole(file_with_templates(control))
            primary.acknowledged(1000)
            assert node.call("DEBUG", "DIGEST") == control.call("DEBUG", "DIGEST")
            # These are the forms of HIMPORT SET and BLMOVEM in the stream.
            primary.say("RESTORE", "h", 0, b"\x1d\x01\x01\x01f" + packed_values(5, [b"v"]) + b"\x0f\0" + NO_CHECKSUM, "REPLACE")
            primary.say("RPUSH", "from", "a", "b", "c")
            primary.say("LMOVEM", "from", "to", "left", "right", "EXACTLY", 2, "BULK")
            wait_until(lambda: node.call("LRANGE", "to", 0, -1) == [b"a", b"b"], "the stream is applied", SECONDS)
            assert node.call("HGETALL", "h") == [b"f", b"v"]
            primary.link.close()


def test_lmovem_moves_a_block_and_reaches_redis_7_0(tmp_path):
    with Node(*DEBUG, "--repl-diskless-sync-delay", "0"), Connection((NODE_IP, PORT), SECONDS) as node:
        stock = RedisServer(str(tmp_path), *DEBUG, "--replicaof", NODE_IP, str(PORT))
        with stock, Connection(("127.0.0.1", stock.port), SECONDS) as replica:
            wait_until(lambda: b"link_status:up" in replica.call("INFO", "replication"), "the full sync", SECONDS)
            ends = ("LEFT", "RIGHT")
            for n, (out, into, order, count, target) in enumerate(itertools.product(ends, ends, ("OBO", "BULK"), (3, 500), "abc")):
                lists = {"a": [b"%d" % i * (1 + i) for i in range(150)], "b": [b"x", b"y"], "c": []}
                for name in "ab":
                    node.call("RPUSH", f"{name}{n}", *lists[name])
                node.call("EXPIRE", f"a{n}", 10000)
                block = [lists["a"].pop(0 if out == "LEFT" else -1) for _ in range(min(count, 150))]
                if (into == "LEFT") if order == "OBO" else (out == "RIGHT"):
                    block.reverse()
                lists[target] = block + lists[target] if into == "LEFT" else lists[target] + block
                assert node.call("LMOVEM", f"a{n}", f"{target}{n}", out, into, "COUNT", count, order) == block
                assert {name: node.call("LRANGE", f"{name}{n}", 0, -1) for name in lists} == lists
                assert (node.call("TTL", f"a{n}") > 0) == bool(lists["a"])
            node.call("SET", "string", 1)
            for words, reply in {"none b0 LEFT LEFT": "[]", "b0 c0 LEFT LEFT EXACTLY 3 OBO": "[]", "b0 string LEFT LEFT": "WRONGTYPE",
                                 "b0 c0 LEFT LEFT COUNT 0 OBO": "ERR count", "b0 c0 LEFT LEFT COUNT 1": "ERR syntax",
                                 "b0 c0 LEFT LEFT": "[b'x']"}.items():
                node.send(("LMOVEM", *words.split()))
                assert str(node.receive()).startswith(reply), words
            assert node.call("WAIT", 1, 0) == 1
            assert node.call("DEBUG", "DIGEST") == replica.call("DEBUG", "DIGEST")


def test_modules_are_reported_before_they_have_data_and_then_the_key_is_named(tmp_path):
    with Node("--masteruser", "copier", "--masterauth", "pw") as lab, Connection((NODE_IP, PORT), SECONDS) as node:
        def warnings():
            return pathlib.Path(lab.log_path).read_text().count("has modules that this node lacks: vectorset.")

        stock = RedisServer(str(tmp_path), *OPEN, version="redis-8.8")
        with stock, Connection(("127.0.0.1", stock.port), SECONDS) as primary:
            primary.call(*"ACL SETUSER copier on >pw +psync +replconf +ping".split())
            node.call("REPLICAOF", KERNEL_IP, stock.port)
            wait_until(lambda: warnings() and b"link_status:up" in node.call("INFO", "replication"), "a warning and a sync", SECONDS)
            primary.call("SELECT", 3)
            primary.call("VADD", "my\nvectors", "VALUES", 2, 1, 1, "element")
            wait_until(lambda: b'(vector set), key "my\\x0avectors" in database 3' in node.call("INFO", "replication"), "the key is named", SECONDS)
            assert warnings() == 1 and primary.call("ACL", "LOG") == []
