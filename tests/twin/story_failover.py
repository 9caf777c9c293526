"""Who leads, and with which data."""
import time

from twin import check, same_data, stays, story, wait_until


@story("A X, B, C", quick=True)
def a_manual_failover_loses_nothing(a, x, _b, _c):
    """The operator hands the shard over to X and back again."""
    written = a.write(3000)
    x.take_over(a)
    written.update(x.write(1000, "later"))
    a.take_over(x)
    same_data(a, x)
    x.must_have(written)


@story("A X, B, C", quick=True)
def a_replica_takes_over_from_a_killed_primary(a, x, b, _c):
    """A is killed; X leads with all that it had, and A comes back as its replica."""
    written = a.write(3000)
    same_data(a, x)
    a.kill()
    wait_until(x.leads, "X leads")
    x.must_have(written)
    wait_until(lambda: x.says("SET", x.key("after"), "1") == "OK" and b.cluster_info("cluster_state") == "ok", "clients may write again")
    a.start()
    wait_until(lambda: a.follows(x), "A follows X")
    same_data(a, x)


@story("A X, B S, C", config="repl-diskless-sync-delay 5")
def a_replica_that_changed_sides_waits_for_its_data(a, x, b, _s, _c):
    """X followed A and is given to B. CLUSTER FAILOVER before it has B's keys may not make it lead with A's data."""
    a.write(5000, size=100)
    theirs = b.write(1000)
    same_data(a, x)
    x.ask("CLUSTER", "REPLICATE", b.id())
    wait_until(x.known_as_replica, "all know that X is a replica of B")
    x.says("CLUSTER", "FAILOVER")
    time.sleep(2)
    leader = x if x.leads() else b
    leader.must_have(theirs)
    wait_until(lambda: x.leads() or x.follows(b), "X leads or follows")
    x.must_have(theirs)
    check(b.leads() != x.leads(), "one of them leads")


@story("R X, B, C", seconds=60)
def a_node_that_was_away_does_not_lead_with_old_data(r, x, b, _c):
    """X led, was cut off, and R took over. When X is back, R is cut off: X may not lead without what R had acknowledged."""
    x.take_over(r)
    x.cut()
    wait_until(r.leads, "R takes over")
    wait_until(lambda: r.says("SET", r.key("probe"), 1) == "OK", "R takes writes")
    written = r.write(1000, "late")
    r.cut()
    x.restore()
    wait_until(lambda: not x.leads(), "X hears that R has its slots")
    wait_until(lambda: "fail" in b.sees(r)[0], "R has failed")
    stays(lambda: not x.leads(), "X does not lead", 8)
    r.restore()
    # R stays marked as failed for a moment, in which X may catch up and be elected.
    wait_until(lambda: (x.follows(r) or r.follows(x)) and x.cluster_info("cluster_state") == "ok", "one follows the other")
    x.must_have(written)


@story("A X, B, C", config="cluster-replica-validity-factor 1, repl-ping-replica-period 1", seconds=60)
def a_replica_that_was_refused_for_long_does_not_lead(a, x, b, _c):
    """A wants a password that X does not have. Ten seconds later A dies: X's data is older than its validity factor allows."""
    a.write(1000)
    same_data(a, x)
    a.want_password("secret")
    for n in range(10):
        a.ask("SET", a.key("late", n), n)
        time.sleep(1)
    a.kill()
    wait_until(lambda: "fail" in b.sees(a)[0], "A has failed")
    stays(lambda: not x.leads(), "X does not lead", 6)


@story("A X, B, C", quick=True)
def what_the_primary_sent_before_it_died_is_applied(a, x, _b, _c):
    """X's machine stands still for a moment. Meanwhile A acknowledges writes and dies; its kernel has sent them."""
    a.write(100)
    same_data(a, x)
    x.freeze()
    written = a.write(100, "last")
    a.kill()
    time.sleep(0.3)
    x.thaw()
    wait_until(x.leads, "X leads")
    x.must_have(written)


@story("A X, B, C", seconds=60)
def old_data_is_kept_until_the_new_is_complete(a, x, _b, _c):
    """X needs a whole sync over a slow wire, and A dies in the middle of it: X leads with what it had before."""
    written = a.write(1000, size=20000)
    same_data(a, x)
    x.cut()
    a.ask("CLIENT", "KILL", "TYPE", "replica")
    a.write(100, "more", size=50000)
    x.slow("20mbit")
    x.restore()
    wait_until(lambda: x.info("master_sync_in_progress") == "1", "a whole sync begins")
    time.sleep(2)
    check(x.info("master_sync_in_progress") == "1", "it is under way")
    a.kill()
    x.full_speed()
    wait_until(x.leads, "X leads")
    x.must_have(written)


@story("A X, B, C", config="cluster-replica-validity-factor 0", seconds=60)
def with_factor_0_a_restarted_replica_leads(a, x, b, c):
    """All machines lost power after a SAVE, and A's does not come back. With factor 0 its replica takes over from its file."""
    written = a.write(1000)
    same_data(a, x)
    for node in (a, x, b, c):
        node.ask("SAVE")
    for node in (a, x, b, c):
        node.kill()
    for node in (x, b, c):
        node.start()
    wait_until(x.leads, "X leads", 30)
    x.must_have(written)


@story("A X, B, C", config="repl-timeout 10, cluster-replica-validity-factor 2, repl-ping-replica-period 1", seconds=60)
def a_replica_may_lead_for_a_while_after_it_gave_up_a_silent_primary(a, x, _b, _c):
    """X hears nobody for more than ten seconds, in which A dies. Its data counts as old from when it gave up A, not from when it heard A last."""
    written = a.write(100)
    same_data(a, x)
    x.cut()
    a.kill()
    wait_until(lambda: x.info("master_link_status") == "down", "X has given up its primary", 20)
    x.restore()
    wait_until(x.leads, "X leads")
    x.must_have(written)
