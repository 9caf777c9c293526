"""A primary that loses a slot with keys in it to a claim of a greater epoch: they are gone at its replicas, too, as with Redis 7.2 and Valkey
(db.c, delKeysInSlot). Else they would be back when the slot is, and the replica has taken over."""
import pytest
import redis

from lab import Cluster, check, wait_until

KEYS, OTHERS = 500, 50


@pytest.mark.core
@pytest.mark.asan
def test_keys_of_a_lost_slot_are_deleted_at_the_replicas_too():
    with Cluster(2, stock=2) as lab:  # 1 leads 2 (ours) and r2; r1 takes a slot away
        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: 1, "r2": 1})
        node = redis.Redis(*lab.address(1), socket_timeout=10)
        slot = int(lab.cli(1, "CLUSTER", "KEYSLOT", "{bar}"))
        for i in range(KEYS):
            node.set(f"{{bar}}{i}", i)
        for i in range(OTHERS):
            node.set(f"{{c}}{i}", i)
        check(node.wait(2, 5000) == 2, "replicas have the keys")
        lab.cli("r1", "CLUSTER", "BUMPEPOCH")  # first, or a ping of 1 could take the slot back
        lab.cli("r1", "CLUSTER", "SETSLOT", str(slot), "NODE", lab.cli("r1", "CLUSTER", "MYID"))
        count = {who: lambda who=who: int(lab.cli(who, "CLUSTER", "COUNTKEYSINSLOT", str(slot))) for who in (1, 2, "r2")}
        for who in (1, 2, "r2"):
            wait_until(lambda: count[who]() == 0, f"{who} has no key of the lost slot", 10)
            check(int(lab.cli(who, "DBSIZE")) == OTHERS, f"{who} keeps the others")
        print(f"lost slots: {KEYS} keys are gone at the primary, at our replica and at a stock one")
