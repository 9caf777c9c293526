"""Compares the cost of replication in Pollis and redis-server: the rate of a full
sync, and client latency during a snapshot.

usage: scripts/bench sync [--keys N] [--seconds S] [--rounds N] [--realtime]
                          [--only rate|snapshot|slow|reshard|keep-up] [--stock VERSION]

  rate      keys per second of a full sync of --keys keys with 64 B values (1 M): two Pollis nodes
            over a net_vhost/net_virtio_user pair; two redis-servers over loopback. From PSYNC, or
            REPLICAOF, until the link is up.
  snapshot  p99 and p99.9 of 16 clients, GET and SET at a rate that both can serve, in turn without
            and with BGSAVE one after another; the keys and one hash of --keys / 2 fields. The node
            is on a tap, redis-server on loopback. For Pollis, also the duration of turns that
            worked on a snapshot (INFO snapshot_turns: without the driver's time, and without turns
            that the kernel interrupted), and the memory that the snapshot needed.
  slow      a full sync of --megabytes (1000) to a redis-server and to a Pollis node over wires of
            200 Mbit/s each, while 5 MB/s are written to the primary, which is a redis-server first
            and then Pollis. Prints the time, the number of full syncs, and the primary's memory.
            client-output-buffer-limit is "replica 1gb 512mb 60": with the default, both servers
            disconnect a replica that is still loading.
  reshard   redis-cli --cluster reshard of 1000 slots, most of them empty, among three redis-servers
            and among three Pollis nodes with one and three data lcores; nodes.conf in memory, then
            on the disk of the folder for temporary files.
  keep-up   a Pollis primary with one data lcore is written to as fast as its clients can, for
            --seconds, and a Pollis replica with one, two and four follows: writes a second at
            both, and how long all lcores of the replica were paused to apply commands.

--stock VERSION is the baseline that the tables call redis-server: redis-7.0 (the default),
redis-7.4, redis-8.8 or valkey-9.1.

Server on core 1, the rest on core 0 (slow, reshard, keep-up: anywhere). --realtime: all under
SCHED_RR, with Pollis sleeping when idle, for a machine that has other work. Needs
root, /dev/net/tun, hugepages and redis-server.
"""
from __future__ import annotations

import argparse
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from typing import TYPE_CHECKING

from lab import BUILD, NODE_IP, PORT, Hugepages, Node, Processes, RedisServer, check, stock, wait_until
from lab.background import Background
from lab.process import READY, REALTIME, Process, await_line
from lab.vhost import Link, node_command, shard_options

if TYPE_CHECKING:
    import redis

IPS = ("10.79.0.1", "10.79.0.2")
RATE = 10000  # requests per second of all clients
FIELDS_AT_ONCE = 500


# ---- rate ----

def our_rate(folder: str, keys: int) -> float:
    def start(i: int, device: str, file: str) -> Process:
        return processes.start(f"node{i}", node_command(device, megabytes, *shard_options(folder, IPS[i], IPS), "--rx-mbufs", 16384,
                                                        "--dbfilename", file, ip=f"{IPS[i]}/24", core=1 - i))

    def time_of(line: str, node: Process) -> float:
        await_line(node, processes.logs[node], line, seconds=120, every=0.002)
        return time.monotonic()

    megabytes = 512 + keys * 400 // 1000000
    with Hugepages(2 * megabytes), Processes() as processes:
        link = Link(processes.folder)
        primary = start(0, link.vhost(), "keys.rdb")
        time_of(READY, primary)
        replica = start(1, link.virtio(), "none.rdb")
        begun = time_of("asks for synchronization", primary)
        return keys / (time_of("Finished with success", replica) - begun)


def stock_rate(folder: str, keys: int, version: str) -> float:
    primary = RedisServer(folder, "--dbfilename", "keys.rdb", "--repl-diskless-sync-delay", "0", version=version)
    with primary as one, RedisServer(folder, "--dbfilename", "none.rdb", "--repl-diskless-load", "on-empty-db", version=version) as other:
        check(one.dbsize() == keys, "keys")
        begun = time.monotonic()
        other.execute_command("REPLICAOF", "127.0.0.1", primary.port)
        wait_until(lambda: other.info("replication")["master_link_status"] == "up", "the link is up", 120, every=0.005)
        return keys / (time.monotonic() - begun)


def rate(options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder:
        with RedisServer(folder, "--dbfilename", "keys.rdb") as maker:
            maker.execute_command("DEBUG", "POPULATE", options.keys, "key", 64)
            maker.save()
        ours, theirs = [], []
        for _ in range(options.rounds):
            ours.append(our_rate(folder, options.keys))
            theirs.append(stock_rate(folder, options.keys, options.stock))
    best = max(ours), max(theirs)
    print(f"{'whole sync, keys/s':<24} {best[0]:>10.0f} {best[1]:>12.0f}   {best[0] / best[1]:.2f} times", flush=True)


# ---- snapshot ----

class Saver(Background):
    """BGSAVE after BGSAVE; how much memory was used at most meanwhile."""

    def __init__(self, client: redis.Redis) -> None:
        super().__init__(pause_s=0.01)
        self.client, self.count, self.most = client, 0, 0

    def turn(self) -> None:
        if not self.client.info("persistence")["rdb_bgsave_in_progress"]:
            self.client.bgsave()
            self.count += 1
        self.most = max(self.most, self.client.info("memory")["used_memory"])


def load_of(address: str, options: argparse.Namespace) -> dict[str, float]:
    prefix = REALTIME if options.realtime else ()
    argv = ["taskset", "-c", "0", f"{BUILD}/app/bench/pollis-bench-sockets", "--server", address, "--json", "--quiet", "--connections", "16",
            "--rate", str(RATE), "--mix", "9:1", "--keys", str(options.keys), "--seconds", str(options.seconds)]
    out = subprocess.run([*prefix, *argv], capture_output=True, text=True, timeout=120, check=False)
    check(out.returncode == 0, f"the clients of {address}: {out.stderr[-1000:]}")
    return json.loads(out.stdout)


def turns(client: redis.Redis) -> dict[str, int]:
    """How many turns were shorter than each limit."""
    text = client.execute_command("INFO", "dpdk")
    line = text["snapshot_turns"] if isinstance(text, dict) else re.findall(r"snapshot_turns:(.*)", text.decode())[0]
    return line if isinstance(line, dict) else {name: int(count) for name, count in (pair.split("=") for pair in line.split(","))}


def beside(name: str, client: redis.Redis, address: str, options: argparse.Namespace) -> None:
    """(p99, p99.9) without and with snapshots, memory, saves."""
    subprocess.run([f"{BUILD}/app/bench/pollis-bench-sockets", "--server", address, "--quiet", "--load-only", "--connections", "16", "--keys",
                    str(options.keys)], capture_output=True, timeout=300, check=True)
    for first in range(0, options.keys // 2, FIELDS_AT_ONCE):
        client.hset("large", mapping={f"field:{i}": f"value of {i}" for i in range(first, first + FIELDS_AT_ONCE)})
    used = client.info("memory")["used_memory"]
    quiet, saving, saves, extra = [], [], 0, 0
    for _ in range(options.rounds):
        quiet.append(load_of(address, options))
        saver = Saver(client)
        saver.start()
        saving.append(load_of(address, options))
        saver.stop()
        saves += saver.count
        extra = max(extra, saver.most - used)
        wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "the last snapshot ends", 600)
    extra += client.info("persistence").get("rdb_last_cow_size", 0)
    for field in ("p99_us", "p999_us"):
        before, during = (statistics.median(run[field] for run in runs) for runs in (quiet, saving))
        print(f"{name:<13} {field:<8} {before:>9.0f} us, while saving {during:>9.0f} us   {during / before:.2f} times", flush=True)
    print(f"{name:<13} {saves} snapshots, at most {extra / (1 << 20):.1f} MB more memory than before", flush=True)


def snapshot(options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder:
        idle, prefix = ("adaptive", REALTIME) if options.realtime else ("busy", ())
        with Node("--dir", folder, "--idle-mode", idle, memory=1024 + options.keys * 500 // 1000000, prefix_command=prefix) as lab:
            client = lab.redis()
            beside("pollis", client, f"{NODE_IP}:{PORT}", options)
            print(f"{'':<13} turns with a share in a snapshot: {turns(client)}", flush=True)
        server = RedisServer(folder, version=options.stock)
        with server as client:
            os.sched_setaffinity(server.process.pid, {1})
            if options.realtime:
                os.sched_setscheduler(server.process.pid, os.SCHED_RR, os.sched_param(5))
            beside("redis-server", client, f"127.0.0.1:{server.port}", options)


# ---- slow ----

def slow(options: argparse.Namespace) -> None:
    from lab.measure.slow_sync import measure
    for primary, replicas in (("r1", (1, "r2")), (1, (2, "r1"))):
        print(measure(primary, replicas, options.megabytes, mbit=200, write_mb_s=5, version=options.stock).line(), flush=True)


# ---- reshard ----

def reshard(options: argparse.Namespace) -> None:
    from lab.measure.move_slots import measure
    prefix = REALTIME if options.realtime else ()
    for place in ("memory", "disk"):
        seconds = {kind: measure(kind, options.rounds, place == "disk", list(prefix), options.stock) for kind in ("stock", "one", "three")}
        print(f"{f'1000 slots, {place}':<22} redis-server {seconds['stock']:.2f} s; " +
              ", ".join(f"{kind} {seconds[kind]:.2f} s ({seconds[kind] / seconds['stock']:.1f} times)" for kind in ("one", "three")), flush=True)


# ---- keep-up ----

def keep_up(options: argparse.Namespace) -> None:
    from lab.measure.keep_up import measure
    for lcores in (1, 2, 4):
        print(measure(lcores, options.seconds).line(), flush=True)


def main() -> None:
    os.environ.setdefault("POLLIS_LCORES", "0@0,1@1")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1000000)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--realtime", action="store_true")
    parser.add_argument("--only", choices=("rate", "snapshot", "slow", "reshard", "keep-up"))
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--stock", choices=stock.VERSIONS, default=stock.DEBIAN, metavar="VERSION")
    wanted = parser.parse_args()
    for name, part in (("rate", rate), ("snapshot", snapshot), ("slow", slow), ("reshard", reshard), ("keep-up", keep_up)):
        if wanted.only in (None, name):
            part(wanted)
