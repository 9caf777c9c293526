"""A limit for the rate at which a node sends, on any network and in any shape.

    with slow_link(lab, primary):
        lab.ask(primary, "SET", "k", LARGE)     # 2.4 s for two replicas

All its connections share one queue, as on a real link. What would wait there for more than 10 ms is
dropped. A restart of a node on a tap ends the limit.
"""
import contextlib
import subprocess
from collections.abc import Iterator

from lab.cluster import Cluster
from lab.needs import Missing, require
from lab.network import Who
from lab.process import run

MBIT = 100
LARGE = b"x" * 15_000_000


@contextlib.contextmanager
def slow_link(lab: Cluster, who: Who, mbit: int = MBIT) -> Iterator[None]:
    """The kernel shapes only what leaves an interface, so the node's frames pass through an ifb."""
    require("tc")
    tc, wire, queue = ("tc", "-n", lab.name), lab.network.wire(who), f"slow-{who}"
    if subprocess.run(["ip", "-n", lab.name, "link", "add", "name", queue, "up", "type", "ifb"], check=False).returncode:
        raise Missing("the kernel has no ifb interfaces")
    try:
        run(*tc, "qdisc", "add", "dev", queue, "root", "tbf", "rate", f"{mbit}mbit", "burst", "16kb", "latency", "10ms")
        run(*tc, "qdisc", "add", "dev", wire, "ingress")
        run(*tc, "filter", "add", "dev", wire, "ingress", "u32", "match", "u32", "0", "0",
            "action", "mirred", "egress", "redirect", "dev", queue)
        yield
    finally:
        subprocess.run([*tc, "qdisc", "del", "dev", wire, "ingress"], check=False, stderr=subprocess.DEVNULL)
        lab.space.ip("link", "del", queue)
