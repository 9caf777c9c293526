"""rdbcompression: the size of a dump beside that of Redis, and who can load it."""
import pathlib
import random
import shutil
import struct

import pytest

from lab import Cluster, Node, RedisServer, aof, say, stock, wait_until
from lab import fields as fields_of

GOLDEN = pathlib.Path(__file__).parents[2] / "golden"
WORDS = ("the quick brown fox order customer shipped pending address street invoice total price "
         "product review account session message delivery payment").split()


def text(chance, words):
    return " ".join(chance.choices(WORDS, k=words))


def html(chance, words):
    return "".join(f'<li class="item"><a href="/p/{chance.randrange(9999)}">{text(chance, 6)}</a></li>'
                   for _ in range(words // 6))


def fields(chance, count, words):
    return [word for i in range(count) for word in (f"attribute:{i}", text(chance, words))]


KINDS = {  # the command for key i
    "strings": lambda c, i: ["SET", i, html(c, 130)],
    "long_strings": lambda c, i: ["SET", i, html(c, 30000)] if i < 3 else ["PING"],
    "lists": lambda c, i: ["RPUSH", i, *(text(c, 3) for _ in range(20000 if i == 0 else 40))],
    "small_hashes": lambda c, i: ["HSET", i, *fields(c, 30, 5)],
    "large_hashes": lambda c, i: ["HSET", i, *fields(c, 4, 90)],
    "sorted_sets": lambda c, i: ["ZADD", i, *(w for n in range(40) for w in (n / 4, text(c, 4)))],
    "sets": lambda c, i: ["SADD", i, *(html(c, 24) for _ in range(5))],
    "sets_of_numbers": lambda c, i: ["SADD", i, *(10**15 + c.randrange(10**6) for _ in range(100))],
    "streams": lambda c, i: ["XADD", "s", f"{i + 1}-1", *fields(c, 5, 8)],
}


def write(client, commands):
    with client.pipeline(transaction=False) as pipeline:
        for command in commands:
            pipeline.execute_command(*command)
        pipeline.execute()


def saved_size(client, folder):
    client.save()
    return pathlib.Path(folder, "dump.rdb").stat().st_size


@pytest.mark.parametrize("version", [stock.DEBIAN, "redis-8.8"])
def test_a_dump_of_text_is_about_as_small_as_that_of_redis(version, tmp_path):
    with Node() as node, RedisServer(str(tmp_path), version=version) as theirs:
        ours = node.redis()
        for kind, command in KINDS.items():
            chance = random.Random(kind)
            commands = [["FLUSHALL"], *(command(chance, i) for i in range(150))]
            write(ours, commands)
            write(theirs, commands)
            size, limit = saved_size(ours, node.folder), 1.5 * saved_size(theirs, tmp_path)
            print(f"{kind}: {1.5 * size / limit:.2f} times the size")
            assert size <= limit, kind
            ours.config_set("rdbcompression", "no")
            assert saved_size(ours, node.folder) > 1.2 * size, kind
            ours.config_set("rdbcompression", "yes")


@pytest.mark.parametrize("setting", ["yes", "no"])
def test_migrate_compresses_a_string_only_with_rdbcompression(setting):
    with Cluster(1, stock=2, options=["--cluster-enabled", "no", "--rdbcompression", setting]) as lab:
        def received():
            return int(fields_of(lab.text("r2", "INFO", "stats"))["total_net_input_bytes"])

        for source in "r1", 1:
            lab.ask(source, "SET", source, "x" * 10000)
            before = received()
            lab.ask(source, "MIGRATE", *lab.address("r2"), source, 0, 40000)
            assert (received() - before < 10000) == (setting == "yes"), source
            assert lab.ask("r2", "GET", source) == b"x" * 10000


def test_text_is_still_compressed_among_values_that_do_not_shrink(tmp_path):
    """The noise has the length of the text, and comes first: it is in the lower database."""
    chance = random.Random(1)
    commands = [*(["SET", i, chance.randbytes(1500)] for i in range(300)), ["SELECT", 1],
                *(["SET", i, chance.randbytes(1500) if i % 4 == 0 else html(chance, 200)[:1500]]
                  for i in range(2000))]
    with Node() as node, RedisServer(str(tmp_path)) as theirs:
        ours = node.redis()
        write(ours, commands)
        write(theirs, commands)
        assert saved_size(ours, node.folder) <= 1.1 * saved_size(theirs, tmp_path)


def scores():
    doubles = struct.unpack("2000d", random.Random(1).randbytes(16000))
    return [["ZADD", f"scores:{i // 100}", repr(x), i] for i, x in enumerate(doubles) if x == x]


def edge_cases():
    """Values on both sides of each limit of the compressed forms."""
    chance = random.Random(1)
    noise, long_text = chance.randbytes(300000), html(chance, 30000).encode()
    numbers = ["0", "-1", "127", "4096", "-32769", "2147483648", "9223372036854775807", "007", "-0", ""]
    yield KINDS["lists"](chance, 0)
    yield from (["SET", f"text:{n}", long_text[:n]] for n in (0, 20, 21, 65536, 131060, 131073, 262145))
    yield ["SET", "noise", noise]
    yield ["SET", "text, then noise", long_text + noise, "PXAT", 4102444800000]
    yield ["SET", "noise, then text", noise + long_text]
    for key in (b"k", long_text[:131070], long_text[:140000]):
        yield ["RPUSH", key + b"l", long_text, *numbers, noise[:9000], "a", noise, long_text, "b" * 30]
        yield ["HSET", key + b"h", *numbers]
        yield ["ZADD", key + b"z", 1, "b", 1, "a", "inf", "c", "-inf", "d", 1e18, "7", 5e-324, ""]
    yield ["RPUSH", "one long item", long_text]
    yield from (["HSET", f"hash:{n}", *fields(chance, n, 2)] for n in (1, 512, 513))
    yield from (["HSET", f"late:{n}", *fields(chance, 9, 2), "last", long_text[:n]] for n in (64, 65, 200000))
    yield from (["ZADD", f"zset:{n}", *(w for i in range(n) for w in (i % 5, i))] for n in (128, 129))
    yield from scores()
    yield ["PEXPIREAT", "hash:1", 4102444800000]
    yield ["SADD", "set", *numbers, long_text]
    yield ["SADD", "almost numbers", 1, "007", "-0", "+1", 2**63]
    yield from (["SADD", f"width:{n}", 0, n] for b in (15, 31) for n in (2**b - 1, 2**b, -2**b, -2**b - 1))
    yield ["SADD", "widest", 2**63 - 1, 0, -2**63]
    yield from (["SADD", f"numbers:{n}", *range(n)] for n in (1, 512, 513))
    yield from (["SADD", f"texts:{n}", "a", *range(n)] for n in (127, 128))
    yield from (["SADD", f"member:{n}", "a", long_text[:n]] for n in (64, 65))
    yield ["XADD", "stream", "1-1", "field", long_text]
    yield ["XGROUP", "CREATE", "stream", "group", 0]
    yield ["XREADGROUP", "GROUP", "group", "reader", "STREAMS", "stream", ">"]
    yield ["FUNCTION", "LOAD", f"#!lua name=l\nredis.register_function('f', function() return 1 end) --{'x' * 200000}"]


def contents(client):
    """DEBUG DIGEST cannot be used: the versions print scores differently."""
    read = {b"string": client.get, b"hash": client.hgetall, b"set": client.smembers,
            b"list": lambda key: client.lrange(key, 0, -1),
            b"zset": lambda key: client.zrange(key, 0, -1, withscores=True),
            b"stream": lambda key: (client.xrange(key), client.xpending(key, "group"))}
    found = {key: (read[client.type(key)](key), say(client, ["PEXPIRETIME", key])) for key in client.keys()}
    return found, say(client, "FCALL f 0")


def restart(node):
    node.kill()
    node.start()
    wait_until(lambda: "DB loaded from" in node.log(), "the node has loaded its file")


@pytest.mark.shapes("three")
def test_every_server_loads_a_compressed_dump(tmp_path):
    with Node() as node:
        write(node.redis(), edge_cases())
        expected = contents(node.redis())
        node.redis().save()
        shutil.copy(f"{node.folder}/dump.rdb", tmp_path)
        assert (tmp_path / "dump.rdb").read_bytes().startswith(b"REDIS0010")
        for version in (stock.DEBIAN, *stock.CURRENT):
            with RedisServer(str(tmp_path), "--sanitize-dump-payload", "yes", version=version) as theirs:
                assert contents(theirs) == expected, version
        restart(node)
        assert contents(node.redis()) == expected


def test_lengths_with_two_listpack_forms(tmp_path):
    """Redis 8.8.0 and Valkey 9.1.0 write a form that no other release reads, and read no other."""
    options = [word for kind in ("hash", "zset") for word in (f"--{kind}-max-listpack-value", "20000")]
    item = "x" * 16378
    portable = [["RPUSH", "only", item], ["RPUSH", "list", item, "a", item, item, "b", item],
                ["HSET", "hash", "a", item, "b", 1], ["ZADD", "zset", 1, item, 2, "b"],
                ["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)"]]
    stream = [["XADD", "stream", "1-1", item, item], ["XADD", "stream", "2-1", "f", "x" * 2097146],
              ["XGROUP", "CREATE", "stream", "group", 0]]
    with Node(*options) as node:
        write(node.redis(), portable)
        expected = contents(node.redis())
        node.redis().save()
        ours = pathlib.Path(node.folder, "dump.rdb").read_bytes()
        for version in (stock.DEBIAN, *stock.CURRENT):
            (tmp_path / "dump.rdb").write_bytes(ours)
            with RedisServer(str(tmp_path), *options, "--sanitize-dump-payload", "yes", version=version) as theirs:
                assert contents(theirs) == expected, version
                write(theirs, [["DEL", *expected[0]], *portable[:-1], *stream])
                theirs.save()
                shutil.copy(tmp_path / "dump.rdb", node.folder)
                restart(node)
                assert contents(node.redis()) == contents(theirs), version
                assert node.redis().xrevrange("stream") == theirs.xrevrange("stream"), version
                entries = theirs.xrange("stream")
            with RedisServer(str(tmp_path), "--dbfilename", "none.rdb", "--sanitize-dump-payload", "yes") as reader:
                reader.restore("copy", 0, node.redis().dump("stream"))
                assert reader.xrange("copy") == entries and reader.xrevrange("copy") == entries[::-1], version


BORDER_TEXTS = [b"v" * (length + step) for length in (63, 125, 4095, 16378, 2097146) for step in (-1, 0, 1)]
BORDER_NUMBERS = [b"%d" % (sign * 2 ** bits + step) for bits in (7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (-1, 0)]


@pytest.mark.parametrize("version", (stock.DEBIAN, "redis-7.4"))
def test_stock_reads_entries_at_the_border_of_each_listpack_form(version, tmp_path):
    """Without sanitize-dump-payload, stock loads a wrong back length, and crashes when it reads the entry."""
    options = [word for kind in ("hash", "zset") for word in (f"--{kind}-max-listpack-value", "3000000")]
    with Node(*options) as node:
        ours = node.redis()
        for n, item in enumerate(BORDER_TEXTS + BORDER_NUMBERS):
            write(ours, [["XADD", "stream", "*", "f", item, item, "v"], ["RPUSH", f"list{n}", "a", item, "b"],
                         ["HSET", f"hash{n}", "a", item, "b", 1], ["ZADD", f"zset{n}", 1, item, 2, "b"]])
        ours.xgroup_create("stream", "group", 0)
        expected, entries = contents(ours), ours.xrange("stream")
        assert [entry[1][b"f"] for entry in entries] == BORDER_TEXTS + BORDER_NUMBERS
        ours.save()
        shutil.copy(pathlib.Path(node.folder, "dump.rdb"), tmp_path)
        with RedisServer(str(tmp_path), *options, "--sanitize-dump-payload", "yes", version=version) as theirs:
            assert contents(theirs) == expected
            theirs.restore("copy", 0, ours.dump("stream"))
            for server, key in ((ours, "stream"), (theirs, "stream"), (theirs, "copy")):
                assert server.xrange(key) == entries and server.xrevrange(key) == entries[::-1]


def test_a_stream_that_release_0_5_0_has_saved_becomes_readable_for_stock(tmp_path):
    shutil.copy(GOLDEN / "newer/pollis-short-back-lengths.rdb", tmp_path / "dump.rdb")
    entries = [(b"%d-1" % n, {b"f": b"v" * length}) for n, length in enumerate((1, 16378, 1, 2097146, 1), 1)]
    with Node("--dir", str(tmp_path)) as node:
        assert node.redis().xrange("stream") == entries
        node.redis().save()
        with RedisServer(str(tmp_path), "--sanitize-dump-payload", "yes") as theirs:
            assert theirs.xrange("stream") == entries and theirs.xrevrange("stream") == entries[::-1]


def test_the_base_of_an_append_only_file_is_compressed():
    with Node("--appendonly", "yes") as node:
        client, value = node.redis(), b"compressible " * 100000
        client.set("key", value)
        aof.rewrite(client)
        base, = pathlib.Path(node.folder, "appendonlydir").glob("*.base.rdb")
        assert base.stat().st_size < len(value) / 10
        restart(node)
        assert node.redis().get("key") == value


def timed_hash(chance, key, count):
    yield ["HSET", key, *fields(chance, count, 5)]
    for n in chance.sample(range(count), count - count // 4):
        yield ["HPEXPIREAT", key, aof.FAR_MS + chance.randrange(9999), "FIELDS", 1, f"attribute:{n}"]


def test_newer_encodings_are_about_as_small_as_those_of_redis(tmp_path):
    chance = random.Random(1)
    sets = [["SADD", i, *(text(chance, 4) for _ in range(30))] for i in range(100)]
    hashes = [command for i in range(50) for command in timed_hash(chance, i, 30)]
    with Node("--rdb-set-listpacks", "yes", "--rdb-field-ttl-format", "redis") as node, \
            RedisServer(str(tmp_path), version="redis-8.8") as theirs:
        for commands in (sets, hashes):
            write(node.redis(), [["FLUSHALL"], *commands])
            write(theirs, [["FLUSHALL"], *commands])
            assert saved_size(node.redis(), node.folder) <= 1.2 * saved_size(theirs, tmp_path)


def field_times(client):
    return {(key, field): say(client, ["HPEXPIRETIME", key, "FIELDS", 1, field])
            for key in client.keys("timed:*") for field in client.hkeys(key)[:600]}


@pytest.mark.parametrize("dialect, magic, versions", [
    (None, b"REDIS0011", stock.CURRENT), ("redis", b"REDIS0012", ["redis-8.8"]),
    ("valkey", b"VALKEY080", ["valkey-9.1"])])
def test_current_servers_load_the_newer_encodings(dialect, magic, versions, tmp_path):
    with Node("--rdb-set-listpacks", "yes", "--rdb-field-ttl-format", dialect or "auto") as node:
        client, chance = node.redis(), random.Random(1)
        write(client, edge_cases())
        for count in (1, 30, 512, 513) if dialect else ():
            write(client, timed_hash(chance, f"timed:{count}", count))
        expected = contents(client), field_times(client)
        client.save()
        shutil.copy(f"{node.folder}/dump.rdb", tmp_path)
        assert (tmp_path / "dump.rdb").read_bytes().startswith(magic)
        for version in versions:
            with RedisServer(str(tmp_path), "--sanitize-dump-payload", "yes", version=version) as theirs:
                assert (contents(theirs), field_times(theirs)) == expected, version
        restart(node)
        assert (contents(node.redis()), field_times(node.redis())) == expected


@pytest.mark.parametrize("version", [11, 12])
def test_a_stored_file_with_the_newer_encodings_loads(version):
    with Node() as node:
        shutil.copy(GOLDEN / f"newer/pollis-packed-{version}.rdb", f"{node.folder}/dump.rdb")
        restart(node)
        client = node.redis()
        assert client.smembers("numbers") == {b"-70000", b"0", b"5"}
        assert client.smembers("texts") == {b"member:%d" % n for n in range(20)}
        assert client.hgetall("hash") == {b"a": b"1", b"b": b"two", b"c": b"3"}
        times = [aof.FAR_MS + 1, -1, aof.FAR_MS] if version == 12 else [-1] * 3
        assert say(client, "HPEXPIRETIME hash FIELDS 3 a b c") == times
