"""Two deployments with sync-replication that are joined by mistake keep their keys (cluster/RULES.md "Outsiders")."""
from lab import SLOTS, Cluster, fields, stays, wait_until
from lab.sync_shard import MODE, WAIT_S, SyncShard

SHARDS = {(1, 2, 3): 101, (4, 5, 6): 201}  # the members, and their keys


def test_a_new_node_that_meets_two_shards_erases_neither():
    def sizes():
        return {members: {keys_of(who) for who in members} for members in SHARDS}

    def keys_of(who):
        return int(fields(lab.text(who, "INFO", "keyspace")).get("db0", "keys=0").split(",")[0].removeprefix("keys="))

    with Cluster(7, options=(*MODE, "--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "5000")) as lab:
        for members, count in SHARDS.items():
            lab.ask(members[0], "CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
            lab.meet(*members)
            lab.replicate(*members)
            primary, *_ = SyncShard(lab, members).settle()
            wait_until(lambda: lab.info(primary)["cluster_state"] == "ok", "it serves", WAIT_S)
            for n in range(count):
                lab.ask(primary, "SET", f"key{n}", n)
        whole = {members: {count} for members, count in SHARDS.items()}
        wait_until(lambda: sizes() == whole, "all members have their keys")
        for members in SHARDS:
            lab.ask(7, "CLUSTER", "MEET", *lab.address(members[0]))
        wait_until(lambda: all(len(lab.nodes(who)) == 7 and lab.info(who)["cluster_size"] == "1" for who in lab.everybody()),
                   "one shard has all slots", WAIT_S)
        stays(lambda: sizes() == whole, "both shards keep their keys", 5)
        wait_until(lambda: any("risk_detail_keys_hidden" in lab.text(who, "INFO", "risks") for who in lab.everybody()), "a node reports the keys")
