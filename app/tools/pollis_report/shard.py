"""A cluster whose first primary has the NIC. Its replica and two voters run on the other machine."""
from __future__ import annotations

import argparse
import binascii
import contextlib
import re
import shlex
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from pollis_report.node import COMMAND_S, Node, fields, read, started, wait_for
from pollis_report.peer import Peer, peer_started
from pollis_report.report import Failure, Report
from pollis_report.series import KEYS, await_link, client_threads, measure, nic_command

SLOTS = 16384
DIRECTIVES = "cluster-enabled yes\nenable-debug-command local\nrepl-diskless-sync-delay 0\n"
COUNTER, PROBE = "key:000000000000counter", "key:000000000000probe"
PROBE_S = 0.001
STEPS = ("detect", "wait", "vote", "save", "switch")


def unused_slots() -> list[int]:
    """The voters get these, because redis-benchmark follows no redirection."""
    keys = (COUNTER, PROBE, *(f"key:{n:012}" for n in range(KEYS)))
    return sorted(set(range(SLOTS)) - {binascii.crc_hqx(key.encode(), 0) % SLOTS for key in keys})


def expect_ok(reply: str) -> None:
    if reply != "OK":
        raise Failure(f"the cluster cannot be formed: {reply[:200]}")


def address_of_client(node: Node) -> str:
    found = re.search(r"\baddr=\[?(\S+?)]?:\d+ ", node.ask("CLIENT", "INFO", remote=True))
    if found is None:
        raise Failure("CLIENT INFO has no address")
    return found[1]


def is_running(pid: str) -> bool:
    """A process that exits has no command line any more."""
    return read(f"/proc/{pid}/cmdline") != ""


@contextlib.contextmanager
def repeating(cli: Sequence[str], path: str, *words: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs redis-cli, which ends at the latest with its server. Its output goes to path."""
    with open(path, "wb") as output:
        client = subprocess.Popen([*cli, "-r", "-1", *words], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        wait_for("the client is answered", lambda: read(path), COMMAND_S)
        yield client
    finally:
        client.kill()
        client.wait()


class Shard:
    def __init__(self, report: Report, args: argparse.Namespace, count: int, node: Node, peers: Sequence[Peer]) -> None:
        self.report, self.args, self.count, self.node = report, args, count, node
        self.peer, *self.voters = peers

    def form(self, address: str) -> None:
        """Gives out the slots, and introduces all nodes to each other."""
        node, peers, (low, high) = self.node, [self.peer, *self.voters], unused_slots()[:2]
        ranges = (0, low - 1, low + 1, high - 1, high + 1, SLOTS - 1)
        expect_ok(node.ask("CLUSTER", "ADDSLOTSRANGE", *map(str, ranges)))
        expect_ok(node.ask("CLUSTER", "SET-CONFIG-EPOCH", "1"))
        for epoch, (voter, slot) in enumerate(zip(self.voters, (low, high)), 2):
            expect_ok(voter.ask("CLUSTER", "ADDSLOTS", str(slot)))
            expect_ok(voter.ask("CLUSTER", "SET-CONFIG-EPOCH", str(epoch)))
        members: list[Node | Peer] = [node, *peers]
        for i, peer in enumerate(peers, 1):
            for other in members[:i]:
                expect_ok(other.ask("CLUSTER", "MEET", address, str(peer.port)))

        def is_ok(member: Node | Peer) -> bool:
            return (fields(member.ask("CLUSTER", "INFO"))["cluster_state"] == "ok"
                    and len(re.findall(r"\bmaster\b.* connected", member.ask("CLUSTER", "NODES"))) == 4)

        wait_for("the nodes have met", lambda: all(map(is_ok, members)))

    def await_copy(self, primary: Node | Peer, replica: Node | Peer) -> float:
        """Returns the seconds until the replica has all writes, and checks its data."""
        def has_all() -> bool:
            offset = int(fields(primary.ask("INFO", "replication"))["master_repl_offset"])
            info = fields(replica.ask("INFO", "replication"))
            return info.get("master_link_status") == "up" and int(info["slave_repl_offset"]) >= offset

        seconds = wait_for("the replica has all writes", has_all)
        digest = primary.ask("DEBUG", "DIGEST")
        if not re.fullmatch(r"[0-9a-f]{40}", digest) or replica.ask("DEBUG", "DIGEST") != digest:
            raise Failure(f"the replica's data differ from the primary's, whose digest is {digest}")
        return seconds

    def lag(self) -> int:
        """The bytes of the stream that the replica on the other machine has not applied."""
        applied = int(self.peer.info("replication")["slave_repl_offset"])
        return int(fields(self.node.ask("INFO", "replication"))["master_repl_offset"]) - applied

    def replicate(self) -> None:
        node, threads = self.node, client_threads(self.node, self.count)
        alone = measure(node, "set", 16, threads, self.args.seconds)
        expect_ok(self.peer.ask("CLUSTER", "REPLICATE", node.ask("CLUSTER", "MYID")))
        seconds = self.await_copy(node, self.peer)
        self.report.say(f"  full sync of {int(node.ask('DBSIZE')):,} keys: {seconds:.2f} s; the data are equal")
        with ThreadPoolExecutor(1) as pool:
            load, lag = pool.submit(measure, node, "set", 16, threads, self.args.seconds), 0
            while not load.done():
                lag = max(lag, self.lag())
                time.sleep(0.1)
        beside = load.result()
        seconds = self.await_copy(node, self.peer)
        again = int(fields(node.ask("INFO", "stats"))["sync_full"]) - 1
        for words, (rate, _, _, capacity) in (("without", alone), ("with", beside)):
            self.report.say(f"  pipelined SET {words} the replica: {rate:,.0f} requests/s; "
                            f"{capacity:,.0f} at 100 % busy")
        self.report.say(f"  the replica lagged by up to {lag / 1e6:.1f} MB, needed {again} further full syncs, "
                        f"and caught up in {seconds:.2f} s; the data are equal")

    def fail_over(self) -> None:
        """One client writes to the primary, and another one tries the replica every millisecond."""
        node, peer = self.node, self.peer
        own, theirs = node.ask("CLUSTER", "MYID"), peer.ask("CLUSTER", "MYID")
        wait_for("the replica may be elected", lambda: int(peer.info("cluster")["cluster_token_received"]) and all(
            theirs in member.ask("CLUSTER", "REPLICAS", own) for member in self.voters))
        written, probed = f"{node.folder}/written", f"{node.folder}/probed"
        with repeating([*node.remote("redis-cli"), "--no-auth-warning"], written, "INCR", COUNTER) as writer, \
                repeating(peer.cli, probed, "-i", str(PROBE_S), "SET", PROBE, "1"):
            node.process.kill()
            served = wait_for("the replica takes a write", lambda: "OK" in read(probed).split(), every=PROBE_S)
            wait_for("the client of the killed node is reset", lambda: writer.poll() is not None, COMMAND_S)
        node.process.wait()
        info = peer.info("cluster")
        steps = ", ".join(f"{step} {info[f'failover_last_{step}_ms']}" for step in STEPS)
        acknowledged = [int(line) for line in read(written).splitlines() if line.isdigit()]
        if not acknowledged:
            raise Failure(f"no write was acknowledged: {read(written)[:200]}")
        lost = acknowledged[-1] - int(peer.ask("GET", COUNTER) or 0)
        self.report.say(f"  kill -9: the replica took a write after {served * 1000:.0f} ms; cause "
                        f"{info['failover_last_cause']}; steps in ms: {steps}")
        if info["failover_last_cause"] != "crash_notice":
            raise Failure("the replica was not elected on the keeper's notice of the crash")
        if lost > 0:
            raise Failure(f"{lost} acknowledged writes were lost")
        self.report.say("  the client was reset, and no acknowledged write was lost")

    def rejoin(self) -> None:
        keepers = re.findall(r"the keeper is process (\d+)", self.node.log())
        began = time.monotonic()
        self.node.start(nic_command(self.args, self.count), DIRECTIVES)
        refused = wait_for("the keeper leaves", lambda: not any(map(is_running, keepers)))
        self.node.await_ready()
        await_link(self.node)
        ready = time.monotonic() - began
        seconds = ready + self.await_copy(self.peer, self.node)
        self.report.say(f"  restart: silent for {ready - refused:.2f} s, ready after {ready:.2f} s, and a replica "
                        f"in sync after {seconds:.2f} s; the data are equal")


def try_shard(report: Report, args: argparse.Namespace, count: int) -> None:
    with started(report, nic_command(args, count), args.port, DIRECTIVES) as node, contextlib.ExitStack() as stack:
        await_link(node)
        node.use_client(shlex.split(args.client))
        address = address_of_client(node)
        peers = [stack.enter_context(peer_started(node, args.peer, address, args.port + i, DIRECTIVES))
                 for i in (1, 2, 3)]
        shard = Shard(report, args, count, node, peers)
        shard.form(address)
        shard.replicate()
        shard.fail_over()
        shard.rejoin()
