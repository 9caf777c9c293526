"""What Valkey's cluster tool and its clients expect of a node, beyond Redis 7.0."""
from twin import check, story, wait_until


@story("X, A", peers="valkey-9.1")
def valkey_cli_moves_slots_away(x, a):
    """The tool asks the source for cluster-databases, and aborts on an empty reply."""
    key = "{06S}key"  # slot 0
    x.ask("SET", key, "v")
    x.cluster_tool("reshard", "--cluster-from", x.id(), "--cluster-to", a.id(),
                   "--cluster-slots", 3, "--cluster-yes")
    a.must_have({key: "v"})


@story("X A B C D", peers="valkey-9.1")
def all_nodes_list_replicas_in_the_same_order(x, a, *_others):
    """Clients compare replies of CLUSTER SLOTS to notice a change."""
    def members(node):
        return [member[2] for member in node.ask("CLUSTER", "SLOTS")[0][2:]]

    x.write(10)  # a replica with offset 0 is not listed
    wait_until(lambda: len(members(x)) == len(members(a)) == 5, "all replicas are listed")
    check(members(x) == members(a), f"{members(x)} at X, {members(a)} at A")
