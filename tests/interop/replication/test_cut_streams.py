"""A stream may be cut or reset at any byte. The replica continues behind a whole command or transaction, and so do its file
and its own replica."""
import random
import socket
import struct

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Node, check, wait_until
from lab.aof import persistence
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.resp import request
from lab.stock import RedisServer

START, UNITS, CUTS = 1000, 150, 25


def encode(*words):
    return request(words)


def command(rng):
    """Running any of these twice, or not at all, changes the digest."""
    key = rng.randrange(20)
    return rng.choices([
        lambda: encode("INCR", f"n{key}"),
        lambda: encode("SELECT", key % 3),
        lambda: encode("APPEND", f"s{key}", b"x" * rng.choice((1, 3000, 300000, 1200000))),
        lambda: encode("RPUSH", f"l{key}", *range(rng.choice((1, 2000, 4094, 4095, 6000)))),
    ], (200, 10, 1, 1))[0]()


def unit(rng):
    commands = b"".join(command(rng) for _ in range(rng.choice((1, 5, 600))))
    return encode("MULTI") + commands + encode("EXEC") if rng.random() < 0.6 else command(rng)


@pytest.mark.long
@pytest.mark.shapes("three")
def test_a_stream_that_is_cut_anywhere_is_applied_once(tmp_path):
    rng = random.Random(1)
    units = [unit(rng) for _ in range(UNITS)]
    stream, ends = b"".join(units), {0}
    for one in units:
        ends.add(max(ends) + len(one))
    (tmp_path / "stock").mkdir()
    options = ("--enable-debug-command", "yes", "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
    with Node(*options, "--dir", str(tmp_path)) as node, RedisServer(str(tmp_path / "stock")) as stock:
        with socket.create_connection(("127.0.0.1", stock.connection_pool.connection_kwargs["port"])) as link:
            link.sendall(stream + encode("QUIT"))
            while link.recv(1 << 20):
                pass
        digest = stock.execute_command("DEBUG", "DIGEST")
        client, primary = node.redis(), Primary()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"), START)
        wait_until(lambda: client.info("replication")["master_link_status"] == "up", "the sync has ended")
        stock.execute_command("REPLICAOF", NODE_IP, PORT)
        wait_until(lambda: stock.info("replication")["master_link_status"] == "up", "stock follows the node")
        at = 0
        for cut in sorted(rng.sample(range(len(stream)), CUTS)):
            primary.link.sendall(stream[at:cut])
            if rng.random() < 0.5:
                primary.link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                primary.link.close()
            at = primary.asked()[1] - 1 - START
            check(at in ends and at <= cut, f"{at} is the end of a unit before the cut at {cut}")
            primary.link.sendall(b"+CONTINUE\r\n")
        primary.link.sendall(stream[at:])
        for name, server in (("the node", client), ("its replica", stock)):
            wait_until(lambda server=server: server.info("replication")["master_repl_offset"] == START + len(stream),
                       f"{name} has the whole stream")
            check(server.execute_command("DEBUG", "DIGEST") == digest, f"{name} has the right keys")
        wait_until(lambda: persistence(client)["aof_buffer_length"] == 0, "the file is written")
        node.kill()
        node.start()
        wait_until(lambda: not persistence(node.redis())["loading"], "the file is loaded")
        check(node.redis().execute_command("DEBUG", "DIGEST") == digest, "the file has the right keys")
