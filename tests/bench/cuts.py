"""Prints how soon a shard has recovered after a cut, a killed container, and SIGTERM.

cluster-shard-timeout is 1000, and the node timeout is the default. Each part runs on taps, on the
kernel's sockets, and on those without the option TCP_RTO_MAX_MS of Linux 6.15 (old). The parts
mostly sleep, so the three run side by side.

  replica   A replica of a synchronous shard of three is cut off for 7, 14 and 28 s, under writes.
            1 s after the cut has ended, the other replica is killed. The figure is the time until
            the next write. Its limit is twice that of the kill alone, plus 0.5 s.
  primary   The same, but the primary is killed.
  switch    All links of that shard lose their packets (silent) or their carrier (down), for 8 and
            14 s. The figure is the time from their return to the next write. The limit is 1.5 s.
  kills     An asynchronous primary is killed with its keepers 20 times, while a client publishes
            at its replica, and gets SIGTERM 5 times. The limit for the next write is 1.5 s.
  reject    With default settings, a firewall rejects that primary's links for 2 s. The figure is
            the number of elections.
"""
from __future__ import annotations

import argparse
import concurrent.futures
import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from lab import Cluster, Connection, Down, Refusal, drivers, keeper, wait_until
from lab.background import Repeating, running
from lab.cuts import OLD_KERNEL, rejecting
from lab.detector import PRIMARY, REPLICA, TAG, await_watched, watched_shard
from lab.measure.header import print_header
from lab.network import isolate
from lab.silent_host import ONE, Site, watched

TIMEOUT_MS = 1000
STACKS = {"taps": ("one", ()), "sockets": ("kernel", ()), "old": ("kernel", OLD_KERNEL)}
IDLE = ("--idle-mode", "adaptive")
CUTS_S, SWITCH_S = (7, 14, 28), (8, 14)
SECOND_FAILURE_S, REJECT_S = 1, 2
REST_S = 2.5  # a node consents only 2 s after its start
LIMIT_S = 1.5
KILLS, SIGTERMS = 20, 5
ATTEMPT_S = 0.1

Prefix = Sequence[str]


class Row(NamedTuple):
    name: str
    figure: float
    limit: float | None


def await_write(lab: Cluster, nodes: Sequence[int], since: float) -> float:
    """Each attempt has a new connection, so that the client's own backoff is not measured."""
    def write() -> bool:
        for who in nodes:
            with contextlib.suppress(Down, Refusal):
                return bool(lab.ask(who, "INCR", f"{TAG}n", seconds=ATTEMPT_S))
        return False

    wait_until(write, "a write is acknowledged", 90, every=0.005)
    return time.monotonic() - since


def forget_neighbours(lab: Cluster) -> None:
    """The client's kernel would wait for its own next ARP request."""
    lab.space.ip("neighbour", "flush", "all")


def second_failure(site: Site, cut_s: float, role: int) -> float:
    """role: the victim's place among the primary and its replicas."""
    time.sleep(REST_S)
    lab, roles = site.lab, site.settle()
    victim, absent = roles[role], roles[2]
    if cut_s > 0:
        with site.fault("cut", absent):
            time.sleep(cut_s)
        forget_neighbours(lab)
        time.sleep(SECOND_FAILURE_S)
    struck = time.monotonic()
    lab.kill(victim)
    pause_s = await_write(lab, [who for who in roles if who != victim], struck)
    lab.start(victim)
    site.shard.recovers()
    site.settle()
    return pause_s


def cut_rows(name: str, role: int) -> Callable[[Prefix], Iterator[Row]]:
    def rows(prefix: Prefix) -> Iterator[Row]:
        with watched(ONE, TIMEOUT_MS, *IDLE, prefix_command=prefix) as site, site.shard.load():
            alone_s = second_failure(site, 0, role)
            yield Row(f"{name} killed, no cut", alone_s, None)
            for cut_s in CUTS_S:
                yield Row(f"{name} killed after a cut of {cut_s} s", second_failure(site, cut_s, role),
                          2 * alone_s + 0.5)

    return rows


def switch_rows(prefix: Prefix) -> Iterator[Row]:
    def set_links(*words: str) -> None:
        for who in site.shard.members:
            site.lab.space.ip("link", "set", site.lab.network.wire(who), *words)

    faults = {"silent": (("master", "cut"), ("master", "br0")), "down": (("down",), ("up",))}
    with watched(ONE, TIMEOUT_MS, *IDLE, prefix_command=prefix) as site, site.shard.load():
        for how, (begin, end) in faults.items():
            for seconds in SWITCH_S:
                time.sleep(REST_S)
                roles = site.settle()
                set_links(*begin)
                time.sleep(seconds)
                set_links(*end)
                ended = time.monotonic()
                forget_neighbours(site.lab)
                yield Row(f"all links {how} for {seconds} s", await_write(site.lab, roles, ended), LIMIT_S)
                site.shard.recovers()


def end_primary(lab: Cluster, primary: int, replica: int, how: signal.Signals) -> float:
    def publish() -> None:
        publisher.call("PUBLISH", "channel", "message")
        time.sleep(0.002)

    await_watched(lab, primary, replica)
    pid = lab.processes[primary].pid
    keepers = wait_until(lambda: keeper.keepers_of(pid), "the node has its keepers")
    with Connection(lab.address(replica), 20) as publisher, running(Repeating(publish)):
        time.sleep(REST_S)
        struck = time.monotonic()
        for each in (*keepers, pid) if how == signal.SIGKILL else (pid,):
            os.kill(each, how)
        pause_s = await_write(lab, [replica], struck)
    lab.recover("kill", primary)
    return pause_s


def kill_rows(prefix: Prefix) -> Iterator[Row]:
    with watched_shard(TIMEOUT_MS, IDLE, prefix_command=prefix) as lab:
        primary, replica = PRIMARY, REPLICA
        for how, count in ((signal.SIGKILL, KILLS), (signal.SIGTERM, SIGTERMS)):
            pauses_s = []
            for _ in range(count):
                pauses_s.append(end_primary(lab, primary, replica, how))
                primary, replica = replica, primary
            yield Row(f"the worst of {count} {how.name}s", max(pauses_s), LIMIT_S)


def reject_rows(prefix: Prefix) -> Iterator[Row]:
    with watched_shard(0, IDLE, prefix_command=prefix) as lab:
        before = int(lab.info(REPLICA)["cluster_current_epoch"])
        with rejecting(lab, PRIMARY):
            time.sleep(REJECT_S)
        time.sleep(REST_S)
        await_watched(lab, PRIMARY, REPLICA)
        yield Row("elections after a reject rule", int(lab.info(REPLICA)["cluster_current_epoch"]) - before, 0)


PARTS = {"replica": cut_rows("replica", 1), "primary": cut_rows("primary", 0), "switch": switch_rows,
         "kills": kill_rows, "reject": reject_rows}


def measure(part: str, stack: str) -> list[Row]:
    """Runs in a process of its own, which gives it its own namespaces."""
    os.environ["POLLIS_SHAPE"], prefix = STACKS[stack]
    isolate()
    return [row._replace(name=f"{row.name}, {stack}") for row in PARTS[part](prefix)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART")
    parser.add_argument("--stacks", nargs="+", choices=STACKS, default=STACKS, metavar="STACK")
    options = parser.parse_args()
    print_header()
    os.environ[drivers.SWITCH] = "1"
    misses = []
    print(f"{'seconds':48}{'figure':>8}{'limit':>8}", flush=True)
    with concurrent.futures.ProcessPoolExecutor(len(options.stacks)) as pool:
        for part in options.only:
            for job in [pool.submit(measure, part, stack) for stack in options.stacks]:
                for row in job.result():
                    print(f"{row.name:48}{row.figure:8.2f}{'-' if row.limit is None else f'{row.limit:.2f}':>8}", flush=True)
                    misses += [row.name] if row.limit is not None and row.figure > row.limit else []
    print(f"NOT MET: {'; '.join(misses)}" if misses else "ok: no row has missed a limit")
    return 1 if misses else 0
