"""The role, the replication history and the keys change in one step, as in Valkey."""
import pytest

from lab import Cluster, Connection, aof, check, wait_until
from lab.network import SLOTS
from lab.resp import fields

VALKEY = "valkey-9.1"


@pytest.mark.parametrize("command, keys", [("FAILOVER TAKEOVER", True), ("RESET", False)])
@pytest.mark.parametrize("server", [pytest.param(VALKEY, marks=pytest.mark.long), "pollis"])
def test_a_preempted_control_lcore_shows_no_half_of_a_promotion(server, command, keys, tmp_path):
    disk = aof.Disk(tmp_path)
    with Cluster(*((0, 2) if server == VALKEY else (1, 1)), ["--cluster-node-timeout", "15000"],
                 version=VALKEY, prefix_command=disk.prefix) as lab:
        replica, primary = lab.everybody()
        lab.form({primary: (0, SLOTS - 1)}, {replica: primary})
        lab.ask(primary, "SET", "key", 1)
        wait_until(lambda: lab.ask(replica, "DBSIZE") == 1, "the replica has the key")
        history = fields(lab.ask(primary, "INFO", "replication"))["master_replid"]
        seen = set()

        def is_promoted():
            info = fields(lab.ask(replica, "INFO", "replication", "keyspace"))
            seen.add((info["role"], info["master_replid"] == history, "db0" in info))
            return info["role"] == "master"

        is_promoted()
        disk.order("preempt")
        with Connection(lab.address(replica), 20) as admin:
            admin.send(["CLUSTER", *command.split()])
            wait_until(is_promoted, "the replica becomes a primary")
        check(seen == {("slave", True, True), ("master", False, keys)}, f"role, old history, keys: {seen}")
