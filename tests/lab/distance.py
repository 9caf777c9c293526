"""A routed network in which a node can be far away, or behind a slow link.

    with Cluster(2, network=Distances) as lab, lab.network.delayed(2, 1, 0.03): ...

Not every kernel has netem, so a process delays the packets. It gets only one direction, which should
be that of the acknowledgements: the round trip is the same, and they take less processor time.
"""
import collections
import contextlib
import fcntl
import multiprocessing
import os
import select
import struct
import time
from collections.abc import Iterator

from lab.expect import check
from lab.faults import Routers
from lab.needs import require
from lab.network import Who
from lab.process import run

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454ca, 0x1, 0x1000
DEVICE, TABLE = "far", "77"


def echo_later(tun: int, seconds: float) -> None:
    under_way: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        if select.select([tun], [], [], wait)[0]:
            under_way.append((time.monotonic() + seconds, os.read(tun, 2048)))
        while under_way and under_way[0][0] <= time.monotonic():
            os.write(tun, under_way.popleft()[1])


class Distances(Routers):
    @contextlib.contextmanager
    def delayed(self, source: Who, target: Who, seconds: float) -> Iterator[None]:
        """Packets from source to target take so much longer. Call it in the cluster's namespace."""
        rule = ("iif", self.wire(source), "to", self.address(target)[0], "table", TABLE)
        with open("/dev/net/tun", "r+b", buffering=0) as tun:
            fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
            run("ip", "netns", "exec", self.space.name, "sh", "-c",
                "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $f; done")
            self.space.ip("link", "set", DEVICE, "txqueuelen", "10000", "up")
            self.space.ip("route", "add", "default", "dev", DEVICE, "table", TABLE)
            self.space.ip("rule", "add", *rule)
            line = multiprocessing.get_context("fork").Process(
                target=echo_later, args=(tun.fileno(), seconds), daemon=True)
            line.start()
            try:
                yield
            finally:
                line.kill()
                line.join()
                self.space.ip("rule", "del", *rule)

    @contextlib.contextmanager
    def limited(self, target: Who, mbit: int) -> Iterator[None]:
        """The link to target has this rate, and drops what would wait for more than 10 ms."""
        tc, place = ("tc", "-n", self.space.name, "qdisc"), ("dev", self.wire(target), "root")
        run(*tc, "add", *place, "tbf", "rate", f"{mbit}mbit", "burst", "16kb", "latency", "10ms")
        yield
        run(*tc, "del", *place)

    @contextlib.contextmanager
    def losing_one(self, source: Who) -> Iterator[None]:
        """The second long packet that source sends to another node is lost."""
        require("nft")
        run("nft", "add table ip loss; add chain ip loss loss { type filter hook forward priority 0; }; "
            f"add rule ip loss loss iif {self.wire(source)} ip length > 1000 numgen inc mod 1000000 1 counter drop")
        try:
            yield
            check("packets 1 " in run("nft", "list table ip loss").stdout, "one packet was lost")
        finally:
            run("nft", "delete table ip loss")

    def use_cubic_and_short_frames(self, who: Who) -> None:
        """For a stock server's new connections. A veth would pass many segments as one packet."""
        self.hosts[who].ip("link", "set", "wire", "gso_max_segs", "1")
        self.hosts[who].ip("route", "change", "default", "via", self.gateway(who), "congctl", "cubic")
