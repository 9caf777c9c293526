"""Each driver that can be had without a NIC: the node starts with its profile and answers a peer.

    net_tap          the kernel, through the tap
    net_af_packet    the kernel, through a veth pair in the namespace
    net_vhost        pollis-bench on net_virtio_user            } over shared hugepages
    net_virtio_user  pollis-bench on net_vhost                  }

and the last two once more, for values of 100 KB in long frames (TSO and LRO),
and net_tap with the addresses of a cloud.
"""
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess

import pytest

from lab import BUILD, KERNEL_IP, NODE_IP, PORT, ROOT, Hugepages, Node, Processes, check, run, shape
from lab.network import veth_for_node
from lab.vhost import Link, generator_command, node_command

PAIR_MB = 256
HUGE_MB = 2 * PAIR_MB + 128


def check_log(log, driver, idle, queues=1):
    check(f"profile of {driver}, tested on: tests/interop" in log and f"; idle-mode {idle}" in log, f"profile of {driver}: {log}")
    check(f"port 0: {driver}, {queues} queue{'s' if queues > 1 else ''}, " in log, f"{queues} queues of {driver}: {log}")
    check("no profile" not in log, log)


def kernel_side(node, driver, queues=1):
    with node as lab:
        check_log(lab.log(), driver, "adaptive", queues)
        check(lab.cli("PING") == b"PONG\n", f"PING over {driver}")
        value = os.urandom(300000)
        client = lab.redis()
        client.set("value", value)
        check(client.get("value") == value, f"300 KB over {driver} are identical")
        check(client.config_get("idle-mode") == {"idle-mode": "adaptive"}, f"{driver} idles adaptively by its profile")
        lab.kill(signal.SIGTERM)
        check(lab.process.returncode == 0, f"clean exit on {driver}: {lab.log()}")


def test_a_node_with_a_32_bit_prefix_answers_through_its_gateway():
    """A guest of Google Compute Engine has a /32, and reaches even the next address through its router, the only one that answers ARP."""
    client = "10.77.0.3"
    with Node("--ip", f"{NODE_IP}/32", "--gateway", KERNEL_IP, memory=512) as lab:
        run("ip", "addr", "add", f"{client}/32", "dev", "lo")
        for name, value in (("arp_ignore", "1"), ("arp_announce", "2")):  # ARP on dtap0 knows only dtap0's own address
            with open(f"/proc/sys/net/ipv4/conf/dtap0/{name}", "w", encoding="ascii") as f:
                f.write(value)
        with socket.create_connection((NODE_IP, PORT), timeout=20, source_address=(client, 0)) as s:
            s.sendall(b"PING\r\n")
            check(s.recv(100) == b"+PONG\r\n", "a node with a /32 answers through its gateway")
        check(lab.redis().config_get("ip") == {"ip": f"{NODE_IP}/32"}, "the node has the /32")


def shared_memory_pair(driver, vhost_options=(), keys=1000, value=64, options=(), modest=False):
    """pollis-bench asks the node five times for each key and checks every reply.

    modest: there are no hugepages, and the node sleeps when it is idle."""
    def start_node(device):
        return processes.serve("node", node_command(device, PAIR_MB, "--maxclients", 100, *idle, huge=not modest))

    def start_bench(device):
        return processes.start("bench", generator_command(
            device, PAIR_MB, "--connections", 4, "--keys", keys, "--load", "--value-size", value, "--mix", "50:50", "--warm-up", 0,
            "--requests", 5 * keys, "--json", "--quiet", *options, huge=not modest), stdout=subprocess.PIPE, text=True)

    idle = ["--idle-mode", "adaptive"] if modest else []
    with Hugepages(0 if modest else HUGE_MB), Processes() as processes:
        link = Link(processes.folder)
        if driver == "net_vhost":
            node, bench = start_node(link.vhost(*vhost_options)), start_bench(link.virtio())
        else:
            bench = start_bench(link.vhost(*vhost_options))
            link.await_vhost(bench)
            node = start_node(link.virtio())
        text = bench.communicate(timeout=60)[0]
        check(bench.returncode == 0, f"pollis-bench against {driver}: {text} {processes.log(bench)} {processes.log(node)}")
        check_log(processes.log(node), driver, "adaptive" if modest else "busy")
        check(processes.stop(node) == 0, f"clean exit on {driver}")
        return json.loads(text[text.index("{"):])


def test_net_tap_serves_the_kernel():
    kernel_side(Node(), "net_tap", shape().data_lcores if shape().name == "queues" else 1)


def test_the_program_alone_serves_on_a_tap_and_a_file_overrides_its_profile():
    os.mkdir("bin")
    program = os.path.abspath(shutil.copy(f"{BUILD}/app/pollis", "bin"))
    with Node(memory=256, prefix_command=["sh", "-c", f'shift; exec {program} "$@"', "sh"]) as lab:
        check(os.readlink(f"/proc/{lab.process.pid}/exe") == program, "the copy runs")
        check_log(lab.log(), "net_tap", "adaptive", shape().data_lcores if shape().name == "queues" else 1)
        check(lab.cli("PING") == b"PONG\n", "PING")
        lab.kill()
        folder = pathlib.Path("share/pollis/drivers-config")
        folder.mkdir(parents=True)
        shipped = pathlib.Path(ROOT, "drivers-config/net_tap.conf").read_text(encoding="ascii")
        (folder / "net_tap.conf").write_text(shipped.replace("rx-ring        256", "rx-ring 128"))
        lab.start()
        check("rings 128/256" in lab.log(), lab.log())


def test_net_af_packet_serves_the_kernel():
    kernel_side(Node(device="net_af_packet0,iface=node0", prepare=lambda _: veth_for_node()), "net_af_packet")


def test_net_af_xdp_of_an_old_dpdk_is_refused_without_hugepages():
    """With small pages that driver soon sends nothing. Newer ones must serve."""
    node = Node(device="net_af_xdp0,iface=node0", prepare=lambda _: veth_for_node(), memory=320)
    version = run("pkg-config", "--modversion", "libdpdk").stdout
    if tuple(map(int, version.split(".")[:2])) >= (24, 7):
        with node as lab:
            check(lab.cli("PING") == b"PONG\n", "PING over net_af_xdp")
    else:
        with pytest.raises(AssertionError, match="net_af_xdp of DPDK .* needs hugepages"), node:
            pass


@pytest.mark.core
@pytest.mark.parametrize("driver", ["net_virtio_user", "net_vhost"])
def test_long_frames_cross_virtio_without_hugepages(driver):
    more = {"vhost_options": ["tso=1"], "options": ["--long-frames"]} if driver == "net_virtio_user" else {}
    server = shared_memory_pair(driver, keys=20, value=100000, modest=True, **more)["server_growth"]
    check(all(server.get(name, 0) > 0 for name in ("tx_segmented", "tx_zero_copy", "rx_coalesced")), f"long frames both ways: {server}")


@pytest.mark.alone
def test_net_vhost_serves_a_virtio_peer():
    shared_memory_pair("net_vhost")


@pytest.mark.alone
def test_net_vhost_sends_and_receives_long_frames():
    server = shared_memory_pair("net_vhost", keys=200, value=100000)["server_growth"]
    check(all(server.get(name, 0) > 0 for name in ("tx_segmented", "tx_zero_copy", "rx_coalesced")), f"long frames both ways: {server}")


@pytest.mark.alone
def test_net_virtio_user_serves_a_vhost_peer():
    shared_memory_pair("net_virtio_user")


@pytest.mark.alone
def test_net_virtio_user_sends_and_receives_long_frames():
    server = shared_memory_pair("net_virtio_user", ["tso=1"], keys=200, value=100000, options=["--long-frames"])["server_growth"]
    check(all(server.get(name, 0) > 0 for name in ("tx_segmented", "tx_zero_copy", "rx_coalesced")), f"long frames both ways: {server}")
