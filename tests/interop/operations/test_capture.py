"""pollis-capture on a running node. Wireshark's own reader judges the files in the long tests."""
import contextlib
import os
import signal
import socket
import struct
import subprocess
import time

import pytest

from lab import BUILD, NODE_IP, OPEN, PORT, ROOT, Connection, Hugepages, Node, require, run, shape, wait_until
from lab.node import pollis_command
from lab.shared import HOST_IP, Host

TOOL = f"{ROOT}/app/tools/capture"
VALUE = os.urandom(100_000)
ADDRESS = (NODE_IP, PORT)


@contextlib.contextmanager
def capturing(prefix, path, *options):
    """The block begins when the capture runs. One that has not ended is then interrupted."""
    with subprocess.Popen([TOOL, "--file-prefix", prefix, *options, path], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as tool:
        try:
            assert tool.stderr.readline().startswith("capturing")
            yield tool
            tool.send_signal(signal.SIGINT)
            tool.wait(30)
        finally:
            tool.kill()


def refusal(prefix, path, *options):
    tool = subprocess.run([TOOL, "--file-prefix", prefix, *options, path], capture_output=True, text=True, timeout=30)
    assert tool.returncode != 0 and not os.path.exists(path)
    return tool.stderr


def packets(path):
    """Returns the frames of a file that consists of whole blocks."""
    data, at, found = path.read_bytes(), 0, []
    while at < len(data):
        kind, length = struct.unpack_from("=II", data, at)
        assert struct.unpack_from("=I", data, at + length - 4) == (length,)
        if kind == 6:
            found.append(data[at + 28:at + 28 + struct.unpack_from("=I", data, at + 20)[0]])
        at += length
    return found


def talk(address=ADDRESS):
    with Connection(address, 20) as client:
        assert client.call("SET", "captured-key", VALUE) == b"OK"
        assert client.call("GET", "captured-key") == VALUE


def check_with_tshark(prefix, path, address=ADDRESS):
    """The conversation is whole in both directions, and has the right times."""
    def tshark(*options):
        return run("tshark", "-n", "-r", str(path), *options).stdout

    began = time.time()
    with capturing(prefix, path, "--filter", f"tcp port {PORT}") as tool:
        talk(address)
    assert tool.returncode == 0
    rows = [line.split() for line in tshark("-T", "fields", "-e", "frame.time_epoch", "-e", "tcp.srcport",
                                            "-e", "frame.packet_flags_direction").splitlines()]
    assert all(began <= float(when) <= time.time() for when, _, _ in rows)
    assert {(port == str(PORT), int(direction, 16)) for _, port, direction in rows} == {(False, 1), (True, 2)}
    lines = tshark("-q", "-z", "follow,tcp,raw,0").splitlines()[6:-1]
    sent, received = (bytes.fromhex("".join(line for line in lines if line.startswith("\t") == replies))
                      for replies in (False, True))
    assert VALUE in sent and received == b"+OK\r\n$100000\r\n" + VALUE + b"\r\n"


@pytest.mark.long
@pytest.mark.parametrize("name", ["one", "three", "offloads"])
def test_tshark_reads_a_capture_from_a_node_without_hugepages(name, tmp_path, monkeypatch):
    require("tshark")
    monkeypatch.setenv("POLLIS_SHAPE", name)
    with Node(memory=300) as node:
        check_with_tshark(node.name, tmp_path / "packets")


@pytest.mark.long
@pytest.mark.alone
def test_tshark_reads_a_capture_from_a_node_in_memory(tmp_path):
    def in_memory(node):
        eal = pollis_command(node.name, node.device, shape().lcores(), node.memory)
        eal[eal.index("--no-huge")] = "--in-memory"
        return [*eal, "--ip", f"{NODE_IP}/24", "--save", "", *OPEN]

    require("tshark")
    with Hugepages(320), Node(memory=300, command=in_memory) as node:
        check_with_tshark(node.name, tmp_path / "packets")


@pytest.mark.long
def test_tshark_reads_a_capture_from_a_shared_interface(tmp_path, monkeypatch):
    require("tshark")
    with Host() as host:
        host.start(argv=[f"{BUILD}/app/pollis", "--interface", "eth0", "--save", "", "--protected-mode", "no"])
        monkeypatch.setenv("RUNTIME_DIRECTORY", host.folder)
        check_with_tshark("pollis-eth0", tmp_path / "packets", (HOST_IP, PORT))


@pytest.mark.asan
def test_a_capture_keeps_to_its_filter_and_its_limits(tmp_path):
    path = tmp_path / "packets"
    with Node(memory=300) as node:
        with capturing(node.name, path, "--filter", f"tcp src port {PORT}") as tool:
            talk()
        assert tool.returncode == 0 and path.stat().st_mode & 0o777 == 0o600
        assert any(b"+OK" in frame for frame in packets(path))
        assert not any(b"captured-key" in frame for frame in packets(path))

        with capturing(node.name, path, "--packets", "20", "--snaplen", "70") as tool:
            talk()
            assert tool.wait(30) == 0
        assert len(packets(path)) == 20 and max(map(len, packets(path))) == 70

        with capturing(node.name, path, "--megabytes", "1") as tool:
            wait_until(lambda: talk() or tool.poll() == 0, "the file is full")
            assert "stopped by --megabytes 1" in tool.stderr.read()
        assert packets(path) and 900_000 < path.stat().st_size <= 1 << 20

        with capturing(node.name, path, "--seconds", "1") as tool:
            assert tool.wait(9) == 0


def test_a_reader_that_stops_or_dies_costs_only_its_own_packets(tmp_path):
    path = tmp_path / "packets"
    with Node(memory=300) as node:
        with capturing(node.name, path) as tool:
            assert "another capture is running" in refusal(node.name, tmp_path / "second")
            tool.send_signal(signal.SIGSTOP)
            for _ in range(60):
                talk()
            tool.send_signal(signal.SIGCONT)
            tool.send_signal(signal.SIGINT)
            assert "are missing" in tool.stderr.read() and tool.wait(30) == 0
        assert packets(path)

        with capturing(node.name, path) as tool:
            tool.kill()
        again = [TOOL, "--file-prefix", node.name, "--seconds", "1", path]
        wait_until(lambda: subprocess.run(again).returncode == 0, "the node has ended that capture")

        with capturing(node.name, path) as tool:
            talk()
            node.kill(signal.SIGTERM)
            tool.wait(30)
        assert node.process.returncode == 0 and any(b"captured-key" in frame for frame in packets(path))


def test_a_pipe_gets_only_packets_and_a_full_disk_only_whole_ones(tmp_path):
    path = tmp_path / "packets"
    with Node(memory=300) as node:
        for target, limit in ("/dev/stdout", []), (path, ["prlimit", "--fsize=100000"]):
            with subprocess.Popen([*limit, TOOL, "--file-prefix", node.name, "--megabytes", "1", target],
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE) as tool:
                assert tool.stderr.readline().startswith(b"capturing")
                for _ in range(8):
                    talk()
                tool.send_signal(signal.SIGINT)
                output, messages = tool.communicate(timeout=30)
            if not limit:
                path.write_bytes(output)
            assert (b"File too large" if limit else b"captured to") in messages
            assert packets(path) or limit  # the first write may already be too long


def test_a_capture_ends_with_a_killed_node(tmp_path):
    with Node(memory=300) as node, capturing(node.name, tmp_path / "packets") as tool:
        talk()
        node.process.kill()
        assert tool.wait(8) != 0 and "the node has ended" in tool.stderr.read()


def test_only_its_owner_can_read_a_file_that_existed(tmp_path):
    path = tmp_path / "packets"
    path.write_bytes(100000 * b"x")
    path.chmod(0o644)
    with Node(memory=300) as node, capturing(node.name, path):
        talk()
    assert path.stat().st_mode & 0o777 == 0o600 and not path.read_bytes().endswith(b"xxxx")


def test_errors_name_their_cause_and_leave_no_file(tmp_path):
    path = tmp_path / "packets"
    with Node(memory=300) as node:
        assert "invalid filter" in refusal(node.name, path, "--filter", "tcp prot 1")
        assert "needs a loop" in refusal(node.name, path, "--filter", "ip protochain 6")
        assert "bytes too long" in refusal(node.name, path, "--filter", "tcp or " * 200 + "udp")
        assert "not between 1 and" in refusal(node.name, path, "--seconds", "0")
        assert str(node.process.pid) in refusal(node.name, path, "--pid", "1")
        assert "cannot attach to a node" in refusal(f"{node.name}-absent", path)
        assert "No such file" in refusal(node.name, tmp_path / "absent" / "packets")
        (tmp_path / "link").symlink_to(path)
        assert "is a link" in refusal(node.name, tmp_path / "link")
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as telemetry:
            telemetry.connect(f"/var/run/dpdk/{node.name}/dpdk_telemetry.v2")
            telemetry.recv(4096)
            for params in ("", ",a", ",a 1", ",a 0 1", ",a 1 65281", ",a/b 1 1", f",{'a' * 200} 1 1", ",absent 1 1"):
                telemetry.send(f"/pollis/capture{params}".encode())
                assert (b"listens" if "absent" in params else b"invalid parameters") in telemetry.recv(4096)
        talk()


def test_a_node_on_the_kernels_sockets_refers_to_tcpdump(tmp_path, monkeypatch):
    with Host() as host:
        host.start(argv=[f"{BUILD}/app/pollis", "--save", ""])
        monkeypatch.setenv("RUNTIME_DIRECTORY", host.folder)
        assert "capture with tcpdump" in refusal("pollis-kernel", tmp_path / "packets")
