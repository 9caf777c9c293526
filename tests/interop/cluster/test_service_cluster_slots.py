"""Shards with service addresses get their first slot, and lose their last."""
import pytest

from lab import Connection, Refusal, wait_until
from lab.background import running
from lab.counter import go_on
from lab.migration import move, tag_in
from lab.service_cluster import MapWriter, ServiceCluster, moved_to, service_of

NEW_SHARD = 3
FIRST, LAST = 5459, 5460  # of the first shard


def move_by_keys(lab, source, target, slots):
    ids = {who: lab.ask(who, "CLUSTER", "MYID") for who in (source, target)}
    for slot in range(slots[0], slots[1] + 1):
        lab.ask(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
        lab.ask(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", ids[target])
        for key in lab.ask(source, "CLUSTER", "GETKEYSINSLOT", slot, 100):
            lab.ask(source, "MIGRATE", *lab.address(target), key, 0, 20000)
        for who in (target, source):
            lab.ask(who, "CLUSTER", "SETSLOT", slot, "NODE", ids[target])


@pytest.mark.parametrize("mover", (move_by_keys, move))
@pytest.mark.parametrize("sync", (False, pytest.param(True, marks=pytest.mark.long)), ids=("async", "sync"))
def test_a_shard_is_added_and_removed_under_load(sync, mover):
    """With sync, the new shard is the synchronous one."""
    layout = ((1,), (2,), (3,), (4, 5, 6) if sync else (4, 5))
    mode = ["--sync-replication", "yes"] if sync else []
    with ServiceCluster(layout=layout, empty=1, own_options=lambda who: mode if who >= 4 else []) as lab:
        lab.await_map(*map(service_of, range(3)))
        keys = [f"{tag_in(slot, slot)}{n}" for slot in (FIRST, LAST) for n in range(3)]
        writers = [MapWriter(service_of(0), key) for key in keys]
        with running(*writers):
            go_on(writers)
            mover(lab, 1, 4, (FIRST, LAST))
            lab.await_map(*map(service_of, (0, NEW_SHARD, 1, 2)))
            go_on(writers)
            assert {moved_to(text) for writer in writers for text in writer.redirections} <= {service_of(0), service_of(NEW_SHARD)}

            with Connection(service_of(NEW_SHARD)) as idle:
                mover(lab, 4, 1, (FIRST, LAST))
                lab.await_map(*map(service_of, range(3)))
                go_on(writers)
                assert idle.call("PING") == b"PONG"

        def is_redirected():
            """A client with the old map, whose machine has to ask for the address."""
            lab.space.ip("neighbour", "flush", "to", service_of(NEW_SHARD)[0])
            with Connection(service_of(NEW_SHARD)) as late, pytest.raises(Refusal, match="MOVED") as caught:
                late.call("GET", keys[0])
            return moved_to(caught.value) == service_of(0)

        assert is_redirected()
        assert lab.state(4)["role"] == "master" and lab.state(5)["master_host"] == lab.address(4)[0]

        lab.replicate(1, 5)
        wait_until(lambda: lab.state(5).get("service_address") == service_of(0)[0], "the replica takes its new shard's address")
        assert is_redirected()


def test_a_shard_that_gives_all_slots_to_a_new_one_keeps_its_address():
    """That looks like a failover, after which stock follows the new owner whatever its settings."""
    with ServiceCluster(layout=((1, 2), (3,), (4,), (5, 6)), empty=1) as lab:
        move(lab, 1, 5, (0, LAST))
        lab.await_map(*map(service_of, (NEW_SHARD, 1, 2)))
        assert lab.roles() == [1, 2]
        with Connection(service_of(0)) as late, pytest.raises(Refusal, match=f"MOVED .* {service_of(NEW_SHARD)[0]}:"):
            late.call("GET", tag_in(0, LAST))
