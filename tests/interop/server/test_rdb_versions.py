"""Files and payloads of RDB versions that are newer than this release.

No server writes them here, so they are those of current servers with another version number.
"""
import struct

import pytest
import redis

from golden.write_old_rdb import crc64
from lab import NODE_IP, PORT, Node, RedisServer, wait_until
from lab.fake_primary import rdb, string, text

DEBUG = ("--enable-debug-command", "yes")
NEWER = [("valkey-9.1", b"VALKEY082", 82), ("redis-8.8", b"REDIS0018", 18)]
LIBRARY = "#!lua name=lib\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}"
WRITES = ["SET text word", "RPUSH list a b", "SADD set a 1", "ZADD zset 1.5 a", "HSET hash f v g w",
          "XADD stream 1-1 f v", "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c STREAMS stream >"]
IN_2100 = 4102444800000
PATH_HASH = b"\x17" + text(b"paths") + b"\1"
INTACT = {  # the file -> what the node says of it
    rdb(b"VALKEY081", string(b"k", b"v"), PATH_HASH): 'RDB version 81, type 23 (path hash), key "paths" in database 0',
    rdb(b"REDIS0017", b"\x63" + text(b"k")): 'RDB version 17, type 99 (unknown), key "k" in database 0',
    rdb(b"REDIS0018", b"\xf0", string(b"k", b"v")): "RDB version 18, opcode 240",
    rdb(b"REDIS0017", b"\xf3\1META\5", text(b"data"), b"\0", string(b"k", b"v")): 'opcode 243 (metadata of a module), key "k"',
    rdb(b"VALKEY081", b"\xf2*1\r\n$4\r\nPING\r\n"): "opcode 242 (a write during a forkless sync): run SAVE in Valkey",
    rdb(b"REDIS0010", b"\xfe\x10", string(b"k", b"v")): "increase databases",
    b"VCS\1\1\0\1\x04\x22\x4d\x18": "compressed as a whole",
}


def summed(data):
    return data + struct.pack("<Q", crc64(data))


def payload_of(version, payload):
    return summed(payload[:-10] + struct.pack("<H", version))


def fill(client):
    for write in WRITES:
        client.execute_command(*write.split())
    client.execute_command("FUNCTION", "LOAD", LIBRARY)


def contents(client):
    """Servers differ in their digests of streams."""
    keys = sorted(set(client.keys()) - {b"stream"})
    return (client.execute_command("DEBUG", "DIGEST-VALUE", *keys), client.xrange("stream"),
            client.xpending("stream", "g"), client.execute_command("FCALL", "one", 0))


def refusal(node):
    with pytest.raises(AssertionError) as error:
        node.start()
    assert node.process.wait(20) == 1
    return str(error.value)


@pytest.mark.parametrize("server, magic, version", NEWER)
def test_a_newer_file_is_loaded_and_logged_unless_the_check_is_strict(server, magic, version, tmp_path):
    path = tmp_path / "dump.rdb"
    with RedisServer(str(tmp_path), version=server) as stock:
        fill(stock)
        expected = contents(stock)
        stock.execute_command("HSETEX", "timed", "PXAT", IN_2100, "FIELDS", 1, "f", "v")
        stock.save()
    newer = summed(magic + path.read_bytes()[9:-8])
    path.write_bytes(newer)
    with Node("--dir", str(tmp_path), *DEBUG) as node:
        client = node.redis()
        assert client.execute_command("HPEXPIRETIME", "timed", "FIELDS", 1, "f") == [IN_2100]
        client.delete("timed")
        assert contents(client) == expected
        wait_until(lambda: f"Reading RDB version {version}, which is newer" in node.log(), "the version is logged")
        node.kill()
        path.write_bytes(newer[:-1] + bytes([newer[-1] ^ 1]))
        assert "wrong checksum" in refusal(node)
        path.write_bytes(newer)
        node.options += ["--rdb-version-check", "strict"]
        assert f"unsupported RDB version {version}: to read it, set rdb-version-check relaxed" in refusal(node)


@pytest.mark.parametrize("server, _, version", NEWER)
def test_newer_payloads_are_restored_and_reach_an_old_replica(server, _, version, tmp_path_factory):
    with Node(*DEBUG, "--repl-diskless-sync-delay", "0") as node, \
            RedisServer(str(tmp_path_factory.mktemp("source")), version=server) as stock, \
            RedisServer(str(tmp_path_factory.mktemp("replica")), "--replicaof", NODE_IP, str(PORT)) as replica:
        client = node.redis()
        wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the replica syncs")
        fill(stock)
        calls = [("RESTORE", key, 0, payload_of(version, stock.dump(key)), "REPLACE") for key in stock.keys()]
        libraries = stock.execute_command("FUNCTION", "DUMP", **{redis.client.NEVER_DECODE: []})
        calls.append(("FUNCTION", "RESTORE", payload_of(version, libraries), "REPLACE"))
        for call in calls:
            client.execute_command(*call)
        assert contents(client) == contents(stock)
        client.set("end", 1)
        wait_until(lambda: replica.get("end"), "the replica has all writes")
        assert contents(replica) == contents(client)
        wait_until(lambda: f"Reading RDB version {version}, which is newer" in node.log(), "the version is logged")
        client.config_set("rdb-version-check", "strict")
        for call in calls:
            with pytest.raises(redis.ResponseError, match="payload version or checksum are wrong"):
                client.execute_command(*call)


def test_what_is_not_supported_is_named_and_its_file_is_left_alone(tmp_path):
    with Node("--dir", str(tmp_path)) as node:
        with pytest.raises(redis.ResponseError, match=r"type 23 \(path hash\) of RDB version 81 is not supported"):
            node.redis().restore("k", 0, payload_of(81, b"\x17\1" + bytes(10)))
        node.kill()
        folder = tmp_path / "appendonlydir"
        folder.mkdir()
        for path, options in ((tmp_path / "dump.rdb", []), (folder / "base.rdb", ["--appendonly", "yes"])):
            node.options += options
            for content, reason in INTACT.items():
                path.write_bytes(content)
                said = refusal(node)
                assert reason in said and "remove" not in said and "--fix" not in said
                assert path.read_bytes() == content
            path.unlink()
            (folder / "appendonly.aof.manifest").write_text("file base.rdb seq 1 type b\n")
