"""A whole incident under writes: how long each client library cannot write, how many acknowledged
writes are lost, and how long the shard lacks its second copy.

  crash        kill -9 of the primary, which is started again at once, as by pollis.service. Its RDB
               file is from before the round. A stock primary is back before it can be replaced.
  restart      SHUTDOWN SAVE of the replica, which is then started again at once.
  new-replica  the replica starts without its file. The time counts from that start.
  down         kill -9 of the primary, which stays down until each library has written again. A
               stock replica needs --node-timeout. This case runs only if --cases names it.

One shard has a replica and nearly all slots, and two more primaries vote. All servers have their
default settings, but save only on command, and begin a full sync without delay. The copy is back when
the replica has the offset that its primary had one poll earlier. Each library increments a key of
its own every 2 ms, and its gap is the longest time between two successes. "Refused" counts the replies
CLUSTERDOWN and LOADING of the node that has restarted, except those to PING: a library's own health
check must see that a node loads. The row "servers" is the gap of the load itself, which tries both
members every 10 ms. Lost writes are counted in its batches.

Targets, against the first stock server: after a crash, each library has at most 0.3 of its gap, and
the node refuses nothing. A restart needs no full sync, and 0.25 of the time. A new replica needs one
attempt, and 0.8 of the time of --against.

A full sync of 5 GB beside 1 GB of writes:
  scripts/bench incident --servers pollis --cases new-replica --data strings --megabytes 5000 \\
      --rate 20000 --value-size 3000 --libraries --settle 10

Use --settle to compare sizes in a virtual machine that returns free memory to its host within seconds.
The first use of such memory can take 30 times as long. A small sync otherwise avoids that cost, because
it gets the memory that the killed replica has just freed.
"""
import argparse
import collections
import contextlib
import math
import random
import statistics
import sys
import time

from bench.incident_shard import (MEMBERS, PATIENCE_S, Load, Nodes, await_ready, fill, form, info,
                                  running_nodes)
from lab import Down, Processes, Refusal, stock, wait_until
from lab.background import running
from lab.client_programs import go_program, node_program, python_program
from lab.localhost import POLLIS
from lab.measure.failover_probe import Address, ask
from lab.measure.header import print_header
from lab.network import isolate, take_down_on_signals

Figures = dict[str, float]

CASES = ("crash", "restart", "new-replica", "down")
LIBRARIES = ("node-redis", "go-redis", "ioredis", "redis-py", "valkey-glide")
ADVISED = ("node-redis-advised", "go-redis-advised")  # with the options of the manual
COPY, SYNCS, LOST, REFUSED, RATE = "copy back, s", "full syncs", "writes lost", "refused", "SETs a second"
SERVER = "servers, s"
GAP_TARGET, RESTART_TARGET, NEW_REPLICA_TARGET = 0.3, 0.25, 0.8
WARM_S = 1.0
# A virtual machine may return free memory to its host every 2 s, and its next use is then slow. The
# writes last up to so much longer, so that the rounds of one server do not fall in step with that.
SPREAD_S = 2.0
POLL_S = 0.02


def library_programs(names: list[str], folder: str) -> dict[str, list[str]]:
    go = go_program("incident.go", folder) if any(name.startswith("go-") for name in names) else []

    def program(name: str) -> list[str]:
        options = "advised" if name in ADVISED else "default"
        if name.startswith("go-redis"):
            return [*go, options]
        if name.startswith("node-redis"):
            return [*node_program("incident.js"), options]
        return python_program("gaps.py") if name == "redis-py" else [*node_program("gaps.js"), name]
    return {name: program(name) for name in names}


def longest_gap(successes: list[float], since: float) -> float:
    return max(b - a for a, b in zip(successes, successes[1:]) if b > since)


class Applications(Processes):
    """A process for each library, which prints the time of each success."""

    def connect(self, programs: dict[str, list[str]], address: Address, tag: str) -> None:
        self.libraries = {name: self.start(name, [*argv, *address, f"{{{tag}}}{name}"])
                          for name, argv in programs.items()}
        self.await_successes()

    def successes(self, name: str) -> list[float]:
        lines = self.log(self.libraries[name]).split("\n")[:-1]
        return [float(line) for line in lines if line.replace(".", "", 1).isdigit()]

    def await_successes(self) -> None:
        now = time.monotonic()
        wait_until(lambda: all(max(self.successes(name), default=0) > now for name in self.libraries),
                   "each library writes", 120, every=0.2)

    def gaps(self, since: float) -> Figures:
        return {f"{name}, s": longest_gap(self.successes(name), since) for name in self.libraries}


def await_copy(nodes: Nodes) -> tuple[int, int]:
    """Returns the primary and the replica."""
    earlier: dict[str, int] = {}  # the primary's offset, by its replication ID

    def roles() -> tuple[int, int] | None:
        seen = {n: info(nodes.address(n), "replication") for n in MEMBERS}
        primary, replica = sorted(MEMBERS, key=lambda n: seen[n]["role"])
        history, copy = seen[primary]["master_replid"], seen[replica]
        wanted = earlier.get(history)
        if seen[primary]["role"] != "master":
            return None
        earlier[history] = int(seen[primary]["master_repl_offset"])
        is_back = (copy.get("master_link_status") == "up" and copy["master_replid"] == history and
                   wanted is not None and int(copy["master_repl_offset"]) >= wanted)
        return (primary, replica) if is_back else None
    found = wait_until(roles, "the copy is back", PATIENCE_S, every=POLL_S, tolerate=(Down, Refusal))
    assert found is not None
    return found


def strike(case: str, nodes: Nodes, victim: int, applications: Applications) -> float:
    """Returns the time from which the copy counts as missing."""
    began = time.monotonic()
    if case == "restart":
        with contextlib.suppress(Down):
            ask(nodes.address(victim), "SHUTDOWN", "SAVE")
    else:
        nodes.process(victim).kill()
    nodes.process(victim).wait()
    if case == "down":
        time.sleep(WARM_S)
        applications.await_successes()
    if case == "new-replica":
        nodes.snapshot(victim).unlink(missing_ok=True)
    if case in ("down", "new-replica"):
        began = time.monotonic()
    nodes.start(victim)
    return began


def refusals(address: Address) -> int:
    """Also prints the commands that were refused or redirected."""
    stats = info(address, "errorstats", "commandstats")
    counts = {kind: int(stats.get(f"errorstat_{kind}", "=0").partition("=")[2])
              for kind in ("CLUSTERDOWN", "LOADING")}
    counts["LOADING"] -= int(stats.get("cmdstat_ping", "").partition("rejected_calls=")[2].partition(",")[0] or 0)
    if any(counts.values()):
        print(counts, *(name.removeprefix("cmdstat_") for name, line in stats.items()
                        if name.startswith("cmdstat_") and "rejected_calls=0" not in line), file=sys.stderr)
    return sum(counts.values())


def play(case: str, nodes: Nodes, programs: dict[str, list[str]], args: argparse.Namespace) -> Figures:
    primary, replica = await_copy(nodes)
    await_ready(nodes.address(primary))
    hits_primary = case in ("crash", "down")
    victim, survivor = (primary, replica) if hits_primary else (replica, primary)
    if hits_primary:
        ask(nodes.address(primary), "BGSAVE")
        wait_until(lambda: info(nodes.address(primary), "persistence")["rdb_bgsave_in_progress"] == "0",
                   "the file is saved", PATIENCE_S)
    if case == "new-replica" and args.settle:
        nodes.process(victim).kill()
        nodes.process(victim).wait()
        time.sleep(args.settle)
    load = Load([nodes.address(primary), nodes.address(replica)], args.rate, args.value_size)
    with Applications() as applications, running(load):
        applications.connect(programs if hits_primary else {}, nodes.address(primary), load.key)
        time.sleep(WARM_S + random.uniform(0, SPREAD_S))
        syncs = int(info(nodes.address(survivor), "stats")["sync_full"])
        struck, written = time.monotonic(), load.written
        began = strike(case, nodes, victim, applications)
        await_copy(nodes)
        back = time.monotonic()
        rate, written = (load.written - written) / (back - struck), load.written
        wait_until(lambda: load.written > written, "the load goes on", PATIENCE_S)
        applications.await_successes()
        syncs = sum(int(info(nodes.address(n), "stats")["sync_full"]) for n in MEMBERS) - syncs
        return {SERVER: longest_gap(load.successes, struck), **applications.gaps(struck),
                COPY: back - began, SYNCS: syncs, LOST: load.lost, REFUSED: refusals(nodes.address(victim)),
                RATE: rate}


def measure(server: str, data: str, programs: dict[str, list[str]],
            args: argparse.Namespace) -> dict[str, Figures]:
    """Returns the figures of each case: the most of a count, and otherwise the median."""
    options = ["--save", "", "--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no",
               "--cluster-node-timeout", str(args.node_timeout)]
    found: dict[str, Figures] = collections.defaultdict(dict)
    with running_nodes(server, options, 2 * args.megabytes + 400 if args.dpdk else 0) as nodes:
        form(nodes)
        fill(nodes.address(MEMBERS[0]), data, args.megabytes)
        for case in args.cases:
            rounds = [play(case, nodes, programs, args) for _ in range(args.rounds)]
            for name in rounds[0]:
                values = [figures[name] for figures in rounds]
                is_count = name in (SYNCS, LOST, REFUSED)
                found[case][name] = max(values) if is_count else statistics.median(values)
    return found


def misses(case: str, of: dict[str, Figures], against: str | None) -> list[str]:
    ours = of.get(POLLIS, {})
    theirs: Figures = next((figures for name, figures in of.items() if name not in (POLLIS, against)), {})
    limits: Figures = {LOST: 0}
    if case == "crash":
        limits[REFUSED] = 0
        for gap in (f"{name}, s" for name in LIBRARIES):
            limits[gap] = GAP_TARGET * theirs.get(gap, math.inf)
    if case == "restart":
        limits[SYNCS], limits[COPY] = 0, RESTART_TARGET * theirs.get(COPY, math.inf)
    if case == "new-replica":
        limits[SYNCS] = 1
        limits[COPY] = NEW_REPLICA_TARGET * of[against][COPY] if against else math.inf
    return [f"{case}: {name}" for name, limit in limits.items() if ours.get(name, 0) > limit]


def print_table(title: str, of: dict[str, Figures]) -> None:
    print(f"\n{title:34}" + "".join(f"{'against' if '/' in server else server:>12}" for server in of))
    for name in next(iter(of.values())):
        digits = 2 if name.endswith(", s") else 0
        print(f"  {name:32}" + "".join(f"{figures[name]:12.{digits}f}" for figures in of.values()), flush=True)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--servers", nargs="+", default=[POLLIS, "valkey-9.1", "redis-8.8"], metavar="NAME",
                        help="pollis, and stock versions (pollis valkey-9.1 redis-8.8)")
    parser.add_argument("--against", metavar="PATH", help="also measure this Pollis program, such as a release")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES[:-1])
    parser.add_argument("--data", nargs="+", choices=("strings", "mixed"), default=("strings", "mixed"))
    parser.add_argument("--megabytes", type=int, default=500, help="of data (500)")
    parser.add_argument("--rate", type=int, default=40000, help="SETs a second (40000)")
    parser.add_argument("--value-size", type=int, default=64, help="of those, in bytes (64)")
    parser.add_argument("--libraries", nargs="*", choices=LIBRARIES + ADVISED, default=LIBRARIES)
    parser.add_argument("--rounds", type=int, default=3, help="of each case (3)")
    parser.add_argument("--settle", type=float, default=0, metavar="S",
                        help="new-replica: the old replica ends so long before the writes begin (0)")
    parser.add_argument("--node-timeout", type=int, default=15000, metavar="MS", help="of all servers (15000)")
    parser.add_argument("--dpdk", action="store_true", help="Pollis has taps instead of the kernel's sockets")
    return parser.parse_args()


def main() -> int:
    args = parse_arguments()
    servers = [*args.servers, *([args.against] if args.against else [])]
    missed = []
    print_header(*(stock.find(name).server for name in args.servers if name != POLLIS))
    isolate()
    take_down_on_signals()
    with Processes() as scratch:
        programs = library_programs(args.libraries, scratch.folder)
        for data in args.data:
            found = {server: measure(server, data, programs, args) for server in servers}
            for case in args.cases:
                of = {server: cases[case] for server, cases in found.items()}
                print_table(f"{case}, {args.megabytes} MB of {data}", of)
                missed += misses(case, of, args.against)
    print(f"\nThe targets were missed: {'; '.join(missed)}" if missed else "\nThe targets were met")
    return int(bool(missed))
