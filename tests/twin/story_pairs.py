"""Primaries and replicas outside of a cluster, kept by an operator with REPLICAOF."""
import time

from twin import Refusal, check, same_data, story, wait_until


def syncs(node):
    """(whole, partial) that it gave."""
    return int(node.info("sync_full")), int(node.info("sync_partial_ok"))


@story("A X", spare="S", cluster=False)
def a_chain_of_replicas_outlives_its_first_node(a, x, s):
    """S follows X, X follows A. A dies and X is promoted: S goes on. A comes back at the chain's end."""
    s.replicate(x)
    written = a.write(2000)
    same_data(a, x, s)
    whole = syncs(x)[0]
    a.kill()
    x.ask("REPLICAOF", "NO", "ONE")
    written.update(x.write(100, "more"))
    same_data(x, s)
    s.must_have(written)
    check(syncs(x)[0] == whole, "S needed no whole sync")
    a.start()
    a.replicate(s)
    written.update(x.write(100, "last"))
    same_data(x, s, a)
    a.must_have(written)


@story("X A S", cluster=False)
def a_replica_is_moved_behind_another_one(x, a, s):
    """To spare X the work S is to follow A instead, and later X again. Neither needs a whole sync."""
    written = x.write(2000)
    same_data(x, a, s)
    s.replicate(a)
    written.update(x.write(100, "more"))
    same_data(x, a, s)
    check(syncs(a) == (0, 1), f"A gave {syncs(a)} syncs")
    whole = syncs(x)[0]
    s.replicate(x)
    written.update(x.write(100, "last"))
    same_data(x, a, s)
    s.must_have(written)
    check(syncs(x)[0] == whole, "no whole sync")


@story("A X", spare="S", cluster=False)
def the_middle_of_a_chain_is_taken_out(a, x, s):
    """S follows X, X follows A. X dies, and S is told to follow A: it goes on without a whole sync."""
    s.replicate(x)
    written = a.write(2000)
    same_data(a, x, s)
    whole = syncs(a)[0]
    x.kill()
    written.update(a.write(100, "more"))
    s.replicate(a)
    same_data(a, s)
    s.must_have(written)
    check(syncs(a)[0] == whole, "no whole sync")


def change_places(old, new):
    """A planned change as runbooks have it: writes are paused, the replica catches up, then both change their role."""
    written = old.write(1000)
    old.ask("CLIENT", "PAUSE", 30000, "WRITE")
    with old.connect() as late:
        late.send(("SET", old.key("late"), 1))
        wait_until(lambda: new.offset() == old.offset(), "the replica has all")
        new.ask("REPLICAOF", "NO", "ONE")
        old.ask("REPLICAOF", *new.address)
        old.ask("CLIENT", "UNPAUSE")
        said = late.receive()
    check(isinstance(said, Refusal) and str(said).startswith("READONLY"), f"a paused write is told {said}")
    wait_until(lambda: old.follows(new), f"{old} follows {new}")
    written.update(new.write(100, "more"))
    same_data(old, new)
    old.must_have(written)
    check(syncs(new) == (0, 1), f"{new} gave {syncs(new)} syncs")


@story("X A", cluster=False, quick=True)
def primary_and_replica_change_places_by_hand(x, a):
    """Writes are paused, A is promoted and X follows it, without a whole sync. A write that waited is told that X is a replica."""
    change_places(x, a)


@story("A X", cluster=False)
def replica_and_primary_change_places_by_hand(a, x):
    """The same with X as the replica."""
    change_places(a, x)


@story("X A", cluster=False, config="save 3600 1")
def replicas_go_on_when_their_primary_restarts(x, a):
    """X is shut down and started again with its file. A goes on without a whole sync, and keys whose time ended meanwhile go at both."""
    written = x.write(1000)
    for n in range(50):
        x.ask("SET", x.key("session", n), "s", "PX", 1500)
        x.ask("HSET", x.key("cart", n), "a", 1)
        x.ask("PEXPIRE", x.key("cart", n), 1500)
    same_data(x, a)
    x.shut_down()
    time.sleep(1.6)
    x.start()
    wait_until(lambda: a.follows(x), "A follows X")
    written.update(x.write(100, "more"))
    wait_until(lambda: x.ask("DBSIZE") == 1100 and a.ask("DBSIZE") == 1100, "sessions and carts have gone")
    same_data(x, a)
    a.must_have(written)
    check(syncs(x)[0] == 0, f"X gave {syncs(x)} syncs")


@story("X A", spare="S", cluster=False, quick=True)
def messages_pass_along_replicas(x, a, s):
    """Who listens at X, at its replica A or at S, which follows A, hears what is published at X."""
    s.replicate(a)
    links = [node.connect() for node in (x, a, s)]
    for link in links:
        link.call("SUBSCRIBE", "news")
    with x.connect() as publisher:
        for n in range(3):
            publisher.call("PUBLISH", "news", n)
        publisher.send(("MULTI",), ("SET", "a", 1), ("PUBLISH", "news", 3), ("EXEC",), ("EVAL", "return redis.call('PUBLISH', 'news', 4)", 0))
        for _ in range(5):
            publisher.receive()
    for link, who in zip(links, "XAS"):
        heard = [link.receive()[2] for _ in range(5)]
        check(heard == [b"0", b"1", b"2", b"3", b"4"], f"a client of {who} heard {heard}")


@story("A X", spare="S", cluster=False)
def a_replica_that_may_be_written(a, x, s):
    """With replica-read-only no, a report keeps its own keys at X, some with a time. A's keys go on coming, and S, which follows X, has only those."""
    x.ask("CONFIG", "SET", "replica-read-only", "no")
    s.replicate(x)
    written = a.write(500)
    for n in range(20):
        x.ask("SET", f"report:{n}", n, *(("PX", 500) if n % 2 else ()))
    wait_until(lambda: x.offset() == a.offset() == s.offset(), "all is there")
    check(x.ask("GET", "report:2") == "2", "X has its own keys")
    wait_until(lambda: x.ask("DBSIZE") == 510, f"those with a time go: {x.ask('DBSIZE')} keys")
    check(s.ask("DBSIZE") == 500, f"S has {s.ask('DBSIZE')} keys")
    x.must_have(written)
    s.must_have(written)


@story("X A S", cluster=False)
def wait_counts_those_who_follow_directly(x, a, s):
    """S goes behind A. WAIT 2 at X says 1 then, and min-replicas-to-write 2 refuses writes."""
    x.ask("SET", "k", 1)
    with x.connect() as link:
        link.call("SET", "k", 2)
        check(link.call("WAIT", 2, 5000) == 2, "both have it")
        s.replicate(a)
        link.call("SET", "k", 3)
        check(link.call("WAIT", 2, 500) == 1, "one has it")
    x.ask("CONFIG", "SET", "min-replicas-to-write", 2)
    wait_until(lambda: str(x.says("SET", "k", 4)).startswith("NOREPLICAS"), "writes are refused")
    check(x.ask("GET", "k") == "3", "reads are not")
    s.replicate(x)
    wait_until(lambda: x.says("SET", "k", 5) == "OK", "writes pass again")
    same_data(x, a, s)


@story("A X", spare="S", cluster=False)
def a_replica_is_given_to_another_primary(a, x, s):
    """X is told to follow S, which has other data, and to go back: each time it has exactly what its primary has."""
    a.write(1000)
    theirs = s.write(300, "other")
    same_data(a, x)
    x.replicate(s)
    same_data(s, x)
    x.must_have(theirs)
    check(x.ask("DBSIZE") == 300, "nothing of A's is left")
    x.replicate(a)
    same_data(a, x)
    check(x.ask("DBSIZE") == 1000, "nothing of S's is left")


@story("A X", spare="S", cluster=False)
def a_new_role_holds_for_the_next_write(a, x, s):
    """A script sends REPLICAOF and a write at once. The write meets the new role, and S, which follows X, has what X has."""
    s.replicate(x)
    x.pipeline([("REPLICAOF", "NO", "ONE"), ("SET", "leader", "x"), ("WAIT", 0, 1)])
    same_data(x, s)
    with x.connect() as link:
        link.send(("SLAVEOF", *a.address), ("SET", "leader", "a"))
        answers = [link.receive(), link.receive()]
    check(isinstance(answers[1], Refusal), f"the write is refused: {answers}")
    same_data(a, x, s)
    x.pipeline([("SLAVEOF", "NO", "ONE"), ("SET", "leader", "x")])
    same_data(x, s)
