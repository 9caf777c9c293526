"""Measures pollis-backup on three shards, with --megabytes of data and with a tenth of that.

  pause    A client increments a counter on each shard in turn, while --rounds backups are taken. The
           table has the median of the pauses that the tool reports, for Pollis and for Valkey 9.1.
  restore  The last backup of Pollis is restored into three empty shards. A full sync of the same keys
           is timed with a new replica for each shard: in turn, as the tool takes the files, and all at
           once. The memory is the peak of the tool or of a temporary node, beside the largest
           used_memory of a shard.
  members  The time in which a backup finds and checks the shards of --members mock nodes, beside that
           of pollis-status.

The values are random strings of --value-size bytes. All servers use the kernel's sockets.

Needs root, Valkey 9.1 (scripts/install-deps --all), and three times --megabytes of memory and of
disk. Exit status: 1 if a key was lost, 2 if a target was missed.
"""
from __future__ import annotations

import argparse
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import tempfile
import time
from typing import NamedTuple

from lab import ROOT, Cluster, Connection, Who, check, fields, stock, wait_until
from lab.background import running
from lab.backup import TOOL_S, Counters, MockMembers, even_ranges, start_tool, tool
from lab.measure.header import print_header, say_verdict
from lab.migration import OPTIONS, VALKEY, tag_in

SHARDS = 3
KEYS_PER_TAG = 500
FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, ARGV[2]) end"
PAUSE_GROWTH_MAX = 2
LINEAR_SLACK = 1.25
MEMORY_SLACK = 1.25
SYNCS_MAX = 3
STATUS_RUNS_MAX = 10


class Restored(NamedTuple):
    seconds: float
    sync_seconds: float
    parallel_sync_seconds: float
    peak_mb: float
    shard_mb: float


def fill(lab: Cluster, ranges: dict[Who, tuple[int, int]], keys: int, value_size: int) -> None:
    value = os.urandom(value_size)
    for who, slots in ranges.items():
        with Connection(lab.address(who), TOOL_S) as node:
            for number in range(1, 1 + max(keys // SHARDS // KEYS_PER_TAG, 1)):
                node.call("EVAL", FILL, 1, tag_in(*slots, number), KEYS_PER_TAG, value)


def measure_pause(is_pollis: bool, megabytes: int, options: argparse.Namespace) -> tuple[float, int]:
    """Returns milliseconds, and the number of keys. The last backup stays in the folder "backup"."""
    ours = SHARDS if is_pollis else 0
    with Cluster(ours, SHARDS - ours, [*OPTIONS, "--rdbcompression", "no"], version=VALKEY) as lab:
        lab.form(ranges := even_ranges(lab.everybody()))
        fill(lab, ranges, megabytes * 1000000 // options.value_size, options.value_size)
        pauses, counters = [], Counters(lab, ranges, pause_s=0.001)
        counters.turn()
        with running(counters):
            for _ in range(options.rounds):
                shutil.rmtree("backup", ignore_errors=True)
                pauses.append(float(re.findall(r"paused for (\S+) ms", tool("save", lab.endpoint(lab.everybody()[0]), "backup"))[0]))
        return statistics.median(pauses), sum(lab.ask(who, "DBSIZE") for who in ranges)


def time_syncs(lab: Cluster, primary_of: dict[Who, Who]) -> float:
    began = time.monotonic()
    for replica, primary in primary_of.items():
        lab.replicate(primary, replica)
    wait_until(lambda: all("master_link_status:up" in lab.text(who, "INFO", "replication") for who in primary_of), "the syncs end", TOOL_S, every=0.02)
    return time.monotonic() - began


def measure_restore(keys: int) -> Restored:
    with Cluster(3 * SHARDS, options=[*OPTIONS, "--repl-diskless-load", "on-empty-db"]) as lab:
        primaries, replicas = lab.everybody()[:SHARDS], lab.everybody()[SHARDS:]
        lab.form(even_ranges(primaries))
        began = time.monotonic()
        with start_tool("restore", "--quiet", lab.endpoint(1), "backup") as process:
            _, status, usage = os.wait4(process.pid, 0)
            seconds = time.monotonic() - began
            check(status == 0, lambda: process.communicate()[0])
        check(sum(lab.ask(who, "DBSIZE") for who in primaries) == keys, "all keys are restored")
        shard = max(int(fields(lab.text(who, "INFO", "memory"))["used_memory"]) for who in primaries)
        in_turn = sum(time_syncs(lab, {replica: primary}) for replica, primary in zip(replicas, primaries))
        at_once = time_syncs(lab, dict(zip(replicas[SHARDS:], primaries)))
        return Restored(seconds, in_turn, at_once, usage.ru_maxrss * 1024 / 1e6, shard / 1e6)


def measure_members(count: int) -> tuple[float, float]:
    """Returns the seconds of pollis-backup and of pollis-status. The backup stops at its folder, which is not empty."""
    with MockMembers(count) as mocks, tempfile.TemporaryDirectory() as folder, tempfile.NamedTemporaryFile(dir=folder):
        began = time.monotonic()
        check("is not empty" in tool("save", mocks.endpoints[0], folder, status=1), "the backup has found its shards")
        between = time.monotonic()
        subprocess.run([f"{ROOT}/app/tools/monitoring/pollis-status", "--timeout", "60", mocks.endpoints[0]], check=True, stdout=subprocess.DEVNULL)
        return between - began, time.monotonic() - between


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1000, help="of the values (1000)")
    parser.add_argument("--value-size", type=int, default=1000, help="in bytes (1000)")
    parser.add_argument("--rounds", type=int, default=5, help="backups of each cluster (5)")
    parser.add_argument("--members", type=int, default=1000, help="mock nodes (1000)")
    options = parser.parse_args()
    os.environ["POLLIS_SHAPE"] = "kernel"
    print_header(stock.find(VALKEY).server)
    print(f"\n{'MB':>6}{'keys':>10}{'pause, ms':>11}{'Valkey':>8}{'restore, s':>12}{'full sync':>11}{'at once':>9}{'memory, MB':>12}{'a shard':>9}")
    rows = []
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        for megabytes in options.megabytes // 10, options.megabytes:
            valkey, _ = measure_pause(False, megabytes, options)
            pause, keys = measure_pause(True, megabytes, options)
            run = measure_restore(keys)
            rows.append((pause, valkey, run))
            print(f"{megabytes:6}{keys:10}{pause:11.1f}{valkey:8.1f}{run.seconds:12.2f}{run.sync_seconds:11.2f}"
                  f"{run.parallel_sync_seconds:9.2f}{run.peak_mb:12.0f}{run.shard_mb:9.0f}", flush=True)
    (small_pause, _, small), (pause, valkey, large) = rows
    finding, status = measure_members(options.members)
    print(f"\n{options.members} mock nodes: the backup finds its shards in {finding:.2f} s, and pollis-status takes {status:.2f} s\n")
    ratios = [("the pause, to Valkey's", pause / valkey, 1), ("the pause, to that with a tenth", pause / small_pause, PAUSE_GROWTH_MAX),
              ("the restore, to that of a tenth", large.seconds / small.seconds, 10 * LINEAR_SLACK),
              ("its memory, to a shard's", large.peak_mb / large.shard_mb, MEMORY_SLACK),
              ("the restore, to the full syncs in turn", large.seconds / large.sync_seconds, SYNCS_MAX),
              ("finding the shards, to pollis-status", finding / status, STATUS_RUNS_MAX)]
    verdicts = [say_verdict(ratio <= most, f"{what}: {ratio:.2f}; wanted: at most {most:g}") for what, ratio, most in ratios]
    return 0 if all(verdicts) else 2
