#!/usr/bin/python3
"""test-cards - tests the node with DPDK's drivers on emulated PCI NICs in a small virtual machine.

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
  removed   the NIC is removed; the node logs this and exits. When the NIC is back, the node
            explains how to bind it, and then starts again

Speed is not measured, because KVM is off. A row takes one to two minutes on two busy cores. Needs
root, /dev/net/tun, qemu-system-x86, busybox-static, redis-cli, python3-redis, and Debian's kernel,
of which it unpacks a package below build/cards if none is installed.

Exit status: 0 if all passed, 1 on a failure, 77 if a requirement is missing (see the last line).
"""
from __future__ import annotations

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests" / "cards"))
sys.path.insert(0, str(ROOT / "tests"))

from guest import CARDS, TAP, Guest, Image, check_tools
from lab import Connection, Down, Missing, check, wait_until
from lab.network import isolate
from lab.systemd_unit import Unit

NODE_IP, OWN_IP = "10.79.0.2", "10.79.0.1"
ADDRESS = "0000:00:05.0"
SYSFS = f"/sys/bus/pci/devices/{ADDRESS}"
READY, START_S = "Ready to accept", 60


class Node:
    """The node in the guest, and its clients here."""

    def __init__(self, guest: Guest, driver: str, lcores: int, options: str) -> None:
        self.guest, self.driver, self.lcores, self.options = guest, driver, lcores, options

    def bind(self) -> None:
        self.guest.run(f"echo {self.driver} >{SYSFS}/driver_override; echo {ADDRESS} >/sys/bus/pci/drivers_probe")
        said = self.guest.run(f"readlink {SYSFS}/driver")
        check(said.endswith(self.driver), f"{ADDRESS} is not bound to {self.driver}: {said} {self.guest.run('dmesg | tail -5')}")

    def command(self, more: str = "") -> str:
        lcores = ",".join(str(i) for i in range(self.lcores + 1))
        return (f"pollis -l {lcores} --in-memory -m 600 -a {ADDRESS} -- --ip {NODE_IP}/24 --maxclients 200 --save '' --idle-mode adaptive "
                f"--dir /tmp {self.options} {more}")

    def log(self) -> str:
        return self.guest.run("cat /tmp/log")

    def start(self, more: str = "") -> None:
        self.guest.run(f"{self.command(more)} >/tmp/log 2>&1 & echo $! >/tmp/pid")
        self.guest.wait_for("cat /tmp/log; kill -0 $(cat /tmp/pid) || echo hopeless", READY, START_S, "start")

    def end(self, how: str, timeout: float = 20) -> None:
        self.guest.run(f"kill -{how} $(cat /tmp/pid)")
        self.ended(timeout)

    def ended(self, timeout: float) -> None:
        self.guest.wait_for("kill -0 $(cat /tmp/pid) 2>/dev/null || echo ended", "ended", timeout, "end")

    def cli(self, *words: str, data: bytes | None = None, timeout: float = 20) -> bytes:
        return subprocess.run(["redis-cli", "-h", NODE_IP, *(["-x"] if data is not None else []), *words], input=data, capture_output=True,
                              timeout=timeout, check=True).stdout

    def answers(self, timeout: float = 20) -> None:
        """PING until it is answered: a neighbour may have to be found first."""
        wait_until(lambda: self.cli("PING", timeout=3) == b"PONG\n", lambda: f"PING is answered: {self.log()[-1500:]}", timeout,
                   tolerate=(subprocess.SubprocessError,))

    def info(self, name: str) -> str:
        lines = self.cli("INFO", "dpdk").decode().split("\r\n")
        return next((line.partition(":")[2] for line in lines if line.startswith(f"{name}:")), "")


# ---- stories ----


def serve(node: Node) -> None:
    node.answers()
    value = os.urandom(500_000).hex().encode()
    node.cli("SET", "value", data=value)
    check(node.cli("GET", "value").strip() == value, "a value of 1 MB comes back as it was")
    clients = [subprocess.Popen(["redis-cli", "-h", NODE_IP, "ECHO", str(i)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) for i in range(60)]
    deadline, good = time.monotonic() + 30, 0
    for i, client in enumerate(clients):
        try:
            good += client.communicate(timeout=max(0.1, deadline - time.monotonic()))[0] == f"{i}\n".encode()
        except subprocess.TimeoutExpired:
            client.kill()
            client.communicate()
    check(good == len(clients), f"{good} of {len(clients)} clients got their answer")


def link(node: Node) -> None:
    check(node.info("link_up") == "1", f"INFO has link_up:{node.info('link_up')}")
    node.guest.monitor("set_link n0 off")
    node.guest.wait_for("cat /tmp/log", "is down", 10, "the link's end")
    node.guest.monitor("set_link n0 on")
    node.guest.wait_for("cat /tmp/log", "is up", 15, "the link's return")
    node.answers()


def second(node: Node) -> None:
    node.cli("SET", "first", "here")
    said = node.guest.run(f"{node.command('--port 7000')}", timeout=60)
    check("another node uses" in said and "status 1" in said, f"a second node is refused: {said}")
    check(node.cli("GET", "first") == b"here\n", "the first node goes on")


def restart(node: Node) -> None:
    for how in ("TERM", "KILL"):
        with Connection((NODE_IP, 6379), 20) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            node.end(how)
            try:
                end = f"received {subscriber.receive()}"
            except Down as error:
                end = str(error)
        check("reset" in end or "closed" in end, f"a subscriber after SIG{how}: {end}")
        node.start()
        node.answers()


def jumbo(node: Node) -> None:
    node.end("TERM")
    subprocess.run(["ip", "link", "set", TAP, "mtu", "9000"], check=True)
    node.start("--mtu 9000")
    node.answers()
    value = os.urandom(500_000).hex().encode()
    node.cli("SET", "value", data=value)
    before = int(node.info("tx_packets"))
    check(node.cli("GET", "value").strip() == value, "a value of 1 MB comes back as it was")
    frames = int(node.info("tx_packets")) - before
    check(len(value) / 8960 < frames < 200, f"1 MB was sent in {frames} frames")
    node.end("TERM")
    subprocess.run(["ip", "link", "set", TAP, "mtu", "1500"], check=True)
    node.start()
    node.answers()


def offload(node: Node) -> None:
    joins = "" if "net_vmxnet3" in node.log() else "tcp-coalescing"  # see the quirks in its profile
    node.end("TERM")
    node.guest.run("mkdir -p /tmp/profiles; cp /usr/share/pollis/drivers-config/* /tmp/profiles; sed -i "
                   f"-e 's/^rx-offloads.*/rx-offloads tcp-checksum {joins}/' "
                   "-e 's/^tx-offloads.*/tx-offloads tcp-checksum tcp-segmentation zero-copy/' /tmp/profiles/*.conf")
    node.start("--profile-dir /tmp/profiles")
    node.answers()

    def comes_back(key: str) -> bool:
        value = os.urandom(500_000).hex().encode()
        node.cli("SET", key, data=value)
        return node.cli("GET", key).strip() == value

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        check(all(pool.map(comes_back, "abcdefgh")), "values of 1 MB come back as they were")
    for offered, frames in (("tcp_coalescing", "rx_coalesced"), ("tcp_segmentation", "tx_segmented")):
        check(node.info(offered) == "1" or "net_virtio" not in node.log(), f"{offered} is off on virtio")
        check((node.info(offered) == "1") == (node.info(frames) != "0"), f"{offered}:{node.info(offered)} and {frames}:{node.info(frames)}")
    if node.info("tcp_segmentation") == "1":  # without an IOMMU the card needs physical addresses
        check((node.info("tx_zero_copy") != "0") == (node.driver == "vfio-pci"), f"tx_zero_copy:{node.info('tx_zero_copy')} with {node.driver}")
    node.end("TERM")
    node.start()
    node.answers()


def service(node: Node) -> None:
    guest, packaging = node.guest, ROOT / "app" / "packaging"
    name = "vfio.conf" if node.driver == "vfio-pci" else "uio.conf"
    bare = Unit(packaging / "pollis.service.in")
    unit = Unit(packaging / "pollis.service.in", next(packaging.glob(f"systemd/{name}*")))
    config, check_command = "/etc/pollis/pollis.conf", ["pollis", "--check", "/etc/pollis/pollis.conf"]

    def line(prefix: list[str], command: list[str]) -> str:
        return f"(ulimit -l unlimited; cd {unit['WorkingDirectory']}; exec {shlex.join(prefix + command)})"

    node.end("TERM")
    guest.wait_for("grep -q keeper/ /proc/*/comm || echo left", "left", 30, "the end of root's keeper")
    lcores = ",".join(str(i) for i in range(node.lcores + 1))
    guest.run("mkdir -p /etc/pollis /var/lib/pollis /run/pollis; echo pollis:x:99:99::/: >/etc/passwd; echo pollis:x:99: >/etc/group; "
              "chown pollis /var/lib/pollis /run/pollis; chown 0 /dev/vfio/*; "
              f"printf '%s\\n' 'eal-args -l {lcores} --in-memory -m 600 -a {ADDRESS}' 'ip {NODE_IP}/24' 'maxclients 200' "
              f"'idle-mode adaptive' 'protected-mode no' >{config}")
    said = guest.run(line(bare.as_service(), bare.start_command()), timeout=START_S)
    check("status 1" in said, f"the node does not start without the drop-in: {said}")
    for prefix in (bare.as_service(), bare.as_user()):
        said = guest.run(line(prefix, check_command))
        check(f"/usr/share/pollis/systemd/{name}; systemctl daemon-reload" in said, f"--check names {name}: {said}")
    for command in unit.root_commands():
        check((said := guest.run(command)) == "", f"{command}: {said}")
    said = guest.run(line(unit.as_service(), check_command))
    check(said == "The node would start.", f"--check with the drop-in: {said}")
    guest.run(f"{line(unit.as_service(), unit.start_command())} >/tmp/log 2>&1 & echo $! >/tmp/pid")
    guest.wait_for("cat /tmp/log; kill -0 $(cat /tmp/pid) || echo hopeless", READY, START_S, "start as the service")
    check("Uid:\t99\t99" in guest.run("cat /proc/$(cat /tmp/pid)/status"), "the node runs as the unit's user")
    serve(node)
    node.end("TERM")
    node.start()
    node.answers()


def removed(node: Node) -> None:
    node.guest.run(f"(echo 1 >{SYSFS}/remove) >/dev/null 2>&1 &")
    node.ended(30)
    check("was removed. Saving and shutting down" in node.log(), f"no word of the card in the log: {node.log()[-1500:]}")
    node.guest.wait_for(f"ls {SYSFS} 2>&1", "No such file", 20, "the card's removal")
    node.guest.run("echo 1 >/sys/bus/pci/rescan")
    said = node.guest.run(node.command(), timeout=60)
    check(f"has no driver: modprobe {node.driver}; dpdk-devbind.py -b {node.driver} {ADDRESS}" in said, f"an unbound card is told with its remedy: {said}")
    node.bind()
    node.start()
    node.answers()


STORIES: dict[str, Callable[[Node], None]] = {"serve": serve, "link": link, "second": second, "restart": restart,
                                              "jumbo": jumbo, "offload": offload, "service": service, "removed": removed}


# ---- the table ----


def boot(stack: contextlib.ExitStack, image: Image, card: str, iommu: bool, folder: pathlib.Path) -> Guest:
    """Now and then an emulated processor gets no timer interrupts, and the kernel hangs before any node has run. It has one more try."""
    try:
        return stack.enter_context(Guest(image, card, folder, iommu))
    except TimeoutError:
        return stack.enter_context(Guest(image, card, pathlib.Path(tempfile.mkdtemp(dir=folder)), iommu))


def try_card(image: Image, card: str, args: argparse.Namespace, folder: pathlib.Path) -> int:
    """Prints a row for each number of lcores. Returns how many stories failed."""
    failures = 0
    with contextlib.ExitStack() as stack:
        guest = boot(stack, image, card, args.driver == "vfio-pci", folder)
        subprocess.run(["ip", "addr", "add", f"{OWN_IP}/24", "dev", TAP], check=True)
        subprocess.run(["ip", "link", "set", TAP, "up"], check=True)
        for lcores in args.lcores:
            node = Node(guest, args.driver, lcores, args.options)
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
                except (AssertionError, OSError, subprocess.SubprocessError) as error:
                    row.append("FAILED")
                    reasons.append(f"{name}: {error}")
            print(f"{card:<10}{lcores:>6}  " + "".join(f"{word:<9}" for word in row) + f"{time.monotonic() - began:5.0f} s", flush=True)
            for reason in reasons:
                print(f"  {reason}", flush=True)
            failures += len(reasons)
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


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--card", action="append", choices=list(CARDS), help="default: all")
    parser.add_argument("--lcores", action="append", type=int, choices=(1, 2, 3), help="data lcores; default: 1 and 3")
    parser.add_argument("--story", action="append", choices=list(STORIES), help="default: all")
    parser.add_argument("--driver", default="vfio-pci", choices=("vfio-pci", "uio_pci_generic"), help="kernel driver to bind the NIC to")
    parser.add_argument("--node", type=pathlib.Path, help="a pollis for processors without AVX-512; default: built in build/cards")
    parser.add_argument("--options", default="", help="more directives for the node: '--mtu 9000'")
    args = parser.parse_args()
    args.card = args.card or list(CARDS)
    args.lcores = args.lcores or [1, 3]
    args.story = args.story or list(STORIES)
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
            image = Image(args.node or build_node(), ROOT / "drivers-config", pathlib.Path(folder), ROOT / "build" / "cards")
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
