"""A crashed primary's replica still gets the acknowledged writes: from the kernel of a stock server,
and from the keeper of a node. The test plays the replica, because the periodic REPLCONF ACK of a
real one makes a kernel discard the rest."""
import contextlib
import pathlib
import random
import re
import signal
import time

import pytest

from lab import NODE_IP, PORT, Cluster, Connection, Down, Node, Processes, freeze, keeper, stock, wait_until
from lab.background import Repeating
from lab.loss import dropping
from lab.network import IPV6_READY
from lab.oom import MemoryGroup
from lab.quick_election import KEY, NEVER, crash_under_writes, form, role
from lab.settings import BUILD, ROOT
from lab.shared import HOST_IP, Host
from lab.tls import Certificates

QUIET = ("--repl-ping-replica-period", "3600", "--repl-diskless-sync", "no")


def follow(address, tls=None):
    """Returns a client, and a replica that has read the whole stream."""
    client, replica = (Connection(address, 20, tls) for _ in range(2))
    replica.send(("PSYNC", "?", -1))
    while b"$" not in replica.buffer:
        replica.more()
    wait_until(lambda: replica.send(("REPLCONF", "ACK", 0)) or
               b"state=online" in client.call("INFO", "replication"), "the replica is online")
    client.call("SET", "first", "write")
    while not replica.buffer.endswith(b"write\r\n"):
        replica.more()
    replica.buffer = b""
    return client, replica


def to_port_of(replica):
    return f"tcp dport {replica.socket.getsockname()[1]}"


def crash_with_unsent_writes(crash, address, count, size, tls=None):
    client, replica = follow(address, tls)
    writes = [[b"SET", b"key", random.Random(i).randbytes(size)] for i in range(count)]
    with client, replica:
        with dropping(to_port_of(replica)):
            for write in writes:
                assert client.call(*write) == b"OK"
            crash()
        with dropping(f"{to_port_of(replica)} numgen inc mod 100 == 50"):
            assert all(replica.receive() == write for write in writes)
            with pytest.raises(Down, match="reset|closed|EOF"):
                replica.receive()


def kill_with_keeper(node):
    """Leaves only the spare, as the OOM killer does."""
    keeper.end([int(re.search(r"the keeper is process (\d+)", node.log())[1])], signal.SIGKILL)
    node.kill()


def test_the_kernel_finishes_the_stream_of_valkey():
    with Processes() as processes:
        server = processes.serve("stock", [stock.find("valkey-9.1").server, "--save", "", *QUIET])
        crash_with_unsent_writes(lambda: (server.kill(), server.wait()), ("127.0.0.1", 6379), 10, 50)


@pytest.mark.asan
@pytest.mark.shapes("two", "queues")
@pytest.mark.parametrize("count, size", [(1, 50), (500, 50000)], ids=("one packet", "25 MB"))
def test_the_keeper_finishes_the_stream(count, size):
    with Node(*QUIET, memory=512) as node:
        crash_with_unsent_writes(node.kill, (NODE_IP, PORT), count, size)


def test_a_stream_that_leaves_without_a_copy(tmp_path):
    """A cluster node has its backlog in EAL's memory. The writes go once around it."""
    profile = pathlib.Path(ROOT, "drivers-config/net_tap.conf").read_text()
    (tmp_path / "net_tap.conf").write_text(
        re.sub(r"(?m)^tx-offloads.*", "tx-offloads tcp-checksum tcp-segmentation zero-copy", profile))
    with Node(*QUIET, "--profile-dir", str(tmp_path), "--cluster-enabled", "yes", memory=512) as node:
        node.space.ip("link", "set", "dtap0", "mtu", "1480")  # net_tap counts the Ethernet header
        node.cli("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        wait_until(lambda: b"cluster_state:ok" in node.cli("CLUSTER", "INFO"), "the cluster is up")
        client, replica = follow((NODE_IP, PORT))
        with client, replica, dropping(f"{to_port_of(replica)} numgen inc mod 500 == 250"):
            for i in range(200):
                write = [b"SET", b"key", random.Random(i).randbytes((50, 5000, 200000)[i % 3])]
                assert client.call(*write) == b"OK" and replica.receive() == write
        assert node.dpdk()["tx_zero_copy"] > 0
        wait_until(lambda: node.dpdk()["pinned_bytes"] == 0, "nothing stays pinned")
        wait_until(lambda: b"connected_slaves:0" in node.cli("INFO"), "the replica is gone")
        crash_with_unsent_writes(node.kill, (NODE_IP, PORT), 50, 50000)


def test_with_tls_over_ipv6():
    certificates = Certificates()
    with Node(*QUIET, "--ip", "fd00:77::2/64", "--tls-port", "6380", *certificates.directives(),
              memory=512) as node:
        node.space.ip("addr", "add", "fd00:77::1/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        crash_with_unsent_writes(node.kill, ("fd00:77::2", 6380), 70, 50000,
                                 certificates.context(certificates))


@pytest.mark.parametrize("path", ("xdp", "kernel"))
@pytest.mark.parametrize("kill", (Host.kill, kill_with_keeper), ids=("keeper", "spare"))
def test_on_a_shared_interface(path, kill):
    with Host() as host:
        host.start(*QUIET)
        if path == "kernel":
            host.space.join()
        crash_with_unsent_writes(lambda: kill(host), (HOST_IP, PORT), 200, 50000)


def growing_node(*options):
    return [f"{BUILD}/app/pollis", "--save", "", "--protected-mode", "no", *QUIET, *options]


@pytest.mark.parametrize("options", ((), ("--interface", "eth0")), ids=("kernel", "xdp"))
def test_the_spare_finishes_the_stream_of_a_node_that_has_grown(options):
    """The link's state lies beyond 40 MB of buffers, which a queued transaction holds."""
    with Host() as host:
        host.start(argv=growing_node(*options))
        with Connection((HOST_IP, PORT), 20) as other:
            other.call("MULTI")
            for _ in range(400):
                other.call("ECHO", b"x" * 100000)
            crash_with_unsent_writes(lambda: kill_with_keeper(host), (HOST_IP, PORT), 200, 50000)


def test_a_batch_of_many_writers_is_sent_before_its_replies():
    with Node(*QUIET, "--appendonly", "yes", memory=512) as node, contextlib.ExitStack() as stack:
        _, replica = map(stack.enter_context, follow((NODE_IP, PORT)))
        writers = [stack.enter_context(Connection((NODE_IP, PORT), 20)) for _ in range(400)]
        for turn in range(10):
            freeze(node.process)  # so that the requests arrive in bursts
            for i, writer in enumerate(writers):
                writer.send(("SET", f"{turn}:{i}", 1))
            node.process.send_signal(signal.SIGCONT)
            assert all(writer.receive() == b"OK" for writer in writers)
        node.kill()
        assert len({replica.receive()[1] for _ in range(4000)}) == 4000


@pytest.mark.long  # it needs a memory cgroup
@pytest.mark.parametrize("options", ((), ("--interface", "eth0")), ids=("kernel", "xdp"))
def test_the_stream_is_finished_when_the_keys_outgrow_a_cgroup(options):
    with MemoryGroup() as group, Host() as host:
        host.start(argv=[*group.prefix, *growing_node(*options)])
        client, replica = follow((HOST_IP, PORT))
        with client, replica:
            with dropping(to_port_of(replica)):
                written = group.exhaust((HOST_IP, PORT))
            assert written > 0 and group.kills() == 1
            assert all(replica.receive()[1] == b"key%d" % i for i in range(written))


def test_a_replica_that_is_gone_does_not_keep_the_next_node_from_starting():
    with Node(*QUIET, memory=512) as node:
        client, replica = follow((NODE_IP, PORT))
        with client, replica, dropping(to_port_of(replica)):
            client.call("SET", "last", "write")
            killed_at = time.monotonic()
            node.kill()
            old = node.process.pid
            node.start()
            assert not keeper.keepers_of(old)
            assert time.monotonic() - killed_at > 1.25, "a prompt restart cuts the keeper's work short"


def test_a_replica_is_elected_although_the_last_segment_and_the_notice_were_lost():
    with Cluster(4, options=NEVER) as lab:
        form(lab, (1, 2, 3), (4,))
        with Connection(lab.address(1), 20) as client:
            with dropping(f"ip saddr {lab.address(1)[0]}", bridged=True):
                client.call("SET", KEY, "acknowledged")
                lab.kill(1)
                with pytest.raises(Down, match="reset"):
                    client.receive()
        wait_until(lambda: role(lab, 4) == b"master", "the replica is elected")
        assert lab.ask(4, "GET", KEY) == b"acknowledged"


@pytest.mark.shapes("two")
def test_a_crash_under_pipelines_of_large_values_loses_no_write():
    def writer(connection):
        def pipeline():
            connection.send(*[("SET", f"{KEY}{i}", b"x" * 50000) for i in range(32)])
            replies.extend(connection.receive() for _ in range(32))
        return Repeating(pipeline)

    replies = []
    with Cluster(4, options=NEVER) as lab, contextlib.ExitStack() as stack:
        form(lab, (1, 2, 3), (4,))
        for _ in range(8):
            writer(stack.enter_context(Connection(lab.address(1), 20))).start()
        wait_until(lambda: len(replies) > 500, "the pipelines run")
        crash_under_writes(lab, 1, (4,))


@pytest.mark.long  # it needs a memory cgroup
def test_an_oom_kill_is_followed_by_an_election():
    with MemoryGroup() as group, Cluster(4, options=NEVER) as lab:
        lab.kill(1)
        lab.prefix_command = group.prefix
        lab.start(1)
        form(lab, (1, 2, 3), (4,))
        written = group.exhaust(lab.address(1), KEY)
        wait_until(lambda: role(lab, 4) == b"master", "the replica is elected")
        assert lab.ask(4, "DBSIZE") >= written > 0
        assert group.kills() == 1
