"""pollis-backup restore: loads one file at a time into a temporary node, which sends each key to its present owner.

The keys arrive as ordinary writes, so replicas, append-only files and sync-replication need no further step. All that can be
checked is checked before the first write. A key replaces the one of its name, so a restore can be repeated.

A file can have keys of slots that its shard did not own. In a folder, the owner's file is of the same instant, so these are left
out. In a plain file they can be the only copy, so they are restored unless the key exists.
"""
from __future__ import annotations

import argparse
import binascii
import collections
import contextlib
import itertools

from pollis_backup.files import RdbFile, open_backup
from pollis_backup.loader import Loader, load
from pollis_backup.relay import relay
from pollis_backup.report import Failure, Progress, keys_text, slots_text
from pollis_backup.shards import ALL_SLOTS, Link, Shard, check_unchanged, find_shards, key_counts
from pollis_backup.verify import coverage_warnings, try_loading
from pollis_tool import SLOT_COUNT, checked, counted


def slot_of(key: bytes) -> int:
    tag, is_closed, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and is_closed else key, 0) % SLOT_COUNT


class Target:
    """A primary that gets keys. The server may close an idle connection, so each step opens its own."""

    def __init__(self, shard: Shard, args: argparse.Namespace, cleanup: contextlib.ExitStack) -> None:
        self.shard, self.args = shard, args
        with self.connect() as link:
            self.info = link.info()
            is_direct = not args.tls and "/" not in shard.address
            self.host, self.port, *_ = link.client.socket.getpeername() if is_direct else cleanup.enter_context(relay(shard.address, args))

    def connect(self) -> Link:
        return Link(self.shard.address, self.args)

    def check_ready(self, databases: set[int]) -> None:
        if self.info["role"] != "master":
            raise Failure(f"{self.shard.address} is a replica")
        if (count := sum(key_counts(self.info).values())) and not (self.args.merge or self.args.flush):
            raise Failure(f"{self.shard.address} has {keys_text(count)}. Use --merge to keep those that the backup lacks, or --flush to delete all")
        with self.connect() as link:
            if self.info.get("cluster_enabled") == "1" and "cluster_state:ok" not in link.ask("CLUSTER", "INFO"):
                raise Failure(f"{self.shard.address} reports that the cluster is down")
            try:
                link.ask("SELECT", str(max(databases, default=0)))
            except Failure as error:
                raise Failure(f"the backup needs database {max(databases, default=0)}: {error}") from error

    def check_rights(self) -> None:
        """A node checks the user's rights before it refuses these arguments, so nothing is changed."""
        with self.connect() as link:
            for words in ("RESTORE", "", "0", ""), ("FUNCTION", "RESTORE", ""), ("FUNCTION", "FLUSH", "?"), ("FLUSHALL", "?"):
                with link.blamed():
                    if (reply := link.client.ask(*words)).startswith(b"-NOPERM"):
                        checked(reply, words[0])

    def ask(self, *words: str | bytes) -> None:
        with self.connect() as link:
            link.ask(*words)

    def missing(self, database: int, keys: list[bytes]) -> list[bytes]:
        with self.connect() as link:
            link.ask("SELECT", str(database))
            link.send(*(("EXISTS", key) for key in keys))
            return [key for key in keys if link.receive() == ":0"]

    def migrate_command(self, database: int, keys: list[bytes]) -> list[str | bytes]:
        user, password = self.args.user, self.args.password
        login = ["AUTH2", user or "default", password or ""] if user or password else []
        return ["MIGRATE", self.host, str(self.port), "", str(database), str(int(self.args.timeout * 1000) + 1), "COPY", "REPLACE", *login, "KEYS", *keys]

    def check_kept_keys(self) -> None:
        with self.connect() as link:
            evicted = int(link.info("stats")["evicted_keys"]) - int(self.info["evicted_keys"])
        if evicted > 0:
            raise Failure(f"{self.shard.address} has evicted {keys_text(evicted)}: its maxmemory is too low")


class Sender:
    """Runs MIGRATE on the loader's connections in turn, without waiting for one to end before the next begins."""

    def __init__(self, loader: Loader, database: int) -> None:
        self.database = database
        self.idle = list(loader.senders)
        self.running: collections.deque[tuple[Link, Target]] = collections.deque()
        for link in self.idle:
            link.ask("SELECT", str(database))

    def send(self, target: Target, keys: list[bytes]) -> None:
        if not self.idle:
            self.await_oldest()
        link = self.idle.pop()
        link.send(target.migrate_command(self.database, keys))
        self.running.append((link, target))

    def await_oldest(self) -> None:
        link, target = self.running.popleft()
        try:
            link.receive()
        except Failure as error:
            reason = str(error).replace(f"{link.address}: ERR Target instance replied with error: ", "")
            if "payload version" in reason:
                reason = "it cannot store a value of the backup, such as a hash with field TTLs or a stream of Redis 8"
            raise Failure(f"copying keys to {target.shard.address}: {reason}") from error
        self.idle.append(link)

    def finish(self) -> None:
        while self.running:
            self.await_oldest()


class Restore:
    def __init__(self, targets: list[Target], progress: Progress) -> None:
        self.targets, self.progress = targets, progress
        self.owners = {slot: target for target in targets for slot in target.shard.slots}
        self.copied = self.left_out = 0

    def copy_file(self, file: RdbFile, label: str) -> None:
        with load(file.path, self.progress) as loader:
            if functions := loader.functions():
                for target in self.targets:
                    target.ask("FUNCTION", "RESTORE", functions, "REPLACE")
            seen, total = 0, sum(loader.key_counts.values())
            for database in loader.key_counts:
                sender = Sender(loader, database)
                for keys in loader.keys(database):
                    self.progress.show(f"Restoring {label}: {seen:,} of {keys_text(total)}")
                    self.copy_keys(file, keys, sender)
                    seen += len(keys)
                sender.finish()

    def copy_keys(self, file: RdbFile, keys: list[bytes], sender: Sender) -> None:
        batches: dict[Target, list[bytes]] = collections.defaultdict(list)
        strays: dict[Target, list[bytes]] = collections.defaultdict(list)
        owned = ALL_SLOTS if file.slots is None else file.slots
        for slot, run in itertools.groupby(keys, slot_of):
            (batches if slot in owned else strays)[self.owners[slot]] += run
        for target, batch in strays.items():
            if file.is_plain and (missing := target.missing(sender.database, batch)):
                batches[target] += missing
        for target, batch in batches.items():
            sender.send(target, batch)
        copied = sum(map(len, batches.values()))
        self.copied += copied
        self.left_out += len(keys) - copied


def restore(args: argparse.Namespace, progress: Progress) -> str:
    files = open_backup(args.paths, progress)
    for file in files:
        if file.is_plain or args.flush:  # only loading shows damage in a plain file, or that this machine has too little memory
            try_loading(file, progress)
    shards = find_shards(args)
    if unowned := ALL_SLOTS.difference(*(shard.slots for shard in shards)):
        raise Failure(f"no node of the cluster owns {slots_text(unowned)}")
    with contextlib.ExitStack() as cleanup:
        targets = [Target(shard, args, cleanup) for shard in shards]
        for target in targets:
            target.check_ready({database for file in files for database in file.databases})
            if args.flush:
                target.check_rights()
        job = Restore(targets, progress)
        try:
            for target in targets if args.flush else []:
                target.ask("FLUSHALL", "SYNC")
                target.ask("FUNCTION", "FLUSH")
            for number, file in enumerate(files, 1):
                job.copy_file(file, f"{file.path.name} (file {number} of {len(files)})")
            check_unchanged(shards, args)  # a failover can have lost keys that were acknowledged
            for target in targets:
                target.check_kept_keys()
        except (Failure, OSError, KeyboardInterrupt) as error:
            raise Failure(f"{str(error) or 'interrupted'}\nThe restore is incomplete. Repeat it with {'--flush' if args.flush else '--merge'}.") from error
    notes = [f"Left out {keys_text(job.left_out)} of slots that their file's shard did not own."] if job.left_out else []
    owners = counted(sum(bool(shard.slots) for shard in shards), "shard")
    return "\n".join([*coverage_warnings(files), *notes, f"Restored {keys_text(job.copied)} from {counted(len(files), 'file')} into {owners}."])
