"""Deleted values do not pile up, however their commands arrive.

Large values are freed in steps. Each write is repeated N and then 10 N times on a new copy of such a
value, and the peak of memory must stay where it was.
"""
import signal

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, aof, fake_primary, freeze, shape, wait_until
from lab.imports import POLLIS, PlayedSource, Site, tag_of
from lab.resp import Refusal, fields, request

pytestmark = pytest.mark.shapes("three")

MB = 1 << 20
N = 5
ITEMS = 600  # of 200 bytes; also more keys than a flush frees at once
SLACK = 5 * MB // 2  # for buffers; 9 N values take twice as much
SLOT = 1
PAYLOAD = bytes.fromhex("0001760a009108ceb219388ace")  # DUMP of the string "v"

# Before each write, @key becomes a copy of the value under which the write is listed.
WRITES = {
    "string": """GETDEL @key, GETEX @key PXAT 1, GETSET @key v, DELIFEQ @key text""",
    "list": """DEL @key, UNLINK @key, DELEX @key, SET @key v, SETEX @key 999 v, PSETEX @key 999999 v,
        MSET @key v, MSETEX 1 @key v, EXPIRE @key -1, PEXPIRE @key -1, EXPIREAT @key 1, PEXPIREAT @key 1,
        COPY @set @key REPLACE, RENAME @key @other, BITOP NOT @key @string, SORT @set BY nosort STORE @key,
        RESTORE @key 0 PAYLOAD REPLACE, RESTORE-ASKING @key 0 PAYLOAD REPLACE,
        LTRIM @key 0 0, LTRIM @key 1 0, LREM @key 0 ITEM, LSET @key 0 v, LPOP @key, RPOP @key,
        LMPOP 1 @key LEFT, LMOVE @key @moved LEFT LEFT, RPOPLPUSH @key @moved, BLPOP @key 0, BRPOP @key 0,
        BLMPOP 0 1 @key LEFT, BLMOVE @key @moved LEFT LEFT 0, BRPOPLPUSH @key @moved 0, LMOVEM @key @moved LEFT LEFT,
        SUNIONSTORE @key @set, SINTERSTORE @key @set, SDIFFSTORE @key @set, ZUNIONSTORE @key 1 @zset,
        ZINTERSTORE @key 1 @zset, ZDIFFSTORE @key 1 @zset, ZRANGESTORE @key @zset 0 -1,
        GEORADIUS @geo 1 1 1 km STORE @key, GEORADIUSBYMEMBER @geo here 1 km STORE @key,
        GEOSEARCHSTORE @key @geo FROMMEMBER here BYRADIUS 1 km""",
    "set": """SPOP @key, SREM @key ITEM, SMOVE @key @members ITEM""",
    "zset": """ZREM @key ITEM, ZREMRANGEBYRANK @key 1 -1, ZREMRANGEBYSCORE @key 0 0, ZREMRANGEBYLEX @key - +,
        ZPOPMIN @key, ZPOPMAX @key, ZMPOP 1 @key MIN, BZPOPMIN @key 0, BZPOPMAX @key 0, BZMPOP 0 1 @key MIN""",
    "hash": """HSET @key 1 v, HMSET @key 1 v, HSETEX @key FIELDS 1 1 v, HDEL @key 1, HGETDEL @key FIELDS 1 1,
        HGETEX @key PXAT 1 FIELDS 1 1, HEXPIRE @key 0 FIELDS 1 1, HPEXPIRE @key 0 FIELDS 1 1,
        HEXPIREAT @key 1 FIELDS 1 1, HPEXPIREAT @key 1 FIELDS 1 1""",
    "stream": """XTRIM @key MAXLEN 0, XTRIM @key MAXLEN 0 DELREF, XADD @key MAXLEN 1 999-1 f v, XDEL @key 1-1,
        XDELEX @key IDS 1 1-1, XACKDEL @key group IDS 1 1-1, XACK @key group 1-1, XGROUP DESTROY @key group,
        XGROUP DELCONSUMER @key group reader, XCFGSET @key IDMP-MAXSIZE 7""",
}
FLUSHES = ["FLUSHDB", "FLUSHALL", "FLUSHALL ASYNC"]
TESTED_ALONE = "cluster|flushslot migrate trimslots"  # each has a test of its own below
# These add to a value, change it in place or move it. Libraries are freed by Lua's collector.
REPLACES_NOTHING = """append bitfield decr decrby geoadd hincrby hincrbyfloat hpersist hsetnx incr incrby
    incrbyfloat increx linsert lpush lpushx move msetnx persist pfadd pfdebug pfmerge renamenx rpush rpushx
    sadd setbit setnx setrange swapdb xautoclaim xclaim xgroup|create xgroup|createconsumer xgroup|setid
    xidmprecord xnack xreadgroup xsetid zadd zincrby
    function|delete function|flush function|load function|restore"""


def item(number):
    return f"{number:x>200}"


def words(line):
    return [PAYLOAD if word == "PAYLOAD" else word
            for word in line.replace("@", tag_of(SLOT)).replace("ITEM", item(1)).split()]


def each(form):
    return " ".join(form.format(i, item(i)) for i in range(1, ITEMS + 1))


VALUES = [words(line) for line in [
    "SET @string text", "GEOADD @geo 1 1 here", "RPUSH @list " + each("{1}"), "SADD @set " + each("{1}"),
    "ZADD @zset " + each("0 {1}"), "HSET @hash " + each("{0} {1}"),
    *(f"XADD @stream {i}-1 f {i:x>250}" for i in range(1, ITEMS + 1)),
    "XGROUP CREATE @stream group 0", f"XCLAIM @stream group reader 0 {each('{0}-1')} FORCE JUSTID"]]
MANY_KEYS = words("MSET " + each("@{0} v"))
KEY_ROUNDS = [[words(f"COPY @{kind} @key REPLACE"), words(line)]
              for kind, lines in WRITES.items() for line in lines.split(",")]
ROUNDS = KEY_ROUNDS + [[MANY_KEYS, words(line)] for line in FLUSHES]

OPTIONS = ("--repl-backlog-size", "16kb", "--enable-debug-command", "yes")


def small_node(*options):
    return Node("--maxclients", "100", "--rx-mbufs", "4096", *OPTIONS, *options,
                memory=150 + 30 * shape().data_lcores)


def connect():
    return Connection((NODE_IP, PORT), 60)


@pytest.fixture
def link():
    with small_node(), connect() as connection:
        yield connection


def info(link, name):
    return int(fields(link.call("INFO", "everything"))[name])


def peak(link):
    return int(fields(link.call("INFO", "memory"))["used_memory_peak"])


def pipeline(link, commands):
    link.send(*commands)
    replies = [link.receive() for _ in commands]
    assert not [reply for reply in replies if isinstance(reply, Refusal)]
    return replies


def check_peak(link, run, rounds, prepare=None):
    """run(commands) returns when the node has executed them."""
    first = None
    for count in (N, 10 * N):
        (prepare or (lambda commands: pipeline(link, commands)))([words("DEL @list @stream"), *VALUES])
        for commands in rounds:
            run(commands * count)
            assert first is None or peak(link) < first + SLACK, commands[1]
        first = peak(link)
    assert info(link, "total_error_replies") == 0


def test_every_write_is_repeated_or_replaces_nothing(link):
    rows = [row for command in link.call("COMMAND") for row in command[9] or [command]]
    repeated = {"|".join(write[:1 + (write[0] == "XGROUP")]).lower() for _, write in ROUNDS}
    assert (sorted(row[0].decode() for row in rows if b"write" in row[2]) ==
            sorted([*repeated, *TESTED_ALONE.split(), *REPLACES_NOTHING.split()]))
    pipeline(link, VALUES)
    for copy, write in KEY_ROUNDS:
        _, before, _, after = pipeline(link, [copy, words("DUMP @key"), write, words("DUMP @key")])
        assert before != after, write


def one_by_one(link, commands):
    for command in commands:
        link.call(*command)


def transaction(link, commands):
    pipeline(link, [["MULTI"], *commands, ["EXEC"]])


LOOP = """for _ = 1, ARGV[1] do
    redis.call(unpack(ARGV, 3, 2 + ARGV[2]))
    redis.call(unpack(ARGV, 3 + ARGV[2]))
end"""


def loop_arguments(commands):
    return [0, len(commands) // 2, len(commands[0]), *commands[0], *commands[1]]


def lua_script(link, commands):
    link.call("EVAL", LOOP, *loop_arguments(commands))


def function(link, commands):
    link.call("FUNCTION", "LOAD", "REPLACE",
              f"#!lua name=rounds\nredis.register_function('loop', function(_, ARGV) {LOOP} end)")
    link.call("FCALL", "loop", *loop_arguments(commands))


def short_scripts(link, commands):
    def script(name, *arguments):
        places = "".join(f", ARGV[{i + 1}]" for i in range(len(arguments)))
        return ["EVAL", f"return redis.call('{name}'{places})", 0, *arguments]
    transaction(link, [command if command is MANY_KEYS else script(*command) for command in commands])


@pytest.mark.parametrize("way", [one_by_one, pipeline, transaction, lua_script, function, short_scripts])
def test_the_writes_of_a_client(link, way):
    check_peak(link, lambda commands: way(link, commands), ROUNDS)
    assert (info(link, "short_script_runs") > len(ROUNDS) * N) == (way is short_scripts)


def test_the_writes_of_blocked_clients(link):
    def serve(commands):
        for copy, write in zip(commands[::2], commands[1::2]):
            link.call(*words("DEL @key"))
            waiter.send(write)
            wait_until(lambda: b"blocked_clients:1" in link.call("INFO", "clients"), "it blocks", every=0)
            link.call(*copy)
            assert waiter.receive()
    with connect() as waiter:
        check_peak(link, serve, [commands for commands in KEY_ROUNDS
                                 if b"blocking" in link.call("COMMAND", "INFO", commands[1][0])[0][2]])


def check_stream(link, send, rounds):
    """A stream gets no replies, so an INCR marks the end of each run."""
    def ends():
        return fields(link.call("INFO", "commandstats")).get("cmdstat_incr")

    def run(commands):
        before = ends()
        send(*commands, words("INCR @ends"))
        wait_until(lambda: ends() != before, f"{commands[1][0]} is applied", 60, every=0.002)
    check_peak(link, run, rounds, prepare=run)


def encode(*commands):
    return b"".join(map(request, commands))


def play_primary():
    """Returns a function that sends commands to the node, which is its replica."""
    primary = fake_primary.Primary()
    primary.asked()
    primary.whole(fake_primary.rdb(b"REDIS0010"))
    primary.acknowledged(1000)
    return lambda *commands: primary.link.sendall(encode(*commands))


def test_the_writes_of_a_primary(link):
    link.call("REPLICAOF", KERNEL_IP, fake_primary.PRIMARY_PORT)
    batch = [words("COPY @list @key REPLACE"), *(words(f"SET {key} v") for key in [*range(30), "@key", *range(60)])]
    check_stream(link, play_primary(), [batch, *ROUNDS])
    assert (info(link, "replica_batched_commands") > 0) == (shape().data_lcores > 1)


def test_the_writes_of_a_slot_migration():
    with Site([POLLIS], [POLLIS], options=(*OPTIONS, "--cluster-node-timeout", "60000")) as site, \
            Connection(site.lab.address(2), 60) as link, PlayedSource(site, 1, 2, SLOT, SLOT) as source:
        check_stream(link, source.send, KEY_ROUNDS)


def test_the_writes_of_an_append_only_file():
    peaks = []
    with small_node("--appendonly", "yes") as node:
        for count in (N, 10 * N):
            node.kill(signal.SIGTERM)
            aof.last_incr(node.folder).write_bytes(
                encode(*VALUES) + b"".join(encode(*commands) * count for commands in ROUNDS) +
                aof.encode("SET loaded all"))
            node.start()
            with connect() as link:
                assert link.call("GET", "loaded") == b"all"
                peaks.append(peak(link))
    assert peaks[1] < peaks[0] + SLACK


@pytest.mark.parametrize("drop", [f"CLUSTER FLUSHSLOT {SLOT} ASYNC", f"TRIMSLOTS RANGES 1 {SLOT} {SLOT}"])
def test_slots_that_a_primary_drops(drop, tmp_path):
    fake_primary.write_conf(tmp_path)
    fill = ["EVAL", f"for i = 1, {ITEMS} do redis.call('set', KEYS[1] .. i, ('x'):rep(999)) end", "1", tag_of(SLOT)]
    with small_node("--cluster-enabled", "yes", "--dir", str(tmp_path)), connect() as link:
        check_stream(link, play_primary(), [[fill, words(drop)]])
        assert link.call("DBSIZE") == 1


def test_keys_that_migrate(link, tmp_path):
    target = RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no")
    with target:
        migrate = words(f"MIGRATE {KERNEL_IP} {target.port} @key 0 60000 REPLACE")
        check_peak(link, lambda commands: pipeline(link, commands), [[words("COPY @list @key"), migrate]])


# ---- a report that is computed again and again ----

UNION = ["ZUNIONSTORE", "week", 2, "day0", "day1"]


def write_days(link, members):
    for day in ("day0", "day1"):
        link.call("EVAL", f"for i = 1, {members} do redis.call('zadd', KEYS[1], i, KEYS[1]:rep(9) .. i) end", 1, day)


@pytest.mark.long
def test_a_node_loads_the_unions_that_it_has_logged():
    with small_node("--appendonly", "yes") as node:
        with connect() as link:
            write_days(link, 2000)
            one_by_one(link, [UNION] * 800)
        node.kill(signal.SIGTERM)
        node.start()
        with connect() as link:
            assert link.call("ZCARD", "week") == 4000 and peak(link) < 20 * MB


@pytest.mark.long
def test_a_replica_catches_up_with_unions(tmp_path):
    with small_node() as node:
        server = RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no",
                             "--repl-diskless-sync-delay", "0")
        with server as primary, Connection(("127.0.0.1", server.port), 60) as writer, connect() as link:
            link.call("REPLICAOF", KERNEL_IP, server.port)
            write_days(writer, 2000)
            aof.await_link(primary, node.redis())
            freeze(node.process)
            one_by_one(writer, [UNION] * 800)
            node.process.send_signal(signal.SIGCONT)
            aof.await_link(primary, node.redis())
            assert primary.info("stats")["sync_full"] == 1 and peak(link) < 20 * MB


@pytest.mark.long
def test_a_script_and_a_pipeline_of_unions_end(link):
    write_days(link, 2000)
    lua_script(link, [UNION, ["DEL", "week"]] * 800)
    write_days(link, 20000)
    assert pipeline(link, [UNION] * 200) == [40000] * 200 and peak(link) < 30 * MB


def test_deleted_data_is_freed_before_a_write_fails():
    with small_node("--memory-overdraft", "1mb"), connect() as link:
        items = info(link, "mem_capacity") * 2 // 5 // 4096
        link.call("EVAL", f"for i = 1, {items} do redis.call('rpush', 'list', ('x'):rep(4000)) end", 0)
        again = [["COPY", "list", "copy"], ["DEL", "copy"]] * 3
        assert pipeline(link, [["MULTI"], *again, ["EXEC"]])[-1] == [1] * 6
