"""A large standalone primary is killed under writes, again and again.

POLLIS_RECALL_MB is its size, of which a fifth is unsaved. POLLIS_RECALL_KILLS is the number of kills.
"""
import contextlib
import os
import re
import time

import pytest

from lab import wait_until
from lab.background import Repeating, running
from lab.resp import Connection, Down, fields
from lab.standalone import PRIMARY, Standalone

MEGABYTES = int(os.environ.get("POLLIS_RECALL_MB", "500"))
KILLS = int(os.environ.get("POLLIS_RECALL_KILLS", "20"))
KEYS = MEGABYTES * 1000  # of 1,000 bytes
BATCH = 500


def fill(lab, count):
    with Connection(lab.address(PRIMARY), 60) as client:
        for first in range(0, count, BATCH):
            client.call("MSET", *(word for n in range(first, first + BATCH) for word in (f"key:{n}", os.urandom(1000))))


def save(lab):
    wait_until(lambda: fields(lab.ask(PRIMARY, "INFO", "persistence"))["rdb_bgsave_in_progress"] == "0", "no save runs", 300)
    lab.ask(PRIMARY, "SAVE", seconds=300)


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(3000)
def test_it_serves_every_key_of_its_replica_within_two_full_syncs_and_its_load():
    options = ("--enable-debug-command", "yes", "--save", "", "--save", "3600 1")  # so that the fifth stays unsaved
    with Standalone(2, *options, memory=256 + 2 * MEGABYTES) as lab:
        fill(lab, KEYS)
        lab.await_sync(seconds=300)
        lab.ask(2, "REPLICAOF", "NO", "ONE")
        begun = time.monotonic()
        lab.ask(2, "REPLICAOF", *lab.address(PRIMARY))
        wait_until(lambda: lab.replication(PRIMARY)["sync_full"] == "2", "a full sync begins")
        lab.await_sync(seconds=300)
        full_sync_s = time.monotonic() - begun

        def increment():
            with contextlib.suppress(Down), Connection(lab.address(PRIMARY), 2) as client:
                while True:
                    client.call("INCR", "counter")

        for kill in range(KILLS):
            save(lab)
            fill(lab, KEYS // 5)
            counted = int(lab.ask(PRIMARY, "INCR", "counter"))
            with running(Repeating(increment)):
                wait_until(lambda: int(lab.ask(2, "GET", "counter") or 0) > counted, "the replica has the writes", 300)
                lab.kill(PRIMARY)
            lab.ask(2, "CLIENT", "KILL", "TYPE", "master")
            digest = lab.ask(2, "DEBUG", "DIGEST", seconds=300)
            lab.start(PRIMARY)
            loaded = time.monotonic()
            lab.served("DBSIZE", seconds=300)
            waited_s = time.monotonic() - loaded
            load_s = float(re.findall(r"DB loaded from disk: .* ([\d.]+) seconds", lab.log(PRIMARY))[-1])
            print(f"kill {kill + 1}: load {load_s:.2f} s, wait {waited_s:.2f} s, a full sync {full_sync_s:.2f} s")
            assert lab.ask(PRIMARY, "DEBUG", "DIGEST", seconds=300) == digest
            assert waited_s < 2 * full_sync_s
            lab.await_sync(seconds=300)
            assert lab.replication(PRIMARY)["sync_full"] == "0"
