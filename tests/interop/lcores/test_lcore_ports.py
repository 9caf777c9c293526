"""A port for each data lcore (lcore-ports): stock cluster clients learn them from CLUSTER SLOTS and reach the lcore that owns a slot; every key is
counted and listed once; a stock node beside knows the main port only, and its clients are served, too."""
import logging
import os

import redis
from redis.cluster import RedisCluster

from lab import Cluster, check, say, wait_until
from lab.client_programs import NODE_CLIENTS, ClusterClient, node_program, tag_of

LCORES, FIRST, STRIPE = 3, 7001, 64
KEYS = 3000
AWAY_MAX = 0.05  # the share of calls that may leave their lcore


def cluster_with_ports(count, stock=0):
    lcores = ",".join(f"{i}@{i % (os.cpu_count() or 1)}" for i in range(LCORES + 1))
    return Cluster(count, stock, lcores=lambda who: lcores,
                   own_options=lambda who: ("--queues", "1", "--lcore-ports", str(FIRST)) if isinstance(who, int) else ())


def ours(lab):
    return [who for who in lab.everybody() if isinstance(who, int)]


def expected_port(slot):
    return FIRST + slot // STRIPE % LCORES


def slots_of(lab, who):
    """CLUSTER SLOTS as who tells it: slot -> (ip, port)."""
    told = {}
    with redis.Redis(*lab.address(who)) as client:
        for first, last, primary, *_ in say(client, "CLUSTER SLOTS"):
            told.update({slot: (primary[0].decode(), primary[1]) for slot in range(first, last + 1)})
    return told


def wait_for_ports(lab):
    ips = {lab.address(who)[0] for who in ours(lab)}
    for who in ours(lab):
        wait_until(lambda who=who: all(port == expected_port(slot) for slot, (ip, port) in slots_of(lab, who).items() if ip in ips),
                   f"{who} names the lcores' ports, also those of the other one", 25)
    return ips


def maps(lab):
    ips = wait_for_ports(lab)
    for who in ours(lab):
        stock = {port for ip, port in slots_of(lab, who).values() if ip not in ips}
        check(stock == {lab.address("r1")[1]}, f"{who} says of the stock node: {stock}")
        check(len(lab.cli(who, "CLUSTER", "NODES").splitlines()) == 3 and "6379@16379" in lab.cli(who, "CLUSTER", "NODES"), "CLUSTER NODES is a line a node")
        check(len(slots_of(lab, who)) == 16384, "every slot is named")
    check({port for ip, port in slots_of(lab, "r1").values() if ip in ips} == {6379}, "a stock node knows the main port")
    check("[OK] All 16384 slots covered." in lab.tool("redis-cli", "--cluster", "check", "{}:{}".format(*lab.address(1))), "redis-cli --cluster check")
    check("unknown" not in lab.log("r1").lower(), "the stock node wonders about nothing")


def redirections(lab):
    tag = tag_of(0, 100)
    slot = int(lab.cli(1, "CLUSTER", "KEYSLOT", tag))
    check(lab.cli(2, "GET", tag) == f"MOVED {slot} {lab.address(1)[0]}:{expected_port(slot)}", f"MOVED as CLUSTER SLOTS has it: {lab.cli(2, 'GET', tag)}")
    check(lab.cli("r1", "GET", tag) == f"MOVED {slot} {lab.address(1)[0]}:6379", "a stock node sends to the main port")
    check(lab.cli(2, "-c", "SET", tag, "there").endswith("OK") and lab.cli("r1", "-c", "GET", tag).endswith("there"), "redis-cli -c")


def calls(lab):
    """Of our nodes: all commands, and those that left their lcore."""
    total = {"calls": 0, "calls_away": 0, "barriers": 0}
    for who in ours(lab):
        info = dict(line.split(":", 1) for line in lab.cli(who, "INFO", "dpdk").splitlines() if ":" in line)
        for name in total:
            total[name] += int(info[name])
    return total


def share_away(lab, work):
    before = calls(lab)
    work()
    after = calls(lab)
    return (after["calls_away"] - before["calls_away"]) / (after["calls"] - before["calls"])


def by_python(lab, who):
    """Through the map of that node."""
    ip, port = lab.address(who)
    with RedisCluster(host=ip, port=port) as cluster:
        for n in range(KEYS):
            check(cluster.set(f"key:{n}", n) is True, f"SET key:{n}")
        check(all(cluster.get(f"key:{n}") == str(n).encode() for n in range(KEYS)), "GET")


def counts(lab):
    ip, port = lab.address(1)
    every = RedisCluster.PRIMARIES  # of its own python3-redis 4 asks one of them, newer versions all
    with RedisCluster(host=ip, port=port) as cluster:
        cluster.flushall()
        for n in range(KEYS):
            cluster.set(f"key:{n}", n)
        count = cluster.dbsize(target_nodes=every)
        check(count == KEYS, f"DBSIZE of all ports: {count}")
        names = sorted(f"key:{n}".encode() for n in range(KEYS))
        check(sorted(cluster.keys("key:*", target_nodes=every)) == names, "KEYS of all ports: each key once")
        check(sorted(cluster.scan_iter(count=100)) == names, "SCAN of all ports: each key once")


def by_node(lab, name, program):
    enough = calls(lab)["calls"] + 2 * KEYS
    with ClusterClient(name, [*program, name], lab.address(1), tag_of(0, 100)) as client:
        wait_until(lambda: client.ended() or calls(lab)["calls"] > enough, f"{name} makes {2 * KEYS} calls", 60, every=0.5)
        client.stop()


def test_lcore_ports_are_announced_and_lead_to_the_lcore_of_a_slot():
    logging.disable(logging.ERROR)  # python3-redis logs every redirection
    with cluster_with_ports(2, stock=1) as lab:
        lab.create()
        maps(lab)
        redirections(lab)
        share = share_away(lab, lambda: by_python(lab, 1))
        check(share < AWAY_MAX, f"{share:.3f} of the calls left their lcore")
        by_python(lab, "r1")  # through the main ports
        counts(lab)


def test_node_js_clients_reach_the_lcore_of_a_slot():
    program = node_program("clients.js")
    with cluster_with_ports(3) as lab:  # these ask any node for the map, and a stock one tells main ports
        lab.create()
        wait_for_ports(lab)
        shares = {name: share_away(lab, lambda: by_node(lab, name, program)) for name in NODE_CLIENTS}
        check(max(shares.values()) < AWAY_MAX, f"shares of calls that left their lcore: {shares}")
