"""A replica set as its clients see it: a standalone primary with two replicas, which sends them away when it cannot serve."""
import signal

import pytest

from lab import Connection, Down, RedisServer, Refusal, Wires, fields, wait_until
from lab.replica_set import ReplicaSet, replica_set
from lab.resp import LocalConnection
from lab.sync_shard import ALWAYS, WAIT_S

MOVE_ALL = "for i, key in ipairs(KEYS) do redis.call('RPUSH', ARGV[1], redis.call('GETDEL', key)) end return #KEYS"
ACROSS_SLOTS = (
    ("MSET", "a", 1, "b", 2, "c", 3, "d", 4), ("MGET", "a", "b", "none"), ("RENAME", "d", "e"), ("EXISTS", "a", "d", "e"),
    ("SADD", "s1", 1, 2), ("SADD", "s2", 2, 3), ("SINTERSTORE", "s3", "s1", "s2"), ("SORT", "s2", "BY", "w*", "GET", "#"),
    ("WATCH", "a", "s1"), ("MULTI",), ("INCR", "a"), ("SELECT", 15), ("SET", "far", "x"), ("SELECT", 0), ("INCR", "b"), ("EXEC",),
    ("EVAL", MOVE_ALL, 2, "a", "b", "undeclared"), ("EVAL", "#!lua flags=no-cluster\n" + MOVE_ALL, 2, "c", "e", "undeclared"),
    ("BRPOP", "q1", "q2", "undeclared", 0), ("LMOVE", "undeclared", "q1", "LEFT", "RIGHT"),
    ("MOVE", "s1", 3), ("COPY", "s2", "copy", "DB", 4), ("SWAPDB", 3, 15), ("SELECT", 16), ("DBSIZE",),
    ("ASKING",), ("CLUSTER", "NODES"), ("CLUSTER", "SLOTS"), ("CLUSTER", "SHARDS"), ("SENTINEL", "MASTERS"),
)
DATA_COMMANDS = (("GET", "k"), ("SET", "k", 1), ("MGET", "a", "b"), ("DBSIZE",), ("KEYS", "*"), ("SCAN", 0), ("RANDOMKEY",),
                 ("FLUSHALL",), ("SWAPDB", 0, 1), ("BLPOP", "a", "b", 0), ("EVAL", "return 1", 0), ("FUNCTION", "FLUSH"))


def replies(address, commands):
    with Connection(address, WAIT_S) as client:
        client.send(*commands)
        return [str(reply) if isinstance(reply := client.receive(), Refusal) else reply for _ in commands]


def contents(lab, who):
    """The type and value of each key, in all databases."""
    with Connection(lab.address(who), WAIT_S) as client:
        found = {}
        for db in range(16):
            client.call("SELECT", db)
            found |= {(db, key): client.call("DEBUG", "DIGEST-VALUE", key) for key in client.call("KEYS", "*")}
        return found


def rest_of(client):
    """Returns the replies until the node has closed the connection."""
    received = []
    with client, pytest.raises(Down, match="closed|reset|Broken pipe"):
        for _ in range(100):
            received.append(client.receive())
    return received


def assert_sent_away(client, *commands):
    """The last command is refused with the error that workers survive, and nothing after it runs."""
    client.send(*commands, ("PING",))
    *earlier, last = rest_of(client)
    assert isinstance(last, Refusal) and last.kind == "LOADING", (commands, last)
    assert earlier == [b"OK"] * (len(commands) - 1), commands


def assert_only_sent_away(client):
    assert all(isinstance(reply, Refusal) and reply.kind == "LOADING" for reply in rest_of(client))


def idle_clients(lab, who):
    """A blocked worker, a client in WAIT, a subscriber, and a connection of a pool."""
    worker, waiter, subscriber, pooled = (Connection(lab.address(who), WAIT_S) for _ in range(4))
    waiter.send(("WAIT", 3, 0))
    worker.send(("BRPOP", "high", "low", 0))
    subscriber.call("SUBSCRIBE", "news")
    wait_until(lambda: fields(pooled.call("INFO", "clients"))["blocked_clients"] == "2", "both block")
    return worker, waiter, subscriber, pooled


@pytest.mark.shapes("two", "kernel")
def test_commands_across_slots_and_databases_survive_failovers_and_restarts():
    with replica_set(*ALWAYS, "--enable-debug-command", "yes") as lab:
        first, *replicas = lab.settle()
        with (stock := RedisServer(lab.folder, version="valkey-9.1")) as client:
            client.config_set("requirepass", lab.password)
            assert replies(lab.address(first), ACROSS_SLOTS) == replies(("127.0.0.1", stock.port), ACROSS_SLOTS)
        expected = contents(lab, first)
        assert {db for db, _ in expected} == {0, 3, 4, 15}

        lab.kill(first)
        second = lab.primary(*replicas)
        assert contents(lab, second) == expected
        replies(lab.address(second), [("FLUSHALL",), ("MSET", "a", 1, "b", 2), ("SWAPDB", 0, 7), ("SET", "c", 3)])
        expected = contents(lab, second)
        assert expected.keys() == {(7, b"a"), (7, b"b"), (0, b"c")}

        lab.start(first)
        assert [contents(lab, who) for who in lab.settle()] == [expected] * 3
        lab.kill_together(1, 2, 3)
        lab.start(1, 2, 3)
        assert [contents(lab, who) for who in lab.settle()] == [expected] * 3


def test_members_look_like_a_standalone_primary_and_its_replicas():
    with replica_set() as lab:
        primary, replica, _ = lab.settle()
        info = fields(lab.ask(primary, "INFO"))
        assert (info["redis_mode"], info["cluster_enabled"], info["connected_slaves"]) == ("standalone", "0", "2")
        assert b"standalone" in lab.ask(primary, "HELLO")
        assert replies(lab.address(primary), [("MSET", "a", 1, "b", 2), ("WAIT", 2, 0)]) == [b"OK", 2]
        read, write, script, pong = replies(lab.address(replica), [
            ("MGET", "a", "b"), ("SET", "a", 3), ("EVAL", "return redis.call('SET', 'a', 3)", 0), ("PING",)])
        assert (read, write.split()[0], script.split()[0], pong) == ([b"1", b"2"], "READONLY", "READONLY", b"PONG")

        _, nodes = replies(lab.address(primary), [("CLIENT", "CAPA", "cluster"), ("CLUSTER", "NODES")])
        assert len(nodes.splitlines()) == 3
        for words in (("MEET", *lab.address(replica)), ("RESET", "HARD"), ("REPLICATE", "NO", "ONE"), ("FLUSHSLOTS",),
                      ("DELSLOTS", 1), ("SETSLOT", 1, "STABLE"), ("FLUSHSLOT", 1), ("BUMPEPOCH",), ("KEYSLOT", "a")):
            alone, _, _, (queued,) = replies(lab.address(primary), [("CLUSTER", *words), ("MULTI",), ("CLUSTER", *words), ("EXEC",)])
            assert "cluster support disabled" in alone and str(queued) == alone, words


def test_the_slow_log_omits_the_acknowledgements_of_replicas():
    with replica_set() as lab:
        primary, _, _ = lab.settle()
        with Connection(lab.address(primary), WAIT_S) as client:
            client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
            client.call("SET", "k", 1)
            client.call("REPLCONF", "listening-port", 1)
            logged = [entry[3][:2] for entry in client.call("SLOWLOG", "GET", -1)]
        assert [b"SET", b"k"] in logged
        assert [words for words in logged if words[0] == b"REPLCONF"] == [[b"REPLCONF", b"listening-port"]]


@pytest.mark.shapes("two")
def test_a_new_node_is_no_empty_database():
    with ReplicaSet() as lab:
        for command in DATA_COMMANDS:
            assert_sent_away(Connection(lab.address(1), WAIT_S), command)
        assert_sent_away(Connection(lab.address(1), WAIT_S), ("MULTI",), ("SET", "k", 1))
        assert_sent_away(Connection(lab.address(1), WAIT_S), ("MULTI",), ("EXEC",))
        assert int(fields(lab.ask(1, "INFO", "dpdk"))["command_refused_sent_away"]) == len(DATA_COMMANDS) + 2
        state = lab.state(1)
        assert (state["role"], state["master_link_status"], state["replica_set_state"]) == ("slave", "down", "new")
        assert lab.ask(1, "ROLE")[0] == b"slave" and b"replica" in lab.ask(1, "HELLO")
        with pytest.raises(Refusal, match="NOMASTERLINK"):  # a standalone replica would drop its keys
            lab.ask(1, "PSYNC", "?", -1)


@pytest.mark.shapes("two", "kernel")
def test_a_thawed_primary_shows_nothing_old():
    with replica_set() as lab:
        old, *replicas = lab.settle()
        lab.ask(old, "SET", "k", "old")
        idle = idle_clients(lab, old)
        readers = {read: Connection(lab.address(old), WAIT_S) for read in (("GET", "k"), ("DBSIZE",), ("KEYS", "*"))}
        lab.strike("stop", old)
        lab.ask(lab.primary(*replicas), "MSET", "k", "new", "other", "new")
        for read, reader in readers.items():
            reader.send(read)
        lab.recover("stop", old)
        for client in (*readers.values(), *idle):
            assert_only_sent_away(client)
        assert wait_until(lambda: lab.ask(old, "GET", "k"), "it serves as a replica", WAIT_S, tolerate=(Down,)) == b"new"
        assert lab.state(old)["replica_set_state"] == "replica"


@pytest.mark.shapes("two", "kernel")
def test_a_primary_without_its_replicas_sends_its_clients_away():
    """It is cut off from them, but not from its clients. cluster-node-timeout plays no part."""
    with replica_set("--cluster-node-timeout", "600000", network=Wires,
                     own_options=lambda who: ["--unixsocket", f"{who}.sock"]) as lab:
        primary, *replicas = lab.settle()
        idle, writer = idle_clients(lab, primary), Connection(lab.address(primary), WAIT_S)
        with LocalConnection(f"{lab.home(primary)}/{primary}.sock") as operator:
            operator.call("AUTH", lab.password)
            for who in replicas:
                lab.strike("cut", who)
            writer.send(("SET", "k", "unconfirmed"))
            for client in (writer, *idle):
                assert_only_sent_away(client)
            assert fields(operator.call("INFO", "replication"))["replica_set_state"] == "waiting"
            wait_until(lambda: fields(operator.call("INFO", "replication"))["sync_refusal"] == "no_lease", "the lease ends")
        for command in DATA_COMMANDS:
            client = wait_until(lambda: Connection(lab.address(primary), WAIT_S), "a login", tolerate=(Down,))
            client.send(command)
            assert_only_sent_away(client)
        for who in replicas:
            lab.recover("cut", who)
        assert lab.ask(lab.settle()[0], "SET", "k", "v") == b"OK"


@pytest.mark.shapes("two")
@pytest.mark.parametrize("how", ["CLUSTER FAILOVER", "SIGTERM"])
def test_a_planned_handover_sends_workers_away_without_an_error_of_their_command(how):
    with replica_set() as lab:
        old, *replicas = lab.settle()
        lab.ask(old, "SET", "k", "v")
        idle = idle_clients(lab, old)
        if how == "SIGTERM":
            lab.kill(old, signal.SIGTERM)
        else:
            lab.ask(replicas[0], "CLUSTER", "FAILOVER")
        for client in idle:
            assert_only_sent_away(client)
        assert lab.ask(lab.primary(*replicas), "GET", "k") == b"v"


@pytest.mark.shapes("two")
def test_a_paused_client_of_a_former_primary_does_not_stay_with_the_replica():
    """The pause outlasts the failover, and the time in which the node refuses reads."""
    with replica_set() as lab:
        old, new, _ = lab.settle()
        with Connection(lab.address(old), WAIT_S) as client:
            client.send(("CLIENT", "PAUSE", 8000, "ALL"), ("GET", "k"))
            assert client.receive() == b"OK"
            lab.ask(new, "CLUSTER", "FAILOVER", "FORCE")
            lab.ask(lab.primary(new), "SET", "k", "new")
            assert_only_sent_away(client)
