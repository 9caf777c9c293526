"""Prints the time from the fault of a primary to the next acknowledged write, beside Valkey 9.1.

Each row has a cluster of its own, with three primaries. The one that fails has a replica, or two
with sync-replication. Valkey has a node timeout of 500 ms, and Pollis its default. A round causes
one failover in each cluster in turn. The failed node returns as a replica, and the winner fails
next. Clusters that wait for their turn have idle priority, and their shard's detector is off.

  valkey        V: Valkey after kill -9
  kill          Pollis after kill -9
  stock-voters  the other two primaries are Valkey 9.1 and Redis 7.0
  tls           clients, replication and the bus use TLS
  shared        each node shares an interface with its kernel
  sync          with sync-replication
  cut           the primary's link is cut, with cluster-shard-timeout 30
  cut-sync      the same with sync-replication
  password, password-sync
                kill and sync, with requirepass and masterauth
  other, other-sync
                the same with the build that --against names
  clients-valkey, clients
                ioredis, valkey-glide and redis-py write at the same time, with default options

A client writes to the primary without a pause, and the probe repeats that write at the replicas.
The time counts from the call of kill(), or for a cut from the sending of the last acknowledged write.
"""
from __future__ import annotations

import argparse
import contextlib
import gc
import multiprocessing
import os
import re
import statistics
import sys
import tempfile
import time
from multiprocessing.connection import Connection as Pipe
from typing import Any, NamedTuple

from lab import BUILD, SLOTS, Cluster, Connection, Down, Missing, Processes, Refusal, Who, Wires
from lab import became, check, drivers, fields, stock, wait_until
from lab.client_programs import node_program, python_program
from lab.guarded import PASSWORD
from lab.measure.failover_probe import STEPS, Outcome, Shard, key_at, over_tls, probe, ready_shard
from lab.measure.header import print_header
from lab.network import isolate
from lab.process import Process
from lab.shared import Interfaces
from lab.tls import TLS_PORT, Certificates

PEER = "valkey-9.1"
PEER_TIMEOUT_MS, DEFAULT_TIMEOUT_MS, STOCK_VOTER_TIMEOUT_MS, SHARD_TIMEOUT_MS = 500, 15000, 2000, 30
VOTE_LOCK_S = 2 * STOCK_VOTER_TIMEOUT_MS / 1000 + 0.1  # cluster/RULES.md "Granting a vote"
NEW_VOTER_S = 4.1  # it confirms no suspicion before this age
HANG_S = 10
LIMITS = {"kill": 0.03, "cut": 0.08}  # of V
CAUSES = {"kill": "crash_notice", "cut": "confirmed_silence"}
QUICK_COUNTERS = re.compile("quick|detector|susp|silence|disregarded|crash|token|beat|stall")
CLIENT_LIMIT = 0.25
LIBRARIES = ("ioredis", "valkey-glide", "redis-py")

Gaps = dict[str, float]  # in ms, by library; infinite if it hangs


class Row(NamedTuple):
    members: tuple[Who, ...] = (1, 2)  # of the shard that fails; more than two: sync-replication
    voters: tuple[Who, ...] = (3, 4)
    how: str = "kill"
    has_password: bool = False


VALKEY = Row(("r1", "r2"), ("r3", "r4"))
ROWS = {
    "valkey": VALKEY,
    "kill": Row(),
    "stock-voters": Row(voters=("r1", "r2")),
    "tls": Row(),
    "shared": Row(),
    "sync": Row((1, 2, 5)),
    "cut": Row(how="cut"),
    "cut-sync": Row((1, 2, 5), how="cut"),
    "password": Row(has_password=True),
    "other": Row(has_password=True),
    "password-sync": Row((1, 2, 5), has_password=True),
    "other-sync": Row((1, 2, 5), has_password=True),
    "clients-valkey": VALKEY,
    "clients": Row(),
}


def library_programs() -> dict[str, list[str]]:
    return {name: python_program("gaps.py") if name == "redis-py" else [*node_program("gaps.js"), name]
            for name in LIBRARIES}


class Stage:
    """The cluster of one row."""

    def __init__(self, name: str, folder: str, build: str = BUILD) -> None:
        self.name, self.row = name, ROWS[name]
        self.certificates = Certificates(folder) if name == "tls" else None
        nodes = self.row.members + self.row.voters
        ours = sum(isinstance(who, int) for who in nodes)
        self.lab = Cluster(ours, len(nodes) - ours, own_options=self.options, memory=320, build=build,
                           network=Interfaces if name == "shared" else Wires,
                           version=PEER if self.row == VALKEY else {"r1": PEER})
        self.free_at: dict[Who, float] = {}  # when each member may fail

    def options(self, who: Who) -> list[str]:
        stock_timeout = PEER_TIMEOUT_MS if self.row == VALKEY else STOCK_VOTER_TIMEOUT_MS
        timeout = DEFAULT_TIMEOUT_MS if isinstance(who, int) else stock_timeout
        out = ["--cluster-node-timeout", str(timeout), "--repl-diskless-sync-delay", "0",
               "--cluster-allow-replica-migration", "no"]
        if len(self.row.members) > 2 and who in self.row.members:
            out += ["--sync-replication", "yes"]
        if self.row.has_password:
            out += ["--requirepass", PASSWORD, "--masterauth", PASSWORD]
        if self.certificates:
            out += [*self.certificates.directives(), "--tls-port", str(TLS_PORT),
                    "--tls-cluster", "yes", "--tls-replication", "yes"]
        return out

    def form(self) -> None:
        lab, (primary, *replicas) = self.lab, self.row.members
        if self.row.how == "cut":
            self.free_at = dict.fromkeys(self.row.members, time.monotonic() + NEW_VOTER_S)
        for i, who in enumerate((primary, *self.row.voters)):
            lab.ask(who, "CLUSTER", "ADDSLOTSRANGE", i * SLOTS // 3, (i + 1) * SLOTS // 3 - 1)
            lab.ask(who, "CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        nodes = lab.everybody()
        for i, who in enumerate(nodes):
            for ip, port in map(lab.address, nodes[:i]):
                lab.ask(who, "CLUSTER", "MEET", ip, TLS_PORT if self.certificates else port)
        wait_until(lambda: all(lab.flags(who, other) == {"master"} for who in nodes for other in nodes),
                   "all nodes know each other", 40)
        for who in replicas:
            lab.ask(who, "CLUSTER", "REPLICATE", lab.ask(primary, "CLUSTER", "MYID"))

    def primaries(self, among: list[Who]) -> list[Who]:
        return [who for who in among
                if fields(self.lab.ask(who, "INFO", "replication"))["role"] == "master"]

    def settle(self) -> tuple[Who, Shard]:
        """Waits until the shard has one primary, and all other members can replace it."""
        def ready() -> tuple[Who, Shard] | None:
            primaries = self.primaries(list(self.row.members))
            shard = ready_shard(self.lab.address(primaries[0])) if len(primaries) == 1 else None
            is_whole = shard and (len(shard.replicas) + 1, len(shard.voters)) == (
                len(self.row.members), len(self.row.voters))
            return (primaries[0], shard) if shard and is_whole else None

        found = wait_until(ready, "the shard is whole", 40, every=0.1, tolerate=(Down, Refusal))
        assert found
        return found

    def set_priority(self, policy: int) -> None:
        for process in self.lab.processes.values():
            for thread in os.listdir(f"/proc/{process.pid}/task"):
                with contextlib.suppress(ProcessLookupError):
                    os.sched_setscheduler(int(thread), policy, os.sched_param(0))

    def set_detector(self, timeout_ms: int) -> None:
        for who in self.row.members if self.row.how == "cut" else ():
            self.lab.ask(who, "CONFIG", "SET", "cluster-shard-timeout", timeout_ms)

    def await_short_lease(self) -> None:
        """A lease that was given before the detector was switched on still counts in full."""
        def lease_ms(who: Who) -> int:
            return int(fields(self.lab.ask(who, "INFO", "replication"))["sync_lease_ms"])

        wait_until(lambda: all(lease_ms(who) <= SHARD_TIMEOUT_MS for who in self.row.members),
                   "the lease is as short as cluster-shard-timeout", 10)

    def rest(self) -> None:
        self.settle()
        self.set_priority(os.SCHED_IDLE)

    def play_round(self) -> Outcome | Gaps:
        self.set_priority(os.SCHED_OTHER)
        primary, shard = self.settle()
        time.sleep(max(0, self.free_at.get(primary, 0) - time.monotonic()))
        self.set_detector(SHARD_TIMEOUT_MS)
        if self.name == "cut-sync":
            self.await_short_lease()
        result: Outcome | Gaps
        if self.name.startswith("clients"):
            result = self.gaps(primary, shard)
        else:
            tls = [over_tls(self.certificates.context(self.certificates), TLS_PORT)] if self.certificates else []
            result = probe(shard, lambda: self.lab.strike(self.row.how, primary), *tls)
            if self.row != VALKEY and result.timeline["cause"] != CAUSES[self.row.how]:
                self.explain(primary)
        if self.name == "stock-voters":
            self.free_at[primary] = time.monotonic() + VOTE_LOCK_S
        self.lab.recover(self.row.how, primary)
        self.set_detector(0)
        self.rest()
        return result

    def explain(self, primary: Who) -> None:
        """Prints what the other Pollis nodes have counted about quick elections."""
        for who in self.lab.everybody():
            if isinstance(who, int) and who != primary:
                print(f"{self.name}, node {who}:",
                      *(f"{name}:{count}" for name, count in self.lab.counters(who).items()
                        if count > 0 and QUICK_COUNTERS.search(name)))

    def gaps(self, primary: Who, shard: Shard) -> Gaps:
        """A library hangs if it has had no reply from the winner HANG_S after the election."""
        def times(client: Process) -> list[float]:
            return [float(at) for at in re.findall(r"^(\d+\.\d+)\n", programs.log(client), re.MULTILINE)]

        def all_write_after(start_s: float) -> bool:
            return all(max(times(client), default=0) > start_s for client in clients.values())

        key = key_at(shard.primary)
        with Processes() as programs:
            clients = {name: programs.start(name, [*argv, *shard.voters[0], key])
                       for name, argv in library_programs().items()}
            wait_until(lambda: all_write_after(0),
                       lambda: f"all libraries write: {[programs.log(c)[-300:] for c in clients.values()]}")
            time.sleep(0.3)
            struck_s = time.monotonic()
            self.lab.strike("kill", primary)
            others = [who for who in self.row.members if who != primary]
            wait_until(lambda: self.primaries(others), "a replica takes over", 40)
            elected_s = time.monotonic()
            became(lambda: all_write_after(elected_s), HANG_S)
            check(all(client.poll() is None for client in clients.values()), "no library ends")
            seen = {name: times(client) for name, client in clients.items()}
        return {name: max(b - a for a, b in zip(at, at[1:]) if b > struck_s) * 1000
                if at[-1] > elected_s else float("inf") for name, at in seen.items()}


def serve_rounds(name: str, build: str, pipe: Pipe) -> None:
    """Each cluster has a process, because a thread is in only one network namespace."""
    gc.disable()
    Connection.password = PASSWORD if ROWS[name].has_password else None
    try:
        with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(sys.stderr):
            stage = Stage(name, folder, build)
            with stage.lab:
                stage.form()
                stage.rest()
                pipe.send(None)
                while pipe.recv():
                    pipe.send(stage.play_round())
                    gc.collect()
    except (AssertionError, OSError, Down, Refusal) as error:
        pipe.send(f"{name}: {error}")


class Runner:
    """The parent's end of serve_rounds(). After a failure the next round gets a new cluster."""

    def __init__(self, name: str, build: str = BUILD) -> None:
        self.name, self.build = name, build
        self.results: list[Any] = []
        self.failures: list[str] = []
        self.process: multiprocessing.Process | None = None

    def receive(self) -> Any:
        try:
            answer = self.pipe.recv()
        except EOFError:
            answer = f"{self.name}: its process has ended"
        if not isinstance(answer, str):
            return answer
        self.failures.append(answer)
        self.stop()
        return None

    def start(self) -> None:
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=serve_rounds, args=(self.name, self.build, theirs), daemon=True)
        self.process.start()
        theirs.close()

    def play_round(self) -> str:
        """Returns the result in short."""
        if not self.process:
            self.start()
            self.receive()
        if self.process:
            self.pipe.send(True)
        result = self.receive() if self.process else None
        if result is None:
            return "failed"
        self.results.append(result)
        values = result.values() if isinstance(result, dict) else [time_of(self.name, result)]
        return "/".join(f"{ms:.1f}" for ms in values)

    def stop(self) -> None:
        if self.process:
            with contextlib.suppress(OSError):
                self.pipe.send(False)
            self.process.join()
        self.process = None


def time_of(name: str, outcome: Outcome) -> float:
    return outcome.gap_ms if ROWS[name].how == "cut" else outcome.since_strike_ms


def print_failovers(rows: dict[str, list[Outcome]]) -> list[str]:
    """Returns what has missed its limit."""
    misses = []
    medians = {name: statistics.median(time_of(name, o) for o in rounds) for name, rounds in rows.items()}
    print("\nFrom the fault to an acknowledged write, and the winner's steps; medians in ms")
    print(f"{'':13}{'rounds':>6}{'ms':>8}{'worst':>8}{'of V':>7}{'limit':>6}"
          + "".join(f"{step:>8}" for step in STEPS) + f"{'probe':>7}{'quick':>6}{'down':>6}{'lost':>5}")
    for name, rounds in rows.items():
        row, is_ours = ROWS[name], name != "valkey"
        ratio = medians[name] / medians["valkey"] if "valkey" in medians else float("nan")
        steps = "".join(f"{statistics.median(float(o.timeline[f'{step}_ms']) for o in rounds):8.2f}"
                        if is_ours else f"{'-':>8}" for step in STEPS)
        quick = sum(o.timeline.get("cause") == CAUSES[row.how] for o in rounds)
        down, lost = sum(o.cluster_down for o in rounds), sum(o.lost for o in rounds)
        print(f"{name:13}{len(rounds):6}{medians[name]:8.1f}{max(time_of(name, o) for o in rounds):8.1f}"
              f"{ratio:7.3f}{LIMITS[row.how] if is_ours else '-':>6}{steps}"
              f"{statistics.median(o.probe_ms for o in rounds):7.2f}{quick:6}{down:6}{lost:5}")
        misses += [f"{name}: {what}" for what, missed in (
            (f"{ratio:.3f} V", ratio > LIMITS[row.how]), ("no quick election", quick < len(rounds)),
            ("CLUSTERDOWN", down > 0), ("lost writes", lost > 0 and len(row.members) > 2))
            if missed and is_ours]
    print("probe: its pause before the write that was accepted. quick: rounds with a quick election.")
    print("down: CLUSTERDOWN answers of another shard. lost: acknowledged writes. Both are sums.")
    return misses


def print_gaps(ours: list[Gaps], peers: list[Gaps]) -> list[str]:
    misses = []
    print("\nThe longest gap after kill -9, with default options; medians in ms")
    print(f"{'':13}{'Pollis':>8}{'worst':>8}{'hangs':>6}{'Valkey':>8}{'worst':>8}{'hangs':>6}{'ratio':>7}{'limit':>6}")
    for name in LIBRARIES:
        own, peer = ([gaps[name] for gaps in rounds] or [float("nan")] for rounds in (ours, peers))
        ratio = statistics.median(own) / statistics.median(peer)
        print(f"{name:13}" + "".join(f"{statistics.median(ms):8.1f}{max(ms):8.1f}{ms.count(float('inf')):6}"
                                     for ms in (own, peer)) + f"{ratio:7.3f}{CLIENT_LIMIT:6}")
        misses += [f"{name}: {what}" for what, missed in (
            ("hangs", float("inf") in own), (f"{ratio:.3f} of Valkey's gap", ratio > CLIENT_LIMIT)) if missed]
    return misses


def measure(runners: list[Runner], rounds: int, seconds: int) -> None:
    begun_s = time.monotonic()
    try:
        for runner in runners:
            runner.start()
        for runner in runners:
            runner.receive()
        for number in range(1, rounds + 1):
            print(f"round {number}:", *(f"{runner.name} {runner.play_round()}," for runner in runners),
                  f"after {time.monotonic() - begun_s:.0f} s", file=sys.stderr, flush=True)
            if time.monotonic() > begun_s + seconds:
                break
    finally:
        for runner in runners:
            runner.stop()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=20, help="the median counts (default 20)")
    parser.add_argument("--only", nargs="+", choices=ROWS, default=ROWS, metavar="ROW",
                        help="these rows; the ratios need valkey and clients-valkey")
    parser.add_argument("--seconds", type=int, default=3600, help="begin no round after this time")
    parser.add_argument("--against", metavar="BUILD", help="the build folder of the rows other and other-sync")
    options = parser.parse_args()
    builds = {name: options.against if name.startswith("other") else BUILD for name in ROWS if name in options.only}
    runners = [Runner(name, os.path.abspath(build)) for name, build in builds.items() if build]
    try:
        print_header(stock.find(PEER).server)
        if any(runner.name.startswith("clients") for runner in runners):
            library_programs()
        isolate()
    except Missing as missing:
        print(f"bench quick-failover: {missing}", file=sys.stderr)
        return Missing.EXIT_STATUS
    os.environ[drivers.SWITCH] = "1"
    measure(runners, options.rounds, options.seconds)
    results = {runner.name: runner.results for runner in runners if runner.results}
    gaps = [results.pop(name, []) for name in ("clients", "clients-valkey")]
    misses = [failure for runner in runners for failure in runner.failures]
    misses += print_failovers(results) if results else []
    misses += print_gaps(*gaps) if any(gaps) else []
    print(f"NOT MET: {'; '.join(misses)}" if misses else "ok: no row has missed a limit")
    return 1 if misses else 0
