"""Runs atomic migrations, one at a time. Only the owners of the slots tell whether one has succeeded, because a failover takes its record."""
from __future__ import annotations

import collections
import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pollis_backup.report import Failure, keys_text, ranges_of, refuse, slots_text
from pollis_backup.shards import parse_info
from pollis_cluster import conditions
from pollis_cluster.conditions import REDIS, VALKEY
from pollis_cluster.job import Job, NotYet, Pace, Working
from pollis_cluster.node import Node, Refused, Silent, each, pairs
from pollis_cluster.survey import Shard
from pollis_cluster.weights import sampled_weights
from pollis_tool import decode, size

BATCH_SLOTS_MAX = 1024
BATCH_BYTES_MAX = 512 << 20
SLOT_COST = 1024  # bytes that an empty slot counts for in the progress
ATTEMPTS_MAX = 5  # for one batch
ENDED = {"success", "failed", "cancelled", "completed", "canceled"}
SHORT_OF_MEMORY = "Give it more memory. With --force, the repeated command accepts the shortage that its plan names."


@dataclass
class Move:
    """The shards are as they were at the time of the plan."""
    source: Shard
    target: Shard
    slots: frozenset[int]


@dataclass
class Migration:
    state: str
    message: str

    @property
    def is_running(self) -> bool:
        return self.state not in ENDED

    @property
    def is_handing_over(self) -> bool:
        return self.state.startswith("failover-")


def migrations(node: Node) -> list[Migration]:
    """The newest of each protocol comes first."""
    known = conditions.protocols(node)
    records = node.ask("CLUSTER", "GETSLOTMIGRATIONS", kind=list) if VALKEY in known else []
    records += node.ask("CLUSTER", "MIGRATION", "STATUS", "ALL", kind=list) if REDIS in known else []
    return [Migration(decode(fields["state"]).lstrip("+"), decode(fields.get("message") or fields.get("last_error") or b""))
            for fields in map(pairs, records)]


def need_no_migration(primaries: Sequence[Node], doing: str = "") -> None:
    for node, records in zip(primaries, each(primaries, migrations)):
        for record in records:
            if record.is_running and record.message:
                raise NotYet(f"a migration of {node} reports: {record.message}")
            if record.is_running:
                raise Working(doing or f"Waiting for a migration of {node}")


def await_calm(job: Job) -> None:
    """A migration that an interrupted command has begun ends by itself, and a plan must know its outcome."""
    def step() -> None:
        need_no_migration([shard.primary for shard in job.cluster.shards() if not shard.primary.error])
        job.cluster.look()
        conditions.need_calm(job.cluster, [], job.args.force)

    job.until(step)


def libraries(node: Node) -> dict[bytes, bytes]:
    return {fields["library_name"]: fields["library_code"] for fields in map(pairs, node.ask("FUNCTION", "LIST", "WITHCODE", kind=list))}


def evictions(node: Node) -> int:
    return int(parse_info(node.ask("INFO", "stats")).get("evicted_keys", 0))


class Mover:
    """weights has the estimated bytes of each slot that moves."""

    def __init__(self, job: Job, moves: Sequence[Move], weights: Mapping[int, float]) -> None:
        self.job, self.moves, self.weights = job, moves, weights
        self.total = sum(self.cost(move.slots) for move in moves)
        self.done, self.pace = 0.0, Pace()
        self.attempts: collections.Counter[frozenset[int]] = collections.Counter()
        self.last_driver: Node | None = None
        self.full: set[Node] = set()  # the planned targets whose shortage of memory the operator has accepted
        self.watched: tuple[Node, int] | None = None  # the last batch's target, and its evictions before that

    def bytes_of(self, slots: frozenset[int]) -> float:
        return sum(self.weights[slot] for slot in slots)

    def cost(self, slots: frozenset[int]) -> float:
        return self.bytes_of(slots) + SLOT_COST * len(slots)

    def check(self, compares_users: bool = True) -> None:
        for move in self.moves:
            conditions.check_pair(move.source, move.target)
        self.job.object_to(self.risks(compares_users))

    def risks(self, compares_users: bool) -> Iterator[str]:
        arriving: dict[Node, float] = collections.defaultdict(float)
        for move in self.moves:
            arriving[move.target.primary] += self.bytes_of(move.slots)
            yield from conditions.pair_risks(move.source, move.target)
            yield from conditions.user_risks(move.source, move.target) if compares_users else ()
            ours, theirs = libraries(move.source.primary), libraries(move.target.primary)
            yield from (f"{move.source} and {move.target} have different functions in the library {decode(name)}"
                        for name in ours if theirs.get(name, ours[name]) != ours[name])
        for target in {move.target.primary: move.target for move in self.moves}.values():
            shortages = list(conditions.memory_risks(target, arriving[target.primary]))
            if not shortages and arriving[target.primary] and evictions(target.primary) > target.primary.number("evicted_keys"):
                shortages = [f"{target} is evicting keys already, and would evict more"]
            if shortages:
                self.full.add(target.primary)
            yield from shortages

    def steps(self) -> list[str]:
        return [f"Move {slots_text(move.slots)}, about {size(int(self.bytes_of(move.slots)))}, from {move.source} to {move.target}" for move in self.moves]

    def run(self, keep_roles: Sequence[Node] = ()) -> None:
        """The nodes in keep_roles do not follow another shard when theirs has lost its last slot."""
        self.pace.text(0, self.total)
        for move in self.moves:
            before = self.done
            while self.job.until(lambda: self.begin_batch(move, before, keep_roles)):
                self.job.until(self.await_batch, look=False)

    def await_batch(self) -> None:
        """Asks only its two nodes. If one has failed, the next look at all nodes finds out what has become of the batch."""
        with contextlib.suppress(Silent):
            self.stop_at_evictions()
            need_no_migration([self.last_driver] if self.last_driver else [], self.status())

    def stop_at_evictions(self) -> None:
        """The estimates can be wrong. A cancellation during the handover can lose writes. Only Pollis refuses one that comes just too late."""
        if not self.watched:
            return
        target, before = self.watched
        if target.error or (count := evictions(target) - before) <= 0:
            return
        if self.last_driver and self.last_driver.server[0] == target.server[0] == "Pollis":
            with contextlib.suppress(Refused, Silent):
                if not any(record.is_handing_over for record in migrations(self.last_driver)):
                    self.last_driver.ask("CLUSTER", "CANCELSLOTMIGRATIONS")
        refuse([f"{target} has evicted {keys_text(count)} while slots moved to it"], SHORT_OF_MEMORY)

    def check_room(self, source: Shard, target: Shard, batch: frozenset[int]) -> None:
        """Both the target and the slots may have grown since the plan."""
        arriving = max(self.bytes_of(batch), sum(sampled_weights(source.primary, batch).values()))
        refuse(list(conditions.memory_risks(target, arriving)), SHORT_OF_MEMORY)
        self.watched = target.primary, evictions(target.primary)

    def status(self) -> str:
        return f"Moving slots: {self.pace.text(self.done, self.total)}"

    def begin_batch(self, move: Move, done_before: float, keep_roles: Sequence[Node]) -> bool:
        """Returns False when all slots have arrived, and all members know that."""
        cluster = self.job.cluster
        source, target = cluster.shard_of(move.source.nodes), cluster.shard_of(move.target.nodes)
        self.stop_at_evictions()
        need_no_migration([shard.primary for shard in cluster.shards() if not shard.primary.error], self.status())
        conditions.need_calm(cluster, [target] + [source] * bool(move.slots - target.slots), self.job.args.force)
        left = move.slots - target.slots
        self.done = done_before + self.cost(move.slots - left)
        if not left:
            return False
        if not left <= source.slots:
            raise Failure(f"somebody else has moved {slots_text(left - source.slots)} meanwhile")
        batch = self.next_batch(left, source, target)
        if self.attempts[batch] >= ATTEMPTS_MAX:
            reasons = [f"{node}: {records[0].message}" for node in (source.primary, target.primary) if (records := migrations(node)) and records[0].message]
            raise Failure("\n".join([f"{slots_text(batch)} did not move from {source} to {target} in {ATTEMPTS_MAX} attempts", *reasons]))
        self.watched = None
        if move.target.primary not in self.full:
            self.check_room(source, target, batch)
        for node in keep_roles if batch == source.slots else ():
            if not node.error:
                node.ask("CONFIG", "SET", "cluster-allow-replica-migration", "no")
        self.copy_functions(source.primary, target.primary)
        self.begin(source.primary, target.primary, batch)
        self.attempts[batch] += 1
        self.job.progress.show(self.status())
        return True

    def next_batch(self, left: frozenset[int], source: Shard, target: Shard) -> frozenset[int]:
        """A shard's first slot and its last change who votes, so each of them moves alone."""
        most = 1 if not target.slots else max(1, min(BATCH_SLOTS_MAX, len(source.slots) - 1))
        batch: list[int] = []
        weight = 0.0
        for slot in sorted(left, reverse=True)[:most]:
            weight += self.weights[slot]
            if batch and weight > BATCH_BYTES_MAX:
                break
            batch.append(slot)
        return frozenset(batch)

    @staticmethod
    def copy_functions(source: Node, target: Node) -> None:
        """Valkey's protocol moves none, and the clients of the slots may call them."""
        present = libraries(target)
        for name, code in libraries(source).items():
            if name not in present:
                target.ask("FUNCTION", "LOAD", code)

    def begin(self, source: Node, target: Node, slots: frozenset[int]) -> None:
        bounds = [bound for text in ranges_of(slots) for bound in (text.split("-")[0], text.split("-")[-1])]
        try:
            if conditions.protocol_between(source, target) == VALKEY:
                self.last_driver = source
                source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", target.id)
            else:
                self.last_driver = target
                target.ask("CLUSTER", "MIGRATION", "IMPORT", *bounds)
        except Refused as error:
            if error.reply.startswith("NOPERM"):
                raise
            raise NotYet(str(error)) from error  # roles and owners may have changed since the last look
