"""An idle adaptive node with an open connection sleeps. tests/bench/limits_network.py measures its CPU time."""
import contextlib
import time

from lab import Node, check

SECONDS = 3
TURNS_PER_S_MAX = 500  # an lcore that polls every millisecond has 1000, one that spins has millions


@contextlib.contextmanager
def idle_node():
    with Node() as node:
        client = node.redis()
        client.set("k", "v", ex=1000)
        time.sleep(1)
        yield node
        check(client.get("k") == b"v", "it still serves")


def test_an_idle_node_sleeps_instead_of_polling():
    with idle_node() as node:
        begun, before = time.monotonic(), node.dpdk()["lcore_turns"]
        time.sleep(SECONDS)
        rate = (node.dpdk()["lcore_turns"] - before) / (time.monotonic() - begun)
        print(f"idle: {rate:.0f} turns a second")
        check(rate < TURNS_PER_S_MAX, f"the idle node makes {rate:.0f} turns a second")
