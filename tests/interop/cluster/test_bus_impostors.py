"""A stranger who knows every ID and public key takes the address of a member that has stopped.

Pollis 0.5.0 takes it for that member, and sends it the password.
"""
import contextlib
import hmac
import itertools
import os
import pathlib
import re
import socket
import struct
import threading

import pytest

from lab import NET, PORT, release, stays, wait_until
from lab.guarded import BUS_PORT, PASSWORD, Guarded, Places
from lab.mock_peers import HEADER, MEET, PING, PONG, PRIMARY
from lab.sentinels import SentinelSet

pytestmark = pytest.mark.repeats_on_kernel
MODULE, CHALLENGE = 9, 20
STRANGER = "r9"
NO_PROOF = "it has the ID of a member, but has not proved that member's key"


def frame(kind, sender, body=b""):
    return HEADER.pack(b"RCmb", HEADER.size + len(body), 1, PORT, kind, 0, 0, 0, 0, sender, b"", b"", BUS_PORT, PRIMARY) + body


def frames(link):
    with link.makefile("rb") as stream:
        while len(start := stream.read(8)) == 8:
            yield start + stream.read(struct.unpack_from(">I", start, 4)[0] - 8)


class Impostor:
    """Listens at both ports of an address. It answers each KNOCK in the next of its ways, or passes it on to relay_to."""

    def __init__(self, lab, place, name, key, relay_to=None):
        self.name, self.key, self.relay_to, self.ip = name.encode(), key, relay_to, f"{NET}.{place}"
        self.heard, self.knocks, self.answers, self.trusted = bytearray(), 0, itertools.cycle(self.ways()), False
        self.network = lab.network
        self.network.places[STRANGER] = place
        self.network.namespace(STRANGER).join()
        self.listeners = {socket.create_server((self.ip, port)): serve for port, serve in ((PORT, self.client), (BUS_PORT, self.bus))}
        lab.space.join()

    def ways(self):
        """As stock; with the member's public key, as 0.5.0 and with a made-up signature; with another key."""
        return (lambda _: frame(PONG, self.name), lambda knock: self.challenge(knock, self.key),
                lambda knock: self.challenge(knock, self.key, b"\1" + os.urandom(64)), lambda knock: self.challenge(knock, os.urandom(32)))

    def challenge(self, knock, key, signature=b""):
        start, place = os.urandom(16) + key, bytes(10) + b"\xff\xff" + socket.inet_aton(self.ip) + struct.pack(">H", BUS_PORT)
        payload = start + b"".join(hmac.digest(self.name, knock[40:80] + start + end, "sha256") for end in (b"", place)) + signature
        return frame(MODULE, knock[40:80], b"pollis01" + struct.pack(">IB", len(payload), CHALLENGE) + payload)

    def answer(self, knock):
        if not self.relay_to:
            return next(self.answers)(knock)
        with socket.create_connection((self.relay_to, BUS_PORT), 20) as member:
            member.sendall(knock)
            return next(frames(member))

    def bus(self, link):
        for count, received in enumerate(frames(link)):
            self.heard += received
            self.trusted |= count > 0
            if count == 0:
                link.sendall(self.answer(received))
            elif struct.unpack_from(">H", received, 12)[0] in (PING, MEET):
                link.sendall(frame(PONG, self.name))
        self.knocks += 1

    def client(self, link):
        while received := link.recv(65536):
            self.heard += received
            link.sendall(b"+PONG\r\n")

    def accept(self, listener, serve):
        def run(link):
            with link, contextlib.suppress(OSError):
                serve(link)

        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=run, args=(listener.accept()[0],), daemon=True).start()

    def __enter__(self):
        for pair in self.listeners.items():
            threading.Thread(target=self.accept, args=pair, daemon=True).start()
        return self

    def __exit__(self, *_):
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
        self.network.vacate(STRANGER)

    def gets_nothing(self, password, seconds=0.5):
        """Each way has been tried twice by then."""
        wait_until(lambda: self.knocks >= 8 or self.trusted, "the members dial the address", 60)
        stays(lambda: password.encode() not in self.heard, "the stranger gets no password", seconds)
        assert not self.trusted, "no member goes on after its answer to KNOCK"


def saved_key(path, name):
    """Waits until the file also says that the member signs."""
    found = wait_until(lambda: re.search(f"key:{name} (\\w{{64}})\nvars signs:{name} direct\n", pathlib.Path(path).read_text()), "the key is saved")
    return bytes.fromhex(found[1])


def test_the_runid_of_the_sentinel_port_gets_nobody_the_password_of_a_set():
    with SentinelSet(network=Places) as lab:
        primary, stopped, other = lab.settle()
        name, = (row["runid"] for row in lab.rows(primary, "REPLICAS") if row["ip"] == lab.address(stopped)[0])
        key, _ = (saved_key(f"{lab.home(who)}/nodes.conf", name) for who in (primary, other))
        lab.network.isolate(stopped)
        lab.kill(stopped)
        with Impostor(lab, lab.network.place(stopped), name, key) as stranger:
            stranger.gets_nothing(lab.password, 3)
        lab.start(stopped)
        lab.network.rejoin(stopped)
        lab.settle()


def test_neither_a_replica_nor_a_new_node_takes_a_stranger_for_a_stopped_primary():
    with Guarded(4, options=["--cluster-replica-no-failover", "yes"]) as lab:
        lab.found(1, 2, replicas=[3])
        name = lab.id_of(1)
        key, _ = (saved_key(lab.path(who, "nodes.conf"), name) for who in (2, 3))
        lab.stop(1)
        with Impostor(lab, lab.network.place(1), name, key) as stranger:
            stranger.gets_nothing(PASSWORD)
            wait_until(lambda: NO_PROOF in lab.log(3), "the replica logs the refusal")
            lab.restart(3)
            lab.ask(4, "CLUSTER", "MEET", *lab.address(2))
            wait_until(lambda: any(seen[0] == name and "master" in seen[1] for seen in lab.nodes(4).values()), "the new node hears of the primary")
            lab.ask(4, "CLUSTER", "REPLICATE", name)
            wait_until(lambda: lab.counters(4)["bus_end_refused"] >= 8 or stranger.trusted, "it dials the address")
            stranger.gets_nothing(PASSWORD)
        lab.members.append(4)
        lab.restart(1)
        lab.await_whole()
        wait_until(lambda: lab.is_in_sync(3) and lab.is_in_sync(4), "both replicate")


def test_valkey_with_the_id_of_a_stopped_primary_gets_no_password():
    with Guarded(2, stock=1, options=["--cluster-replica-no-failover", "yes"], outsiders=["r1"], spares=["r1"]) as lab:
        lab.found(1, replicas=[2])
        name = lab.id_of(1)
        saved_key(lab.path(2, "nodes.conf"), name)
        lab.network.places["r1"] = lab.network.place(1)
        lab.stop(1)
        pathlib.Path(lab.path("r1", "nodes.conf")).write_text(f"{name} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n")
        lab.start("r1")
        assert lab.printed_cure(2) == ["CLUSTER", "MEET", lab.address(1)[0], str(PORT)] and NO_PROOF in lab.log(2)
        assert "cmdstat_auth" not in lab.text("r1", "INFO", "commandstats") and lab.ask(2, "DBSIZE") == 1


def test_a_stranger_at_the_former_address_of_a_member_cannot_borrow_its_signature():
    """Both nodes move, so that neither tells the other. The stranger passes each KNOCK on to the primary."""
    with Guarded(3, options=["--cluster-replica-no-failover", "yes"]) as lab:
        lab.found(1, replicas=[2])
        name, former = lab.id_of(1), lab.network.place(1)
        key = saved_key(lab.path(2, "nodes.conf"), name)
        lab.stop(2)
        lab.restart(1, 51)
        with Impostor(lab, former, name, key, relay_to=lab.address(1)[0]) as stranger:
            lab.restart(2, 52)
            stranger.gets_nothing(PASSWORD)
            wait_until(lambda: "it forwards to a member that does not have this address" in lab.log(2), "the replica logs the refusal")
            lab.ask(3, "CLUSTER", "MEET", *lab.address(2))
            wait_until(lambda: name in lab.text(3, "CLUSTER", "NODES"), "a new node hears of the stale address")
            wait_until(lambda: lab.counters(3)["bus_end_refused"] >= 2 or stranger.trusted, "it dials there")
            stranger.gets_nothing(PASSWORD)


def test_a_member_that_was_upgraded_can_no_longer_be_played_as_the_last_release():
    with Guarded(2, options=["--cluster-replica-no-failover", "yes"], own_builds=dict.fromkeys((1, 2), release.node_build(release.LAST))) as lab:
        lab.found(1, replicas=[2])
        name = lab.id_of(1)
        lab.own_builds.clear()
        lab.restart(2)
        wait_until(lambda: lab.is_in_sync(2) and name in (lab.risk(2, "members_without_key") or ""), "the risk names the old primary")
        lab.restart(1)
        key = saved_key(lab.path(2, "nodes.conf"), name)
        lab.stop(1)
        with Impostor(lab, lab.network.place(1), name, key) as stranger:
            stranger.gets_nothing(PASSWORD)
