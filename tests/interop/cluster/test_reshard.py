"""redis-cli --cluster add-node, reshard, rebalance, fix, del-node on a mixed cluster while clients write: no lost write, no error but redirections.

    1, 2, 3: ours    r1: a stock primary    r2: a stock replica of 1, which must hear of every key that leaves

POLLIS_RESHARD_SLOTS: how many slots each reshard moves, 8 by default.
"""
import logging
import os
import time

import pytest
import redis
from redis.cluster import RedisCluster
from redis.crc import key_slot

from lab import Cluster, check, wait_until
from lab.background import Background

WRITERS = 2
KEYS = 400  # of each writer
SLOTS = int(os.environ.get("POLLIS_RESHARD_SLOTS", "8"))


class Writer(Background):
    """Counts keys up, sets others, and knows what it was told."""

    def __init__(self, address, number):
        super().__init__(f"w{number}")
        self.cluster = RedisCluster(host=address[0], port=address[1], cluster_error_retry_attempts=50, socket_timeout=5, socket_connect_timeout=2)
        self.calls, self.model = 0, {}

    def write(self, n):
        key = f"{self.name}:{n}"
        if n % 3 == 0:
            told = self.cluster.incr(key)
            check(told == int(self.model.get(key, b"0")) + 1, f"INCR {key} after {self.model.get(key)}: {told}")
            self.model[key] = str(told).encode()
        else:
            value = f"{self.calls}".encode() * (1 if n % 50 else 8000)
            check(self.cluster.set(key, value, px=3600000 if n % 2 else None) is True, f"SET {key}")
            self.model[key] = value

    def turn(self):
        with self.timed():
            self.write(self.calls * 7 % KEYS)
        self.calls += 1


def cluster(lab, command, *args, expect=""):
    out = lab.tool("redis-cli", "--cluster", command, *args, timeout=100)
    check("[ERR]" not in out and "rror" not in out and expect in out, f"--cluster {command} {args}: {out[-1500:]}")


def at(lab, who):
    return "{}:{}".format(*lab.address(who))


def ident(lab, who):
    return lab.cli(who, "CLUSTER", "MYID")


def reshard(lab, source, target, slots=SLOTS):
    cluster(lab, "reshard", at(lab, source), "--cluster-from", ident(lab, source), "--cluster-to", ident(lab, target), "--cluster-slots", str(slots),
            "--cluster-yes")
    return slots


def owned(lab, who):
    return sum(int(b or a) - int(a) + 1 for a, _, b in (r.partition("-") for r in lab.nodes(who)[at(lab, who)][3]))


def agree(lab, members):
    """Everybody has heard what was moved: what redis-cli looks at before it moves anything."""
    wait_until(lambda: len({tuple(sorted((a, n[3]) for a, n in lab.nodes(who).items() if n[3])) for who in members}) == 1, f"{members} agree", 15)


def maps(lab, who):
    """NODES, SLOTS and SHARDS as who tells them: each as the set of (first, last, primary's identity)."""
    host, port = lab.address(who)
    client = redis.Redis(host=host, port=port, socket_timeout=5)
    client.response_callbacks.clear()
    nodes = {(int(a), int(b or a), n[0]) for n in lab.nodes(who).values() for a, _, b in (r.partition("-") for r in n[3])}
    slots = {(first, last, primary[2].decode()) for first, last, primary, *_ in client.execute_command("CLUSTER SLOTS")}
    shards = set()
    for _, ranges, _, members in client.execute_command("CLUSTER SHARDS"):
        primary = next((m for m in (dict(zip(n[::2], n[1::2])) for n in members) if m[b"role"] == b"master"), None)
        shards |= {(a, b, primary[b"id"].decode()) for a, b in zip(ranges[::2], ranges[1::2])}
    check(sum(b - a + 1 for a, b, _ in nodes) == 16384, f"the slots of {who}: {nodes}")
    return nodes, slots, shards


def open_slot(lab, source, target, tag, moved):
    """A move that somebody began and left. moved: so many keys are there; None: only the target had been told."""
    slot = str(key_slot(tag.encode()))
    host, port = lab.address(target)
    check(lab.cli(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", ident(lab, source)) == "OK", "IMPORTING")
    if moved is None:
        return
    check(lab.cli(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", ident(lab, target)) == "OK", "MIGRATING")
    if moved > 0:
        keys = lab.cli(source, "CLUSTER", "GETKEYSINSLOT", slot, str(moved)).split()
        check(lab.cli(source, "MIGRATE", host, str(port), "", "0", "5000", "KEYS", *keys) == "OK", "some of the keys moved")


def tag_of(lab, who):
    """A hash tag whose slot is who's, and no other's by chance."""
    ranges = [r.partition("-") for r in lab.nodes(who)[at(lab, who)][3]]
    return next(t for t in (f"{{t{n}}}" for n in range(9999)) if any(int(a) <= key_slot(t.encode()) <= int(b or a) for a, _, b in ranges))


def fix(lab, members, client, source, target, moved):
    """Keys on two nodes: redis-cli gives the slot to who has most, in a MULTI, which only a stock node has."""
    tag = tag_of(lab, source)
    for n in range(10):
        client.set(f"{tag}{n}", n)
    open_slot(lab, source, target, tag, moved)
    cluster(lab, "fix", at(lab, members[0]), expect="[OK] All 16384 slots covered.")
    agree(lab, members)
    check([client.get(f"{tag}{n}") for n in range(10)] == [str(n).encode() for n in range(10)], f"the keys of {tag} after fix")
    check(all("->-" not in lab.cli(who, "CLUSTER", "NODES") and "-<-" not in lab.cli(who, "CLUSTER", "NODES") for who in members), "no slot is open")
    for n in range(10):
        client.delete(f"{tag}{n}")


def move_around(lab, client):
    members = [1, "r1", 2, "r2"]
    moved = reshard(lab, 1, "r1")  # ours to stock
    agree(lab, members)
    moved += reshard(lab, "r1", 2)  # stock to ours
    agree(lab, members)
    moved += reshard(lab, 2, 1)  # ours to ours
    agree(lab, members)
    cluster(lab, "add-node", at(lab, 3), at(lab, 1), expect="[OK] New node added correctly.")
    wait_until(lambda: all(int(lab.info(who)["cluster_known_nodes"]) == 5 for who in [*members, 3, "r2"]), "everybody knows the new node", 15)
    wait_until(lambda: lab.info(3)["cluster_state"] == "ok", "the new node is ok: until then it refuses keys", 15)
    members.append(3)
    moved += reshard(lab, "r1", 3, SLOTS // 2)
    agree(lab, members)
    cluster(lab, "rebalance", at(lab, 1), "--cluster-weight", f"{ident(lab, 3)}=0.003")
    agree(lab, members)
    check(owned(lab, 3) > SLOTS // 2, f"the new node has {owned(lab, 3)} slots after rebalance")
    moved += 2 * owned(lab, 3) - SLOTS // 2
    reshard(lab, 3, 1, owned(lab, 3))
    agree(lab, members)
    cluster(lab, "del-node", at(lab, 1), ident(lab, 3))
    members.pop()
    fix(lab, members, client, 1, "r1", moved=0)
    fix(lab, members, client, "r1", 2, moved=4)
    fix(lab, members, client, 2, 1, moved=None)
    return moved


def verify(lab, client, writers):
    model = {key: value for writer in writers for key, value in writer.model.items()}
    wrong = [key for key, value in model.items() if client.get(key) != value]
    check(not wrong, f"{len(wrong)} of {len(model)} keys lost a write: {wrong[:5]}")
    sizes = {who: int(lab.cli(who, "DBSIZE")) for who in (1, "r1", 2)}
    check(sum(sizes.values()) == len(model), f"{sizes} keys are there, {len(model)} were written")
    wait_until(lambda: int(lab.cli("r2", "DBSIZE")) == sizes[1], f"the replica has its primary's {sizes[1]} keys", 10)
    timed = [key for key in model if int(key.split(":")[1]) % 3 and int(key.split(":")[1]) % 2]
    check(all(0 < client.pttl(key) <= 3600000 for key in timed), "keys keep their time")
    return len(model)


def run(lab):
    lab.create(1, "r1", 2)
    cluster(lab, "add-node", at(lab, "r2"), at(lab, 1), "--cluster-slave", "--cluster-master-id", ident(lab, 1))
    wait_until(lambda: "master_link_status:up" in lab.cli("r2", "INFO", "replication"), "r2 follows 1", 20)
    writers = [Writer(lab.address(1), n) for n in range(WRITERS)]
    client = RedisCluster(host=lab.address(1)[0], port=lab.address(1)[1], cluster_error_retry_attempts=50)
    for writer in writers:
        writer.start()
    begin = time.monotonic()
    moved = move_around(lab, client)
    seconds = time.monotonic() - begin
    for writer in writers:
        writer.stop()
    keys = verify(lab, client, writers)
    for who in (1, "r1", 2):
        cluster(lab, "check", at(lab, who), expect="[OK] All 16384 slots covered.")
    told = [view for who in (1, "r1", 2, "r2") for view in maps(lab, who)]
    check(all(view == told[0] for view in told), f"NODES, SLOTS and SHARDS differ: {told}")
    print(f"{moved} slots moved, 3 mended in {seconds:.1f} s, {sum(w.calls for w in writers)} writes meanwhile, longest "
          f"{max(w.longest for w in writers) * 1000:.0f} ms: {keys} keys are where and what they should be")


@pytest.mark.core
@pytest.mark.asan
def test_resharding_under_writes_loses_no_write():
    logging.disable(logging.ERROR)  # python3-redis tells every redirection
    with Cluster(3, stock=2) as laboratory:
        run(laboratory)
