"""Many short connections of hosts behind a NAT, which has few ports: each comes again after a second or two, while the node may still keep it in TIME-WAIT.

    client's namespace -- 10.78.0.0/24 -- the lab's: masquerade to PORTS ports -- tap -- node

Every second client says QUIT, so that the node closes first and TIME-WAIT is its own. A stock server on Linux, in the node's place, keeps 3 of
100 connections waiting for a second or more.

POLLIS_NAT_RATE: connections per second, 2000 by default.
"""
import os
import select
import socket
import subprocess
import time

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Namespace, Node, check, require, run

PORTS = 3000
SENT = (b"PING\r\n", b"PING\r\nQUIT\r\n")
WANTED = (b"+PONG\r\n", b"+PONG\r\n+OK\r\n")


class Clients:
    """Connects RATE times a second, whether the last ones were answered or not."""

    def __init__(self):
        self.poll = select.epoll()
        self.open = {}  # descriptor: socket, when it began, which kind, what it has heard
        self.times = []
        self.failures = []

    def connect(self, kind):
        s = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.open[s.fileno()] = [s, time.monotonic(), kind, b""]
        s.connect_ex((NODE_IP, PORT))
        self.poll.register(s.fileno(), select.EPOLLOUT)

    def end(self, fd, failure=None):
        self.open.pop(fd)[0].close()
        if failure is not None:
            self.failures.append(failure)

    def event(self, fd):
        client = self.open[fd]
        s, began, kind, _ = client
        try:
            if began:  # the first event: it is connected, or sending fails
                s.send(SENT[kind])
                self.times.append(time.monotonic() - began)
                client[1] = 0
                self.poll.modify(fd, select.EPOLLIN)
                return
            more = s.recv(100)
        except OSError as error:
            self.end(fd, str(error))
            return
        client[3] += more
        if not more or (kind == 0 and client[3] == WANTED[0]):
            self.end(fd, None if client[3] == WANTED[kind] else f"heard {client[3]}")

    def run(self, seconds, rate):
        begun, start = 0, time.monotonic()
        while begun < seconds * rate or self.open:
            now = time.monotonic() - start
            check(now < seconds + 20, f"{len(self.open)} connections do not end")
            for _ in range(min(int(now * rate), seconds * rate) - begun):
                self.connect(begun % 2)
                begun += 1
            for fd, _ in self.poll.poll(0.0005):
                self.event(fd)


def write(path, value):
    with open(f"/proc/sys/net/{path}", "w", encoding="ascii") as f:
        f.write(str(value))


def router():
    """The lab's namespace: it has the tap, and hides who is behind it."""
    write("ipv4/ip_forward", 1)
    run("ip", "link", "set", "dtap0", "txqueuelen", "10000")  # for the burst after a stall
    rules = f"""table ip nat {{
        chain out {{
            type nat hook postrouting priority srcnat
            oifname "dtap0" meta l4proto tcp masquerade to :20000-{20000 + PORTS - 1}
        }}
    }}"""
    subprocess.run(["nft", "-f", "-"], input=rules.encode(), check=True)
    write("netfilter/nf_conntrack_tcp_timeout_time_wait", 1)  # else its ports are used up after a second
    write("netfilter/nf_conntrack_tcp_timeout_close", 1)


def kernel_counter(file, group, name):
    """A counter of this thread's namespace."""
    with open(f"/proc/thread-self/net/{file}", encoding="ascii") as f:
        names, values = (line.split() for line in f if line.startswith(f"{group}:"))
    return int(values[names.index(name)])


def connect_through_nat(seconds):
    """Returns the seconds that each connection took to be established."""
    require("nft")
    rate = int(os.environ.get("POLLIS_NAT_RATE", "2000"))
    with Node("--maxclients", "5000") as lab:
        router()
        inside = Namespace(f"pollis-nat{os.getpid()}")
        try:
            run("ip", "link", "add", "inside0", "type", "veth", "peer", "name", "wire0", "netns", inside.name)
            run("ip", "addr", "add", "10.78.0.1/24", "dev", "inside0")
            run("ip", "link", "set", "inside0", "up")
            inside.ip("addr", "add", "10.78.0.2/24", "dev", "wire0")
            inside.ip("link", "set", "wire0", "up")
            inside.ip("route", "add", "default", "via", "10.78.0.1")
            inside.join()
            write("ipv4/ip_local_port_range", "1024 65535")
            write("ipv4/tcp_tw_reuse", 1)  # the client's own ports would not last either
            clients = Clients()
            clients.run(seconds, rate)
            repeated = kernel_counter("netstat", "TcpExt", "TCPSynRetrans")
            resets = kernel_counter("snmp", "Tcp", "OutRsts")
        finally:
            inside.remove()
        info = lab.dpdk()
    times = sorted(clients.times)
    half, most, longest = (times[int((len(times) - 1) * share)] * 1e3 for share in (0.5, 0.99, 1))
    print(f"nat: {len(times)} connections of {KERNEL_IP} in {seconds} s through {PORTS} ports: connected after {half:.1f} ms, "
          f"99 of 100 within {most:.1f}, all within {longest:.1f}; {repeated} SYNs repeated, {resets} resets")
    check(not clients.failures, f"{len(clients.failures)} failed, e.g. {clients.failures[:3]}")
    # A SYN that cannot reopen a connection in TIME-WAIT gets an ACK. Linux answers that with RST and
    # repeats the SYN within 10 ms. Any other repetition follows a second of silence.
    check(repeated <= resets, f"{repeated - resets} SYNs were not answered: {info}")
    return times


# Both tests run alone: if the node is kept from its core, the tap's queue overflows and drops SYNs.
@pytest.mark.alone
def test_no_syn_for_a_port_in_time_wait_goes_unanswered():
    connect_through_nat(10)


@pytest.mark.long
@pytest.mark.alone
def test_no_syn_goes_unanswered_in_two_minutes():
    connect_through_nat(120)
