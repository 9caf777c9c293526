"""A memory cgroup below that of the test, in which the OOM killer can end a node."""
import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Self

from lab import Connection, Down, wait_until
from lab.needs import Missing

ROOM = 16 << 20
VALUE = b"x" * 50000


def own_group() -> pathlib.Path:
    lines = pathlib.Path("/proc/self/cgroup").read_text()
    if found := re.search(r"^\d+:memory:/(.*)", lines, re.M):
        return pathlib.Path("/sys/fs/cgroup/memory", found[1])
    return pathlib.Path("/sys/fs/cgroup", lines.rpartition("0::/")[2].strip())


@contextlib.contextmanager
def swap_file(size: int) -> Iterator[None]:
    """Gives the machine so much more swap while the block runs."""
    with tempfile.NamedTemporaryFile(prefix="pollis-swap", dir="/var/tmp") as file:
        os.posix_fallocate(file.fileno(), 0, size)
        for program in ("mkswap", "swapon"):
            done = subprocess.run([program, file.name], capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise Missing(f"cannot add swap: {done.stderr.strip()}")
        try:
            yield
        finally:
            subprocess.run(["swapoff", file.name], check=True)


class MemoryGroup:
    """prefix starts a program in the group, also after "ip netns exec" has mounted a new /sys.

    The group uses no swap, unless limit() gives it some.
    """

    def __init__(self, parent: "MemoryGroup | None" = None) -> None:
        if parent and parent.is_v2:
            (parent.path / "cgroup.subtree_control").write_text("+memory")
        self.path: pathlib.Path = (parent.path if parent else own_group()) / f"pollis-oom{os.getpid()}"

    def __enter__(self) -> Self:
        try:
            self.path.mkdir()
        except OSError as error:
            raise Missing(f"cannot make a cgroup: {error}") from error
        if not (self.path / "memory.stat").exists():
            self.path.rmdir()
            raise Missing(f"{self.path.parent} does not pass on the memory controller")
        self.is_v2: bool = (self.path / "memory.max").exists()
        if (swap := self.file("swappiness", "swap.max")).exists():
            swap.write_text("0")
        self.prefix = ["sh", "-c", 'echo $$ > "$0" && exec "$@"',
                       f"/proc/{os.getpid()}/root{self.path}/cgroup.procs"]
        return self

    def __exit__(self, *_: object) -> None:
        def remove() -> bool:
            self.path.rmdir()
            return True
        wait_until(remove, "the cgroup is empty", tolerate=(OSError,))

    def file(self, v1: str, v2: str) -> pathlib.Path:
        return self.path / f"memory.{v2 if self.is_v2 else v1}"

    def limit(self, memory: int, swap: int = 0) -> None:
        self.file("limit_in_bytes", "max").write_text(str(memory))
        if swap:
            self.file("memsw.limit_in_bytes", "swap.max").write_text(str(swap if self.is_v2 else memory + swap))
        if swap and not self.is_v2:
            (self.path / "memory.swappiness").write_text("60")

    def used(self) -> int:
        return int(self.file("usage_in_bytes", "current").read_text())

    def kills(self) -> int:
        words = self.file("oom_control", "events").read_text().split()
        return int(words[words.index("oom_kill") + 1])

    def exhaust(self, address: tuple[str, int], key: str = "key") -> int:
        """Sets a limit, and adds keys until the node has gone. Returns how many it acknowledged."""
        limit = self.used() + ROOM
        self.limit(limit)
        with Connection(address, 20) as client:
            for count in range(limit // len(VALUE)):
                try:
                    client.call("SET", f"{key}{count}", VALUE)
                except Down:
                    return count
        raise AssertionError("the node has outgrown its cgroup")
