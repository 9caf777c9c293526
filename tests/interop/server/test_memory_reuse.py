"""Memory that was freed can be used again, and eviction keeps the keys that redis-server keeps."""
import random

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, wait_until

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


def large_script(r, size):
    script = "local t = {} for i = 1, ARGV[1] do t[i] = i .. string.rep('x', 10000) end return #t"
    assert r.eval(script, 0, size // 20000) == size // 20000


def large_value(r, size):
    assert r.setrange("value", size // 20, "x") == size // 20 + 1


def abandoned_request(r, size):
    """It stays connected: only what has arrived may take memory."""
    client = Connection((NODE_IP, PORT))
    client.socket.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % (size // 2) + LARGE)
    return client


@pytest.mark.long
def test_a_used_node_takes_as_much_as_a_fresh_one():
    with Node("--maxclients", "100", memory=360) as node:
        r = node.redis()
        fresh = capacity(r, "key")
        for history in (hash_tags_in_turn, long_reply, large_script, large_value, abandoned_request):
            flush(r)
            kept = history(r, fresh * len(LARGE))
            flush(r)
            assert capacity(r, "key") >= 0.95 * fresh, (history.__name__, kept)


def test_a_growing_bitmap_leaves_no_earlier_sizes_behind():
    with Node(memory=400) as node:
        r = node.redis()
        for at in range(0, 120 * MB, MB):
            assert r.setbit("bits", 8 * at, 1) == 0


@pytest.mark.long
def test_pages_of_deleted_small_values_are_used_for_large_ones():
    keys = 100000
    with Node("--maxclients", "100", memory=300) as node:
        r = node.redis()
        fresh = capacity(r, "key")
        flush(r)
        r.eval("for i = 1, ARGV[1] do redis.call('set', i, i .. ARGV[2]) end", 0, keys, SMALL * 2)
        r.eval("for i = 1, ARGV[1] do if i % 10 > 0 then redis.call('del', i) end end", 0, keys)
        wait_until(lambda: r.info("memory")["active_defrag_running"] == 0, "values are moved")
        assert capacity(r, "key") * len(LARGE) >= 0.95 * fresh * len(LARGE) - keys // 10 * 512
        left = range(10, keys + 1, 10)
        assert r.mget(left) == [b"%d" % i + SMALL * 2 for i in left]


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


def new_keys_kept(r):
    """Fill a cache with idle keys, then write a third of it under one hash tag."""
    r.config_set("maxmemory-policy", "allkeys-lru")
    write(r, (f"{{old}}{i}" if i % 2 else f"old{i}" for i in range(1500)), LARGE)
    wait_until(lambda: r.object("idletime", "{old}1499") >= 2, "the keys are idle")
    r.config_set("maxmemory", r.info("memory")["used_memory"])
    new = [f"{{new}}{i}" for i in range(500)]
    for at in range(0, len(new), 10):
        assert write(r, new[at:at + 10], LARGE) == 10
    assert r.info("stats")["evicted_keys"] > 0
    return r.exists(*new)


def test_eviction_keeps_the_new_keys_of_a_hash_tag(tmp_path):
    with Node() as node, RedisServer(str(tmp_path)) as stock:
        assert new_keys_kept(node.redis()) >= 0.98 * new_keys_kept(stock)


def test_the_heap_of_a_script_evicts_no_key():
    with Node("--maxmemory", "40mb", "--maxmemory-policy", "allkeys-lru") as node:
        r = node.redis()
        write(r, (f"key:{i}" for i in range(2000)), LARGE)
        large_script(r, 80 * MB)
        assert r.set("one", "more") and r.dbsize() == 2001
