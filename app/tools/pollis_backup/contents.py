"""What a file holds, slot by slot. A restore learns from this what it will need, before it writes anything."""
from __future__ import annotations

import collections
from dataclasses import dataclass, field
from typing import NamedTuple

from pollis_backup.files import COMMON_VERSION, RdbFile, is_of_common_version
from pollis_backup.keys import slot_of
from pollis_backup.loader import Loader, Loaders
from pollis_backup.report import Progress, keys_text

SAMPLE_SIZE_MAX = 512 << 20
INDEX_SIZE = 9  # the bytes for each key that MEMORY USAGE leaves out


class Value(NamedTuple):
    size: int  # see Loader.size()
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


def count_keys(contents: Contents, loader: Loader, progress: Progress) -> None:
    seen, total = 0, sum(loader.key_counts.values())
    for database in loader.key_counts:
        for slot, count, memory, size, key in loader.groups(database):
            progress.show(f"Examining {contents.file.path.name}: {seen:,} of {keys_text(total)}")
            seen += count
            contents.key_counts[slot] += count
            contents.memory[slot] += memory + INDEX_SIZE * count
            if slot not in contents.largest or size > contents.largest[slot].size:
                contents.largest[slot] = Value(size, database, key)


def find_samples(contents: Contents, loader: Loader) -> None:
    for database in loader.key_counts:
        for key, size, version in loader.newer_values(database):
            if version > COMMON_VERSION and size <= SAMPLE_SIZE_MAX:
                sample = contents.samples.setdefault(version, Sample(Value(size, database, key)))
                sample.value = min(sample.value, Value(size, database, key))
                sample.slots.add(slot_of(key))
    for sample in contents.samples.values():
        sample.payloads = loader.payloads(sample.value.database, sample.value.key)


def examine(file: RdbFile, loader: Loader, progress: Progress) -> Contents:
    """Loading the file has already shown any damage, and that this machine has enough memory."""
    file.databases = sorted(loader.key_counts)
    contents = Contents(file, loader.functions() is not None)
    count_keys(contents, loader, progress)
    if not is_of_common_version(file.path):
        find_samples(contents, loader)
    return contents


def examine_all(files: list[RdbFile], loaders: Loaders, progress: Progress) -> list[Contents]:
    """The first file comes last, so that it is still loaded when the copying begins."""
    return [examine(file, loaders.of(file), progress) for file in reversed(files)][::-1]
