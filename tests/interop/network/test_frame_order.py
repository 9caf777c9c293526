"""On a link without loss, the client's TCP sees no reordering, however the lcores share a queue."""
import concurrent.futures
import contextlib
import pathlib
import socket
import struct
import threading

import pytest

from lab import Node, check
from lab.lcores import one_connection_to_each_lcore
from lab.measure.local import encode

ROUNDS, WRITES = 50, 20
TCPI_REORD_SEEN = 220  # the offset in struct tcp_info of linux/tcp.h
SLOW = {"command": (b"SORT_RO", b"list", b"LIMIT", b"0", b"1"),
        # A script receives frames every millisecond.
        "script": (b"EVAL", b"for i = 1, 500000 do end", b"0")}


def fast_recoveries():
    """Linux takes a segment that is overtaken for long as lost, and does not count it as reordered."""
    names, values = pathlib.Path("/proc/thread-self/net/netstat").read_text().splitlines()[:2]
    return int(values.split()[names.split().index("TCPSackRecovery")])


def reorderings(busy, neighbours, slow):
    """The neighbours keep their lcores awake, while writes arrive behind a slow command."""
    def stay_awake(connection):
        while not done.is_set():
            connection.call("PING")

    busy.call("RPUSH", "list", *range(10000))
    pipeline = encode([slow, *[(b"SET", b"key", bytes(6000))] * WRITES])
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        pings = [threads.submit(stay_awake, connection) for connection in neighbours]
        try:
            for _ in range(ROUNDS):
                busy.socket.sendall(pipeline)
                busy.receive()
                check([busy.receive() for _ in range(WRITES)] == [b"OK"] * WRITES, "the writes succeed")
        finally:
            done.set()
        for ping in pings:
            ping.result()
    info = busy.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 256)
    return struct.unpack_from("I", info, TCPI_REORD_SEEN)[0] + fast_recoveries()


@pytest.mark.parametrize("slow", SLOW)
def test_a_busy_lcore_gets_its_frames_in_order(monkeypatch, slow):
    monkeypatch.setenv("POLLIS_SHAPE", "queues")  # four data lcores
    with Node("--queues", "1", memory=512) as node, contextlib.ExitStack() as connections:
        busy, *neighbours = one_connection_to_each_lcore(node.redis(), connections)
        seen = reorderings(busy, neighbours, SLOW[slow])
        check(seen == 0, f"the client saw {seen} reorderings: {node.dpdk()}")
