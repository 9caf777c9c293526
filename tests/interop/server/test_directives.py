"""Directives that the table marks as working, tried beside redis-server: set by CONFIG SET at both, the same words then get the same replies.

POLLIS_SEED=N tries them in another order.
"""
import random
import socket

import redis

from lab import NODE_IP, PORT, Node, RedisServer, check, drawn_from, say

# directive: value, what is said then. Replies are compared. dbfilename is protected: see test_config_set.py.
TRIES = {
    "proto-max-bulk-len": ("1mb", ["SETRANGE a 1048576 x", "APPEND a x", "STRLEN a"]),
    "notify-keyspace-events": ("KEA", ["CONFIG GET notify-keyspace-events", "SET a 1"]),
    "slowlog-log-slower-than": ("0", ["SLOWLOG RESET", "GET a", "SLOWLOG LEN"]),
    "slowlog-max-len": ("2", ["CONFIG SET slowlog-log-slower-than 0", "GET a", "GET a", "GET a", "SLOWLOG LEN"]),
    "latency-monitor-threshold": ("5", ["DEBUG SLEEP 0.02", "LATENCY RESET command"]),
    "latency-tracking": ("no", ["CONFIG RESETSTAT", "GET a", "LATENCY HISTOGRAM get"]),
    "hash-max-listpack-entries": ("2", ["HSET h a 1 b 2", "OBJECT ENCODING h", "HSET h c 3", "OBJECT ENCODING h"]),
    "hash-max-listpack-value": ("4", ["HSET h a 1234", "OBJECT ENCODING h", "HSET h a 12345", "OBJECT ENCODING h"]),
    "zset-max-listpack-entries": ("2", ["ZADD z 1 a 2 b", "OBJECT ENCODING z", "ZADD z 3 c", "OBJECT ENCODING z"]),
    "zset-max-listpack-value": ("4", ["ZADD z 1 abcd", "OBJECT ENCODING z", "ZADD z 1 abcde", "OBJECT ENCODING z"]),
    "set-max-intset-entries": ("2", ["SADD s 1 2", "OBJECT ENCODING s", "SADD s 3", "OBJECT ENCODING s"]),
    "hll-sparse-max-bytes": ("0", ["PFADD p a b c", "STRLEN p"]),
    "maxmemory": ("1", ["SET a 1", "GET a", "DEL a"]),
    "maxmemory-policy": ("allkeys-lfu", ["SET f text", "OBJECT FREQ f", "OBJECT IDLETIME f"]),
    "lfu-log-factor": ("0", ["CONFIG SET maxmemory-policy allkeys-lfu", "SET f text", "GET f", "GET f", "GET f", "OBJECT FREQ f"]),
    "requirepass": ("secret", ["AUTH wrong", "AUTH secret", "ACL WHOAMI"]),
    "min-replicas-to-write": ("1", ["SET a 1", "GET a"]),
    "replica-priority": ("7", ["CONFIG GET replica-priority", "CONFIG GET slave-priority"]),
    "save": ("100 1 200 2", ["CONFIG GET save"]),
    "stop-writes-on-bgsave-error": ("no", ["CONFIG GET stop-writes-on-bgsave-error", "SET a 1"]),
    "shutdown-timeout": ("3", ["CONFIG GET shutdown-timeout"]),
    "shutdown-on-sigterm": ("nosave force", ["CONFIG GET shutdown-on-sigterm"]),
    "client-output-buffer-limit": ("pubsub 1mb 2mb 3", ["CONFIG GET client-output-buffer-limit"]),
    "hz": ("50", ["CONFIG GET hz"]),
    "loglevel": ("debug", ["CONFIG GET loglevel"]),
    "masterauth": ("x", ["CONFIG GET masterauth"]),
    "repl-timeout": ("7", ["CONFIG GET repl-timeout", "CONFIG SET repl-timeout 0"]),
    "maxmemory-samples": ("0", []),
    "timeout": ("1", []),
    "client-query-buffer-limit": ("1mb", []),
    "tcp-keepalive": ("60", ["CONFIG GET tcp-keepalive"]),
}


def is_closed(address, text, seconds):
    """Whether the server ends a connection that sends this, and nothing more, within so many seconds."""
    with socket.create_connection(address, 10) as one:
        one.settimeout(seconds)
        try:
            one.sendall(text)
            while one.recv(1000):
                pass
            return True
        except socket.timeout:
            return False
        except OSError:
            return True


def tried(address, name, value, words):
    """Replies at one server, whose directives are as before afterwards."""
    client = redis.Redis(*address)
    try:
        say(client, "FLUSHALL")
        before = {n: say(client, ["CONFIG", "GET", n])[1] for n in (name, "maxmemory-policy", "slowlog-log-slower-than")}
        replies = [say(client, ["CONFIG", "SET", name, value])] + [say(client, line) for line in words]
        if name == "timeout":
            replies.append(is_closed(address, b"PING\r\n", 20))
            client.connection_pool.disconnect()  # it was idle, too
        if name == "client-query-buffer-limit":
            replies.append(is_closed(address, b"*2\r\n$3\r\nGET\r\n$3000000\r\n" + b"x" * 2000000, 20))
        for n, old in before.items():
            replies.append(say(client, ["CONFIG", "SET", n, old.decode()]))
        return replies
    finally:
        client.close()


def test_directives_have_the_effect_they_have_in_redis_server(tmp_path):
    names = random.Random(drawn_from()).sample(sorted(TRIES), len(TRIES))
    no_decay = ("--lfu-decay-time", "0")  # or a counter falls when a minute ends
    with Node("--enable-debug-command", "yes", *no_decay, memory=512):
        stock = RedisServer(str(tmp_path), *no_decay)
        with stock:
            differing = []
            for name in names:
                here, there = (tried(address, name, *TRIES[name]) for address in ((NODE_IP, PORT), ("127.0.0.1", stock.port)))
                if here != there:
                    differing.append(f"{name} {TRIES[name][0]}:\n  here         {here}\n  redis-server {there}")
    check(not differing, "\n" + "\n".join(differing))
