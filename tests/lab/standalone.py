"""A standalone primary and its replicas, each with its own folder and the default save points."""
from __future__ import annotations

import pathlib
import signal
from collections.abc import Mapping, Sequence
from typing import Any, Self

from lab.cluster import Cluster
from lab.expect import wait_until
from lab.network import Who
from lab.resp import Connection, Down, fields

PRIMARY = 1
SAVE_POINTS = "3600 1 300 100 60 10000"


class Standalone(Cluster):
    """Node 1 is the primary. The others are in sync with it when the block begins.

    own: further directives of single nodes. The other arguments are those of Cluster.
    """

    def __init__(self, count: int = 2, *options: str, own: Mapping[Who, Sequence[str]] | None = None,
                 **more: Any) -> None:
        self.own = dict(own or {})
        super().__init__(count, options=options, own_options=lambda who: self.own.get(who, ()), **more)
        self.replicas = self.everybody()[1:]

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            self.await_sync()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def dir(self, who: Who) -> pathlib.Path:
        folder = pathlib.Path(self.folder, str(who))
        folder.mkdir(exist_ok=True)
        return folder

    def note(self) -> pathlib.Path:
        return self.dir(PRIMARY) / "dump.rdb.replicas"

    def await_note(self) -> None:
        """A helper thread writes the note, and no sync waits for that. Call it before a crash."""
        history = self.replication(PRIMARY)["master_replid"]
        wait_until(lambda: f"history {history}" in (text := self.note().read_text()) and text.count("\nreplica ") == len(self.replicas),
                   "the note names all replicas", tolerate=(FileNotFoundError,))

    def files_and_mode(self, who: Who) -> list[str]:
        follows = [] if who == PRIMARY else ["--replicaof", *map(str, self.address(PRIMARY))]
        return ["--dir", str(self.dir(who)), "--save", SAVE_POINTS, *follows]

    def replication(self, who: Who) -> dict[str, str]:
        return fields(self.ask(who, "INFO", "replication"))

    def await_sync(self, *replicas: Who, seconds: float = 20) -> None:
        """Waits until these replicas, by default all, have what the primary has now."""
        def has_all(who: Who) -> bool:
            ours, theirs = self.replication(PRIMARY), self.replication(who)
            return theirs["master_link_status"] == "up" and all(
                ours[name] == theirs[name] for name in ("master_replid", "master_repl_offset"))

        for who in replicas or self.replicas:
            wait_until(lambda: has_all(who), f"{who} is in sync", seconds, every=0.02, tolerate=(Down,))

    def write(self, *commands: Sequence[object]) -> None:
        """Runs commands at the primary, on one connection."""
        with Connection(self.address(PRIMARY), 60, self.tls) as client:
            for command in commands:
                client.call(*command)

    def restart(self, who: Who = PRIMARY, how: signal.Signals = signal.SIGKILL) -> None:
        self.kill(who, how)
        self.start(who)

    def served(self, *command: object, seconds: float = 8) -> Any:
        """The primary's first reply other than -LOADING."""
        return wait_until(lambda: [self.ask(PRIMARY, *command)], "the primary serves", seconds, every=0.02)[0]
