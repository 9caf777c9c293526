"""A chaos run: shards, clients that write and read, faults drawn from a seed, and at the end the question whether the history could have been so.

    with Cluster(6, options=members.OPTIONS, network=Routers) as lab:
        run = Run(lab, pairs, seed); run.begin(); run.faults(seconds); violations = run.finish()

One fault at a time (kinds below), or two in different shards. Some are followed within 1 s by a brief cut or pause of one node.
Before a fault every shard is whole, and after it has been healed every shard must
be whole again within HEALED_S, with all views equal and cluster_state ok: else the run fails, as it does when history.py finds a violation.
Which faults, which shards and how long is the seed's; who is primary then, and when exactly things happen, is not.
"""
import contextlib
import pathlib
import random
import re
import signal
import time

from lab import Connection, Down, Refusal, became, check, fields
from lab.chaos.clients import Noise, Reader, Writer, version_of
from lab.chaos.members import ASK_S, describe, form, heal, misplaced_address, shards, whole
from lab.chaos.history import ACKED, APPLIED, Final, Write, check_history

SLOTS = 16384
HEALED_S = 30
TAKEOVER_S = 20
# redis-server takes the votes of an attempt for those of the next (redis PR 8753) until 4 node timeouts are over: it "wins", and is put right
STOCK_AGAIN_S = 8.5
EQUAL_S = 15
CLIENTS_LEFT = 4
WRITERS = 2  # of each shard
PROGRESS_S = 5
AGAIN_S = 1.0  # the longest time until a second strike, and its longest duration
WRONG_STREAM = re.compile("== CRITICAL ==|protocol error in the replication stream")


class Unhealed(Exception):
    """The cluster did not become whole again."""


class Run:
    def __init__(self, lab, pairs, seed, only=None, strict=False, restarts=False, pace=1.0, services=()):
        """only: names of kinds of faults, else all; strict: no client may meet an error but redirections, and nothing answered OK may be lost."""
        self.lab, self.pairs, self.seed, self.strict = lab, pairs, seed, strict
        self.services = services  # the address of each shard, if they have any
        self.pace = pace  # factor for the pauses between the requests of each client
        kinds = [*KINDS, *([RESTART] if restarts else []), *(BY_NAME if only else [])]
        self.kinds = [kind for kind, weight in kinds for _ in range(weight) if only is None or kind.__name__ in only]
        self.beside = [kind for kind in BESIDE if only is None or kind.__name__ in only]
        check(self.kinds, f"no kind of fault is called {only}: there are {', '.join(kind.__name__ for kind, _ in kinds)}")
        self.random = random.Random(seed)
        self.again = random.Random(f"again {seed}")  # apart, so that a seed keeps its first faults
        self.ranges = [(i * SLOTS // len(pairs), (i + 1) * SLOTS // len(pairs) - 1) for i in range(len(pairs))]
        self.begun = self.told = time.monotonic()
        self.writers, self.readers, self.noise = [], [], []
        self.replica_starts = 0
        self.count = {}
        self.doing = ""
        self.asked = {}  # who -> when it was last told to take over
        self.healed_in = 0.0

    # ---- clients ----

    def begin(self):
        form(self.lab, self.pairs)
        self.until(self.whole, "the cluster is formed", HEALED_S)
        for i in range(len(self.pairs)):
            mine = [Writer(self, i, f"w{i}{chr(97 + n)}") for n in range(WRITERS)]
            self.writers += mine
            self.readers.append(Reader(self, i, f"r{i}", mine))
            if not self.strict:
                self.noise.append(Noise(self, i, f"n{i}"))
        self.begun = time.monotonic()
        for client in self.clients():
            client.start()

    def whole(self):
        return whole(self.lab) or (misplaced_address(self.lab, self.services) if self.services else None)

    def clients(self):
        return self.writers + self.readers + self.noise

    def stop_clients(self):
        for client in self.clients():
            client.stopping = True
        for client in self.clients():
            client.join(timeout=30)
            check(not client.is_alive(), f"{client.name} does not end")

    def failed_client(self):
        return next((f"{client.name} met {type(client.error).__name__}: {client.error}" for client in self.clients() if client.error), None)

    def progress(self, always=False):
        now = time.monotonic()
        if always or now - self.told >= PROGRESS_S:
            self.told = now
            print(f"t={now - self.begun:6.1f} s  {sum(w.acked for w in self.writers)} acknowledged of {sum(w.count for w in self.writers)} writes, "
                  f"{sum(r.reads for r in self.readers)} reads, {sum(self.count.values())} faults; now: {self.doing}", flush=True)

    def sleep(self, seconds):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            time.sleep(min(0.1, max(0, until - time.monotonic())))
            self.progress()
            failed = self.failed_client()
            check(failed is None, failed)

    def until(self, condition, what, seconds):
        """Waits until condition() is None; what it says otherwise is the reason."""
        begun = time.monotonic()
        missing = None

        def holds():
            nonlocal missing
            missing = condition()
            if missing is not None:
                self.sleep(0.1)
            return missing is None

        if not became(holds, seconds, every=0):
            raise Unhealed(f"not within {seconds} s: {what}: {missing}")
        return time.monotonic() - begun

    # ---- faults ----

    def faults(self, seconds):
        while time.monotonic() - self.begun < seconds:
            self.sleep(self.random.uniform(0.5, 2))
            kind, shard, second = self.random.choice(self.kinds), self.random.randrange(len(self.pairs)), None
            steps = [kind(self, shard)]
            if kind not in ALONE and self.beside and self.random.random() < 0.3:
                second = self.random.choice(self.beside)
                steps.append(second(self, (shard + 1) % len(self.pairs)))
            self.doing = f"{kind.__name__} of shard {shard}" + (f", {second.__name__} of the next" if second else "")
            for done in (kind, second):
                if done:
                    self.count[done.__name__] = self.count.get(done.__name__, 0) + 1
            self.progress(always=True)
            self.pairs = shards(self.lab)
            self.play(steps)
            heal(self.lab)
            if self.again.random() < 0.3:
                self.strike_again(self.again.choice(self.pairs[shard]))
            self.doing += "; healing"
            self.healed_in = max(self.healed_in, self.until(self.whole, "whole after " + self.doing, HEALED_S))

    def strike_again(self, who):
        """It is shorter than the node timeout: a failover to a replica that has not caught up could lose writes."""
        self.count["second_strike"] = self.count.get("second_strike", 0) + 1
        self.sleep(self.again.uniform(0, AGAIN_S))
        if self.again.random() < 0.5:
            self.lab.strike("stop", who)
        else:
            self.lab.network.cut(directions({who}, self, "both"))
        self.sleep(self.again.uniform(0, AGAIN_S))
        heal(self.lab)

    def play(self, steps):
        """Generators that say how long until their next step, all at the same time."""
        due = [(time.monotonic(), n, step) for n, step in enumerate(steps)]
        while due:
            due.sort(key=lambda entry: entry[0])
            at, n, step = due.pop(0)
            self.sleep(max(0, at - time.monotonic()))
            pause = next(step, None)
            if pause is not None:
                due.append((time.monotonic() + pause, n, step))

    def taken_over(self, old, new):
        member = describe(self.lab, new)
        return None if member is not None and member.role == "master" else f"{new} has not taken over from {old}"

    # ---- manual failovers to and fro ----

    def hand_back(self, rounds):
        for n in range(rounds):
            for way in ("there", "back"):
                for shard in range(len(self.pairs)):
                    self.doing = f"round {n + 1} of {rounds}, {way}, shard {shard}"
                    self.pairs = shards(self.lab)
                    self.count["failover"] = self.count.get("failover", 0) + 1
                    self.play([failover(self, shard)])
                    self.healed_in = max(self.healed_in, self.until(self.whole, "whole after " + self.doing, HEALED_S))

    # ---- the end ----

    def summary(self):
        kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self.count.items()))
        return (f"{time.monotonic() - self.begun:.0f} s, {sum(w.acked for w in self.writers)} acknowledged writes, "
                f"{sum(r.reads for r in self.readers)} reads ({kinds}; whole again after at most {self.healed_in:.1f} s): nothing was lost, "
                "no read went back, members are equal")

    def finish(self):
        """[Violation]"""
        self.doing = "the end"
        self.stop_clients()
        failed = self.failed_client()
        check(failed is None, failed)
        operations = [op for client in self.writers + self.readers for op in client.operations]
        pairs = shards(self.lab)
        for primary, replica in pairs:
            self.until(lambda: self.unequal(primary, replica), f"{primary} and {replica} hold the same", EQUAL_S)
        for who in self.lab.everybody():
            self.until(lambda: self.clients_left(who), f"connections that were reset are gone from {who}", EQUAL_S)
            # A full sync repairs a replica that was sent a wrong stream, so only its log shows that.
            check(not WRONG_STREAM.search(self.lab.log(who)), f"{who} could not apply its primary's stream")
        for i, pair in enumerate(pairs):
            keys = sorted({op.key for writer in self.writers if writer.shard == i for op in writer.operations})
            for who in pair:
                operations += self.finals(who, keys)
        if self.strict:  # a manual failover loses no write, acknowledged or not
            operations = [op._replace(outcome=ACKED) if isinstance(op, Write) and op.outcome == APPLIED else op for op in operations]
        return check_history(operations)

    def unequal(self, primary, replica):
        try:
            digests = [self.lab.ask(who, "DEBUG", "DIGEST", seconds=10) for who in (primary, replica)]
            offsets = [describe(self.lab, who).offset for who in (primary, replica)]
        except (Down, AttributeError) as e:
            return f"no answer: {e}"
        if offsets[0] != offsets[1]:
            return f"offsets {offsets}"
        return None if digests[0] == digests[1] else f"digests {digests} at offset {offsets[0]}"

    def clients_left(self, who):
        """What one question and replication need is all that may be left."""
        try:
            left = int(fields(self.lab.ask(who, "INFO", "clients"))["connected_clients"])
        except Down as e:
            return f"no answer: {e}"
        return None if left <= CLIENTS_LEFT else f"{left} clients"

    def finals(self, who, keys):
        out = []
        with Connection(self.lab.address(who), 10) as node:
            node.call("READONLY")
            for first in range(0, len(keys), 500):
                part = keys[first:first + 500]
                node.send(*(("GET", key) for key in part))
                for key, value in zip(part, [node.receive() for _ in part]):
                    check(not isinstance(value, Refusal), f"GET {key} at {who}: {value}")
                    out.append(Final(key, version_of(value), str(who)))
        return out


# ---- the kinds of faults: generators that yield seconds to wait; all is healed after the last step ----


def await_takeover(run, primary, replica):
    begun = time.monotonic()
    while run.taken_over(primary, replica) is not None:
        if time.monotonic() - begun > TAKEOVER_S:
            raise Unhealed(f"{replica} has not taken over from {primary} within {TAKEOVER_S} s")
        yield 0.1


def kill_primary(run, shard):
    """kill -9 or an orderly end. It returns when the replica has taken over: empty, and must not lead."""
    primary, replica = run.pairs[shard]
    run.lab.kill(primary, run.random.choice((signal.SIGKILL, signal.SIGKILL, signal.SIGTERM)))
    yield from await_takeover(run, primary, replica)
    yield run.random.uniform(0, 2)
    run.lab.start(primary)


def restart_primary(run, shard):
    """kill -9, and back within the node timeout, empty or from an older file. A stock primary would wipe its replica then, so it stays away."""
    primary = run.pairs[shard][0]
    if isinstance(primary, str):
        yield from kill_primary(run, shard)
        return
    from_file = run.random.random() < 0.5
    if from_file:
        run.lab.ask(primary, "SAVE")
        yield run.random.uniform(0.2, 1)
    run.lab.kill(primary)
    if not from_file:
        pathlib.Path(run.lab.path(primary, "rdb")).unlink(missing_ok=True)
        with contextlib.suppress(Down):  # so that writes come during the snapshot
            run.lab.ask(run.pairs[shard][0], "CONFIG", "SET", "rdb-key-save-delay", 200, seconds=ASK_S)
    yield run.random.uniform(0, 1)
    run.lab.start(primary)


def kill_replica(run, shard):
    replica = run.pairs[shard][1]
    run.lab.kill(replica, run.random.choice((signal.SIGKILL, signal.SIGTERM)))
    yield run.random.choice((0, 0.5, 5))
    run.replica_starts += 1
    if run.replica_starts % 2 == 0:
        run.lab.start(replica)
        return
    pathlib.Path(run.lab.folder, f"{replica}.rdb").unlink(missing_ok=True)  # it needs a full sync
    stretch_snapshots(run, shard, 0.6)
    run.lab.start(replica)
    yield 1
    stretch_snapshots(run, shard, 0)  # later ones have more keys


def stretch_snapshots(run, shard, seconds):
    """Lets writes come during a snapshot. They are rare while the writers wait for a replica."""
    primary = run.pairs[shard][0]
    with contextlib.suppress(Down, Refusal):
        per_key_us = int(seconds * 1e6) // max(run.lab.ask(primary, "DBSIZE", seconds=ASK_S), 50)
        run.lab.ask(primary, "CONFIG", "SET", "rdb-key-save-delay", max(per_key_us, 200), seconds=ASK_S)


def pause_primary(run, shard):
    """Shorter than the node timeout (2 s), or so long that the replica takes over."""
    primary = run.pairs[shard][0]
    run.lab.strike("stop", primary)
    yield run.random.choice((0.3, 1, 2.5, 5, 7))
    run.lab.recover("stop", primary)
    yield 0.5


def pause_replica(run, shard):
    replica = run.pairs[shard][1]
    run.lab.strike("stop", replica)
    yield run.random.choice((0.3, 1, 3, 6))
    run.lab.recover("stop", replica)


def cut_off(run, shard):
    """One node hears nobody, is heard by nobody, or both."""
    alone = run.pairs[shard][run.random.randrange(2)]
    run.lab.network.cut(directions({alone}, run, run.random.choice(("in", "out", "both"))))
    yield run.random.choice((0.5, 2, 5, 8))


def fork_history(run, shard):
    """The primary is cut off until it is replaced. Its successor then writes more than it has."""
    primary, replica = run.pairs[shard]
    run.lab.network.cut(directions({primary}, run, "both"))
    yield from await_takeover(run, primary, replica)
    until = time.monotonic() + TAKEOVER_S
    while offset(run, replica) <= offset(run, primary):
        check(time.monotonic() < until, f"{replica} has not written more than {primary} within {TAKEOVER_S} s")
        yield 0.2


def cut_group(run, shard):
    """Two or three nodes and the rest: somebody is the minority."""
    group = set(run.random.sample(sorted(run.lab.everybody(), key=str), run.random.choice((2, 2, 3))))
    run.lab.network.cut(directions(group, run, run.random.choice(("in", "out", "both", "both"))))
    yield run.random.choice((1, 4, 8))


def cut_pair(run, shard):
    """Primary and replica do not hear each other, or one does not; all others do."""
    primary, replica = run.pairs[shard]
    run.lab.network.cut(run.random.choice(([(primary, replica)], [(replica, primary)], [(primary, replica), (replica, primary)])))
    yield run.random.choice((1, 3, 6))


def directions(group, run, way):
    rest = [who for who in run.lab.everybody() if who not in group]
    inward = [(a, b) for a in rest for b in sorted(group, key=str)] if way in ("in", "both") else []
    outward = [(b, a) for a in rest for b in sorted(group, key=str)] if way in ("out", "both") else []
    return inward + outward


def has_link(run, replica):
    """Whether the replica's bus link to its primary is connected."""
    rows = [line.split() for line in run.lab.ask(replica, "CLUSTER", "NODES", seconds=ASK_S).splitlines()]
    primary = next(row[3] for row in rows if b"myself" in row[2])
    return all(row[7] == b"connected" for row in rows if row[0] == primary)


def offset(run, who):
    return int(re.search(rb"master_repl_offset:(\d+)", run.lab.ask(who, "INFO", "replication", seconds=ASK_S))[1])


def catch_up(run, primary, replica):
    """After a cut, the bus link may still be connecting, and TCP may wait seconds before it sends the stream again."""
    until, written = time.monotonic() + TAKEOVER_S, offset(run, primary)
    while (not has_link(run, replica) or offset(run, replica) < written) and time.monotonic() < until:
        yield 0.05


def manual(run, shard, *option):
    """A stock replica is asked twice: it gives up if another shard's election has taken its epoch."""
    primary, replica = run.pairs[shard]
    is_stock = isinstance(replica, str)
    for _ in range(2 if is_stock else 1):
        while is_stock and time.monotonic() < run.asked.get(replica, 0) + STOCK_AGAIN_S:
            yield 0.2
        try:
            if not option:
                yield from catch_up(run, primary, replica)
            run.asked[replica] = time.monotonic()
            answer = run.lab.ask(replica, "CLUSTER", "FAILOVER", *option, seconds=ASK_S)
            check(answer == b"OK", f"CLUSTER FAILOVER at {replica}: {answer}")
        except (Down, Refusal) as e:
            raise Unhealed(f"CLUSTER FAILOVER {' '.join(option)} at {replica}: {e}") from e
        while time.monotonic() < run.asked[replica] + TAKEOVER_S:
            if run.taken_over(primary, replica) is None:
                return
            yield 0.05
    raise Unhealed(f"CLUSTER FAILOVER {' '.join(option)}: {replica} has not taken over from {primary} within {TAKEOVER_S} s")


def failover(run, shard):
    yield from manual(run, shard)


def failover_force(run, shard):
    yield from manual(run, shard, "FORCE")


def failover_takeover(run, shard):
    yield from manual(run, shard, "TAKEOVER")


KINDS = [(kill_primary, 7), (kill_replica, 3), (pause_primary, 4), (pause_replica, 2), (cut_off, 4), (cut_group, 3), (cut_pair, 3),
         (failover, 4), (failover_force, 2), (failover_takeover, 1)]
RESTART = (restart_primary, 10)  # only on request, so that the seeds of planted bugs keep their faults
BY_NAME = [(fork_history, 1)]  # only if it is named
ALONE = (cut_group, cut_off, fork_history, failover_takeover)
BESIDE = (kill_replica, pause_replica, failover, cut_pair)
