"""A maxmemory beyond what EAL has: with a policy old keys go when memory runs out, and writes go on."""
import contextlib

import pytest
import redis

from lab import (KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, Refusal, became, check,
                 fields, shape, wait_until)

MB = 1 << 20
VALUE = b"x" * 1000
BATCH, BATCHES = 1000, 300  # three times what fits
REFUSED_MAX = 1000          # those that find the end of the memory


@pytest.mark.core
def test_keys_are_evicted_when_memory_ends_below_maxmemory():
    with Node("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru", memory=256) as lab:
        r = lab.redis()
        refused = last = 0
        for batch in range(BATCHES):
            pipe = r.pipeline(transaction=False)
            for i in range(BATCH):
                pipe.set(f"key:{batch}:{i}", VALUE)
            last = sum(isinstance(reply, redis.ResponseError) for reply in pipe.execute(raise_on_error=False))
            refused += last
        evicted = r.info("stats")["evicted_keys"]
        check(evicted > BATCH * BATCHES // 3, f"evicted_keys {evicted}, {refused} writes refused")
        check(refused <= REFUSED_MAX and last == 0, f"{refused} writes were refused, {last} of the last {BATCH}")
    print(f"memory ran out below maxmemory: {evicted} keys evicted, {refused} of {BATCH * BATCHES} writes refused")


def fill(client, value):
    """Write until a key is evicted or a write is refused, and return the number of writes."""
    count = max(1, 500000 // len(value))
    for batch in range(2000):
        client.send(*(("SET", f"old:{batch}:{i}", value) for i in range(count)))
        replies = {client.receive() for _ in range(count)}
        if replies != {b"OK"} or fields(client.call("INFO", "stats"))["evicted_keys"] != "0":
            return (batch + 1) * count
    pytest.fail("memory did not end")


@contextlib.contextmanager
def small_node(policy):
    with Node("--maxclients", "100", "--maxmemory-policy", policy,
              memory=210 + 30 * shape().data_lcores), Connection((NODE_IP, PORT), 60) as client:
        yield client


def counted_write(client, *commands):
    """Run the commands in a transaction that also counts itself. Return the reply to EXEC."""
    client.send(("MULTI",), ("INCR", "count"), *commands, ("EXEC",))
    return [client.receive() for _ in range(len(commands) + 3)][-1]


def is_whole(reply):
    return isinstance(reply, list) and not any(isinstance(part, Refusal) for part in reply)


def is_settled(client):
    def state():
        info = fields(client.call("INFO"))
        return info["active_defrag_running"], info["evicted_keys"], info["mem_overdraft_used"]

    before = state()
    return before[0] == "0" and not became(lambda: state() != before, 1)


LONG_WRITES = (
    lambda key: [("SETRANGE", key, 3 * MB, "x")],
    lambda key: [("SETBIT", key, 8 * 3 * MB, 1)],
    lambda key: [("BITFIELD", key, "GET", "u8", 0, "SET", "u32", f"#{3 * MB // 4}", 1)],
    lambda key: [("APPEND", key, 1000 * VALUE)] * 2,
    lambda key: [("SET", f"{key}:{i}", 700 * VALUE) for i in range(4)],
    lambda key: [("RPUSH", key, *[VALUE] * 100)] * 20,
    lambda key: [("EVAL", "return redis.call('set', KEYS[1], ARGV[1])", 1, key, 2000 * VALUE)],
)


@pytest.mark.shapes("three")
def test_a_transaction_that_does_not_fit_is_refused_whole():
    with small_node("noeviction") as client:
        reply = counted_write(client, ("SETRANGE", "long", 400 * MB, "x"))
        assert isinstance(reply, Refusal) and reply.kind == "EXECABORT" and "OOM" in str(reply)
        assert client.call("DBSIZE") == 0
        assert is_whole(counted_write(client, *[("SETBIT", "bits", 8 * 3 * MB, 1)] * 500))


@pytest.mark.long
@pytest.mark.shapes("three")
def test_transactions_stay_whole_where_all_holes_are_too_short():
    with small_node("noeviction") as client:
        fill(client, 100 * VALUE)
        client.call("DEL", *sorted(client.call("KEYS", "*"))[::2])
        replies = [counted_write(client, *LONG_WRITES[i % len(LONG_WRITES)](f"new:{i}"))
                   for i in range(70)]
        refused = [reply for reply in replies if not is_whole(reply)]
        assert refused and all(isinstance(reply, Refusal) for reply in refused), refused
        assert int(client.call("GET", "count") or 0) == len(replies) - len(refused)


@pytest.mark.long
@pytest.mark.shapes("three")
def test_a_full_cache_evicts_for_long_values_and_transactions():
    with small_node("allkeys-lru") as client:
        size = fill(client, 10 * VALUE) * 10 * len(VALUE)
        for i in range(2 * len(LONG_WRITES)):
            reply = counted_write(client, *LONG_WRITES[i % len(LONG_WRITES)](f"new:{i}"))
            assert is_whole(reply), (i, reply)
        script = "#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], ARGV[1])"
        for i in range(10):
            assert client.call("EVAL", script, 1, f"allowed:{i}", 2000 * VALUE) == b"OK"
        for i in range(10):
            assert client.call("SET", f"long:{i}", b"x" * (size // 16)) == b"OK"
        # As in Redis, keys are evicted for a write after it.
        wait_until(lambda: is_settled(client), "eviction has caught up", 60)
        keys = client.call("DBSIZE")
        with pytest.raises(Refusal, match="OOM"):
            client.call("SETRANGE", "too long", 400 * MB, "x")
        assert client.call("SET", "short", 1) == b"OK" and client.call("DBSIZE") >= keys - 2


@pytest.mark.shapes("three")
def test_few_keys_with_a_ttl_are_found_in_a_large_slot():
    with Node("--maxmemory-policy", "volatile-lru") as node:
        r = node.redis()
        r.eval("for i = 1, 50000 do redis.call('set', '{tag}' .. i, i) end", 0)
        for i in range(5):
            r.set(f"{{tag}}expires{i}", VALUE, ex=10000)
        r.config_set("maxmemory", 1)
        wait_until(lambda: r.info("stats")["evicted_keys"] == 5, "the keys with a TTL are evicted")
        assert r.dbsize() == 50000


@pytest.mark.shapes("three")
def test_a_full_node_still_watches_blocks_and_migrates(tmp_path):
    """One script uses up the memory, since only its first write can be refused in advance."""
    script = """for _, size in ipairs({100000, 4000, 500, 200, 100, 80, 64, 48, 32, 16, 1}) do
                    local value, i = string.rep('x', size), 0
                    repeat i = i + 1 until redis.pcall('set', size .. ':' .. i, value).err
                end"""
    with small_node("noeviction") as client, \
            RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP,
                        "--protected-mode", "no") as stock:
        client.call("EVAL", script, 0)
        with pytest.raises(Refusal, match="OOM"):
            client.call("SET", "one", "more")
        assert client.call("WATCH", *range(2000)) == b"OK"
        assert client.call("BLPOP", "queue", 0.01) == []
        port = stock.config_get("port")["port"]
        assert client.call("MIGRATE", KERNEL_IP, port, "100000:1", 0, 20000) == b"OK"
        assert stock.strlen("100000:1") == 100000
