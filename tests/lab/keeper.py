"""Keepers: the processes that outlive nodes."""
import contextlib
import os
import pathlib
import select
import signal
from collections.abc import Callable

END_S = 20


def is_zombie(folder: pathlib.Path) -> bool:
    return "State:\tZ" in (folder / "status").read_text()


def find(matches: Callable[[str, pathlib.Path], bool]) -> list[int]:
    """Returns the running keepers for whose name and folder in /proc matches() is true."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", "rb", buffering=0) as comm:
            if (name := comm.read()).startswith(b"keeper/"):
                folder = pathlib.Path("/proc", pid)
                if matches(name.decode().strip(), folder) and not is_zombie(folder):
                    found.append(int(pid))
    return found


def keepers_of(node_pid: int) -> list[int]:
    return find(lambda name, _: name == f"keeper/{node_pid}")


def keepers_in(namespace: str) -> list[int]:
    """namespace: the path of a network namespace. A keeper that is exiting has left it."""
    return find(lambda _, folder: os.path.samefile(folder / "ns/net", namespace))


def end(keepers: list[int], how: signal.Signals = signal.SIGURG) -> None:
    """By default they are told to leave, as by a node that starts. Waits until they have."""
    for pid in keepers:
        with contextlib.suppress(ProcessLookupError), open(os.pidfd_open(pid), "rb") as keeper:
            signal.pidfd_send_signal(keeper.fileno(), how)
            select.select([keeper], [], [], END_S)
