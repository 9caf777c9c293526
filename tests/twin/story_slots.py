"""Slots and nodes that tools move about."""
import signal
import time

from clients import Application
from twin import Refusal, agree, check, same_data, story, wait_until
from lab.background import Repeating, running

GIVEN_AWAY_S = 6  # a slot goes back and forth for so long


def keys_of(*nodes):
    return sum(node.ask("DBSIZE") for node in nodes)


@story("X, A, B", seconds=60)
def an_interrupted_reshard_is_fixed(x, a, b):
    """redis-cli --cluster reshard from X to A is killed halfway. --cluster fix closes the open slots, and no key is lost."""
    x.write(3000, size=1000)
    moving = x.tool("reshard", "--cluster-from", x.id(), "--cluster-to", a.id(), "--cluster-slots", 2000, "--cluster-yes", "--cluster-pipeline", 1)
    wait_until(lambda: a.ask("DBSIZE") > 30, "some keys have moved")
    moving.send_signal(signal.SIGKILL)
    moving.communicate()
    x.cluster_tool("fix")
    wait_until(lambda: agree(x, a, b), "all agree")
    check("All 16384 slots covered" in a.cluster_tool("check"), "every slot is served")
    check(keys_of(x, a, b) == 3000, f"{keys_of(x, a, b)} of 3000 keys are there")


@story("X, A, B")
def slots_without_an_owner_are_fixed(x, a, b):
    """Some slots were deleted everywhere by mistake, their keys are still at X and A. --cluster fix gives them an owner, and the keys are there."""
    written = x.write(20), a.write(20)
    lost = [x.ask("CLUSTER", "KEYSLOT", key) for keys in written for key in list(keys)[:3]]
    for node in (x, a, b):
        for slot in lost:
            node.says("CLUSTER", "DELSLOTS", slot)
    x.cluster_tool("fix")
    wait_until(lambda: agree(x, a, b), "all agree")
    check("All 16384 slots covered" in x.cluster_tool("check"), "every slot is served")
    x.must_have(written[0])
    a.must_have(written[1])


@story("X, A, B")
def marks_of_slots_outlive_their_node(x, a, _b):
    """X is killed as soon as it has said OK to a slot's mark, and shut down right after another one. Both slots are open when it is back."""
    first, second = (x.ask("CLUSTER", "KEYSLOT", x.key("k", n)) for n in (0, 1))
    x.ask("CLUSTER", "SETSLOT", first, "MIGRATING", a.id())
    x.restart()
    wait_until(x.serves, "X serves clients")
    x.ask("CLUSTER", "SETSLOT", second, "MIGRATING", a.id())
    x.shut_down()
    x.start()
    marks = {f"[{slot}->-{a.id()}]" for slot in (first, second)}
    check(marks <= set(x.sees(x)[2]), f"{x.sees(x)[2]} lacks {marks}")


@story("X, A, B", quick=True)
def no_key_stays_behind_in_a_slot_that_is_given_away(x, a, _b):
    """CLUSTER SETSLOT NODE gives a slot to A that is not marked as migrating, while a client sets and deletes a key of it: only when there is none."""
    key, written = x.key("k"), []
    slot = x.ask("CLUSTER", "KEYSLOT", key)

    def use():
        for words in (("SET", key, 1), ("DEL", key)):
            link.send(words)
            written.append(not isinstance(link.receive(), Refusal))

    def is_enough():
        return given > 20 and sum(written) > 100
    given, until = 0, time.monotonic() + GIVEN_AWAY_S
    mine, its = x.id(), a.id()
    with x.connect() as link, x.connect() as operator, running(Repeating(use)):
        while time.monotonic() < until + (0 if is_enough() else 4 * GIVEN_AWAY_S):
            operator.send(("CLUSTER", "SETSLOT", slot, "NODE", its), ("CLUSTER", "COUNTKEYSINSLOT", slot), ("CLUSTER", "SETSLOT", slot, "NODE", mine))
            said, left, _ = [operator.receive() for _ in range(3)]
            given += said == b"OK"
            if said == b"OK" and left != 0:
                break
    check(said != b"OK" or left == 0, f"the slot is given away with {left} key in it, after {given} times")
    check(is_enough(), f"given away {given} times, {sum(written)} writes")


@story("A, B, X", seconds=60)
def slots_move_to_and_from_a_node_under_writes(a, b, x):
    """1000 slots of A are moved to X and back, while an application writes to them."""
    shop = Application(a, x)
    for source, target in ((a, x), (x, a)):
        said = x.cluster_tool("reshard", "--cluster-from", source.id(), "--cluster-to", target.id(), "--cluster-slots", 1000, "--cluster-yes")
        check("Moving slot" in said, "slots move")
        wait_until(lambda: agree(a, b, x), "all agree")
    written = shop.stop()
    found = {}
    for node in (a, x):
        mine = [key for key in written if not str(node.says("GET", key)).startswith("MOVED")]
        found.update({key: node.ask("GET", key) for key in mine})
    check(found == written, f"{sum(found.get(key) != written[key] for key in written)} of {len(written)} keys are lost")


@story("A X, B, C")
def a_node_is_reset_and_joins_again(a, x, b, c):
    """CLUSTER RESET HARD at X, CLUSTER FORGET at the others, then MEET and REPLICATE: a new id, the same data."""
    written = a.write(1000)
    old = x.id()
    x.ask("CLUSTER", "RESET", "HARD")
    for node in (a, b, c):
        node.ask("CLUSTER", "FORGET", old)
    check(x.id() != old and x.ask("DBSIZE") == 0 and x.cluster_info("cluster_known_nodes") == "1", "X is as new")
    x.ask("CLUSTER", "MEET", *b.address)
    wait_until(lambda: x.cluster_info("cluster_known_nodes") == "4", "X knows all")
    wait_until(lambda: x.says("CLUSTER", "REPLICATE", a.id()) == "OK", "X is a replica")
    wait_until(lambda: x.follows(a), "X follows A")
    wait_until(lambda: agree(a, x, b, c), "all agree", 30)
    same_data(a, x)
    x.must_have(written)


@story("A R, B X S, C", config="cluster-migration-barrier 1", seconds=60)
def a_spare_replica_moves_to_a_primary_without_one(a, r, b, x, s, _c):
    """A's only replica dies. Of B's two, one becomes A's."""
    written = a.write(1000)
    r.kill()
    wait_until(lambda: x.follows(a) or s.follows(a), "A has a replica again", 30)
    moved, stayed = (x, s) if x.follows(a) else (s, x)
    check(stayed.follows(b), "the other one stays")
    same_data(a, moved)
    moved.must_have(written)


@story("X, A, B", config="cluster-require-full-coverage no")
def other_slots_are_served_while_a_shard_is_down(x, a, b):
    """A dies without a replica. X and B go on, for keys and for sharded channels, and still send clients of A's slots to A."""
    a.kill()
    wait_until(lambda: "fail" in x.sees(a)[0], "X knows that A has failed")
    wait_until(x.serves, "X serves clients")
    check(x.says("GET", a.key("k")).endswith(a.at), "clients of A are sent to A")
    x.write(100)
    b.write(100)
    check(x.says("SPUBLISH", x.key("news"), "hello") == 0, "nobody listens")


@story("X, A, B")
def sharded_messages_pass_while_the_cluster_is_down(x, a, _b):
    """With full coverage required keys are refused while A's slots are down; sharded channels of X still work."""
    a.kill()
    wait_until(lambda: str(x.says("SET", x.key("k"), 1)).startswith("CLUSTERDOWN"), "the cluster is down")
    said = x.says("SPUBLISH", x.key("news"), "hello")
    check(said == 0, f"SPUBLISH says {said}")
