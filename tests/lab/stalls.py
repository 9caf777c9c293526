"""Scenarios in which one job could delay all other clients. They run on Pollis and on stock servers.

Each is a generator: it prepares a job of size n, yields, and then does the job and checks its result.
"""
import contextlib
import os
import pathlib
import resource
import tempfile
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from lab.expect import check, wait_until
from lab.resp import Connection, Refusal, fields
from lab.tls import TLS_PORT, Certificates

ANSWER_S = 120
BATCH = 1000
SYSTEM_CA = "/etc/ssl/certs/ca-certificates.crt"
SLOT = 15891  # of the tag {t}
OPTIONS = ("--enable-debug-command", "yes", "--rdbcompression", "no", "--maxclients", "10000")
CLUSTER_OPTIONS = ("--cluster-enabled", "yes")
DEFAULTS = ("maxmemory", 0, "maxmemory-policy", "noeviction", "timeout", 0, "rdb-key-save-delay", 0,
            "appendonly", "no")

Steps = Iterator[None]


class Stage(contextlib.ExitStack):
    """The connections of one run. The server is empty again when the block ends."""

    def __init__(self, address: tuple[str, int]) -> None:
        super().__init__()
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.address = address
        self.admin = self.connect()
        self.call = self.admin.call
        self.callback(self.clear)

    def clear(self) -> None:
        self.call("CONFIG", "SET", *DEFAULTS)
        self.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        self.call("FLUSHALL")
        self.call("SCRIPT", "FLUSH")
        self.await_field("rdb_bgsave_in_progress", 0)

    def connect(self) -> Connection:
        return self.enter_context(Connection(self.address, ANSWER_S))

    def crowd(self, count: int, *command: object) -> list[Connection]:
        """Returns so many clients, each of which has had the reply to the command."""
        clients = []
        for _ in range(count):
            clients.append(self.connect())
            clients[-1].call(*command)
        return clients

    def field(self, name: str) -> int:
        return int(fields(self.call("INFO"))[name])

    def await_field(self, name: str, at_most: int) -> None:
        wait_until(lambda: self.field(name) <= at_most, f"{name} is at most {at_most}", ANSWER_S)

    def repeat(self, count: int, arguments: str) -> None:
        """Runs a command in Lua, with i from 1 to count."""
        for first in range(1, count + 1, 100 * BATCH):
            last = min(count, first + 100 * BATCH - 1)
            self.call("EVAL", f"for i = {first}, {last} do redis.call({arguments}) end", 0)

    def fill(self, count: int, prefix: str = "key") -> None:
        self.call("DEBUG", "POPULATE", count, prefix, 100)

    def pipeline(self, commands: Sequence[Sequence[object]], link: Connection | None = None,
                 batch: int = BATCH) -> list[Any]:
        link, replies = link or self.admin, []
        for first in range(0, len(commands), batch):
            link.send(*commands[first:first + batch])
            replies += [link.receive() for _ in commands[first:first + batch]]
        refusals = [reply for reply in replies if isinstance(reply, Refusal)]
        check(not refusals, f"no command is refused: {refusals[:1]}")
        return replies

    def hold_snapshot(self) -> None:
        self.fill(2000, "slow")
        self.call("CONFIG", "SET", "rdb-key-save-delay", 100000)
        self.call("BGSAVE")

    def take_all_slots(self) -> None:
        self.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: b"cluster_state:ok" in self.call("CLUSTER", "INFO"), "the cluster is up")


class Scenario(NamedTuple):
    name: str
    steps: Callable[[Stage, int], Steps]
    size: int  # in the benchmark
    in_cluster: bool
    hugepages: bool  # in the benchmark
    options: tuple[str, ...]


SCENARIOS: list[Scenario] = []


def scenario(size: int, in_cluster: bool = False, hugepages: bool = True,
             options: tuple[str, ...] = ()) -> Callable[[Callable[[Stage, int], Steps]], None]:
    options += OPTIONS + (CLUSTER_OPTIONS if in_cluster else ())
    return lambda steps: SCENARIOS.append(Scenario(steps.__name__, steps, size, in_cluster, hugepages, options))


def until_freed(s: Stage, *command: object) -> None:
    before = s.field("used_memory_dataset")
    s.call(*command)
    s.await_field("used_memory_dataset", before // 10 + (4 << 20))


def set_in_full_cache(s: Stage, n: int, size: int) -> Steps:
    s.fill(n)
    limit = s.field("used_memory")
    s.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
    yield
    for i in range(4):
        s.call("SET", f"large{i}", b"x" * size)
    s.await_field("used_memory", limit + (1 << 18))


@scenario(1_000_000)
def set_8_mb_in_full_cache(s: Stage, n: int) -> Steps:
    return set_in_full_cache(s, n, 8 * n)


@scenario(1_000_000)
def set_1_mb_in_full_cache(s: Stage, n: int) -> Steps:
    return set_in_full_cache(s, n, n)


@scenario(1_000_000)
def halve_maxmemory(s: Stage, n: int) -> Steps:
    s.fill(n)
    limit = s.field("used_memory") - 60 * n
    yield
    s.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
    s.await_field("used_memory", limit + (1 << 18))


@scenario(300_000)
def hrandfield_after_expiry(s: Stage, n: int) -> Steps:
    s.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    s.call("HSET", "hash", "lasting", 1)
    s.repeat(n, "'hsetex', 'hash', 'px', 50, 'fields', 1, i, i")
    wait_until(lambda: not s.call("HEXISTS", "hash", n), "the fields expire")
    yield
    check(s.call("HRANDFIELD", "hash") in (b"lasting", None), "the field is a live one")


@scenario(1_000_000)
def flushall_with_blocked_client(s: Stage, n: int) -> Steps:
    s.fill(n, "{t}")
    s.connect().send(("BLPOP", "{t}list", 0))
    wait_until(lambda: s.field("blocked_clients") == 1, "the client is blocked")
    yield
    until_freed(s, "FLUSHALL", "ASYNC")


@scenario(600_000)
def subscribe_to_channels(s: Stage, n: int) -> Steps:
    yield
    s.pipeline([("SUBSCRIBE", f"{{t}}{i}") for i in range(n)], s.connect())
    check(s.field("pubsub_channels") == n, "all channels exist")


@scenario(100_000)
def subscriber_leaves(s: Stage, n: int) -> Steps:
    link = s.connect()
    s.pipeline([("SUBSCRIBE", i) for i in range(n)], link)
    yield
    link.close()
    s.await_field("pubsub_channels", 0)


@scenario(100_000_000)
def setbit_during_bgsave(s: Stage, n: int) -> Steps:
    s.call("SETBIT", "{t}bits", 8 * n, 1)
    s.hold_snapshot()
    yield
    check(s.call("SETBIT", "{t}bits", 8 * n, 0) == 1, "the bit was set")


@scenario(100_000_000)
def bgsave_of_a_long_string(s: Stage, n: int) -> Steps:
    s.call("SETBIT", "{t}bits", 8 * n, 1)
    yield
    s.call("BGSAVE")
    s.await_field("rdb_bgsave_in_progress", 0)


@scenario(5_000)
def script_beside_cached_scripts(s: Stage, n: int) -> Steps:
    body = "".join(f"local function f{i}() return 'text {i} of %d' end " for i in range(20))
    digests = s.pipeline([("SCRIPT", "LOAD", body % ((i,) * 20)) for i in range(n)])
    s.pipeline([("EVALSHA", digest, 0) for digest in digests])
    yield
    s.pipeline([("EVAL", "local t = {} for i = 1, 500 do t[i] = {i} end", 0)] * n, batch=1)


@scenario(1_000_000, in_cluster=True)
def getkeysinslot(s: Stage, n: int) -> Steps:
    s.fill(n, "{t}")
    yield
    for _ in range(50):
        check(s.call("DEL", *s.call("CLUSTER", "GETKEYSINSLOT", SLOT, 10)) == 10, "ten keys")


@scenario(1_000_000, in_cluster=True)
def flushslot_async(s: Stage, n: int) -> Steps:
    s.fill(n, "{t}")
    yield
    until_freed(s, "CLUSTER", "FLUSHSLOT", SLOT, "ASYNC")


@scenario(1_000_000)
def memory_usage_and_unlink(s: Stage, n: int) -> Steps:
    s.repeat(n, "'zadd', 'zset', i, 'member' .. i")
    exact = s.call("MEMORY", "USAGE", "zset", "SAMPLES", 0)
    yield
    check(0.5 < s.call("MEMORY", "USAGE", "zset", "SAMPLES", 5) / exact < 2, "the estimate is near")
    until_freed(s, "UNLINK", "zset")


@scenario(1_000_000)
def last_key_of_slot_during_bgsave(s: Stage, n: int) -> Steps:
    s.fill(n, "{t}")
    s.hold_snapshot()
    s.repeat(n - 1, "'del', '{t}:' .. i")
    yield
    check(s.call("DEL", "{t}:0") == 1, "the key was there")


@scenario(300_000)
def slot_grows_and_shrinks(s: Stage, n: int) -> Steps:
    yield
    s.pipeline([("SET", f"{{t}}{i}", i) for i in range(n)])
    s.pipeline([("DEL", f"{{t}}{i}") for i in range(2, n)])
    wait_until(lambda: len(s.call("SCAN", 0, "COUNT", 1000)[1]) == 2, "one SCAN finds both keys")


@scenario(500_000)
def mass_expiry(s: Stage, n: int) -> Steps:
    s.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    s.repeat(n, "'set', i, i, 'px', 50")
    yield
    s.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    wait_until(lambda: s.call("DBSIZE") == 0, "all keys expire", ANSWER_S)


@scenario(1_000_000)
def bgsave_under_writes(s: Stage, n: int) -> Steps:
    s.fill(n)
    yield
    s.call("BGSAVE")
    s.pipeline([("SET", f"key:{i}", i) for i in range(n // 20)], batch=50)
    s.await_field("rdb_bgsave_in_progress", 0)


@scenario(20_000)
def pipeline_of_slow_reads(s: Stage, n: int) -> Steps:
    s.repeat(3000, "'rpush', 'list', 'element' .. i")
    yield
    check(s.pipeline([("LPOS", "list", "element3000")] * n, batch=n) == [2999] * n, "all find it")


@scenario(10_000)
def pipeline_of_scripts(s: Stage, n: int) -> Steps:
    yield
    script = ("EVAL", "for i = 1, 10000 do end return redis.call('incr', 'count')", 0)
    check(s.pipeline([script] * n, batch=n) == list(range(1, n + 1)), "they run in order")


@scenario(9_900)
def timeout_closes_clients(s: Stage, n: int) -> Steps:
    s.crowd(n, "PING")
    yield
    s.call("CONFIG", "SET", "timeout", 1)
    s.await_field("connected_clients", 2)


@scenario(9_900)
def publish_to_subscribers(s: Stage, n: int) -> Steps:
    subscribers = s.crowd(n, "SUBSCRIBE", "news")
    yield
    check(s.pipeline([("PUBLISH", "news", i) for i in range(3)]) == [n] * 3, "all listen")
    for link in subscribers:
        check([link.receive()[2] for _ in range(3)] == [b"0", b"1", b"2"], "all hear all")


@scenario(9_900)
def client_list(s: Stage, n: int) -> Steps:
    s.crowd(n, "PING")
    yield
    check(s.call("CLIENT", "LIST").count(b"\n") > n, "all are listed")


@scenario(128, hugepages=False, options=("--databases", "128"))
def bgsave_of_many_databases(s: Stage, n: int) -> Steps:
    s.pipeline([command for i in reversed(range(n)) for command in (("SELECT", i), ("SET", "key", 1))])
    yield
    s.call("BGSAVE")
    s.await_field("rdb_bgsave_in_progress", 0)


@scenario(1_000_000, hugepages=False)
def set_8_mb_without_hugepages(s: Stage, n: int) -> Steps:
    return set_in_full_cache(s, n, 8 * n)


@scenario(100_000_000, hugepages=False)
def append_to_growing_string(s: Stage, n: int) -> Steps:
    piece = b"x" * 100_000
    yield
    lengths = s.pipeline([("APPEND", "log", piece)] * (n // len(piece)), batch=1)
    check(lengths[-1] == n and s.call("GETRANGE", "log", 0, len(piece) - 1) == piece, "all is there")


@scenario(150, hugepages=False)
def change_of_certificates(s: Stage, n: int) -> Steps:
    """Where the system has no CA file, one with n certificates takes its place."""
    own = Certificates(s.enter_context(tempfile.TemporaryDirectory()))
    bundle = pathlib.Path(own.base + "-bundle.crt")
    bundle.write_bytes(pathlib.Path(own.ca).read_bytes() * n)
    s.call("CONFIG", "SET", "tls-port", TLS_PORT, *(word.removeprefix("--") for word in own.directives()))
    yield
    s.call("CONFIG", "SET", "tls-ca-cert-file", SYSTEM_CA if os.path.exists(SYSTEM_CA) else str(bundle))
    s.call("CONFIG", "SET", "tls-cert-file", own.cert)
    s.call("CONFIG", "SET", "tls-port", 0)


@scenario(2_000, hugepages=False)
def tracking_clients_come_and_go(s: Stage, n: int) -> Steps:
    s.crowd(1, "CLIENT", "TRACKING", "ON")
    yield
    for _ in range(n):
        s.crowd(1, "CLIENT", "TRACKING", "ON")[0].close()
    s.await_field("tracking_clients", 1)
