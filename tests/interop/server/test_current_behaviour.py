"""Behaviour that is newer than Redis 7.0 and that scripts/lab diff cannot compare, because it involves
INFO, several clients or a replica. Each scenario runs on a stock server and on the node, and
returns what both must agree on."""
import contextlib
import hashlib

import pytest

from lab import NODE_IP, PORT, Node, RedisServer, wait_until
from lab.resp import Connection, Refusal, fields

pytestmark = pytest.mark.shapes("three")

GAUGES = ("pubsub_clients", "watching_clients", "total_watched_keys", "total_blocking_keys",
          "total_blocking_keys_on_nokey")


def ask(client, command):
    """Return the reply, or the text of the error."""
    try:
        return client.call(*command.split())
    except Refusal as error:
        return str(error)


def info(client, *names):
    found = fields(client.call("INFO", "everything"))
    return [found.get(name) for name in names]


def block(client, other, command):
    before = info(other, "blocked_clients")
    client.send(command.split())
    wait_until(lambda: info(other, "blocked_clients") != before, f"{command} blocks")


def client_gauges(connect):
    other, listener, watcher, popper, reader = (connect() for _ in range(5))
    ask(other, "XGROUP CREATE s g $ MKSTREAM")
    ask(listener, "SUBSCRIBE a")
    ask(listener, "PSUBSCRIBE b")
    ask(watcher, "WATCH a b a")
    ask(other, "WATCH b c")
    block(popper, other, "BLPOP l m 0")
    block(reader, other, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
    seen = info(other, *GAUGES)
    for client, command in ((other, "UNWATCH"), (listener, "RESET"), (other, "RPUSH l x"),
                            (other, "DEL s")):
        ask(client, command)
    watcher.close()
    wait_until(lambda: set(info(other, *GAUGES)) == {"0"}, "all gauges return to 0")
    return seen


def errors_and_blocked_commands_are_counted_once(connect):
    client, other = connect(), connect()
    for command in ("SET a b", "MULTI", "INCR a", "EXEC", "CONFIG SET slowlog-log-slower-than 0"):
        ask(client, command)
    block(client, other, "BLPOP l 0")
    ask(other, "RPUSH l x")
    client.receive()
    logged = [entry[3] for entry in other.call("SLOWLOG", "GET", -1) if entry[3][0] == b"BLPOP"]
    number = client.call("CLIENT", "ID")
    block(client, other, "BLPOP l 0")
    other.call("CLIENT", "UNBLOCK", number, "ERROR")
    client.receive()
    calls, *errors = info(other, "cmdstat_blpop", "errorstat_ERR", "errorstat_UNBLOCKED",
                          "total_error_replies")
    return logged, errors, [part for part in calls.split(",") if part.startswith("calls")]


def client_filters(connect):
    other, ann, bob = connect(), connect(), connect()
    for client, command in ((ann, "CLIENT SETNAME ann"), (ann, "CLIENT SETINFO LIB-NAME x"),
                            (ann, "SELECT 2"), (ann, "CLIENT NO-TOUCH ON"),
                            (bob, "CLIENT SETNAME bob"), (bob, "CLIENT SETINFO LIB-VER 1"),
                            (bob, "CLIENT CAPA redirect other"), (other, "CLIENT SETNAME me")):
        ask(client, command)
    ids = " ".join(str(client.call("CLIENT", "ID")) for client in (ann, bob))
    ip = other.call("CLIENT", "INFO").decode().split()[1].removeprefix("addr=").split(":")[0]
    block(bob, other, "BLPOP l 0")

    def names(filters):
        words = other.call("CLIENT", "LIST", *filters.split()).split()
        return sorted(word for word in words if word.startswith(b"name=") and word != b"name=")
    seen = [names(filters) for filters in (
        f"ID {ids}", f"NOT-ID {ids}", f"ID {ids} NOT-NAME ann", "NAME bob", "LIB-NAME x", "DB 2",
        "NOT-LIB-VER 1", "NOT-DB 2 SKIPME yes", "FLAGS T", "NOT-FLAGS b", "CAPA r", "MAXAGE 9000",
        "IDLE 9000", f"IP {ip}", f"NOT-IP {ip}", "USER default TYPE normal", "TYPE primary")]
    seen += [ask(other, "CLIENT KILL NOT-FLAGS b DB 2"), ask(other, "RPUSH l x"), bob.receive()]
    return seen, names(""), ask(other, "CLIENT KILL 127.0.0.1:1")


def commands_and_no_touch_change_the_access_count(connect):
    client = connect()
    seen = []
    for command in ("CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0 lfu-decay-time 0",
                    "SET k v", "GET k", "CLIENT NO-TOUCH ON", "GET k", "MGET k", "TOUCH k",
                    "CLIENT NO-TOUCH OFF", "GET k", "GETEX k EX 100", "EXPIRE k 200",
                    "SETBIT k 100 1", "RENAME k l", "SET k v", "RENAME l k", "MOVE k 1", "SELECT 1",
                    "SET l v", "COPY l k REPLACE", "GET k", "DEBUG RELOAD", "DEL k", "CLIENT NO-TOUCH ON"):
        seen += [ask(client, command), ask(client, "OBJECT FREQ k")]
    other = connect()
    ask(other, "SELECT 1")
    block(client, other, "BLPOP k 0")
    return seen + [ask(other, "RPUSH k 1 2"), client.receive(), ask(other, "OBJECT FREQ k")]


def writes_publish_the_misses_of_their_sources(connect):
    client, listener = connect(), connect()
    ask(client, "CONFIG SET notify-keyspace-events Em")
    ask(listener, "PSUBSCRIBE *")
    for command in ("SINTERSTORE d a", "BITOP OR d b", "COPY c d", "ZRANGESTORE d e 0 1", "SETBIT f 1 1",
                    "DELIFEQ g 1", "GETDEL h", "SET i v GET", "PUBLISH end x"):
        ask(client, command)
    return list(iter(lambda: listener.receive()[-1], b"x"))


def set_in_the_past_publishes_only_del(connect):
    client, listener = connect(), connect()
    ask(client, "CONFIG SET notify-keyspace-events EA")
    ask(listener, "PSUBSCRIBE *")
    for command in ("SET k v", "SET k v EXAT 1", "SET k v EXAT 1", "PUBLISH end x"):
        ask(client, command)
    return [listener.receive() for _ in range(3)]


def scripts_are_evicted(connect):
    client = connect()
    texts = [f"return {n}" for n in range(520)]
    digests = [hashlib.sha1(text.encode()).hexdigest() for text in texts]
    client.call("SCRIPT", "LOAD", texts[0])
    for text in texts[1:]:
        client.call("EVAL", text, 0)
        client.call("EVALSHA", digests[1], 0)
    wait_until(lambda: info(client, "number_of_cached_scripts") == ["501"], "500 and one remain")
    return (client.call("SCRIPT", "EXISTS", *digests), info(client, "evicted_scripts"),
            client.call("EVAL", texts[2], 0), client.call("SCRIPT", "SHOW", digests[0]))


def a_replica_redirects(connect):
    seen = []
    connect().call("SET", "k", "old")  # an empty replica of ours answers no reads until it has synced
    for _ in range(12):  # on every lcore, before the role has changed everywhere
        client = connect()
        client.send(("CLIENT", "CAPA", "redirect"), ("REPLICAOF", "127.0.0.1", 1), ("GET", "k"),
                    ("REPLICAOF", "NO", "ONE"))
        seen += [str(client.receive()) for _ in range(4)]
    client = connect()
    return seen + [ask(client, command) for command in (
        "REPLICAOF 127.0.0.1 1", "GET k", "CLIENT CAPA redirect", "GET k", "SET k v", "PING",
        "READONLY", "GET k", "SET k v", "MULTI", "SET k v", "EXEC", "READWRITE", "GET k",
        "REPLICAOF NO ONE", "SET k v")]


def large_requests_and_replies_are_logged(connect):
    client = connect()
    for threshold in (1048576, 100):
        client.call("CONFIG", "SET", "commandlog-request-larger-than", threshold,
                    "commandlog-reply-larger-than", threshold)
        value = "v" * threshold
        client.send(("SET", "k", value), ("GET", "k"), ("GET", "no"), ("MGET", "k", "no", "k"),
                    ("GET", value), ("EVAL", "return #redis.call('get', 'k')", 0))
        for _ in range(6):
            client.receive()
    client.call("CONFIG", "SET", "commandlog-reply-larger-than", -1)
    return [[entry[2:4] for entry in client.call("COMMANDLOG", "GET", -1, kind)
             if entry[3][0] != b"CONFIG"] for kind in ("large-request", "large-reply")]


def import_mode_keeps_expired_keys(connect):
    client, source = connect(), connect()
    seen = [ask(source, "CLIENT IMPORT-SOURCE ON"), ask(client, "CONFIG SET import-mode yes"),
            ask(source, "CLIENT IMPORT-SOURCE ON")]
    seen += [ask(source, f"SET {key} 5 PXAT 1") for key in "abc"]
    seen += [ask(client, command) for command in ("GET a", "TTL a", "INCR b", "TTL b", "DBSIZE")]
    seen += [ask(source, command) for command in ("INCR a", "TTL a", "GET b")]
    seen += [ask(client, command) for command in (
        "CONFIG SET maxmemory 1 maxmemory-policy allkeys-lru", "SET d 1", "DBSIZE",
        "CONFIG SET maxmemory 0 import-mode no")]
    wait_until(lambda: ask(client, "DBSIZE") == 1, "the expired keys are deleted")
    return seen


def a_background_save_is_cancelled(connect):
    client = connect()
    client.call("MSET", *range(2000))
    seen = [ask(client, command) for command in (
        "BGSAVE CANCEL", "CONFIG SET rdb-key-save-delay 100000", "BGSAVE")]
    seen += [info(client, "current_save_keys_total"), ask(client, "BGSAVE CANCEL")]
    wait_until(lambda: info(client, "rdb_bgsave_in_progress") == ["0"], "the save ends")
    return seen, info(client, "rdb_changes_since_last_save", "current_save_keys_total")


def idle_entries_are_claimed(connect):
    client = connect()

    def read(options):
        """Idle times depend on the clock."""
        streams = ask(client, f"XREADGROUP GROUP g {options} STREAMS s >") or [[None, []]]
        return [(*entry[:2], entry[3]) for entry in streams[0][1]]
    ask(client, "XGROUP CREATE s g 0 MKSTREAM")
    for n in range(1, 7):
        ask(client, f"XADD s {n} f {n}")
    seen = [read("a CLAIM 900000 COUNT 4")]
    for n in (3, 2, 1):
        ask(client, f"XCLAIM s g a 0 {n} TIME {9 - n}")
    seen += [read("b CLAIM 900000 COUNT 1 NOACK"), ask(client, "XDEL s 2"),
             read("b CLAIM 900000 COUNT 2"), ask(client, "XNACK s g FAIL IDS 1 4"),
             read("c CLAIM 900000"), read("c CLAIM 900000"), ask(client, "XGROUP DELCONSUMER s g b"),
             ask(client, "XACK s g 2 6"), read("d CLAIM 200 BLOCK 0"), ask(client, "XPENDING s g")]
    return seen, [
        ask(client, f"{command} STREAMS s >") for command in (
            "XREAD CLAIM 1", "XREADGROUP GROUP g a CLAIM x", "XREADGROUP GROUP g a CLAIM -1")]


def lists_of_ids_add_up(connect):
    client, *others = (connect() for _ in range(4))
    a, b, c = (ask(other, "CLIENT ID") for other in others)
    return [ask(client, f"CLIENT KILL ID {a} MAXAGE {c} NOT-ID {a} ID {a}"),
            ask(client, f"CLIENT KILL ID {a} NOT-DB {c} ID {b}"), ask(others[2], "PING")]


def a_script_is_logged_with_its_caller(connect):
    client = connect()
    for command in ("CLIENT SETNAME caller", "CONFIG SET slowlog-log-slower-than 0",
                    "EVAL redis.call('ping') 0"):
        ask(client, command)
    script, inner = client.call("SLOWLOG", "GET", 2)
    return inner[3], inner[4] == script[4], inner[5]


def invalid_arguments_and_the_last_command(connect):
    client, other = connect(), connect()
    number = ask(client, "CLIENT ID")
    seen = [ask(client, command) for command in (
        "CLIENT LIST NOT-ID x", "CLIENT KILL NOT-ID x", "WAITAOF 0 x -1", "WAITAOF 0 -1 -1",
        "MULTI", "GET k", "EXEC")]
    return seen, b" cmd=exec " in ask(other, f"CLIENT LIST ID {number}")


def a_subcommand_in_a_script_is_a_write(connect):
    client = connect()
    script = "return{redis.pcall('xgroup','destroy','s','g').err,redis.pcall('set','k',1).err}"
    ask(client, "XGROUP CREATE s g $ MKSTREAM")
    return [ask(client, command) for command in (
        "CONFIG SET min-replicas-to-write 1", f"EVAL {script} 0",
        "CONFIG SET min-replicas-to-write 0", "REPLICAOF 127.0.0.1 1", f"EVAL {script} 0",
        "EXISTS k", "XPENDING s g")]


@pytest.mark.parametrize("version, scenario", [
    ("valkey-9.1", a_subcommand_in_a_script_is_a_write),
    ("valkey-9.1", invalid_arguments_and_the_last_command),
    ("valkey-9.1", lists_of_ids_add_up), ("valkey-9.1", a_script_is_logged_with_its_caller),
    ("valkey-9.1", large_requests_and_replies_are_logged), ("redis-8.8", idle_entries_are_claimed),
    ("valkey-9.1", import_mode_keeps_expired_keys), ("valkey-9.1", a_background_save_is_cancelled),
    ("valkey-9.1", client_gauges), ("valkey-9.1", errors_and_blocked_commands_are_counted_once),
    ("valkey-9.1", client_filters),
    ("valkey-9.1", commands_and_no_touch_change_the_access_count),
    ("valkey-9.1", writes_publish_the_misses_of_their_sources),
    ("valkey-9.1", scripts_are_evicted), ("valkey-9.1", a_replica_redirects),
    ("redis-8.8", set_in_the_past_publishes_only_del)])
def test_the_node_agrees_with_a_current_server(version, scenario, tmp_path):
    with Node("--enable-debug-command", "yes", "--eval-cache-size", "0"), \
            RedisServer(str(tmp_path), version=version) as stock, contextlib.ExitStack() as stack:
        address = "127.0.0.1", int(stock.config_get("port")["port"])
        stock.connection_pool.disconnect()
        theirs = scenario(lambda: stack.enter_context(Connection(address)))
        ours = scenario(lambda: stack.enter_context(Connection((NODE_IP, PORT))))
    assert ours == theirs


def test_an_unsupported_command_names_its_feature():
    with Node(), Connection((NODE_IP, PORT)) as client:
        assert ask(client, "json.get k").endswith("Pollis does not support modules")
        assert ask(client, "VADD k").endswith("Pollis does not support vector sets")
        assert "with args beginning with" in ask(client, "VADDX k")
