"""One node on a tap, in a network namespace of its own.

    with Node("--maxmemory", "64mb") as node:
        node.cli("PING")
        node.redis().get("key")

The calling thread is in the namespace during the block. Everything is removed when the block ends,
also after a failure or a signal.
"""
from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from typing import Any, Self

from lab import process
from lab.expect import check
from lab.network import Namespace, take_down_on_signals
from lab.resp import fields
from lab.settings import BUILD, OPEN, PORT, shape

with contextlib.suppress(ImportError):  # scripts/bench works without it
    import redis

NODE_IP, KERNEL_IP = "10.77.0.2", "10.77.0.1"
TAP = "net_tap0,iface=dtap0"


def pollis_command(name: str, device: str | None, lcores: str, memory: int, *,
                   huge_dir: str | None = None, build: str = BUILD) -> list[str]:
    """The program and EAL's arguments, up to and including "--"."""
    pages = ["--huge-dir", huge_dir] if huge_dir else ["--no-huge"]
    return [f"{build}/app/pollis", "--lcores", lcores, *pages, "-m", str(memory), "--no-pci",
            "--file-prefix", name, *(["--vdev", device] if device else []), "--"]


def kernel_command(build: str = BUILD) -> list[str]:
    """The program as people start redis-server."""
    return [f"{build}/app/pollis", "--port", str(PORT)]


def choose_congestion_control() -> None:
    """The kernel's default may be bbr, whose runs differ. The host always allows reno."""
    for name in ("cubic", "reno"):
        with contextlib.suppress(OSError):
            with open("/proc/sys/net/ipv4/tcp_congestion_control", "w", encoding="ascii") as f:
                f.write(name)
            return
    check(False, "neither cubic nor reno can be chosen in this namespace")


class Node:
    """options are directives for the node.

    memory: megabytes for EAL. huge_dir: use the hugepages mounted there.
    device: the argument of --vdev. The kernel's end must be called dtap0.
    prefix_command: goes in front of the command line.
    command: returns the whole command line instead.
    prepare: is called in the namespace before the first start.
    admission: the directives that admit the test; () leaves protected mode at its default.

    In the shape kernel, the node runs in a second namespace, behind a veth pair. One that has its own
    device, command or hugepages keeps its port.
    """

    def __init__(self, *options: str, name: str = "pollis-t", memory: int = 1024,
                 huge_dir: str | None = None, device: str = TAP,
                 prefix_command: Sequence[str] = (),
                 command: Callable[[Node], list[str]] | None = None,
                 prepare: Callable[[Node], None] | None = None,
                 admission: Sequence[str] = OPEN) -> None:
        self.name = f"{name}{os.getpid()}"
        self.options, self.admission = list(options), admission
        self.memory, self.huge_dir, self.device = memory, huge_dir, device
        self.prefix_command = list(prefix_command)
        self.own_command, self.prepare = command, prepare
        self.process: subprocess.Popen[bytes] | None = None
        self.host: Namespace | None = None
        self.log_path = f"/tmp/{self.name}.log"

    def __enter__(self) -> Self:
        self.space = Namespace(self.name)
        self.folder = tempfile.mkdtemp(prefix=self.name)  # its working directory
        try:
            take_down_on_signals()
            self.space.join()
            if shape().on_kernel and self.device == TAP and not (self.own_command or self.huge_dir):
                self.host = self.space.add_host("host", "dtap0", NODE_IP)
            if self.prepare:
                self.prepare(self)
            self.start()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        try:
            self.kill()
            if trouble and self.process:
                print("The node's log ends with:", *self.log().splitlines()[-20:], sep="\n")
            self.remove_log()
        finally:
            if self.host:
                self.host.remove()
            self.space.remove()
            shutil.rmtree(self.folder, ignore_errors=True)
            shutil.rmtree(f"/var/run/dpdk/{self.name}", ignore_errors=True)

    def remove_log(self) -> None:
        if os.path.exists(self.log_path):
            log = self.log()
            os.unlink(self.log_path)
            process.check_no_sanitizer_report(log)

    def command(self) -> list[str]:
        if self.own_command:
            return self.own_command(self)
        if self.host:
            return ["nsenter", f"--net=/var/run/netns/{self.host.name}", *self.prefix_command,
                    *kernel_command(), *self.admission, "--save", "", *self.options]
        eal = pollis_command(self.name, self.device, shape().lcores(), self.memory,
                             huge_dir=self.huge_dir)
        return [*self.prefix_command, *eal, "--ip", f"{NODE_IP}/24", "--port", str(PORT),
                *self.admission, "--save", "", *shape().options, *self.options]

    def start(self, ready: str = process.READY) -> None:
        """Starts the node with an empty log, and connects it once it has logged ready."""
        self.remove_log()
        self.process = process.start_server(self.command(), self.log_path, folder=self.folder)
        process.await_line(self.process, self.log_path, ready)
        self.space.ip("addr", "replace", f"{KERNEL_IP}/24", "dev", "dtap0")
        self.space.ip("link", "set", "dtap0", "up")
        choose_congestion_control()

    def kill(self, how: signal.Signals = signal.SIGKILL) -> None:
        if self.process:
            process.end(self.process, how)

    def log(self) -> str:
        return process.read_log(self.log_path)

    def alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def cli(self, *arguments: str, timeout: float = 30, **options: Any) -> Any:
        return subprocess.run(["redis-cli", "-h", NODE_IP, "-p", str(PORT), *arguments], check=True,
                              timeout=timeout, capture_output=True, **options).stdout

    def redis(self, socket_timeout: float = 20, **options: Any) -> redis.Redis:
        return redis.Redis(host=NODE_IP, port=PORT, socket_timeout=socket_timeout, **options)

    def dpdk(self) -> dict[str, float]:
        """The numbers of INFO dpdk, without the lines about single lcores."""
        info = fields(self.cli("INFO", "dpdk"))
        return {name: float(value) for name, value in info.items() if "=" not in value}
