"""pollis-backup recover: adds the keys of a kept file that the cluster lacks.

It is a restore whose MIGRATE has no REPLACE. So the owner itself refuses a key that exists, also one that a client has written a
moment ago, and the applications can keep running. Functions are left alone.
"""
from __future__ import annotations

import argparse
import contextlib
import re
from pathlib import Path

from pollis_backup.contents import Contents, examine_all
from pollis_backup.files import RdbFile, header_number, listed_shard, parse_slots, read_append_only, read_plain
from pollis_backup.keys import Keys, slot_of
from pollis_backup.loader import Loaders
from pollis_backup.report import Failure, Progress, keys_text, refuse, slots_text
from pollis_backup.restore import Restore, find_owners, try_everything
from pollis_backup.shards import ALL_SLOTS, check_unchanged, find_seed
from pollis_backup.target import Target
from pollis_tool import SLOT_COUNT, Refusal

MOVED = re.compile(r"\.moved-\d+$")


def slot_ranges(text: str) -> frozenset[int]:
    """The type of --slots, such as "100-119,200"."""
    ranges = [[int(number) for number in part.split("-")] for part in re.split("[, ]+", text.strip())]
    if not all(len(ends) <= 2 and 0 <= ends[0] <= ends[-1] < SLOT_COUNT for ends in ranges):
        raise ValueError
    return parse_slots(text)


class Recovery(Restore):
    def __init__(self, targets: list[Target], wanted: dict[Path, frozenset[int]], loaders: Loaders, args: argparse.Namespace) -> None:
        super().__init__(targets, loaders, args)
        self.wanted = wanted
        self.existing = 0
        self.slots: set[int] = set()  # of the missing keys

    def copy_functions(self, payload: bytes) -> None:
        pass

    def batches(self, file: RdbFile, keys: Keys, database: int) -> dict[Target, Keys]:
        """Asking first saves sending the values that would be refused."""
        candidates, _ = self.by_owner(keys, self.wanted[file.path])
        batches = {target: missing for target, batch in candidates.items() if (missing := target.missing(database, batch))}
        considered, sent = (sum(map(len, each.values())) for each in (candidates, batches))
        self.sent += sent
        self.existing += considered - sent
        self.left_out += keys.count - considered
        self.slots.update(slot_of(key) for batch in batches.values() for key in batch)
        return {target: Keys.of(batch) for target, batch in batches.items()}

    def count_file(self, file: RdbFile, label: str) -> None:
        loader = self.loaders.of(file)
        for database in loader.key_counts:
            for keys in loader.keys(database):
                self.progress.show(f"Comparing {label}: {keys_text(self.sent)} missing")
                self.batches(file, keys, database)


def newest_first(paths: list[Path]) -> list[RdbFile]:
    """The first copy of a key wins. Append-only files have no time of their own in a header."""
    def written(path: Path) -> float:
        if path.is_dir():
            return max(file.stat().st_mtime for file in path.iterdir())
        return header_number(path, "ctime") or path.stat().st_mtime

    return sorted((read_append_only(path) if path.is_dir() else read_plain(path) for path in paths), key=lambda file: -written(file.path))


def shard_id(target: Target) -> str | None:
    """Redis 7.0 and standalone servers have none."""
    try:
        with target.connect() as link:
            return str(link.ask("CLUSTER", "MYSHARDID"))
    except Failure as error:
        if not isinstance(error.__cause__, Refusal) or not str(error.__cause__).startswith("ERR"):
            raise
        return None


def wanted_slots(file: RdbFile, targets: list[Target], args: argparse.Namespace) -> frozenset[int]:
    """The node has loaded the other slots of a file .moved-N. Their keys are missing only if clients have deleted them since."""
    if args.slots:
        return frozenset(args.slots)
    if not MOVED.search(file.path.name) or not (shard := listed_shard(file.path)):
        return ALL_SLOTS
    return ALL_SLOTS.difference(*(target.shard.slots for target in targets if shard_id(target) == shard))


def narrow(contents: Contents, slots: frozenset[int]) -> None:
    """Leaves what the trials have to cover."""
    contents.has_functions = False
    contents.file.slots = frozenset()  # so each key counts as one that is sent only if it is missing
    contents.largest = {slot: value for slot, value in contents.largest.items() if slot in slots}


def summary_of(job: Recovery, has_functions: bool, is_dry_run: bool) -> str:
    notes = [f"Left out {keys_text(job.left_out)} of other slots. To include them, name their slots with --slots."] * bool(job.left_out)
    notes += ["Left out the functions."] * has_functions
    return "\n".join([*notes, f"{'Would recover' if is_dry_run else 'Recovered'} {keys_text(job.sent - job.refused.count)} "
                              f"in {slots_text(frozenset(job.slots))}, and kept {keys_text(job.existing)} that the cluster has."])


def recover(args: argparse.Namespace, progress: Progress) -> str:
    files = newest_first(args.paths)
    seed = find_seed(args)
    with contextlib.ExitStack() as cleanup:
        loaders = Loaders(files, progress, cleanup)
        kept = examine_all(files, loaders, progress)
        has_functions = any(contents.has_functions for contents in kept)
        shards = find_owners(seed, args)
        targets = [Target(shard, args, cleanup) for shard in shards]
        wanted = {file.path: wanted_slots(file, targets, args) for file in files}
        for contents in kept:
            narrow(contents, wanted[contents.file.path])
        try_everything(kept, targets, args)
        job = Recovery(targets, wanted, loaders, args)
        try:
            for file in files:
                (job.count_file if args.dry_run else job.copy_file)(file, file.path.name)
            check_unchanged(shards, seed, args)
            for target in job.guarded:
                target.check_kept_keys()
        except (Failure, OSError, KeyboardInterrupt) as error:
            raise Failure(f"{str(error) or 'interrupted'}\nKeys may still be missing. Repeat the command once the cause is removed.") from error
    summary = summary_of(job, has_functions, args.dry_run)
    refuse([job.refused.text()] if job.refused.count else [], summary)
    return summary
