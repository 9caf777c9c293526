"""Random pipelines in every form of request, for servers that are busy with a script, or paused.

Each pipeline has its own connection and keys, and ends with QUIT or a protocol error. What arrives
during the stall, what arrives after it, and the keys that are left must all be as with stock.
"""
from __future__ import annotations

import argparse
import contextlib
import operator
import random
import select
import shlex
import time

import verdict
from lab import wait_until
from lab.resp import fields
from wire import Address, Closed, Wire, request

PIPELINES = 40  # in one stall
PATIENCE_S = 20
DOUBT_S = 1  # for bytes that only some stock servers have sent
SHOWN = 600
STALLS = {
    "busy": b'EVAL "while true do end" 1 {0}k\r\n',
    "busy with all keys": b"""EVAL "redis.call('KEYS','none') while true do end" 0\r\n""",
    "paused writes": b"CLIENT PAUSE 600000 WRITE\r\n",
    "paused": b"CLIENT PAUSE 100 ALL\r\n",  # no command can end this one
}
# @ becomes the pipeline's hash tag.
COMMANDS = (
    "PING", "GET @k", "INCR @n", r"""APPEND @k 'a "b" \x41'""", "DEL @k @n", "KEYS @k", "WATCH @k",
    "UNWATCH", "RESET", "DISCARD", "EXEC", "MULTI", "SELECT 0", "GET", "NOTHING 1", "AUTH a b",
    "RPUSH @l a; BLPOP @l 0", "PUBLISH @c m", "WAIT 0 0", "SLOWLOG RESET", "SHUTDOWN NOSAVE FROCE",
    "CONFIG SET timeout 0", "CLIENT SETNAME a", """EVAL "return redis.call('INCR', KEYS[1])" 1 @n""",
    "EVAL_RO 'return 1' 0", "MSET" + " @k v" * 600, "EXISTS" + " @k" * 1100, "SET @k " + "v" * 5000,
)
EMPTY = (b"\r\n", b"*0\r\n", b"*-1\r\n")
MALFORMED = (b"*x\r\n", b"*1\r\n+PING\r\n", b"*1\r\n$-5\r\n", b'GET "k\r\n')

Pipeline = tuple[bytes, int]  # the requests, and how many of them get a reply
Outcome = tuple[bytes, bytes, bytes]  # replies during the stall, later replies, and the keys


def encode(command: str, chance: random.Random) -> bytes:
    words = [word.encode() for word in (shlex.split(command) if "'" in command else command.split())]
    form = chance.choice(("array", "array", "inline", "quoted"))
    if form == "array":
        return request(words)
    return b" ".join(b'"%s"' % word.replace(b"\\", b"\\\\").replace(b'"', b'\\"')
                     if form == "quoted" or b" " in word else word for word in words) + b"\r\n"


def receive(wire: Wire, expected: list[bytes]) -> bytes:
    """Return what has arrived, after waiting while that is the beginning of something expected."""
    data = b""
    while True:
        is_partial = any(whole != data and whole.startswith(data) for whole in expected)
        seconds = 0 if not is_partial else DOUBT_S if data in expected else PATIENCE_S
        if not select.select([wire.socket], [], [], seconds)[0]:
            break
        if not (more := wire.socket.recv(1 << 16)):
            break
        data += more
    return data


def replies_of(wire: Wire, count: int) -> bytes:
    data = b""
    with contextlib.suppress(Closed, ConnectionResetError):
        for _ in range(count):
            data += wire.reply()
    return data + wire.buffer[wire.at:]


def rest(wire: Wire) -> bytes:
    data, closed = wire.until_silence(PATIENCE_S)
    return data + (b"" if closed else b"(still open)")


def all_others_are_blocked(admin: Wire) -> bool:
    info = fields(admin.call(b"INFO", b"clients"))
    return int(info["connected_clients"]) - int(info["blocked_clients"]) == 2


def play(server: Address, stall: str, pipelines: list[Pipeline], expected: list[list[bytes]]) -> list[Outcome]:
    with contextlib.ExitStack() as stack:
        admin, cause, *wires = (stack.enter_context(contextlib.closing(Wire(server))) for _ in range(2 + len(pipelines)))
        for wire in wires:
            wire.call(b"PING")
        admin.call(b"FLUSHALL")
        admin.call(b"CONFIG", b"SET", b"busy-reply-threshold", b"10" if stall.startswith("busy") else b"600000")
        cause.send(STALLS[stall])
        if stall.startswith("busy"):
            wait_until(lambda: admin.call(b"PING").startswith(b"-BUSY"), "the script is busy", every=0.01)
        else:
            cause.reply()
        for wire, (requests, _) in zip(wires, pipelines):
            wire.send(requests)
        during = [b""] * len(wires)
        if stall.startswith("busy"):
            during = [replies_of(wire, count) for wire, (_, count) in zip(wires, pipelines)]
            killed = admin.call(b"SCRIPT", b"KILL")
            during = [replies.replace(b"Valkey", b"Redis") + killed for replies in during]
            cause.reply()
        elif stall == "paused writes":
            wait_until(lambda: all_others_are_blocked(admin), "each pipeline has ended or is paused", every=0.01)
            admin.call(b"PING")  # a stock server has now sent all earlier replies
            during = [receive(wire, theirs) for wire, theirs in zip(wires, expected)]
            admin.call(b"CLIENT", b"UNPAUSE")
        outcomes = [(during[i], rest(wire), admin.call(b"MGET", b"{%d}k" % i, b"{%d}n" % i)) for i, wire in enumerate(wires)]
    return outcomes


class Stalled:
    def __init__(self, options: argparse.Namespace, stocks: dict[str, Address], node: Address) -> None:
        self.options, self.stocks, self.node = options, stocks, node
        self.chance = random.Random(options.seed)
        self.calls = 0

    def pipeline(self, number: int) -> Pipeline:
        chance = self.chance
        commands = "; ".join(chance.choices(COMMANDS, k=chance.randint(1, 5))).split("; ")
        if chance.random() < 0.3:
            commands = ["MULTI", *commands, "EXEC"]
        self.calls += len(commands)
        requests = [encode(command.replace("@", f"{{{number}}}"), chance) for command in commands]
        requests.insert(chance.randint(0, len(requests)), chance.choice((b"", *EMPTY)))
        return b"".join(requests) + (chance.choice(MALFORMED) if chance.random() < 0.4 else encode("QUIT", chance)), len(commands) + 1

    def compare(self, stall: str) -> int:
        pipelines = [self.pipeline(number) for number in range(PIPELINES)]
        theirs = {name: play(server, stall, pipelines, [[]] * PIPELINES) for name, server in self.stocks.items()}
        expected = [[outcomes[i][0] for outcomes in theirs.values()] for i in range(PIPELINES)]
        differences = 0
        for i, ours in enumerate(play(self.node, stall, pipelines, expected)):
            answers = {name: outcomes[i] for name, outcomes in theirs.items()}
            if not verdict.passes(answers, ours, operator.eq):
                differences += 1
                print(f"seed {self.options.seed}, {stall}: {pipelines[i][0][:SHOWN]!r}")
                for name, outcome in {**answers, "node": ours}.items():
                    print(f"  {name}: {[part[:SHOWN] for part in outcome]}")
        return differences

    def run(self) -> int:
        differences, until = 0, time.monotonic() + (self.options.seconds or float("inf"))
        while self.calls < self.options.calls and differences < self.options.differences and time.monotonic() < until:
            differences += sum(self.compare(stall) for stall in STALLS)
        return differences
