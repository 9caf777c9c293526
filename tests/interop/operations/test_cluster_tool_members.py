"""pollis-cluster changes the members of a cluster while clients write."""
import os
import random
import subprocess
import sys
import time

import pytest

from lab import wait_until
from lab.background import running
from lab.boot_id import booted_as
from lab.managed import PASSWORD, TOOL, ClusterClient, Managed, Writer, slot_of, start_tool
from lab.resp import Connection, Refusal, fields
from lab.settings import ROOT, drawn_from

NEW_PASSWORD = "the second password"
TEAM_PASSWORD = "the-team-password"
LIBRARY = "#!lua name=shop\nredis.register_function('price', function(keys) return redis.call('STRLEN', keys[1]) end)"
KEYS = 3000
SYNC = ("--sync-replication", "yes")


def fill(lab, *primaries, count=KEYS, size=1000):
    """Each key goes to all primaries, and its owner takes it."""
    for who in primaries:
        with Connection(lab.address(who)) as node:
            for first in range(0, count, 500):
                node.send(*(("SET", f"key:{n}", f"{n:{size}}") for n in range(first, min(first + 500, count))))
                assert all(reply == b"OK" or reply.kind == "MOVED" for reply in [node.receive() for _ in range(min(500, count - first))])


def check_keys(lab, *primaries, count=KEYS, size=1000):
    found = {}
    for who in primaries:
        with Connection(lab.address(who)) as node:
            node.send(*(("GET", f"key:{n}") for n in range(count)))
            found |= {n: reply for n in range(count) if not isinstance(reply := node.receive(), Refusal)}
    assert found == {n: f"{n:{size}}".encode() for n in range(count)}


def writers_of(lab, seed, *others):
    lab.run("set-user", lab.endpoint(seed), "team", "~team:*", "+@all", "-@dangerous", "--with-password", new=TEAM_PASSWORD)
    seeds = [lab.address(who) for who in (seed, *others)]
    return Writer("team", seeds, "team", TEAM_PASSWORD), Writer("plain", seeds, PASSWORD)


def await_rounds(writers):
    for writer in writers:
        writer.await_round()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_life_of_a_cluster_under_writers():
    with Managed(9) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, 2, 3, 4, 5, 6), "--replicas", 1)
        assert lab.shards(1, 2, 3, 4, 5, 6) == {1: (5461, {4}), 2: (5461, {5}), 3: (5462, {6})}
        fill(lab, 1, 2, 3)
        for who in 1, 2, 3:
            lab.ask(who, "FUNCTION", "LOAD", LIBRARY)
        writers = team, plain = writers_of(lab, 1)
        with running(*writers):
            lab.run("add-shard", seed, *lab.endpoints(7, 8))
            assert lab.shards(*range(1, 9))[7] == (1, {8})
            lab.run("rebalance", seed)
            assert lab.shards(*range(1, 9)) == {1: (4096, {4}), 2: (4096, {5}), 3: (4096, {6}), 7: (4096, {8})}
            assert lab.ask(7, "FCALL", "price", 1, lab.ask(7, "KEYS", "key:*")[0]) == 1000
            await_rounds(writers)

            team.expects_errors = plain.expects_errors = True
            lab.kill(2)
            wait_until(lambda: "role:master" in lab.text(5, "INFO", "replication"), "the replica takes over", 60)
            await_rounds(writers)
            team.expects_errors = plain.expects_errors = False
            lab.run("replace", seed, *lab.endpoints(2, 9))
            members = 1, 3, 4, 5, 6, 7, 8, 9
            assert lab.shards(*members)[5] == (4096, {9})

            lab.run("add-password", seed, new=NEW_PASSWORD)
            await_rounds(writers)
            plain.client.login, Connection.password = (NEW_PASSWORD,), NEW_PASSWORD
            await_rounds(writers)
            lab.run("remove-old-passwords", seed, password=PASSWORD, new=NEW_PASSWORD)
            assert not any(PASSWORD in lab.file(who).read_text() for who in members)
            await_rounds(writers)

            lab.run("remove-shard", seed, *lab.endpoints(3, 6))
            shards = lab.shards(1, 4, 5, 7, 8, 9)
            assert sorted(count for count, _ in shards.values()) == [5461, 5461, 5462]
            await_rounds(writers)
        check_keys(lab, *shards)
        for who in 3, 6:
            assert lab.shards(who) == {who: (0, set())} and lab.ask(who, "DBSIZE") == 0
            assert fields(lab.text(who, "INFO", "stats"))["sync_full"] == str(int(who == 3))
            assert lab.config(who)["cluster-allow-replica-migration"] == "yes"
        print([(writer.name, writer.turns, writer.errors) for writer in writers])


class Faults:
    """Runs each job with a fault at a random moment after its plan, and then repeats it."""

    def __init__(self, lab):
        self.lab, self.random = lab, random.Random(drawn_from())
        self.tools = self.primaries = 0

    def begin(self, words, within_s, **arguments):
        process = start_tool(*words, "--wait", 20, password=Connection.password, **arguments)
        while (line := process.stdout.readline()) != "Plan:\n":
            assert line, "the tool has printed no plan"
            print(line, end="")
        time.sleep(self.random.uniform(0, within_s))
        return process

    def kill_tool(self, *words, within_s, **arguments):
        process = self.begin(words, within_s, **arguments)
        process.kill()
        print("killed:", words[0], process.communicate()[0])
        self.tools += process.returncode < 0

    def kill_primary(self, *words, within_s, among):
        process = self.begin(words, within_s)
        self.primaries += process.poll() is None
        victim = self.random.choice([who for who in among if "role:master" in self.lab.text(who, "INFO", "replication")])
        self.lab.kill(victim)
        time.sleep(1)
        self.lab.start(victim)
        text = process.communicate(timeout=300)[0]
        print(f"killed {victim}: status {process.returncode} of", words[0], text)
        assert "Traceback" not in text


@pytest.mark.long
@pytest.mark.timeout(1500)
@pytest.mark.parametrize("copies, options", [(2, ()), (3, SYNC)], ids=["asynchronous", "synchronous"])
def test_a_repeated_command_finishes_the_job(copies, options):
    """The first shard is never struck, so that its nodes can be named. Without sync-replication, a failover may lose the latest writes."""
    members, added, spare = list(range(1, 3 * copies + 1)), list(range(3 * copies + 1, 4 * copies + 1)), 4 * copies + 1
    with Managed(spare, 0, *options) as lab:
        seed, faults = lab.endpoint(1), Faults(lab)
        create = ("create", *lab.endpoints(*members), "--replicas", copies - 1)
        for _ in range(2):
            faults.kill_tool(*create, within_s=0.4)
        lab.run(*create)
        fill(lab, 1, 2, 3)
        writers = writers_of(lab, 1)
        for writer in writers:
            writer.expects_errors, writer.may_lose = True, not options

        def struck(*words, among, within_s):
            faults.kill_tool(*words, within_s=within_s)
            faults.kill_primary(*words, within_s=within_s, among=[who for who in among if who % 3 != 1 or who > 3 * copies])
            lab.run(*words)

        with running(*writers):
            for _ in range(5):
                struck("add-shard", seed, *lab.endpoints(*added), among=members, within_s=0.5)
                struck("rebalance", seed, among=members + added, within_s=0.5)
                assert [(count, len(replicas)) for count, replicas in lab.settled(*members, *added).values()] == [(4096, copies - 1)] * 4
                old = next(who for who in lab.settled(*members, *added) if who in added)
                struck("replace", seed, *lab.endpoints(old, spare), "--linger", 1, among=members, within_s=0.5)
                added[added.index(old)], spare = spare, old
                struck("remove-shard", seed, *lab.endpoints(*added), "--linger", 1, among=added, within_s=0.7)
                assert [len(replicas) for _, replicas in lab.settled(*members).values()] == [copies - 1] * 3
                await_rounds(writers)
                if faults.tools >= 10 and faults.primaries >= 5:
                    break
            for command in "add-password", "remove-old-passwords":
                faults.kill_tool(command, seed, within_s=0.05, new=NEW_PASSWORD)
                lab.run(command, seed, new=NEW_PASSWORD)
                writers[1].client.login = (NEW_PASSWORD,)
            Connection.password = NEW_PASSWORD
            await_rounds(writers)
        check_keys(lab, *lab.settled(*members))
        print(f"killed the tool {faults.tools} times, and a primary {faults.primaries} times")
        assert faults.tools >= 10 and faults.primaries >= 5


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_tool_may_end_after_each_change_that_it_makes(tmp_path):
    def run_in_pieces(*words):
        changes = tmp_path / f"{words[0]}.changes"
        changes.write_text("")
        for _ in range(200):
            done = subprocess.run([sys.executable, "-B", f"{ROOT}/tests/lab/dying_tool.py", changes, TOOL, *map(str, words)], text=True, capture_output=True,
                                  env={**os.environ, "REDISCLI_AUTH": Connection.password, "POLLIS_NEW_PASSWORD": NEW_PASSWORD}, check=False)
            if done.returncode >= 0:
                break
        print(words[0], "ended after", len(changes.read_text().splitlines()), "changes")
        assert done.returncode == 0 and changes.read_text(), done.stdout + done.stderr + changes.read_text()

    with Managed(6) as lab:
        seed = lab.endpoint(1)
        run_in_pieces("create", *lab.endpoints(1, 2, 3))
        fill(lab, 1, 2, 3)
        writers = writers_of(lab, 1)
        with running(*writers):
            run_in_pieces("add-shard", seed, *lab.endpoints(4, 5))
            run_in_pieces("rebalance", seed)
            run_in_pieces("replace", seed, *lab.endpoints(4, 6), "--linger", 3)
            assert lab.shards(1, 2, 3, 5, 6)[6] == (4096, {5})
            run_in_pieces("add-replica", seed, lab.endpoint(4))
            run_in_pieces("remove-replica", seed, lab.endpoint(4), "--force")
            run_in_pieces("remove-shard", seed, *lab.endpoints(5, 6), "--linger", 3, "--force")
            run_in_pieces("add-password", seed)
            writers[1].client.login = (NEW_PASSWORD,)
            await_rounds(writers)
            run_in_pieces("remove-old-passwords", seed)
            await_rounds(writers)
        assert all(lab.shards(who) == {who: (0, set())} for who in (4, 5, 6))
        Connection.password = NEW_PASSWORD
        check_keys(lab, *lab.shards(1, 2, 3))
        assert not any(PASSWORD in lab.file(who).read_text() for who in (1, 2, 3))


def test_create_spreads_each_shard_over_machines(tmp_path):
    """In this order, neighbours and nodes that are three apart both share a machine."""
    machines = {1: "a", 2: "a", 3: "b", 4: "c", 5: "c", 6: "b"}
    with Managed(6, own_prefix=lambda who: booted_as(tmp_path, machines[who] * 32 + "\n"), lines=lambda who: "user guest on nopass +ping" * (who == 4)) as lab:
        before = lab.state()
        plan = lab.run("create", *lab.endpoints(*machines), "--replicas", 1, "--dry-run")
        assert plan.count("Give slots") == 3 and f"Delete these users of {lab.endpoint(4)}" in plan and lab.state() == before
        assert "do not make shards of 4" in lab.refuses("create", *lab.endpoints(*machines), "--replicas", 3)
        assert "are the same node" in lab.refuses("create", *lab.endpoints(1, 2), lab.address(1)[0])
        assert "needs 3 shards" in lab.refuses("create", *lab.endpoints(1, 3))
        for _ in range(2):
            assert "Warning" not in lab.run("create", *lab.endpoints(*machines), "--replicas", 1)
            shards = lab.shards(*machines)
            assert {machines[primary] for primary in shards} == {"a", "b", "c"}
            assert all(machines[primary] != machines[replica] for primary, (_, (replica,)) in shards.items())
        assert "belongs to a cluster with other nodes" in lab.refuses("create", *lab.endpoints(1, 3, 4))


@pytest.mark.long
def test_replicas_come_and_go(tmp_path):
    machines = {1: "a", 2: "b", 3: "c", 4: "a", 5: "d"}
    with Managed(5, own_prefix=lambda who: booted_as(tmp_path, machines[who] * 32 + "\n")) as lab:
        seed = lab.endpoint(1)
        lab.run("create", *lab.endpoints(1, 2, 3))
        fill(lab, 1, 2, 3)
        lab.run("add-password", seed, new=NEW_PASSWORD)
        lab.run("remove-old-passwords", seed, new=NEW_PASSWORD)
        assert "WRONGPASS" in lab.run("add-replica", seed, lab.endpoint(4), password=NEW_PASSWORD, status=1)
        logins = {"password": NEW_PASSWORD, "POLLIS_JOIN_PASSWORD": PASSWORD}
        assert "on one machine" in lab.run("add-replica", seed, lab.endpoint(4), "--shard", seed, status=1, **logins)
        lab.run("add-replica", seed, lab.endpoint(4), **logins)
        lab.run("replace", seed, *lab.endpoints(3, 5), "--linger", 0, **logins)
        Connection.password = NEW_PASSWORD
        assert lab.shards(1, 2, 4, 5) == {1: (5461, set()), 2: (5461, {4}), 5: (5462, set())}
        check_keys(lab, 1, 2, 5)

        assert "is a primary" in lab.refuses("remove-replica", seed, lab.endpoint(2))
        assert "is the last replica" in lab.refuses("remove-replica", seed, lab.endpoint(4))
        assert "name a member that stays" in lab.refuses("remove-replica", *lab.endpoints(4, 4))
        assert "Name all its nodes" in lab.refuses("remove-shard", seed, lab.endpoint(2))
        assert "use remove-replica" in lab.refuses("remove-shard", seed, lab.endpoint(4))
        assert "needs 3 shards" in lab.refuses("remove-shard", seed, lab.endpoint(5))
        assert "already in the shard" in lab.refuses("add-replica", seed, lab.endpoint(4), "--shard", seed)
        assert "no member has" in lab.refuses("remove-replica", seed, "0123456789")

        lab.kill(4)  # its host returns with an empty disk
        for name in "nodes.conf", "rdb":
            lab.file(4).with_name(f"4.{name}").unlink(missing_ok=True)
        lab.start(4)
        lab.run("replace", seed, *lab.endpoints(4, 4))
        assert lab.shards(1, 2, 4, 5)[2] == (5461, {4})
        for _ in range(2):
            lab.run("remove-replica", seed, lab.endpoint(4), "--force")
            assert len(lab.shards(1, 2, 5)) == 3 and lab.shards(4) == {4: (0, set())}


def test_slots_move_only_under_the_conditions_of_the_manual():
    with Managed(4, 0, "--cluster-databases", "4") as lab:
        seed, move = lab.endpoint(1), ("move", lab.endpoint(1), "0-99", 200, "--to", lab.endpoint(2))
        lab.run("create", *lab.endpoints(1, 2, 3))
        lab.run("add-replica", seed, lab.endpoint(4), "--shard", lab.endpoint(3))
        fill(lab, 1)

        lab.ask(1, "ACL", "SETUSER", "team", "on", "nopass", "~a*", "+get")
        assert "differ in these users, whose clients could be locked out: team" in lab.refuses(*move)
        lab.run("copy-users", seed)
        lab.ask(2, "CONFIG", "SET", "maxmemory", 1000)
        assert "its maxmemory is 1000 B" in lab.refuses(*move)
        lab.ask(2, "CONFIG", "SET", "maxmemory", 0)
        lab.ask(1, "CLUSTER", "SETSLOT", 5, "MIGRATING", lab.id_of(3))
        assert "key by key" in lab.refuses(*move)
        lab.ask(1, "CLUSTER", "SETSLOT", 5, "STABLE")
        assert "no slot left" in lab.refuses("move", seed, "0-6000", "--to", lab.endpoint(3))
        lab.kill(4)
        assert "only while all nodes run" in lab.refuses(*move, "--wait", 0.5, "--timeout", 1)
        lab.start(4)

        lab.ask(1, "CONFIG", "SET", "masterauth", "a-wrong-one")
        assert "did not move" in lab.run(*move, status=1)
        lab.ask(1, "CONFIG", "SET", "masterauth", PASSWORD)
        assert "Moved 101 slots" in lab.run(*move) and "Moved 0 slots" in lab.run(*move)
        assert lab.shards(1, 2, 3, 4)[2][0] == 5461 + 101
        assert lab.ask(2, "DBSIZE") == sum(slot_of(f"key:{n}") in (*range(100), 200) for n in range(KEYS))


@pytest.mark.long
def test_a_rebalance_by_memory_evens_out_large_and_small_keys():
    with Managed(3) as lab:
        lab.run("create", *lab.endpoints(1, 2, 3))
        fill(lab, 1, 2, 3)
        client = ClusterClient([lab.address(1)], PASSWORD)
        for key in (key for n in range(3000) if slot_of(key := f"large:{n}") < 3000):
            client.call("SET", key, "x" * 60_000)

        def payloads():
            return [60_000 * len(lab.ask(who, "KEYS", "large:*")) + 1000 * len(lab.ask(who, "KEYS", "key:*")) for who in (1, 2, 3)]

        total = sum(payloads())
        lab.run("rebalance", lab.endpoint(1), "--by", "memory")
        assert payloads() == pytest.approx([total / 3] * 3, rel=0.1) and sum(payloads()) == total
        assert "Moved 0 slots" in lab.run("rebalance", lab.endpoint(1), "--by", "memory")


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("version", ["valkey-9.1", "redis-8.8", "redis-7.0"])
def test_with_stock_members_each_command_works_or_changes_nothing(version):
    """Redis 7.0 has no atomic migration."""
    with Managed(4, 4, version=version) as lab:
        seed, members = lab.endpoint("r1"), ["r1", 1, "r2", 2, "r3", 3]
        lab.run("create", *lab.endpoints(*members), "--replicas", 1)
        primaries = list(lab.shards(*members))
        fill(lab, *primaries)
        lab.run("set-user", seed, "team", "~team:*", "+@all", "-@dangerous", "(~other:* +get)", "--with-password", new=TEAM_PASSWORD)
        lab.run("set", seed, "maxmemory-policy", "allkeys-lru", "maxmemory", "100mb")
        assert "cluster-shard-timeout" in lab.refuses("set", lab.endpoint(1), "cluster-shard-timeout", 500)
        lab.run("add-password", seed, new=NEW_PASSWORD)
        lab.run("add-shard", seed, *lab.endpoints(4, "r4"))
        members += [4, "r4"]
        assert len(lab.shards(*members)) == 4
        assert all(b"user team on" in b"".join(lab.ask(who, "ACL", "LIST")) for who in (4, "r4"))
        if version == "redis-7.0":
            assert "cannot move atomically" in lab.refuses("rebalance", seed)
            assert "cannot move atomically" in lab.refuses("move", seed, 0, "--to", lab.endpoint(4))
        else:
            lab.run("rebalance", seed, "--by", "memory", "--dry-run")
            lab.run("rebalance", seed)
            assert {count for count, _ in lab.shards(*members).values()} == {4096}
        lab.run("remove-shard", seed, *lab.endpoints(4, "r4"), "--linger", 0)
        members = members[:-2]
        for old, new in ("r2", 4), (1, "r4"):
            lab.run("replace", seed, *lab.endpoints(old, new), "--linger", 0, "--force")  # the shard is then on one machine
            members[members.index(old)] = new
        lab.run("add-replica", seed, lab.endpoint("r2"))
        lab.run("remove-replica", seed, lab.endpoint("r2"))
        lab.run("remove-old-passwords", seed, new=NEW_PASSWORD)
        Connection.password = NEW_PASSWORD
        lab.run("delete-user", seed, "team")
        check_keys(lab, *lab.shards(*members))
