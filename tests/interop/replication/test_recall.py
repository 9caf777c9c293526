"""A standalone primary that has crashed takes its writes back from a replica (app/doc/operate/durability.md).

Valkey 9.1 loses them on both nodes. So the expected keys are those that the replica had before the crash.
"""
import contextlib
import pathlib
import shutil
import signal
import socket
import time

import pytest

from lab import Processes, RedisServer, release, run, stays, wait_until
from lab.fake_primary import MARK, rdb, string, text
from lab.imports import VALKEY
from lab.resp import Connection, Down, Refusal, fields, request
from lab.settings import PORT, ROOT
from lab.standalone import PRIMARY, Standalone
from lab.stock import find
from lab.tls import Certificates

GOLDEN = pathlib.Path(ROOT, "tests/golden/recall")
LIBRARY = "#!lua name=late\nredis.register_function('late', function() return 7 end)"
SMALL_BACKLOG = ("--repl-backlog-size", "16384")
PATIENCE_S = 10


def long(value, **more):
    return pytest.param(value, marks=pytest.mark.long, **more)


def names(prefix):
    return [f"{prefix}:{n}".encode() for n in range(100)]


def mset(prefix):
    return ["MSET", *(word for name in names(prefix) for word in (name, "x" * 300))]


SAVED = sorted(names("kept") + names("deleted"))
LATEST = sorted(names("kept") + names("new"))


def save_and_go_on(lab, noted=True):
    lab.write(mset("kept"), mset("deleted"), ["SAVE"], mset("new"), ["DEL", *names("deleted")])
    lab.await_sync()
    if noted:
        lab.await_note()


def keys(lab, seconds=8):
    return sorted(lab.served("KEYS", "*", seconds=seconds))


def keys_at_once(lab):
    """Fails with -LOADING if the primary waits."""
    return sorted(lab.ask(PRIMARY, "KEYS", "*"))


def is_waiting(lab):
    try:
        lab.ask(PRIMARY, "DBSIZE")
    except Refusal as refusal:
        return refusal.kind == "LOADING"
    return False


def keys_in(path, tmp_path):
    shutil.copy(path, tmp_path / "dump.rdb")
    with RedisServer(str(tmp_path)) as stock:
        return sorted(stock.keys())


def offer(lab, history, offset, login=(), count=1000):
    """Plays a replica that has so much. Returns its connection, and the primary's answer."""
    def attempt():
        link = Connection(lab.address(PRIMARY))
        if login:
            link.call("AUTH", *login)
        link.send(["PSYNC", history, offset + 1, "RECALL", count])
        answer = link.line()
        return None if b"Connect again" in answer else (link, answer)
    return wait_until(attempt, "the first data lcore answers", every=0)


def crash_both(lab):
    """Restarts only the primary. Returns its former history and offset."""
    before = lab.replication(PRIMARY)
    lab.strike("stop", 2)
    lab.kill(PRIMARY)
    lab.kill(2)
    lab.start(PRIMARY)
    return before["master_replid"], int(before["master_repl_offset"])


def give(lab, history, offset, answer):
    """Offers until the primary asks, and answers with these bytes."""
    link, _ = wait_until(lambda: (made := offer(lab, history, offset))[1].startswith(b"+RECALL ") and made,
                         "the primary asks for the data")
    link.socket.sendall(answer)
    return link


def await_close(link):
    with contextlib.suppress(Down):
        while True:
            link.more()


def snapshot(history, offset, payload):
    return f"+FULLRESYNC {history} {offset}\r\n$EOF:{MARK}\r\n".encode() + payload


# ---- the cure ----

def crash_and_compare(lab, way):
    lab.write(["SELECT", 3], ["SET", "reprieved", 1, "PX", 400], mset("other"))
    if way == "without_file":
        lab.write(mset("kept"), mset("new"))
    else:
        lab.write(mset("kept"), mset("deleted"), ["SAVE"], mset("new"), ["DEL", *names("deleted")])
    lab.write(["SELECT", 3], ["MULTI"], ["SET", "reprieved", 1, "KEEPTTL"], ["PERSIST", "reprieved"], ["EXEC"],
              ["FUNCTION", "LOAD", LIBRARY], ["PUBLISH", "channel", "message"], ["WAIT", 1, 0])
    for crash in range(1, 3):
        lab.write(["SELECT", 5], ["INCR", "crashes"], ["PFADD", "counted", crash], ["PFCOUNT", "counted"])
        lab.await_sync()
        lab.await_note()
        lab.restart()
        assert keys(lab) == LATEST
        with Connection(lab.address(PRIMARY), tls=lab.tls) as client:
            assert client.call("FCALL", "late", 0) == 7
            client.call("SELECT", 3)
            assert client.call("DBSIZE") == 101 and client.call("TTL", "reprieved") == -1
            client.call("SELECT", 5)
            assert int(client.call("GET", "crashes")) == crash
        lab.await_sync()
        assert sorted(lab.ask(2, "KEYS", "*")) == LATEST
        assert lab.replication(PRIMARY)["sync_full"] == "0"
    replica = lab.replication(2)
    assert (replica["sync_full"], replica["sync_partial_ok"]) == (("0", "2") if way == "partial" else ("1", "1"))
    assert not list(lab.dir(2).glob("*.replaced*"))


@pytest.mark.asan
@pytest.mark.shapes("two")
@pytest.mark.repeats_on_kernel
@pytest.mark.parametrize("way", ("partial", long("beyond_backlog"), "without_file"))
def test_a_killed_primary_serves_what_its_replica_had(way):
    with Standalone(own={2: SMALL_BACKLOG if way == "beyond_backlog" else ()}) as lab:
        crash_and_compare(lab, way)


def test_sentinel_needs_no_failover_for_it():
    with Standalone() as lab, Processes() as processes:
        conf = pathlib.Path(processes.folder, "sentinel.conf")
        conf.write_text("port 26379\nsentinel monitor shop {} {} 1\n".format(*lab.address(PRIMARY)), encoding="ascii")
        sentinel = processes.start("sentinel", [find(VALKEY).server, conf, "--sentinel"])
        wait_until(lambda: "+slave" in processes.log(sentinel), "Sentinel knows the replica", 30)
        crash_and_compare(lab, "partial")
        assert "+sdown" not in processes.log(sentinel)


def test_the_same_with_tls(tmp_path):
    tls = Certificates(str(tmp_path))
    options = ("--port", "0", "--tls-port", str(PORT), "--tls-replication", "yes", *tls.directives())
    with Standalone(2, *options, tls=tls.context(tls)) as lab:
        crash_and_compare(lab, "without_file")


@pytest.mark.long
def test_a_crash_just_after_a_save_or_a_flush():
    with Standalone() as lab:
        lab.write(mset("kept"), mset("new"), ["WAIT", 1, 0], ["SAVE"], ["SET", "last", 1], ["WAIT", 1, 0])
        lab.await_note()
        lab.restart()
        assert keys(lab) == sorted([*LATEST, b"last"])
        lab.await_sync()
        lab.write(["FLUSHALL"])
        lab.restart()
        assert keys(lab) == []


@pytest.mark.long
def test_the_replica_that_has_the_most_may_come_last():
    with Standalone(3) as lab:
        lab.write(mset("kept"), ["SAVE"], ["SET", "new:0", 1])
        lab.await_sync()
        lab.await_note()
        lab.strike("stop", 2)
        lab.write(*[["SET", "new:0", "x" * (1 << 20)]] * 16, mset("new"))  # more than reaches its host
        lab.await_sync(3)
        lab.strike("stop", 3)
        lab.restart()
        lab.recover("stop", 2)
        stays(lambda: is_waiting(lab), "the primary waits for the other replica", 1.5)
        lab.recover("stop", 3)
        assert keys(lab) == LATEST
        lab.await_sync()


@pytest.mark.long
def test_a_save_of_the_replica_makes_way():
    with Standalone() as lab:
        lab.write(mset("kept"), mset("new"))
        lab.await_sync()
        lab.await_note()
        lab.ask(2, "CONFIG", "SET", "rdb-key-save-delay", 1000000)
        lab.ask(2, "BGSAVE")
        lab.ask(2, "CONFIG", "SET", "rdb-key-save-delay", 0)  # for the next snapshots
        lab.restart()
        assert keys(lab) == LATEST
        wait_until(lambda: "needs a snapshot" in lab.log(2), "the save was given up")
        wait_until(lambda: fields(lab.ask(2, "INFO", "persistence"))["rdb_saves"] == "1", "the save is repeated")


# ---- what an operator orders still wins ----

@pytest.mark.parametrize("how", (long("file_after_stop"), "file_after_kill", long("file_before_kill"), "folder", long("removal")))
def test_a_restore_wins(how, tmp_path):
    with Standalone() as lab:
        save_and_go_on(lab)
        folder, backup = lab.dir(PRIMARY), tmp_path / "backup"
        run("cp", "-a", folder, backup)
        lab.write(["SAVE"])
        if how != "file_before_kill":
            lab.kill(PRIMARY, signal.SIGTERM if how == "file_after_stop" else signal.SIGKILL)
        if how == "folder":
            shutil.rmtree(folder)
            run("cp", "-a", backup, folder)
        elif how == "removal":
            (folder / "dump.rdb").unlink()
        else:
            run("cp", "-p", backup / "dump.rdb", folder)
        lab.restart()
        expected = [] if how == "removal" else SAVED
        assert keys_at_once(lab) == expected
        lab.await_sync()
        assert sorted(lab.ask(2, "KEYS", "*")) == expected


def test_shutdown_nosave_undoes_a_wrong_flush():
    with Standalone() as lab:
        lab.write(mset("kept"), mset("deleted"), ["SAVE"], ["FLUSHDB"])
        lab.await_sync()
        lab.await_note()
        with pytest.raises(Down):
            lab.ask(PRIMARY, "SHUTDOWN", "NOSAVE")
        lab.processes[PRIMARY].wait(20)
        lab.start(PRIMARY)
        assert keys_at_once(lab) == SAVED


@pytest.mark.parametrize("backlog", ((), long(SMALL_BACKLOG)), ids=("partial", "snapshot"))
def test_a_wrong_flush_returns_after_a_kill_but_a_file_outlasts_the_next_crash(backlog, tmp_path):
    with Standalone(own={2: backlog}) as lab:
        lab.write(mset("kept"), mset("deleted"), ["SAVE"])
        if backlog:  # the file gets an earlier ID than the snapshot
            lab.restart(how=signal.SIGTERM)
            lab.await_sync()
        lab.write(mset("new"), ["FLUSHDB"], ["SET", "later", 1])
        lab.await_sync()
        lab.await_note()
        lab.restart()
        assert keys(lab) == [b"later"]
        assert keys_in(lab.dir(PRIMARY) / "dump.rdb.replaced", tmp_path) == SAVED
        lab.await_sync()
        lab.write(["SAVE"], ["SET", "latest", 1], ["WAIT", 1, 0])
        lab.restart()
        assert keys(lab) == [b"later", b"latest"]
        assert [keys_in(path, tmp_path) for path in lab.dir(PRIMARY).glob("dump.rdb.replaced-*")] == [SAVED]


# ---- who waits ----

@pytest.mark.parametrize("case", ("orderly_stop", "appendonly", "cache", "replica_has_left", "stock_replica"))
def test_there_is_no_wait(case):
    """A cache is right when it is empty: a replica may have missed deletions."""
    options = {"appendonly": ("--appendonly", "yes"), "cache": ("--save", "")}.get(case, ())
    stock = case == "stock_replica"
    with Standalone(1 if stock else 2, *options, stock=int(stock)) as lab:
        lab.write(mset("kept"), mset("new"))
        lab.await_sync()
        if case in ("orderly_stop", "replica_has_left"):
            lab.await_note()
        if case == "replica_has_left":
            lab.ask(2, "REPLICAOF", "NO", "ONE")
            wait_until(lambda: not lab.note().exists(), "the note is removed")
        assert lab.note().exists() == (case == "orderly_stop")
        lab.kill(PRIMARY, signal.SIGTERM if case == "orderly_stop" else signal.SIGKILL)
        lab.strike("stop", lab.replicas[0])
        lab.start(PRIMARY)
        assert keys_at_once(lab) == (LATEST if case in ("orderly_stop", "appendonly") else [])


def test_a_replica_of_an_earlier_release_is_not_waited_for():
    with Standalone(1) as lab, Connection(lab.address(PRIMARY)) as link:
        link.call("REPLCONF", "capa", "eof", "capa", "psync2", "capa", "any-rdb")  # as 0.5.0 does
        link.send(["PSYNC", "?", -1])
        wait_until(lambda: b"+FULLRESYNC" in link.line(), "the sync begins")
        lab.restart()
        assert keys_at_once(lab) == []


@pytest.mark.long
@pytest.mark.timeout(900)  # the first run builds the release
@pytest.mark.parametrize("old", (1, 2), ids=("primary", "replica"))
def test_beside_the_last_release_a_crash_goes_as_before(old):
    with Standalone(own_builds={old: release.node_build(release.LAST)}) as lab:
        save_and_go_on(lab, noted=False)
        lab.restart()
        assert keys_at_once(lab) == SAVED
        lab.await_sync()


def test_the_wait_shows_a_loading_primary_and_survives_a_stop():
    with Standalone() as lab:
        save_and_go_on(lab)
        lab.strike("stop", 2)
        for how in (signal.SIGKILL, signal.SIGTERM):
            lab.restart(how=how)
            assert lab.ask(PRIMARY, "PING") == b"PONG"
            assert lab.ask(PRIMARY, "ROLE")[0] == b"master" and b"master" in lab.ask(PRIMARY, "HELLO")
            info = fields(lab.ask(PRIMARY, "INFO"))
            assert (info["role"], info["loading"]) == ("master", "1")
            for command in (["GET", "kept:1"], ["SET", "kept:1", 1], ["FLUSHALL"], ["EVAL", "return 1", 0], ["SYNC"]):
                with pytest.raises(Refusal, match="^LOADING"):
                    lab.ask(PRIMARY, *command)
        wait_until(lambda: b"newer data of its replicas" in lab.ask(PRIMARY, "INFO", "risks"), "a risk names the wait")
        assert fields(lab.ask(PRIMARY, "INFO", "risks"))["cluster_risk_replica_behind"] == "0"
        lab.recover("stop", 2)
        assert keys(lab) == LATEST


def test_replicaof_no_one_ends_the_wait():
    with Standalone() as lab:
        save_and_go_on(lab)
        crash_both(lab)
        assert is_waiting(lab)
        lab.write(["REPLICAOF", "NO", "ONE"], ["SET", "kept:1", 1])
        assert keys_at_once(lab) == SAVED


def test_a_primary_that_sentinel_has_replaced_becomes_a_replica():
    with Standalone() as lab:
        save_and_go_on(lab)
        lab.kill(PRIMARY)
        lab.ask(2, "REPLICAOF", "NO", "ONE")
        lab.start(PRIMARY)
        lab.write(["MULTI"], ["SLAVEOF", *lab.address(2)], ["CLIENT", "KILL", "TYPE", "normal"], ["EXEC"])
        wait_until(lambda: keys_at_once(lab) == LATEST, "it has the keys of its successor")
        assert lab.replication(PRIMARY)["role"] == "slave" and lab.replication(2)["sync_full"] == "0"
        wait_until(lambda: not lab.note().exists(), "the note is removed")


@pytest.mark.long
def test_a_replica_that_has_lost_its_keys_ends_the_wait():
    with Standalone() as lab:
        save_and_go_on(lab)
        crash_both(lab)
        shutil.rmtree(lab.dir(2))
        lab.start(2)
        assert keys(lab) == SAVED


@pytest.mark.long
def test_the_wait_for_a_dead_replica_ends():
    with Standalone() as lab:
        save_and_go_on(lab)
        crash_both(lab)
        stays(lambda: is_waiting(lab), "the primary waits", PATIENCE_S - 2)
        assert keys(lab) == SAVED
        lab.restart()
        assert keys_at_once(lab) == SAVED


@pytest.mark.long
def test_the_wait_begins_with_the_first_refused_command():
    """A service forwards the replica only after a probe, which may come late."""
    with Standalone() as lab:
        save_and_go_on(lab)
        lab.strike("stop", 2)
        lab.restart()
        stays(lambda: fields(lab.ask(PRIMARY, "INFO"))["loading"] == "1" and lab.ask(PRIMARY, "PING") == b"PONG",
              "the primary waits", PATIENCE_S + 3)
        lab.recover("stop", 2)
        assert keys(lab) == LATEST


@pytest.mark.long
def test_a_link_without_data_is_no_progress():
    with Standalone() as lab:
        save_and_go_on(lab)
        history, offset = crash_both(lab)
        link = give(lab, history, offset, f"+FULLRESYNC {history} {offset}\r\n".encode())

        def serves():
            with contextlib.suppress(OSError):
                link.socket.sendall(b"\n")
            return keys_at_once(lab)

        assert wait_until(serves, "the wait ends", PATIENCE_S + 5, every=0.5) == SAVED


@pytest.mark.long
def test_a_slow_transfer_is_progress():
    with Standalone() as lab:
        save_and_go_on(lab)
        history, offset = crash_both(lab)
        assert is_waiting(lab)
        link = give(lab, history, offset, snapshot(history, offset, b""))
        payload = rdb(b"REDIS0010", string(b"slow", b"value")) + MARK.encode()
        for byte in payload:
            time.sleep((PATIENCE_S + 3) / len(payload))
            link.socket.sendall(bytes([byte]))
        assert keys(lab) == [b"slow"]


# ---- whose data ----

def test_the_primary_dials_nobody_and_needs_no_password_of_its_replica():
    """The replica announces the address of another server, as behind NAT."""
    options = ("--requirepass", "secret", "--masterauth", "secret")
    announced = ("--replica-announce-ip", "10.78.0.1", "--replica-announce-port", "7009")
    Connection.password = "secret"
    try:
        with Standalone(2, *options, own={2: announced}) as lab, socket.create_server(("10.78.0.1", 7009)) as other:
            save_and_go_on(lab)
            lab.ask(2, "CONFIG", "SET", "requirepass", "its own")
            lab.restart()
            assert keys(lab) == LATEST
            other.setblocking(False)
            with pytest.raises(BlockingIOError):
                other.accept()
    finally:
        Connection.password = None


def test_only_a_user_who_may_write_every_key_counts():
    rights = {"sync": "", "some": "~some:* +set", "reads": "%R~* +set", "keys": "~*", "one": "~* +set db=0",
              "writes": "%W~* +set"}
    users = [word for name, more in rights.items()
             for word in ("--user", name, "on", ">secret", "+psync", "+replconf", "+ping", *more.split())]
    with Standalone(own={1: users, 2: ("--masteruser", "sync", "--masterauth", "secret")}) as lab:
        save_and_go_on(lab, noted=False)
        assert not lab.note().exists()
        lab.ask(2, "CONFIG", "SET", "masteruser", "writes")
        lab.write(["CLIENT", "KILL", "TYPE", "replica"])
        wait_until(lab.note().exists, "the replica counts")
        history, offset = crash_both(lab)
        for name in rights:
            _, answer = offer(lab, history, offset, (name, "secret"))
            assert answer.startswith(b"+RECALL " if name == "writes" else b"-LOADING"), name
            assert is_waiting(lab)


@pytest.mark.parametrize("restarts", (long(False), True), ids=("running", "restarted"))
def test_a_replica_with_changes_of_its_own_offers_nothing(restarts):
    with Standalone() as lab:
        save_and_go_on(lab)
        lab.ask(2, "CONFIG", "SET", "replica-read-only", "no")
        lab.ask(2, "DEL", *names("kept"))
        lab.ask(2, *mset("analyst"))
        lab.kill(PRIMARY)
        if restarts:
            lab.restart(2, signal.SIGTERM)
        lab.start(PRIMARY)
        assert keys(lab) == SAVED
        lab.await_sync()  # a full sync, after which it is a copy again
        lab.write(mset("new"), ["DEL", *names("deleted")], ["WAIT", 1, 0])
        lab.await_note()
        lab.restart()
        assert keys(lab) == LATEST


def test_the_recorded_file_of_such_a_replica_keeps_its_flag():
    with Standalone(1) as lab:
        lab.kill(PRIMARY)
        shutil.copy(GOLDEN / "own-changes.rdb", lab.dir(PRIMARY) / "dump.rdb")
        lab.own[PRIMARY] = ("--replicaof", "10.78.0.1", "7009")
        lab.start(PRIMARY)
        assert lab.ask(PRIMARY, "GET", "own") == b"1"
        lab.write(["SAVE"])
        assert b"repl-own-changes" in (lab.dir(PRIMARY) / "dump.rdb").read_bytes()


@pytest.mark.asan
@pytest.mark.shapes("two")
def test_the_primary_keeps_its_keys_whatever_a_replica_sends():
    with Standalone(2, "--repl-diskless-load", "flush-before-load") as lab:
        save_and_go_on(lab)
        history, offset = crash_both(lab)
        foreign = rdb(b"REDIS0010", string(b"foreign", b"1")) + MARK.encode()
        assert offer(lab, "f" * 40, offset)[1].startswith(b"-LOADING") and is_waiting(lab)
        for answer in (snapshot("f" * 40, offset, foreign), snapshot(history, offset - 1, foreign),
                       b"+CONTINUE " + b"f" * 40 + b"\r\n" + request(["FLUSHALL"])):
            await_close(give(lab, history, offset, answer))
        lab.restart()
        await_close(give(lab, history, offset, f"+CONTINUE {history}\r\n".encode()
                         + request(["CONFIG", "SET", "maxmemory-samples", 9]) + request(["FLUSHALL"])))
        for _ in range(2):
            give(lab, history, offset, snapshot(history, offset, foreign[:-50])).close()
        wait_until(lambda: offer(lab, history, offset) and not is_waiting(lab), "three failures end the wait")
        assert keys(lab) == SAVED
        assert lab.ask(PRIMARY, "CONFIG", "GET", "maxmemory-samples")[1] == b"5"


@pytest.mark.long
def test_a_snapshot_that_cannot_be_loaded_ends_the_node_and_leaves_its_file():
    with Standalone() as lab:
        save_and_go_on(lab)
        history, offset = crash_both(lab)
        twice = b"\x02" + text(b"set") + b"\x02" + text(b"member") * 2
        for _ in range(3):
            await_close(give(lab, history, offset, snapshot(history, offset, rdb(b"REDIS0010", twice) + MARK.encode())))
        wait_until(lambda: not lab.alive(PRIMARY) or not offer(lab, history, offset), "the node ends", tolerate=(Down,))
        assert lab.processes[PRIMARY].returncode == 1 and "The next start serves the RDB file" in lab.log(PRIMARY)
        lab.start(PRIMARY)
        assert keys_at_once(lab) == SAVED
