"""Atomic slot migration, mostly with Pollis as the source (app/doc/operate/slot-migration.md).

A stage is held open by rdb-key-save-delay at the source, or by a Valkey target that does not claim
the slots.
"""
import contextlib
import signal
import time

import pytest
from redis.crc import key_slot

from lab import (PORT, SLOTS, Cluster, Connection, RedisServer, Refusal, check, fields,
                 stays, wait_until)
from lab.migration import (LATER_MS, OPTIONS, REDIS, VALKEY, WAIT_S, Writer, await_state, begin,
                           contents, jobs, move, node_id, tag_in)
from lab.network import STOCK_PORT
from lab.tls import Certificates

LAST = SLOTS - 1
MOVING = (100, 8000)
MOVES, STAYS = tag_in(*MOVING), tag_in(9000, 16000)
LONG = pytest.mark.long


@contextlib.contextmanager
def pair(source, target, version=VALKEY, options=(), replicas=None, **more):
    """The source has all slots but the last."""
    nodes = [source, target, *(replicas or {})]
    ours = sum(isinstance(who, int) for who in nodes)
    with Cluster(ours, len(nodes) - ours, [*OPTIONS, *options], version=version, **more) as lab:
        lab.form({source: (0, LAST - 1), target: (LAST, LAST)}, replicas)
        yield lab


def fill(address, db=0):
    """Writes large and small values of each type, in a slot that moves and in one that stays."""
    with Connection(address, WAIT_S) as node:
        node.call("SELECT", db)
        for tag in (MOVES, STAYS):
            commands = [["SET", f"{tag}{i}", i, "PXAT", LATER_MS + i] for i in range(600)]
            commands += [
                ["SET", f"{tag}long", bytes(range(256)) * 5000], ["SET", f"{tag}empty", ""],
                ["RPUSH", f"{tag}list", *range(20000)], ["SADD", f"{tag}set", *range(700), "a"],
                ["ZADD", f"{tag}zset", "-inf", "low", *range(600)],
                # Only the first 128 KB of a collection are restored, and no longer item is.
                ["HSET", f"{tag}long value", *range(40), "field", "v" * 200000, "z", 1],
                ["HSET", f"{tag}only long", "f" * 5000, "v" * 200000],
                ["RPUSH", f"{tag}long items", "a" * 200000, 1, "b" * 100000, "c" * 100000, 2],
                ["SADD", f"{tag}long member", 1, "m" * 200000, "z"],
                ["ZADD", f"{tag}many", *(word for i in range(3000) for word in (i / 7, f"{i:060}"))],
                ["HSET", f"{tag}many fields", *(f"{i:060}" for i in range(6000))],
                ["HSET", f"{tag}hash", *range(600)], ["HSET", f"{tag}timed", *range(600)],
                ["HPEXPIREAT", f"{tag}timed", LATER_MS, "FIELDS", 2, 0, 2],
                *(["XADD", f"{tag}stream", f"{i}-1", "f", i] for i in range(1, 250)),
                ["XGROUP", "CREATE", f"{tag}stream", "group", 0],
                ["XREADGROUP", "GROUP", "group", "ann", "COUNT", 3, "STREAMS", f"{tag}stream", ">"],
                ["PEXPIREAT", f"{tag}stream", LATER_MS],
                ["XGROUP", "CREATE", f"{tag}no entries", "group", 0, "MKSTREAM"]]
            node.send(*commands)
            check(not any(isinstance(node.receive(), Refusal) for _ in commands), "the writes")


def split(keys):
    """Returns the keys that stay, and those that move."""
    moved = {key: value for key, value in keys.items() if MOVING[0] <= key_slot(key) <= MOVING[1]}
    return {key: value for key, value in keys.items() if key not in moved}, moved


def has(lab, who, expected, db=0):
    def difference():
        found = contents(lab.address(who), db)
        return sorted(key for key in found.keys() | expected.keys()
                      if found.get(key) != expected.get(key))

    wait_until(lambda: not difference(), lambda: f"{who} differs in {difference()[:10]}", WAIT_S,
               every=0.2, tolerate=(Refusal,))


def slow_down(lab, who, microseconds=1000000):
    lab.ask(who, "CONFIG", "SET", "rdb-key-save-delay", microseconds)


def refusal(lab, who, *words):
    try:
        return lab.ask(who, *words)
    except Refusal as error:
        return str(error)


def waiting(lab, who, count):
    wait_until(lambda: fields(lab.ask(who, "INFO", "clients"))["blocked_clients"] == str(count),
               f"{count} clients wait at {who}")


# ---- under a writing client ----

@pytest.mark.shapes("three")
@pytest.mark.parametrize("source, target, protocol, replicas", [
    (1, 2, VALKEY, {}),
    pytest.param(1, 2, REDIS, {3: 1, 4: 2}, marks=LONG),
    pytest.param(1, "r1", VALKEY, {2: 1, "r2": "r1"}, marks=LONG),
    pytest.param("r1", 1, VALKEY, {2: "r1", "r2": 1}, marks=LONG),
    pytest.param(1, "r1", REDIS, {2: 1, "r2": "r1"}, marks=LONG),
    pytest.param("r1", 1, REDIS, {2: "r1", "r2": 1}, marks=LONG),
], ids=["pollis", "pollis-redis-protocol", "to-valkey", "from-valkey", "to-redis", "from-redis"])
def test_slots_move_there_and_back_under_a_writing_client(source, target, protocol, replicas):
    with pair(source, target, protocol, replicas=replicas) as lab:
        reference = RedisServer(lab.folder, version=VALKEY)
        model = ("127.0.0.1", reference.port)
        with reference:
            fill(model)
            fill(lab.address(source))
            slow_down(lab, source, 300)
            for turn, (giver, taker) in enumerate(((source, target), (target, source))):
                writers = [Writer(lab.address(source), model, f"{turn}{name}") for name in "ab"]
                for writer in writers:
                    writer.start()
                    writer.write_more()
                move(lab, giver, taker, MOVING, protocol)
                for writer in writers:
                    writer.stop()
                everything = contents(model)
                shares = split(everything) if turn == 0 else (everything, {})
                for primary, share in zip((source, target), shares):
                    for who in (primary, *(r for r in replicas if replicas[r] == primary)):
                        has(lab, who, share)


@pytest.mark.shapes("one")
@pytest.mark.parametrize("target, name", [(2, "restore"), (2, "hidden"), ("r1", "hidden")])
def test_collections_move_whatever_the_name_of_restore(target, name):
    """Between Valkey nodes they do, because Valkey sends the commands of an append-only file."""
    renames = [] if name == "restore" else ["--rename-command", "restore", name]
    with pair(1, target, options=renames) as lab:
        lab.ask(1, "RPUSH", f"{MOVES}list", "a", "b")
        move(lab, 1, target, MOVING, VALKEY)
        assert lab.ask(target, "LRANGE", f"{MOVES}list", 0, -1) == [b"a", b"b"]
        assert ("cmdstat_restore" in fields(lab.ask(target, "INFO", "commandstats"))) == (not renames)


@LONG
@pytest.mark.shapes("three")
@pytest.mark.parametrize("target", [2, "r1"])
def test_all_databases_move_with_their_changes(target):
    with pair(1, target, options=["--cluster-databases", "4"]) as lab:
        for db in (0, 3):
            fill(lab.address(1), db)
        with Connection(lab.address(1), WAIT_S) as node:
            node.call("CONFIG", "SET", "slot-migration-max-failover-repl-bytes", -1)
            slow_down(lab, 1, 1500)
            node.call("SELECT", 3)
            node.call("SET", f"{STAYS}selects", 3)
            begin(lab, 1, target, MOVING)
            await_state(lab, 1, "snapshotting")
            for words in (["INCR", f"{MOVES}1"], ["MOVE", f"{MOVES}2", 1], ["SELECT", 2],
                          ["EVAL", "redis.call('RPUSH', KEYS[1], 1) redis.call('SELECT', 0) "
                           "redis.call('DEL', KEYS[1])", 1, f"{MOVES}list"]):
                node.call(*words)
        await_state(lab, 1, "success")
        found = [contents(lab.address(target), db) for db in range(4)]
        key = lambda name: f"{MOVES}{name}".encode()  # noqa: E731
        check([len(keys) for keys in found] == [614, 1, 1, 614], [len(keys) for keys in found])
        check(found[3][key(1)][2] == b"2" and found[0][key(1)][2] == b"1", "INCR in database 3")
        check(key(2) in found[1] and key("list") in found[2], "MOVE and the script")
        check([len(contents(lab.address(1), db)) for db in range(4)] == [615, 0, 0, 616], "the rest")


# ---- the operator's commands ----

def test_migrateslots_is_refused_as_valkey_refuses_it():
    with Cluster(1, 1, OPTIONS, version=VALKEY) as lab:
        lab.form({1: (0, 8191), "r1": (8192, LAST)})
        answers = {}
        for who, other, mine, theirs in ((1, "r1", 0, 8192), ("r1", 1, 8192, 0)):
            names = {"ME": node_id(lab, who), "OTHER": node_id(lab, other), "NOBODY": "f" * 40,
                     "A": mine, "B": mine + 5, "FOREIGN": theirs}
            answers[who] = [
                str(refusal(lab, who, "CLUSTER", *(names.get(w, w) for w in line.split())))
                .replace(str(mine + 5), "5").replace(str(mine), "0")
                for line in (
                    "MIGRATESLOTS SLOTSRANGE", "MIGRATESLOTS RANGE A B", "CANCELSLOTMIGRATIONS",
                    "MIGRATESLOTS SLOTSRANGE A", "MIGRATESLOTS SLOTSRANGE A 16384",
                    "MIGRATESLOTS SLOTSRANGE B A", "MIGRATESLOTS SLOTSRANGE NODE OTHER",
                    "MIGRATESLOTS SLOTSRANGE A B B B NODE OTHER", "MIGRATESLOTS SLOTSRANGE A B",
                    "MIGRATESLOTS SLOTSRANGE A A FOREIGN FOREIGN NODE OTHER",
                    "MIGRATESLOTS SLOTSRANGE FOREIGN FOREIGN NODE OTHER",
                    "MIGRATESLOTS SLOTSRANGE A B NODE x", "MIGRATESLOTS SLOTSRANGE A B NODE ME",
                    "MIGRATESLOTS SLOTSRANGE A B NODE NOBODY",
                    "MIGRATESLOTS SLOTSRANGE A B NODE OTHER SLOTSRANGE B B NODE OTHER",
                    "SETSLOT A MIGRATING OTHER", "MIGRATESLOTS SLOTSRANGE B B NODE OTHER",
                    "SETSLOT A STABLE", "GETSLOTMIGRATIONS")]
        check(answers[1] == answers["r1"], [p for p in zip(*answers.values()) if p[0] != p[1]])


@pytest.mark.shapes("three")
def test_a_job_that_ends_early_leaves_the_keys_here():
    with pair(1, "r1") as lab:
        fill(lab.address(1))
        before = contents(lab.address(1))
        slow_down(lab, 1)

        def ends(state, message, action):
            begin(lab, 1, "r1", MOVING)
            await_state(lab, 1, "snapshotting")
            action()
            job = await_state(lab, 1, state)
            check(job["message"].startswith(message), job)
            await_state(lab, "r1", "failed")
            check(lab.ask("r1", "CLUSTER", "COUNTKEYSINSLOT", key_slot(MOVES.encode())) == 0, "keys")

        def cancel():
            check(refusal(lab, 1, "CLUSTER", "SETSLOT", 0, "STABLE") ==
                  "ERR Slot export in progress.", "SETSLOT is refused")
            check(refusal(lab, 1, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 200, "NODE",
                          node_id(lab, "r1")) == "ERR I am already migrating slot 100.", "twice")
            lab.ask(1, "CLUSTER", "CANCELSLOTMIGRATIONS")

        def overflow():
            lab.ask(1, "CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 0 0")
            lab.ask(1, "SET", f"{MOVES}long", bytes(range(256)) * 5000)

        ends("cancelled", "", cancel)
        ends("failed", "Connection lost to target.", lambda: lab.ask("r1", "FLUSHALL"))
        ends("failed", "The unsent changes exceed client-output-buffer-limit", overflow)
        has(lab, 1, before)
        ends("failed", "Data was flushed", lambda: lab.ask(1, "FLUSHALL"))
        check(fields(lab.ask(1, "INFO", "replication"))["repl_backlog_active"] == "0",
              "writes are no longer collected")


@LONG
def test_several_jobs_run_in_turn_and_their_history_is_limited():
    with pair(1, "r1") as lab, Connection(lab.address(1)) as node:
        target = node_id(lab, "r1")
        node.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 7, 9, 1, 1, "NODE", target,
                  "SLOTSRANGE", 20, 20, "NODE", target)
        await_state(lab, 1, "success")
        with Connection(lab.address("r1")) as stock:
            ours, theirs = jobs(node), jobs(stock)
        same = ("name", "slot_ranges", "source_node", "target_node", "state", "message")
        check([list(job) for job in ours] == [list(job) for job in theirs], "the fields")
        check([[job[f] for f in same] for job in ours] == [[job[f] for f in same] for job in theirs],
              (ours, theirs))
        node.call("CONFIG", "SET", "cluster-slot-migration-log-max-len", 1)
        check(jobs(node) == ours[:1], "the newest job is kept")


@LONG
def test_a_target_that_refuses_or_is_silent_fails_the_job():
    with pair(1, "r1", "redis-7.0") as lab:
        begin(lab, 1, "r1", MOVING)
        message = await_state(lab, 1, "failed")["message"]
        check(message.startswith("Received error during handshake to target: -ERR unknown"), message)
        lab.ask(1, "CONFIG", "SET", "repl-timeout", 1)
        target = node_id(lab, "r1")
        for how, message in (("stop", "Timed out after too long with no interaction"),
                             ("kill", "Unable to connect to target node")):
            lab.strike(how, "r1")
            wait_until(lambda how=how: how == "stop" or not lab.alive("r1"), "it has ended")
            lab.ask(1, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *MOVING, "NODE", target)
            check(await_state(lab, 1, "failed")["message"] == message, message)


@LONG
@pytest.mark.parametrize("target", [2, "r1"])
def test_the_source_uses_tls_and_the_primary_user(target):
    good = Certificates()
    port = lambda who: PORT if isinstance(who, int) else STOCK_PORT + 1  # noqa: E731
    context = good.context(good)
    with pair(1, target, cli_options=good.cli_options(), tls=context,
              options=[*good.directives(), "--tls-cluster", "yes", "--tls-replication", "yes"],
              own_options=lambda who: ["--port", "0", "--tls-port", str(port(who))]) as lab:
        with Connection(lab.address(1), WAIT_S, context) as source, \
                Connection(lab.address(target), WAIT_S, context) as taker:
            source.call("SET", MOVES, "v" * 3000000)
            taker.call("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all")
            for password, message in (("wrong", "Failed to AUTH to target node: -WRONGPASS"),
                                      ("secret", "")):
                source.call("CONFIG", "SET", "masteruser", "mover", "masterauth", password)
                source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *MOVING,
                            "NODE", node_id(lab, target))
                wait_until(lambda: jobs(source)[0]["state"] in ("failed", "success"), "it ends")
                check(jobs(source)[0]["message"][:len(message) or None] == message, jobs(source))
            check(taker.call("STRLEN", MOVES) == 3000000, "the key has moved")


# ---- the pause ----

def pause(lab, source, target="r1"):
    lab.ask(target, "DEBUG", "SLOTMIGRATION", "PREVENT-FAILOVER", 1)
    begin(lab, source, target, MOVING)
    await_state(lab, source, "failover-granted")


@pytest.mark.shapes("three")
def test_only_writes_to_the_moving_slots_wait_and_all_clients_follow():
    with pair(1, "r1") as lab, contextlib.ExitStack() as stack:
        writer, script, popper, listener, tracker, messages = (
            stack.enter_context(Connection(lab.address(1), WAIT_S)) for _ in range(6))
        moved = f"MOVED {key_slot(MOVES.encode())} {lab.endpoint('r1')}"
        writer.call("SET", MOVES, 1)
        increment = ("EVAL", "return redis.call('INCR', KEYS[1])", 1, STAYS)
        script.call(*increment)
        popper.send(["BLPOP", f"{MOVES}list", 0])
        listener.call("SSUBSCRIBE", MOVES)
        tracker.call("CLIENT", "TRACKING", "ON", "REDIRECT", messages.call("CLIENT", "ID"))
        messages.call("SUBSCRIBE", "__redis__:invalidate")
        tracker.call("GET", MOVES)
        waiting(lab, 1, 1)
        pause(lab, 1)
        writer.send(["INCR", MOVES])
        script.send([*increment[:3], MOVES])
        waiting(lab, 1, 3)
        check(lab.ask(1, "INCR", STAYS) == 2 and lab.ask(1, "GET", MOVES) == b"1", "others go on")
        check(lab.ask(1, *increment) == 3, "so does a script that declares its keys")
        undeclared = "return redis.call('INCR', ARGV[1])"
        check(lab.ask(1, "EVAL", undeclared, 0, STAYS) == 4, "and a new one that does not")
        check("TRYAGAIN" in str(refusal(lab, 1, "EVAL", undeclared, 0, MOVES)), "it cannot write there")
        lab.ask("r1", "DEBUG", "SLOTMIGRATION", "PREVENT-FAILOVER", 0)
        check(str(writer.receive()) == moved and str(popper.receive()) == moved, "redirected")
        check(isinstance(script.receive(), Refusal), "the script finds the slot gone")
        check(listener.receive() == [b"sunsubscribe", MOVES.encode(), 0], "the shard channel ends")
        check(messages.receive()[2] == [MOVES.encode()], "the cached key is invalidated")
        await_state(lab, 1, "success")
        check(lab.ask("r1", "GET", MOVES) == b"1" and lab.ask(1, "DBSIZE") == 1, "the keys")


@LONG
def test_writes_resume_when_the_claim_does_not_come():
    with pair(1, "r1") as lab:
        pause(lab, 1)
        lab.kill("r1")
        check(lab.ask(1, "INCR", MOVES) == 1, "the write runs after the timeout")
        check(await_state(lab, 1, "failed")["message"].startswith("Unpaused before"), "the warning")


def test_a_promoted_replica_continues_the_pause():
    """The target may still claim the slots, and would lack a write."""
    with pair(1, "r1", replicas={2: 1}) as lab, Connection(lab.address(2), WAIT_S) as writer:
        lab.ask(2, "CONFIG", "SET", "cluster-slot-migration-write-pause-timeout", 12000)
        pause(lab, 1)
        began = time.monotonic()
        lab.ask_to_take_over(2, 1, "r1")
        wait_until(lambda: lab.ask(2, "INCR", STAYS), "other slots are served", tolerate=(Refusal,))
        writer.send(["INCR", MOVES])
        waiting(lab, 2, 1)
        check(lab.ask(2, "GET", MOVES) is None, "the write has not run")
        check(writer.receive() == 1, "the write runs after the timeout")
        check(time.monotonic() - began > 11, "the longer timeout counts")
        await_state(lab, 2, "failed")


@LONG
def test_the_moved_keys_leave_the_append_only_file():
    with pair(1, "r1", options=["--appendonly", "yes"]) as lab:
        fill(lab.address(1))
        staying, _ = split(contents(lab.address(1)))
        move(lab, 1, "r1", MOVING)
        lab.kill(1, signal.SIGTERM)
        lab.start(1)
        has(lab, 1, staying)
        check(lab.ask(1, "CLUSTER", "COUNTKEYSINSLOT", key_slot(MOVES.encode())) == 0, "no keys")


@LONG
def test_a_redis_target_gets_the_functions_and_may_try_again():
    with pair(1, "r1", REDIS) as lab:
        lab.ask(1, "FUNCTION", "LOAD",
                "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        fill(lab.address(1))
        _, moving = split(contents(lab.address(1)))
        slow_down(lab, 1)
        begin(lab, 1, "r1", MOVING, REDIS)
        await_state(lab, 1, "send-bulk-and-stream", protocol=REDIS)
        slow_down(lab, 1, 0)
        check(lab.ask(1, "CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1, "one task is cancelled")
        with Connection(lab.address(1)) as node:
            wait_until(lambda: [(job["state"], job["retries"]) for job in jobs(node, REDIS)] ==
                       [("completed", 1)], lambda: f"the second attempt: {jobs(node, REDIS)}")
        has(lab, "r1", moving)
        check(lab.ask("r1", "FCALL", "one", 0) == 1, "the library")


# ---- sync-replication ----

def is_in_sync(lab, who):
    info = fields(lab.ask(who, "INFO", "replication"))
    return (info["sync_refusal"], info["sync_set_changing"]) == ("none", "0")


def take_over(lab, replica, primary):
    lab.ask(replica, "CONFIG", "SET", "cluster-quick-election", "no")
    lab.kill(primary)
    wait_until(lambda: lab.ask(replica, "ROLE")[0] == b"master" or
               not lab.ask(replica, "CLUSTER", "FAILOVER", "FORCE"), "it leads", WAIT_S, every=6)


@LONG
@pytest.mark.parametrize("victim", [None, "source", "target"])
def test_with_sync_replication_the_slots_wait_for_the_outcome(victim):
    """Node 1 with replica 3 grants the slots to node 2 with replica 4, while 2 stands still."""
    with Cluster(4, 3, OPTIONS, own_options=lambda who: ["--sync-replication", "yes"]
                 if isinstance(who, int) else []) as lab:
        lab.form({1: (0, LAST - 4), 2: (LAST, LAST),
                  **{f"r{i}": (LAST - i, LAST - i) for i in (1, 2, 3)}}, {3: 1, 4: 2})
        wait_until(lambda: is_in_sync(lab, 1) and is_in_sync(lab, 2) and all(
            lab.flags(voter, who) == {"slave"} for voter in ("r1", "r2", "r3") for who in (3, 4)),
            "both shards have their sets", WAIT_S)
        lab.ask(1, "SET", MOVES, "kept")
        lab.strike("stop", 3)
        begin(lab, 1, 2, MOVING)
        await_state(lab, 2, "failover-requested")
        lab.strike("stop", 2)
        lab.recover("stop", 3)
        await_state(lab, 1, "failover-granted")
        source = 3 if victim == "source" else 1
        if victim == "source":
            take_over(lab, 3, 1)
            await_state(lab, 3, "failover-granted")
        wait_until(lambda: lab.ask(source, "EXISTS", STAYS) == 0, "other slots are served", WAIT_S,
                   tolerate=(Refusal,))
        with Connection(lab.address(source), WAIT_S) as reader:
            reader.send(["GET", MOVES])
            waiting(lab, source, 1)
            stays(lambda: lab.ask(source, "INFO", "clients").count(b"blocked_clients:1"),
                  "the read waits beyond the usual timeout", 1 if victim else 11)
            if victim == "target":
                take_over(lab, 4, 2)
            else:
                lab.recover("stop", 2)
            reply = reader.receive()
        owner = 4 if victim == "target" else 2
        check(reply.kind == "MOVED", reply)
        wait_until(lambda: lab.ask(owner, "GET", MOVES) == b"kept", "the owner has the key",
                   tolerate=(Refusal,))
        await_state(lab, source, "success")
        check(lab.ask(source, "CLUSTER", "COUNTKEYSINSLOT", key_slot(MOVES.encode())) == 0,
              "the source has not")
