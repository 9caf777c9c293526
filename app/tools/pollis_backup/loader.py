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

from pollis_backup.files import CHUNK, CONVERSION, RdbFile, append_only_name
from pollis_backup.keys import Keys
from pollis_backup.report import Failure, Progress
from pollis_backup.shards import Link, key_counts
from pollis_client import encode
from pollis_tool import SLOT_COUNT, Peer, Refusal, checked, decode

PR_SET_PDEATHSIG = 1
POLL_S = 0.01
BATCH = 1000  # keys
SENDERS = 3  # connections for MIGRATE, so that the node has work while a target answers
DIRECTIVES = {"port": "0", "unixsocket": "socket", "save": "", "databases": "65536", "keeper-timeout": "0", "rdbcompression": "no",
              "protected-mode": "no", "enable-debug-command": "yes", "loglevel": "warning"}
LOCAL = argparse.Namespace(timeout=None, tls=None, user=None, password=None)
MEASURES = struct.Struct("<QH")  # the size of a key's DUMP, and the RDB version that it needs
# A value with less memory is not dumped for its size. Its DUMP is far below 1 MB, which every server accepts.
SMALL_VALUE_MAX = 128 << 10
COMPRESSED_VALUE_MAX = 8 << 10  # the same beside compressed lists, since LZF expands by less than 100
GROUP = struct.Struct("<QQQ")  # of DEBUG SLOT-SIZES
SLOTS_AT_ONCE = 256
FOOTER_SIZE = 10  # of a DUMP: the version, and a checksum
# A script has little memory, so it leaves large values to measure_large().
MEASURING_SCRIPT = f"""
local measures = {{}}
for i, key in ipairs(KEYS) do
    local dump = (redis.call('MEMORY', 'USAGE', key, 'SAMPLES', '0') or 0) <= {SMALL_VALUE_MAX} and redis.call('DUMP', key)
    measures[i] = struct.pack('<I8', dump and #dump or 0) .. (dump and dump:sub(-10, -9) or '\\0\\0')
end
return table.concat(measures)
"""
NODE_MEMORY = 64 << 20  # beside its keys
MEMORY_SHARE = 4  # several nodes may take at most this part of the available memory


class Loader:
    def __init__(self, socket: str, cleanup: contextlib.ExitStack, compress_depth: int) -> None:
        self.small_max = COMPRESSED_VALUE_MAX if compress_depth else SMALL_VALUE_MAX
        self.link, *self.senders = (cleanup.enter_context(Link(Peer((socket,)), LOCAL)) for _ in range(1 + SENDERS))
        for link in self.link, *self.senders:
            link.address = "the temporary node"
        self.info = self.link.info("keyspace", "memory")
        self.key_counts = key_counts(self.info)
        self.large: dict[tuple[int, bytes], tuple[int, int]] = {}  # the MEASURES that are known, by database and key

    def functions(self) -> bytes | None:
        """Returns the payload for FUNCTION RESTORE, if there is a library."""
        with self.link.blamed():
            return self.link.client.ask("FUNCTION", "DUMP") if self.link.client.ask("FUNCTION", "LIST") else None

    def unparsed(self, requests: bytes) -> bytes:
        """Returns all their replies, in one piece."""
        mark = os.urandom(16).hex().encode()
        end, replies = b"$%d\r\n%b\r\n" % (len(mark), mark), bytearray()
        with self.link.blamed():
            self.link.client.send(requests + encode(["ECHO", mark]))
            while not replies.endswith(end):
                if not (piece := self.link.client.replies.read1()):
                    raise ConnectionError("the node closed the connection during its reply")
                replies += piece
            if replies.startswith(b"-"):
                checked(bytes(replies.splitlines()[0]), "a command")
        return bytes(replies[:-len(end)])

    def keys(self, database: int, *options: str) -> Iterator[Keys]:
        """Yields batches of keys. The options are those of SCAN, and the database stays selected.

        Pollis scans the slots in their order, and the remainder of its cursor is the slot at which it goes on.
        """
        self.link.ask("SELECT", str(database))
        cursor = 0
        while True:
            first = cursor % SLOT_COUNT
            _, _, digits, count, encoded = self.unparsed(encode(["SCAN", str(cursor), "COUNT", str(BATCH), *options])).split(b"\r\n", 4)
            cursor = int(digits)
            if encoded:
                yield Keys(encoded, int(count[1:]), range(first, cursor % SLOT_COUNT + 1 if cursor else SLOT_COUNT))
            if cursor == 0:
                return

    def groups(self, database: int) -> Iterator[tuple[int, int, int, int, bytes]]:
        """Yields groups of keys: their slot, number and memory, and the size and name of the largest."""
        self.link.ask("SELECT", str(database))
        for first in range(0, SLOT_COUNT, SLOTS_AT_ONCE):
            with self.link.blamed():
                slots = self.link.client.ask("DEBUG", "SLOT-SIZES", str(first), str(first + SLOTS_AT_ONCE - 1), str(self.small_max))
                if not isinstance(slots, list):
                    raise Refusal(decode(slots))
            for slot, words in enumerate(slots, first):
                for (count, memory, usage), key in zip(map(GROUP.unpack, words[::2]), words[1::2]):
                    yield slot, count, memory, self.size(database, key, usage), key

    def usages(self, keys: Keys) -> list[int]:
        """Returns the memory of each key, which is 0 if it has expired."""
        replies = self.unparsed(keys.requests(["MEMORY", "USAGE"], ["SAMPLES", "0"]))
        with self.link.blamed():
            return list(map(int, replies.replace(b"$-1", b"0").replace(b":", b"").split()))

    def size(self, database: int, key: bytes, usage: int) -> int:
        """Returns the size of the key's DUMP. For a small value, its memory is close enough."""
        return usage if usage <= self.small_max else self.measure_large(database, key)[0]

    def newer_values(self, database: int) -> Iterator[tuple[bytes, int, int]]:
        """Yields each key that may need a newer RDB version than the others, with its MEASURES."""
        has_field_ttls = "keys_with_volatile_items" in self.info[f"db{database}"]
        for kind in ["stream"] + ["hash"] * has_field_ttls:
            for keys in self.keys(database, "TYPE", kind):
                with self.link.blamed():
                    self.link.client.send(keys.request("EVAL", MEASURING_SCRIPT, str(keys.count)))
                    if len(measures := self.link.client.read()) != MEASURES.size * keys.count:
                        raise Refusal(decode(measures))
                for key, (size, version) in zip(keys.names, MEASURES.iter_unpack(measures)):
                    yield (key, size, version) if size else (key, *self.measure_large(database, key))

    def measure_large(self, database: int, key: bytes) -> tuple[int, int]:
        """Returns the MEASURES of a key of the selected database. It reads the DUMP without keeping it."""
        if (database, key) not in self.large:
            replies = self.link.client.replies
            with self.link.blamed():
                self.link.client.send(encode(["DUMP", key]))
                size = int(checked(replies.readline().strip(), "DUMP")[1:])
                if size < 0:  # it has expired
                    return 0, 0
                for left in range(size - FOOTER_SIZE, 0, -CHUNK):
                    replies.read(min(left, CHUNK))
                self.large[database, key] = size, int.from_bytes(replies.read(FOOTER_SIZE + 2)[:2], "little")
        return self.large[database, key]

    def payloads(self, database: int, key: bytes) -> list[bytes]:
        """Returns the key's DUMP in each format for field TTLs, or nothing if it has expired."""
        self.link.ask("SELECT", str(database))
        payloads = set()
        for dialect in "redis", "valkey":
            self.link.ask("CONFIG", "SET", "rdb-field-ttl-format", dialect)
            with self.link.blamed():
                payloads.add(self.link.client.ask("DUMP", key))
        self.link.ask("CONFIG", "SET", "rdb-field-ttl-format", "auto")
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
def load(path: Path, progress: Progress, compress_depth: int = 0) -> Iterator[Loader]:
    """The node's folder is removed as soon as the file is loaded, because a killed tool could not remove it later."""
    with contextlib.ExitStack() as cleanup:
        with tempfile.TemporaryDirectory(prefix="pollis-backup-") as name, tempfile.TemporaryFile() as log:
            folder, descriptor = Path(name), os.open(name, os.O_PATH)
            cleanup.callback(os.close, descriptor)
            socket = f"/proc/self/fd/{descriptor}/socket"  # the folder's own path may be too long for a socket
            directives = place_file(path, folder) | {"list-compress-depth": str(compress_depth)}
            node = cleanup.enter_context(start_node(folder, directives, log.fileno()))
            cleanup.callback(node.kill)
            while (percent := percent_loaded(socket)) is not None:
                if node.poll() is not None:
                    log.seek(0)
                    raise Failure(f"{path} cannot be loaded: {last_words(log.read(), node.returncode)}")
                progress.show(f"Loading {path.name}: {percent:.0f} %")
                time.sleep(POLL_S)
            path.stat()  # a node starts empty if its file has vanished
            loader = Loader(socket, cleanup, compress_depth)
        yield loader


class Loaders:
    """Loads each file only once if the machine has ample memory for all. Otherwise only the last one stays loaded."""

    def __init__(self, files: list[RdbFile], progress: Progress, cleanup: contextlib.ExitStack) -> None:
        self.sizes, self.progress = {file.path: file.size for file in files}, progress
        self.nodes = cleanup.enter_context(contextlib.ExitStack())
        self.loaded: dict[Path, Loader] = {}
        self.used: dict[Path, int] = {}  # the memory of each file that has ever been loaded
        self.compress_depth = 0

    def unload(self) -> None:
        self.nodes.close()
        self.loaded.clear()

    def all_fit(self) -> bool:
        """Estimates that from the files that have been loaded. The capacity of the first node was the available memory."""
        growth = sum(self.used.values()) / max(sum(self.sizes[path] for path in self.used), 1)
        need = sum(self.used.get(path, size * max(growth, 1)) + NODE_MEMORY for path, size in self.sizes.items())
        return need * MEMORY_SHARE <= int(next(iter(self.loaded.values())).info["mem_capacity"])

    def of(self, file: RdbFile) -> Loader:
        """The result is valid until another file is asked for."""
        if file.path not in self.loaded:
            if self.loaded and not self.all_fit():
                self.unload()
            self.loaded[file.path] = self.nodes.enter_context(load(file.path, self.progress, self.compress_depth))
            self.used[file.path] = int(self.loaded[file.path].info["used_memory"])
        return self.loaded[file.path]
