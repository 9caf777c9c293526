"""A port for each data lcore (lcore-ports). Stock cluster clients learn the ports from CLUSTER
SLOTS and use them. Every key is counted, listed and notified at one port. A stock node knows the
main port only, and its clients are served too."""
import contextlib
import logging
import os

import redis
from redis.cluster import RedisCluster
from redis.crc import key_slot

from lab import Cluster, Connection, check, say, wait_until
from lab.client_programs import NODE_CLIENTS, ClusterClient, node_program, tag_of

LCORES, FIRST, STRIPE = 3, 7001, 64
KEYS = 3000
OWN_PORTS = set(range(FIRST, FIRST + LCORES))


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


def ports_in_use(lab):
    """Returns the ports of our nodes at which a client's last command was GET or SET."""
    ports = set()
    for who in ours(lab):
        with redis.Redis(*lab.address(who)) as client:
            ports |= {int(row["laddr"].rpartition(":")[2]) for row in client.client_list()
                      if row["cmd"] in ("get", "set")}
    return ports


def by_python(lab, who):
    """Through the map of that node. Returns ports_in_use()."""
    ip, port = lab.address(who)
    with RedisCluster(host=ip, port=port) as cluster:
        for n in range(KEYS):
            check(cluster.set(f"key:{n}", n) is True, f"SET key:{n}")
        check(all(cluster.get(f"key:{n}") == str(n).encode() for n in range(KEYS)), "GET")
        return ports_in_use(lab)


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
    with ClusterClient(name, [*program, name], lab.address(1), tag_of(0, 100)) as client:
        wait_until(lambda: client.ended() or ports_in_use(lab) & OWN_PORTS,
                   f"{name} uses an lcore's port", 60, every=0.1)
        client.stop()


def test_lcore_ports_are_announced_and_lead_to_the_lcore_of_a_slot():
    logging.disable(logging.ERROR)  # python3-redis logs every redirection
    with cluster_with_ports(2, stock=1) as lab:
        lab.create()
        maps(lab)
        redirections(lab)
        used = by_python(lab, 1)
        check(used == OWN_PORTS, f"redis-py uses the ports {used}")
        by_python(lab, "r1")  # through the main ports
        counts(lab)


def test_node_js_clients_reach_the_lcore_of_a_slot():
    program = node_program("clients.js")
    with cluster_with_ports(3) as lab:  # these ask any node for the map, and a stock one tells main ports
        lab.create()
        wait_for_ports(lab)
        for name in NODE_CLIENTS:
            by_node(lab, name, program)


def events_of(listener):
    """Reads events up to the message "end". Returns the keys of both kinds of channels."""
    by_key, by_event = [], []
    while (message := listener.receive())[3] != b"end":
        if message[2].startswith(b"__keyspace"):
            by_key.append(message[2].partition(b"__:")[2])
        else:
            by_event.append(message[3])
    return by_key, by_event


def test_each_port_shows_the_keys_and_events_of_its_slots():
    """Whichever lcore has written a key. The main port shows all."""
    keys, ports = [b"key:%d" % n for n in range(300)], [6379, *range(FIRST, FIRST + LCORES)]
    with cluster_with_ports(1) as lab, contextlib.ExitStack() as stack:
        ip = lab.address(1)[0]
        lab.cli(1, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        lab.cli(1, "CONFIG", "SET", "notify-keyspace-events", "KEA")
        wait_until(lambda: lab.info(1)["cluster_state"] == "ok", "the cluster is up")
        clients = [stack.enter_context(redis.Redis(ip, port)) for port in ports]
        listeners = [stack.enter_context(Connection((ip, port), 30)) for port in ports]
        for listener in listeners:
            listener.call("PSUBSCRIBE", "*")
        for n, key in enumerate(keys):
            clients[n % len(ports)].set(key, n)
        for client in clients:  # a listener gets this after the events of that client's writes
            client.publish("marks", "end")
        for port, client, listener in zip(ports, clients, listeners):
            own = sorted(key for key in keys if port in (6379, expected_port(key_slot(key))))
            check(client.dbsize() == len(own) > 0, f"DBSIZE at {port}")
            check(sorted(client.keys()) == own, f"KEYS at {port}")
            check(sorted(client.scan_iter(count=20)) == own, f"SCAN at {port}")
            drawn = {client.randomkey() for _ in range(50)}
            check(len(drawn) > 1 and drawn <= set(own), f"RANDOMKEY at {port}: {drawn}")
            for parts in zip(*(events_of(listener) for _ in clients)):
                check(sorted(sum(parts, [])) == own, f"events at {port}: {parts}")
