"""In a cluster, pipelines of several clients count up random keys while slots move to a redis-server. A client sends again what was redirected.
Every count comes once and in its order, and a key is never served by the old node after it was sent to the new one."""
import random
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.crc import key_slot

from lab import Cluster, Connection, check, drawn_from, wait_until

CLIENTS, TAGS, KEYS, DEPTH, MOVED_SLOTS, KEYS_AT_ONCE = 3, 12, 8, 100, 4, 6


def connect(lab, who):
    return redis.Redis(*lab.address(who), socket_timeout=30)


def count(client, keys, asking=False):
    """The replies to an INCR of each key, errors among them."""
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        if asking:
            pipeline.execute_command("ASKING")
        pipeline.incr(key)
    replies = pipeline.execute(raise_on_error=False)
    return replies[1::2] if asking else replies


def work(lab, counts, seed, stop):
    """Returns how many commands were redirected."""
    draw, source, target, redirected = random.Random(seed), connect(lab, 1), connect(lab, "r1"), 0
    while not stop.is_set():
        keys, again = draw.choices(list(counts), k=DEPTH), []
        for key, reply in zip(keys, count(source, keys)):
            if isinstance(reply, Exception):
                check(str(reply).split()[:2] in (["ASK", str(key_slot(key))], ["MOVED", str(key_slot(key))]), f"{key}: {reply}")
                again.append(key)
                continue
            counts[key] += 1
            check(key not in again and reply == counts[key], f"{key} is {reply}, not {counts[key]}; redirected before: {again}")
        for key, reply in zip(again, count(target, again, asking=True)):
            counts[key] += 1
            check(reply == counts[key], f"{key} is {reply} at the target, not {counts[key]}")
        redirected += len(again)
    return redirected


def move(lab, slots):
    source, target = connect(lab, 1), connect(lab, "r1")
    source_id, target_id = (lab.cli(who, "CLUSTER", "MYID") for who in (1, "r1"))
    for slot in slots:
        target.execute_command("CLUSTER", "SETSLOT", slot, "IMPORTING", source_id)
        source.execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
        while keys := source.execute_command("CLUSTER", "GETKEYSINSLOT", slot, KEYS_AT_ONCE):
            source.execute_command("MIGRATE", *lab.address("r1"), "", 0, 20000, "KEYS", *keys)
        for node in (target, source):
            node.execute_command("CLUSTER", "SETSLOT", slot, "NODE", target_id)


def test_counts_stay_in_order_while_slots_move(monkeypatch):
    monkeypatch.setenv("POLLIS_SHAPE", "two")
    counts = [{b"{%d}%d:%d" % (tag, client, n): 1 for tag in range(TAGS) for n in range(KEYS)} for client in range(CLIENTS)]
    with Cluster(1, stock=1, options=("--cluster-node-timeout", "30000")) as lab:
        lab.form({1: (0, 16383)})
        node, stop = connect(lab, 1), threading.Event()
        for own in counts:
            check(count(node, list(own)) == list(own.values()), "the keys are not new")
        with ThreadPoolExecutor(CLIENTS) as pool:
            workers = [pool.submit(work, lab, own, drawn_from() * 100 + client, stop) for client, own in enumerate(counts)]
            try:
                move(lab, [key_slot(b"%d" % tag) for tag in range(MOVED_SLOTS)])
            finally:
                stop.set()
            redirected = sum(worker.result() for worker in workers)
        moved = connect(lab, "r1").dbsize()
        check(moved == MOVED_SLOTS * CLIENTS * KEYS and node.dbsize() == TAGS * CLIENTS * KEYS - moved, f"{moved} keys have moved")
        check(redirected > 0, "no command was redirected")
    print(f"{sum(sum(own.values()) for own in counts)} counts, {redirected} of them redirected")


def test_a_pipeline_keeps_its_order_across_lcores(monkeypatch):
    """As with redis-server, a replica gets the writes of a pipeline in the client's order."""
    monkeypatch.setenv("POLLIS_SHAPE", "two")
    keys = [f"key:{n}" for n in range(2000)]
    with Cluster(1, stock=1) as lab:
        lab.form({1: (0, 16383)}, {"r1": 1})
        wait_until(lambda: "state=online" in lab.cli(1, "INFO") and lab.info(1)["cluster_state"] == "ok", "the shard is up")
        with Connection(lab.address("r1"), 20) as monitor, Connection(lab.address(1), 20) as client:
            monitor.call("MONITOR")
            client.send(*(("SET", key, 1) for key in keys))
            seen = []
            while len(seen) < len(keys):
                seen += re.findall(r'"SET" "(key:\d+)"', monitor.receive().decode(), re.I)
        check(seen == keys, "the replica applies the writes in their order")
