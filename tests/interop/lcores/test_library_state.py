"""A function library has one state on all data lcores, as on a stock server."""
import concurrent.futures
import contextlib

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, Refusal, fields, wait_until
from lab.lcores import one_connection_to_each_lcore

pytestmark = [pytest.mark.shapes("three"), pytest.mark.asan]

MB = 1 << 20
CALLS = 300
LIBRARY = """#!lua name=state
local count, kept = 0, {}
local function next_number() count = count + 1 return count end
redis.register_function('next', next_number)
redis.register_function('store', function(keys) return redis.call('RPUSH', keys[1], next_number()) end)
redis.register_function{function_name = 'count', callback = function() return count end, flags = {'no-writes'}}
redis.register_function('proven', function(keys) return redis.call('INCR', keys[1]) end)
redis.register_function('keep', function(_, args)
    kept = {}
    for i = 1, args[1] do kept[i] = string.rep('x', 1024) .. i end
    return #kept
end)
"""


@pytest.fixture
def clients():
    """Yields one client for each data lcore, and at least two."""
    with Node() as node, contextlib.ExitStack() as stack:
        found = one_connection_to_each_lcore(node.redis(), stack)
        yield found + [stack.enter_context(Connection((NODE_IP, PORT), 60))] * (len(found) == 1)


def count_in_turn(clients):
    seen = []
    for load in (("LOAD", LIBRARY), ("LOAD", "REPLACE", LIBRARY), ("FLUSH",), ("LOAD", LIBRARY)):
        clients[-1].call("FUNCTION", *load)
        for n in range(16 * (load != ("FLUSH",))):
            client, other = clients[n % len(clients)], clients[(n + 1) % len(clients)]
            client.send(("MULTI",), ("FCALL", "next", 0), ("FCALL", "proven", 1, "n"), ("EXEC",))
            seen += [[client.receive() for _ in range(4)], other.call("FCALL", "next", 0), client.call("FCALL_RO", "count", 0)]
    return seen


def count_at_once(client):
    client.send(*[("FCALL", name, 1, key) for _ in range(CALLS) for name, key in (("store", "list"), ("proven", id(client)))])
    return [client.receive() for _ in range(2 * CALLS)][1::2]


def memory(client, name):
    return int(fields(client.call("INFO", "memory"))[name])


def test_a_library_has_one_state(clients, tmp_path):
    with RedisServer(str(tmp_path)) as stock:
        where = stock.connection_pool.connection_kwargs
        with Connection((where["host"], where["port"]), 60) as client:
            assert count_in_turn(clients) == count_in_turn([client])

    first, last = clients[0], clients[-1]
    first.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert list(pool.map(count_at_once, clients)) == [list(range(1, CALLS + 1))] * len(clients)
    assert list(map(int, first.call("LRANGE", "list", 0, -1))) == list(range(1, CALLS * len(clients) + 1))

    # What one lcore has allocated, another frees. None of it counts towards maxmemory.
    before = memory(first, "used_memory")
    first.call("CONFIG", "SET", "maxmemory", before + 8 * MB)
    for _ in range(3):
        assert first.call("FCALL", "keep", 0, 20000) == 20000
        assert 20 * MB < memory(last, "used_memory_vm_functions") < 64 * MB
        assert [client.call("SET", "k", "v") for client in clients] == [b"OK"] * len(clients)
        last.call("FUNCTION", "FLUSH")
        assert memory(first, "used_memory_vm_functions") == 0
        wait_until(lambda: abs(memory(first, "used_memory") - before) < 2 * MB, "the library's memory is freed")
        last.call("FUNCTION", "LOAD", LIBRARY)


def test_an_error_with_metamethods_is_a_reply(clients):
    """Stock servers crash at the first of these. The client must get one error, and stay connected."""
    client = clients[0]
    for action in ("error('x')", "redis.call('SET', 'late', 1)", "while true do end"):
        value = f"setmetatable({{}}, {{__index = function() {action} end}})"
        client.call("FUNCTION", "LOAD", "REPLACE", f"#!lua name=odd\nredis.register_function('f', function() error({value}) end)")
        for words in (("EVAL", f"error({value})", 0), ("FCALL", "f", 0)):
            with pytest.raises(Refusal, match="^ERR unknown error script"):
                client.call(*words)
        assert client.call("EVAL", f"return {value}", 0) == []
        assert client.call("EXISTS", "late") == 0
    for body in ("error(setmetatable({}, {__newindex = function() error('x') end}))", "error(redis)", "error(_G)"):
        with pytest.raises(Refusal):
            client.call("EVAL", body, 0)
        with pytest.raises(Refusal):
            client.call("FUNCTION", "LOAD", f"#!lua name=fails\n{body}")
        assert client.call("PING") == b"PONG"
