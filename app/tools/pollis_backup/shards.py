"""Finds the primaries of a cluster and their slots, and notices when these change."""
from __future__ import annotations

import argparse
import collections
import contextlib
import re
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from pollis_backup.report import Failure, slots_text
from pollis_client import encode
from pollis_tool import SLOT_COUNT, Member, Peer, Refusal, checked, connect, explain, member_of, own_row, read_members

ALL_SLOTS = frozenset(range(SLOT_COUNT))
THREADS_MAX = 64
REPLICA_TIMEOUT_S = 2

Info = dict[str, str]


def parse_info(text: str) -> Info:
    return dict(re.findall(r"^(\w+):(.*)", text, re.MULTILINE))


class Link:
    """A connection whose failures name the node."""

    def __init__(self, peer: Peer, args: argparse.Namespace) -> None:
        self.address, self.args = peer.name, args
        self.unanswered = 0
        self.cleanup = contextlib.ExitStack()
        with self.blamed():
            self.client = self.cleanup.enter_context(connect(peer, args))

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
        self.send_encoded(b"".join(map(encode, commands)), len(commands))

    def send_encoded(self, requests: bytes, count: int = 1) -> None:
        self.unanswered += count
        with self.blamed():
            self.client.send(requests)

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
    peer: Peer
    slots: frozenset[int]
    epoch: int
    run_id: str
    replicas: int = field(default=0, compare=False)  # as the seed lists them
    followers: int = field(default=0, compare=False)  # the members that have answered, and call it their primary

    @property
    def address(self) -> str:
        return self.peer.name


def slots_in(ranges: Iterable[tuple[int, int]]) -> frozenset[int]:
    return frozenset(slot for first, last in ranges for slot in range(first, last + 1))


def key_counts(info: Info) -> dict[int, int]:
    """Returns the number of keys in each database that has some."""
    return {int(name[2:]): int(re.split("[=,]", value)[1]) for name, value in info.items() if re.fullmatch(r"db\d+", name)}


def members_of(link: Link) -> list[Member]:
    with link.blamed():
        return read_members(link.client, bool(link.args.tls))


def find_seed(args: argparse.Namespace) -> Peer:
    """Returns the server that answers at args.node now. All later connections check that they have the same one."""
    with Link(Peer((args.node,)), args) as link:
        info = link.info()
        if info.get("replica_set_state") == "new":
            raise Failure(f"{args.node} has not joined its replica set. Its log says why")
        if info.get("cluster_enabled") != "1" and "replica_set_name" not in info:
            return Peer((args.node,), run_id=info.get("run_id"))
        return next(member for member in members_of(link) if "myself" in member.flags).peer(args.node)


def ask_member(member: Member, peer: Peer, args: argparse.Namespace) -> tuple[Member, str] | None:
    """Returns its own description and its run ID. A member without slots may be down, but one that answers may have just taken some."""
    if not member.slots:
        args = argparse.Namespace(**{**vars(args), "timeout": min(args.timeout, REPLICA_TIMEOUT_S)})
    try:
        if member.needs_tls and "myself" not in member.flags:
            raise Failure(f"{member.address} has only a TLS port: use --tls")
        with Link(peer, args) as link, link.blamed():
            itself = member_of(own_row(link.client), {}, False)
            run_id = link.info("server")["run_id"]
    except Failure:
        if member.slots:
            raise
        return None
    if itself.open_slots and "master" in itself.flags:
        raise Failure(f"{peer.name} is moving {slots_text(frozenset(itself.open_slots))} key by key. "
                      "Wait for the reshard. If none is running, follow the remedy of pollis-status")
    return itself, run_id


def find_shards(seed: Peer, args: argparse.Namespace) -> list[Shard]:
    """Returns the primaries, also those without slots. Fails unless each claims the slots that the seed lists for it."""
    with Link(seed, args) as link:
        if seed.node_id is None:
            return [Shard(seed, ALL_SLOTS, 0, seed.run_id or "")]
        members = members_of(link)
    peers = [seed if "myself" in member.flags else member.peer(args.node) for member in members]
    with ThreadPoolExecutor(THREADS_MAX) as pool:
        answers = list(pool.map(lambda member, peer: ask_member(member, peer, args), members, peers))
    replicas = collections.Counter(member.primary for member in members)
    followers = collections.Counter(itself.primary for itself, _ in filter(None, answers))
    shards = []
    for member, peer, answer in zip(members, peers, answers):
        slots: frozenset[int] = frozenset()
        if answer and "master" in answer[0].flags:
            slots = slots_in(answer[0].slots)
            shards.append(Shard(peer, slots, answer[0].epoch, answer[1], replicas[member.id], followers[member.id]))
        if disputed := slots_in(member.slots) ^ slots:
            raise Failure(f"{seed.name} and {peer.name} disagree about {slots_text(disputed)}, as during a failover or a move")
    return sorted(shards, key=lambda shard: min(shard.slots, default=SLOT_COUNT))


def check_unchanged(shards: list[Shard], seed: Peer, args: argparse.Namespace) -> None:
    """Fails if a shard with slots has had a failover, a move or a restart since find_shards()."""
    present = {shard.peer: shard for shard in find_shards(seed, args)}
    for shard in shards:
        now = present.get(shard.peer)
        if not shard.slots or now == shard:
            continue
        if now is None:
            raise Failure(f"{shard.address} is no longer a primary: there was a failover, or all its slots have moved")
        if now.run_id != shard.run_id:
            raise Failure(f"{shard.address} has restarted")
        if now.slots != shard.slots:
            raise Failure(f"{slots_text(now.slots ^ shard.slots)} moved to or from {shard.address}")
        raise Failure(f"the epoch of {shard.address} has changed, as after a failover or a move")
