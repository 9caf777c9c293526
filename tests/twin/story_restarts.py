"""Primaries that restart, load, save or stall, and whether their replicas take over."""
import threading
import time

from twin import check, same_data, stays, story, wait_until

PEERS = ("redis-7.0", "valkey-9.1", "redis-8.8")
PATIENT = "cluster-node-timeout 15000"  # no node fails by its silence within these scenarios


def synced(primary, replica, name="key"):
    written = primary.write(1000, name)
    same_data(primary, replica)
    return written


def is_replaced(old, new, written):
    wait_until(new.leads, f"{new} leads", 12)
    new.must_have(written)
    wait_until(lambda: old.follows(new), f"{old} follows {new}")
    same_data(old, new)


@story("X A, B, C", config=PATIENT, beyond_stock=True, quick=True, peers=PEERS)
def a_primary_that_is_back_empty_lets_its_replica_take_over(x, a, _b, _c):
    """X has no file, and is back long before the node timeout. A keeps its keys and leads."""
    written = synced(x, a)
    x.restart()
    is_replaced(x, a, written)


@story("X1 X2, B, C", config=PATIENT, beyond_stock=True)
def a_primary_that_is_back_from_an_old_file_lets_its_replica_take_over(x1, x2, _b, _c):
    """X1's file lacks the last 1000 writes, which X2 has."""
    written = synced(x1, x2)
    x1.ask("SAVE")
    written.update(synced(x1, x2, "later"))
    x1.restart()
    is_replaced(x1, x2, written)


@story("X1 X2, B, C", config=PATIENT, beyond_stock=True)
def a_primary_that_is_back_empty_lets_a_pollis_replica_take_over(x1, x2, _b, _c):
    """X1 has no file, and X2 keeps its keys and leads."""
    written = synced(x1, x2)
    x1.restart()
    is_replaced(x1, x2, written)


@story("X A, B, C", config=PATIENT, beyond_stock=True, peers=PEERS)
def a_primary_that_is_back_from_an_old_file_lets_a_stock_replica_take_over(x, a, _b, _c):
    """X's file lacks the last 1000 writes, which A has."""
    written = synced(x, a)
    x.ask("SAVE")
    written.update(synced(x, a, "later"))
    x.restart()
    is_replaced(x, a, written)


@story("X A", config=PATIENT, beyond_stock=True, peers=PEERS)
def the_only_primary_hands_over_after_a_restart(x, a):
    """No other primary could declare a failure or vote, so X does both."""
    written = synced(x, a)
    x.restart()
    is_replaced(x, a, written)


@story("X1 A, X2 D, C", config="cluster-node-timeout 3000", beyond_stock=True)
def two_primaries_that_restart_together_both_hand_over(x1, a, x2, d, _c):
    """Each needs the other's vote, or its own."""
    first, second = synced(x1, a), synced(x2, d)
    x1.kill()
    x2.kill()
    x1.lab.start(x1.who, x2.who)
    wait_until(lambda: a.leads() and d.leads(), "both replicas lead", 30)
    a.must_have(first)
    d.must_have(second)


@story("X A, B, C", config=PATIENT)
def a_clean_restart_keeps_the_primary(x, a, _b, _c):
    """X saves at its shutdown. It serves again after 2 s, and A needs no full sync."""
    x.settle("save", "3600 1")
    written = synced(x, a)
    x.shut_down()
    x.start()
    wait_until(x.serves, "X serves", 5)
    wait_until(lambda: a.follows(x), "A follows X")
    check(x.info("sync_full") == "0", "A needed a full sync")
    x.must_have(written)


@story("X A, B, C")
def a_restarted_primary_serves_although_its_replica_is_dead(x, a, _b, _c):
    """Both nodes of the shard die, and only X returns."""
    written = synced(x, a)
    x.ask("SAVE")
    a.kill()
    x.restart()
    x.must_have(written)


@story("X A, B, C", config=PATIENT, beyond_stock=True)
def an_old_file_can_be_restored_without_the_handover(x, a, _b, _c):
    """The operator wants the file's data back, and turns cluster-restart-handover off."""
    x.settle("cluster-restart-handover", "no")
    written = synced(x, a)
    x.ask("SAVE")
    unwanted = synced(x, a, "unwanted")
    x.restart()
    wait_until(lambda: a.follows(x) and a.ask("DBSIZE") == len(written), "A has X's data")
    check(len(x.lacks(unwanted)) == len(unwanted), "X has none of the later keys")


@story("X A, B, C", quick=True)
def a_primary_that_loads_for_long_is_replaced(x, a, _b, _c):
    """X is started again at once, and its old file takes 8 s to load."""
    written = synced(x, a)
    written.update(x.write(1000, "large", size=4000))  # Redis looks up from its file every 2 MB
    x.ask("SAVE")
    written.update(synced(x, a, "later"))
    x.settle("key-load-delay", 4000)
    x.kill()
    x.lab.start(x.who, ready="Loading RDB")
    wait_until(a.leads, "A leads")
    check(x.info("loading") == "1", "A took over only after the load")
    a.must_have(written)


@story("X A, B, C")
def a_primary_is_replaced_during_its_last_save(x, a, _b, _c):
    """The save of SHUTDOWN takes 10 s, in which X takes no writes."""
    written = synced(x, a)
    x.ask("CONFIG", "SET", "save", "3600 1", "rdb-key-save-delay", 10000)
    threading.Thread(target=x.says, args=("SHUTDOWN",), daemon=True).start()
    wait_until(a.leads, "A leads")
    check(x.alive(), "A took over only after the save")
    a.must_have(written)


@story("X A, B, C", config="cluster-node-timeout 6000")
def a_primary_that_hangs_fails_after_one_node_timeout(x, a, b, _c):
    """A PING is due within T/2 and may wait for T, so B suspects X before 2T have passed."""
    synced(x, a)
    with x.connect() as link:
        link.send(("DEBUG", "SLEEP", 16))
        wait_until(lambda: b.sees(x)[0] & {"fail?", "fail"}, "B suspects X", 11)
        wait_until(a.leads, "A leads")


@story("X A, B, C", config="cluster-node-timeout 3000")
def a_primary_that_hangs_for_less_than_the_node_timeout_stays(x, a, b, _c):
    """Its peers get their answers when it is back."""
    x.ask("DEBUG", "SLEEP", 2)
    stays(lambda: b.sees(x)[0] == {"master"} and not a.leads(), "X is the primary", 4)


@story("A X, B, C", config="cluster-replica-validity-factor 0")
def with_factor_0_an_empty_replica_brings_a_cache_back(a, x, b, _c):
    """Both nodes of the shard die without a file, and only X returns."""
    synced(a, x)
    a.kill()
    x.restart()
    wait_until(lambda: x.leads() and b.serves(), "X leads")


@story("X A")
def a_restarted_primary_votes_in_a_manual_failover(x, a):
    """The operator moves the only shard away right after X's restart."""
    x.settle("save", "3600 1")
    written = synced(x, a)
    x.shut_down()
    x.start()
    began = time.monotonic()
    wait_until(lambda: "connected" in x.row_of(a) and "connected" in a.row_of(x), "both connect")
    time.sleep(max(0, began + 1 - time.monotonic()))
    a.ask("CLUSTER", "FAILOVER", "FORCE")
    wait_until(a.leads, "A leads", 4)
    a.must_have(written)


@story("X, B S, C", config=PATIENT)
def a_replica_with_the_offset_of_another_shard_does_not_take_over_at_a_restart(x, b, s, _c):
    """S comes from a busier shard and waits for its first sync while X restarts cleanly."""
    x.settle("save", "3600 1")
    written = x.write(100)
    synced(b, s)
    x.ask("CONFIG", "SET", "repl-diskless-sync-delay", 30)
    s.ask("CLUSTER", "REPLICATE", x.id())
    wait_until(s.known_as_replica, "all know that S follows X")
    x.ask("CONFIG", "SET", "shutdown-timeout", 0)
    x.shut_down()
    x.start()
    wait_until(lambda: s.follows(x) and x.serves(), "S follows X")
    same_data(x, s)
    x.must_have(written)


@story("A X, B, C", config="cluster-node-timeout 5000, repl-backlog-size 64mb", seconds=120)
def a_replica_does_not_depose_a_primary_that_is_back(a, x, b, _c):
    """The shard was down. X returns first and marks A as failed. It still thinks so when A is back,
    takes writes, and has been cleared by the voters."""
    a.settle("save", "3600 1")
    x.settle("save", "3600 1")
    synced(a, x)
    x.shut_down()
    a.shut_down()
    wait_until(lambda: "fail" in b.sees(a)[0], "B marks A", 30)
    time.sleep(7)
    x.start()
    wait_until(lambda: "fail" in x.sees(a)[0], "X marks A", 30)
    x.freeze()
    a.start()
    wait_until(lambda: a.serves() and b.serves(), "A serves, and B has cleared its failure")
    written = a.write(5000, "later", size=4000)
    x.thaw()
    stays(lambda: not x.leads(), "X is a replica", 4)
    a.must_have(written)


@story("X A, B, C", config=PATIENT + ", repl-backlog-ttl 1")
def a_replica_from_before_the_backlog_expired_does_not_take_over(x, a, _b, _c):
    """A is away for longer than repl-backlog-ttl. X takes more writes and restarts cleanly."""
    x.settle("save", "3600 1")
    written = synced(x, a)
    a.ask("CONFIG", "SET", "masterauth", "wrong")
    x.ask("CLIENT", "KILL", "TYPE", "replica")
    wait_until(lambda: x.info("repl_backlog_active") == "0", "the backlog is freed")
    written.update(x.write(1000, "later"))
    x.shut_down()
    x.start()
    wait_until(x.serves, "X serves")
    a.ask("CONFIG", "SET", "masterauth", "")
    same_data(x, a)
    x.must_have(written)


@story("A, B X", config=PATIENT, beyond_stock=True)
def keys_of_another_shard_are_saved_without_their_offset(a, b, x):
    """X moves from B to A, and restarts before its sync. B's offset would rank it first."""
    x.settle("save", "3600 1")
    synced(b, x)
    a.ask("CONFIG", "SET", "requirepass", "secret")
    a.password = "secret"
    x.ask("CLUSTER", "REPLICATE", a.id())
    wait_until(lambda: x.ask("ROLE")[1] == a.address[0], "X follows A")
    x.shut_down()
    x.start()
    check(x.ask("DBSIZE") == 1000 and x.offset() == 0, f"X has offset {x.offset()}")
