"""Memory is checked before EXEC, and not again for a script inside the transaction.

The replies are those of Redis 7.0.15, Redis 8.8 and Valkey 9.1.
"""
import pytest

from lab import NODE_IP, PORT, Connection, Node, fields

MB = 1 << 20


@pytest.mark.parametrize("policy", ["allkeys-random", "noeviction"])
def test_a_script_in_a_transaction_neither_evicts_nor_is_refused(policy):
    keys = [f"k{i}" for i in range(8)]
    commands = [("MULTI",), *(("SETRANGE", key, MB, "x") for key in keys),
                ("EVAL", "return redis.call('set', 'b', 1)", 0), ("EXISTS", *keys), ("EXEC",)]
    with Node("--maxmemory-policy", policy), Connection((NODE_IP, PORT), 60) as client:
        used = int(fields(client.call("INFO"))["used_memory"])
        client.call("CONFIG", "SET", "maxmemory", used + 3 * MB)
        client.send(*commands)
        replies = [client.receive() for _ in commands]
        assert replies[-1][-2:] == [b"OK", len(keys)]
