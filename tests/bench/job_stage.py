"""What a job of scripts/bench jobs starts from: servers, clusters and files with mixed data."""
import contextlib
import functools
import pathlib
import shutil
import time
from collections.abc import Iterator

from bench.data_sets import COMMON, LARGE_SORTED, copies
from bench.kernel_server import PATIENCE_S, Server
from lab import SLOTS, Processes, fields, wait_until
from lab.measure.programs import Program

# The tenants of each data set. Together they have 340,000 keys, which take 140 MB.
MIXED = {"sessions": 12, "html": 2, "hashes-of-10": 5, "bullmq-hashes": 3, "job-lists": 3, "stream": 4, "large-sets": 2,
         "counters": 8, "tag-sets": 3, "timelines": 2, "zset-leaderboards": 2}
CLUSTER = ("--cluster-enabled", "yes", "--cluster-allow-replica-migration", "no")
APPEND_ONLY = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
QUIET_S, QUIET_SHARE = 0.05, 0.1


@functools.cache
def share_of(name: str) -> bytes:
    return next(data for data in COMMON + LARGE_SORTED if data.name == name).share()


def await_cluster(servers: list[Server], every: float = 0.05) -> None:
    def is_ready(server: Server) -> bool:
        info = fields(server.call("CLUSTER", "INFO"))
        return (info["cluster_state"] == "ok" and info["cluster_known_nodes"] == str(len(servers))
                and b"handshake" not in server.call("CLUSTER", "NODES"))

    for server in servers:
        wait_until(functools.partial(is_ready, server), "each node knows all others", PATIENCE_S, every=every)


class Stage:
    """The servers of one program in one job. Its files with mixed data stay in a folder for later jobs."""

    def __init__(self, processes: Processes, program: Program, files: pathlib.Path, scale: float) -> None:
        self.processes, self.program, self.files, self.scale = processes, program, files, scale
        self.servers: list[Server] = []
        self.seconds = 0.0  # the result

    def scaled(self, count: int) -> int:
        return max(round(count * self.scale), 1)

    def data(self, tenants: dict[str, int], first: int = 0) -> Iterator[bytes]:
        for name, count in tenants.items():
            yield from copies(share_of(name), self.scaled(count), first)

    def server(self, *options: object, password: str = "") -> Server:
        server = Server(self.processes, self.program, *options, password=password).start()
        self.servers.append(server)
        return server

    def with_files(self, *options: object) -> Server:
        """Returns a server that has not started, with an RDB file and an append-only file of commands."""
        if not self.files.exists():
            maker = Server(self.processes, self.program, *APPEND_ONLY).start()
            maker.load(self.data(MIXED))
            maker.call("SAVE")
            maker.stop()
            maker.folder.rename(self.files)
        server = Server(self.processes, self.program, *options)
        if "--appendonly" in options:
            shutil.copytree(self.files / "appendonlydir", server.folder / "appendonlydir")
        else:
            (server.folder / "dump.rdb").hardlink_to(self.files / "dump.rdb")
        return server

    def filled(self, *options: object) -> Server:
        self.servers.append(self.with_files(*options).start())
        return self.servers[-1]

    def cluster(self, shards: int, empty: int = 0) -> list[Server]:
        """The primaries without slots come last."""
        nodes = [self.server(*CLUSTER) for _ in range(shards + empty)]
        for i, node in enumerate(nodes):
            node.call("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
            if i < shards:
                node.call("CLUSTER", "ADDSLOTSRANGE", SLOTS * i // shards, SLOTS * (i + 1) // shards - 1)
            for other in nodes[:i]:
                node.call("CLUSTER", "MEET", *other.address)
        await_cluster(nodes)
        return nodes

    def used(self) -> float:
        return sum(server.seconds() for server in self.servers)

    def used_when_quiet(self) -> float:
        def is_quiet() -> bool:
            before = self.used()
            time.sleep(QUIET_S)
            return self.used() - before < QUIET_S * QUIET_SHARE * len(self.servers)

        wait_until(is_quiet, "the servers rest", PATIENCE_S, every=0)
        return self.used()

    @contextlib.contextmanager
    def timed(self) -> Iterator[None]:
        """Counts the servers' CPU time in the block, and that of the work which it leaves behind."""
        before = self.used_when_quiet() if self.servers else 0
        yield
        self.seconds += self.used_when_quiet() - before
