"""A source that is killed right after it has handed slots over (app/doc/operate/slot-migration.md)."""
import signal

import pytest
from redis.crc import key_slot

from lab import SLOTS, Cluster, Connection, check, wait_until
from lab.migration import OPTIONS, REDIS, VALKEY, WAIT_S, move, tag_in

MOVING = (100, 8000)
KEY = tag_in(*MOVING)


@pytest.mark.parametrize("protocol", [VALKEY, REDIS])
def test_a_source_with_a_slow_disk_keeps_no_moved_key(protocol):
    options = [*OPTIONS, "--appendonly", "yes"]
    with Cluster(2, 0, options) as lab:
        lab.form({1: (0, SLOTS - 2), 2: (SLOTS - 1, SLOTS - 1)})
        with Connection(lab.address(1), WAIT_S) as source:
            source.call("SET", KEY, 1)
            source.call("WAITAOF", 1, 0, 0)
        lab.ask(1, "DEBUG", "AOF-FLUSH-SLEEP", 1_000_000)
        move(lab, 1, 2, MOVING, protocol)
        lab.ask(1, "CLUSTER", "SAVECONFIG")
        lab.kill(1, signal.SIGKILL)
        lab.start(1)
        wait_until(lambda: b"loading:0" in lab.ask(1, "INFO", "persistence").split(),
                   lambda: "the source to load its files")
        wait_until(lambda: lab.ask(1, "CLUSTER", "COUNTKEYSINSLOT", key_slot(KEY.encode())) == 0,
                   lambda: "the source to delete the moved key")
        check(lab.ask(2, "GET", KEY) == b"1", "the target has the key")
