"""Clients that go on working while a story happens around them. Each is a thread; stop() ends it and returns what it was promised."""
import time

from twin import ANSWER_S, Down, Refusal, padded
from lab import wait_until
from lab.background import Background

PATIENCE_S = 2  # for one answer
GIVE_UP_S = 30  # for one write
KEYS = 100
WAIT_MS = 1000
NOT_NOW = ("MOVED", "ASK", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "TRYAGAIN", "READONLY", "UNBLOCKED", "NOREPLICAS", "MISCONF")


class Client(Background):
    stop_s = GIVE_UP_S + ANSWER_S

    def __init__(self, node, pause=0):
        super().__init__(pause_s=pause)
        self.node, self.written, self.count = node, {}, 0

    def stop(self):
        """What it wrote last, for must_have()."""
        super().stop()
        return self.written


class Writer(Client):
    """Writes so many megabytes a second to one node, over and over the same keys. Any error ends it."""

    def __init__(self, node, megabytes, size=50000):
        super().__init__(node)
        self.interval, self.size = size / megabytes / 1e6, size
        self.link, self.due = node.connect(), time.monotonic()
        self.start()

    def turn(self):
        key, value = self.node.key("stream", self.count % KEYS), padded(f"{self.count}", self.size)
        self.link.call("SET", key, value)
        self.written[key] = value
        self.count, self.due = self.count + 1, self.due + self.interval
        time.sleep(max(0, self.due - time.monotonic()))

    def hang_up(self):
        self.link.close()


class Application(Client):
    """A server of a web shop, say: each write is a new key. It goes to the node that it is redirected to, and is tried again, elsewhere, too, while nodes are
    silent or ask for patience. With wait=1 a write counts once one replica has it (WAIT), and so survives the primary's death."""

    def __init__(self, node, *others, wait=0, pause=0.002, name="order"):
        super().__init__(node, pause)
        self.kind = name
        self.nodes, self.wait = [node.address, *(other.address for other in others)], wait
        self.address, self.link = node.address, None
        self.start()

    def turn(self):
        key, value = self.node.key(self.kind, self.count), f"{self.kind} {self.count}"
        with self.timed():
            wait_until(lambda: self.accepted(key, value), "a write is accepted", GIVE_UP_S, every=0.02)
        self.written[key] = value
        self.count += 1

    def accepted(self, key, value):
        try:
            if self.link is None:
                self.link = self.node.connect_to(self.address, PATIENCE_S)
            self.link.call("SET", key, value)
            return not self.wait or self.link.call("WAIT", self.wait, WAIT_MS) >= self.wait
        except Refusal as e:
            if e.kind not in NOT_NOW and "WAIT cannot be used" not in str(e):
                raise
            if e.kind == "MOVED":
                host, _, port = str(e).rsplit(" ", 1)[1].rpartition(":")
                self.hang_up()
                self.address = (host, int(port))
        except Down:
            self.hang_up()
            self.address = self.nodes[(self.nodes.index(self.address) + 1) % len(self.nodes)] if self.address in self.nodes else self.nodes[0]
        return False

    def hang_up(self):
        if self.link is not None:
            self.link.close()
            self.link = None
