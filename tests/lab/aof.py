"""Append-only folders: what tests write into them, and a disk that loses what was not synced."""
from __future__ import annotations

import os
import pathlib
import random
import shutil
from typing import Any

import redis

from lab import process
from lab.expect import check, wait_until
from lab.node import Node
from lab.resp import request, say
from lab.settings import BUILD

FOLDER = "appendonlydir"
MANIFEST = "appendonly.aof.manifest"
OPTIONS = ("--appendonly", "yes", "--enable-debug-command", "yes")
FAR_MS = 4102444800000  # the year 2100
LIBRARY = "#!lua name=lib{0}\nredis.register_function('f{0}', function() return {0} end)"


def encode(*commands: str) -> bytes:
    """Commands as a file has them. Each string is split into arguments at blanks."""
    return b"".join(request(command.encode().split()) for command in commands)


def persistence(client: redis.Redis) -> dict[str, Any]:
    return dict(client.info("persistence"))


def await_rewrite(client: redis.Redis, status: str = "ok") -> None:
    def is_over() -> bool:
        info = persistence(client)
        return not info["aof_rewrite_in_progress"] and not info["aof_rewrite_scheduled"]
    wait_until(is_over, "the rewrite ends", every=0.01)
    check(persistence(client)["aof_last_bgrewrite_status"] == status, f"the rewrite is {status}")


def await_link(primary: redis.Redis, replica: redis.Redis) -> None:
    def is_in_step() -> bool:
        info = replica.info("replication")
        return bool(info["master_link_status"] == "up" and
                    info["slave_repl_offset"] == primary.info("replication")["master_repl_offset"])
    wait_until(is_in_step, "the replica has caught up")


def rewrite(client: redis.Redis) -> None:
    check(say(client, "BGREWRITEAOF") == b"Background append only file rewriting started",
          "BGREWRITEAOF starts")
    await_rewrite(client)


def write_every_type(client: redis.Redis, n: int, string_size: int = 20000) -> None:
    """Writes keys of every type with commands of Redis 7.0. n makes them differ between calls."""
    many = [f"item{i}" for i in range(150)]  # more than one command of a rewrite holds
    client.set(f"string{n}", b"\r\n#\0*$" * string_size)
    client.set(f"ttl{n}", "", pxat=FAR_MS + n)
    client.incrbyfloat("float", 0.25)
    client.rpush(f"list{n}", *many)
    client.sadd(f"set{n}", *many)
    client.spop(f"set{n}", 3)
    client.zadd(f"zset{n}", {"top": float("inf"), **{m: i / 4 for i, m in enumerate(many)}})
    client.hset(f"hash{n}", mapping=dict(zip(many, reversed(many))))
    client.pexpireat(f"hash{n}", FAR_MS)
    for i in range(1, 4):
        client.xadd(f"stream{n}", {"field": i}, id=f"{i}-1")
    client.xgroup_create(f"stream{n}", "group", "0")
    client.xreadgroup("group", "consumer", {f"stream{n}": ">"}, count=2)
    client.pipeline().incr("counter").lpop(f"list{n}").execute()
    client.eval("redis.call('incr', KEYS[1]) redis.call('del', KEYS[2])", 2, "counter", "gone")
    client.publish("channel", "a message")
    say(client, ["FUNCTION", "LOAD", LIBRARY.format(n)])


def contents(client: redis.Redis) -> dict[str, Any]:
    """What any server can be asked about its data. Redis 8's DEBUG DIGEST differs from 7.0's."""
    read = {b"string": client.get, b"set": client.smembers, b"hash": client.hgetall,
            b"list": lambda key: client.lrange(key, 0, -1),
            b"zset": lambda key: client.zrange(key, 0, -1, withscores=True),
            b"stream": lambda key: (client.xrange(key), client.xpending(key, "group"))}
    wait_until(lambda: not persistence(client)["loading"], "the files are loaded")
    keys = {key.decode(): (read[client.type(key)](key), say(client, ["PEXPIRETIME", key]))
            for key in client.keys()}
    return {**keys, "libraries": sorted(library[1] for library in say(client, "FUNCTION LIST"))}


def listed(directory: str | pathlib.Path) -> list[str]:
    """The names in the manifest, each followed by its type."""
    lines = (pathlib.Path(directory) / FOLDER / MANIFEST).read_text("ascii").splitlines()
    return [f"{words[1].removeprefix('appendonly.aof.')} {words[5]}"
            for words in map(str.split, lines)]


def last_incr(directory: str | pathlib.Path) -> pathlib.Path:
    return pathlib.Path(directory) / FOLDER / f"appendonly.aof.{listed(directory)[-1].split()[0]}"


class Disk:
    """A node's dir under tests/lab/faulty_disk.c. Start the node with prefix and options."""

    def __init__(self, folder: pathlib.Path) -> None:
        library = f"{BUILD}/tests/faulty_disk.so"
        check(os.path.exists(library), f"{library} is built")
        self.directory, self.control = folder / "dir", folder / "control"
        self.prefix = ["env", f"LD_PRELOAD={library}", f"POLLIS_TEST_DISK={self.control}"]
        self.options = ["--dir", str(self.directory)]
        self.directory.mkdir()
        self.begin_journal()

    def order(self, name: str, text: str = "") -> None:
        (self.control / "next").write_text(text, "ascii")
        (self.control / "next").rename(self.control / name)

    def withdraw(self, name: str) -> None:
        (self.control / name).unlink()

    def begin_journal(self) -> None:
        """Records all that exists as synced."""
        shutil.rmtree(self.control, ignore_errors=True)
        self.control.mkdir()
        lines = []
        for path in (self.directory, *self.directory.rglob("*")):
            inode = path.stat().st_ino
            if path.is_dir():
                names = " ".join(f"{p.name} {p.stat().st_ino}" for p in path.iterdir())
                lines.append(f"folder {inode} {names}\n")
            else:
                os.link(path, self.control / str(inode))
                lines.append(f"file {inode} {path.stat().st_size}\n")
        (self.control / "journal").write_text("".join(lines), "ascii")

    def lose_power(self, chance: random.Random) -> None:
        """Leaves what a power failure may leave. The node must have been killed.

        Half the time, all that was not synced is lost. Otherwise each name independently refers to
        its file as of the last sync or as of now, and each file has any length between the two.
        """
        sizes: dict[int, int] = {}
        folders: dict[int, dict[str, int]] = {}
        journal = (self.control / "journal").read_text("ascii").rpartition("\n")[0]
        for kind, inode, *rest in map(str.split, journal.splitlines()):
            if kind == "file":
                sizes[int(inode)] = int(rest[0])
            else:
                folders[int(inode)] = dict(zip(rest[::2], map(int, rest[1::2])))
        luck = chance.choice((0, 0.5))

        def restore(folder: pathlib.Path, copy: pathlib.Path) -> None:
            copy.mkdir()
            synced = folders.get(folder.stat().st_ino, {})
            for name in sorted({*synced, *os.listdir(folder)}):
                path = folder / name
                if chance.random() >= luck and not (name in synced and path.is_dir()):
                    path = self.control / str(synced.get(name, "absent"))
                if path.is_dir():
                    restore(path, copy / name)
                elif name.endswith(".claim") and path.exists():
                    os.link(path, copy / name)  # a copy would be void
                elif path.exists():
                    data = path.read_bytes()
                    size = min(sizes.get(path.stat().st_ino, 0), len(data))
                    (copy / name).write_bytes(data[:chance.randint(size, len(data)) if luck else size])

        after = self.directory.with_name("after")
        restore(self.directory, after)
        shutil.rmtree(self.directory)
        after.rename(self.directory)
        self.begin_journal()


def files_of(node: Node) -> dict[pathlib.Path, bytes]:
    return {path: path.read_bytes() for path in pathlib.Path(node.folder).rglob("*")
            if path.is_file()}


def check_refuses(node: Node, message: str) -> None:
    """The node ends with this message as its last line, and changes no file."""
    before = files_of(node)
    node.remove_log()
    node.process = process.start_server(node.command(), node.log_path, folder=node.folder)
    check(node.process.wait(60) == 1, lambda: f"exit status 1: {node.log()}")
    check(message in node.log().splitlines()[-1], lambda: f"'{message}' is logged: {node.log()}")
    check(files_of(node) == before, "no file is changed")
