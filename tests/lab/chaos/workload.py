"""Clients that run the operations of tests/history on a live shard, and record them.

Each member has clients of its own, which never follow -MOVED. A deposed primary therefore gets
requests for as long as it considers itself a primary.
"""
from __future__ import annotations

import binascii
import random
import subprocess
import threading
import time
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from lab import BUILD, SLOTS, Cluster, Connection, Down, Refusal, Who, check

VOTER_SLOTS = 2  # the first slots belong to the voters
GROUP_TOKENS = 40
ANSWER_S = 3.0
RETRY_S = 0.1
REFUSALS = {"MOVED", "CLUSTERDOWN", "NOSYNCREPLICAS", "EXECABORT", "LOADING", "UNBLOCKED",
            "ASK", "TRYAGAIN"}
SCRIPT_REFUSAL = "ERR Script attempted to "  # the checker finds one that comes after a write
WRITER_KINDS = ("append", "append", "transfer", "transfer", "transfer", "swap", "cas", "cas",
                "push", "push", "pop")
READER_KINDS = ("read", "audit", "get")
LONG_SCRIPT_CALLS = 2000
TRANSFER = """local length = redis.call('APPEND', KEYS[1], ARGV[1])
              local debit = redis.call('DECRBY', KEYS[2], ARGV[2])
              for _ = 1, tonumber(ARGV[3]) do redis.call('EXISTS', KEYS[3]) end
              return {length, debit, redis.call('INCRBY', KEYS[3], ARGV[2])}"""
CAS = """local old = redis.call('GET', KEYS[2]) or ''
         if old == ARGV[2] then redis.call('SET', KEYS[2], ARGV[1]) end
         return {redis.call('APPEND', KEYS[1], ARGV[1]), old}"""

Command = Sequence[object]


def slot_of(group: int) -> int:
    return binascii.crc_hqx(str(group).encode(), 0) % SLOTS


class Request(NamedTuple):
    kind: str
    group: int
    token: str = ""
    amount: int = 0
    calls: int | None = None  # of a transfer by script, between its debit and its credit
    expected: str = ""

    def key(self, name: str) -> str:
        return f"{name}{{{self.group}}}"

    def commands(self) -> list[Command]:
        log, debit, credit, queue, register = map(self.key, ("log", "debit", "credit", "queue", "register"))
        append, audit = ("APPEND", log, self.token), ("MGET", log, debit, credit)
        if self.calls is not None:
            return [("EVAL", TRANSFER, 3, log, debit, credit, self.token, self.amount, self.calls)]
        by_kind: dict[str, list[Command]] = {
            "append": [append],
            "transfer": [append, ("DECRBY", debit, self.amount), ("INCRBY", credit, self.amount)],
            "swap": [append, ("SET", register, self.token, "GET")],
            "cas": [("EVAL", CAS, 2, log, register, self.token, self.expected)],
            "get": [("GET", register)],
            "push": [append, ("RPUSH", queue, self.token)],
            "pop": [("BLPOP", queue, 0.05)],
            "read": [("GET", log)],
            "audit": [audit],
            "final": [audit, ("LRANGE", queue, 0, -1), ("GET", register)],
        }
        commands = by_kind[self.kind]
        return commands if len(commands) == 1 else [("MULTI",), *commands, ("EXEC",)]

    def reply_fields(self, reply: Any) -> str:
        def text(value: bytes | None) -> str:
            return (value or b"").decode()

        if self.kind in ("append", "push"):
            return f"length={reply if self.kind == 'append' else reply[0]}"
        if self.kind == "transfer":
            return "length={} debit={} credit={}".format(*reply)
        if self.kind in ("swap", "cas"):
            return f"length={reply[0]} value={text(reply[1])}"
        if self.kind == "get":
            return f"value={text(reply)}"
        if self.kind == "pop":
            return f"token={text(reply[1] if reply else None)}"
        if self.kind == "read":
            return f"log={text(reply)}"
        log, debit, credit = reply if self.kind == "audit" else reply[0]
        audit = f"log={text(log)} debit={int(debit or 0)} credit={int(credit or 0)}"
        if self.kind == "audit":
            return audit
        return f"{audit} queue={text(b''.join(reply[1]))} value={text(reply[2])}"


def perform(connection: Connection, node: Who, request: Request) -> tuple[str, str]:
    """Returns the outcome, and the line for the history."""
    commands, begin = request.commands(), time.monotonic_ns()
    words = [f"node={node}"]
    words += [f"token={request.token}"] if request.token else []
    words += [f"amount={request.amount}"] if request.amount else []
    words += [f"expected={request.expected}"] if request.kind == "cas" else []
    try:
        connection.send(*commands)
        reply = [connection.receive() for _ in commands][-1]
        if isinstance(reply, Refusal):
            check(reply.kind in REFUSALS or str(reply).startswith(SCRIPT_REFUSAL),
                  f"node {node} answers {request} with {reply}")
            outcome = "refused"
        else:
            outcome = "ok"
            words.append(request.reply_fields(reply))
    except Down:
        outcome = "unanswered"
    times = f"{begin} {time.monotonic_ns()}"
    return outcome, f"{request.group} {times} {request.kind} {outcome} {' '.join(words)}\n"


class Workload:
    """pause: the mean time between two operations of a client, in seconds."""

    request = Request

    def __init__(self, lab: Cluster, members: Iterable[Who], pause: float) -> None:
        self.lab, self.members, self.pause = lab, list(members), pause
        self.lock = threading.Lock()
        self.history: dict[int, list[str]] = {}  # by group
        self.groups: list[int] = []  # those that were opened since start()
        self.tokens = self.group_tokens = 0
        self.last_set = ""  # the register of the newest group probably has this token
        self.long_scripts_only = False  # writers send nothing else, and do not pause
        self.avoided_slot = 0  # no new group gets it
        self.acked_at = 0.0  # when the last acknowledged write was sent
        self.acked_by = self.members[0]
        self.errors: list[Exception] = []
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []

    def address(self, node: Who) -> tuple[str, int]:
        return self.lab.address(node)

    def may_use(self, slot: int) -> bool:
        return slot >= VOTER_SLOTS and slot != self.avoided_slot

    def open_group(self) -> None:
        group = next(reversed(self.history), 0) + 1
        while not self.may_use(slot_of(group)):
            group += 1
        self.history[group], self.group_tokens, self.last_set = [], 0, ""
        self.groups.append(group)

    def draw(self, kinds: Sequence[str]) -> Request:
        long = self.long_scripts_only and kinds is WRITER_KINDS
        kind = "transfer" if long else random.choice(kinds)
        with self.lock:
            if kind in READER_KINDS and random.random() < 0.2:
                return self.request(kind, random.choice(self.groups))
            if kind in (*READER_KINDS, "pop"):
                return self.request(kind, self.groups[-1])
            if self.group_tokens >= GROUP_TOKENS:
                self.open_group()
            self.tokens += 1
            self.group_tokens += 1
            request = self.request(kind, self.groups[-1], f"{self.tokens % 16**6:06x}")
            if kind == "transfer":
                calls = random.choice((None, None, 0, LONG_SCRIPT_CALLS))
                return request._replace(amount=random.randint(1, 99),
                                        calls=LONG_SCRIPT_CALLS if long else calls)
            request = request._replace(expected=self.last_set)
            if kind == "swap" or (kind == "cas" and random.random() < 0.7):
                self.last_set = request.token
            return request

    def use(self, connection: Connection, node: Who, kinds: Sequence[str]) -> None:
        outcome = "ok"
        while outcome != "unanswered":
            pause = 0 if self.long_scripts_only and kinds is WRITER_KINDS else self.pause
            if self.stopping.wait(random.uniform(0, 2 * pause) if outcome == "ok" else RETRY_S):
                return
            outcome = self.operate(connection, node, kinds)

    def operate(self, connection: Connection, node: Who, kinds: Sequence[str]) -> str:
        """Performs and records one operation, and returns its outcome."""
        request, sent_at = self.draw(kinds), time.monotonic()
        outcome, line = perform(connection, node, request)
        with self.lock:
            if outcome == "ok" or kinds is WRITER_KINDS:
                self.history[request.group].append(line)
            if request.token and outcome == "ok" and sent_at > self.acked_at:
                self.acked_by, self.acked_at = node, sent_at
            if request.token and outcome == "refused" and request.group == self.groups[-1]:
                self.group_tokens -= 1
        return outcome

    def run_client(self, node: Who, kinds: Sequence[str]) -> None:
        while not self.stopping.wait(RETRY_S):
            try:
                with Connection(self.address(node), ANSWER_S) as connection:
                    self.use(connection, node, kinds)
            except Down:
                continue
            except Exception as error:  # the main thread reports it
                self.errors.append(error)
                return

    def start(self) -> None:
        self.groups = []
        self.open_group()
        self.stopping.clear()
        self.threads = [threading.Thread(target=self.run_client, args=(node, kinds), daemon=True)
                        for node in self.members
                        for kinds in (WRITER_KINDS, WRITER_KINDS, READER_KINDS)]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        check(not self.errors, lambda: f"a client failed: {self.errors[0]!r}")

    def final_request(self, group: int) -> Request:
        return self.request("final", group)

    def read_finals(self, primary: Who, groups: Sequence[int], finals: list[str]) -> None:
        """Adds the groups that finals still lacks, until the node does not answer a read."""
        with Connection(self.address(primary), ANSWER_S) as connection:
            for group in groups[len(finals):]:
                outcome, line = perform(connection, primary, self.final_request(group))
                if outcome != "ok":
                    return
                finals.append(line)

    def judge(self, groups: Iterable[int], finals: list[str], path: str) -> tuple[bool, str]:
        """Writes a history. Returns whether it is linearizable, and the checker's output."""
        with open(path, "w", encoding="ascii") as file:
            for group in groups:
                file.writelines(self.history[group])
            file.writelines(finals)
        done = subprocess.run([f"{BUILD}/tests/history/check_history", path], check=False,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        check(done.returncode in (0, 1), f"the history cannot be checked: {done.stdout}")
        return done.returncode == 0, done.stdout.strip()
