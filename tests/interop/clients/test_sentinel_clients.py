"""Client libraries find the primary of a replica set through the sentinel port, and follow it."""
import time

import pytest

from lab import Processes, wait_until
from lab.replica_set import NAME
from lab.sentinel_clients import LIBRARIES, Settings, Writer, program
from lab.sentinels import SentinelSet

LONG = ("go-redis", "redis-client")  # scripts/install-deps --long fetches them


@pytest.mark.parametrize("library", [pytest.param(name, marks=pytest.mark.long) if name in LONG else name for name in LIBRARIES])
def test_a_library_follows_a_manual_failover_and_a_crash(library, tmp_path):
    def await_write(what):
        since_s = time.time()
        wait_until(lambda: writer.has_written_after(since_s), lambda: f"a write {what}: {writer.describe()}", 60)

    argv = program(library, str(tmp_path))
    with SentinelSet() as lab, Processes() as programs:
        _, replica, _ = lab.settle()
        writer = Writer(programs, library, argv, Settings(lab.sentinels(), connect_ms=1000))
        await_write("at first")

        with lab.connect_sentinel(replica) as operator:
            operator.call("AUTH", lab.password)
            operator.call("SENTINEL", "FAILOVER", NAME)
        wait_until(lambda: lab.settle()[0] == replica, "the replica takes over")
        await_write("after SENTINEL FAILOVER")

        lab.kill(replica)
        survivor = lab.primary()
        await_write("after a crash")
        last = writer.writes()[-1][1]
        assert writer.lost() == 0 and int(lab.ask(survivor, "GET", library)) >= last
