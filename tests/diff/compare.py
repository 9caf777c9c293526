"""When two replies count as equal. Byte for byte, except where EXCEPTIONS says otherwise and why. An error is always compared byte for
byte, against anything.

Each exception is a function of one reply's (kind, value) to what is compared in its place; NEAR lists integers that may differ by the
time between the two calls.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Optional

from wire import Reply, parse

Exempt = Callable[[Reply], object]  # what is compared in a reply's place


# redis-server 7.0.15 refuses to sort numbers, too, when some command before has met one that is too large: it looks at an old errno.
OLD_ERROR = b"-ERR One or more scores can't be converted into double\r\n"


def as_it_is(reply: Reply) -> Reply:
    return reply


def sorted_items(reply: Reply) -> object:
    """The order in which a table is walked is nobody's promise."""
    kind, items = reply
    return kind, sorted(items)


def sorted_pairs(reply: Reply) -> object:
    """Names with what belongs to each, in no order."""
    kind, items = reply
    return kind, sorted(zip(items[::2], items[1::2]))


STRING, STREAM, VALKEY_STREAM, REDIS_8_STREAM = 0, 19, 21, 27  # RDB types
COMPRESSED = 0xC3


def decompress(packed: bytes) -> bytes:
    """LZF: a control byte, then so many bytes as they are, or a piece that was there before."""
    out, at = bytearray(), 0
    while at < len(packed):
        control = packed[at]
        at += 1
        if control < 32:
            out += packed[at:at + control + 1]
            at += control + 1
            continue
        length = control >> 5
        if length == 7:
            length += packed[at]
            at += 1
        back = ((control & 31) << 8 | packed[at]) + 1
        at += 1
        for _ in range(length + 2):
            out.append(out[-back])
    return bytes(out)


class StreamParts:
    """What a stream's payload holds, but for the times at which somebody read it. Only one of the two servers compresses its nodes."""

    def __init__(self, payload: bytes) -> None:
        self.payload, self.at = payload, 1
        self.parts: list[bytes | int] = []

    def take(self, size: int) -> bytes:
        self.at += size
        return self.payload[self.at - size:self.at]

    def length(self) -> int:
        first = self.take(1)[0]
        if first >> 6 < 2:
            return first & 63 if first < 64 else (first & 63) << 8 | self.take(1)[0]
        return int.from_bytes(self.take(8 if first == 0x81 else 4), "big")

    def number(self) -> int:
        value = self.length()
        self.parts.append(value)
        return value

    def string(self) -> None:
        first = self.payload[self.at]
        if first == COMPRESSED:
            self.at += 1
            packed, _ = self.length(), self.length()
            self.parts.append(decompress(self.take(packed)))
        elif first > COMPRESSED - 4:  # a number
            self.parts.append(self.take(1 + (1 << (first & 3))))
        else:
            self.parts.append(self.take(self.length()))

    def pending(self, has_times: bool) -> None:
        for _ in range(self.number()):
            self.parts.append(self.take(16))
            if has_times:
                self.at += 8
                self.number()

    def group(self) -> None:
        """Without entries-read and consumers that have nothing pending, in which Redis 7.0 differs."""
        self.string()
        self.number()
        self.number()
        self.length()
        self.pending(True)
        for _ in range(self.length()):
            before = len(self.parts)
            self.string()
            self.at += 8 if self.payload[0] == STREAM else 16
            self.pending(False)
            if self.parts[-1] == 0:
                del self.parts[before:]

    def all(self) -> tuple[list[bytes | int], bytes]:
        for _ in range(self.length()):
            self.string()
            self.string()
            node = self.parts[-1]
            if isinstance(node, bytes) and node[6] == 0:  # without live entries, which Redis 8 refuses
                del self.parts[-2:]
        for _ in range(8):
            self.number()
        for _ in range(self.number()):
            self.group()
        return self.parts, self.payload[self.at:-10]  # without version and checksum


def dump(reply: Reply) -> object:
    """Strings and streams by their contents. Most other collections are in plain form here; that redis-server restores it is another test's
    matter."""
    kind, payload = reply
    if payload and payload[0] in (STREAM, VALKEY_STREAM):
        return kind, StreamParts(payload).all()
    if payload and payload[0] == REDIS_8_STREAM:
        return kind, payload[0]
    if payload and payload[0] == STRING:
        value = StreamParts(payload)
        value.string()
        return kind, value.parts
    return kind, payload is None


def without_idle(reply: Reply) -> Reply:
    """Behind "idle", and third of a pending entry."""
    kind, items = reply
    if not isinstance(items, list):
        return reply
    if len(items) == 4 and [item[0] for item in items] == ["$", "$", ":", ":"]:
        return kind, items[:2] + items[3:]
    return kind, [without_idle(item) for item, before in zip(items, [None, *items]) if before not in HERE_ONLY]


HERE_ONLY = (("$", b"idle"), ("$", b"inactive"), ("$", b"seen-time"), ("$", b"active-time"), ("$", b"radix-tree-nodes"))
OF_A_CLIENT = (("$", b"age-seconds"), ("$", b"client-info"), ("$", b"entry-id"), ("$", b"timestamp-created"), ("$", b"timestamp-last-updated"))
WHEN = 10**12  # ms: since 2001


def without_times(reply: Reply) -> object:
    """The same, and all that is a time of our days."""
    kind, items = without_idle(reply)
    if isinstance(items, list):
        return kind, [without_times(item) for item in items]
    return kind, "time" if kind == ":" and items > WHEN else items


def without_clients(reply: Reply) -> Reply:
    """What was denied, but not to whom and when."""
    kind, items = reply
    if not isinstance(items, list):
        return reply
    return kind, [without_clients(item) for item, before in zip(items, [None, *items]) if before not in OF_A_CLIENT]


def denied(reply: Reply) -> object:
    """Redis looks for the same among the ten newest entries, a lcore among its own ten: with that many, counts may differ."""
    return reply[0] if len(reply[1]) >= 10 else without_clients(reply)


def user(reply: Reply) -> Reply:
    """Only Valkey 9.1 shows the databases of a user, and in another place. The node does not show the flag sanitize-payload (security.md)."""
    kind, items = reply
    if not isinstance(items, list):
        return reply
    return kind, [user(item) for item, before in zip(items, [None, *items])
                  if ("$", b"databases") not in (item, before) and item != ("$", b"sanitize-payload")]


def kind_only(reply: Reply) -> object:
    """The text is the server's own: what it is, its counters, its clients, its clock."""
    return reply[0]


def is_null(reply: Reply) -> object:
    """Any key will do, but there must be one."""
    return reply[1] is None


def hello(reply: Reply) -> object:
    """All but the id of the connection and the version."""
    kind, items = reply
    return kind, [item for item, before in zip(items, [None, *items]) if before not in (("$", b"id"), ("$", b"version"))]


def distances(reply: Reply) -> object:
    """With COUNT, Redis sorts no more than it has to: of members that are equally far away it may take any."""
    kind, items = reply
    return kind, [item[1][1] for item in items]


def command_info(reply: Reply) -> object:
    """All but subcommands, which are not there yet. Flags, categories and tips are sets; of key specifications the notes are Redis's own
    words."""
    kind, rows = reply
    return kind, [row if not isinstance(row[1], list) else
                  [(field[0], sorted(field[1])) if isinstance(field[1], list) else field for field in row[1][:8]]
                  + [without_notes(row[1][8])] for row in rows]


def without_notes(specs: Reply) -> list[object]:
    """Maps as RESP2 gives them: names and values in turn."""
    out: list[object] = []
    for _, fields in specs[1]:
        pairs = zip(fields[::2], fields[1::2])
        out.append(sorted((repr(name), repr(sorted(value[1])) if name[1] == b"flags" else repr(value)) for name, value in pairs
                          if name[1] != b"notes"))
    return out


EXCEPTIONS: dict[bytes, Optional[Exempt]] = {
    b"acl cat": kind_only,  # as many as there are commands; without subcommands
    b"acl getuser": user,
    b"acl help": kind_only,
    b"acl log": denied,
    b"dump": dump,
    b"keys": sorted_items,
    b"hgetall": sorted_pairs,  # a hash of some size has no order
    b"hkeys": sorted_items,
    b"hvals": sorted_items,
    b"hrandfield": kind_only,
    b"sdiff": sorted_items,
    b"sinter": sorted_items,
    b"smembers": sorted_items,
    b"srandmember": kind_only,
    b"sscan": kind_only,
    b"sunion": sorted_items,
    b"hscan": kind_only,
    b"zrandmember": kind_only,
    b"zscan": kind_only,
    b"randomkey": is_null,
    b"scan": kind_only,  # walked whole by another check
    b"time": kind_only,
    b"info": kind_only,
    b"hello": hello,
    b"client id": kind_only,
    b"client list": kind_only,
    b"client info": kind_only,
    b"command": kind_only,  # as many rows as there are commands
    b"command count": kind_only,
    b"command docs": kind_only,
    b"commandlog": kind_only,  # as slowlog
    b"client help": kind_only,
    b"command help": kind_only,
    b"function dump": kind_only,  # they are not compressed here
    b"debug help": kind_only,
    b"function help": kind_only,
    b"function list": kind_only,  # in no order
    b"script help": kind_only,
    b"latency help": kind_only,
    b"lolwut": kind_only,
    b"memory help": kind_only,
    b"memory usage": kind_only,  # it is another memory
    b"module help": kind_only,
    b"object encoding": kind_only,  # Redis tells how the value came to be, we only what it is
    b"object help": kind_only,
    b"pubsub help": kind_only,
    b"slowlog get": kind_only,  # what is slow here is not what is slow there
    b"slowlog help": kind_only,
    b"slowlog len": kind_only,
    b"object refcount": kind_only,  # Redis shares small integers, unless they came by COPY or INCRBYFLOAT
    b"config help": kind_only,
    b"command list": kind_only,
    b"command info": command_info,
    b"xinfo consumers": without_idle,
    b"xinfo help": kind_only,
    b"xinfo stream": without_times,
    b"xgroup help": kind_only,
    b"config get": None,  # see config_get
}
SCRIPTS = (b"eval", b"eval_ro", b"evalsha", b"evalsha_ro", b"fcall", b"fcall_ro")
CONTAINERS = (b"acl", b"client", b"command", b"config", b"function", b"latency", b"memory", b"module", b"object", b"pubsub", b"script", b"slowlog",
              b"xgroup", b"xinfo")
# Redis counts a key that is past its time until it looks at it; we may have looked earlier.
NEAR = {b"dbsize": 10, b"ttl": 2, b"expiretime": 2, b"pttl": 2000, b"pexpiretime": 2000,
        b"httl": 2, b"hexpiretime": 2, b"hpttl": 2000, b"hpexpiretime": 2000}


def config_get(reply: Reply) -> object:
    """Directives by name, in any order. What a pattern finds may include our own directives."""
    kind, items = reply
    return kind, sorted(zip(items[::2], items[1::2]))


def exception_of(args: Sequence[bytes]) -> Exempt | None:
    name = args[0].lower()
    if name == b"config" and len(args) > 2 and args[1].lower() == b"get":
        has_pattern = any(set(a) & set(b"*?[") for a in args[2:])
        return kind_only if has_pattern else config_get
    if name in (b"sort", b"sort_ro"):  # a set that nobody sorts has no order
        return sorted_items if any(a.lower() == b"by" and b"*" not in b for a, b in zip(args, args[1:])) else as_it_is
    if name.startswith((b"geosearch", b"georadius")) and {b"count", b"withdist"} <= {a.lower() for a in args}:
        return distances
    if name == b"command" and len(args) == 2 and args[1].lower() == b"info":
        return kind_only  # all rows
    if name == b"xpending" and len(args) > 3:
        return without_idle
    if name in CONTAINERS and len(args) > 1:
        return EXCEPTIONS.get(name + b" " + args[1].lower())
    return EXCEPTIONS.get(name)


def is_exact(args: Sequence[bytes]) -> bool:
    """Whether replies to this command must be equal byte for byte: then they may be part of a transaction's."""
    return args[0].lower() not in NEAR and exception_of(args) is None


def tells_here_only(args: Sequence[bytes]) -> bool:
    """What OVERFLOW FAIL refuses may leave a longer string behind, and PFDEBUG another encoding, in both. Redis does not tell who watches it; we do."""
    if args[0].lower() in SCRIPTS:
        return any(b"pfdebug" in a or b"bitfield" in a for a in map(bytes.lower, args))
    return args[0].lower() == b"pfdebug" or (args[0].lower() == b"bitfield" and b"fail" in (a.lower() for a in args))


def unsigned_zero(args: Sequence[bytes], raw: bytes) -> bytes:
    """Redis keeps the sign of a score of -0 once a sorted set is large, and loses it while it is small; we lose it always."""
    is_scored = args[0].lower().startswith((b"z", b"bz")) or args[0].lower() == b"exec"
    return raw.replace(b"$2\r\n-0\r\n", b"$1\r\n0\r\n").replace(b",-0\r\n", b",0\r\n") if is_scored else raw


def is_near(x: bytes, y: bytes, near: int) -> bool:
    return int(x) >= 0 and int(y) >= 0 and abs(int(x) - int(y)) <= near


def same(args: Sequence[bytes], a: bytes, b: bytes) -> bool:
    """Whether these raw replies to this command are equal enough."""
    a, b = unsigned_zero(args, a), unsigned_zero(args, b)
    if a == b or (a == OLD_ERROR and args[0].lower() in (b"sort", b"sort_ro")):
        return True
    if a[:1] == b"-" or b[:1] == b"-":
        return False
    near = NEAR.get(args[0].lower())
    if near is not None and a[:1] == b[:1] and a[:1] in b":*":
        pairs = list(zip(a.split(b"\r\n"), b.split(b"\r\n"), strict=False))  # one number, or one for each field
        return a.count(b"\r\n") == b.count(b"\r\n") and all(x == y or is_near(x[1:], y[1:], near) for x, y in pairs)
    exception = exception_of(args)
    return exception is not None and exception(parse(a)) == exception(parse(b))
