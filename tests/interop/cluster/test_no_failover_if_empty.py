"""cluster-replica-no-failover if-empty, of Valkey 9.2. Only with a validity factor of 0 would an empty replica stand."""
from lab import Cluster, wait_until
from lab.backup import even_ranges

DIRECTIVE = "cluster-replica-no-failover"


def test_a_replica_that_has_never_synced_does_not_take_over():
    with Cluster(4, 0, ["--cluster-replica-validity-factor", "0", f"--{DIRECTIVE}", "if-empty"]) as lab:
        lab.form(even_ranges([1, 2, 3]))
        lab.ask(1, "ACL", "SETUSER", "default", "-psync", "-sync")
        lab.replicate(1, 4)
        wait_until(lambda: all("slave" in lab.text(who, "CLUSTER", "NODES") for who in (2, 3)), "the voters know the replica")
        assert "nofailover" not in lab.text(4, "CLUSTER", "NODES")
        lab.kill(1)
        wait_until(lambda: "(never_synced)" in lab.log(4) and "master,fail " in lab.text(4, "CLUSTER", "NODES"), "it refuses to stand", 60)
        assert lab.ask(4, "ROLE")[0] == b"slave"
        lab.ask(4, "CONFIG", "SET", DIRECTIVE, "no")
        wait_until(lambda: lab.ask(4, "ROLE")[0] == b"master", "it takes over without the directive", 60)
