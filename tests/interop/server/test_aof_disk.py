"""The append-only file on a disk that is slow, full or failing, and through power failures."""
import concurrent.futures
import contextlib
import os
import random
import re
import resource
import select
import socket
import time

import pytest

from lab import NODE_IP, PORT, Connection, Down, Node, aof, became, check, say, wait_until
from lab.aof import await_rewrite, persistence

ADDRESS = (NODE_IP, PORT)
SEED = int(os.environ.get("POLLIS_SEED", "1"))
CLIENTS = "abcd"
POLICIES = ("always", "everysec", "no")
REPLY_FIRST = ("--aof-write-before-reply", "no")


@pytest.fixture
def disk(tmp_path):
    return aof.Disk(tmp_path)


def node_on(disk, policy, *options):
    return Node(*aof.OPTIONS, *disk.options, "--appendfsync", policy, *options, memory=256,
                prefix_command=disk.prefix)


def is_silent(connection):
    return not select.select([connection.socket], [], [], 0.2)[0]


@pytest.mark.shapes("three")
def test_always_answers_nobody_before_the_sync(disk):
    with node_on(disk, "always") as node, Connection(ADDRESS, 20) as writer, \
            Connection(ADDRESS, 20) as reader:
        client = node.redis()
        disk.order("stall")
        writer.send(["SET", "key", "new"])
        wait_until(lambda: persistence(client)["aof_pending_bio_fsync"], "the sync has begun")
        reader.send(["GET", "key"])
        check(is_silent(writer) and is_silent(reader), "neither the write nor its value is shown")
        disk.withdraw("stall")
        check((writer.receive(), reader.receive()) == (b"OK", b"new"), "both are answered")

        disk.order("fail")
        writer.send(["SET", "key", "lost"])
        check(node.process.wait(20) == 1 and "policy is 'always'" in node.log(), "the node ends")
        with pytest.raises(Down, match="reset"):
            writer.receive()
        check(re.search(rb"new\r\n#LEN:\d+\r\n#SUM:\w+\r\n\Z", aof.last_incr(disk.directory).read_bytes()),
              "the file ends with the last byte that was synced")


def test_everysec_writes_on_during_a_sync(disk):
    with node_on(disk, "everysec") as node:
        client = node.redis()
        disk.order("stall")
        client.incr("count")
        wait_until(lambda: persistence(client)["aof_pending_bio_fsync"], "the sync has begun")
        wait_until(lambda: client.incr("count") and persistence(client)["aof_delayed_fsync"] == 1,
                   "the slow sync is reported while it runs")
        check(say(client, "WAITAOF 1 0 20") == [0, 0], "nothing is durable yet")
        count = client.incr("count")
        wait_until(lambda: persistence(client)["aof_buffer_length"] == 0, "all is written")
        node.kill()
        disk.withdraw("stall")
        node.start()
        check(int(node.redis().get("count")) == count, "every acknowledged write is there")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("policy", ("everysec", "no"))
def test_a_killed_process_loses_no_acknowledged_write(policy):
    """The writer is slowed down, so that a reply which does not wait for it is lost for certain."""
    with Node(*aof.OPTIONS, "--appendfsync", policy, memory=256) as node:
        writes = (["INCR", "n"], ["EVAL", "return redis.call('incr', KEYS[1])", "1", "n"],
                  ["SWAPDB", "0", "1"])
        for commands, db, value in ((writes[:1], 0, b"1"), (writes[1:2], 0, b"2"), (writes, 1, b"4")):
            with Connection(ADDRESS, 20) as client:
                client.call("DEBUG", "AOF-FLUSH-SLEEP", 200_000)
                client.send(*commands, ["QUIT"])
                replies = [client.receive() for _ in commands]
                node.kill()
            node.start()
            check(node.redis(db=db).get("n") == value, f"{commands} got {replies}, and is kept")


def test_only_writes_wait_for_a_slow_file_and_a_directive_ends_that():
    with Node(*aof.OPTIONS, memory=256) as node, Connection(ADDRESS, 20) as writer:
        client = node.redis()
        say(client, "DEBUG AOF-FLUSH-SLEEP 60000000")
        writer.send(["SET", "key", "new"])
        wait_until(lambda: client.get("key") == b"new", "reads go on")
        check(is_silent(writer), "the write is not acknowledged")
        client.config_set("aof-write-before-reply", "no")
        check(writer.receive() == b"OK" and client.set("other", 1), "writes no longer wait")
        check(persistence(client)["aof_buffer_length"] > 0, "although they are not in the file")


@pytest.mark.shapes("three")
def test_a_write_that_finds_the_disk_full_is_not_acknowledged():
    with Node(*aof.OPTIONS, memory=256) as node, \
            Connection(ADDRESS, 20) as writer:
        client = node.redis()
        client.set("first", bytes(100_000))  # the limit below must leave room for the log
        size = aof.last_incr(node.folder).stat().st_size
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (size + 10, -1))
        with pytest.raises(Down):
            writer.call("SET", "second", 2)
        check(persistence(client)["aof_last_write_status"] == "err", "the client was disconnected")
        for command in ("SET a 1", ["EVAL", "redis.call('set', 'a', 1)", "0"]):
            check("MISCONF" in say(client, command), f"{command} is refused at once")
        check(client.pipeline().strlen("first").execute() == [100_000], "a transaction can read")
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (-1, -1))
        say(client, "DEBUG AOF-FLUSH-SLEEP 200000")
        wait_until(lambda: say(client, "SET third 3") == b"OK", "writes are accepted again")
        node.kill()
        node.start()
        check(node.redis().get("third") == b"3", "and they wait for the file again")


def test_writes_wait_when_the_disk_is_far_behind(disk):
    with node_on(disk, "everysec", "--auto-aof-rewrite-percentage", "0", *REPLY_FIRST) as node, \
            Connection(ADDRESS, 20) as writer:
        client = node.redis()
        disk.order("stall")
        client.set("key", "old")
        wait_until(lambda: persistence(client)["aof_pending_bio_fsync"], "the sync has begun")
        while persistence(client)["aof_buffer_length"] <= 64 << 20:
            client.set("large", bytes(4 << 20))
        check(client.info("memory")["mem_aof_buffer"] > 64 << 20, "INFO memory shows it too")
        writer.send(["SET", "key", "new"])
        wait_until(lambda: client.info("clients")["blocked_clients"] == 1, "the write waits")
        check(client.get("key") == b"old", "reads go on")
        disk.withdraw("stall")
        check(writer.receive() == b"OK" and say(client, "DEBUG LOADAOF") == b"OK", "it goes on")
        check(client.get("key") == b"new", "the file has no hole")


def test_a_full_disk_refuses_writes_and_loses_none():
    with Node(*aof.OPTIONS, *REPLY_FIRST, memory=256) as node:
        client = node.redis()
        client.set("first", bytes(100_000))  # the limit below must leave room for the log
        say(client, "WAITAOF 1 0 0")
        size = aof.last_incr(node.folder).stat().st_size
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (size + 10, -1))
        client.set("second", "acknowledged")
        wait_until(lambda: persistence(client)["aof_last_write_status"] == "err", "INFO shows it")
        for command in ("SET a 1", "PING", ["EVAL", "redis.call('set', 'a', 1)", "0"]):
            check("MISCONF Errors writing to the AOF file: File too large" in say(client, command),
                  f"{command} is refused")
        check(node.dpdk()["command_refused_aof_failed"] == 3, "the refusals are counted")
        check(client.get("second") == b"acknowledged", "reads go on")
        check("Errors trying to SHUTDOWN" in say(client, "SHUTDOWN"), "a write would be lost")
        wait_until(lambda: aof.last_incr(node.folder).stat().st_size == size, "no torn tail")
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (-1, -1))
        wait_until(lambda: say(client, "SET third 3") == b"OK", "writes are accepted again")
        check(say(client, "DEBUG LOADAOF") == b"OK" and client.dbsize() == 3, "nothing is lost")


def test_a_full_disk_stops_nothing_without_writes():
    """With a replica, the file gets a position mark for each message or PING in the stream."""
    with Node(*aof.OPTIONS, "--appendfsync", "always", "--repl-ping-replica-period", "3600",
              memory=256) as node, \
            Connection(ADDRESS, 20) as replica:
        client = node.redis()
        replica.send(["SYNC"])
        wait_until(lambda: client.info("stats")["sync_full"], "a full sync")
        client.set("first", bytes(100_000))  # the limit below must leave room for the log
        size = aof.last_incr(node.folder).stat().st_size
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (size + 10, -1))
        client.publish("channel", "message")
        check(client.strlen("first") == 100_000 and client.ping(), "the node answers")
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (-1, -1))
        client.set("second", 2)
        after = client.info("replication")["master_repl_offset"]
        node.kill()
        node.start()
        client = node.redis()
        check(client.dbsize() == 2, "the file is intact")
        check(client.info("replication")["second_repl_offset"] == after + 1,
              "its position counts the message")


def test_a_failed_sync_is_followed_by_a_new_base(disk):
    with node_on(disk, "everysec", "--rdb-key-save-delay", "100000000") as node:
        client = node.redis()
        disk.order("fail")
        client.set("key", 1)
        wait_until(lambda: persistence(client)["aof_rewrite_in_progress"], "a rewrite begins")
        disk.withdraw("fail")
        check("Input/output error" in say(client, "SET other 1"), "writes are refused")
        check(say(client, "WAITAOF 1 0 20") == [0, 0], "a second sync would prove nothing")
        client.config_set("rdb-key-save-delay", 0)
        client.config_set("appendonly", "no")
        check(client.set("other", 1), "appendonly no ends the refusal")
        client.config_set("appendonly", "yes")
        await_rewrite(client)

        disk.order("fail")
        client.set("key", 2)
        wait_until(lambda: node.log().count("Fail to fsync") == 2, "the second failure")
        disk.withdraw("fail")
        check(say(client, "WAITAOF 1 0 0") == [1, 0], "the node recovers by itself")
        node.kill()
        disk.lose_power(random.Random(SEED))
        node.start()
        check(node.redis().mget("key", "other") == [b"2", b"1"], "the new base has the keys")


def test_a_failed_rewrite_keeps_the_old_files(tmp_path):
    with Node(*aof.OPTIONS, "--dir", str(tmp_path), memory=256) as node:
        client = node.redis()
        obstacle = tmp_path / aof.FOLDER / "temp-appendonly.aof.base"
        obstacle.mkdir()
        for _ in range(3):
            client.incr("n")
            say(client, "BGREWRITEAOF")
            await_rewrite(client, "err")
        wait_until(lambda: "will retry in 1 minutes" in node.log(), "automatic rewrites pause")
        check(persistence(client)["aof_rewrites_consecutive_failures"] == 3, "INFO counts them")
        check(len(aof.listed(tmp_path)) == 5, "each attempt has added an incr file")
        check(say(client, "DEBUG LOADAOF") == b"OK" and client.get("n") == b"3", "nothing is lost")
        obstacle.rmdir()
        aof.rewrite(client)
        check(aof.listed(tmp_path) == ["2.base.rdb b", "5.incr.aof i"], "the next one replaces all")


class History:
    """Clients append their letters to one string, so each reply gives a write's place in the order.

    The same transaction counts the write in another slot. A second command, outside of it, copies
    that count to a third slot.
    """

    def __init__(self):
        self.known = b""  # what the node had after its last start
        self.acknowledged = {}  # the letter at each later place
        self.seen = 0  # the greatest length that a reader got
        self.connections = []

    def write(self, letter):
        with contextlib.suppress(Down), Connection(ADDRESS, 20) as client:
            self.connections.append(client)
            for _ in range(100_000):
                client.send(["MULTI"], ["APPEND", "log", letter], ["INCR", f"count:{letter}"],
                            ["EXEC"])
                place, count = [client.receive() for _ in range(4)][-1]
                self.acknowledged[place] = ord(letter)
                client.call("SET", f"copy:{letter}", count)

    def read(self):
        with contextlib.suppress(Down), Connection(ADDRESS, 20) as client:
            self.connections.append(client)
            for _ in range(1_000_000):
                self.seen = client.call("STRLEN", "log")

    @contextlib.contextmanager
    def clients(self, node):
        """Runs the clients during the block, and kills the node at its end."""
        self.connections = []
        with concurrent.futures.ThreadPoolExecutor(len(CLIENTS) + 1) as pool:
            running = [pool.submit(self.read), *(pool.submit(self.write, c) for c in CLIENTS)]
            try:
                wait_until(lambda: len(self.connections) == len(running) and self.acknowledged,
                           "the clients write", every=0.005)
                yield
            finally:
                node.kill()
                for client in self.connections:  # a dead node sends no reset
                    with contextlib.suppress(OSError):
                        client.socket.shutdown(socket.SHUT_RDWR)
            for thread in running:
                thread.result()

    def check(self, client, loses_nothing):
        """Returns how many acknowledged writes were lost."""
        log = client.get("log") or b""
        check(log.startswith(self.known), "what was loaded before is still there")
        check(all(log[place - 1] == letter for place, letter in self.acknowledged.items()
                  if place <= len(log)), "the writes are in the order of their replies")
        for letter in CLIENTS:
            count, copy = (int(client.get(f"{key}:{letter}") or 0) for key in ("count", "copy"))
            check(count == log.count(ord(letter)), "transactions are whole")
            if count > self.known.count(ord(letter)) + 1:
                check(count - 1 <= copy, "no earlier write is missing")
            check(copy <= count, "no later write is there")
        lost = sum(place > len(log) for place in self.acknowledged)
        check(not loses_nothing or (lost == 0 and self.seen <= len(log)),
              f"{lost} acknowledged writes are lost, and a reader saw {self.seen} of {len(log)}")
        self.known, self.acknowledged, self.seen = log, {}, 0
        return lost


def power_failures(disk, policy, strikes, promises=True):
    """Runs strike(node) under load, cuts the power and restarts, until one returns False.
    Returns the number of power failures, and that of acknowledged writes that were lost."""
    chance, history, count, lost = random.Random(SEED), History(), 0, 0
    with node_on(disk, policy) as node:
        for strike in strikes:
            with history.clients(node):
                goes_on = strike(node)
            disk.lose_power(chance)
            node.start()
            lost += history.check(node.redis(), promises and policy == "always")
            count += 1
            if not goes_on:
                break
    print(f"appendfsync {policy}: {count} power failures, {len(history.known)} writes kept, "
          f"{lost} acknowledged writes lost")
    return count, lost


def at_random_moments(count, batch=0):
    chance = random.Random(SEED + batch)

    def strike(_):
        time.sleep(chance.uniform(0, 0.1))
        if chance.random() < 0.5:
            with Connection(ADDRESS, 20) as admin:
                admin.call("BGREWRITEAOF")
            time.sleep(chance.uniform(0, 0.02))
        return True
    return [strike] * count


def test_a_few_power_failures(disk):
    power_failures(disk, "always", at_random_moments(3))


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.shapes("three")
@pytest.mark.parametrize("batch, policy", enumerate(("always", *POLICIES)))
def test_power_failures_at_random_moments(disk, batch, policy):
    """Four batches in two shapes make 200 power failures."""
    _, lost = power_failures(disk, policy, at_random_moments(25, batch))
    check(policy == "always" or lost > 0, "the simulated power failure does lose unsynced writes")


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("first_base", (False, True))
def test_power_failures_at_each_step_of_a_rewrite(disk, policy, first_base):
    """With first_base, appendonly is turned off and on. Writes are then not durable meanwhile."""
    commands = ([["CONFIG", "SET", "appendonly", word] for word in ("no", "yes")] if first_base
                else [["BGREWRITEAOF"]])

    def at_step(step):
        def strike(node):
            with Connection(ADDRESS, 20) as admin:
                disk.order("kill", str(step))
                admin.send(*commands)
                became(lambda: not node.alive() or "rewrite finished" in node.log(), 20, 0.005)
            return not node.alive()
        return strike

    count, _ = power_failures(disk, policy, map(at_step, range(1, 100)), promises=not first_base)
    check(10 < count < 99, f"the rewrite was cut at each of its steps, and then ended: {count}")
