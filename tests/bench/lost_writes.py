"""How many acknowledged writes a shard loses when its primary dies in the middle of a
pipeline, Pollis beside redis-server.

A client writes values of 60 KB without pause, with WAIT 1 after every eighth. At a random moment
the primary is killed (SIGKILL) or its wire is cut; its replica takes over, and every key that had
been answered OK is looked for there. Then the old primary comes back as its replica, and it is the
next shard's turn. Kinds of clusters, one after the other:

  redis-server  three shards of two redis-servers
  pollis        three shards of two Pollis nodes
  mixed         three shards of a redis-server and a Pollis node; primary and replica swap roles
                each time

A write that WAIT 1 had confirmed must never be lost. Replication is asynchronous, so others may be:
the table has the counts side by side. Needs root, /dev/net/tun, redis-server and python3-redis.
Exit status: 1 if a cluster with Pollis lost a confirmed write, or a round did not complete.
"""
from __future__ import annotations

import argparse
import concurrent.futures
import contextlib
import dataclasses
import multiprocessing
import os
import random
import sys
import threading
from typing import TYPE_CHECKING

from lab import Cluster, Connection, Down, Refusal, Wires, wait_until
from lab.background import Background

if TYPE_CHECKING:
    from lab.shards import Shards

KINDS: dict[str, list[tuple[int | str, int | str]]] = {
    "redis-server": [("r1", "r4"), ("r2", "r5"), ("r3", "r6")], "pollis": [(1, 4), (2, 5), (3, 6)],
    "mixed": [("r1", 1), (2, "r2"), ("r3", 3)],
}
VALUE_LEN = 60000
WAIT_EVERY = 8
VALUES_MAX = 600  # of one round: 36 MB
STRIKE_S = (0.02, 0.25)  # after the first byte was sent
QUIET_S = 1.0  # no answer for so long after a cut: none will come


@dataclasses.dataclass
class Loss:
    """Counts of one round, or their sums."""
    rounds: int = 0
    confirmed: int = 0  # writes before a WAIT that answered 1 or more
    answered: int = 0  # writes that were answered OK, those included
    lost_confirmed: int = 0
    lost_answered: int = 0

    def add(self, other: "Loss") -> None:
        for field in dataclasses.fields(self):
            setattr(self, field.name, getattr(self, field.name) + getattr(other, field.name))


def value_of(n: int) -> bytes:
    return b"%08d" % n * (VALUE_LEN // 8)


class Pipeline(Background):
    """One connection that writes keys prefix0, prefix1, ... as fast as they are taken, and reads the answers."""

    def __init__(self, address: tuple[str, int], prefix: str) -> None:
        super().__init__(prefix)
        self.connection = Connection(address, 20)
        self.connection.socket.settimeout(QUIET_S)
        self.sent = 0

    def key(self, n: int) -> bytes:
        return f"{self.name}{n}".encode()

    def turn(self) -> None:
        try:
            self.connection.send(("SET", self.key(self.sent), value_of(self.sent)))
            self.sent += 1
            if self.sent % WAIT_EVERY == 0:
                self.connection.send(("WAIT", 1, 500))
        except Down:  # the primary is gone: what was answered counts
            self.stopping = True
        if self.sent == VALUES_MAX:
            self.stopping = True

    def answers(self) -> tuple[int, int]:
        """Reads until the connection ends or falls silent: how many writes were answered OK, and how many of them confirmed."""
        answered = confirmed = 0
        with contextlib.suppress(Down):
            while not isinstance(reply := self.connection.receive(), Refusal):  # no primary any more
                if reply == b"OK":
                    answered += 1
                elif reply >= 1:
                    confirmed = answered
        return answered, confirmed


def one_round(lab: Cluster, shards: Shards, i: int, n: int, how: str) -> Loss:
    """The primary of shard i is struck while it is written to."""
    import redis
    old, new = shards.pairs[i]
    tag = next(k for k in (f"t{k}" for k in range(10000)) if shards.shard_of(k) == i)
    pipeline = Pipeline(lab.address(old), f"{{{tag}}}{n}:")
    pipeline.start()
    strike = threading.Timer(random.uniform(*STRIKE_S), lab.strike, (how, old))
    strike.start()
    answered, confirmed = pipeline.answers()
    strike.join()
    pipeline.stop()
    pipeline.connection.close()
    wait_until(lambda: shards.is_primary(new) and lab.info(new)["cluster_state"] == "ok", f"{new} takes over from {old}", 40)
    host, port = lab.address(new)
    loss = Loss(1, confirmed, answered)
    with redis.Redis(host=host, port=port, socket_timeout=20) as node:
        for k in range(answered):
            if node.get(pipeline.key(k)) != value_of(k):
                loss.lost_answered += 1
                loss.lost_confirmed += k < confirmed
        for k in range(VALUES_MAX):
            node.unlink(pipeline.key(k))
    lab.recover(how, old)
    wait_until(lambda: shards.follows(old, new), f"{old} returns as replica of {new}", 60)
    wait_until(shards.agree, "all views agree", 40)
    shards.pairs[i] = [new, old]
    return loss


def run_kind(kind: str, rounds: int, hows: list[str], seed: int) -> Loss:
    """A fresh cluster in namespaces of its own."""
    from lab.shards import Shards
    random.seed(seed)
    pairs = KINDS[kind]
    ours = sum(isinstance(who, int) for pair in pairs for who in pair)
    total = Loss()
    with Cluster(ours, stock=2 * len(pairs) - ours, options=["--cluster-node-timeout", "1000"], network=Wires) as lab:
        shards = Shards(lab, pairs)
        shards.form()
        for n in range(rounds):
            how = hows[n % len(hows)]
            loss = one_round(lab, shards, n % len(pairs), n, how)
            print(f"{kind:13} {how:4} answered {loss.answered:4}, lost {loss.lost_answered:3}; "
                  f"confirmed {loss.confirmed:4}, lost {loss.lost_confirmed}", flush=True)
            total.add(loss)
    return total


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=50, help="primary failures for each kind of cluster (50)")
    parser.add_argument("--how", choices=("kill", "cut", "both"), default="both", help="the fault: SIGKILL, a cut link, or both alternately (both)")
    parser.add_argument("--kinds", nargs="+", choices=list(KINDS), default=list(KINDS))
    parser.add_argument("--seed", type=int, default=1, help="random seed for the failure times (1)")
    args = parser.parse_args()
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        sys.exit("lost-writes: needs root and /dev/net/tun")
    hows = ["kill", "cut"] if args.how == "both" else [args.how]
    totals, failed = {}, 0
    for kind in args.kinds:
        # A process of its own: it joins the cluster's namespace, and cannot come back.
        with concurrent.futures.ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("fork")) as one:
            try:
                totals[kind] = one.submit(run_kind, kind, args.rounds, hows, args.seed).result()
            except AssertionError as e:
                print(f"{kind}: {e}")
                failed += 1
    print(f"\n{'':13}{'rounds':>8}{'answered OK':>13}{'lost':>7}{'confirmed by WAIT 1':>21}{'lost':>7}")
    for kind, t in totals.items():
        print(f"{kind:13}{t.rounds:8}{t.answered:13}{t.lost_answered:7}{t.confirmed:21}{t.lost_confirmed:7}")
    failed += sum(t.lost_confirmed > 0 for kind, t in totals.items() if kind != "redis-server")
    print("lost-writes: " + ("FAILED" if failed else "no confirmed write lost"))
    sys.exit(1 if failed else 0)
