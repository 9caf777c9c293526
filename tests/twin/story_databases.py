"""Primaries that use databases other than 0."""
from twin import check, same_data, stays, story


def in_database(node, number, *commands):
    with node.connect() as link:
        link.call("SELECT", number)
        return [link.call(*command) for command in commands]


@story("A B", spare="X", cluster=False, quick=True)
def writes_of_database_2_do_not_reach_database_0(a, b, x):
    """X syncs from B while A's stream is in database 2, which only B's snapshot says."""
    a.ask("SET", "k", "zero")
    in_database(a, 2, ("SET", "t", 1), ("DEL", "t"))
    same_data(a, b)
    x.replicate(b)
    in_database(a, 2, ("FLUSHDB",), ("SET", "k", "two"))
    same_data(a, b)
    stays(lambda: x.ask("GET", "k") == "zero", "X keeps the key of database 0", 1)


@story("A X", cluster=False)
def publish_from_database_1_needs_no_full_sync(a, x):
    """A client of database 1 publishes, and another one writes to database 0."""
    syncs = a.info("sync_full")
    with x.connect() as subscriber:
        subscriber.call("SUBSCRIBE", "news")
        in_database(a, 1, ("PUBLISH", "news", "one"))
        a.ask("SET", "k", "v")
        same_data(a, x)
        check(a.info("sync_full") == syncs, "X needed a full sync")
        check(subscriber.receive()[2] == b"one", "the message arrives")


@story("A X", spare="S", cluster=False)
def a_promoted_replica_selects_database_0_again(a, x, s):
    """S syncs from X while A's stream is in database 1. Then X is promoted, and writes."""
    in_database(a, 1, ("PUBLISH", "news", "one"))
    same_data(a, x)
    s.replicate(x)
    x.ask("REPLICAOF", "NO", "ONE")
    x.ask("SET", "k", "v")
    same_data(x, s)
    check(s.ask("GET", "k") == "v", "S has the key in database 0")


@story("A X", cluster=False)
def a_replica_follows_swapdb(a, x):
    """After SWAPDB 0 1 at A, X has the key in database 1."""
    a.ask("SET", "k", "v")
    same_data(a, x)
    a.ask("SWAPDB", 0, 1)
    same_data(a, x)
    check(in_database(x, 1, ("GET", "k")) == [b"v"], "X has swapped its databases")


@story("X", cluster=False, quick=True)
def flushdb_of_a_client_of_database_1_spares_database_0(x):
    """The client ignores an error of SELECT, as ioredis and phpredis do."""
    x.ask("RPUSH", "queue", "job")
    with x.connect() as link:
        link.send(("SELECT", 1), ("FLUSHDB",))
        link.receive()
        link.receive()
    check(x.ask("LLEN", "queue") == 1, "the queue is gone")
