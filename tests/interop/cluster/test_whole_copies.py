"""A replica has all the keys of its shard, or says that it has not."""
import contextlib
import os
import pathlib

import pytest

from lab import NODE_IP, PORT, Cluster, Connection, Down, Node, Refusal, fields, wait_until
from lab.fake_primary import Primary, rdb, string, write_conf

PRIMARY, REPLICA, VOTERS = 1, 4, (2, 3)
KEYS = {f"{{b}}{n}": b"%d" % n for n in range(100)}  # of the first primary
LIBRARY = "#!lua name=early\nredis.register_function('one', function() return 1 end)"
# In the stream, this write is as long as SELECT 0 and FLUSHALL together.
LATE = ("{b}x", b"hello world")
WAIT_S = 30


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication"))


def becomes(lab, who, **expected):
    wait_until(lambda: expected.items() <= state(lab, who).items(),
               lambda: f"{who} shows {expected}: {state(lab, who)}", WAIT_S, tolerate=(Down,))


def read(lab, who, *names):
    """Returns the values, or the error."""
    with Connection(lab.address(who), WAIT_S) as client:
        client.send(("READONLY",), ("MGET", *names))
        client.receive()
        return client.receive()


def holds(lab, who, keys):
    wait_until(lambda: read(lab, who, *keys) == list(keys.values()),
               lambda: f"{who} has all keys: {read(lab, who, *keys)}", WAIT_S)


@contextlib.contextmanager
def shard(*options):
    with Cluster(4, options=options) as lab:
        lab.form({PRIMARY: (0, 5460), 2: (5461, 10922), 3: (10923, 16383)}, {REPLICA: PRIMARY})
        lab.ask(PRIMARY, "MSET", *(word for pair in KEYS.items() for word in pair))
        holds(lab, REPLICA, KEYS)
        yield lab


@contextlib.contextmanager
def back_unheard(lab):
    """Restarts the primary. It hears no other node during the block."""
    for who in (REPLICA, *VOTERS):
        lab.strike("stop", who)
    lab.start(PRIMARY)
    wait_until(lambda: lab.ask(PRIMARY, "DBSIZE") == len(KEYS), "the file is loaded", tolerate=(Down, Refusal))
    yield
    for who in (REPLICA, *VOTERS):
        lab.recover("stop", who)


def replace_primary(lab):
    """The primary crashes one write after its last save."""
    lab.ask(PRIMARY, "SAVE")
    lab.ask(PRIMARY, "SET", *LATE)
    holds(lab, REPLICA, dict([LATE]))
    lab.kill(PRIMARY)
    becomes(lab, REPLICA, role="master")


def full_syncs(lab, who):
    return int(fields(lab.ask(who, "INFO", "stats"))["sync_full"])


@pytest.mark.shapes("two")
def test_a_restarted_primary_takes_no_write_before_it_knows_its_role():
    with shard("--cluster-allow-reads-when-down", "yes") as lab:
        lab.ask(PRIMARY, "DEL", "{b}0")
        lab.ask(PRIMARY, "PFADD", "{b}0", "member")  # PFCOUNT would store its result, and replicate that
        replace_primary(lab)
        with back_unheard(lab):
            offset = state(lab, PRIMARY)["master_repl_offset"]
            for words in (("FUNCTION", "LOAD", "REPLACE", LIBRARY), ("FUNCTION", "FLUSH"), ("FLUSHALL",), ("FLUSHDB", "ASYNC"),
                          ("EVAL", "return redis.call('FLUSHALL')", 0)):
                with pytest.raises(Refusal, match="CLUSTERDOWN"):
                    lab.ask(PRIMARY, *words)
            assert lab.ask(PRIMARY, "PFCOUNT", "{b}0") == 1
            assert state(lab, PRIMARY)["master_repl_offset"] == offset
        becomes(lab, PRIMARY, role="slave", master_link_status="up")
        holds(lab, PRIMARY, dict([*list(KEYS.items())[1:], LATE]))
        assert full_syncs(lab, REPLICA) == 0


@pytest.mark.shapes("two")
@pytest.mark.parametrize("restarts_again", (False, True))
def test_a_restarted_primary_whose_offset_has_moved_gets_a_full_sync(restarts_again):
    with shard("--enable-debug-command", "yes") as lab:
        replace_primary(lab)
        with back_unheard(lab):
            assert lab.ask(PRIMARY, "DEBUG", "REPLICATE", "FLUSHALL") == b"OK"
            if restarts_again:
                lab.ask(PRIMARY, "SAVE")
                lab.recover("kill", PRIMARY)
        becomes(lab, PRIMARY, role="slave", master_link_status="up")
        holds(lab, PRIMARY, dict([*KEYS.items(), LATE]))


def test_a_restarted_primary_that_hears_nobody_can_be_reset():
    with shard() as lab:
        replace_primary(lab)
        with back_unheard(lab):
            with pytest.raises(Refusal, match="CLUSTERDOWN"):
                lab.ask(PRIMARY, "FLUSHALL")
            assert lab.ask(PRIMARY, "CLUSTER", "RESET", "HARD") == b"OK"
            assert lab.ask(PRIMARY, "DBSIZE") == 0
            assert lab.ask(PRIMARY, "FUNCTION", "LOAD", LIBRARY) == b"early"
            assert lab.ask(PRIMARY, "CLUSTER", "ADDSLOTSRANGE", 0, 16383) == b"OK"
            wait_until(lambda: lab.ask(PRIMARY, "SET", "new", 1), "it serves as a new cluster", tolerate=(Refusal,))
            assert lab.ask(PRIMARY, "KEYS", "*") == [b"new"]
        holds(lab, REPLICA, dict([*KEYS.items(), LATE]))


def move_saved_offset(path, by):
    """Changes repl-offset in an RDB file without a checksum. It is stored as a 16-bit integer."""
    data = bytearray(path.read_bytes())
    at = data.index(b"repl-offset\xc1") + len(b"repl-offset\xc1")
    data[at:at + 2] = (int.from_bytes(data[at:at + 2], "little") + by).to_bytes(2, "little")
    data[-8:] = bytes(8)
    path.write_bytes(data)


@pytest.mark.shapes("two")
def test_a_replica_whose_offset_is_inside_a_command_gets_a_full_sync():
    """Redis 7.0 and 8.8 do the same."""
    with shard() as lab:
        lab.ask(REPLICA, "SAVE")
        lab.kill(REPLICA)
        move_saved_offset(pathlib.Path(lab.path(REPLICA, "rdb")), 100)
        long = {"{b}long": b"v" * 1000}
        lab.ask(PRIMARY, "SET", "{b}long", long["{b}long"])
        lab.start(REPLICA)
        holds(lab, REPLICA, KEYS | long)
        assert state(lab, REPLICA)["master_link_end_bad_stream"] == "1"
        assert full_syncs(lab, PRIMARY) == 2


@pytest.mark.parametrize("stream", (b"alue\r\n", b"*1\r\n$5000000000\r\n"), ids=("malformed", "too long"))
def test_a_replica_with_a_broken_stream_claims_no_offset(tmp_path, stream):
    """Other nodes rank a replica by the offset that CLUSTER SHARDS shows."""
    def offset():
        nodes = [dict(zip(n[::2], n[1::2])) for shard in client.call("CLUSTER", "SHARDS") for n in shard[3]]
        return next(n[b"replication-offset"] for n in nodes if n[b"role"] == b"replica")

    write_conf(tmp_path)
    with Node("--cluster-enabled", "yes", "--dir", str(tmp_path)), Connection((NODE_IP, PORT)) as client:
        primary = Primary()
        primary.asked()
        primary.whole(rdb(b"REDIS0010", string(b"key", b"value")), offset=1000)
        wait_until(lambda: offset() == 1000, "the replica has synced", tolerate=(Refusal,))
        primary.link.sendall(stream)
        wait_until(lambda: offset() == 0, "it claims no offset")
        assert primary.asked() == ("?", -1)


def assert_redirects(lab, who, owner):
    moved = f"MOVED 3300 {lab.endpoint(owner)}"
    assert str(read(lab, who, *KEYS)) == moved
    with Connection(lab.address(who), WAIT_S) as client:
        client.call("READONLY")
        with pytest.raises(Refusal, match="non local key"):
            client.call("EVAL", "return redis.call('GET', '{b}1')", 0)
        assert client.call("SSUBSCRIBE", "{b}news") == [b"ssubscribe", b"{b}news", 1]


def delay_syncs(lab, seconds):
    lab.ask(PRIMARY, "CONFIG", "SET", "repl-diskless-sync-delay", seconds)


@pytest.mark.shapes("two")
@pytest.mark.parametrize("file", ("missing", "damaged"))
def test_a_replica_that_has_restarted_without_a_copy_redirects_its_readers(file):
    with shard() as lab:
        lab.ask(REPLICA, "SAVE")
        lab.kill(REPLICA)
        if file == "damaged":
            os.truncate(lab.path(REPLICA, "rdb"), 300)
        else:
            os.remove(lab.path(REPLICA, "rdb"))
        delay_syncs(lab, 1000)
        lab.start(REPLICA)
        wait_until(lambda: lab.info(REPLICA).get("cluster_state") == "ok" and lab.ask(REPLICA, "PING"),
                   "it serves", WAIT_S, tolerate=(Down, Refusal))
        assert_redirects(lab, REPLICA, PRIMARY)
        delay_syncs(lab, 0)
        holds(lab, REPLICA, KEYS)


@pytest.mark.shapes("two")
def test_a_replica_that_changes_its_shard_redirects_its_readers_until_it_has_synced():
    with shard() as lab:
        lab.replicate(VOTERS[0], REPLICA)
        wait_until(lambda: lab.ask(REPLICA, "DBSIZE") == 0, "it has the other shard's keys", WAIT_S,
                   tolerate=(Refusal,))
        delay_syncs(lab, 1000)
        lab.replicate(PRIMARY, REPLICA)
        assert_redirects(lab, REPLICA, PRIMARY)
        delay_syncs(lab, 0)
        holds(lab, REPLICA, KEYS)


def test_a_replica_with_an_old_copy_serves_it():
    with shard() as lab:
        lab.ask(REPLICA, "SAVE")
        lab.ask(PRIMARY, "ACL", "SETUSER", "default", "-psync")
        lab.recover("kill", REPLICA)
        wait_until(lambda: state(lab, REPLICA)["master_link_end_psync_refused"] != "0", "it gets no sync",
                   WAIT_S, tolerate=(Down, KeyError))
        holds(lab, REPLICA, KEYS)
