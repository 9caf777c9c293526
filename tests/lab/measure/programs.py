"""The servers that a benchmark compares, and the options that choose them."""
import argparse
import os
import re
from typing import NamedTuple

from lab import stock
from lab.measure.header import print_header
from lab.process import run
from lab.settings import BUILD


class Program(NamedTuple):
    name: str
    path: str
    is_node: bool = False  # a build of Pollis


OURS = Program("pollis", f"{BUILD}/app/pollis", True)


def peer(place: str) -> Program:
    """place is a stock version, or the path of a stock server."""
    path = stock.find(place).server if place in stock.VERSIONS else os.path.abspath(place)
    family, version = re.findall(r"(\w+) server v=(\d+\.\d+)", run(path, "--version").stdout)[0]
    return Program(f"{family.lower()}-{version}", path)


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_mutually_exclusive_group()
    group.add_argument("--peers", nargs="+", metavar="SERVER",
                       default=os.environ.get("POLLIS_PEERS", "").split() or stock.CURRENT,
                       help=f"paths or versions of stock servers ($POLLIS_PEERS, or else {' '.join(stock.CURRENT)})")
    group.add_argument("--ours-only", action="store_true", help="no peers, as for a profile")
    group.add_argument("--against", metavar="BINARY", help="another build of the node is the only peer")


def chosen(options: argparse.Namespace) -> list[Program]:
    """Prints the header of the results. Pollis comes first."""
    peers = [] if options.ours_only or options.against else [peer(place) for place in options.peers]
    print_header(*(program.path for program in peers))
    return [OURS, *peers, *([Program("other", os.path.abspath(options.against), True)] if options.against else [])]
