"""maxmemory means the same for every type, during a snapshot, and after deletions. Clients count with all that they hold."""
import pytest

from lab import NODE_IP, PORT, Connection, Down, Node, wait_until

MB = 1 << 20
# Each kind adds and removes item number i. The small collections have 10 items, and go as a whole.
KINDS = {
    "strings": ("c('set', i, item)", "c('del', i)"),
    "lists": ("c('rpush', group, item)", "c('del', group)"),
    "hashes": ("c('hset', group, i, item)", "c('del', group)"),
    "timed hashes": ("c('hsetex', group, 'ex', 9999, 'fields', 1, item, i)", "c('del', group)"),
    "sets": ("c('sadd', group, item)", "c('del', group)"),
    "sorted sets": ("c('zadd', group, i, item)", "c('del', group)"),
    "streams": ("c('xadd', group, '*', 'f', item)", "c('del', group)"),
    "consumer groups": ("c('xgroup', 'create', group, item, '$', 'mkstream') c('xadd', group, '*', 'f', 'v') "
                        "c('xreadgroup', 'group', item, 'reader', 'streams', group, '>')", "c('del', group)"),
    "long lists": ("c('rpush', group % 10, item)", "c('del', group % 10)"),
    "one hash": ("c('hset', 'key', i, item)", "c('hdel', 'key', i)"),
    "one timed hash": ("c('hsetex', 'key', 'ex', 9999, 'fields', 1, item, i)", "c('hdel', 'key', item)"),
    "one set": ("c('sadd', 'key', item)", "c('srem', 'key', item)"),
    "one sorted set": ("c('zadd', 'key', i, item)", "c('zrem', 'key', item)"),
    "one stream": ("c('xadd', 'key', i .. '-1', 'f', item)", "c('xdel', 'key', i .. '-1')"),
}
QUICK = (("timed hashes", 200), ("one sorted set", 200))
BATCH = 500


def counted(r):
    memory = r.info("memory")
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def run_batch(r, code, first, size):
    r.eval("local c, pad = redis.call, string.rep('x', ARGV[3]) for i = ARGV[1], ARGV[2] do "
           f"local group, item = math.floor(i / 10), i .. pad {code} end", 0, first, first + BATCH - 1, size)


def fill_with_strings(r):
    """Return the counted memory at the first refusal."""
    for batch in range(2000):
        pipe = r.pipeline(transaction=False)
        for i in range(100):
            pipe.set(f"string:{batch}:{i}", b"s" * 2000)
        refusals = [reply for reply in pipe.execute(raise_on_error=False) if reply is not True]
        if refusals:
            assert "maxmemory" in str(refusals[0])
            return counted(r)
    pytest.fail("memory did not end")


def share_after_deletions(r, limit, kind, size):
    add, remove = KINDS[kind]
    r.config_set("maxmemory", limit)
    items = 0
    while counted(r) < 0.97 * limit:
        run_batch(r, add, items, size)
        items += BATCH
    for first in range(0, items, BATCH):
        run_batch(r, f"if group % 10 > 0 then {remove} end", first, size)
    return fill_with_strings(r) / limit


@pytest.mark.parametrize("kind, size", [pytest.param(kind, size, marks=() if (kind, size) in QUICK else pytest.mark.long)
                                        for kind in KINDS for size in (40, 200, 1000)])
def test_strings_fill_the_memory_of_deleted_items(kind, size):
    with Node("--maxclients", "100", "--save", "", memory=150) as node:
        r = node.redis()
        limit = r.info("memory")["mem_capacity"] * 8 // 10
        share = share_after_deletions(r, limit, kind, size)
        print(f"{kind} of {size} bytes: -OOM at {share:.1%} of {limit // MB} MB")
        assert share >= 0.95


def write_hashes(r, value):
    for key in range(1000):
        r.hset(key, mapping=dict.fromkeys(range(19), value * 1000))


def change_during_a_snapshot(r):
    write_hashes(r, "a")
    r.eval("for i = 1, 100000 do redis.call('rpush', 'queue', i) end", 0)
    r.lpush("queue", "x" * 100)
    before = counted(r)
    r.config_set("maxmemory", before + 4 * MB)
    r.config_set("rdb-key-save-delay", 1000000)
    r.bgsave()
    write_hashes(r, "b")
    r.rpush("queue", "one more")
    assert counted(r) == pytest.approx(before, rel=0.05)
    fill_with_strings(r)
    assert 2 * MB < (r.dbsize() - 1001) * 2000 < 5 * MB
    assert r.info("persistence")["rdb_bgsave_in_progress"] == 1


@pytest.mark.shapes("three")
def test_a_snapshot_neither_tightens_nor_lifts_maxmemory():
    with Node("--save", "") as node:
        change_during_a_snapshot(node.redis())


def hoard(r, address, command, undo):
    evicted = r.info("stats")["evicted_clients"]
    r.config_set("maxmemory-clients", "200kb")

    def ask(word, batch):
        names = [f"{{name}}{batch}:{i}" for i in range(0 if word == "UNWATCH" else 200)]
        client.call(word, *names)
        for _ in names[1:] if "SUBSCRIBE" in word else ():
            client.receive()

    with Connection(address, 60) as client:
        for _ in range(10):
            for word in (command, command, undo):
                ask(word, 0)
                ask(word, 1)
        with pytest.raises(Down):
            for batch in range(500):
                ask(command, batch)
    wait_until(lambda: r.info("stats")["evicted_clients"] == evicted + 1, "the eviction is counted")


HOARDS = (("WATCH", "UNWATCH"), ("SUBSCRIBE", "UNSUBSCRIBE"), ("PSUBSCRIBE", "PUNSUBSCRIBE"), ("SSUBSCRIBE", "SUNSUBSCRIBE"))


@pytest.mark.shapes("three")
def test_watched_keys_and_subscriptions_count_towards_maxmemory_clients():
    with Node() as node:
        for command, undo in HOARDS:
            hoard(node.redis(), (NODE_IP, PORT), command, undo)


def hoard_prefixes(r, address):
    r.config_set("maxmemory-clients", "200kb")

    def track(batch):
        words = [word for i in range(100) for word in ("PREFIX", f"{batch}:{i}:".ljust(200, "p"))]
        client.call("CLIENT", "TRACKING", "ON", "BCAST", *words)

    with Connection(address, 60) as client:
        for undo in [("CLIENT", "TRACKING", "OFF"), ("RESET",)] * 10:
            track(0)
            client.call(*undo)
        with pytest.raises(Down):
            for batch in range(150):
                track(batch)
    wait_until(lambda: r.info("stats")["evicted_clients"] == 1, "the eviction is counted")


@pytest.mark.shapes("three")
def test_tracked_prefixes_count_towards_maxmemory_clients():
    with Node() as node:
        hoard_prefixes(node.redis(), (NODE_IP, PORT))
