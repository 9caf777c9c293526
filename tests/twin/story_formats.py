"""Data, files and commands of Redis 7.4 to 8.8 and Valkey 9.1: into the node, and back out."""
import pathlib
import random
import shutil
import subprocess

import redis
from clients import Client
from twin import Refusal, agree, check, same_data, story, wait_until

LATER = 4102444800000  # the year 2100
WITH_TTLS = ("redis-7.4", "redis-8.8", "valkey-9.1")

EVERY_TYPE = [
    f"SET string value PXAT {LATER}", "RPUSH list a 1", "SADD set a b", "SADD numbers 1 2",
    "ZADD zset 1.5 a 2 b", "HSET small a 1 b 2 c 3", f"HSET large a {'x' * 100} b 2",
    "PFADD visitors a b", "GEOADD places 13.36 38.11 notch 15.08 37.5 east 12.4 37.9 west",
    *(f"XADD jobs {n} f {n}" for n in range(1, 10)), "XGROUP CREATE jobs g 0",
    "XREADGROUP GROUP g alice COUNT 8 STREAMS jobs >"]
FIELD_TTLS = [f"HPEXPIREAT small {LATER} FIELDS 2 a c", f"HPEXPIREAT large {LATER + 1} FIELDS 1 a"]
STREAM_STATE = ["XNACK jobs g FATAL IDS 1 7", "XADD once * f v", "XCFGSET once IDMP-DURATION 900",
                "XADD once IDMP p a * f v", "XADD once IDMPAUTO p * f w"]
NEW_COMMANDS = {
    "redis-8.8": [
        "SET string other IFNE x", "SET string hello IFDNE 0000000000000000 XX",
        "SET string third IFDEQ 9555e8555c62dcfd", "DELEX numbers", "SET bits abc",
        "BITOP DIFF one string bits", "BITOP DIFF1 two string bits",
        "BITOP ANDOR three string bits", "BITOP ONE four string bits one", "DELEX bits IFNE x",
        "ZUNIONSTORE five 2 zset set AGGREGATE COUNT", "ZINTERSTORE six 2 zset set AGGREGATE COUNT",
        f"HSETEX small FIELDS 1 d 4 PXAT {LATER} FNX",
        f"HPEXPIREAT small {LATER + 5} FIELDS 1 a GT",
        "XACKDEL jobs g ACKED IDS 1 2", "XDELEX jobs DELREF IDS 1 3", "XACK jobs g 4",
        "XTRIM jobs MAXLEN 6 ACKED", "XADD jobs DELREF MAXLEN 6 10 f v", *STREAM_STATE,
        "XADD once IDMP p a * f v",
        f"XADD once {LATER} f v", f"XIDMPRECORD once p b {LATER}"],
    "valkey-9.1": [
        "GEOSEARCHSTORE one places BYPOLYGON 5 12 36 16 36 16 39 14 37 12 39 STOREDIST",
        "SET string other IFEQ value", "DELIFEQ string other"]}
KEYS = {"string", "list", "set", "numbers", "zset", "small", "large", "visitors", "places", "jobs",
        "once", "bits", "one", "two", "three", "four", "five", "six"}


def run(node, commands, shard=None):
    """Runs the commands with all keys in one slot of the shard."""
    return node.pipeline([[(shard or node).key(word) if word in KEYS else word
                           for word in command.split()] for command in commands])


def fill(node):
    """Writes every type, with all the state that the stock version has."""
    name = node.stock.name
    run(node, EVERY_TYPE + (FIELD_TTLS if name in WITH_TTLS else []) +
        (STREAM_STATE if name == "redis-8.8" else []))


def stream_contents(ask, key, newer):
    found = [ask("XRANGE", key, "-", "+")]
    for group in ask("XINFO", "GROUPS", key):
        found.append([(entry, consumer, deliveries) if newer else (entry, deliveries)
                      for entry, consumer, _, deliveries in
                      ask("XPENDING", key, group[1], "-", "+", 1000)])
    info = ask("XINFO", "STREAM", key)
    info = dict(zip(info[::2], info[1::2]))
    if newer:
        found += [info.get(b"idmp-duration", 100), info.get(b"iids-tracked", 0)]
    return found


def contents(node, shard=None, newer=True):
    """Returns the keys of run(). newer: with the state that Redis 7.0 does not have."""
    found = {}
    with node.connect() as link:
        ask = link.call
        if node.stage.tell.cluster:
            ask("READONLY")
        for name in KEYS:
            key = (shard or node).key(name)
            kind = ask("TYPE", key)
            if kind == b"hash":
                fields = sorted(ask("HKEYS", key))
                value = [fields, ask("HMGET", key, *fields)]
                if newer and node.stock.name in WITH_TTLS:
                    value.append(ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields))
            elif kind == b"stream":
                value = stream_contents(ask, key, newer)
            elif kind == b"zset":
                value = ask("ZRANGE", key, 0, -1, "WITHSCORES")
                value = value[::2], [float(score) for score in value[1::2]]
            elif kind == b"set":
                value = sorted(ask("SMEMBERS", key))
            else:
                value = ask("LRANGE", key, 0, -1) if kind == b"list" else ask("GET", key)
            # MIGRATE sends the key's TTL as a duration, which shifts it a little.
            found[name] = (value, round(ask("PEXPIRETIME", key), -4))
    return found


def must_hold(node, expected, shard=None, newer=True):
    differences = {}

    def equal():
        found = contents(node, shard, newer)
        differences.clear()
        differences.update({k: (found[k], v) for k, v in expected.items() if found[k] != v})
        return not differences
    try:
        wait_until(equal, "", 10)
    except AssertionError as e:
        raise AssertionError(f"{node} has other contents: {differences or e}") from e


def prefer_redis_format(node):
    """What an operator does who wants to go back to Redis. Stock does not have the directive."""
    if node.stock.name.startswith("redis") and node.ask("CONFIG", "GET", "rdb-field-ttl-format"):
        node.settle("rdb-field-ttl-format", "redis")


def start_on(node, path):
    node.kill()
    shutil.copy(path, node.file())
    node.start()
    wait_until(node.serves, f"{node} has loaded the file")


@story("A", spare="X", cluster=False, peers=WITH_TTLS, quick=True)
def a_full_sync_and_a_restart_keep_newer_data(a, x):
    """X syncs every type from A, with field TTLs and stream state, saves, and is restarted."""
    fill(a)
    expected = contents(a)
    x.replicate(a)
    must_hold(x, expected)
    x.ask("REPLICAOF", "NO", "ONE")
    x.ask("SAVE")
    x.restart()
    must_hold(x, expected)


@story("A", spare="X", cluster=False, peers=WITH_TTLS)
def files_come_in_and_go_back(a, x):
    """X starts on the file of A, and A on the file that X then saves."""
    fill(a)
    expected = contents(a)
    a.ask("SAVE")
    prefer_redis_format(x)
    start_on(x, a.file())
    must_hold(x, expected)
    x.ask("SAVE")
    start_on(a, x.file())
    must_hold(a, expected)


@story("X", spare="A", cluster=False, peers="redis-8.8")
def a_backup_keeps_field_ttls(x, a):
    """redis-cli --rdb fetches a backup from X, and A starts on it."""
    run(x, EVERY_TYPE + FIELD_TTLS)
    prefer_redis_format(x)
    backup = x.file() + ".backup"
    subprocess.run([x.stock.cli, "-h", x.address[0], "-p", str(x.address[1]), "--rdb", backup],
                   check=True, timeout=30, capture_output=True)
    start_on(a, backup)
    must_hold(a, contents(x))


@story("A", spare="X1 X2 B", cluster=False, peers=WITH_TTLS)
def a_chain_keeps_newer_data(a, x1, x2, b):
    """X1 follows A, X2 follows X1, and B follows X2. Each makes a full sync."""
    fill(a)
    if a.stock.name == "redis-7.4":  # its handshake is that of Redis 7.0
        prefer_redis_format(x2)
    for replica, primary in ((x1, a), (x2, x1), (b, x2)):
        replica.replicate(primary)
    must_hold(b, contents(a))


@story("X", spare="A", cluster=False, peers="redis-8.8")
def field_ttls_do_not_fill_the_replication_stream(x, a):
    """A syncs 20,000 fields with TTLs from X. Nobody writes, so the offset hardly moves."""
    keys = [x.key("hash", n) for n in range(200)]
    for key in keys:
        x.pipeline([("HSETEX", key, "PXAT", LATER + n, "FIELDS", 1, n, "v") for n in range(100)])
    a.replicate(x)
    wait_until(lambda: a.pipeline([("HPEXPIRETIME", key, "FIELDS", 1, 99) for key in keys]) ==
               [[LATER + 99]] * len(keys), "A has the TTLs")
    check(x.offset() < 1000, f"the replication stream has {x.offset()} bytes")


def write_hashes(node, with_ttls):
    keys = [f"hash:{n}" for n in range(4000)]
    node.pipeline([("HSET", key, "f", "v" * 50) for key in keys])
    if with_ttls:
        node.pipeline([("HPEXPIREAT", key, LATER, "FIELDS", 1, "f") for key in keys])
    return [("HPEXPIRETIME", key, "FIELDS", 1, "f") for key in keys]


@story("X", spare="A", cluster=False, peers="redis-7.4")
def redis_7_4_gets_field_ttls_with_default_settings(x, a):
    """A makes a full sync from X, although its handshake is that of Redis 7.0."""
    queries = write_hashes(x, with_ttls=True)
    a.replicate(x)
    wait_until(lambda: a.pipeline(queries) == x.pipeline(queries), "A has the TTLs")


@story("X1 X2", spare="A", cluster=False, peers="redis-7.4")
def ttls_of_flushed_hashes_do_not_reach_new_ones(x1, x2, a):
    """While A syncs, X1 is flushed and gets the same hashes without TTLs. No replica has any."""
    queries = write_hashes(x1, with_ttls=True)
    x1.ask("CONFIG", "SET", "rdb-key-save-delay", 1000)
    a.ask("REPLICAOF", *x1.address)
    wait_until(lambda: x1.info("sync_full") == "2", "the sync has begun")
    x1.ask("FLUSHDB")
    write_hashes(x1, with_ttls=False)
    check(not a.follows(x1), "the sync has ended too early")
    wait_until(lambda: a.follows(x1), "A follows X1")
    for replica in (a, x2):
        same_data(x1, replica)
        check(replica.pipeline(queries) == [[-1]] * len(queries), f"{replica} has TTLs")


@story("X", spare="A", cluster=False, peers="redis-7.4")
def many_field_ttls_are_not_lost_in_a_sync(x, a):
    """As commands, the field TTLs of X would exceed the output limit of replicas. The log names the remedy."""
    keys = [f"{n:01000}" for n in range(100)]  # each command repeats the long key: 3 MB in all
    for field in range(30):
        x.pipeline([command for key in keys for command in (
            ("HSET", key, field, "v"), ("HPEXPIREAT", key, LATER + field, "FIELDS", 1, field))])
    queries = [("HPEXPIRETIME", key, "FIELDS", 1, 29) for key in keys]
    x.ask("CONFIG", "SET", "client-output-buffer-limit", "replica 2mb 0 0",
          "repl-backlog-size", "16kb", "rdb-key-save-delay", 10000)
    a.ask("REPLICAOF", *x.address)
    wait_until(lambda: a.follows(x) or "set rdb-field-ttl-format to redis" in x.log(), "the sync ends")
    if not a.follows(x):
        x.ask("CONFIG", "SET", "rdb-field-ttl-format", "redis")
    wait_until(lambda: a.follows(x), "A follows X")
    check(a.pipeline(queries) == x.pipeline(queries), "TTLs are lost")


@story("A X", cluster=False, peers=tuple(NEW_COMMANDS), quick=True)
def new_commands_of_a_primary_are_applied(a, x):
    """A replicates the commands and options that Redis 7.0 does not have. X needs no other sync."""
    run(a, EVERY_TYPE + FIELD_TTLS + NEW_COMMANDS[a.stock.name])
    must_hold(x, contents(a))
    check(a.info("sync_full") == "1", "X has needed another full sync")


@story("X1 A X2", cluster=False, peers=tuple(NEW_COMMANDS))
def new_commands_reach_replicas(x1, a, x2):
    """X1 runs the commands and options that Redis 7.0 does not have, and both replicas follow."""
    run(x1, EVERY_TYPE + FIELD_TTLS + NEW_COMMANDS[a.stock.name])
    for replica in (a, x2):
        must_hold(replica, contents(x1))
        check(replica.info("unexpected_error_replies") == "0", f"{replica} has refused a command")
    check(x1.info("sync_full") == "2", "a replica has needed another full sync")


@story("X A", spare="B", cluster=False, peers="redis-7.0", beyond_stock=True)
def new_commands_reach_replicas_of_redis_7_0(x, a, b):
    """Redis 7.0 gets their effects: A from the replication stream, and B by a full sync."""
    run(x, EVERY_TYPE + NEW_COMMANDS["redis-8.8"] + NEW_COMMANDS["valkey-9.1"])
    b.replicate(x)
    for replica in (a, b):
        must_hold(replica, contents(x, newer=False), newer=False)
    check("omits the XNACK and IDMP state of 2 streams" in x.log(), "X has not logged what B lacks")


def random_stream_command(draw, step):
    def ids():
        chosen = [draw.randrange(max(1, step // 4 - 25), step // 4 + 3) for _ in range(3)]
        return "IDS 3 " + " ".join(map(str, chosen))
    group, mode = draw.choice("gh"), draw.choice(("KEEPREF", "DELREF", "ACKED", "ACKED"))
    trim = draw.choice((f"MAXLEN % {draw.randrange(30)}", f"MINID % {max(0, step // 4 - 15)}"))
    trim = trim.replace("%", draw.choice("=~"))
    if step % 4 == 0:
        return f"XADD jobs {draw.choice(('', '', '', f'{mode} {trim}'))} {step // 4 + 1} f v"
    return draw.choice((
        f"XREADGROUP GROUP {group} c COUNT 4 STREAMS jobs >", f"XACK jobs {group} {ids()[6:]}",
        f"XACKDEL jobs {group} {mode} {ids()}", f"XDELEX jobs {mode} {ids()}",
        f"XNACK jobs {group} {draw.choice(('SILENT', 'FAIL', 'FATAL'))} {ids()} FORCE",
        f"XAUTOCLAIM jobs {group} c 900000 0 COUNT 1", f"XTRIM jobs {trim} {mode}",
        f"XPENDING jobs {group}", "XRANGE jobs - +"))


@story("A, X B", cluster=False, peers="redis-8.8", config="stream-node-max-entries 5")
def stream_deletions_reply_as_in_redis_8(a, x, b):
    """A and X get the same random stream commands, and give the same replies and events."""
    draw = random.Random(1)
    commands = ["XGROUP CREATE jobs g 0 MKSTREAM", "XGROUP CREATE jobs h 0",
                "XGROUP CREATECONSUMER jobs g c", "XGROUP CREATECONSUMER jobs h c",
                *(random_stream_command(draw, step) for step in range(8000))]
    replies, events = {}, {}
    for node in (a, x):
        node.ask("CONFIG", "SET", "notify-keyspace-events", "Kt")
        with node.connect() as link:
            link.call("SUBSCRIBE", "__keyspace@0__:" + a.key("jobs"))
            replies[node] = run(node, commands, a)
            node.ask("PUBLISH", "__keyspace@0__:" + a.key("jobs"), "end")
            events[node] = list(iter(lambda: link.receive()[2], b"end"))
    for n, (command, theirs, ours) in enumerate(zip(commands, replies[a], replies[x])):
        check(theirs == ours, f"command {n}, {command}: {ours} instead of {theirs}")
    check(events[a] == events[x], "the events differ")
    # Redis 8.8 does not replicate DELREF of an entry that is gone, so only entries are compared.
    entries = a.ask("XRANGE", a.key("jobs"), "-", "+")
    wait_until(lambda: b.ask("XRANGE", a.key("jobs"), "-", "+") == entries, "B has the entries")


def move_slot(source, target, slot):
    target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    keys = source.ask("CLUSTER", "GETKEYSINSLOT", slot, 100)
    source.ask("MIGRATE", *target.address, "", 0, 5000, "KEYS", *keys)
    for node in (target, source):
        node.ask("CLUSTER", "SETSLOT", slot, "NODE", target.id())
    wait_until(lambda: agree(source, target), "both agree")


@story("A, X", peers=WITH_TTLS, quick=True)
def a_slot_with_newer_data_moves_in_and_back(a, x):
    """MIGRATE takes every type from A to X and back, with default settings."""
    fill(a)
    expected = contents(a)
    slot = a.ask("CLUSTER", "KEYSLOT", a.key("string"))
    for source, target in ((a, x), (x, a)):
        move_slot(source, target, slot)
        must_hold(target, expected, a)


@story("A, X", cluster=False, peers="redis-8.8", beyond_stock=True)
def arrays_and_vector_sets_are_refused_by_name(a, x):
    """MIGRATE of such a key fails with the name of its type, and the key stays at A."""
    for command, name in (("ARSET key 0 a", "array"), ("VADD key VALUES 2 1 2 a", "vector set")):
        a.ask(*command.split())
        try:
            reply = a.ask("MIGRATE", *x.address, "key", 0, 5000)
        except Refusal as e:
            reply = str(e)
        check(f"({name})" in reply and a.ask("DEL", "key") == 1, reply)


@story("X1", spare="A X2", cluster=False, config="maxmemory-policy allkeys-lfu, lfu-decay-time 0")
def snapshots_keep_lfu_counters(x1, a, x2):
    """A hot key stays hot along a chain of full syncs: from X1 to A, and from A to X2."""
    x1.ask("CONFIG", "SET", "lfu-log-factor", 0)
    x1.pipeline([("SET", "hot", "v"), *[("GET", "hot")] * 32])
    a.replicate(x1)
    x2.replicate(a)
    counters = [node.ask("OBJECT", "FREQ", "hot") for node in (x1, a, x2)]
    check(counters == [37] * 3, f"the counters are {counters}")


@story("X", cluster=False, config="maxmemory-policy allkeys-lru")
def snapshots_keep_idle_times(x):
    """A key that was idle for 5000 s still is after SAVE and a restart."""
    x.ask("SET", "cold", "v")
    with x.connect() as link:
        link.call("RESTORE", "cold", 0, link.call("DUMP", "cold"), "REPLACE", "IDLETIME", 5000)
    x.ask("SAVE")
    x.restart()
    idle_s = wait_until(lambda: x.ask("OBJECT", "IDLETIME", "cold"), "the key is idle", 5)
    check(4998 <= idle_s < 5060, f"the key is idle for {idle_s} s")


class ClusterClient(Client):
    """Writes new keys of every type through redis-py's cluster client, to all shards."""

    def __init__(self, node):
        super().__init__(node, pause=0.01)
        self.cluster = redis.RedisCluster(*node.address, socket_timeout=5, decode_responses=True)
        self.acknowledged = []  # a command that reads a write, and its reply
        self.start()

    def steps(self, n):
        """Returns writes, each with the read that finds it and the reply of that."""
        steps = [(f"SET s{n} {n}", f"GET s{n}"), (f"RPUSH l{n} {n}", f"LINDEX l{n} 0"),
                 (f"SADD t{n} {n}", f"SRANDMEMBER t{n}"), (f"HSET h{n} f {n}", f"HGET h{n} f"),
                 (f"ZADD z{n} 1 {n}", f"ZRANDMEMBER z{n}"),
                 (f"XADD x{n} MAXLEN 1 * f {n}", f"XLEN x{n}")]
        steps = [(write, read, 1 if read.startswith("XLEN") else n) for write, read in steps]
        if self.node.stock.name in WITH_TTLS:
            steps.append((f"HPEXPIREAT h{n} {LATER + n} FIELDS 1 f",
                          f"HPEXPIRETIME h{n} FIELDS 1 f", [LATER + n]))
        return steps

    def turn(self):
        for write, read, reply in self.steps(self.count):
            self.cluster.execute_command(*write.split())
            self.acknowledged.append((read, reply))
        self.count += 1

    def stop(self):
        super().stop()
        check(len(self.acknowledged) > 100, f"only {len(self.acknowledged)} writes were made")
        lost = [read for read, reply in self.acknowledged
                if str(self.cluster.execute_command(*read.split())) != str(reply)]
        check(not lost, f"{len(lost)} of {len(self.acknowledged)} writes are lost: {lost[:3]}")


@story("A, B, C", spare="X1 X2 X3", peers=("redis-7.0", *WITH_TTLS), seconds=180)
def a_rolling_upgrade_and_back_keeps_every_type(a, b, c, x1, x2, x3):
    """Each shard goes to a new node and back, by full syncs, while a cluster client writes."""
    pairs = ((a, x1), (b, x2), (c, x3))
    expected = {}
    for old, new in pairs:
        fill(old)
        expected[old] = contents(old)
        for node in (a, b, c, x1, x2, x3):
            new.ask("CLUSTER", "MEET", *node.address)
    wait_until(lambda: agree(a, b, c, x1, x2, x3), "all agree", 40)
    client = ClusterClient(a)
    for old, new in pairs:
        new.replicate(old)
        new.take_over(old)
        must_hold(new, expected[old], old)
    for old, new in pairs:
        old.kill()
        pathlib.Path(old.file()).unlink(missing_ok=True)
        old.start()
        wait_until(lambda: old.follows(new), f"{old} follows {new}")
        wait_until(lambda: agree(a, b, c, x1, x2, x3), "all agree", 40)
        old.take_over(new)
    client.stop()
    for old, new in pairs:
        wait_until(lambda: old.ask("DBSIZE") == new.ask("DBSIZE"), f"{new} has all keys")
        must_hold(old, expected[old])
        must_hold(new, expected[old], old)


@story("X A", cluster=False, config="repl-ping-replica-period 60")
def a_restarted_primary_counts_the_keys_that_expired(x, a):
    """Keys expire while X is down. It does not load them, and A deletes them by a partial sync."""
    x.ask("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    x.pipeline([("SET", n, "v", "PX", 1) for n in range(100)] + [("SET", "stays", "v")])
    wait_until(lambda: a.ask("DBSIZE") == 101, "A has the keys")
    x.ask("SAVE")
    x.restart()
    wait_until(x.serves, "X has loaded its file")
    counts = x.info("rdb_last_load_keys_expired"), x.info("rdb_last_load_keys_loaded")
    check(counts == ("100", "1"), f"expired and loaded: {counts}")
    wait_until(lambda: a.ask("DBSIZE") == 1, "A has deleted the keys")
    check(x.info("sync_full") == "0", "A has needed a full sync")
