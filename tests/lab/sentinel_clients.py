"""Client libraries that increment a key through sentinels, or through one plain address.

The programs are tests/interop/clients/sentinel.*. Each takes Settings as JSON, ignores errors, and
prints the Unix time and the value after each success.
"""
from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import NamedTuple

from lab.client_programs import go_program, node_program, python_program, redis_client_program, ruby_program
from lab.expect import check
from lab.process import Processes
from lab.replica_set import NAME, PASSWORD

LIBRARIES = ("redis-py", "ioredis", "node-redis", "go-redis", "redis-rb", "redis-client")


def program(library: str, folder: str) -> list[str]:
    """The command, without the settings. Go's is compiled into folder. Raises Missing."""
    if library == "redis-py":
        return python_program("sentinel.py")
    if library == "go-redis":
        return go_program("sentinel.go", folder)
    if library == "redis-rb":
        return [*ruby_program("sentinel.rb"), "redis"]
    if library == "redis-client":
        return [*redis_client_program("sentinel.rb"), library]
    return [*node_program("sentinel.js"), library]


class Settings(NamedTuple):
    addresses: Sequence[tuple[str, int]]
    name: str = NAME  # "": the one address leads to the primary, and is no sentinel
    connect_ms: int = 0  # this timeout and the next are the library's default if they are 0
    reply_ms: int = 0
    password: str = PASSWORD
    pause_ms: int = 5


class Writer:
    """One running program. Its key is its label."""

    def __init__(self, programs: Processes, label: str, argv: Sequence[str], settings: Settings) -> None:
        addresses = [{"host": host, "port": port} for host, port in settings.addresses]
        self.programs, self.label = programs, label
        self.process = programs.start(label, [*argv, json.dumps({**settings._asdict(), "addresses": addresses, "key": label})])

    def writes(self) -> list[tuple[float, int]]:
        """The time and the value of each acknowledged write."""
        lines = re.findall(r"^(\d+\.\d+) (\d+)\n", self.programs.log(self.process), re.MULTILINE)
        return [(float(at), int(value)) for at, value in lines]

    def has_written_after(self, unix_s: float) -> bool:
        check(self.process.poll() is None, lambda: f"it has ended: {self.describe()}")
        return any(at > unix_s for at, _ in self.writes()[-1:])

    def lost(self) -> int:
        """The number of acknowledged writes that a later reply shows to be missing."""
        values = [value for _, value in self.writes()]
        return sum(max(before + 1 - value, 0) for before, value in zip(values, values[1:]))

    def describe(self) -> str:
        return f"{self.label} (status {self.process.poll()}): {self.programs.log(self.process)[-600:]}"
