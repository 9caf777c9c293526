"""pollis-backup restore."""
import contextlib
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys

import pytest
from redis.crc import key_slot

from lab import ROOT, Cluster, Connection, run, wait_until
from lab.backup import even_ranges, outcome, standalone, start_tool, tool, tripwire
from lab.localhost import UNPRIVILEGED
from lab.manual import code_blocks
from lab.migration import LATER_MS, OPTIONS, VALKEY, contents, move, node_id, tag_in
from lab.settings import BUILD
from lab.tls import Certificates

PATIENT = ("--max-pause", "40")
DATABASES = (*OPTIONS, "--cluster-databases", "4")
GOLDEN = pathlib.Path(ROOT, "tests/golden")
LIBRARY = "#!lua name=shop\nredis.register_function{function_name='answer', callback=function() return 42 end, flags={'no-writes'}}"
ODD_NAMES = (b"", b"{}{a}", b"{a", b"}{b}", b"{{c}}", b"-ERR", b"line\r\n$1\r\nbreak", bytes(range(256)))
TRANSIT_MAX_MS = 60000  # MIGRATE sends the remaining time, so an expiry comes later by the time on the way


def writes():
    for name in ODD_NAMES:
        yield "SET", name, name
    yield "SET", "large", os.urandom(300000)
    for n in range(20):
        yield "SET", f"string{n}", n, "PXAT", LATER_MS + 10 * TRANSIT_MAX_MS * n
        yield "RPUSH", f"list{n}", *range(1 + n * n)
        yield "SADD", f"set{n}", "member", *range(n * n)
        yield "ZADD", f"zset{n}", 1.5, "a", "-inf", "b"
        yield "HSET", f"hash{n}", "stays", 1, "expires", 2
        yield "HPEXPIREAT", f"hash{n}", LATER_MS + n, "FIELDS", 1, "expires"
        yield "XGROUP", "CREATE", f"stream{n}", "group", 0, "MKSTREAM"
        yield "XADD", f"stream{n}", "1-1", "field", n
        yield "XADD", f"stream{n}", "2-1", "field", n
        yield "XREADGROUP", "GROUP", "group", "consumer", "COUNT", 1, "STREAMS", f"stream{n}", ">"


def fill(lab, ranges):
    for who, (first, last) in ranges.items():
        with Connection(lab.address(who), 40) as node:
            node.call("FUNCTION", "LOAD", LIBRARY)
            for database in 0, 3:
                node.call("SELECT", database)
                for words in writes():
                    key = words[{"XGROUP": 2, "XREADGROUP": -2}.get(words[0], 1)]
                    if first <= key_slot(os.fsencode(key)) <= last:
                        node.call(*words)


def everything(addresses, databases=(0, 3)):
    return {(database, key): value for address in addresses for database in databases for key, value in contents(address, database).items()}


def check_equal(restored, saved):
    assert restored.keys() == saved.keys()
    for key, (kind, expiry, value) in saved.items():
        assert (restored[key][0], restored[key][2]) == (kind, value) and abs(restored[key][1] - expiry) < TRANSIT_MAX_MS, key


def saved_cluster():
    with Cluster(3, options=DATABASES) as lab:
        lab.form(ranges := even_ranges([1, 2, 3]))
        fill(lab, ranges)
        assert "Saved 258 keys of 3 shards" in tool("save", *PATIENT, lab.endpoint(1), "backup")
        return everything(map(lab.address, ranges))


@pytest.mark.parametrize("ours, stock, synchronous", [
    pytest.param(1, 1, False, id="mixed"), pytest.param(5, 0, False, id="five", marks=pytest.mark.long),
    pytest.param(3, 0, True, id="synchronous", marks=pytest.mark.long), pytest.param(0, 3, False, id="valkey", marks=pytest.mark.long)])
def test_three_shards_are_restored_into_another_layout(ours, stock, synchronous):
    saved = saved_cluster()
    with Cluster(ours, stock, [*DATABASES, *(["--sync-replication", "yes"] if synchronous else [])], version=VALKEY) as lab:
        primaries = [1] if synchronous else lab.everybody()
        lab.form(even_ranges(primaries), {2: 1, 3: 1} if synchronous else {})
        wait_until(lambda: not synchronous or "sync_ready:1" in lab.text(1, "INFO", "replication"), "the shard is ready", 60)
        assert f"Restored 258 keys from 3 files into {len(primaries)} shard" in tool("restore", lab.endpoint(lab.everybody()[-1]), "backup")
        if synchronous:
            lab.kill(1)
            primaries = wait_until(lambda: [who for who in (2, 3) if "role:master" in lab.text(who, "INFO") and lab.info(who)["cluster_state"] == "ok"],
                                   "a replica takes over", 100)
        check_equal(everything(map(lab.address, primaries)), saved)
        assert [lab.ask(who, "FCALL_RO", "answer", 0) for who in primaries] == [42] * len(primaries)


@pytest.mark.long
@pytest.mark.parametrize("name, version", [("rdb/redis-7.0.15.rdb", VALKEY), ("rdb/valkey-9.1.0.rdb", "redis-8.8"), ("newer/valkey-9.1.0.rdb", VALKEY),
                                           ("newer/redis-8.8.0.rdb", "redis-8.8"), ("rdb-files/old-v6-ziplist.rdb", VALKEY)])
def test_a_plain_file_of_stock_gives_the_digest_that_its_server_has(name, version):
    shutil.copy(GOLDEN / name, "plain.rdb")
    with standalone("--dbfilename", "plain.rdb", version=VALKEY if "valkey" in name else "redis-8.8") as (source, _, _), \
            standalone(version=version) as (target, _, endpoint):
        assert "no list of slots" in tool("verify", "plain.rdb")
        tool("restore", endpoint, "plain.rdb")
        assert target.dbsize() == source.dbsize() > 0
        assert target.execute_command("DEBUG", "DIGEST") == source.execute_command("DEBUG", "DIGEST")


def test_keys_in_the_way_need_merge_or_flush():
    with standalone() as (server, _, endpoint):
        server.mset({"mine": 1, "key:0": "changed"})
        server.function_load(LIBRARY.replace("shop", "mine").replace("answer", "mine"))
        assert "has 2 keys" in tool("restore", endpoint, GOLDEN / "backup", status=1) and server.dbsize() == 2
        tool("restore", "--merge", endpoint, GOLDEN / "backup")
        assert server.mget("mine", "key:0") == [b"1", b"value:0"] and len(server.function_list()) == 1
        tool("restore", "--flush", endpoint, GOLDEN / "backup")
        assert server.mget("mine", "key:0") == [None, b"value:0"] and server.dbsize() == 40 and server.function_list() == []


@pytest.mark.long
def test_a_cluster_that_cannot_take_the_backup_is_named():
    saved_cluster()
    with Cluster(2, options=OPTIONS) as lab:
        assert "no node of the cluster owns 16384 slots" in tool("restore", lab.endpoint(1), "backup", status=1)
        lab.form(even_ranges([1, 2]))
        assert "needs database 3" in tool("restore", lab.endpoint(1), "backup", status=1)
        assert [lab.ask(who, "DBSIZE") for who in (1, 2)] == [0, 0]
    with standalone(version="redis-7.0") as (_, _, endpoint):
        assert "such as a hash with field TTLs" in tool("restore", endpoint, "backup", status=1)
    with standalone("--replicaof", "127.0.0.1", "1") as (_, _, endpoint):
        assert "is a replica" in tool("restore", endpoint, "backup", status=1)
    with standalone() as (server, _, endpoint):
        server.config_set("maxmemory", 1)
        assert "OOM" in tool("restore", endpoint, GOLDEN / "backup", status=1)
    with standalone() as (server, _, endpoint):
        server.execute_command("DEBUG", "POPULATE", 20000, "key", 1000)
        assert "One shard needs no pause" in tool("save", endpoint, "large")
    # Another server, because the save has left a backlog that alone would grow to this limit.
    with standalone("--maxmemory-policy", "allkeys-random", "--maxmemory", "10mb", "--dbfilename", "none.rdb") as (_, _, endpoint):
        assert "has evicted" in tool("restore", "--force", endpoint, "large", status=1)


def temporary_nodes():
    """Returns the processes whose folder the tool has made."""
    found = []
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(folder / "cwd").startswith(f"{os.getcwd()}/pollis-backup-"):
                found.append(folder)
    return found


@pytest.mark.parametrize("how", [signal.SIGKILL, pytest.param(signal.SIGINT, marks=pytest.mark.long)])
def test_an_interrupted_restore_leaves_nothing_behind_and_can_be_repeated(how):
    with standalone() as (server, address, endpoint):
        server.execute_command("DEBUG", "POPULATE", 20000)
        digest = server.execute_command("DEBUG", "DIGEST")
        tool("save", endpoint, "backup")
        server.flushall()

        def interrupt():
            wait_until(server.dbsize, "keys have arrived")
            assert len(temporary_nodes()) == 1
            process.send_signal(how)
            process.wait()

        with tripwire(address, b"RESTORE", interrupt, skip=6) as proxy:
            process = start_tool("restore", proxy, "backup")
            text = outcome(process, -how if how == signal.SIGKILL else 1)
        assert how == signal.SIGKILL or "Repeat it with --merge" in text
        wait_until(lambda: not temporary_nodes(), "the temporary node ends")
        assert list(pathlib.Path().glob("pollis-backup-*")) == [] and 0 < server.dbsize() < 20000
        tool("restore", "--merge", endpoint, "backup")
        assert server.execute_command("DEBUG", "DIGEST") == digest


@pytest.mark.long
def test_a_move_or_a_failover_fails_a_restore():
    with Cluster(3, options=OPTIONS) as lab:
        lab.form(even_ranges([1, 2]), {3: 2})

        def fail_over():
            lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
            wait_until(lambda: "slave" in lab.flags(1, 2) and "slave" in lab.flags(2, 2), "the roles have changed")

        for event in lambda: move(lab, 1, 2, (0, 8000)), fail_over:
            with tripwire(lab.address(1), b"REPLACE" if event is not fail_over else b"FLUSHALL\r\n$4\r\nSYNC", event) as endpoint:
                assert "The restore is incomplete" in tool("restore", "--flush", endpoint, GOLDEN / "backup", status=1)
            wait_until(lab.agree, "all know of it")
            tool("restore", "--merge", lab.endpoint(1), GOLDEN / "backup")
            assert len(everything([lab.address(1), lab.address(3 if event is fail_over else 2)], [0])) == 40


def fetch(lab, who, name):
    run("redis-cli", "-h", lab.address(who)[0], "-p", str(lab.address(who)[1]), "--rdb", name)


@pytest.mark.long
@pytest.mark.shapes("two")
def test_plain_files_from_the_middle_of_a_reshard():
    """One key has moved, one has not, and one is on both nodes. The file of the slot's owner has the copy that clients read."""
    tag = tag_in(0, 99)
    slot = key_slot(tag.encode())
    with Cluster(2, options=OPTIONS) as lab, standalone() as (server, _, endpoint):
        lab.form({1: [end for number in range(0, 8000, 2) for end in (number + slot % 2,) * 2] + [8000, 9000],
                  2: [end for number in range(0, 8000, 2) for end in (number + 1 - slot % 2,) * 2] + [9001, 16383]})
        lab.ask(1, "MSET", *(word for name in ("moved", "stays", "both") for word in (tag + name, "old")))
        lab.ask(2, "CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(lab, 1))
        lab.ask(1, "CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(lab, 2))
        lab.ask(1, "MIGRATE", *lab.address(2), tag + "moved", 0, 40000)
        lab.ask(1, "MIGRATE", *lab.address(2), tag + "both", 0, 40000, "COPY")
        lab.ask(1, "SET", tag + "both", "new")
        for who in 1, 2:
            fetch(lab, who, f"{who}.rdb")
        lab.ask(2, "SAVE")
        assert "Warning: no file covers 5001 slots" in tool("verify", f"{lab.folder}/2.rdb")
        for files in ("1.rdb", "2.rdb"), ("2.rdb", "1.rdb"):
            assert "Warning" not in tool("restore", "--flush", endpoint, *files)
            assert server.mget(tag + "moved", tag + "stays", tag + "both") == [b"old", b"old", b"new"]


@pytest.mark.long
def test_the_newest_of_two_plain_files_wins():
    with Cluster(1, options=OPTIONS) as lab, standalone() as (server, _, endpoint):
        lab.form(even_ranges([1]))
        for value in "old", "new":
            second = lab.ask(1, "TIME")[0]
            wait_until(lambda: lab.ask(1, "TIME")[0] != second, "a later second begins")
            lab.ask(1, "SET", "key", value)
            fetch(lab, 1, f"{value}.rdb")
        assert "some slots are in several files" in tool("restore", endpoint, "new.rdb", "old.rdb")
        assert server.get("key") == b"new"


@pytest.mark.long
def test_the_copies_of_a_running_import_are_left_out():
    tag = tag_in(0, 99)
    with Cluster(2, options=OPTIONS) as lab, standalone() as (server, _, endpoint):
        lab.form(even_ranges([1, 2]))
        lab.ask(1, "MSET", tag + "changed", "old", tag + "deleted", "old")
        with Connection(lab.address(2), 40) as source:  # as a source of Valkey's protocol, whose changes lag
            source.call("CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", node_id(lab, 1), "NAME", "a" * 40, "SLOTSRANGE", 0, 99)
            source.send(["MSET", tag + "changed", "old", tag + "deleted", "old"])
            wait_until(lambda: lab.ask(2, "CLUSTER", "COUNTKEYSINSLOT", key_slot(tag.encode())) == 2 or "mset" in lab.text(2, "INFO", "commandstats"),
                       "the copies have arrived")
            lab.ask(1, "SET", tag + "changed", "new")
            lab.ask(1, "DEL", tag + "deleted")
            tool("save", *PATIENT, lab.endpoint(1), "backup")
        assert "Left out 2 keys" in tool("restore", endpoint, "backup")
        assert server.mget(tag + "changed", tag + "deleted") == [b"new", None]


@pytest.mark.parametrize("client_certificate", [True, pytest.param(False, marks=pytest.mark.long)])
def test_tls_and_the_users_of_the_manual(client_certificate):
    certificates, path = Certificates(), os.path.abspath("socket")
    tls = certificates.cli_options() if client_certificate else ["--cacert", certificates.ca]
    users, = code_blocks("operate/backup.md")["Users and TLS"]
    with Cluster(1, stock=1, version=VALKEY, options=[*DATABASES, *certificates.directives(), "--tls-auth-clients", "yes" if client_certificate else "no"],
                 own_options=lambda who: ["--tls-port", "6390", *(["--unixsocket", path] if who == 1 else [])]) as lab:
        lab.form(ranges := even_ranges([1, "r1"]))
        fill(lab, ranges)
        saved = everything(map(lab.address, ranges))
        for who in ranges:
            for line in users.splitlines():
                lab.ask(who, "ACL", "SETUSER", *line.split()[1:])
            lab.ask(who, "CONFIG", "SET", "requirepass", "other")
        node = f"{lab.address('r1')[0]}:6390"
        assert "set REDISCLI_AUTH" in tool("save", *tls, node, "backup", status=1)
        assert "unrecognized" in tool("save", *tls, node, "backup", "-a", "other", status=2)
        assert "NOPERM" in tool("save", *tls, "--user", "loader", node, "backup", status=1, REDISCLI_AUTH="loader-password")
        tool("save", *PATIENT, *tls, "--user", "saver", node, "backup", REDISCLI_AUTH="saver-password")
        for options in [*tls, node], [path]:
            tool("restore", "--flush", "--user", "loader", *options, "backup", REDISCLI_AUTH="loader-password")
        for who in ranges:
            with Connection(lab.address(who), 40) as admin:
                admin.call("AUTH", "other")
                admin.call("CONFIG", "SET", "requirepass", "")
        check_equal(everything(map(lab.address, ranges)), saved)


def test_a_batch_of_any_names_is_read_and_sent_like_single_ones():
    sys.path.insert(0, f"{ROOT}/app/tools")
    from pollis_backup.keys import Keys
    rng = random.Random(1)

    def bulks(*words):
        return b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)

    for _ in range(3000):
        pieces = rng.sample([b"a", b"\r", b"\n", b"\r\n", b"$", b"$1\r\n", b"{", b"}", b"0"], 3)
        names = [b"".join(rng.choices(pieces, k=rng.randrange(4))) for _ in range(rng.randint(1, 4))]
        keys = Keys(bulks(*names), len(names))
        assert keys == Keys.of(names) and keys.names == names and keys.slots() == list(map(key_slot, names))
        assert keys.request("DEL") == b"*%d\r\n" % (1 + len(names)) + bulks(b"DEL", *names)
        assert keys.requests(["SET"], ["1"]) == b"".join(b"*3\r\n" + bulks(b"SET", name, b"1") for name in names)


@pytest.mark.parametrize("has_ample_memory", [True, False])
def test_files_stay_loaded_only_with_ample_memory(has_ample_memory, monkeypatch):
    sys.path.insert(0, f"{ROOT}/app/tools")
    from pollis_backup.files import read_manifest
    from pollis_backup.loader import Loaders
    from pollis_backup.report import Progress
    monkeypatch.setenv("PATH", f"{BUILD}/app", prepend=os.pathsep)
    monkeypatch.setattr("tempfile.tempdir", os.getcwd())
    files = read_manifest(GOLDEN / "backup")
    with contextlib.ExitStack() as cleanup:
        loaders = Loaders(files, Progress(quiet=True), cleanup)
        first = loaders.of(files[0])
        first.info["mem_capacity"] = str(1 << 40 if has_ample_memory else 200 << 20)
        assert loaders.of(files[1]) is loaders.of(files[1]) and len(temporary_nodes()) == (2 if has_ample_memory else 1)
        assert (loaders.of(files[0]) is first) == has_ample_memory and loaders.of(files[0]).key_counts == {0: 20}
    assert temporary_nodes() == []


def test_other_users_cannot_use_the_relay():
    sys.path.insert(0, f"{ROOT}/app/tools")
    from pollis_backup.relay import is_of_this_user
    with socket.create_server(("127.0.0.1", 0)) as server:
        script = f"exec 3<>/dev/tcp/127.0.0.1/{server.getsockname()[1]}; read -u 3"
        for prefix, expected in ((), True), (UNPRIVILEGED, False):
            with subprocess.Popen([*prefix, "bash", "-c", script]), server.accept()[0] as connection:
                assert is_of_this_user(connection) == expected
