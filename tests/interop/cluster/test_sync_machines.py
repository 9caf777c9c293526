"""Three shards with sync-replication on three machines, of which one is lost without a crash notice."""
import pytest

from lab import check, fields
from lab.chaos.sharded import THREE_BY_THREE, sharded
from lab.measure.failover_probe import last_failover
from lab.sync_shard import MODE

pytestmark = pytest.mark.long

PAIRS = ((1, 2), (3, 4), (5, 6))
NINE = {"a": (1, 6, 8), "b": (2, 4, 9), "c": (3, 5, 7)}
SIX = {"a": (1, 6), "b": (2, 3), "c": (4, 5)}

# The machine of each shard's primary, and the lost machine. Renaming shards and machines gives all other cases.
CASES_OF_SIX = [("abc", "a"), ("aba", "a"), ("aba", "b"), ("aba", "c")]
CASES_OF_NINE = [*CASES_OF_SIX, ("aaa", "a"), ("aaa", "b")]


def on_machines(shards, machines, *options):
    zones = {who: name for name, nodes in machines.items() for who in nodes}
    return sharded(shards, *MODE, *options, own_options=lambda who: ["--availability-zone", zones[who]])


def place_primaries(cluster, shards, machines, placement):
    for shard, name in zip(shards, placement):
        cluster.promote(*set(shard) & set(machines[name]))


def lose_machine(cluster, nodes):
    """The history is checked while the machine is down, and again when it is back."""
    shards = cluster.shards
    with cluster.load(settles=False):
        cluster.note("lost machines", nodes)
        cluster.lose_power(*nodes)
        survivors = [who for who in cluster.nodes() if who not in nodes]
        cluster.wait(lambda: all(cluster.lab.flags(who, lost) & {"fail", "fail?"} for who in survivors for lost in nodes),
                     "all have noticed the loss")
    cluster.check_every_slot()
    for shard in shards:
        cause = last_failover(cluster.lab.address(cluster.primary(shard)))["cause"]
        check(cause != "crash_notice", "the loss is silent")
    with cluster.load():
        cluster.heal()


@pytest.mark.parametrize("placement, lost", CASES_OF_NINE)
def test_nine_nodes_survive_the_loss_of_a_machine(placement, lost):
    with on_machines(THREE_BY_THREE, NINE) as cluster:
        place_primaries(cluster, THREE_BY_THREE, NINE, placement)
        lose_machine(cluster, NINE[lost])


@pytest.mark.parametrize("placement, lost", CASES_OF_SIX)
def test_six_nodes_survive_the_loss_of_a_machine(placement, lost):
    def have_arbiters():
        states = (fields(cluster.ask(cluster.primary(pair), "INFO replication")) for pair in PAIRS)
        return all(state.get("sync_arbiter_apart") == state["sync_set_size"] == "1" for state in states)

    with on_machines(PAIRS, SIX, "--min-sync-replicas", "0") as cluster:
        cluster.wait(have_arbiters, "each shard has an arbiter on the third machine")
        place_primaries(cluster, PAIRS, SIX, placement)
        cluster.wait(have_arbiters, "the new primaries have arbiters")
        lose_machine(cluster, SIX[lost])
        cluster.wait(have_arbiters, "the shards are ready for the next loss")
