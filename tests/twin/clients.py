"""Clients that go on working while a story happens around them. Each is a thread; stop() ends it and returns what it was promised."""
import threading
import time

from twin import ANSWER_S, Down, Refusal, check, padded
from lab import wait_until

PATIENCE_S = 2  # for one answer
GIVE_UP_S = 30  # for one write
KEYS = 100
WAIT_MS = 1000
NOT_NOW = ("MOVED", "ASK", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "TRYAGAIN", "READONLY", "UNBLOCKED", "NOREPLICAS", "MISCONF")


class Client(threading.Thread):
    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.written, self.error, self.stopping = node, {}, None, False

    def run(self):
        try:
            self.work()
        except Exception as e:  # stop() raises it
            self.error = e

    def stop(self):
        """What it wrote last, for must_have()."""
        self.stopping = True
        self.join(GIVE_UP_S + ANSWER_S)
        check(self.error is None, f"a client met {type(self.error).__name__}: {self.error}")
        return self.written


class Writer(Client):
    """Writes so many megabytes a second to one node, over and over the same keys. Any error ends it."""

    def __init__(self, node, megabytes, size=50000):
        super().__init__(node)
        self.pause, self.size = size / megabytes / 1e6, size
        self.start()

    def work(self):
        with self.node.connect() as link:
            n, due = 0, time.monotonic()
            while not self.stopping:
                key, value = self.node.key("stream", n % KEYS), padded(f"{n}", self.size)
                link.call("SET", key, value)
                self.written[key] = value
                n, due = n + 1, due + self.pause
                time.sleep(max(0, due - time.monotonic()))


class Application(Client):
    """A server of a web shop, say: each write is a new key. It goes to the node that it is redirected to, and is tried again, elsewhere, too, while nodes are
    silent or ask for patience. With wait=1 a write counts once one replica has it (WAIT), and so survives the primary's death."""

    def __init__(self, node, *others, wait=0, pause=0.002, name="order"):
        super().__init__(node)
        self.kind = name
        self.nodes, self.wait, self.pause = [node.address, *(other.address for other in others)], wait, pause
        self.address, self.link = node.address, None
        self.count, self.longest = 0, 0.0
        self.start()

    def work(self):
        while not self.stopping:
            key, value, begun = self.node.key(self.kind, self.count), f"{self.kind} {self.count}", time.monotonic()
            wait_until(lambda: self.accepted(key, value), "a write is accepted", GIVE_UP_S, every=0.02)
            self.written[key] = value
            self.longest = max(self.longest, time.monotonic() - begun)
            self.count += 1
            time.sleep(self.pause)
        self.hang_up()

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
