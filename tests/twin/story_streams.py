"""Streams with consumer groups, wherever their node's data go: to replicas, into files, to other shards."""
from twin import check, same_data, story, wait_until

ENTRIES = 600
CONSUMERS = ("ann", "bob", "eve")
# Times at which somebody read, and what redis-server 7.0 does not tell its replicas: how many entries a group has read.
OF_ONE_NODE = ("seen-time", "active-time", "radix-tree-nodes", "entries-read", "lag")


def plain(items):
    """A reply of XINFO without what is one node's own matter."""
    if not isinstance(items, list):
        return items
    return [plain(item) for item, before in zip(items, [None, *items])
            if item not in OF_ONE_NODE and before not in OF_ONE_NODE]


def contents(node, key):
    """Entries, groups, consumers, and what is pending since when; also at a replica."""
    with node.connect() as link:
        link.call("READONLY")
        reply = link.call("XINFO", "STREAM", key, "FULL", "COUNT", 0)
    return plain(decoded(reply))


def decoded(reply):
    return [decoded(item) for item in reply] if isinstance(reply, list) else reply.decode() if isinstance(reply, bytes) else reply


def same_streams(first, *others, keys):
    same_data(first, *others)
    for key in keys:
        for node in others:
            check(contents(first, key) == contents(node, key), f"{key} is the same at {first} and {node}")


def fill(node, key, first=1):
    """Entries of different shapes in several nodes, some deleted; a group that begins with them, and one behind them."""
    node.pipeline([("XADD", key, f"{first + n}-{n % 7}", "field", n, *(["other", "x" * (n % 90)] if n % 5 else [])) for n in range(ENTRIES)])
    node.ask("XDEL", key, f"{first + 5}-5", f"{first + 40}-5")


def read(node, key, count):
    """Each consumer reads some, acknowledges every second one, and takes over the oldest that is pending. What was read, by ID."""
    found = []
    for name in CONSUMERS:
        reply = node.ask("XREADGROUP", "GROUP", "team", name, "COUNT", count, "STREAMS", key, ">")
        ids = [entry[0] for entry in reply[0][1]] if reply else []
        found += ids
        if ids[::2]:
            check(node.ask("XACK", key, "team", *ids[::2]) == len(ids[::2]), "they are acknowledged")
        node.ask("XAUTOCLAIM", key, "team", name, 0, 0, "COUNT", 1)
    return found


@story("A X, B, C", quick=True)
def consumers_go_on_at_a_new_primary(a, x, b, c):
    """Consumers read at A, then at X, which takes over, then at A again. They are given each entry once, and find what they had pending."""
    key = a.key("stream")
    fill(a, key)
    a.ask("XGROUP", "CREATE", key, "team", 0)
    a.ask("XGROUP", "CREATE", key, "late", "$")
    found = read(a, key, 40)
    same_streams(a, x, keys=[key])
    x.take_over(a)
    found += read(x, key, 50)
    x.ask("XADD", key, "MAXLEN", "~", ENTRIES // 2, "*", "field", "new")
    same_streams(x, a, keys=[key])
    a.take_over(x)
    while more := read(a, key, 100):
        found += more
    same_streams(a, x, keys=[key])
    check(len(found) == len(set(found)), "no entry was given out twice")
    check(len(a.ask("XRANGE", key, "-", "+")) <= len(found) + len(a.ask("XPENDING", key, "team", "-", "+", ENTRIES)), "none was left out")


# A library that a shop has: orders come by a function, and are done by consumers.
ORDERS = """#!lua name=orders
redis.register_function('order', function(keys, args)
  local id = redis.call('xadd', keys[1], '*', 'what', args[1], 'number', redis.call('incr', keys[2]))
  return {id, redis.call('xlen', keys[1])}
end)
redis.register_function('done', function(keys, args)
  redis.call('hincrby', keys[2], args[2], 1)
  return redis.call('xack', keys[1], args[1], args[3])
end)"""


def trade(node, orders, total, done, count):
    """Customers order, and each consumer does half of what it is given. What was given out, by ID."""
    for n in range(count):
        node.ask("FCALL", "order", 2, orders, total, f"thing{n}")
    given = []
    for name in CONSUMERS:
        reply = node.ask("XREADGROUP", "GROUP", "team", name, "COUNT", count // 4, "STREAMS", orders, ">")
        ids = [entry[0] for entry in reply[0][1]]
        given += ids
        for entry in ids[::2]:
            check(node.ask("FCALL", "done", 2, orders, done, "team", name, entry) == 1, f"{name} has done {entry}")
    return given


def finish_pending(node, orders, done):
    """Each consumer asks for what it has not acknowledged, as after a crash, and does it. Returns these IDs."""
    found = []
    for name in CONSUMERS:
        ids = [entry[0] for entry in node.ask("XREADGROUP", "GROUP", "team", name, "STREAMS", orders, 0)[0][1]]
        found += ids
        for entry in ids:
            check(node.ask("FCALL", "done", 2, orders, done, "team", name, entry) == 1, f"{name} has done {entry}")
    return found


def changes_hands(first, second):
    """first leads, then second, then first again: nothing is lost or done twice, and both have the same."""
    orders, total, done = first.key("orders"), first.key("total"), first.key("done")
    first.ask("FUNCTION", "LOAD", ORDERS)
    first.ask("XGROUP", "CREATE", orders, "team", 0, "MKSTREAM")
    given = trade(first, orders, total, done, 40)
    for old, new in ((first, second), (second, first)):
        same_streams(old, new, keys=[orders])
        new.take_over(old)
        check([library[1] for library in new.ask("FUNCTION", "LIST")] == ["orders"], f"{new} has the library")
        given += trade(new, orders, total, done, 40)
    same_streams(first, second, keys=[orders])
    check(len(given) == len(set(given)) == 90, f"each order was given out once: {len(given)}")
    check(first.ask("GET", total) == "120" and first.ask("XPENDING", orders, "team")[0] == 45, "half of them are done")
    check(sorted(finish_pending(first, orders, done)) == sorted(given[1::2]), "consumers find the other half, whichever node gave it out")
    same_streams(first, second, keys=[orders])


@story("A X, B, C", quick=True)
def streams_and_functions_change_hands(a, x, b, c):
    """A shop's orders, with a library that takes them: A leads, then X, then A."""
    changes_hands(a, x)


@story("X A, B, C", quick=True)
def streams_and_functions_change_hands_the_other_way(x, a, b, c):
    """The same, but X leads first."""
    changes_hands(x, a)


@story("X A, B, C", spare="D", config="save 3600 1000000, cluster-node-timeout 8000", quick=True)
def whole_syncs_and_files_bring_streams(x, a, b, c, d):
    """D and A get X's streams by a whole sync, X itself by its file after a restart."""
    keys = [x.key("stream", n) for n in range(4)]
    for key in keys[:2]:
        fill(x, key)
        x.ask("XGROUP", "CREATE", key, "team", 0)
        read(x, key, 30)
    x.ask("XGROUP", "CREATE", keys[2], "team", "7-7", "MKSTREAM")
    x.ask("XADD", keys[3], "MAXLEN", 0, "5-5", "field", "gone")
    before = [contents(x, key) for key in keys]
    d.ask("CLUSTER", "MEET", *x.address)
    wait_until(lambda: d.sees(x)[2] and x.sees(d)[0], "D and X know each other")
    d.replicate(x)
    same_streams(x, a, d, keys=keys)
    x.ask("SAVE")
    x.kill()
    x.start()
    wait_until(lambda: x.serves() and x.says("DBSIZE") == len(keys), "X is back with its keys")
    check([contents(x, key) for key in keys] == before, "X's file had all of its streams")


def move(key, source, target):
    """The slot of that key, as redis-cli --cluster reshard does it."""
    slot = source.ask("CLUSTER", "KEYSLOT", key)
    target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    check(source.ask("MIGRATE", *target.address, "", 0, 5000, "KEYS", key) == "OK", f"{source} sends it")
    for node in (target, source):
        node.ask("CLUSTER", "SETSLOT", slot, "NODE", target.id())


@story("A, X, B", quick=True)
def streams_move_to_another_shard_and_back(a, x, b):
    """A stream with pending entries goes from A to X and back, and its consumers with it."""
    key = a.key("stream")
    fill(a, key)
    a.ask("XGROUP", "CREATE", key, "team", 0)
    found = read(a, key, 40)
    before, digest = contents(a, key), a.ask("DEBUG", "DIGEST-VALUE", key)
    move(key, a, x)
    check(contents(x, key) == before and x.ask("DEBUG", "DIGEST-VALUE", key) == digest, "X has what A had")
    found += read(x, key, 40)
    before = contents(x, key)
    move(key, x, a)
    check(contents(a, key) == before, "A has what X had")
    found += read(a, key, 40)
    check(len(found) == len(set(found)) == 360, "each entry was given out once")


@story("A X, B, C", quick=True)
def readers_wait_for_entries_at_a_replica(a, x, _b, _c):
    """To spare A the work, readers wait at X. Each is given what comes to its stream, alone or in a transaction, and waits for more."""
    streams = [a.key("stream", n) for n in range(40)]
    a.pipeline([("XADD", key, "1-1", "field", "old") for key in streams])
    same_data(a, x)
    readers = [x.connect() for _ in streams]
    for n in (2, 3):
        for link, key in zip(readers, streams):
            link.send(("READONLY",), ("XREAD", "BLOCK", 0, "STREAMS", key, "$"))
        wait_until(lambda: x.info("blocked_clients") == str(len(readers)), "all wait")
        a.pipeline([("MULTI",), ("XADD", streams[0], f"{n}-0", "field", n), ("XADD", streams[0], f"{n}-1", "field", n), ("EXEC",),
                    *(("XADD", key, f"{n}-0", "field", n) for key in streams[1:])])
        for link, key in zip(readers, streams):
            link.receive()
            entries = decoded(link.receive())
            ids = [f"{n}-0", f"{n}-1"] if key == streams[0] else [f"{n}-0"]
            check(entries == [[key, [[entry, ["field", str(n)]] for entry in ids]]], f"a reader is given {entries}")
    for link in readers:
        link.close()
