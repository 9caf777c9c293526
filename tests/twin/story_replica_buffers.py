"""What a primary keeps for replicas that are slow, away for a moment, or still loading: up to client-output-buffer-limit, not the backlog."""
import threading

from clients import Writer
from twin import check, padded, same_data, story, wait_until

MEGABYTE = 1000000


def syncs(node):
    return node.info("master_replid"), node.info("sync_full")


@story("X A", quick=True)
def a_replica_that_stands_still_gets_the_rest(x, a):
    """A is stopped while 40 MB are written, more than any backlog here, and goes on where it was."""
    same_data(x, a)
    before = syncs(x)
    a.freeze()
    written = x.write(800, size=50000)
    a.thaw()
    same_data(x, a)
    check(syncs(x) == before, f"{before} became {syncs(x)}")
    a.must_have(written)


@story("X A B")
def many_clients_write_large_values_at_once(x, a, b):
    """Thirty clients write four values of 1 MB each, all at the same time."""
    same_data(x, a, b)
    before = syncs(x)
    value, answers = padded("", MEGABYTE), []

    def write(n):
        for turn in range(4):
            answers.append(x.ask("SET", x.key("large", n), f"{turn}{value}"))
    clients = [threading.Thread(target=write, args=(n,)) for n in range(30)]
    for client in clients:
        client.start()
    for client in clients:
        client.join(60)
    check(answers == ["OK"] * 120, f"{len(answers)} answers")
    same_data(x, a, b)
    check(syncs(x) == before, f"{before} became {syncs(x)}")


@story("X A B", seconds=120)
def two_replicas_sync_one_after_the_other_under_writes(x, a, b):
    """A and B come back empty while clients write 2 MB/s: each gets one whole sync."""
    x.write(500, size=50000)
    same_data(x, a, b)
    _, full = syncs(x)
    for replica in (a, b):
        replica.kill()
        replica.slow("100mbit")
    client = Writer(x, 2)
    a.start()
    b.start()
    for replica in (a, b):
        wait_until(lambda replica=replica: replica.follows(x), f"{replica.name} follows X", 50)
    client.stop()
    same_data(x, a, b)
    check(int(syncs(x)[1]) <= int(full) + 2, f"{syncs(x)[1]} whole syncs, {full} before")


@story("X A B", cluster=False, config="repl-backlog-size 16kb")
def what_is_kept_for_a_slow_replica_is_backlog_and_used_memory(x, a, b):
    """A is stopped while 40 MB are written. B misses them too, and needs no full sync."""
    same_data(x, a, b)
    x.ask("CONFIG", "SET", "client-output-buffer-limit", "replica 0 0 0")
    before, used = syncs(x), int(x.info("used_memory"))
    b.ask("CONFIG", "SET", "masterauth", "wrong")
    a.freeze()
    x.pipeline([("SET", "k", padded("", MEGABYTE))] * 20)  # more than A's socket takes
    wait_until(lambda: b.offset() == x.offset(), "B has the first half")
    b.ask("CLIENT", "KILL", "TYPE", "master")
    x.pipeline([("SET", "k", padded("", MEGABYTE))] * 20)
    info = x.info()
    for field, least in (("used_memory", used), ("mem_not_counted_for_evict", 0),
                         ("mem_total_replication_buffers", 0), ("repl_backlog_histlen", 0)):
        check(int(info[field]) > least + 20 * MEGABYTE, f"{field} is {info[field]}")
    b.ask("CONFIG", "SET", "masterauth", "")
    same_data(x, b)
    check(syncs(x) == before, f"{before} became {syncs(x)}")
    a.thaw()
    wait_until(lambda: int(x.info("mem_total_replication_buffers")) < MEGABYTE, "they are freed")
