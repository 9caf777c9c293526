"""Client libraries that use a key through sentinels, through one plain address, or in a cluster.

The programs are tests/interop/clients/sentinel.*. Each takes Settings as JSON, prints its library's
version, and repeats a call that has raised an error. It prints the Unix time and the value after
each success. What it calls depends on its kind:

    busy        INCR, all the time
    idle        INCR, once for each line of its input
    blocked     BLPOP without a timeout
    subscribed  SUBSCRIBE, or SSUBSCRIBE in a cluster; the key is its channel
"""
from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Sequence
from typing import NamedTuple

from lab.client_programs import go_program, node_program, php_program, python_program, redis_client_program, ruby_program
from lab.expect import check
from lab.process import Processes
from lab.replica_set import NAME, PASSWORD

LIBRARIES = ("redis-py", "ioredis", "node-redis", "go-redis", "redis-rb", "redis-client")  # that can ask sentinels
KINDS = ("busy", "idle", "blocked", "subscribed")


def program(library: str, folder: str) -> list[str]:
    """The command, without the settings. Go's is compiled into folder. Raises Missing."""
    if library == "redis-py":
        return python_program("sentinel.py")
    if library == "go-redis":
        return go_program("sentinel.go", folder)
    if library == "redis-rb":
        return [*ruby_program("sentinel.rb"), "redis"]
    if library == "redis-rb-6":
        return [*redis_client_program("sentinel.rb"), "redis"]
    if library == "php-redis":
        return php_program("sentinel.php")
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
    url: str = ""  # a library that takes a URL gets nothing else
    kind: str = "busy"
    cluster: bool = False  # the addresses are a cluster's. Ruby's and PHP's programs lack this


class Writer:
    """One running program. Its key is its label."""

    def __init__(self, programs: Processes, label: str, argv: Sequence[str], settings: Settings) -> None:
        addresses = [{"host": host, "port": port} for host, port in settings.addresses]
        self.programs, self.label, self.kind = programs, label, settings.kind
        self.process = programs.start(label, [*argv, json.dumps({**settings._asdict(), "addresses": addresses, "key": label})],
                                      stdin=subprocess.PIPE, bufsize=0)

    def version(self) -> str:
        """It is empty until the program has started."""
        return "".join(re.findall(r"^version (.*)\n", self.programs.log(self.process), re.MULTILINE))

    def wake(self) -> None:
        """Makes an idle client write."""
        assert self.process.stdin
        self.process.stdin.write(b"\n")

    def writes(self) -> list[tuple[float, int]]:
        """The time and the value of each acknowledged write, element or message."""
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
