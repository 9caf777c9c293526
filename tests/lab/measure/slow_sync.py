"""A whole sync over a slow wire while the primary is written to: does it end at the first try, and what does it cost the primary's memory?

    print(measure(primary="r1", replicas=(1, "r2"), options).line())      # names as in cluster.py
"""
import dataclasses
import random
import time

import redis

from lab import Cluster, Connection, Wires, check, run, wait_until
from lab.background import Background

VALUE = random.Random(1).randbytes(10000)  # nothing that a snapshot could compress
BATCH = 100
BEAT_S = 0.02
SETTLE_S = 5.0  # memory is given back within this time after the last sync
PATIENCE = 6  # times what the wire needs for the data alone
# The default hard limit of 256 MB is what is written while the data crosses the wire: a replica that takes seconds to load
# is cut off, by redis-server, too. Operators of such wires raise it.
OUTPUT_LIMIT = "replica 1gb 512mb 60"


@dataclasses.dataclass
class SlowSync:
    primary: str
    seconds: float
    whole_syncs: int
    replicas: int
    before_mb: float
    most_mb: float
    after_mb: float

    def line(self) -> str:
        return (f"{self.primary:<13} {self.replicas} replicas in sync after {self.seconds:5.1f} s, {self.whole_syncs} whole syncs; used_memory before "
                f"{self.before_mb:.0f}, at most {self.most_mb:.0f}, afterwards {self.after_mb:.0f} MB")


class SteadyWriter(Background):
    """Overwrites keys at so many megabytes a second until it is stopped."""

    stop_s = 60

    def __init__(self, address: tuple[str, int], megabytes_per_s: float) -> None:
        super().__init__()
        self.node, self.due, self.written = Connection(address, 30), time.monotonic(), 0
        self.per_beat = max(1, round(megabytes_per_s * 1e6 * BEAT_S / len(VALUE)))

    def turn(self) -> None:
        self.node.send(*[("SET", f"{{s}}w{(self.written + i) % 5000}", VALUE) for i in range(self.per_beat)])
        for _ in range(self.per_beat):
            self.node.receive()
        self.written += self.per_beat
        self.due += BEAT_S
        time.sleep(max(0.0, self.due - time.monotonic()))

    def hang_up(self) -> None:
        self.node.close()


def fill(address: tuple[str, int], megabytes: int) -> None:
    with Connection(address, 60) as node:
        for first in range(0, megabytes * 1000000 // len(VALUE), BATCH):
            node.send(*[("SET", f"{{s}}{n}", VALUE) for n in range(first, first + BATCH)])
            for _ in range(BATCH):
                check(node.receive() == b"OK", "SET")


def measure(primary, replicas, megabytes: int, mbit: int, write_mb_s: float, version: str) -> SlowSync:
    everybody = [primary, *replicas]
    ours = sum(isinstance(who, int) for who in everybody)
    with Cluster(ours, stock=len(everybody) - ours, options=["--cluster-node-timeout", "15000"], network=Wires, version=version,
                 memory=1024 + megabytes * 2) as lab:
        nodes = {who: redis.Redis(*lab.address(who), socket_timeout=60) for who in everybody}

        def used_mb() -> float:
            return nodes[primary].info("memory")["used_memory"] / 1e6

        lab.form({primary: (0, 16383)})
        nodes[primary].config_set("client-output-buffer-limit", OUTPUT_LIMIT)
        fill(lab.address(primary), megabytes)
        for who in replicas:
            run("ip", "netns", "exec", lab.name, "tc", "qdisc", "add", "dev", lab.network.wire(who), "root", "tbf", "rate", f"{mbit}mbit",
                "burst", "128kb", "latency", "50ms")
        before, most, begun = used_mb(), 0.0, time.monotonic()
        writer = SteadyWriter(lab.address(primary), write_mb_s)
        writer.start()
        lab.replicate(primary, *replicas)

        def in_sync() -> bool:
            nonlocal most
            most = max(most, used_mb())
            return all(nodes[who].info("replication").get("master_link_status") == "up" for who in replicas)

        wait_until(in_sync, "the replicas are in sync", 30 + PATIENCE * len(replicas) * megabytes * 8 / mbit, every=0.2)
        seconds = time.monotonic() - begun
        writer.stop()

        def offsets() -> set[int]:
            return {nodes[who].info("replication")["master_repl_offset"] for who in everybody}

        wait_until(lambda: len(offsets()) == 1, f"equal offsets: {offsets()}", 60)
        sizes = {nodes[who].dbsize() for who in everybody}
        check(len(sizes) == 1, f"numbers of keys differ: {sizes}")
        time.sleep(SETTLE_S)
        return SlowSync("pollis" if isinstance(primary, int) else "redis-server", seconds, int(nodes[primary].info()["sync_full"]), len(replicas),
                        before, most, used_mb())
