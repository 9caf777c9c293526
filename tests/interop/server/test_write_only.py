"""A user who may only write a key is shown nothing of its value, by any command of the table.

Calls are drawn from COMMAND DOCS, so a new command or option is covered at once. Each call runs on two
values that differ only in parts that it does not name. If that changes its reply, its error, or what
it stores in a key that the user may read, then the user must be refused.
"""
import random

import pytest

from lab import NODE_IP, PORT, Connection, Node, Refusal

DRAWS = 24  # for each command and type
# The calls name the member m. # is the part that differs. Sizes, stream IDs and TTLs are the same.
VALUES = {
    "string": ["SET @ 700#"],
    "list": ["RPUSH @ 700# m 800#"],
    "set": ["SADD @ m 700#"],
    "hash": ["HSET @ m 700# 800# v"],
    "zset": ["ZADD @ 700# m 800# x#"],
    "geo": ["GEOADD @ 1.000# 1 m 1.1 1 x#"],
    "hll": ["PFADD @ #", "PFDEBUG TODENSE @"],
    "stream": ["XADD @ 1-1 f# 700#", "XADD @ 1-2 m 800#", "XGROUP CREATE @ g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS @ >"],
}
# Words by the argument's name, else by its type.
WORDS = {
    "group": "g", "consumer": "c", "id": "1-1 1-1 9-1 >", "last-id": "9-1", "stream-id": "1-1", "start": "0 -", "end": "-1 +", "stop": "-1",
    "min": "0 - -inf", "max": "9999 + +inf", "min-idle-time": "0", "index": "0", "increment": "1", "cursor": "0",
    "threshold": "1", "encoding": "u8", "offset": "0", "bit": "1", "value": "1", "radius": "99", "width": "99",
    "height": "99", "db": "0", "destination-db": "0", "subcommand": "GETREG", "lastid": "1-1", "max-deleted-id": "0-1", "ttl": "0",
    "integer": "1", "double": "1", "unix-time": "4102444800000", "pattern": "* key", "string": "m",
}
# These always fail here, for lack of a script, a payload or the like. Scripts run the other commands below.
FAILS = "eval eval_ro evalsha evalsha_ro fcall fcall_ro restore restore-asking move"
# These use the keyspace without naming a key. They show names and counts, as the manual says.
NAMES_NO_KEY = "clusterscan dbsize flushall flushdb keys lolwut randomkey scan swapdb trimslots"


def as_map(pairs):
    return {key.decode(): value for key, value in zip(pairs[::2], pairs[1::2])}


def draw(arguments, rng):
    words = []
    for argument in map(as_map, arguments):
        kind, flags = argument["type"].decode(), argument.get("flags", [])
        if b"optional" in flags and rng.random() < 0.7:
            continue
        words += [argument["token"].decode()] if "token" in argument else []
        if kind in ("block", "oneof"):
            words += draw(argument["arguments"] if kind == "block" else [rng.choice(argument["arguments"])], rng)
        elif kind == "key":
            words.append(rng.choice(("key", "key", "open")))
        elif kind != "pure-token":
            words.append(rng.choice((WORDS.get(argument["name"].decode()) or WORDS[kind]).split()))
    return words


def pipeline(link, commands):
    link.send(*commands)
    return [link.receive() for _ in commands]


def outcomes(admin, kind, call):
    """Returns the reply and the readable key, for both values. The transaction keeps calls from blocking."""
    steps = [step for secret in (1, 2)
             for step in (("COPY", f"{kind}{secret}", "key", "REPLACE"), ("DEL", "open"), call, ("DUMP", "open"))]
    replies = pipeline(admin, [("MULTI",), *steps, ("EXEC",)])[-1]
    return [[replies]] * 2 if isinstance(replies, Refusal) else [replies[2:4], replies[6:8]]


def is_denied(reply):
    return isinstance(reply, Refusal) and (reply.kind == "NOPERM" or "ACL" in str(reply))


@pytest.fixture
def links():
    with Node(), Connection((NODE_IP, PORT), 60) as admin, Connection((NODE_IP, PORT), 60) as writer:
        admin.call(*"ACL SETUSER writer on nopass %W~* ~open +@all".split())
        writer.call("AUTH", "writer", "any")
        for kind, lines in VALUES.items():
            for secret in "12":
                for line in lines:
                    admin.call(*line.replace("@", kind + secret).replace("#", secret).split())
        yield admin, writer


def test_no_command_shows_a_value_to_a_user_who_may_only_write(links):
    admin, writer = links
    rows = {row[0].decode(): row for command in admin.call("COMMAND") for row in command[9] or [command]}
    keyed = {name for name, row in rows.items() if any(b"not_key" not in as_map(spec)["flags"] for spec in row[8])}
    assert sorted(name for name, row in rows.items() if name not in keyed and b"@admin" not in row[6] and
                  not name.startswith("function|") and {b"readonly", b"write"} & set(row[2])) == NAMES_NO_KEY.split()
    keyed -= {"migrate", "watch"}  # one would connect to whatever is drawn, and the other cannot be queued
    assert admin.call(*"ACL DRYRUN writer MIGRATE host 1 key 0 1".split()) != b"OK"

    works, shows, leaks = set(), set(), []
    for name in sorted(keyed):
        rng = random.Random(name)
        arguments = as_map(admin.call("COMMAND", "DOCS", name)[1])["arguments"]
        for kind in VALUES:
            for call in sorted({(*name.split("|"), *draw(arguments, rng)) for _ in range(DRAWS)}):
                first, second = outcomes(admin, kind, call)
                if not isinstance(first[0], Refusal):
                    works.add(name)
                if repr(first) == repr(second):
                    continue
                shows.add(name)
                script = ("EVAL", "return redis.pcall(unpack(ARGV))", 0, *call)
                *_, queued, executed, scripted = pipeline(writer, [("MULTI",), call, ("EXEC",), script])
                if not (is_denied(queued if isinstance(executed, Refusal) else executed[0]) and is_denied(scripted)):
                    leaks.append((kind, *call))
    assert not leaks
    assert sorted(keyed - works) == sorted(FAILS.split())
    assert shows >= {"get", "set", "zadd", "xclaim", "xautoclaim", "bitop", "sort", "zunionstore", "copy", "georadius"}

    # Plain writes need no right to read, even if a member looks like an option.
    for line in ("ZADD z CH 1 incr", "SET k get", "XADD s * f v"):
        writer.call(*line.split())
