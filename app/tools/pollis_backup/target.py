"""A primary that gets keys, and the trials that show beforehand whether it will take them.

A trial is a real command that changes nothing. Mostly it is the RESTORE of a key that has expired: a server checks the user's
rights, its own state and the value, and then stores nothing.
"""
from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import ssl
from collections.abc import Iterator

from pollis_backup.contents import Contents, Value
from pollis_backup.files import CHUNK
from pollis_backup.keys import Keys, slot_of
from pollis_backup.relay import relay
from pollis_backup.report import Failure, key_text, keys_text
from pollis_backup.shards import Info, Link, Shard, key_counts
from pollis_client import encode
from pollis_tool import Refusal, checked, size

# DUMP of an empty string, and FUNCTION DUMP without a library, by Redis 7.0.
EMPTY_STRING = b"\x00\x00\n\x00]\x9b\\@\x0f\x7f\xa2\xda"
NO_LIBRARIES = EMPTY_STRING[2:]
ALWAYS_ACCEPTED_SIZE = 512 << 10  # proto-max-bulk-len and client-query-buffer-limit are at least 1 MB
REQUEST_COPIES = 2  # a server holds a large request twice, and counts that against maxmemory
MEMORY_RESERVE = 256 << 10  # for the buffers of our connections


def memory_limit(info: Info) -> tuple[int, str] | None:
    return min(((int(info[name]), name) for name in ("maxmemory", "mem_capacity") if int(info.get(name, 0))), default=None)


def memory_counted(info: Info) -> int:
    return int(info["used_memory"]) - int(info.get("mem_not_counted_for_evict", 0))


class Target:
    """The server may close an idle connection, so each step opens its own."""

    def __init__(self, shard: Shard, args: argparse.Namespace, cleanup: contextlib.ExitStack) -> None:
        self.shard, self.args = shard, args
        with self.connect() as link:
            self.info = link.info()
        self.host, self.port = cleanup.enter_context(relay(shard.peer, args))
        self.awaits_flush: bool = args.flush
        self.key_count = sum(key_counts(self.info).values())
        self.evicts = bool(int(self.info.get("maxmemory", 0))) and self.info["maxmemory_policy"] != "noeviction"

    def connect(self) -> Link:
        return Link(self.shard.peer, self.args)

    def ask(self, *words: str | bytes) -> None:
        with self.connect() as link:
            link.ask(*words)

    def missing(self, database: int, keys: list[bytes]) -> list[bytes]:
        with self.connect() as link:
            link.ask("SELECT", str(database))
            link.send(*(("EXISTS", key) for key in keys))
            return [key for key in keys if link.receive() == ":0"]

    def migrate_request(self, database: int, keys: Keys) -> bytes:
        return keys.request("MIGRATE", self.host, str(self.port), "", str(database), str(int(self.args.timeout * 1000) + 1), "COPY",
                            *["REPLACE"] * self.args.replaces, "KEYS")

    def room(self) -> int:
        """Returns the bytes that it can take now without evicting a key."""
        with self.connect() as link:
            info = link.info("memory")
        return int(info["maxmemory"]) - memory_counted(info) - MEMORY_RESERVE

    def flush(self) -> None:
        """A primary without slots may refuse writes, so it is left alone if it has nothing to delete."""
        if self.shard.slots or self.key_count:
            self.ask("FLUSHALL", "SYNC")
        if self.has_functions():
            self.ask("FUNCTION", "FLUSH")
        self.awaits_flush = False

    def has_functions(self) -> bool:
        return self.info.get("number_of_libraries") != "0"

    def check_kept_keys(self) -> None:
        with self.connect() as link:
            evicted = int(link.info("stats")["evicted_keys"]) - int(self.info["evicted_keys"])
        if evicted > 0:
            raise Failure(f"{self.shard.address} has evicted {keys_text(evicted)}: its maxmemory is too low")

    # ---- what no restore can do without ----

    def check_ready(self) -> None:
        if self.info["role"] != "master":
            raise Failure(f"{self.shard.address} is a replica")
        if self.key_count and not (self.args.merge or self.args.flush):
            raise Failure(f"{self.shard.address} has {keys_text(self.key_count)}. Use --merge to keep those that the backup lacks, or --flush to delete all")
        with self.connect() as link:
            if self.info.get("cluster_enabled") == "1" and "cluster_state:ok" not in link.ask("CLUSTER", "INFO"):
                raise Failure(f"{self.shard.address} reports that the cluster is down")

    def attempt(self, link: Link, name: str, *words: str | bytes, harmless: tuple[bytes, ...] = ()) -> None:
        """harmless: the beginnings of errors that come only after all checks that matter. A coming flush will end a lack of memory."""
        with link.blamed():
            reply = link.client.ask(*name.split(), *words)
            if not (isinstance(reply, bytes) and reply.startswith(harmless + (b"-OOM",) * self.awaits_flush)):
                try:
                    checked(reply, name)
                except Refusal as error:
                    raise Refusal(f"it refuses {name}: {error}") from error

    def try_writing(self, key: bytes) -> None:
        with self.connect() as link:
            self.attempt(link, "RESTORE", key, "1", EMPTY_STRING, "ABSTTL", harmless=(b"-BUSYKEY",))

    def try_commands(self, backup: list[Contents]) -> None:
        """Tries only what this restore will send."""
        values = list(self.values(backup))
        with self.connect() as link:
            database = max((database for contents in backup for database in contents.file.databases), default=0)
            if values:
                try:
                    link.ask("SELECT", str(database))
                except Failure as error:
                    directive = "cluster-databases" if self.info.get("cluster_enabled") == "1" else "databases"
                    advice = "" if "NOPERM" in str(error) else f". Restart the nodes with {directive} {database + 1} or more"
                    raise Failure(f"the backup needs database {database}: {error}{advice}") from error
            if self.args.flush and (self.shard.slots or self.key_count):
                self.attempt(link, "FLUSHALL", "?", harmless=(b"-ERR syntax error",))
            if self.args.flush and self.has_functions():
                self.attempt(link, "FUNCTION FLUSH", "?", harmless=(b"-ERR FUNCTION FLUSH only supports",))
            if any(contents.has_functions for contents in backup):
                self.attempt(link, "FUNCTION RESTORE", NO_LIBRARIES, "REPLACE")
            if any(contents.file.slots is not None and (contents.restored_slots() - contents.file.slots) & self.shard.slots for contents in backup):
                self.attempt(link, "EXISTS", values[0].key)
        if values:  # a flush deletes all keys, so its user must be able to write any name
            self.try_writing(self.unused_name(b"") if self.args.flush else values[0].key)

    # ---- what would leave a restore incomplete ----

    def values(self, backup: list[Contents]) -> Iterator[Value]:
        """Yields the largest value that it gets of each slot of each file."""
        for contents in backup:
            yield from (contents.largest[slot] for slot in contents.restored_slots() & self.shard.slots)

    def unused_name(self, prefix: bytes) -> bytes:
        """Returns a name in its slots. A hash tag in the prefix must be of these."""
        stem = prefix + b":pollis-backup:" + os.urandom(8).hex().encode()
        return next(name for number in itertools.count() if slot_of(name := b"%s:%d" % (stem, number)) in self.shard.slots)

    def memory_replaced(self, contents: Contents, slots: set[int]) -> int:
        """Estimates what a merge only replaces, as after an interrupted restore. One key stands for its slot."""
        total = 0
        for database in contents.file.databases:
            keys = {contents.largest[slot].key: slot for slot in slots if contents.largest[slot].database == database}
            total += sum(contents.memory[keys[key]] for key in keys.keys() - self.missing(database, list(keys)))
        return total

    def compress_depth(self) -> int:
        """Returns its list-compress-depth, or 0 if the user may not read that."""
        with self.connect() as link, link.blamed():
            reply = link.client.ask("CONFIG", "GET", "list-compress-depth")
        return int(reply[1]) if isinstance(reply, list) and reply else 0

    def memory_objections(self, backup: list[Contents]) -> Iterator[str]:
        if not (limit := memory_limit(self.info)):
            return
        shares = [(contents, contents.restored_slots() & self.shard.slots) for contents in backup]
        need = sum(contents.memory[slot] for contents, slots in shares for slot in slots)
        need += REQUEST_COPIES * max((value.size for value in self.values(backup)), default=0)
        used = memory_counted(self.info)
        if self.args.flush and self.key_count:
            used = min(used, int(self.info["used_memory_startup"]) + int(self.info.get("mem_replication_backlog", 0)))
        elif self.key_count and need > limit[0] - used:
            need -= sum(self.memory_replaced(contents, slots) for contents, slots in shares)
        if need > (room := max(limit[0] - used, 0)):
            yield f"{self.shard.address} needs about {size(need)} for its keys, and its {limit[1]} leaves {size(room)}. Give it more memory."

    def accepts_size(self, value: Value) -> bool:
        """Sends zeros in place of the value. A server that has read them all finds that they are no payload."""
        request = encode(["RESTORE", self.unused_name(value.key), "1", b""]).removesuffix(b"$0\r\n\r\n") + b"$%d\r\n" % value.size
        with self.connect() as link, link.blamed():
            try:
                link.client.socket.sendall(request)
                for sent in range(0, value.size, CHUNK):
                    link.client.socket.sendall(bytes(min(CHUNK, value.size - sent)))
                link.client.socket.sendall(b"\r\n")
                return not link.client.read().startswith(b"-ERR Protocol error")
            except (ConnectionError, ssl.SSLError):
                return False

    def accepts_format(self, key: bytes, payloads: list[bytes]) -> bool:
        with self.connect() as link, link.blamed():
            return not payloads or any(b"payload version" not in link.client.ask("RESTORE", self.unused_name(key), "1", payload, "ABSTTL")
                                       for payload in payloads)

    def value_objections(self, backup: list[Contents]) -> Iterator[str]:
        for contents in backup:
            for sample in contents.samples.values():
                slots = sample.slots & contents.restored_slots() & self.shard.slots
                if slots and not self.accepts_format(contents.largest[min(slots)].key, sample.payloads):
                    yield (f"{self.shard.address} cannot store values like that of {key_text(sample.value.key)}, "
                           "such as a hash with field TTLs or a stream of Redis 8.")
        largest = max(self.values(backup), default=None)
        if largest and largest.size > ALWAYS_ACCEPTED_SIZE and not self.accepts_size(largest):
            yield (f"{self.shard.address} does not accept the {size(largest.size)} of {key_text(largest.key)}. "
                   "Raise its proto-max-bulk-len and client-query-buffer-limit above that.")
