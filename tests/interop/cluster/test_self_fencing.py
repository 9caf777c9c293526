"""A primary's right to answer expires by itself (cluster/detection/health.h "Fenced without answers")."""
import contextlib
import select
import time

import pytest

from lab import Connection, Down, Refusal, wait_until
from lab.measure import restarts
from lab.measure.outage import WAIT_S, Layout, Scene

pytestmark = [pytest.mark.rotates_kernel, pytest.mark.timeout(240)]
REQUESTS = 10


def answers(client, count):
    """The replies that are no errors, until the connection ends."""
    replies = []
    with contextlib.suppress(Down):
        for _ in range(count):
            replies.append(client.receive())
    return [reply for reply in replies if not isinstance(reply, Refusal)]


@pytest.mark.shapes("three")
def test_a_primary_that_resumes_after_its_replacement_answers_nothing():
    with Scene(Layout(timeout_ms=2000), True) as scene:
        lab, old, new = scene.lab, scene.primary, scene.replica
        key = restarts.write(scene, old, "key")[0]
        with Connection(lab.address(old), WAIT_S) as writer, Connection(lab.address(old), WAIT_S) as reader:
            assert writer.call("GET", key) == reader.call("GET", key) == b"1"
            lab.strike("stop", old)
            wait_until(lambda: lab.ask(new, "SET", key, "new"), "the replica changes the key", WAIT_S, tolerate=restarts.ENDS)
            reader.send(*[("GET", key)] * REQUESTS)
            writer.send(*[("SET", key, "lost")] * REQUESTS)
            lab.recover("stop", old)
            assert answers(reader, REQUESTS) + answers(writer, REQUESTS) == []
        scene.settle()
        assert lab.ask(scene.primary, "GET", key) == b"new"


def test_a_pause_of_the_voters_within_the_node_timeout_delays_replies_and_refuses_none():
    with Scene(Layout(timeout_ms=24000), True) as scene:
        lab = scene.lab
        key = restarts.write(scene, scene.primary, "key")[0]
        with Connection(lab.address(scene.primary), WAIT_S) as client:
            for who in scene.voters:
                lab.strike("stop", who)
            count, deadline_s = 1, time.monotonic() + WAIT_S
            while time.monotonic() < deadline_s:
                client.send(("INCR", key))
                count += 1
                if not select.select([client.socket], [], [], 1)[0]:
                    break
                assert client.receive() == count
                time.sleep(0.05)
            for who in scene.voters:
                lab.recover("stop", who)
            assert client.receive() == count and client.call("INCR", key) == count + 1
        assert "fail (fenced)" not in lab.log(scene.primary)


def test_a_primary_that_is_cut_off_from_the_voters_refuses_and_recovers():
    with Scene(Layout(timeout_ms=2000), True) as scene:
        lab, primary = scene.lab, scene.primary
        key = restarts.write(scene, primary, "key")[0]
        lab.network.cut(pair for a in scene.shards[0] for b in scene.voters for pair in ((a, b), (b, a)))
        wait_until(lambda: lab.info(primary).get("cluster_state") == "fail", "it stops", WAIT_S)
        with pytest.raises(Refusal, match="CLUSTERDOWN"):
            lab.ask(primary, "SET", key, 2)
        lab.ask(primary, "CONFIG", "SET", "cluster-allow-reads-when-down", "yes")
        assert wait_until(lambda: lab.ask(primary, "GET", key), "it serves reads", tolerate=restarts.ENDS) == b"1"
        lab.network.heal()
        wait_until(lambda: any(restarts.accepts(scene, who, key) for who in scene.shards[0]), "the shard serves again", WAIT_S)
