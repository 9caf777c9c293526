"""scripts/lab cards --interface: the node shares virtio cards with Debian's kernels, and Valkey is the control.

The guest has three cards: an ordinary one, one whose offloads are fixed, and one with a slow wire.
"""
from __future__ import annotations

import contextlib
import os
import pathlib
import re
import socket
import struct
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from cards.guest import Guest, Image, unpack_kernel
from cards.scenarios import READY, ROOT, START_S
from cards.slow_link import BYTES_PER_S, SlowLink
from lab import PORT, Connection, Down, Processes, check, frames, run, stock, wait_until
from lab.background import Repeating, running
from lab.network import isolate

KERNELS = {"6.1": "linux-image-cloud-amd64", "6.12": "linux-image-6.12-cloud-amd64"}
MODULES = ("virtio_ring", "virtio", "virtio_pci_modern_dev", "virtio_pci_legacy_dev", "virtio_pci", "failover", "net_failover",
           "virtio_net", "tls", "bonding", "llc", "stp", "bridge", "garp", "mrp", "8021q")  # unless they are built in
ORDINARY, FIXED, SLOW = range(3)
VALUE_SIZE, WRITES, READERS, FULL_S = 100_000, 20, 16, 8
ANSWER_S = {"ping": 1, "bus": 1, "PING": 2}  # Valkey takes up to 0.9 s for the command
OPTIONS = ["--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0", "--maxclients", "200"]
TOTAL_RETRANS_AT = 100  # in struct tcp_info


def guest_ip(card: int) -> str:
    return f"10.79.{card}.2"


def own_ip(card: int) -> str:
    return f"10.79.{card}.1"


@contextlib.contextmanager
def valkey_here(*options: str) -> Iterator[Connection]:
    with Processes() as processes:
        processes.serve("valkey", [stock.find("valkey-9.1").server, *OPTIONS, *options], cwd=processes.folder)
        with Connection(("127.0.0.1", PORT), 20) as peer:
            yield peer


def writes_and_syncs(client: Connection, card: int) -> str:
    values = [os.urandom(VALUE_SIZE) for _ in range(WRITES)]
    began = time.monotonic()
    for i, value in enumerate(values):
        check(client.call("SET", i, value) == b"OK", "SET")
        check(time.monotonic() - began < 20, f"only {i} writes were done in 20 s")
    took = time.monotonic() - began
    again, = struct.unpack_from("I", client.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 200), TOTAL_RETRANS_AT)
    with valkey_here() as peer:
        for replica, primary in ((peer, guest_ip(card)), (client, own_ip(card))):
            replica.call("FLUSHALL")
            replica.call("REPLICAOF", primary, PORT)
            wait_until(lambda: b"master_link_status:up" in replica.call("INFO", "replication"), f"a sync from {primary}", 60, every=0.2)
            replica.call("REPLICAOF", "NO", "ONE")
    check(client.call("MGET", *range(WRITES)) == values, "the values have survived both syncs")
    return f"{WRITES} writes in {took:.1f} s, {again} segments sent again"


def full_link(client: Connection, card: int) -> str:
    def reader(connection: Connection) -> Repeating:
        def get() -> None:
            check(connection.call("GET", "large") == value, "the value comes back as it was")
            replies.append(VALUE_SIZE)
        return Repeating(get)

    def ping() -> None:
        icmp.sendto(frames.icmp(8, 0), (guest_ip(card), 0))
        icmp.recv(100)

    def pongs() -> list[bytes]:
        return re.findall(rb"pong_received:(\d+)", peer.call("CLUSTER", "INFO"))

    def bus() -> None:
        before = pongs()
        wait_until(lambda: pongs() != before, "a PONG on the bus", every=0.02)

    def prober(ask: Callable[[], object]) -> Repeating:
        def probe() -> None:
            with thread.timed():
                ask()
        thread = Repeating(probe)
        thread.pause_s = 0.05
        return thread

    value = os.urandom(VALUE_SIZE)
    replies: list[int] = []
    with contextlib.ExitStack() as stack:
        peer = stack.enter_context(valkey_here("--cluster-enabled", "yes", "--cluster-ping-interval", "10"))
        icmp = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP))
        icmp.settimeout(20)
        client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        peer.call("CLUSTER", "MEET", guest_ip(card), PORT)
        wait_until(lambda: all(b"cluster_state:ok" in one.call("CLUSTER", "INFO") for one in (peer, client)), "a cluster", every=0.2)
        client.call("SET", "large", value)
        probes = {"ping": prober(ping), "bus": prober(bus), "PING": prober(lambda: client.call("PING"))}
        readers = [reader(stack.enter_context(Connection((guest_ip(card), PORT), 60))) for _ in range(READERS)]
        began = time.monotonic()
        with running(*probes.values(), *readers):
            time.sleep(FULL_S)
            for one in readers:
                one.stopping = True
        used = sum(replies) / (time.monotonic() - began) / BYTES_PER_S
    said = f"replies took {used:.0%} of the link; longest waits: " + ", ".join(f"{name} {one.longest:.2f} s" for name, one in probes.items())
    check(used > 0.5 and all(one.longest < ANSWER_S[name] for name, one in probes.items()), said)
    return said


class Setup(NamedTuple):
    card: int
    paths: tuple[str, str]  # that the node must choose on each of KERNELS
    upper: str = ""  # commands that make the interface "upper"
    vlan: int = 0
    story: Callable[[Connection, int], str] = writes_and_syncs
    options: str = ""


NATIVE, GENERIC, KERNEL = ", native XDP", ", generic XDP", "without XDP"
SETUPS = {
    "plain": Setup(ORDINARY, (NATIVE, NATIVE)),
    "fixed": Setup(FIXED, (KERNEL, KERNEL)),
    "bridge": Setup(ORDINARY, (KERNEL, GENERIC), "ip link add upper type bridge; ip link set eth0 master upper"),
    "bond": Setup(ORDINARY, (KERNEL, GENERIC), "ip link add upper type bond; ip link set eth0 down; ip link set eth0 master upper"),
    "vlan": Setup(SLOW, (KERNEL, GENERIC), "ip link add link eth2 name upper type vlan id 5", vlan=5),
    "full": Setup(SLOW, (NATIVE, NATIVE), story=full_link, options="--cluster-enabled yes"),
}


def try_server(guest: Guest, command: str, setup: Setup, path: str) -> str:
    guest.run(f"cd $(mktemp -d); {command} {' '.join(map(repr, OPTIONS))} {setup.options} >/tmp/log 2>&1 & server=$!")
    try:
        log = guest.wait_for("sleep 1; cat /tmp/log; kill -0 $server || echo hopeless", READY, START_S, "start")
        with Connection((guest_ip(setup.card), PORT), 20) as client:
            said = setup.story(client, setup.card)
            check(path in log and (b"tcp=kernel" in client.call("CLIENT", "INFO")) == (path == KERNEL), f"not '{path}': {log}")
    finally:
        guest.run("kill $server; wait $server", timeout=60)
        messages = guest.run("dmesg -c")
    check("WARNING" not in messages and "BUG" not in messages, f"the kernel warns: {messages}")
    return said


def try_setup(guest: Guest, version: str, name: str, options: str) -> int:
    """Prints a row for each server. Returns how many have failed."""
    setup, failures = SETUPS[name], 0
    interface, path = "upper" if setup.upper else f"eth{setup.card}", setup.paths[list(KERNELS).index(version)]
    said = guest.run(f"ip link set eth{setup.card} up; {setup.upper or ':'}; ip link set {interface} up; "
                     f"ip addr add {guest_ip(setup.card)}/24 dev {interface}; dmesg -c >/dev/null")
    check(said == "", f"{name}: {said} {(guest.folder / 'console').read_text(errors='replace')}")
    run("ip", "neighbour", "flush", "all")
    for server, command, expected in (("valkey", stock.find("valkey-9.1").server, ""),
                                      ("pollis", f"pollis --interface {interface} --maxmemory 32mb {options}", path)):
        try:
            said = try_server(guest, command, setup, expected)
        except (AssertionError, OSError, Down) as error:
            said = f"FAILED: {error}"
            failures += 1
        print(f"{version:6}{name:8}{server:8}{expected.strip(', '):13}{said}", flush=True)
    guest.run("ip link del upper" if setup.upper else f"ip -4 addr flush dev {interface}")
    return failures


def image_of(version: str, node: pathlib.Path, folder: pathlib.Path) -> Image:
    """Downloads the kernel if it is not there yet."""
    kept = ROOT / "build" / "cards" / f"kernel-{version}"
    if not any(kept.glob("boot/vmlinuz-*")):
        unpack_kernel(kept, KERNELS[version], ("drivers/virtio", "drivers/net", "net"))
    modules = [path for name in MODULES for path in kept.rglob(f"{name}.ko*")]
    return Image(node, folder, next(kept.glob("boot/vmlinuz-*")), modules, [pathlib.Path(stock.find("valkey-9.1").server)])


def try_kernel(image: Image, version: str, setups: list[str], options: str) -> int:
    isolate()
    link = SlowLink(f"card{SLOW}")
    hardware = ["-smp", "2"]
    for card in (ORDINARY, FIXED, SLOW):
        backend = f"socket,fd={link.far.fileno()}" if card == SLOW else f"tap,ifname=card{card},script=no,downscript=no"
        hardware += ["-netdev", f"{backend},id=n{card}", "-device",
                     f"virtio-net-pci,netdev=n{card},romfile=,ctrl_guest_offloads={'off' if card == FIXED else 'on'}"]
    failures = 0
    with link.far, Guest(image, image.initrd.parent, hardware, fds=[link.far.fileno()]) as guest:
        guest.run("ip link set lo up")
        for card in (ORDINARY, FIXED, SLOW):
            run("ip", "addr", "add", f"{own_ip(card)}/24", "dev", f"card{card}")
            run("ip", "link", "set", f"card{card}", "up")
        for name in setups:
            link.vlan = SETUPS[name].vlan
            failures += try_setup(guest, version, name, options)
    return failures
