"""The stock redis-cli: plain commands, every -- mode that wants no cluster, and a 64 MB value in and out. What asks for a replica's link
(--replica, --rdb, --functions-rdb) is in test_repl_primary.py, --cluster in test_cluster_create.py and test_reshard.py."""
import contextlib
import hashlib
import os
import pty
import re
import subprocess
import tempfile

import pytest

from lab import NODE_IP, PORT, Node, check, wait_until

pytestmark = [pytest.mark.core, pytest.mark.asan, pytest.mark.shapes("three", "queues")]

SIZE = 64 << 20


def watch(wanted, *argv):
    """A mode without an end, as a terminal sees it: until it has said that."""
    ours, its = pty.openpty()
    with subprocess.Popen(["redis-cli", "-h", NODE_IP, "-p", str(PORT), *argv], stdin=its, stdout=its, stderr=its) as tool:
        os.close(its)
        os.set_blocking(ours, False)
        said = bytearray()

        def has_said_it():
            check(tool.poll() is None, f"{argv[0]} has ended: {said[-500:]}")
            with contextlib.suppress(BlockingIOError):
                said.extend(os.read(ours, 65536))
            return wanted in said

        try:
            wait_until(has_said_it, lambda: f"{argv[0]} prints {wanted}: {said[-500:]}")
        finally:
            tool.terminate()
            os.close(ours)


def looks_at_keys(lab):
    """lab has strings, of which key:longest is the largest."""
    for options in (["--memkeys"], ["--memkeys-samples", "0"]):
        said = lab.cli(*options)
        check(re.search(rb"Biggest +string found '?\"key:longest\"", said), f"{options}: {said}")
    check(lab.cli("--scan", "--quoted-pattern", '"key:1\\x30"') == b"key:10\n", "--quoted-pattern")
    lab.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    lab.cli("-r", "50", "GET", "key:7")
    check(b'keyname: "key:7"' in lab.cli("--hotkeys"), "--hotkeys")
    lab.cli("CONFIG", "SET", "maxmemory-policy", "noeviction")


def measures():
    watch(b"(+1)", "--stat", "-i", "0.1")
    watch(b"seconds range", "--latency-history", "-i", "0.2")
    watch(b"\x1b[0m\r\n\x1b", "--latency-dist", "-i", "0.2")
    watch(b"Gets/sec", "--lru-test", "100")


def formats(lab):
    lab.cli("HSET", "hash", "f", "v")
    check(lab.cli("--csv", "HGETALL", "hash") == b'"f","v"\n', "--csv")
    check(lab.cli("--json", "HGETALL", "hash") == b'{"f":"v"}\n', "--json")
    check(lab.cli("-2", "--json", "HGETALL", "hash") == b'["f","v"]\n', "--json of RESP2")
    check(lab.cli("--quoted-input", "SET", '"a\\x00b"', "v") == b"OK\n", "--quoted-input")
    check(lab.cli("--quoted-json", "KEYS", "a*") == b'["a\\\\x00b"]\n', "--quoted-json")
    check(lab.cli("--no-raw", "KEYS", "hash") == b'1) "hash"\n', "--no-raw")
    check(lab.cli("-X", "tag", "SET", "hash", "tag", input=b"body") == b"OK\n" and lab.cli("GET", "hash") == b"body\n", "-X")


def passwords(lab):
    lab.cli("CONFIG", "SET", "requirepass", "secret")
    check(lab.cli("PING").startswith(b"NOAUTH"), "no password")
    check(lab.cli("-a", "secret", "--no-auth-warning", "PING") == b"PONG\n", "--no-auth-warning")
    check(lab.cli("--user", "default", "--pass", "secret", "PING") == b"PONG\n", "--user, --pass")
    check(lab.cli("--askpass", "PING", input=b"secret\n") == b"PONG\n", "--askpass")
    lab.cli("-a", "secret", "CONFIG", "SET", "requirepass", "")


def scripts(lab):
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        script.write("return {KEYS[1], ARGV[1]}")
        script.flush()
        check(lab.cli("--eval", script.name, "key", ",", "value") == b"key\nvalue\n", "--eval")
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        script.write("return redis.call('set', KEYS[1], 'debugged')")
        script.flush()
        for mode in ("--ldb", "--ldb-sync-mode"):
            said = lab.cli(mode, "--eval", script.name, "untouched")
            check(b"session can't start:\n(error) ERR The script debugger is not supported" in said, f"{mode}: {said}")
        check(lab.cli("EXISTS", "untouched") == b"0\n", "--ldb has changed a key")


def test_every_standalone_mode_of_redis_cli_works():
    with Node() as lab:
        check(lab.cli("PING") == b"PONG\n", "PING")
        check(lab.cli("SET", "k", "v") == b"OK\n", "SET")
        check(lab.cli("GET", "k") == b"v\n", "GET")
        check(lab.cli("nosuch", "a").startswith(b"ERR unknown command 'nosuch'"), "unknown command")
        lab.cli("--pipe", input=b"".join(b"SET key:%d %d\r\n" % (i, i) for i in range(3000)))
        names = lab.cli("--scan", "--pattern", "key:*").split()
        check(sorted(names) == sorted(b"key:%d" % i for i in range(3000)), f"--scan found {len(names)} of 3000")
        lab.cli("SET", "key:longest", "x" * 1000)
        biggest = lab.cli("--bigkeys").decode()
        check("'\"key:longest\"' has 1000 bytes" in biggest or "\"key:longest\" has 1000 bytes" in biggest, f"--bigkeys: {biggest}")
        check("3002 strings with" in biggest, f"--bigkeys: {biggest}")
        check(lab.cli("-3", "CONFIG", "GET", "maxclients").split() == [b"maxclients", b"10000"], "a map of RESP3")
        check(lab.cli("-3", "GET", "none") == b"\n", "null of RESP3")
        check(lab.cli("--latency", "-i", "1", "--raw", timeout=10).split()[0].isdigit(), "--latency")
        looks_at_keys(lab)
        measures()
        formats(lab)
        passwords(lab)
        scripts(lab)


def test_a_value_of_64_mb_comes_back_unchanged():
    with Node(memory=2048) as lab:
        value = os.urandom(SIZE)
        check(lab.cli("-x", "SET", "big", input=value, timeout=60) == b"OK\n", "SET of 64 MB")
        back = lab.cli("--raw", "GET", "big", timeout=60)
        check(len(back) == SIZE + 1 and hashlib.sha256(back[:-1]).digest() == hashlib.sha256(value).digest(),
              f"64 MB came back different ({len(back)} bytes)")
        check(lab.cli("DEL", "big") == b"1\n", "DEL")
