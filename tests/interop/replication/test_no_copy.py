"""A standalone replica without a copy says so to clients and to Sentinel. Valkey 9.1 answers nil, and is promoted."""
import contextlib
import pathlib

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Down, Node, Processes, Refusal, fields, stays, wait_until
from lab.stock import find

SAVE_POINTS = ("--save", "3600 1 300 100 60 10000")
PRIMARY, SENTINEL = (KERNEL_IP, 7001), (KERNEL_IP, 26379)
FOLLOWS = ("--replicaof", *map(str, PRIMARY))
KEYS = [f"key:{n}" for n in range(100)]
READS = (["GET", "key:0"], ["EXISTS", "key:0"], ["KEYS", "*"], ["SCAN", 0], ["RANDOMKEY"], ["XREAD", "STREAMS", "s", 0],
         ["EVAL", "return redis.call('GET', KEYS[1])", 1, "key:0"], ["FCALL", "absent", 0], ["EVAL_RO", "return redis.call('GET', 'key:0')", 0],
         ["EVAL", "#!lua flags=no-writes,allow-stale\nreturn redis.call('GET', 'key:0')", 0])


def ask(*words, at=(NODE_IP, PORT)):
    with Connection(at, 60) as client:
        return client.call(*words)


def replication():
    return fields(ask("INFO", "replication"))


def wait(condition, what):
    return wait_until(condition, what, 30, tolerate=(Down,))


def start_stock(processes, name, *options):
    return processes.start(name, [find().server, *options, "--bind", KERNEL_IP, "--protected-mode", "no", "--dir", processes.folder])


def start_primary(processes):
    primary = start_stock(processes, "primary", "--port", PRIMARY[1], "--repl-diskless-sync-delay", 0)
    wait(lambda: ask("PING", at=PRIMARY), "the primary runs")
    return primary


def await_link():
    wait(lambda: replication().get("master_link_status") == "up", "the replica is in sync")


def save_keys():
    ask("MSET", *(word for key in KEYS for word in (key, 1)), at=PRIMARY)
    wait_until(lambda: ask("SAVE", at=PRIMARY), "the child of the full sync has ended", tolerate=(Refusal,))


def assert_has_no_copy():
    for words in READS:
        with pytest.raises(Refusal, match="^LOADING"):
            ask(*words)
    assert (ask("PING"), ask("DBSIZE"), replication()["slave_priority"]) == (b"PONG", 0, "0")
    assert ask("EVAL", "return 1", 0) == 1


@pytest.mark.shapes("three")
@pytest.mark.parametrize("how", ["at the start", "at run time"])
def test_it_refuses_reads_until_it_has_synced(how):
    with Node(*SAVE_POINTS, *(FOLLOWS if how == "at the start" else ()), memory=256), Processes() as processes:
        if how == "at run time":
            with Connection((NODE_IP, PORT), 60) as early, Connection((NODE_IP, PORT), 60) as client:
                assert [early.call(*words) for words in (["MULTI"], ["GET", "key:0"])] == [b"OK", b"QUEUED"]
                client.send(["SET", "gone", 1], ["FLUSHALL"], ["REPLICAOF", *PRIMARY], ["GET", "key:0"])
                assert str([client.receive() for _ in range(4)][-1]).startswith("LOADING")
                with pytest.raises(Refusal, match="EXECABORT.*LOADING"):
                    early.call("EXEC")
        assert_has_no_copy()
        with pytest.raises(Refusal, match="^READONLY"):
            ask("SET", "key:0", 1)
        ask("CONFIG", "SET", "replica-read-only", "no")
        with pytest.raises(Refusal, match="^LOADING"):
            ask("SET", "key:0", 1)
        primary = start_primary(processes)
        await_link()
        primary.kill()
        wait(lambda: replication()["master_link_status"] == "down", "the primary is gone")
        assert (ask("GET", "key:0"), replication()["slave_priority"]) == (None, "100"), "the copy of an empty primary is one"


def test_old_keys_are_still_served_and_an_operator_can_promote_a_replica_without_any():
    with Node(*SAVE_POINTS, *FOLLOWS, memory=256) as node:
        with Connection((NODE_IP, PORT), 60) as client:  # as Sentinel does it
            client.send(["MULTI"], ["SLAVEOF", "NO", "ONE"], ["CLIENT", "KILL", "TYPE", "pubsub"], ["EXEC"])
            assert [client.receive() for _ in range(4)][-1] == [b"OK", 0]
        wait_until(lambda: ask("SET", "key:0", 1), "it takes writes", tolerate=(Refusal,))
        ask("SAVE")
        ask("REPLICAOF", *PRIMARY)
        for _ in range(2):
            assert (wait(lambda: ask("GET", "key:0"), "it has loaded"), replication()["slave_priority"]) == (b"1", "100")
            node.kill()
            node.start()


@contextlib.contextmanager
def after_a_power_failure(*options, keeps_file=False):
    """The primary has saved its keys, and the replica is back first. Yields the programs, and Sentinel's log."""
    with Node(*options, *FOLLOWS, memory=256) as node, Processes() as processes:
        primary = start_primary(processes)
        await_link()
        save_keys()
        conf = pathlib.Path(processes.folder, "sentinel.conf")
        conf.write_text(f"port {SENTINEL[1]}\nsentinel monitor shop {PRIMARY[0]} {PRIMARY[1]} 1\n"
                        "sentinel down-after-milliseconds shop 3000\nsentinel failover-timeout shop 1000\n", encoding="ascii")
        sentinel = start_stock(processes, "sentinel", conf, "--sentinel")
        wait(lambda: "+slave" in processes.log(sentinel), "Sentinel knows the replica")
        wait(lambda: pathlib.Path(node.folder, "dump.rdb").exists(), "the replica has the file of its first sync")
        node.kill()
        primary.kill()
        if not keeps_file:
            pathlib.Path(node.folder, "dump.rdb").unlink()
        node.start()
        yield processes, lambda: processes.log(sentinel)


def sentinel_sees_replica():
    (row,) = ask("SENTINEL", "REPLICAS", "shop", at=SENTINEL)
    row = dict(zip(row[::2], row[1::2]))
    return row[b"flags"] == b"slave" and row[b"master-link-status"] == b"err"


@pytest.mark.parametrize("keeps_file", [pytest.param(False, marks=pytest.mark.long), True], ids=["no file", "an empty file"])
def test_sentinel_waits_for_the_primary_that_has_saved(keeps_file):
    """The file of the replica's first sync has no keys, because the primary had none then."""
    with after_a_power_failure(*SAVE_POINTS, keeps_file=keeps_file) as (processes, log):
        wait(lambda: ask("PING"), "the replica has loaded")
        assert_has_no_copy()
        wait(sentinel_sees_replica, "Sentinel sees the replica again")
        refusals = log().count("-failover-abort-no-good-slave")
        wait(lambda: log().count("-failover-abort-no-good-slave") > refusals, "Sentinel finds no replica to promote")
        stays(lambda: replication()["role"] == "slave", "it stays a replica", 0.2)
        start_primary(processes)
        assert wait(lambda: ask("EXISTS", *KEYS), "the replica syncs") == len(KEYS)


@pytest.mark.long
def test_sentinel_still_replaces_the_lost_primary_of_a_cache():
    with after_a_power_failure():
        wait(lambda: replication()["role"] == "master", "the replica is promoted")
        assert wait_until(lambda: ask("SET", "key:0", 2), "it takes writes", tolerate=(Refusal,))
