#!/usr/bin/python3
"""Records the bus messages of a release: record_bus.py COMMIT VERSION. Run it as root.

Clusters of that release go through the steps below, until they have sent each of their own
messages and flags. bus-pollis-VERSION.bin gets one frame of each kind, as a stream would have them.
notice-pollis-VERSION.bin gets the token of a primary, the notice of its crash, and the offset that
INFO showed before, in 8 bytes. A file that exists is kept.
"""
import contextlib
import pathlib
import socket
import struct
import sys

import extract_bus

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from lab import Cluster, fields, release, wait_until  # noqa: E402
from lab.network import isolate  # noqa: E402
from lab.quick_election import SAVE_DELAY, SYNC_AT_ONCE, THIRDS, await_calm, role  # noqa: E402
from lab.replica_set import replica_set  # noqa: E402
from lab.silent_host import ONE, PAIRS, watched  # noqa: E402

BUS_PORT, MODULE = 16379, 9
ETH_P_ALL, SO_RCVBUFFORCE, PCAP_MAGIC = 3, 33, 0xA1B2C3D4
(PORTS, ASK, CONSENT, TOKEN, BEAT, ECHO, SUSPECT, CONFIRM, DISREGARD, AGREE, STATUS, FILES, CLAIM, ACCEPT,
 RENEW, LEASE_ASK, LEASE, ARBITER_REQUEST, ARBITER_ANSWER, CHALLENGE, PROOF) = range(1, 22)
LOADING, DATA_TOO_OLD, REPLICA_SET, NO_OPEN_SLOTS, CLAIMING, FAILBACK, REVOCABLE, STANDS = (
    0x20, 0x80, 0x100, 0x200, 0x400, 0x800, 0x1000, 0x8000)
SHARD_TIMEOUT_MS = 750
WAIT_S = 20


def flags_of(frame: bytes) -> int:
    return int.from_bytes(frame[2253:2255], "little")


def module_type_of(frame: bytes) -> int:
    return frame[extract_bus.HEAD + 12] if frame[12:14] == struct.pack(">H", MODULE) else 0


def kinds_of(frame: bytes) -> list[object]:
    """A frame is kept if it is the first of any of these kinds."""
    type_, gossip_count = struct.unpack_from(">HH", frame, 12)
    kinds: list[object] = [("flag", bit) for bit in range(16) if flags_of(frame) >> bit & 1]
    if type_ == MODULE:
        verb = frame[extract_bus.HEAD + 13] if module_type_of(frame) in (ARBITER_REQUEST, ARBITER_ANSWER) else 0
        kinds.append((module_type_of(frame), len(frame), verb))
    elif frame[40:].startswith(b"pollis1knock"):
        kinds.append("knock")
    elif type_ <= 2:
        kinds += [("extension", kind) for kind, _ in
                  extract_bus.extensions(frame, extract_bus.HEAD + extract_bus.GOSSIP * gossip_count)]
    return kinds


class Recording:
    def __init__(self) -> None:
        self.kept: dict[object, bytes] = {}

    def listen(self, _: Cluster) -> None:
        """Captures the packets of the cluster's namespace from now on."""
        self.pcap = bytearray(struct.pack("<I20x", PCAP_MAGIC))
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 28)
        self.socket.setblocking(False)

    def collect(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while packet := self.socket.recv(1 << 16):
                self.pcap += struct.pack("<8xII", len(packet), len(packet)) + packet
        for stream in extract_bus.streams(bytes(self.pcap), BUS_PORT, BUS_PORT):
            for frame in stream.frames():
                for kind in kinds_of(frame):
                    self.kept.setdefault(kind, frame)

    def expect(self, *types: int, flags: tuple[int, ...] = ()) -> None:
        def missing() -> list[int]:
            self.collect()
            frames = self.kept.values()
            return [*(type_ for type_ in types if type_ not in map(module_type_of, frames)),
                    *(flag for flag in flags if not any(flags_of(frame) & flag for frame in frames))]

        wait_until(lambda: not missing(), lambda: f"{missing()} are sent", WAIT_S, every=1)


def founding(recording: Recording, build: str) -> None:
    """A replica set. Its first link shows the start of a link, with a login."""
    with replica_set(build=build, prepare=recording.listen):
        recording.expect(CHALLENGE, PROOF, flags=(REPLICA_SET,))


def silences(recording: Recording, build: str) -> None:
    """Shards with sync-replication, of three nodes and of two. A primary falls silent."""
    for layout, types in ((ONE, (PORTS, TOKEN, FILES, BEAT, ECHO, SUSPECT, CONFIRM, ASK, CONSENT, STATUS)),
                          (PAIRS, (ARBITER_REQUEST, ARBITER_ANSWER))):
        with watched(layout, SHARD_TIMEOUT_MS, "--lcore-ports", "7100", "--cluster-replica-priority", "7",
                     build=build, prepare=recording.listen) as site, site.fault("stop", site.settle()[0]):
            others = [who for who in site.shard.members if who not in site.lab.frozen]
            wait_until(lambda: any(role(site.lab, who) == b"master" for who in others), "a replica takes over", WAIT_S)
            recording.expect(*types)


def failovers(recording: Recording, build: str) -> None:
    """Three primaries, of which the first has two replicas."""
    options = [*SYNC_AT_ONCE, "--cluster-shard-timeout", str(SHARD_TIMEOUT_MS), "--cluster-ping-interval", "100",
               "--cluster-replica-validity-factor", "1", "--repl-ping-replica-period", "1",
               "--cluster-replica-priority", "7", "--key-load-delay", "1000"]
    slow_disk = ("env", f"{SAVE_DELAY}=150")  # so that a heartbeat falls into each step of a slot's move
    with Cluster(5, options=options, build=build, prepare=recording.listen,
                 own_prefix=lambda who: slow_disk if who in (2, 3) else ()) as lab:
        lab.form(THIRDS, {4: 1, 5: 1})
        await_calm(lab, 1, (4, 5))
        lab.ask(1, "MSET", *(word for n in range(2000) for word in (f"{{b}}{n}", n)))
        lab.ask(2, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 6000, 6001, "NODE", lab.ask(3, "CLUSTER", "MYID"))
        recording.expect(flags=(CLAIMING, REVOCABLE, NO_OPEN_SLOTS))

        lab.strike("stop", 5)
        recording.expect(DISREGARD, AGREE)
        lab.kill(1)
        recording.expect(CLAIM, ACCEPT, flags=(STANDS,))
        lab.recover("stop", 5)
        lab.start(1)
        recording.expect(flags=(LOADING,))
        await_calm(lab, 4, (1, 5))

        lab.ask(1, "CONFIG", "SET", "cluster-replica-priority", 1, "cluster-failback", 1)
        recording.expect(flags=(FAILBACK,))
        await_calm(lab, 1, (4, 5))

        for who in (2, 3, 1):  # without voters, the replicas' data grows too old
            lab.kill(who)
        recording.expect(flags=(DATA_TOO_OLD,))
        lab.start(1, 2, 3)
        recording.expect(RENEW)


def restarts(recording: Recording, build: str) -> None:
    """A primary returns empty, and yields to a replica that has restarted from its file."""
    with Cluster(4, options=SYNC_AT_ONCE, build=build, prepare=recording.listen) as lab:
        lab.form(THIRDS, {4: 1})
        lab.ask(1, "SET", "{b}", "value")
        await_calm(lab, 1, (4,))
        lab.ask(4, "SAVE")
        for who in (4, 1):
            lab.kill(who)
        lab.start(4, 1)
        recording.expect(LEASE_ASK, LEASE)


def crash(build: str) -> bytes:
    recording = Recording()
    with Cluster(4, options=[*SYNC_AT_ONCE, "--repl-ping-replica-period", "3600"], build=build,
                 prepare=recording.listen) as lab:
        lab.form(THIRDS, {4: 1})
        await_calm(lab, 1, (4,))
        lab.ask(1, "SET", "{b}", "value")
        offset = int(fields(lab.ask(1, "INFO", "replication"))["master_repl_offset"])
        sender = lab.ask(1, "CLUSTER", "MYID")

        def tokens() -> list[bytes]:
            recording.collect()
            return [frame[extract_bus.HEAD + 13:]
                    for stream in extract_bus.streams(bytes(recording.pcap), BUS_PORT, BUS_PORT)
                    for frame in stream.frames() if module_type_of(frame) == TOKEN and frame[40:80] == sender]

        def notices() -> list[bytes]:
            recording.collect()
            return [payload for _, _, flags, payload in extract_bus.segments(bytes(recording.pcap), BUS_PORT, BUS_PORT)
                    if flags & extract_bus.RST and payload]

        token = wait_until(tokens, "the primary sends its token", WAIT_S)[0]
        lab.kill(1)
        return token + wait_until(notices, "its keeper sends the notice", WAIT_S)[0] + offset.to_bytes(8, "big")


def main() -> None:
    commit, version = sys.argv[1:]
    build, recording = release.node_build(commit), Recording()
    isolate()
    frames, notice = (HERE / f"{kind}-pollis-{version}.bin" for kind in ("bus", "notice"))
    if not frames.exists():
        founding(recording, build)
        silences(recording, build)
        failovers(recording, build)
        restarts(recording, build)
        frames.write_bytes(b"".join(dict.fromkeys(recording.kept.values())))
    if not notice.exists():
        notice.write_bytes(crash(build))


if __name__ == "__main__":
    main()
