"""The default mode of scripts/lab diff: one client at a time, whose replies are compared in order."""
from __future__ import annotations

import argparse
import collections
import contextlib
import functools
import itertools
import operator
import random
import re
import sys
import time
from collections.abc import Callable, Sequence

import verdict
from calls import READING, RUNNING, WALKS, Call, Generator, broken_requests
from compare import is_exact, same, tells_here_only, unsigned_zero
from lab import stock
from lua import PRELUDE
from verdict import Answer
from wire import Address, Closed, Wire, parse, request

SHOWN_MAX = 800  # bytes of a request or reply
BATCH_MAX = 40
VALKEY_READ_SIZE = 16384
HISTORY_MAX = 300  # calls of which those about the same key are shown with a difference
NON_LOCAL = b"to access a non local key"
BROKEN_BATCH = 40
TRANSACTION_MAX = 12
QUEUE_FAILURES = (b"client", b"object", b"acl", b"config", b"function", b"command", b"latency", b"memory", b"shutdown")  # often misspelt
SILENCE_SECONDS = 0.3
STATUS_SECONDS = 5
ANY = ".*"
ABOUT_THE_PRODUCT = rb"hello|module list|acl (list|getuser)"  # each current server lists its own modules and rules


def shown(data: bytes) -> str:
    data = data.replace(PRELUDE, b"...\n")
    return repr(data) if len(data) <= SHOWN_MAX else f"{data[:SHOWN_MAX]!r}... ({len(data)} bytes)"


def words(args: Sequence[bytes]) -> str:
    return " ".join(shown(a)[1:] for a in args)


def is_unbalanced_read(args: Sequence[bytes]) -> bool:
    """Each stock version finds other keys in an XREAD that lacks an ID, and so refuses it differently in a cluster."""
    lower = [arg.lower() for arg in args]
    return lower[0] in READING and b"streams" in lower and (len(args) - lower.index(b"streams")) % 2 == 0


class Diff:
    """The stock servers and the node, each with a connection that began with RESP2 and one that began with RESP3. The node is last in every list."""

    def __init__(self, options: argparse.Namespace, stocks: dict[str, Address], node: Address) -> None:
        self.options, self.versions = options, list(stocks)
        self.servers = servers = [*stocks.values(), node]
        self.random = random.Random(options.seed)
        self.wires = [[Wire(server) for server in servers] for _ in range(2)]
        for wire in self.wires[1]:
            wire.call(b"HELLO", b"3")
        known = set.intersection(*(self.commands(wire) for wire in self.wires[0]))
        inside = known - {name.decode() for name in READING if options.cluster}  # a script may spoil them after is_left_out()
        self.generator = Generator(self.random, {name for name in known if re.fullmatch(options.only, name)}, inside, self.is_left_out, options.cluster)
        self.calls = self.differences = self.unjudged = 0
        # Seconds, number, arguments, replies.
        self.history: collections.deque[tuple[float, int, Sequence[bytes], Sequence[bytes]]] = collections.deque(maxlen=HISTORY_MAX)
        self.watched: list[bytes] = []
        if self.generator.missing:
            print("diff: no row in tests/diff/calls.py for:", *self.generator.missing)

    @staticmethod
    def commands(wire: Wire) -> set[str]:
        return {item[1].decode() for item in parse(wire.call(b"COMMAND", b"LIST"))[1] if b"|" not in item[1]}

    def is_left_out(self, args: list[bytes]) -> bool:
        """Redis 8.8 copies a line break from a script's error into its reply, which breaks the protocol."""
        if "redis-8.8" in self.versions and args[0].lower().decode("latin-1") in RUNNING and any(b"\r\n" in a or rb"\r\n" in a for a in args):
            return True
        if stock.DEBIAN not in self.versions and re.match(ABOUT_THE_PRODUCT, b" ".join(args[:2]).lower()):
            return True
        if self.options.cluster and is_unbalanced_read(args):
            return True
        return bool(self.options.is_left_out(args))

    def passes(self, answers: Sequence[Answer], equal: Callable[[Answer, Answer], bool] = operator.eq) -> bool:
        """Where the current servers disagree, the node may follow Redis 7.0. In its absence such a reply has no judge."""
        if set(self.versions) == set(stock.CURRENT) and self.options.only == ANY and not equal(*answers[:2]):
            self.unjudged += 1
            return True
        return verdict.passes(dict(zip(self.versions, answers)), answers[-1], equal)

    def reply_passes(self, args: Sequence[bytes], replies: list[bytes]) -> bool:
        """The commands of a transaction may each follow another of the servers that have run it."""
        if self.passes(replies, functools.partial(same, args)):
            return True
        if len(set(replies[:-1])) == len(verdict.ALL) and NON_LOCAL in replies[-1]:  # Redis 7.0's words, for a command that it bars from scripts
            return any(NON_LOCAL in reply for reply in replies[:-1])
        headers = [reply.split(b"\r\n")[0] for reply in replies]
        if args[0].lower() != b"exec" or not re.fullmatch(rb"\*\d+", headers[-1]) or not self.passes(headers):
            return False
        elements = (parse(unsigned_zero(args, reply))[1] if header == headers[-1] else itertools.repeat(header)
                    for reply, header in zip(replies, headers))
        return all(self.passes(row) for row in zip(*elements))

    def has_diverged(self, args: Sequence[bytes]) -> bool:
        """In a cluster the stock servers refuse different scripts and transactions. If that has left the call's key with different types, their
        replies agree only by chance. The node's key must still have one of these types."""
        if not self.options.cluster or len(args) < 2:
            return False
        types = []
        for server in self.servers:
            with contextlib.closing(Wire(server)) as wire:
                types.append(wire.call(b"TYPE", args[1]))
        diverged = len(set(types[:-1])) > 1 and types[-1] in types[:-1]
        self.unjudged += diverged
        return diverged

    def differ(self, what: str, replies: Sequence[bytes], args: Sequence[bytes] = ()) -> None:
        self.differences += 1
        about = set(args[1:2] or self.watched)
        for at, number, before, answers in self.history:
            if about & set(before[1:]):
                print(f"    {time.monotonic() - at:.3f} s before: call {number}: {words(before)} -> {shown(answers[0])}")
        print(f"seed {self.options.seed}, call {self.calls}: {what}")
        for name, reply in zip([*self.versions, "pollis"], replies):
            print(f"  {name:10} {shown(reply)}", flush=True)

    def must_be_first(self, calls: list[Call]) -> bool:
        """Redis 8.8 does not answer a failed login while earlier replies of the connection are pending.
        Valkey 9.1.0 sometimes never answers a request that is longer than one of its reads and follows others."""
        if "valkey-9.1" in self.versions and any(sum(map(len, call.args)) > VALKEY_READ_SIZE for call in calls):
            return True
        return "redis-8.8" in self.versions and any(call.args[0].lower() in (b"auth", b"hello") for call in calls)

    def batch(self) -> None:
        calls = []
        for _ in range(self.random.randint(1, BATCH_MAX)):
            calls += self.generator.calls()
            if calls[-1].sleep_ms or any(c.sleep_ms for c in calls):
                break
        wires = self.random.choice(self.wires)
        while calls:
            until = next((i + 1 for i, c in enumerate(calls) if c.sleep_ms or self.must_be_first(calls[i + 1:i + 2])), len(calls))
            self.exchange(wires, calls[:until])
            time.sleep(calls[until - 1].sleep_ms / 1000)
            calls = calls[until:]

    def exchange(self, wires: list[Wire], calls: list[Call]) -> None:
        data = b"".join(request(c.args) for c in calls)
        for wire in wires:
            wire.send(data)
        for call in calls:
            self.calls += 1
            replies = self.replies(wires, call)
            if call.replies and not self.reply_passes(call.args, replies) and not self.has_diverged(call.args):
                self.differ(words(call.args), replies, call.args)
            self.history.append((time.monotonic(), self.calls, call.args, replies or [b""]))

    def replies(self, wires: list[Wire], call: Call) -> list[bytes]:
        replies = []
        for name, wire in zip([*self.versions, "pollis"], wires):
            try:
                replies += [wire.reply() for _ in range(call.replies)]
            except (OSError, ValueError, Closed) as error:
                for _, number, before, _ in list(self.history)[-BATCH_MAX:]:
                    print(f"    before: call {number}: {words(before)}")
                sys.exit(f"diff: seed {self.options.seed}, call {self.calls}: no valid reply from {name} to {words(call.args)}: {error!r}")
        return replies

    def transaction(self) -> None:
        """WATCH, something by another client, MULTI, commands of which some are refused, EXEC: what is told, and what it leaves."""
        r = self.random
        mine, other = r.sample(self.wires, 2)
        inside = [c for c in (self.generator.plain() for _ in range(r.randrange(0, TRANSACTION_MAX))) if is_exact(c.args) and not self.must_be_first([c])]
        keys = [c.args[1] for c in inside if len(c.args) > 1]
        if r.random() < 0.5:
            inside = [c for c in inside if c.args[0].lower() not in QUEUE_FAILURES]
        if keys and r.random() < 0.7:
            self.watched = r.sample(keys, min(len(keys), 2))
            self.exchange(mine, [Call([b"watch", *self.watched])])
            meanwhile = [c for c in (self.generator.plain() for _ in range(r.randrange(0, 40))) if set(c.args[1:]) & set(keys) and not tells_here_only(c.args)]
            self.exchange(other, [c for c in meanwhile if not self.must_be_first([c])])
        last = r.choice([b"discard", b"exec", b"exec", b"exec", b"EXEC"])
        self.exchange(mine, [Call([b"MULTI"]), *inside, Call([last])])
        self.watched = []

    def walk(self) -> None:
        """SCAN from end to end, with the same options: the same names."""
        options = self.random.choice(WALKS)
        found = []
        for wire in self.random.choice(self.wires):
            names, cursor = set(), b"0"
            while True:
                _, (at, items) = parse(wire.call(b"SCAN", cursor, *options))
                names |= {name for _, name in items[1]}
                cursor = at[1]
                if cursor == b"0":
                    break
            found.append(names)
        self.calls += 1
        if not self.passes(found):
            self.differ(f"scan {options}", [b" ".join(sorted(names)) for names in found])

    def last_words_pass(self, answers: Sequence[tuple[bytes, bool]]) -> bool:
        """Broken bytes can hold several requests, whose replies may each follow another server."""
        lines = [text.split(b"\r\n") for text, _ in answers]
        ends = [(len(each), closed) for each, (_, closed) in zip(lines, answers)]
        rows = itertools.islice(itertools.zip_longest(*lines), len(lines[-1]))
        return self.passes(answers) or (self.passes(ends) and all(self.passes(row) for row in rows))

    def broken(self) -> None:
        """Requests that are none: the same last words, and the same decision to close."""
        cases = broken_requests(self.random, BROKEN_BATCH)
        wires = [[Wire(server) for server in self.servers] for _ in cases]
        for case, pair in zip(cases, wires):
            for wire in pair:
                try:
                    wire.send(case)
                except (ConnectionResetError, BrokenPipeError):
                    pass  # closed before all was sent; what it said is read below
        time.sleep(SILENCE_SECONDS)
        for case, pair in zip(cases, wires):
            self.calls += 1
            answers = [wire.until_silence(0.01) for wire in pair]
            is_valkeys_check = b"invalid CRLF" in answers[-1][0] and "valkey-9.1" not in self.versions
            if not is_valkeys_check and not self.last_words_pass(answers):
                self.differ(f"bytes {shown(case)} (answer, closed)", [repr(a).encode() for a in answers])
            for wire in pair:
                wire.close()
        self.exchange(self.wires[0], [Call([b"flushall"])])  # only some have run a SET without its CRLF

    def run(self) -> int:
        started = status = time.monotonic()
        limit = self.options.seconds or float("inf")
        while self.calls < self.options.calls and time.monotonic() - started < limit:
            self.generator.change_tag()
            self.batch()
            shape = self.random.random()
            if self.options.only != ANY:
                pass
            elif shape < 0.05:
                self.walk()
            elif shape > 0.7:
                self.transaction()
            elif shape < 0.053:
                self.broken()
            if self.differences >= self.options.differences:
                print("diff: stopped at so many differences")
                break
            if self.options.progress and time.monotonic() - status > STATUS_SECONDS:
                status = time.monotonic()
                print(f"diff: {self.calls} calls, {self.differences} differences", file=sys.stderr)
        if self.unjudged:
            print(f"diff: {self.unjudged} replies had no judge, because the stock servers disagree")
        return self.differences
