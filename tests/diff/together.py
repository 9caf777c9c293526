"""Several clients at a time, by stories from a seed: what each of them hears, beside redis-server.

A story is a list of steps. In each, one client sends one or several commands; then both servers have to have told all clients the same, byte for
byte: replies, what blocked clients are given, messages, keyspace events. A story that fails is made as short as it can be.

Left out, because what redis-server does is of no use to a client: QUIT in silence (it stays connected), what a monitor is told of itself, MSET of one key
twice (two events), writes in a pause that would be refused anyway (at once there, at its end here).
"""
from __future__ import annotations

import argparse
import dataclasses
import functools
import re
import select
import socket
import time
from collections.abc import Callable
from random import Random

import verdict
from lab import became
from wire import Address, Wire, request

CLIENTS, STEPS = 5, 25
SETTLE_SECONDS = 3.0  # for our node to come to what redis-server said
BRIEF = b"0.02"
TEXT_MAX = 600
LAST_WORDS_SECONDS = 0.03
PATIENCE = 8  # a story that is played again rests so much longer, in case a busy machine delays a timeout
BRIEF_MS = 60  # by then such a wait has ended at both

GRAMMAR = """
3 rpush LIST ELEMENT
3 lpush LIST ELEMENT ELEMENT
1 rpushx LIST ELEMENT
2 blpop LIST 0
2 blpop LIST LIST 0
1 brpop LIST LIST LIST 0
1 brpop ZSET LIST BRIEF
1 blpop LIST LIST BRIEF
2 blmove LIST LIST left right 0
1 blmove LIST LIST right right BRIEF
1 brpoplpush LIST LIST 0
1 brpoplpush LIST LIST BRIEF
1 blmpop 0 2 LIST LIST left count 2
1 blmpop BRIEF 1 LIST right
1 lmpop 2 LIST LIST right count 3
1 lpop LIST
1 rpop LIST 2
1 lmove LIST LIST left left
1 rpoplpush LIST LIST
1 lrange LIST 0 -1
1 linsert LIST before ELEMENT ELEMENT
1 sort LIST alpha store LIST
2 zadd ZSET SCORE ELEMENT
1 zadd ZSET SCORE ELEMENT SCORE ELEMENT
1 bzpopmin ZSET 0
1 bzpopmax ZSET ZSET 0
1 bzpopmin ZSET ZSET BRIEF
1 bzmpop 0 2 ZSET ZSET min count 2
1 bzmpop BRIEF 1 ZSET max
1 zpopmin ZSET
1 zmpop 2 ZSET ZSET max
1 zrangestore ZSET ZSET 0 -1
1 zunionstore ZSET 2 ZSET ZSET
1 zrange ZSET 0 -1 withscores
1 zincrby ZSET SCORE ELEMENT
1 geoadd ZSET 1.5 2.5 ELEMENT
2 xadd STREAM * f ELEMENT
1 xadd STREAM * f ELEMENT g ELEMENT
1 xread block 0 streams STREAM $
1 xread block 0 streams STREAM STREAM $ $
1 xread block 20 count 2 streams STREAM $
1 xread streams STREAM 0
1 xgroup create STREAM g $ mkstream
1 xgroup destroy STREAM g
1 xreadgroup group g c block 0 streams STREAM >
1 xreadgroup group g c block 20 streams STREAM >
1 xreadgroup group g c streams STREAM >
1 xreadgroup group g c streams STREAM 0
1 xlen STREAM
1 xtrim STREAM maxlen 1
1 set ANY ELEMENT
1 set ANY ELEMENT nx get
1 get ANY
1 getdel ANY
1 getset STRING ELEMENT
1 getex STRING px 1
1 incr STRING
1 append STRING ELEMENT
1 mset STRING ELEMENT LIST ELEMENT
1 msetnx STRING ELEMENT STRING ELEMENT
1 mget STRING ANY STRING
1 setrange STRING 3 ELEMENT
1 bitop or STRING STRING STRING
1 lcs STRING STRING
1 pfadd STRING ELEMENT
1 pfmerge STRING STRING
1 hset HASH ELEMENT ELEMENT
1 hgetall HASH
1 hdel HASH ELEMENT
1 hincrby HASH ELEMENT 2
1 sadd SET ELEMENT
1 spop SET
1 smove SET SET ELEMENT
1 sunionstore SET SET SET
1 scard SET
2 del ANY
1 unlink ANY ANY
1 exists ANY ANY
1 type ANY
2 rename ANY ANY
1 renamenx ANY ANY
1 copy ANY ANY
1 copy ANY ANY replace
1 expire ANY 100
1 expire ANY -1
1 pexpire ANY 1
1 persist ANY
1 ttl ANY
1 touch ANY ANY
1 flushall
1 flushdb async
1 dbsize
1 swapdb 0 1
2 select 0
1 select 1
1 move ANY 0
4 multi
4 exec
1 discard
2 watch ANY
1 watch ANY ANY
1 unwatch
1 subscribe CHANNEL
1 subscribe CHANNEL CHANNEL
1 psubscribe PATTERN
1 ssubscribe CHANNEL
1 unsubscribe
1 unsubscribe CHANNEL
1 punsubscribe
1 punsubscribe PATTERN
1 sunsubscribe
2 publish CHANNEL ELEMENT
1 spublish CHANNEL ELEMENT
1 pubsub numsub CHANNEL CHANNEL
1 pubsub numpat
1 pubsub shardnumsub CHANNEL
1 ping
1 ping ELEMENT
1 echo ELEMENT
1 hello 3
1 hello 2
1 reset
1 quit
2 client reply on
1 client reply skip
1 client setname ELEMENT
1 client getname
1 client unblock CLIENT
1 client unblock CLIENT error
1 client unblock CLIENT timeout
1 client kill id CLIENT
1 client kill id CLIENT skipme no
1 client kill type pubsub
1 client no-evict on
1 client pause 20 write
1 client pause 30 write
2 client unpause
1 client caching yes
1 client caching no
3 client tracking on
1 client tracking on optin
1 client tracking on optout noloop
1 client tracking off
1 client trackinginfo
1 wait 0 0
1 wait 1 20
1 config set notify-keyspace-events KEA
1 config set notify-keyspace-events KEAn
1 config set notify-keyspace-events E$lx
1 config set notify-keyspace-events EMPTY
1 config get notify-keyspace-events
1 config resetstat
1 eval PUSHES 1 LIST ELEMENT
1 eval MOVES 2 LIST LIST
1 eval TELLS 0 CHANNEL ELEMENT
1 eval WAITS 1 LIST
1 eval FAILS 1 STRING
1 eval ENDS 2 ANY ANY
1 nosuch ELEMENT
1 rpush LIST
1 incr LIST
1 lpush STRING ELEMENT
1 debug sleep 0
1 debug jmap
1 debug set-active-expire 1
1 object freq STRING
1 object refcount SET
1 save
1 cluster keyslot ANY
1 slowlog reset
1 latency reset
1 memory usage NONE
1 object idletime NONE
1 acl whoami
1 script kill
1 function kill
1 function flush
1 shutdown abort
1 replicaof no one
1 config rewrite
1 client list type master
1 restore ANY 0 WRONG
1 readonly
1 readwrite
1 asking
"""
SCRIPTS = {
    "PUSHES": b"redis.call('rpush', KEYS[1], ARGV[1], ARGV[1]) return redis.call('llen', KEYS[1])",
    "MOVES": b"return redis.call('lmove', KEYS[1], KEYS[2], 'left', 'right')",
    "TELLS": b"return redis.call('publish', ARGV[1], ARGV[2])",
    "WAITS": b"return redis.call('blpop', KEYS[1], 0)",
    "FAILS": b"redis.call('set', KEYS[1], 'x') return redis.call('lpush', KEYS[1], 'y')",
    "ENDS": b"return redis.call('del', KEYS[1], KEYS[2])",
}


@dataclasses.dataclass
class Step:
    client: int
    calls: list[list[bytes]]  # sent at once; "@3" is the third client's id
    inline: bool = False

    def rest_ms(self) -> int:
        """How long to look away: until what waits briefly has ended, at both."""
        words = [word for call in self.calls for word in call]
        return BRIEF_MS if {BRIEF, b"20", b"30"} & set(words) else 5 if b"1" in words else 0

    def __str__(self) -> str:
        text = "; ".join(b" ".join(call).decode("latin-1") for call in self.calls)
        return f"client {self.client}: {text[:TEXT_MAX]}{' (inline)' if self.inline else ''}"


class Writer:
    """Draws a story. Its keys are of any slots, or all of one."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.tag = random.choice([b"", b"", b"{a}"])
        # DBSIZE counts an expired key until active expiry comes by, at each server at another moment.
        left_out = random.choice([("dbsize",), ("pexpire ANY 1", "px 1")])
        rows = [line.split() for line in GRAMMAR.splitlines() if line and not line.endswith(left_out)]
        self.rows = [row[1:] for row in rows for _ in range(int(row[0]))]  # a row begins with its weight

    def key(self, kind: str) -> bytes:
        return b"%s%d%s" % (kind.encode(), self.random.randrange(1, 4), self.tag)

    def word(self, kind: str) -> bytes:
        r = self.random
        if kind in SCRIPTS:
            return SCRIPTS[kind]
        makers = {
            "LIST": lambda: self.key("l"), "ZSET": lambda: self.key("z"), "STREAM": lambda: self.key("t"), "STRING": lambda: self.key("s"),
            "HASH": lambda: self.key("h"), "SET": lambda: self.key("m"), "ANY": lambda: self.key(r.choice("lllzztsshm")),
            "ELEMENT": lambda: b"x" * 20000 if r.random() < 0.02 else b"%d" % r.randrange(1000, 1010), "SCORE": lambda: b"%d" % r.randrange(1000, 1004),
            "CHANNEL": lambda: r.choice([b"news", b"old", b"__keyspace@0__:l1"]), "PATTERN": lambda: r.choice([b"n*", b"*", b"__key*__:*"]),
            "CLIENT": lambda: b"@%d" % r.randrange(CLIENTS), "BRIEF": lambda: BRIEF, "EMPTY": lambda: b"", "NONE": lambda: b"none", "WRONG": lambda: b"wrong",
        }
        return makers[kind]() if kind in makers else kind.encode()

    def story(self, length: int) -> list[Step]:
        r = self.random
        steps, silenced = [], set()
        for _ in range(length):
            count = 1 if r.random() < 0.8 else r.randrange(2, 9)
            calls = [[self.word(word) for word in r.choice(self.rows)] for _ in range(count)]
            # CONFIG SET waits for the control lcore. A client that its pipeline has woken may run meanwhile.
            calls = [call for call in calls if call[:2] == [b"config", b"set"]][:1] or calls
            inline = r.random() < 0.05 and all(word and b" " not in word for call in calls for word in call)
            client = r.randrange(CLIENTS)
            if [b"client", b"reply", b"skip"] in calls:
                silenced.add(client)
            if client in silenced:
                calls = [[b"ping"] if call == [b"quit"] else call for call in calls]
            steps.append(Step(client, calls, inline))
        return steps


MASKS = [
    (re.compile(rb"\$\d+\r\n\d{13}-\d+\r\n"), b"$ID\r\n"),
    (re.compile(rb"\$2\r\nid\r\n:\d+\r\n"), b"$2\r\nid\r\n:ID\r\n"),
    # HELLO names the product. Unmasked, it would make the current servers disagree for the rest of the story.
    (re.compile(rb"\$6\r\nserver\r\n\$\d\r\n\w+\r\n\$7\r\nversion\r\n\$\d+\r\n[\d.]+\r\n"), b"$PRODUCT\r\n"),
]


# Redis goes through a client's channels, and through all patterns, in the order of a hash table whose seed
# differs at each start. Each of these matches one push of such a run, and captures the name in it.
UNORDERED = [
    rb"[*>]3\r\n\$1[12]\r\n[ps]?unsubscribe\r\n(\$\d+\r\n[^\r]*\r\n):\d+\r\n",
    rb"[*>]4\r\n\$8\r\npmessage\r\n(\$\d+\r\n[^\r]*\r\n)(?:\$\d+\r\n[^\r]*\r\n){2}",
]


def with_sorted_names(push: bytes, run: bytes) -> bytes:
    """Sort the names in a run of pushes, and leave everything else in its place."""
    names = iter(sorted(re.findall(push, run)))
    return re.sub(push, lambda one: run[one.start():one.start(1)] + next(names) + run[one.end(1):one.end()], run)


@functools.lru_cache(64)  # most clients hear nothing new in a step
def masked(heard: bytes) -> bytes:
    for pattern, to in MASKS:
        heard = pattern.sub(to, heard)
    for push in UNORDERED:
        for run in reversed(list(re.finditer(b"(?:%s){2,}" % push, heard))):
            heard = heard[:run.start()] + with_sorted_names(push, run[0]) + heard[run.end():]
    return heard


class Side:
    """One server, and the clients of a story there."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self.probe = Wire(address)
        self.clients: list[socket.socket] = []
        self.ids: list[bytes] = []
        self.heard = [bytearray() for _ in range(CLIENTS)]
        self.ended = [False] * CLIENTS

    def open(self) -> None:
        for words in (b"CLIENT KILL TYPE normal", b"CLIENT KILL TYPE pubsub", b"CLIENT UNPAUSE", b"CONFIG SET notify-keyspace-events", b"FLUSHALL"):
            args = words.split()
            self.probe.call(*args, *([b""] if args[0] == b"CONFIG" else []))
        for client in self.clients:
            client.close()
        self.clients, self.ids = [], []
        for _ in range(CLIENTS):
            wire = Wire(self.address)
            self.ids.append(wire.call(b"CLIENT", b"ID")[1:-2])
            self.clients.append(wire.socket)
        self.heard = [bytearray() for _ in range(CLIENTS)]
        self.ended = [False] * CLIENTS

    def send(self, step: Step) -> None:
        if self.ended[step.client]:
            return
        calls = [[self.ids[int(word[1:])] if re.fullmatch(rb"@\d", word) else word for word in call] for call in step.calls]
        data = b"".join(b" ".join(call) + b"\r\n" if step.inline else request(call) for call in calls)
        try:
            self.clients[step.client].sendall(data)
        except OSError:
            self.ended[step.client] = True

    def listen(self, seconds: float) -> None:
        """What has arrived by now, or arrives first."""
        here = [client for client, ended in zip(self.clients, self.ended) if not ended]
        for ready in select.select(here, [], [], seconds)[0]:
            at = self.clients.index(ready)
            try:
                more = ready.recv(1 << 20)
            except OSError:
                more = b""
            self.ended[at] |= not more
            self.heard[at] += more

    def settle(self) -> None:
        """Of redis-server, which has told everybody what a command did before it looks at the next but one."""
        for _ in range(3):
            self.probe.call(b"OBJECT", b"HELP")
        before = -1
        while before != sum(map(len, self.heard)):
            before = sum(map(len, self.heard))
            self.listen(0)

    def state(self) -> list[tuple[bytes, bool]]:
        return [(masked(bytes(heard)), ended) for heard, ended in zip(self.heard, self.ended)]


def heard_the_same(theirs: Side, ours: Side) -> bool:
    """Whether all clients heard the same. Who was killed may have been told a little more."""
    return all(a == b or (a[1] and b[1] and a[0].startswith(b[0])) for a, b in zip(ours.state(), theirs.state()))


def without_known_differences(story: list[Step], is_left_out: Callable[..., bool]) -> list[Step]:
    """Drop each step that would complete the pattern of a known difference. None needs all of a long word."""
    kept: list[Step] = []
    for step in story:
        if not is_left_out(*([word[:TEXT_MAX] for word in call] for one in [*kept, step] for call in one.calls)):
            kept.append(step)
    return kept


class Together:
    """Plays stories until one of the options' limits, and says where the node differs from stock."""

    def __init__(self, options: argparse.Namespace, stocks: dict[str, Address], node: Address) -> None:
        self.options = options
        self.theirs, self.ours = {version: Side(address) for version, address in stocks.items()}, Side(node)
        self.sides = [*self.theirs.values(), self.ours]
        self.calls = self.differences = 0

    def run(self) -> int:
        seed, until = self.options.seed, time.monotonic() + (self.options.seconds or float("inf"))
        while self.calls < self.options.calls and time.monotonic() < until and self.differences < self.options.differences:
            story = without_known_differences(Writer(Random(seed)).story(STEPS), self.options.is_left_out)
            at = self.play(story)
            if at is not None:
                self.tell(seed, story[:at + 1])
            seed += 1
        return self.differences

    def tell(self, seed: int, story: list[Step]) -> None:
        """A difference that does not come again is shown, but does not count: somebody's time may have ended a little late."""
        again = self.play(story, PATIENCE)
        if again is None:
            print(f"story {seed}, the second time both said the same:\n{shown(story)}", flush=True)
            return
        self.differences += 1
        story = self.shorten(story[:again + 1])
        self.play(story)
        print(f"story {seed}:\n{shown(story)}", flush=True)
        for client, states in enumerate(zip(*(side.state() for side in self.sides))):
            if len(set(states)) > 1:
                print(f"  client {client} heard")
                for name, state in zip([*self.theirs, "pollis"], states):
                    print(f"    {name:10} {tail(state)}", flush=True)

    def play(self, story: list[Step], patience: int = 1) -> int | None:
        """The number of the step at which somebody heard something else. None: nobody did."""
        for side in self.sides:
            side.open()
        for at, step in enumerate(story):
            self.calls += len(step.calls)
            for side in self.sides:
                side.send(step)
            time.sleep(patience * step.rest_ms() / 1000)
            self.settle()
            if not self.agree():
                return at
        time.sleep(LAST_WORDS_SECONDS)
        return None if self.agree() else len(story) - 1

    def settle(self) -> None:
        for side in self.theirs.values():
            side.settle()

    def passes(self) -> bool:
        return verdict.passes(self.theirs, self.ours, heard_the_same)

    def agree(self) -> bool:
        def caught_up() -> bool:
            if self.passes():
                return True
            self.ours.listen(0.01)
            return False

        if not became(caught_up, SETTLE_SECONDS, every=0):
            self.settle()  # stock may have been late itself
            return self.passes()
        self.ours.listen(0)
        return True

    def shorten(self, story: list[Step]) -> list[Step]:
        """Leaves out halves, quarters and so on, then single steps and calls, as long as there is still a difference."""
        size = max(len(story) // 2, 1)
        while size > 0:
            start = 0
            while start < len(story):
                tried = story[:start] + story[start + size:]
                failed = self.play(tried) if tried else None
                if failed is None:
                    start += size
                else:
                    story = tried[:failed + 1]
            size //= 2
        for at, step in enumerate(story):
            for number in reversed(range(len(step.calls))):
                calls = story[at].calls[:number] + story[at].calls[number + 1:]
                tried = [*story[:at], dataclasses.replace(step, calls=calls), *story[at + 1:]]
                if calls and self.play(tried) is not None:
                    story = tried
        return story


def shown(story: list[Step]) -> str:
    return "\n".join(f"    {step}" for step in story)


def tail(state: tuple[bytes, bool]) -> str:
    heard, ended = state
    return repr(heard[-700:]) + (", closed" if ended else "")
