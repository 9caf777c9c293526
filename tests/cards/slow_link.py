"""The wire of an emulated card, which is read at a fixed rate so that the card's ring really fills.

A shaper behind a tap would not do that: the tap takes every frame at once.
"""
from __future__ import annotations

import contextlib
import fcntl
import socket
import struct
import threading
import time

from lab.distance import IFF_NO_PI, TUNSETIFF

IFF_TAP = 0x2
BYTES_PER_S = 500_000
CATCH_UP_S = 0.05
MACS = 12


class SlowLink:
    """Joins a new tap to far, a socket for qemu's -netdev socket. With vlan, the guest's frames have that tag."""

    def __init__(self, name: str) -> None:
        self.vlan = 0
        self.near, self.far = socket.socketpair()
        self.far.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        self.tap = open("/dev/net/tun", "r+b", buffering=0)
        fcntl.ioctl(self.tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
        for direction in (self.to_guest, self.from_guest):
            threading.Thread(target=direction, daemon=True).start()

    def tag(self) -> bytes:
        return struct.pack("!HH", 0x8100, self.vlan) if self.vlan else b""

    def to_guest(self) -> None:
        with contextlib.suppress(OSError):
            while frame := self.tap.read(2048):
                frame = frame[:MACS] + self.tag() + frame[MACS:]
                self.near.sendall(len(frame).to_bytes(4, "big") + frame)

    def from_guest(self) -> None:
        due = 0.0
        with contextlib.suppress(OSError):
            while length := self.near.recv(4, socket.MSG_WAITALL):
                frame = self.near.recv(int.from_bytes(length, "big"), socket.MSG_WAITALL)
                if frame[MACS:].startswith(tag := self.tag()):
                    self.tap.write(frame[:MACS] + frame[MACS + len(tag):])
                due = max(due, time.monotonic() - CATCH_UP_S) + len(frame) / BYTES_PER_S
                time.sleep(max(0, due - time.monotonic()))
