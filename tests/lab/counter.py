"""Clients that increment a key in the background, while its node is replaced or fails."""
import time
from collections.abc import Sequence
from typing import Protocol

from lab.background import Background
from lab.expect import Tolerated, check, wait_until
from lab.resp import Connection, Refusal

WAIT_S = 40


def is_moved(reply: object) -> bool:
    return isinstance(reply, Refusal) and reply.kind == "MOVED"


class Counter(Background):
    """Repeats commands that add step to a key. It follows MOVED, and fails at any other error."""

    def __init__(self, address: tuple[str, int], step: int, *commands: Sequence[str],
                 password: str = "") -> None:
        super().__init__(" ".join(commands[-1]), pause_s=0.001)
        self.step, self.commands, self.password = step, commands, password
        self.value = self.turns = 0
        self.connect(address)

    def connect(self, address: tuple[str, int]) -> None:
        self.node = Connection(address, WAIT_S)
        if self.password:
            self.node.call("AUTH", self.password)

    def turn(self) -> None:
        self.node.send(*self.commands)
        replies = [self.node.receive() for _ in self.commands]
        moved = next(filter(is_moved, replies), None)
        if moved:
            host, _, port = str(moved).split()[2].rpartition(":")
            self.hang_up()
            self.connect((host, int(port)))
            return
        self.value += self.step
        last = replies[-1][-1] if isinstance(replies[-1], list) else replies[-1]
        check(last == self.value, f"{self.value} was expected: {replies}")
        self.turns += 1

    def hang_up(self) -> None:
        self.node.close()


class Counting(Protocol):
    turns: int
    error: Exception | None


def go_on(clients: Sequence[Counting]) -> None:
    """Waits until each client has made some more turns."""
    before = [client.turns for client in clients]
    wait_until(lambda: all(client.turns > turns + 10 or client.error
                           for client, turns in zip(clients, before)), "all clients go on", WAIT_S)
    check(not any(client.error for client in clients), str([client.error for client in clients]))


class PinnedCounter(Background):
    """Increments a key at one node, to show until when that node acknowledged writes.

    An exception of a type in ends_at ends it without an error. It closes its connection.
    """

    def __init__(self, connection: Connection, key: str, pause_s: float = 0,
                 ends_at: Tolerated = ()) -> None:
        super().__init__("counter", pause_s)
        self.connection, self.key, self.ends_at = connection, key, ends_at
        self.writes = 0  # that were acknowledged
        self.value = 0  # the reply to the last of them
        self.sent_at = 0.0  # the monotonic time of its request: the node worked after that

    def turn(self) -> None:
        sent_at = time.monotonic()
        try:
            self.value, self.sent_at = self.connection.call("INCR", self.key), sent_at
            self.writes += 1
        except self.ends_at:
            self.stopping = True

    def hang_up(self) -> None:
        self.connection.close()

    def await_more(self) -> None:
        """Waits for the reply to a write that was sent after this call."""
        before = self.writes
        wait_until(lambda: self.writes > before + 1 or self.error, "writes are acknowledged")
        check(not self.error, f"the counter met {self.error!r}")
