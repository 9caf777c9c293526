"""Measures Pollis, redis-server, Valkey and the limit of the wire in one run, and prints a table.

usage: scripts/bench [--quick] [--json FILE] [--rounds N] [--seconds S] [--only TEXT] [--realtime]
                     [--against BINARY] [--stock VERSION]
       scripts/bench --instructions | --list
       scripts/bench NAME [OPTIONS]

The server's data lcore has core 1 for itself; the client and everything else share core 0.

  ceiling  dpdk-testpmd macswap at both ends of the same net_vhost/net_virtio_user pair, in packets
           per second each way
  pollis   the node on net_vhost, pollis-bench on net_virtio_user
  redis    redis-server over loopback, with pollis-bench-sockets: the same requests, checks and
           clock over the kernel's TCP
  valkey   Valkey 9.1, the fastest peer, in the same way. Its columns are left out with --stock, or
           if it is not installed (scripts/install-deps --all)

A shape is a command with a number of connections, a pipeline depth and a value size, such as
get-c64-p16-64B. With -card, the node has only checksum offloads, as a physical NIC's profile has.
Each shape is run on one server after the other, --rounds times (3), and the best run counts.
Pollis is stopped by SIGSTOP while a peer runs. Keys have 16 bytes and are drawn
at random from a million that all exist (100,000 for the 1 KB values of --quick). A row is marked
"client" if the server's lcore was busy for less than 95 % of the time: the client was the limit.
tests/bench/README.md explains the columns.

  --quick      one round of half a second, with fewer shapes. It ends within 60 s after the build,
               and names the shapes that did not fit
  --json FILE  also writes the rows as a list of objects; - is standard output
  --only TEXT  only shapes whose name contains TEXT, or one of several: get-c64,set-c64
               $ stands for the end of a name.
               These names make other tables instead:
                 scripts   rate limiters, whose three calls are one EVALSHA
                 aof       SET with the append-only file, beside Valkey; the files are in $TMPDIR
  --against BINARY
               compares with another build of the node instead of redis-server. Both are started
               --rounds times, since results vary by up to 10 % between starts. They take
               turns of 10 ms until each has had --seconds, and the median ratio of the
               starts counts. The last columns compare the cycles outside the driver.
               Status 1: a shape is slower by more than 5 %
  --stock VERSION
               the baseline: valkey-9.1, redis-8.8, redis-7.4 or redis-7.0, instead of the
               redis-server in PATH. The tables call it "redis", and the line "peer:" names it
  --list       prints the names of the shapes
  --instructions
               the same as scripts/bench instructions
  --realtime   runs everything under SCHED_RR, for a machine that has other work

Needs root, two cores, hugepages (reserved for the run), dpdk-testpmd and redis-server
(scripts/install-deps). Ends with status 1 if a reply was wrong or missing, or if GET at 64
connections without pipelining is not more than 5 times as fast as on redis-server. The aims are
reported, and do not change the status: GET at 64 connections 20 times Valkey without pipelining and
7 times at pipeline 16; SET of 100 KB at MTU 1500 1.5 times redis-server; GET and SET of 100 KB
with -card 1.5 times Valkey. It builds build/release first,
unless POLLIS_BUILD names the build to measure.
"""
import argparse
import json
import math
import os
import shutil
import subprocess
import sys
import time

from bench.catalog import TABLES, listing
from bench.vhost.against import against_table
from bench.vhost.aof import aof_table
from bench.vhost.ceiling import macswap
from bench.vhost.scripts import SECONDS as SCRIPT_SECONDS, script_table
from bench.vhost.servers import CLIENT_MB, SERVER_MB, Redis, baseline_of, fail, find_valkey
from bench.vhost.shape_list import Shape, shapes
from bench.vhost.throughput import main_table, print_aims, verdict
from lab import ROOT, Hugepages, Processes
from lab.measure.header import print_header
from lab.network import take_down_on_signals
from lab.process import REALTIME

QUICK_SECONDS = 50  # after so long no further shape begins


def check_machine(baseline: str) -> None:
    if os.geteuid() != 0:
        fail("needs root: hugepages and vhost sockets")
    if (os.cpu_count() or 1) < 2:
        fail("needs two cores")
    for program in ("dpdk-testpmd", baseline, "taskset"):
        if shutil.which(program) is None:
            fail(f"{program} is missing: run scripts/install-deps")
    if "POLLIS_BUILD" not in os.environ:
        subprocess.run([f"{ROOT}/scripts/build", "release"], check=True)


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing(), formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--json", metavar="FILE")
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--seconds", type=float)
    parser.add_argument("--only", default="")
    parser.add_argument("--realtime", action="store_true")
    parser.add_argument("--instructions", action="store_true")
    parser.add_argument("--against", metavar="BINARY")
    parser.add_argument("--stock", metavar="VERSION")
    parser.add_argument("--list", action="store_true")
    return parser.parse_args()


def run_tables(processes: Processes, options: argparse.Namespace, wanted: list[Shape], tables: list[str]) -> None:
    begun = time.monotonic()
    rounds = options.rounds or (1 if options.quick else 3)
    seconds = options.seconds or (0.5 if options.quick else 2)
    valkey = find_valkey() if (wanted or "aof" in tables) and not options.stock and not options.against else None
    print_header(Redis.baseline, *([valkey] if valkey else []))
    if options.against:
        sys.exit(not against_table(processes, options.against, wanted, rounds, seconds))
    good = True
    if "scripts" in tables:
        good &= script_table(processes, options.seconds or SCRIPT_SECONDS, rounds)
    if "aof" in tables:
        good &= aof_table(processes, options.seconds or 1, rounds)
    if not wanted:
        sys.exit(not good)
    ceiling = max(macswap(processes, seconds) for _ in range(rounds))
    print(f"ceiling: testpmd macswap on the same port pair, {ceiling} packets/s each way", flush=True)
    until = begun + QUICK_SECONDS if options.quick else math.inf
    rows = main_table(processes, wanted, valkey, rounds, seconds, ceiling, until)
    text = json.dumps(rows, indent=1) + "\n"
    if options.json == "-":
        print(text)
    elif options.json:
        with open(options.json, "w", encoding="utf-8") as f:
            f.write(text)
    if options.stock is None:
        print_aims(rows)
    if not verdict(rows) or not good:
        sys.exit(1)


def main() -> None:
    options = read_options()
    if options.instructions:
        sys.exit(subprocess.call([f"{ROOT}/scripts/bench", "instructions"]))
    wanted = [s for s in shapes(options.quick) if any(text in f"{s.name}$" for text in options.only.split(","))]
    if options.list:
        print("\n".join([s.name for s in wanted] + [name for name in TABLES if options.only in name]))
        return
    tables = [name for name in TABLES if name in options.only.split(",")]
    if not wanted and not tables:
        fail(f"no shape has '{options.only}' in its name")
    if options.stock is not None:
        Redis.baseline = baseline_of(options.stock)
    check_machine(Redis.baseline)
    take_down_on_signals()
    megabytes = (2 if options.against else 1) * (SERVER_MB + CLIENT_MB)
    with Hugepages(megabytes), Processes(REALTIME if options.realtime else ()) as processes:
        run_tables(processes, options, wanted, tables)
