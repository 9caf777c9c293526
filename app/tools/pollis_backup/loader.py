"""A temporary Pollis node that has loaded one file. It reads every format that Pollis reads, and sends keys with MIGRATE.

The node is in no cluster, so it serves all keys of the file, whatever that says about slots and migrations. It has no TCP port,
and the kernel kills it when the tool ends.
"""
from __future__ import annotations

import argparse
import contextlib
import ctypes
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from pollis_backup.files import CHUNK, CONVERSION, append_only_name
from pollis_backup.report import Failure, Progress
from pollis_backup.shards import Link, key_counts
from pollis_tool import Peer, checked, decode

PR_SET_PDEATHSIG = 1
POLL_S = 0.01
BATCH = 1000  # keys
SENDERS = 3  # connections for MIGRATE, so that the node has work while a target answers
DIRECTIVES = {"port": "0", "unixsocket": "socket", "save": "", "databases": "65536", "keeper-timeout": "0", "rdbcompression": "no",
              "protected-mode": "no", "loglevel": "warning"}
LOCAL = argparse.Namespace(timeout=None, tls=None, user=None, password=None)
MEASURES = struct.Struct("<QQH")  # the size of a key's DUMP, its memory, and the RDB version that it needs
SCRIPT_VALUE_MAX = 64 << 10  # a script has little memory, so it leaves larger values to measure_large()
FOOTER_SIZE = 10  # of a DUMP: the version, and a checksum
MEASURING_SCAN = """
local page, measures = redis.call('SCAN', ARGV[1], 'COUNT', ARGV[2]), {}
for i, key in ipairs(page[2]) do
    local usage = redis.call('MEMORY', 'USAGE', key) or 0
    local dump = usage <= tonumber(ARGV[3]) and redis.call('DUMP', key)
    measures[i] = struct.pack('<I8I8', dump and #dump or 0, usage) .. (dump and dump:sub(-10, -9) or '\\0\\0')
end
return {page[1], page[2], table.concat(measures)}
"""


class Loader:
    def __init__(self, socket: str, cleanup: contextlib.ExitStack) -> None:
        self.link, *self.senders = (cleanup.enter_context(Link(Peer((socket,)), LOCAL)) for _ in range(1 + SENDERS))
        for link in self.link, *self.senders:
            link.address = "the temporary node"
        self.key_counts = key_counts(self.link.info("keyspace"))

    def functions(self) -> bytes | None:
        """Returns the payload for FUNCTION RESTORE, if there is a library."""
        with self.link.blamed():
            return self.link.client.ask("FUNCTION", "DUMP") if self.link.client.ask("FUNCTION", "LIST") else None

    def scan(self, database: int, is_measuring: bool) -> Iterator[tuple[list[bytes], bytes]]:
        """Client.read() would take longer for each key than the nodes take to copy it."""
        self.link.ask("SELECT", str(database))
        read, readline = self.link.client.replies.read, self.link.client.replies.readline
        cursor = "0"
        while True:
            self.link.send(["EVAL", MEASURING_SCAN, "0", cursor, str(BATCH), str(SCRIPT_VALUE_MAX)] if is_measuring
                           else ["SCAN", cursor, "COUNT", str(BATCH)])
            with self.link.blamed():
                checked(readline().strip(), "SCAN")
                cursor = self.link.receive()
                keys = [read(int(readline()[1:]) + 2)[:-2] for _ in range(int(readline()[1:]))]
                measures = self.link.client.read() if is_measuring else b""
            yield keys, measures
            if cursor == "0":
                return

    def keys(self, database: int) -> Iterator[list[bytes]]:
        """Yields batches of keys."""
        return (keys for keys, _ in self.scan(database, False))

    def measured_keys(self, database: int) -> Iterator[dict[bytes, tuple[int, ...]]]:
        """Yields batches of keys with their MEASURES."""
        for keys, measures in self.scan(database, True):
            yield {key: measured if measured[0] else self.measure_large(key, measured[1]) for key, measured in zip(keys, MEASURES.iter_unpack(measures))}

    def measure_large(self, key: bytes, usage: int) -> tuple[int, int, int]:
        """Reads the DUMP without keeping it."""
        self.link.send(["DUMP", key])
        replies = self.link.client.replies
        with self.link.blamed():
            size = int(checked(replies.readline().strip(), "DUMP")[1:])
            if size < 0:  # it has expired
                return 0, 0, 0
            for left in range(size - FOOTER_SIZE, 0, -CHUNK):
                replies.read(min(left, CHUNK))
            return size, usage, int.from_bytes(replies.read(FOOTER_SIZE + 2)[:2], "little")

    def payloads(self, database: int, key: bytes) -> list[bytes]:
        """Returns the key's DUMP in each format for field TTLs, or nothing if it has expired."""
        self.link.ask("SELECT", str(database))
        payloads = set()
        for dialect in "redis", "valkey":
            self.link.ask("CONFIG", "SET", "rdb-field-ttl-format", dialect)
            with self.link.blamed():
                payloads.add(self.link.client.ask("DUMP", key))
        return sorted(payloads - {b"$-1"})


def place_file(path: Path, folder: Path) -> dict[str, str]:
    """Returns the directives with which a node loads it. A node writes to append-only files, so it gets a copy of those."""
    if not path.is_dir():
        (folder / "dump.rdb").symlink_to(path.resolve())
        return DIRECTIVES
    shutil.copytree(path, folder / "appendonlydir", copy_function=shutil.copyfile)
    (folder / "appendonlydir").chmod(0o700)
    return DIRECTIVES | {"appendonly": "yes", "appendfilename": append_only_name(path), "appendfsync": "no", "auto-aof-rewrite-percentage": "0"}


def start_node(folder: Path, directives: dict[str, str], log: int) -> subprocess.Popen[bytes]:
    """Prefers the program that was installed beside the tool."""
    program = shutil.which("pollis", path=os.pathsep.join([os.path.dirname(sys.argv[0]), *os.get_exec_path()]))
    if program is None:
        raise Failure("the program pollis is needed to read the files, and is not in PATH")
    prctl, tool = ctypes.CDLL(None).prctl, os.getpid()

    def end_with_tool() -> None:
        prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() != tool:
            os._exit(1)

    return subprocess.Popen([os.path.abspath(program), *(word for name, value in directives.items() for word in (f"--{name}", value))],
                            cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, preexec_fn=end_with_tool)


def percent_loaded(socket: str) -> float | None:
    """Returns None once the node has loaded its file."""
    try:
        with Link(Peer((socket,)), LOCAL) as link:
            info = link.info("persistence")
    except Failure:
        return 0
    return None if info["loading"] == "0" else float(info.get("loading_loaded_perc", 0))


def last_words(log: bytes, status: int) -> str:
    if status < 0:
        return f"the temporary node was ended by {signal.Signals(-status).name}. It needs memory for all keys of the file"
    if reason := re.search(r"is not loaded: (.*)$", decode(log), re.MULTILINE):
        return reason[1] + (f". Only a server can use that directive: {CONVERSION}" if "rdb-skip-module-aux" in reason[1] else "")
    return "\n  ".join(["the temporary node says:", *decode(log).splitlines()[-3:]])


@contextlib.contextmanager
def load(path: Path, progress: Progress) -> Iterator[Loader]:
    """The node's folder is removed as soon as the file is loaded, because a killed tool could not remove it later."""
    with contextlib.ExitStack() as cleanup:
        with tempfile.TemporaryDirectory(prefix="pollis-backup-") as name, tempfile.TemporaryFile() as log:
            folder, descriptor = Path(name), os.open(name, os.O_PATH)
            cleanup.callback(os.close, descriptor)
            socket = f"/proc/self/fd/{descriptor}/socket"  # the folder's own path may be too long for a socket
            node = cleanup.enter_context(start_node(folder, place_file(path, folder), log.fileno()))
            cleanup.callback(node.kill)
            while (percent := percent_loaded(socket)) is not None:
                if node.poll() is not None:
                    log.seek(0)
                    raise Failure(f"{path} cannot be loaded: {last_words(log.read(), node.returncode)}")
                progress.show(f"Loading {path.name}: {percent:.0f} %")
                time.sleep(POLL_S)
            path.stat()  # a node starts empty if its file has vanished
            loader = Loader(socket, cleanup)
        yield loader
