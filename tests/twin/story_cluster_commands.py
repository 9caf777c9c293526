"""CLUSTER commands as redis-cli --cluster sends them."""
import pathlib
import time

from clients import Writer
from twin import check, same_data, story, wait_until

REPAIRS = 100


@story("X, A", quick=True)
def a_slot_without_an_owner_is_given_in_one_transaction(x, a):
    """What redis-cli --cluster fix sends to a node that shall own a slot: several CLUSTER commands between MULTI and EXEC."""
    slot = x.ask("CLUSTER", "KEYSLOT", a.key("lost", 1))
    for node in (a, x):
        node.ask("CLUSTER", "DELSLOTS", slot)
    epoch = int(x.ask("CLUSTER", "INFO").split("cluster_my_epoch:")[1].split()[0])
    client = x.connect()
    client.send(("MULTI",), ("CLUSTER", "DELSLOTS", slot), ("CLUSTER", "ADDSLOTS", slot), ("CLUSTER", "SETSLOT", slot, "STABLE"), ("CLUSTER", "BUMPEPOCH",),
                ("EXEC",))
    replies = [client.receive() for _ in range(6)]
    check(replies[:5] == [b"OK"] + [b"QUEUED"] * 4, f"queued: {replies}")
    unassigned, added, stable, bumped = replies[5]
    check(str(unassigned) == f"ERR Slot {slot} is already unassigned", f"DELSLOTS in EXEC: {unassigned}")
    check((added, stable) == (b"OK", b"OK") and bumped.split()[0] in (b"BUMPED", b"STILL"), f"EXEC: {replies[5]}")
    check(int(bumped.split()[1]) >= epoch, f"epoch {bumped} after {epoch}")
    wait_until(lambda: x.says("SET", a.key("lost", 1), "v") == "OK", "the slot is served")
    wait_until(lambda: a.says("GET", a.key("lost", 1)).startswith(f"MOVED {slot} "), "the other node knows")


@story("X, A", quick=True)
def a_slot_is_served_while_its_owner_gets_it_anew(x, _a):
    """The same for slots that X serves: the cluster is not down between DELSLOTS and ADDSLOTS, and no client is refused."""
    written = x.write(60)
    slots = sorted({x.ask("CLUSTER", "KEYSLOT", key) for key in written})
    shop, operator = Writer(x, 100), x.connect()
    for n in range(REPAIRS):
        slot = slots[n % len(slots)]
        operator.send(("MULTI",), ("CLUSTER", "DELSLOTS", slot), ("CLUSTER", "ADDSLOTS", slot), ("CLUSTER", "SETSLOT", slot, "STABLE"),
                      ("CLUSTER", "BUMPEPOCH",), ("CLUSTER", "INFO"), ("EXEC",))
        replies = [operator.receive() for _ in range(7)][-1]
        check(replies[:3] == [b"OK"] * 3 and b"cluster_state:ok" in replies[4], f"EXEC: {replies}")
    shop.stop()
    x.must_have(written)


@story("X, A", quick=True)
def a_view_that_changes_before_exec_is_told_as_it_is_then(x, _a):
    """CLUSTER NODES waits in a transaction while another client changes the epoch."""
    client = x.connect()
    x.ask("CLUSTER", "NODES")
    client.send(("MULTI",), ("CLUSTER", "NODES"), ("CLUSTER", "MYID"))
    check([client.receive() for _ in range(3)] == [b"OK", b"QUEUED", b"QUEUED"], "queued")
    x.ask("CLUSTER", "BUMPEPOCH")
    client.send(("EXEC",))
    nodes, mine = client.receive()
    line = next(line for line in nodes.decode().splitlines() if "myself" in line)
    check(line.split()[0] == mine.decode(), f"{line} of {mine}")


@story("X, A", quick=True)
def a_transaction_with_an_error_is_discarded_for_that(x, a):
    """A command in MULTI is sent to another node, and its client goes on. EXEC names that error, whatever else was said in between."""
    with x.connect() as client:
        client.send(("MULTI",), ("GET", a.key("far")), ("GET", x.key("near", 0)), ("GET", x.key("near", 1)), ("EXEC",))
        replies = [client.receive() for _ in range(5)]
    check(str(replies[1]).startswith("MOVED ") and replies[2:4] == [b"QUEUED"] * 2, f"queued: {replies}")
    check(str(replies[4]) == "EXECABORT Transaction discarded because of previous errors.", f"EXEC: {replies[4]}")


def shows_open(node, slot):
    return f"[{slot}->-" in node.ask("CLUSTER", "NODES")


@story("X A, B", peers="valkey-9.1", config="cluster-node-timeout 15000", quick=True)
def setslot_waits_for_a_replica(x, a, b):
    """A is frozen: SETSLOT times out, or waits while X serves others, and runs when A is back."""
    slot, target = x.ask("CLUSTER", "KEYSLOT", x.key("k")), b.id()
    x.write(1)
    same_data(x, a)
    a.freeze()
    said = x.says("CLUSTER", "SETSLOT", slot, "IMPORTING", target, "TIMEOUT", 0)
    check("already the owner" in said, f"an invalid SETSLOT says {said}")
    said = x.says("CLUSTER", "SETSLOT", slot, "MIGRATING", target, "TIMEOUT", 50)
    check(said == "NOREPLICAS Not enough good replicas to write.", f"SETSLOT says {said}")
    with x.connect(10) as operator:
        operator.send(("CLUSTER", "SETSLOT", slot, "MIGRATING", target, "TIMEOUT", 0))
        check(x.ask("CLUSTER", "SAVECONFIG") == "OK", "other CLUSTER commands run")
        check(not shows_open(x, slot), "X has not opened the slot yet")
        a.thaw()
        check(operator.receive() == b"OK", "SETSLOT succeeds")
    check(shows_open(x, slot) and shows_open(a, slot), "both have opened the slot")


@story("X1 X2, B", config="cluster-node-timeout 15000", beyond_stock=True, quick=True)
def a_setslot_that_timed_out_is_undone_at_the_replica(x1, x2, b):
    """X2 is frozen while X1 fails to give a slot away. Afterwards the slot is X1's at both."""
    slot, target = x1.ask("CLUSTER", "KEYSLOT", x1.key("k")), b.id()
    wait_until(lambda: "state=online" in x1.ask("INFO", "replication"), "X2 is online")
    x2.freeze()
    for action in ("MIGRATING", "NODE"):
        said = x1.says("CLUSTER", "SETSLOT", slot, action, target, "TIMEOUT", 50)
        check(said.startswith("NOREPLICAS"), f"SETSLOT {action} says {said}")
    x2.thaw()
    x1.ask("SET", x1.key("k"), 1)
    same_data(x1, x2)
    wait_until(lambda: x2.sees(x1)[2] == x1.sees(x1)[2] and not shows_open(x2, slot),
               "X2 has the slots of X1")


@story("X1 X2, B", config="cluster-node-timeout 15000", beyond_stock=True)
def an_undone_setslot_does_not_erase_the_next_one(x1, x2, b):
    """X2 is frozen. Of two equal commands the first times out, and the second succeeds."""
    setslot = ("CLUSTER", "SETSLOT", x1.ask("CLUSTER", "KEYSLOT", x1.key("k")), "MIGRATING", b.id())
    wait_until(lambda: "state=online" in x1.ask("INFO", "replication"), "X2 is online")
    x2.freeze()
    with x1.connect(10) as patient:
        patient.send((*setslot, "TIMEOUT", 0))
        check(x1.says(*setslot, "TIMEOUT", 300).startswith("NOREPLICAS"), "one command times out")
        x2.thaw()
        check(patient.receive() == b"OK", "the other succeeds")
    same_data(x1, x2)
    time.sleep(0.5)  # X2 has the undo, and its control lcore applies it
    wait_until(lambda: shows_open(x2, setslot[2]), "X2 has the slot open")


@story("X1 X2, B, C", config="cluster-node-timeout 15000", beyond_stock=True)
def setslot_is_not_acknowledged_while_a_failover_pauses_writes(x1, x2, b, c):
    """The voters are frozen, so X1 stays paused, and X2 would win without the open slot."""
    slot, target = x1.ask("CLUSTER", "KEYSLOT", x1.key("k")), b.id()
    wait_until(lambda: "state=online" in x1.ask("INFO", "replication"), "X2 is online")
    b.freeze()
    c.freeze()
    x2.ask("CLUSTER", "FAILOVER")
    wait_until(lambda: x1.cluster_info("cluster_stats_messages_mfstart_received") == "1", "X1 has paused writes")
    said = x1.says("CLUSTER", "SETSLOT", slot, "MIGRATING", target, "TIMEOUT", 100)
    check(said.startswith("NOREPLICAS"), f"SETSLOT says {said}")
    b.thaw()
    c.thaw()


@story("X A, B", peers="redis-8.8", config="cluster-node-timeout 15000", quick=True)
def setslot_does_not_wait_for_a_redis_replica(x, a, b):
    """A, which does not understand SETSLOT, is frozen."""
    slot = x.ask("CLUSTER", "KEYSLOT", x.key("k"))
    a.freeze()
    check(x.says("CLUSTER", "SETSLOT", slot, "MIGRATING", b.id()) == "OK", "SETSLOT succeeds")
    a.thaw()


@story("A X, B", peers=("valkey-9.1", "redis-8.8"), quick=True)
def a_replica_runs_spublish_in_a_transaction(a, x, _b):
    """A command about a key in the same transaction is still redirected."""
    key = a.key("news")
    with x.connect() as client:
        client.send(("MULTI",), ("SPUBLISH", key, "text"), ("EXEC",))
        replies = [client.receive() for _ in range(3)]
        check(replies == [b"OK", b"QUEUED", [0]], f"replies: {replies}")
        for command in (("GET", key), ("SET", key, 1)):
            client.send(("MULTI",), ("SPUBLISH", key, "text"), command, ("EXEC",))
            replies = [str(client.receive()).split()[0] for _ in range(4)]
            check(replies[2:] == ["MOVED", "EXECABORT"], f"with {command[0]}: {replies}")


@story("X, A", peers="valkey-9.1", config="cluster-config-save-behavior sync", quick=True)
def a_node_exits_if_it_must_save_nodes_conf_and_cannot(x, _a):
    """A folder has taken the place of the file."""
    file = pathlib.Path(x.folder(), x.ask("CONFIG", "GET", "cluster-config-file")[1])
    slot = x.ask("CLUSTER", "KEYSLOT", x.key("k"))
    x.freeze()  # so that no save comes in between
    file.unlink()
    file.mkdir()
    x.thaw()
    x.reachable = False
    x.says("CLUSTER", "DELSLOTS", slot)
    wait_until(lambda: not x.alive(), "X exits")
    check("Fatal: can't update cluster config file" in x.log(), "X logs why")
