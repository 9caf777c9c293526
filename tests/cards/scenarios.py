"""The scenarios of scripts/lab cards, and the node in the guest that they use."""
from __future__ import annotations

import concurrent.futures
import itertools
import os
import pathlib
import shlex
import subprocess
import time
from collections.abc import Callable, Sequence

from cards.guest import TAP, Guest
from lab import PORT, Connection, Down, Processes, Refusal, check, fields, wait_until
from lab.measure.failover_probe import Address, Shard, ask, probe, ready_shard
from lab.quick_election import NEVER
from lab.systemd_unit import Unit

ROOT = pathlib.Path(__file__).resolve().parents[2]
NODE_IP, OWN_IP = "10.79.0.2", "10.79.0.1"
ADDRESS = "0000:00:05.0"
SYSFS = f"/sys/bus/pci/devices/{ADDRESS}"
READY, START_S = "Ready to accept", 60


class Node:
    """The node in the guest, and its clients here."""

    def __init__(self, guest: Guest, driver: str, lcores: int, options: str, program: pathlib.Path) -> None:
        self.guest, self.driver, self.lcores, self.options = guest, driver, lcores, options
        self.program = program  # the same, outside the guest

    def bind(self) -> None:
        self.guest.run(f"echo {self.driver} >{SYSFS}/driver_override; echo {ADDRESS} >/sys/bus/pci/drivers_probe")
        said = self.guest.run(f"readlink {SYSFS}/driver")
        check(said.endswith(self.driver), f"{ADDRESS} is not bound to {self.driver}: {said} {self.guest.run('dmesg | tail -5')}")

    def command(self, more: str = "", eal: str = "") -> str:
        lcores = ",".join(str(i) for i in range(self.lcores + 1))
        return (f"pollis {eal or f'-l {lcores} -m 600'} --in-memory -a {ADDRESS} -- --ip {NODE_IP}/24 --maxclients 200 --save '' --idle-mode adaptive "
                f"--protected-mode no --dir /tmp {self.options} {more}")

    def log(self) -> str:
        return self.guest.run("cat /tmp/log")

    def start(self, more: str = "", eal: str = "") -> None:
        self.guest.run(f"{self.command(more, eal)} >/tmp/log 2>&1 & echo $! >/tmp/pid")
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


def await_shard(primary: Address) -> Shard:
    shard = wait_until(lambda: ready_shard(primary), f"{primary} has a replica", START_S, every=0.2, tolerate=(Down, Refusal))
    assert shard is not None
    return shard


def form_cluster(primaries: Sequence[Address], replica: Address) -> None:
    """The replica follows the first primary."""
    for epoch, (primary, slots) in enumerate(zip(primaries, ((0, 5460), (5461, 10922), (10923, 16383))), 1):
        ask(primary, "CLUSTER", "ADDSLOTSRANGE", *slots)
        ask(primary, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
    for earlier, later in itertools.combinations((*primaries, replica), 2):
        ask(later, "CLUSTER", "MEET", *earlier)
    first = ask(primaries[0], "CLUSTER", "MYID")
    wait_until(lambda: ask(replica, "CLUSTER", "REPLICATE", first), "the replica knows its primary", START_S, tolerate=(Refusal,))


def failover(node: Node) -> None:
    """With NEVER, only the keeper's notice can cause an election in time."""
    options = ["--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0", *NEVER]
    primary, (replica, *voters) = (NODE_IP, PORT), [(OWN_IP, port) for port in (7001, 7002, 7003)]
    value = os.urandom(1 << 20)
    node.end("TERM")
    node.guest.run("rm -f /tmp/nodes.conf* /tmp/dump.rdb*")  # of an earlier row in this guest
    node.start(shlex.join(options))
    node.answers()
    with Processes() as processes:
        for ip, port in (replica, *voters):
            processes.serve(str(port), [node.program, "--bind", ip, "--port", port, "--protected-mode", "no", "--save", "",
                                        "--dir", processes.folder, "--cluster-config-file", f"{port}.conf", *options])
        form_cluster([primary, *voters], replica)
        shard = await_shard(primary)
        ask(primary, "SET", "{b}value", value)
        wait_until(lambda: fields(ask(replica, "INFO", "cluster"))["cluster_token_received"] != "0", "the replica has its token")
        outcome = probe(shard, lambda: node.guest.run("kill -9 $(cat /tmp/pid)"))
        check(outcome.timeline["cause"] == "crash_notice" and outcome.writes > 0 and outcome.lost == 0, f"the failover: {outcome}")
        node.ended(20)
        node.start(shlex.join(options))
        node.answers()
        check(await_shard(replica).replicas == [primary], "the node returns as a replica")
        with Connection(primary, 20) as reader:
            check(reader.call("READONLY") == b"OK" and reader.call("GET", "{b}value") == value, "it has the data again")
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


def numa(node: Node) -> None:
    """The card is on NUMA node 1, with the processors 2 and 3. The kernel counts the pages."""
    def used_mb(number: int) -> int:
        folder = f"/sys/devices/system/node/node{number}/hugepages/hugepages-2048kB"
        total, free = map(int, node.guest.run(f"cat {folder}/nr_hugepages {folder}/free_hugepages").split())
        return 2 * (total - free)

    def restart_with(eal: str) -> str:
        node.end("TERM")
        node.start("--keeper-timeout 0", eal)  # a keeper would keep its pages for a while
        node.answers()
        return node.log()

    node.guest.run(f"echo 1 >{SYSFS}/numa_node")
    log = restart_with("-l 0,1 --socket-mem 200,300")
    check("1 of 1 data lcores are on another NUMA node than the port: use cores of NUMA node 1" in log, f"far lcores: {log}")
    serve(node)
    check(used_mb(0) >= 200 and used_mb(1) >= 300, f"the NUMA nodes have {used_mb(0)} and {used_mb(1)} MB in use")
    log = restart_with("-l 2,3 --socket-mem 0,380")
    serve(node)
    check("NUMA" not in log and used_mb(0) == 0, f"nothing is far, and {used_mb(0)} MB of node 0 are used: {log}")


STORIES: dict[str, Callable[[Node], None]] = {"serve": serve, "link": link, "second": second, "restart": restart,
                                              "jumbo": jumbo, "offload": offload, "service": service, "failover": failover,
                                              "removed": removed, "numa": numa}
