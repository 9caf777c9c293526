"""A write that was admitted runs to its end, and what a node has accepted it can load.

Stock servers do both, because they let a command exceed maxmemory. The scenarios that take the
fixture full run on Valkey too.
"""
import contextlib
import pathlib
import re
import signal
import time

import pytest
import redis

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, aof, say, shape, wait_until

pytestmark = pytest.mark.shapes("three")

MB = 1 << 20
MEMBERS = 80000  # of 200 bytes: several times the pages that a full node has left
MEMBER = "string.format('%099d', i):rep(2)"


def small_node(*options):
    return Node("--maxclients", "100", "--rx-mbufs", "4096", "--enable-debug-command", "yes",
                "--rdbcompression", "no", *options, memory=150 + 30 * shape().data_lcores)


def repeat(r, count, arguments):
    r.eval(f"for i = 1, {count} do redis.call({arguments}) end", 0)


def until_refused(write):
    """Returns how many calls of write(number) were accepted."""
    for number in range(5000):
        try:
            write(number)
        except redis.ResponseError as error:
            assert "OOM" in str(error) or "used memory" in str(error)
            return number
    pytest.fail("memory did not end")


def fill(r):
    return until_refused(lambda n: repeat(r, 50, f"'set', '{n}:' .. i, ('x'):rep(10000)"))


def overdrawn(r):
    return r.info("memory")["mem_overdraft_used"]


def await_snapshot(r):
    wait_until(lambda: r.info("persistence")["rdb_bgsave_in_progress"], "the snapshot begins")


def hold_snapshot(r):
    r.config_set("rdb-key-save-delay", 100000)
    r.bgsave()
    await_snapshot(r)


@pytest.fixture(params=["pollis", pytest.param("valkey-9.1", marks=pytest.mark.long)])
def full(request, tmp_path):
    """A client of a server with about 100 MB for keys."""
    if request.param == "pollis":
        with small_node() as node:
            yield node.redis()
        return
    with RedisServer(str(tmp_path), "--maxmemory", "100mb", version=request.param) as r:
        yield r
        say(r, "BGSAVE CANCEL")


def test_removals_during_a_snapshot_are_whole(full):
    repeat(full, MEMBERS, f"'rpush', 'list', 'x', {MEMBER}")
    repeat(full, MEMBERS, f"'sadd', 'set', {MEMBER}")
    fill(full)
    hold_snapshot(full)
    assert full.lrem("list", 0, "x") == MEMBERS == full.llen("list")
    assert len(set(full.spop("set", MEMBERS // 2))) == MEMBERS // 2 == full.scard("set")


def test_a_transaction_that_computes_more_than_is_free_loses_nothing(full):
    for name in "ab":
        repeat(full, MEMBERS, f"'sadd', '{name}', '{name}' .. {MEMBER}")
    fill(full)
    for batch in range(12):
        repeat(full, 50, f"'del', '{batch}:' .. i")
    wait_until(lambda: full.set("room", 1), "a write is accepted", tolerate=(redis.ResponseError,))
    assert full.pipeline().sunionstore("all", "a", "b").delete("a", "b").execute() == [2 * MEMBERS, 2]


@pytest.mark.long
def test_a_full_server_delivers_a_whole_stream_to_a_group(full):
    entries = 2 * MEMBERS
    full.xgroup_create("jobs", "workers", "0", mkstream=True)
    repeat(full, entries, "'xadd', 'jobs', '*', 'f', i")
    fill(full)
    read = "return #redis.call('xreadgroup', 'group', 'workers', 'one', 'streams', 'jobs', '>')[1][2]"
    assert full.eval(read, 0) == entries == full.xpending("jobs", "workers")["pending"]


GREEDY = {
    "long strings": "'set', i, ('x'):rep(5000)",
    "short strings": "'set', i, ('x'):rep(900)",
    "lists": "'rpush', i % 500, ('x'):rep(1000)",
    "hashes": "'hset', i % 50000, i, ('x'):rep(200)",
    "sorted sets": f"'zadd', i % 4, i, {MEMBER}",
}


@pytest.mark.parametrize("values", [name if name == "long strings" else pytest.param(name, marks=pytest.mark.long)
                                    for name in GREEDY])
def test_a_node_without_overdraft_left_saves_restarts_and_deletes(values):
    with small_node("--save", "3600 1", "--rdbcompression", "yes", "--memory-overdraft", "32mb") as node:
        r = node.redis(60)
        for db in range(1, 16):
            node.redis(db=db).set("key", 1)
        assert until_refused(lambda _: repeat(r, 10000000, GREEDY[values])) == 0
        hold_snapshot(r)
        assert r.delete(1) == 1
        say(r, "BGSAVE CANCEL")
        r.config_set("rdb-key-save-delay", 0)
        wait_until(lambda: not aof.persistence(r)["rdb_bgsave_in_progress"], "the snapshot ends")
        assert aof.persistence(r)["rdb_last_bgsave_status"] == "ok" and r.save() and r.delete(2) == 1
        keys = r.dbsize()
        r.shutdown()
        assert node.process.wait(60) == 0
        node.start()
        r = node.redis(60)
        assert r.dbsize() == keys and r.save() and r.flushall()


def ordinary_memory(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) * 1024


@pytest.mark.long
def test_overdrawn_data_returns_and_its_pages_go_to_the_kernel():
    with small_node() as node:
        r, before = node.redis(), ordinary_memory(node)
        values = (r.info("memory")["mem_capacity"] + 40 * MB) // 10240
        repeat(r, values, "'set', i, ('x'):rep(10000)")
        assert overdrawn(r) > 30 * MB and ordinary_memory(node) > before + 30 * MB
        assert until_refused(lambda _: r.set("one", "more")) == 0
        repeat(r, values // 2, "'del', i")
        digest = r.execute_command("DEBUG", "DIGEST")
        wait_until(lambda: overdrawn(r) < MB, lambda: f"{overdrawn(r)} bytes return")
        wait_until(lambda: ordinary_memory(node) < before + 20 * MB, "the pages are purged")
        assert r.execute_command("DEBUG", "DIGEST") == digest and r.set("one", "more")


def test_a_long_value_gets_its_range_after_the_reply():
    with small_node() as node:
        r = node.redis()
        for batch in range(0, fill(r), 2):
            repeat(r, 50, f"'del', '{batch}:' .. i")
        _, memory = r.pipeline().setrange("long", 12 * MB, "x").info("memory").execute()
        assert memory["mem_overdraft_used"] > 12 * MB and r.set("one", "more")
        wait_until(lambda: overdrawn(r) < MB, "the value returns", 60)
        assert r.get("long") == bytes(12 * MB) + b"x"


@pytest.mark.long
def test_a_stalled_full_sync_takes_no_memory_from_overwrites():
    with small_node("--client-output-buffer-limit", "replica 0 0 0") as node, \
            Connection((NODE_IP, PORT), 20) as replica:
        r = node.redis()
        limit = r.info("memory")["mem_capacity"] * 9 // 10
        r.config_set("maxmemory", limit)
        batches = limit * 8 // 10 // (500 * 1024)
        has_overdrawn = False
        for letter in "ab":
            for batch in range(batches):
                repeat(r, 500, f"'set', '{batch}:' .. i, ('{letter}'):rep(960)")
                has_overdrawn |= overdrawn(r) > 0 and r.info("persistence")["rdb_bgsave_in_progress"] == 1
            if letter == "a":
                replica.call("REPLCONF", "capa", "eof")
                replica.send(("PSYNC", "?", "-1"))  # it never reads
                await_snapshot(r)
        assert has_overdrawn and r.info("persistence")["snapshots_given_up"] == 1


@pytest.mark.long
def test_a_replica_follows_a_write_that_exceeds_the_overdraft(tmp_path):
    with small_node("--memory-overdraft", "1mb") as node, \
            RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP) as replica:
        r = node.redis()
        replica.execute_command("REPLICAOF", NODE_IP, PORT)
        aof.await_link(r, replica)
        repeat(r, MEMBERS, f"'rpush', 'list', 'x', {MEMBER}")
        fill(r)
        hold_snapshot(r)
        assert until_refused(lambda _: r.lrem("list", 0, "x")) == 0
        r.config_set("rdb-key-save-delay", 0)
        say(r, "BGSAVE CANCEL")
        assert MEMBERS < r.llen("list") < 2 * MEMBERS
        wait_until(lambda: replica.llen("list") == r.llen("list"), "the lists are equal", 60)


def copies_of(count, arguments):
    def write(r, number):
        if number == 0:
            repeat(r, count, arguments)
        r.copy("key", number)
    return write


def test_a_copy_counts_at_its_full_size(full):
    assert 5 < until_refused(lambda number: copies_of(2000, "'rpush', 'key', ('x'):rep(5000)")(full, number)) < 20


def batches_of(count, arguments):
    return lambda r, number: repeat(r, count, arguments.replace("N", str(number)))


WAYS_TO_FILL = {
    "copies of a hash": copies_of(MEMBERS, f"'hset', 'key', i, {MEMBER}"),
    "copies of a string": copies_of(1, "'setrange', 'key', 9000000, 'x'"),
    "copies of a zset": copies_of(MEMBERS // 4, f"'zadd', 'key', i, {MEMBER}"),
    "copies of a stream": copies_of(MEMBERS, f"'xadd', 'key', '*', 'f', {MEMBER}"),
    "copies of long elements": copies_of(2000, "'rpush', 'key', ('x'):rep(5000)"),
    "short strings": batches_of(5000, f"'set', 'N:' .. i, {MEMBER}, 'ex', 10000"),
    "one hash tag": batches_of(5000, f"'set', '{{tag}}N:' .. i, {MEMBER}"),
    "one growing string": batches_of(1, "'append', 'key', ('x'):rep(500000)"),
    "one set": batches_of(5000, f"'sadd', 'key', 'N' .. {MEMBER}"),
    "scripts beyond the capacity": batches_of(4000, "'set', 'N:' .. i, ('x'):rep(10000)"),
}


@pytest.mark.long
@pytest.mark.parametrize("way", WAYS_TO_FILL)
def test_a_node_loads_all_that_it_has_accepted(way):
    with small_node() as node:
        r = node.redis(60)
        assert until_refused(lambda number: WAYS_TO_FILL[way](r, number)) > 1
        digest = r.execute_command("DEBUG", "DIGEST")
        r.save()
        node.kill(signal.SIGTERM)
        node.start()
        assert node.redis(60).execute_command("DEBUG", "DIGEST") == digest


def test_a_maxmemory_above_the_capacity_is_logged():
    with small_node("--maxmemory", "1gb") as node:
        capacity = node.redis().info("memory")["mem_capacity"]
        warning = f"maxmemory is %d MB, but the node has only {capacity // MB} MB"
        wait_until(lambda: warning % 1024 in node.log(), "the start warns")
        node.redis().config_set("maxmemory", "2gb")
        wait_until(lambda: warning % 2048 in node.log(), "CONFIG SET warns")
        assert node.log().count("but the node has only") == 2


def clients_that_do_not_read(r, connections, count):
    """Each asks for a reply of 12 MB."""
    address = tuple(map(r.connection_pool.connection_kwargs.get, ("host", "port")))
    for _ in range(count):
        connections.enter_context(Connection(address, 20)).send(("LRANGE", "list", 0, -1))
    wait_until(lambda: r.info("commandstats").get("cmdstat_lrange", {}).get("calls") == count, "all ask")


@pytest.mark.parametrize("limit", ["10mb", pytest.param("15%", marks=pytest.mark.long)])
def test_maxmemory_clients_evicts_clients_and_not_keys(full, limit):
    repeat(full, 6000, "'rpush', 'list', ('x'):rep(2000)")
    repeat(full, 30000, "'set', i, ('x'):rep(960)")
    say(full, f"CONFIG SET maxmemory 60mb maxmemory-policy allkeys-lru maxmemory-clients {limit}")
    with contextlib.ExitStack() as connections:
        clients_that_do_not_read(full, connections, 30)
        assert full.set("new", 1) and full.dbsize() >= 25000
        wait_until(lambda: full.info("stats")["evicted_clients"] >= 29, "the clients are evicted")


@pytest.mark.long
def test_clients_that_do_not_read_do_not_stop_writes():
    with small_node() as node, contextlib.ExitStack() as connections:
        r = node.redis()
        repeat(r, 6000, "'rpush', 'list', ('x'):rep(2000)")
        clients_that_do_not_read(r, connections, 30)
        wait_until(lambda: r.info("stats")["evicted_clients"] > 0 and r.set("new", "x" * MB),
                   "a write is accepted", tolerate=(redis.ResponseError,))


def leave_unread(r, connections, elements, *more):
    """Returns a new connection that has asked for so many elements of the list."""
    r.config_resetstat()
    link = connections.enter_context(Connection((NODE_IP, PORT), 20))
    link.send(("LRANGE", "list", 1, elements), *more)
    wait_until(lambda: "cmdstat_lrange" in r.info("commandstats"), "it asks", every=0.005)
    return link


@pytest.mark.parametrize("more", [(), (("BLPOP", "nothing", 0),)], ids=["idle", "blocked"])
def test_unread_replies_make_room_for_a_large_write(more):
    with small_node() as node, contextlib.ExitStack() as connections:
        r = node.redis()
        repeat(r, 3000, "'rpush', 'list', ('x'):rep(2000)")
        capacity = r.info("memory")["mem_capacity"]
        while r.info("memory")["used_memory"] < capacity * 0.7:
            leave_unread(r, connections, 3000, *more)
        assert r.info("stats")["evicted_clients"] == 0
        wait_until(lambda: r.setrange("long", capacity * 6 // 10, "x"), "the write is accepted", 10,
                   tolerate=(redis.ResponseError,))


def test_unread_replies_leave_room_for_the_requests_of_others():
    with small_node() as node, contextlib.ExitStack() as connections:
        r, links = node.redis(), []
        repeat(r, 6000, "'rpush', 'list', ('x'):rep(2000)")
        for elements in [6000] * 25 + [1500] * 15 + [300] * 30:
            links.append(leave_unread(r, connections, elements))
            for link in links:
                with contextlib.suppress(OSError):
                    link.socket.send(b" ")  # it is active, and so is not evicted
        assert overdrawn(r) > 0
        with Connection((NODE_IP, PORT), 20) as other:
            assert other.call("LPOS", "list", "x" * MB) is None


def test_empty_databases_do_not_fill_a_cache():
    with small_node("--databases", "64", "--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru"), \
            Connection((NODE_IP, PORT), 20) as link:
        for number in range(64):
            link.call("SELECT", number)
            link.call("SET", "key", 1)
        assert link.call("INFO", "keyspace").count(b"keys=1") > 10


def keys_lost_by_cache(syncs):
    with small_node("--client-output-buffer-limit", "replica 0 0 0") as node, \
            Connection((NODE_IP, PORT), 20) as replica:
        r = node.redis()
        limit = r.info("memory")["mem_capacity"] * 9 // 10
        say(r, f"CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru")
        batches = limit // (500 * 1024)
        for batch in range(batches * 3 // 2):
            repeat(r, 500, f"'set', '{batch}:' .. i, ('x'):rep(960)")
            if syncs and batch == batches * 8 // 10:
                replica.call("REPLCONF", "capa", "eof")
                replica.send(("PSYNC", "?", "-1"))  # it never reads
                await_snapshot(r)
        assert r.info("persistence")["snapshots_given_up"] == syncs  # it has used its whole allowance
        return r.info("stats")["evicted_keys"]


@pytest.mark.long
def test_a_stalled_full_sync_costs_a_cache_few_keys():
    assert keys_lost_by_cache(syncs=True) <= 1.05 * keys_lost_by_cache(syncs=False)


@pytest.mark.long
def test_a_replica_that_its_primary_outgrows_keeps_its_keys(tmp_path):
    with small_node() as node:
        server = RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no",
                             "--repl-diskless-sync-delay", "0",
                             "--client-output-buffer-limit", "replica 0 0 0")
        with server as primary:
            r = node.redis()
            r.replicaof(KERNEL_IP, server.port)
            aof.await_link(primary, r)
            for batch in range(5 * r.info("memory")["mem_capacity"] // (2 * MB)):
                repeat(primary, 100, f"'set', '{batch}:' .. i, ('x'):rep(10000)")
            wait_until(lambda: node.log().count("The old keys are kept") == 2, "two syncs fail", 60)
            assert r.dbsize() > 10000 and primary.info("stats")["sync_full"] == 3
            primary.flushall()
            primary.set("key", 1)
            wait_until(lambda: r.dbsize() == 1, "the replica follows again", 60)


@pytest.mark.long
def test_a_slow_upload_to_a_full_cache_is_not_evicted():
    with small_node() as node, Connection((NODE_IP, PORT), 20) as link:
        fill(node.redis())
        node.redis().config_set("maxmemory-policy", "allkeys-lru")
        link.socket.sendall(b"*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$%d\r\n" % (20 * MB))
        for number in range(40):
            link.socket.sendall(b"x" * (MB // 2))
            repeat(node.redis(), 50, f"'set', 'more{number}:' .. i, ('x'):rep(10000)")
            time.sleep(0.1)
        link.socket.sendall(b"\r\n")
        assert link.receive() == b"OK"
