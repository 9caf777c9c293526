"""TCP segmentation offload: the driver of net_tap cuts the node's long frames, and the kernel's TCP receives the segments.

The kernel reads values of 1 MB: as they come, with a receive buffer of 4 KB, and with 1 % and 5 % of the segments lost on their way. The driver
takes no segment whose frame is longer than its MTU, so the client's interface has a smaller one.
All that with and without zero-copy. And a value that is replaced while it is on its way arrives as it was.
"""
import os
import pathlib
import shutil
import socket
import tempfile
import time

import pytest

from lab import NODE_IP, PORT, ROOT, Node, check, require, run, wait_until

MTU = 1480
SIZE = 1 << 20
ROUNDS = 8


def profiles(folder, offloads):
    """The profile of net_tap, with what it leaves off."""
    name = "net_tap.conf"
    shutil.copy(os.path.join(ROOT, "drivers-config", name), folder)
    path = pathlib.Path(folder, name)
    lines = [f"tx-offloads {offloads}" if line.startswith("tx-offloads") else line for line in path.read_text().splitlines()]
    path.write_text("\n".join(lines) + "\n")
    return folder


def read_value(value, buffer=None, meanwhile=None):
    """GET by a plain socket. buffer: of the kernel, in bytes; meanwhile: what is done after the first read."""
    with socket.socket() as s:
        if buffer is not None:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
        s.settimeout(60)
        s.connect((NODE_IP, PORT))
        s.sendall(b"GET value\r\n")
        wanted, got = b"$%d\r\n%s\r\n" % (len(value), value), bytearray()
        while len(got) < len(wanted):
            piece = s.recv(65536)
            check(piece, f"the connection ended after {len(got)} bytes")
            if meanwhile is not None and not got:
                meanwhile()
            got += piece
        check(got == wanted, "the value comes back as it was")


def lose(percent):
    run("nft", "flush", "ruleset")
    if percent > 0:
        run("nft", "add table netdev lossy; add chain netdev lossy in { type filter hook ingress device dtap0 priority 0; }; "
            f"add rule netdev lossy in numgen random mod 100 < {percent} drop")


def story(offloads):
    with tempfile.TemporaryDirectory(prefix="pollis-s") as folder, Node("--profile-dir", profiles(folder, offloads)) as lab:
        run("ip", "link", "set", "dtap0", "mtu", str(MTU))
        value = os.urandom(SIZE)
        lab.redis().set("value", value)
        figures = {}
        for name, percent, buffer, rounds in (("whole", 0, None, ROUNDS), ("4 KB buffer", 0, 4096, 1), ("1 % lost", 1, None, ROUNDS),
                                              ("5 % lost", 5, None, 2)):
            lose(percent)
            before, began = lab.dpdk(), time.monotonic()
            for _ in range(rounds):
                read_value(value, buffer)
            after = lab.dpdk()
            long_frames = after["tx_segmented"] - before["tx_segmented"]
            segments = after["tx_packets"] - before["tx_packets"]
            check(after["tcp_segmentation"] == 1 and long_frames > 0, f"{name}: long frames leave: {after}")
            check(segments >= rounds * SIZE / (MTU - 40), f"{name}: tx_packets counts segments: {segments:.0f}")
            lost = after["retransmits"] - before["retransmits"]
            check(lost > 0 or percent == 0, f"{name}: segments are sent again")
            took_ms = (time.monotonic() - began) / rounds * 1000
            figures[name] = f"{name}: {segments / rounds:.0f} segments, {long_frames / rounds:.0f} long frames, {took_ms:.0f} ms"
        lose(0)
        check(lab.cli("PING") == b"PONG\n", "PING")
        client = lab.redis()
        read_value(value, 32768, lambda: (client.setrange("value", SIZE // 2, "other"), client.set("value", os.urandom(SIZE))))
        check((lab.dpdk()["tx_zero_copy"] > 0) == ("zero-copy" in offloads), f"{offloads}: {lab.dpdk()}")
        wait_until(lambda: lab.dpdk()["pinned_bytes"] == 0, "no value stays pinned")
        # Drivers may keep a pinned value for long, and it would then take the place of keys.
        for maxmemory in (100 * SIZE, 1000 * SIZE):
            client.config_set("maxmemory", maxmemory)
            before = lab.dpdk()["tx_zero_copy"]
            client.get("value")
            pinned = lab.dpdk()["tx_zero_copy"] > before
            check(pinned == ("zero-copy" in offloads and maxmemory > 100 * SIZE), f"pinned: {pinned}, with a maxmemory of {maxmemory}")
        return figures


@pytest.mark.parametrize("more", ["", " zero-copy"], ids=["copied", "zero-copy"])
def test_segmented_values_arrive_intact(more):
    require("nft")
    figures = story(f"tcp-checksum tcp-segmentation{more}")
    print("segmentation: a value of 1 MB in " + "; ".join(figures.values()))
