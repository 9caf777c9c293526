"""Failover time: from the fault of a primary until its successor acknowledges a write to
one of its slots.

Three primaries and three replicas of redis-server, the same of Pollis, and Pollis with more
heartbeats (pollis-fast: cluster-ping-interval at a part of the timeout), in turn: some rounds of
one, then of the next. A round is one failover; the failed node comes back before the next round.
Each cluster is in namespaces of its own, one at a time.

  --how kill   SIGKILL: connections are refused at once. Pollis holds a quick election, without PFAIL
               and FAIL; scripts/bench-quick-failover measures that more exactly
  --how cut    its wire leaves the bridge: packets are lost both ways, and no RST is sent
  --how stop   SIGSTOP: the kernel of a redis-server still accepts connections and data

The other nodes' logs give the time of each phase (PFAIL: first suspicion; FAIL: quorum; asks and
wins: the election). A run fails if a node is suspected without a fault, or before the timeout has
passed since the first unanswered ping.

--stock VERSION runs that version as the kind "redis-server"; the line "peer:" names it.

--watch SECONDS causes no fault: all three clusters run at once under the same load, and every PFAIL
and FAIL is counted.

Needs root, /dev/net/tun, redis-server, python3-redis. Exits 1 if a round failed, or a Pollis node
suspected a peer too early.
"""
from __future__ import annotations

import argparse
import contextlib
import json
import multiprocessing
import os
import random
import signal
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NoReturn

import redis

from lab import ROOT, Cluster, Missing, Who, Wires, stock, wait_until
from lab.measure.failover_trace import Trace
from lab.shards import Shards

if TYPE_CHECKING:
    from multiprocessing.connection import Connection
    from multiprocessing.process import BaseProcess
    from threading import Barrier

Result = dict[str, Any]

POLL_S = 0.005
GIVE_UP_TIMEOUTS = 30
KINDS = ("redis-server", "pollis", "pollis-fast")
PHASES = ("pfail", "fail", "asks", "wins", "acked")
BEAT_S = 0.01  # the load comes in batches, so many seconds apart
BAR = 64


def options_of(kind: str, args: argparse.Namespace) -> list[str]:
    # The timeout stands twice in the command line: the later one is taken.
    out = ["--cluster-node-timeout", str(args.node_timeout), "--loglevel", "debug" if kind == "redis-server" else "verbose"]
    if kind == "pollis-fast":
        out += ["--cluster-fast-suspicion", "yes", "--cluster-fast-election", "yes",
                "--cluster-ping-interval", str(max(1, args.node_timeout // args.ping_part))]
    return out


@contextlib.contextmanager
def cluster(kind: str, args: argparse.Namespace) -> Iterator[tuple[Cluster, Shards]]:
    """Three shards, formed and filled, whose nodes agree."""
    is_stock = kind == "redis-server"
    names: list[Who] = [f"r{i}" if is_stock else i for i in range(1, 7)]
    with Cluster(0 if is_stock else 6, stock=6 if is_stock else 0, options=options_of(kind, args), network=Wires, version=args.stock) as lab:
        shards = Shards(lab, list(zip(names[:3], names[3:])))
        with open(os.devnull, "w", encoding="utf-8") as null, contextlib.redirect_stdout(null):
            shards.form()
            shards.fill(300)
        wait_until(shards.agree, "all views agree", 40)
        yield lab, shards


def key_of(shards: Shards, i: int) -> str:
    return next(k for k in (f"f{n}" for n in range(100000)) if shards.shard_of(k) == i)


# ---- one fault after the other ----

def await_write(node: redis.Redis, key: str, seconds: float) -> None:
    """Until then the successor answers MOVED or CLUSTERDOWN."""
    wait_until(lambda: node.set(key, "1"), "the successor takes over", seconds, every=POLL_S, tolerate=(redis.exceptions.ResponseError,))


def one_failover(lab: Cluster, shards: Shards, i: int, args: argparse.Namespace) -> Result:
    """The primary of shard i is struck. What is returned is milliseconds since then."""
    old, new = shards.pairs[i]
    ids = {who: lab.cli(who, "CLUSTER", "MYID") for who in shards.everybody}
    survivors = [who for who in shards.everybody if who != old]
    time.sleep(random.uniform(1, 2) * args.node_timeout / 1000)  # nothing keeps step with the heartbeats
    before = {who: len(lab.log(who)) for who in survivors}
    key, (ip, port) = key_of(shards, i), lab.address(new)
    with redis.Redis(host=ip, port=port, socket_timeout=5, single_connection_client=True) as successor:
        successor.ping()  # the connection is open before the fault
        fault_s, begun = time.time(), time.monotonic()
        lab.strike(args.how, old)
        await_write(successor, key, GIVE_UP_TIMEOUTS * args.node_timeout / 1000)
        acked = round((time.monotonic() - begun) * 1000)
    trace = Trace({who: lab.log(who)[before[who]:] for who in survivors}, ids)
    if args.verbose:
        print(f"shard {i}: {old} is struck, {new} follows", *trace.lines(fault_s), sep="\n", file=sys.stderr)
    return {**trace.phases(old, new, fault_s), "acked": acked, "breaches": trace.breaches(old, fault_s, args.node_timeout)}


def strike_some(kind: str, args: argparse.Namespace, count: int, say: Callable[[Result], None]) -> None:
    """A fresh cluster, count failovers over its shards in turn; each is said as it ends."""
    with cluster(kind, args) as (lab, shards):
        for n in range(count):
            i = n % len(shards.pairs)
            say(one_failover(lab, shards, i, args))
            if n + 1 == count or time.monotonic() > args.until:
                return
            old, new = shards.pairs[i]
            lab.recover(args.how, old)
            wait_until(lambda: shards.follows(old, new), f"{old} returns", 40)
            wait_until(shards.agree, "all views agree", 40)
            shards.pairs[i] = [new, old]


# ---- no fault ----

class Load:
    """SET and GET of one key per primary in batches, over one connection each; every byte of the answers is known beforehand."""

    def __init__(self, lab: Cluster, shards: Shards, rate: int) -> None:
        self.pairs = max(1, round(rate * BEAT_S / 2 / len(shards.pairs)))
        value = b"v" * 64
        self.sockets = []
        for i, (primary, _) in enumerate(shards.pairs):
            key = key_of(shards, i).encode()
            text = b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$64\r\n%b\r\n*2\r\n$3\r\nGET\r\n$%d\r\n%b\r\n" % (len(key), key, value, len(key), key)
            self.sockets.append((socket.create_connection(lab.address(primary), timeout=5), text * self.pairs))
        self.answer = (b"+OK\r\n$64\r\n%b\r\n" % value) * self.pairs
        self.requests, self.longest = 0, 0.0

    def beat(self) -> None:
        begun = time.monotonic()
        for sock, text in self.sockets:
            sock.sendall(text)
        for sock, _ in self.sockets:
            got = b""
            while len(got) < len(self.answer):
                more = sock.recv(65536)
                if not more:
                    raise AssertionError("a primary closed the connection of the load")
                got += more
            if got != self.answer:
                raise AssertionError(f"the load was answered {got[:100]!r}")
            self.requests += 2 * self.pairs
        self.longest = max(self.longest, time.monotonic() - begun)


def watch(kind: str, args: argparse.Namespace, ready: Barrier, say: Callable[[Result], None]) -> None:
    with cluster(kind, args) as (lab, shards):
        load = Load(lab, shards, args.load)
        ready.wait(120)
        before = {who: len(lab.log(who)) for who in shards.everybody}
        begun = due = time.monotonic()
        while time.monotonic() < begun + args.watch:
            load.beat()
            due += BEAT_S
            time.sleep(max(0, due - time.monotonic()))
        seconds = time.monotonic() - begun
        ids = {who: lab.cli(who, "CLUSTER", "MYID") for who in shards.everybody}
        marks = Trace({who: lab.log(who)[before[who]:] for who in shards.everybody}, ids).marks()
        say({**marks, "seconds": round(seconds), "requests": load.requests, "longest_batch_ms": round(load.longest * 1000)})


# ---- processes: one may join one namespace only ----

def child(pipe: Connection, work: Callable[..., None], ready: Barrier | None, *words: object) -> None:
    try:
        work(*words, *([ready] if ready else []), pipe.send)
    except BaseException as e:  # said by the parent
        if ready:
            ready.abort()
        pipe.send({"error": f"{type(e).__name__}: {e}"})
    pipe.close()


def begin(work: Callable[..., None], ready: Barrier | None, *words: object) -> tuple[BaseProcess, Connection]:
    fork = multiprocessing.get_context("fork")
    reader, writer = fork.Pipe(duplex=False)
    process = fork.Process(target=child, args=(writer, work, ready, *words), daemon=True)  # ends with us, and takes its cluster down
    process.start()
    writer.close()
    return process, reader


def results(process: BaseProcess, reader: Connection) -> Iterator[Result]:
    with contextlib.suppress(EOFError):
        while True:
            yield reader.recv()
    process.join()


# ---- what is said ----

def machine(baseline: str) -> Result:
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        model = next((line.split(":", 1)[1].strip() for line in f if line.startswith("model name")), "?")
    commit = subprocess.run(["git", "-C", ROOT, "log", "-1", "--format=%h %s"], capture_output=True, text=True, check=False).stdout.strip()
    version = subprocess.run([baseline, "--version"], capture_output=True, text=True, check=False).stdout.split()
    return {"date": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()), "machine": f"{model}, {os.cpu_count()} cores, Linux {os.uname().release}",
            "commit": commit or "unknown", "peer": f"{os.path.basename(baseline)} {version[2].removeprefix('v=') if len(version) > 2 else '?'}"}


def bar(rounds: list[Result], scale: float) -> str:
    """One line: letters up to the median of each phase, then dots up to the worst round."""
    text, letters = "", {"pfail": "p", "fail": "f", "asks": "e", "wins": "v", "acked": "w"}
    for phase in PHASES:
        values = [r[phase] for r in rounds if phase in r]
        if values:
            text = text.ljust(round(statistics.median(values) * scale), letters[phase])
    return text.ljust(round(max(r["acked"] for r in rounds) * scale), ".")


def print_rounds(result: Result) -> None:
    kinds = {kind: rounds for kind, rounds in result["kinds"].items() if rounds}
    print(f"\n{result['how']} to first acknowledged write, cluster-node-timeout {result['node_timeout_ms']} ms; milliseconds\n"
          f"{'':14}{'n':>4}{'min':>7}{'median':>8}{'worst':>7}   medians:" + "".join(f"{phase:>7}" for phase in PHASES[:-1]) + f"{'breaches':>10}")
    for kind, rounds in kinds.items():
        took = [r["acked"] for r in rounds]
        medians = [[r[phase] for r in rounds if phase in r] for phase in PHASES[:-1]]
        print(f"{kind:14}{len(took):4}{min(took):7}{round(statistics.median(took)):8}{max(took):7}{'':12}"
              + "".join(f"{round(statistics.median(m)) if m else '-':>7}" for m in medians) + f"{sum(len(r['breaches']) for r in rounds):10}")
    if kinds:
        scale = BAR / max(r["acked"] for rounds in kinds.values() for r in rounds)
        print("\nmedians: p until the first PFAIL, f FAIL, e asked for votes, v won, w first write acknowledged; . worst")
        for kind, rounds in kinds.items():
            print(f"{kind:14}|{bar(rounds, scale)}")


def print_watch(result: Result) -> None:
    print(f"\nno fault, cluster-node-timeout {result['node_timeout_ms']} ms, all kinds beside one another\n"
          f"{'':14}{'seconds':>8}{'PFAIL':>7}{'FAIL':>6}{'told':>6}{'cleared':>9}{'requests':>10}{'longest batch':>15} ms")
    for kind, w in result["watch"].items():
        print(f"{kind:14}{w['seconds']:8}{w['pfail']:7}{w['fail']:6}{w['told']:6}{w['cleared']:9}{w['requests']:10}{w['longest_batch_ms']:15}")


def finish(result: Result, path: str | None) -> NoReturn:
    for key in ("date", "machine", "commit", "peer"):
        print(f"{key}: {result[key]}")
    if "watch" in result:
        print_watch(result)
        broken = sum(w["pfail"] + w["fail"] for kind, w in result["watch"].items() if kind != "redis-server")
    else:
        print_rounds(result)
        broken = 0
        for kind, rounds in result["kinds"].items():
            for text in (text for r in rounds for text in r["breaches"]):
                print(f"breach: {kind}: {text}")
                broken += kind != "redis-server"
    for text in result["failed"]:
        print(text)
    if path:
        with open(path, "w", encoding="utf-8") as f:
            json.dump(result, f, indent=1)
            f.write("\n")
    count = sum(len(rounds) for rounds in result.get("kinds", {}).values())
    print(f"bench-failover: {count} failovers, {len(result['failed'])} clusters failed, {broken} breaches by ours")
    sys.exit(1 if result["failed"] or broken else 0)


def merged(paths: list[str]) -> Result:
    """Results of several runs of the same kind as one."""
    whole: Result = {}
    for path in paths:
        with open(path, encoding="utf-8") as f:
            part = json.load(f)
        if not whole:
            whole = part
            continue
        if "kinds" not in part or any(part[key] != whole[key] for key in ("how", "node_timeout_ms", "commit", "peer")):
            sys.exit(f"bench-failover: {path} has a different fault, timeout, commit or peer than {paths[0]}")
        for kind, rounds in part["kinds"].items():
            whole["kinds"].setdefault(kind, []).extend(rounds)
        whole["failed"] += part["failed"]
    return whole


# ---- the runs ----

def run_rounds(args: argparse.Namespace, result: Result) -> None:
    result.update({"how": args.how, "kinds": {kind: [] for kind in args.kinds}})
    for first in range(0, args.rounds, args.victims):
        for kind in args.kinds if time.monotonic() < args.until else ():
            got: list[Result] = []
            for answer in results(*begin(strike_some, None, kind, args, min(args.victims, args.rounds - first))):
                if "error" in answer:
                    result["failed"].append(f"failed: {kind}, after round {first + len(got)}: {answer['error']}")
                else:
                    got.append(answer)
            result["kinds"][kind] += got
            print(f"{kind:13} {' '.join(str(r['acked']).rjust(6) for r in got)} ms", flush=True)


def run_watch(args: argparse.Namespace, result: Result) -> None:
    ready = multiprocessing.get_context("fork").Barrier(len(args.kinds))
    result["watch"] = {}
    under_way = {kind: begin(watch, ready, kind, args) for kind in args.kinds}
    for kind, (process, reader) in under_way.items():
        for answer in results(process, reader):
            if "error" in answer:
                result["failed"].append(f"failed: {kind}: {answer['error']}")
            else:
                result["watch"][kind] = answer


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=6, help="failovers of each kind (6)")
    parser.add_argument("--victims", type=int, default=3, help="consecutive failovers in one cluster before switching to the next kind (3)")
    parser.add_argument("--seconds", type=int, default=86400, help="start no new round after this time, and report the completed rounds")
    parser.add_argument("--how", choices=("kill", "cut", "stop"), default="kill", help="the fault (kill)")
    parser.add_argument("--watch", type=int, metavar="SECONDS", help="no fault: count PFAIL and FAIL under load")
    parser.add_argument("--load", type=int, default=3000, metavar="RATE", help="requests a second at each cluster while watching (3000)")
    parser.add_argument("--node-timeout", type=int, default=2000, metavar="MS", help="cluster-node-timeout (2000)")
    parser.add_argument("--ping-part", type=int, default=20, metavar="N", help="ping interval of pollis-fast, as the timeout divided by N (20)")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, metavar="KIND", help=", ".join(KINDS))
    parser.add_argument("--stock", choices=stock.VERSIONS, default=stock.DEBIAN, metavar="VERSION",
                        help=f"the baseline: {', '.join(stock.VERSIONS)} ({stock.DEBIAN})")
    parser.add_argument("--json", metavar="FILE", help="also write all results as JSON")
    parser.add_argument("--verbose", action="store_true", help="print each PFAIL, FAIL and election step with its time to stderr")
    parser.add_argument("--merge", nargs="+", metavar="FILE", help="combine and print the --json files of earlier runs, without measuring")
    args = parser.parse_args()
    if args.merge:
        finish(merged(args.merge), args.json)
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        sys.exit("bench-failover: needs root and /dev/net/tun")
    try:
        baseline = stock.find(args.stock).server
    except Missing as missing:
        sys.exit(f"bench-failover: {missing}")
    args.until = time.monotonic() + args.seconds
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    result = {**machine(baseline), "node_timeout_ms": args.node_timeout, "ping_part": args.ping_part, "failed": []}
    (run_watch if args.watch else run_rounds)(args, result)
    result["load_average"] = os.getloadavg()[0]
    finish(result, args.json)
