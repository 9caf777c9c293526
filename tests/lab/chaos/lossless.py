"""A shard of three Pollis nodes with two stock voters, and the faults of scripts/lab chaos-lossless.

The voters are a quorum only together, so an election without the primary needs the votes of both.
An episode begins with a settled shard, and ends when that has recovered without an operator. Without
appendfsync always it kills at most one member, since two memories may hold the only copies of a
write. It may still need a census, if another member has begun a full sync. Two more nodes form the
shard of new_shard.py, which has no slots between episodes.
"""
from __future__ import annotations

import collections
import contextlib
import datetime
import pathlib
import random
import signal
import time
from collections.abc import Callable, Iterable, Sequence

from lab import SLOTS, Cluster, Down, Refusal, Routers, Who, check, fields, stock, wait_until
from lab.chaos.members import heal
from lab.chaos.workload import VOTER_SLOTS, Workload
from lab.sync_shard import ALWAYS, MODE

MEMBERS = (1, 2, 3)
NEW_MEMBERS = (4, 5)
VOTERS = {"r1": stock.DEBIAN, "r2": "valkey-9.1"}
PROGRESS_TIMEOUTS = 60
LOOK_S = 0.2
AGAIN_S = 1.0  # a second fault comes at most so long after the end of the first
LONG_FAULT_S = 8  # TCP would by then wait for seconds between its retransmissions


def create_cluster(mode: bool, always: bool, timeout_s: float) -> Cluster:
    durability = ALWAYS if always else ("--sync-census", "yes")
    own = ["--idle-mode", "adaptive", *((*MODE, *durability) if mode else ())]
    options = ["--cluster-node-timeout", str(int(timeout_s * 1000)),
               "--cluster-require-full-coverage", "yes", "--cluster-allow-replica-migration", "no"]
    return Cluster(len(MEMBERS + NEW_MEMBERS), len(VOTERS), options, network=Routers, version=VOTERS,
                   own_options=lambda who: [] if who in VOTERS else own)


class Shard:
    def __init__(self, lab: Cluster, mode: bool, workload: Workload, seed: int,
                 timeout_s: float) -> None:
        self.lab, self.mode, self.workload = lab, mode, workload
        self.timeout_s, self.progress_s = timeout_s, PROGRESS_TIMEOUTS * timeout_s
        self.strikes: list[Callable[[], None]] = [self.single_fault, self.split_brain, self.storm,
                                                  self.storm, self.other_shard_fails, self.two_in_a_row,
                                                  self.two_in_a_row]
        self.round: list[Callable[[], None]] = []  # the strikes that are left of it
        self.random = random.Random(seed)
        self.counts: collections.Counter[str] = collections.Counter()
        self.primary = MEMBERS[0]
        self.longest_outages: dict[str, float] = collections.defaultdict(float)  # by what came before
        self.always = lab.ask(self.primary, "CONFIG", "GET", "appendonly")[1] == b"yes"
        self.ids = {who: lab.ask(who, "CLUSTER", "MYID").decode()
                    for who in range(1, lab.count + 1)}
        self.voters = lab.everybody()[lab.count:]

    def form(self) -> None:
        lab = self.lab
        lab.assign_slots({"r1": (0, 0), "r2": (1, 1), self.primary: (VOTER_SLOTS, SLOTS - 1)})
        for who in lab.everybody()[1:]:
            lab.ask(who, "CLUSTER", "MEET", *lab.address(self.primary))
        wait_until(lambda: all(self.knows_all(who) for who in lab.everybody()),
                   "all nodes know each other", self.progress_s, every=LOOK_S)
        for primary, *replicas in (MEMBERS, NEW_MEMBERS):
            for who in replicas:
                lab.ask(who, "CLUSTER", "REPLICATE", self.ids[primary])

    def knows_all(self, who: Who) -> bool:
        lines = self.lab.ask(who, "CLUSTER", "NODES").splitlines()
        return sum(b"handshake" not in line for line in lines) == len(self.lab.everybody())

    # ---- state ----

    def replication(self, who: int) -> dict[str, str]:
        """INFO replication, or nothing if the node does not answer."""
        with contextlib.suppress(Down):
            return fields(self.lab.ask(who, "INFO", "replication", seconds=self.timeout_s / 2))
        return {}

    def settled_primary(self, members: Sequence[int] = MEMBERS) -> int | None:
        infos = {who: self.replication(who) for who in members}
        replicas = len(members) - 1
        if self.mode and any(info.get("sync_whole") != "1" for info in infos.values()):
            return None
        for primary, info in infos.items():
            followers = [who for who in members if infos[who].get("master_link_status") == "up"
                         and infos[who]["master_host"] == self.lab.address(primary)[0]]
            has_set = (info.get("sync_set_size"), info.get("sync_set_changing")) == (f"{replicas}", "0")
            if len(followers) == replicas and (has_set or not self.mode):
                return primary
        return None

    def settle(self) -> None:
        """Waits until one primary has been settled for a node timeout, and acknowledges writes."""
        primary, since = None, 0.0

        def is_settled() -> bool:
            nonlocal primary, since
            check(not self.workload.errors, lambda: f"a client failed: {self.workload.errors[0]!r}")
            present = self.settled_primary()
            if present is None or present != primary:
                primary, since = present, time.monotonic()
            return self.workload.acked_at > since + self.timeout_s

        wait_until(is_settled, "the shard recovers", self.progress_s, every=LOOK_S)
        assert primary is not None
        self.counts["changes of the primary"] += primary != self.primary
        self.primary = primary

    def final_values(self, groups: Sequence[int]) -> list[str]:
        finals: list[str] = []

        def read() -> bool:
            if primary := self.settled_primary():
                self.workload.read_finals(primary, groups, finals)
            return len(finals) == len(groups)

        wait_until(read, "the final values are read", self.progress_s, tolerate=(Down,))
        return finals

    # ---- faults ----

    def note(self, kind: str, detail: object) -> None:
        self.counts[kind] += 1
        with open(self.lab.path("faults", "log"), "a", encoding="utf-8") as log:
            print(f"{datetime.datetime.now().time()} {kind}: {detail}", file=log)

    def tell(self, who: Who, *command: str) -> bool:
        with contextlib.suppress(Down, Refusal):
            self.lab.ask(who, *command, seconds=self.timeout_s / 2)
            return True
        return False

    def file(self, who: int, name: str = "rdb") -> pathlib.Path:
        return pathlib.Path(self.lab.path(who, name))

    def kill(self, who: int) -> None:
        orderly = who not in self.lab.frozen and self.random.random() < 0.2
        self.note("shutdowns" if orderly else "kills", who)
        if orderly:
            self.tell(who, "SHUTDOWN", "SAVE")
            time.sleep(self.timeout_s / 2)
        self.lab.kill(who, signal.SIGKILL)

    def restart(self, who: int) -> None:
        if self.always:
            self.note("restarts from the append-only file", who)
            self.lab.start(who)
            return
        data = self.random.choice(("empty", "from the last file", "from an old file"))
        if data == "from an old file" and self.file(who, "old").exists():
            self.file(who, "old").replace(self.file(who))
        elif data != "from the last file":
            self.file(who).unlink(missing_ok=True)
        self.note(f"restarts {data if self.file(who).exists() else 'empty'}", who)
        self.lab.start(who)

    def cut(self, who: int, others: Iterable[Who]) -> None:
        ways = self.random.choice(("in", "out", "in and out"))
        pairs = [(who, other) for other in others if other != who]
        if pairs:
            self.note("two-way cuts" if "and" in ways else "one-way cuts", f"{ways}, {pairs}")
        self.lab.network.cut(pairs if "out" in ways else [])
        self.lab.network.cut([(b, a) for a, b in pairs] if "in" in ways else [])

    def freeze(self, who: int) -> None:
        if self.lab.alive(who):
            self.note("freezes", who)
            self.lab.strike("stop", who)

    def command(self, who: int) -> None:
        if self.replication(who).get("role") == "master":
            # BUMPEPOCH does nothing at the node with the greatest epoch.
            self.tell("r1", "CLUSTER", "BUMPEPOCH")
            time.sleep(self.random.uniform(0, self.timeout_s))
            words = "BUMPEPOCH"
        else:
            words = self.random.choice(("FAILOVER", *3 * ["FAILOVER FORCE"]))
        if self.tell(who, "CLUSTER", *words.split()):
            self.note(words, who)

    def single_fault(self) -> None:
        self.outlast_fault(self.random.choice((self.primary, *MEMBERS)), "a single fault")

    def two_in_a_row(self) -> None:
        """The first fault kills no member, so writes must go on during the second too."""
        first, second = self.random.sample(MEMBERS, 2)
        if self.random.random() < 0.25:
            self.freeze(first)
        else:
            self.cut(first, self.lab.everybody())
        time.sleep(self.random.uniform(0, LONG_FAULT_S))
        self.heal()
        time.sleep(self.random.uniform(0, AGAIN_S))
        self.note("second faults", second)
        self.outlast_fault(second, "a second fault")

    def outlast_fault(self, who: int, occasion: str) -> None:
        """Writes must go on while the fault lasts."""
        kind, begun = self.random.choice(("kill", "restart", "freeze", "cut")), time.monotonic()
        if kind == "freeze":
            self.freeze(who)
        elif kind == "cut":
            self.cut(who, self.lab.everybody())
        else:
            self.kill(who)
        if kind == "restart":
            self.restart(who)
        since = time.monotonic()
        wait_until(lambda: self.workload.acked_at > since, f"writes go on after a {kind} of {who}",
                   self.progress_s)
        self.longest_outages[occasion] = max(self.longest_outages[occasion], time.monotonic() - begun)
        time.sleep(self.random.uniform(0, 2 * self.timeout_s))

    def split_brain(self) -> None:
        """A replica is forced to take over from a primary that is cut off from some nodes."""
        replica, other = self.random.sample([who for who in MEMBERS if who != self.primary], 2)
        groups: list[list[Who]] = [[replica], [replica, other], [replica, *self.voters],
                                   self.lab.everybody()]
        self.cut(self.primary, self.random.choice(groups))
        time.sleep(self.random.uniform(0, self.timeout_s / 2))
        self.command(replica)
        time.sleep(self.random.uniform(self.timeout_s, 3 * self.timeout_s))

    def storm(self) -> None:
        victim = self.random.choice(MEMBERS)
        for _ in range(self.random.randint(3, 8)):
            who, drawn = self.random.choice(MEMBERS), self.random.randrange(10)
            if drawn < 3:
                others = [*MEMBERS, *self.voters]
                self.cut(who, self.random.sample(others, self.random.randint(1, len(others))))
            elif drawn < 6:
                self.command(who)
            elif drawn < 8:
                victim = who if self.always else victim
                (self.kill if self.lab.alive(victim) else self.restart)(victim)
            elif drawn < 9:
                self.freeze(who)
            else:
                self.heal()
            time.sleep(self.random.choice((0.02, 0.3, 2)) * self.random.uniform(0, self.timeout_s))

    def power_failure(self) -> None:
        self.note("crashes of all members", MEMBERS)
        for who in MEMBERS:
            self.lab.strike("kill", who)
        for who in MEMBERS:
            self.lab.kill(who)

    def other_shard_fails(self) -> None:
        """The cluster goes down while the primary runs one long script after another."""
        who, how = self.random.choice(list(VOTERS)), self.random.choice(("kill", "stop"))
        self.note("failures of other shards", f"{how} {who}")
        self.workload.long_scripts_only = True
        if how == "kill":
            self.lab.kill(who)
        else:
            self.lab.strike(how, who)

        def has_failed() -> bool:
            return bool(fields(self.lab.ask(self.primary, "CLUSTER", "INFO"))["cluster_slots_fail"] != "0")

        wait_until(has_failed, f"{who} is marked as failed", self.progress_s, every=LOOK_S,
                   tolerate=(Down,))
        self.workload.long_scripts_only = False

    def heal(self) -> None:
        self.note("heals", "all")
        for who in self.ids:
            if not self.lab.alive(who):
                status = self.lab.processes[who].returncode
                check(status in (0, -signal.SIGKILL), f"node {who} ended with status {status}")
                self.restart(who)
        heal(self.lab)

    def episode(self) -> None:
        who = self.random.choice(MEMBERS)
        if self.file(who).exists() and not self.file(who, "old").exists():
            self.file(who, "old").write_bytes(self.file(who).read_bytes())
        self.tell(who, "BGSAVE")
        self.round = self.round or self.random.sample(self.strikes, len(self.strikes))
        self.round.pop()()
        self.heal()
        self.settle()
        self.counts["episodes"] += 1
