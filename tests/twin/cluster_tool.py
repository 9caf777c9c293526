"""The --cluster tools of Redis 8.8 and Valkey 9.1: runs them, and finds who owns the keys afterwards.

The exit status is never looked at, because both tools exit with 0 after some failures. A scenario
states which verbs and options it uses, and fails if it has used others. test_cluster_tools.py
compares these with what the tools list in their help.
"""
import functools
import itertools
import subprocess
from collections.abc import Callable, Sequence
from typing import Any

from redis.crc import key_slot

from lab.stock import CURRENT, Stock
from twin import SLOTS, Node, agree, check, story, wait_until

PREFIX = "--cluster-"
VALKEY = "valkey-9.1"
# Scenarios use the names that Redis has.
IN_VALKEY = {"slave": "replica", "master-id": "primary-id", "only-masters": "only-primaries",
             "use-empty-masters": "use-empty-primaries",
             "fix-with-unreachable-masters": "fix-with-unreachable-primaries"}
TOOL_S = 100
DENSE_SLOTS = 50  # the tools move a node's lowest slots first
KEYS_IN_DENSE_SLOT = 12  # more than the default of --cluster-pipeline

Use = tuple[str, str]  # verb and option; the option "" is the verb itself
Owners = list[Node | None]  # by slot
Scenario = Callable[..., None]
COVERED: dict[str, set[Use]] = {version: set() for version in CURRENT}


def spelled(option: str, version: str) -> str:
    return IN_VALKEY.get(option, option) if version == VALKEY else option


class Tool:
    """tool("fix", node.at, yes=True, from_user="u") runs the verb with --cluster-yes and
    --cluster-from-user u, and returns the output. typed is its standard input."""

    def __init__(self, stock: Stock) -> None:
        self.stock = stock
        self.used: set[Use] = set()

    def __call__(self, verb: str, *arguments: object, typed: str = "", **options: object) -> str:
        argv = [self.stock.cli, "--cluster", verb, *map(str, arguments)]
        self.used.add((verb, ""))
        for keyword, value in options.items():
            name = keyword.strip("_").replace("_", "-")
            self.used.add((verb, name))
            values = [] if value is True else value if isinstance(value, list) else [value]
            argv += [PREFIX + spelled(name, self.stock.name), *map(str, values)]
        said = subprocess.run(argv, text=True, input=typed, timeout=TOOL_S, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
        print(*argv[1:], "\n", said[-1000:])
        return said


def tool_story(shards: str, uses: str, *, peers: Sequence[str] = CURRENT, config: str = "",
               **more: Any) -> Callable[[Scenario], Scenario]:
    """As story(). uses: "verb option ..., verb ...". The scenario gets a Tool before the nodes."""
    pairs = {(verb, option) for verb, *options in map(str.split, uses.split(",")) for option in ("", *options)}

    def register(tell: Scenario) -> Scenario:
        @functools.wraps(tell)
        def with_tool(*nodes: Node) -> None:
            tool = Tool(nodes[0].stock)
            tell(tool, *nodes)
            check(tool.used == pairs, f"stated or used, but not both: {tool.used ^ pairs}")

        for version in peers:
            COVERED[version] |= {(verb, spelled(option, version)) for verb, option in pairs}
        return story(shards, peers=peers, seconds=180,
                     config=f"cluster-allow-replica-migration no, {config}", **more)(with_tool)
    return register


def slot_of(key: str) -> int:
    return key_slot(key.encode())


@functools.cache
def tags() -> dict[int, str]:
    """A hash tag for each slot."""
    found: dict[int, str] = {}
    for n in itertools.takewhile(lambda _: len(found) < SLOTS, itertools.count()):
        found.setdefault(key_slot(b"%d" % n), f"{{{n}}}")
    return found


def owners(*nodes: Node) -> Owners:
    """Waits until the nodes agree and no slot is open. Returns the node of each slot."""
    wait_until(lambda: agree(*nodes), "all nodes agree", 40)
    by_id = {node.id(): node for node in nodes}
    found: Owners = [None] * SLOTS
    for first, last, primary, *_ in nodes[0].ask("CLUSTER", "SLOTS"):
        found[first:last + 1] = [by_id[primary[2]]] * (last + 1 - first)
    return found


def fill(*nodes: Node, db: int = 0) -> dict[str, str]:
    """Writes keys into slots all over the cluster, and into the lowest of each node. Returns them."""
    owner = owners(*nodes)
    lowest = [owner.index(node) + n for node in nodes if node in owner for n in range(DENSE_SLOTS)]
    names = [f"{tags()[slot]}{n}" for slot in lowest for n in range(KEYS_IN_DENSE_SLOT)]
    keys = {key: f"{key} in {db}" for key in (*names, *(f"key:{n}" for n in range(300)))}
    for node in set(nodes).intersection(owner):
        node.pipeline([("SELECT", db), *(("SET", *pair) for pair in keys.items() if owner[slot_of(pair[0])] is node)])
    return keys


def contents(node: Node, db: int = 0) -> dict[str, str]:
    """A key of a slot that the node does not serve is an error."""
    names = node.pipeline([("SELECT", db), ("KEYS", "*")])[1]
    return dict(zip(names, node.pipeline([("READONLY",), ("SELECT", db), *(("GET", key) for key in names)])[2:]))


def judge(keys: dict[str, str], *nodes: Node, db: int = 0) -> Owners:
    """Each key must be at the owner of its slot and at its replicas, and nowhere else. Returns
    owners()."""
    owner = owners(*nodes)
    for node in nodes:
        primary = next((other for other in nodes if other.id() == node.primary_of(node)), node)
        share = {key: value for key, value in keys.items() if owner[slot_of(key)] is primary}
        wait_until(lambda: contents(node, db) == share, f"{node} has the {len(share)} keys of {primary} in database {db}")
    return owner


def moved(owner: Owners, count: int, source: Node, target: Node) -> Owners:
    """Returns the owners after the lowest slots of the source have gone to the target."""
    slots = set([slot for slot, node in enumerate(owner) if node is source][:count])
    return [target if slot in slots else node for slot, node in enumerate(owner)]


def plant(node: Node, source: Node, key: str, value: str) -> None:
    """Leaves a key of the source's slot at the node, as an abandoned migration does."""
    node.pipeline([("CLUSTER", "SETSLOT", slot_of(key), "IMPORTING", source.id()), ("ASKING",), ("SET", key, value),
                   ("CLUSTER", "SETSLOT", slot_of(key), "STABLE")])
