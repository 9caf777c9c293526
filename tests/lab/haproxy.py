"""Debian's HAProxy with the packaged configuration, in front of a replica set.

    with SentinelSet() as lab, haproxy(lab) as address:
        Connection(address).call("SET", "a", 1)
"""
from __future__ import annotations

import contextlib
import pathlib
import re
from collections.abc import Iterator

from lab.expect import wait_until
from lab.needs import require
from lab.process import Processes
from lab.resp import Connection, Down, Refusal, fields
from lab.sentinels import WithSentinels
from lab.settings import ROOT
from lab.sync_shard import WAIT_S

ADDRESS = ("127.0.0.1", 6380)


def await_route(address: tuple[str, int], run_id: str) -> None:
    """Waits until new connections reach only that server. HAProxy takes its servers in turn."""
    def reached() -> str:
        with Connection(address, 20) as connection:
            return fields(connection.call("INFO", "server"))["run_id"]

    wait_until(lambda: {reached() for _ in range(3)} == {run_id}, "HAProxy leads to the primary", WAIT_S, tolerate=(Down, Refusal))


@contextlib.contextmanager
def haproxy(lab: WithSentinels) -> Iterator[tuple[str, int]]:
    require("haproxy")
    text = pathlib.Path(ROOT, "app/packaging/haproxy.cfg").read_text(encoding="utf-8")
    with Processes() as programs:
        config = pathlib.Path(programs.folder, "haproxy.cfg")
        config.write_text(re.sub(r"192\.0\.2\.1(\d)", lambda match: lab.address(int(match[1]))[0], text), encoding="utf-8")
        process = programs.start("haproxy", ["haproxy", "-db", "-f", config])
        try:
            await_route(ADDRESS, fields(lab.ask(lab.ready(), "INFO", "server"))["run_id"])
            yield ADDRESS
        except AssertionError:
            print(programs.log(process)[-3000:])
            raise
