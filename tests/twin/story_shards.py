"""Nodes that change their shard, leave or join, and elections that used to be lost."""
import pathlib
import time

from twin import agree, check, host_name, run, same_data, stays, story, wait_until


def fill_disk_completely(node):
    """As a log does that has no limit."""
    run("mount", "-o", "remount,size=4m", node.folder())
    try:
        pathlib.Path(node.folder(), "log").write_bytes(bytes(5 << 20))
    except OSError:
        return
    check(False, "the disk is not full")


@story("A X2, B, C, D X1", peers="valkey-9.1", quick=True,
       config="cluster-allow-replica-migration no, cluster-require-full-coverage no")
def a_replica_that_has_followed_its_primary_to_another_shard_does_not_win(a, x2, b, c, d, x1):
    """D gives up its slots and replicates A, and X1 follows it there with D's greater offset. A dies
    before X1 has its keys. X2 must lead, with A's keys."""
    written = a.write(100)
    d.write(100, size=10000)
    d.ask("FLUSHALL")
    same_data(a, x2)
    same_data(d, x1)
    a.ask("CONFIG", "SET", "repl-diskless-sync-delay", 60)
    d.ask("CLUSTER", "FLUSHSLOTS")
    d.ask("CLUSTER", "REPLICATE", a.id())
    for node in (x2, b, c, x1):
        wait_until(lambda: node.primary_of(x1) == a.id(), f"{node} knows that X1 follows A")
    a.kill()
    wait_until(lambda: x2.leads() or x1.leads() or d.leads(), "a replica leads")
    check(x2.leads(), "a replica without A's keys leads")
    x2.must_have(written)


@story("A X1 X2, B, C")
def a_replica_on_a_file_of_redis_7_0_goes_on_with_its_sibling(a, x1, x2, _b, _c):
    """X1's nodes.conf names no shards. X2's failover must not cost it a full sync."""
    a.write(100)
    same_data(a, x1, x2)
    file = pathlib.Path(x1.folder(), x1.ask("CONFIG", "GET", "cluster-config-file")[1])
    x1.kill()
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for line in lines if not line.startswith("vars shard-id")))
    x1.start()
    wait_until(lambda: x1.follows(a), "X1 follows A")
    x2.take_over(a)
    wait_until(lambda: x1.follows(x2), "X1 follows X2")
    check(x2.info("sync_full") == "0", "X1 needed a full sync")


@story("A D, X, C")
def a_primary_with_a_full_disk_votes(a, d, x, _c):
    """A log has filled X's disk. D needs X's vote when A dies."""
    fill_disk_completely(x)
    a.kill()
    wait_until(lambda: d.leads() and x.serves(), "D leads")


@story("A X, B, C")
def a_replica_with_a_full_disk_takes_over(a, x, b, _c):
    """A log has filled X's disk, and A dies."""
    written = a.write(100)
    same_data(a, x)
    wait_until(x.known_as_replica, "all know X")
    fill_disk_completely(x)
    a.kill()
    wait_until(lambda: x.leads() and b.serves(), "X leads")
    x.must_have(written)


@story("D A, X, C, E")
def a_reset_replica_gets_the_slots_of_a_lost_shard(d, a, x, c, e):
    """D was a primary. It restarts as a replica, which makes its epoch 0, and is reset."""
    d.ask("CLUSTER", "BUMPEPOCH")
    wait_until(lambda: agree(d, a, x, c, e), "all agree")
    a.take_over(d)
    d.restart()
    d.ask("CLUSTER", "RESET")
    lost = e.id()
    e.remove()
    for node in (a, x, c):
        node.ask("CLUSTER", "FORGET", lost)
    d.ask("CLUSTER", "ADDSLOTSRANGE", 12288, 16383)
    for node in (a, x, c):
        d.ask("CLUSTER", "MEET", *node.address)
    wait_until(lambda: x.sees(d)[2] == ["12288-16383"] and x.serves(), "X accepts D's claim")


@story("X1 D, X2, X3")
def a_removed_node_is_added_again(x1, d, x2, x3):
    """As redis-cli's del-node and add-node: the node that is met keeps D during the others' ban."""
    for node in (x1, x2, x3):
        node.ask("CLUSTER", "FORGET", d.id())
    d.ask("CLUSTER", "RESET")
    time.sleep(1)
    d.ask("CLUSTER", "MEET", *x1.address)
    wait_until(lambda: x1.sees(d)[0] == {"master"}, "X1 knows D")
    stays(lambda: x1.sees(d)[0] == {"master"}, "X1 knows D", 4)


@story("X1", spare="X2", peers="valkey-9.1")
def a_meet_that_is_half_done_is_completed(x1, x2):
    """X1 announces a wrong bus port for longer than a handshake may take."""
    x1.ask("CONFIG", "SET", "cluster-announce-bus-port", 9)
    x1.ask("CLUSTER", "MEET", *x2.address)
    wait_until(lambda: x1.sees(x2)[0] == {"master"}, "X1 knows X2")
    time.sleep(3)
    x1.ask("CONFIG", "SET", "cluster-announce-bus-port", 0)
    wait_until(lambda: x2.sees(x1)[0] == {"master"}, "X2 knows X1", 10)


@story("X, B, C", peers="redis-7.0")
def a_peer_without_a_host_name_learns_ours(x, b, _c):
    """B redirects its clients by host name, and has none itself."""
    x.ask("CONFIG", "SET", "cluster-announce-hostname", "db1.example.test")
    b.ask("CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname")
    wait_until(lambda: "db1.example.test:" in b.says("GET", x.key("k")), "B names X's host", 10)


@story("A X, B, C")
def a_replica_is_a_primary_in_the_reply_after_takeover(_a, x, _b, _c):
    """ROLE is pipelined behind CLUSTER FAILOVER TAKEOVER."""
    role = x.pipeline([("CLUSTER", "FAILOVER", "TAKEOVER"), ("ROLE",)])[1]
    check(role[0] == "master", f"ROLE says {role[0]}")


def open_slot_outlives(source, replica, target, joins_late=False):
    moved, stayed = source.key("moved"), source.key("stayed")
    slot = source.ask("CLUSTER", "KEYSLOT", moved)
    source.pipeline([("SET", moved, 1), ("SET", stayed, 2)])
    target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    source.ask("MIGRATE", *target.address, moved, 0, 5000)
    if joins_late:
        replica.ask("CLUSTER", "RESET")
        replica.ask("CLUSTER", "MEET", *source.address)
        wait_until(lambda: replica.cluster_info("cluster_state") == "ok"
                   and replica.says("CLUSTER", "REPLICATE", source.id()) == "OK", "it follows again")
        wait_until(lambda: f"[{slot}->-" in replica.ask("CLUSTER", "NODES"), "it has the open slot")
        wait_until(replica.known_as_replica, "its peers know its role")
    same_data(source, replica)
    source.kill()
    wait_until(lambda: replica.leads() and replica.serves(), f"{replica} leads")
    check(replica.says("GET", moved) == f"ASK {slot} {target.at}", "no ASK for the moved key")
    check(replica.ask("GET", stayed) == "2", "the other key is served")


@story("A X, B, C", peers="valkey-9.1")
def an_open_slot_outlives_a_stock_source(a, x, b, _c):
    """A dies while it moves a slot to B. X must send clients to B for the keys that have left."""
    open_slot_outlives(a, x, b)


@story("X A, B, C", peers="valkey-9.1")
def an_open_slot_reaches_a_stock_replica(x, a, b, _c):
    """The same with X as the source."""
    open_slot_outlives(x, a, b)


@story("X1 X2, B, C", peers="valkey-9.1")
def an_open_slot_reaches_a_replica_of_the_same_kind(x1, x2, b, _c):
    """The same with X1 as the source and X2 as its replica."""
    open_slot_outlives(x1, x2, b)


@story("A X, B, C", peers="valkey-9.1")
def an_open_slot_comes_with_a_full_sync(a, x, b, _c):
    """X becomes A's replica while the slot is open."""
    open_slot_outlives(a, x, b, joins_late=True)


@story("X A, B, C", peers="valkey-9.1")
def an_open_slot_reaches_a_stock_replica_after_a_full_sync(x, a, b, _c):
    """A becomes X's replica while the slot is open."""
    open_slot_outlives(x, a, b, joins_late=True)


def move_key(key, source, target):
    """Open the key's slot, move the key, and return the slot."""
    slot = source.ask("CLUSTER", "KEYSLOT", key)
    target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id())
    source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id())
    source.ask("MIGRATE", *target.address, key, 0, 5000)
    return slot


@story("X A, B, C", peers="valkey-9.1")
def an_open_slot_outlives_a_failover_and_the_way_back(x, a, b, _c):
    """X moves a slot to B. A takes over, then X again: it still sends readers to B."""
    key = x.key("moved")
    x.ask("SET", key, 1)
    slot = move_key(key, x, b)
    same_data(x, a)
    a.take_over(x)
    same_data(a, x)
    x.take_over(a)
    wait_until(x.serves, "X serves")
    said = x.says("GET", key)
    check(said == f"ASK {slot} {b.at}", f"X says {said}")


@story("A, B, X", config="cluster-node-timeout 4000")
def an_abandoned_import_takes_no_slot(a, b, x):
    """X still imports a slot that A gives to B. X hears of it from A first."""
    key, b_id = a.key("k"), b.id()
    a.ask("SET", key, 1)
    x.ask("CLUSTER", "SETSLOT", a.ask("CLUSTER", "KEYSLOT", key), "IMPORTING", a.id())
    slot = move_key(key, a, b)
    x.cut()
    b.ask("CLUSTER", "SETSLOT", slot, "NODE", b_id)
    a.ask("CLUSTER", "SETSLOT", slot, "NODE", b_id)
    b.cut()
    x.restore()
    time.sleep(2.8)
    b.restore()
    stays(lambda: b.ask("DBSIZE") == 1, "B keeps the key", 4)
    wait_until(lambda: b.says("GET", key) == "1", "B serves the key")


@story("X, B D, C", peers="valkey-9.1")
def a_source_follows_a_failover_of_its_target(x, b, d, _c):
    """X moves a slot to B, and D takes B's place."""
    slot = x.ask("CLUSTER", "KEYSLOT", x.key("k"))
    b.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", x.id())
    x.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", b.id())
    d.take_over(b)
    wait_until(lambda: x.says("GET", x.key("k")) == f"ASK {slot} {d.at}", "X sends clients to D", 5)


@story("A, B, C", spare="X")
def a_node_joins_peers_that_announce_host_names(a, b, c, x):
    """Every node has a name in cluster-announce-ip. X joins, redirects by name, and becomes A's
    replica and then its successor."""
    written = a.write(100)
    for node in (a, b, c, x):
        node.ask("CONFIG", "SET", "cluster-announce-ip", host_name(node.name))
    a.ask("CLUSTER", "MEET", *x.address)
    key = b.key("k")
    moved = f"MOVED {b.ask('CLUSTER', 'KEYSLOT', key)} {host_name('B')}:{b.address[1]}"
    wait_until(lambda: x.says("GET", key) == moved, "X redirects to B's name")
    x.ask("CLUSTER", "REPLICATE", a.id())
    wait_until(lambda: x.info("master_link_status") == "up", "X follows A")
    check(x.info("master_host") == host_name("A"), "INFO shows A's name")
    same_data(a, x)
    for node in (b, c):
        wait_until(lambda: any(host_name("X") in line and " slave " in line and "connected" in line.split()
                               for line in node.ask("CLUSTER", "NODES").splitlines()), f"{node} knows X")
    a.kill()
    wait_until(x.leads, "X leads")
    x.must_have(written)
