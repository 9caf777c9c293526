"""Runs valkey-benchmark over a veth pair against pollis --interface, and against Valkey 9.1.

usage: scripts/bench veth [--rounds N] [--against COMMAND]... [--only TEXT]

The server has core 1, and the client core 0. The servers take turns. The table has the median rate
of each, and its ratio to Valkey's. --against adds another build of the node, which may be followed
by options. --only selects the loads whose names contain the text. Needs root.
"""
from __future__ import annotations

import argparse
import signal
import statistics

from bench.interface import SERVER_CORE
from lab import BUILD, run, stock
from lab.measure.header import print_header
from lab.shared import HOST_IP, Host

LOADS = {"GET, 1 connection": "-t get -c 1 -n 8000",
         "GET, 50 connections": "-t get -n 25000",
         "GET, 1 connection, pipeline 16": "-t get -c 1 -P 16 -n 100000",
         "GET, 50 connections, pipeline 16": "-t get -P 16 -n 250000",
         "GET, new connections": "-t get -k 0 -n 3000",
         "SET of 100 KB, 16 connections": "-t set -c 16 -d 100000 -n 5000",
         "GET of 100 KB, 16 connections": "-t get -c 16 -d 100000 -n 5000"}


def measure(argv: list[str], benchmark: str, loads: list[str]) -> dict[str, float]:
    """Each run has a new network, because connections in TIME-WAIT slow down the next client."""
    def rate(options: str) -> float:
        out = run("taskset", "-c", "0", benchmark, "-h", HOST_IP, "--csv", *options.split()).stdout
        return float(out.splitlines()[-1].split('"')[3])

    rates = {}
    with Host() as host:
        host.start(argv=[*argv, "--save", "", "--protected-mode", "no"])
        for load in loads:
            rate(LOADS[load].replace("get", "set") + " -n 800")  # creates the key that GET reads
            rates[load] = rate(LOADS[load])
        host.kill(signal.SIGTERM)
    return rates


def node(program: str, *options: str) -> list[str]:
    return [program, "--lcores", f"0@0,1@{SERVER_CORE}", "--", "--interface", "eth0", *options]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--against", metavar="COMMAND", action="append", default=[])
    parser.add_argument("--only", metavar="TEXT", default="")
    args = parser.parse_args()
    peer = stock.find("valkey-9.1")
    loads = [load for load in LOADS if args.only in load]
    servers = {"pollis": node(f"{BUILD}/app/pollis"),
               **{f"other {i}": node(*command.split()) for i, command in enumerate(args.against, 1)},
               peer.name: ["taskset", "-c", str(SERVER_CORE), peer.server]}
    print_header(peer.server)
    runs = [{name: measure(argv, peer.benchmark, loads) for name, argv in servers.items()} for _ in range(args.rounds)]
    print(f"{'requests/s':34}", *(f"{name:>15}" for name in servers))
    for load in loads:
        rates = [statistics.median(one[name][load] for one in runs) for name in servers]
        print(f"{load:34}", *(f"{rate:10.0f} {rate / rates[-1]:4.2f}" for rate in rates))
