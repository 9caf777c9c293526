"""The append-only file of one node: restarts, rewrites, switching, and what it refuses to load."""
import os
import pathlib
import signal
import tempfile

import pytest

from lab import NODE_IP, PORT, Connection, Node, aof, check, say, wait_until
from lab.aof import await_rewrite, check_refuses, contents, encode, files_of, listed, persistence, write_every_type


def restart(node, how=signal.SIGTERM):
    node.kill(how)
    node.start()
    return node.redis()


def put_files(node, *files):
    """Replaces the node's folder by one with these incr files."""
    folder = pathlib.Path(node.folder) / aof.FOLDER
    for path in folder.iterdir():
        path.unlink()
    lines = ""
    for seq, data in enumerate(files, 1):
        (folder / f"appendonly.aof.{seq}.incr.aof").write_bytes(data)
        lines += f"file appendonly.aof.{seq}.incr.aof seq {seq} type i\n"
    (folder / aof.MANIFEST).write_text(lines)
    return folder


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("three")
def test_keys_survive_restarts_and_rewrites():
    with Node(*aof.OPTIONS, memory=256) as node:
        client = node.redis()
        check(listed(node.folder) == ["1.base.rdb b", "1.incr.aof i"], "the first files")
        write_every_type(client, 1)
        check(b"a message" not in aof.last_incr(node.folder).read_bytes(), "PUBLISH is left out")
        for seq, preamble, suffix in ((2, "yes", "rdb"), (3, "no", "aof")):
            client.config_set("aof-use-rdb-preamble", preamble)
            say(client, f"HPEXPIREAT hash1 {aof.FAR_MS - seq} FIELDS 1 item1")
            aof.rewrite(client)
            check(listed(node.folder) == [f"{seq}.base.{suffix} b", f"{seq}.incr.aof i"], "files")
            check(len(files_of(node)) == 3, "the old files are deleted")
            write_every_type(client, seq)
            before = contents(client)
            check(say(client, "DEBUG LOADAOF") == b"OK" and contents(client) == before, "LOADAOF")
            node.redis(db=5).incr("elsewhere")
            before, client = contents(client), restart(node)
            check(contents(client) == before, f"the keys are back with preamble {preamble}")
            check(node.redis(db=5).get("elsewhere") == b"%d" % (seq - 1), "another database")
            check(say(client, "HPEXPIRETIME hash1 FIELDS 1 item1") == [aof.FAR_MS - seq], "a TTL")
        size = sum(len(data) for path, data in files_of(node).items() if path.name != aof.MANIFEST)
        check(persistence(client)["aof_current_size"] == size, "INFO has the size of the files")


def test_the_file_goes_on_when_the_writer_is_ahead_of_the_lcore():
    """The disk threads preempt the lcore, and tmpfs never makes them wait. The writer so begins the
    next file before the lcore has told it of the last write."""
    with (tempfile.TemporaryDirectory(dir="/dev/shm") as folder,
          Node(*aof.OPTIONS, "--dir", folder, memory=256) as node):
        for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
            os.sched_setaffinity(int(task.name), {min(os.sched_getaffinity(0))})
            if "disk" in (task / "comm").read_text():
                os.sched_setscheduler(int(task.name), os.SCHED_FIFO, os.sched_param(1))
        client = node.redis()
        client.pipeline().set("before", 1).bgrewriteaof().execute()
        client.set("after", 1)
        await_rewrite(client)
        check("given up" not in node.log(), "the file was given up")
        check(restart(node).mget("before", "after") == [b"1", b"1"], "both writes are back")


@pytest.mark.shapes("three")
def test_a_rewrite_runs_while_appendonly_is_off():
    with Node(memory=256) as node:
        client = node.redis()
        client.set("key", 1)
        aof.rewrite(client)
        node.options += aof.OPTIONS
        check(restart(node, signal.SIGKILL).get("key") == b"1", "the base has the key")


@pytest.mark.asan
@pytest.mark.shapes("three")
def test_it_is_switched_on_and_off_while_the_node_runs():
    with Node("--enable-debug-command", "yes", memory=256) as node:
        client = node.redis()
        write_every_type(client, 1)
        check("appendonly is disabled" in say(client, "WAITAOF 1 0 0"), "WAITAOF needs the file")
        client.config_set("rdb-key-save-delay", 100_000_000)
        client.config_set("appendonly", "yes")
        client.set("meanwhile", 1)
        info = persistence(client)
        check((info["aof_enabled"], info["aof_rewrite_in_progress"]) == (1, 1), f"INFO: {info}")
        check(say(client, "WAITAOF 1 0 20") == [0, 0], "nothing is durable without a base")
        check("already in progress" in say(client, "BGREWRITEAOF"), "one rewrite at a time")
        check("(AOF?)" in say(client, "BGSAVE"), "one snapshot at a time")
        check("Errors trying to SHUTDOWN" in say(client, "SHUTDOWN"), "the keys would be lost")
        client.config_set("rdb-key-save-delay", 0)
        client.config_set("appendonly", "no")
        await_rewrite(client)
        check(not files_of(node), "a cancelled start leaves no file")

        client.config_set("appendonly", "yes")
        write_every_type(client, 2)
        await_rewrite(client)
        client.config_set("appendfsync", "always")
        check(client.incr("counter") and say(client, "WAITAOF 1 0 0") == [1, 0], "WAITAOF")
        client.config_set("appendfsync", "no")
        client.eval("redis.set_repl(redis.REPL_AOF) redis.call('incr', KEYS[1])", 1, "counter")
        check(say(client, "WAITAOF 1 0 20") == [0, 0], "nothing syncs the file")
        before = contents(client)
        client.config_set("appendonly", "no")
        client.set("too late", 1)
        node.options += aof.OPTIONS
        check(contents(restart(node, signal.SIGKILL)) == before, "the file ends at CONFIG SET")


@pytest.mark.parametrize("file", ("incr", "base"))
def test_a_node_without_replicas_refuses_a_changed_byte(file):
    """Redis and Valkey serve amount=9000."""
    with Node(*aof.OPTIONS, "--aof-use-rdb-preamble", "no", memory=256) as node:
        client = node.redis()
        client.set("order", "amount=1000")
        if file == "base":
            aof.rewrite(client)
        node.kill()
        path, = pathlib.Path(node.folder, aof.FOLDER).glob(f"*.{file}.aof")
        path.write_bytes(path.read_bytes().replace(b"amount=1000", b"amount=9000"))
        check_refuses(node, "a checksum is wrong")


def test_growth_starts_a_rewrite_and_history_can_be_kept():
    with Node(*aof.OPTIONS, "--auto-aof-rewrite-min-size", "100kb", "--aof-disable-auto-gc", "yes",
              "--aof-timestamp-enabled", "yes", memory=256) as node:
        client = node.redis()
        client.set("key", "x" * 200_000)
        wait_until(lambda: persistence(client)["aof_rewrites"] == 1, "a rewrite begins")
        await_rewrite(client)
        check(listed(node.folder) == ["2.base.rdb b", "1.incr.aof h", "1.base.rdb h", "2.incr.aof i"],
              "the old files are history")
        old = pathlib.Path(node.folder, aof.FOLDER, "appendonly.aof.1.incr.aof")
        check(old.read_bytes().startswith(b"#TS:"), "a time stamp comes first")
        client.config_set("aof-disable-auto-gc", "no")
        check(listed(node.folder) == ["2.base.rdb b", "2.incr.aof i"] and not old.exists(), "cleaned")


def test_a_rewrite_starts_again_after_flushall():
    with Node(*aof.OPTIONS, "--rdb-key-save-delay", "100000000", memory=256) as node:
        client = node.redis()
        client.set("old", 1)
        say(client, "BGREWRITEAOF")
        client.config_set("rdb-key-save-delay", 0)
        client.flushall()
        client.set("new", 1)
        await_rewrite(client)
        check(len(listed(node.folder)) == 2 and restart(node).keys() == [b"new"], "the new key only")


@pytest.mark.asan
def test_a_torn_tail_is_cut_off():
    whole = encode("rpush list a", "pexpireat list 1000", "rpush list b", "incr n") + b"#note\r\n"
    with Node(*aof.OPTIONS, "--aof-load-corrupt-tail-max-size", "100", memory=256) as node:
        for tail in (encode("incr n")[:-1], encode("multi", "incr n"), bytes(100)):
            node.kill()
            put_files(node, whole + tail, b"")
            node.start()
            client = node.redis()
            check(client.incr("n") == 2 and not client.exists("list"), f"the keys before {tail}")
            check(f"at offset {len(whole)} !!!" in node.log(), "the cut is logged")
            check(say(client, "DEBUG LOADAOF") == b"OK" and client.get("n") == b"2", "appended")


def test_damaged_files_stop_the_node():
    good = encode("set a 1")
    with Node(*aof.OPTIONS, memory=256) as node:
        node.kill()
        for files, message in (
                ([good + bytes(10)], "Bad file format reading the append only file"),
                ([good[:-3], good], "the truncated file is not the last file"),
                ([encode("bla a")], "Unknown command 'bla' reading the append only file"),
                ([encode("set a")], "wrong number of arguments for 'set'"),
                ([encode("set a 1 newoption")], "Command 'set' failed"),
                ([encode("select 100000", "set a 1")], "DB index is out of range"),
                ([b"REDIS0010\xfe"], "Error reading the RDB base file")):
            put_files(node, *files)
            check_refuses(node, message)
        folder = put_files(node, good[:-3])
        node.options += ["--aof-load-truncated", "no"]
        check_refuses(node, "Unexpected end of file reading the append only file")
        (folder / aof.MANIFEST).write_text("file missing seq 1 type i\n")
        check_refuses(node, "Unable to obtain the AOF file missing length")
        (folder / aof.MANIFEST).write_text("\n")
        check_refuses(node, "Invalid AOF manifest file format")
        (folder / aof.MANIFEST).unlink()
        check_refuses(node, "no manifest lists them")


@pytest.mark.parametrize("preamble", ("yes", "no"))
def test_the_rdb_file_becomes_the_first_base(preamble):
    with Node(memory=256) as node:
        client = node.redis()
        write_every_type(client, 1)
        client.save()
        before = contents(client)
        node.kill()
        node.options = [*aof.OPTIONS, "--aof-use-rdb-preamble", preamble]
        dump = pathlib.Path(node.folder, "dump.rdb")
        saved = dump.read_bytes()
        dump.write_bytes(saved[:-20])
        check_refuses(node, "Error reading the RDB base file dump.rdb")
        dump.write_bytes(saved)
        node.start()
        client = node.redis()
        check(contents(client) == before and "becomes its base" in node.log(), "it is loaded")
        check(listed(node.folder) == ["1.base.rdb b", "1.incr.aof i"], "and listed")
        check(persistence(client)["aof_base_size"] == len(saved), "INFO has its size")
        check(dump.read_bytes() == saved, "the RDB file stays")
        dump.write_bytes(b"it is not used again")
        write_every_type(client, 2)
        before = contents(client)
        check(contents(restart(node, signal.SIGKILL)) == before, "later writes follow it")


def test_clients_get_loading_while_commands_are_left():
    with Node(*aof.OPTIONS, "--key-load-delay", "100000000", memory=256) as node:
        node.kill()
        put_files(node, encode("incr n", "incr n"))
        node.start(ready="Server initialized")
        with Connection((NODE_IP, PORT), 20) as client:
            client.send(["GET", "n"])
            check(client.receive().kind == "LOADING", "no partial data is served")
            check(b"loading_total_bytes:42" in client.call("INFO", "persistence"), "INFO")
        node.kill(signal.SIGTERM)
        check(node.process.returncode == 0 and len(files_of(node)) == 2, "a signal ends the load")
