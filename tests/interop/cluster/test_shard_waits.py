"""With sync-replication, commands wait for their shard instead of being refused
(app/server/sync_wait.h)."""
import contextlib

import pytest
import redis

from lab import SLOTS, Cluster, Connection, Down, Refusal, check, fields, wait_until
from lab.background import Background, running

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


def form(lab, *replicas):
    lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    for who in replicas:
        lab.ask(who, "CLUSTER", "MEET", *lab.address(1))
        wait_until(lambda who=who: lab.ask(who, "CLUSTER", "REPLICATE", lab.ask(1, "CLUSTER", "MYID")),
                   f"{who} follows", WAIT_S, tolerate=(Refusal,))
    wait_until(lambda: state(lab, 1)["sync_set_linked"] == str(len(replicas)), "the set is complete", WAIT_S)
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
