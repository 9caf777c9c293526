"""Clients that wait and send on, in single octets, and clients that do not read their replies: others are served meanwhile, nobody who reads is
reset, and all packet buffers come back.

    PARKED   BLPOP, then one octet a segment          SILENT   SUBSCRIBE, and never read
    ORDINARY connected from the beginning, PING in turn, before and during all this

The full form (greedy_run.py) has 200 such clients, octets out of order, a cluster bus, and compares
the p99 of 50 ordinary clients. It needs a quiet machine, and half a minute for each shape:

    sudo POLLIS_SHAPE=one /usr/bin/python3 tests/interop/network/test_greedy.py --full
"""
import argparse
import socket
import sys
import time

from lab.greedy import full
from lab import NODE_IP, PORT, Node, check

MBUFS = 4096
PARKED, OCTETS = 40, 1500
SILENT, MESSAGES, MESSAGE = 40, 400, 2000
ORDINARY, ROUNDS = 10, 30
LONGEST_S = 1.0  # of one reply, on a machine that does other things, too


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


def park(count):
    links = [connect() for _ in range(count)]
    for link in links:
        link.sendall(b"BLPOP nokey 0\r\n")
    time.sleep(0.2)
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


def test_greedy():
    parser = argparse.ArgumentParser()
    parser.add_argument("--full", action="store_true", help="the full form, which the other options are for")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="of each phase that is compared")
    parser.add_argument("--mbufs", type=int, default=MBUFS)
    args = parser.parse_args()
    if args.full:
        full(args.rounds, args.seconds, args.mbufs)
        sys.exit(0)

    with Node("--rx-mbufs", str(MBUFS), "--maxclients", "256", "--client-output-buffer-limit", "pubsub 0 0 0", memory=768) as node:
        ordinary = [connect() for _ in range(ORDINARY)]
        alone = ask_all(ordinary)
        before = in_use(node)

        parked = park(PARKED)
        with_parked, held = ask_all(ordinary), in_use(node) - before
        check(held < 10 * PARKED, f"{PARKED} clients that sent {OCTETS} octets each hold {held} mbufs")

        silent = be_silent(SILENT)
        publisher = connect()
        for _ in range(MESSAGES):
            publisher.sendall(b"PUBLISH news " + b"m" * MESSAGE + b"\r\n")
            check(publisher.recv(100).startswith(b":"), "PUBLISH")
        with_silent, held = ask_all(ordinary), in_use(node)
        figures = node.dpdk()
        check(int(figures["evicted_stalled"]) == 0, "a client was reset for want of mbufs")
        check(max(with_parked, with_silent) < max(LONGEST_S, 2 * alone), f"longest reply {with_parked:.3f} s, {with_silent:.3f} s")

        for link in parked + silent + [publisher]:
            link.close()
        deadline = time.monotonic() + 20
        while in_use(node) > before + 64 and time.monotonic() < deadline:
            time.sleep(0.2)
        check(in_use(node) <= before + 64, f"{in_use(node)} mbufs are in use, {before} were before")
    print(f"greedy: {PARKED} parked and {SILENT} silent clients; the longest PING {alone * 1000:.0f} ms alone, {with_parked * 1000:.0f} and "
          f"{with_silent * 1000:.0f} ms beside them; {held} of {MBUFS} mbufs in use")
