#!/usr/bin/env -S PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3
"""Records what Redis 8.12 or Valkey 9.2 sends to a replica, for servers that tests cannot install.

    tests/golden/record_primary.py PATH/TO/redis-server

It writes the folder primaries/VERSION:

    sync.rdb, stream.resp      a full sync, and the commands after it
    commands.aof               the same keys, as a rewrite or a slot migration rebuilds them
    replies.json               the server's replies to queries about these keys
    refused-NAME.rdb, .resp    a file with a key that Pollis lacks, and the write that made it
"""
import contextlib
import json
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

from lab.expect import wait_until
from lab.resp import Connection, Down, Refusal, fields, request

FOLDER = pathlib.Path(__file__).resolve().parent / "primaries"
LATER = 4102444800000  # the year 2100
END = request(["SET", "end", "1"])


def commands(text: str) -> list[list[str]]:
    return [shlex.split(line) for line in re.split("[;\n]", text) if line.strip()]


BEFORE = commands(f"""
    SET string value PXAT {LATER}; RPUSH list a b c d e; SADD set a b; SADD numbers 1 2
    ZADD zset 1.5 a 2 b; ZADD large {' '.join(f'{n}.1 m{n}' for n in range(150))}
    HSET hash a 1 b 2 c 3; HPEXPIREAT hash {LATER} FIELDS 2 a b; PFADD counted a b
    XADD border 1-1 f {'x' * 16378}; XADD border 2-1 f v; RPUSH border-list a {'x' * 16378} b
    XADD jobs 1-1 f 1; XADD jobs 2-1 f 2; XADD jobs 3-1 f 3; XADD jobs 4-1 f 4; XADD jobs 5-1 f 5
    XGROUP CREATE jobs g 0; XREADGROUP GROUP g c COUNT 3 STREAMS jobs >; XDEL jobs 2-1""")
AFTER = commands(f"""
    SET string new IFNE old KEEPTTL; SET gone v; DELEX gone IFEQ v; INCREX n BYINT 5 PXAT {LATER}
    MSETEX 2 m1 a m2 b PXAT {LATER}; HPERSIST hash FIELDS 2 a none; HGETDEL hash FIELDS 1 c
    HSETEX hash PXAT {LATER} FIELDS 1 d 4; BITFIELD bits OVERFLOW FAIL SET u2 100 9
    XREADGROUP GROUP g d STREAMS jobs >; XACKDEL jobs g IDS 1 4-1; XDELEX jobs DELREF IDS 1 5-1
    XADD trimmed 1-1 f v; XADD trimmed 2-1 f v; XADD trimmed 3-1 f v; XADD trimmed 4-1 f v
    XGROUP CREATE trimmed g 0; XREADGROUP GROUP g c COUNT 1 STREAMS trimmed >; XACK trimmed g 1-1
    XTRIM trimmed MAXLEN 2""")
ONLY = {
    "redis": commands("""
        LMOVEM list other LEFT RIGHT COUNT 2 BULK; BLMOVEM list other LEFT RIGHT 1 COUNT 1 OBO
        HIMPORT PREPARE names a b; HIMPORT SET imported names 1 2"""),
    "valkey": commands(f"""
        SELECT 1; RPUSH moved old; PEXPIREAT moved {LATER}; SELECT 0; SET moved new
        MOVE moved 1 REPLACE; SET alone v; MOVE alone 1 REPLACE"""),
}
REFUSED = {
    "redis": {
        "member-ttl": f"SADD tags a b; SPEXPIREAT tags {LATER} MEMBERS 1 a",
        "member-ttl-large": f"SADDEX tags PXAT {LATER} MEMBERS 2 a {'x' * 100}",
        "bless": "SET tags v; BLESS SET tags NO-EVICT",
        "bitmap": "CONFIG SET bitmap-default-roaring yes; SETBIT tags 7 1; CONFIG SET bitmap-default-roaring no",
        "zmove": "ZADD tags 1 a 2 b; ZMOVE tags other MIN"},
    "valkey": {"path-hash": "PHSET tags a/b FIELDS 1 f v"},
}


def queries(server: Connection) -> Iterator[list[Any]]:
    """Yields queries that show all keys. None has a reply that depends on the clock or an order."""
    for database in (0, 1):
        server.call("SELECT", database)
        yield ["SELECT", database]
        yield ["DBSIZE"]
        for key in sorted(key.decode() for key in server.call("KEYS", "*")):
            yield ["PEXPIRETIME", key]
            match server.call("TYPE", key):
                case b"hash":
                    names = sorted(name.decode() for name in server.call("HKEYS", key))
                    yield from (["HLEN", key], ["HMGET", key, *names],
                                ["HPEXPIRETIME", key, "FIELDS", len(names), *names])
                case b"stream":
                    yield from (["XINFO", "GROUPS", key], ["XLEN", key], ["XREVRANGE", key, "+", "-", "COUNT", 1])
                    yield from (["XPENDING", key, group[1].decode()] for group in server.call("XINFO", "GROUPS", key))
                case b"zset":
                    yield ["ZRANGE", key, 0, 4, "WITHSCORES"]
                case _:
                    yield ["DEBUG", "DIGEST-VALUE", key]


@contextlib.contextmanager
def started(program: str, folder: str) -> Iterator[tuple[str, int]]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = probe.getsockname()
    with subprocess.Popen([program, "--bind", address[0], "--port", str(address[1]), "--dir", folder, "--save", "",
                           "--enable-debug-command", "yes", "--repl-diskless-sync", "no",
                           "--repl-ping-replica-period", "3600", "--aof-use-rdb-preamble", "no"],
                          stdout=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: Connection(address).call("PING"), "the server answers", tolerate=(Down,))
            yield address
        finally:
            process.kill()


def sync(address: tuple[str, int], server: Connection, writes: list[list[str]]) -> tuple[bytes, bytes]:
    """Returns the file of a full sync, and the stream of the writes that follow it."""
    with Connection(address) as replica:
        replica.call("REPLCONF", "capa", "psync2")
        with contextlib.suppress(Refusal):
            replica.call("REPLCONF", "version", "9.2.0")
        replica.send(["PSYNC", "?", -1])
        replica.line()
        size = int(replica.line().strip()[1:])
        while len(replica.buffer) < size:
            replica.more()
        for words in (*writes, ["SET", "end", "1"]):
            server.call(*words)
        while not replica.buffer.endswith(END):
            replica.more()
        return replica.buffer[:size], replica.buffer[size:]


def main(program: str) -> None:
    with tempfile.TemporaryDirectory() as home, started(program, home) as address, Connection(address) as server:
        info = fields(server.call("INFO", "server"))
        family = info.get("server_name", "redis")
        folder = FOLDER / f"{family}-{info[f'{family}_version']}"
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in REFUSED[family].items():
            (folder / f"refused-{name}.resp").write_bytes(sync(address, server, commands(text))[1])
            server.call("SAVE")
            shutil.copy(f"{home}/dump.rdb", folder / f"refused-{name}.rdb")
            server.call("FLUSHALL")
        for words in BEFORE:
            server.call(*words)
        file, stream = sync(address, server, AFTER + ONLY[family])
        (folder / "sync.rdb").write_bytes(file)
        (folder / "stream.resp").write_bytes(stream)
        replies = [json.dumps([words, repr(server.call(*words))]) for words in queries(server)]
        (folder / "replies.json").write_text("[\n" + ",\n".join(replies) + "\n]\n")
        server.call("BGREWRITEAOF")
        wait_until(lambda: fields(server.call("INFO", "persistence"))["aof_rewrite_in_progress"] == "0", "the rewrite ends")
        shutil.copy(next(pathlib.Path(home, "appendonlydir").glob("*.base.aof")), folder / "commands.aof")


if __name__ == "__main__":
    main(sys.argv[1])
