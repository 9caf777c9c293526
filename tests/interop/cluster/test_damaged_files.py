"""A node with a flipped bit in its files gets the keys from its shard, or refuses to serve
(app/doc/operate/durability.md). The node simulator tries many more places."""
import contextlib
import pathlib
import signal

import pytest
import redis

from lab import (KERNEL_IP, SLOTS, Cluster, Down, Node, RedisServer, Refusal, aof, check, fields, process, say,
                 wait_until)

OPTIONS = (*aof.OPTIONS, "--appendfsync", "always", "--repl-diskless-sync-delay", "0")
VALUES = {"{a}base": b"in the base", "{a}first": b"900050", "{a}last": b"x" * 100}
PLACES = {"value": ("*.incr.aof", b"900050", 0, 8), "length": ("*.incr.aof", b"$100\r\nx", 1, 8),
          "checksum": ("*.incr.aof", b"#LEN:", 6, 1), "base": ("*.base.rdb", b"in the base", 0, 1),
          "manifest": ("*.manifest", b"type i", 5, 1)}
WAIT_S = 60


def flip(folder, place):
    """Returns the file and its new bytes."""
    pattern, text, offset, bit = PLACES[place]
    path = max(pathlib.Path(folder).glob(pattern))
    data = bytearray(path.read_bytes())
    data[data.rindex(text) + offset] ^= bit
    path.write_bytes(data)
    return path, data


def await_info(lab, who, **expected):
    wait_until(lambda: expected.items() <= fields(lab.ask(who, "INFO")).items(), f"{who} shows {expected}",
               WAIT_S, tolerate=(Down,))


@contextlib.contextmanager
def shard(mode, *options):
    with Cluster(3 if mode == "yes" else 2, 0, (*OPTIONS, "--cluster-node-timeout", "15000",
                                                "--sync-replication", mode, *options)) as lab:
        replicas = [who for who in lab.everybody() if who != 1]
        lab.assign_slots({1: (0, SLOTS - 1)})
        lab.meet()
        lab.replicate(1, *replicas)
        wait_until(lambda: pathlib.Path(lab.path(1, "nodes.conf")).read_text().count("slave") == len(replicas),
                   "the primary has saved its replicas", WAIT_S)
        if mode == "yes":
            await_info(lab, 1, sync_set_linked="2", sync_set_changing="0", sync_refusal="none")
        primary = redis.Redis(*lab.address(1))
        for key, value in VALUES.items():
            wait_until(lambda: lab.ask(1, "SET", key, value), "a write", WAIT_S, tolerate=(Refusal,))
            if key == "{a}base":
                aof.rewrite(primary)
        for who in replicas:
            aof.await_link(primary, redis.Redis(*lab.address(who)))
        yield lab


def values_of(lab, who):
    with redis.Redis(*lab.address(who)).client() as client:
        client.readonly()
        return dict(zip(VALUES, client.mget(*VALUES)))


@pytest.mark.parametrize("mode, place", [
    pytest.param(mode, place, marks=() if place == "value" else pytest.mark.long)
    for mode in ("no", "yes") for place in PLACES])
def test_a_damaged_primary_gets_the_keys_of_its_replica(mode, place):
    with shard(mode) as lab:
        lab.kill(1, signal.SIGTERM)
        path, damaged = flip(lab.path(1, aof.FOLDER), place)
        lab.start(1)
        await_info(lab, 1, master_link_status="up")
        for who in lab.everybody():
            wait_until(lambda: values_of(lab, who) == VALUES, f"{who} has the right values", WAIT_S,
                       tolerate=(redis.RedisError,))
        if (mode, place) == ("yes", "length"):
            check(b"$900" in path.with_suffix(".aof.damaged").read_bytes(), "the tail is kept")
        else:
            check(pathlib.Path(f"{path.parent}.damaged", path.name).read_bytes() == damaged, "the file is kept")


def test_a_damaged_primary_without_a_successor_ends_until_its_files_are_accepted():
    with shard("no", "--cluster-replica-no-failover", "yes") as lab:
        wait_until(lambda: "slave,nofailover" in pathlib.Path(lab.path(1, "nodes.conf")).read_text(),
                   "the primary has saved that its replica cannot take over", WAIT_S)
        lab.kill(1)
        path, damaged = flip(lab.path(1, aof.FOLDER), "value")
        lab.processes[1] = process.start_server(  # lab.start() needs a node that keeps running
            ["ip", "netns", "exec", lab.network.namespace(1).name, *lab.command(1)], lab.path(1, "log"),
            lab.environment)
        check(lab.processes[1].wait(WAIT_S) == 1 and "aof.accept" in lab.log(1).splitlines()[-1], lab.log(1))
        check(path.read_bytes() == damaged and lab.ask(2, "DBSIZE") == len(VALUES), "both copies are unchanged")
        path.with_name("appendonly.aof.accept").touch()
        lab.start(1)
        wait_until(lambda: values_of(lab, 2)["{a}first"] == b"100050", "the replica follows", WAIT_S,
                   tolerate=(redis.RedisError,))


def test_a_damaged_node_neither_saves_nor_leads_after_a_sync_that_broke_off():
    with shard("no") as lab:
        lab.ask(2, "CONFIG", "SET", "rdb-key-save-delay", str(WAIT_S * 1000000))
        lab.kill(1, signal.SIGTERM)
        flip(lab.path(1, aof.FOLDER), "value")
        lab.start(1)
        wait_until(lambda: "sync: receiving" in lab.log(1), "the full sync begins", WAIT_S)
        lab.kill(2)
        with pytest.raises(Refusal):
            lab.ask(1, "CLUSTER", "FAILOVER", "TAKEOVER")
        with pytest.raises(Refusal, match="damaged"):
            lab.ask(1, "SAVE")
        lab.start(2)
        wait_until(lambda: values_of(lab, 1) == VALUES, "it gets the keys", WAIT_S, tolerate=(redis.RedisError,))
        wait_until(lambda: lab.ask(1, "SAVE"), "it saves them", WAIT_S, tolerate=(Refusal,))


def test_a_replica_with_a_damaged_rdb_file_syncs_but_is_not_promoted(tmp_path):
    with Node(memory=256) as node, RedisServer(str(tmp_path), "--bind", "*", "--protected-mode", "no",
                                               "--repl-diskless-sync-delay", "0") as primary:
        primary.set("key", "right")
        node.kill()
        dump = pathlib.Path(node.folder, "dump.rdb")
        dump.write_bytes(b"REDIS0010\xfe")
        say(primary, "ACL SETUSER default -psync -sync")
        node.options += ["--replicaof", KERNEL_IP, primary.config_get("port")["port"]]
        node.start()
        for command in ("SAVE", "GET key"):
            with pytest.raises(redis.RedisError, match="Link with MASTER is down"):
                node.redis().execute_command(*command.split())
        check(node.redis().info()["slave_priority"] == 0, "Sentinel does not choose it")
        with contextlib.suppress(redis.ConnectionError):
            node.redis().slaveof()
        check(node.process.wait(WAIT_S) == 1, "it ends instead of becoming an empty primary")
        say(primary, "ACL SETUSER default +@all")
        node.kill()
        node.start()
        aof.await_link(primary, node.redis())
        check(node.redis().get("key") == b"right" and node.redis().save(), "it is an ordinary replica")
        check(node.redis().info()["slave_priority"] == 100, "Sentinel may choose it")
        check(dump.with_suffix(".rdb.damaged").read_bytes() == b"REDIS0010\xfe", "the file is kept")
