"""The greatest number of data lcores, with all that they share in use at once.

Redis is the judge: it follows the node as a replica, and loads its snapshot.
"""
import contextlib
import random
import shutil

import pytest

from lab import NODE_IP, PORT, SHAPES, Node, RedisServer, check, drawn_from, wait_until
from lab.background import Background
from lab.lcores import one_connection_to_each_lcore
from lab.sync import Writer, fill

DATA_LCORES = 15
ADDRESS = (NODE_IP, PORT)
ANSWER_S = 60
ACCOUNTS = [f"account:{n}" for n in range(24)]  # in different slots; their sum is always 0
TRANSFER = "redis.call('DECRBY', KEYS[1], ARGV[1]) return redis.call('INCRBY', KEYS[2], ARGV[1])"
TURNS = 150  # of each client, in each of the test's phases


class Client(Background):
    stop_s = ANSWER_S

    def __init__(self, node, name):
        super().__init__(name, pause_s=0.005)
        self.node, self.random, self.count = node, random.Random(f"{drawn_from()} {name}"), 0


class Teller(Client):
    """Moves an amount between two accounts, and sees no half of anybody's transfer."""

    def turn(self):
        giver, taker = self.random.sample(ACCOUNTS, 2)
        amount = self.random.randrange(1, 1000)
        if self.count % 2:
            self.node.call("EVAL", TRANSFER, 2, giver, taker, amount)
        else:
            for words in (["MULTI"], ["DECRBY", giver, amount], ["INCRBY", taker, amount],
                          ["INCR", "transactions"], ["EXEC"]):
                self.node.call(*words)
        check(total(self.node.call("MGET", *ACCOUNTS)) == 0, "the accounts add up")
        self.count += 1


class Operator(Client):
    """Each of its commands stops all lcores."""

    def turn(self):
        check(len(self.node.call("KEYS", "account:*")) == len(ACCOUNTS), "KEYS finds all")
        self.node.call("CONFIG", "SET", "slowlog-max-len", 100 + self.count % 2)
        self.node.call("ACL", "SETUSER", "visitor", "on" if self.count % 2 else "off")
        self.count += 1


class Publisher(Client):
    """Every subscriber gets every message, in order."""

    def __init__(self, node, subscribers):
        super().__init__(node, "publisher")
        self.subscribers = subscribers
        for subscriber in subscribers:
            subscriber.call("SUBSCRIBE", "news")

    def turn(self):
        message = b"%d" % self.count
        check(self.node.call("PUBLISH", "news", message) == len(self.subscribers), "all listen")
        for subscriber in self.subscribers:
            check(subscriber.receive() == [b"message", b"news", message], "the next message")
        self.count += 1


def total(balances):
    return sum(map(int, balances))


def let_work(clients):
    goals = {client: client.count + TURNS for client in clients}
    wait_until(lambda: any(client.error for client in clients) or
               all(client.count >= goal for client, goal in goals.items()), "all clients work", 200)
    for client in clients:
        if client.error:
            client.stop()


def check_snapshot(admin, node, folder):
    admin.bgsave()
    wait_until(lambda: not admin.info("persistence")["rdb_bgsave_in_progress"], "BGSAVE ends", 60)
    assert admin.info("persistence")["rdb_last_bgsave_status"] == "ok"
    folder.mkdir()
    shutil.copy(f"{node.folder}/dump.rdb", folder)
    with RedisServer(str(folder)) as loaded:
        assert total(loaded.mget(ACCOUNTS)) == 0 and int(loaded.get("transactions")) > 0


def check_replica(admin, replica):
    def state(server):
        return (server.info("replication")["master_repl_offset"],
                server.execute_command("DEBUG", "DIGEST"))

    admin.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    wait_until(lambda: state(admin) == state(replica), "the replica is equal", 60)
    assert admin.info("stats")["sync_full"] == 1


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_fifteen_data_lcores_keep_one_order(monkeypatch, tmp_path):
    monkeypatch.setenv("POLLIS_LCORES", SHAPES["one"]._replace(data_lcores=DATA_LCORES).lcores())
    with Node("--enable-debug-command", "yes") as node, RedisServer(str(tmp_path)) as replica, \
            contextlib.ExitStack() as connections:
        admin = node.redis(ANSWER_S)
        assert node.dpdk()["data_lcores"] == DATA_LCORES
        fill(ADDRESS, 20000)
        admin.mset(dict.fromkeys(ACCOUNTS, 0))
        first, second, third = (one_connection_to_each_lcore(admin, connections) for _ in range(3))
        tellers = [Teller(link, f"teller{n}") for n, link in enumerate(first)]
        operators = [Operator(link, f"operator{n}") for n, link in enumerate(second[1::7])]
        clients = [*tellers, *operators, Publisher(second[0], third),
                   *(Writer(ADDRESS, drawn_from() + n) for n in range(4))]
        barriers = node.dpdk()["barriers"]
        for client in clients:
            client.start()

        let_work(clients)
        replica.replicaof(*ADDRESS)
        wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the sync", 60)
        let_work(clients)
        check_snapshot(admin, node, tmp_path / "snapshot")
        let_work(clients)
        for client in clients:
            client.stop()

        assert int(admin.get("transactions")) == sum((teller.count + 1) // 2 for teller in tellers)
        assert node.dpdk()["barriers"] > barriers
        check_replica(admin, replica)


class Sleeper(Client):
    """DEBUG SLEEP stands for a slow command on a core of its own."""

    def __init__(self, node, name):
        super().__init__(node, name)
        self.key = name

    def turn(self):
        self.node.send(*[("DEBUG", "SLEEP", self.random.uniform(0.005, 0.015)), ("INCR", self.key)] * 50)
        for _ in range(50):
            self.node.receive()
            self.count = self.node.receive()


@pytest.mark.long
@pytest.mark.alone
def test_few_slow_commands_overtake_a_barrier(monkeypatch):
    monkeypatch.setenv("POLLIS_LCORES", SHAPES["one"]._replace(data_lcores=DATA_LCORES).lcores())
    with Node("--enable-debug-command", "yes") as node, contextlib.ExitStack() as connections:
        admin = node.redis(ANSWER_S)
        first, second = (one_connection_to_each_lcore(admin, connections) for _ in range(2))
        sleepers = [Sleeper(link, f"sleeper{n}") for n, link in enumerate(first)]
        counts = ("MGET", *(sleeper.key for sleeper in sleepers))
        for sleeper in sleepers:
            sleeper.start()
        let_work(sleepers)
        overtaken = []
        for link in second * 4:
            link.send(counts, ("MULTI",), ("KEYS", "none"), counts, ("EXEC",))
            before, *_, (_, inside) = (link.receive() for _ in range(5))
            overtaken += [int(now) - int(then) for then, now in zip(before, inside, strict=True)]
        for sleeper in sleepers:
            sleeper.stop()
        print("most commands that overtook a barrier:", max(overtaken))
        assert 0 < max(overtaken) <= 20
