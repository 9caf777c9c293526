"""Tests the node with DPDK's drivers on emulated PCI NICs in a small virtual machine.

Boots Debian's kernel under qemu for each card, runs the node there with one and with three data
lcores, and prints a table. The tests:

  serve     PING, a value of 1 MB, and 60 clients of which each gets its answer
  link      the link goes down and up; the log and INFO report it, and clients continue
  second    a second node on the same card is refused, and the first one does not notice
  restart   SIGTERM and start; kill -9 and start. A subscriber learns of both before the start
  jumbo     an MTU of 9000: a value of 1 MB leaves in fewer than 200 frames
  offload   values of 1 MB from eight clients at once, with TSO and LRO if the card offers them
  service   the node runs with the user and capabilities of the systemd unit and its drop-in.
            Without the drop-in it does not start, and --check names the drop-in
  failover  kill -9 under writes. A replica outside the guest is elected on the keeper's notice, and
            has every acknowledged write. The node returns as its replica
  removed   the NIC is removed; the node logs this and exits. When the NIC is back, the node
            explains how to bind it, and then starts again

Only --story numa gives the guest two NUMA nodes, and runs this test:

  numa      the node serves with memory on both, and the log names lcores that are far from the card.
            With the card's own cores and memory it names nothing, and uses no page of the other node

Only --story tutorial runs this one, which needs the packages dpdk and pciutils:

  tutorial  the manual's steps check the IOMMU, reserve hugepages, bind the card and start a node

With --interface, the node shares virtio cards with Debian's Linux 6.1 and 6.12 instead, and Valkey
9.1 runs each test first. The node must choose the right path, and the kernel must log no warning.

  plain, fixed, bridge, bond, vlan
            20 writes of 100 KB and a sync in each direction. "fixed" cannot turn off its offloads
  full      16 clients fill a link of 4 Mbit/s; ping and the bus are answered in 1 s, and PING in 2

Speed is not measured, because KVM is off. A row takes one to two minutes on two busy cores. Needs
root, /dev/net/tun, qemu-system-x86, busybox-static, redis-cli, python3-redis, and Debian's kernel,
of which it unpacks a package below build/cards if none is installed.

Exit status: 0 if all passed, 1 on a failure, 77 if a requirement is missing (see the last line).
"""
from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

from cards import interface, scenarios, tutorial
from cards.guest import CARDS, TAP, Guest, Image, check_tools, for_dpdk, kernel
from cards.scenarios import OWN_IP, ROOT, Node
from lab import Down, Missing, Refusal
from lab.network import isolate

STORIES = {**scenarios.STORIES, "tutorial": tutorial.tutorial}


def boot(stack: contextlib.ExitStack, image: Image, hardware: tuple[list[str], str], folder: pathlib.Path) -> Guest:
    """Now and then an emulated processor gets no timer interrupts, and the kernel hangs before any node has run. It has one more try."""
    try:
        return stack.enter_context(Guest(image, folder, *hardware))
    except TimeoutError:
        return stack.enter_context(Guest(image, pathlib.Path(tempfile.mkdtemp(dir=folder)), *hardware))


def try_card(image: Image, card: str, args: argparse.Namespace, folder: pathlib.Path) -> int:
    """Prints a row for each number of lcores. Returns how many stories failed."""
    failures = 0
    with contextlib.ExitStack() as stack:
        guest = boot(stack, image, for_dpdk(card, args.driver == "vfio-pci", "numa" in args.story), folder)
        subprocess.run(["ip", "addr", "add", f"{OWN_IP}/24", "dev", TAP], check=True)
        subprocess.run(["ip", "link", "set", TAP, "up"], check=True)
        for lcores in args.lcores:
            node = Node(guest, args.driver, lcores, args.options, args.node)
            row, reasons, began = [], [], time.monotonic()
            try:
                node.bind()
                node.start()
            except (AssertionError, TimeoutError) as error:
                reasons.append(f"start: {error}")
            for name in args.story:
                try:
                    if not reasons:
                        STORIES[name](node)
                    row.append("-" if reasons else "ok")
                except (AssertionError, Down, Refusal, OSError, subprocess.SubprocessError) as error:
                    row.append("FAILED")
                    reasons.append(f"{name}: {error}")
            print(f"{card:<10}{lcores:>6}  " + "".join(f"{word:<9}" for word in row) + f"{time.monotonic() - began:5.0f} s", flush=True)
            for reason in reasons:
                print(f"  {reason}", flush=True)
            failures += len(reasons)
            if guest.qemu.poll() is not None:
                break
            guest.run("kill -9 $(cat /tmp/pid) 2>/dev/null; sleep 0.3")
    return failures


def build_node() -> pathlib.Path:
    """qemu's processor has no AVX-512, which a node for this machine may use."""
    build = ROOT / "build" / "cards"
    node = build / "app" / "pollis"
    if not (build / "build.ninja").exists():
        options = ["-Dmarch=x86-64-v3", "-Dtests=false", "-Dwhole=false", "-Db_lto=false"]
        subprocess.run(["meson", "setup", build, *options], cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", build, "app/pollis"], check=True, stdout=subprocess.DEVNULL)
    return node


def try_interface(args: argparse.Namespace, folder: str) -> int:
    node = args.node or build_node()
    images = {version: interface.image_of(version, node, pathlib.Path(tempfile.mkdtemp(dir=folder))) for version in args.kernel or interface.KERNELS}
    failures = sum(interface.try_kernel(image, version, args.setup or list(interface.SETUPS), args.options) for version, image in images.items())
    print(f"cards: --interface on Linux {' and '.join(images)}: " + (f"{failures} failed" if failures else "all passed"))
    return 1 if failures else 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/lab cards", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--card", action="append", choices=list(CARDS), help="default: all")
    parser.add_argument("--lcores", action="append", type=int, choices=(1, 2, 3), help="data lcores; default: 1 and 3")
    parser.add_argument("--story", action="append", choices=list(STORIES), help="default: all but numa and tutorial")
    parser.add_argument("--driver", default="vfio-pci", choices=("vfio-pci", "uio_pci_generic"), help="kernel driver to bind the NIC to")
    parser.add_argument("--node", type=pathlib.Path, help="a pollis for processors without AVX-512; default: built in build/cards")
    parser.add_argument("--options", default="", help="more directives for the node: '--mtu 9000'")
    parser.add_argument("--interface", action="store_true", help="share the cards with the kernel")
    parser.add_argument("--kernel", action="append", choices=list(interface.KERNELS), help="with --interface; default: all")
    parser.add_argument("--setup", action="append", choices=list(interface.SETUPS), help="with --interface; default: all")
    args = parser.parse_args()
    args.card = args.card or list(CARDS)
    args.lcores = args.lcores or [1, 3]
    args.story = args.story or [name for name in STORIES if name not in ("numa", "tutorial")]
    return args


def main() -> int:
    args = arguments()
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        print("cards: root and /dev/net/tun are needed")
        return Missing.EXIT_STATUS
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that nothing is left behind
    failures = 0
    with tempfile.TemporaryDirectory(prefix="pollis-cards") as folder:
        try:
            check_tools()
            if args.interface:
                return try_interface(args, folder)
            args.node = args.node or build_node()
            programs, more = tutorial.tools() if "tutorial" in args.story else ([], {})
            image = Image(args.node, pathlib.Path(folder), *kernel(ROOT / "build" / "cards" / "kernel"), programs, more)
            isolate()
            print(f"{'card':<10}{'lcores':>6}  " + "".join(f"{name:<9}" for name in args.story), flush=True)
            for card in args.card:
                failures += try_card(image, card, args, pathlib.Path(tempfile.mkdtemp(dir=folder)))
        except Missing as missing:
            print(f"cards: {missing}")
            return Missing.EXIT_STATUS
    count = len(args.card) * len(args.lcores) * len(args.story)
    print(f"cards: {count} stories on {', '.join(args.card)}, bound to {args.driver}: " + (f"{failures} failed" if failures else "all passed"))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
