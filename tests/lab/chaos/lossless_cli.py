"""Injects random faults into a live shard with sync-replication, and checks that
the clients' history is strictly serializable for each slot.

The shard has a primary and two replicas. Redis 7.0 and Valkey 9.1 are the other two voters. Members
are killed, restarted empty or from old files, frozen, cut off in one or both directions, and sent
CLUSTER FAILOVER, FORCE and BUMPEPOCH. Writes must go on during a single fault, also if that comes
within 1 s of the end of a cut or freeze. The shard must recover by itself after each episode.
tests/history describes the workload and the checker.

Full coverage is required, and the other voters fail while long scripts run. A new shard of two
nodes gets its first slots by MIGRATE or by atomic migration, while primaries are killed, and gives
them back. Each round of episodes has every kind of fault.

The history is checked once a minute, and as a whole at the end. The seed selects the faults, but
not their exact timing.

--always gives the nodes appendfsync always instead of sync-census yes. Any number of members are
then killed together.

--off injects the same faults without sync-replication. That run must lose acknowledged writes, or
else the faults would prove nothing.

--silences runs other faults, with cluster-shard-timeout 100 and the default node timeout: primaries
are frozen, cut off or killed with their keepers, or pause for about that time. The cluster is one
shard of three, or two pairs with arbiters.

--set runs a replica set, whose members also lose their folders. Its history must be strictly
serializable as a whole. The keys of a transaction or script are in different slots, and every second
minute has FLUSHALL. At times the primary can send only 100 Mbit/s, and gets values and messages of
up to 15 MB. That alone must cause no election, and their sender must get no error. The nodes keep
their default timeouts, so --timeout changes only the waits.

--address gives the set a service address. All clients use only that, from three machines. A machine's
neighbour entry may stay with a primary that is replaced, and a primary's host may thaw with requests
in its queue after its successor has taken writes. With --silences it gives the first shard a service
address, and more clients there.

Needs root, /dev/net/tun, build/release (scripts/build) and the stock servers (scripts/install-deps
--all). It removes everything that it created.
Exit status: 0 on success. Otherwise 1, and the logs and the history are kept in build/.
"""
from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import sys
import time
from collections.abc import Iterator

from lab import Down, Missing, check
from lab.chaos.address_faults import faulty_address
from lab.chaos.lossless import MEMBERS, NEW_MEMBERS, Shard, create_cluster
from lab.chaos.new_shard import NewShard
from lab.chaos.set_faults import faulty_set
from lab.chaos.silences import LAYOUTS, TIMEOUT_MS, ShardAtAddress, SilentShard
from lab.chaos.workload import Workload
from lab.silent_host import watched

ROOT = pathlib.Path(__file__).resolve().parents[3]
CHECK_EVERY_S = 60


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/lab chaos-lossless", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="duration of the faults (60)")
    parser.add_argument("--seed", type=int, default=int(time.time()) & 0xffffff,
                        help="default: from the clock; it is printed")
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--off", action="store_true", help="run without sync-replication")
    kind.add_argument("--always", action="store_true", help="run with appendfsync always")
    kind.add_argument("--silences", choices=LAYOUTS, help="let the primaries of this cluster fall silent")
    parser.add_argument("--set", action="store_true", help="run a replica set; --always may be added")
    parser.add_argument("--address", action="store_true", help="with --set or --silences: clients use a service address")
    parser.add_argument("--lcores", type=int, choices=(1, 2, 3), default=2,
                        help="data lcores of each member (2)")
    parser.add_argument("--kernel", action="store_true",
                        help="the members use the kernel's sockets instead of taps, and one data lcore")
    parser.add_argument("--pause", type=float, default=20, metavar="MS",
                        help="mean pause between two operations of a client (20)")
    parser.add_argument("--timeout", type=float, default=1, metavar="SECONDS",
                        help="cluster-node-timeout; all waits grow with it. Raise it on a busy machine (1)")
    options = parser.parse_args()
    if options.set and (options.off or options.silences):
        parser.error("--set excludes --off and --silences")
    if options.address and (options.kernel or not (options.set or options.silences)):
        parser.error("--address needs --set or --silences, and excludes --kernel")
    return options


def judge(shard: Shard | SilentShard, groups: list[int]) -> str:
    linearizable, output = shard.workload.judge(groups, shard.final_values(groups),
                                                shard.lab.path("history", "log"))
    check(linearizable or not shard.mode, output)
    return output.splitlines()[-1]


def run(shard: Shard | SilentShard, seconds: float) -> None:
    begun = time.monotonic()
    while (left := begun + seconds - time.monotonic()) > 0:
        until = time.monotonic() + min(left, CHECK_EVERY_S)
        shard.workload.start()
        shard.settle()
        shard.episode()
        while time.monotonic() < until:
            shard.episode()
        shard.workload.stop()
        summary = judge(shard, shard.workload.groups)
        print(f"{time.monotonic() - begun:5.0f} s: {summary}", flush=True)
    summary = judge(shard, list(shard.workload.history))
    print(", ".join(f"{count} {kind}" for kind, count in sorted(shard.counts.items())))
    for occasion, outage_s in shard.longest_outages.items():
        print(f"longest outage after {occasion}: {outage_s:.1f} s")
    print(f"whole history of {time.monotonic() - begun:.0f} s: {summary}")
    check(shard.mode or not re.search(r", 0 of them lost", summary),
          "no write was lost without the mode, so these faults prove nothing")


def keep_logs(shard: Shard | SilentShard, seed: int) -> pathlib.Path:
    kept = ROOT / "build" / f"chaos-lossless-{seed}"
    shutil.rmtree(kept, ignore_errors=True)
    kept.mkdir(parents=True)
    for path in pathlib.Path(shard.lab.folder).iterdir():
        if path.suffix in (".log", ".conf"):
            shutil.copy(path, kept)
    for who in (who for who in shard.workload.members if who != 0):
        with contextlib.suppress(Down):
            (kept / f"{who}.info").write_bytes(shard.lab.ask(who, "INFO", "replication", seconds=1))
    return kept


@contextlib.contextmanager
def shard_of(options: argparse.Namespace) -> Iterator[Shard | SilentShard]:
    if options.silences:
        with watched(LAYOUTS[options.silences], TIMEOUT_MS, "--idle-mode", "adaptive") as site:
            yield (ShardAtAddress if options.address else SilentShard)(site, options.pause / 1000, options.seed)
        return
    if options.set:
        faulty = faulty_address if options.address else faulty_set
        with faulty(options.always, options.pause / 1000, options.seed, options.timeout) as members:
            yield members
        return
    mode = not options.off
    with create_cluster(mode, options.always, options.timeout) as lab:
        workload = Workload(lab, MEMBERS + NEW_MEMBERS, options.pause / 1000)
        shard = Shard(lab, mode, workload, options.seed, options.timeout)
        if mode:
            new = NewShard(shard)
            shard.strikes += [new.add_by_keys, new.add_atomically]
        if options.always:
            shard.strikes.append(shard.power_failure)
        shard.form()
        yield shard


def main() -> int:
    options = arguments()
    os.environ["POLLIS_SHAPE"] = "kernel" if options.kernel else ("one", "two", "three")[options.lcores - 1]
    mode = not options.off
    print(f"chaos-lossless: seed {options.seed}, sync-replication {'yes' if mode else 'no'}, "
          f"shape {os.environ['POLLIS_SHAPE']}", flush=True)
    with shard_of(options) as shard:
        try:
            run(shard, options.seconds)
        except AssertionError as error:
            print(f"chaos-lossless: FAILED: {error}\nlogs: {keep_logs(shard, options.seed)}")
            return 1
    print("chaos-lossless: ok")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Missing as missing:
        print(f"chaos-lossless: {missing}")
        sys.exit(Missing.EXIT_STATUS)
    except KeyboardInterrupt:
        sys.exit("chaos-lossless: interrupted; all nodes were stopped")
