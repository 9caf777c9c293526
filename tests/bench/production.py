"""Compares the cost of a request with Valkey 9.1 while the settings of a deployment are added.

A cost is the time for which the thread that runs commands works on one request: the busy cycles of
Pollis's data lcore with the driver, and the CPU time of Valkey's main thread. The lowest cost of
the rounds counts. A lead is Valkey's cost divided by that of Pollis. Links and cores are those of
scripts/bench. The replica shares the generator's core, and only clients use TLS.

  bare    GET with 1 million keys of 16 bytes and values of 64, and its cost over TLS
  reads   follows cluster 19 of Twitter's cache traces of 2020: keys of 42 bytes, values of 101,
          25 % writes, Zipf 0.735. maxmemory is the size of all keys and values without any
          overhead, so about 80 % of the keys fit
  writes  follows cluster 32: keys of 41 bytes, values of 138, 98 % writes of new keys with a TTL.
          That is 1 s instead of 60, so that keys expire as fast as they are written during a run.
          They expire before maxmemory is reached

Needs root, two cores, 6 GB of hugepages, which it reserves, and 5 GB in $TMPDIR.
Exit status 2: a target was missed.
"""
import argparse
import itertools
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab import BUILD, NODE_IP, PORT, ROOT, Hugepages, Processes, check, fields, stock, wait_until
from lab.measure.generator import Run, reports
from lab.measure.header import print_header, say_verdict
from lab.network import isolate, take_down_on_signals
from lab.resp import LocalConnection
from lab.tls import TLS_PORT, Certificates
from lab.vhost import (CLIENT_CORE, CLIENT_IP, SERVER_CORE, Link, generator_command, node_command,
                       shard_options)

PEER = "valkey-9.1"
LEAD_MIN, LEAD_AIM, TLS_TIMES_MAX = 9, 12, 2
BARE_KEYS, MANY = 1000000, 1000
BASE_MB, BYTES_PER_KEY, CLIENT_MB = 768, 200, 512
PATIENCE_S = 300
PREFIX = "cache:"
PATTERNS = ("~session:*", "~user:*", f"~{PREFIX}*")
SETTINGS = ("cluster mode and the mix", "1,000 connections", "a user with three key patterns",
            "maxmemory with allkeys-lru", "a replica and everysec", "TLS")

Options = list[object]  # of the generator


class Mix(NamedTuple):
    key: int  # bytes
    value: int
    options: tuple[object, ...]
    ttl_s: int = 0  # with a TTL no keys are loaded


MIXES = {"reads": Mix(42, 101, ("--mix", "75:25", "--zipf", 0.735)),
         "writes": Mix(41, 138, ("--mix", "2:98"), ttl_s=1)}


class Server:
    """A primary. The benchmark configures it through its Unix socket."""

    ips: tuple[str, str]  # its own, and its replica's

    def __init__(self, processes: Processes, options: argparse.Namespace, in_cluster: bool) -> None:
        self.processes, self.options = processes, options
        self.files = Certificates(processes.folder)
        self.orders = itertools.count(1)
        self.start([*self.directives(self.ips[0], in_cluster), "--tls-port", TLS_PORT,
                    "--tls-auth-clients", "no", *self.files.directives(),
                    "--repl-diskless-sync-delay", 0, "--auto-aof-rewrite-percentage", 0])
        self.admin = LocalConnection(f"{processes.folder}/{self.ips[0]}.socket")
        self.admin.socket.settimeout(PATIENCE_S)

    def directives(self, ip: str, in_cluster: bool) -> list[object]:
        folder = self.processes.folder
        return [*(shard_options(folder, ip, self.ips) if in_cluster else ("--dir", folder)),
                "--dbfilename", f"{ip}.rdb", "--unixsocket", f"{folder}/{ip}.socket"]

    def start(self, directives: Sequence[object]) -> None:
        raise NotImplementedError

    def generator(self) -> list[object]:
        raise NotImplementedError

    def run_with_replica(self, loads: Sequence[Options]) -> list[Run]:
        raise NotImplementedError

    def run(self, loads: Sequence[Options]) -> list[Run]:
        return [reports(self.processes, [*self.generator(), *load])[0] for load in loads]

    def load(self, *options: object, tls: bool = False) -> Options:
        return ["--json", "--quiet", "--server", f"{self.ips[0]}:{TLS_PORT if tls else PORT}",
                *(self.files.cli_options() if tls else ()), "--order", next(self.orders), *options]

    def rounds(self, *options: object) -> list[Options]:
        return [self.load("--seconds", self.options.seconds, *options)
                for _ in range(self.options.rounds)]

    def with_and_without_tls(self, *options: object) -> list[Options]:
        """The two take turns, because the speed of the machine changes."""
        return [self.load("--seconds", self.options.seconds, *options, tls=tls)
                for _ in range(2 * self.options.rounds) for tls in (False, True)]

    def await_info(self, name: str, value: str) -> None:
        wait_until(lambda: fields(self.admin.call("INFO"))[name] == value, f"{name} is {value}",
                   PATIENCE_S)


def node_megabytes(options: argparse.Namespace) -> int:
    """A whole number of hugepages, because EAL rounds up."""
    return BASE_MB + 2 * (options.keys * BYTES_PER_KEY >> 21)


class Pollis(Server):
    ips = (NODE_IP, "10.77.0.3")
    OPTIONS = ("--idle-mode", "busy", "--rx-mbufs", 16383, "--profile-dir", f"{ROOT}/drivers-config")

    def start(self, directives: Sequence[object]) -> None:
        self.link = Link(self.processes.folder)
        self.process = self.processes.serve("primary", node_command(
            self.link.vhost(), node_megabytes(self.options), *self.OPTIONS, *directives))

    def generator(self) -> list[object]:
        return generator_command(self.link.virtio(), CLIENT_MB)

    def run_with_replica(self, loads: Sequence[Options]) -> list[Run]:
        argv = node_command(self.link.virtio(), node_megabytes(self.options), *self.OPTIONS,
                            *self.directives(self.ips[1], True), ip=f"{self.ips[1]}/24",
                            core=CLIENT_CORE, program=f"{BUILD}/tests/bench/bench_lossless")
        for load in loads:
            argv += ["run", "--ip", f"{CLIENT_IP}/24", *load]
        found = reports(self.processes, argv)
        check(all(replica["replicated_bytes"] > 0 for replica in found[1::2]), "the replica follows")
        return found[::2]


class Valkey(Server):
    ips = ("127.0.0.1", "127.0.0.2")

    def serve(self, core: int, ip: str, directives: Sequence[object]) -> None:
        self.processes.serve(ip, ["taskset", "-c", core, stock.find(PEER).server, "--bind", ip,
                                  "--bind-source-addr", ip, "--protected-mode", "no", "--save", "",
                                  *directives], "eady to accept connections unix")

    def start(self, directives: Sequence[object]) -> None:
        self.serve(SERVER_CORE, self.ips[0], directives)

    def generator(self) -> list[object]:
        return ["taskset", "-c", CLIENT_CORE, f"{BUILD}/app/bench/pollis-bench-sockets"]

    def run_with_replica(self, loads: Sequence[Options]) -> list[Run]:
        self.serve(CLIENT_CORE, self.ips[1], self.directives(self.ips[1], True))
        with LocalConnection(f"{self.processes.folder}/{self.ips[1]}.socket") as replica:
            wait_until(lambda: b"master_link_status:up" in replica.call("INFO"),
                       "the replica is in sync", PATIENCE_S)
        return self.run(loads)


def cost(runs: Sequence[Run]) -> float:
    return min(float(run["server_ns_per_request"]) for run in runs)


def bare_costs(server: Server, _: str) -> Iterator[float]:
    server.run([server.load("--load-only", "--keys", min(BARE_KEYS, server.options.keys))])
    for connections in (64, MANY):
        runs = server.run(server.with_and_without_tls("--keys", min(BARE_KEYS, server.options.keys),
                                                      "--connections", connections))
        yield from (cost(runs[::2]), cost(runs[1::2]))


def mix_costs(server: Server, name: str) -> Iterator[float]:
    """One for each of SETTINGS."""
    mix, keys, call = MIXES[name], server.options.keys, server.admin.call
    load = ["--keys", 4000000000 if mix.ttl_s else keys, "--key-size", mix.key - len(PREFIX),
            "--value-size", mix.value, "--get", f"GET {PREFIX}{{key}}", "--set",
            f"SET {PREFIX}{{key}} {{value}}" + (f" EX {mix.ttl_s}" if mix.ttl_s else ""),
            "--warm-up", mix.ttl_s + 0.2, *mix.options]
    wait_until(lambda: b"cluster_state:ok" in call("CLUSTER", "INFO"), "the cluster is up",
               PATIENCE_S)
    if not mix.ttl_s:
        server.run([server.load("--load-only", "--connections", 16, *load)])
    yield cost(server.run(server.rounds(*load)))
    load += ["--connections", MANY]
    yield cost(server.run(server.rounds(*load)))
    call("ACL", "SETUSER", "default", "resetkeys", *PATTERNS)
    yield cost(server.run(server.rounds(*load)))
    maxmemory = max(keys * (mix.key + mix.value), 64 << 20)
    call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", maxmemory)
    wait_until(lambda: int(fields(call("INFO", "memory"))["used_memory"]) < 1.01 * maxmemory,
               "the excess is evicted", PATIENCE_S)
    yield cost(server.run(server.rounds(*load)))
    call("CONFIG", "SET", "appendfsync", "everysec", "appendonly", "yes")
    server.await_info("aof_rewrite_scheduled", "0")
    server.await_info("aof_rewrite_in_progress", "0")
    runs = server.run_with_replica(server.with_and_without_tls(*load))
    yield from (cost(runs[::2]), cost(runs[1::2]))


def measure(kind: type[Server], table: str, options: argparse.Namespace) -> list[float]:
    with Processes() as processes:
        server = kind(processes, options, table != "bare")
        costs = list((bare_costs if table == "bare" else mix_costs)(server, table))
        for process in processes.logs:
            process.kill()  # an orderly stop would wait for the replica and the disk
    return costs


def print_table(table: str, rows: Sequence[str], ours: list[float], theirs: list[float]) -> None:
    print(f"\n{table:<32} {'Pollis ns':>10} {'Valkey ns':>10} {'lead':>6}")
    for row, own, peer in zip(rows, ours, theirs):
        print(f"{row:<32} {own:10.0f} {peer:10.0f} {peer / own:6.1f}", flush=True)


def run_table(table: str, options: argparse.Namespace) -> bool:
    ours, theirs = measure(Pollis, table, options), measure(Valkey, table, options)
    if table != "bare":
        print_table(table, SETTINGS, ours, theirs)
        lead = theirs[-1] / ours[-1]
        return say_verdict(lead >= LEAD_MIN, f"with all settings the lead is {lead:.1f}; wanted: "
                           f"at least {LEAD_MIN}, and the aim is {LEAD_AIM}")
    print_table(table, [f"GET, {count} connections{how}" for count in ("64", "1,000")
                        for how in ("", ", TLS")], ours, theirs)
    few, many = ours[1] / ours[0], ours[3] / ours[2]
    return say_verdict(max(few, many) <= TLS_TIMES_MAX,
                       f"GET over TLS costs {few:.2f} times a plain one on 64 connections, and "
                       f"{many:.2f} times on 1,000; wanted: at most {TLS_TIMES_MAX}")


def main() -> int:
    tables = ("bare", *MIXES)
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=tables, default=tables, help="these tables")
    parser.add_argument("--keys", type=int, default=10000000, help="of the mix (10000000)")
    parser.add_argument("--seconds", type=float, default=1, help="of each run (1)")
    parser.add_argument("--rounds", type=int, default=2,
                        help="runs of each row and server, doubled where TLS is compared (2)")
    options = parser.parse_args()
    print_header(stock.find(PEER).server)
    isolate()
    take_down_on_signals()
    with Hugepages(2 * node_megabytes(options)):
        met = [run_table(table, options) for table in options.only]
    return 0 if all(met) else 2
