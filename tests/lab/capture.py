"""Claims of addresses and TCP segments, as they arrive at a cluster's bridge.

    with Capture() as capture:
        ...
        assert {claim.mac for claim in capture.claims(ip)} == {holder}
"""
from __future__ import annotations

import contextlib
import socket
import struct
from typing import NamedTuple, Self

from lab.frames import IPV4_TYPE, TCP

ALL_TYPES, ARP_TYPE, IPV6_TYPE = 3, 0x806, 0x86dd
ICMP6, SOLICITATION, ADVERTISEMENT, SOLICITED = 58, 135, 136, 0x40
SO_RCVBUFFORCE = 33


class Claim(NamedTuple):
    """kind is probe (RFC 5227 2.1.1, RFC 4862 5.4.2), announcement (RFC 5227 2.3, RFC 4861 7.2.6) or answer."""

    mac: str
    ip: str
    kind: str


class Segment(NamedTuple):
    mac: str
    source: str
    client_port: int
    flags: int


def parse(frame: bytes) -> Claim | Segment | None:
    mac, (ether_type,), body = frame[6:12].hex(":"), struct.unpack_from("!H", frame, 12), frame[14:]
    if ether_type == ARP_TYPE:
        sender, target = socket.inet_ntoa(body[14:18]), socket.inet_ntoa(body[24:28])
        if sender == "0.0.0.0":
            return Claim(mac, target, "probe")
        return Claim(mac, sender, "announcement" if sender == target else "answer")
    if ether_type == IPV4_TYPE:
        protocol, source, payload = body[9], socket.inet_ntoa(body[12:16]), body[(body[0] & 15) * 4:]
    elif ether_type == IPV6_TYPE:
        protocol, source, payload = body[6], socket.inet_ntop(socket.AF_INET6, body[8:24]), body[40:]
    else:
        return None
    if protocol == TCP:
        return Segment(mac, source, int.from_bytes(payload[2:4]), payload[13])
    if protocol == ICMP6 and (payload[0] == ADVERTISEMENT or (payload[0], source) == (SOLICITATION, "::")):
        kind = "probe" if payload[0] == SOLICITATION else "answer" if payload[4] & SOLICITED else "announcement"
        return Claim(mac, socket.inet_ntop(socket.AF_INET6, payload[8:24]), kind)
    return None


class Capture:
    """It sees broadcasts and the frames for this namespace, but not those between two nodes."""

    def __init__(self, ether_type: int = ALL_TYPES) -> None:
        self.seen: list[Claim | Segment] = []
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
        self.socket.bind(("br0", ether_type))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def read(self) -> list[Claim | Segment]:
        with contextlib.suppress(BlockingIOError):
            while True:
                frame, (_, _, direction, *_) = self.socket.recvfrom(128, socket.MSG_DONTWAIT)
                if direction != socket.PACKET_OUTGOING and (found := parse(frame)):
                    self.seen.append(found)
        return self.seen

    def claims(self, ip: str, *kinds: str) -> list[Claim]:
        """By default the announcements and answers."""
        return [each for each in self.read() if isinstance(each, Claim) and each.ip == ip
                and each.kind in (kinds or ("announcement", "answer"))]

    def segments(self, source: str) -> list[Segment]:
        return [each for each in self.read() if isinstance(each, Segment) and each.source == source]
