"""CONFIG beside redis-server: the same words get the same replies, and what was set happens at once."""
import os
import signal
import socket
import tempfile
import time

import pytest
import redis

from lab import NODE_IP, PORT, Node, RedisServer, check

pytestmark = [pytest.mark.core, pytest.mark.asan]

ETH_P_ALL = 3

# Each is said to both, in this order.
SAME = [
    "CONFIG SET dir /tmp", "CONFIG SET dbfilename x.rdb", "CONFIG SET nosuch 1", "CONFIG SET maxmemory 1mb nosuch 1",
    "CONFIG SET loglevel WARNING", "CONFIG GET loglevel", "CONFIG SET loglevel loud",
    "CONFIG SET slave-read-only no", "CONFIG GET replica-read-only", "CONFIG GET slave-read-only", "CONFIG SET replica-read-only yes",
    "CONFIG GET repl-ping-*", "CONFIG SET repl-ping-slave-period 7", "CONFIG GET repl-ping-*",
    "CONFIG SET min-slaves-to-write 1", "SET a 1", "CONFIG SET min-replicas-to-write 0", "SET a 1",
    "CONFIG SET cluster-announce-hostname a_b", "CONFIG SET cluster-preferred-endpoint-type foo",
    "CONFIG SET latency-tracking-info-percentiles 200", "CONFIG SET latency-tracking-info-percentiles x",
    "CONFIG SET shutdown-on-sigterm soon", "CONFIG SET appendfsync sometimes", "CONFIG SET active-expire-effort 11",
    "CONFIG SET hz 1000", "CONFIG GET hz", "CONFIG SET timeout -1", "CONFIG SET maxmemory 1tb", "CONFIG SET maxmemory-policy lru",
    "CONFIG SET protected-mode maybe", "CONFIG SET maxmemory 5mb MAXMEMORY 6mb", "CONFIG GET maxmemory",
    "CONFIG SET databases 3", "CONFIG SET appendfilename x", "CONFIG GET save", "CONFIG SET save x", "CONFIG SET save 100",
    "CONFIG SET client-output-buffer-limit normal", "CONFIG SET client-output-buffer-limit master", "CONFIG SET lazyfree-lazy-expire yes",
    "CONFIG GET lazyfree-lazy-expire", "CONFIG SET sanitize-dump-payload never", "CONFIG SET oom-score-adj-values 1",
]


def reply(client, words):
    """Directives that a pattern finds come in no order: redis-server keeps them in a table whose hash is another at each start."""
    try:
        said = client.execute_command(*words.split())
        return sorted(zip(said[::2], said[1::2])) if words.startswith("CONFIG GET") else said
    except redis.ResponseError as error:
        return f"error: {error}".removesuffix(", safe, failover").removesuffix(", nothing")  # of newer servers


def check_same(ours, stock):
    differing = []
    for words in SAME:
        here, there = reply(ours, words), reply(stock, words)
        if here != there:
            differing.append(f"{words}: {here!r}, redis-server {there!r}")
    check(not differing, "\n" + "\n".join(differing))


def check_password(lab):
    """A client that has not authenticated is served as soon as there is no password any more."""
    first = lab.redis()
    check(first.config_set("requirepass", "secret"), "set")
    waits = lab.redis(single_connection_client=False)
    try:
        waits.get("a")
        check(False, "served without the password")
    except redis.AuthenticationError:
        pass
    check(first.config_set("requirepass", ""), "taken back")
    check(waits.get("a") is not None, "served without a password")


def check_keepalive(lab):
    """A client that says nothing is asked after so many seconds whether it is there."""
    lab.redis().config_set("tcp-keepalive", "2")
    with socket.create_connection((NODE_IP, PORT)) as client, socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as wire:
        client.sendall(b"PING\r\n")
        check(client.recv(100) == b"+PONG\r\n", "PING")
        own = client.getsockname()[1].to_bytes(2, "big")
        time.sleep(1)  # whatever belongs to PING has passed
        wire.bind(("dtap0", ETH_P_ALL))
        wire.settimeout(5)
        while (frame := wire.recv(2000))[12:14] != b"\x08\0" or frame[36:38] != own:
            pass  # a timeout here: nobody asked


def test_shutdown_on_sigterm_saves_without_save_points():
    with tempfile.TemporaryDirectory() as folder:
        with Node("--dir", folder, "--shutdown-on-sigterm", "save", memory=512) as lab:
            lab.cli("SET", "a", "1")
            lab.kill(signal.SIGTERM)
            check(os.path.exists(f"{folder}/dump.rdb"), "SIGTERM saves although there are no save points")


def test_config_rewrite_keeps_comments_and_line_ends():
    """What CONFIG REWRITE writes, the next start reads: to a file with CR LF, comments and an old name."""
    with tempfile.TemporaryDirectory() as folder:
        path = f"{folder}/node.conf"
        with open(path, "wb") as f:
            f.write(b"# mine\r\nmin-slaves-max-lag 9\r\nhz 10\r\n")
        with Node("--config", path, "--dir", folder, memory=512) as lab:
            lab.cli("CONFIG", "SET", "min-replicas-max-lag", "8", "requirepass", "a b#c")
            lab.cli("-a", "a b#c", "CONFIG", "REWRITE")
            with open(path, "rb") as f:
                text = f.read()
            check(text.startswith(b"# mine\r\nmin-replicas-max-lag 8\r\nhz 10\r\n"), text)
            check(b'requirepass "a b#c"\n' in text, text)


def test_rewrites_do_not_multiply_included_save_points(tmp_path):
    """Each rewrite copies them into the main file, and each start reads both files."""
    main, points = tmp_path / "node.conf", [(900 + n, 1) for n in range(9)]
    (tmp_path / "save.conf").write_text("".join(f"save {s} {c}\n" for s, c in points))
    main.write_text(f"include {tmp_path}/save.conf\n")
    for _ in range(2):
        with Node("--config", str(main), "--dir", str(tmp_path)) as lab:
            check(lab.cli("CONFIG", "REWRITE") == b"OK\n", "the file is rewritten")
            check(main.read_text().count("\nsave 9") == len(points), main.read_text())


def test_config_answers_as_redis_server():
    with tempfile.TemporaryDirectory() as stock_folder, Node(memory=512) as node:
        with RedisServer(stock_folder) as stock:
            check_same(node.redis(decode_responses=True), redis.Redis(port=stock.connection_pool.connection_kwargs["port"], decode_responses=True))
        check_password(node)


def test_tcp_keepalive_takes_effect_at_once():
    with Node(memory=512) as node:
        check_keepalive(node)
        node.cli("CONFIG", "SET", "tcp-keepalive", "60")
        check(node.cli("CONFIG", "GET", "tcp-keepalive") == b"tcp-keepalive\n60\n", "set at once")
