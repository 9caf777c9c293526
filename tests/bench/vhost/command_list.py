"""The requests that scripts/bench measures in its tables "commands" and "scripts"."""
from __future__ import annotations

import hashlib
from typing import Any

COMMAND_CONNECTIONS, COMMAND_KEYS, COMMAND_VALUE, COMMAND_SECONDS, MEMBERS = 64, 100000, 3, 0.4, 100  # redis-benchmark's values have 3 bytes
SMALL_REPLY, SMALL_RATIO_MIN, LARGE_RATIO_MIN, PIPELINED, PIPELINED_RATIO_MIN = 1024, 8, 3, 64, 1
SCRIPT_RATIOS_MIN: dict[int, float] = {1: 8, 16: 3}  # by pipeline


class Command:
    """A request for pollis-bench, and what is known of its reply. fill: sent before, for each of keys; pops: it takes away what that brought."""

    def __init__(self, name: str, command: str, reply: str, size: int, fill: str | None = None, keys: int = COMMAND_KEYS,
                 pops: bool = False, inlined: bool = False, ratios: dict[int, float] | None = None) -> None:
        self.name, self.command, self.reply, self.size = name, command, reply, size
        self.fill, self.keys, self.pops, self.inlined, self.ratios = fill, keys, pops, inlined, ratios

    def wanted(self, pipeline: int) -> float:
        if self.ratios is not None:
            return self.ratios[pipeline]
        if pipeline > 1:
            return PIPELINED_RATIO_MIN
        return SMALL_RATIO_MIN if self.size <= SMALL_REPLY else LARGE_RATIO_MIN

    def options(self, pipeline: int, seconds: float, rate: float) -> list[Any]:
        """rate: of the command before, which is of the same kind: what pops ends with what there is, after about as long."""
        keys = max(PIPELINED * COMMAND_CONNECTIONS, round(rate * seconds)) if self.pops else self.keys
        options = ["--connections", COMMAND_CONNECTIONS, "--pipeline", pipeline, "--value-size", COMMAND_VALUE, "--keys", keys,
                   "--command", self.command, "--reply", self.reply]
        options += ["--load", "--fill", self.fill] if self.fill else []
        options += ["--inline"] if self.inlined else []
        return options + (["--requests", keys, "--warm-up", 0] if self.pops else ["--seconds", seconds, "--warm-up", seconds / 5])


def commands() -> list[Command]:
    """redis-benchmark's, in its order, and two that answer with a whole collection. Members and fields are names of keys."""
    value, name = len("$3\r\n\r\n") + COMMAND_VALUE, len("$16\r\n\r\n") + 16
    table = [
        Command("PING_INLINE", "PING", "simple", 7, inlined=True),
        Command("PING_MBULK", "PING", "simple", 7),
        Command("SET", "SET {key} {value}", "simple", 5),
        Command("GET", "GET {key}", f"bulk:{COMMAND_VALUE}", value, fill="SET {key} {value}"),
        Command("INCR", "INCR counter:{key}", "integer", 4),
        Command("LPUSH", "LPUSH list {value}", "integer", 10),
        Command("RPUSH", "RPUSH list {value}", "integer", 10),
        Command("LPOP", "LPOP left", f"bulk:{COMMAND_VALUE}", value, fill="RPUSH left {value}", pops=True),
        Command("RPOP", "RPOP right", f"bulk:{COMMAND_VALUE}", value, fill="RPUSH right {value}", pops=True),
        Command("SADD", "SADD set {key}", "integer", 4),
        Command("HSET", "HSET hash {key} {value}", "integer", 4),
        Command("SPOP", "SPOP members", "bulk:16", name, fill="SADD members {key}", pops=True),
        Command("ZADD", "ZADD zset {number} {key}", "integer", 4),
        Command("ZPOPMIN", "ZPOPMIN scores", "array:2", 40, fill="ZADD scores {number} {key}", pops=True),
    ]
    table += [Command(f"LRANGE_{n}", f"LRANGE range 0 {n - 1}", f"array:{n}", 6 + n * value, fill="RPUSH range {value}", keys=600)
              for n in (100, 300, 500, 600)]
    return table + [
        Command("MSET_10", "MSET" + 10 * " {key} {value}", "simple", 5),
        Command("ZRANGE_100", "ZRANGE ranks 0 -1", f"array:{MEMBERS}", 6 + MEMBERS * name, fill="ZADD ranks {number} {key}", keys=MEMBERS),
        Command("HGETALL_100", "HGETALL fields", f"array:{2 * MEMBERS}", 6 + MEMBERS * (name + value), fill="HSET fields {key} {value}",
                keys=MEMBERS)]


# As rate-limiter-flexible has them, and as the manual of INCR: words are separated by tabs and line ends, since a blank would end the script.
LIMITER = """redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX')
local consumed = redis.call('incrby', KEYS[1], ARGV[1])
local ttl = redis.call('pttl', KEYS[1])
if ttl == -1 then redis.call('expire', KEYS[1], ARGV[2]) ttl = 1000 * ARGV[2] end
return { consumed, ttl }""".replace(" ", "\t")
COUNTER = """local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('expire', KEYS[1], ARGV[1]) end
return count""".replace(" ", "\t")


def script_commands() -> list[Command]:
    limiter, counter = (hashlib.sha1(text.encode()).hexdigest() for text in (LIMITER, COUNTER))
    return [Command("LIMITER", f"EVALSHA {limiter} 1 rate:{{key}} 1 3600", "array:2", 20, fill=f"SCRIPT LOAD {LIMITER}", ratios=SCRIPT_RATIOS_MIN),
            Command("COUNTER", f"EVALSHA {counter} 1 count:{{key}} 3600", "integer", 4, fill=f"SCRIPT LOAD {COUNTER}", ratios=SCRIPT_RATIOS_MIN)]
