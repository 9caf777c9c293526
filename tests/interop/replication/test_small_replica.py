"""A full sync to a replica whose container is little larger than the data, or smaller."""
import contextlib

import pytest

from lab import Down, wait_until
from lab.localhost import POLLIS, PORTS, Localhost
from lab.measure.failover_probe import ask
from lab.oom import MemoryGroup
from lab.resp import fields

pytestmark = pytest.mark.long  # each test needs a memory cgroup

P, R = (("127.0.0.1", port) for port in PORTS[:2])
OPTIONS = ("--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0")


@contextlib.contextmanager
def sync_into_150_mb(name, keys, *more):
    with MemoryGroup() as group, Localhost(name) as host:
        group.file("limit_in_bytes", "max").write_text(str(150 << 20))
        host.node(P[1], *OPTIONS, "--rdbcompression", "no")
        ask(P, "DEBUG", "POPULATE", keys, "key", 1000)
        host.prefix = [*group.prefix, *host.prefix]
        host.node(R[1], *OPTIONS, *more)
        ask(R, "SET", "old", "value")
        ask(R, "REPLICAOF", *P)
        yield host
        assert group.kills() == 0


@pytest.mark.parametrize("name", (POLLIS, "valkey-9.1"))
def test_swapdb_needs_room_for_the_data_only_once(name):
    with sync_into_150_mb(name, 90000, "--repl-diskless-load", "swapdb"):
        wait_until(lambda: fields(ask(R, "INFO"))["master_link_status"] == "up", "the replica has loaded",
                   tolerate=(Down,))
        assert ask(R, "DEBUG", "DIGEST") == ask(P, "DEBUG", "DIGEST")


def test_more_than_the_container_allows_is_refused():
    """The kernel kills a stock replica here."""
    with sync_into_150_mb(POLLIS, 160000) as host:
        wait_until(lambda: "The old keys are kept" in host.log(host.nodes[R[1]]), "the sync is refused")
        assert ask(R, "GET", "old") == b"value"
