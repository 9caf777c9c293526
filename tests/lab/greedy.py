"""The full form of test_greedy.py: 200 greedy clients come and go beside 50 ordinary ones.

    kernel's clients, a redis-server on the cluster bus -- bridge -- tap -- node with all slots
    clients that write their own frames -- veth ---------/

Each round has four phases: the ordinary clients are alone, the greedy ones arrive, they stay, and
they take all their replies and leave. The ordinary ones ask at random times throughout. A reply
counts from the request to the kernel's timestamp of its arrival, so the time that this program
needs to read it is left out. A greedy client is a generator, which does one step at a time.

POLLIS_GREEDY_ROUNDS (3), POLLIS_GREEDY_SECONDS (2, of each phase that is compared) and
POLLIS_GREEDY_MBUFS (4096) change the size of a run.
"""
import os
import pathlib
import random
import select
import socket
import struct
import time
from collections import defaultdict
from collections.abc import Callable, Iterator

import redis

from lab import NET, PORT, Cluster, check, drawn_from, frames, run, say, shape, wait_until

NODE_IP, RAW_IP, RAW_MAC = f"{NET}.11", f"{NET}.200", frames.mac("02:00:00:00:00:c8")
ORDINARY, EACH_KIND = 50, 50
REQUESTS_PER_S, STEPS_PER_S = 2000, 4000
PATIENCE_S = 30
MBUFS_LEFT = 16  # INFO and the bus have frames under way
ARP_TYPE, ALL_TYPES, SO_TIMESTAMPNS = 0x806, 3, 35
VALUE, ELEMENTS = b"v" * 1000, 400

Steps = Iterator[None]
chance = random.Random(drawn_from())


def bulk(value: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(value), value)


def connect(receive_buffer: int = 0) -> socket.socket:
    link = socket.socket()
    if receive_buffer:
        link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    link.settimeout(PATIENCE_S)
    link.connect((NODE_IP, PORT))
    link.setblocking(False)
    return link


def send_some(link: socket.socket, data: memoryview, most: int) -> memoryview:
    """Returns what is still to be sent."""
    try:
        return data[link.send(data[:most]):]
    except BlockingIOError:
        return data


def read_some(link: socket.socket, wanted: memoryview, most: int) -> memoryview:
    """Returns what is still to come. A reset raises ConnectionResetError."""
    try:
        got = link.recv(most)
    except BlockingIOError:
        return wanted
    check(got and got == bytes(wanted[:len(got)]), f"a greedy client got {got[:80]!r}")
    return wanted[len(got):]


def wire_raw_host(_: Cluster) -> None:
    run("ip", "link", "add", "raw0", "type", "veth", "peer", "name", "raw1")
    run("ip", "link", "set", "raw1", "master", "br0", "up")
    run("ip", "link", "set", "raw0", "arp", "off", "up")


class RawHost:
    """A host without a kernel, since no kernel sends out of order when it is asked to."""

    def __init__(self) -> None:
        self.link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.link.bind(("raw0", ALL_TYPES))
        self.link.settimeout(PATIENCE_S)
        self.flows: dict[int, RawFlow] = {}
        self.node_mac = everybody = b"\xff" * 6
        self.send(ARP_TYPE, frames.arp(1, RAW_MAC, RAW_IP, bytes(6), NODE_IP))
        while self.node_mac == everybody:
            self.receive()

    def send(self, kind: int, payload: bytes) -> None:
        self.link.send(frames.ether(self.node_mac, RAW_MAC, kind, payload))

    def receive(self) -> None:
        frame, ours = self.link.recv(2048), socket.inet_aton(RAW_IP)
        kind = int.from_bytes(frame[12:14], "big")
        if kind == ARP_TYPE and frame[38:42] == ours:
            self.node_mac = frame[6:12]
            if frame[21] == 1:
                self.send(ARP_TYPE, frames.arp(2, RAW_MAC, RAW_IP, self.node_mac, NODE_IP))
        elif kind == frames.IPV4_TYPE and frame[30:34] == ours:
            port, seq, ack, offset, flags = struct.unpack_from("!HIIBB", frame, 36)
            end = 14 + int.from_bytes(frame[16:18], "big")
            self.flows[port].take(seq, ack, flags, frame[34 + (offset >> 4) * 4:end])


class RawFlow:
    """One of its connections. The SYN has sequence number 0."""

    def __init__(self, host: RawHost) -> None:
        self.host, self.port = host, 1024 + len(host.flows)
        self.snd_una, self.rcv_nxt, self.heard = 0, 0, b""
        host.flows[self.port] = self

    def send(self, seq: int, data: bytes = b"", flags: int = frames.ACK) -> None:
        segment = frames.tcp(RAW_IP, NODE_IP, (self.port, PORT), flags, seq=seq, ack=self.rcv_nxt, data=data)
        self.host.send(frames.IPV4_TYPE, frames.ipv4(RAW_IP, NODE_IP, frames.TCP, segment))

    def take(self, seq: int, ack: int, flags: int, data: bytes) -> None:
        check(not flags & (frames.RST | frames.FIN), "a client that sends out of order was ended")
        if self.snd_una == 0:
            self.rcv_nxt = seq + 1
        self.snd_una = max(self.snd_una, ack)
        if seq == self.rcv_nxt % 2**32:
            self.rcv_nxt += len(data)
            self.heard += data
        if data or flags & frames.SYN:
            self.send(self.snd_una)


class Greedy:
    """The greedy clients of one round."""

    def __init__(self, host: RawHost) -> None:
        self.arrived, self.leaving = 0, False
        self.clients: list[Steps] = []
        for i in range(EACH_KIND):
            self.clients += [self.parked(b"whole%d" % i, 1 << 20), self.parked(b"octets%d" % i, 1),
                             self.slow(), self.disordered(RawFlow(host), descending=i % 2 == 0)]

    def step(self) -> None:
        client = self.clients.pop(0)
        if next(client, "done") is None:
            self.clients.append(client)

    def parked(self, key: bytes, piece: int) -> Steps:
        """Waits in BLPOP, and sends more than a window of commands behind it, piece octets at a time."""
        rest = memoryview(b"SET %s.value %s\r\n" % (key, VALUE) * 150)
        with connect() as link:
            link.send(b"BLPOP %s 0\r\n" % key)
            yield
            self.arrived += 1
            while not self.leaving:
                rest = send_some(link, rest, piece)
                yield
            with connect() as pusher:
                pusher.send(b"RPUSH %s go\r\n" % key)
                wanted = memoryview(b"*2\r\n" + bulk(key) + bulk(b"go") + b"+OK\r\n" * 150)
                while wanted:
                    rest, wanted = send_some(link, rest, len(rest)), read_some(link, wanted, len(wanted))
                    yield

    def slow(self) -> Steps:
        """Asks for 400 KB, and reads 100 octets at a time."""
        wanted = memoryview(b"*%d\r\n" % ELEMENTS + bulk(VALUE) * ELEMENTS)
        with connect(receive_buffer=16384) as link:
            link.send(b"LRANGE list 0 -1\r\n")
            yield
            self.arrived += 1
            while wanted or not self.leaving:
                wanted = read_some(link, wanted, 1 << 20 if self.leaving else 100)
                yield

    def disordered(self, flow: RawFlow, descending: bool) -> Steps:
        """Sends ECHO in single octets, from the end or at random, then what was not acknowledged."""
        while flow.snd_una == 0:
            flow.send(0, flags=frames.SYN)
            yield
        first = True
        while not self.leaving:
            text = chance.randbytes(100).hex().encode()
            request, start, flow.heard = b"ECHO %s\r\n" % text, flow.snd_una, b""
            order = list(reversed(range(len(request))))
            if not descending:
                chance.shuffle(order)
            for count, at in enumerate(order):
                flow.send(start + at, request[at:at + 1])
                if first and count == 100:  # a buffer for each of these would be the whole pool
                    self.arrived, first = self.arrived + 1, False
                if count % 10 == 0 or not (first or self.leaving):
                    yield
            while len(flow.heard) < len(bulk(text)):
                flow.send(flow.snd_una, request[flow.snd_una - start:])
                yield
            check(flow.heard == bulk(text), f"octets out of order were answered with {flow.heard!r}")


class Ordinary:
    """Each asks for a key of its own, one request at a time."""

    def __init__(self, node: redis.Redis, host: RawHost) -> None:
        self.host = host
        self.idle = [connect() for _ in range(ORDINARY)]
        self.asked: dict[socket.socket, tuple[str, int]] = {}
        self.times_us: dict[str, list[int]] = defaultdict(list)
        for link in self.idle:
            link.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            node.set(f"key{link.fileno()}", "value")

    def ask(self, phase: str) -> None:
        link = self.idle.pop(0)
        self.asked[link] = phase, time.time_ns()
        link.send(b"GET key%d\r\n" % link.fileno())

    def hear(self, link: socket.socket) -> None:
        reply, stamps, _, _ = link.recvmsg(100, 64)
        check(reply == bulk(b"value"), f"an ordinary client got {reply!r}")
        seconds, ns = struct.unpack("qq", stamps[0][2]) if stamps else (0, time.time_ns())
        phase, asked_ns = self.asked.pop(link)
        self.times_us[phase].append((seconds * 10**9 + ns - asked_ns) // 1000)
        self.idle.append(link)

    def run(self, phase: str, greedy: Greedy | None, seconds: float = 0, until: Callable[[], bool] = lambda: True) -> None:
        begun = now = ask_at = step_at = time.monotonic()
        while (going := now < begun + seconds or not until()) or self.asked:
            check(now < begun + seconds + PATIENCE_S, f"{phase} does not end: {len(self.asked)} ordinary clients wait")
            if now >= ask_at:
                ask_at = now + chance.expovariate(REQUESTS_PER_S)
                if going and self.idle:
                    self.ask(phase)
            if now >= step_at:
                step_at = now + chance.expovariate(STEPS_PER_S)
                if greedy and greedy.clients:
                    greedy.step()
            wait = max(0, min(ask_at, step_at) - time.monotonic())
            for link in select.select([self.host.link, *self.asked], [], [], wait)[0]:
                if link is self.host.link:
                    self.host.receive()
                else:
                    self.hear(link)
            now = time.monotonic()


def p99(times: list[int]) -> int:
    return sorted(times)[len(times) * 99 // 100]


def in_use(node: redis.Redis) -> list[int]:
    info = node.info("dpdk")
    return [info["data_mbufs_in_use"], info["control_mbufs_in_use"]]


def bus_links(stock: redis.Redis) -> list[tuple[bytes, int]]:
    """Direction and time of creation: a link that broke and came back has another."""
    return sorted((link[1], link[5]) for link in say(stock, "CLUSTER LINKS"))


def leave_cores_of(node_pid: int) -> None:
    """Moves this program to the cores that have no data lcore, if there are any. The kernel would
    run it on the core of the lcore that wakes it, and the replies would wait for its greedy steps."""
    free = os.sched_getaffinity(0)
    for thread in pathlib.Path(f"/proc/{node_pid}/task").iterdir():
        if "worker" in (thread / "comm").read_text():
            free -= os.sched_getaffinity(int(thread.name))
    if free:
        os.sched_setaffinity(0, free)


def one_round(node: redis.Redis, ordinary: Ordinary, seconds: float, before: list[int]) -> None:
    ordinary.times_us.clear()
    ordinary.run("alone", None, seconds)
    greedy = Greedy(ordinary.host)
    ordinary.run("arriving", greedy, 0.3, until=lambda: greedy.arrived == 4 * EACH_KIND)
    ordinary.run("disturbed", greedy, seconds)
    held = in_use(node)[0]
    check(node.info("clients")["blocked_clients"] == 2 * EACH_KIND, "not all that should be parked are")
    greedy.leaving = True
    ordinary.run("leaving", greedy, until=lambda: not greedy.clients)
    ordinary.run("leaving", None, 0.1)
    for flow in list(ordinary.host.flows.values())[-EACH_KIND:]:
        flow.send(flow.snd_una, flags=frames.RST)
    wait_until(lambda: all(now <= then + MBUFS_LEFT for now, then in zip(in_use(node), before)),
               f"data and control mbufs in use go from {in_use(node)} back to {before}", 10)
    phases = ", ".join(f"{phase} {p99(times)}" for phase, times in ordinary.times_us.items())
    print(f"p99 in us: {phases}; data mbufs in use: {before[0]}, {held}, {in_use(node)[0]}", flush=True)


def full() -> tuple[int, int]:
    """Returns the p99 of the ordinary clients in microseconds: alone, and beside the greedy ones."""
    rounds = int(os.environ.get("POLLIS_GREEDY_ROUNDS", "3"))
    seconds = float(os.environ.get("POLLIS_GREEDY_SECONDS", "2"))
    own = ["--maxclients", "1024", "--rx-mbufs", os.environ.get("POLLIS_GREEDY_MBUFS", "4096")]
    with Cluster(1, stock=1, memory=768, own_options=lambda who: own if who == 1 else [],
                 prepare=wire_raw_host) as lab:
        node, stock = (redis.Redis(*lab.address(who), socket_timeout=PATIENCE_S) for who in lab.everybody())
        say(node, "CLUSTER ADDSLOTSRANGE 0 16383")
        say(stock, f"CLUSTER MEET {NODE_IP} {PORT}")
        wait_until(lambda: len(bus_links(stock)) == 2 and b"cluster_state:ok" in say(node, "CLUSTER INFO"), "they meet", 20)
        node.rpush("list", *[VALUE] * ELEMENTS)
        leave_cores_of(lab.processes[1].pid)
        ordinary = Ordinary(node, RawHost())
        ordinary.run("warming up", None, 0.3)
        time.sleep(0.3)  # the kernel delays its last ACKs
        links, before = bus_links(stock), in_use(node)
        alone, disturbed = [], []
        for _ in range(rounds):
            one_round(node, ordinary, seconds, before)
            alone += ordinary.times_us["alone"]
            disturbed += ordinary.times_us["disturbed"]
            check(bus_links(stock) == links, f"the bus links were {links}, and are {bus_links(stock)}")
            check(lab.flags("r1", 1) == lab.flags(1, "r1") == {"master"}, "a node is taken for failing")
        check(node.info("dpdk")["evicted_stalled"] == 0, "a client was reset for want of mbufs")
    print(f"greedy, shape {shape().name}: nobody reset, bus links up, pools back; p99 {p99(alone)} us alone ({len(alone)} replies), "
          f"{p99(disturbed)} us disturbed ({len(disturbed)}): {p99(disturbed) / p99(alone):.2f} times")
    return p99(alone), p99(disturbed)
