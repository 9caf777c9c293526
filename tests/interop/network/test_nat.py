"""Many short connections of hosts behind a NAT, which has few ports: each comes again after a second or two, while the node may still keep it in TIME-WAIT.

    client's namespace -- 10.78.0.0/24 -- the lab's: masquerade to PORTS ports -- tap -- node

Every second client says QUIT, so that the node closes first and TIME-WAIT is its own. A stock server on Linux, in the node's place, keeps 3 of
100 connections waiting for a second or more. With arguments it is the long run:

    sudo /usr/bin/python3 tests/interop/network/test_nat.py --seconds 120
"""
import argparse
import ctypes
import os
import select
import shutil
import socket
import subprocess
import sys
import time

from lab.network import CLONE_NEWNET
from lab import KERNEL_IP, NODE_IP, PORT, Node, check, run

PORTS = 3000
LONGEST_S = 0.1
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
    rules = f"""table ip nat {{
        chain out {{
            type nat hook postrouting priority srcnat
            oifname "dtap0" meta l4proto tcp masquerade to :20000-{20000 + PORTS - 1}
        }}
    }}"""
    subprocess.run(["nft", "-f", "-"], input=rules.encode(), check=True)
    write("netfilter/nf_conntrack_tcp_timeout_time_wait", 1)  # else its ports are used up after a second
    write("netfilter/nf_conntrack_tcp_timeout_close", 1)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--rate", type=int, default=2000)
    args = parser.parse_args()
    if shutil.which("nft") is None:
        print("SKIP: nft is missing: apt-get install nftables")
        sys.exit(77)
    inside = f"pollis-nat{os.getpid()}"
    with Node("--maxclients", "5000") as lab:
        router()
        run("ip", "netns", "add", inside)
        try:
            run("ip", "link", "add", "inside0", "type", "veth", "peer", "name", "wire0", "netns", inside)
            run("ip", "addr", "add", "10.78.0.1/24", "dev", "inside0")
            run("ip", "link", "set", "inside0", "up")
            run("ip", "-n", inside, "addr", "add", "10.78.0.2/24", "dev", "wire0")
            run("ip", "-n", inside, "link", "set", "wire0", "up")
            run("ip", "-n", inside, "route", "add", "default", "via", "10.78.0.1")
            with open(f"/var/run/netns/{inside}", encoding="ascii") as there:
                check(ctypes.CDLL(None).setns(there.fileno(), CLONE_NEWNET) == 0, "setns")
            write("ipv4/ip_local_port_range", "1024 65535")
            write("ipv4/tcp_tw_reuse", 1)  # the client's own ports would not last either
            clients = Clients()
            clients.run(args.seconds, args.rate)
            lab.space.join()
            info = lab.dpdk()
        finally:
            subprocess.run(["ip", "netns", "del", inside], check=False, timeout=60)
        times = sorted(clients.times)
        half, most, longest = (times[int((len(times) - 1) * share)] * 1e3 for share in (0.5, 0.99, 1))
        said = (f"nat: {len(times)} connections of {KERNEL_IP} in {args.seconds} s through {PORTS} ports: connected after {half:.1f} ms, "
                f"99 of 100 within {most:.1f}, all within {longest:.1f}")
        check(not clients.failures, f"{len(clients.failures)} failed, e.g. {clients.failures[:3]}; {said}")
        late = sum(t > LONGEST_S for t in times)
        check(late == 0, f"{late} waited for longer than {LONGEST_S * 1e3:.0f} ms; {said}; {info}")
        print(said)


def test_nat():
    main()
