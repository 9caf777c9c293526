"""pollis-cluster refuses what would lose keys or lock somebody out."""
import os
import signal

import pytest

from lab import wait_until
from lab.managed import PASSWORD, Managed, slot_of, start_tool
from lab.resp import Connection, fields

CACHE = ("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")
LOW, HIGH = "b", "a"  # tags in the first and in the second of two shards


def store(lab, who, tag, megabytes, name="key"):
    with Connection(lab.address(who)) as node:
        for number in range(megabytes * 10):
            node.call("SET", f"{{{tag}}}{name}{number}", b"x" * 100_000)


def evicted(lab, who):
    return int(fields(lab.text(who, "INFO", "stats"))["evicted_keys"])


@pytest.mark.long
def test_a_heavy_slot_moves_only_where_it_fits():
    with Managed(2, 0, *CACHE) as lab:
        seed, other = lab.endpoints(1, 2)
        lab.run("create", seed, other, "--force")
        store(lab, 1, LOW, 55)
        store(lab, 2, HIGH, 55)
        move = ("move", seed, slot_of(LOW), "--to", other)
        for words in move, ("remove-shard", seed, other):
            assert "its maxmemory is 100.0 MB" in lab.refuses(*words)
        lab.run("move", seed, 0, "--to", other)
        assert [lab.ask(who, "DBSIZE") for who in (1, 2)] == [550, 550]

        store(lab, 2, HIGH, 60, "more")  # a full cache evicts anyway
        assert evicted(lab, 2) and "Warning" in lab.run(*move, "--force")
        assert lab.ask(1, "DBSIZE") == 0


@pytest.mark.long
def test_a_move_stops_if_its_target_fills_after_the_plan():
    """--force accepts only what the plan has named. The heavy slot is in the last of several batches."""
    with Managed(2, 0, *CACHE) as lab:
        seed, other = lab.endpoints(1, 2)
        lab.run("create", seed, other, "--force")
        store(lab, 1, LOW, 55)
        with start_tool("move", seed, f"{slot_of(LOW)}-8191", "--to", other, "--force", password=Connection.password) as tool:
            assert tool.stdout.readline() == "Plan:\n"
            os.kill(tool.pid, signal.SIGSTOP)
            try:
                store(lab, 2, HIGH, 55)
            finally:
                os.kill(tool.pid, signal.SIGCONT)
            assert "its maxmemory is 100.0 MB" in tool.stdout.read() and tool.wait() == 1
        assert [lab.ask(who, "DBSIZE") for who in (1, 2)] == [550, 550]


@pytest.mark.long
def test_a_move_stops_when_its_target_evicts():
    """The target's memory is short only for a moment, so no estimate can show it."""
    with Managed(2, 0, *CACHE) as lab:
        seed, other = lab.endpoints(1, 2)
        lab.run("create", seed, other, "--force")
        store(lab, 2, HIGH, 10)
        move = ("move", seed, "1-8191", "--to", other)
        with start_tool(*move, password=Connection.password) as tool:
            try:
                wait_until(lambda: lab.ask(1, "CLUSTER", "GETSLOTMIGRATIONS"), "the first batch has begun", 60)
                os.kill(tool.pid, signal.SIGSTOP)
                store(lab, 2, HIGH, 110)
                lab.ask(2, "CONFIG", "SET", "maxmemory", "200mb")
            finally:
                os.kill(tool.pid, signal.SIGCONT)
            assert f"{other} has evicted" in tool.stdout.read() and tool.wait() == 1
        assert lab.settled(1, 2)[1][0] > 1
        lab.run(*move)
        assert lab.shards(1, 2)[1][0] == 1


@pytest.mark.long
def test_no_node_loses_its_password_to_a_copy():
    def strip_first(*directives):
        lab.ask(1, "CONFIG", "SET", *(word for name in directives for word in (name, "")))

    def refusal(*words):
        before = [lab.ask(who, "ACL", "LIST") + lab.ask(who, "CONFIG", "GET", "masterauth") for who in (2, 3)]
        text = lab.run(*words, "--force", status=1)
        assert before == [lab.ask(who, "ACL", "LIST") + lab.ask(who, "CONFIG", "GET", "masterauth") for who in (2, 3)]
        return text

    with Managed(3, 0, "--protected-mode", "no") as lab:
        for words in ("create", *lab.endpoints(1, 2, 3)), ("copy-users", lab.endpoint(1)):
            with Connection(lab.address(1)) as first:
                strip_first("masterauth")
                assert "no replica can log in" in refusal(*words)
                strip_first("requirepass")
                assert "would lose its password" in refusal(*words)
                first.call("CONFIG", "SET", "requirepass", PASSWORD, "masterauth", PASSWORD)
            lab.run(*words)


@pytest.mark.long
@pytest.mark.parametrize("version", ["redis-7.0", "valkey-9.1"])
def test_only_the_newest_password_may_stay(version):
    with Managed(1, 1, version=version) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, "r1"), "--force")
        lab.run("add-password", seed, new="the-second")
        assert "an old password" in lab.refuses("remove-old-passwords", seed, "--force", new=PASSWORD)
        lab.run("set-user", seed, "team", "+ping", "--with-password", new="team-one")
        for old, new in ("team-one", "team-two"), ("team-two", "team-one"):
            lab.run("add-password", seed, "team", new=new)
            lab.run("set-user", seed, "team", "+ping", "+echo")
            assert "an old password" in lab.refuses("remove-old-passwords", seed, "team", new=old)
        lab.run("remove-old-passwords", seed, "team", new="team-one")
        for command in "add-password", "remove-old-passwords":
            lab.run(command, seed, new=PASSWORD)
        assert all(lab.config(who)["masterauth"] == PASSWORD for who in (1, "r1"))


@pytest.mark.long
def test_no_directive_locks_the_replicas_out():
    with Managed(2) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, 2), "--replicas", 1, "--force")
        lab.run("set-user", seed, "copier", "+psync", "+replconf", "+ping", "+cluster|myid", "--with-password", new="the-second")
        lab.run("set-user", seed, "reader", "+get", "--with-password", new="the-second")
        for words in (["requirepass", "-"], ["requirepass", ""], ["masterauth", "-"], ["primaryauth", ""], ["masteruser", "copier"],
                      ["masteruser", "reader", "masterauth", "-"]):
            assert "use add-password" in lab.refuses("set", seed, *words, "--force", new="the-second")
        lab.run("set", seed, "requirepass", "-", "masterauth", "-", new="the-second")
        Connection.password = "the-second"
        lab.run("set", seed, "masteruser", "copier")
        assert lab.ask(1, "CLIENT", "KILL", "TYPE", "replica") == 1
        wait_until(lambda: "user=copier" in lab.text(1, "CLIENT", "LIST", "TYPE", "replica"), "the replica logs in again")


@pytest.mark.long
def test_a_limit_below_the_usage_needs_force():
    with Managed(1, 0, *CACHE) as lab:
        seed = lab.endpoint(1)
        lab.run("create", seed, "--force")
        store(lab, 1, LOW, 110)
        for words in ("maxmemory", 4), ("maxmemory", "50MB"), ("maxclients", 1), ("maxmemory-clients", 4):
            assert "use --force" in lab.refuses("set", seed, *words)
        lab.run("set", seed, "maxmemory", "100mb", "maxmemory-policy", "noeviction")
        lab.run("set", seed, "maxmemory", "50mb", "--force")
        assert "use --force" in lab.refuses("set", seed, "maxmemory-policy", "allkeys-lru")
        lab.run("set", seed, "maxmemory-policy", "allkeys-lru", "maxmemory", 0)
        assert lab.ask(1, "DBSIZE") > 700


@pytest.mark.long
@pytest.mark.parametrize("options, reason", [((), "use --force"), (("--sync-replication", "yes"), "too few replicas")], ids=["asynchronous", "synchronous"])
def test_replace_does_not_take_the_only_other_copy(options, reason):
    with Managed(2, 0, *options) as lab:
        first, second = lab.endpoints(1, 2)
        lab.run("create", first, second, "--replicas", 1, "--force")
        for old, new in (first, second), (second, first):
            assert reason in lab.refuses("replace", new, old, new, "--linger", 0)
        text = lab.run("replace", first, "0123456789", second)
        assert "No member has the address or ID 0123456789" in text and "has replaced" not in text
        assert lab.shards(1, 2) == {1: (16384, {2})}


@pytest.mark.long
def test_an_interrupted_replace_of_a_lone_primary_needs_no_force():
    with Managed(3) as lab:
        lab.run("create", *lab.endpoints(1, 2), "--force")
        words = ("replace", *lab.endpoints(1, 2, 3))
        store(lab, 2, HIGH, 1)
        with Connection(lab.address(2)), start_tool(*words, "--linger", 600, password=Connection.password) as tool:
            try:
                wait_until(lambda: lab.shards(1, 2, 3).get(3) == (8192, {2}), "the new node leads", 60, tolerate=(AssertionError,))
                assert tool.poll() is None
            finally:
                tool.kill()
        assert "has replaced" in lab.run(*words, "--linger", 0)
        assert "removed already" in lab.run(*words)
        assert lab.shards(1, 3)[3] == (8192, set()) and lab.ask(3, "DBSIZE") == 10


class Containers(Managed):
    """As in the image, a file with the value of POLLIS_PASSWORD is read last."""

    variable = PASSWORD

    def command(self, who):
        generated = self.file(who).with_suffix(".container")
        generated.write_text(f"requirepass {self.variable}\nmasterauth {self.variable}\nprobe-password drawn\n")
        return [*super().command(who), "--include", str(generated)]


@pytest.mark.long
def test_a_restart_of_a_container_brings_no_old_password_back():
    def restart(who):
        lab.kill(who)
        lab.start(who)
        wait_until(lambda: any("master_link_status:up" in lab.text(node, "INFO", "replication") for node in (1, 2)), "the replica logs in", 60)

    def restart_replica():
        restart(next(who for who in (1, 2) if "role:slave" in lab.text(who, "INFO", "replication")))

    with Containers(2) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, 2), "--replicas", 1, "--force")
        assert "POLLIS_PASSWORD" in lab.refuses("set", seed, "requirepass", "-", "masterauth", "-", new="the-second")
        text = lab.run("add-password", seed, new="the-second")
        assert "saved" not in text and "POLLIS_PASSWORD" in text
        Connection.password = "the-second"
        restart_replica()
        assert "POLLIS_PASSWORD" in lab.refuses("remove-old-passwords", seed, new="the-second")

        lab.variable = "the-second"
        restart_replica()
        assert lab.endpoint(2) not in lab.refuses("remove-old-passwords", seed, new="the-second")
        restart(1)
        lab.run("remove-old-passwords", seed, new="the-second")
        restart_replica()
        assert all(b"".join(lab.ask(who, "ACL", "LIST")).count(b"#") == 1 for who in (1, 2))
