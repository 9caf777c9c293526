"""Which files each suite has, and what each file needs."""
from __future__ import annotations

import dataclasses
import enum
from collections.abc import Mapping

from . import SetupError
from .source import Source


class Harness(enum.Enum):
    EXTERNAL = enum.auto()  # test_helper.tcl against one server that is already running
    SPAWNING = enum.auto()  # test_helper.tcl, which starts its servers
    CLUSTER = enum.auto()  # Redis's tests/cluster/run.tcl; a file ends at its first failure


@dataclasses.dataclass(frozen=True)
class Edit:
    """Replaces a regular expression in the copy of a file. It is an error if nothing matches."""
    pattern: str
    replacement: str
    note: str = ""  # printed below the file's row


@dataclasses.dataclass(frozen=True)
class TestFile:
    name: str  # as --single takes it
    seconds: int = 10  # the approximate run time; long files are started first
    instances: int = 0  # for Harness.CLUSTER, which would start 20
    memory_mb: int = 256  # of each node
    standalone: bool = False  # Harness.EXTERNAL without a cluster, and in database 9
    one_database: bool = False  # standalone in database 0, and without checks of encodings
    in_set: bool = False  # standalone, but the node is the primary of a replica set
    varies: bool = False  # the number and the names of its tests are random
    edits: tuple[Edit, ...] = ()  # for the stock server and the node alike
    stand_ins: tuple[Edit, ...] = ()  # for the node only
    spawns: bool = False  # Harness.SPAWNING, whatever its name is
    tls: bool = False  # the harness runs with --tls
    bad_starts: bool = False  # some of its servers are meant to exit while they start
    crash_valkey_9_1_0: tuple[str, ...] = ()  # tests of later fixes, which that control must skip

    @property
    def harness(self) -> Harness:
        if self.name.startswith("cluster/"):
            return Harness.CLUSTER
        if self.spawns or self.tls or self.name.startswith((
                "integration/", "unit/cluster/", "unit/acl", "unit/auth", "unit/aofrw", "unit/wait")):
            return Harness.SPAWNING
        return Harness.EXTERNAL

    @property
    def path(self) -> str:
        folder = "cluster/tests/" if self.harness is Harness.CLUSTER else "cluster/"
        return f"tests/{self.name.replace('cluster/', folder, 1)}.tcl"

    @property
    def title(self) -> str:
        """Its name in the table and in the lists of known failures."""
        folder = "set/" if self.in_set else "standalone/" if self.standalone else "unit/"
        return self.name.replace("unit/", folder, 1)

    @property
    def outside_set(self) -> TestFile:
        """A file for a replica set has the control and the known failures of this one."""
        return dataclasses.replace(self, in_set=False)

    @property
    def stem(self) -> str:
        """The name of its log and of its entry in the cache."""
        return self.title.removeprefix("unit/").replace("/", "-")


def fewer(variable: str, old: int, new: int, unit: str) -> Edit:
    return Edit(rf"set {variable} {old}\b", f"set {variable} {new}", f"{new} of {old} {unit}")


# These tests send a command, and look for its effect on another connection without waiting for it.
# The order is certain only if one thread serves both connections over loopback.
RACES = {
    "pubsub": (Edit(r"^ *p?unsubscribe \$rd1(?=\n *assert_equal 0 )",
                    r"\g<0>; $rd1 read; $rd1 read; $rd1 read", "waits for UNSUBSCRIBE's replies"),),
    "type/list": (Edit(r"( exec\n)( *# Blocked BLPOP.*\n.*\n)( *set res .*\n)", r"\1\3\2",
                       "reads the reply of an EXEC before the next command"),
                  Edit(r"^ *\$rd([12]) brpoplpush blist\{t\} target[12]\{t\} 0$",
                       r"\g<0>; wait_for_blocked_clients_count \1",
                       "waits until BRPOPLPUSH blocks")),
    "type/stream-cgroups": (Edit(r'Alice BLOCK 0 STREAMS mystream ">"(?=\n *r )',
                                 r"\g<0>; wait_for_blocked_clients_count 1",
                                 "waits until XREADGROUP blocks"),
                            Edit(r'XREAD BLOCK 0 STREAMS mystream "\$"(?=\n *r SET )',
                                 r"\g<0>; wait_for_blocked_clients_count 1",
                                 "waits until XREAD blocks")),
    # This one is no race: each data lcore reports its memory in steps of 64 KB.
    "tracking": (Edit(r"(?<=\$used\+)100(?=\*1024)|(?<=setbit big-key )1600000", r"\g<0>0",
                      "ten times the margin to maxmemory"),),
}

OLD_NAMES = "a listpack of a list or set has its name in Redis 7.0"
OLD_ENCODINGS = dict.fromkeys(("keyspace", "scan", "sort", "type/list", "type/set"),
                              (Edit("assert_encoding", "::pollis::assert_old_encoding", OLD_NAMES),))


def command_file(name: str, standalone: bool = False) -> TestFile:
    return TestFile(f"unit/{name}", memory_mb=1024, standalone=standalone,
                    edits=RACES.get(name, ()), stand_ins=OLD_ENCODINGS.get(name, ()))


COMMANDS = [command_file(name) for name in """
    type/string type/incr type/list type/list-3 type/set type/zset type/hash expire keyspace scan
    sort bitops bitfield hyperloglog geo multi pubsub dump protocol introspection-2 scripting
    functions type/stream type/stream-cgroups tracking""".split()]

STANDALONE = [dataclasses.replace(file, standalone=True) for file in COMMANDS]

SWITCH_ON = Edit(r"^if \{false\} \{", "if {true} {", "switched on (Redis ships it disabled)")

CLUSTER = [
    TestFile("cluster/00-base", 15, 10),
    TestFile("cluster/01-faildet", 30, 10),
    TestFile("cluster/02-failover", 30, 10),
    TestFile("cluster/03-failover-loop", 55, 10, varies=True,
             edits=(fewer("iterations", 20, 8, "iterations"),)),
    TestFile("cluster/04-resharding", 100, 10, edits=(
        fewer("numkeys", 50000, 10000, "keys"), fewer("numops", 200000, 40000, "writes"))),
    TestFile("cluster/05-slave-selection", 90, 18),
    TestFile("cluster/06-slave-stop-cond", 40, 10),
    TestFile("cluster/07-replica-migration", 70, 15),
    TestFile("cluster/08-update-msg", 30, 10),
    TestFile("cluster/09-pubsub", 15, 10),
    TestFile("cluster/10-manual-failover", 70, 10),
    TestFile("cluster/11-manual-takeover", 30, 10, edits=(
        Edit(r"cluster-replica-no-failover no", "cluster-replica-no-failover yes",
             "no election can overtake the takeovers, the first of which restores the quorum"),)),
    TestFile("cluster/12-replica-migration-2", 150, 20),
    TestFile("cluster/12.1-replica-migration-3", 150, 20),
    TestFile("cluster/13-no-failover-option", 30, 10),
    TestFile("cluster/14-consistency-check", 25, 10),
    TestFile("cluster/15-cluster-slots", 60, 20),
    TestFile("cluster/16-transactions-on-replica", 10, 3),
    TestFile("cluster/17-diskless-load-swapdb", 15, 3),
    TestFile("cluster/18-info", 10, 3),
    TestFile("cluster/19-cluster-nodes-slots", 10, 4),
    TestFile("cluster/20-half-migrated-slot", 15, 3, edits=(SWITCH_ON,)),
    TestFile("cluster/21-many-slot-migration", 70, 10, edits=(
        SWITCH_ON, Edit(r"< 40000\b", "< 10000", "10000 of 40000 keys"),
        Edit(r"slot < 1000\b", "slot < 200", "200 of 1000 slots"))),
    TestFile("cluster/22-replica-in-sync", 20, 3),
    TestFile("cluster/23-multiple-slot-operations", 15, 10),
    TestFile("cluster/24-links", 20, 4),
    TestFile("cluster/25-pubsubshard-slot-migration", 15, 6),
    TestFile("cluster/26-pubsubshard", 15, 6),
    TestFile("cluster/27-endpoints", 40, 20),
    TestFile("cluster/28-cluster-shards", 50, 20),
    TestFile("cluster/29-slot-migration-response", 10, 3),
]

TWO_MODES = Edit(r"foreach sdl \{disabled swapdb\}",
                 'foreach sdl [expr {$mdl ? "swapdb" : "disabled"}]',
                 "2 of 4 combinations of diskless sync and diskless load")

INTEGRATION = [
    TestFile("integration/replication", 240, memory_mb=1024, edits=(
        TWO_MODES, fewer("attempts", 100, 10, "interrupted loads"),
        Edit(r"1,3000000000\b", "1,500000000", "a busy script of 1/6 the length"),
        Edit(r"(populate [12]000 master) 100000\b", r"\1 20000", "values of 20 KB, not 100 KB"),
        Edit(r"set logs \[exec tail", r"after 1000; \g<0>", "waits 1 s for a log line"),
        Edit(r"wrong offset(?=\} \$logs)", r"\g<0>*", "that line need not be the last"))),
    TestFile("integration/replication-2", 30),
    TestFile("integration/replication-3", 30),
    TestFile("integration/replication-4", 30),
    TestFile("integration/replication-buffer", 60, memory_mb=1024),
    TestFile("integration/replication-psync", 120, memory_mb=512, edits=(TWO_MODES,)),
    TestFile("integration/psync2", 60, varies=True, edits=(fewer("duration", 40, 20, "seconds"),)),
    TestFile("integration/psync2-reg", 25, varies=True,
             edits=(fewer("duration", 20, 10, "seconds"),)),
    TestFile("integration/psync2-pingoff", 30),
    TestFile("integration/psync2-master-restart", 20),
    TestFile("integration/block-repl", 30),
    TestFile("integration/shutdown", 20, memory_mb=512, edits=(
        Edit(r"^ *\$rd2 shutdown$", r"\g<0>; wait_for_condition 100 50 "
             r"{[s -1 blocked_clients] == 2} else {fail {SHUTDOWN does not block}}",
             "waits until SHUTDOWN blocks"),)),
    TestFile("integration/failover", 20),
]


def wording(theirs: str, ours: str) -> Edit:
    return Edit(theirs, ours, f'the wording of a log line ("{ours}")')


# Denials have the wording of Redis 7.2 and later, and of Valkey.
NEWER_DENIALS = (
    Edit(r"(\*NOPERM\*(?:key|channel))s\*", r"\1*", 'NOPERM may say "a key" and "a channel"'),
    Edit(r'assert_equal "This user (has no permissions)', r'assert_match "* \1',
         "ACL DRYRUN may name the user"))

SECURITY = [
    TestFile("unit/acl", 15, edits=NEWER_DENIALS, stand_ins=(
        Edit(r"exec src/redis-server", "exec $::env(SUITE_SERVER) --check",
             "pollis --check, where a test starts a server without a configuration file"),)),
    TestFile("unit/acl-v2", edits=NEWER_DENIALS),
    TestFile("unit/auth", stand_ins=(
        wording("Unable to AUTH to MASTER", "the primary refused masterauth"),)),
]


def failing_rewrites(test: str, base: int) -> Edit:
    """The test makes rewrites fail by killing the forked child."""
    delay, folder = "r config set rdb-key-save-delay", f"$aof_dirpath/$aof_basename.{base}.base.rdb"
    return Edit(rf'(?s)(test "{test}.*?){delay} 10000000(.*?){delay} 0',
                rf"\1file mkdir {folder}\2file delete {folder}",
                "rewrites fail because a folder has the name of the new base, not by a kill")


NO_PORT_0 = Edit(r'(replicaof "[\d.]+) 0"', r'\1 1"', "a primary on port 1, not 0")
COUNTER_AS_TEST = Edit(r"assert_equal 20000 .*", r'test "the counter is right in run [incr ::runs]" '
                       r"{wait_done_loading $client; \g<0>}", "its assertions count as tests")

AOF = [
    TestFile("integration/aof", 40, bad_starts=True, edits=(
        NO_PORT_0,
        Edit(r"exec tail -1 <", "exec tail -2 <", "the error need not be the log's last line"))),
    TestFile("integration/aof-multi-part", 60, bad_starts=True, stand_ins=(
        failing_rewrites("AOF multiple rewrite failures", 3),
        failing_rewrites("AOF will trigger limit", 11),
        Edit(r"(?<=set pid\d )\[get_child_pid 0\]", "none", "no pid of a child"),
        Edit(r'^ *test "AOF will trigger limit', r"r config set appendonly no; r config set "
             r"appendonly yes; waitForBgrewriteaof r\n\g<0>",
             "one rewrite, in place of a skipped test's"),
        Edit(r'(?<="triggered the limit"\] )== 1', ">= 1", "each third failure logs the limit"),
        Edit(r"^ *test \{Multi Part AOF can create BASE .*",
             r"\g<0>\nfile delete $server_path/dump.rdb",
             "an old dump.rdb is removed, which the node would make its first base"))),
    TestFile("integration/aof-race", edits=(
        Edit(r"overrides \$config", r"\g<0> keep_persistence true",
             "repaired (Redis ships it disabled)"),
        COUNTER_AS_TEST)),
    TestFile("unit/aofrw", 60, memory_mb=1024,
             stand_ins=(Edit("r object encoding", "::pollis::old_encoding", OLD_NAMES),)),
]

VALKEY_CLUSTER = [
    TestFile("unit/cluster/failover", 120, varies=True, stand_ins=(
        Edit(r"^ *catch \{R \$tokill shutdown nosave\}", r"\g<0>; wait_for_condition 1000 20 "
             r"{![process_is_alive [srv -$tokill pid]]} else {fail {the node does not exit}}",
             "waits for the exit of a node, which closes its port some time before"),),
             crash_valkey_9_1_0=("Failover with cluster-node-time set to 0",)),
    TestFile("unit/cluster/failover2", 120, edits=(
        Edit(r"^run_solo \{cluster\} \{", "if {false} {", "without the block of 47 nodes"),),
             stand_ins=(
        Edit(r"^ *R 3 DEBUG DROP-CLUSTER-PACKET-FILTER \$CLUSTER_PACKET_TYPE_ALL",
             r"R 3 CONFIG SET cluster-fast-election no; \g<0>",
             "cluster-fast-election no, where a test needs the first election to fail"),
        wording(r"epoch \* > reqConfigEpoch", "epoch * > reqEpoch"),
        wording("sending an UPDATE message about", "sending an UPDATE message"))),
    TestFile("unit/cluster/manual-failover", 240, stand_ins=(
        Edit(r"^ *verify_log_message -[124] \$pattern .*", "",
             "log lines that say by which message a node learned of a failover"),)),
    TestFile("unit/cluster/replica-migration", 240, stand_ins=(
        wording("orphaned primary", "orphaned master"),)),
    TestFile("unit/cluster/faster-failover", 60, stand_ins=(
        wording("This is the best ranked replica and can initiate the election immediately\\*",
                "This is the best ranked replica*"),
        wording("primary rank #0, offset", "offset"))),
    TestFile("unit/cluster/slot-ownership", 30, stand_ins=(
        wording("Valkey is now ready", "Pollis is now ready"),)),
    TestFile("unit/cluster/shardid-propagation", 30, stand_ins=(
        Edit(r"^.*DEBUG RESTART.*", r"\g<0>; ::pollis::attach_again [srv 0 port]",
             "the tap of a restarted node is configured again"),)),
    TestFile("unit/cluster/slot-migration", 120, crash_valkey_9_1_0=(
        "Cross-DB COPY command should not be allow during slot migration",)),
    TestFile("unit/cluster/misc", 30, stand_ins=(
        wording("Could not rename tmp cluster config file", "cannot be written"),)),
    TestFile("unit/cluster/packet", crash_valkey_9_1_0=(
        "Forged PUBLISH packet with wrapped length does not crash the server",)),
    *(TestFile(f"unit/cluster/{name}", 30) for name in """
        announced-endpoints auto-failover-on-shutdown base cluster-multiple-meets
        cluster-reliable-meet faildet failure-marking half-migrated-slot
        manual-takeover no-failover-option noaddr pubsubshard-slot-migration
        replica-in-sync sharded-pubsub shutdown slave-stop-cond
        slot-migration-response transactions-on-replica update-msg""".split()),
]

VALKEY_RACES = {
    "pause": (Edit(r"r client unpause(?=\n *assert_equal 1 \[r client unblock)",
                   r"\g<0>; after 200", "waits until the paused commands have run"),),
    "tracking": RACES["tracking"],
}

FIXED_AFTER_VALKEY_9_1_0 = {
    "hashexpire": ("HRANDFIELD - CASE 4: does not loop forever when valid fields fewer than count",
                   "HPEXPIREAT near-2^63 timestamp does not crash on vector->rax split",
                   "HPEXPIREAT at LLONG_MAX keeps fields consistent and does not crash"),
    "protocol": ("Partial command after blocking command is completed on unblock",),
}

NOT_STRICT = "rdb-version-check strict is set, which is Valkey's default"
VALKEY_STAND_INS = {
    "dump": (Edit(r"^ *test \{RESTORE key with future RDB version, strict.*",
                  r"\g<0>\nr config set rdb-version-check strict", NOT_STRICT),),
}

VALKEY_COMMANDS = [
    TestFile(f"unit/{name}", memory_mb=1024, standalone=True, one_database=True,
             edits=VALKEY_RACES.get(name, ()), stand_ins=VALKEY_STAND_INS.get(name, ()),
             crash_valkey_9_1_0=FIXED_AFTER_VALKEY_9_1_0.get(name, ()))
    for name in """
        type/string type/incr type/list type/list-3 type/set type/zset type/hash type/stream
        type/stream-cgroups expire hashexpire keyspace scan sort multi pubsub scripting functions
        geo hyperloglog bitops bitfield dump info-command introspection introspection-2 pause
        protocol slowlog commandlog latency-monitor tracking other lazyfree quit""".split()]

VALKEY_SECURITY = [
    TestFile("unit/acl", 15, stand_ins=(
        Edit(r"exec \$::VALKEY_SERVER_BIN", "exec $::env(SUITE_SERVER) --check",
             "pollis --check, where a test starts a server without a configuration file"),),
             crash_valkey_9_1_0=(
        "Validate subset of channels is prefixed with resetchannels flag",
        "ACL LOAD does not leave dangling user pointer on protected clients",
        "ACL load and save",
        "ACL from config file and config rewrite",
        "Deprecated ACL flags skip-sanitize-payload and sanitize-payload are accepted as no-ops")),
    TestFile("unit/acl-v2", crash_valkey_9_1_0=(
        "Test ACL LIST omits implicit alldbs",
        "Test GEORADIUS duplicate STORE options check the final destination key",
        "GEORADIUS duplicate STORE options cannot bypass key-level write ACL",
        "Test COPY with database permissions",
        "Test ACL DRYRUN with database permissions",
        "ACL LOG records the offending dbid for db=denied commands",
        "MOVE cannot leak data out of an unauthorized current DB",
        "COPY cannot leak data out of an unauthorized current DB")),
    TestFile("unit/cluster/acl", crash_valkey_9_1_0=(
        "Test CLUSTER FLUSHSLOT with database permissions",)),
]

VALKEY_TLS = TestFile("unit/tls", 30, tls=True, crash_valkey_9_1_0=(
    "TLS: Certificate CN with an embedded NUL does not authenticate as the truncated user",
    "TLS: connTLSWritev stack overflow crash reproduction"))

MORE_REPLICAS = dict.fromkeys(("unit/multi", "unit/scripting"), (
    Edit(r"(?<=min-replicas-to-write )[12]\b", "3", "min-replicas-to-write exceeds the two replicas"),))


def in_set(files: list[TestFile]) -> list[TestFile]:
    return [dataclasses.replace(file, in_set=True, stand_ins=file.stand_ins + MORE_REPLICAS.get(file.name, ()))
            for file in files]


SUITES = {
    "redis": {"commands": COMMANDS, "standalone": STANDALONE, "cluster": CLUSTER,
              "integration": INTEGRATION, "security": SECURITY, "aof": AOF,
              "tls": [TestFile("unit/tls", tls=True)], "set": in_set(STANDALONE)},
    "valkey": {"cluster": VALKEY_CLUSTER, "commands": VALKEY_COMMANDS,
               "security": VALKEY_SECURITY, "aof": [TestFile("unit/wait", 60)],
               "tls": [VALKEY_TLS], "set": in_set(VALKEY_COMMANDS)},
}


def select(source: Source, available: Mapping[str, list[TestFile]], suites: list[str],
           singles: list[str]) -> list[TestFile]:
    """The files of the named suites (default: the first), or those of them named in singles."""
    suites = list(dict.fromkeys(suites)) or [next(iter(available))]
    for suite in suites:
        if suite not in available:
            raise SetupError(f"a {source.family} tree is run with --suite {' or '.join(available)}")
    files = [file for suite in suites for file in available[suite]]
    if not singles:
        return files
    # --single also takes those of Redis's command files that are not run by default.
    for suite in {"commands", "standalone"}.intersection(suites if source.family == "redis" else ()):
        unit = source.path / "tests/unit"
        paths = [*unit.glob("*.tcl"), *unit.glob("type/*.tcl")]
        files += [command_file(str(path.with_suffix("").relative_to(unit)), suite == "standalone")
                  for path in paths]
    return list(dict.fromkeys(find_file(files, name) for name in singles))


def find_file(files: list[TestFile], name: str) -> TestFile:
    """Takes "hash", "type/hash" or "unit/type/hash", and "02" for "cluster/02-failover"."""
    found = {file for file in files if f"/{file.name}".endswith(f"/{name}")
             or file.name.startswith(f"cluster/{name}-")}
    if len(found) != 1:
        raise SetupError(f"{'more than one' if found else 'no'} file {name} in the suite")
    return found.pop()
