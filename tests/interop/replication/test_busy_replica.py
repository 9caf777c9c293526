"""Slow reads do not keep a replica from its primary's stream."""
import contextlib
import queue

import pytest

from lab import Cluster, Connection, wait_until
from lab.background import Repeating, running

OPTIONS = ("--cluster-enabled", "no", "--repl-diskless-sync-delay", "0")
SORT = ("SORT_RO", "list", "LIMIT", 0, 10)
READERS, WRITES_PER_SORT, WRITES = 4, 400, 40_000


@pytest.mark.parametrize("primary, replica", [(1, 2), pytest.param("r1", "r2", marks=pytest.mark.long)])
def test_a_replica_that_sorts_has_all_writes_of_its_crashed_primary(primary, replica):
    ours = 2 if primary == 1 else 0
    with Cluster(ours, 2 - ours, OPTIONS, version="valkey-9.1") as lab, contextlib.ExitStack() as stack:
        def connect(who):
            return stack.enter_context(Connection(lab.address(who), 60))

        writer, readers = connect(primary), [connect(replica) for _ in range(READERS)]
        writer.call("RPUSH", "list", *(i * 7919 % 30011 for i in range(30000)))
        lab.ask(replica, "REPLICAOF", *lab.address(primary))
        wait_until(lambda: writer.call("INCR", "count") and "state=online" in lab.text(primary, "INFO")
                   and "master_link_status:up" in lab.text(replica, "INFO") and writer.call("WAIT", 1, 100),
                   "the replica follows")
        sorts = queue.Queue()
        with running(*(Repeating(lambda link=link: sorts.put(link.call(*SORT))) for link in readers)):
            for n in range(WRITES // WRITES_PER_SORT):
                assert len(sorts.get(timeout=60)) == 10
                writer.send(*(("SET", f"key:{n}:{i}", "x" * 100) for i in range(WRITES_PER_SORT)))
                assert [writer.receive() for _ in range(WRITES_PER_SORT)] == [b"OK"] * WRITES_PER_SORT
            lab.kill(primary)
            wait_until(lambda: "master_link_status:down" in lab.text(replica, "INFO"), "the link ends")
        lab.ask(replica, "REPLICAOF", "NO", "ONE")
        assert lab.ask(replica, "DBSIZE") == WRITES + 2
