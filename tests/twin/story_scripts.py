"""Scripts and functions: their effects on replicas, libraries in whole syncs and in clusters that grow, and scripts that run for too long."""
import threading
import time

from twin import agree, check, same_data, story, wait_until

LIBRARY = """#!lua name=counters
redis.register_function('up', function(keys, args) return redis.call('incrby', keys[1], args[1]) end)
redis.register_function{function_name='now', callback=function(keys) return redis.call('get', keys[1]) end, flags={'no-writes'}}"""
ADD_ALL = """for i, key in ipairs(KEYS) do
  redis.call('rpush', key, unpack(ARGV))
  redis.call('pexpire', key, 1000000)
end
redis.call('set', KEYS[1] .. 'count', redis.call('llen', KEYS[1]))
return redis.call('spop', KEYS[1] .. 'set') or redis.call('incrbyfloat', KEYS[1] .. 'sum', 0.1)"""


def libraries(node):
    return sorted(library[1] for library in node.ask("FUNCTION", "LIST"))


@story("X A, B, C", quick=True)
def a_replica_gets_what_scripts_did(x, a, _b, _c):
    """Writes, random choices and times of scripts at X, also of keys that they have not declared: A has the same, and leads with it."""
    key = f"{{{x.key('list')}}}"
    sha = x.ask("SCRIPT", "LOAD", ADD_ALL)
    x.ask("SADD", f"{key}set", *range(10))
    for n in range(20):
        x.ask("EVALSHA", sha, 1, key, n, n + 1)
    check(x.ask("EVAL", "return redis.call('llen', KEYS[1])", 1, key) == 40, "all were added")
    same_data(x, a)
    a.fail_over()
    check("NOSCRIPT" in a.says("EVALSHA", sha, 1, key, 1), "the cache of scripts is each node's own")
    a.ask("EVAL", ADD_ALL, 1, key, 1)
    check(a.ask("EVALSHA", sha, 1, key, 1) is not None, "and learns from EVAL")
    same_data(x, a)


@story("A X, B, C")
def libraries_come_with_the_stream_and_with_a_whole_sync(a, x, _b, _c):
    """FUNCTION LOAD at A; X has it, also after a whole sync, leads with it, and hands it back."""
    key = a.key("{n}")
    a.ask("FUNCTION", "LOAD", LIBRARY)
    check(a.ask("FCALL", "up", 1, key, 5) == 5, "the function runs")
    wait_until(lambda: libraries(x) == ["counters"], "X has the library")
    x.restart()
    wait_until(lambda: x.follows(a) and libraries(x) == ["counters"], "X has it after a whole sync")
    check("READONLY" in x.says("FUNCTION", "DELETE", "counters"), "a replica changes no library")
    wait_until(x.known_as_replica, "all know X as A's replica")
    x.fail_over()
    check(x.ask("FCALL", "UP", 1, key, 1) == 6, "X leads with it")
    same_data(x, a)
    a.restart()
    wait_until(lambda: a.follows(x) and libraries(a) == ["counters"], "A has it from X")
    x.ask("FUNCTION", "FLUSH")
    wait_until(lambda: not libraries(a), "it is gone at A, too")


@story("X", config="save 1 1", quick=True)
def a_save_point_writes_libraries_though_no_key_has_changed(x):
    """An operator loads a library, later deletes it, and each time the machine loses power after the next save point."""
    for change, expected in ((("LOAD", LIBRARY), ["counters"]), (("DELETE", "counters"), [])):
        saves = x.info("rdb_saves")
        x.ask("FUNCTION", *change)
        wait_until(lambda: x.info("rdb_saves") != saves and x.info("rdb_bgsave_in_progress") == "0", "X saves")
        x.restart()
        check(libraries(x) == expected, f"after FUNCTION {change[0]} and a restart X has {libraries(x)}")


@story("X, A, B", spare="X2 D")
def new_nodes_get_the_libraries_of_the_cluster(x, a, b, x2, d):
    """redis-cli --cluster add-node: functions of X come to X2 and to a redis-server."""
    for node in (x, a, b):
        node.ask("FUNCTION", "LOAD", LIBRARY)
    known = [x, a, b]
    for new in (x2, d):
        new.cluster_tool("add-node", x.at)
        known.append(new)
        wait_until(lambda: agree(*known), "all agree")
        check(libraries(new) == ["counters"], f"{new} has the library")


@story("X, A, B")
def a_script_that_runs_for_long_can_be_killed(x, a, b):
    """It runs for longer than the node timeout: the cluster stays well, clients are told, and SCRIPT KILL ends it."""
    x.ask("CONFIG", "SET", "busy-reply-threshold", 200)
    said = []
    waits = threading.Thread(target=lambda: said.append(x.says("EVAL", "while true do end", 0)))
    waits.start()
    wait_until(lambda: "BUSY" in str(x.says("GET", x.key("a"))), "clients are told that a script runs")
    until = time.monotonic() + 4
    while time.monotonic() < until:
        check(not {"fail", "fail?"} & set(a.sees(x)[0]) and not {"fail", "fail?"} & set(b.sees(x)[0]), "nobody takes X for dead")
        time.sleep(0.05)
    check(x.says("SCRIPT", "KILL") == "OK", "it is killed")
    waits.join(10)
    check(said and "Script killed by user" in said[0], f"its client is told: {said}")
    check(x.says("SET", x.key("a"), 1) == "OK", "X serves again")
    check("NOTBUSY" in x.says("SCRIPT", "KILL"), "there is nothing to kill any more")
