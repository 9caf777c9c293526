"""MIGRATE, CLUSTER and WAITAOF inside MULTI and scripts, and the newer commands of a cluster node.
Each scenario runs with Valkey 9.1 and with Pollis as the node, beside a Valkey 9.1 peer."""
import pytest

from lab import Cluster, wait_until
from lab.resp import Connection, Refusal

pytestmark = pytest.mark.shapes("three")

CALL = "return redis.pcall(unpack(ARGV))"
NODE, STOCK, PEER = 1, "r1", "r2"


@pytest.fixture(name="lab")
def lab_with_three_lone_nodes():
    with Cluster(1, stock=2, version="valkey-9.1") as lab:
        for who in lab.everybody():
            lab.ask(who, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for who in lab.everybody():
            wait_until(lambda who=who: lab.info(who)["cluster_state"] == "ok", "the cluster is up")
        yield lab


def ask(client, *words):
    try:
        return client.call(*words)
    except Refusal as error:
        return str(error)


def execute(client, *commands):
    client.send(("MULTI",), *commands, ("EXEC",))
    replies = [client.receive() for _ in range(len(commands) + 2)][-1]
    if not isinstance(replies, list):
        return str(replies)
    return [str(reply) if isinstance(reply, Refusal) else reply for reply in replies]


def migrations(lab, client):
    lab.ask(PEER, "FLUSHALL")
    host, port = lab.address(PEER)
    keys = [f"{{a}}{n}" for n in range(300)]
    seen = [execute(client, ("SET", "a", "x" * 1000000), ("MIGRATE", host, port, "a", 0, 9000),
                    ("EXISTS", "a"), ("MIGRATE", host, port, "a", 0, 9000), ("SET", "a", 1),
                    ("MIGRATE", host, port, "a", 0, 9000), ("GET", "a"))]
    client.call("MSET", *(word for key in keys for word in (key, key)))
    seen += [ask(client, "EVAL", CALL, 0, "MIGRATE", host, port, "", 0, 9000, "KEYS", *keys),
             ask(client, "EVAL", CALL, 0, "MIGRATE", host, 1, "a", 0, 9000)[:5],
             ask(client, "DBSIZE"), lab.ask(PEER, "DBSIZE"), lab.ask(PEER, "STRLEN", "a")]
    return seen + [ask(client, "MIGRATE", host, port, "a", 0, 9000, "REPLACE")]


def migrated_keys_publish_del(lab, client):
    migrate = ("MIGRATE", *lab.address(PEER), "a", 0, 9000, "REPLACE")
    client.call("CONFIG", "SET", "notify-keyspace-events", "Eg")
    with Connection(client.socket.getpeername()) as listener:
        listener.call("PSUBSCRIBE", "*")
        for run in (lambda: client.call(*migrate), lambda: execute(client, migrate),
                    lambda: client.call(*migrate, "COPY")):
            client.call("SET", "a", 1)
            run()
        client.call("PUBLISH", "end", "x")
        return [listener.receive() for _ in range(3)]


def reads_of_the_view(_lab, client):
    me = client.call("CLUSTER", "MYID")
    client.call("WATCH", "a")
    stored, name, info, nodes, replicas, unknown = execute(
        client, ("SET", "a", 1), ("CLUSTER", "MYID"), ("CLUSTER", "INFO"), ("CLUSTER", "NODES"),
        ("CLUSTER", "REPLICAS", me), ("CLUSTER", "REPLICAS", "nobody"))
    return [stored, name == me, b"cluster_state:ok" in info, nodes.split()[0] == me, replicas,
            unknown, ask(client, "EVAL", CALL, 0, "CLUSTER", "MYID") == me,
            ask(client, "EVAL", CALL, 0, "CLUSTER", "SLOTS")[0][:2],
            len(ask(client, "EVAL", CALL, 0, "CLUSTER", "HELP")) > 20,
            ask(client, "EVAL", CALL, 0, "CLUSTER", "REPLICAS", "nobody"),
            ask(client, "EVAL", CALL, 0, "WAITAOF", 0, 1, 0)]


def scan(client, *options):
    cursor, found = b"0", set()
    while True:
        cursor, keys = client.call("CLUSTERSCAN", cursor, *options)
        found |= set(keys)
        if cursor == b"0":
            return sorted(found)


def scans_and_flushes(_lab, client):
    client.call("FLUSHALL")
    for n in range(300):
        client.call("SADD" if n % 7 == 0 else "SET", f"{{a}}{n}" if n < 100 else f"k{n}", 1)
    slot = client.call("CLUSTER", "KEYSLOT", "a")
    seen = [scan(client, *options) for options in (
        (), ("COUNT", 1000), ("TYPE", "set"), ("MATCH", "k1*"), ("MATCH", "{a}1*"),
        ("MATCH", "k200"), ("SLOT", slot), ("SLOT", 0, "MATCH", "{a}*"))]
    for line in ("x", "0-{a}-x", "0 SLOT 16384", "0 SLOT 1 SLOT 1", "0-{a}-0 SLOT 1", "0 TYPE x",
                 "0 COUNT 0"):
        seen.append(ask(client, "CLUSTERSCAN", *line.split()))
    seen.append(len(client.call("CLUSTERSCAN", "other1-{a}-77", "SLOT", slot, "COUNT", 999)[1]))
    for line in ("x", f"{slot} SOON", f"{slot} ASYNC"):
        seen.append(ask(client, "CLUSTER", "FLUSHSLOT", *line.split()))
    return seen + [client.call("DBSIZE")]


def test_the_node_agrees_with_valkey(lab):
    for scenario in (migrations, migrated_keys_publish_del, reads_of_the_view, scans_and_flushes):
        with Connection(lab.address(STOCK)) as stock, Connection(lab.address(NODE)) as node:
            assert scenario(lab, node) == scenario(lab, stock), scenario.__name__


def test_what_cannot_wait_inside_is_refused_and_changes_nothing(lab):
    with Connection(lab.address(NODE)) as client:
        assert execute(client, ("SET", "a", 1), ("CLUSTER", "DELSLOTS", 1)).startswith("EXECABORT")
        assert "not supported" in ask(client, "EVAL", CALL, 0, "CLUSTER", "DELSLOTS", 1)
        assert lab.info(NODE)["cluster_slots_assigned"] == "16384"
        client.call("CONFIG", "SET", "appendonly", "yes", "appendfsync", "always")
        wait_until(lambda: b"aof_rewrite_in_progress:0" in client.call("INFO"), "the AOF is on")
        _, refused, value = execute(client, ("SET", "a", 2),
                                    ("MIGRATE", *lab.address(PEER), "a", 0, 9000), ("GET", "a"))
        assert "appendfsync always" in refused and value == b"2"


def test_a_replica_follows_flushslot_and_can_leave_its_shard():
    with Cluster(2) as lab:
        lab.form({1: (0, 16383)}, {2: 1})
        for key in ("a", "b"):
            lab.ask(1, "SET", key, 1)
        wait_until(lambda: lab.cli(2, "DBSIZE") == "2", "the replica has both keys")
        lab.ask(1, "CLUSTER", "FLUSHSLOT", lab.ask(1, "CLUSTER", "KEYSLOT", "a"))
        wait_until(lambda: lab.cli(2, "DBSIZE") == "1", "the replica has lost one")
        assert lab.cli(2, "CLUSTER", "FLUSHSLOT", "1").startswith("READONLY")
        lab.ask(2, "CLUSTER", "REPLICATE", "NO", "ONE")
        wait_until(lambda: lab.cli(2, "DBSIZE") == "0" and "master" in lab.flags(1, 2), "it left")
        wait_until(lambda: len(lab.ask(1, "CLUSTER", "SHARDS")) == 2, "it has its own shard")
        assert lab.ask(1, "GET", "b") == b"1"
