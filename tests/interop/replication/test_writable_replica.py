"""A writable replica expires the keys of its own clients, and keeps nothing of those that are gone."""
import contextlib

import pytest

from lab import KERNEL_IP, Node, RedisServer, fields, wait_until
from lab.lcores import one_connection_to_each_lcore

pytestmark = [pytest.mark.shapes("three"), pytest.mark.asan]

NAMES = [f"{{{n % 50}}}{n:x>400}" for n in range(6000)]
SLACK = 25 * len(NAMES)  # bytes, for buffers; the record of an expiry takes more


def pipeline(client, commands):
    for at in range(0, len(commands), 50):  # so that no buffer grows
        client.send(*commands[at:at + 50])
        assert not [reply for _ in commands[at:at + 50] if isinstance(reply := client.receive(), Exception)]


def test_the_expiry_of_a_deleted_key_is_freed(tmp_path):
    with Node("--replica-read-only", "no", "--repl-backlog-size", "16kb", "--latency-tracking", "no") as node, \
            contextlib.ExitStack() as stack:
        stock = RedisServer(str(tmp_path), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no",
                            "--repl-diskless-sync-delay", "0")
        primary = stack.enter_context(stock)
        clients = one_connection_to_each_lcore(node.redis(), stack)
        first, last = clients[0], clients[-1]
        first.call("REPLICAOF", KERNEL_IP, stock.port)
        wait_until(lambda: fields(first.call("INFO", "replication"))["master_link_status"] == "up", "it has synced")

        def used():
            memory = fields(first.call("INFO", "memory"))
            return int(memory["used_memory"]) - int(memory["mem_total_replication_buffers"])

        def primary_deletes():
            with primary.pipeline(transaction=False) as batch:
                for name in NAMES:
                    batch.set(name, "v").delete(name)
                batch.execute()

        ways = {
            "DEL": lambda: pipeline(first, [("DEL", name) for name in NAMES]),
            "UNLINK at another lcore": lambda: pipeline(last, [("UNLINK", name) for name in NAMES]),
            "PERSIST": lambda: pipeline(last, [(command, name) for name in NAMES for command in ("PERSIST", "DEL")]),
            "FLUSHALL": lambda: last.call("FLUSHALL", "ASYNC"),
            "the primary's FLUSHDB": primary.flushdb,
            "the primary's DEL": primary_deletes,
            "expiry": lambda: pipeline(last, [("PEXPIRE", name, 1) for name in NAMES]),
        }
        pipeline(first, [("SET", name, "v") for name in NAMES])
        primary_deletes()  # buffers and tables have grown
        wait_until(lambda: first.call("DBSIZE") == 0, "the keys are deleted")
        before = used()
        for way, delete in ways.items():
            pipeline(first, [("SET", name, "v", "EX", 9999) for name in NAMES])
            delete()
            wait_until(lambda: first.call("DBSIZE") == 0 and used() < before + SLACK,
                       lambda: f"{way} frees all: {first.call('DBSIZE')} keys, {used() - before} bytes")
