"""The steps of first-node.md that need a NIC, as they are written, for scripts/lab cards."""
from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import sysconfig

from cards.scenarios import ADDRESS, NODE_IP, ROOT, START_S, SYSFS, Node
from lab import require, wait_until
from lab.manual import check_shown, code_blocks

PYTHON = "/usr/bin/python3"
PASSWORD = "a-long-random-password"
IN_THE_GUEST = {"0000:18:00.0": ADDRESS, "192.0.2.10": NODE_IP, "reserve 2048": "reserve 800", "-m 2048": "-m 800",
                "apt install dpdk\n": ""}


def tools() -> tuple[list[pathlib.Path], dict[str, pathlib.Path]]:
    """The programs and the other files that dpdk-devbind.py and pollis-hugepages need in the guest."""
    require("dpdk-devbind.py", "lspci")
    library = pathlib.Path(sysconfig.get_path("stdlib"))
    modules = [path for pattern in ("*.py", "encodings/*.py", "collections/*.py", "re/*.py") for path in library.glob(pattern)]
    return ([pathlib.Path(shutil.which(name) or "") for name in (PYTHON, "bash", "lspci")],
            {"usr/bin/dpdk-devbind.py": pathlib.Path(shutil.which("dpdk-devbind.py") or ""),
             "usr/bin/pollis-hugepages": ROOT / "app/tools/hugepages", "usr/bin/env": pathlib.Path(shutil.which("busybox") or ""),
             **{str(path)[1:]: path for path in modules if path.exists()}})


def blocks(heading: str) -> list[str]:
    found = code_blocks("start/first-node.md")[heading]
    for written, here in IN_THE_GUEST.items():
        found = [block.replace(written, here) for block in found]
    return found


def undo_the_setup(node: Node) -> None:
    """Leaves the guest without a node, a binding, the driver and hugepages."""
    node.end("TERM")
    node.guest.wait_for("grep -q keeper/ /proc/*/comm || echo left", "left", 30, "the end of the keeper")
    node.guest.wait_for(f"echo >{SYSFS}/driver_override; echo {ADDRESS} >{SYSFS}/driver/unbind; rmmod vfio_pci && "
                        "echo 0 >/proc/sys/vm/nr_hugepages && echo undone", "undone", 10, "unbinding")
    node.guest.run("kernel=/lib/modules/$(uname -r); mkdir -p $kernel; cp /modules/*.ko $kernel; depmod; "
                   "touch $kernel/modules.builtin; rm -f /run/pollis-hugepages")


def tutorial(node: Node) -> None:
    list_cards, list_group = blocks("The IOMMU")
    reserve, reserved = blocks("Hugepages")
    bind, bound, start, ping = blocks("Binding a NIC")

    def typed(block: str) -> str:
        return node.guest.run(block, timeout=START_S)

    undo_the_setup(node)
    typed(f"cd /tmp; REDISCLI_AUTH={PASSWORD}")
    check_shown(f"{ADDRESS} ...", typed(list_cards))
    check_shown(ADDRESS, typed(list_group))
    check_shown(reserved, typed(reserve))
    check_shown(bound, typed(bind))
    said = typed(start)
    wait_until(lambda: subprocess.run(ping.split(), capture_output=True, timeout=3, check=False).stdout == b"PONG\n",
               lambda: f"PING is answered: {said} {node.log()[-1500:]}", START_S, tolerate=(subprocess.SubprocessError,))
    subprocess.run(["redis-cli", "-h", NODE_IP, "SHUTDOWN"], env={**os.environ, "REDISCLI_AUTH": PASSWORD}, timeout=30, check=True)
    node.guest.wait_for("ls /var/run/pollis.pid", "No such file", 30, "the node's end")
    node.start()
    node.answers()
