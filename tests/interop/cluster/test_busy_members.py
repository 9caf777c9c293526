"""A member that works, or whose link is full, is not silent. Its clients wait, as those of Valkey do,
and it is not replaced. The shard timeout is that of a set by default."""
import contextlib
import time

import pytest

from lab import SLOTS, Cluster, Connection, Down, Refusal, wait_until
from lab.background import Repeating, running
from lab.detector import PRIMARY, REPLICA, TAG, await_watched, watched_shard
from lab.replica_set import MEMBERS, NAME
from lab.sentinels import SentinelSet
from lab.slow_link import LARGE, slow_link
from lab.sync_shard import ALWAYS, WAIT_S

pytestmark = pytest.mark.shapes("kernel")
SLOW_S = 2.5  # more than the lease, and than the wait for a silent replica
WRITERS = 150


def busy_set(*options):
    return SentinelSet("--enable-debug-command", "yes", "--maxclients", "256", *options, memory=400)


@contextlib.contextmanager
def undisturbed(lab):
    """Yields the primary and its replicas. A writer, a reader, a subscriber and a client of the
    primary's sentinel port get no error during the block, and no write is applied twice."""
    primary, *_ = roles = lab.settle()
    term, count = lab.state(primary)["sync_epoch"], 0
    with contextlib.ExitStack() as stack:
        writer, reader, subscriber = (stack.enter_context(Connection(lab.address(primary), WAIT_S)) for _ in range(3))
        sentinel = stack.enter_context(lab.connect_sentinel(primary))
        subscriber.call("SUBSCRIBE", "quiet")

        def write():
            nonlocal count
            count += 1
            assert writer.call("INCR", "count") == count

        def read():
            reader.call("GET", "count")

        def ask_sentinel():
            assert sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)[0].decode() == lab.address(primary)[0]

        with running(*(Repeating(work, pause_s=0.02) for work in (write, read, ask_sentinel))):
            yield roles
        assert subscriber.call("PING") == [b"pong", b""]
    assert {lab.state(who)["sync_epoch"] for who in MEMBERS} == {term}


def at_once(lab, nodes, *command):
    """Sends the command on a new connection to each of the nodes, and returns the replies."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Connection(lab.address(who), WAIT_S)) for who in nodes]
        for client in clients:
            client.send(command)
        return [client.receive() for client in clients]


def test_clients_wait_for_a_slow_command_of_the_primary_and_then_of_both_replicas():
    with busy_set(*ALWAYS) as lab, undisturbed(lab) as (primary, *replicas):
        assert at_once(lab, [primary], "DEBUG", "SLEEP", SLOW_S) == [b"OK"]
        assert at_once(lab, replicas, "DEBUG", "SLEEP", SLOW_S) == [b"OK"] * 2


@pytest.mark.long
def test_a_slow_write_is_acknowledged():
    with busy_set() as lab, undisturbed(lab) as (primary, *_), Connection(lab.address(primary), WAIT_S) as client:
        client.call("ZADD", "z", *(word for n in range(20000) for word in (n, n)))
        copies, took_s = 8, 0.0
        while took_s < 2 * SLOW_S:  # the primary runs it, and then the replicas do
            copies, begun = copies * 3 // 2, time.monotonic()
            assert client.call("ZUNIONSTORE", "sum", copies, *["z"] * copies) == 20000
            took_s = time.monotonic() - begun


@pytest.mark.long
def test_a_large_value_on_a_slow_link_is_acknowledged():
    with busy_set() as lab, undisturbed(lab) as (primary, *_), slow_link(lab, primary):
        assert lab.ask(primary, "APPEND", "large", LARGE, seconds=WAIT_S) == len(LARGE)


@pytest.mark.long
def test_writers_that_fill_the_link_are_all_acknowledged():
    with busy_set() as lab, undisturbed(lab) as (primary, *_), slow_link(lab, primary):
        assert at_once(lab, [primary] * WRITERS, "SET", "k", LARGE[:200_000]) == [b"OK"] * WRITERS


def publish_on_a_slow_link(lab, primary, replica):
    with Connection(lab.address(replica), WAIT_S) as subscriber, slow_link(lab, primary):
        subscriber.call("SUBSCRIBE", "news")
        lab.ask(primary, "PUBLISH", "news", LARGE, seconds=WAIT_S)
        assert subscriber.receive() == [b"message", b"news", LARGE]


def test_a_large_message_does_not_replace_the_primary_of_a_set():
    with busy_set() as lab, undisturbed(lab) as (primary, replica, _):
        publish_on_a_slow_link(lab, primary, replica)


@pytest.mark.long
def test_a_large_message_does_not_replace_a_primary_with_a_shard_timeout():
    """When the primary is lost after all, its replica is as ready as without messages."""
    with watched_shard(1000, ("--cluster-node-timeout", "600000"), memory=400) as lab:
        publish_on_a_slow_link(lab, PRIMARY, REPLICA)
        assert lab.ask(PRIMARY, "SET", f"{TAG}k", "v") == b"OK"
        assert lab.ask(REPLICA, "ROLE")[0] == b"slave"
        await_watched(lab, PRIMARY, REPLICA)
        lab.strike("stop", PRIMARY)
        wait_until(lambda: lab.ask(REPLICA, "ROLE")[0] == b"master", "the replica takes over", WAIT_S)


@pytest.mark.long
def test_clients_are_sent_away_when_the_replicas_that_a_write_needs_are_silent():
    """One replica still echoes. cluster-node-timeout plays no part."""
    with busy_set("--min-sync-replicas", "2", "--cluster-node-timeout", "600000") as lab:
        primary, frozen, _ = lab.settle()
        lab.strike("stop", frozen)
        with pytest.raises((Down, Refusal), match="closed|reset|LOADING"):
            lab.ask(primary, "SET", "k", "v", seconds=WAIT_S)


@pytest.mark.long
def test_messages_that_outlast_the_node_timeout_arrive_in_both_directions():
    """Each takes 8 s, and the PINGs of both nodes wait behind them."""
    with Cluster(2, options=("--cluster-node-timeout", "3000"), memory=400) as lab:
        lab.form({1: (0, 0), 2: (1, SLOTS - 1)})
        with Connection(lab.address(1), WAIT_S) as subscriber, slow_link(lab, 1, 15), slow_link(lab, 2, 15):
            subscriber.call("SUBSCRIBE", "from 2")
            for who in (1, 2):
                lab.ask(who, "PUBLISH", f"from {who}", LARGE)
            assert subscriber.receive() == [b"message", b"from 2", LARGE]
        assert [lab.counters(who)["cluster_pfail"] for who in (1, 2)] == [0, 0]
