"""How long redis-cli --cluster reshard takes for many slots that hold few keys or none: for scripts/bench sync.

    measure("stock", 3, on_disk=False, prefix=[], version="redis-7.0")  # three stock servers; "one", "three": Pollis in that shape
"""
import os
import statistics
import tempfile
import time
from unittest import mock

from lab import Cluster, check, wait_until

SLOTS = 1000
KEYS = 3000  # of all 16384 slots: most of them are empty
MEMORY = "/dev/shm"


def reshard(lab: Cluster, source: int | str, target: int | str) -> float:
    """Seconds for SLOTS slots, redis-cli's own start and its check of the cluster included."""
    nodes = {who: lab.cli(who, "CLUSTER", "MYID") for who in (source, target)}
    address = "{}:{}".format(*lab.address(source))
    begun = time.monotonic()
    said = lab.tool(*lab.prefix_command, "redis-cli", "--cluster", "reshard", address, "--cluster-from", nodes[source], "--cluster-to", nodes[target],
                    "--cluster-slots", str(SLOTS), "--cluster-yes", timeout=300)
    seconds = time.monotonic() - begun
    check(said.count("Moving slot") >= SLOTS and "rror" not in said and "[ERR]" not in said, f"reshard: {said[-500:]}")
    return seconds


def agreed(lab: Cluster, members: list[int | str]) -> bool:
    return len({tuple(sorted((at, node[3]) for at, node in lab.nodes(who).items())) for who in members}) == 1


def measure(kind: str, rounds: int, on_disk: bool, prefix: list[str], version: str) -> float:
    """Seconds of the median round. on_disk: nodes.conf is in the folder for temporary files, else in memory.
    prefix: in front of every node's command line, and of redis-cli's."""
    with mock.patch.dict(os.environ, POLLIS_SHAPE="one" if kind == "stock" else kind), mock.patch.object(tempfile, "tempdir", None if on_disk else MEMORY):
        os.environ.pop("POLLIS_LCORES", None)
        with Cluster(*((0, 3) if kind == "stock" else (3, 0)), prefix_command=prefix, version=version) as lab:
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
