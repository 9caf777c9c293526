"""Expired data is freed as fast as clients add it, whatever else the node holds. Valkey 9.1 passes
the same steps."""
import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, fields, wait_until

KEYS, BATCH = 1000000, 10000
# Their TTLs are spread over a minute, so that nearly every slot always has a key that is due.
FILL = ("for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do "
        "redis.call('SET', 'key:' .. i, 'v', 'PX', 1000 + i % 60000) end")


def number(client, name):
    return int(fields(client.call("INFO"))[name])


def fill_cache(client):
    for first in range(0, KEYS, BATCH):
        client.call("EVAL", FILL, 0, first, BATCH)


def add_fields(client, first, count, value, ttl_ms):
    pairs = (word for n in range(first, first + count) for word in (n, value))
    client.call("HSETEX", "hash", "PX", ttl_ms, "FIELDS", count, *pairs)


@pytest.mark.shapes("two")
def test_a_busy_cache_frees_the_expired_fields_of_a_large_hash():
    with Node(), Connection((NODE_IP, PORT), 60) as client:
        fill_cache(client)
        for first in range(0, 100000, 1000):
            add_fields(client, first, 1000, "v", 500)
        wait_until(lambda: number(client, "expired_fields") == 100000,
                   lambda: f"all fields are freed, not {number(client, 'expired_fields')}", 20)
        assert client.call("DBSIZE") > KEYS // 10, "the cache is still busy"


@pytest.mark.shapes("two")
def test_a_busy_cache_evicts_no_key_to_keep_expired_fields():
    """40 MB of fields pass through 15 MB of free memory. The node's own clock spaces the writes, to
    at most 5,000 fields a second."""
    with Node("--maxmemory-policy", "allkeys-lru"), Connection((NODE_IP, PORT), 60) as client:
        fill_cache(client)
        client.call("CONFIG", "SET", "maxmemory", number(client, "used_memory") + 15 * 2**20)
        for first in range(0, 40000, 100):
            add_fields(client, first, 100, "v" * 1000, 200)
            client.call("BLPOP", "nothing", 0.02)
        assert number(client, "evicted_keys") == 0


@pytest.mark.shapes("two")
def test_a_writable_replica_frees_the_keys_that_its_clients_gave_a_ttl():
    with Node("--replica-read-only", "no"), Connection((NODE_IP, PORT), 60) as client:
        client.call("SET", "copied", 1)
        client.call("REPLICAOF", KERNEL_IP, 1)
        for first in range(0, 100000, 1000):
            client.call("MSETEX", 1000, *(word for n in range(first, first + 1000) for word in (n, "v")), "PX", 100)
        wait_until(lambda: client.call("DBSIZE") == 1, lambda: f"one key is left, not {client.call('DBSIZE')}", 20)
