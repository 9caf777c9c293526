"""Replies on which Valkey 9.1 and Redis 8.8 agree against the node, or against Redis 7.0.

KNOWN lists where the node differs from them, and must stay empty. STOCK_BUGS lists bugs that both
have, which the node must not copy. RELEASED lists where following them would break a program that
was written for a release. NEWER lists where the node follows a later release of either server.
FIXED lists where the node follows them and so differs from Redis 7.0.
`scripts/lab diff --known` replays every example, and fails for an entry that is in the wrong list.

An example is a list of commands, split as a shell would, and the last reply is the one that
differs. If the first character of a command is "&", it blocks: the remaining commands go over a
second connection, and the blocked command's reply is the one that differs.

A difference often changes the data, after which other replies differ too. So runs against a current
server do not send the calls that a `pattern` of the first four lists matches, and runs against
Redis 7.0 alone do not send those of FIXED, or of a bug that it shares.
A pattern is matched without regard to case against one call, or against a scenario of --together
with one call per line; white space inside an argument becomes "_".
An entry has no pattern if the random runs cannot produce the difference.

An entry about CLUSTER has no example here. Its `cluster` pattern matches the lines of
cluster_commands.py that may differ from Redis 7.0.
"""
from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import NamedTuple


class Known(NamedTuple):
    name: str
    example: Sequence[str] = ()
    pattern: str = ""
    cluster: str = ""
    in_debian: bool = False  # the node differs from Redis 7.0 too


GROUP = "XGROUP CREATE s g 0 MKSTREAM"
MIN = "-9223372036854775808"

KNOWN: list[Known] = []

STOCK_BUGS = [
    Known("CLIENT SETNAME accepts anything after a zero byte", ["CLIENT SETNAME a\0\xff"],
          r"^(client|hello .*) setname .*\x00"),
    Known("LSET wraps a huge index around", ["RPUSH l a b", "LSET l 9223372036854775806 c"],
          r"^lset \S* -?\d{10}"),
    Known("SORT takes the word after a destination called store for its key",
          ["COMMAND GETKEYS SORT k STORE store DESC"], r"^sort .* store store "),
    Known("RESTORE deletes the key if its TTL overflows",
          ["SET k v", """EVAL "return redis.call('restore', 'k', ARGV[1], redis.call('dump', 'k'), 'replace')" 0 9223372036854775807"""],
          r"^restore \S* 9223372\d{12} (?!.* absttl)", in_debian=True),
    Known("a group can have read more entries than were added",
          ["XADD s 1-0 f v", "XADD s 2-0 f v", "XGROUP CREATE s g $ ENTRIESREAD 2", "XTRIM s MAXLEN 1",
           "XSETID s 2-0 ENTRIESADDED 1", "XINFO GROUPS s"],
          r"^xgroup .* entriesread [1-9]|^xsetid .* entriesadded (?!10000\b)\d", in_debian=True),
]

RELEASED = [
    Known("more than 500 scripts from EVAL stay cached",
          [*(f"EVAL 'return {n}' 0" for n in range(1, 502)), "KEYS *",
           "SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db"], r"^(evalsha|script (exists|show))"),
    Known("WAIT accepts the greatest timeout", ["WAIT 0 9223372036854775807"]),
]

NEWER = [
    Known("MOVE has the option REPLACE of Valkey 9.2", ["MOVE k 1 REPLACE"],
          r"^move \S* \S* |^command .* move\b|'move'", in_debian=True),
    Known("the event class n is shown beside A, as in Redis 8.12 and Valkey 9.2",
          ["CONFIG SET notify-keyspace-events An", "CONFIG GET notify-keyspace-events"],
          r"events KEAn$(?s:.*)^config get notify", in_debian=True),
]

INTENDED = STOCK_BUGS + RELEASED + NEWER

FIXED = [
    Known("the arity of CLUSTER REPLICATE, which has Valkey's NO ONE", cluster="CLUSTER REPLICATE x x"),
    Known("the errors of CLUSTER MEET for a port that is no number",
          cluster=r"CLUSTER MEET (a b|\S+ (1 )?x|\S+ 9{20})"),
    Known("READONLY outside cluster mode, which only Valkey accepts", pattern=r"^read(only|write)"),
    Known("entry-id and timestamps in ACL LOG", ["AUTH nobody bad", "ACL LOG 1"], r"^acl log(?! reset)"),
    Known("filters of CLIENT KILL and CLIENT LIST", ["CLIENT KILL MAXAGE 1000"],
          r"^client list (not-|name|db|idle|capa|user|skipme|id \S* )"),
    Known("WAIT in a script", ["""EVAL "return redis.call('wait', 1, 0)" 0"""]),
    Known("a TTL runs down during a script",
          ["""EVAL "redis.call('set', KEYS[1], 1, 'px', 5) for i = 1, 6e5 do end
                    return redis.call('pttl', KEYS[1])" 1 k"""]),
    Known("os.clock() in scripts",
          ['EVAL "local a = os.clock() while os.clock() == a do end return os.clock() > a" 0']),
    Known("SORT BY nosort of a set in a script",
          ["SADD s c a b zz q", """EVAL "return redis.call('sort', 's', 'by', 'nosort')" 0"""]),
    Known("SORT takes an empty string for 0", ["RPUSH l 1 ''", "SORT l"], r"^sort(_ro)? (?!.* alpha( |$))|call\('sort"),
    Known("CLIENT CAPA and IMPORT-SOURCE, which only Valkey has", pattern=r"^client (capa|import-source)"),
    Known("HSCAN NOVALUES", ["HSET h f v", "HSCAN h 0 NOVALUES"], r"^[hz]scan .* no(values|scores)"),
    Known("loglevel nothing", ["CONFIG SET loglevel x"], r"^config set .*loglevel"),
    Known("BITCOUNT looks up the key before it checks its arguments", ["BITCOUNT nokey a b"],
          r"^bitcount \S* (?!-?[1-9]\d? -?[1-9]\d?( bit| byte)?$)"),
    Known("BITPOS looks up the key before it checks its arguments", ["BITPOS nokey 1 a"],
          r"^bitpos \S* \S* (?!-?[1-9]\d?( -?[1-9]\d?( bit| byte)?)?$)"),
    Known("LPOS accepts the lowest rank", [f"LPOS l a RANK {MIN}"], rf"^lpos .*{MIN}"),
    Known("LREM accepts the lowest count", [f"LREM l {MIN} a"], rf"^lrem .*{MIN}"),
    Known("SCAN's rules for a cursor's text", ["SCAN -1"], r"^(scan|[hsz]scan \S*) (?!\d+( |$))"),
    Known("ZRANK and ZREVRANK WITHSCORE", ["ZRANK z a WITHSCORE"], r"^(command getkeys\w* )?z(rev)?rank \S* \S* "),
    Known("COMMAND GETKEYS without arguments", ["COMMAND GETKEYS scan"], r"^command getkeys\w* \S*$"),
    Known("blocking commands in scripts", ["""EVAL "return redis.call('blpop', 'a', 0)" 0"""],
          r"call\('(b[lrz]\w*(pop|move)|xread.*'block')"),
    Known("SET stores a key that has already expired",
          ["MULTI", "SET k v PXAT 1", "DBSIZE", "EXEC"]),
    Known("a huge timeout is called negative", ["BLPOP a 1e300"], r"^b[lrz].* 1e18"),
    Known("lag of a group after unread entries are trimmed",
          [GROUP, *(f"XADD s {n} f v" for n in range(1, 6)),
           "XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XTRIM s MAXLEN 2",
           "XREADGROUP GROUP g c STREAMS s >", "XINFO GROUPS s"],
          r"^xinfo (groups|stream .* full)"),
    Known("XSETID accepts an ID below the last deleted one",
          ["XADD s 5-0 a 1", "XDEL s 5-0", "XSETID s 2-0"], r"^xsetid"),
    Known("an empty read does not create the consumer",
          [GROUP, "XREADGROUP GROUP g c STREAMS s >", "XGROUP CREATECONSUMER s g c"],
          r"^xgroup createconsumer"),
    Known("inactive in XINFO CONSUMERS",
          [GROUP, "XGROUP CREATECONSUMER s g c", "XINFO CONSUMERS s g"], r"^xinfo consumers"),
    Known("XREAD with the ID +", ["XADD s 1 f v", "XREAD STREAMS s +"], r"^xread(group)? .* \+( |$)"),
    Known("the error of an unbalanced XREADGROUP", ["XREADGROUP GROUP g c STREAMS s t >"],
          r"^xread(group)?( .*)? streams( \S* \S*)* \S*$"),
    Known("the error of a blocked XREADGROUP whose stream is deleted",
          [GROUP, "&XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "DEL s"],
          r"^xreadgroup group g c block"),
    Known("the error of a blocked XREADGROUP whose group is destroyed",
          [GROUP, "&XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XGROUP DESTROY s g"]),
    Known("the error of a blocked XREADGROUP whose key changes its type",
          [GROUP, "&XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "SET s v"]),
    Known("doubles have 17 digits", ["ZADD z 0.1 a", "ZSCORE z a"],
          r"^z(add|incrby|union|inter).*(\d\.(?!5\b|0\b)\d|\de[-\d]|\d{17})|^geo.* storedist"),
    Known("a script passes 1e17 to a command with an exponent",
          ["""EVAL "redis.call('set', KEYS[1], 1e17)" 1 k""", "GET k"],
          r"call\(('[^']*',_|[\w\[\].]+,_)+(-0\.1|1e17|1e-7|1e300|-?2\^63|0/0|\d{17})"),
    Known("the clock moves during a script",
          ["""EVAL "local a = redis.call('time') for i = 1, 1e4 do end
                    local b = redis.call('time') return a[1] == b[1] and a[2] == b[2]" 0"""]),
    Known("a read-only transaction is refused above maxmemory",
          ["CONFIG SET maxmemory 1", "MULTI", "GET a", "EXEC"]),
    Known("flags, tips and arity in COMMAND INFO", ["COMMAND INFO msetnx"],
          r"^command (info|getkeysandflags).* (blmove|b[lr]pop|bzpop|msetnx|randomkey|scan|sinterstore|wait|z\w*rank)"),
    Known("a failed HELLO sets the client's name",
          ["HELLO 2 SETNAME x AUTH nobody bad", "CLIENT GETNAME"], r"^hello .*(setname|auth .* .* )"),
    Known("a client's own message arrives inside EXEC's reply",
          ["HELLO 3", "SUBSCRIBE c", "MULTI", "PUBLISH c m", "PING", "EXEC"],
          r"^hello 3(?s:.*)publish"),
    Known("AGGREGATE COUNT, which only Redis 8.8 has", pattern=r"^z(inter|union).* aggregate count"),
]

# As FIXED, in cluster mode only. Runs against both current servers check these.
FIXED_IN_CLUSTER = [
    Known("SORT refuses GET # and patterns with the key's hash tag", pattern=r"^sort(_ro)? .*(by|get) "),
    Known("the error of COPY to another database", pattern=r"^copy .* db "),
]


def matcher(entries: Sequence[Known]) -> Callable[..., bool]:
    """Return a function that tells whether some calls match the pattern of one of the entries."""
    patterns = "|".join(known.pattern for known in entries if known.pattern) or "(?!)"
    expression = re.compile(patterns.encode(), re.IGNORECASE | re.MULTILINE)

    def matches(*calls: Sequence[bytes]) -> bool:
        lines = (b" ".join(re.sub(rb"\s", b"_", argument) for argument in call) for call in calls)
        return expression.search(b"\n".join(lines)) is not None
    return matches
