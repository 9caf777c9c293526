"""What the kernel does for a dead redis-server, the keeper does for a dead node: its clients'
connections end, and new ones are refused. The first test shows that on a stock server."""
import errno
import fcntl
import json
import os
import signal
import socket

import pytest

from lab import KERNEL_IP, NODE_IP, OPEN, PORT, Connection, Down, Hugepages, Node, Processes, keeper
from lab import run, stays, stock, wait_until
from lab.needs import require
from lab.network import IPV6_READY, veth_for_node
from lab.node import pollis_command
from lab.oom import MemoryGroup
from lab.resp import LocalConnection
from lab.shared import HOST_IP, Host
from lab.tls import Certificates
from lab.vhost import Link, generator_command, node_command

NODE = (NODE_IP, PORT)
PATIENT = ("--keeper-timeout", "60000")


def waiting_clients(connect):
    """A subscriber, a blocked client, an idle one, and one that does not read its replies."""
    subscriber, blocked, idle, slow = clients = [connect() for _ in range(4)]
    subscriber.call("SUBSCRIBE", "news")
    blocked.send(("BLPOP", "nothing", 0))
    idle.call("SET", "long", b"x" * 300000)
    slow.send(*[("GET", "long")] * 30)
    wait_until(lambda: b"blocked_clients:1" in idle.call("INFO", "clients"), "the client blocks")
    return clients


def assert_all_end(clients):
    for client in clients:
        with client, pytest.raises(Down) as end:
            for _ in range(31):
                client.receive()
        assert "timed out" not in str(end.value)


def is_refused(address):
    with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET) as s:
        s.settimeout(5)
        return s.connect_ex(address) == errno.ECONNREFUSED


def frames_received():
    link = json.loads(run("ip", "-json", "-statistics", "link", "show", "dtap0").stdout)[0]
    return link["stats64"]["rx"]["packets"]


def crash(process, address, how=signal.SIGKILL, **options):
    clients = waiting_clients(lambda: Connection(address, 20, **options))
    process.send_signal(how)
    assert_all_end(clients)
    assert process.wait(60) == -how
    run("ip", "neighbour", "flush", "all")
    assert is_refused(address)


def test_the_kernel_does_it_for_redis_server():
    with Processes() as processes:
        server = processes.serve("stock", [stock.find(stock.DEBIAN).server, "--save", ""])
        crash(server, ("127.0.0.1", 6379))


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "queues")
def test_clients_learn_of_a_crash_and_the_next_node_gets_the_port():
    with Node(*PATIENT, memory=512) as node:
        crash(node.process, NODE)
        old = node.process.pid
        assert keeper.keepers_of(old)
        node.start()
        assert not keeper.keepers_of(old)
        assert node.cli("PING") == b"PONG\n"


@pytest.mark.parametrize("device, options", [
    ("net_tap0,iface=dtap0", ("--idle-mode", "busy")),
    ("net_af_packet0,iface=node0", ())], ids=("busy tap", "af_packet"))
def test_other_ports(device, options):
    prepare = (lambda _: veth_for_node()) if "af_packet" in device else None
    with Node(*PATIENT, *options, memory=512, device=device, prepare=prepare) as node:
        crash(node.process, NODE)


def test_tls_over_ipv6():
    certificates = Certificates()
    with Node(*PATIENT, "--ip", "fd00:77::2/64", "--tls-port", "6380", *certificates.directives(),
              memory=512) as node:
        node.space.ip("addr", "add", "fd00:77::1/64", "dev", "dtap0", "nodad")
        wait_until(lambda: IPV6_READY in node.log(), "duplicate address detection succeeds")
        crash(node.process, ("fd00:77::2", 6380), tls=certificates.context(certificates))


@pytest.mark.shapes("queues")
def test_a_shared_interface_goes_back_to_the_kernel():
    with Host() as host:
        host.start("--keeper-timeout", "1000")
        crash(host.process, (HOST_IP, PORT))
        wait_until(lambda: not host.has_program(), "the XDP program is gone")
        assert is_refused((HOST_IP, PORT))


def test_a_peer_on_vhost_is_reset():
    with Hugepages(640), Processes() as processes:
        link = Link(processes.folder)
        node = processes.serve("node", node_command(link.vhost(), 256, "--maxclients", 100,
                                                    "--unixsocket", "node.sock"))
        load = processes.start("load", generator_command(link.virtio(), 256, "--connections", 4,
                                                         "--seconds", 200))
        with LocalConnection("node.sock") as client:
            wait_until(lambda: b"connected_clients:5" in client.call("INFO", "clients"),
                       "the generator is connected")
        node.kill()
        assert load.wait(20) != 0
        assert "reset" in processes.log(load)


@pytest.mark.parametrize("how", (signal.SIGSEGV, signal.SIGSYS), ids=lambda how: how.name)
def test_a_fatal_signal_still_ends_the_node_with_that_signal(how):
    with Node(*PATIENT, memory=512) as node:
        crash(node.process, NODE, how)


def test_a_lost_reset_is_repeated():
    with Node(*PATIENT, memory=512) as node:
        clients = waiting_clients(lambda: Connection(NODE, 30))
        run("ip", "addr", "flush", "dev", "dtap0")
        received = frames_received()
        node.kill()
        wait_until(lambda: frames_received() >= received + len(clients), "the resets are dropped")
        run("ip", "addr", "add", f"{KERNEL_IP}/24", "dev", "dtap0")
        assert_all_end(clients)


def test_files_and_the_unix_socket_are_released():
    with Node(*PATIENT, "--cluster-enabled", "yes", "--unixsocket", "node.sock", memory=512) as node:
        path = f"{node.folder}/node.sock"
        with LocalConnection(path) as client, open(f"{node.folder}/nodes.conf", "rb") as file:
            client.call("SUBSCRIBE", "news")
            node.kill()
            assert_all_end([client])
            wait_until(lambda: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB) is None,
                       "nodes.conf is not locked", tolerate=(BlockingIOError,))
        with pytest.raises(Down):
            LocalConnection(path)
        assert is_refused(NODE)


@pytest.mark.asan
def test_after_an_orderly_stop_connections_are_refused_until_the_port_is_closed():
    with Node(*PATIENT, memory=512) as node:
        os.kill(keeper.keepers_of(node.process.pid)[0], signal.SIGTERM)  # as pkill -f does
        node.kill(signal.SIGTERM)
        assert node.process.returncode == 0
        assert is_refused(NODE)
        keeper.end(keeper.keepers_of(node.process.pid))
        assert "dtap0" not in run("ip", "link").stdout


def test_a_start_leaves_the_keeper_of_a_running_container_alone():
    container = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", '"$@"; :', "sh")
    with Node(memory=512, prefix_command=container) as node, Processes() as processes:
        keepers = keeper.keepers_in("/proc/thread-self/ns/net")
        other = pollis_command(f"{node.name}b", "net_tap0,iface=dtap1", "(0-1)@0", 512)
        other.insert(1, "--no-shconf")
        processes.serve("other", [*other, "--ip", "10.77.1.2/24", *OPEN, "--keeper-timeout", 0, "--save", ""])
        assert keepers and keeper.keepers_in("/proc/thread-self/ns/net") == keepers


def test_a_start_leaves_the_keeper_of_another_network_namespace_alone():
    with Node(memory=512) as node:
        node.kill()
        with Node(name="pollis-u", memory=512):
            assert keeper.keepers_of(node.process.pid)


def test_a_program_with_file_capabilities_can_be_started_after_a_crash():
    def install(node):
        veth_for_node()
        os.chown(node.folder, 65534, 65534)
        run("install", program, node.folder)
        run("setcap", "cap_net_admin,cap_net_raw+ep", f"{node.folder}/pollis")

    def command(node):
        """setpriv still has its capabilities, and env does not, so the node gains them."""
        return ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                "env", f"XDG_RUNTIME_DIR={node.folder}", "./pollis", *eal, "--ip", f"{NODE_IP}/24", *OPEN]

    require("setpriv")
    require("setcap")
    program, *eal = pollis_command("capable", "net_af_packet0,iface=node0", "(0-1)@0", 512)
    with Node(command=command, prepare=install) as node:
        old = node.process.pid
        node.kill()
        node.start()
        assert not keeper.keepers_of(old)
        assert node.cli("PING") == b"PONG\n"


def fill(call):
    """The more memory is in use, the longer a process takes to end."""
    for key in range(8):
        call("SETRANGE", str(key), str(100 << 20), "x")


@pytest.mark.parametrize("how", (signal.SIGURG, signal.SIGKILL), ids=("it leaves", "it is killed"))
def test_a_start_waits_until_the_kernel_has_freed_what_the_keeper_held(how):
    """A process that exits leaves its network namespace before its files lose their locks."""
    with Node(*PATIENT, memory=1536) as node:
        fill(node.cli)
        node.kill()
        wait_until(lambda: len(keeper.keepers_of(node.process.pid)) == 1, "the spare has left")
        os.kill(keeper.keepers_of(node.process.pid)[0], how)
        wait_until(lambda: not keeper.keepers_in("/proc/thread-self/ns/net"), "the keeper exits",
                   every=0.001)
        node.start()
        assert node.cli("PING") == b"PONG\n"


@pytest.mark.long  # it needs a memory cgroup
@pytest.mark.parametrize("how", ("kill -9", "out of memory"))
def test_the_keeper_survives_the_oom_killer_and_holds_no_keys(how):
    with MemoryGroup() as group, Node(memory=768, prefix_command=group.prefix) as node:
        clients = waiting_clients(lambda: Connection(NODE, 20))
        empty = group.used()
        node.cli("SETRANGE", "large", str(200 << 20), "x")
        assert group.used() > empty + (150 << 20)
        if how == "kill -9":
            node.kill()
        else:
            group.exhaust(NODE)
        assert_all_end(clients)
        assert node.process.wait(60) == -signal.SIGKILL
        wait_until(lambda: group.used() < empty + (16 << 20), "the keys are freed")
        assert is_refused(NODE)
        assert group.kills() == (how == "out of memory")


def test_refusals_go_on_until_another_host_has_the_address():
    with Node(memory=512) as node:
        node.kill()
        stays(lambda: is_refused(NODE), "connections are refused", 3)
        run("ip", "addr", "add", f"{NODE_IP}/24", "dev", "dtap0")
        with socket.socket(type=socket.SOCK_DGRAM) as successor:
            successor.bind(NODE)
            successor.sendto(b"this needs an ARP request", ("10.77.0.99", 9))
        wait_until(lambda: not keeper.keepers_of(node.process.pid), "the keeper leaves")


def test_redis_server_can_be_started_right_after_shutdown():
    command = [stock.find(stock.DEBIAN).server, "--save", ""]
    with Processes() as processes:
        processes.serve("old", command)
        fill(lambda *words: run("redis-cli", *words))
        run("redis-cli", "SHUTDOWN")
        processes.serve("new", command)


@pytest.mark.parametrize("timeout", ("60000", "0"), ids=("with a keeper", "without"))
def test_a_node_can_be_started_right_after_shutdown(timeout):
    with Node("--keeper-timeout", timeout, memory=1536) as node:
        old = node.process
        fill(node.cli)
        node.cli("SHUTDOWN")
        node.start()
        assert old.poll() == 0
        assert node.cli("PING") == b"PONG\n"


def test_a_start_says_that_it_waits_for_a_node_that_stops_slowly():
    with Node(*PATIENT, memory=512) as node, Processes() as processes:
        with open("/proc/thread-self/ns/net", "rb") as namespace:
            fcntl.lockf(namespace, fcntl.LOCK_SH)  # as such a node does
            node.kill()
            new = processes.start("new", node.command())
            wait_until(lambda: "for a node that is stopping" in processes.log(new), "it says so")
            assert keeper.keepers_of(node.process.pid)
        wait_until(lambda: "Ready to accept" in processes.log(new), "it starts")


def test_the_keeper_leaves_by_itself_and_a_node_runs_without_one():
    with Node("--keeper-timeout", "100", memory=512) as node:
        node.kill()
        wait_until(lambda: "dtap0" not in run("ip", "link").stdout, "the tap is gone")
        node.start()
        keeper.end(keeper.keepers_of(node.process.pid), signal.SIGKILL)
        assert node.cli("PING") == b"PONG\n"
        node.kill(signal.SIGTERM)
        assert node.process.returncode == 0
        assert not os.path.exists(f"/var/run/dpdk/{node.name}/mp_socket")
        node.options += ["--keeper-timeout", "0"]
        node.start()
        assert not keeper.keepers_of(node.process.pid)
