"""The files of a backup: a folder with a manifest, or plain RDB files."""
from __future__ import annotations

import errno
import json
import mmap
import os
import re
import time
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pollis_backup.report import Failure, Progress, ranges_of
from pollis_backup.shards import slots_in
from pollis_tool import size

MANIFEST = "manifest.json"
FORMAT = 1
COMMON_VERSION = 10  # all targets read this RDB version
CHUNK = 1 << 20
HEADER_MAX = 1024
# The list of slots comes after the functions, and after the first keys of other data lcores.
SLOT_LIST_WITHIN = 64 << 20
SLOT_LIST_NAME = b"\xfa\x0bshard-slots"
SLOT_LIST = re.compile(SLOT_LIST_NAME + rb".{1,5}?([0-9a-f]{40}) \d+((?: \d{1,5}-\d{1,5})*)", re.DOTALL)
# A snapshot ends with the byte 255 and, since RDB version 5, a checksum. redis-cli --rdb - adds the mark of a diskless sync.
END = re.compile(rb"\xff(.{8})?([0-9a-f]{40})?\Z", re.DOTALL)
END_SIZE_MAX = 49
CONVERSION = "start a server on a copy, run SAVE, and restore that dump.rdb"


@dataclass
class RdbFile:
    path: Path
    slots: frozenset[int] | None  # those of its shard, if they are known
    databases: list[int]  # of a plain file, these are known only once it has been loaded
    size: int
    crc32: int | None = None  # a plain file has none

    @property
    def is_plain(self) -> bool:
        return self.crc32 is None


def header_number(path: Path, name: str) -> int | None:
    """Returns an aux field of the file's header. Redis stores a number in 1, 2 or 4 bytes if it fits, and else as text."""
    with open(path, "rb") as file:
        _, found, rest = file.read(HEADER_MAX).partition(b"\xfa%c%s" % (len(name), name.encode()))
    if not found or not rest:
        return None
    if 0xc0 <= rest[0] <= 0xc2:
        return int.from_bytes(rest[1:1 + (1 << rest[0] - 0xc0)], "little", signed=True)
    digits = rest[1:1 + rest[0]]
    return int(digits) if digits.isdigit() else None


def is_of_common_version(path: Path) -> bool:
    """Such a file has no value that a target might not know."""
    if path.is_dir():
        return False
    with open(path, "rb") as file:
        return b"REDIS0001" <= file.read(9) <= b"REDIS%04d" % COMMON_VERSION


# ---- the manifest ----

def checksum_of(manifest: dict[str, Any]) -> int:
    return zlib.crc32(json.dumps({**manifest, "crc32": None}, sort_keys=True).encode())


def unfinished(path: Path) -> Path:
    """Returns the name that a file has until the whole backup is on the disk."""
    return path.with_name(path.name + ".part")


def sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some file systems cannot sync a folder
            raise
    finally:
        os.close(descriptor)


def finish_backup(folder: Path, files: dict[str, RdbFile], instant: float) -> None:
    """Gives the files their names. The manifest comes last, and so marks a complete backup. files is by the node's address."""
    manifest: dict[str, Any] = {
        "format": FORMAT, "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(instant)),
        "files": [{"name": file.path.name, "node": node, "size": file.size, "crc32": file.crc32, "databases": file.databases,
                   "slots": " ".join(ranges_of(file.slots or frozenset()))} for node, file in files.items()]}
    manifest["crc32"] = checksum_of(manifest)
    with open(unfinished(folder / MANIFEST), "w", encoding="ascii") as out:
        print(json.dumps(manifest, indent=2), file=out, flush=True)
        os.fsync(out.fileno())
    for file in files.values():
        unfinished(file.path).rename(file.path)
    sync_folder(folder)
    unfinished(folder / MANIFEST).rename(folder / MANIFEST)
    sync_folder(folder)


def parse_slots(text: str) -> frozenset[int]:
    return slots_in((int(first), int(last or first)) for first, last in re.findall(r"(\d{1,5})(?:-(\d{1,5}))?", text))


def read_manifest(folder: Path) -> list[RdbFile]:
    path = folder / MANIFEST
    try:
        manifest = json.loads(path.read_bytes())
        if manifest["format"] != FORMAT:
            raise Failure(f"{path} has the format {manifest['format']}, and this release reads only format {FORMAT}")
        if manifest["crc32"] != checksum_of(manifest):
            raise ValueError("its checksum is wrong")
        return [RdbFile(folder / Path(entry["name"]).name, parse_slots(entry["slots"]), entry["databases"], entry["size"], entry["crc32"])
                for entry in manifest["files"]]
    except FileNotFoundError:
        if any(folder.glob("*.aof.manifest")):
            raise Failure(f"{folder} has append-only files, and is no backup: {CONVERSION}") from None
        raise Failure(f"{folder} is not a complete backup: it has no {MANIFEST}") from None
    except (ValueError, LookupError, TypeError) as error:
        raise Failure(f"{path} is damaged: {error}") from error


# ---- reading ----

def check_checksum(file: RdbFile, progress: Progress) -> None:
    if not file.path.exists():
        raise Failure(f"{file.path} is missing")
    if file.path.stat().st_size != file.size:
        raise Failure(f"{file.path} is damaged: it has {file.path.stat().st_size} bytes instead of {file.size}")
    crc32 = 0
    with open(file.path, "rb") as source:
        while chunk := source.read(CHUNK):
            crc32 = zlib.crc32(chunk, crc32)
            progress.show(f"Checking {file.path.name}: {size(source.tell())} of {size(file.size)}")
    if crc32 != file.crc32:
        raise Failure(f"{file.path} is damaged: its checksum is wrong")


def find_slot_list(path: Path) -> tuple[str, str] | None:
    """A Pollis node in a cluster lists its shard's ID and slots in the file (app/data/persist/shard_slots.h)."""
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        at = -1
        while (at := content.find(SLOT_LIST_NAME, at + 1, SLOT_LIST_WITHIN)) >= 0:
            if listed := SLOT_LIST.match(content[at:at + CHUNK]):
                return listed[1].decode(), listed[2].decode()
    return None


def listed_slots(path: Path) -> frozenset[int] | None:
    return parse_slots(listed[1]) if (listed := find_slot_list(path)) else None


def listed_shard(path: Path) -> str | None:
    return listed[0] if (listed := find_slot_list(path)) else None


def append_only_name(folder: Path) -> str:
    """Returns the appendfilename with which the folder's files were written."""
    names = [path.stem for path in folder.glob("*.manifest") if not path.name.startswith("temp-")]
    if len(names) != 1:
        raise Failure(f"{folder} is no folder of append-only files: it has {len(names)} files *.manifest instead of one")
    return names[0]


def read_append_only(folder: Path) -> RdbFile:
    append_only_name(folder)
    return RdbFile(folder, None, [], sum(file.stat().st_size for file in folder.iterdir()))


def read_plain(path: Path) -> RdbFile:
    with open(path, "rb") as file:
        start = file.read(HEADER_MAX)
    if start.startswith(b"VCS"):
        raise Failure(f"{path} is compressed as a whole: save it again in Valkey, with rdbcompression yes")
    if not start.startswith((b"REDIS", b"VALKEY")):
        raise Failure(f"{path} is not an RDB file" + (f". If it is an append-only file, {CONVERSION}" if start.startswith((b"*", b"#")) else ""))
    return RdbFile(path, listed_slots(path), [], path.stat().st_size)


def has_second_snapshot(content: mmap.mmap) -> bool:
    for magic in b"REDIS00", b"VALKEY0":
        at = 0
        while (at := content.find(magic, at + 1)) > 0:
            if content[at + 9:at + 10] == b"\xfa" and at > 9 and content[at - 9] == 0xff:
                return True
    return False


def unread_input(file: RdbFile) -> Iterator[str]:
    """The temporary node reads one snapshot, and ignores the rest. Call this once the file has been loaded."""
    if not file.is_plain or file.path.is_dir():
        return
    with open(file.path, "rb") as source, mmap.mmap(source.fileno(), 0, access=mmap.ACCESS_READ) as content:
        tail = content[-END_SIZE_MAX:]
        if header_number(file.path, "aof-preamble") == 1 and (tail.endswith(b"\r\n") or not END.search(tail)):
            yield f"{file.path} is an append-only file, and the commands after its snapshot would be lost: {CONVERSION}."
        elif not END.search(tail) or has_second_snapshot(content):
            yield f"{file.path} has more data after the end of its snapshot, which would be lost."
    name, is_base = re.subn(r"\.\d+\.base\.rdb$", "", file.path.name)
    if is_base and any(other.name.startswith(name) and other.stat().st_size for other in file.path.parent.glob("*.incr.aof")):
        yield f"{file.path} is only the base of append-only files, and the later commands would be lost: {CONVERSION}."


def open_backup(paths: list[Path], progress: Progress) -> list[RdbFile]:
    """Returns the files of a folder once their checksums are right, or else the plain files, the oldest first."""
    if not any(path.is_dir() for path in paths):
        return sorted(map(read_plain, paths), key=lambda file: header_number(file.path, "ctime") or 0)
    if len(paths) > 1:
        raise Failure("name either one folder, or RDB files")
    files = read_manifest(paths[0])
    for file in files:
        check_checksum(file, progress)
    return files
