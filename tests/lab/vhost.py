"""Two DPDK programs on a link in shared memory: net_vhost at one end, net_virtio_user at the other.

    with Hugepages(768), Processes() as processes:
        link = Link(processes.folder)
        processes.serve("node", node_command(link.vhost(), 512))
        load = processes.run(generator_command(link.virtio(), 256, "--json"))

The end with net_vhost starts first. The kernel has no part in the link.
"""
import os
import pathlib
from collections.abc import Sequence

from lab.expect import check, wait_until
from lab.node import KERNEL_IP, NODE_IP
from lab.process import START_S, Process
from lab.settings import BUILD, OPEN, PORT

CLIENT_CORE = 0
SERVER_CORE = 1 % (os.cpu_count() or 1)
CLIENT_IP = KERNEL_IP
NODE = f"{BUILD}/app/pollis"
VIRTIO_MAC = "02:00:00:00:00:01"  # fixed, so that a node's ARP entry holds for the next generator


class Link:
    """Gives the argument of --vdev for each end."""

    def __init__(self, folder: str, name: str = "wire") -> None:
        self.socket = pathlib.Path(folder, f"{name}.sock")
        self.socket.unlink(missing_ok=True)

    def vhost(self, *options: str) -> str:
        return ",".join(["net_vhost0", f"iface={self.socket}", *options])

    def virtio(self) -> str:
        return f"net_virtio_user0,path={self.socket},mac={VIRTIO_MAC},queue_size=256"

    def await_vhost(self, process: Process) -> None:
        wait_until(lambda: self.socket.exists() or process.poll() is not None,
                   f"{self.socket} is created", START_S, every=0.02)
        check(self.socket.exists(), f"{process.args!r} ended without creating {self.socket}")


def eal(device: str, megabytes: int, core: int, huge: bool = True) -> list[object]:
    """EAL's arguments and "--". The working lcore is on core, and the other end can map the memory."""
    pages = ["--in-memory", "--single-file-segments"] if huge else ["--no-huge", "--no-shconf"]
    return ["--lcores", f"0@{CLIENT_CORE},1@{core}", *pages,
            "-m", megabytes, "--no-pci", "--no-telemetry", "--vdev", device, "--"]


def node_command(device: str, megabytes: int, *options: object, ip: str = f"{NODE_IP}/24",
                 core: int = SERVER_CORE, program: str = NODE, huge: bool = True) -> list[object]:
    return [program, *eal(device, megabytes, core, huge), "--ip", ip, *OPEN, "--save", "", *options]


def generator_command(device: str, megabytes: int, *options: object, ip: str = f"{CLIENT_IP}/24",
                      server: str = NODE_IP, huge: bool = True) -> list[object]:
    return [f"{BUILD}/app/bench/pollis-bench", *eal(device, megabytes, CLIENT_CORE, huge),
            "--ip", ip, "--server", server, *options]


def shard_options(folder: str, ip: str, shard: Sequence[str]) -> list[object]:
    """Writes the nodes.conf of one node, and returns the directives that use it.

    shard has the addresses of the cluster's only primary, and then of its replicas.
    """
    ids = {at: f"{number:040x}" for number, at in enumerate(shard, 1)}
    roles = {at: f"slave {ids[shard[0]]} 0 0 1 connected" for at in shard}
    roles[shard[0]] = "master - 0 0 1 connected 0-16383"
    lines = [f"{ids[at]} {at}:{PORT}@{PORT + 10000} {'myself,' if at == ip else ''}{role}\n"
             for at, role in roles.items()]
    lines.append("vars currentEpoch 1 lastVoteEpoch 0\n")
    pathlib.Path(folder, f"{ip}.conf").write_text("".join(lines))
    return ["--dir", folder, "--cluster-enabled", "yes", "--cluster-config-file", f"{ip}.conf"]
