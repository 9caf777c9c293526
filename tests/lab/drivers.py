"""Hides the drivers that a node on a tap does not need.

EAL loads all of about 190 installed drivers, and the tests start about 1,500 nodes.
"""
import ctypes
import os
import pathlib
import shutil
import tempfile
from collections.abc import Sequence

SWITCH = "POLLIS_FEW_DRIVERS"  # in the environment
NEEDED = ("bus_pci", "bus_vdev", "mempool_ring", "net_tap")
CACHE = pathlib.Path.home() / ".cache" / "pollis"
CLONE_NEWNS, MS_BIND, MS_REC, MS_SLAVE = 0x20000, 0x1000, 0x4000, 0x80000

Mount = tuple[pathlib.Path, pathlib.Path]  # the source, and what it hides


def copy_needed(installed: pathlib.Path) -> pathlib.Path:
    copy = CACHE / f"{installed.name}-{installed.stat().st_mtime_ns}"
    if not copy.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        folder = tempfile.mkdtemp(dir=CACHE)
        os.chmod(folder, 0o755)
        for name in NEEDED:
            for path in installed.glob(f"librte_{name}.so*"):
                shutil.copy(path, folder, follow_symlinks=False)
        try:
            os.rename(folder, copy)
        except OSError:  # another test was first
            shutil.rmtree(folder)
    return copy


def devices_of(argv: Sequence[str]) -> list[str]:
    return [argv[i + 1] for i, word in enumerate(argv[:-1]) if word == "--vdev"]


def mounts_for(argv: Sequence[str]) -> list[Mount]:
    devices = devices_of(argv)
    if not (os.environ.get(SWITCH) and devices and all(d.startswith("net_tap") for d in devices)):
        return []
    return [(copy_needed(path), path) for path in pathlib.Path("/usr/lib").glob("*/dpdk/pmds-*")]


def mount_privately(mounts: Sequence[Mount]) -> None:
    """Runs in a child before exec. If the kernel refuses, the node loads all drivers."""
    libc = ctypes.CDLL(None)
    if mounts and libc.unshare(CLONE_NEWNS) == 0 == libc.mount(None, b"/", None, MS_REC | MS_SLAVE, None):
        for source, target in mounts:
            libc.mount(bytes(source), bytes(target), None, MS_BIND, None)
