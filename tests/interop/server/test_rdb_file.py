"""BGSAVE while clients write, and the file: redis-server finds the same keys in it, and so do we after a restart, also in redis-server's.

A node that is killed while it saves leaves the file that was there; one that is cut short or damaged stops the start.
"""
import os
import time

import pytest

from lab import Node, RedisServer, check, wait_until

KEYS = 100_000
DIGEST_S = 120  # the sanitized build needs many seconds for one on a busy machine


def digest(client):
    return client.execute_command("DEBUG", "DIGEST")


def fill(client, count, first=0):
    for begin in range(first, first + count, 1000):
        pipe = client.pipeline(transaction=False)
        for i in range(begin, begin + 1000):
            pipe.set(f"key:{i}", f"value of {i}", px=3_600_000 + i if i % 2 else None)
        pipe.execute()


def fill_large(client, word):
    """Collections that take more than one part, in slots of all lcores."""
    pipe = client.pipeline(transaction=False)
    for i in range(30):
        pipe.hset(f"hash:{i}", mapping={f"field {n}": f"{word} {n}" for n in range(i, 3000, 1 + i % 3)})
        pipe.zadd(f"zset:{i}", {f"{word if i % 2 else ''} {n}": n / 7 for n in range(900 + i)})
    pipe.execute()


def saved(client, before):
    wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "BGSAVE ends", 30)
    info = client.info("persistence")
    check(info["rdb_last_bgsave_status"] == "ok", f"BGSAVE failed: {info}")
    check(int(client.lastsave().timestamp()) >= before, "LASTSAVE is old")


def refused(lab, what):
    try:
        lab.start()
    except AssertionError as error:
        check("dump.rdb is not loaded: " in str(error), f"{what}: {error}")
        return
    check(False, f"a {what} file was loaded")


def save_and_load(lab, folder):
    client = lab.redis(DIGEST_S)
    fill(client, KEYS)
    client.set("large", "x" * 3_000_000)
    fill_large(client, "as it was")
    before, expected = int(time.time()), digest(client)
    check(client.bgsave(), "BGSAVE")
    client.delete("large", "zset:1")
    fill_large(client, "changed")
    fill(client, 5000, first=KEYS)  # not in the file: they came after the cut
    saved(client, before)
    check(client.info("persistence")["rdb_changes_since_last_save"] > 5000, "changes since the cut")
    with RedisServer(folder) as stock:
        check(digest(stock) == expected, "redis-server finds other keys in our file than there were at the cut")
        stock.delete(*[f"key:{i}" for i in range(1000)])
        expected = digest(stock)
        stock.set("gone", "soon", px=500)
        stock.save()
        time.sleep(0.6)
    lab.kill()
    lab.start()
    client = lab.redis(DIGEST_S)
    check(digest(client) == expected, "we find other keys in redis-server's file")
    check(client.dbsize() == KEYS + 61 - 1000, "a key whose time was over was loaded")
    return expected


def kill_while_saving(lab, expected):
    client = lab.redis()
    for wait_ms in (0, 5, 20, 60):
        client.set("not saved", "x" * 100)
        client.bgsave()
        time.sleep(wait_ms / 1000)
        lab.kill()
        lab.start()
        client = lab.redis(DIGEST_S)
        seen = client.exists("not saved")  # the new file, whole, or the old one, whole
        client.delete("not saved")
        check(digest(client) == expected, f"killed {wait_ms} ms into BGSAVE: the file is damaged (new: {seen})")


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.starts_first
def test_the_file_is_whole_after_writes_and_kills_and_refused_if_damaged(tmp_path):
    folder, path = str(tmp_path), tmp_path / "dump.rdb"
    with Node("--dir", folder, "--enable-debug-command", "yes") as lab:
        kill_while_saving(lab, save_and_load(lab, folder))
        lab.kill()
        content = bytearray(path.read_bytes())
        content[len(content) // 2] ^= 1
        path.write_bytes(content)
        refused(lab, "damaged")
        os.truncate(path, len(content) // 2)
        refused(lab, "truncated")
