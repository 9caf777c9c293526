"""pollis-backup verify: checks the checksums, and loads each file."""
from __future__ import annotations

import argparse

from pollis_backup.contents import examine
from pollis_backup.files import RdbFile, open_backup, unread_input
from pollis_backup.report import Progress, keys_text, refuse, slots_text
from pollis_backup.shards import ALL_SLOTS
from pollis_tool import counted, size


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
        contents = examine(file, progress)
        objections += list(unread_input(file))
        lines.append(f"{file.path}: {keys_text(sum(contents.key_counts.values()))}, {size(file.size)}, "
                     + ("no list of slots" if file.slots is None else slots_text(file.slots)))
    refuse(objections, "A restore would be incomplete.")
    return "\n".join([*lines, *coverage_warnings(files), f"Verified {counted(len(files), 'file')}."])
