"""Prints the gap that applications see at a service address, beside Valkey 9.1 with sentinels.

Pollis is a replica set on taps, with a shard timeout of 100 ms. Each library has its defaults and
only the URL, or the host and the password if it takes no URL. Its program repeats a call that has
raised an error. Valkey has two replicas and three sentinels, with a down-after-milliseconds of 1000.
With 500 or less, they sometimes replace a primary that they have just promoted.

  kill      kill -9 of the primary. A Valkey sentinel on its host goes on running
  freeze    the primary's host stops, and answers no packet
  cut       the primary goes on running, but its link is lost
  handover  CLUSTER FAILOVER

All libraries go through the same faults, each with four clients in processes of their own. A gap
begins with the last write that the old primary has acknowledged. The server's gap ends with the
first write at its successor's own address. A library's gap ends when its slowest client works:

  busy        it writes every 5 ms, and the successor has acknowledged one
  idle        it has written, which it tries when the server's gap has ended
  blocked     its BLPOP has returned an element that was pushed at that time
  subscribed  it has got a message from the successor, where one is published every 2 ms

A client hangs if it does not work 8 s after the server does. The parts are:

  gaps         as above. A library's median may exceed the server's by its limit
  aim          freeze with a shard timeout of 50 ms, for the busy clients alone
  connections  valkey-benchmark with a new connection for each GET, at the service address and at
               the holder's own address in turns
  valkey       kill and freeze. Each fault has a new deployment, since clients hang
"""
from __future__ import annotations

import argparse
import contextlib
import itertools
import math
import os
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from lab import Down, Processes, Refusal, Who, check, drivers, stock, wait_until
from lab.background import running
from lab.measure import failover_probe
from lab.measure.header import print_header, say_verdict
from lab.network import isolate
from lab.process import run
from lab.replica_set import url_of
from lab.resp import Connection
from lab.sentinel_clients import KINDS, Settings, Writer, program
from lab.sentinels import STOCK, StockSentinels, WithSentinels
from lab.service_address import FAULTS, ServiceSet
from lab.service_cluster import TAG, ServiceCluster

PARTS = ("gaps", "aim", "connections", "valkey")
VALKEY_FAULTS = ("kill", "freeze")
TIMEOUT_MS, AIM_TIMEOUT_MS = 100, 50
AIM_MS, AIM_RATE = 100, 0.8
HANG_S, START_S = 8, 60
QUIET_S = 0.6  # before a fault. Linux answers one tickle of a socket in 500 ms
WRITE_S, PUBLISH_S, LOOK_S = 0.001, 0.002, 0.6
PUBLISH_AGAIN_TURNS = 10
CLIENTS, CONNECTIONS = (1, 50), 4000  # of one run of valkey-benchmark
SERVER = "server"
ROAMING = ("go-redis", "subscribed")  # in a cluster it connects again to any node, and not to the address


class Library(NamedTuple):
    program: str
    limit_ms: int | None = None  # above the server's gap
    by_url: bool = True
    by_sentinels: bool = True


LIBRARIES = {
    "go-redis": Library("go-redis", 100),
    "node-redis": Library("node-redis", 100),
    "valkey-glide": Library("valkey-glide", 100, by_url=False, by_sentinels=False),
    "redis-rb": Library("redis-rb-6", 100),
    "redis-client": Library("redis-client", 100),
    "redis-py-url": Library("redis-py", 100, by_sentinels=False),  # from_url()
    "ioredis": Library("ioredis", 300),
    "redis-py": Library("redis-py", by_url=False),  # Redis()
    "php-redis": Library("php-redis", by_url=False, by_sentinels=False),
}

Commands = Mapping[str, Sequence[str]]  # by library
Clients = Mapping[tuple[str, str], Writer]  # by library and kind
Gaps = dict[str, dict[str, float]]  # of one fault: ms by library and kind; infinite if the client hangs
Rounds = dict[str, list[Gaps]]  # by fault

numbers = itertools.count(1)  # of elements and messages


class Prober(failover_probe.Punctual):
    """Writes at some servers until one accepts that. Then it gives each client something to do there."""

    def __init__(self, addresses: Sequence[tuple[str, int]], clients: Clients, publish: str) -> None:
        super().__init__("prober", WRITE_S)
        self.verb = publish
        self.links: dict[tuple[str, int], Connection | None] = dict.fromkeys(addresses)
        self.clients = list(clients.values())
        self.primary: Connection | None = None
        self.turns = itertools.count()
        self.written_s = 0.0  # Unix time
        self.awaited: dict[Writer, int] = {}  # a client works when it has printed this value, or a higher one

    def write(self, address: tuple[str, int]) -> Connection | None:
        """A server may close its clients when its role changes."""
        try:
            link = self.links[address] = self.links[address] or Connection(address, HANG_S)
            link.call("INCR", TAG + "prober")
            return link
        except Down:
            self.links[address] = None
        except Refusal:
            pass
        return None

    def give_work(self, primary: Connection) -> None:
        writers = [client for client in self.clients if client.kind in ("busy", "idle")]
        elements = {client: next(numbers) for client in self.clients if client.kind == "blocked"}
        primary.send(("MGET", *(client.label for client in writers)), *(("RPUSH", client.label, n) for client, n in elements.items()))
        values, *_ = [primary.receive() for _ in range(1 + len(elements))]
        self.awaited = {**{client: int(value or 0) + 1 for client, value in zip(writers, values)}, **elements}
        for client in writers:
            if client.kind == "idle":
                client.wake()

    def publish(self, primary: Connection) -> None:
        """A message counts if the primary has a subscriber. A former primary may pass on others.
        More follow at a lower rate, because redis-py subscribes again just before it raises an error."""
        is_for_all = next(self.turns) % PUBLISH_AGAIN_TURNS == 0
        messages = {client: next(numbers) for client in self.clients if client.kind == "subscribed" and (is_for_all or client not in self.awaited)}
        primary.send(*((self.verb, client.label, n) for client, n in messages.items()))
        self.awaited = {client: n for client, n in messages.items() if primary.receive() > 0} | self.awaited

    def turn(self) -> None:
        try:
            if self.primary:
                self.publish(self.primary)
            elif primary := next(filter(None, map(self.write, self.links)), None):
                self.primary, self.written_s, self.pause_s = primary, time.time(), PUBLISH_S
                self.give_work(primary)
        except Down:  # a second failover belongs to the same gap
            self.primary, self.written_s, self.awaited, self.pause_s = None, 0.0, {}, WRITE_S

    def hang_up(self) -> None:
        for link in filter(None, self.links.values()):
            link.close()

    def worked_s(self, client: Writer) -> float:
        return next((at for at, value in client.writes() if value >= self.awaited.get(client, math.inf)), math.inf)

    def await_clients(self, seconds: float) -> list[Writer]:
        """Returns those that hang. It looks seldom, because that competes with the clients."""
        def waiting() -> list[Writer]:
            return [client for client in self.clients if math.isinf(self.worked_s(client))]

        def has_ended() -> bool:
            return self.written_s > 0 and (time.time() > self.written_s + seconds or not waiting())

        time.sleep(LOOK_S)
        wait_until(lambda: self.error or has_ended(), "a server accepts a write", START_S + seconds, every=LOOK_S)
        return waiting()


@contextlib.contextmanager
def started(commands: Commands, settings: Settings, kinds: Sequence[str] = KINDS) -> Iterator[Clients]:
    with Processes() as programs:
        clients = {}
        for name, argv in commands.items():
            url = settings.url if LIBRARIES[name].by_url else ""
            for kind in (kind for kind in kinds if not settings.cluster or (name, kind) != ROAMING):
                client = clients[name, kind] = Writer(programs, f"{TAG}{name}-{kind}", argv, settings._replace(kind=kind, url=url))
            wait_until(client.version, client.describe, START_S)  # all starts at once would cause a failover
        yield clients


def fail_over(lab: WithSentinels | ServiceCluster, clients: Clients, strike: Callable[[Who], object]) -> tuple[Who, Gaps]:
    """Returns the primary that was struck, and the gaps."""
    publish = "SPUBLISH" if isinstance(lab, ServiceCluster) else "PUBLISH"
    with running(prober := Prober([lab.address(who) for who in lab.members], clients, publish)):
        hanging = prober.await_clients(START_S)
    check(not hanging, f"all clients work before the fault: {[client.describe() for client in hanging]}")
    time.sleep(QUIET_S)
    primary = lab.ready()
    prober = Prober([lab.address(who) for who in lab.members if who != primary], clients, publish)
    witness = failover_probe.Writer(Connection(lab.address(primary), HANG_S), TAG + "witness", WRITE_S, ends_at=(Down, Refusal))
    with running(witness, prober):
        witness.await_more()
        strike(primary)
        prober.await_clients(HANG_S)
    ended = [client.describe() for client in clients.values() if client.process.poll() is not None]
    check(not ended, f"no program ends: {ended}")
    began_s = witness.sent_at + time.time() - time.monotonic()
    gaps: Gaps = {SERVER: {"busy": (prober.written_s - began_s) * 1000}}
    for (name, kind), client in clients.items():
        gaps.setdefault(name, {})[kind] = (prober.worked_s(client) - began_s) * 1000
    return primary, gaps


def show_progress(what: str, gaps: Gaps) -> None:
    slowest = {name: max(kinds, key=kinds.__getitem__) for name, kinds in gaps.items()}
    print(f"{what}:", ", ".join(f"{name} {gaps[name][kind]:.0f} ({kind})" for name, kind in slowest.items()), file=sys.stderr, flush=True)


def at_address(commands: Commands, faults: Sequence[str], count: int, timeout_ms: int, kinds: Sequence[str] = KINDS) -> tuple[Rounds, int]:
    """One set and its clients go through all faults. Also returns the number of lost writes."""
    rounds: Rounds = {fault: [] for fault in faults}
    with (ServiceSet("--maxclients", "256", "--cluster-shard-timeout", str(timeout_ms)) as lab,
          started(commands, Settings([lab.service], name="", url=url_of(lab.service)), kinds) as clients):
        for _, fault in itertools.product(range(count), faults):
            lab.roles()
            victim, gaps = fail_over(lab, clients, lambda who: lab.begin_fault(fault, int(who)))
            lab.repair(fault, int(victim))
            rounds[fault].append(gaps)
            show_progress(fault, gaps)
        print("libraries:", ", ".join(f"{name} {clients[name, 'busy'].version()}" for name in commands))
        return rounds, sum(client.lost() for client in clients.values() if client.kind in ("busy", "idle"))


def by_sentinels(commands: Commands, faults: Sequence[str], count: int) -> Rounds:
    rounds: Rounds = {fault: [] for fault in faults}
    for _, fault in itertools.product(range(count), faults):
        with StockSentinels() as lab:
            lab.ready()
            with started({name: argv for name, argv in commands.items() if LIBRARIES[name].by_sentinels}, Settings(lab.sentinels())) as clients:
                rounds[fault].append(fail_over(lab, clients, lambda who: lab.kill(who) if fault == "kill" else lab.freeze_host(who))[1])
        show_progress(f"{fault} of Valkey", rounds[fault][-1])
    return rounds


def median(faults: Sequence[Gaps], name: str) -> float:
    return statistics.median(max(gaps[name].values()) for gaps in faults)


def print_tables(title: str, rounds: Rounds) -> None:
    for fault, faults in rounds.items():
        kinds = [kind for kind in KINDS if any(kind in row for row in faults[0].values())]
        print(f"\n{title}, {fault}\n{'':13}", *(f"{column:>10}" for column in ("gap", "worst", *kinds)))
        for name, row in faults[0].items():
            cells = [median(faults, name), max(max(gaps[name].values()) for gaps in faults),
                     *(statistics.median(gaps[name][kind] for gaps in faults) for kind in row if name != SERVER)]
            print(f"{name:13}", *(f"{ms:10.0f}" if math.isfinite(ms) else f"{'hangs':>10}" for ms in cells), flush=True)


def missed_limits(rounds: Rounds, more_ms: int = 0) -> list[str]:
    return [f"{name} needs {excess:.0f} ms more than the server after {fault}"
            for fault, faults in rounds.items() for name in faults[0] if name != SERVER and (limit_ms := LIBRARIES[name].limit_ms)
            if (excess := median(faults, name) - median(faults, SERVER)) > limit_ms + more_ms]


def say_aim(met: bool, text: str) -> None:
    print(f"aim {'met' if met else 'missed'}: {text}", flush=True)


def measure_aim(commands: Commands, count: int) -> int:
    """Returns the number of lost writes."""
    prompt = {name: argv for name, argv in commands.items() if LIBRARIES[name].limit_ms == 100}
    if not prompt:
        return 0
    print()
    rounds, lost = at_address(prompt, ["freeze"], count, AIM_TIMEOUT_MS, ["busy"])
    print_tables(f"Pollis with a shard timeout of {AIM_TIMEOUT_MS} ms", rounds)
    slowest_ms = max(median(rounds["freeze"], name) for name in prompt)
    say_aim(slowest_ms <= AIM_MS, f"the slowest library writes {slowest_ms:.0f} ms after a frozen host; the aim is {AIM_MS}")
    return lost


def measure_connections(count: int) -> None:
    def rate(ip: str, clients: int) -> float:
        out = run(stock.find(STOCK).benchmark, "-h", ip, "--csv", "-t", "get", "-k", "0", "-c", str(clients), "-n", str(CONNECTIONS)).stdout
        return float(out.splitlines()[-1].split('"')[3])

    print(f"\nNew connections per second\n{'clients':13}", *(f"{column:>10}" for column in ("service", "own", "ratio")))
    ratios = []
    with ServiceSet("--maxclients", "256", password=None) as lab:
        ips = lab.service[0], lab.address(lab.roles()[0])[0]
        pathlib.Path("/proc/sys/net/ipv4/tcp_max_tw_buckets").write_text("0")  # of this namespace, or its ports would run out
        for clients in CLIENTS:
            runs = [[rate(ip, clients) for ip in ips] for _ in range(count)]
            service, own = (float(statistics.median(rates)) for rates in zip(*runs))
            ratios.append(service / own)
            print(f"{clients:<13} {service:10.0f} {own:10.0f} {ratios[-1]:10.2f}", flush=True)
    say_aim(min(ratios) >= AIM_RATE, f"new connections keep {min(ratios):.2f} of their rate; the aim is {AIM_RATE}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="the median counts (default 5)")
    for option, choices in (("parts", PARTS), ("faults", FAULTS), ("libraries", [*LIBRARIES])):
        parser.add_argument(f"--{option}", nargs="+", choices=choices, default=choices, help="by default all")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    os.environ.update({drivers.SWITCH: "1", "POLLIS_SHAPE": "one"})
    misses, lost = [], 0
    with tempfile.TemporaryDirectory() as folder:
        print_header(stock.find(STOCK).server)
        commands = {name: program(LIBRARIES[name].program, folder) for name in options.libraries}
        isolate()
        if "gaps" in options.parts:
            rounds, lost = at_address(commands, options.faults, options.rounds, TIMEOUT_MS)
            print(f"\nGaps in ms, in {options.rounds} faults: the median and the worst of the slowest client, and each client's median")
            print_tables("Pollis", rounds)
            misses = missed_limits(rounds)
        if "aim" in options.parts:
            lost += measure_aim(commands, options.rounds)
        if "connections" in options.parts:
            measure_connections(options.rounds)
        if "valkey" in options.parts:
            print_tables("Valkey", by_sentinels(commands, [fault for fault in options.faults if fault in VALKEY_FAULTS], options.rounds))
    if lost:
        misses.append(f"{lost} acknowledged writes were lost")
    return 0 if say_verdict(not misses, "; ".join(misses) or "Pollis has lost no write, and no gap exceeds its limit") else 1
