"""pollis-backup restore: loads each file into a temporary node, which sends each key to its present owner.

The keys arrive as ordinary writes, so replicas, append-only files and sync-replication need no further step. Before the first
write, each file is examined, and each primary is tried with what it will get. A key replaces the one of its name, so a restore
can be repeated.

A file can have keys of slots that its shard did not own. In a folder, the owner's file is of the same instant, so these are left
out. In a plain file they can be the only copy, so they are restored unless the key exists.
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
from collections.abc import Iterator

from pollis_backup.contents import Contents, examine_all
from pollis_backup.files import RdbFile, open_backup
from pollis_backup.keys import Keys
from pollis_backup.loader import Loader, Loaders
from pollis_backup.report import Failure, Progress, key_text, keys_text, refuse, slots_text
from pollis_backup.shards import ALL_SLOTS, Link, Shard, check_unchanged, find_seed, find_shards
from pollis_backup.target import Target
from pollis_backup.verify import coverage_warnings, faults
from pollis_tool import Peer, Refusal, counted

REFUSED_SHOWN_MAX = 20
BATCH_MEMORY_FACTOR = 3  # another server may need this much more memory for a value than the temporary node
GAP_SLOTS_MIN = 1024  # shorter gaps can come from the pattern of the names
GAP_CHANCE_MAX = 1e-9
TARGET_SAYS = "ERR Target instance replied with error: "


class Refused:
    """The keys that their owners did not take."""

    def __init__(self) -> None:
        self.count = 0
        self.lines: list[str] = []

    def add(self, line: str) -> None:
        self.count += 1
        if self.count <= REFUSED_SHOWN_MAX:
            self.lines.append(f"  {line}")

    def text(self) -> str:
        rest = [f"  and {self.count - len(self.lines):,} more"] if self.count > len(self.lines) else []
        return "\n".join([f"{keys_text(self.count)} could not be restored:", *self.lines, *rest])


class Sender:
    """Runs MIGRATE on the loader's connections in turn, without waiting for one to end before the next begins."""

    def __init__(self, loader: Loader, database: int, refused: Refused) -> None:
        self.database, self.refused = database, refused
        self.idle = list(loader.senders)
        self.running: collections.deque[tuple[Link, Target, Keys]] = collections.deque()
        self.rooms: dict[Target, int] = collections.defaultdict(int)  # what is left for certain since the last measurement
        for link in self.idle:
            link.ask("SELECT", str(database))

    def send(self, target: Target, keys: Keys) -> None:
        if not self.idle:
            self.await_oldest()
        link = self.idle.pop()
        link.send_encoded(target.migrate_request(self.database, keys))
        self.running.append((link, target, keys))

    def send_without_evicting(self, target: Target, keys: list[bytes], needs: dict[bytes, int]) -> None:
        """The batches get smaller as the target fills up. needs has the bytes of each value as a request and as a key."""
        cost = BATCH_MEMORY_FACTOR * sum(needs[key] for key in keys)
        if cost > self.rooms[target]:
            self.finish()
            self.rooms[target] = target.room()
        if cost > self.rooms[target] and len(keys) > 1:
            self.send_without_evicting(target, keys[:len(keys) // 2], needs)
            self.send_without_evicting(target, keys[len(keys) // 2:], needs)
        elif cost // BATCH_MEMORY_FACTOR > self.rooms[target]:
            raise Failure(f"{target.shard.address} would have to evict keys for {key_text(keys[0])}: raise its maxmemory")
        else:
            self.rooms[target] -= cost
            self.send(target, Keys.of(keys))

    def failure_of(self, link: Link, target: Target, keys: Keys) -> str | None:
        """Awaits a MIGRATE, and returns why it has failed. Raises Failure if the target takes no other key either."""
        try:
            link.receive()
        except Failure as error:
            if not isinstance(error.__cause__, Refusal):
                raise
            reason = str(error.__cause__)
            if reason.startswith(f"{TARGET_SAYS}BUSYKEY"):  # only without REPLACE; it may hide the errors of other keys
                return reason if keys.count > 1 else None
            if not reason.startswith((f"{TARGET_SAYS}ERR", f"{TARGET_SAYS}NOPERM")):
                target.try_writing(keys.names[0])
            if "payload version" in reason:
                return "it cannot store such a value"
            return "it closed the connection, as for a value above proto-max-bulk-len" if reason.startswith("IOERR") else reason.removeprefix(TARGET_SAYS)
        return None

    def await_oldest(self) -> None:
        """The keys of a batch that has failed are sent singly, so that one of them does not cost the others."""
        link, target, keys = self.running.popleft()
        if self.failure_of(link, target, keys):
            for key in keys.names:
                single = Keys.of([key])
                link.send_encoded(target.migrate_request(self.database, single))
                if reason := self.failure_of(link, target, single):
                    self.refused.add(f"{key_text(key)} of database {self.database}, at {target.shard.address}: {reason}")
        self.idle.append(link)

    def finish(self) -> None:
        while self.running:
            self.await_oldest()


class Restore:
    def __init__(self, targets: list[Target], loaders: Loaders, args: argparse.Namespace) -> None:
        self.targets, self.loaders, self.progress = targets, loaders, loaders.progress
        self.owners = {slot: target for target in targets for slot in target.shard.slots}
        self.guarded = {target for target in targets if target.evicts and args.merge and not args.force}
        self.sent = self.left_out = 0
        self.refused = Refused()
        self.function_errors: list[str] = []

    def copy_functions(self, payload: bytes) -> None:
        """Only loading a library shows whether a server can run it. One that it cannot run must not cost the keys."""
        for target in self.targets:
            try:
                target.ask("FUNCTION", "RESTORE", payload, "REPLACE")
            except Failure as error:
                if not isinstance(error.__cause__, Refusal):
                    raise
                self.function_errors.append(f"functions could not be restored: {error}")

    def copy_file(self, file: RdbFile, label: str) -> None:
        loader = self.loaders.of(file)
        if functions := loader.functions():
            self.copy_functions(functions)
        seen, total = 0, sum(loader.key_counts.values())
        for database in loader.key_counts:
            sender = Sender(loader, database, self.refused)
            for keys in loader.keys(database):
                self.progress.show(f"Restoring {label}: {seen:,} of {keys_text(total)}")
                for target, batch in self.batches(file, keys, database).items():
                    if target in self.guarded:
                        needs = {key: usage + loader.size(database, key, usage) for key, usage in zip(batch.names, loader.usages(batch))}
                        sender.send_without_evicting(target, batch.names, needs)
                    else:
                        sender.send(target, batch)
                seen += keys.count
            sender.finish()

    def by_owner(self, keys: Keys, chosen: frozenset[int]) -> tuple[dict[Target, list[bytes]], dict[Target, list[bytes]]]:
        """Returns the keys of the chosen slots, and the others."""
        inside: dict[Target, list[bytes]] = collections.defaultdict(list)
        outside: dict[Target, list[bytes]] = collections.defaultdict(list)
        for key, slot in zip(keys.names, keys.slots()):
            (inside if slot in chosen else outside)[self.owners[slot]].append(key)
        return inside, outside

    def batches(self, file: RdbFile, keys: Keys, database: int) -> dict[Target, Keys]:
        """Most batches go to one target as they are, without a look at their keys."""
        owned, first = ALL_SLOTS if file.slots is None else file.slots, self.owners[keys.bounds.start]
        if owned.issuperset(keys.bounds) and first.shard.slots.issuperset(keys.bounds):
            self.sent += keys.count
            return {first: keys}
        batches, strays = self.by_owner(keys, owned)
        for target, batch in strays.items():
            if file.is_plain and (missing := target.missing(database, batch)):
                batches[target] += missing
        sent = sum(map(len, batches.values()))
        self.sent += sent
        self.left_out += keys.count - sent
        return {target: Keys.of(batch) for target, batch in batches.items()}


# ---- before the first write ----

def uncovered_slots(backup: list[Contents]) -> frozenset[int]:
    """A file of Redis or Valkey lists no slots. But names spread evenly over them, so a missing shard leaves a gap that chance cannot explain."""
    listed = frozenset().union(*(contents.file.slots or () for contents in backup))
    unlisted = [contents for contents in backup if contents.file.slots is None]
    if not unlisted:
        return ALL_SLOTS - listed
    used = set().union(*(contents.largest for contents in unlisted)) - listed
    free = sorted(ALL_SLOTS - listed)
    gaps = [list(run) for is_used, run in itertools.groupby(free, used.__contains__) if not is_used]
    return frozenset(slot for gap in gaps for slot in gap
                     if len(gap) >= GAP_SLOTS_MIN and (len(used) + 1) * (1 - len(gap) / len(free)) ** len(used) < GAP_CHANCE_MAX)


def objections(backup: list[Contents], targets: list[Target], args: argparse.Namespace) -> Iterator[str]:
    """Yields why keys would be missing afterwards."""
    for contents in backup:
        yield from faults(contents)
    if args.flush and any(target.key_count for target in targets) and (uncovered := uncovered_slots(backup)):
        yield f"no file covers {slots_text(uncovered)}, whose keys --flush would delete. Name the files of all shards, or use --merge."
    for target in targets:
        yield from target.memory_objections(backup)


def try_everything(backup: list[Contents], targets: list[Target], args: argparse.Namespace) -> None:
    """The values come last, because a large request can make a full cache evict keys."""
    advice = "Nothing was changed. --force restores what it can."
    for target in targets:
        target.check_ready()
        target.try_commands(backup)
    if not args.force:
        refuse(list(objections(backup, targets, args)), advice)
        refuse([objection for target in targets for objection in target.value_objections(backup)], advice)


def find_owners(seed: Peer, args: argparse.Namespace) -> list[Shard]:
    shards = find_shards(seed, args)
    if unowned := ALL_SLOTS.difference(*(shard.slots for shard in shards)):
        raise Failure(f"no node of the cluster owns {slots_text(unowned)}")
    return shards


def restore(args: argparse.Namespace, progress: Progress) -> str:
    files = open_backup(args.paths, progress)
    seed = find_seed(args)
    with contextlib.ExitStack() as cleanup:
        loaders = Loaders(files, progress, cleanup)
        backup = examine_all(files, loaders, progress)
        shards = find_owners(seed, args)
        targets = [Target(shard, args, cleanup) for shard in shards]
        if any(any(target.memory_objections(backup)) for target in targets) and (depth := min(map(Target.compress_depth, targets))):
            loaders.unload()  # their lists need less memory than was measured
            loaders.compress_depth = depth
            backup = examine_all(files, loaders, progress)
        try_everything(backup, targets, args)
        job = Restore(targets, loaders, args)
        try:
            for target in targets if args.flush else []:
                target.flush()
            for number, file in enumerate(files, 1):
                job.copy_file(file, f"{file.path.name} (file {number} of {len(files)})")
            check_unchanged(shards, seed, args)  # a failover can have lost keys that were acknowledged
            for target in targets:
                target.check_kept_keys()
        except (Failure, OSError, KeyboardInterrupt) as error:
            raise Failure(f"{str(error) or 'interrupted'}\nThe restore is incomplete. "
                          f"Repeat it with {'--flush' if args.flush else '--merge'} once the cause is removed.") from error
    notes = [f"Left out {keys_text(job.left_out)} of slots that their file's shard did not own."] if job.left_out else []
    owners = counted(sum(bool(shard.slots) for shard in shards), "shard")
    summary = "\n".join([*coverage_warnings(files), *notes,
                         f"Restored {keys_text(job.sent - job.refused.count)} from {counted(len(files), 'file')} into {owners}."])
    refuse(job.function_errors + ([job.refused.text()] if job.refused.count else []), summary)
    return summary
