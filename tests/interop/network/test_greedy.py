"""Clients that wait and send on, in single octets, and clients that do not read their replies: others are served meanwhile, nobody who reads is
reset, and all packet buffers come back.

    PARKED   BLPOP, then one octet a segment          SILENT   SUBSCRIBE, and never read
    ORDINARY connected from the beginning, PING in turn, before and during all this

The full form (lab/greedy.py) has 200 such clients, octets out of order and a cluster bus.
tests/bench/limits_network.py judges the latencies of both forms.
"""
import socket
import time

import pytest

from lab import NODE_IP, PORT, Node, check, wait_until
from lab.greedy import full

MBUFS = 4096
PARKED, OCTETS = 40, 1500
SILENT, MESSAGES, MESSAGE = 40, 400, 2000
ORDINARY, ROUNDS = 10, 30


def connect(receive_buffer=0):
    link = socket.socket()
    if receive_buffer:
        link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    link.settimeout(10)
    link.connect((NODE_IP, PORT))
    return link


def ask_all(links):
    """The longest of all replies, in seconds."""
    longest = 0.0
    for _ in range(ROUNDS):
        for link in links:
            begun = time.monotonic()
            link.sendall(b"PING\r\n")
            check(link.recv(100) == b"+PONG\r\n", "an ordinary client is not answered")
            longest = max(longest, time.monotonic() - begun)
    return longest


def park(node, count):
    links = [connect() for _ in range(count)]
    for link in links:
        link.sendall(b"BLPOP nokey 0\r\n")
    wait_until(lambda: node.redis().info("clients")["blocked_clients"] == count, "all are blocked")
    for _ in range(OCTETS):
        for link in links:
            link.sendall(b"x")
    return links


def be_silent(count):
    links = [connect(receive_buffer=4096) for _ in range(count)]
    for link in links:
        link.sendall(b"SUBSCRIBE news\r\n")
    return links


def in_use(lab):
    return int(lab.dpdk()["data_mbufs_in_use"])


def serve_beside_greedy_clients():
    """Returns the longest PING in seconds: alone, beside the parked and beside the silent clients."""
    with Node("--rx-mbufs", str(MBUFS), "--maxclients", "256", "--client-output-buffer-limit", "pubsub 0 0 0", memory=768) as node:
        ordinary = [connect() for _ in range(ORDINARY)]
        alone = ask_all(ordinary)
        before = in_use(node)

        parked = park(node, PARKED)
        with_parked, held = ask_all(ordinary), in_use(node) - before
        check(held < 10 * PARKED, f"{PARKED} clients that sent {OCTETS} octets each hold {held} mbufs")

        silent = be_silent(SILENT)
        publisher = connect()
        for _ in range(MESSAGES):
            publisher.sendall(b"PUBLISH news " + b"m" * MESSAGE + b"\r\n")
            check(publisher.recv(100).startswith(b":"), "PUBLISH")
        with_silent = ask_all(ordinary)
        figures = node.dpdk()
        check(int(figures["evicted_stalled"]) == 0, "a client was reset for want of mbufs")

        for link in parked + silent + [publisher]:
            link.close()
        wait_until(lambda: in_use(node) <= before + 64,
                   lambda: f"the mbufs in use go from {in_use(node)} back to {before}")
    return alone, with_parked, with_silent


def test_greedy_clients_leave_packet_buffers_for_the_others():
    serve_beside_greedy_clients()


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.shapes("three", "queues")
def test_200_greedy_clients_cost_no_connection_and_no_bus_link():
    full()
