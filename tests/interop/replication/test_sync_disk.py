"""A full sync by way of the primary's disk: with repl-diskless-sync no, or without capa eof."""
import contextlib
import os
import pathlib
import random
import socket

import pytest

from lab import NODE_IP, PORT, Node, RedisServer, stock, wait_until
from lab.aof import encode

OPTIONS = ("--repl-diskless-sync", "no", "--enable-debug-command", "yes", "--enable-protected-configs", "yes")
VALKEY = "valkey-9.1"  # as a primary, it uses the disk only for replicas of its own RDB version
MEGABYTES = 12  # more than the buffers between a primary and its replica hold


def fill(client, megabytes):
    noise = random.Random(1).randbytes(1 << 16)
    with client.pipeline(transaction=False) as pipeline:
        for i in range(16 * megabytes):
            pipeline.set(f"key:{i}", noise)
        pipeline.rpush("list", *range(5000)).execute()


@contextlib.contextmanager
def stalled_replica(address, knows_eof):
    """It asks for a full sync, and reads only when the test does."""
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        s.settimeout(60)
        s.connect(address)
        with s.makefile("rb") as link:
            s.sendall(encode(f"REPLCONF version 9.1.0 capa {'eof' if knows_eof else 'psync2'}"))
            assert link.readline() == b"+OK\r\n"
            s.sendall(encode("PSYNC ? -1"))
            assert next_line(link).startswith(b"+FULLRESYNC ")
            yield link


def next_line(link):
    return next(line for line in link if line != b"\n").rstrip()


def read_payload(link):
    size = next_line(link)
    if not size.startswith(b"$EOF:"):
        return link.read(int(size[1:]))
    payload = bytearray()
    while not payload.endswith(size[5:]):
        more = link.read1(1 << 20)
        assert more, "the primary has closed the link"
        payload += more
    return payload[:-40]


def digest(client):
    return client.execute_command("DEBUG", "DIGEST")


def await_sync(replica, primary):
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the replica syncs")
    wait_until(lambda: digest(replica) == digest(primary), "it has the primary's keys")


def save_and_sync_beside_a_stalled_replica(client, address, knows_eof, folder):
    fill(client, MEGABYTES)
    at_cut = digest(client)
    with stalled_replica(address, knows_eof) as link:
        wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "its snapshot ends")
        client.set("later", 1)
        assert client.bgsave(schedule=False)
        wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "the save ends")
        assert client.info("persistence")["rdb_last_bgsave_status"] == "ok"
        with RedisServer(folder, "--replicaof", address[0], str(address[1]), version=VALKEY) as second:
            client.set("meanwhile", 1)
            await_sync(second, client)
        pathlib.Path(folder, "dump.rdb").write_bytes(read_payload(link))
    with RedisServer(folder, version=VALKEY) as loaded:
        assert digest(loaded) == at_cut


def test_a_slow_replica_of_valkey_blocks_nothing(tmp_path_factory):
    server = RedisServer(str(tmp_path_factory.mktemp("a")), *OPTIONS, version=VALKEY)
    with server as client:
        save_and_sync_beside_a_stalled_replica(client, ("127.0.0.1", server.port), True,
                                               str(tmp_path_factory.mktemp("b")))


def open_files(node):
    links = (os.path.realpath(fd) for fd in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir())
    return [link for link in links if ".rdb" in link]


@pytest.mark.shapes("three")
@pytest.mark.parametrize("knows_eof", [True, False], ids=["eof", "length"])
def test_a_slow_replica_blocks_neither_a_save_nor_another_replica(knows_eof, tmp_path):
    with Node(*OPTIONS) as node:
        save_and_sync_beside_a_stalled_replica(node.redis(), (NODE_IP, PORT), knows_eof, str(tmp_path))
        wait_until(lambda: not open_files(node), "the files are closed")
        assert os.listdir(node.folder) == ["dump.rdb"]


def test_a_copy_tool_that_needs_the_length_is_served_from_a_file(tmp_path):
    """As RedisShake does by default."""
    with Node("--enable-debug-command", "yes") as node:
        client = node.redis()
        fill(client, 4 * MEGABYTES)
        before = client.info("memory")["used_memory"]
        with stalled_replica((NODE_IP, PORT), False) as link:
            wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "its snapshot ends")
            assert open_files(node) and client.info("memory")["used_memory"] < before + (MEGABYTES << 20)
            (tmp_path / "dump.rdb").write_bytes(read_payload(link))
        with RedisServer(str(tmp_path), version=VALKEY) as loaded:
            assert digest(loaded) == digest(client)


@pytest.mark.shapes("three")
def test_a_file_ends_with_its_replicas():
    with Node(*OPTIONS) as node:
        client = node.redis()
        fill(client, MEGABYTES)
        for delay_us, writing in ((1000000, 1), (0, 0)):
            client.config_set("rdb-key-save-delay", delay_us)
            with stalled_replica((NODE_IP, PORT), True):
                wait_until(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == writing
                           and open_files(node), "the file is being written, or sent")
            wait_until(lambda: not open_files(node), "the file is closed")
            wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "its snapshot ends")
        with stalled_replica((NODE_IP, PORT), True):
            node.process.terminate()
            assert node.process.wait(60) == 0
        assert "has failed" not in node.log() and not os.listdir(node.folder)


def test_replicas_that_ask_together_share_a_file_that_each_can_read(tmp_path_factory):
    with Node(*OPTIONS, "--repl-diskless-sync-delay", "60", "--repl-diskless-sync-max-replicas", "2") as node:
        client = node.redis()
        fill(client, 1)
        for syncs, version in enumerate(stock.CURRENT, 1):
            client.hset("hash", "field", "value")
            client.execute_command("HPEXPIREAT", "hash", 4102444800000, "FIELDS", 1, "field")
            with contextlib.ExitStack() as stack:
                replicas = [stack.enter_context(RedisServer(str(tmp_path_factory.mktemp("r")), "--replicaof",
                                                            NODE_IP, str(PORT), version=version)) for _ in range(2)]
                for replica in replicas:
                    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "it syncs")
                    assert replica.dbsize() == client.dbsize()
                    assert replica.execute_command("HPEXPIRETIME", "hash", "FIELDS", 1, "field") == [4102444800000]
            wait_until(lambda: node.log().count("for SYNC with target: disk") == syncs, "there was one file")


def test_a_copy_tool_is_served_from_memory_after_the_disk_has_failed(tmp_path_factory):
    with Node(*OPTIONS[2:]) as node:
        client, gone, folder = node.redis(), tmp_path_factory.mktemp("gone"), tmp_path_factory.mktemp("copy")
        fill(client, MEGABYTES)
        client.config_set("dir", str(gone))
        gone.rmdir()
        with socket.create_connection((NODE_IP, PORT)) as first:
            first.sendall(encode("PSYNC ? -1"))
            wait_until(lambda: "The file for a full sync has failed" in node.log(), "the first sync fails")
        with stalled_replica((NODE_IP, PORT), False) as link:
            (folder / "dump.rdb").write_bytes(read_payload(link))
        with RedisServer(str(folder), version=VALKEY) as loaded:
            assert digest(loaded) == digest(client)


def test_a_sync_is_diskless_after_the_disk_has_failed(tmp_path_factory):
    with Node(*OPTIONS) as node:
        client, gone = node.redis(), tmp_path_factory.mktemp("gone")
        fill(client, 1)
        client.config_set("dir", str(gone))
        gone.rmdir()
        with RedisServer(str(tmp_path_factory.mktemp("r")), "--replicaof", NODE_IP, str(PORT)) as replica:
            await_sync(replica, client)
        assert "The file for a full sync has failed: No such file or directory" in node.log()
        assert client.info()["replica_cut_snapshot"] == 1
