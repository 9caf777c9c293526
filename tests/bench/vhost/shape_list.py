"""The loads that scripts/bench measures in its main table."""
from __future__ import annotations

from typing import Any

KEYS = 1000000
QUICK_LARGE_KEYS = 100000  # of 1 KB values with --quick: loading a million takes longer than measuring
MIXES = {"get": "1:0", "set": "0:1", "mix": "1:1"}
HUGE_VALUE, HUGE_KEYS = 100000, 1000  # 100 MB of values
MTU, JUMBO = 1500, 9000  # redis-server's loopback has an MTU of 65536


class Shape:
    def __init__(self, op: str, connections: int, pipeline: int, value: int, keys: int = KEYS, mtu: int = MTU,
                 card: bool = False) -> None:
        """card: the node has only checksum offloads, as with the profiles of physical NICs."""
        self.card = card
        self.op, self.connections, self.pipeline, self.value, self.keys, self.mtu = op, connections, pipeline, value, keys, mtu

    @property
    def name(self) -> str:
        return f"{self.op}-c{self.connections}-p{self.pipeline}-{self.value}B{'-jumbo' if self.mtu == JUMBO else ''}{'-card' if self.card else ''}"

    @property
    def port(self) -> tuple[int, bool]:
        """Shapes with the same port can share a node."""
        return self.mtu, self.card

    def key(self) -> tuple[str, int, int, int]:
        return self.op, self.connections, self.pipeline, self.value

    def options(self, seconds: float) -> list[Any]:
        return ["--connections", self.connections, "--pipeline", self.pipeline, "--value-size", self.value, "--keys", self.keys,
                "--mix", MIXES[self.op], "--seconds", seconds, "--warm-up", min(0.2, seconds / 5)]


def shapes(quick: bool) -> list[Shape]:
    """Ordered by port and value size: a node is started for one, and a size is loaded once."""
    small = [Shape(op, c, p, 64) for op in ("get", "set") for c in (1, 64, 512) for p in (1, 16, 64)]
    large = [Shape(op, c, p, 1024) for op in ("get", "set") for c in (1, 64) for p in (1, 16)]
    mixed = [Shape("mix", 64, p, 64) for p in (1, 16)]
    huge = [Shape(op, 16, 1, HUGE_VALUE, HUGE_KEYS, mtu) for mtu in (MTU, JUMBO) for op in ("get", "set")]
    cards = [Shape(op, 16, 1, HUGE_VALUE, HUGE_KEYS, card=True) for op in ("get", "set") if not quick]
    if quick:
        small = [s for s in small if s.connections == 64 or (s.op == "get" and s.pipeline == 1)]
        large = [Shape(op, 64, 1, 1024, QUICK_LARGE_KEYS) for op in ("get", "set")]
    return small + mixed + large + huge + cards
