"""Replies in a cluster on which Valkey 9.1 and Redis 8.8 agree, and which random commands meet only
rarely."""
import pytest

from lab import Connection
from lab.imports import POLLIS, REDIS, VALKEY, WAIT_S, Site

KINDS = [POLLIS, *(pytest.param(kind, marks=pytest.mark.long) for kind in (VALKEY, REDIS))]
READS_B = "#!lua\nreturn redis.call('GET', '{b}')"


@pytest.mark.parametrize("kind", KINDS)
def test_transactions_scripts_and_copy_are_refused_as_by_stock(kind):
    with Site([kind]) as site, Connection(site.lab.address(site.shards[0][0]), WAIT_S) as client:
        def last_reply(*commands):
            client.send(*commands)
            return str([client.receive() for _ in commands][-1])

        two_slots = ["MULTI"], ["GET", "{a}"], ["GET", "{b}"], ["EXEC"]
        assert last_reply(["WATCH", "{a}"], *two_slots).startswith("CROSSSLOT")
        assert last_reply(["WATCH", "{a}"], ["SET", "{a}", 1], *two_slots) == "[]"  # nil
        assert last_reply(["WATCH", "{a}"], ["SET", "{a}", 1], ["MULTI"], ["GET", "{a}"]) == "b'QUEUED'"
        assert b" multi=0 " in site.lab.ask(site.shards[0][0], "CLIENT", "LIST")
        client.call("DISCARD")
        assert last_reply(["MULTI"], ["GET", "{b}"], ["EVAL", READS_B, 0], ["EXEC"]) == "[None, None]"
        assert "do not hash to the same slot" in last_reply(["MULTI"], ["GET", "{a}"], ["EVAL", READS_B, 0], ["EXEC"])
        assert last_reply(["COPY", "{a}", "{a}2", "DB", 1]) == "ERR DB index is out of range"
