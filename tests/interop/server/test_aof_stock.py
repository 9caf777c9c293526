"""Append-only folders move between the node and stock servers, and those of releases still load."""
import shutil
import signal

import pytest

from lab import ROOT, Node, RedisServer, aof, check, run, say, stock, wait_until
from lab.aof import contents, write_every_type

GOLDEN = f"{ROOT}/tests/golden/aof"


def fill(client, first):
    """Leaves a base and an incr file, both with every type."""
    write_every_type(client, first)
    aof.rewrite(client)
    write_every_type(client, first + 1)
    return contents(client)


@pytest.mark.parametrize("version", (stock.DEBIAN, *stock.CURRENT))
@pytest.mark.parametrize("preamble", ("yes", pytest.param("no", marks=pytest.mark.long)))
def test_a_folder_goes_to_a_stock_server_and_back(tmp_path, version, preamble):
    options = (*aof.OPTIONS, "--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes")
    checker = stock.find(version).cli.replace("-cli", "-check-aof")
    with Node(*options, "--dir", str(tmp_path), memory=256) as node:
        client = node.redis()
        with client.client() as replica:  # from now on the files have position marks
            replica.connection.send_command("SYNC")
            wait_until(lambda: client.info("stats")["sync_full"], "a full sync")
            replica.connection.disconnect()  # or the pool would give it to the next command
        wait_until(lambda: not aof.persistence(client)["rdb_bgsave_in_progress"], "it has ended")
        ours = fill(client, 1)
        node.kill(signal.SIGTERM)
        check(all(mark in aof.last_incr(tmp_path).read_bytes() for mark in (b"#REPL:", b"#SUM:")),
              "the file has marks and checksums")
        report = run(checker, str(tmp_path / aof.FOLDER / aof.MANIFEST)).stdout
        check("All AOF files and manifest are valid" in report, report)

        for step in (lambda c: write_every_type(c, 3), lambda c: fill(c, 4)):
            with RedisServer(str(tmp_path), *options, "--appendfsync", "always",
                             version=version) as other:
                check(contents(other) == ours, f"{version} loads our folder")
                step(other)
                theirs = contents(other)
            node.start()
            client = node.redis()
            check(contents(client) == theirs, f"we load the folder of {version}")
            check(client.info("replication")["second_repl_offset"] == -1,
                  "our history does not continue through another server's writes")
            client.incr("counter")
            ours = contents(client)
            node.kill(signal.SIGTERM)


@pytest.mark.parametrize("name", ("redis-6.2-preamble.aof", "redis-6.2-commands.aof"))
def test_a_single_file_of_redis_6_is_moved_into_the_folder(tmp_path, name):
    for folder in ("ours", "theirs"):
        (tmp_path / folder).mkdir()
        shutil.copy(f"{GOLDEN}/{name}", tmp_path / folder / "appendonly.aof")
    with Node(*aof.OPTIONS, "--dir", str(tmp_path / "ours"), memory=256) as node, \
            RedisServer(str(tmp_path / "theirs"), *aof.OPTIONS) as other:
        check(contents(node.redis()) == contents(other) and other.dbsize() > 10, "the same keys")
        check(aof.listed(tmp_path / "ours") == aof.listed(tmp_path / "theirs"), "the same manifest")
        check(not (tmp_path / "ours/appendonly.aof").exists(), "the file has moved")


@pytest.mark.core
@pytest.mark.parametrize("name", ("pollis", "checksums", "lengths"))
def test_the_folder_of_an_earlier_release_loads(tmp_path, name):
    for folder in ("ours", "theirs"):
        shutil.copytree(f"{GOLDEN}/{name}", tmp_path / folder / aof.FOLDER)
    with Node(*aof.OPTIONS, "--dir", str(tmp_path / "ours"), memory=256) as node, \
            RedisServer(str(tmp_path / "theirs"), *aof.OPTIONS) as other:
        client = node.redis()
        check(contents(client) == contents(other) and other.dbsize() > 10, "the same keys")
        info = client.info("replication")
        with open(f"{GOLDEN}/{name}.txt", encoding="ascii") as position:
            check(f"{info['master_replid2']} {info['second_repl_offset'] - 1}\n" == position.read(),
                  f"the history continues where INFO had it when the folder was written: {info}")
        check(say(client, "FCALL f1 0") == 1, "its functions work")


@pytest.mark.parametrize("by", ("its checksums", "the record of its shutdown"))
def test_an_edit_of_a_recorded_folder_is_recognised(tmp_path, by):
    shutil.copytree(f"{GOLDEN}/checksums", tmp_path / aof.FOLDER)
    incr = aof.last_incr(tmp_path)
    if by == "its checksums":
        (tmp_path / aof.FOLDER / "appendonly.aof.closed").unlink()
        incr.write_bytes(incr.read_bytes().replace(b"item7", b"item8"))
        with Node(*aof.OPTIONS, memory=256) as node:
            node.kill()
            node.options += ["--dir", str(tmp_path)]
            aof.check_refuses(node, "a checksum is wrong")
        incr.with_name("appendonly.aof.accept").touch()
    else:
        incr.write_bytes(b"")
    with Node(*aof.OPTIONS, "--dir", str(tmp_path), memory=256) as node:
        info = node.redis().info("replication")
        check("were changed" in node.log() and info["second_repl_offset"] == -1, f"a new history: {info}")
