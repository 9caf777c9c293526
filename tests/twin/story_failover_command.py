"""FAILOVER outside of a cluster, and handovers by hand."""
import time

from twin import Refusal, check, same_data, story, wait_until

WRITES_MAX = 1000


def swap_roles(old, new, *arguments):
    """No acknowledged write is lost, and the old primary needs no full sync."""
    acknowledged = 0
    with old.connect() as writer:
        writer.call("SET", "count", 0)
        check(old.ask("FAILOVER", *arguments) == "OK", "FAILOVER")
        for _ in range(WRITES_MAX):
            writer.send(("INCR", "count"))
            if isinstance(writer.receive(), Refusal):
                break
            acknowledged += 1
    wait_until(lambda: new.leads() and old.follows(new), f"{old} follows {new}", 10)
    check(new.ask("INCR", "count") == acknowledged + 1, "a write was lost")
    same_data(new, old)
    check(old.info("master_failover_state") == "no-failover", "the failover is over")
    check(new.info("sync_full") == "0", "it took a full sync")


@story("A X", cluster=False, quick=True)
def failover_at_a_stock_primary_promotes_the_replica(a, x):
    """It is the last step of a move to Pollis."""
    wait_until(lambda: "state=online" in a.info("slave0"), "X is online")
    swap_roles(a, x, "TO", *x.address)


@story("X A", cluster=False)
def failover_hands_over_to_any_replica(x, a):
    """FAILOVER without arguments."""
    swap_roles(x, a)


@story("X A", cluster=False)
def a_failover_that_cannot_end_lets_writes_go_on(x, a):
    """A is frozen. One failover times out, one is aborted, and one is aborted after FORCE."""
    wait_until(lambda: "state=online" in x.info("slave0"), "A is online")
    a.freeze()
    x.ask("SET", "k", 0)
    x.ask("FAILOVER", "TIMEOUT", 300)
    check(x.ask("INCR", "k") == 1, "the write has waited for the timeout")
    for force, state in (((), "waiting-for-sync"),
                         (("TIMEOUT", 100, "FORCE"), "failover-in-progress")):
        x.ask("FAILOVER", "TO", *a.address, *force)
        wait_until(lambda state=state: x.info("master_failover_state") == state, state, 5)
        check("while failing over" in x.says("REPLICAOF", "NO", "ONE"), "REPLICAOF is refused")
        x.ask("FAILOVER", "ABORT")
        check(x.leads() and x.ask("INCR", "k") > 1, "X is the primary")
    a.thaw()
    same_data(x, a)


@story("X A", cluster=False)
def failover_refuses_what_it_cannot_do(x, a):
    """The errors of a primary and of a replica."""
    for arguments, error in ((("ABORT",), "No failover in progress"),
                             (("TO", "nobody", 1), "is not a replica"),
                             (("TIMEOUT", 0), "greater than 0"),
                             (("FORCE", "TIMEOUT", 1), "requires both"),
                             (("TO", "x"), "syntax error")):
        check(error in x.says("FAILOVER", *arguments), f"FAILOVER {arguments}")
    check("sent to a master" in x.says("PSYNC", "?", -1, "FAILOVER"), "PSYNC at a primary")
    a.ask("REPLICAOF", "NO", "ONE")
    x.replicate(a)
    check("is a replica" in x.says("FAILOVER"), "FAILOVER at a replica")
    check("must match" in x.says("PSYNC", "0" * 40, 1, "FAILOVER"), "PSYNC of another history")


@story("X1 X2", cluster=False, config="repl-ping-replica-period 3600")
def a_handover_by_hand_needs_no_full_sync(old, new):
    """Keys expire during the pause. None may be deleted between UNPAUSE and the new role."""
    for _ in range(30):
        syncs = new.info("sync_full")
        old.pipeline([("SET", f"k{n}", 1, "PX", 50) for n in range(200)])
        old.ask("CLIENT", "PAUSE", 60000, "WRITE")
        time.sleep(0.06)
        wait_until(lambda: old.offset() == new.offset(), "the replica has caught up")
        new.ask("REPLICAOF", "NO", "ONE")
        old.pipeline([("MULTI",), ("CLIENT", "UNPAUSE"), ("REPLICAOF", *new.address), ("EXEC",)])
        wait_until(lambda: old.follows(new), f"{old} follows {new}")
        check(new.info("sync_full") == syncs, "it took a full sync")
        old, new = new, old
