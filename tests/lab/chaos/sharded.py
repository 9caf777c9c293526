"""Several shards under the clients of ranges.py, on disks that can lose power.

    with sharded(THREE_BY_THREE, *MODE) as cluster, cluster.load():
        cluster.lose_power(1, 4)
        cluster.takes_writes()
        cluster.heal()

The end of load() checks the new part of the history. The end of sharded() checks all of it, and that
every slot is served. After a failure, build/failed-clusters has the nodes' views, jobs, logs and files.
"""
from __future__ import annotations

import collections
import contextlib
import datetime
import itertools
import os
import pathlib
import random
import shutil
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from lab import ROOT, SLOTS, Cluster, Connection, Down, Refusal, Routers, Who, check, drawn_from, drivers, fields, keeper, wait_until
from lab.aof import Disk
from lab.chaos.ranges import RANGES, Range
from lab.chaos.workload import slot_of
from lab.faults import ROUTED_NET
from lab.imports import ENDED, as_dict
from lab.sync_shard import ALWAYS

T = TypeVar("T")
Shard = Sequence[Who]  # the primary comes first

THREE_BY_THREE = ((1, 2, 3), (4, 5, 6), (7, 8, 9))
WAIT_S = 60
ASK_S = 3
LOOK_S = 0.2
OPTIONS = (*ALWAYS, "--maxclients", "256", "--repl-diskless-sync-delay", "0",
           "--cluster-slot-migration-log-max-len", "16", "--cluster-slot-migration-max-archived-tasks", "16")
JOB_LISTS = ("CLUSTER GETSLOTMIGRATIONS", "CLUSTER MIGRATION STATUS ALL")


class Unsettled(Exception):
    """Says what the cluster still lacks."""


class Row(NamedTuple):
    """A line of CLUSTER NODES."""

    flags: frozenset[str]
    primary: str
    slots: tuple[str, ...]


def need(condition: object, lack: str) -> None:
    if not condition:
        raise Unsettled(lack)


class Sharded:
    def __init__(self, lab: Cluster, shards: Sequence[Shard], disks: dict[Who, Disk], sync_ms: int) -> None:
        self.lab, self.disks, self.sync_ms = lab, disks, sync_ms
        self.shards = list(shards)  # as of the last settle()
        self.ranges = [Range(lab, i, shards[i * len(shards) // RANGES][0]) for i in range(RANGES)]
        self.random = random.Random(drawn_from())
        self.counts: collections.Counter[str] = collections.Counter()
        self.errors: list[Exception] = []  # of any thread; the first one ends all waits

    def form(self) -> None:
        lab = self.lab
        # The tap of a dead node is gone, and the router would report that by ICMP.
        lab.space.ip("route", "add", "blackhole", f"{ROUTED_NET}.0.0/16")
        self.lose_power(*set(lab.everybody()) - set(self.nodes()))
        for each in self.ranges:
            lab.ask(each.acked_by, "CLUSTER", "ADDSLOTSRANGE", each.first, each.last)
        for epoch, who in enumerate(self.nodes(), 1):
            lab.ask(who, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
        for disk in self.disks.values():
            disk.order("delay", str(self.sync_ms))
        self.join(*self.shards)

    def join(self, *shards: Shard) -> None:
        self.lab.meet(*self.nodes())
        for shard in shards:
            self.lab.replicate(*shard)
        self.settle()

    # ---- state ----

    def nodes(self) -> list[Who]:
        return list(itertools.chain(*self.shards))

    def shard_of(self, who: Who) -> Shard:
        return next(shard for shard in self.shards if who in shard)

    def ranges_of(self, shard: Shard) -> list[Range]:
        return [each for each in self.ranges if each.acked_by in shard]

    def ask(self, who: Who, command: str) -> Any:
        return self.lab.ask(who, *command.split(), seconds=ASK_S)

    def id_of(self, who: Who) -> str:
        return str(self.ask(who, "CLUSTER MYID").decode())

    def primary(self, shard: Shard) -> Who:
        for who in filter(self.lab.alive, shard):
            with contextlib.suppress(Down):
                if self.ask(who, "ROLE")[0] == b"master":
                    return who
        raise Unsettled(f"{shard} has no primary")

    def view(self, who: Who) -> dict[str, Row]:
        rows = map(str.split, self.ask(who, "CLUSTER NODES").decode().splitlines())
        return {row[0]: Row(frozenset(row[2].split(",")) - {"myself", "nofailover"}, row[3], tuple(row[8:]))
                for row in rows}

    def running_jobs(self, who: Who, lists: Sequence[str] = JOB_LISTS) -> list[dict[str, Any]]:
        jobs: list[dict[str, Any]] = []
        for command in lists:
            try:
                jobs += map(as_dict, self.ask(who, command))
            except Refusal:
                if isinstance(who, int):  # a stock server has only one of the commands
                    raise
        # A task of Redis's protocol has no end time while the target still repeats it.
        return [job for job in jobs if job["state"] not in ENDED or job.get("end_time") == -1]

    def settled_shards(self) -> list[Shard]:
        nodes = self.nodes()
        view = self.view(nodes[0])
        need(all(row.flags <= {"master", "slave"} for row in view.values()), f"{nodes[0]} misses a node")
        for who in nodes:
            state = fields(self.ask(who, "INFO replication"))
            for name, wanted in (("master_link_status", "up"), ("sync_whole", "1"), ("sync_ready", "1")):
                need(state.get(name, wanted) == wanted, f"{who} has {name}:{state.get(name)}")
            need(self.view(who) == view, f"the views of {nodes[0]} and {who} differ")
            need(fields(self.ask(who, "CLUSTER INFO"))["cluster_state"] == "ok", f"{who} is not ok")
        ids = {who: self.id_of(who) for who in nodes}
        shards: list[Shard] = [(who, *(other for other in nodes if view[ids[other]].primary == ids[who]))
                               for who in nodes if "master" in view[ids[who]].flags]
        need(sum(map(len, shards)) == len(nodes), "a replica follows a replica")
        for primary, *_ in shards:
            need(not (jobs := self.running_jobs(primary)), f"{primary} runs {jobs}")
        return shards

    # ---- waiting ----

    def check_health(self) -> None:
        for error in itertools.chain(self.errors, *(each.errors for each in self.ranges)):
            raise AssertionError(str(error)) from error
        for who, process in self.lab.processes.items():
            check(process.poll() in (None, 0, -signal.SIGKILL), f"node {who} ended with status {process.poll()}")

    def wait(self, condition: Callable[[], T], what: str | Callable[[], str], seconds: float = WAIT_S,
             every: float = LOOK_S) -> T:
        def attempt() -> T:
            self.check_health()
            return condition()

        return wait_until(attempt, what, seconds, every=every, tolerate=(Down, Refusal, Unsettled))

    def settle(self) -> None:
        """Waits until all nodes agree, every replica is in step, and no migration runs."""
        before = {shard[0] for shard in self.shards}
        self.shards = self.wait(self.settled_shards, "the cluster settles")
        self.counts["new primaries"] += len({shard[0] for shard in self.shards} - before)

    def takes_writes(self, *ranges: Range, seconds: float = WAIT_S) -> None:
        """Waits until the ranges, by default all, acknowledge a write that is sent from now on."""
        def stopped() -> list[Range]:
            return [each for each in ranges or self.ranges if each.acked_at < since]

        since = time.monotonic()
        self.wait(lambda: not stopped(), lambda: f"the slots {stopped()} take writes", seconds, every=0.05)

    # ---- faults ----

    def note(self, kind: str, detail: object) -> None:
        self.counts[kind] += 1
        with open(self.lab.path("events", "log"), "a", encoding="utf-8") as log:
            log.write(f"{datetime.datetime.now().time()} {kind}: {detail}\n")

    def lose_power(self, *nodes: Who) -> None:
        """The nodes fall silent together. Their keepers end first, so there is no crash notice."""
        for who in nodes:
            self.lab.strike("stop", who)
        names = {f"keeper/{self.lab.processes[who].pid}" for who in nodes}
        keeper.end(keeper.find(lambda name, _: name in names), signal.SIGKILL)
        for who in nodes:
            self.lab.kill(who)
            self.disks[who].lose_power(random.Random(self.random.random()))
            self.disks[who].order("delay", str(self.sync_ms))

    def heal(self) -> None:
        self.check_health()
        self.lab.network.heal()
        self.lab.start(*(who for who in self.nodes() if not self.lab.alive(who)))

    def promote(self, who: Who) -> None:
        if self.shard_of(who)[0] != who:
            self.note("manual failovers", who)
            self.lab.ask(who, "CLUSTER", "FAILOVER")
            self.wait(lambda: self.primary([who]), f"{who} takes over")
            self.settle()

    # ---- verdicts ----

    @contextlib.contextmanager
    def load(self, settles: bool = True) -> Iterator[None]:
        """Runs the clients during the block, after which all ranges must take writes.

        settles: is false if the block leaves nodes down.
        """
        try:
            for each in self.ranges:
                each.start()
            self.takes_writes()
            yield
            if settles:
                self.settle()
            self.takes_writes()
        finally:
            for each in self.ranges:
                each.stopping.set()
        for each in self.ranges:
            each.stop()
            self.check_history(each, each.groups)

    def owner(self, each: Range) -> Who:
        return self.primary(self.shard_of(each.acked_by))

    def check_history(self, each: Range, groups: Sequence[int]) -> None:
        def read() -> bool:
            each.read_finals(self.owner(each), groups, finals)
            return len(finals) == len(groups)

        finals: list[str] = []
        self.wait(read, f"the slots {each} answer reads")
        is_serializable, output = each.judge(groups, finals, self.lab.path(str(each), "history"))
        check(is_serializable, f"slots {each}: {output}")

    def check_whole_history(self) -> None:
        for each in self.ranges:
            self.check_history(each, list(each.history))

    def check_every_slot(self) -> None:
        def is_served() -> bool:
            slots = range(each.first, each.last + 1)
            with Connection(self.lab.address(self.owner(each)), WAIT_S) as connection:
                connection.send(*(("SET", keys[slot], slot) for slot in slots))
                for slot in slots:
                    need((reply := connection.receive()) == b"OK", f"slot {slot}: {reply}")
            return True

        keys = {slot_of(n): n for n in range(8 * SLOTS)}  # these numbers cover all slots
        for each in self.ranges:
            self.wait(is_served, f"each of the slots {each} takes a write")

    def summary(self) -> str:
        outcomes = collections.Counter(f"operations {line.split(' ', 5)[4]}" for each in self.ranges
                                       for lines in list(each.history.values()) for line in lines)
        return ", ".join(f"{count} {kind}" for kind, count in sorted((self.counts + outcomes).items()))

    def keep_evidence(self) -> pathlib.Path:
        kept = pathlib.Path(ROOT, "build/failed-clusters", f"{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}")
        kept.mkdir(parents=True)
        for who in filter(self.lab.alive, self.lab.everybody()):
            with open(kept / f"{who}.state", "w", encoding="utf-8") as file, contextlib.suppress(Down):
                for command in ("CLUSTER NODES", *JOB_LISTS, "CLUSTER INFO", "INFO everything"):
                    with contextlib.suppress(Refusal):
                        reply = self.ask(who, command)
                        lines = reply.decode().splitlines() if isinstance(reply, bytes) else map(as_dict, reply)
                        print(f"> {command}", *lines, sep="\n", file=file)
        for each in self.ranges:
            (kept / f"{each}.operations").write_text("".join(itertools.chain(*each.history.values())))
        with contextlib.suppress(shutil.Error):  # the nodes still run, and may rename a file
            shutil.copytree(self.lab.folder, kept, ignore=shutil.ignore_patterns("control"), dirs_exist_ok=True)
        return kept


@contextlib.contextmanager
def sharded(shards: Sequence[Shard], *options: str, reserve: int = 0, sync_ms: int = 0, timeout_ms: int = 2000,
            own_options: Callable[[Who], Sequence[str]] = lambda who: (), **arguments: Any) -> Iterator[Sharded]:
    """The shards get equal shares of the slots. All Pollis nodes have appendfsync always, and options.

    reserve: the number of further nodes, which do not run yet. sync_ms: is added to each sync.
    arguments: for Cluster.
    """
    def make_disks(lab: Cluster) -> None:
        for who in range(1, lab.count + 1):
            os.mkdir(lab.path(who, "disk"))
            disks[who] = Disk(pathlib.Path(lab.path(who, "disk")))

    os.environ[drivers.SWITCH] = "1"  # there are many starts
    disks: dict[Who, Disk] = {}
    kinds = collections.Counter(map(type, itertools.chain(*shards)))
    with Cluster(kinds[int] + reserve, kinds[str], ["--cluster-node-timeout", str(timeout_ms)], network=Routers,
                 prepare=make_disks, own_prefix=lambda who: disks[who].prefix if who in disks else (),
                 own_options=lambda who: [*OPTIONS, *options, *disks[who].options, *own_options(who)]
                 if who in disks else (), **arguments) as lab:
        cluster = Sharded(lab, shards, disks, sync_ms)
        try:
            cluster.form()
            yield cluster
            cluster.check_whole_history()
            cluster.check_every_slot()
        except BaseException as error:
            print(f"FAILED: {error}\nviews, jobs, logs and files: {cluster.keep_evidence()}")
            raise
        finally:
            print(f"seed {drawn_from()}: {cluster.summary()}", flush=True)
