"""Random Lua for EVAL and FUNCTION LOAD, of which every run ends soon and says the same in any Redis: no addresses, no order of a table, no clock.

    PRELUDE         show(): any value as text, with its types and sorted keys
    statements      commands of all kinds through redis.call and redis.pcall, with their replies in locals a to d
    return          one of those, or what a library makes of them

Half of the scripts have no prelude, loop or library: a node runs those without Lua (app/db/script/short_script.h).

A command's words come from the generator of plain calls, so scripts use what clients use. What redis-server 7.0.15 dies of is left out: an
error that is a table without "err".
"""
from __future__ import annotations

import collections
from collections.abc import Callable
from random import Random

from compare import CONTAINERS

KEPT = 40  # scripts that are sent again and again: only then a node knows which keys they need
FUNCTIONS_MAX = 8
WORD_MAX = 300  # bytes: longer words make long scripts, and nothing else
PRELUDE = b"""local function show(v, deep)
  deep = deep or 0
  if type(v) ~= 'table' then return type(v) == 'number' and string.format('n%.17g', v) or type(v) == 'string' and 's' .. v or tostring(v) end
  if deep > 20 then return '...' end
  local names = {}
  for k in pairs(v) do names[#names + 1] = k end
  table.sort(names, function(x, y) return type(x) .. tostring(x) < type(y) .. tostring(y) end)
  for i, k in ipairs(names) do names[i] = show(k, deep + 1) .. '=' .. show(v[k], deep + 1) end
  return '{' .. table.concat(names, ',') .. '}'
end
local a, b, c, d
"""
LOCALS = ["a", "b", "c", "d"]
NUMBERS = ["0", "1", "-1", "2", "3.5", "-0.1", "1e15", "1e17", "123456789012345", "12345678901234567", "2^31", "2^32", "2^53", "-2^63", "2^63", "1/0",
           "-1/0", "0/0", "1e-7", "0.1+0.2", "255", "256", "65536", "-128", "-129", "1e300"]
TEXTS = ["''", "'x'", "'abc'", "'12'", "'1.5'", "'\\0\\1\\255'", "'a\\r\\nb'", "'\"q\"\\\\/'", "('y'):rep(40)", "('z'):rep(70000)", "'OK'", "'ERR no'", "'-x'"]
JSON = [b"{}", b"[]", b"[1,2,3]", b'{"a":[1,{"b":null}]}', b"[1.5,-0,1e3,1E-2]", b'"\\u00e9\\ud83d\\ude00"', b"null", b"true", b"[1,]", b"{,}", b"nul",
        b'["\\u12"]', b"[" * 30 + b"]" * 30, b"[" * 1100, b'{"a":1,"a":2}', b" [ 1 , 2 ] ", b'"a\nb"', b'"\\x"', b"1 2", b"", b"-", b"01", b"0x10", b"NaN",
        b"Infinity", b"-inf", b'{"1":"x"}', b"[9007199254740993]", b'"\\/"', b"[true,false,null]", b"1e999"]
FORMATS = ["b", "B", "h", "H", "l", "L", "i", "I", "i3", "I8", "f", "d", "s", "c0", "c4", "x", ">", "<", "=", "!", "!4", "i33", "z", " ", "T", "c", "!3", "I0"]
MSGPACK = ["'\\192'", "'\\129\\161a\\1'", "'\\147\\1\\2\\3'", "'\\203\\63'", "'\\220'", "'\\1\\2\\3'", "'\\193'", "'\\217\\3abc'", "''", "'\\255\\208\\128'",
           "'\\207\\255\\255\\255\\255\\255\\255\\255\\255'", "'\\202\\63\\192\\0\\0'", "'\\196\\1a'", "'\\212\\1\\2'", "'\\222\\0\\1\\1\\2'"]
TABLES = ["{}", "{1, 2, 3}", "{1, nil, 3}", "{a=1}", "{{}, {1}, 'x'}", "{ok='fine'}", "{err='ERR mine'}", "{err='mine'}", "{err=1}", "{ok=1}", "{double=1.5}",
          "{double='x'}", "{double=1/0}", "{map={a=1}}", "{map={}}", "{map=1}", "{set={a=true}}", "{set={}}", "{big_number='12345'}", "{big_number='1\\r\\n2'}",
          "{verbatim_string={format='txt', string='x'}}", "{verbatim_string={format='text', string='x'}}", "{verbatim_string={string='x'}}",
          "{[1]=1, [2]=2, [4]=4}", "{[100]=1}", "{[0]=1}", "{[1.5]=2}", "{true, false}", "{1, {ok='in'}, {err='ERR in'}}", "{[true]=1}", "{'a', double=2}"]
BITS = ["tobit", "tohex", "bnot", "band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror", "bswap"]
PATTERNS = ["'%a+'", "'.'", "'(%w)(%w)'", "'^a'", "'b$'", "'%'", "'['", "'()'", "'%d-'", "'x*'", "'%f[%w]%w+'", "'(%w)%1'", "'%b()'", "'[^%s]'"]
NUMERALS = ["' 12 '", "'0x1F'", "'1e2'", "'-0'", "'007'", "'+5'", "'5x'", "'0x'", "'.5'", "'inf'", "'7\\0x'", "'9223372036854775807'"]
OPERATORS = ["+", "-", "*", "/", "%", "..", "==", "~=", "<", "<=", ">", ">=", "and", "or", "and", "or"]


def quoted(word: bytes) -> str:
    """A Lua string, on one line, of any bytes."""
    return "'" + "".join(chr(c) if chr(c).isalnum() and c < 128 or c in b" :_-*{}.,/#" else f"\\{c:03d}" for c in word) + "'"


class Scripts:
    """command: the words of some call whose reply is the same everywhere."""

    def __init__(self, random: Random, command: Callable[[], list[bytes]]) -> None:
        self.random, self.command = random, command
        self.kept: collections.deque[bytes] = collections.deque([b"return 1"], maxlen=KEPT)

    def script(self) -> bytes:
        """One that was there before, most of the time."""
        r = self.random
        if r.random() < 0.7:
            return r.choice(self.kept)
        flags = r.choice([None, None, None, b"", b" flags=allow-cross-slot-keys", b" flags=no-writes", b" flags=allow-oom,allow-stale"])
        new = (b"" if flags is None else b"#!lua%s\n" % flags) + (PRELUDE + self.body("KEYS", "ARGV") if r.random() < 0.5 else self.short_body())
        self.kept.append(new)
        return new

    def name(self) -> bytes:
        return b"f%d" % self.random.randrange(FUNCTIONS_MAX)

    def library(self) -> bytes:
        """One function, of a library of the same number: what is loaded again replaces it."""
        r = self.random
        number = r.randrange(FUNCTIONS_MAX)
        body = PRELUDE + self.body("keys", "args")
        if r.random() < 0.5:
            return b"#!lua name=lib%d\nredis.register_function('f%d', function(keys, args)\n%s\nend)" % (number, number, body)
        flags = r.choice([b"", b"'no-writes'", b"'allow-oom', 'allow-stale'", b"'allow-cross-slot-keys'"])
        head = b"#!lua name=lib%d\nredis.register_function{function_name='f%d', flags={%s}" % (number, number, flags)
        return b"%s, callback=function(keys, args)\n%s\nend}" % (head, body)

    # ---- statements ----

    def body(self, keys: str, args: str) -> bytes:
        r = self.random
        lines = ["redis.setresp(3)"] if r.random() < 0.25 else []
        for _ in range(r.randrange(0, 5)):
            lines.append(self.statement(keys, args))
        shape = r.random()
        value = self.value(keys, args)
        lines.append(f"return show({value})" if shape < 0.45 else f"return {{show(a), {value}, b}}" if shape < 0.55 else f"return {value}")
        return "\n".join(lines).encode("latin-1")

    def statement(self, keys: str, args: str) -> str:
        r = self.random
        name, shape = r.choice(LOCALS), r.random()
        if shape < 0.6:
            return f"{name} = {self.call(keys, args)}"
        if shape < 0.9:
            return f"{name} = {self.value(keys, args)}"
        if shape < 0.95:
            return f"for i = 1, {r.randrange(1, 6)} do {name} = {self.call(keys, args)} end"
        return f"if a then {name} = {self.call(keys, args)} else {name} = {self.value(keys, args)} end"

    def call(self, keys: str, args: str) -> str:
        """A command. Its words may be numbers, or the script's own."""
        r = self.random
        out = []
        words = self.command()
        while any(len(word) > WORD_MAX for word in words):
            words = self.command()
        for i, word in enumerate(words):
            own = r.random()
            if i > 0 and word.isdigit() and len(word) < 19 and own < 0.5:
                out.append(word.decode().lstrip("0") or "0")
            elif i == 1 and own < 0.3 and words[0].lower() not in CONTAINERS:
                out.append(f"{keys}[{r.choice([1, 1, 2])}]")
            elif i > 1 and own < 0.04:
                out.append(r.choice([f"{args}[1]", "a", *NUMBERS]))
            else:
                out.append(quoted(word))
        return f"redis.{r.choice(['call', 'pcall', 'pcall'])}({', '.join(out)})"

    # ---- short scripts ----

    def short_body(self) -> bytes:
        """Assignments may have more or fewer values than names."""
        r = self.random
        lines = ["local a, b, c, d = 1, '2', 3.5"]
        for _ in range(r.randrange(0, 4)):
            line = f"{', '.join(r.sample(LOCALS, r.choice([1, 1, 2, 3])))} = {self.short_values(0)}"
            lines.append(line if r.random() < 0.8 else f"if {self.short_value(1)} then {line} end")
        lines.append(f"return {self.short_values(0)}" if r.random() < 0.5 else "return {a or 'no', b or 'no', c, d}")
        return "\n".join(lines).encode("latin-1")

    def short_values(self, depth: int) -> str:
        return ", ".join(self.short_value(depth) for _ in range(self.random.choice([1, 1, 1, 2])))

    def short_value(self, depth: int) -> str:
        r = self.random
        shape = r.random() if depth < 3 else 0
        if shape < 0.4:
            others = ["KEYS[1]", "ARGV[1]", "ARGV[a]", "#ARGV", "KEYS", "ARGV", "redis", "redis.call", "nil", "true", "false", "{}", "''", "'abc'"]
            return r.choice(r.choice([LOCALS, NUMBERS, NUMERALS, others]))
        if shape < 0.55:
            return self.call("KEYS", "ARGV")
        if shape < 0.75:
            return f"{r.choice(['tonumber', 'tonumber', 'tonumber', 'not ', '-', '#'])}({self.short_value(depth + 1)})"
        if shape < 0.8:
            return f"{{{self.short_values(depth + 1)}}}"
        return f"({self.short_value(depth + 1)} {r.choice(OPERATORS)} {self.short_value(depth + 1)})"

    # ---- values ----

    def atom(self, keys: str, args: str) -> str:
        r = self.random
        return r.choice([r.choice(LOCALS), r.choice(LOCALS), r.choice(NUMBERS), r.choice(TEXTS), r.choice(TABLES), f"{keys}[1]", f"{args}[1]", "nil", "true",
                         "false", f"#{keys}"])

    def value(self, keys: str, args: str) -> str:
        r = self.random
        one, two, number = self.atom(keys, args), self.atom(keys, args), r.choice(NUMBERS)
        text = r.choice([f"{args}[1]", *TEXTS])
        formats = " ".join(r.choice(FORMATS) for _ in range(r.randrange(1, 4)))
        made = [
            one, one, f"{{{one}, {two}}}", f"{{{one}, {{{two}}}, {number}}}",
            f"cjson.encode({one})", f"cjson.encode({{{one}, {two}}})", f"cjson.decode({quoted(r.choice(JSON))})", f"cjson.decode(cjson.encode({one}))",
            f"cmsgpack.pack({one})", f"cmsgpack.pack({one}, {two})", f"{{cmsgpack.unpack({r.choice(MSGPACK)})}}", f"cmsgpack.unpack(cmsgpack.pack({one}))",
            f"{{cmsgpack.unpack_one({r.choice(MSGPACK)}, {r.randrange(-1, 4)})}}", f"{{cmsgpack.unpack_limit({r.choice(MSGPACK)}, {r.randrange(-1, 4)})}}",
            f"struct.pack('{formats}', {one}, {number}, {text})", f"{{struct.unpack('{formats}', {text})}}", f"struct.size('{formats}')",
            f"{{struct.unpack('{formats}', struct.pack('{formats}', {number}, {number}, {text}))}}",
            f"bit.{r.choice(BITS)}({number}, {r.choice(NUMBERS)})", f"bit.{r.choice(BITS)}({one})",
            f"redis.sha1hex({text})", f"redis.status_reply({text})", f"redis.error_reply({text})", f"redis.error_reply({one})",
            f"{{pcall(function() return {one} + {two} end)}}", f"{{pcall(function() return {one} .. {two} end)}}", f"{{pcall(redis.call, {text}, {one})}}",
            f"{{pcall(error, {one})}}", f"{{pcall(function() return {one} < {two} end)}}", f"tonumber({one})", f"type({one})", f"#{text}",
            f"string.format('%s %5.2f %d %x %q', {text}, {number}, 7, 255, {text})", f"{{{text}:find({r.choice(PATTERNS)})}}",
            f"{{({text}):gsub({r.choice(PATTERNS)}, '%0%0')}}", f"({text}):sub({r.randrange(-4, 4)}, {r.randrange(-4, 4)})", f"{{({text}):byte(1, 5)}}",
            f"{{unpack({r.choice(TABLES)})}}", f"select('#', {one}, {two}, nil)", f"table.concat({{1, {text}, 2.5}}, '-')", f"math.floor({number})",
            f"{{math.modf({number})}}", f"({text}):upper()", "nosuch", "redis.nosuch()",
            "error({err='ERR mine'})", "error({err='MINE x', a=1})", f"error({text}, {r.randrange(0, 3)})", f"assert({one}, {text})",
            "redis.REDIS_VERSION_NUM >= 0x070000", "rawget(_G, 'nosuch')", "next({})", f"loadstring('return ' .. {quoted(number.encode())})()",
            f"redis.acl_check_cmd('get', {text})", f"redis.set_repl({r.choice(['redis.REPL_ALL', 'redis.REPL_NONE', '9'])})",
            f"redis.setresp({r.choice('234')})", f"table.{r.choice(['foreach', 'foreachi'])}(bit, function(k) return k == 'bor' or nil end)",
            f"redis.call({text})", "redis.call()", "redis.pcall({})", f"coroutine.wrap(function() coroutine.yield({one}) end)()", f"tostring({number})",
        ]
        return r.choice(made)
