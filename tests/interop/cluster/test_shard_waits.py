"""With sync-replication, commands wait for their shard instead of being refused
(app/db/exec/admit/sync_wait.h), and neither scripts nor outsiders stop it (cluster/sync/outsider.h)."""
import contextlib

import pytest
import redis

from lab import SLOTS, Cluster, Connection, Down, Refusal, check, fields, wait_until
from lab.background import Background, running
from lab.stock import CURRENT, DEBIAN

OPTIONS = ["--sync-replication", "yes", "--repl-diskless-sync-delay", "0"]
WAIT_S = 60
SPIN = """redis.call('INCR', KEYS[1])
local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
local ends = now() + ARGV[1]
while now() < ends do end
return 1"""
# Replicas get each of these commands, and are silent unless they say that they apply them.
UNIONS = """local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
for i = 1, 20000 do redis.call('SADD', KEYS[1], 'm' .. i) end
local ends = now() + ARGV[1]
while now() < ends do
    redis.call('SUNIONSTORE', KEYS[2], KEYS[1], KEYS[2])
    for i = 1, 10000 do end -- as in Redis, only Lua's own instructions let packets pass
end
return 1"""


def state(lab, who):
    return fields(lab.text(who, "INFO", "replication"))


def form(lab, *replicas, first_slot=0):
    lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", first_slot, SLOTS - 1)
    attach(lab, *replicas)


def attach(lab, *replicas):
    linked = str(int(state(lab, 1)["sync_set_linked"]) + len(replicas))
    lab.meet(1, *replicas)
    lab.replicate(1, *replicas)
    wait_until(lambda: state(lab, 1)["sync_set_linked"] == linked, "the set is complete", WAIT_S)
    wait_until(lambda: isinstance(lab.ask(1, "EXISTS", "k"), int), "the slots are served", WAIT_S,
               tolerate=(Refusal,))


def refused(lab):
    return int(fields(lab.text(1, "INFO", "dpdk"))["command_refused_no_sync_replicas"])


def test_after_the_node_timeout_a_write_gets_the_error_that_cluster_clients_retry():
    with Cluster(1, 0, [*OPTIONS, "--cluster-node-timeout", "300"]) as lab:
        form(lab)
        with Connection(lab.address(1), WAIT_S) as client:
            client.send(*[("INCR", "k")] * 1000, ("EVAL", "redis.call('INCR', KEYS[1])", 1, "k"))
            errors = [str(client.receive()) for _ in range(1001)]
        check(all(error.startswith("CLUSTERDOWN NOSYNCREPLICAS ") for error in errors), errors[-2:])
        check(refused(lab) == 1001, "each is counted once")
        with pytest.raises(redis.exceptions.ClusterDownError):
            redis.RedisCluster(*lab.address(1), cluster_error_retry_attempts=2).incr("k")
        check(refused(lab) > 1002, "redis-py has tried again")


class Client(Background):
    """Repeats a command on one connection. BUSY is the only error that Redis would give."""

    def __init__(self, lab, *words):
        super().__init__(pause_s=0.002)
        self.node, self.words, self.replies = Connection(lab.address(1), WAIT_S), words, 0

    def turn(self):
        try:
            self.node.call(*self.words)
            self.replies += 1
        except Refusal as refusal:
            if refusal.kind != "BUSY":
                raise

    def hang_up(self):
        with contextlib.suppress(Down):
            self.node.close()


def go_on(clients):
    for client in clients:
        before = client.replies
        wait_until(lambda c=client, b=before: c.replies > b + 1 or c.error, "a client goes on", WAIT_S)
        check(not client.error, f"{client.words} met {client.error!r}")


@pytest.mark.long
@pytest.mark.shapes("two")
@pytest.mark.parametrize("script", [SPIN, UNIONS], ids=["spin", "unions"])
def test_a_script_that_outlasts_the_node_timeout_stops_nothing(script):
    """Each lcore has some of the clients. The first script ends before busy-reply-threshold."""
    with Cluster(3, 0, [*OPTIONS, "--cluster-node-timeout", "3000"]) as lab:
        form(lab, 2, 3)
        epoch = state(lab, 1)["sync_epoch"]
        clients = [Client(lab, name, f"k{n}") for name in ("INCR", "GET") for n in range(4)]
        with running(*clients):
            for seconds in (4, 8):
                go_on(clients)
                check(lab.ask(1, "EVAL", script, 2, "{s}a", "{s}b", seconds, seconds=WAIT_S) == 1,
                      "the script is answered")
            go_on(clients)
        check(state(lab, 1)["sync_epoch"] == epoch, "the primary was not replaced")


@pytest.mark.long
def test_a_node_is_ready_only_while_its_shard_has_all_members():
    def shows(ready, *nodes):
        wait_until(lambda: all(state(lab, who).get("sync_ready") == ready for who in nodes),
                   lambda: f"sync_ready:{ready}: {[state(lab, who) for who in nodes]}", WAIT_S)

    with Cluster(3, 0, OPTIONS) as lab:
        shows("1", 1, 2, 3)  # before the cluster is created
        form(lab, 2)
        shows("1", 1, 2)
        attach(lab, 3)
        shows("1", 1, 2, 3)
        members = {lab.cli(who, "CLUSTER", "MYID") for who in (2, 3)}
        check(set(state(lab, 1)["sync_members"].split(",")) == members, "both replicas are members")
        lab.kill(3)
        shows("0", 1, 2)
        lab.start(3)
        shows("1", 1, 2, 3)
        lab.ask(1, "SET", "k", "kept")
        for who in (1, 2, 3):  # a rolling restart without files, as fast as the probe allows
            lab.kill(who)
            lab.start(who)
            shows("1", who)
        shows("1", 1, 2, 3)
        check(redis.RedisCluster(*lab.address(1)).get("k") == b"kept", "the shard has its data")


@pytest.mark.long
@pytest.mark.parametrize("version", [DEBIAN, *CURRENT])
@pytest.mark.parametrize("voter, factor", [("r2", 10), (4, 0)])
def test_an_emptied_stock_primary_neither_stops_the_shard_nor_takes_it_over(version, voter, factor):
    """r1 gives its only slot to node 1. By default it then does not stand. With the factor 0 it
    does, and only Pollis voters stop it. The shard's own replicas are frozen meanwhile."""
    voters = (voter, "r3" if voter == "r2" else 5)
    options = ["--cluster-replica-validity-factor", str(factor), "--repl-diskless-sync-delay", "0"]
    with Cluster(3 if voter == "r2" else 5, 3 if voter == "r2" else 1, options, version=version,
                 own_options=lambda who: OPTIONS if who in (1, 2, 3) else []) as lab:
        for slot, who in enumerate(("r1", *voters)):
            lab.ask(who, "CLUSTER", "ADDSLOTS", slot)
            lab.ask(who, "CLUSTER", "SET-CONFIG-EPOCH", slot + 1)
        for who in ("r1", *voters):
            lab.ask(who, "CLUSTER", "MEET", *lab.address(1))
        form(lab, 2, 3, first_slot=3)
        wait_until(lab.agree, "all nodes know the slots", WAIT_S)
        lab.ask("r1", "SET", "{06S}", "moved")  # slot 0
        lab.tool("redis-cli", "--rdb", lab.path("r1", "copy"), "-h", lab.address("r1")[0],
                 "-p", str(lab.address("r1")[1]))
        lab.ask("r1", "APPEND", "{06S}", "!")  # now it has an offset
        source, target = (lab.cli(who, "CLUSTER", "MYID") for who in ("r1", 1))
        clients = [Client(lab, "INCR", "k")]
        with running(*clients):
            lab.tool("redis-cli", "--cluster", "reshard", lab.endpoint(1), "--cluster-from", source,
                     "--cluster-to", target, "--cluster-slots", "1", "--cluster-yes")
            wait_until(lambda: lab.counters(1)["cluster_outsider"] > 0
                       and int(state(lab, 1)["sync_psync_refused_outsider"]) > 1, "r1 follows", WAIT_S)
            go_on(clients)
        check(state(lab, "r1")["master_link_status"] == "down", "it is not synced")
        last = lab.ask(1, "INCR", "k")

        for who in (2, 3):
            lab.strike("stop", who)
        lab.kill(1)
        if factor == 0:
            wait_until(lambda: all(lab.counters(who)["cluster_ballot_outsider"] for who in voters),
                       "it gets no votes", WAIT_S)
        else:
            wait_until(lambda: "Disconnected from" in lab.log("r1"), "it does not stand", WAIT_S)
        for who in (2, 3):
            lab.recover("stop", who)

        def count():
            heirs = [who for who in (2, 3) if state(lab, who)["role"] == "master"]
            return heirs and lab.ask(heirs[0], "INCR", "k")

        check(wait_until(count, "a member serves", WAIT_S, tolerate=(Refusal, Down)) > last,
              "no write is lost")
