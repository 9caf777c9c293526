"""What a file holds, slot by slot. A restore learns from this what it will need, before it writes anything."""
from __future__ import annotations

import binascii
import collections
from dataclasses import dataclass, field
from typing import NamedTuple

from pollis_backup.files import RdbFile
from pollis_backup.loader import Loader, load
from pollis_backup.report import Progress, keys_text
from pollis_tool import SLOT_COUNT

COMMON_VERSION = 10  # all targets read this RDB version
SAMPLE_SIZE_MAX = 512 << 20
INDEX_SIZE = 9  # the bytes for each key that MEMORY USAGE leaves out


class Value(NamedTuple):
    size: int  # of its DUMP
    database: int
    key: bytes


@dataclass
class Sample:
    """The smallest value of one newer RDB version, in each format that MIGRATE would offer."""
    value: Value
    payloads: list[bytes] = field(default_factory=list)
    slots: set[int] = field(default_factory=set)  # all that have such values


@dataclass
class Contents:
    """All dictionaries but samples are by slot, and have only the slots with keys."""
    file: RdbFile
    has_functions: bool
    key_counts: dict[int, int] = field(default_factory=lambda: collections.defaultdict(int))
    memory: dict[int, int] = field(default_factory=lambda: collections.defaultdict(int))
    largest: dict[int, Value] = field(default_factory=dict)
    samples: dict[int, Sample] = field(default_factory=dict)  # by RDB version

    def restored_slots(self) -> set[int]:
        """Of a folder's file, a restore takes only the slots that its shard owned."""
        return set(self.largest) if self.file.is_plain or self.file.slots is None else self.largest.keys() & self.file.slots


def slot_of(key: bytes) -> int:
    tag, is_closed, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and is_closed else key, 0) % SLOT_COUNT


def count_keys(contents: Contents, loader: Loader, progress: Progress) -> None:
    counts, memory, largest = contents.key_counts, contents.memory, contents.largest
    seen, total = 0, sum(loader.key_counts.values())
    for database in loader.key_counts:
        for batch in loader.measured_keys(database):
            progress.show(f"Examining {contents.file.path.name}: {seen:,} of {keys_text(total)}")
            seen += len(batch)
            for key, (size, usage, version) in batch.items():
                slot = slot_of(key)
                counts[slot] += 1
                memory[slot] += usage + INDEX_SIZE
                if slot not in largest or size > largest[slot].size:
                    largest[slot] = Value(size, database, key)
                if version > COMMON_VERSION and size <= SAMPLE_SIZE_MAX:
                    sample = contents.samples.setdefault(version, Sample(Value(size, database, key)))
                    sample.value = min(sample.value, Value(size, database, key))
                    sample.slots.add(slot)


def examine(file: RdbFile, progress: Progress) -> Contents:
    """Loads the file, which also shows damage, or that this machine has too little memory."""
    with load(file.path, progress) as loader:
        file.databases = sorted(loader.key_counts)
        contents = Contents(file, loader.functions() is not None)
        count_keys(contents, loader, progress)
        for sample in contents.samples.values():
            sample.payloads = loader.payloads(sample.value.database, sample.value.key)
    return contents
