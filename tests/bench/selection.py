"""The options --only and --rounds of the benchmarks that are tables of named rows."""
import argparse
from collections.abc import Iterable

HELD_OUT = "held-out"


def add_options(parser: argparse.ArgumentParser, names: Iterable[str]) -> None:
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME",
                        help=f"this row, or else those whose names contain NAME; the rows that are held out need "
                             f"'{HELD_OUT}' in NAME. The rows: {', '.join(names)}")
    parser.add_argument("--rounds", type=int, default=1, help="each figure is the median of so many (1)")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the amount of data (1)")


def selected(parser: argparse.ArgumentParser, texts: list[str], names: list[str]) -> list[str]:
    def matches(text: str, name: str) -> bool:
        return text == name if text in names else text in name and (HELD_OUT in text or HELD_OUT not in name)

    for text in texts:
        if not any(matches(text, name) for name in names):
            parser.error(f"no row has '{text}' in its name: see --help")
    return [name for name in names if not texts or any(matches(text, name) for text in texts)]
