"""The stock servers that tests compare with, by version."""
from __future__ import annotations

import contextlib
import functools
import os
import shutil
import socket
import subprocess
from typing import NamedTuple

from lab.expect import check, wait_until
from lab.needs import Missing
from lab.process import die_with_parent, run
from lab.settings import CACHE

with contextlib.suppress(ImportError):  # scripts/bench works without it
    import redis

DEBIAN = "redis-7.0"
CURRENT = ("valkey-9.1", "redis-8.8")
VERSIONS = (DEBIAN, "redis-7.4", *CURRENT)


class Stock(NamedTuple):
    """A version's name, and the paths of its programs."""

    name: str
    server: str
    cli: str
    benchmark: str


@functools.cache
def find(name: str = DEBIAN) -> Stock:
    """Looks where scripts/install-deps puts that version, then in PATH. Raises Missing."""
    family, _, version = name.partition("-")
    places = [os.environ.get("VALKEY_SERVER") if family == "valkey" else None,
              os.path.join(CACHE, "stock", name, "bin", f"{family}-server"), f"{family}-server"]
    for server in filter(None, (shutil.which(place) for place in places if place)):
        if f" v={version}." in run(server, "--version").stdout:
            tools = os.path.join(os.path.dirname(server), family)
            return Stock(name, server, f"{tools}-cli", f"{tools}-benchmark")
    remedy = "only Debian 12 has this version" if name == DEBIAN else "run scripts/install-deps --all"
    raise Missing(f"{family}-server {version} not found: {remedy}")


class RedisServer:
    """A stock server on loopback. DEBUG is allowed, nothing is saved. The block gets a client."""

    def __init__(self, folder: str, *options: str, version: str = DEBIAN) -> None:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self.port = probe.getsockname()[1]
        self.process = subprocess.Popen(
            [find(version).server, "--port", str(self.port), "--bind", "127.0.0.1", "--dir", folder,
             "--save", "", "--enable-debug-command", "yes", *options],
            stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        self.client = redis.Redis(port=self.port)

    def answers(self) -> bool:
        check(self.process.poll() is None,
              lambda: f"the stock server ended: {self.process.communicate()[0][-1500:]}")
        return bool(self.client.ping())

    def __enter__(self) -> redis.Redis:
        wait_until(self.answers, "the stock server answers", tolerate=(redis.ConnectionError,))
        return self.client

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()
