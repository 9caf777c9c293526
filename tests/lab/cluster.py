"""Pollis nodes and stock servers in a network of their own.

    with Cluster(3, stock=3) as lab:    # nodes 1 to 3, and "r1" to "r3"; none knows another yet
        lab.create()
        lab.cli(1, "CLUSTER", "NODES")

The calling thread is in the cluster's namespace during the block. Everything is removed when the
block ends, also after a failure or a signal.
"""
from __future__ import annotations

import itertools
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Self

from lab import process
from lab.expect import check, wait_until
from lab.network import Bridge, Namespace, Who, take_down_on_signals
from lab.node import kernel_command, pollis_command
from lab.resp import Connection, Down, Refusal, fields
from lab.settings import BUILD, OPEN, shape
from lab.stock import DEBIAN, find

Seen = tuple[str, frozenset[str], str, tuple[str, ...]]  # id, flags, epoch and slots of a node
Ranges = Mapping[Who, Sequence[int]]  # the arguments of ADDSLOTSRANGE, for each primary

LAST_LINES = 8
FORM_S = 60  # for each step of forming a cluster


class Cluster:
    """count Pollis nodes and stock stock servers, all with the directives in options.

    network: Bridge, Bridge6 for IPv6, or Wires or Routers of faults.py.
    version: of all stock servers, or a dict by name; Debian's where it has no entry.
    own_options: returns further directives for one node, at each of its starts.
    lcores: returns a Pollis node's argument of --lcores instead of the shape's.
    memory: megabytes for each Pollis node. build: where its program is.
    own_builds: for the nodes that run another build.
    prefix_command: goes in front of every node's command line. own_prefix: returns that of one node.
    cli_options: for redis-cli, such as those for TLS.
    tls: for ask(), if the nodes accept only TLS.
    prepare: is called in the namespace before the first node starts.
    admission: the directives with which Pollis nodes admit others; () leaves protected mode at its default.
    """

    def __init__(self, count: int, stock: int = 0, options: Sequence[str] = (),
                 environment: Mapping[str, str] | None = None, *, network: type[Bridge] = Bridge,
                 version: str | Mapping[str, str] = DEBIAN,
                 own_options: Callable[[Who], Sequence[str]] = lambda who: (),
                 lcores: Callable[[int], str] | None = None, memory: int = 256, build: str = BUILD,
                 prefix_command: Sequence[str] = (), cli_options: Sequence[str] = (),
                 own_builds: Mapping[Who, str] | None = None,
                 own_prefix: Callable[[Who], Sequence[str]] = lambda who: (),
                 tls: ssl.SSLContext | None = None,
                 prepare: Callable[[Cluster], None] | None = None,
                 admission: Sequence[str] = OPEN) -> None:
        self.name = f"pollis-c{os.getpid()}"
        self.count, self.stock = count, stock
        self.options = ["--cluster-node-timeout", "2000", *options]
        self.environment = {**os.environ, **(environment or {})}
        self.network_type, self.own_options, self.prepare = network, own_options, prepare
        self.lcores = lcores or shape().lcores
        self.memory, self.build, self.prefix_command = memory, build, prefix_command
        self.own_builds, self.own_prefix = dict(own_builds or {}), own_prefix
        self.versions = {who: find(version if isinstance(version, str) else version.get(who, DEBIAN))
                         for who in self.everybody() if isinstance(who, str)}
        self.processes: dict[Who, subprocess.Popen[bytes]] = {}
        self.cli_options, self.tls = list(cli_options), tls
        self.admission = admission
        self.frozen: set[Who] = set()

    def __enter__(self) -> Self:
        self.space = Namespace(self.name)
        self.network: Any = self.network_type(self.space, self.count)
        if shape().on_kernel and self.network.has_kernel_shape:
            self.network.on_kernel = {who for who in range(1, self.count + 1) if self.network.device(who)
                                      and self.own_builds.get(who, self.build) == BUILD}
        self.folder = tempfile.mkdtemp(prefix=self.name)
        try:
            take_down_on_signals()
            self.space.join()
            self.network.lay_out()
            if self.prepare:
                self.prepare(self)
            self.start(*self.everybody())
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        try:
            for who in self.processes:
                self.kill(who)
            for who in self.processes:
                if trouble:
                    for line in self.log(who).splitlines()[-LAST_LINES:]:
                        print(f"{who}: {line.strip()[:200]}")
                process.check_no_sanitizer_report(self.log(who))
        finally:
            self.network.remove()
            self.space.remove()
            for who in range(1, self.count + 1):
                shutil.rmtree(f"/var/run/dpdk/{self.name}-{who}", ignore_errors=True)
            shutil.rmtree(self.folder, ignore_errors=True)

    # ---- names and addresses ----

    def everybody(self) -> list[Who]:
        return [*range(1, self.count + 1), *(f"r{i}" for i in range(1, self.stock + 1))]

    def address(self, who: Who) -> tuple[str, int]:
        ip, port = self.network.address(who)
        return ip, port

    def endpoint(self, who: Who) -> str:
        """The address as "ip:port"."""
        return "{}:{}".format(*self.address(who))

    def at(self, endpoint: str) -> Who | None:
        return next((who for who in self.everybody() if self.endpoint(who) == endpoint), None)

    def path(self, who: Who, file: str) -> str:
        return os.path.join(self.folder, f"{who}.{file}")

    # ---- processes and faults ----

    def command(self, who: Who) -> list[str]:
        if isinstance(who, str):
            ip, port = self.address(who)
            program = [self.versions[who].server, "--port", str(port), "--bind", ip,
                       "--protected-mode", "no", "--repl-diskless-sync-delay", "0"]
        elif who in self.network.on_kernel:
            program = [*kernel_command(self.own_builds.get(who, self.build)), *self.admission]
        else:
            device = self.network.device(who)
            program = [*pollis_command(f"{self.name}-{who}", device, self.lcores(who), self.memory,
                                       build=self.own_builds.get(who, self.build)), *self.network.options(who),
                       *self.admission, "--maxclients", "64", "--rx-mbufs", "4096", *shape().options]
        return [*self.prefix_command, *self.own_prefix(who), *program, "--save", "",
                *self.files_and_mode(who), *self.options, *self.own_options(who)]

    def files_and_mode(self, who: Who) -> list[str]:
        return ["--dir", self.folder, "--dbfilename", f"{who}.rdb", "--appenddirname", f"{who}.appendonlydir",
                "--cluster-enabled", "yes", "--cluster-config-file", f"{who}.nodes.conf"]

    def start(self, *nodes: Who, ready: str = process.READY) -> None:
        """Starts the nodes side by side, and connects each once it has logged ready."""
        logged = {who: len(self.log(who)) if who in self.processes else 0 for who in nodes}
        for who in nodes:
            argv = ["ip", "netns", "exec", self.network.namespace(who).name, *self.command(who)]
            self.processes[who] = process.start_server(argv, self.path(who, "log"), self.environment)
        for who in nodes:
            process.await_line(self.processes[who], self.path(who, "log"), ready, logged[who])
            self.network.plug(who)
            if logged[who]:  # a new tap has a new MAC, which a slow start announced unplugged
                self.space.ip("neighbour", "flush", "to", self.address(who)[0])
        for who in nodes:
            if isinstance(who, int) and self.network.reachable:
                process.await_line(self.processes[who], self.path(who, "log"),
                                   self.network.reachable, logged[who])

    def alive(self, who: Who) -> bool:
        return self.processes[who].poll() is None

    def kill(self, who: Who, how: signal.Signals = signal.SIGKILL) -> None:
        process.end(self.processes[who], how)
        self.frozen.discard(who)

    def strike(self, how: str, who: Who) -> None:
        """kill: SIGKILL. stop: SIGSTOP. cut: its wire leaves the network. A kill is not awaited."""
        if how == "cut":
            self.network.isolate(who)
        elif how == "stop":
            process.freeze(self.processes[who])
            self.frozen.add(who)
        else:
            self.processes[who].send_signal(signal.SIGKILL)

    def recover(self, how: str, who: Who) -> None:
        if how == "cut":
            self.network.rejoin(who)
        elif how == "stop":
            self.processes[who].send_signal(signal.SIGCONT)
            self.frozen.discard(who)
        else:
            self.kill(who)
            self.start(who)

    def log(self, who: Who) -> str:
        return process.read_log(self.path(who, "log"))

    # ---- commands ----

    def tool(self, *argv: str, timeout: float = 60) -> str:
        """Runs a program in the cluster's namespace. Returns its output, whatever its status."""
        enter = [] if self.space.is_joined() else ["ip", "netns", "exec", self.name]
        return subprocess.run([*enter, *argv], check=False, text=True, timeout=timeout,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout

    def cli(self, who: Who, *arguments: str) -> str:
        ip, port = self.address(who)
        return self.tool("redis-cli", *self.cli_options, "-h", ip, "-p", str(port),
                         *arguments).strip()

    def ask(self, who: Who, *arguments: object, seconds: float = 20) -> Any:
        """One command on a new connection. Raises Refusal or Down."""
        with Connection(self.address(who), seconds, self.tls) as connection:
            return connection.call(*arguments)

    def text(self, who: Who, *arguments: str) -> str:
        """A string reply, or "" if there is none. It is for polls: starting redis-cli for each
        would take more processor time than the nodes do."""
        if self.cli_options:
            return self.cli(who, *arguments)
        try:
            return str(self.ask(who, *arguments, seconds=60).decode(errors="replace"))
        except (Down, Refusal):
            return ""

    def create(self, *members: Who) -> None:
        """redis-cli --cluster create, without replicas."""
        nodes = members or self.everybody()
        out = self.tool("redis-cli", *self.cli_options, "--cluster", "create",
                        *map(self.endpoint, nodes), "--cluster-replicas", "0", "--cluster-yes")
        check("[OK] All 16384 slots covered." in out, f"--cluster create: {out}")
        wait_until(lambda: all(self.info(who)["cluster_state"] == "ok" for who in nodes),
                   "every node is ok", 15)

    def form(self, ranges: Ranges, replicas: Mapping[Who, Who] | None = None) -> None:
        """Forms a cluster of all nodes. replicas names the primary of each replica.

        Returns when the replicas are in sync, and all nodes are ok and know every role.
        """
        self.assign_slots(ranges)
        self.meet()
        primary_of = replicas or {}
        # A node that learns a primary's first slot after it knows of replicas may migrate to that primary.
        assigned = sum(last - first + 1 for ends in ranges.values() for first, last in zip(ends[::2], ends[1::2]))
        for who in primary_of:
            wait_until(lambda: self.info(who).get("cluster_slots_assigned") == str(assigned), f"{who} knows all slots", FORM_S)
        for who, primary in primary_of.items():
            self.replicate(primary, who)
        for who in primary_of:
            wait_until(lambda: "master_link_status:up" in self.text(who, "INFO", "replication"),
                       f"{who} is in sync", FORM_S)
        for who in self.everybody():
            wait_until(lambda: self.info(who).get("cluster_state") == "ok"
                       and all("slave" in self.flags(who, replica) for replica in primary_of),
                       f"{who} is ok, and knows the replicas", FORM_S)

    def assign_slots(self, ranges: Ranges) -> None:
        """Gives nodes that have not met yet their slots, and the epochs 1, 2, ... in this order."""
        for epoch, (who, slots) in enumerate(ranges.items(), 1):
            self.ask(who, "CLUSTER", "ADDSLOTSRANGE", *slots)
            self.ask(who, "CLUSTER", "SET-CONFIG-EPOCH", epoch)

    def meet(self, *members: Who) -> None:
        """Waits until the nodes, by default all, know each other. Each pair gets a MEET, because
        gossip can take seconds."""
        nodes = members or self.everybody()
        for earlier, later in itertools.combinations(nodes, 2):
            self.ask(later, "CLUSTER", "MEET", *self.address(earlier))
        # Valkey shows the secret of a Redis 8 node as its address, so nodes are found by their IDs.
        ids = {self.text(who, "CLUSTER", "MYID").strip() for who in nodes}
        for who in nodes:
            wait_until(lambda: ids <= {row[0] for row in map(str.split, self.text(who, "CLUSTER", "NODES").splitlines())
                                       if len(row) > 2 and {"master", "slave"} & set(row[2].split(","))},
                       f"{who} knows all nodes", FORM_S)

    def replicate(self, primary: Who, *replicas: Who) -> None:
        """CLUSTER REPLICATE, at nodes that know the primary. It does not wait for the sync."""
        for who in replicas:
            self.ask(who, "CLUSTER", "REPLICATE", self.ask(primary, "CLUSTER", "MYID"))

    def give_slot(self, slot: int, source: Who, target: Who) -> None:
        """Moves an empty slot. The target must import it, or it would not take a new epoch."""
        ids = {who: self.cli(who, "CLUSTER", "MYID") for who in (source, target)}
        for who, how, peer in ((target, "IMPORTING", source), (target, "NODE", target),
                               (source, "NODE", target)):
            reply = self.cli(who, "CLUSTER", "SETSLOT", str(slot), how, ids[peer])
            check(reply == "OK", f"SETSLOT {slot} {how} at {who}: {reply}")

    def ask_to_take_over(self, replica: Who, primary: Who, *voters: Who) -> None:
        """CLUSTER FAILOVER. Its primary and the voters ignore a node that they do not know as a
        replica of that primary, and gossip tells them up to seconds after the sync has ended."""
        replica_id, primary_id = (self.cli(who, "CLUSTER", "MYID") for who in (replica, primary))
        wait_until(lambda: all(replica_id in self.cli(who, "CLUSTER", "REPLICAS", primary_id)
                               for who in (primary, *voters)),
                   f"{replica} is known as a replica of {primary}")
        wait_until(lambda: self.cli(replica, "CLUSTER", "FAILOVER") == "OK",
                   f"{replica} accepts CLUSTER FAILOVER")

    def await_primary(self, replica: Who, primary: Who) -> None:
        """Waits until the replica has turned to this primary. Its link may still be down."""
        wait_until(lambda: f"master_host:{self.address(primary)[0]}"
                   in self.text(replica, "INFO", "replication").split(),
                   f"{replica} replicates {primary}")

    def agree(self, *members: Who) -> bool:
        """Whether the nodes, by default all, are ok and see the same owners of the slots."""
        nodes = members or self.everybody()
        views = [{end: seen[3] for end, seen in self.nodes(who).items()} for who in nodes]
        return all(view == views[0] for view in views) and all(
            self.info(who)["cluster_state"] == "ok" for who in nodes)

    def info(self, who: Who) -> dict[str, str]:
        """CLUSTER INFO."""
        return fields(self.text(who, "CLUSTER", "INFO"))

    def counters(self, who: Who) -> dict[str, int]:
        """The numbers of INFO cluster."""
        info = fields(self.text(who, "INFO", "cluster"))
        return {name: int(value) for name, value in info.items() if value.isdigit()}

    def nodes(self, who: Who) -> dict[str, Seen]:
        """CLUSTER NODES by endpoint, without the flag myself."""
        rows = [line.split() for line in self.text(who, "CLUSTER", "NODES").splitlines()]
        return {row[1].split("@")[0]:
                (row[0], frozenset(row[2].split(",")) - {"myself"}, row[6], tuple(row[8:]))
                for row in rows if len(row) >= 8}

    def flags(self, seen_by: Who, who: Who) -> frozenset[str]:
        seen = self.nodes(seen_by).get(self.endpoint(who))
        return seen[1] if seen else frozenset()
