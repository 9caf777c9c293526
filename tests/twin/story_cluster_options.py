"""Each verb and option of the --cluster tools of Redis 8.8 and Valkey 9.1, judged by who owns the keys
afterwards. story_cluster_tool.py has the verbs on broken clusters, with any version's tool."""
import json
import pathlib
import tempfile

from cluster_tool import VALKEY, contents, fill, judge, moved, owners, plant, slot_of, tags, tool_story
from lab import RedisServer
from twin import SLOTS, check, knows, wait_until


def has_about(owner, node, count):
    """The tools round each node's share."""
    check(abs(owner.count(node) - count) <= 3, f"{node} has {owner.count(node)} slots instead of {count:.0f}")


def all_know_each_other(*nodes):
    wait_until(lambda: all(knows(node, len(nodes)) for node in nodes), "all know each other", 40)


@tool_story("A", "create replicas yes", spare="X1 X2 B X3 C X4")
def create_gives_each_primary_a_share_and_a_replica(tool, _a, *nodes):
    """Without --cluster-yes and an answer, nothing happens."""
    tool("create", *(node.at for node in nodes), replicas=1, typed="no\n")
    check(all(knows(node, 1) and node.ask("CLUSTER", "SLOTS") == [] for node in nodes), "all are still alone")
    tool("create", *(node.at for node in nodes), replicas=1, yes=True)
    all_know_each_other(*nodes)
    wait_until(lambda: sum(node.leads() for node in nodes) == 3, "three are replicas")
    owner = judge(fill(*nodes), *nodes)
    for primary in nodes[:3]:
        has_about(owner, primary, SLOTS / 3)
        check(sum(node.follows(primary) for node in nodes) == 1, f"{primary} has one replica")


@tool_story("X1 X2, X3, A", "reshard from to slots yes timeout pipeline replace", quick=True)
def reshard_moves_the_slots_that_it_is_told_to(tool, x1, x2, x3, a):
    """Slots go from X to X, to stock, and from stock. Then each target already has one of the keys."""
    nodes = x1, x2, x3, a
    keys, owner = fill(*nodes), owners(*nodes)
    for source, target, options in ((x1, x3, {"pipeline": 1}), (x3, a, {"pipeline": 100}), (a, x1, {"timeout": 30000}),
                                    *((*pair, {"replace": True}) for pair in ((x1, x3), (x3, a), (a, x1)))):
        if "replace" in options:
            plant(target, source, f"{tags()[owner.index(source)]}0", "stale")
        tool("reshard", x2.at, from_=source.id(), to=target.id(), slots=3, yes=True, **options)
        owner = moved(owner, 3, source, target)
        check(judge(keys, *nodes) == owner, f"3 slots have gone from {source} to {target}, with {options}")


@tool_story("X1, X2, A", "reshard from to slots yes, fix replace")
def reshard_asks_and_overwrites_no_other_value(tool, x1, x2, a):
    """A plan is declined, and then accepted. A key with another value at the target stops a reshard, until fix may replace it."""
    nodes = x1, x2, a
    keys, owner = fill(*nodes), owners(*nodes)
    tool("reshard", x1.at, from_="all", to=x2.id(), slots=10, typed="no\n")
    check(judge(keys, *nodes) == owner, "no slot has moved")
    tool("reshard", x1.at, from_="all", to=x2.id(), slots=10, typed="yes\n")
    owner = judge(keys, *nodes)
    has_about(owner, x2, SLOTS / 3 + 10)

    key = f"{tags()[owner.index(x1)]}0"
    plant(x2, x1, key, "other")
    tool("reshard", x1.at, from_=x1.id(), to=x2.id(), slots=1, yes=True)
    check([x1.ask("GET", key), x2.pipeline([("ASKING",), ("GET", key)])[1]] == [keys[key], "other"], "both values are left")
    tool("fix", x1.at, replace=True)
    check(judge(keys, *nodes) == moved(owner, 1, x1, x2), "the slot has moved")


@tool_story("X1, X2, A", "rebalance weight threshold simulate timeout pipeline replace")
def rebalance_follows_the_weights(tool, x1, x2, a):
    """X1 is to have 1 % more than the others, and then the same again."""
    nodes = x1, x2, a
    keys, owner = fill(*nodes), owners(*nodes)
    weights = [f"{x1.id()}=1.01", f"{a.id()}=1"]
    for options in ({"threshold": 5}, {"threshold": 0.1, "simulate": True}):
        tool("rebalance", x1.at, weight=weights, **options)
        check(judge(keys, *nodes) == owner, f"no slot has moved with {options}")
    for source in (x2, a):
        plant(x1, source, f"{tags()[owner.index(source)]}0", "stale")
    tool("rebalance", x1.at, weight=weights, threshold=0.1, timeout=30000, pipeline=5, replace=True)
    has_about(judge(keys, *nodes), x1, SLOTS * 1.01 / 3.01)
    tool("rebalance", a.at, threshold=0.1)
    owner = judge(keys, *nodes)
    for node in nodes:
        has_about(owner, node, SLOTS / 3)


@tool_story("X1, A", "add-node slave master-id, rebalance use-empty-masters weight threshold, del-node", spare="X2 X3 X4")
def added_nodes_get_keys_and_deleted_ones_lose_none(tool, x1, a, x2, x3, x4):
    """X2 joins as a primary, X3 as its replica, and X4 as a replica of any node. Then all three leave."""
    keys, before = fill(x1, a), owners(x1, a)
    tool("add-node", x2.at, x1.at)
    all_know_each_other(x1, a, x2)
    tool("rebalance", x1.at, weight=f"{x2.id()}=0.005")
    check(judge(keys, x1, a, x2) == before, "an empty primary gets no slot unless that is asked for")
    tool("rebalance", x1.at, weight=f"{x2.id()}=0.005", use_empty_masters=True)
    has_about(judge(keys, x1, a, x2), x2, SLOTS * 0.005 / 2.005)

    tool("add-node", x3.at, a.at, slave=True, master_id=x2.id())
    wait_until(lambda: x3.follows(x2), "X3 follows X2")
    judge(keys, x1, a, x2, x3)
    tool("add-node", x4.at, x1.at, slave=True)
    wait_until(lambda: x4.follows(x1) or x4.follows(a), "X4 follows a primary that had no replica")
    owner = judge(keys, x1, a, x2, x3, x4)

    tool("del-node", x1.at, x2.id())
    check(judge(keys, x1, a, x2, x3, x4) == owner, "a primary with slots stays")
    tool("del-node", x1.at, x4.id())
    check(judge(keys, x1, a, x2, x3) == owner and knows(x4, 1) and x4.ask("DBSIZE") == 0, "X4 has left without keys")
    tool("rebalance", x1.at, weight=f"{x2.id()}=0", threshold=0.1)
    check(x2 not in judge(keys, x1, a, x2, x3), "X2 has no slots")
    tool("del-node", x1.at, x2.id())
    wait_until(lambda: x3.follows(x1) or x3.follows(a), "X3 follows another primary")
    judge(keys, x1, a, x3)


@tool_story("X1 X2, A X3", "help, info, check, set-timeout, call only-masters only-replicas")
def verbs_for_all_nodes_reach_the_right_ones(tool, x1, x2, a, x3):
    """Only the last call changes keys."""
    nodes = x1, x2, a, x3
    keys = fill(*nodes)
    owner = judge(keys, *nodes)

    def values(directive):
        return [node.ask("CONFIG", "GET", directive)[1] for node in nodes]

    check("set-timeout" in tool("help"), "help lists the verbs")
    said = tool("info", x2.at)
    check(all(f"{len(contents(node))} keys | {SLOTS // 2} slots | 1 " in said for node in (x1, a)), said)
    check("All 16384 slots covered" in tool("check", *x1.address), "check accepts a host and a port")
    tool("set-timeout", x1.at, 3000)
    check(values("cluster-node-timeout") == ["3000"] * 4, "all have the new timeout")
    tool("call", x1.at, "CONFIG", "SET", "slowlog-max-len", 1)
    tool("call", x1.at, "CONFIG", "SET", "slowlog-max-len", 2, only_replicas=True)
    check(values("slowlog-max-len") == ["1", "2", "1", "2"], "only the replicas were called")
    tool("call", x2.at, "CONFIG", "SET", "slowlog-max-len", 3, only_masters=True)
    check(values("slowlog-max-len") == ["3", "2", "3", "2"], "only the primaries were called")
    check(judge(keys, *nodes) == owner, "nothing has moved")
    tool("call", x1.at, "FLUSHALL", only_masters=True)
    check(judge({}, *nodes) == owner, "the slots stay, without keys")


@tool_story("X1 X2, X3, A", "backup")
def a_backup_has_the_keys_of_each_primary(tool, x1, x2, x3, a):
    """A stock server loads each file."""
    keys = fill(x1, x2, x3, a)
    with tempfile.TemporaryDirectory() as folder:
        tool("backup", x2.at, folder)
        owner = judge(keys, x1, x2, x3, a)
        listed = {node["name"]: node["slots_count"] for node in json.loads(pathlib.Path(folder, "nodes.json").read_bytes())}
        check(listed == {node.id(): owner.count(node) for node in (x1, x2, x3, a)}, f"nodes.json: {listed}")
        for node in (x1, x3, a):
            file, = pathlib.Path(folder).glob(f"*{node.id()}.rdb")
            with RedisServer(folder, "--dbfilename", file.name, version=a.stock.name) as loaded:
                found = {key.decode(): loaded.get(key).decode() for key in loaded.keys()}
            check(found == contents(node), f"the file of {node} has {len(found)} keys")


@tool_story("X1, X2", "add-node, reshard from to slots yes, set-timeout, check search-multiple-owners, "
            "fix search-multiple-owners fix-with-unreachable-masters", spare="A")
def fix_settles_two_claims_and_replaces_a_dead_primary(tool, x1, x2, a):
    """While X2 is cut off, somebody gives it a slot of X1. Later A, which has a few slots, is dead for good."""
    nodes = x1, x2, a
    tool("add-node", a.at, x1.at)
    all_know_each_other(*nodes)
    owners(*nodes)
    tool("reshard", x1.at, from_=x2.id(), to=a.id(), slots=20, yes=True)
    keys, owner = fill(*nodes), owners(*nodes)
    tool("set-timeout", x1.at, 120000)  # the tools skip a node that has failed
    x2.cut()
    x2.pipeline([("CLUSTER", "DELSLOTS", 0), ("CLUSTER", "ADDSLOTS", 0)])
    said = tool("check", x1.at, search_multiple_owners=True)
    check("Slot 0 has 2 owners" in said and "0" in x2.sees(x2)[2], f"check only reports it: {said[-300:]}")
    tool("fix", x1.at, search_multiple_owners=True)
    check(x2.sees(x1)[2] == x1.sees(x1)[2], "X2 has given up the slot without hearing from X1")
    x2.restore()
    tool("set-timeout", x1.at, 2000)
    check(judge(keys, *nodes) == owner, "the node with the keys keeps the slot")

    dead = a.id()
    a.remove()
    wait_until(lambda: all("fail" in node.sees(a)[0] for node in (x1, x2)), "A has failed")
    tool("fix", x1.at, typed="yes\n")
    check(x1.sees(a)[2] != [], "A keeps its slots without the option")
    tool("fix", x1.at, fix_with_unreachable_masters=True, typed="yes\n")
    for node in (x1, x2):
        node.ask("CLUSTER", "FORGET", dead)
    after = judge({key: value for key, value in keys.items() if owner[slot_of(key)] is not a}, x1, x2)
    check(all(new is old or (old is a and new is not None) for old, new in zip(owner, after)), "only the slots of A have moved")


@tool_story("X1, X2, A", "import from from-user from-pass from-askpass copy replace", spare="X3 B")
def import_copies_replaces_or_moves_the_keys_of_a_server(tool, x1, x2, a, *sources):
    """Each source is outside any cluster, and has more keys than one SCAN of the tool returns."""
    nodes = x1, x2, a
    keys, owner = {}, owners(*nodes)
    for source in sources:
        source.stage.settled[source.who] = {"cluster-enabled": "no"}
        source.restart()
        names = [*(f"{source}:{n}" for n in range(600)), *(f"{{{source}}}{n}" for n in range(1200))]
        source.pipeline([("SET", key, 1) for key in names])
        source.ask("ACL", "SETUSER", "mover", "on", ">word", "~*", "+@all")
        source.want_password("secret")
        tool("import", x1.at, from_=source.at, from_pass="wrong")
        judge(keys, *nodes)

        tool("import", x1.at, from_=source.at, from_pass="secret", copy=True)
        keys.update(dict.fromkeys(names, "1"))
        source.pipeline([("SET", key, 2) for key in names])
        tool("import", x1.at, from_=source.at, from_user="mover", from_pass="word")
        judge(keys, *nodes)
        check(source.ask("DBSIZE") == len(names), f"{source} keeps what was copied, and what the cluster already has")

        tool("import", x1.at, from_=source.at, from_user="mover", from_askpass=True, typed="word\n", replace=True)
        keys.update(dict.fromkeys(names, "2"))
        check(judge(keys, *nodes) == owner and source.ask("DBSIZE") == 0, f"the keys have left {source}")


@tool_story("X1 X2, X3, A", "reshard from to slots yes use-atomic-slot-migration, rebalance threshold use-atomic-slot-migration",
            peers=[VALKEY], config="cluster-databases 3")
def valkey_cli_moves_all_databases_in_both_ways(tool, x1, x2, x3, a):
    """Key by key, and with the option for atomic migration, which the help does not list."""
    nodes = x1, x2, x3, a
    databases, owner = {db: fill(*nodes, db=db) for db in (0, 2)}, owners(*nodes)
    for options in ({}, {"use_atomic_slot_migration": True}):
        for count, source, target in ((4, x1, x3), (20, x3, a), (8, a, x1)):
            tool("reshard", x1.at, from_=source.id(), to=target.id(), slots=count, yes=True, **options)
            owner = moved(owner, count, source, target)
            check(all(judge(keys, *nodes, db=db) == owner for db, keys in databases.items()),
                  f"{count} slots have gone from {source} to {target}, with {options}")
    tool("rebalance", x1.at, threshold=0.1, use_atomic_slot_migration=True)
    for db, keys in databases.items():
        owner = judge(keys, *nodes, db=db)
    for node in (x1, x3, a):
        has_about(owner, node, SLOTS / 3)
