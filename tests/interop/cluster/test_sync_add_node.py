"""redis-cli --cluster add-node gives a new primary the cluster's libraries before it has a replica."""
import pytest

from interop.cluster.test_sync_replication import MODE, OPTIONS, ask, becomes, is_held
from lab import SLOTS, Cluster, wait_until

LIBRARY = "#!lua name={0}\nredis.register_function('{0}', function() return 1 end)"


def libraries(lab, who):
    return [library[1] for library in lab.ask(who, "FUNCTION", "LIST")]


@pytest.mark.parametrize("names", [[], [b"lib"]], ids=["no library", "a library"])
def test_add_node_adds_a_synchronous_primary(names):
    with Cluster(2, 1, OPTIONS, own_options=lambda who: MODE if who != "r1" else []) as lab:
        lab.ask("r1", "CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        for name in names:
            lab.ask("r1", "FUNCTION", "LOAD", LIBRARY.format(name.decode()))
        said = lab.tool("redis-cli", "--cluster", "add-node", lab.endpoint(1), lab.endpoint("r1"))
        assert "[OK] New node added correctly" in said and libraries(lab, 1) == names
        wait_until(lambda: all(lab.info(who)["cluster_known_nodes"] == "2" and lab.info(who)["cluster_state"] == "ok"
                               and "handshake" not in lab.text(who, "CLUSTER", "NODES") for who in (1, "r1")), "the two know each other")
        said = lab.tool("redis-cli", "--cluster", "add-node", lab.endpoint(2), lab.endpoint(1),
                        "--cluster-slave", "--cluster-master-id", lab.cli(1, "CLUSTER", "MYID"))
        assert "[OK] New node added correctly" in said
        becomes(lab, 2, master_link_status="up")
        wait_until(lambda: libraries(lab, 2) == names, "the replica has the libraries")


def test_a_primary_with_a_slot_needs_a_replica_for_libraries_too():
    with Cluster(1, 0, [*OPTIONS, *MODE]) as lab:
        ask(lab, 1, "FUNCTION", "LOAD", LIBRARY.format("first"))
        assert is_held(lab, 1, "FLUSHALL")
        lab.ask(1, "CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        wait_until(lambda: lab.info(1)["cluster_state"] == "ok", "the node has its slots")
        assert is_held(lab, 1, "FUNCTION", "LOAD", LIBRARY.format("second"))
        assert libraries(lab, 1) == [b"first"]
