"""Memory that was freed can be used again, and eviction keeps the keys that redis-server keeps."""
import contextlib
import os
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from lab import KERNEL_IP, NODE_IP, PORT, Cluster, Connection, Down, Node, RedisServer, wait_until

pytestmark = pytest.mark.shapes("three")

MB = 1 << 20
LARGE, SMALL = b"L" * 10000, b"s" * 200


def write(r, names, value):
    """Return how many of the writes were accepted."""
    pipe = r.pipeline(transaction=False)
    for name in names:
        pipe.set(name, value)
    return sum(reply is True for reply in pipe.execute(raise_on_error=False))


def capacity(r, prefix):
    """Write large values until a whole batch is refused, and return how many were accepted."""
    stored = 0
    for batch in range(1000):
        accepted = write(r, (f"{prefix}:{batch}:{i}" for i in range(100)), LARGE)
        if accepted == 0:
            return stored
        stored += accepted
    pytest.fail("memory did not end")


def flush(r):
    r.flushall()
    wait_until(lambda: r.info("memory")["used_memory_dataset"] < 8 * MB, "the keys are freed")


def await_return(r):
    wait_until(lambda: r.info("memory")["mem_overdraft_used"] < MB, "the overdraft is repaid", 60)


def hash_tags_in_turn(r, size):
    for tag in "abc":
        assert capacity(r, f"{{{tag}}}") * len(LARGE) > 0.95 * size
        flush(r)


def long_reply(r, size):
    r.set("value", LARGE)
    pipe = r.pipeline(transaction=False)
    for _ in range(size // 2 // len(LARGE)):
        pipe.get("value")
    assert set(pipe.execute()) == {LARGE}


def reply_beyond_the_limit(r, size):
    r.config_set("client-output-buffer-limit", "normal 4mb 0 0")
    r.hset("hash", "field", LARGE)
    with Connection((NODE_IP, PORT), 60) as client, pytest.raises(Down, match="closed|reset"):
        client.call("HRANDFIELD", "hash", -2 * size // len(LARGE), "WITHVALUES")
    r.config_set("client-output-buffer-limit", "normal 0 0 0")


def lists_in_turn(r, size):
    for name in "abc":
        for _ in range(size * 8 // 10 // (100 * len(LARGE))):
            r.rpush(name, *[LARGE] * 100)
        flush(r)


def sizes_change(r, size):
    keys = size // 2 // len(SMALL)
    r.eval("for i = 1, ARGV[1] do redis.call('set', i, ARGV[2]) end", 0, keys, SMALL)
    r.eval("for i = 1, ARGV[1] do if i % 10 > 0 then redis.call('del', i) end end", 0, keys)
    capacity(r, "key")


def large_script(r, size):
    script = "local t = {} for i = 1, ARGV[1] do t[i] = i .. string.rep('x', 10000) end return #t"
    assert r.eval(script, 0, size // 20000) == size // 20000


def large_value(r, size):
    assert r.set("value", b"v" * (size // 4))


def abandoned_request(r, size):
    """It stays connected: only what has arrived may take memory."""
    client = Connection((NODE_IP, PORT))
    client.socket.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % (size // 2) + LARGE)
    return client


HISTORIES = (large_value, hash_tags_in_turn, lists_in_turn, long_reply, reply_beyond_the_limit,
             large_script, sizes_change, abandoned_request)


@pytest.mark.long
@pytest.mark.alone  # one of its scripts needs a core for seconds
def test_a_used_node_takes_as_much_as_a_fresh_one():
    with Node("--maxclients", "100", memory=360) as node:
        r = node.redis()
        fresh = capacity(r, "key")
        for history in HISTORIES:
            flush(r)
            kept = history(r, fresh * len(LARGE))
            flush(r)
            assert r.set("long", b"v" * 20 * MB) and r.delete("long")
            share = capacity(r, "key") / fresh
            print(f"after {history.__name__}: {share:.1%} of {fresh * len(LARGE) // MB} MB")
            assert share >= 0.95, (history.__name__, kept)


def test_a_growing_bitmap_leaves_no_earlier_sizes_behind():
    with Node("--memory-overdraft", "1", memory=400) as node:
        r = node.redis()
        for at in range(0, 120 * MB, MB):
            assert r.setbit("bits", 8 * at, 1) == 0


@pytest.mark.parametrize("memory", (330, 380, 450))
def test_a_string_grows_to_more_than_half_of_the_capacity(memory):
    """There is no room for a copy, so it has to grow in place, as with the realloc() of redis-server."""
    with Node("--memory-overdraft", "1", memory=memory) as node:
        r = node.redis()
        offsets = range(0, r.info("memory")["mem_capacity"] * 6 // 10, MB)
        for at in offsets:
            assert r.setrange("string", at, "x") == at + 1
        assert all(r.getrange("string", at, at) == b"x" for at in offsets)


@pytest.mark.long
def test_pages_of_deleted_small_values_are_used_for_large_ones():
    keys = 100000
    with Node("--maxclients", "100", memory=300) as node:
        r = node.redis()
        fresh = capacity(r, "key")
        flush(r)
        r.eval("for i = 1, ARGV[1] do redis.call('set', i, i .. ARGV[2]) end", 0, keys, SMALL * 2)
        r.config_resetstat()  # of the passes in the full node
        r.eval("for i = 1, ARGV[1] do if i % 10 > 0 then redis.call('del', i) end end", 0, keys)
        wait_until(lambda: r.info("stats")["active_defrag_key_hits"] > 0, "a pass has begun")
        wait_until(lambda: r.info("memory")["active_defrag_running"] == 0, "values are moved")
        assert capacity(r, "key") * len(LARGE) >= 0.95 * fresh * len(LARGE) - keys // 10 * 512
        left = range(10, keys + 1, 10)
        assert r.mget(left) == [b"%d" % i + SMALL * 2 for i in left]


@pytest.mark.long
@pytest.mark.parametrize("add, count, size", [("'xadd', name, i .. '-1', 'f'", 10000, 400),
                                              ("'rpush', name", 1000, 4200), ("'hset', name, i", 10000, 400)])
def test_long_elements_and_stream_entries_are_moved_together(add, count, size):
    """The elements of ten keys share their pages, and nine of the keys are deleted."""
    element = b"e" * size
    with Node("--maxclients", "100", "--stream-node-max-entries", "1", memory=300) as node:
        r = node.redis()
        fresh = capacity(r, "key")
        flush(r)
        r.eval("for i = 1, ARGV[1] do for name = 0, 9 do "
               f"redis.call({add}, ARGV[2]) end end", 0, count, element)
        before = r.dump(0)
        r.config_resetstat()  # of the passes in the full node
        r.delete(*range(1, 10))
        wait_until(lambda: r.info("memory")["used_memory_dataset"] < 16 * MB, "the keys are freed")
        wait_until(lambda: r.info("stats")["active_defrag_key_misses"] > 0
                   or r.info("stats")["active_defrag_key_hits"] > 0, "a pass has begun")
        wait_until(lambda: r.info("memory")["active_defrag_running"] == 0, "elements are moved")
        assert capacity(r, "key") * len(LARGE) >= 0.95 * fresh * len(LARGE) - 10000 * 512
        assert r.dump(0) == before


@pytest.mark.long
def test_a_full_cache_refuses_no_write_when_values_grow():
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=300) as node:
        r = node.redis()
        for batch in range(1000):
            assert write(r, (f"small:{batch}:{i}" for i in range(500)), SMALL * 5) == 500
            if r.info("stats")["evicted_keys"] > 0:
                break
        hot = [f"small:{b}:{i}" for b in range(batch) for i in range(0, 500, 10)]
        for large in range(batch):
            if large % 10 == 0:
                r.touch(*hot)
            assert write(r, (f"large:{large}:{i}" for i in range(50)), LARGE) == 50


@pytest.mark.long
def test_a_full_cache_makes_room_where_all_holes_are_too_short():
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=300) as node:
        r = node.redis()
        names = []
        while len(names) < 10000 and r.info("stats")["evicted_keys"] == 0:
            names += [f"old:{len(names) + i}" for i in range(30)]
            assert write(r, names[-30:], 6 * LARGE) == 30
        r.delete(*random.Random(1).sample(names, len(names) // 10))
        for batch in range(20):
            assert write(r, (f"new:{batch}:{i}" for i in range(25)), 10 * LARGE) == 25


def write_by_script(r, prefix, count):
    """The values have 300 to 600 bytes, and none is an argument."""
    r.eval("for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, ARGV[2]:sub(math.random(300))) end",
           1, "{%s}" % prefix, count, SMALL * 3)


def fill_cache(r):
    """Write until every key could have been evicted once, so that neighbours differ in age."""
    most = 0
    for batch in range(5000):
        write_by_script(r, f"small:{batch}:", 1000)
        most = max(most, keys := r.dbsize())
        assert keys > 0.8 * most
        if r.info("stats")["evicted_keys"] > keys:
            return
    pytest.fail("memory did not end")


def test_long_values_in_a_cache_of_short_ones_evict_little():
    """redis-server evicts as many bytes as it stores, which here is a tenth of the cache. Pollis
    may evict an eighth more, to get its headroom back."""
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=260) as node:
        r = node.redis()
        fill_cache(r)
        keys, size = r.dbsize(), r.info("memory")["used_memory_dataset"]
        for i in range(10):
            assert r.set(f"long:{i}", b"%d" % i * (size // 100))
        print(f"{r.dbsize() / keys:.0%} of {keys} keys are left")
        assert r.dbsize() > 0.6 * keys
        assert all(r.get(f"long:{i}") == b"%d" % i * (size // 100) for i in range(10))


@pytest.mark.long
def test_long_values_in_a_full_cache_cost_its_replica_no_sync():
    with Cluster(2, options=["--maxmemory-policy", "allkeys-lru", "--cluster-node-timeout", "15000"],
                 memory=300) as lab:
        primary, replica = (redis.Redis(*lab.address(i)) for i in (1, 2))
        lab.form({1: (0, 16383)}, {2: 1})
        fill_cache(primary)
        for size in (1, 2, 4, 8, 4):
            assert primary.set(f"long:{size}", b"v" * size * MB)
            assert primary.wait(1, 20000) == 1
        stats = primary.info("stats")
        assert (stats["sync_full"], stats["sync_partial_ok"]) == (1, 0)


@pytest.mark.long
def test_room_is_not_sought_between_long_values_that_cannot_move():
    """The gaps between them are the only free memory, and each is too short for one of them."""
    with Node("--maxclients", "100", memory=300) as node:
        r = node.redis()
        for i in range(4):
            r.setrange(f"gap:{i}", 9 * MB, "x")
            r.setrange(f"stays:{i}", 11 * MB, "x")
        capacity(r, "short")
        r.delete(*(f"gap:{i}" for i in range(4)))
        assert r.setrange("long", 19 * MB, "x") == 19 * MB + 1
        await_return(r)


@pytest.mark.long
def test_room_is_found_between_long_values_if_the_short_ones_cannot_move():
    """Long members of sorted sets stay where they are."""
    with Node("--maxclients", "100", memory=400) as node:
        r, names = node.redis(), [f"string:{i}" for i in range(1000)]
        for n in range(110):
            r.zadd(f"zset:{n}", {b"%980d" % i: i for i in range(1000)})
        assert write(r, names, 30 * LARGE) < len(names)
        r.delete(*(name for i, name in enumerate(names) if i % 4))
        for n in range(5):
            assert r.setrange(f"long:{n}", 9 * MB, "x") == 9 * MB + 1
        await_return(r)


@pytest.mark.long
@pytest.mark.parametrize("transaction", (False, True))
def test_a_replica_receives_a_value_of_a_fifth_of_its_memory(tmp_path, transaction):
    value = random.randbytes(64 * MB)
    with Node("--maxclients", "100", memory=290) as node, \
            RedisServer(str(tmp_path), "--bind", "*", "--protected-mode", "no",
                        "--repl-diskless-sync-delay", "0") as primary:
        replica = node.redis()
        replica.execute_command("REPLICAOF", KERNEL_IP, primary.config_get("port")["port"])
        wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the link is up")
        primary.pipeline(transaction).incr("before").set("long", value).set("after", bytes(MB)).execute()
        wait_until(lambda: not replica.info()["loading"] and replica.exists("after"), "the writes arrive")
        stats = primary.info("stats")
        assert (stats["sync_full"], stats["sync_partial_ok"]) == (1, 0)
        assert replica.getrange("long", -MB, -1) == value[-MB:]


@pytest.mark.long
def test_an_impossible_write_evicts_nothing_from_a_node_that_is_half_empty():
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=500) as node:
        r, others = node.redis(), [node.redis() for _ in range(4)]
        for batch in range(320):
            write_by_script(r, f"small:{batch}:", 1000)

        def transactions(other):
            for _ in range(300):
                other.pipeline().delete("hash").hset("hash", "field", 50 * LARGE).execute()
        with ThreadPoolExecutor() as pool:
            running = [pool.submit(transactions, other) for other in others]
            for size in (220, 200, 180):
                with contextlib.suppress(redis.ResponseError):
                    r.setrange("long", size * MB, "x")
                r.delete("long")
                assert r.set("one", "more")
            for future in running:
                future.result()
        assert r.info("stats")["evicted_keys"] == 0


@pytest.mark.long
def test_a_script_in_a_full_cache_can_store_a_64th_of_the_memory():
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=500) as node:
        r = node.redis()
        fill_cache(r)
        for batch in range(100):
            write_by_script(r, f"new:{batch}:", r.dbsize() // 64)


@pytest.mark.long
def test_a_long_value_fits_between_short_ones_without_eviction():
    """Every second run of 100 keys is deleted, so many pages are free but no long range."""
    with Node("--maxclients", "100", memory=260) as node:
        r = node.redis()
        names = [f"key:{batch}:{i}" for batch in range(capacity(r, "key") // 100) for i in range(100)]
        runs = [names[at:at + 100] for at in range(0, len(names) - 100, 100)]
        for run in runs[::2]:
            r.delete(*run)
        assert r.set("long", b"v" * 12 * MB)
        await_return(r)
        assert all(set(r.mget(run)) == {LARGE} for run in runs[1::2])


CACHE_SECONDS = float(os.environ.get("POLLIS_CACHE_MINUTES", "1")) * 60


def write_changing_sizes(r, seed):
    """Each phase writes up to 32 MB in values of one size range, between 50 bytes and 4 MB."""
    rng, until = random.Random(seed), time.monotonic() + CACHE_SECONDS
    writes, slowest = 0, 0.0
    while time.monotonic() < until:
        least = int(50 * 40000 ** rng.random() ** 2)
        batch = min(200, MB // least + 1)
        for _ in range(min(16 * MB // least, 40000) // batch):
            pipe = r.pipeline(transaction=rng.random() < 0.1)
            for _ in range(batch):
                name, value = f"{seed}:{writes}", b"v" * rng.randrange(least, 2 * least)
                writes += 1
                if least < 5000 and writes % 16 == 0:
                    pipe.hset(f"hash:{writes // 1000}", name, value)
                else:
                    pipe.set(name, value)
                if writes % 50 == 0:
                    pipe.touch(f"{seed}:{rng.randrange(writes)}")
            began = time.monotonic()
            pipe.execute()
            slowest = max(slowest, time.monotonic() - began)
    return writes, slowest


@pytest.mark.long
@pytest.mark.timeout(CACHE_SECONDS + 120)
def test_a_cache_whose_sizes_keep_changing_refuses_no_write():
    with Node("--maxclients", "100", "--maxmemory-policy", "allkeys-lru", memory=300) as node:
        with ThreadPoolExecutor() as pool:
            results = list(pool.map(lambda seed: write_changing_sizes(node.redis(), seed), range(3)))
        stats = node.redis().info("stats")
        print(f"{sum(writes for writes, _ in results)} writes, {stats['evicted_keys']} evictions, "
              f"slowest pipeline {max(slowest for _, slowest in results):.2f} s")
        assert stats["evicted_keys"] > 0 and stats["total_error_replies"] == 0


def write_slowly(r, names):
    for at in range(0, len(names), 10):
        assert write(r, names[at:at + 10], LARGE) == 10


def new_keys_of_a_hash_tag(r, old):
    new = [f"{{new}}{i}" for i in range(len(old) // 3)]
    write_slowly(r, new)
    return r.exists(*new)


def a_busy_queue(r, old):
    for _ in range(len(old) // 20):
        r.rpush("queue", *[LARGE] * 10)
    return r.llen("queue")


def keys_that_were_read(r, old):
    hot = old[::4]
    r.touch(*hot)
    write_slowly(r, [f"new{i}" for i in range(len(old) // 2)])
    return r.exists(*hot)


@pytest.mark.parametrize("scenario", [
    new_keys_of_a_hash_tag, pytest.param(a_busy_queue, marks=pytest.mark.long),
    pytest.param(keys_that_were_read, marks=pytest.mark.long)])
def test_eviction_keeps_what_redis_server_keeps(scenario, tmp_path):
    """Both caches are full of idle keys, two thirds of which have one hash tag."""
    old = [f"{{old}}{i}" if i % 3 else f"old{i}" for i in range(3000)]
    with Node() as node, RedisServer(str(tmp_path)) as stock:
        servers, kept = (node.redis(), stock), []
        for r in servers:
            r.config_set("maxmemory-policy", "allkeys-lru")
            write_slowly(r, old)
        for r in servers:
            wait_until(lambda: r.object("idletime", old[-1]) >= 2, "the keys are idle")
            r.config_set("maxmemory", r.info("memory")["used_memory"])
            kept.append(scenario(r, old))
            assert r.info("stats")["evicted_keys"] > 0
        print(f"{scenario.__name__}: {kept[0]} kept, by redis-server {kept[1]}")
        assert kept[0] >= 0.99 * kept[1]


def test_the_heap_of_a_script_evicts_no_key():
    with Node("--maxmemory", "40mb", "--maxmemory-policy", "allkeys-lru") as node:
        r = node.redis()
        write(r, (f"key:{i}" for i in range(2000)), LARGE)
        large_script(r, 80 * MB)
        assert r.set("one", "more") and r.dbsize() == 2001


@pytest.mark.long
def test_a_snapshot_under_writes_keeps_only_what_has_changed(tmp_path):
    """The keys take two thirds of the memory, and a fifth of them is overwritten during the save."""
    old, new = b"o" * 2000, b"n" * 2000
    with Node("--maxclients", "100", "--save", "3600 1", memory=360) as node:
        r = node.redis()
        keys = capacity(r, "key") * len(LARGE) * 2 // 3 // 2560
        flush(r)
        r.eval("for i = 1, ARGV[1] do redis.call('set', i, ARGV[2]) end", 0, keys, old)
        r.config_set("rdb-key-save-delay", 300)
        r.bgsave()
        changed = random.Random(1).sample(range(1, keys + 1), keys // 5)
        for at in range(0, len(changed), 100):
            assert write(r, changed[at:at + 100], new) == len(changed[at:at + 100])
        kept = r.info("memory")["mem_not_counted_for_evict"]
        assert r.info("persistence")["rdb_bgsave_in_progress"] == 1
        print(f"{kept // MB} MB kept for {len(changed) * len(old) // MB} MB that have changed")
        assert kept < 2 * len(changed) * len(old)
        wait_until(lambda: r.info("persistence")["rdb_bgsave_in_progress"] == 0, "the save ends", 99)
        assert r.info("persistence")["rdb_last_bgsave_status"] == "ok" and r.set("one", "more")
        shutil.copy(f"{node.folder}/dump.rdb", tmp_path)
        with RedisServer(str(tmp_path)) as stock:
            assert stock.dbsize() == keys and set(stock.mget(changed)) == {old}
