"""The suite "others": every file of a Valkey tree that is in no other suite, and is not left out."""
from __future__ import annotations

import dataclasses
import fnmatch
import pathlib
import tomllib

from . import catalog
from .catalog import Edit, TestFile, fewer, wording

LEFT_OUT = pathlib.Path(__file__).resolve().parent / "left-out-valkey.toml"
HARNESS_FOLDERS = ("helpers", "support", "tmp")

ONE_CHANNEL = Edit(r"(?<=foreach dualchannel )\{.*?\}", "no",
                   "without dual-channel replication")

REDIS_FILES = {file.name: file for file in (*catalog.INTEGRATION, *catalog.AOF)}


def as_for_redis(name: str, *edits: Edit) -> TestFile:
    """The settings for Redis's file of the same name, with further edits."""
    file = REDIS_FILES[name]
    return dataclasses.replace(file, edits=file.edits + edits)


# A file needs an entry only if the defaults do not suit it.
SETTINGS = {file.name: file for file in (
    TestFile("integration/aof", 40, bad_starts=True, edits=(catalog.NO_PORT_0,),
             crash_valkey_9_1_0=(
        "Short read in MULTI: Discard incomplete transaction and preserve subsequent writes "
        "across restart",
        "AOF with MULTI/EXEC is fully loaded when the default user is disabled")),
    dataclasses.replace(as_for_redis("integration/aof-multi-part"), crash_valkey_9_1_0=(
        "Old-style RDB-preamble AOF preserves preamble on truncated MULTI",)),
    TestFile("integration/aof-race", edits=(catalog.COUNTER_AS_TEST,)),
    TestFile("integration/failover", 20, edits=(
        Edit(r"assert_equal \[s -2 blocked_clients\] 1",
             r"test {a client stays blocked during failover-in-progress} {\g<0>}",
             "one assertion is a test of its own, since later tests need the steps after it"),)),
    as_for_redis("integration/psync2"),
    as_for_redis("integration/psync2-reg"),
    TestFile("integration/rdb", 60, bad_starts=True, stand_ins=(
        Edit(r'(?<="encodings-rdb987.rdb")\]', " rdb-version-check strict]", catalog.NOT_STRICT),
        wording(r"Unknown type or opcode when loading DB. Unrecoverable error, aborting now.",
                "is not loaded: unsupported"),
        wording("Can't handle foreign type or opcode 150 in RDB with version 75",
                "RDB version 75, type 150"),
        Edit(r"exec tail -[12] <", "exec tail -3 <", "the error need not be the log's last line"),
        wording("CRC error", "wrong checksum"))),
    TestFile("integration/rdb-slot-import", bad_starts=True, crash_valkey_9_1_0=(
        "valkey-check-rdb rejects short slot-import job_name",
        "Server rejects RDB slot-import job_name shorter than CLUSTER_NAMELEN")),
    dataclasses.replace(
        as_for_redis("integration/replication", ONE_CHANNEL,
                     Edit(r"(?<=\} dualchannel )\{.*?\}", "{no no}", "also in loops of two variables")),
        stand_ins=(
            wording("connecting to the PRIMARY", "connecting to the MASTER"),
            wording("This primary is sending", "This master is sending"),
            Edit(r"\$primary debug change-repl-id", "", "REPLICAOF NO ONE alone causes a full sync"),
            Edit(r"^.*assert.*replicas_waiting_psync:0.*", "",
                 "no INFO field replicas_waiting_psync, which belongs to dual-channel replication")),
        crash_valkey_9_1_0=("Cached primary discard must not leak stat_clients_type_memory",)),
    as_for_redis("integration/replication-buffer", ONE_CHANNEL),
    as_for_redis("integration/replication-psync", ONE_CHANNEL),
    as_for_redis("integration/shutdown"),
    TestFile("integration/skip-rdb-checksum", tls=True),
    TestFile("unit/auth", stand_ins=(
        wording("Unable to AUTH to PRIMARY", "the primary refused masterauth"),)),
    TestFile("unit/client-eviction", stand_ins=(
        Edit(r"r debug replybuffer resizing \d", "", "no DEBUG REPLYBUFFER: there is no such buffer"),
        Edit(r"\+ \$control_mem", r"\g<0> + 1", "an idle client has 0 bytes, and 0 would be no limit"),
        Edit(r"(?<=qbuf-client qbuf\] )==", ">=", "qbuf is the memory of a request, not its length")),
             crash_valkey_9_1_0=(
        "BLPOP + maxmemory-clients: successor eviction during ready-key reexec",)),
    TestFile("unit/cluster/cluster-response-tls", tls=True),
    TestFile("unit/cluster/cluster-slots", 60, edits=(
        Edit(r"\$slot % \$masters", "$slot / 32 % $masters", "512 of 16384 ranges of slots"),)),
    TestFile("unit/cluster/many-slot-migration", 70, edits=(
        Edit(r"\$::valgrind \?", "1 ?", "10000 of 40000 keys, 250 of 1000 slots"),)),
    TestFile("unit/cluster/replica-migration-slow", 120, edits=(
        Edit(r";# start_cluster", "::pollis::few_slots_first", "128 of 3277 slots move"),
        Edit(r"overrides \{", r"\g<0>cluster-ping-interval 1000 ", "1 of 10 heartbeats"))),
    TestFile("unit/cluster/resharding", 100, edits=(
        fewer("numkeys", 50000, 10000, "keys"), fewer("numops", 200000, 40000, "writes"))),
    TestFile("unit/cluster/slot-stats", 200),
    TestFile("unit/maxmemory", 120, edits=(
        Edit(r"\A", "set ::singledb 1\n",
             "in database 0: another one's tables take 700 KB, and the margins are 100 KB"),
        Edit(r"r flushall$", r"\g<0>; after 500", "waits until flushed keys are freed"),
        Edit(r"(?<=counted correctly\} )1000000 10 ", "200000 100 ",
             "200000 writes of 100 bytes, not 1000000 of 10"))),
    TestFile("unit/memefficiency", edits=(
        Edit(r"^run_solo \{defrag\}", "if {false}",
             "without defragmentation, which needs DEBUG MALLCTL"),)),
    TestFile("unit/shutdown", stand_ins=(
        Edit(r"\[get_child_pid 0\]", "[s process_id]", "the node's pid, in place of a child's"),
        Edit(r"# Make sure the server was killed",
             "wait_for_condition 1000 20 {![is_alive [srv pid]]} else {fail {it does not exit}}",
             "waits for the exit of a node, which closes its clients before its port"))),
)}


def names_in(tree: pathlib.Path) -> list[str]:
    """Every Tcl file in a folder of the tests, except for those of the harness."""
    paths = (path.relative_to(tree / "tests") for path in tree.glob("tests/*/**/*.tcl"))
    return sorted(str(path.with_suffix("")) for path in paths
                  if path.parts[0] not in HARNESS_FOLDERS)


def left_out(tree: pathlib.Path) -> dict[str, str]:
    """The reason for each file that is not run."""
    names = names_in(tree)
    return {name: reason for reason, patterns in tomllib.loads(LEFT_OUT.read_text("utf-8")).items()
            for pattern in patterns for name in fnmatch.filter(names, pattern)}


def find(tree: pathlib.Path) -> list[TestFile]:
    elsewhere = {file.name for files in catalog.SUITES["valkey"].values() for file in files}
    elsewhere.update(left_out(tree))
    return [dataclasses.replace(SETTINGS.get(name, TestFile(name)), spawns=True, memory_mb=1024)
            for name in names_in(tree) if name not in elsewhere]
