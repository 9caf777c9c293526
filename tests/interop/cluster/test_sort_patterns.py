"""SORT with BY and GET in a cluster. The expectations are those of Valkey 9.1 and Redis 8.8."""
import pathlib

import pytest

from lab import Cluster, Connection, Refusal, aof, check, fields
from lab.imports import POLLIS, REDIS, VALKEY, WAIT_S, Site

KINDS = [POLLIS, *(pytest.param(kind, marks=pytest.mark.long) for kind in (VALKEY, REDIS))]
FILL = ("RPUSH {t}l 1 2 3", "MSET {t}w_1 30 {t}w_2 20 {t}w_3 10", "HSET {t}h_2 f two")
DENIED = ("ERR {} option of SORT denied in Cluster mode when keys formed by the pattern may be in "
          "different slots.")
REPLIES = {
    "SORT {t}l BY {t}w_* GET #": [b"3", b"2", b"1"],
    "SORT_RO {t}l BY {t}w_* LIMIT 1 1 GET {t}w_* GET {t}h_*->f": [b"20", b"two"],
    "SORT {t}l BY nosort DESC GET {t}constant": [None] * 3,
    "SORT {t}l BY w_*": DENIED.format("BY"),
    "SORT {t}l BY {u}w_*": DENIED.format("BY"),
    "SORT {t}l BY *{t}": DENIED.format("BY"),
    "SORT {t}l BY {*}": DENIED.format("BY"),
    "SORT {t}l BY {}{t}*": DENIED.format("BY"),
    "SORT {t}l GET ?{t}*": DENIED.format("GET"),
    "SORT {t}l GET constant": DENIED.format("GET"),
}


def answer(client, line):
    client.send(line.split())
    reply = client.receive()
    return str(reply) if isinstance(reply, Refusal) else reply


def stored_at(site, who):
    with Connection(site.lab.address(who), WAIT_S) as client:
        client.call("READONLY")
        return client.call("LRANGE", "{t}sorted", 0, -1)


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", KINDS)
def test_patterns_in_the_slot_of_the_key_are_allowed(kind):
    with Site([kind]) as site, Connection(site.lab.address(site.shards[0][0]), WAIT_S) as client:
        for line in FILL:
            client.call(*line.split())
        assert {line: answer(client, line) for line in REPLIES} == REPLIES
        script = "return redis.call('SORT', KEYS[1], 'BY', '{t}w_*')"
        assert client.call("EVAL", script, 1, "{t}l") == [b"3", b"2", b"1"]


@pytest.mark.shapes("three")
def test_a_replica_of_valkey_applies_them_without_a_full_sync():
    with Site([VALKEY, POLLIS]) as site:
        (primary, replica), = site.shards
        for line in (*FILL, "SORT {t}l BY {t}w_* GET # STORE {t}sorted"):
            site.lab.ask(primary, *line.split())
        site.settle()
        assert stored_at(site, replica) == [b"3", b"2", b"1"]
        assert fields(site.lab.ask(primary, "INFO", "stats"))["sync_full"] == "1"


def test_a_replica_stores_the_same_if_a_field_has_expired():
    """Replicas ignore expiry, so the command itself would find the field there."""
    with Site([POLLIS, POLLIS]) as site:
        (primary, replica), = site.shards
        ask = site.lab.ask
        for line in ("DEBUG SET-ACTIVE-EXPIRE 0", *FILL, "HSET {t}h_1 f one g stays",
                     "HPEXPIRE {t}h_1 1 FIELDS 1 f"):
            ask(primary, *line.split())
        site.wait(lambda: ask(primary, "HGET", "{t}h_1", "f") is None, "the field expires")
        ask(primary, *"SORT {t}l GET {t}h_*->f STORE {t}sorted".split())
        site.settle()
        assert stored_at(site, primary) == stored_at(site, replica) == [b"", b"two", b""]


@pytest.mark.shapes("three")
def test_no_rule_of_the_cluster_refuses_a_sort_in_a_file():
    """A server outside a cluster has written the file, so its keys are in any slots."""
    def write_file(lab):
        folder = pathlib.Path(lab.path(1, aof.FOLDER))
        folder.mkdir()
        (folder / aof.MANIFEST).write_text("file appendonly.aof.1.incr.aof seq 1 type i\n")
        (folder / "appendonly.aof.1.incr.aof").write_bytes(aof.encode(
            *FILL, "SORT {t}l BY {t}w_* GET # STORE {t}sorted",
            "SET w_1 2", "SET w_2 3", "SET w_3 1", "SORT {t}l BY w_* GET {t}w_* STORE sorted"))

    with Cluster(1, options=[*aof.OPTIONS, "--cluster-require-full-coverage", "no"],
                 prepare=write_file) as lab:
        Site.wait(lambda: lab.info(1)["cluster_state"] == "ok", "the node serves its keys")
        found = [lab.ask(1, "LRANGE", key, 0, -1) for key in ("{t}sorted", "sorted")]
        check(found == [[b"3", b"2", b"1"], [b"10", b"30", b"20"]], found)
