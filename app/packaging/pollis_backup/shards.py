"""Finds the primaries of a cluster and their slots, and notices when these change."""
from __future__ import annotations

import argparse
import contextlib
import re
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from pollis_backup.report import Failure, slots_text
from pollis_client import encode
from pollis_tool import SLOT_COUNT, Member, Refusal, checked, connect, explain, read_members

ALL_SLOTS = frozenset(range(SLOT_COUNT))
THREADS_MAX = 64
REPLICA_TIMEOUT_S = 2

Info = dict[str, str]


def parse_info(text: str) -> Info:
    return dict(re.findall(r"^(\w+):(.*)", text, re.MULTILINE))


class Link:
    """A connection whose failures name the node."""

    def __init__(self, address: str, args: argparse.Namespace) -> None:
        self.address, self.args = address, args
        self.unanswered = 0
        self.cleanup = contextlib.ExitStack()
        with self.blamed():
            self.client = self.cleanup.enter_context(connect(address, args))

    def __enter__(self) -> Link:
        return self

    def __exit__(self, *_: object) -> None:
        self.cleanup.close()

    @contextlib.contextmanager
    def blamed(self) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError, LookupError, Refusal) as error:
            raise Failure(f"{self.address}: {explain(error, self.args)}") from error

    def send(self, *commands: Sequence[str | bytes]) -> None:
        self.unanswered += len(commands)
        with self.blamed():
            self.client.send(b"".join(map(encode, commands)))

    def receive(self) -> Any:
        with self.blamed():
            reply = self.client.read()
            self.unanswered -= 1
            return checked(reply, "a command")

    def drain(self) -> None:
        """Waits for all replies. A node may drop the commands of a client that has gone."""
        with contextlib.suppress(OSError):
            for _ in range(self.unanswered):
                self.client.read()

    def ask(self, *words: str | bytes) -> Any:
        self.send(words)
        return self.receive()

    def info(self, *sections: str) -> Info:
        return parse_info(self.ask("INFO", *sections))


@dataclass(frozen=True)
class Shard:
    """A primary, as it describes itself. Outside a cluster, the server has all slots."""
    address: str
    slots: frozenset[int]
    epoch: int
    run_id: str


def slots_in(ranges: Iterable[tuple[int, int]]) -> frozenset[int]:
    return frozenset(slot for first, last in ranges for slot in range(first, last + 1))


def key_counts(info: Info) -> dict[int, int]:
    """Returns the number of keys in each database that has some."""
    return {int(name[2:]): int(re.split("[=,]", value)[1]) for name, value in info.items() if re.fullmatch(r"db\d+", name)}


def members_of(link: Link) -> list[Member]:
    with link.blamed():
        return read_members(link.client, bool(link.args.tls))


def ask_member(member: Member, args: argparse.Namespace) -> Shard | None:
    """Returns None for a replica. A member without slots may be down, but one that answers may have just taken some."""
    if not member.slots:
        if member.needs_tls or {"fail", "fail?"} & set(member.flags):
            return None
        args = argparse.Namespace(**{**vars(args), "timeout": min(args.timeout, REPLICA_TIMEOUT_S)})
    elif member.needs_tls:
        raise Failure(f"{member.address} has only a TLS port: use --tls")
    try:
        with Link(member.address, args) as link:
            itself = next(other for other in members_of(link) if "myself" in other.flags)
            run_id = link.info("server")["run_id"]
        if itself.id != member.id:
            raise Failure(f"{member.address}: another node answers at this address")
    except Failure:
        if member.slots:
            raise
        return None
    if "master" not in itself.flags:
        return None
    if itself.open_slots:
        raise Failure(f"{member.address} is moving {slots_text(frozenset(itself.open_slots))} key by key. "
                      "Wait for the reshard. If none is running, follow the remedy of pollis-status")
    return Shard(member.address, slots_in(itself.slots), itself.epoch, run_id)


def find_shards(args: argparse.Namespace) -> list[Shard]:
    """Returns the primaries, also those without slots. Fails unless each claims the slots that args.node lists for it."""
    with Link(args.node, args) as seed:
        info = seed.info("server", "cluster")
        if info.get("cluster_enabled") != "1":
            return [Shard(args.node, ALL_SLOTS, 0, info.get("run_id", ""))]
        members = members_of(seed)
    for member in members:
        if "myself" in member.flags:
            member.address = args.node
    with ThreadPoolExecutor(THREADS_MAX) as pool:
        answers = list(pool.map(lambda member: ask_member(member, args), members))
    for member, shard in zip(members, answers):
        if disputed := slots_in(member.slots) ^ (shard.slots if shard else frozenset()):
            raise Failure(f"{args.node} and {member.address} disagree about {slots_text(disputed)}, as during a failover or a move")
    return sorted(filter(None, answers), key=lambda shard: min(shard.slots, default=SLOT_COUNT))


def check_unchanged(shards: list[Shard], args: argparse.Namespace) -> None:
    """Fails if a shard with slots has had a failover, a move or a restart since find_shards()."""
    present = {shard.address: shard for shard in find_shards(args)}
    for shard in shards:
        now = present.get(shard.address)
        if not shard.slots or now == shard:
            continue
        if now is None:
            raise Failure(f"{shard.address} is no longer a primary: there was a failover, or all its slots have moved")
        if now.run_id != shard.run_id:
            raise Failure(f"{shard.address} has restarted")
        if now.slots != shard.slots:
            raise Failure(f"{slots_text(now.slots ^ shard.slots)} moved to or from {shard.address}")
        raise Failure(f"the epoch of {shard.address} has changed, as after a failover or a move")
