"""The shard of scripts/bench incident: its nodes, its data, and the writes that go on meanwhile."""
import base64
import contextlib
import os
import pathlib
import random
import shutil
import time
from collections.abc import Iterator, Sequence

from lab import Cluster, Connection, Down, Refusal, Who, wait_until
from lab.background import Background
from lab.localhost import POLLIS, PORTS, Localhost
from lab.measure.failover_probe import Address, ask, key_at, ready_shard
from lab.process import Process
from lab.resp import fields

MEMBERS, VOTERS = (0, 1), (2, 3)
LAST_SLOT = 16381  # of the shard; each voter has one more
STRING_BYTES = 112  # of memory, for a key of 16 bytes with a value of 64
BEAT_S = 0.01
PATIENCE_S = 900
# A command, its items, their words, and about how many bytes of memory the key takes.
COLLECTIONS = (("HSET", 10, 2, 500), ("HSET", 1000, 2, 45000), ("ZADD", 50, 2, 2000),
               ("ZADD", 5000, 2, 350000), ("RPUSH", 200, 1, 4000))


class Nodes:
    """Four nodes on the kernel's sockets. start() does not wait until the node is ready."""

    def __init__(self, host: Localhost, options: Sequence[str], first_port: int) -> None:
        self.host, self.options, self.first_port = host, options, first_port
        self.processes: dict[int, Process] = {}

    def address(self, n: int) -> Address:
        return self.host.ip, self.first_port + n

    def snapshot(self, n: int) -> pathlib.Path:
        return pathlib.Path(self.host.folder, f"{n}.rdb")

    def start(self, n: int) -> None:
        self.processes[n] = self.host.start(str(n), [
            self.host.program, "--port", self.first_port + n, "--dbfilename", f"{n}.rdb",
            "--cluster-enabled", "yes", "--cluster-config-file", f"{n}.conf", *self.options],
            cwd=self.host.folder)

    def process(self, n: int) -> Process:
        return self.processes[n]


class PortNodes(Nodes):
    """The same on DPDK ports. A tap can be plugged in only when its node has made it."""

    def __init__(self, lab: Cluster) -> None:
        self.lab = lab
        self.names: list[Who] = lab.everybody()

    def address(self, n: int) -> Address:
        return self.lab.address(self.names[n])

    def snapshot(self, n: int) -> pathlib.Path:
        return pathlib.Path(self.lab.path(self.names[n], "rdb"))

    def start(self, n: int) -> None:
        self.lab.start(self.names[n], ready="Server initialized")

    def process(self, n: int) -> Process:
        return self.lab.processes[self.names[n]]


@contextlib.contextmanager
def running_nodes(server: str, options: Sequence[str], port_megabytes: int,
                  preload: str | None = None, first_port: int = PORTS[0]) -> Iterator[Nodes]:
    """server is POLLIS, a stock version, or the path of another Pollis program. Pollis gets a DPDK
    port and so much memory, unless that is 0. Without a port, the servers may preload a library."""
    if server == POLLIS and port_megabytes:
        with Cluster(len(MEMBERS + VOTERS), options=options, memory=port_megabytes) as lab:
            yield PortNodes(lab)
        return
    with Localhost(POLLIS if "/" in server else server) as host:
        if "/" in server:
            shutil.copy(server, host.program)
        if preload is not None:
            host.prefix += ["env", f"LD_PRELOAD={shutil.copy(preload, host.folder)}"]
        nodes = Nodes(host, options, first_port)
        for n in MEMBERS + VOTERS:
            nodes.start(n)
        yield nodes


def info(address: Address, *sections: str) -> dict[str, str]:
    return fields(ask(address, "INFO", *sections))


def form(nodes: Nodes) -> None:
    primary, replica = map(nodes.address, MEMBERS)
    everybody = [nodes.address(n) for n in MEMBERS + VOTERS]
    wait_until(lambda: all(ask(a, "PING") for a in everybody), "the nodes run", tolerate=(Down,))
    ranges = {primary: (0, LAST_SLOT),
              **{nodes.address(n): (LAST_SLOT + i, LAST_SLOT + i) for i, n in enumerate(VOTERS, 1)}}
    for epoch, (address, slots) in enumerate(ranges.items(), 1):
        ask(address, "CLUSTER", "ADDSLOTSRANGE", *slots)
        ask(address, "CLUSTER", "SET-CONFIG-EPOCH", epoch)
    for i, address in enumerate(everybody):
        for other in everybody[:i]:
            ask(address, "CLUSTER", "MEET", *other)
    wait_until(lambda: ask(replica, "CLUSTER", "REPLICATE", ask(primary, "CLUSTER", "MYID")),
               "the replica knows its primary", 60, tolerate=(Refusal,))
    await_ready(primary)


def await_ready(primary: Address) -> None:
    wait_until(lambda: ready_shard(primary), "the shard is ready", PATIENCE_S, tolerate=(Down, Refusal))


def random_text(size: int) -> bytes:
    return base64.b64encode(os.urandom(size))[:size]


def sets(numbers: Sequence[int], size: int) -> bytes:
    values = random_text(size * len(numbers))
    return b"".join(b"*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n" %
                    (number, size, values[i * size:(i + 1) * size]) for i, number in enumerate(numbers))


def fill(address: Address, data: str, megabytes: int) -> None:
    """The few keys that belong to the voters are refused."""
    with Connection(address, PATIENCE_S) as client:
        client.send(("CLIENT", "REPLY", "OFF"))
        for first in range(0, (megabytes << 20) // STRING_BYTES if data == "strings" else 0, 1000):
            client.socket.sendall(sets(range(first, first + 1000), 64))
        for command, items, words, size in COLLECTIONS if data == "mixed" else ():
            for n in range((megabytes << 20) // len(COLLECTIONS) // size):
                names = random_text(16 * items)
                body = b"".join(b"$8\r\n%08d\r\n" % i * (words - 1) + b"$16\r\n%s\r\n" %
                                names[16 * i:16 * i + 16] for i in range(items))
                key = f"{command}{items}:{n}"
                head = f"*{2 + items * words}\r\n${len(command)}\r\n{command}\r\n${len(key)}\r\n{key}\r\n"
                client.socket.sendall(head.encode() + body)
        client.call("CLIENT", "REPLY", "ON")


class Load(Background):
    """Sends a batch of SETs every 10 ms to whichever member takes it. Each batch ends with an INCR,
    whose reply shows how many acknowledged batches are missing."""

    def __init__(self, members: Sequence[Address], rate: int, size: int) -> None:
        super().__init__("the load")
        self.members, self.key = list(members), key_at(members[0])
        self.count = max(1, round(rate * BEAT_S))
        self.batches = [sets(random.sample(range(100000), self.count), size) for _ in range(50)]
        self.client: Connection | None = None
        self.due = time.monotonic()
        self.value = self.lost = self.written = 0
        self.successes: list[float] = []

    def turn(self) -> None:
        self.due = max(self.due + BEAT_S, time.monotonic() - 10 * BEAT_S)
        time.sleep(max(0.0, self.due - time.monotonic()))
        try:
            if self.client is None:
                self.client = Connection(self.members[0], PATIENCE_S)
                self.client.call("GET", self.key)
            self.client.send(("CLIENT", "REPLY", "OFF"))
            self.client.socket.sendall(random.choice(self.batches))
            self.client.call("CLIENT", "REPLY", "ON")
            value = self.client.call("INCR", self.key)
        except (Down, Refusal, OSError):
            if self.client is not None:
                self.client.close()
            self.client = None
            self.members.reverse()
            return
        self.lost += max(0, self.value + 1 - value) * self.count
        self.value = value
        self.written += self.count
        self.successes.append(time.monotonic())
