"""Lists, sets, sorted sets and hashes of all sizes, beside redis-server: by file, by payload, and in a snapshot under writes.

Compared by DEBUG DIGEST and DIGEST-VALUE, which depend on values alone, not on how they are kept.
"""
from lab import Node, RedisServer, check, wait_until

SIZES = (1, 5, 300, 3000)
LARGE = 60_000
LARGE_KEYS = ("h:large", "l:large", "z:large")
TYPES = {"l": b"list", "s": b"set", "i": b"set", "z": b"zset", "h": b"hash"}


def digest(client):
    return client.execute_command("DEBUG", "DIGEST")


def values(client, keys):
    return client.execute_command("DEBUG", "DIGEST-VALUE", *keys)


def fill(client):
    """Small and large ones of each type, long members and values among them; some expire."""
    for n in SIZES:
        texts = [f"member {i} of {n} " + "x" * (i % 7 * 60) for i in range(n)]
        pipe = client.pipeline(transaction=False)
        pipe.rpush(f"l:{n}", *texts)
        pipe.sadd(f"s:{n}", *texts)
        pipe.sadd(f"i:{n}", *range(-n // 2, n - n // 2))
        pipe.hset(f"h:{n}", mapping={text: text[::-1] for text in texts})
        pipe.zadd(f"z:{n}", {text: (i - n / 2) * 1.25 for i, text in enumerate(texts)})
        pipe.pexpire(f"h:{n}", 10_000_000 + n)
        pipe.execute()
    client.zadd("z:ends", {"low": "-inf", "high": "+inf", "zero": 0})


def loaded(client, expected):
    check(digest(client) == expected, "we find other values in redis-server's file")
    for key in client.keys("*"):
        check(client.type(key) == TYPES[key.decode()[0]], key)
    check(client.object("encoding", "h:5") == b"hashtable", "long values make a hashtable")
    check(client.object("encoding", "i:300") == b"intset" and client.object("encoding", "i:3000") == b"hashtable", "intset")
    check(client.object("encoding", "z:1") == b"listpack" and client.object("encoding", "z:300") == b"skiplist", "zset")


def by_payload(ours, stock):
    keys = sorted(ours.keys("*"))
    for key in keys:
        stock.restore(b"ours:" + key, 0, ours.dump(key))
        ours.restore(b"stock:" + key, 0, stock.dump(b"ours:" + key))
    for key in keys:
        ours.persist(key)
    want = values(ours, keys)
    check(values(stock, [b"ours:" + key for key in keys]) == want, "redis-server restores something else than we dumped")
    check(values(ours, [b"stock:" + key for key in keys]) == want, "we restore something else than redis-server dumped")
    for key in keys:
        ours.delete(b"stock:" + key)


def copies_go_their_own_way(ours):
    before = values(ours, ["h:3000"])
    ours.copy("h:3000", "h:copy")
    ours.hset("h:copy", "one", "more")
    check(values(ours, ["h:3000"]) == before and values(ours, ["h:copy"]) != before, "a copy and its original share a write")
    ours.rename("h:copy", "h:moved")
    check(ours.hget("h:moved", "one") == b"more" and not ours.exists("h:copy"), "RENAME")
    ours.delete("h:moved")
    for key in ("z:1", "z:300", "z:3000", "z:ends"):
        check([m for m, _ in ours.zrange(key, 0, -1, withscores=True)] == ours.zrange(key, 0, -1), f"{key} in RESP2 pairs")
        check(ours.zrank(key, ours.zrange(key, -1, -1)[0]) == ours.zcard(key) - 1, f"{key}: the last one's rank")


def fill_large(ours):
    for begin in range(0, LARGE, 1000):
        ours.hset("h:large", mapping={f"field {i}": i for i in range(begin, begin + 1000)})
        ours.rpush("l:large", *(f"item {i}" for i in range(begin, begin + 1000)))
        ours.zadd("z:large", {f"member {i}": i / 3 for i in range(begin, begin + 1000)})


def snapshot(ours, folder):
    """The file is what there was at the cut, whatever is written to the same keys meanwhile."""
    fill_large(ours)
    expected = digest(ours)
    ours.bgsave()
    for i in range(300):
        ours.hset("h:large", f"field {i}", "later")
        ours.lpop("l:large")
        ours.sadd("s:300", f"later {i}")
        ours.zincrby("z:large", 0.5 - i, f"member {i}")
        ours.zpopmax("z:large")
    wait_until(lambda: not ours.info("persistence")["rdb_bgsave_in_progress"], "BGSAVE ends", 30)
    with RedisServer(folder) as stock:
        check(digest(stock) == expected, "redis-server finds something else in our file than there was at the cut")


def test_collections_survive_files_payloads_and_snapshots(tmp_path, tmp_path_factory):
    folder = str(tmp_path)
    with RedisServer(folder) as stock:
        fill(stock)
        wanted = digest(stock)
        stock.save()
    with Node("--dir", folder, "--enable-debug-command", "yes") as lab:
        ours = lab.redis()
        loaded(ours, wanted)
        with RedisServer(str(tmp_path_factory.mktemp("empty"))) as stock:
            by_payload(ours, stock)
        copies_go_their_own_way(ours)
        snapshot(ours, folder)
        check((tmp_path / "dump.rdb").exists(), "the file")


def test_a_large_collection_is_freed_after_del_has_answered():
    with Node() as lab:
        ours = lab.redis()
        fill_large(ours)
        for key in LARGE_KEYS:
            size = ours.memory_usage(key, samples=0)
            before, deleted, after = ours.pipeline().info("memory").delete(key).info("memory").execute()
            freed = before["used_memory"] - after["used_memory"]
            check(deleted == 1 and freed < size / 10, f"DEL {key} itself freed {freed} of {size} bytes")
            wait_until(lambda: before["used_memory"] - ours.info("memory")["used_memory"] > size / 2, f"{key} is freed")
