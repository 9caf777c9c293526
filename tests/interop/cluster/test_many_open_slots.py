"""After a sync, a primary tells its replica of each open slot by a command in the stream."""
import re

import pytest

from lab import SLOTS, Cluster, Connection, fields, wait_until

OPEN = 3000


@pytest.mark.parametrize("ours", [3, pytest.param(0, marks=pytest.mark.long)], ids=["pollis", "valkey"])
def test_a_replica_learns_of_thousands_of_open_slots_in_one_sync(ours):
    options = ["--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "60000"]
    with Cluster(ours, 3 - ours, options, version="valkey-9.1") as lab:
        source, target, replica = lab.everybody()
        lab.form({source: (0, SLOTS - 2), target: (SLOTS - 1, SLOTS - 1)})
        target_id = lab.ask(target, "CLUSTER", "MYID")
        with Connection(lab.address(source), 120) as client:
            client.send(*(("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id) for slot in range(OPEN)))
            assert {client.receive() for _ in range(OPEN)} == {b"OK"}
            lab.replicate(source, replica)
            wait_until(lambda: len(re.findall("->-", lab.text(replica, "CLUSTER", "NODES"))) == OPEN,
                       "the replica knows all open slots", 60)
            client.call("SET", "key", "value")
            assert client.call("WAIT", 1, 60000) == 1
        assert fields(lab.text(source, "INFO", "stats"))["sync_full"] == "1"
