"""The base of the append-only file: the snapshot of a full sync becomes it, and it has a position."""
import contextlib
import random
import select

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, aof, became, check, say, wait_until
from lab.aof import await_link, await_rewrite, contents, persistence, write_every_type

SLOW_REWRITE = ("--rdb-key-save-delay", "100000000")


@contextlib.contextmanager
def primary_in(folder, *options):
    folder.mkdir()
    with RedisServer(str(folder), "--bind", "*", "--protected-mode", "no", "--repl-diskless-sync-delay", "0",
                     *options) as primary:
        write_every_type(primary, 1)
        yield primary


def follow(client, primary):
    say(client, f"REPLICAOF {KERNEL_IP} {primary.config_get('port')['port']}")


@pytest.mark.asan
@pytest.mark.shapes("three")
@pytest.mark.parametrize("policy, has_keys, diskless", (("always", False, "yes"), ("always", True, "no"),
                                                        ("everysec", True, "yes")))
def test_a_promoted_replica_loses_nothing_right_after_a_full_sync(tmp_path, policy, has_keys, diskless):
    """A rewrite would not end here."""
    with Node(*aof.OPTIONS, "--appendfsync", policy, *SLOW_REWRITE, memory=256) as node, \
            primary_in(tmp_path / "primary", "--repl-diskless-sync", diskless) as primary:
        client = node.redis()
        if has_keys:
            client.set("old", 1)
        follow(client, primary)
        wait_until(lambda: primary.incr("during") and client.info("replication")["master_link_status"] == "up",
                   "the sync ends", every=0.001)
        replies = client.pipeline(transaction=False).slaveof().set("promoted", 1).execute()
        before = contents(client)
        node.kill()
        node.start()
        check(replies == [True, True] and "list1" in before and contents(node.redis()) == before, "all keys are back")
        check(aof.listed(node.folder) == ["2.base.rdb b", "2.incr.aof i"], "the old files are gone")


@pytest.mark.parametrize("why", ("no file", "the file cannot be kept"))
def test_always_lets_writes_wait_if_a_rewrite_has_to_make_the_base(tmp_path, why):
    options = ("--repl-diskless-load", "swapdb") if why == "no file" else ()
    with Node(*aof.OPTIONS, "--appendfsync", "always", "--dir", str(tmp_path), *options, memory=256) as node, \
            primary_in(tmp_path / "primary") as primary, Connection((NODE_IP, PORT), 60) as writer:
        client = node.redis()
        (tmp_path / aof.FOLDER / "temp-appendonly.aof.received").mkdir()
        obstacle = tmp_path / aof.FOLDER / "temp-appendonly.aof.base"
        obstacle.mkdir()
        follow(client, primary)
        await_link(primary, client)
        wait_until(lambda: persistence(client)["aof_last_bgrewrite_status"] == "err", "a rewrite fails")
        check("read only replica" in say(client, "SET key 1"), "a replica refuses writes as usual")
        writer.send(["REPLICAOF", "NO", "ONE"], ["SET", "promoted", "1"])
        check(writer.receive() == b"OK", "the promotion")
        wait_until(lambda: client.info("clients")["blocked_clients"] == 1, "the write waits")
        check(client.llen("list1") == 149 and not select.select([writer.socket], [], [], 0)[0], "reads go on")
        obstacle.rmdir()
        say(client, "BGREWRITEAOF")
        check(writer.receive() == b"OK", "the write is acknowledged")
        before = contents(client)
        node.kill()
        node.start()
        check("promoted" in before and contents(node.redis()) == before, "all keys are back")


def test_a_power_failure_at_each_step_leaves_the_old_keys_or_the_new(tmp_path):
    disk, chance = aof.Disk(tmp_path), random.Random(1)
    with Node(*aof.OPTIONS, *disk.options, "--appendfsync", "always", memory=256, prefix_command=disk.prefix) as node, \
            primary_in(tmp_path / "primary") as primary:
        new = contents(primary)
        for step in range(1, 60, 2):
            client = node.redis()
            client.pipeline().flushall().set("old", step).execute()
            old = contents(client)
            disk.order("kill", str(step))
            with Connection((NODE_IP, PORT), 20) as admin:
                admin.send(["REPLICAOF", KERNEL_IP, primary.config_get("port")["port"]])
                check(became(lambda: not node.alive() or "new AOF base" in node.log(), 20, 0.005), "the sync")
            ended = node.alive()
            node.kill()
            disk.lose_power(chance)
            node.start()
            check(contents(node.redis()) in ([new] if ended else [old, new]), f"the keys after step {step}")
            if ended:
                break
        check(10 < step < 59, f"the sync was cut at its steps, and then ended: {step}")


@pytest.mark.parametrize("preamble", ("yes", "no"))
def test_the_position_of_the_base_counts_if_no_command_follows_it(tmp_path, preamble):
    """A power failure can leave the new incr file empty, or with a part of its first command."""
    with Node(*aof.OPTIONS, "--aof-use-rdb-preamble", preamble, memory=256) as node, \
            primary_in(tmp_path / "primary") as primary:
        client = node.redis()
        follow(client, primary)
        await_link(primary, client)
        await_rewrite(client)
        check(aof.listed(node.folder)[0].endswith("rdb b" if preamble == "yes" else "aof b"), "the format")
        node.options += ["--replicaof", KERNEL_IP, primary.config_get("port")["port"]]
        with primary.client() as other:
            other.select(7)
            for count, left in enumerate((0, 5), 1):
                other.incr("counter")
                await_link(primary, client)
                aof.rewrite(client)
                node.kill()
                incr = aof.last_incr(node.folder)
                incr.write_bytes(incr.read_bytes()[:left])
                other.incr("counter")
                node.start()
                client = node.redis()
                await_link(primary, client)
                check(int(node.redis(db=7).get("counter")) == 2 * count, "the stream goes on in its database")
        check(primary.info("stats")["sync_full"] == 1, "the restarts needed no full sync")
