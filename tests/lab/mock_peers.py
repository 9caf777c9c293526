"""Thousands of cluster nodes that one thread plays. They have a bus port, and serve no client.

    with Cluster(1) as lab, MockPeers(primaries=500, replicas=500, slots=range(1, 16384)) as mocks:
        lab.ask(1, "CLUSTER", "ADDSLOTS", 0)
        mocks.join(lab, 1)

A peer answers each PING, grants each vote, and remembers what it hears. It sends no gossip.
"""
from __future__ import annotations

import contextlib
import resource
import selectors
import socket
import ssl
import struct
import threading
from dataclasses import dataclass, field
from typing import Self

from lab.cluster import Cluster
from lab.expect import wait_until
from lab.network import NET, SLOTS, Who

PING, PONG, MEET, FAIL, PUBLISH, AUTH_REQUEST, AUTH_ACK = range(7)
LIGHT = 0x8000  # in the type of a frame with a short header
PRIMARY, REPLICA, MYSELF, LIGHT_PUBLISH = 1, 2, 16, 2048
HEADER = struct.Struct(">4sIHHHHQQQ40s2048s40s46x34xHH4x")
PREFIX = struct.Struct(">4xI4xH2x")  # the length and the type
FIRST_PORT, BUS_PORT_OFFSET = 10000, 10000
FIRST_EPOCH = 100  # lower ones are for the real nodes
JOIN_AT_ONCE = 250


@dataclass(eq=False)
class Peer:
    id: str
    port: int
    epoch: int
    slots: bytes
    primary: Peer | None = None
    claims: dict[str, int] = field(default_factory=dict)  # the number of slots, by a sender's ID
    published: int = 0  # how many messages it has received
    links_lost: int = 0
    outbound: dict[tuple[str, int], Link] = field(default_factory=dict)

    @property
    def bus_port(self) -> int:
        return self.port + BUS_PORT_OFFSET


@dataclass(eq=False)
class Link:
    peer: Peer
    socket: socket.socket
    unread: bytes = b""
    unanswered: int = 0  # PINGs and MEETs


class MockPeers:
    """The primaries share the slots, and the replicas follow them in turn.

    ip: an address of the calling thread's namespace. light: they take PUBLISH with a short header,
    as Valkey does. tls: the contexts of a server and of a client, for a bus with TLS.
    """

    def __init__(self, primaries: int, replicas: int = 0, slots: range = range(SLOTS), *,
                 ip: str = f"{NET}.1", light: bool = True,
                 tls: tuple[ssl.SSLContext, ssl.SSLContext] | None = None) -> None:
        self.ip, self.tls, self.flags = ip, tls, MYSELF | (LIGHT_PUBLISH if light else 0)
        self.peers: list[Peer] = []
        for i in range(primaries + replicas):
            shard = i % primaries
            own = slots[len(slots) * shard // primaries:len(slots) * (shard + 1) // primaries]
            bitmap = sum(1 << slot for slot in own).to_bytes(SLOTS // 8, "little")
            self.peers.append(Peer(f"{i + 1:08x}" * 5, FIRST_PORT + i, FIRST_EPOCH + shard, bitmap,
                                   self.peers[shard] if i >= primaries else None))
        self.primaries, self.replicas = self.peers[:primaries], self.peers[primaries:]
        self.epoch = FIRST_EPOCH + primaries
        self.lock = threading.Lock()
        self.stopped = False
        self.thread = threading.Thread(target=self.serve, daemon=True)

    def __enter__(self) -> Self:
        _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
        self.selector = selectors.EpollSelector()
        for peer in self.peers:
            self.selector.register(socket.create_server((self.ip, peer.bus_port)),
                                   selectors.EVENT_READ, peer)
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped = True
        self.thread.join()
        for key in list(self.selector.get_map().values()):
            assert isinstance(key.fileobj, socket.socket)
            key.fileobj.close()
        self.selector.close()

    def join(self, lab: Cluster, who: Who) -> None:
        """Returns when the node has two links with each peer, and knows its role and slots."""
        ip, port = lab.address(who)
        bus = ip, port + BUS_PORT_OFFSET
        for group in self.primaries, self.replicas:
            for first in range(0, len(group), JOIN_AT_ONCE):
                batch = group[first:first + JOIN_AT_ONCE]
                wait_until(lambda: self.introduce(batch, lab.text(who, "CLUSTER", "NODES"), bus),
                           f"{who} knows the mock peers", 120, every=0.2)
        # Unlike a real peer, a mock repeats MEET at each poll and sends no heartbeats. An answer
        # that it read after a later change of role would never be corrected.
        wait_until(lambda: all(link.unanswered <= 0 for peer in self.peers for link in peer.outbound.values()),
                   "the mock peers have read all answers", 120)

    def introduce(self, peers: list[Peer], nodes: str, bus: tuple[str, int]) -> bool:
        """Sends MEET or PING for the peers that CLUSTER NODES lacks. True: there are none."""
        rows = {row[0]: row for row in map(str.split, nodes.splitlines())}
        complete = True
        for peer in peers:
            row = rows.get(peer.id)
            if (not row or bus not in peer.outbound or row[7] != "connected"
                    or (row[3] != peer.primary.id if peer.primary else int(row[6]) != peer.epoch)):
                complete = False
                self.tell(peer, bus, PING if row else MEET)
        return complete

    def tell(self, peer: Peer, bus: tuple[str, int], kind: int, body: bytes = b"") -> None:
        """Sends a frame on the peer's own link to that bus address."""
        with self.lock:
            if bus not in peer.outbound:
                sock = socket.create_connection(bus, 60, (self.ip, 0))
                peer.outbound[bus] = self.add(peer, self.tls[1].wrap_socket(sock) if self.tls else sock)
            peer.outbound[bus].unanswered += kind in (PING, MEET)
            with contextlib.suppress(OSError):  # the thread will find that the link has ended
                peer.outbound[bus].socket.sendall(self.frame(peer, kind, body))

    def frame(self, peer: Peer, kind: int, body: bytes = b"") -> bytes:
        return HEADER.pack(b"RCmb", HEADER.size + len(body), 1, peer.port, kind, 0, self.epoch,
                           peer.epoch, 0, peer.id.encode(), peer.slots,
                           peer.primary.id.encode() if peer.primary else b"", peer.bus_port,
                           self.flags | (REPLICA if peer.primary else PRIMARY)) + body

    def add(self, peer: Peer, sock: socket.socket) -> Link:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setblocking(False)
        link = Link(peer, sock)
        self.selector.register(sock, selectors.EVENT_READ, link)
        return link

    def serve(self) -> None:
        while not self.stopped:
            for key, _ in self.selector.select(0.1):
                assert isinstance(key.fileobj, socket.socket)
                with self.lock:
                    if isinstance(key.data, Link):
                        self.read(key.data)
                        continue
                    with contextlib.suppress(OSError):
                        sock = key.fileobj.accept()[0]
                        self.add(key.data, self.tls[0].wrap_socket(sock, True, False) if self.tls else sock)

    def read(self, link: Link) -> None:
        try:
            if more := link.socket.recv(1 << 16):
                self.take_frames(link, link.unread + more)
                return
        except (BlockingIOError, ssl.SSLWantReadError):
            return
        except OSError:
            pass
        link.peer.links_lost += 1
        link.peer.outbound = {bus: kept for bus, kept in link.peer.outbound.items() if kept is not link}
        self.selector.unregister(link.socket)
        link.socket.close()

    def take_frames(self, link: Link, data: bytes) -> None:
        at = 0
        while len(data) - at >= PREFIX.size:
            length, kind = PREFIX.unpack_from(data, at)
            if len(data) - at < length:
                break
            if kind & ~LIGHT == PUBLISH:
                link.peer.published += 1
            elif not kind & LIGHT:
                self.hear(link, kind, data[at:at + HEADER.size])
            at += length
        link.unread = data[at:]

    def hear(self, link: Link, kind: int, header: bytes) -> None:
        *_, epoch, _, _, sender, slots, _, _, flags = HEADER.unpack(header)
        peer = link.peer
        self.epoch = max(self.epoch, epoch)
        link.unanswered -= kind == PONG
        if kind in (PING, PONG, MEET):
            peer.claims[sender.decode()] = int.from_bytes(slots).bit_count() if flags & PRIMARY else 0
        if kind in (PING, MEET):
            link.socket.sendall(self.frame(peer, PONG))
        elif kind == AUTH_REQUEST and not peer.primary:
            link.socket.sendall(self.frame(peer, AUTH_ACK))
