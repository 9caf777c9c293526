"""One shard whose replicas come and go under writes of every type, and whose members must end up equal.

    shard = Shard(lab, "r1", 20)        # who is primary; how long a step may take
    shard.meet(); fill(lab.address("r1"), 4000); shard.write()
    shard.whole(4000, 1, "r2"); shard.cut(); shard.hand_over(1); shard.equal()
"""
import random
import time

import redis

from lab import Connection, Refusal, check, drawn_from, wait_until
from lab.background import Background
from lab.shards import Steps

BATCH = 500
TTL_MS = (300, 4000, 3600000)
SCORES = ("0", "1", "1.5", "-2.75", "1e300", "-1e-300", "inf", "-inf", "3.0000000000000004", "12345678901234567")
WRITES = (  # {s} a string, {n} a number, {l} a list, {t} a set, {z} a zset, {h} a hash; {v} a text, {i} a small number, {f} a score
    "SET {s} {v}", "SET {s} {v} PX {ttl}", "SET {s} {v} KEEPTTL", "SETEX {s} 3600 {v}", "GETEX {s} PX {ttl}", "GETDEL {s}", "APPEND {s} {v}",
    "SETRANGE {s} {i} {v}", "SETBIT {s} {i} 1", "MSET {s} {v} {s2} {v}", "GETSET {s} {v}", "COPY {s} {s2} REPLACE", "SETNX {s} {v}",
    "INCR {n}", "INCRBYFLOAT {n}f 0.1", "DECRBY {n} {i}",
    "RPUSH {l} {v} {i} {v}", "LPUSH {l} {v}", "LPOP {l} 2", "LSET {l}k 0 {v}", "LTRIM {l} 0 40", "LMOVE {l} {l}2 LEFT RIGHT", "LREM {l} 1 {i}",
    "LINSERT {l} BEFORE {i} {v}", "SADD {t} {i} {v}", "SADD {t}n {i}", "SPOP {t}", "SPOP {t} 2", "SREM {t} {i}", "SMOVE {t} {t}2 {i}",
    "SUNIONSTORE {t}2 {t} {t}n", "ZADD {z} {f} {i} {f} {v}", "ZADD {z} XX GT CH {f} {i}", "ZADD {z}i INCR {i} {i}", "ZINCRBY {z}i 1.25 {i}",
    "ZPOPMIN {z}", "ZREM {z} {i}", "ZREMRANGEBYRANK {z} 30 -1", "HSET {h} {i} {v} {v} {i}", "HINCRBY {h}n {i} 3", "HINCRBYFLOAT {h}f {i} 0.3",
    "HDEL {h} {i}", "HSETNX {h} {i} {v}", "PEXPIRE {any} {ttl}", "PERSIST {any}", "DEL {any}", "UNLINK {any}", "EXPIREAT {any} 4102444800",
    "RENAME {s}r {s}")
HARMLESS = ("ERR no such key", "ERR index out of range", "ERR value is not a valid float", "ERR increment", "ERR hash value is not", "ERR resulting score")


class Draw:
    """The words of one write, from a seed."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def text(self):
        r = self.random
        return r.choice((str(r.randrange(1 << 40)), "x" * r.randrange(1, 100), f"{r.randrange(1000):x}", "y" * r.choice((64, 65, 251, 5000))))

    def write(self):
        r = self.random
        tag = f"{{{r.randrange(200)}}}"
        names = {kind: f"{tag}{kind}" for kind in "snltzh"}
        names["any"] = names[r.choice("slzth")]
        return [word.format(v=self.text(), i=r.randrange(60), f=r.choice(SCORES), ttl=r.choice(TTL_MS), s2=f"{tag}s2", **names)
                for word in r.choice(WRITES).split()]


class Writer(Background):
    """Writes of all kinds, a part of them as transactions, to whoever is primary, until it is stopped. What it is refused, it remembers."""

    def __init__(self, address, seed):
        super().__init__(pause_s=0.003)
        self.node, self.draw, self.count = Connection(address, 20), Draw(seed), 0

    def turn(self):
        writes = [self.draw.write() for _ in range(20)]
        one = self.draw.write()
        self.node.send(*writes, ("MULTI",), one, one, ("EXEC",))
        for answer in [self.node.receive() for _ in range(len(writes) + 4)]:
            if isinstance(answer, Refusal) and answer.kind == "MOVED":
                host, _, port = str(answer).rsplit(" ", 1)[1].rpartition(":")
                self.hang_up()
                self.node = Connection((host, int(port)), 20)
                return
            check(not isinstance(answer, Refusal) or str(answer).startswith((*HARMLESS, "EXECABORT")), f"a write was refused: {answer}")
        self.count += len(writes) + 2

    def hang_up(self):
        self.node.close()


def fill(address, count):
    """Keys of all types, a third of which expires; answers how many there are."""
    left, n = count, 0
    with Connection(address, 60) as node:
        while left > 0:
            batch = []
            for i in range(n, n + min(BATCH, left)):
                key, text = f"key:{i}", "v" * (i * 7 % 90)
                batch.append((("SET", key, text), ("SET", key, i), ("RPUSH", key, i, text, "c"), ("SADD", key, i, "b"),
                              ("ZADD", key, i / 8, "a", -i, text), ("HSET", key, "f", text, i, i))[i % 6])
                if i % 3 == 0:
                    batch.append(("PEXPIRE", key, 3600000 + i))
            node.send(*batch)
            wrong = next((answer for answer in [node.receive() for _ in batch] if isinstance(answer, Refusal)), None)
            check(wrong is None, f"filling: {wrong}")
            left, n = left - BATCH, n + BATCH
    return count


class Shard:
    def __init__(self, lab, primary, seconds):
        self.lab, self.seconds = lab, seconds
        self.nodes = {who: redis.Redis(*lab.address(who), socket_timeout=60) for who in lab.everybody()}
        self.primary, self.replicas, self.writer = primary, [], None
        self.full = 0
        self.step = Steps()

    def memory(self, who):
        """used_memory without the replication backlog and buffers."""
        info = self.nodes[who].info("memory")
        return info["used_memory"] - info["mem_total_replication_buffers"]

    def info(self, who):
        info = self.nodes[who].info("replication")
        info.update(self.nodes[who].info("stats"))
        return info

    def up(self, who):
        info = self.info(who)
        host, port = self.lab.address(self.primary)
        return (info["role"], info.get("master_host"), info.get("master_port"), info.get("master_link_status")) == ("slave", host, port, "up")

    def wait_up(self, who):
        wait_until(lambda: self.up(who), lambda: f"{who} follows {self.primary}: {self.info(who)}",
                   self.seconds)

    def heard(self, who, calls=500):
        """Under writes a replica heard from its primary just now, whichever of its lcores is asked: each turn has its own time."""
        host, port = self.lab.address(who)
        asking = [redis.Redis(host, port, socket_timeout=60) for _ in range(8)]
        told = {node.info("replication")["master_last_io_seconds_ago"] for _ in range(calls // len(asking)) for node in asking}
        check(told <= set(range(int(self.seconds))), f"{who} heard from its primary {told} s ago")

    def syncs(self):
        info = self.info(self.primary)
        return int(info["sync_full"]), int(info["sync_partial_ok"])

    def meet(self):
        lab = self.lab
        check(lab.cli(self.primary, "CLUSTER", "ADDSLOTSRANGE", "0", "16383") == "OK", "all slots")
        for who in self.nodes:
            if who != self.primary:
                lab.cli(self.primary, "CLUSTER", "MEET", *map(str, lab.address(who)))
        wait_until(lambda: all(len(lab.nodes(who)) == len(self.nodes) and lab.info(who)["cluster_state"] == "ok" for who in self.nodes),
                   "everybody knows everybody", 30)
        self.step("met")

    def begin(self, keys, *replicas):
        """A shard with keys, under writes, and its first replicas."""
        self.meet()
        fill(self.lab.address(self.primary), keys)
        self.write()
        self.whole(keys, *replicas)

    def write(self):
        self.writer = Writer(self.lab.address(self.primary), drawn_from())
        self.writer.start()

    def whole(self, keys, *new):
        """They join at the same time, or come back without data; each link comes up after one whole sync."""
        before, begun = self.syncs()[0], time.monotonic()
        for who in new:
            if who in self.replicas:
                self.lab.kill(who)
                self.lab.start(who)
                continue
            answer = self.lab.cli(who, "CLUSTER", "REPLICATE", self.lab.cli(self.primary, "CLUSTER", "MYID"))
            check(answer == "OK", f"REPLICATE at {who}: {answer}")
            self.replicas.append(who)
        for who in new:
            self.wait_up(who)
        took = time.monotonic() - begun
        whole = self.syncs()[0] - before
        check(whole == len(new) or (isinstance(self.primary, str) and 0 < whole < len(new)), f"{len(new)} replicas, {whole} whole syncs")
        self.full += len(new)
        self.step(f"{' and '.join(map(str, new))} has all of {self.primary}: {len(new) * keys / took / 1000:.0f} k keys/s")

    def continued(self, what, act):
        """Every replica goes on where it was."""
        full, partial = self.syncs()
        act()
        for who in self.replicas:
            self.wait_up(who)
        wait_until(lambda: self.syncs()[1] >= partial + len(self.replicas), f"{len(self.replicas)} go on after {what}", self.seconds)
        check(self.syncs()[0] == full, f"whole syncs after {what}: {self.syncs()[0] - full}")
        self.step(f"{what}: {len(self.replicas)} went on with +CONTINUE")

    def cut(self):
        self.continued("cut links", lambda: self.nodes[self.primary].execute_command("CLIENT", "KILL", "TYPE", "replica"))

    def hand_over(self, new):
        old = self.primary
        full = self.info(new)["sync_full"], self.info(old)["sync_full"]
        self.lab.ask_to_take_over(new, old)
        wait_until(lambda: self.info(new)["role"] == "master", f"{new} takes over", 20)
        self.primary = new
        self.replicas = [who for who in self.replicas if who != new] + [old]
        for who in self.replicas:
            self.wait_up(who)
        check(full == (self.info(new)["sync_full"], self.info(old)["sync_full"]), f"whole syncs at {new} after it took over")
        self.step(f"{new} took over from {old}: {len(self.replicas)} went on with +CONTINUE")

    def equal(self, question=("DEBUG", "DIGEST")):
        """One offset, one answer; the writer pauses for that, and so does the search for keys that have expired."""
        members = [self.primary, *self.replicas]
        self.writer.stop()
        self.nodes[self.primary].execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        offsets = set()

        def agree():
            nonlocal offsets
            offsets = {self.nodes[who].info("replication")["master_repl_offset"] for who in members}
            answers = {self.nodes[who].execute_command(*question) for who in members}
            return (len(offsets), len(answers)) == (1, 1)

        def difference():
            links = [self.info(who).get("master_link_error") for who in members]
            return f"offsets {offsets}, links {links}, keys that differ: {self.different(members)}"

        wait_until(agree, difference, self.seconds)
        self.nodes[self.primary].execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        self.step(f"{', '.join(map(str, members))} are equal at {offsets.pop()}, {self.writer.count} writes later")
        self.write()

    def different(self, members, most=5):
        """Some keys whose values are not the same everywhere, as everybody has them."""
        out = []
        links = {who: Connection(self.lab.address(who), 60) for who in members}
        for link in links.values():
            link.call("READONLY")
        for key in self.nodes[self.primary].scan_iter(count=1000):
            facts = {who: [link.call("DEBUG", "DIGEST-VALUE", key), link.call("PTTL", key) < 0] for who, link in links.items()}
            if any(fact != facts[self.primary] for fact in facts.values()) and len(out) < most:
                out.append((key, [(who, *facts[who], link.call("DUMP", key)) for who, link in links.items()]))
        return out
