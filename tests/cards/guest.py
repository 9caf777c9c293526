"""A small virtual machine for scripts/lab cards: Debian's kernel, busybox, the node, and PCI cards.

    with Guest(image, folder, *for_dpdk("e1000e", True)) as guest:   # a tap of this namespace is the other end of the card's wire
        guest.run("ls /sys/bus/pci/devices")           # in the guest
        guest.monitor("set_link n0 off")               # at its hardware

Without KVM, so it runs anywhere, and says nothing about speed.
"""
from __future__ import annotations

import lzma
import os
import pathlib
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence

from lab import ROOT, Missing, became, check, die_with_parent, wait_until

CARDS = {  # what qemu calls the card, and its options with room for several queues
    "e1000": "e1000,netdev=n0",
    "e1000e": "e1000e,netdev=n0",
    "vmxnet3": "vmxnet3,netdev=n0",
    "virtio": "virtio-net-pci,netdev=n0,mq=on,vectors=10,disable-legacy=on,iommu_platform=on",
}
TAP = "card0"
MODULES = ("virt/lib/irqbypass", "drivers/vfio/vfio", "drivers/vfio/vfio_virqfd", "drivers/vfio/vfio_iommu_type1", "drivers/vfio/pci/vfio-pci-core",
           "drivers/vfio/pci/vfio-pci", "drivers/uio/uio", "drivers/uio/uio_pci_generic")
PLUGINS = ("bus_pci", "bus_vdev", "mempool_ring", "net_e1000", "net_vmxnet3", "net_virtio")
LIBRARIES = "/lib/x86_64-linux-gnu"
GCC = f"{LIBRARIES}/libgcc_s.so.1"
SETPRIV = pathlib.Path("/usr/bin/setpriv")  # busybox's cannot change the user
LINK = 0o120777
HUGEPAGES = 400  # of 2 MB
MEMORY_MB = 1536
BOOT_S = 90
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin:/usr/bin
chmod 755 /
mkdir -p /proc /sys /dev /run /tmp
mount -t proc none /proc
mount -t sysfs none /sys
mount -t devtmpfs none /dev
mount -t tmpfs none /run
mount -t tmpfs none /tmp
mkdir -p /run/lock /var
ln -s /run /var/run
for module in $(cat /modules/order); do insmod /modules/$module || echo "no module $module"; done
exec 3<>/dev/ttyS1
stty raw -echo <&3
echo '=end 0=' >&3
while :; do sh <&3 >/dev/ttyS0 2>&1; done
"""


def check_tools() -> None:
    for tool, package in (("qemu-system-x86_64", "qemu-system-x86"), ("busybox", "busybox-static")):
        if shutil.which(tool) is None:
            raise Missing(f"{tool} is missing: apt-get install --no-install-recommends {package}")


# ---- the kernel ----


def kernel(folder: pathlib.Path) -> tuple[pathlib.Path, list[pathlib.Path]]:
    """The kernel and its modules for DPDK: this machine's, or else Debian's package, unpacked below folder and not installed."""
    for root in (pathlib.Path("/"), folder):
        for image in sorted(root.glob("boot/vmlinuz-*-amd64"), reverse=True):
            modules = root / "lib/modules" / image.name.removeprefix("vmlinuz-") / "kernel"
            if (modules / f"{MODULES[-1]}.ko").exists():
                return image, [modules / f"{name}.ko" for name in MODULES]
    unpack_kernel(folder, "linux-image-amd64", ("drivers/vfio", "drivers/uio", "virt"))
    return kernel(folder)


def unpack_kernel(folder: pathlib.Path, meta_package: str, modules: Sequence[str]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    about = subprocess.run(["apt-cache", "depends", meta_package], capture_output=True, text=True, check=False).stdout
    name = re.search(r"Depends: (linux-image-\S+)", about)
    if name is None or subprocess.run(["apt-get", "download", name[1]], cwd=folder, capture_output=True, check=False).returncode != 0:
        raise Missing(f"no kernel: apt-get cannot download {meta_package}. Run apt-get update")
    package = next(folder.glob("linux-image-*.deb"))
    wanted = ["./boot/vmlinuz-*", *(f"./lib/modules/*/kernel/{name}/*" for name in modules)]
    with subprocess.Popen(["dpkg-deb", "--fsys-tarfile", package], stdout=subprocess.PIPE) as whole:
        subprocess.run(["tar", "-x", "--wildcards", *wanted], stdin=whole.stdout, cwd=folder, check=True)
    package.unlink()


# ---- the first file system ----


def libraries(program: pathlib.Path) -> Iterator[pathlib.Path]:
    out = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
    for path in re.findall(r"(/\S+) \(0x", out):
        yield pathlib.Path(os.path.normpath(path))


def record(number: int, name: str, mode: int, data: bytes) -> bytes:
    """A file of a cpio archive of kind newc."""
    fields = [number, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0]
    head = b"070701" + b"".join(b"%08x" % field for field in fields) + name.encode() + b"\0"
    return head + b"\0" * (-len(head) % 4) + data + b"\0" * (-len(data) % 4)


def archive(files: dict[str, tuple[int, bytes]]) -> bytes:
    folders = sorted({str(parent) for name in files for parent in pathlib.PurePath(name).parents if str(parent) != "."})
    entries = [(name, 0o40755, b"") for name in folders] + [(name, mode if mode == LINK else 0o100000 | mode, data) for name, (mode, data) in files.items()]
    entries.append(("TRAILER!!!", 0, b""))
    return b"".join(record(i + 1, *entry) for i, entry in enumerate(entries))


def stripped(program: pathlib.Path, folder: pathlib.Path) -> bytes:
    out = folder / "stripped"
    subprocess.run(["strip", "-o", out, program], check=True)
    data = out.read_bytes()
    out.unlink()
    return data


class Image:
    """What every guest boots from."""

    def __init__(self, node: pathlib.Path, folder: pathlib.Path, vmlinuz: pathlib.Path, modules: Sequence[pathlib.Path],
                 programs: Sequence[pathlib.Path] = (), more: Mapping[str, pathlib.Path] | None = None) -> None:
        """folder: for files that go with the guest. modules are loaded in their order, and programs keep their paths.
        more has other files, by their paths in the guest."""
        self.kernel = vmlinuz
        files: dict[str, tuple[int, bytes]] = {
            "init": (0o755, INIT.encode()),
            "bin/busybox": (0o755, pathlib.Path(shutil.which("busybox") or "").read_bytes()),
            "usr/bin/pollis": (0o755, stripped(node, folder)),
            "usr/share/pollis/systemd/grant-vfio": (0o755, pathlib.Path(ROOT, "app/packaging/systemd/grant-vfio").read_bytes()),
            "modules/order": (0o644, "\n".join(module.name.removesuffix('.xz') for module in modules).encode()),
            **{name: (0o755, path.read_bytes()) for name, path in (more or {}).items()},
        }
        for module in modules:
            data = module.read_bytes()
            files[f"modules/{module.name.removesuffix('.xz')}"] = (0o644, lzma.decompress(data) if module.suffix == ".xz" else data)
        for profile in pathlib.Path(ROOT, "drivers-config").glob("*.conf"):
            files[f"usr/share/pollis/drivers-config/{profile.name}"] = (0o644, profile.read_bytes())
        folder_of_plugins = next(pathlib.Path("/usr/lib/x86_64-linux-gnu/dpdk").glob("pmds-*"))
        shipped = {*programs, SETPRIV, pathlib.Path(GCC)}  # glibc loads the last one when a thread ends
        for name in PLUGINS:  # links, as in Debian: a copy would be loaded a second time beside the one that the node is linked with
            library = next(pathlib.Path(LIBRARIES).glob(f"librte_{name}.so.??"))
            files[f"{folder_of_plugins}/librte_{name}.so"[1:]] = (LINK, str(library).encode())
            shipped.add(library)
        for path in [*shipped, *(path for program in (node, *shipped) for path in libraries(program))]:
            files[str(path)[1:]] = (0o755, path.read_bytes())
        files["etc/ld.so.cache"] = (0o644, pathlib.Path("/etc/ld.so.cache").read_bytes())  # a compiler may bring libraries of its own
        self.initrd = folder / "initrd"
        self.initrd.write_bytes(archive(files))


# ---- the machine ----


def numa_options() -> list[str]:
    """Two NUMA nodes, each with two processors and half of the memory."""
    return [word for n in (0, 1) for word in ("-object", f"memory-backend-ram,id=ram{n},size={MEMORY_MB // 2}M",
                                              "-numa", f"node,nodeid={n},cpus={2 * n}-{2 * n + 1},memdev=ram{n}")]


def for_dpdk(card: str, iommu: bool, numa: bool = False) -> tuple[list[str], str]:
    """Returns the options of qemu and of the kernel for a machine with this card."""
    queues = ",queues=4" if card == "virtio" else ""
    return ([*(["-smp", "4,sockets=2", *numa_options()] if numa else ["-smp", "4"]),
             *(["-device", "intel-iommu,intremap=on"] if iommu else []),
             "-netdev", f"tap,id=n0,ifname={TAP},script=no,downscript=no{queues}", "-device", f"{CARDS[card]},id=card,romfile=,addr=05.0"],
            f"intel_iommu={'on' if iommu else 'off'} hugepages={HUGEPAGES}")


class Guest:
    def __init__(self, image: Image, folder: pathlib.Path, hardware: Sequence[str], kernel_options: str = "", fds: Sequence[int] = ()) -> None:
        self.folder = folder
        self.buffer = b""  # said by the shell, and not read yet
        self.commands = 0
        command = [
            "qemu-system-x86_64", "-machine", "q35,accel=tcg,kernel-irqchip=split", "-cpu", "max", "-m", str(MEMORY_MB),
            "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", *hardware,
            "-kernel", str(image.kernel), "-initrd", str(image.initrd),
            "-append", f"console=ttyS0 quiet panic=-1 {kernel_options}",
            "-serial", f"file:{folder}/console", "-serial", f"unix:{folder}/shell,server=on,wait=off",
            "-monitor", f"unix:{folder}/monitor,server=on,wait=off"]
        with open(folder / "qemu", "w", encoding="utf-8") as log:
            self.qemu = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=fds, preexec_fn=die_with_parent)

    def __enter__(self) -> Guest:
        try:
            self.shell = self.connect("shell")
            self.console = self.connect("monitor")
            self.hear("=end 0=", BOOT_S)  # what is sent earlier is lost
            return self
        except BaseException:
            self.__exit__()
            raise

    def __exit__(self, *_: object) -> None:
        self.qemu.kill()
        self.qemu.wait()

    def connect(self, name: str) -> socket.socket:
        out = socket.socket(socket.AF_UNIX)

        def connected() -> bool:
            check(self.qemu.poll() is None, lambda: f"qemu does not start: {(self.folder / 'qemu').read_text()[-500:]}")
            return out.connect_ex(f"{self.folder}/{name}") == 0

        wait_until(connected, f"qemu opens its socket {name}")
        return out

    def run(self, command: str, timeout: float = 30) -> str:
        """What a command of the guest's shell says. Its exit status is in the last line if it is not 0."""
        self.commands += 1
        mark = f"=end {self.commands}="
        self.shell.sendall(f"{{ {{ {command}\n}} </dev/null 2>&1 || echo status $?; echo '{mark}'; }} >&3\n".encode())
        return self.hear(mark, timeout)

    def hear(self, mark: str, timeout: float) -> str:
        """What the guest's shell says before the mark."""
        deadline = time.monotonic() + timeout
        while mark.encode() not in self.buffer:
            self.shell.settimeout(max(0.01, deadline - time.monotonic()))
            try:
                more = self.shell.recv(65536)
            except socket.timeout:
                more = b""
            if not more:
                check(not became(lambda: self.qemu.poll() is not None, 1),
                      lambda: f"qemu has ended with status {self.qemu.returncode}: {(self.folder / 'qemu').read_text()[-500:]}")
                raise TimeoutError(f"the guest does not answer: {mark} {self.buffer!r} {(self.folder / 'console').read_text(errors='replace')[-1500:]}")
            self.buffer += more
        said, _, self.buffer = self.buffer.partition(mark.encode())
        return said.decode(errors="replace").strip()

    def monitor(self, command: str) -> None:
        self.console.sendall(f"{command}\n".encode())
        time.sleep(0.2)

    def wait_for(self, command: str, text: str, timeout: float, what: str) -> str:
        """Until text is in what the command says. It gives up at once if that has "hopeless"."""
        said = ""

        def appeared() -> bool:
            nonlocal said
            said = self.run(command)
            check(text in said or "hopeless" not in said, f"{what}: no '{text}' in: {said[-1500:]}")
            return text in said

        wait_until(appeared, lambda: f"{what}: '{text}' in: {said[-1500:]}", timeout, every=0.2)
        return said
