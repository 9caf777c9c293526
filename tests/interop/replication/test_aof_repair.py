"""An operator undoes a mistake in the append-only file, and the replicas follow. Files that a full
sync replaces after a start are kept."""
import contextlib
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
import redis

from lab import (KERNEL_IP, NODE_IP, PORT, Cluster, Down, Node, RedisServer, aof, check, run, say, stock,
                 wait_until)
from lab.aof import await_link, contents, encode, write_every_type

QUICK = ("--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1")
EDITED = "were changed after this node wrote them"
FLUSHALL = encode("FLUSHALL")


@contextlib.contextmanager
def primary_and_replica(tmp_path, *options):
    with Node(*aof.OPTIONS, *QUICK, *options, memory=256) as node, \
            RedisServer(str(tmp_path), "--replicaof", NODE_IP, str(PORT)) as replica:
        await_link(node.redis(), replica)
        yield node, replica


def restart(node, replica, how, path=None, edit=None):
    """Stops the primary, edits one file, and returns when the replica follows again."""
    node.kill(how)
    if path:
        before = path.read_bytes()
        path.write_bytes(edit(before))
        check(path.read_bytes() != before, "the edit changes the file")
    node.start()
    say(replica, "CLIENT KILL TYPE master")  # a killed node sends no reset
    client = node.redis()
    client.incr("later")
    await_link(client, replica)
    check(contents(replica) == contents(client), "the replica has the keys of the primary")
    return client


def await_checksum(path, after):
    wait_until(lambda: b"#SUM:" in path.read_bytes().rpartition(after)[2], "a checksum follows")


@pytest.mark.parametrize("how", (signal.SIGTERM, signal.SIGKILL), ids=("stopped", "killed"))
def test_a_replica_follows_when_a_command_is_removed(tmp_path, how):
    with primary_and_replica(tmp_path) as (node, replica):
        client, incr = node.redis(), aof.last_incr(node.folder)
        client.mset({"a": 1, "b": 1})
        client.flushall()
        wait_until(lambda: b"#REPL:" in incr.read_bytes().rpartition(FLUSHALL)[2], "a mark follows")
        await_link(client, replica)
        client = restart(node, replica, how, incr, lambda data: data.replace(FLUSHALL, b""))
        check(sorted(replica.keys()) == [b"a", b"b", b"later"], "the mistake is undone")
        check(EDITED in node.log(), "the edit is logged")
        check(client.info("replication")["second_repl_offset"] == -1, "there is no previous ID")
        client.config_set("repl-ping-replica-period", 3600)
        await_link(client, replica)
        client = restart(node, replica, signal.SIGTERM)
        check(EDITED not in node.log() and client.info("stats")["sync_full"] == 0,
              "the next restart is an ordinary one")


@pytest.mark.parametrize("name", ("2.base.aof", "2.incr.aof", "3.incr.aof"))
def test_a_replica_follows_when_a_value_is_changed_in_any_file(tmp_path, name):
    """The lengths stay as they are, so only a checksum can tell, and the operator has to accept the change."""
    options = ("--aof-use-rdb-preamble", "no", "--repl-ping-replica-period", "3600")
    with primary_and_replica(tmp_path, *options) as (node, replica):
        client, folder = node.redis(), pathlib.Path(node.folder, aof.FOLDER)
        client.set("in the base", "wrong")
        aof.rewrite(client)
        client.set("in the first incr file", "wrong")
        (folder / "temp-appendonly.aof.base").mkdir()
        say(client, "BGREWRITEAOF")
        aof.await_rewrite(client, "err")
        client.set("in the last one", "wrong")
        await_link(client, replica)
        await_checksum(aof.last_incr(node.folder), b"wrong")
        node.kill()
        path, accept = folder / f"appendonly.aof.{name}", folder / "appendonly.aof.accept"
        path.write_bytes(path.read_bytes().replace(b"wrong", b"right"))
        aof.check_refuses(node, accept.name)
        check(replica.mget(replica.keys()) == [b"wrong"] * 3, "the replica keeps its values")
        accept.touch()
        node.start()
        check(EDITED in node.log() and not accept.exists(), "the change is accepted once")
        restart(node, replica, signal.SIGTERM)
        check(b"right" in replica.mget(replica.keys()), "the replica has the new value")


def test_a_replica_whose_file_was_changed_makes_a_full_sync(tmp_path):
    with Node(*aof.OPTIONS, memory=256) as node, \
            RedisServer(str(tmp_path), "--bind", "*", "--protected-mode", "no", *QUICK) as primary:
        node.options += ["--replicaof", KERNEL_IP, primary.config_get("port")["port"]]
        say(node.redis(), ["REPLICAOF", *node.options[-2:]])
        await_link(primary, node.redis())
        primary.set("key", "right")
        await_link(primary, node.redis())
        node.kill(signal.SIGTERM)
        incr = aof.last_incr(node.folder)
        incr.write_bytes(incr.read_bytes().replace(b"right", b"wrong"))
        node.start()
        await_link(primary, node.redis())
        check(node.redis().get("key") == b"right", "it has the keys of its primary")


@pytest.mark.shapes("three")
def test_a_crash_is_not_taken_for_an_edit(tmp_path):
    with primary_and_replica(tmp_path) as (node, replica):
        for n, tail in enumerate((b"", encode("MULTI", "INCR torn"), b"#SUM:12")):
            client = node.redis()
            write_every_type(client, n)
            if n == 1:
                aof.rewrite(client)
                client.incr("counter")
            await_checksum(aof.last_incr(node.folder), b"counter")
            history = client.info("replication")["master_replid"]
            client = restart(node, replica, signal.SIGKILL, aof.last_incr(node.folder) if tail else None,
                             lambda data, tail=tail: data + tail)
            check(EDITED not in node.log(), f"a file that ends with {tail} is not an edited one")
            check(client.info("replication")["master_replid2"] == history, "the history goes on")


def test_a_transaction_with_a_message_can_be_piped_into_a_server(tmp_path):
    with primary_and_replica(tmp_path) as (node, replica):
        client = node.redis()
        client.pipeline().set("order", 1).publish("orders", "new").set("stock", 0).execute()
        say(client, "WAITAOF 1 0 0")
        say(replica, "REPLICAOF NO ONE")
        replica.flushall()
        with aof.last_incr(node.folder).open("rb") as file:
            subprocess.run(["redis-cli", "-p", replica.config_get("port")["port"], "--pipe"], stdin=file,
                           check=False, timeout=60)  # it counts annotations as errors
        check(replica.mget("order", "stock") == [b"1", b"0"], "the transaction is imported")


def shard(lab):
    """Makes node 1 a primary with 100 keys, node 2 its replica, and r1 a voter."""
    lab.form({1: (0, 16382), "r1": (16383, 16383)}, {2: 1})
    primary, replica = (redis.Redis(*lab.address(n)) for n in (1, 2))
    await_link(primary, replica)
    wait_until(lambda: primary.mset({f"{{b}}{i}": i for i in range(100)}), "a write", tolerate=(redis.ResponseError,))
    return primary, replica


def test_a_primary_does_not_hand_over_after_going_back_in_time():
    options = (*aof.OPTIONS, *QUICK, "--aof-timestamp-enabled", "yes", "--cluster-node-timeout", "15000")
    with Cluster(2, 1, options) as lab:
        primary, replica = shard(lab)
        incr = pathlib.Path(lab.path(1, aof.FOLDER), "appendonly.aof.1.incr.aof")
        stamp = int(re.findall(rb"#TS:(\d+)", incr.read_bytes())[-1])
        wait_until(lambda: primary.time()[0] > stamp, "the next second")
        primary.flushall()
        await_link(primary, replica)
        lab.kill(1, signal.SIGTERM)
        run(stock.find().cli.replace("-cli", "-check-aof"), "--truncate-to-timestamp", str(stamp),
            str(incr.with_name(aof.MANIFEST)))
        lab.start(1)
        wait_until(lambda: lab.ask(1, "DBSIZE") == lab.ask(2, "DBSIZE"), "both have the same keys", tolerate=(Down,))
        check(lab.ask(2, "DBSIZE") == 100 and lab.ask(1, "ROLE")[0] == b"master", "those of the file")


def test_a_repaired_primary_with_sync_replication_goes_on_after_takeover():
    options = (*aof.OPTIONS, *QUICK, "--cluster-node-timeout", "15000")
    with Cluster(2, 1, options, own_options=lambda who: ["--sync-replication", "yes"] * (who != "r1")) as lab:
        primary, _ = shard(lab)
        wait_until(primary.flushall, "the mistake", tolerate=(redis.ResponseError,))
        for who in (1, 2):
            lab.kill(who, signal.SIGTERM)
        incr = pathlib.Path(lab.path(1, aof.FOLDER), "appendonly.aof.1.incr.aof")
        incr.write_bytes(incr.read_bytes().partition(FLUSHALL)[0])
        lab.start(1)
        check(b"sync_whole:0" in lab.ask(1, "INFO"), "a node with changed files is not whole")
        lab.ask(1, "CLUSTER", "FAILOVER", "TAKEOVER")
        lab.start(2)
        wait_until(lambda: lab.cli(1, "SET", "{b}later", "1").strip() == "OK", "writes are accepted", 30)
        check(lab.ask(1, "DBSIZE") == lab.ask(2, "DBSIZE") == 101, "both have the keys of the file")


@pytest.mark.parametrize("sync", ("full", "partial"))
def test_the_files_are_kept_when_a_primary_hands_over(tmp_path, sync):
    """A truncation after a crash cannot be told from a power failure, so the replica wins."""
    with Cluster(2, 1, (*aof.OPTIONS, *QUICK, "--cluster-node-timeout", "15000")) as lab:
        primary, replica = shard(lab)
        primary.flushall()
        if sync == "full":
            replica.config_set("repl-backlog-size", 16384)
            primary.set("{b}beyond the backlog", "x" * 1000000)
            primary.delete("{b}beyond the backlog")
        await_link(primary, replica)
        lab.kill(1)
        incr = pathlib.Path(lab.path(1, aof.FOLDER), "appendonly.aof.1.incr.aof")
        incr.write_bytes(incr.read_bytes().partition(FLUSHALL)[0])
        lab.start(1)
        wait_until(lambda: b"master_link_status:up" in lab.ask(1, "INFO"), "it becomes a replica", 30)
        if sync == "full":
            check(lab.ask(1, "DBSIZE") == 0 and f"{aof.FOLDER}.replaced" in lab.log(1), "the log names the copy")
            aof.await_rewrite(redis.Redis(*lab.address(1)))
            shutil.copytree(lab.path(1, f"{aof.FOLDER}.replaced"), tmp_path / aof.FOLDER)
        else:
            wait_until(lambda: FLUSHALL in incr.read_bytes(), "the file is continued")
            shutil.copytree(incr.parent, tmp_path / aof.FOLDER)
            (tmp_path / aof.FOLDER / incr.name).write_bytes(incr.read_bytes().partition(FLUSHALL)[0])
        with RedisServer(str(tmp_path), *aof.OPTIONS) as other:
            check(len(contents(other)) == 101, "the copy has the keys")


@pytest.mark.parametrize("appendonly", ("yes", "no"))
def test_one_copy_is_kept_of_the_files_that_a_first_sync_replaces(tmp_path, appendonly):
    with Node("--appendonly", appendonly, memory=256) as node, \
            RedisServer(str(tmp_path), "--bind", "*", "--protected-mode", "no", *QUICK) as primary:
        folder, client = pathlib.Path(node.folder), node.redis()
        follow = f"REPLICAOF {KERNEL_IP} {primary.config_get('port')['port']}"
        primary.set("other", 1)  # beside an empty primary, each sync would keep the keys as .replaced-N too

        def sync_with(value):
            say(client, "REPLICAOF NO ONE")
            client.set("key", value)
            client.save()
            say(client, follow)
            await_link(primary, client)
            aof.await_rewrite(client)

        def kept():
            files = [path for path in folder.rglob("*") if ".replaced" in str(path) and path.is_file()]
            check(len(files) in (0, 4 if appendonly == "yes" else 1), f"one set of files: {files}")
            return {value for path in files for value in re.findall(rb"value\d", path.read_bytes())}

        sync_with("value0")
        check(not kept(), "a node that has loaded no keys keeps nothing")
        for value in (b"value1", b"value2"):
            say(client, "REPLICAOF NO ONE")
            client.set("key", value)
            client.save()
            node.kill()
            node.start()
            client = node.redis()
            say(client, follow)
            await_link(primary, client)
            check(kept() == {value} and "dump.rdb is kept as" in node.log(), f"the files with {value}")
            sync_with("value9")
            check(kept() == {value}, "a later sync leaves them alone")
