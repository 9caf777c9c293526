"""A port for each data lcore (lcore-ports): stock cluster clients learn them from CLUSTER SLOTS and reach the lcore that owns a slot; every key is
counted and listed once; a stock node beside knows the main port only, and its clients are served, too."""
import logging
import os
import subprocess
import tempfile
import time

import redis
from redis.cluster import RedisCluster

from lab import Cluster, check, say, wait_until
from test_cluster_clients import NODE_CLIENTS, install, tag_of

HERE = os.path.dirname(os.path.abspath(__file__))
LCORES, FIRST, STRIPE = 3, 7001, 64
KEYS = 3000


class Lab(Cluster):
    def command(self, who):
        argv = super().command(who)
        if isinstance(who, int):
            argv[argv.index("--lcores") + 1] = ",".join(f"{i}@{i % (os.cpu_count() or 1)}" for i in range(LCORES + 1))
            argv += ["--queues", "1", "--lcore-ports", str(FIRST)]
        return argv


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


def by_node(lab, name, modules):
    argv = ["node", f"{HERE}/clients.js", name, lab.address(1)[0], "6379", tag_of(0, 100)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          env={**os.environ, "NODE_PATH": f"{modules}/node_modules"}) as process:
        time.sleep(2)
        out, _ = process.communicate(timeout=30)
    check(process.returncode == 0, f"{name}: {out}")


def test_lcore_ports():
    logging.disable(logging.ERROR)
    with tempfile.TemporaryDirectory(prefix="pollis-npm") as modules:
        missing = install(modules)
        with Lab(2, stock=1) as lab:
            lab.create()
            maps(lab)
            redirections(lab)
            shares = {"python3-redis": share_away(lab, lambda: by_python(lab, 1)), "its main ports": share_away(lab, lambda: by_python(lab, "r1"))}
            counts(lab)
        if not missing:
            with Lab(3) as lab:  # these ask any node for the map, and a stock one tells main ports
                lab.create()
                wait_for_ports(lab)
                for name in NODE_CLIENTS:
                    shares[name] = share_away(lab, lambda name=name: by_node(lab, name, modules))
    said = ", ".join(f"{name} {share:.3f}" for name, share in shares.items())
    check(all(share < 0.05 for name, share in shares.items() if name != "its main ports"), f"calls that left their lcore: {said}")
    print(f"share of calls that left their lcore: {said}" + (f"; {', '.join(NODE_CLIENTS)} skipped: {missing}" if missing else ""))
