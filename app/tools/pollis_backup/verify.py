"""pollis-backup verify: checks the checksums, loads each file, and compares its slots with the manifest."""
from __future__ import annotations

import argparse
from collections.abc import Iterator

from pollis_backup.contents import Contents, examine
from pollis_backup.files import RdbFile, listed_slots, open_backup, unread_input
from pollis_backup.loader import load
from pollis_backup.report import Progress, keys_text, refuse, slots_text
from pollis_backup.shards import ALL_SLOTS
from pollis_tool import counted, size


def faults(contents: Contents) -> Iterator[str]:
    """Yields why a file that loads is not what it stands for. One of Redis or Valkey shows its shard only by its keys."""
    file = contents.file
    yield from unread_input(file)
    if file.is_plain or file.slots is None:
        return
    listed = listed_slots(file.path)
    if listed not in (None, file.slots) or (listed is None and contents.key_counts and not contents.restored_slots()):
        yield (f"{file.path} is of another shard: it has {slots_text(frozenset(contents.key_counts) if listed is None else listed)}, "
               f"and the manifest names {slots_text(file.slots)}.")


def coverage_warnings(files: list[RdbFile]) -> list[str]:
    """Files from before and after a reshard do not fit together. That shows only if they list their slots."""
    lists = [file.slots for file in files if file.slots is not None]
    covered = frozenset().union(*lists)
    warnings = []
    if len(lists) == len(files) and covered != ALL_SLOTS:
        warnings.append(f"Warning: no file covers {slots_text(ALL_SLOTS - covered)}.")
    if sum(map(len, lists)) > len(covered):
        warnings.append("Warning: some slots are in several files. The newest copy of a key counts, and deleted keys can return.")
    return warnings + [f"Warning: {file.path} is the base of append-only files, and has none of their later commands."
                       for file in files if file.path.name.endswith(".base.rdb")]


def verify(args: argparse.Namespace, progress: Progress) -> str:
    files = open_backup(args.paths, progress)
    lines, objections = [], []
    for file in files:
        with load(file.path, progress) as loader:
            contents = examine(file, loader, progress)
        objections += list(faults(contents))
        lines.append(f"{file.path}: {keys_text(sum(contents.key_counts.values()))}, {size(file.size)}, "
                     + ("no list of slots" if file.slots is None else slots_text(file.slots)))
    refuse(objections, "A restore would be incomplete.")
    return "\n".join([*lines, *coverage_warnings(files), f"Verified {counted(len(files), 'file')}."])
