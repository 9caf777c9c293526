"""A node of a synchronous shard is used again after CLUSTER RESET HARD."""
from lab import Cluster


def test_a_primary_that_was_reset_leads_under_its_new_id():
    with Cluster(2, options=["--sync-replication", "yes"]) as lab:
        old = lab.ask(1, "CLUSTER", "MYID")
        lab.ask(1, "CLUSTER", "RESET", "HARD")
        assert lab.ask(1, "CLUSTER", "MYID") != old
        lab.form({1: (0, 16383)}, {2: 1})
        assert lab.ask(1, "SET", "key", "value") == b"OK" and lab.ask(2, "DBSIZE") == 1
