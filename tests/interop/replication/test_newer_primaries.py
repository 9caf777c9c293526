"""What newer primaries send, sent to our replica by a primary that this test plays: the greeting it hears, a file of Valkey 9, the commands that came
after Redis 7.0, and commands that fail. Bytes and words are those that nodes of Valkey 9.1.0 sent.
"""
import contextlib
import tempfile
import time

import redis

from lab import Node, check, wait_until
from lab.fake_primary import Primary, length, rdb, string, text, write_conf

FIRST_WAIT_S = 0.15  # at least; the node waits for 0.2 s, and twice as long each time
NEVER = b"\xff" * 8
IN_2100 = (4102444800000).to_bytes(8, "little")

FILE = rdb(b"VALKEY080",
           b"\xf3\x28" + b"e" * 40 + length(1) + length(3300) + length(3300),  # an import that is under way
           b"\xfb\x03\x01",
           b"\xfa" + text(b"slot-info") + text(b"3300,1,0,1"),  # between keys
           b"\x16" + text(b"h") + length(2) + text(b"f") + text(b"v") + IN_2100 + text(b"g") + text(b"w") + NEVER,
           b"\xfa" + text(b"slot-info") + text(b"3301,2,0,0"),
           string(b"text", b"word"), string(b"n", b"7"))

STREAM = [  # (command, question, answer)
    ("SET text 2 IFEQ word", "GET text", b"2"),
    ("SET text 3 IFEQ nosuch", "GET text", b"3"),  # it held on the primary
    ("HSETEX h PXAT 4102444800000 FIELDS 2 a 1 b 2", "HMGET h a b f", [b"1", b"2", b"v"]),
    ("HPEXPIREAT h 4102444800000 NX FIELDS 2 a nosuch", "HGET h a", b"1"),
    ("HEXISTS h a", "HPEXPIRETIME h FIELDS 4 a b f g", [4102444800000, 4102444800000, 4102444800000, -1]),
    ("HPERSIST h FIELDS 1 a", "HPEXPIRETIME h FIELDS 1 a", [-1]),
    ("HGETDEL h FIELDS 2 a nosuch", "HEXISTS h a", False),
    ("HDEL h b", "HLEN h", 2),
    ("MSETEX 2 {m}1 x {m}2 y PXAT 4102444800000", "MGET {m}1 {m}2", [b"x", b"y"]),
    ("UNLINK {m}1", "EXISTS {m}1", False),
    ("CLUSTER SYNCSLOTS ESTABLISH SOURCE a NAME b SLOTSRANGE 1 2", "EXISTS text", True),
    ("CLUSTER SETSLOT 7 NODE a", "EXISTS text", True),
    ("SCRIPT LOAD return", "EXISTS text", True),
    ("CLUSTER FAILOVER FORCE REPLICAID a", "EXISTS text", True),
    ("INCR text2", "GET text2", b"1"),
]


def greeted(primary):
    check(primary.asked() == ("?", -1), "it asks for a whole sync")
    check(primary.greeting[-2:] == [["REPLCONF", "version", "9.0.0"], ["REPLCONF", "SET-CLUSTER-NODE-ID", "b" * 40]],
          f"version and id are said last, as by Valkey: {primary.greeting}")
    check(all(len(words) == 3 or words[1] == "capa" for words in primary.greeting[1:]), f"one question at a time: {primary.greeting}")


def fields_stay(client, primary):
    """A field whose time is over is not shown, and stays until the primary's HDEL; the last one takes the key."""
    primary.say("HSETEX", "short", "PXAT", str(int(time.time() * 1000) + 100), "FIELDS", "1", "f", "v")
    wait_until(lambda: client.exists("short"), "HSETEX makes a hash")
    wait_until(lambda: client.hget("short", "f") is None, "its field ends")
    time.sleep(0.3)
    check((client.hlen("short"), client.hgetall("short")) == (1, {}), "the field is kept, and hidden")
    primary.say("HDEL", "short", "f")
    wait_until(lambda: not client.exists("short"), "HDEL")


def first_ack_is_said_again(primary):
    """redis-server begins its stream at an ACK, and does not hear one that comes before its child has ended: up to 100 ms (replication.c).

    Returns the seconds between the first two.
    """
    primary.acknowledged(1000)
    begun = time.monotonic()
    primary.acknowledged(1000)
    return time.monotonic() - begun


def newer_words(node, client, primary):
    """Each command has its effect; none of them costs a sync."""
    primary.whole(FILE)
    wait_until(lambda: client.info("replication")["master_link_status"] == "up", f"the file is loaded: {node.log()[-500:]}")
    first_ack_is_said_again(primary)
    check(client.hgetall("h") == {b"f": b"v", b"g": b"w"}, "fields with a time are there")
    check(sorted(client.keys()) == [b"h", b"n", b"text"], f"and nothing of what stood between the keys: {client.keys()}")
    for command, question, answer in STREAM:
        primary.say(*command.split())
        wait_until(lambda q=question, a=answer: client.execute_command(*q.split()) == a, f"{command}: {question}")
    for command in ("SET old v PX 100000", "EXPIRE old 100"):  # of Redis up to 6.2
        primary.say(*command.split())
        wait_until(lambda: 90000 < client.pttl("old") <= 100000, f"{command}: counted from now")
        primary.say("PERSIST", "old")
        wait_until(lambda: client.pttl("old") == -1, "PERSIST")
    fields_stay(client, primary)
    check(client.info("stats")["unexpected_error_replies"] == 0, f"no command failed: {node.log()[-500:]}")


def failing_words(node, client, primary):
    """Errors that lie in the keys are passed, as by stock replicas: counted and logged."""
    primary.say("SET", "word", "text")
    for command in ("INCR word", "FLUSHALL nonsense", "LPUSH word x", "PUBLISH one two three"):
        primary.say(*command.split())
    primary.say("SET", "behind", "them")
    wait_until(lambda: client.get("behind") == b"them", "the stream goes on behind commands that failed")
    info = client.info()
    check((info["unexpected_error_replies"], info["master_link_status"]) == (4, "up"), f"{info['unexpected_error_replies']} errors")
    check(info["master_last_failed_command"].startswith("PUBLISH: ERR wrong number"), info["master_last_failed_command"])
    wait_until(lambda: "failed on this replica. Last failure: PUBLISH: ERR wrong" in node.log(), "it is logged")


def unknown_words(client, primary):
    """A command that is unknown begins a whole sync, which may end the same way: each one waits longer."""
    begun, gaps = time.monotonic(), []
    for _ in range(5):
        primary.say("JSON.SET", "s", "$", "1")  # of a module
        check(primary.asked() == ("?", -1), "it asks for a whole sync")
        gaps.append(time.monotonic() - begun)
        begun = time.monotonic()
        primary.whole(rdb(b"VALKEY080", string(b"text", b"again")))
        wait_until(lambda: client.info("replication")["master_link_status"] == "up", "it has synced again")
    check(all(gap > FIRST_WAIT_S * 2**n for n, gap in enumerate(gaps)), f"waits grow: {gaps}")
    check(client.get("text") == b"again" and client.get("behind") is None, "the data is the last file's")
    return gaps


@contextlib.contextmanager
def greeted_replica():
    """Yields the node, a client that may read there, and the primary that it has asked for a sync."""
    with tempfile.TemporaryDirectory() as home:
        write_conf(home)
        with Node("--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--dir", home) as lab:
            player, replica = Primary(), redis.Redis(connection_pool=lab.redis(single_connection_client=True).connection_pool)
            replica.execute_command("READONLY")
            greeted(player)
            yield lab, replica, player


def test_a_replica_applies_what_newer_primaries_send():
    with greeted_replica() as (lab, replica, player):
        newer_words(lab, replica, player)
        failing_words(lab, replica, player)
        unknown_words(replica, player)
