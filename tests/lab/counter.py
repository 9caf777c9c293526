"""A client that notices any error, and any write that is lost or applied twice."""
from collections.abc import Sequence
from typing import Protocol

from lab.background import Background
from lab.expect import check, wait_until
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
