"""What runs beside the GETs. Each case prepares its stage, calls probe(), and returns at its end."""
import socket
import ssl
import time
from collections.abc import Callable
from typing import NamedTuple

from bench.tail.stage import KEYS, NODE_IP, Server, Stage, until
from lab import BUILD, PORT
from lab.process import run
from lab.tls import Certificates

CLUSTER, FILE = ("--cluster-enabled", "yes"), ("--appendonly", "yes")
LRU = ("--maxmemory-policy", "allkeys-lru")
MOVED_SLOTS, MOVED_KEYS = (0, 3799), 228000  # the key "a" stays
SET = "SET key:@r @v64"


class Case(NamedTuple):
    steps: Callable[[Stage], None]
    options: tuple[str, ...] = ()
    keeps_stage: bool = False  # the next case may use the same node
    spare_core: bool = False


def commands(template: str, **load: int) -> Case:
    def steps(s: Stage) -> None:
        s.load(template, **load)
        s.probe()
        s.run()
    return Case(steps, keeps_stage=True)


def after(prepare: Callable[[Stage], object], case: Case) -> Case:
    def steps(s: Stage) -> None:
        prepare(s)
        case.steps(s)
    return case._replace(steps=steps, keeps_stage=False)


def saturate(s: Stage) -> None:
    s.load("GET {a}", connections=4, depth=1000)


def nothing(s: Stage) -> None:
    s.probe()
    s.run(0.5)


def steady_expiry(s: Stage) -> None:
    s.load("SET ttl:@n @v64 PX 500", connections=64, rate=200000)
    time.sleep(1)
    nothing(s)


def sudden_expiry(s: Stage) -> None:
    at = time.time() + 2.5
    s.fill(500000, f"SET ttl:@n @v64 PXAT {int(at * 1000)}")
    time.sleep(max(0, at - time.time()))
    s.probe()
    until(lambda: s.node.call("DBSIZE") == KEYS, "the keys have expired")


def lower_maxmemory(s: Stage) -> None:
    limit = used_memory(s) - 22400000
    s.probe()
    s.node.call("CONFIG", "SET", "maxmemory", limit)
    until(lambda: s.node.call("DBSIZE") < KEYS - 195000, "a fifth of the keys is evicted")


def used_memory(s: Stage) -> int:
    return int(s.node.field("memory", "used_memory"))


def free(s: Stage, *command: str) -> None:
    """The command deletes a million values of 64 bytes."""
    left = used_memory(s) - 64 * KEYS
    s.probe()
    s.node.call(*command)
    until(lambda: used_memory(s) < left, "the values are freed")


def unlink(s: Stage) -> None:
    s.fill(KEYS, "HSET big @n @v64")
    free(s, "UNLINK", "big")


def flush(s: Stage) -> None:
    s.node.call("SWAPDB", 0, 1)
    s.fill(KEYS, "SET key:@n @v64")
    s.node.call("SELECT", 1)
    free(s, "FLUSHDB", "ASYNC")


def write_file(s: Stage, command: str, *flags: str) -> None:
    s.probe()
    s.node.call(command)
    until(lambda: all(s.node.field("persistence", flag) == "0" for flag in flags), f"{command} ends")


def save(s: Stage) -> None:
    write_file(s, "BGSAVE", "rdb_bgsave_in_progress")


def rewrite(s: Stage) -> None:
    s.node.call("WAITAOF", 1, 0, 5000)
    s.load(SET, connections=64, rate=20000)
    write_file(s, "BGREWRITEAOF", "aof_rewrite_scheduled", "aof_rewrite_in_progress")


def replicate(replica: Server, primary: Server) -> None:
    replica.call("REPLICAOF", *primary.address)
    replica.await_field("replication", "master_link_status", "up")


def full_sync(s: Stage) -> None:
    replica = s.peer()
    s.probe()
    replicate(replica, s.node)


def apply_stream(s: Stage) -> None:
    primary = s.peer()
    replicate(s.node, primary)
    s.probe()
    run(f"{BUILD}/app/bench/pollis-bench-sockets", "--server", "{}:{}".format(*primary.address), "--quiet",
        "--keys", str(KEYS), "--load-only")


def meet(node: Server, other: Server) -> None:
    node.call("CLUSTER", "MEET", *other.address)
    until(lambda: b"state:ok" in other.call("CLUSTER", "INFO")
          and other.call("CLUSTER", "MYID") in node.call("CLUSTER", "NODES"), "the nodes have met")


def join(s: Stage) -> Server:
    other = s.peer(*CLUSTER, "--cluster-allow-replica-migration", "no")  # it may lose its last slot
    meet(s.node, other)
    s.node.call("SET", "{a}", "x" * 64)
    return other


def move(source: Server, target: Server) -> None:
    left = source.call("DBSIZE") - MOVED_KEYS
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *MOVED_SLOTS, "NODE", target.call("CLUSTER", "MYID"))
    until(lambda: source.call("DBSIZE") < left, "the slots have moved")


def migration_source(s: Stage) -> None:
    target = join(s)
    s.probe("GET {a}")
    move(s.node, target)


def migration_target(s: Stage) -> None:
    other = join(s)
    move(s.node, other)
    until(lambda: b"success" in s.node.call("CLUSTER", "GETSLOTMIGRATIONS")[0], "the source has cleaned up")
    s.probe("GET {a}")
    move(other, s.node)


def scrape(s: Stage) -> None:
    s.probe()
    while s.ask("state")["seconds"] < 1:
        for command in ("INFO everything", "CLUSTER SLOTS", "CLUSTER NODES", "CLIENT LIST", "CONFIG GET *"):
            s.node.call(*command.split())
        time.sleep(0.1)


def connect(s: Stage, port: int = PORT, wrap: Callable[[socket.socket], socket.socket] = lambda plain: plain) -> None:
    s.probe()
    while s.ask("state")["seconds"] < 0.5:
        for _ in range(20):
            with wrap(socket.create_connection((NODE_IP, port), 10)) as connection:
                connection.sendall(b"PING\r\n")
                connection.recv(16)


def shake_hands(s: Stage) -> None:
    files = Certificates(s.processes.folder)
    s.node.call("CONFIG", "SET", "tls-cert-file", files.cert, "tls-key-file", files.key,
                "tls-auth-clients", "no", "tls-port", PORT + 1)
    context = ssl.create_default_context(cafile=files.ca)
    context.check_hostname = False
    connect(s, PORT + 1, context.wrap_socket)


def writes(s: Stage) -> None:
    s.node.call("WAITAOF", 1, 0, 5000)
    s.probe(SET)
    s.run(1)


def big_values(size: int) -> Callable[[Stage], None]:
    return lambda s: s.fill(100000000 // size, f"SET big:@n @v{size}", depth=1)


def sorted_sets(s: Stage) -> None:
    s.fill(2 * KEYS, "ZADD z:@r 1.5 member:@n", keys=1000)


WRITERS = commands(SET, connections=64, rate=50000)
CASES = {
    "nothing": Case(nothing, keeps_stage=True),
    "8x1000-sets": commands(SET, connections=8, depth=1000),
    "1x1000-gets": commands("GET key:@r", depth=1000),
    "paced-1000-sets": commands(SET, connections=4, depth=1000, rate=500),
    "64x16-gets": commands("GET key:@r", connections=64, depth=16),
    "64x1-gets": commands("GET key:@r", connections=64),
    "scans": commands("SCAN @r COUNT 100", connections=4, depth=8),
    "mgets": commands("MGET" + " key:@r" * 20, connections=4, depth=50),
    "scripts": commands("EVAL return(redis.call('get',KEYS[1])) 1 key:@r", connections=64),
    "ranges": after(sorted_sets, commands("ZRANGE z:@r 0 9", connections=64, keys=1000)),
    "stream": commands("XADD log MAXLEN ~ 100000 * field @v64", depth=1000)._replace(keeps_stage=False),
    "new-keys": commands("SET new:@n @v64", connections=64, rate=300000)._replace(keeps_stage=False),
    "100kb-sets": after(big_values(100000), commands("SET big:@r @v100000", connections=4, rate=5000, keys=1000)),
    "100kb-gets": after(big_values(100000), commands("GET big:@r", connections=4, rate=5000, keys=1000)),
    "1mb-gets": after(big_values(1000000), commands("GET big:@r", connections=4, rate=500, keys=100)),
    "steady-expiry": Case(steady_expiry),
    "sudden-expiry": Case(sudden_expiry),
    "steady-eviction": after(lambda s: s.fill(400000, "SET old:@n @v64"), commands(
        "SET new:@n @v64", connections=64, rate=200000))._replace(options=("--maxmemory", "130mb", *LRU)),
    "lower-maxmemory": Case(lower_maxmemory, LRU),
    "unlink": Case(unlink),
    "flushdb": Case(flush),
    "save": Case(save),
    "save-zsets": after(sorted_sets, Case(save)),
    "rewrite": Case(rewrite, FILE),
    "full-sync": Case(full_sync),
    "primary": after(lambda s: replicate(s.peer(), s.node), WRITERS),
    "replica": Case(apply_stream),
    "migration-source": Case(migration_source, CLUSTER),
    "migration-target": Case(migration_target, CLUSTER),
    "everysec": WRITERS._replace(options=FILE, keeps_stage=False),
    "everysec-set": Case(writes, FILE, spare_core=True),
    "scrapes": Case(scrape, CLUSTER),
    "connections": Case(connect),
    "handshakes": Case(shake_hands),
    "loaded-save": after(saturate, Case(save)),
    "loaded-full-sync": after(saturate, Case(full_sync)),
    "loaded-migration": after(saturate, Case(migration_source, CLUSTER)),
}
