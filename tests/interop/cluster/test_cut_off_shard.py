"""Elections that no voter has seen must not outbid the node to which an operator has given the slots."""
import itertools

import pytest

from lab import Cluster, Down, Refusal, Routers, stays, wait_until
from lab.sync_shard import SyncShard

SLOT, KEY = 3300, "b"
SHARD, VOTERS = (1, 2, 3), ("r1", "r2")


@pytest.mark.long
def test_a_cut_off_sync_shard_that_elects_twice_takes_no_slot_back():
    def wait(condition, what):
        wait_until(condition, what, 60, tolerate=(Down, Refusal))

    with Cluster(3, 2, ["--cluster-node-timeout", "5000"], network=Routers, version="valkey-9.1",
                 own_options=lambda who: ("--sync-replication", "yes") if who in SHARD else ()) as lab:
        lab.form({"r1": (0, SLOT - 1), 1: (SLOT, SLOT), "r2": (SLOT + 1, 16383)}, {2: 1, 3: 1})
        wait(lambda: lab.ask(1, "SET", KEY, "old"), "the shard serves")
        wait(lambda: all(len(lab.ask(who, "CLUSTER", "LINKS")) == 8 for who in SHARD), "all links are known")
        lab.network.cut([*itertools.product(SHARD, VOTERS), *itertools.product(VOTERS, SHARD)])
        shard = SyncShard(lab, SHARD)
        for wins in range(2):
            replica = wait_until(lambda: shard.roles(SHARD), "the shard settles", 60)[1 + wins]
            wait(lambda: lab.ask(replica, "CLUSTER", "FAILOVER"), f"{replica} may stand")
            wait(lambda: shard.roles(SHARD)[:1] == [replica], f"{replica} wins without a voter")
        lab.ask("r1", "CLUSTER", "BUMPEPOCH")
        lab.ask("r1", "CLUSTER", "SETSLOT", SLOT, "NODE", lab.ask("r1", "CLUSTER", "MYID"))
        wait(lambda: lab.ask("r1", "SET", KEY, "new"), "the new owner serves")
        wait(lambda: not lab.nodes("r2")[lab.endpoint(1)][-1], "the other voter knows it")
        lab.network.heal()
        for who in SHARD:
            wait(lambda: lab.nodes(who)[lab.endpoint("r1")][-1] == (f"0-{SLOT}",), f"{who} accepts it")
        stays(lambda: lab.ask("r1", "GET", KEY) == b"new", "it keeps the slot", 2)
