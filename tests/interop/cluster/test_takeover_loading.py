"""A replica is told to take over while a primary's snapshot comes, and its disk is slow: it leads with all keys of the old data or of the new, never
with a part, wherever the change of role meets the loading."""
import contextlib
import tempfile
import time

import pytest
import redis

from lab import NODE_IP, PORT, Connection, Node, check, wait_until
from lab.fake_primary import Primary, rdb, string, write_conf

FSYNC_MS = 1000
OLD, NEW = 1000, 400000
DELAYS = (0.2, 0.6, 0.9)  # seconds after the order, at which the snapshot's end comes
SECONDS = 30


def payload(count, value):
    return rdb(b"REDIS0010", *(string(b"key:%d" % n, value) for n in range(count)))


def play(delay, old, new):
    with tempfile.TemporaryDirectory() as home:
        write_conf(home)
        with Node("--cluster-enabled", "yes", "--dir", home, prefix_command=("env", f"POLLIS_TEST_FSYNC_DELAY_MS={FSYNC_MS}")):
            primary = Primary()
            primary.asked()
            primary.whole(old)
            primary.acknowledged(1000)
            node = redis.Redis(NODE_IP, PORT, socket_timeout=SECONDS)
            check(node.dbsize() == OLD, "the first snapshot is there")
            primary.asked()
            primary.link.sendall(b"+FULLRESYNC " + b"e" * 40 + b" 5000\r\n$%d\r\n" % len(new) + new[:-100])
            with Connection((NODE_IP, PORT), SECONDS) as operator:
                operator.send(("CLUSTER", "FAILOVER", "TAKEOVER"))  # its reply waits for the disk
                time.sleep(delay)
                with contextlib.suppress(ConnectionError):  # if we are late, it has hung up
                    primary.link.sendall(new[-100:])
                check(operator.receive() == b"OK", "it takes over")
            wait_until(lambda: node.info("replication")["role"] == "master"
                       and not node.info("persistence")["loading"],
                       "it leads", SECONDS, tolerate=(redis.BusyLoadingError,))
            count = node.dbsize()
            check(count in (OLD, NEW), f"it leads with {count} keys")
            print(f"it leads with {count} keys")
            primary.listener.close()


@pytest.mark.parametrize("delay", DELAYS)
def test_a_takeover_during_a_full_sync_keeps_all_old_or_all_new_keys(delay):
    play(delay, payload(OLD, b"old"), payload(NEW, b"new"))
