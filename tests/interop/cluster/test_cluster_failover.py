"""Replicas on either side: ours of a stock primary and a stock one of ours. kill -9 of each primary, then CLUSTER FAILOVER back."""
import time

from lab import Cluster, check, wait_until
from lab.shards import Client

KEYS = 200


def replicate(lab, replica, primary):
    wait_until(lambda: lab.flags(replica, primary), f"{replica} knows {primary}", 10)
    check(lab.cli(replica, "CLUSTER", "REPLICATE", lab.nodes(primary)["{}:{}".format(*lab.address(primary))][0]) == "OK", "REPLICATE")


def is_primary(lab, seen_by, who):
    flags = lab.flags(seen_by, who)
    return "master" in flags and not flags & {"fail", "fail?"}


def all_serve(lab, but=None):
    """A cluster client hears CLUSTERDOWN of any node that has not seen the end of a failover yet."""
    wait_until(lambda: all(lab.info(who)["cluster_state"] == "ok" for who in lab.everybody() if who != but), "the cluster is ok for everybody", 10)


def read_all(lab, through):
    client = Client([lab.address(through)])
    missing = [n for n in range(KEYS) if client.call(f"k{n}", "GET", f"k{n}") != f"v{n}".encode()]
    client.close()
    check(not missing, f"{len(missing)} of {KEYS} keys are lost, the first is k{missing[0] if missing else 0}")


def fail_over(lab, primary, replica, observer):
    """kill -9 the primary; the replica takes over with all keys; the old one comes back as its replica."""
    started = time.monotonic()
    lab.kill(primary)
    wait_until(lambda: is_primary(lab, observer, replica), f"{replica} takes over from {primary}", 20)
    took = time.monotonic() - started
    all_serve(lab, but=primary)
    read_all(lab, observer)
    lab.start(primary)
    wait_until(lambda: "slave" in lab.flags(observer, primary), f"{primary} follows", 20)
    wait_until(lambda: "master_link_status:up" in lab.cli(primary, "INFO", "replication"), f"{primary} is in sync", 20)
    return took


def hand_back(lab, primary, replica, observer):
    # Slots of a node that somebody has not seen return yet would be down for him.
    wait_until(lambda: not any("fail" in lab.flags(who, replica) for who in lab.everybody()), f"nobody takes {replica} for failed", 10)
    lab.ask_to_take_over(replica, primary, *lab.everybody())
    wait_until(lambda: is_primary(lab, observer, replica) and "slave" in lab.flags(observer, primary), f"{primary} hands over to {replica}", 10)
    all_serve(lab)
    read_all(lab, observer)


def test_pollis_and_stock_replicas_take_over_from_each_other():
    with Cluster(3, stock=3) as lab:
        lab.create(1, 2, "r1")
        lab.meet()
        replicate(lab, "r2", 1)  # stock follows ours
        replicate(lab, 3, "r1")  # ours follows stock
        replicate(lab, "r3", 2)
        for follower in (3, "r2", "r3"):
            wait_until(lambda f=follower: "master_link_status:up" in lab.cli(f, "INFO", "replication"), f"{follower} is in sync", 30)
        all_serve(lab)
        writer = Client([lab.address(1)])
        for n in range(KEYS):
            check(writer.call(f"k{n}", "SET", f"k{n}", f"v{n}"), f"SET k{n}")
        writer.close()
        time.sleep(2.5)  # offsets have been told
        took = {"ours by stock": fail_over(lab, 1, "r2", 2)}
        hand_back(lab, "r2", 1, 2)
        took["stock by ours"] = fail_over(lab, "r1", 3, 2)
        hand_back(lab, 3, "r1", 2)
        print("failover, node timeout 2 s: " + ", ".join(f"{name} {seconds:.1f} s" for name, seconds in took.items()) + f"; {KEYS} keys kept, handed back")
