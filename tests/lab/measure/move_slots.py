"""How long redis-cli --cluster reshard takes for many slots that hold few keys or none: for scripts/bench-sync.

    measure("stock", 3, on_disk=False, prefix=[])       # three redis-servers; "one", "three": ours, with so many data lcores
"""
import os
import statistics
import tempfile
import time

import lab as shapes
from lab import Cluster, check, wait_until

SLOTS = 1000
KEYS = 3000  # of all 16384 slots: most of them are empty
MEMORY = "/dev/shm"


class Nodes(Cluster):
    """prefix: in front of every node's command line, and of redis-cli's."""

    def __init__(self, count: int, stock: int, prefix: list[str]) -> None:
        super().__init__(count, stock)
        self.prefix = prefix

    def command(self, who: int | str) -> list[str]:
        return self.prefix + super().command(who)


def reshard(lab: Nodes, source: int | str, target: int | str) -> float:
    """Seconds for SLOTS slots, redis-cli's own start and its check of the cluster included."""
    nodes = {who: lab.cli(who, "CLUSTER", "MYID") for who in (source, target)}
    address = "{}:{}".format(*lab.address(source))
    begun = time.monotonic()
    said = lab.tool(*lab.prefix, "redis-cli", "--cluster", "reshard", address, "--cluster-from", nodes[source], "--cluster-to", nodes[target],
                    "--cluster-slots", str(SLOTS), "--cluster-yes", timeout=300)
    seconds = time.monotonic() - begun
    check(said.count("Moving slot") >= SLOTS and "rror" not in said and "[ERR]" not in said, f"reshard: {said[-500:]}")
    return seconds


def agreed(lab: Nodes, members: list[int | str]) -> bool:
    return len({tuple(sorted((at, node[3]) for at, node in lab.nodes(who).items())) for who in members}) == 1


def measure(kind: str, rounds: int, on_disk: bool, prefix: list[str]) -> float:
    """Seconds of the median round. on_disk: nodes.conf is in the folder for temporary files, else in memory."""
    before = shapes.SHAPE, tempfile.tempdir, os.environ.pop("POLLIS_LCORES", None)
    shapes.SHAPE = "one" if kind == "stock" else kind
    tempfile.tempdir = None if on_disk else MEMORY
    try:
        with Nodes(*((0, 3) if kind == "stock" else (3, 0)), prefix) as lab:
            members = lab.everybody()
            lab.create()
            keys = "".join(f"SET key:{n} {n}\n" for n in range(KEYS))
            lab.tool("sh", "-c", f"printf '{keys}' | redis-cli -c -h {lab.address(members[0])[0]} -p {lab.address(members[0])[1]} >/dev/null")
            taken = []
            for n in range(rounds):
                source, target = members[n % 2], members[1 - n % 2]
                wait_until(lambda: agreed(lab, members), "all agree", 20)
                taken.append(reshard(lab, source, target))
            held = sum(int(lab.cli(who, "DBSIZE")) for who in members)
            check(held == KEYS, f"{held} of {KEYS} keys are there")
            return statistics.median(taken)
    finally:
        shapes.SHAPE, tempfile.tempdir = before[:2]
        if before[2] is not None:
            os.environ["POLLIS_LCORES"] = before[2]
