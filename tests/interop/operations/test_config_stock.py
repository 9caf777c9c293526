"""Every directive that a stock server has is known, and the files that it writes start the node."""
import json
import os
import re
import subprocess

import pytest
import redis

from lab import BUILD, NODE_IP, PORT, Connection, Node, RedisServer, Refusal, fields, stock
from lab import wait_until

VERSIONS = ("redis-7.0", "redis-7.4", "redis-8.8", "valkey-9.1")
# Stock's defaults that depend on the machine, or that its own files may not repeat.
NOT_REPEATED = ("bind", "port", "dir", "replicaof", "slaveof", "oom-score-adj-values")


def check(*arguments):
    done = subprocess.run([f"{BUILD}/app/pollis", "--check", *map(str, arguments)],
                          capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stdout.splitlines()


def settable(client, name, value):
    try:
        return client.config_set(name, value)
    except redis.ResponseError:
        return False


@pytest.mark.parametrize("version", VERSIONS)
def test_every_directive_takes_stocks_default_and_the_value_in_force(version, tmp_path):
    with RedisServer(str(tmp_path), version=version) as client:
        defaults = client.config_get("*")
        mutable = [name for name, value in defaults.items() if settable(client, name, value)]
    assert len(mutable) > 140
    file = tmp_path / "all.conf"
    file.write_text("".join(f'{name} "{value}"\n' for name, value in defaults.items()
                            if name not in NOT_REPEATED))
    status, lines = check(file, "--ip", "10.0.0.2/24")
    assert status == 0, lines
    with Node("--dir", tmp_path, memory=512), Connection((NODE_IP, PORT)) as node:
        for name in mutable:
            assert node.call("CONFIG", "SET", name, node.call("CONFIG", "GET", name)[1]) == b"OK"


def shipped_file(version):
    """conda-forge's Valkey comes without one: VALKEY_CONF names a valkey.conf."""
    prefix = os.path.dirname(os.path.dirname(stock.find(version).server))
    path = {"redis-7.0": "/etc/redis/redis.conf", "valkey-9.1": os.environ.get("VALKEY_CONF")}.get(
        version, f"{prefix}/etc/redis.conf")
    if path is None:
        return ""
    with open(path, encoding="utf-8") as f:
        return re.sub(r"(?m)^(pidfile|dir|logfile|daemonize) .*", "", f.read())


def rewritten_by_stock(version, file):
    socket = file.with_name("socket")
    with subprocess.Popen([stock.find(version).server, file, "--dir", file.parent, "--port", "0",
                           "--unixsocket", socket], stdout=subprocess.DEVNULL) as server:
        try:
            wait_until(lambda: redis.Redis(unix_socket_path=str(socket)).config_rewrite(),
                       "the stock server rewrites its file", tolerate=(redis.ConnectionError,))
        finally:
            server.kill()
    return re.sub(r"(?m)^(port|unixsocket) .*", "", file.read_text())


@pytest.mark.parametrize("version", VERSIONS)
def test_shipped_and_rewritten_files_start_the_node_and_a_second_rewrite_changes_nothing(
        version, tmp_path):
    file = tmp_path / "node.conf"
    file.write_text(shipped_file(version) or "protected-mode yes\n")  # as all shipped files say
    status, lines = check(file, "--ip", "10.0.0.2/24")
    assert status == 0, lines
    file.write_text(rewritten_by_stock(version, file) + f"\nbind {NODE_IP}\nprotected-mode no\n")
    texts = []
    for _ in range(2):
        with Node("--config", str(file), memory=512) as node:
            for _ in range(2):
                assert node.cli("CONFIG", "REWRITE") == b"OK\n"
                texts.append(file.read_text())
    assert len(set(texts)) == 1


def test_check_names_every_problem_with_its_directive(tmp_path):
    file, more = tmp_path / "node.conf", tmp_path / "more.conf"
    file.write_text("timeout x\nrdma-port 1\nhash-seed x\nmaxmemory-policy allkeys-lrm\n"
                    "replicaof 10.0.0.9 6379\ncluster-enabled yes\nvlan 7\n")
    more.write_text("hz x\n")
    status, lines = check(file, "--tls-port", "none", "--include", more, "--maxmemory", "much",
                          "--requirepass", "--secret", "--dir", tmp_path / "absent")
    expected = ("node.conf:1: timeout: ", "node.conf:2: rdma-port: ", "node.conf:3: hash-seed: ",
                "node.conf:4: maxmemory-policy: LRM", "more.conf:1: hz: ", "--tls-port: ",
                "--maxmemory: ", "ip is missing", "replicaof directive not allowed", "dir ")
    assert [text for text in expected if not any(text in line for line in lines)] == []
    assert (status, len(lines)) == (1, len(expected) + 1), lines


def test_maxclients_can_be_lowered_and_raised_to_its_first_value():
    with Node("--maxclients", "50", memory=512), Connection((NODE_IP, PORT)) as node:
        assert node.call("CONFIG", "SET", "maxclients", 1) == b"OK"
        with Connection((NODE_IP, PORT)) as second:
            assert "max number of clients reached" in str(second.receive())
        assert node.call("CONFIG", "SET", "maxclients", 50) == b"OK"
        with pytest.raises(Refusal, match="restart"):
            node.call("CONFIG", "SET", "maxclients", 51)
        assert node.call("CONFIG", "GET", "maxclients") == [b"maxclients", b"50"]


def outline(log):
    """The line that says that the server is ready, with 0 for numbers and M for the month."""
    line = next(line for line in log.splitlines() if "Ready to accept connections" in line)
    return re.sub(r" [A-Z][a-z]{2} ", " M ", re.sub(r"\d+", "0", line))


@pytest.mark.parametrize("form, time", [("json", "iso8601"), ("logfmt", "milliseconds"),
                                        ("logfmt", "legacy")])
def test_log_formats_and_the_zone_are_valkeys(form, time, tmp_path):
    options = ("--log-format", form, "--log-timestamp-format", time, "--availability-zone", "eu-1a")
    log, config = tmp_path / "stock.log", tmp_path / 'a "quoted\\" name'
    with RedisServer(str(tmp_path), *options, "--logfile", str(log), version="valkey-9.1") as peer:
        hello = peer.execute_command("HELLO")
    config.write_text("")
    with Node("--config", str(config), *options, memory=512) as node, \
            Connection((NODE_IP, PORT)) as client:
        assert outline(node.log()) == outline(log.read_text())
        assert client.call("HELLO")[-2:] == hello[-2:]
        assert fields(client.call("INFO", "server"))["availability_zone"] == "eu-1a"
        loaded = next(line for line in node.log().splitlines() if "Configuration loaded" in line)
        if form == "json":
            assert json.loads(loaded)["message"].endswith(str(config))
        else:
            assert loaded.count('"') == 4


def test_dir_cannot_change_under_the_append_only_file(tmp_path):
    options = ("--dir", tmp_path, "--appendonly", "yes", "--enable-protected-configs", "yes")
    with Node(*options, memory=512), Connection((NODE_IP, PORT)) as node:
        with pytest.raises(Refusal, match="set appendonly no first"):
            node.call("CONFIG", "SET", "dir", str(tmp_path.parent))
        assert node.call("CONFIG", "SET", "dir", str(tmp_path)) == b"OK"
