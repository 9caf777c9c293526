"""Files of nodes whose keys came from Redis or Valkey: their dialect, and data of modules."""
import pathlib
import shutil
import subprocess

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, ROOT, Node, RedisServer, aof, say, stock, wait_until
from lab.fake_primary import length, rdb, string, text

LATER = 4102444800000
TIMES = [LATER + 5, -1, LATER]
MAGIC = {"redis-8.8": b"REDIS0012", "valkey-9.1": b"VALKEY080"}
REACHABLE = ("--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no", "--repl-diskless-sync-delay", "0")
REJSON = b"\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03"  # the module's ID
# When it was written, a long string, a double, and the end.
MODULE_AUX = b"\xf7" + REJSON + b"\x02\x02\x05" + text(b"x" * 9000) + b"\x04" + bytes(8) + b"\x00"


def write_hash(client):
    say(client, "HSET h a 1 b 2 c 3")
    say(client, f"HPEXPIREAT h {LATER + 5} FIELDS 1 a")
    say(client, f"HPEXPIREAT h {LATER} FIELDS 1 c")


def has_hash(client):
    return (client.hgetall("h") == {b"a": b"1", b"b": b"2", b"c": b"3"}
            and say(client, "HPEXPIRETIME h FIELDS 3 a b c") == TIMES)


def take_over(node, version, folder):
    """The node replicates a server that has no field TTLs yet, gets some, and is promoted."""
    client, server = node.redis(), RedisServer(str(folder), *REACHABLE, version=version)
    with server as primary:
        say(client, f"REPLICAOF {KERNEL_IP} {server.port}")
        wait_until(lambda: client.info("replication")["master_link_status"] == "up", "it syncs")
        write_hash(primary)
        wait_until(lambda: has_hash(client), "the hash arrives")
        say(client, "REPLICAOF NO ONE")


def saved_magic(node):
    node.redis().save()
    return pathlib.Path(node.folder, "dump.rdb").read_bytes()[:9]


def restart(node):
    node.kill()
    node.start()
    wait_until(lambda: "DB loaded from" in node.log(), "the node has loaded its file")


@pytest.mark.parametrize("version", stock.CURRENT)
def test_files_keep_the_dialect_of_the_primary(version, tmp_path):
    with Node() as node:
        take_over(node, version, tmp_path)
        node.cli("--rdb", str(tmp_path / "dump.rdb"))
        with RedisServer(str(tmp_path), version=version) as theirs:
            assert has_hash(theirs)
            assert theirs.restore("copy", 0, node.redis().dump("h"))
        node.redis().delete("h")
        assert saved_magic(node) == b"REDIS0010"
        restart(node)  # only the file's aux field tells the dialect now
        write_hash(node.redis())
        assert saved_magic(node) == MAGIC[version]
        for name, other in (("redis", "redis-8.8"), ("valkey", "valkey-9.1")):
            node.redis().config_set("rdb-field-ttl-format", name)
            assert saved_magic(node) == MAGIC[other]


@pytest.mark.parametrize("version, magic", [("redis-7.4", b"REDIS0012"), (stock.DEBIAN, b"REDIS0012"),
                                            ("valkey-9.1", b"VALKEY080")])
def test_files_keep_the_dialect_of_a_loaded_file(version, magic, tmp_path):
    with Node() as node:
        with RedisServer(node.folder, version=version) as theirs:
            theirs.save()
        restart(node)
        write_hash(node.redis())
        assert saved_magic(node) == magic
        # A replica that does not tell its version must still be able to sync.
        with RedisServer(str(tmp_path), "--replicaof", NODE_IP, str(PORT)) as replica:
            wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "it syncs")
            assert replica.hlen("h") == 3


@pytest.mark.parametrize("origin", stock.CURRENT)
def test_both_families_read_a_base_of_commands(origin, tmp_path):
    with Node("--appendonly", "yes", "--aof-use-rdb-preamble", "no") as node:
        take_over(node, origin, tmp_path)
        aof.await_rewrite(node.redis())
        aof.rewrite(node.redis())
        folder = pathlib.Path(node.folder, "appendonlydir")
        base, = folder.glob("*.base.aof")
        for version in stock.CURRENT:
            shutil.copytree(folder, tmp_path / version / folder.name)
            server = RedisServer(str(tmp_path / version), "--appendonly", "yes", version=version)
            with server as theirs:
                assert has_hash(theirs), version
                theirs.flushall()
                piped = subprocess.run([stock.find(version).cli, "-p", str(server.port), "--pipe"],
                                       input=base.read_bytes(), capture_output=True, timeout=30)
                annotations = base.read_bytes().count(b"\r\n#")  # they are no commands
                assert b"errors: %d," % annotations in piped.stdout
                assert has_hash(theirs), version
        restart(node)
        assert has_hash(node.redis())
        assert saved_magic(node) == MAGIC[origin]


def test_the_recorded_base_of_commands_loads():
    def prepare(node):
        shutil.copy(f"{ROOT}/tests/golden/aof/pollis-field-ttls.aof", f"{node.folder}/appendonly.aof")

    with Node("--appendonly", "yes", prepare=prepare) as node:
        wait_until(lambda: "DB loaded from" in node.log(), "the node has loaded its file")
        assert has_hash(node.redis())
        assert saved_magic(node) == MAGIC["redis-8.8"]


@pytest.mark.parametrize("version, expired, timed", [("redis-8.8", "expired_subkeys", "subexpiry"),
                                                     ("valkey-9.1", "expired_fields", "keys_with_volatile_items")])
def test_info_has_the_names_of_both_families(version, expired, timed, tmp_path):
    with Node() as node, RedisServer(str(tmp_path), version=version) as theirs:
        for client in (theirs, node.redis()):
            write_hash(client)
            say(client, "HPEXPIRE h 1 FIELDS 2 a b")
            wait_until(lambda: client.info("stats")[expired] == 2, "two fields expire")
            assert client.info("keyspace")["db0"][timed] == 1


def start_on(node, file):
    node.kill()
    pathlib.Path(node.folder, "dump.rdb").write_bytes(file)
    return subprocess.run(node.command(), cwd=node.folder, capture_output=True, text=True, timeout=60)


def test_aux_data_of_a_module_is_skipped_on_request_but_its_keys_are_not():
    file = rdb(b"REDIS0012", MODULE_AUX, string(b"key", b"value"), MODULE_AUX)
    with Node() as node:
        refused = start_on(node, file)
        assert refused.returncode != 0
        assert "aux data of module ReJSON-RL (see rdb-skip-module-aux)" in refused.stdout + refused.stderr
        node.options += ["--rdb-skip-module-aux", "yes"]
        restart(node)
        assert node.redis().keys() == [b"key"] and node.redis().get("key") == b"value"
        wait_until(lambda: "Skipped the aux data of modules: ReJSON-RL" in node.log(), "it is logged")
        refused = start_on(node, rdb(b"REDIS0012", MODULE_AUX, b"\x07" + text(b"k") + REJSON + length(0)))
        assert refused.returncode != 0
        assert "type 7 (module ReJSON-RL)" in refused.stdout + refused.stderr
