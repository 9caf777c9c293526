"""Advisories about scripts."""
import os

import pytest
from advisory_servers import INT32_MAX, also_on, everywhere, server

from lab import KERNEL_IP, RedisServer, wait_until

LINES = "a\r\n+added\r\nb"
LIBRARY = "#!lua name=lib\nredis.register_function{function_name='f', flags={'no-writes'}, callback=function() %s end}"


@everywhere
def test_scripts_reach_no_files_modules_or_bytecode(kind):
    with server(kind) as c:
        for name in ("package", "require", "module", "io", "debug", "dofile", "loadfile"):
            assert "nonexistent global" in c.eval(f"return type({name})")
            assert c.eval(f"return rawget(_G, '{name}') ~= nil") is None
        assert c.eval("local t = {} for name in pairs(os) do t[#t + 1] = name end return t") == [b"clock"]
        assert c.eval("return loadstring(string.dump(function() return 1 end))()").startswith("ERR")


@everywhere
def test_a_script_leaves_no_code_for_the_next_one(kind):
    changes = ("redis.call = f", "tostring = f", "rawset(_G, 'tostring', f)", "rawset(redis, 'call', f)",
               "setmetatable(_G, nil)", "setmetatable(_G, {__index = f})", "getmetatable(_G).__index = f",
               "string.upper = f", "getmetatable('').__index = f", "getmetatable('').__index.upper = f",
               "table.insert(redis, f)", "__redis__err__handler = nil", "redis = nil", "setfenv(0, {})",
               "getfenv(0).tostring = f", "loadstring('tostring = ...')(f)",
               "coroutine.wrap(function() tostring = f end)()",
               *(f"getmetatable({value}).__index = f" for value in ("nil", "1", "true", "f", "cjson.null")))
    later = "return {tostring(1), ('a'):upper(), redis.call('ECHO', 'b'), type(ARGV.x), type(KEYS[1])}"
    with server(kind) as c:
        for change in changes:
            assert str(c.eval(f"local function f() return 'planted' end {change}")).startswith("ERR"), change
            assert c.eval(later) == [b"1", b"A", b"b", b"nil", b"nil"], change
        for change in ("ARGV.x = type", "setmetatable(KEYS, {__index = type})"):
            assert c.eval(change) is None
            assert c.eval(later) == [b"1", b"A", b"b", b"nil", b"nil"], change
        assert "Error compiling" in c.ask("SCRIPT LOAD", "end tostring = nil function g()")


@everywhere
def test_deep_and_wide_values_do_not_overflow_the_stack(kind):
    with server(kind) as c:
        for level in ("{t}", "{map = {k = t}}", "{set = {[t] = true}}"):
            c.send(["EVAL", f"local t = 1 for i = 1, 20000 do t = {level} end return t", 0], ["PING"])
            assert b"-ERR reached lua stack limit" in list(iter(c.line, b"+PONG"))
        keys = "local t = {} for i = 1, 7990 do t[i] = 'k' end "
        assert c.eval(keys + "return #redis.call('MGET', unpack(t))") == 7990
        assert "stack overflow" in c.eval("local function f(...) return 1 + f(...) end return f(1, 2)")


@everywhere
def test_counts_at_the_limits_of_int_stay_in_bounds(kind):
    with server(kind) as c:
        for first, last in ((0, INT32_MAX), (-2, INT32_MAX), (-2 ** 31, INT32_MAX), (-2 ** 31, 0)):
            assert "too many results" in c.eval(f"return {{unpack({{1, 2}}, {first}, {last})}}")
        for at in (INT32_MAX, -2 ** 31):
            assert c.eval(f"return {{unpack({{1, [{at}] = 7}}, {at}, {at})}}") == [7]
        for count in ("-2147483648", "-2147483647.9", "2147483648"):
            assert c.eval(f"return bit.tohex(171, {count})") == b"000000AB"


@everywhere
def test_the_collector_frees_nothing_that_the_parser_uses(kind):
    script = """
        local kept, pieces = {}, {'local a = 1 ', 'error("x")'}
        local f = load(function()
            collectgarbage()
            for i = 1, 50 do kept[#kept + 1] = string.format('=%06d', #kept) end
            return table.remove(pieces, 1)
        end)
        collectgarbage()
        return select(2, pcall(f))"""
    with server(kind) as c:
        assert c.eval(script) == b"(load):1: x"
        for i in range(300):  # so that the collector is in each of its phases when parsing begins
            assert "user_script:1: x" in c.eval(f"a{i} = {{string.rep('g', {37 * i}), error('x')}}")


@everywhere
def test_no_script_runs_while_its_interpreter_closes(kind):
    with server(kind) as c:
        assert "nonexistent global" in c.eval("return newproxy(true)")
        assert "table expected" in c.eval("setmetatable(cjson.null, {})")
        for mode in ("SYNC", "ASYNC"):
            assert c.eval("setmetatable({}, {__gc = function() redis.call('SET', 'k', 1) end}) "
                          "collectgarbage('stop') collectgarbage('setstepmul', 1) "
                          "collectgarbage('step') return 1") == 1
            assert c.ask("SCRIPT FLUSH", mode) == b"OK"
        assert c.eval("collectgarbage() return redis.call('DBSIZE')") == 0


@also_on()
def test_no_string_of_a_script_reaches_2_gb(kind):
    """Stock has no limit, and would take gigabytes here."""
    table = "local s, t = string.rep('=', 2^20), {} for i = 1, 2100 do t[i] = s end "
    with server(kind) as c:
        for use in ("cjson.encode(t)", "cmsgpack.pack(t)", "assert(load(function() return table.remove(t) end))"):
            assert "not enough memory" in c.eval(f"{table} return {use}"), use
        for head in (b"\xdb", b"\xdd", b"\xdf"):
            assert "Missing bytes" in c.eval("return cmsgpack.unpack(ARGV[1])", head + b"\xff" * 4)
        signs = "=" * 100000
        assert c.eval(f"return [{signs}[text]{signs}]") == b"text"
        assert "unfinished long string" in c.eval(f"return [{signs}[text]{signs}")


def check_one_line(c, command):
    c.send(command, ["PING"])
    line = c.line()
    assert line[:1] in b"+-" and b"\n" not in line and b"\r" not in line, command
    assert c.line() == b"+PONG", command


@also_on("valkey-9.1")
def test_line_ends_from_a_script_add_no_reply(kind):
    scripts = ("return redis.error_reply(ARGV[1])", "return redis.status_reply(ARGV[1])", "error(ARGV[1])",
               "error(redis.error_reply(ARGV[1]))", "error({err = ARGV[1]})", "return {err = ARGV[1]}",
               "return {ok = ARGV[1]}", "return _G[ARGV[1]]", "loadstring('error()', '=' .. ARGV[1])()",
               "return redis.pcall('XGROUP', 'SETID', 's', ARGV[1], '0')")
    with server(kind) as c:
        c.call("XADD", "s", "*", "f", "v")
        for script in scripts:
            check_one_line(c, ["EVAL", script, 0, LINES])


@also_on()
def test_line_ends_in_a_quoted_argument_add_no_reply(kind):
    """RESP allows no line end within an error."""
    commands = ([LINES], ["NOSUCH", LINES], ["CLIENT", LINES], ["FUNCTION", "LIST", LINES], ["CONFIG", "SET", LINES, 1],
                ["ACL", "SETUSER", "u", LINES], ["XGROUP", "SETID", "s", LINES, 0], ["HELLO", 2, LINES],
                ["EVAL", f"[[{LINES}]]", 0], ["FUNCTION", "LOAD", f"#!lua name=l\nreturn redis[ [[{LINES}]] ]"])
    with server(kind) as c:
        c.call("XADD", "s", "*", "f", "v")
        for command in commands:
            check_one_line(c, command)


@everywhere
def test_a_weak_table_has_as_many_elements_as_its_reply_announces(kind):
    """The collector empties the table while the reply is written."""
    script = """
        local weak, strong = setmetatable({}, {__mode = 'kv'}), {}
        for i = 1, 500 do
            strong[i] = {big_number = string.rep('1', 3000)}
            weak[ARGV[1] == 'set' and strong[i] or i] = strong[i]
        end
        collectgarbage()
        return ARGV[1] == 'list' and weak or {[ARGV[1]] = weak}"""
    with server(kind) as c:
        for form in ("map", "set", "list"):
            c.send(["EVAL", script, 0, form], ["PING"])
            header, *elements = (line for line in iter(c.line, b"+PONG") if line != b"$3000")
            assert header == b"*%d" % len(elements), form


@also_on()
def test_there_is_no_debugger(kind):
    with server(kind) as c, c.another() as debugging:
        assert "not supported" in debugging.ask("SCRIPT DEBUG SYNC")
        assert c.ask("SCRIPT FLUSH") == b"OK"
        assert debugging.eval("redis.call('SET', 'k', 1)") == [b"<endsession>"]
        assert "not supported" in str(debugging.receive())
        assert c.ask("DBSIZE") == 0


@also_on()
@pytest.mark.shapes("two")
def test_a_full_sync_does_not_free_a_running_function(kind):
    with server(kind, "--busy-reply-threshold", "10") as c:
        callers = [c.another(), c.another()]
        started = RedisServer(os.getcwd(), "--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no")
        with started as primary:
            primary.execute_command("FUNCTION", "LOAD", LIBRARY % "return 'new'")
            for caller in callers:
                primary.config_set("repl-diskless-sync-delay", 1000)
                c.call("FUNCTION", "LOAD", "REPLACE", LIBRARY % "while true do redis.call('GET', 'k') end")
                c.call("SET", "k", 1)  # a replica without keys runs no function
                c.call("REPLICAOF", KERNEL_IP, started.port)
                wait_until(lambda: "wait_bgsave" in str(primary.info("replication")), "it asks for a full sync")
                caller.send(["FCALL_RO", "f", 0])
                wait_until(lambda: "BUSY" in str(c.ask("PING")), "the function runs")
                primary.config_set("repl-diskless-sync-delay", 0)
                wait_until(lambda: "wait_bgsave" not in str(primary.info("replication")), "the snapshot is sent")
                assert c.ask("FUNCTION KILL") == b"OK"
                assert "killed" in str(caller.receive())
                wait_until(lambda: b"master_link_status:up" in c.call("INFO"), "the snapshot is loaded")
                assert caller.ask("FCALL_RO f 0") == b"new"
                c.call("REPLICAOF", "NO", "ONE")
