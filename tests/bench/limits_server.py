"""Time limits of a single node. They need an idle machine, so no tier of scripts/test has them.

The workloads are those of the live tests, which assert the same properties on counters and order.
"""
import time

import pytest

from interop.lcores import test_gather as gather
from interop.server import test_blocking as blocking
from interop.server import test_client_admin as client_admin
from interop.server import test_collections as collections
from interop.server import test_memory as memory
from lab import Node, check, wait_until

pytestmark = pytest.mark.alone


def check_under(limit, seconds, what):
    print(f"{what}: {seconds * 1000:.1f} ms")
    check(seconds < limit, f"{what} took {seconds:.3f} s, the limit is {limit} s")


def seconds_of(call, *arguments):
    started = time.monotonic()
    call(*arguments)
    return time.monotonic() - started


def test_deleting_three_large_collections_takes_under_50_ms():
    with Node() as node:
        client = node.redis()
        collections.fill_large(client)
        took = sum(seconds_of(client.delete, key) for key in collections.LARGE_KEYS)
        check_under(0.05, took, "deleting")


@pytest.mark.shapes("three")
def test_halving_maxmemory_takes_under_10_s_and_delays_no_ping_by_100_ms():
    with Node() as node:
        client, pings = node.redis(), []
        memory.fill(node, client)

        def has_shrunk():
            pings.append(seconds_of(client.ping))
            return memory.has_shrunk(client)

        client.config_set("maxmemory", memory.LIMIT // 2)
        wait_until(has_shrunk, "used_memory falls to the new maxmemory", 10, every=0.005)
        check_under(0.1, max(pings), "the slowest PING")


@pytest.mark.shapes("two", "three")
def test_a_timeout_of_200_ms_ends_within_1500_ms():
    with Node() as node:
        took = blocking.time_out(node.redis())
        check_under(1.5, took, "BLPOP")


@pytest.mark.shapes("three")
def test_a_read_takes_under_200_ms_while_writes_are_paused():
    with Node() as node:
        clients = client_admin.connect(node)
        clients[0].execute_command("CLIENT", "PAUSE", client_admin.ENDLESS_MS, "WRITE")
        took = max(seconds_of(client.get, "k") for client in clients)
        check_under(0.2, took, "the slowest GET")


def test_a_new_client_is_served_within_250_ms_beside_a_busy_lcore(monkeypatch):
    monkeypatch.setenv("POLLIS_SHAPE", "three")
    with Node("--enable-debug-command", "yes") as node:
        served = sorted(gather.beside_a_busy_lcore(node))
        check_under(0.25, served[gather.NEWCOMERS // 4 - 1], "serving a quarter of the clients")
