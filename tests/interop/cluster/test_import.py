"""The target of an atomic slot migration. The test plays the source, so it can stop at any stage.

The expectations are Valkey 9.1's: each case with the parameter kind also runs against it.
"""
import pathlib
import shutil
import signal
import time

import pytest

from lab import ROOT, Refusal, check, fields
from lab.expect import stays
from lab.imports import POLLIS, REDIS, VALKEY, PlayedSource, Site, tag_of
from lab.stock import DEBIAN

GOLDEN = pathlib.Path(ROOT) / "tests/golden/import"
PATIENT = ["--cluster-node-timeout", "60000"]
KINDS = [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)]
FIRST, LAST = 100, 103  # slots of the first shard
SLOTS = range(FIRST, LAST + 1)
OWN = "{a}own"  # in the last shard
FAILED_COMMAND = "Failed to process command during slot migration. Check logs for more information"


def keys(count, slots=SLOTS):
    return [f"{tag_of(slots[n % len(slots)])}{n}" for n in range(count)]


def send_keys(site, source, target, count=40):
    source.send(*(("SET", key, key) for key in keys(count)))
    site.wait(lambda: site.count(target, *SLOTS) == count, "the keys arrive")


def shows_only(site, who, *names):
    ask = site.lab.ask
    wanted = sorted(name.encode() for name in names)
    check(sorted(ask(who, "KEYS", "*")) == wanted, f"KEYS at {who}")
    check(ask(who, "SCAN", 0, "COUNT", 100000)[1] == wanted, f"SCAN at {who}")
    check(ask(who, "DBSIZE") == len(wanted), f"DBSIZE at {who}")
    check({ask(who, "RANDOMKEY") for _ in range(8)} <= set(wanted or [None]), f"RANDOMKEY at {who}")
    line = fields(ask(who, "INFO", "keyspace")).get("db0", "keys=0,expires=0,")
    check(line.startswith(f"keys={len(wanted)},expires=0,"), f"INFO at {who}: {line}")


def refusal(site, who, *words):
    try:
        return site.lab.ask(who, *words)
    except Refusal as error:
        return str(error)


def is_cleaned(site, message, *nodes):
    for who in nodes:
        job = site.reaches(who, "failed")
        check(job["message"].startswith(message), f"{who}: {job}")
        check(site.count(who, *SLOTS) == 0, f"{who} keeps keys")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", KINDS)
def test_imported_keys_are_hidden_until_the_slots_are_taken(kind):
    with Site([DEBIAN], [kind, kind], options=PATIENT) as site:
        (owner,), (target, replica) = site.shards
        ask, tag = site.lab.ask, tag_of(FIRST)
        ask(target, "SET", OWN, 1)
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            source.send(("SELECT", 0), ("SET", f"{tag}old", 1), ("PEXPIREAT", f"{tag}old", 1),
                        ("APPEND", f"{tag}old", 2), ("SET", f"{tag}large", b"x" * 300000),
                        ("RPUSH", f"{tag}wide", *range(5000)))
            site.wait(lambda: site.count(replica, FIRST) == 3, "the replica gets the keys")
            stays(lambda: site.count(target, FIRST) == 3, "an expired key stays", 0.3)
            for who in (target, replica):
                shows_only(site, who, OWN)
            site.reaches(target, "receiving-snapshot")
            job = site.reaches(replica, "occurring-on-primary")
            check((job["name"], job["slot_ranges"]) == (source.name, f"{FIRST}-{LAST}"), str(job))
            check(refusal(site, target, "GET", f"{tag}large").startswith("MOVED"), "MOVED")
            check(refusal(site, target, "CLUSTER", "SETSLOT", FIRST, "NODE", site.ids[target])
                  == "ERR Slot import in progress.", "SETSLOT is refused")
            source.pause()
            source.grant()
            for who in (target, replica):
                site.reaches(who, "success")
        site.wait(lambda: site.owner(owner, LAST) == target, "the source hears the claim")
        for who in (target, replica):
            site.wait(lambda who=who: ask(who, "DBSIZE") == 3, "the expired key is deleted")
        check(ask(target, "STRLEN", f"{tag}large") == 300000, "the large value")
        check(ask(target, "LLEN", f"{tag}wide") == 5000, "the long command")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", KINDS)
def test_each_failure_deletes_the_imported_keys(kind):
    with Site([DEBIAN], [kind, kind], options=PATIENT) as site:
        (owner,), (target, replica) = site.shards
        ask, key = site.lab.ask, keys(1)[0]

        def runs_out_of_memory(source):
            ask(target, "CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
            source.send(("SET", key, 1))
            site.reaches(target, "failed")
            check(fields(ask(target, "INFO", "stats"))["evicted_keys"] == "0", "none is evicted")
            ask(target, "CONFIG", "SET", "maxmemory", 0)

        def falls_silent(_):
            ask(target, "CONFIG", "SET", "repl-timeout", 1)
            site.reaches(target, "failed")
            ask(target, "CONFIG", "SET", "repl-timeout", 60)

        for cause, message in [
            (lambda source: source.close(), "Connection lost to source"),
            (lambda source: source.send(("LPUSH", key, 1)), FAILED_COMMAND),
            (lambda source: source.send(("SELECT", 7)), FAILED_COMMAND),
            (lambda source: source.say("PAUSED"), "Unexpected state machine transition"),
            (lambda source: source.say("NEW-WORD"), "Unknown SYNCSLOTS subcommand used"),
            (lambda source: ask(target, "FLUSHALL"), "Data was flushed"),
            (runs_out_of_memory, "Ran out of memory (OOM) during slot import"),
            (falls_silent, "Timed out after too long with no interaction"),
        ]:
            site.settle()
            with PlayedSource(site, owner, target, FIRST, LAST) as source:
                send_keys(site, source, target, 3000)
                cause(source)
                site.wait(lambda source=source: any(job["name"] == source.name
                                                    for job in site.jobs(replica)[:1]),
                          "the replica knows the job")
                is_cleaned(site, message, target, replica)


@pytest.mark.parametrize("kind", KINDS)
def test_an_import_needs_the_owner_of_the_slots_as_its_source(kind):
    with Site([DEBIAN], [DEBIAN], [kind], options=PATIENT) as site:
        (owner,), (other,), (target,) = site.shards
        source, name = ("SOURCE", site.ids[owner]), ("NAME", "a" * 40)
        with PlayedSource(site, owner, target, FIRST, LAST):
            for words, error in [
                ((*source, *name), "syntax error"),
                ((*source, "NAME", "short", "SLOTSRANGE", 1, 1), "syntax error"),
                ((*source, *source, *name, "SLOTSRANGE", 1, 1), "syntax error"),
                (("SOURCE", "f" * 40, *name), "Target node does not know the source node"),
                (("SOURCE", site.ids[target], *name), "Source node is target node itself"),
                (("SOURCE", site.ids[other], *name, "SLOTSRANGE", 1, 1),
                 "Target node does not agree about current slot ownership"),
                ((*source, *name, "SLOTSRANGE", 200, 9000), "Requested slots span multiple shards"),
                (("SLOTSRANGE", LAST, 200, *source, *name),
                 "Slot is already being imported on the target by a different migration"),
            ]:
                answer = refusal(site, target, "CLUSTER", "SYNCSLOTS", "ESTABLISH", *words)
                check(answer == f"ERR {error}", f"{words}: {answer}")
            site.lab.ask(other, "CLUSTER", "SETSLOT", LAST, "IMPORTING", site.ids[owner])
            site.lab.ask(other, "CLUSTER", "SETSLOT", LAST, "NODE", site.ids[other])
            is_cleaned(site, "Slots are no longer owned by source node", target)
        check(refusal(site, target, "CLUSTER", "SYNCSLOTS", "PAUSED")
              == "ERR CLUSTER SYNCSLOTS PAUSED should only be used by slot migration clients",
              "PAUSED of an ordinary client")


@pytest.mark.long
@pytest.mark.shapes("three")
@pytest.mark.parametrize("full_sync", [False, True])
@pytest.mark.parametrize("kinds", [(VALKEY, VALKEY), (POLLIS, POLLIS), (VALKEY, POLLIS),
                                   (POLLIS, VALKEY), (POLLIS, REDIS)], ids="-".join)
def test_a_promoted_replica_deletes_the_keys_of_an_import(kinds, full_sync):
    with Site([DEBIAN], kinds, options=PATIENT) as site:
        (owner,), (target, replica) = site.shards
        ask = site.lab.ask
        ask(target, "SET", OWN, 1)
        if full_sync:
            site.lab.kill(replica)
            pathlib.Path(site.lab.path(replica, "rdb")).unlink(missing_ok=True)
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            send_keys(site, source, target, 3000)
            if full_sync:
                site.lab.start(replica)
            site.settle()
            check(ask(replica, "DBSIZE") == 1, "the replica hides the keys")
            # Valkey passes this command on to its replicas, and those of its own kind crash.
            crashes = kinds == (VALKEY, VALKEY)
            if crashes:
                site.lab.kill(target)
            ask(replica, "CLUSTER", "FAILOVER", "TAKEOVER")
            if crashes:
                is_cleaned(site, "A failover occurred during slot import", replica)
                return
            site.wait(lambda: site.state(target)["role"] == "slave", "the target steps down")
            site.settle()
        if kinds[1] == REDIS:  # it has no list of imports in Valkey's form
            site.wait(lambda: site.count(target, *SLOTS) == 0, "TRIMSLOTS arrives")
        else:
            is_cleaned(site, "", replica, target)
        for who in (target, replica):
            shows_only(site, who, OWN)


FILES = {
    "rdb": [],
    "aof": ["--appendonly", "yes"],
    "aof-rewritten": ["--appendonly", "yes"],
    "aof-commands": ["--appendonly", "yes", "--aof-use-rdb-preamble", "no"],
}


def is_restarted_clean(site, target):
    is_cleaned(site, "Process restarted", target)
    shows_only(site, target, OWN)
    check("[" not in site.lab.ask(target, "CLUSTER", "NODES").decode(), "no slot is open")


@pytest.mark.long
@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind, file", [(VALKEY, "rdb"), *((POLLIS, file) for file in FILES)])
def test_a_restart_deletes_the_keys_of_an_import(kind, file):
    with Site([DEBIAN], [kind], options=PATIENT,
              own_options=lambda of: FILES[file] if of == kind else []) as site:
        (owner,), (target,) = site.shards
        ask = site.lab.ask
        ask(target, "SET", OWN, 1)
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            send_keys(site, source, target)
            if file == "rdb":
                ask(target, "SAVE")
            elif file != "aof":
                site.wait(lambda: ask(target, "BGREWRITEAOF"), "a rewrite begins")
                site.wait(lambda: {"aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}
                          .items() <= fields(ask(target, "INFO", "persistence")).items(),
                          "the rewrite ends")
            site.lab.kill(target, signal.SIGKILL if file == "rdb" else signal.SIGTERM)
        site.lab.start(target)
        is_restarted_clean(site, target)
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            send_keys(site, source, target, 7)
            source.pause()
            source.grant()
            site.reaches(target, "success")
        if file != "rdb":
            site.lab.kill(target, signal.SIGTERM)
            site.lab.start(target)
        site.wait(lambda: ask(target, "DBSIZE") == 8, "the second import stays")


@pytest.mark.parametrize("file", ["dump.rdb", pytest.param("appendonlydir", marks=pytest.mark.long)])
def test_recorded_files_of_an_unfinished_import_open(file):
    options = ["--appendonly", "yes"] if file != "dump.rdb" else []
    with Site([DEBIAN], [POLLIS], options=PATIENT,
              own_options=lambda kind: options if kind == POLLIS else []) as site:
        target = site.shards[1][0]
        site.lab.kill(target)
        if options:
            shutil.rmtree(site.lab.path(target, file))
            shutil.copytree(GOLDEN / file, site.lab.path(target, file))
        else:
            shutil.copy(GOLDEN / file, site.lab.path(target, "rdb"))
        site.lab.start(target)
        is_restarted_clean(site, target)
        check("Deleted 40 keys" in site.lab.log(target), "the file had the imported keys")


@pytest.mark.long
def test_nothing_is_claimed_when_the_source_may_have_resumed_its_writes():
    with Site([DEBIAN], [POLLIS], options=PATIENT) as site:
        (owner,), (target,) = site.shards
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            send_keys(site, source, target)
            source.pause()
            source.expect("REQUEST-FAILOVER")
            site.lab.strike("stop", target)
            source.say("FAILOVER-GRANTED")
            time.sleep(5.5)
            site.lab.recover("stop", target)
            is_cleaned(site, "Timed out before the slots could be claimed", target)
        check(site.owner(target, FIRST) == owner, "the source keeps the slots")


def test_a_prepared_target_keeps_its_keys_until_the_source_has_answered():
    with Site([POLLIS], [POLLIS], options=PATIENT) as site:
        (owner,), (target,) = site.shards
        site.lab.strike("stop", owner)
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            source.say("CAPA", "handover")
            send_keys(site, source, target)
            source.say("SNAPSHOT-EOF")
            source.expect("REQUEST-HANDOVER")
            source.say("PAUSED")
            source.expect("REQUEST-FAILOVER")
        site.reaches(target, "failover-granted")
        check(site.count(target, *SLOTS) == 40, "the keys outlive the connection")
        site.lab.recover("stop", owner)
        is_cleaned(site, "The source has not handed the slots over", target)
        check(site.owner(target, FIRST) == owner, "the source keeps the slots")


@pytest.mark.long
def test_a_recorded_handover_ends_when_its_source_stays_unknown():
    with Site([DEBIAN], [POLLIS], options=PATIENT) as site:
        (owner,), (target,) = site.shards
        site.lab.kill(target)
        shutil.copy(GOLDEN / "prepared.rdb", site.lab.path(target, "rdb"))
        site.lab.start(target)
        is_cleaned(site, "Slots are no longer owned by source node", target)
        check(site.owner(target, FIRST) == owner, "an old file takes no slot")


def sync_site():
    return Site([DEBIAN], [DEBIAN], [POLLIS] * 3, options=PATIENT,
                own_options=lambda kind: ["--sync-replication", "yes"] * (kind == POLLIS))


@pytest.mark.long
@pytest.mark.shapes("three")
def test_with_sync_replication_the_keys_are_committed_before_the_slots_move():
    with sync_site() as site:
        (owner,), _, (target, *replicas) = site.shards
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            source.say("SNAPSHOT-EOF")
            source.expect("REQUEST-PAUSE")
            for who in replicas:
                site.lab.strike("stop", who)
            send_keys(site, source, target)
            source.say("PAUSED")
            stays(lambda: site.jobs(target)[0]["state"] == "waiting-for-paused", "it waits", 3)
            for who in replicas:
                site.lab.recover("stop", who)
            source.grant()
            site.reaches(target, "success")
        site.settle()
        for who in site.shards[2]:
            check(site.lab.ask(who, "DBSIZE") == 40, f"{who} has the keys")


@pytest.mark.long
@pytest.mark.shapes("three")
def test_a_promoted_replica_carries_out_a_decision_that_the_source_waits_for():
    with sync_site() as site:
        (owner,), _, (target, heir, other) = site.shards
        ask = site.lab.ask
        with PlayedSource(site, owner, target, FIRST, LAST) as source:
            source.say("CAPA", "awaits-outcome")
            send_keys(site, source, target)
            source.pause()
            source.expect("REQUEST-FAILOVER")
            for who in (heir, other):  # the claim waits for them
                site.lab.strike("stop", who)
            source.say("FAILOVER-GRANTED")
            site.wait(lambda: b"keys=40," in ask(target, "INFO", "keyspace"), "it has decided")
            site.lab.kill(target)
        for who in (heir, other):
            site.lab.recover("stop", who)
        winner = site.wait(lambda: site.primary(2), "a replica takes over")
        site.reaches(winner, "success")
        site.wait(lambda: site.owner(owner, LAST) == winner, "the source hears the claim")
        for who in (heir, other):
            site.wait(lambda who=who: ask(who, "DBSIZE") == 40, f"{who} shows the keys")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", [POLLIS, pytest.param(REDIS, marks=pytest.mark.long)])
def test_a_target_fetches_slots_from_redis(kind):
    with Site([REDIS], [kind, kind], options=PATIENT) as site:
        (source,), (target, replica) = site.shards
        ask, tag = site.lab.ask, tag_of(FIRST)
        for words in [("SET", f"{tag}s", 1, "PXAT", 4102444800000), ("RPUSH", f"{tag}l", *range(900)),
                      ("HSETEX", f"{tag}h", "PXAT", 4102444800000, "FIELDS", 1, "f", "v"),
                      ("XADD", f"{tag}x", "1-1", "f", "v"), ("ZADD", f"{tag}z", 1.5, "m"),
                      ("FUNCTION", "LOAD",
                       "#!lua name=l\nredis.register_function('f', function() return 7 end)")]:
            ask(source, *words)
        for words, error in [
            (("MIGRATION", "IMPORT", 9000, 9000), "this node is already the owner of the slot range"),
            (("MIGRATION", "IMPORT", 8000, 9000), "slots belong to different source nodes"),
        ]:
            check(refusal(site, target, "CLUSTER", *words) == f"ERR {error}", str(words))
        check(refusal(site, target, "TRIMSLOTS", "RANGES", 1, 9000, 9000)
              == "ERR the slot 9000 is served by this node", "TRIMSLOTS of an own slot")
        check(ask(target, "TRIMSLOTS", "RANGES", 1, FIRST, LAST) == b"OK", "TRIMSLOTS")

        ask(source, "DEBUG", "ASM-FAILPOINT", "migrate-main-channel", "handoff-prep")
        name = ask(target, "CLUSTER", "MIGRATION", "IMPORT", FIRST, LAST)
        site.reaches(target, "wait-stream-eof", REDIS)
        check(ask(target, "DBSIZE") == 0, "the keys are hidden")
        check(refusal(site, target, "CLUSTER", "MIGRATION", "IMPORT", 1, 1)
              == "ERR another ASM task is already in progress", "a second task")
        check(ask(target, "CLUSTER", "MIGRATION", "CANCEL", "ID", name) == 1, "CANCEL")
        job = site.reaches(target, "canceled", REDIS)
        check(job["last_error"].startswith("Cancelled due to user request"), str(job))
        site.wait(lambda: site.count(target, FIRST) == 0, "the keys are deleted")

        ask(source, "DEL", f"{tag}z")
        site.begin(REDIS, source, target, FIRST, LAST)
        site.reaches(target, "wait-stream-eof", REDIS)
        ask(source, "CLUSTER", "MIGRATION", "CANCEL", "ALL")
        site.wait(lambda: site.jobs(target, REDIS)[0]["retries"] > 0, "the target tries again")
        site.reaches(target, "wait-stream-eof", REDIS)
        ask(source, "APPEND", f"{tag}s", 2)
        ask(source, "DEBUG", "ASM-FAILPOINT", "", "")
        site.reaches(target, "completed", REDIS)
        site.reaches(source, "completed", REDIS)
        site.settle()
        check([ask(who, "DBSIZE") for who in (source, target, replica)] == [0, 4, 4], "DBSIZE")
        for words, reply in [(("GET", f"{tag}s"), b"12"), (("LLEN", f"{tag}l"), 900),
                             (("PEXPIRETIME", f"{tag}s"), 4102444800000), (("XLEN", f"{tag}x"), 1),
                             (("HPEXPIRETIME", f"{tag}h", "FIELDS", 1, "f"), [4102444800000]),
                             (("FCALL", "f", 0), 7)]:
            check(ask(target, *words) == reply, str(words))
