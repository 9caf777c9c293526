"""The bus among many peers, beside silent ones, and under bursts of PUBLISH. As with stock servers,
no message is lost and no link is closed."""
import concurrent.futures
import contextlib
import signal
import ssl
import time

import pytest

from lab import Cluster, Connection, Wires, freeze, stays, wait_until
from lab.localhost import Localhost
from lab.loss import dropping
from lab.mock_peers import BUS_PORT_OFFSET, FAIL, MockPeers
from lab.network import SLOTS, Bridge
from lab.oom import MemoryGroup
from lab.resp import Refusal, fields
from lab.settings import PORT
from lab.shared import Interfaces
from lab.tls import Certificates

WAIT_S = 120
PATIENT = ("--cluster-node-timeout", "120000")
NO_OUTPUT_LIMIT = ("--client-output-buffer-limit", "pubsub 0 0 0")
STOCK = {"r1": "redis-7.0", "r2": "redis-8.8", "r3": "valkey-9.1"}
DEFAULT_BUFFERS = ("--maxclients", "10000", "--rx-mbufs", "0")
DROPS = ("drop_port_no_mbuf", "drop_tcp_no_room", "drop_ring_full", "drop_outbox_full", "drop_tx_full",
         "bus_no_mbuf")
PUBLISHERS = {
    "plain": lambda text: [("PUBLISH", "news", text)],
    "multi": lambda text: [("MULTI",), ("PUBLISH", "news", text), ("EXEC",)],
    "script": lambda text: [("EVAL", "#!lua\nreturn redis.call('PUBLISH', 'news', ARGV[1])", 0, text)],
}


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


def cluster(transport, count, stock=0, options=(), certificates=None, **more):
    """transport is "tap" or "kernel", and may end with "-tls". Clients never use TLS."""
    if transport.endswith("-tls"):
        options = (*options, *certificates.directives(), "--tls-cluster", "yes",
                   "--tls-port", str(PORT + 1), "--cluster-port", str(PORT + BUS_PORT_OFFSET))
    return Cluster(count, stock, (*PATIENT, *NO_OUTPUT_LIMIT, *options), memory=512,
                   network=Interfaces if transport.startswith("kernel") else Bridge, **more)


def dropped(lab, who):
    info = fields(lab.ask(who, "INFO", "dpdk"))
    return {name: info[name] for name in DROPS if info[name] != "0"}


def subscribed(address):
    subscriber = Connection(address, WAIT_S)
    subscriber.call("SUBSCRIBE", "news")
    return subscriber


def expect_bytes(connection, expected):
    at = 0
    while at < len(expected):
        more = connection.socket.recv(1 << 20)
        is_next = more and expected.startswith(more, at)
        assert is_next, f"after {at} of {len(expected)} bytes: {more[:200]}"
        at += len(more)


def numbered(command, count):
    return b"".join(b"*3\r\n$7\r\n%s\r\n$4\r\nnews\r\n$50\r\n%050d\r\n" % (command, i) for i in range(count))


def await_final_links(lab, who, receivers):
    """Gossip can start a second handshake with a node, which then closes the sender's first link."""
    def received(receiver):
        return lab.info(receiver).get("cluster_stats_messages_publish_received")

    # Valkey prints the secret of a Redis 8 node as its address, with stray bytes after it.
    wait_until(lambda: b"handshake" not in lab.ask(who, "CLUSTER", "NODES"), "no handshake is left", WAIT_S)
    before = {receiver: received(receiver) for receiver in receivers}

    def reaches_all():
        lab.ask(who, "PUBLISH", "probe", "x")
        return all(received(receiver) != before[receiver] for receiver in receivers)
    wait_until(reaches_all, "each link carries messages", WAIT_S)


def publish_burst(lab, who, count, receivers, meanwhile_stopped=()):
    await_final_links(lab, who, receivers)
    with contextlib.ExitStack() as stack:
        subscribers = [stack.enter_context(subscribed(lab.address(r))) for r in receivers]
        publisher = stack.enter_context(Connection(lab.address(who), WAIT_S))
        for receiver in meanwhile_stopped:
            lab.strike("stop", receiver)
        publisher.socket.sendall(numbered(b"PUBLISH", count))
        expect_bytes(publisher, b":0\r\n" * count)
        messages = numbered(b"message", count)
        for receiver, subscriber in zip(receivers, subscribers):
            if receiver in meanwhile_stopped:
                lab.recover("stop", receiver)
            expect_bytes(subscriber, messages)


@pytest.mark.parametrize("transport, count", [("tap", 40), long("tap", 2000), long("kernel", 2000)])
def test_a_replica_wins_among_many_peers_and_all_of_them_learn_it(transport, count):
    with cluster(transport, 2, options=("--cluster-nodes-max", "2048", *DEFAULT_BUFFERS)) as lab, \
            MockPeers(count // 2, count // 2, range(100, SLOTS)) as mocks:
        lab.assign_slots({1: (0, 99)})
        lab.meet()
        lab.replicate(1, 2)
        wait_until(lambda: "master_link_status:up" in lab.text(2, "INFO", "replication"), "the sync")
        old, new = (lab.text(who, "CLUSTER", "MYID") for who in (1, 2))
        lab.strike("stop", 1)
        mocks.join(lab, 2)
        mocks.tell(mocks.peers[0], (lab.address(2)[0], PORT + BUS_PORT_OFFSET), FAIL, old.encode())
        wait_until(lambda: all(peer.claims[new] == 100 for peer in mocks.peers), "all know the winner", 50)
        assert sum(peer.links_lost for peer in mocks.peers) == 0
        assert not dropped(lab, 2)


@pytest.mark.parametrize("transport, count", [("tap", 300), long("tap", 3000), long("tap-tls", 3000),
                                              long("kernel", 3000), long("kernel-tls", 3000)])
def test_silent_peers_take_no_packet_buffers_and_get_their_messages_later(transport, count):
    certificates = contexts = None
    if transport.endswith("-tls"):
        certificates = Certificates()
        contexts = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), certificates.context(certificates)
        contexts[0].load_cert_chain(certificates.cert, certificates.key)
    with cluster(transport, 1, certificates=certificates) as lab, MockPeers(2, 32, tls=contexts) as mocks, \
            Connection(lab.address(1), WAIT_S) as publisher:
        mocks.join(lab, 1)
        with dropping(f"tcp dport {mocks.replicas[0].bus_port}-{mocks.replicas[-1].bus_port}"):
            for i in range(count):
                publisher.call("PUBLISH", "news", i)
                time.sleep(1 / 300)
            wait_until(lambda: all(peer.published == count for peer in mocks.primaries), "the others have all")
            assert not any(peer.published for peer in mocks.replicas)
            assert not dropped(lab, 1)
        wait_until(lambda: all(peer.published == count for peer in mocks.replicas), "the rest arrives", WAIT_S)
        assert sum(peer.links_lost for peer in mocks.peers) == 0


def test_a_burst_waits_for_a_stopped_redis_and_delays_no_other_node():
    with cluster("tap", 2, 1) as lab:
        lab.meet()
        publish_burst(lab, 1, 40000, (2, "r1"), meanwhile_stopped=("r1",))


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.shapes("three")
@pytest.mark.parametrize("transport", ["tap", "kernel"])
def test_a_million_pipelined_messages_reach_each_stock_server(transport):
    with cluster(transport, 1, 3, ("--cluster-node-timeout", "15000"), version=STOCK) as lab:
        lab.meet()
        publish_burst(lab, 1, 1000000, STOCK)
        publish_burst(lab, "r3", 100000, (1,))


def meet_on_localhost(host, *options):
    for port in 7001, 7002:
        host.member(port, *PATIENT, *NO_OUTPUT_LIMIT, *options)
    first, second = (Connection((host.ip, port), WAIT_S) for port in (7001, 7002))
    first.call("CLUSTER", "MEET", host.ip, 7002)
    wait_until(lambda: all(c.call("CLUSTER", "NODES").count(b"master") == 2 for c in (first, second)), "they meet")
    return first, second


def test_a_message_arrives_just_after_the_nodes_have_met():
    with Localhost() as host:
        first, second = meet_on_localhost(host)
        second.call("SUBSCRIBE", "news")
        first.call("PUBLISH", "news", "hello")
        assert second.receive()[2] == b"hello"


def memory(client, name):
    return int(fields(client.call("INFO", "memory"))[name])


def publish_megabytes(address, how, count):
    with Connection(address, WAIT_S) as publisher:
        for i in range(count):
            for command in PUBLISHERS[how](megabyte(i)):
                publisher.call(*command)


def megabyte(number):
    return b"%08d" % number * (1 << 17)


def expect_megabytes(subscriber, count):
    for i in range(count):
        is_next = subscriber.receive()[2] == megabyte(i)
        assert is_next, f"message {i}"


@pytest.mark.long  # it needs a memory cgroup
@pytest.mark.parametrize("how", PUBLISHERS)
def test_publishers_wait_while_memory_is_short(how):
    with concurrent.futures.ThreadPoolExecutor() as pool, MemoryGroup() as group, Localhost() as host:
        first, second = meet_on_localhost(host, "--notify-keyspace-events", "KA")
        first.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        wait_until(lambda: b"cluster_state:ok" in first.call("CLUSTER", "INFO"), "the node serves")
        (group.path / "cgroup.procs").write_text(str(host.nodes[7001].pid))
        group.limit(memory(first, "used_memory_rss") + (160 << 20))
        second.call("SUBSCRIBE", "news")
        freeze(host.nodes[7002])
        publishing = pool.submit(publish_megabytes, (host.ip, 7001), how, 200)
        wait_until(lambda: memory(first, "mem_cluster_links") > 48 << 20, "messages wait")
        stays(lambda: first.call("INCR", "other") and not publishing.done(), "only the publisher waits", 3)
        host.nodes[7002].send_signal(signal.SIGCONT)
        expect_megabytes(second, 200)
        publishing.result()


@pytest.mark.long
@pytest.mark.parametrize("sender", [2, "r1"])
def test_messages_wait_at_their_sender_while_the_receiver_is_busy(sender):
    with cluster("kernel", 2, 1, ("--enable-debug-command", "yes"), version="valkey-9.1") as lab:
        lab.meet(1, sender)
        wait_until(lambda: len(lab.ask(1, "CLUSTER", "LINKS")) == 2, "both links are known")
        with subscribed(lab.address(1)) as subscriber, Connection(lab.address(1), WAIT_S) as sleeper:
            sleeper.send(("DEBUG", "SLEEP", 10))
            publish_megabytes(lab.address(sender), "plain", 300)
            expect_megabytes(subscriber, 300)


def test_links_are_read_during_a_busy_script():
    with Localhost() as host:
        first, second = meet_on_localhost(host, "--busy-reply-threshold", "10")
        with subscribed((host.ip, 7002)) as subscriber, Connection((host.ip, 7002), WAIT_S) as other:
            second.send(("EVAL", "while true do end", 0))
            with pytest.raises(Refusal, match="BUSY"):
                wait_until(lambda: not other.call("PING"), "the script is busy", 60, tolerate=())
            publish_megabytes((host.ip, 7001), "plain", 80)
            wait_until(lambda: memory(first, "mem_cluster_links") < 1 << 20, "all messages have left", 30)
            other.call("SCRIPT", "KILL")
            expect_megabytes(subscriber, 80)


def test_the_directive_limits_a_link():
    with cluster("tap", 1, options=("--cluster-link-sendbuf-limit", "2mb")) as lab, MockPeers(1) as mocks:
        mocks.join(lab, 1)
        with dropping(f"tcp dport {mocks.peers[0].bus_port}"):
            publish_megabytes(lab.address(1), "plain", 3)
            wait_until(lambda: lab.info(1)["total_cluster_links_buffer_limit_exceeded"] == "1", "the link ends")


@pytest.mark.parametrize("sender", [1, "r1"], ids=["pollis", "valkey"])
def test_a_message_waits_for_a_link_that_is_connecting(sender):
    def has_link_to_receiver():
        return any(b"to" in link and receiver_id in link for link in lab.ask(sender, "CLUSTER", "LINKS"))

    options = ["--cluster-node-timeout", "15000", "--enable-debug-command", "yes"]
    with Cluster(2, 1, options, network=Wires, version="valkey-9.1") as lab:
        lab.form({1: (0, 4999), 2: (5000, 9999), "r1": (10000, SLOTS - 1)})
        receiver_id = lab.ask(2, "CLUSTER", "MYID")
        with Connection(lab.address(2), 20) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            lab.strike("cut", 2)
            lab.ask(sender, "DEBUG", "CLUSTERLINK", "KILL", "TO", receiver_id)
            wait_until(has_link_to_receiver, "the sender connects again")
            lab.ask(sender, "PUBLISH", "news", "first")
            lab.recover("cut", 2)
            lab.ask(sender, "PUBLISH", "news", "second")
            assert [subscriber.receive()[2], subscriber.receive()[2]] == [b"first", b"second"]


@pytest.mark.parametrize("sender", [1, "r1"], ids=["pollis", "valkey"])
def test_a_waiting_message_survives_when_the_receiver_connects_first(sender):
    def created_ms(direction):
        return next((link[link.index(b"create-time") + 1] for link in lab.ask(sender, "CLUSTER", "LINKS")
                     if direction in link and receiver_id in link), 0)

    options = ["--cluster-node-timeout", "15000", "--enable-debug-command", "yes"]
    with Cluster(2, 1, options, network=Wires, version="valkey-9.1") as lab:
        lab.form({1: (0, 4999), 2: (5000, 9999), "r1": (10000, SLOTS - 1)})
        sender_id, receiver_id = (lab.ask(who, "CLUSTER", "MYID") for who in (sender, 2))
        with Connection(lab.address(2), 20) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            with dropping(f"ip saddr {lab.address(sender)[0]} ip daddr {lab.address(2)[0]} "
                          f"tcp dport {PORT + BUS_PORT_OFFSET}", bridged=True):
                lab.ask(sender, "DEBUG", "CLUSTERLINK", "KILL", "TO", receiver_id)
                attempt_ms = wait_until(lambda: created_ms(b"to"), "the sender connects again")
                lab.ask(sender, "PUBLISH", "news", "first")
                stays(lambda: created_ms(b"to"), "the sender keeps trying", 0.2)
                lab.ask(2, "DEBUG", "CLUSTERLINK", "KILL", "TO", sender_id)
                wait_until(lambda: created_ms(b"from") > attempt_ms, "the receiver has connected")
            lab.ask(sender, "PUBLISH", "news", "second")
            assert [subscriber.receive()[2], subscriber.receive()[2]] == [b"first", b"second"]
