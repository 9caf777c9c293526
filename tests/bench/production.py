"""Compares the cost of a request with Valkey 9.1 while the settings of a deployment are added.

A cost is the CPU time of all threads of the primary for one request. Pollis's data lcore counts
with its busy cycles, which include the driver, and leave out the polls that find nothing. The two
servers take turns in each row, and the lowest cost of the rounds counts. A lead is Valkey's cost
divided by that of Pollis. Links and cores are those of scripts/bench. The replica shares the
generator's core, and only clients use TLS.

  bare    GET with 1 million keys of 16 bytes and values of 64, and its cost over TLS
  reads   follows cluster 19 of Twitter's cache traces of 2020: keys of 42 bytes, values of 101,
          25 % writes, Zipf 0.735. maxmemory is the size of all keys and values without any
          overhead, so about 80 % of the keys fit
  writes  follows cluster 32: keys of 41 bytes, values of 138, 98 % writes of new keys with a TTL.
          That is 1 s instead of 60, so that keys expire as fast as they are written during a run.
          They expire before maxmemory is reached. A server that deletes fewer keys than it gets is
          charged for the rest, at the cost for which it deletes its keys after the run

Needs root, two cores, 6 GB of hugepages, which it reserves, and 5 GB in $TMPDIR.
Exit status 2: a target was missed.
"""
import argparse
import contextlib
import itertools
import json
import signal
import subprocess
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab import BUILD, NODE_IP, PORT, ROOT, Hugepages, Processes, check, fields, stock, wait_until
from lab.measure.generator import Run, reports
from lab.measure.header import print_header, say_verdict
from lab.network import isolate, take_down_on_signals
from lab.process import Process
from lab.resp import LocalConnection
from lab.tls import TLS_PORT, Certificates
from lab.vhost import (CLIENT_CORE, CLIENT_IP, NODE, SERVER_CORE, Link, generator_command, node_command,
                       shard_options)

PEER = "valkey-9.1"
LEADS = {"reads": (12, 15), "writes": (7, 10)}  # the target and the aim
TLS_TIMES_MAX = 2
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

    def add_replica(self) -> None:
        raise NotImplementedError

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        """Outside of this block the server leaves the cores to the other one."""
        yield

    def load(self, options: Options, tls: bool) -> Options:
        return ["--json", "--quiet", "--server", f"{self.ips[0]}:{TLS_PORT if tls else PORT}",
                *(self.files.cli_options() if tls else ()), "--order", next(self.orders),
                "--seconds", self.options.seconds, *options]

    def run(self, options: Options, tls: bool = False) -> Run:
        return reports(self.processes, [*self.generator(), *self.load(options, tls)])[0]

    def work_ns(self) -> float:
        info = fields(self.admin.call("INFO", "cpu", "dpdk"))
        seconds = float(info["used_cpu_user"]) + float(info["used_cpu_sys"])
        if "busy_cycles" in info:
            seconds -= float(info["used_cpu_user_main_thread"]) + float(info["used_cpu_sys_main_thread"])
            seconds += int(info["busy_cycles"]) / int(info["tsc_hz"])
        return seconds * 1e9

    def unpaid_expiries_ns(self, run: Run) -> float:
        """Waits until the keys of the run have expired."""
        deleted = sum(run["server_growth"].get(name, 0) for name in ("expired_keys", "evicted_keys"))
        unpaid = max(run["requests"] - run["hits"] - run["misses"] - deleted, 0)
        self.await_info("connected_clients", "1")  # closing connections is no cost of expiry
        keys, before = self.admin.call("DBSIZE"), self.work_ns()
        wait_until(lambda: self.admin.call("DBSIZE") <= keys // 100, "the keys expire", PATIENCE_S, every=0.05)
        return float(unpaid * (self.work_ns() - before) / max(keys, 1) / run["requests"])

    def measure(self, options: Options, tls: bool, expires: bool) -> Run:
        with self.turn():
            run = self.run(options, tls)
            unpaid = self.unpaid_expiries_ns(run) if expires else 0
        return {**run, "unpaid": unpaid, "cost": run["server_ns_per_request"] + unpaid}

    def counted_memory(self) -> int:
        info = fields(self.admin.call("INFO", "memory"))
        return int(info["used_memory"]) - int(info["mem_not_counted_for_evict"])

    def await_info(self, name: str, value: str) -> None:
        wait_until(lambda: fields(self.admin.call("INFO"))[name] == value, f"{name} is {value}",
                   PATIENCE_S)


def node_megabytes(options: argparse.Namespace) -> int:
    """A whole number of hugepages, because EAL rounds up."""
    return BASE_MB + 2 * (options.keys * BYTES_PER_KEY >> 21)


class Pollis(Server):
    ips = (NODE_IP, "10.77.0.3")
    replica: Process | None = None
    OPTIONS = ("--idle-mode", "busy", "--rx-mbufs", 16383, "--profile-dir", f"{ROOT}/drivers-config")

    def start(self, directives: Sequence[object]) -> None:
        self.link = Link(self.processes.folder)
        self.process = self.processes.serve("primary", node_command(
            self.link.vhost(), node_megabytes(self.options), *self.OPTIONS, *directives))

    def generator(self) -> list[object]:
        return generator_command(self.link.virtio(), CLIENT_MB)

    def add_replica(self) -> None:
        argv = node_command(self.link.virtio(), node_megabytes(self.options), *self.OPTIONS,
                            *self.directives(self.ips[1], True), "run", "-", ip=f"{self.ips[1]}/24",
                            core=CLIENT_CORE, program=f"{BUILD}/tests/bench/bench_lossless")
        self.replica = self.processes.start("replica", argv, stdin=subprocess.PIPE,
                                            stdout=subprocess.PIPE, text=True)
        self.run(["--command", f"SET {PREFIX}synced 1 PX 1", "--reply", "simple", "--seconds", 0.05,
                  "--connections", 1, "--warm-up", 0])

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        for process in self.processes.logs:
            process.send_signal(signal.SIGCONT)
        yield
        for process in self.processes.logs:
            process.send_signal(signal.SIGSTOP)

    def run(self, options: Options, tls: bool = False) -> Run:
        """The link has one other end, so the replica's process has the generator too."""
        if self.replica is None:
            return super().run(options, tls)
        assert self.replica.stdout
        print("--ip", f"{CLIENT_IP}/24", *self.load(options, tls), sep="|", file=self.replica.stdin, flush=True)
        lines = list(itertools.islice((line for line in self.replica.stdout if line.startswith("{")), 2))
        check(len(lines) == 2, f"the generator ended: {self.processes.log(self.replica)[-1500:]}")
        run, replica = map(json.loads, lines)
        check(not run["errors"], f"an error reply: {run['first_error']}")
        check(replica["replicated_bytes"] > 0, "the replica follows")
        return dict(run)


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

    def add_replica(self) -> None:
        self.serve(CLIENT_CORE, self.ips[1], self.directives(self.ips[1], True))
        with LocalConnection(f"{self.processes.folder}/{self.ips[1]}.socket") as replica:
            wait_until(lambda: b"master_link_status:up" in replica.call("INFO"),
                       "the replica is in sync", PATIENCE_S)


class LoopbackPollis(Valkey):
    """Pollis on kernel sockets, in Valkey's place."""

    ips = ("127.0.0.3", "127.0.0.4")

    def serve(self, core: int, ip: str, directives: Sequence[object]) -> None:
        self.processes.serve(ip, [NODE, "--no-shconf", "--lcores", f"0@{CLIENT_CORE},1@{core}", "--",
                                  "--bind", ip, "--bind-source-addr", ip, "--protected-mode", "no",
                                  "--save", "", *directives])


def measure_row(servers: Sequence[Server], name: str, rounds: int, load: Options,
                expires: bool = False) -> list[Run]:
    """Prints the row, and returns the best run of each server."""
    turns = [[server.measure(load, name.endswith("TLS"), expires) for server in servers] for _ in range(rounds)]
    runs = [min(its, key=lambda run: run["cost"]) for its in zip(*turns)]
    print(f"{name:<32}", *(f"{run['cost']:10.0f}" for run in runs),
          *(f"{run['cost'] / runs[0]['cost']:6.1f}" for run in runs[1:]), flush=True)
    return runs


def bare_table(servers: Sequence[Server], options: argparse.Namespace) -> bool:
    load: Options = ["--keys", min(BARE_KEYS, options.keys)]
    for server in servers:
        with server.turn():
            server.run(["--load-only", *load])
    ours = [measure_row(servers, f"GET, {count:,} connections{how}", options.rounds,
                        [*load, "--connections", count])[0]["cost"]
            for count in (64, MANY) for how in ("", ", TLS")]
    few, many = ours[1] / ours[0], ours[3] / ours[2]
    return say_verdict(max(few, many) <= TLS_TIMES_MAX,
                       f"GET over TLS costs {few:.2f} times a plain one on 64 connections, and "
                       f"{many:.2f} times on 1,000; wanted: at most {TLS_TIMES_MAX}")


def deploy(server: Server, mix: Mix) -> Iterator[Options]:
    """Adds each of SETTINGS, and yields its load."""
    keys, call = server.options.keys, server.admin.call
    load = ["--keys", 4000000000 if mix.ttl_s else keys, "--key-size", mix.key - len(PREFIX),
            "--value-size", mix.value, "--get", f"GET {PREFIX}{{key}}", "--set",
            f"SET {PREFIX}{{key}} {{value}}" + (f" EX {mix.ttl_s}" if mix.ttl_s else ""),
            "--warm-up", mix.ttl_s + 0.2, *mix.options]
    wait_until(lambda: b"cluster_state:ok" in call("CLUSTER", "INFO"), "the cluster is up",
               PATIENCE_S)
    if not mix.ttl_s:
        server.run(["--load-only", "--connections", 16, *load])
    yield load
    load += ["--connections", MANY]
    yield load
    call("ACL", "SETUSER", "default", "resetkeys", *PATTERNS)
    yield load
    maxmemory = max(keys * (mix.key + mix.value), 64 << 20)
    call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", maxmemory)
    wait_until(lambda: server.counted_memory() < 1.01 * maxmemory, "the excess is evicted", PATIENCE_S)
    yield load
    call("CONFIG", "SET", "appendfsync", "everysec", "appendonly", "yes")
    server.await_info("aof_rewrite_scheduled", "0")
    server.await_info("aof_rewrite_in_progress", "0")
    server.add_replica()
    yield load
    yield load


def mix_table(servers: Sequence[Server], table: str, options: argparse.Namespace) -> bool:
    mix = MIXES[table]
    # Pollis comes last, so that it is not stopped for long once it has a replica.
    steps = {server: deploy(server, mix) for server in reversed(servers)}
    for setting in SETTINGS:
        for server, its_steps in steps.items():
            with server.turn():
                load = next(its_steps)
        last = setting == SETTINGS[-1]
        if last or not options.deployed:
            rounds = options.rounds * (2 if last and not options.deployed else 1)
            runs = measure_row(servers, setting, rounds, load, mix.ttl_s > 0)
    ours, (least, aim) = runs[0], LEADS[table]
    lead = runs[-1]["cost"] / ours["cost"]
    good = options.ours_only or options.loopback or say_verdict(
        lead >= least, f"with all settings the lead is {lead:.1f}; wanted: at least {least}, and the aim is {aim}")
    lcore_ns = 1e9 * ours["server_growth"]["busy_cycles"] / ours["server_after"]["tsc_hz"] / ours["requests"]
    print(f"Pollis's data lcore: {lcore_ns:.0f} ns, {100 * ours['server_busy']:.0f} % busy")
    for name, run in zip(("Pollis", "Valkey"), runs):
        print(f"{name}: {run['rps']:.0f} requests/s, {run['unpaid']:.0f} ns charged for later expiries")
    return good


def run_table(table: str, options: argparse.Namespace) -> bool:
    print(f"\n{table:<32} {'Pollis ns':>10} {'Valkey ns':>10} {'lead':>6}")
    with Processes() as ours, Processes() as theirs:
        servers: list[Server] = [(LoopbackPollis if options.loopback else Pollis)(ours, options, table != "bare")]
        with servers[0].turn():
            servers += [] if options.ours_only else [Valkey(theirs, options, table != "bare")]
        try:
            return bare_table(servers, options) if table == "bare" else mix_table(servers, table, options)
        finally:
            for process in (*ours.logs, *theirs.logs):
                process.kill()  # an orderly stop would wait for the replica and the disk


def main() -> int:
    tables = ("bare", *MIXES)
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=tables, default=tables, help="these tables")
    parser.add_argument("--keys", type=int, default=10000000, help="of the mix (10000000)")
    parser.add_argument("--seconds", type=float, default=1, help="of each run (1)")
    parser.add_argument("--rounds", type=int, default=2,
                        help="runs of each row and server, doubled in the last row of a whole table (2)")
    parser.add_argument("--deployed", action="store_true", help="only the last row of each mix")
    parser.add_argument("--loopback", action="store_true", help="Pollis uses kernel sockets, as Valkey does")
    parser.add_argument("--ours-only", action="store_true", help="without Valkey, as for a profile")
    options = parser.parse_args()
    print_header(stock.find(PEER).server)
    print("counted: all threads")
    isolate()
    take_down_on_signals()
    with Hugepages(0 if options.loopback else 2 * node_megabytes(options) + CLIENT_MB):
        met = [run_table(table, options) for table in options.only if table in MIXES or not options.deployed]
    return 0 if all(met) else 2
