"""pollis-backup save: snapshots of all shards, which begin while none of them takes writes.

    pause all --> begin all snapshots --> unpause all --> download --> manifest
                                                      '-> check that no slot has changed hands

The nodes end the pause by themselves after --max-pause, so a killed tool cannot leave one behind.
"""
from __future__ import annotations

import argparse
import contextlib
import socket
import time
from collections.abc import Iterator
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path

from pollis_backup.files import MANIFEST, RdbFile, finish_backup, header_number, listed_slots, unfinished
from pollis_backup.report import Failure, Progress, keys_text, slots_text
from pollis_backup.serving import check_serving
from pollis_backup.shards import Info, Link, Shard, check_unchanged, find_seed, find_shards, key_counts, parse_info
from pollis_backup.snapshot import Snapshot
from pollis_backup.verify import coverage_warnings
from pollis_tool import Peer, counted, size

POLL_S = 0.1
STATE = ("INFO", "clients", "persistence", "stats", "replication", "keyspace")


class Source:
    """A primary that is being saved. before and after are its state at both ends of the pause."""

    def __init__(self, shard: Shard, path: Path, args: argparse.Namespace, cleanup: contextlib.ExitStack) -> None:
        self.shard, self.path = shard, path
        self.control = cleanup.enter_context(Link(shard.peer, args))
        self.snapshot = Snapshot(cleanup.enter_context(Link(shard.peer, args)), self.control)
        self.before: Info = {}
        self.after: Info = {}


def obstacle(info: Info) -> str | None:
    """A node makes one snapshot at a time, and ours would begin only after it. Our CLIENT UNPAUSE would end another's pause."""
    if info.get("paused_actions", "none") != "none":
        return "is paused" + (" for a failover" if info.get("paused_reason") == "failover_in_progress" else "")
    if any(info.get(f"{job}_in_progress") == "1" for job in ("rdb_bgsave", "aof_rewrite", "slot_migration_fork", "module_fork")):
        return "is making another snapshot"
    if any(name.startswith("slave") and "state=wait_bgsave" in value for name, value in info.items()):
        return "is sending a full sync"
    return None


def await_idle(shards: list[Shard], args: argparse.Namespace, progress: Progress) -> None:
    deadline = time.monotonic() + args.wait
    with contextlib.ExitStack() as cleanup:
        links = [cleanup.enter_context(Link(shard.peer, args)) for shard in shards]
        while busy := next((f"{link.address} {reason}" for link in links if (reason := obstacle(link.info()))), None):
            if time.monotonic() > deadline:
                raise Failure(f"{busy}, still after {args.wait:g} s")
            progress.show(f"Waiting: {busy}")
            time.sleep(POLL_S)


@contextlib.contextmanager
def writes_paused(sources: list[Source], seconds: float) -> Iterator[None]:
    """Each step is sent to all nodes before any reply is read, so the pause takes three round trips for any number of shards."""
    try:
        for source in sources:
            source.control.send(["CLIENT", "PAUSE", str(int(seconds * 1000) + 1), "WRITE"], STATE)
        for source in sources:
            source.control.receive()
            source.before = parse_info(source.control.receive())
        yield
    except BaseException:
        for source in sources:
            with contextlib.suppress(Failure):
                source.control.send(["CLIENT", "UNPAUSE"])
        for source in sources:
            source.control.drain()
        raise
    for source in sources:
        source.control.send(STATE, ["CLIENT", "UNPAUSE"])
    for source in sources:
        source.after = parse_info(source.control.receive())
        source.control.receive()


def begin_at_one_instant(sources: list[Source], max_pause: float) -> float:
    """Returns the seconds for which writes were paused."""
    began = time.monotonic()
    with writes_paused(sources, max_pause):
        for source in sources:
            source.snapshot.request()
        late = [source for source in sources if not source.snapshot.await_start(source.before, began + max_pause)]
    pause = time.monotonic() - began
    if late or pause >= max_pause:
        cause = f"the snapshot of {late[0].shard.address} had begun" if late else "all nodes had answered"
        raise Failure(f"the pause of {max_pause:g} s expired before {cause}. Try again, or raise --max-pause")
    for source in sources:
        has_written = int(source.after["rdb_changes_since_last_save"]) > int(source.before["rdb_changes_since_last_save"])
        if has_written or source.after.get("paused_actions") == "none":
            raise Failure(f"{source.shard.address} did not stay paused: another client has ended the pause, or slots are moving")
    return pause


def check_instant(source: Source) -> None:
    """A node may let us share a snapshot that had begun earlier, or make that of another replica first."""
    offset = header_number(unfinished(source.path), "repl-offset")
    if offset is None or not int(source.before["master_repl_offset"]) <= offset <= int(source.after["master_repl_offset"]):
        raise Failure(f"the snapshot of {source.shard.address} did not begin during the pause, because it was making another one. Try again")


def check_slots(source: Source) -> None:
    if (listed := listed_slots(unfinished(source.path))) is not None and source.shard.peer.node_id and listed != source.shard.slots:
        raise Failure(f"the snapshot of {source.shard.address} has {slots_text(listed)} instead of {slots_text(source.shard.slots)}")


def download(sources: list[Source], seed: Peer, args: argparse.Namespace, progress: Progress) -> None:
    """All at once, because a node ends a snapshot that is not read. Only the moment of the pause must be free of failovers and moves."""
    def fetch(source: Source) -> None:
        with open(unfinished(source.path), "wb") as file:
            source.snapshot.download(file)

    with ThreadPoolExecutor(len(sources)) as pool:
        try:
            pending = {pool.submit(fetch, source) for source in sources}
            check_unchanged([source.shard for source in sources], seed, args)
            while pending:
                progress.show(f"Saving: {size(sum(source.snapshot.size for source in sources))}, {len(sources) - len(pending)} of {len(sources)} files done")
                done, pending = wait(pending, POLL_S, FIRST_EXCEPTION)
                for future in done:
                    future.result()
        finally:
            for source in sources:  # this ends the threads that still read
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(source.snapshot.link.client.socket, socket.SHUT_RDWR)


def remove_if_empty(folder: Path) -> None:
    with contextlib.suppress(OSError):
        folder.rmdir()


@contextlib.contextmanager
def new_files(folder: Path, count: int) -> Iterator[list[Path]]:
    """Creates the files under their unfinished names. After a failure, it removes what it has created."""
    with contextlib.ExitStack() as undo:
        if not folder.exists():
            folder.mkdir(0o750, parents=True)
            undo.callback(remove_if_empty, folder)
        elif any(folder.iterdir()):
            raise Failure(f"{folder} is not empty")
        paths = [folder / f"shard-{number}.rdb" for number in range(1, count + 1)]
        for path in *paths, folder / MANIFEST:
            unfinished(path).touch(0o640, exist_ok=False)
            undo.callback(unfinished(path).unlink, missing_ok=True)
            undo.callback(path.unlink, missing_ok=True)
        yield paths
        undo.pop_all()


def save(args: argparse.Namespace, progress: Progress) -> str:
    seed = find_seed(args)
    await_idle([shard for shard in find_shards(seed, args) if shard.slots], args, progress)
    shards = [shard for shard in find_shards(seed, args) if shard.slots]  # the wait may have been long
    if not shards:
        raise Failure("no node has slots")
    warnings = check_serving(shards, args)
    with new_files(args.folder, len(shards)) as paths, contextlib.ExitStack() as cleanup:
        sources = [Source(shard, path, args, cleanup) for shard, path in zip(shards, paths)]
        instant = time.time()
        if len(sources) > 1:
            note = f"Writes paused for {begin_at_one_instant(sources, args.max_pause) * 1000:.1f} ms."
            download(sources, seed, args, progress)
            for source in sources:
                check_instant(source)
        else:
            note = "One shard needs no pause."
            sources[0].before = sources[0].control.info("keyspace")
            sources[0].snapshot.request()
            download(sources, seed, args, progress)
        for source in sources:
            check_slots(source)
        files = {source.shard.address: RdbFile(source.path, source.shard.slots, sorted(key_counts(source.before)),
                                               source.snapshot.size, source.snapshot.crc32) for source in sources}
        finish_backup(args.folder, files, instant)
    keys = sum(sum(key_counts(source.before).values()) for source in sources)
    saved = f"Saved {keys_text(keys)} of {counted(len(files), 'shard')} in {args.folder} ({size(sum(file.size for file in files.values()))}). {note}"
    return "\n".join([*warnings, *coverage_warnings(list(files.values())), saved])
