"""The clients of a chaos run: a writer, a reader, and one that only makes noise.

A writer owns its keys, all of one shard, and writes version after version, each followed by WAIT 1 on the same connection (history.py). It goes
where it is redirected to, asks another member when one is silent, and records what it was told; a write without an answer retires its key.
A connection that is given up is reset, so that the kernel does not deliver later what the client believes lost.
"""
import random
import time

from redis.crc import key_slot

from lab import Connection, Down, Refusal
from lab.background import Background
from lab.chaos.history import ACKED, APPLIED, REFUSED, UNKNOWN, Read, Write

WAIT_MS = 800
ANSWER_S = 2.0
STRICT_S = 12.0  # a manual failover may hold writes for five seconds, twice
KEYS = 24  # of one writer, at a time
KEPT = 200  # of one writer, that are still read
AT_ONCE = 8  # GETs of one look
REIGN_EVERY = 8  # writes
HOPS = 8
PACE_S = 0.003  # between two writes of one writer, in the mean: half an hour's history must fit into memory
REFUSED_S = 0.02
TRANSIENT = ("MOVED", "ASK", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "TRYAGAIN", "READONLY", "UNBLOCKED", "NOREPLICAS")
DEMOTED = ("UNBLOCKED ", "ERR WAIT cannot be used with replica")  # what WAIT says when its node was demoted after the write, or while it waits


def reign_of(who, info):
    """Whose time as primary, of an answer to INFO replication; None: it is none."""
    if not isinstance(info, bytes) or b"role:master" not in info:
        return None
    at = info.index(b"master_replid:") + len(b"master_replid:")
    return f"{who}/{info[at:at + 8].decode()}"


class Client(Background):
    """One that has a connection to who it believes to be a shard's primary."""

    def __init__(self, run, shard, name):
        super().__init__(name)
        self.run_of, self.shard = run, shard
        self.random = random.Random(f"{run.seed}/{name}")
        self.members = [run.lab.address(who) for who in run.pairs[shard]]
        self.members = run.services[shard:shard + 1] or self.members
        self.address = self.members[0]
        self.connection = None
        self.operations = []
        self.moved = 0

    def connect(self):
        if self.connection is None:
            self.connection = Connection(self.address, STRICT_S if self.run_of.strict else ANSWER_S)
        return self.connection

    def leave(self, address=None):
        """For another node: the one named, or the shard's other member."""
        if self.connection is not None:
            self.connection.close()
            self.connection = None
        self.address = address or self.members[self.members.index(self.address) - 1 if self.address in self.members else 0]

    def follow(self, refusal):
        """Where an error sends us. One that no fault explains is the client's end."""
        if refusal.kind == "MOVED":
            host, _, port = str(refusal).rsplit(" ", 1)[1].rpartition(":")
            self.moved += 1
            self.leave((host, int(port)))
        elif refusal.kind in TRANSIENT and not self.run_of.strict:
            self.leave()
        else:
            raise refusal

    def hang_up(self):
        if self.connection is not None:
            self.connection.close()

    def shard_key(self, prefix):
        """A key of ours whose slot is the shard's."""
        low, high = self.run_of.ranges[self.shard]
        while not low <= key_slot((key := f"{prefix}.{self.random.randrange(1 << 30)}").encode()) <= high:
            pass
        return key


class Writer(Client):
    def __init__(self, run, shard, name):
        super().__init__(run, shard, name)
        self.live = [self.shard_key(name) for _ in range(KEYS)]
        self.keys = list(self.live)  # replaced, never changed: readers look
        self.versions = dict.fromkeys(self.live, 0)
        self.count = self.acked = 0

    def retire(self, key):
        new = self.shard_key(self.name)
        self.live[self.live.index(key)] = new
        self.versions[new] = 0
        self.keys = (self.keys + [new])[-KEPT:]

    def turn(self):
        key = self.live[self.count % KEYS]
        self.count += 1
        version = self.versions[key] = self.versions[key] + 1
        begin = time.monotonic()
        outcome, reign = self.write(key, version)
        end = time.monotonic()
        self.operations.append(Write(key, version, begin, end, outcome, reign))
        self.acked += outcome == ACKED
        self.longest = max(self.longest, end - begin)
        if outcome == UNKNOWN:
            self.retire(key)
        time.sleep(REFUSED_S if outcome in (UNKNOWN, REFUSED) else self.random.expovariate(1 / PACE_S) * self.run_of.pace)

    def write(self, key, version):
        """(outcome, reign)"""
        value = f"{version}:" + "x" * (version * 37 % 400)
        words = [("SET", key, value), ("SET", key, value, "PX", 7200000), ("MSET", key, value), ("GETSET", key, value)][version % 4]
        ask_reign = self.count % REIGN_EVERY == 0
        for _ in range(HOPS):
            try:
                self.connect()
            except Down as down:
                self.gone(down)
                continue
            try:
                self.connection.send(*([("INFO", "replication")] if ask_reign else []), words, ("WAIT", 1, WAIT_MS))
                reign = reign_of(self.address[0], self.connection.receive()) if ask_reign else None
                answer = self.connection.receive()
            except Down as down:
                self.gone(down)
                return UNKNOWN, None
            if not isinstance(answer, Refusal):
                return self.wait(), reign
            self.follow(answer)
            if answer.kind != "MOVED":
                time.sleep(0.05)
        return REFUSED, None

    def wait(self):
        """The answer to WAIT, after an OK."""
        try:
            count = self.connection.receive()
        except Down as down:
            self.gone(down)
            return APPLIED
        if isinstance(count, Refusal):
            if not str(count).startswith(DEMOTED):
                raise count
            count = 0
        if count == 0:
            self.leave()  # who stays alone may have been deposed
        return ACKED if count >= 1 or self.run_of.strict else APPLIED  # where failovers are manual an OK is enough

    def gone(self, down):
        if self.run_of.strict:
            raise down
        self.leave()


class Reader(Client):
    def __init__(self, run, shard, name, writers):
        super().__init__(run, shard, name)
        self.writers = writers
        self.reads = 0

    def turn(self):
        """Some GETs between two looks at whose reign it is."""
        keys = self.random.choices([key for writer in self.writers for key in writer.keys], k=AT_ONCE)
        begin = time.monotonic()
        try:
            node = self.connect()
            node.send(("INFO", "replication"), *(("GET", key) for key in keys), ("INFO", "replication"))
            answers = [node.receive() for _ in range(AT_ONCE + 2)]
        except Down:
            if self.run_of.strict:
                raise
            self.leave()
            time.sleep(0.05)
            return
        end = time.monotonic()
        reign = reign_of(self.address[0], answers[0])
        refusal = next((answer for answer in answers if isinstance(answer, Refusal)), None)
        if reign is not None and reign == reign_of(self.address[0], answers[-1]):
            for key, value in zip(keys, answers[1:-1]):
                if not isinstance(value, Refusal):
                    self.operations.append(Read(key, version_of(value), begin, end, reign))
                    self.reads += 1
        if refusal is not None:
            self.follow(refusal)
        time.sleep(self.random.random() * 0.03 * self.run_of.pace)


class Noise(Client):
    """Writes of every kind that nobody waits for: what the members' digests are made of at the end."""

    def turn(self):
        key = f"noise.{self.random.randrange(300)}"
        commands = [("SET", key, "x" * self.random.randrange(2000), "PX", self.random.choice((50, 3000, 3600000))), ("DEL", key),
                    ("INCR", f"count.{key}"), ("APPEND", key, "tail"), ("SETRANGE", key, 100, "middle"), ("PEXPIRE", key, 1000), ("PERSIST", key)]
        try:
            node = self.connect()
            node.send(*(self.random.choice(commands) for _ in range(8)))
            answers = [node.receive() for _ in range(8)]
            if any(isinstance(answer, Refusal) and answer.kind != "MOVED" for answer in answers):
                self.leave()
        except Down:
            self.leave()
        time.sleep((0.02 + self.random.random() * 0.02) * self.run_of.pace)


def version_of(value):
    """What a value says; 0: there is none; -1: it is nothing that a writer writes."""
    if value is None:
        return 0
    number, colon, padding = value.partition(b":")
    whole = colon and number.isdigit() and padding == b"x" * (int(number) * 37 % 400)
    return int(number) if whole else -1
