"""The jobs of scripts/bench jobs. Each prepares its stage, and does its work in the block of timed().

HELD_OUT shows whether a gain is general: do not profile those jobs, and do not tune to them.
"""
import contextlib
import functools
import resource
import signal
from collections.abc import Callable

from bench.job_stage import APPEND_ONLY, CLUSTER, MIXED, Stage, await_cluster
from bench.kernel_server import PATIENCE_S, POLL_S, Server
from lab import SLOTS, check, freeze, wait_until
from lab.backup import tool
from lab.measure.local import encode, pipeline
from lab.migration import ENDS, REDIS, VALKEY, jobs

Job = Callable[[Stage], None]
MESSAGE = b'{"event":"price","symbol":"ACME","bid":101.25,"ask":101.27,"size":300,"time":1790000000123}'
MESSAGES_AT_ONCE = 100
PASSWORD = "the password of the benchmark"


def until(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, what, PATIENCE_S, every=POLL_S)


def redis_cli(s: Stage, *words: object) -> None:
    """Its own CPU time does not count."""
    done = s.processes.run(["redis-cli", *words], PATIENCE_S)
    check(done.returncode == 0, f"redis-cli {words[:2]}: {done.stdout[-500:]}{done.stderr[-500:]}")


def publish(s: Stage, empty: int) -> None:
    """Each shard has a subscriber, which reads a batch of messages before the next is sent."""
    nodes = s.cluster(3, empty)
    requests, expected = (encode([(verb, b"prices", MESSAGE)] * MESSAGES_AT_ONCE) for verb in (b"PUBLISH", b"message"))
    with contextlib.ExitStack() as stack:
        subscribers = [stack.enter_context(node.connect()) for node in nodes[:3]]
        for link in subscribers:
            link.call("SUBSCRIBE", "prices")
        readers = [stack.enter_context(link.socket.makefile("rb")) for link in subscribers]
        with s.timed():
            for _ in range(s.scaled(500)):
                pipeline(nodes[0].link.socket, requests, s.program.name)
                check(all(reader.read(len(expected)) == expected for reader in readers), "the subscribers get each message")


def await_freed(server: Server, used: int) -> None:
    until(lambda: server.number("memory", "used_memory") < used and server.number("memory", "lazyfree_pending_objects") == 0,
          "the values are freed")


def flush(s: Stage) -> None:
    server = s.filled()
    used = server.number("memory", "used_memory")
    with s.timed():
        server.call("FLUSHALL", "ASYNC")
        await_freed(server, used // 4)


def save(s: Stage) -> None:
    server = s.filled()
    with s.timed():
        server.call("BGSAVE")
        server.await_field("persistence", "rdb_bgsave_in_progress", 0)
    check(server.field("persistence", "rdb_last_bgsave_status") == "ok", "the file is written")


def rewrite(s: Stage) -> None:
    server = s.filled()
    with s.timed():
        server.call("CONFIG", "SET", "appendonly", "yes")
        server.await_field("persistence", "aof_rewrite_scheduled", 0)
        server.await_field("persistence", "aof_rewrite_in_progress", 0)
    check(server.number("persistence", "aof_base_size") > 1e6, "the file is written")


def start(s: Stage, options: tuple[str, ...]) -> None:
    server = s.with_files(*options)
    with s.timed():
        s.servers.append(server.start())
    check(server.call("DBSIZE") > 0, "the file is loaded")


def full_sync(s: Stage) -> None:
    primary, replica = s.filled(), s.server()
    with s.timed():
        replica.follow(primary)
    check(replica.call("DBSIZE") == primary.call("DBSIZE"), "the replica has all keys")


def await_stream(primary: Server, replica: Server) -> None:
    offset = primary.number("replication", "master_repl_offset")
    until(lambda: replica.number("replication", "slave_repl_offset") >= offset, "the replica has the stream")
    check(primary.number("stats", "sync_full") == 1, "no further full sync was needed")


def apply_stream(s: Stage) -> None:
    """Only the replica counts, because the primary's time is that of its commands."""
    primary, replica = s.server(), s.server()
    replica.follow(primary)
    s.servers.remove(primary)
    with s.timed():
        primary.load(s.data(MIXED))
        await_stream(primary, replica)


def evict(s: Stage) -> None:
    """A full cache takes new keys of about its own size."""
    server = s.server("--maxmemory-policy", "allkeys-lru")
    tenants = {"sessions": 20, "counters": 12}
    server.load(s.data(tenants))
    server.call("CONFIG", "SET", "maxmemory", server.number("memory", "used_memory"))
    batches, keys = list(s.data(tenants, first=128)), server.call("DBSIZE")
    with s.timed():
        server.load(batches)
    check(server.number("stats", "evicted_keys") > keys // 2, "the new keys have evicted others")


def expire(s: Stage) -> None:
    server = s.server()
    server.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    server.load(batch.replace(b"$2\r\nEX\r\n$5\r\n86400", b"$2\r\nPX\r\n$1\r\n1") for batch in s.data({"sessions": 12, "counters": 12}))
    with s.timed():
        server.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        until(lambda: server.call("DBSIZE") == 0, "the keys have expired")


def reshard(s: Stage, move: Callable[[Stage, Server, Server], None]) -> None:
    """A shard with all the data gives slots to the first of two new primaries."""
    source, target, _ = s.cluster(1, 2)
    source.load(s.data(MIXED))
    keys = source.call("DBSIZE")
    with s.timed():
        move(s, source, target)
        until(lambda: 0 < target.call("DBSIZE") == keys - source.call("DBSIZE"), "the keys have moved")


def move_by_keys(s: Stage, source: Server, target: Server) -> None:
    redis_cli(s, "--cluster", "reshard", source.endpoint, "--cluster-from", source.call("CLUSTER", "MYID").decode(),
              "--cluster-to", target.call("CLUSTER", "MYID").decode(), "--cluster-slots", s.scaled(2000), "--cluster-yes")


def move_atomically(s: Stage, source: Server, target: Server) -> None:
    if s.program.name.startswith("redis"):
        leader, protocol = target, REDIS
        target.call("CLUSTER", "MIGRATION", "IMPORT", 0, SLOTS // 2)
    else:
        leader, protocol = source, VALKEY
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, SLOTS // 2, "NODE", target.call("CLUSTER", "MYID"))
    until(lambda: jobs(leader.link, protocol)[0]["state"] in ENDS, "the migration ends")


def find_large_keys(s: Stage) -> None:
    server = s.filled()
    with s.timed():
        redis_cli(s, "-p", server.address[1], "--bigkeys")


def unlink_collections(s: Stage) -> None:
    server = s.server()
    server.load(s.data({"job-lists": 10, "stream": 10, "large-sets": 6, "zset-leaderboards": 6}))
    keys, used = server.call("KEYS", "*"), server.number("memory", "used_memory")
    with s.timed():
        server.call("UNLINK", *keys)
        await_freed(server, used // 2)


def catch_up(s: Stage) -> None:
    """A replica has lost its link, and gets the writes that it has missed from the backlog."""
    primary, replica = (s.server("--repl-backlog-size", "256mb") for _ in range(2))
    replica.follow(primary)
    primary.call("SET", "first", "write")
    primary.call("WAIT", 1, 0)
    freeze(replica.process)
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    primary.load(s.data({"bullmq-hashes": 8, "job-lists": 8, "timelines": 4, "counters": 8}))
    with s.timed():
        replica.process.send_signal(signal.SIGCONT)
        await_stream(primary, replica)


def restore(s: Stage) -> None:
    """pollis-backup restores one shard's backup into three. The tool and its temporary nodes count too."""
    def children() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    with contextlib.chdir(s.processes.folder):
        source = s.filled()
        keys = source.call("DBSIZE")
        tool("save", source.endpoint, "backup")
        s.servers.pop().stop()
        nodes = s.cluster(3)
        with s.timed():
            before = children()
            tool("restore", "--quiet", nodes[0].endpoint, "backup")
            s.seconds += children() - before
    check(sum(node.call("DBSIZE") for node in nodes) == keys, "all keys are restored")


def create_cluster(s: Stage) -> None:
    """redis-cli joins 50 primaries that have a password. Their start does not count."""
    nodes = [s.server(*CLUSTER, password=PASSWORD) for _ in range(max(s.scaled(50), 3))]
    with s.timed():
        redis_cli(s, "--cluster", "create", *(node.endpoint for node in nodes), "--cluster-yes", "-a", PASSWORD)
        await_cluster(nodes)


TUNED: dict[str, Job] = {
    "publish-empty-primaries": functools.partial(publish, empty=2),
    "publish-three-shards": functools.partial(publish, empty=0),
    "flush": flush,
    "save": save,
    "rewrite": rewrite,
    "reshard-by-keys": functools.partial(reshard, move=move_by_keys),
    "reshard-atomic": functools.partial(reshard, move=move_atomically),
    "start-rdb": functools.partial(start, options=()),
    "start-aof": functools.partial(start, options=APPEND_ONLY),
    "full-sync": full_sync,
    "apply-stream": apply_stream,
    "eviction": evict,
    "mass-expiry": expire,
}
HELD_OUT: dict[str, Job] = {"held-out-bigkeys": find_large_keys, "held-out-unlink": unlink_collections, "held-out-catch-up": catch_up}
