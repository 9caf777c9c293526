"""A primary's right to answer expires by itself (cluster/detection/health.h "Fenced without answers")."""
import contextlib
import re
import select
import time

import pytest

from lab import PORT, SLOTS, Cluster, Connection, Down, Refusal, aof, run, stays, wait_until
from lab.measure import restarts
from lab.measure.outage import OURS, PEER, WAIT_S, Layout, Scene

pytestmark = [pytest.mark.repeats_on_kernel, pytest.mark.timeout(240)]
REQUESTS = 10
BUS_PORT = PORT + 10000
TIMEOUT_S = 6
SERVERS = [pytest.param(True, id="pollis"), pytest.param(False, id="valkey", marks=pytest.mark.long)]


def answers(client, count):
    """The replies that are no errors, until the connection ends."""
    replies = []
    with contextlib.suppress(Down):
        for _ in range(count):
            replies.append(client.receive())
    return [reply for reply in replies if not isinstance(reply, Refusal)]


def serves_on(lab, primary, key):
    with Connection(lab.address(primary), WAIT_S) as client:
        stays(lambda: client.call("INCR", key) == int(client.call("GET", key)), "it reads and writes", 1.5 * TIMEOUT_S)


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


@pytest.mark.parametrize("voters", [OURS, PEER])
@pytest.mark.parametrize("ours", SERVERS)
def test_a_primary_that_cannot_dial_the_voters_serves_while_they_dial_it(ours, voters):
    with Scene(Layout(timeout_ms=TIMEOUT_S * 1000, voters_run=voters), ours) as scene:
        key = restarts.write(scene, scene.primary, "key")[0]
        scene.drop(f"ip saddr {scene.addresses(scene.primary)} ip daddr {scene.addresses(*scene.voters)} tcp dport {BUS_PORT}")
        serves_on(scene.lab, scene.primary, key)


@pytest.mark.parametrize("voters", [OURS, PEER])
def test_broadcasts_of_a_voter_that_hears_nothing_renew_no_lease(voters):
    def is_fenced():
        if voters == PEER:  # Valkey broadcasts only at the end of an import
            lab.ask(voter, "CLUSTER", "DELSLOTS", SLOTS - 1)
            lab.ask(voter, "CLUSTER", "SETSLOT", SLOTS - 1, "IMPORTING", lab.ask(scene.voters[0], "CLUSTER", "MYID"))
        lab.ask(voter, "CLUSTER", "SETSLOT", SLOTS - 1, "NODE", voter_id)
        return "fail (fenced)" in lab.log(scene.primary)

    with Scene(Layout(timeout_ms=TIMEOUT_S * 1000, voters_run=voters), True) as scene:
        lab, voter = scene.lab, scene.voters[-1]
        voter_id = lab.ask(voter, "CLUSTER", "MYID")
        restarts.write(scene, scene.primary, "key")
        scene.drop(f"ip saddr {scene.addresses(scene.primary)} ip daddr {scene.addresses(*scene.voters)} ip length > 200")
        wait_until(is_fenced, "it fences itself", WAIT_S, every=0.3)


@pytest.mark.long
@pytest.mark.parametrize("ours", SERVERS)
def test_a_firewall_that_forgets_its_connections_causes_no_refusal(ours):
    with Scene(Layout(timeout_ms=TIMEOUT_S * 1000), ours) as scene:
        key = restarts.write(scene, scene.primary, "key")[0]
        serves_on(scene.lab, scene.primary, key)  # no node replaces a link that is younger than the timeout
        run("ip", "netns", "exec", scene.lab.name, "sh", "-c", "echo 0 > /proc/sys/net/netfilter/nf_conntrack_tcp_loose")
        scene.drop(*(f"tcp {port} {BUS_PORT} ct state invalid counter" for port in ("sport", "dport")))
        serves_on(scene.lab, scene.primary, key)
        assert re.search(r"packets [1-9]", run("ip", "netns", "exec", scene.lab.name, "nft", "list", "ruleset").stdout)


@pytest.mark.parametrize("ours", SERVERS)
def test_schedule_5_no_reply_waits_for_replicas_that_are_lost(ours):
    with Scene(Layout(replicas=(2,), timeout_ms=TIMEOUT_S * 1000), ours) as scene:
        primary, frozen, killed = scene.shards[0]
        key = restarts.write(scene, primary, "key")[0]
        scene.lab.strike("stop", frozen)
        scene.lab.strike("kill", killed)
        serves_on(scene.lab, primary, key)


@pytest.mark.parametrize("ours", SERVERS)
def test_schedule_7_no_reply_waits_for_the_disk_of_another_shard(ours, tmp_path):
    disk = aof.Disk(tmp_path)
    options = ["--cluster-node-timeout", f"{TIMEOUT_S}000", "--cluster-require-full-coverage", "no", "--repl-diskless-sync-delay", "0"]
    with Cluster(*((4, 0) if ours else (0, 4)), options, version=PEER, prefix_command=disk.prefix) as lab:
        primary, replica, first, second = lab.everybody()
        lab.form({primary: (2, SLOTS - 1), first: (0, 0), second: (1, 1)}, {replica: primary})
        disk.order("hang", f"*/{first}.nodes.conf*")
        with Connection(lab.address(first), WAIT_S) as admin:
            admin.send(("CLUSTER", "SAVECONFIG"))
            serves_on(lab, primary, "count")
            assert not select.select([admin.socket], [], [], 0)[0], "the save hangs"
            disk.withdraw("hang")
