"""Hash fields that expire, beside a Valkey 9: the same replies; and one shard of it and of ours that hand it over to each other, with every
command that came after Redis 7.0, by stream and by whole sync, so that data and times are equal on both. A redis-server 7.0 has the data, too.
"""
import random
import subprocess

from lab import ROOT, Cluster, Connection, Refusal, check, drawn_from, wait_until

REPLIES_SECONDS = 15
STEP_SECONDS = 20
HASHES = 40
RANDOM_WRITES = 3000
VALKEY, OURS, OLD = "r1", 1, "r2"
COMMANDS = (  # {k}: a prefix of keys; all of one slot
    "SET {k}s word", "SET {k}s 2 IFEQ word", "SET {k}s 3 IFEQ nosuch", "SET {k}s 3 IFEQ 2 EX 9000", "SET {k}d x", "DELIFEQ {k}d x",
    "MSETEX 2 {k}m1 x {k}m2 y EX 9000", "MSETEX 1 {k}m1 z KEEPTTL", "RPUSH {k}l a b c", "SADD {k}t a b 3", "SADD {k}i 1 2 3",
    "ZADD {k}z 1 a 2.5 b", "HSET {k}h a 1 b 2 c 3 d 4", "HEXPIRE {k}h 9000 FIELDS 2 a nosuch", "HPEXPIRE {k}h 9000000 NX FIELDS 2 a b",
    "HEXPIREAT {k}h 4102444800 XX FIELDS 2 a c", "HPEXPIREAT {k}h 4102444800001 GT FIELDS 2 a b", "HPERSIST {k}h FIELDS 2 b c",
    "HSETEX {k}h EX 9000 FIELDS 2 e 5 f 6", "HSETEX {k}h KEEPTTL FIELDS 2 e 7 d 8", "HSETEX {k}h FNX PXAT 4102444800000 FIELDS 1 g 9",
    "HSETEX {k}x NX EX 9000 FIELDS 1 a 1", "HGETEX {k}h PX 9000000 FIELDS 2 d nosuch", "HGETEX {k}h PERSIST FIELDS 1 e", "HGETDEL {k}h FIELDS 2 c nosuch",
    "HINCRBY {k}h a 5", "HINCRBYFLOAT {k}h f 0.5", "HSET {k}h g 1", "HEXPIRE {k}h 0 FIELDS 1 b", "HGETEX {k}h EX 0 FIELDS 1 d", "COPY {k}h {k}copy",
    "RENAME {k}x {k}renamed", "HSETEX {k}gone PX 1 FIELDS 1 a 1", "HSETEX {k}short PX 300 FIELDS 2 a 1 b 2", "HSET {k}short c 3")


class Shard:
    """The steps of the scenario on a cluster whose node r1 is the Valkey."""

    def __init__(self, lab):
        self.lab = lab

    def ask(self, who, *lines):
        with Connection(self.lab.address(who), STEP_SECONDS) as node:
            node.call("READONLY")
            node.send(*(line.split() if isinstance(line, str) else line for line in lines))
            return [node.receive() for _ in lines]

    def leads(self, who):
        return self.ask(who, "ROLE")[0][0] == b"master"

    def follow(self, who, primary):
        """As a replica, to the end of its sync."""
        address = self.lab.endpoint(primary)
        wait_until(lambda: address in self.lab.nodes(who), f"{who} knows {primary}", STEP_SECONDS)
        wait_until(lambda: self.lab.cli(who, "CLUSTER", "REPLICATE", self.lab.cli(primary, "CLUSTER", "MYID")) == "OK", f"{who} replicates", STEP_SECONDS)
        self.wait_up(who)

    def wait_up(self, who):
        wait_until(lambda: "master_link_status:up" in self.lab.cli(who, "INFO", "replication"),
                   lambda: f"{who} is in sync: {self.lab.log(who)[-600:]}", STEP_SECONDS)

    def hand_over(self, to, away):
        self.lab.ask_to_take_over(to, away)
        wait_until(lambda: self.leads(to), f"{to} leads", STEP_SECONDS)
        wait_until(lambda: not self.leads(away), f"{away} follows", STEP_SECONDS)
        self.wait_up(away)

    def data(self, who, with_times):
        """DEBUG DIGEST tells keys and values; when fields expire is asked for each. In few steps: a look has to be short beside STEP_SECONDS, as fields
        that end between two nodes' answers make another one necessary."""
        digest, keys = self.ask(who, "DEBUG DIGEST", "KEYS *")
        if not with_times:
            return digest, sorted(keys), {}
        hashes = [key for key, kind in zip(keys, self.ask(who, *(("TYPE", key) for key in keys))) if kind == b"hash"]
        fields = {key: sorted(names) for key, names in zip(hashes, self.ask(who, *(("HKEYS", key) for key in hashes))) if names}
        times = self.ask(who, *(("HPEXPIRETIME", key, "FIELDS", len(names), *names) for key, names in fields.items()))
        return digest, sorted(keys), {key: dict(zip(fields[key], of_key)) for key, of_key in sorted(zip(fields, times))}

    def equal(self, what, *nodes, with_times=True):
        found = {}

        def same():
            found.update({who: self.data(who, with_times) for who in nodes})
            return len({repr(data) for data in found.values()}) == 1

        try:
            wait_until(same, f"{what}: {nodes} are equal", STEP_SECONDS)
        except AssertionError as e:
            first, second = (found[who] for who in nodes[:2])
            unlike = {key: (first[2].get(key), second[2].get(key)) for key in {*first[2], *second[2]} if first[2].get(key) != second[2].get(key)}
            raise AssertionError(f"{e}: keys {set(first[1]) ^ set(second[1])}, digests {first[0]} {second[0]}, times {str(unlike)[:800]}") from e
        return sum(time != -1 for times in found[nodes[0]][2].values() for time in times.values())


def write(shard, who, tag, draw):
    """All commands, then many of those about fields, in any order."""
    lines = [line.format(k=f"{{{tag}}}") for line in COMMANDS]
    for _ in range(RANDOM_WRITES):
        key, fields = f"{{{tag}{draw.randrange(HASHES)}}}h", [f"f{draw.randrange(12)}" for _ in range(2)]
        lines.append(draw.choice((
            f"HSETEX {key} EX {draw.randrange(5000, 9000)} FIELDS 2 {fields[0]} v {fields[1]} w", f"HSETEX {key} KEEPTTL FIELDS 1 {fields[0]} x",
            f"HPEXPIRE {key} {draw.randrange(1, 60)} FIELDS 2 {fields[0]} {fields[1]}", f"HSET {key} {fields[0]} 1 {fields[1]} 2", f"HDEL {key} {fields[0]}",
            f"HEXPIRE {key} {draw.randrange(5000, 9000)} LT FIELDS 2 {fields[0]} {fields[1]}", f"HPERSIST {key} FIELDS 1 {fields[0]}",
            f"HGETEX {key} PX {draw.randrange(1, 60)} FIELDS 1 {fields[0]}", f"HINCRBY {key}n {fields[0]} 2", f"HSETEX {key}n PX 50 FIELDS 1 {fields[1]} 3",
            f"HGETDEL {key} FIELDS 2 {fields[0]} {fields[1]}", f"HSETNX {key} {fields[0]} y")))
    wrong = [f"{line}: {answer}" for line, answer in zip(lines, shard.ask(who, *lines)) if isinstance(answer, Refusal)]
    check(not wrong, f"refused by {who}: {wrong[:5]}")


def story(lab):
    shard, draw = Shard(lab), random.Random(drawn_from())
    check(lab.cli(VALKEY, "CLUSTER", "ADDSLOTSRANGE", "0", "16383") == "OK", "all slots are the Valkey's")
    for who in (OURS, OLD):
        lab.cli(VALKEY, "CLUSTER", "MEET", lab.address(who)[0], str(lab.address(who)[1]))
    wait_until(lambda: lab.info(VALKEY)["cluster_state"] == "ok", "the cluster is up", STEP_SECONDS)
    write(shard, VALKEY, "file", draw)
    shard.follow(OURS, VALKEY)
    times = [shard.equal("a whole sync of the Valkey", VALKEY, OURS)]
    write(shard, VALKEY, "stream", draw)
    times.append(shard.equal("the Valkey's stream", VALKEY, OURS))
    shard.hand_over(OURS, VALKEY)
    shard.follow(OLD, OURS)
    shard.equal("a whole sync of ours, which a 7.0 can read", OURS, OLD, with_times=False)
    write(shard, OURS, "ours", draw)
    times.append(shard.equal("our stream", OURS, VALKEY))
    shard.equal("our stream, as a 7.0 reads it", OURS, OLD, with_times=False)
    lab.kill(OLD)
    lab.kill(VALKEY)
    lab.start(VALKEY)  # without a file
    shard.wait_up(VALKEY)
    times.append(shard.equal("a whole sync of ours", OURS, VALKEY))
    shard.hand_over(VALKEY, OURS)
    write(shard, VALKEY, "back", draw)
    times.append(shard.equal("handed back", VALKEY, OURS))
    check(min(times) > 10, f"fields have times: {times}")
    check("unexpected_error_replies:0" in lab.cli(OURS, "INFO", "stats"), f"no command of the Valkey failed here: {lab.log(OURS)[-600:]}")


def test_hash_commands_are_answered_as_by_valkey():
    # Options after the fields are answered as by Redis 8.8.
    judges = ["--stock", "valkey-9.1", "--stock", "redis-8.8"]
    # Not HSCAN: Valkey 9 judges its options before its cursor, Redis 7.0 the other way round.
    replies = subprocess.run([f"{ROOT}/scripts/lab", "diff", *judges, "--only", "h(?!ello|scan).*", "--seed", str(drawn_from()), "--calls", "1000000",
                              "--seconds", str(REPLIES_SECONDS), "--no-progress"], check=False, timeout=120, capture_output=True, text=True)
    check(replies.returncode == 0, replies.stdout[-3000:] + replies.stderr[-1000:])


def test_field_ttls_are_replicated_to_and_from_valkey():
    options = ["--enable-debug-command", "yes", "--cluster-node-timeout", "5000"]
    with Cluster(1, stock=2, options=options, version={VALKEY: "valkey-9.1"}) as lab:
        story(lab)
