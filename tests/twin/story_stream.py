"""What a primary sends to its replicas: everything that changed, nothing else, whatever its size."""
from twin import check, padded, same_data, story, wait_until

MEGABYTE = 1000000


def syncs(node):
    info = node.info()
    return {field: info[field] for field in ("master_replid", "sync_full", "connected_slaves")}


def goes_on(primary, *replicas, then):
    """What then() does reaches the replicas over the links that they have."""
    same_data(primary, *replicas)
    before = syncs(primary)
    then()
    same_data(primary, *replicas)
    check(syncs(primary) == before, f"the links broke: {before} became {syncs(primary)}")


@story("X A B", quick=True)
def a_large_value_reaches_replicas(x, a, b):
    """One SET of 9 MB is as good as any other for the two replicas."""
    goes_on(x, a, b, then=lambda: x.ask("SET", "big", padded("", 9 * MEGABYTE)))
    check(int(a.info("used_memory")) > 9 * MEGABYTE, "A has it")


@story("X A")
def large_values_in_one_transaction_reach_replicas(x, a):
    """MULTI, two values of 5 MB, EXEC."""
    def transaction():
        with x.connect() as link:
            link.send(("MULTI",), ("SET", "{t}a", padded("", 5 * MEGABYTE)), ("SET", "{t}b", padded("", 5 * MEGABYTE)), ("EXEC",))
            check([link.receive() for _ in range(4)][3] == [b"OK", b"OK"], "EXEC answers")
    goes_on(x, a, then=transaction)


@story("X A")
def many_members_removed_at_once_reach_replicas(x, a):
    """A range of 250 000 members of a sorted set, and as many members of a set by SPOP."""
    for first in range(0, 250000, 5000):
        members = [f"a rather long member number {n}" for n in range(first, first + 5000)]
        x.pipeline([("ZADD", "z", *(word for member in members for word in (1, member))), ("SADD", "s", *members)])
    goes_on(x, a, then=lambda: x.ask("ZREMRANGEBYSCORE", "z", "-inf", "+inf"))
    goes_on(x, a, then=lambda: x.ask("SPOP", "s", 250000))
    check(a.ask("DBSIZE") == 0, "A is empty")


@story("X1 A X2", quick=True)
def a_typing_error_is_not_sent_to_replicas(x, a, x2):
    """FLUSHALL nonsense, and transactions in which a command fails: replicas hear nothing of them and go on."""
    keys = [x.key("text", n) for n in range(12)]
    x.pipeline([("SET", key, "no number") for key in keys])

    def mistakes():
        check(x.says("FLUSHALL", "nonsense").startswith("ERR"), "a typing error")
        for key in keys:
            with x.connect() as link:
                link.send(("MULTI",), ("INCR", key), ("PUBLISH", "news", "x"), ("EXEC",))
                check(str([link.receive() for _ in range(4)][3][0]).startswith("ERR"), "INCR of a text fails")
        x.ask("SET", "after", 1)
    goes_on(x, a, x2, then=mistakes)


@story("X A", quick=True)
def a_list_stays_a_list_at_replicas(x, a):
    """SET NX, GETSET, GETDEL and INCRBYFLOAT at lists, in transactions that ask for DBSIZE, too: refused, so nothing changes anywhere."""
    for n, words in enumerate((("SET", "x", "NX"), ("GETSET", "x"), ("GETDEL",), ("INCRBYFLOAT", 1))):
        key = x.key("list", n)
        x.ask("RPUSH", key, "a", "b", "c")
        with x.connect() as link:
            link.send(("MULTI",), (words[0], key, *words[1:]), ("DBSIZE",), ("EXEC",))
            check([link.receive() for _ in range(4)][3][1] == n + 1, "the transaction ran")
    same_data(x, a)
    with a.connect() as link:
        link.call("READONLY")
        for n in range(4):
            check(link.call("TYPE", x.key("list", n)) == b"list", f"list {n} is of type {link.call('TYPE', x.key('list', n))}")


@story("X A")
def a_blocking_pop_in_a_transaction_harms_no_replica(x, a):
    """MULTI, BLPOP of a key that is not there, DBSIZE, EXEC."""
    def transaction():
        with x.connect() as link:
            link.send(("MULTI",), ("BLPOP", "nokey", 1), ("DBSIZE",), ("EXEC",))
            check([link.receive() for _ in range(4)][3][1] == 0, "EXEC answers")
        x.ask("SET", "after", 1)
    goes_on(x, a, then=transaction)


@story("X A")
def memory_of_a_large_write_is_given_back(x, a):
    """A value of 7 MB is written and deleted. After some ordinary writes the node uses what it used before."""
    x.write(2000, size=1000)
    same_data(x, a)
    before = x.memory()
    x.ask("SET", "big", padded("", 7 * MEGABYTE))
    x.ask("DEL", "big")
    x.write(2000, size=1000)
    same_data(x, a)
    wait_until(lambda: x.memory() < before + 2 * MEGABYTE, "its memory is given back", 5)
