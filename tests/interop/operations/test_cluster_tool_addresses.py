"""pollis-cluster keeps the service addresses with their shards."""
import pytest

from lab import wait_until
from lab.managed import Managed
from lab.resp import Down
from lab.service_cluster import service_of


@pytest.mark.long
def test_each_node_has_the_address_of_its_shard_and_no_other():
    first, second, third, fourth = (service_of(shard)[0] for shard in range(4))
    with Managed(7) as lab:
        def addresses(*nodes):
            values = [lab.config(who)["service-address"] for who in nodes]
            assert all(("service-address 10" in lab.file(who).read_text()) == bool(value) for who, value in zip(nodes, values))
            return values

        def await_map(*expected):
            wait_until(lambda: {entry[2][0].decode() for entry in lab.ask(2, "CLUSTER", "SLOTS")} == set(expected), "the map has the addresses", 60,
                       tolerate=(Down,))

        create = ("create", *lab.endpoints(1, 2, 3), "--service-address", first, "--service-address", second)
        assert "once for each" in lab.refuses(*create)
        assert "another shard has it" in lab.refuses(*create, "--service-address", first)
        lab.run(*create, "--service-address", f"{third},third.example")
        assert addresses(1, 2, 3) == [first, second, f"{third} third.example"]
        await_map(first, second, third)

        assert "in another shard" in lab.refuses("add-shard", first, *lab.endpoints(4, 5), "--service-address", third)
        lab.run("add-shard", first, *lab.endpoints(4, 5), "--service-address", fourth)
        lab.run("rebalance", first)
        await_map(first, second, third, fourth)
        lab.run("add-replica", first, lab.endpoint(6), "--shard", lab.endpoint(3))
        assert "Name the node by its own address" in lab.refuses("remove-shard", first, fourth)
        assert "in another shard" in lab.refuses("set", first, "service-address", second, "--shard", lab.endpoint(3))
        lab.run("replace", second, *lab.endpoints(1, 7), "--linger", 0)
        assert addresses(1, 4, 5, 6, 7) == ["", fourth, fourth, f"{third} third.example", first]

        lab.run("remove-shard", first, *lab.endpoints(4, 5), "--linger", 0, "--force")  # two shards have no replica
        assert addresses(4, 5) == ["", ""] and len(lab.shards(2, 3, 6, 7)) == 3
        await_map(first, second, third)
        lab.run("set", first, "service-address", fourth, "--shard", lab.endpoint(6))
        await_map(first, second, fourth)
