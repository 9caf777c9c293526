"""Three data lcores on two cores, under clients whose commands need all of them: who waits for another one leaves it the core. Without that, two
that wait for the third give the core to each other, more than a hundred times for each barrier. An idle one sleeps whatever idle-mode says."""
import os
import random
import threading
import time

import pytest

from lab import Node, check, drawn_from

KEYS, ROUNDS = 5000, 300
SWITCHES_MAX = 25  # of the data lcores' threads, for each barrier
TURNS_MAX = 20000  # a second, of three lcores without work; one that polls has more than 100,000


def pipelines(client, draw):
    with client.pipeline(transaction=False) as p:
        for key in (f"key:{draw.randrange(KEYS)}" for _ in range(50)):
            p.set(key, "value").get(key)
        p.execute()


def many_keys(client, draw):
    keys = [f"key:{draw.randrange(KEYS)}" for _ in range(10)]
    client.mset(dict.fromkeys(keys, "value"))
    check(len(client.mget(keys)) == len(keys), "MGET")


def transactions(client, draw):
    with client.pipeline(transaction=True) as p:
        for _ in range(4):
            p.incr(f"count:{draw.randrange(KEYS)}")
        check(len(p.execute()) == 4, "EXEC")


def information(client, draw):
    check(client.info()["loading"] == 0, "INFO")
    if draw.randrange(50) == 0:
        client.flushall()


def switches(pid):
    """Of its data lcores' threads, so far."""
    count = 0
    for task in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{task}/status", encoding="ascii") as f:
            fields = dict(line.split(":\t", 1) for line in f)
        if fields["Name"].startswith("rte-worker"):
            count += int(fields["voluntary_ctxt_switches"]) + int(fields["nonvoluntary_ctxt_switches"])
    return count


def work(lab, job, seed, errors):
    client, draw = lab.redis(), random.Random(seed)
    try:
        for _ in range(ROUNDS):
            job(client, draw)
            check(client.keys("none") == [], "KEYS")  # needs the barrier
    except Exception as e:  # pylint: disable=broad-except
        errors.append(repr(e))


@pytest.mark.alone
@pytest.mark.quiet  # the count includes preemptions by other processes
def test_lcores_that_share_cores_yield_instead_of_spinning(monkeypatch):
    monkeypatch.setenv("POLLIS_LCORES", ",".join(f"{i}@{i % min(os.cpu_count() or 1, 2)}" for i in range(4)))
    with Node("--idle-mode", "busy") as lab:
        started, turns = time.monotonic(), lab.dpdk()["lcore_turns"]
        time.sleep(1)
        turns = (lab.dpdk()["lcore_turns"] - turns) / (time.monotonic() - started)
        check(turns < TURNS_MAX, f"{turns:.0f} turns in a second without work")
        before, barriers, errors = switches(lab.process.pid), lab.dpdk()["barriers"], []
        threads = [threading.Thread(target=work, args=(lab, job, drawn_from() + seed, errors))
                   for seed, job in enumerate((pipelines, pipelines, many_keys, transactions, information))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        check(not errors, "; ".join(errors))
        barriers = lab.dpdk()["barriers"] - barriers
        each = (switches(lab.process.pid) - before) / barriers
        check(barriers > ROUNDS, f"only {barriers:.0f} barriers")
        check(each < SWITCHES_MAX, f"{each:.0f} times in a barrier an lcore gets or leaves its core")
    print(f"shared cores: {barriers:.0f} barriers with {each:.1f} switches each; {turns:.0f} turns in a second without work")
