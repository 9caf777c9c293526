"""What a node says about its values, commands and users, beside current servers."""
import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer


@pytest.fixture(name="node")
def node_fixture():
    with Node("--enable-debug-command", "yes"), Connection((NODE_IP, PORT), 30) as client:
        yield client


def encodings(client):
    found = {}
    for limit, entries, value in ((-2, 128, 64), (-1, 0, 64), (5, 5, 100), (0, 128, 3), (-9, 300, 64)):
        client.call("CONFIG", "SET", "list-max-listpack-size", limit, "set-max-listpack-entries", entries, "set-max-listpack-value", value)
        for count, size in ((1, 1), (5, 4), (6, 4), (128, 4), (129, 4), (2, 64), (2, 65), (4, 1500), (4, 2500), (4, 20000)):
            for command in ("RPUSH", "SADD"):
                client.call("DEL", "k")
                client.call(command, "k", *(f"x{i}".ljust(size, "x") for i in range(count)))
                found[command, limit, count, size] = client.call("OBJECT", "ENCODING", "k")
    return found


def test_lists_and_sets_have_the_encodings_of_current_servers(node, tmp_path):
    ours = encodings(node)
    for version in ("redis-8.8", "valkey-9.1"):
        stock = RedisServer(str(tmp_path), version=version)
        with stock, Connection(("127.0.0.1", stock.port), 30) as peer:
            assert ours == encodings(peer), version


def test_help_has_the_arguments_and_a_summary_of_each_subcommand(node):
    for row in node.call("COMMAND"):
        if row[9] and row[0] != b"cluster":
            lines = node.call(row[0], "HELP")[1:]
            assert [line.split()[0] for line in lines[::2]] == [sub[0].split(b"|")[1].upper() for sub in row[9]]
            assert all(line.startswith(b"    ") and line.endswith(b".") for line in lines[1::2])
            assert all(line.count(b"[") == line.count(b"]") and line.count(b"(") == line.count(b")") for line in lines)
    # Redis 8.8 has the same lines.
    assert b"USAGE <key> [SAMPLES <count>]" in node.call("MEMORY", "HELP")
    assert b"NO-EVICT (ON|OFF)" in node.call("CLIENT", "HELP")
    assert b"SLEEP <seconds>" in node.call("DEBUG", "HELP")


def test_resetstat_forgets_the_longest_turn(node):
    def longest_seconds():
        info = dict(line.split(b":", 1) for line in node.call("INFO", "dpdk").splitlines() if b":" in line)
        return int(info[b"longest_turn_cycles"]) / int(info[b"tsc_hz"])

    node.call("DEBUG", "SLEEP", "0.2")
    before = longest_seconds()
    assert before > 0.1
    node.call("CONFIG", "RESETSTAT")
    assert longest_seconds() != before  # a busy machine may make a later turn even longer
