"""What the environment selects: the build under test, the shape of its nodes, the seed."""
import os
from typing import NamedTuple

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.path.join(ROOT, os.environ.get("POLLIS_BUILD", "build/release"))
CACHE = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "pollis")
PORT = 6379
OPEN = ("--protected-mode", "no")  # a node without a password then admits other hosts


class Shape(NamedTuple):
    """The number of data lcores of a node, and how they share the port's queues."""

    name: str
    data_lcores: int
    options: tuple[str, ...] = ()
    on_kernel: bool = False  # no EAL arguments: kernel sockets, and memory that grows
    on_card: bool = False  # the driver of card_driver/, with the profile that has the shape's name

    def lcores(self, first_core: int = 0) -> str:
        """The argument of --lcores: control, then the data lcores, on the cores in turn."""
        cores = os.cpu_count() or 1
        spread = ",".join(f"{i}@{(first_core + i) % cores}" for i in range(self.data_lcores + 1))
        return os.environ.get("POLLIS_LCORES", spread)


SHAPES = {shape.name: shape for shape in (
    Shape("one", 1),
    Shape("three", 3, ("--queues", "1")),
    Shape("queues", 4),
    Shape("two", 2),  # each data lcore has its own core, as in production, even on two cores
    Shape("kernel", 1, on_kernel=True),
    Shape("card", 2, on_card=True),
    Shape("offloads", 2, on_card=True),
)}


def shape() -> Shape:
    """The shape of the nodes that start now. pytest changes it between tests."""
    return SHAPES[os.environ.get("POLLIS_SHAPE", "one")]


def drawn_from() -> int:
    """The seed of a test's random choices: the same in every run, unless POLLIS_SEED is set."""
    return int(os.environ.get("POLLIS_SEED", "1"))
