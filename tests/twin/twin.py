"""What a story needs: nodes in roles, and verbs for what operators and clients do with them. README.md tells how to write one.

    @story("A X, B, C")                         # three shards; X is replica of A at first
    def a_replica_leads_after_a_failover(a, x, b, c):
        "A manual failover loses no key."
        written = a.write(1000)
        x.ask("CLUSTER", "FAILOVER")
        wait_until(x.leads, "X leads")
        x.must_have(written)

Roles X, X1, X2 are the nodes in question: redis-server first, then Pollis. All others are always stock. Each node has its own wire.
"""
import base64
import contextlib
import functools
import inspect
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time
import zlib

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests"))

from redis.crc import key_slot

import lab as harness
from lab import NET, Cluster, Connection, Down, Refusal, Wires, check, run, stays  # noqa: F401  for the stories

SLOTS = 16384
OUR_IP = f"{NET}.1"
TAGS = 60  # of one shard: its keys are in so many slots, so several lcores have some
AT_ONCE = 500  # commands on their way
WAIT_S = 20
ANSWER_S = 20
DISK = "1g"  # of each node; in memory
STORIES = {}
ROOM = 100000  # bytes left on a full disk
NOISE = base64.b64encode(random.Random(1).randbytes(48000)).decode()


def story(shards, *, spare="", config="", cluster=True, quick=False, seconds=90, peers=(), beyond_stock=False):
    """shards: "A X, B" is primary A with replica X, and primary B. spare: nodes that start alone, knowing nobody. config: directives of
    all nodes, as "name value" separated by commas. cluster: False: with cluster-enabled no, and replicas by REPLICAOF. quick: is run by
    scripts/test --all. seconds: it failed if it takes longer. peers: the stock version that it needs, or several; it runs once with each.
    beyond_stock: stock cannot pass it in the roles X, so it has no control."""
    def register(tell):
        tell.shards = [shard.split() for shard in shards.split(",")]
        tell.spare = spare.split()
        tell.config = [line.split(None, 1) for line in config.split(",") if line.strip()]
        tell.cluster, tell.quick, tell.seconds = cluster, quick, seconds
        tell.peers, tell.beyond_stock = (peers,) if isinstance(peers, str) else tuple(peers), beyond_stock
        check(set(tell.peers) <= set(harness.stock.VERSIONS), f"{tell.__name__}: peers must be among {harness.stock.VERSIONS}")
        check(tell.__name__ not in STORIES, f"two stories are called {tell.__name__}")
        check(inspect.getdoc(tell), f"{tell.__name__} has no docstring")
        STORIES[tell.__name__] = tell
        return tell
    return register


def wait_until(condition, what, seconds=WAIT_S):
    """As lab.wait_until. A node that does not answer, or refuses, has not done it yet."""
    return harness.wait_until(condition, what, seconds, tolerate=(Down, Refusal))


def in_time(seconds: float, limit: float, what: str) -> None:
    """A limit on wall time needs a quiet machine, so only scripts/bench limits applies it. That finds
    the scenarios whose own function calls this one."""
    print(f"{what} {seconds:.1f} s")
    check(seconds < limit or "TWIN_TIMED" not in os.environ, f"{what} {seconds:.1f} s, and the limit is {limit} s")


def padded(begin, size):
    """A text of this length that no snapshot can compress."""
    first = zlib.crc32(begin.encode()) % len(NOISE)
    return begin if len(begin) >= size else begin + (NOISE[first:] + NOISE * (size // len(NOISE) + 1))[:size - len(begin)]


def text(reply):
    if isinstance(reply, bytes):
        return reply.decode(errors="replace")
    return [text(item) for item in reply] if isinstance(reply, list) else reply


@functools.cache
def tags_of(first_slot, last_slot):
    """Return the first TAGS numbers that are hash tags of these slots."""
    tags = (str(n) for n in itertools.count() if first_slot <= key_slot(b"%d" % n) <= last_slot)
    return list(itertools.islice(tags, TAGS))


class Node:
    """One role. Every method is a thing that an operator or a client does."""

    def __init__(self, stage, name, who, first_slot, last_slot):
        self.stage, self.lab, self.name, self.who = stage, stage.lab, name, who
        self.address = self.lab.address(who)
        self.at = "{}:{}".format(*self.address)  # as CLUSTER NODES and redis-cli --cluster have it
        self.password = None  # what we say to it
        self.reachable = True  # neither killed nor stopped nor cut off
        self.stock = stage.stock  # the peers' version: name, server, cli, benchmark
        self.tags = tags_of(first_slot, last_slot)

    def __str__(self):
        return self.name

    # ---- questions ----

    def connect(self, seconds=ANSWER_S):
        """A connection of one's own, for what needs one: MULTI, SUBSCRIBE, pipelines. call(), send(), receive()."""
        link = self.connect_to(self.address, seconds)
        if self.password:
            link.call("AUTH", self.password)
        return link

    @staticmethod
    def connect_to(address, seconds):
        return Connection(address, seconds)

    def ask(self, *words, seconds=ANSWER_S):
        """The reply, as text; an error is raised as Refusal, silence as Down."""
        with self.connect(seconds) as link:
            return text(link.call(*words))

    def says(self, *words):
        """The reply; the error's text if it is one; None if nobody answers."""
        try:
            return self.ask(*words)
        except Refusal as e:
            return str(e)
        except Down:
            return None

    def info(self, field=None):
        """A field of INFO, as text; "" if it is not there. Without a field all of them."""
        fields = dict(line.split(":", 1) for line in self.ask("INFO").splitlines() if ":" in line)
        return fields if field is None else fields.get(field, "")

    def cluster_info(self, field):
        return dict(line.split(":", 1) for line in self.ask("CLUSTER", "INFO").splitlines() if ":" in line).get(field, "")

    def id(self):
        return self.ask("CLUSTER", "MYID")

    def sees(self, other):
        """Its line of CLUSTER NODES about other: (flags, epoch, slots); nothing of it: (set(), 0, [])."""
        for line in self.ask("CLUSTER", "NODES").splitlines():
            words = line.split()
            if words[1].startswith(f"{other.at}@"):
                return set(words[2].split(",")) - {"myself"}, int(words[6]), words[8:]
        return set(), 0, []

    def serves(self):
        """The cluster is up, as it sees it; outside of a cluster, it answers."""
        return self.cluster_info("cluster_state") == "ok" if self.stage.tell.cluster else self.ask("PING") == "PONG"

    def leads(self):
        return self.ask("ROLE")[0] == "master"

    def follows(self, primary):
        """It is a replica of primary, and its link is up."""
        info = self.info()
        return (info["role"], info.get("master_link_status"), info.get("master_host"), info.get("master_port")) == \
            ("slave", "up", primary.address[0], str(primary.address[1]))

    def known_as_replica(self):
        """All nodes that can be asked have a link to it and say whose replica it is, as it does. Before that they do not vote for it, or their votes are
        lost, and its primary does not pause."""
        others = [node for node in self.stage.nodes_of.values() if node.reachable]
        return len({(node.primary_of(self), node.row_of(self)[7:8] == ["connected"]) for node in [self, *others]}) == 1 and self.primary_of(self) != "-"

    def row_of(self, other):
        """The words about other in this node's CLUSTER NODES."""
        rows = [line.split() for line in self.ask("CLUSTER", "NODES").splitlines()]
        return next((words for words in rows if words[1].startswith(f"{other.at}@")), [])

    def primary_of(self, other):
        """The id of other's primary as this node sees it; "-": none."""
        return (self.row_of(other) or ["-"] * 4)[3]

    def offset(self):
        return int(self.info("master_repl_offset"))

    def memory(self):
        """used_memory without the replication backlog and buffers."""
        info = self.info()
        return int(info["used_memory"]) - int(info["mem_total_replication_buffers"])

    def digest(self):
        """One number for all keys, values and types."""
        return self.ask("DEBUG", "DIGEST")

    def alive(self):
        return self.lab.processes[self.who].poll() is None

    def folder(self):
        """Its working directory."""
        return self.stage.disk(self.who)

    def file(self):
        """Where its snapshot is."""
        return os.path.join(self.folder(), f"{self.who}.rdb")

    def log(self):
        return self.lab.log(self.who)

    # ---- clients ----

    def key(self, name, n=0):
        """A key called name that is in a slot of this node's shard, whichever node of it leads now."""
        return f"{name}:{n}{{{self.tags[n % len(self.tags)]}}}"

    def write(self, count, name="key", size=0, value=None):
        """SETs count keys, each acknowledged. What was written is returned, for must_have()."""
        written = {}
        for n in range(count):
            written[self.key(name, n)] = value if value is not None else padded(f"{name}={n}", size)
        self.pipeline([("SET", key, value) for key, value in written.items()])
        return written

    def pipeline(self, commands):
        """Many commands on one connection, some hundred on their way at a time. None may be refused."""
        answers = []
        with self.connect() as link:
            for first in range(0, len(commands), AT_ONCE):
                batch = commands[first:first + AT_ONCE]
                link.send(*batch)
                answers += [link.receive() for _ in batch]
        wrong = [f"{' '.join(map(str, words))[:60]}: {answer}" for words, answer in zip(commands, answers) if isinstance(answer, Refusal)]
        check(not wrong, f"{self} refused {len(wrong)} of {len(commands)}: {wrong[:1]}")
        return [text(answer) for answer in answers]

    def lacks(self, written):
        """The keys that have another value here, or none. It may be a replica."""
        first = ("READONLY",) if self.stage.tell.cluster else ("PING",)
        found = self.pipeline([first, *(("GET", key) for key in written)])[1:]
        return [key for key, value in zip(written, found) if value != written[key]]

    def must_have(self, written):
        """What write() or a client's stop() returned, as soon as this node serves reads."""
        wait_until(self.serves, f"{self} serves clients")
        missing = self.lacks(written)
        check(not missing, f"{self} lacks {len(missing)} of {len(written)} keys, first {missing[:1]}")

    # ---- operators ----

    def replicate(self, primary):
        """CLUSTER REPLICATE, or REPLICAOF outside of a cluster, and until the link is up. A node that has just joined a cluster serves only
        when gossip has brought it all shards."""
        self.ask(*(("CLUSTER", "REPLICATE", primary.id()) if self.stage.tell.cluster else ("REPLICAOF", *primary.address)))
        wait_until(lambda: self.follows(primary) and self.serves(), f"{self} follows {primary}, and serves")

    def want_password(self, password):
        """From now on, and its replicas have to come again. "": none."""
        with self.connect() as link:
            link.send(("CONFIG", "SET", "requirepass", password), ("AUTH", password), ("CLIENT", "KILL", "TYPE", "replica"))
            check(link.receive() == b"OK", "requirepass")
            link.receive()
            link.receive()
        self.password = password

    def settle(self, *names_and_values):
        """CONFIG SET, and CONFIG REWRITE: it is so after a restart, too."""
        self.ask("CONFIG", "SET", *names_and_values)
        self.stage.settled.setdefault(self.who, {}).update(zip(names_and_values[::2], map(str, names_and_values[1::2])))

    def fail_over(self, *how):
        """CLUSTER FAILOVER here, and until this node leads."""
        wait_until(self.known_as_replica, f"all know that {self} is a replica")
        self.ask("CLUSTER", "FAILOVER", *how)
        wait_until(self.leads, f"{self} leads after CLUSTER FAILOVER {' '.join(how)}".strip())

    def take_over(self, old):
        """CLUSTER FAILOVER here, and until the old primary is this node's replica."""
        self.fail_over()
        wait_until(lambda: old.follows(self), f"{old} follows {self}")

    def kill(self):
        """kill -9"""
        self.reachable = False
        self.lab.kill(self.who)

    def remove(self):
        """kill -9, and whoever calls its address hears at once that there is no such machine."""
        self.kill()
        run("ip", "-n", self.lab.name, "route", "replace", "unreachable", f"{self.address[0]}/32")

    def start(self):
        """Again, with the same command line and folder. Returns when it accepts clients."""
        self.lab.start(self.who)
        self.reachable = True

    def shut_down(self):
        """SHUTDOWN, and until the process has ended."""
        self.reachable = False
        self.says("SHUTDOWN")
        self.lab.processes[self.who].wait(ANSWER_S)

    def fill_disk(self):
        """Its folder has room for nodes.conf, and for no snapshot."""
        used = shutil.disk_usage(self.folder()).used
        run("mount", "-o", f"remount,size={used + ROOM}", self.folder())

    def free_disk(self):
        run("mount", "-o", f"remount,size={DISK}", self.folder())

    def tool(self, command, *options):
        """redis-cli --cluster COMMAND with this node's address, started: a Popen."""
        return subprocess.Popen([self.stock.cli, "--cluster", command, self.at, *map(str, options)], text=True, stdin=subprocess.DEVNULL,
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def cluster_tool(self, command, *options, seconds=60, refused=False):
        """The same, to its end; whatever it asks is answered by yes. Returns what it said. refused: it must fail."""
        done = subprocess.run([self.stock.cli, "--cluster", command, self.at, *map(str, options)], text=True, input="yes\n" * 9, timeout=seconds,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        check((done.returncode != 0) == refused, f"redis-cli --cluster {command}: {done.stdout[-300:]}")
        return done.stdout

    def restart(self):
        self.kill()
        self.start()

    def freeze(self):
        """SIGSTOP"""
        self.reachable = False
        self.lab.strike("stop", self.who)

    def thaw(self):
        self.lab.recover("stop", self.who)
        self.reachable = True

    def cut(self):
        """Its wire leaves the network: packets from and to other nodes are lost, nobody is told. We are at its own end and can still ask it."""
        self.reachable = False
        run("ip", "-n", self.lab.name, "link", "set", self.lab.network.wire(self.who), "nomaster")  # in a bridge, even a dead one, it has no route
        run("ip", "-n", self.lab.name, "route", "replace", f"{self.address[0]}/32", "dev", self.lab.network.wire(self.who), "src", OUR_IP)

    def restore(self):
        run("ip", "-n", self.lab.name, "route", "del", f"{self.address[0]}/32")
        self.lab.recover("cut", self.who)
        self.reachable = True

    def slow(self, rate, queue="20s"):
        """What is sent to this node passes at this rate ("2mbit"); until full_speed(), or its restart."""
        run("tc", "-n", self.lab.name, "qdisc", "replace", "dev", self.lab.network.wire(self.who), "root", "tbf", "rate", rate, "burst", "16kb",
            "latency", queue)

    def full_speed(self):
        run("tc", "-n", self.lab.name, "qdisc", "del", "dev", self.lab.network.wire(self.who), "root")


def same_data(*nodes, seconds=WAIT_S):
    """Waits until all have one offset and one digest. Nobody may be writing."""
    seen = {}

    def equal():
        seen.update({node.name: node.offset() for node in nodes})
        if len(set(seen.values())) > 1:
            return False  # DEBUG DIGEST blocks a node, and would starve the replication that we wait for
        seen.update({node.name: (seen[node.name], node.digest()[:8]) for node in nodes})  # a PING may come meanwhile
        return len(set(seen.values())) == 1
    try:
        wait_until(equal, "", seconds)
    except AssertionError as e:
        raise AssertionError(f"offset and digest still differ after {seconds} s: {seen}") from e


def host_name(role):
    """A name that all nodes resolve to the role's address. stage.hosts.set() changes or adds one."""
    return f"{role.lower()}.example.test"


class Stage:
    """The nodes of one story, started and joined. Pollis is in the roles X, X1, ... if ours is true."""

    def __init__(self, tell, ours, version):
        self.stock = harness.stock.find(version)
        self.names = [name for shard in tell.shards for name in shard] + tell.spare
        self.tell, self.roles, self.nodes_of, self.settled = tell, {}, {}, {}
        for name in self.names:
            mine = ours and name.startswith("X")
            number = 1 + sum(isinstance(who, int) == mine for who in self.roles.values())
            self.roles[name] = number if mine else f"r{number}"
        options = ["--enable-debug-command", "yes", "--maxclients", "200"]
        for name, value in tell.config:
            options += [f"--{name}", value]
        count = sum(isinstance(who, int) for who in self.roles.values())
        self.lab = Cluster(count, len(self.names) - count, options, network=Wires, version=version,
                           own_options=self.own_options, prepare=self.mount_disks)
        self.cleanup = contextlib.ExitStack()
        self.disks = tempfile.mkdtemp(prefix="pollis-twin")

    def disk(self, who):
        return os.path.join(self.disks, str(who))

    def mount_disks(self, lab):
        for who in lab.everybody():
            os.mkdir(self.disk(who))
            run("mount", "-t", "tmpfs", "-o", f"size={DISK}", "tmpfs", self.disk(who))
            self.cleanup.callback(subprocess.run, ["umount", "-l", self.disk(who)], check=False, timeout=60)

    def own_options(self, who):
        own = ["--dir", self.disk(who), *([] if self.tell.cluster else ["--cluster-enabled", "no"])]
        return own + [word for name, value in self.settled.get(who, {}).items() if value != "" for word in (f"--{name}", value)]

    def __enter__(self):
        with self.cleanup:
            self.cleanup.callback(shutil.rmtree, self.disks, ignore_errors=True)
            self.hosts = harness.network.Hosts(self.disks)
            self.cleanup.enter_context(self.lab)
            for name, who in self.roles.items():
                self.hosts.set(host_name(name), self.lab.address(who)[0])
            self.cleanup.callback(self.keep_logs)
            for i, shard in enumerate(self.tell.shards):
                slots = self.slots_of(i)
                self.nodes_of.update({name: Node(self, name, self.roles[name], *slots) for name in shard})
            spare = {name: Node(self, name, self.roles[name], 0, SLOTS - 1) for name in self.tell.spare}
            if self.tell.cluster:
                self.form()
            else:
                self.pair()
            self.nodes_of.update(spare)
            self.cleanup = self.cleanup.pop_all()
        return [self.nodes_of[name] for name in self.names]

    def __exit__(self, *_):
        self.cleanup.close()

    def keep_logs(self):
        keep = os.environ.get("TWIN_LOGS")
        if keep:
            os.makedirs(keep, exist_ok=True)
            for name, who in self.roles.items():
                pathlib.Path(keep, f"{name}.log").write_text(self.lab.log(who), encoding="utf-8")

    def slots_of(self, shard):
        count = len(self.tell.shards)
        return shard * SLOTS // count, (shard + 1) * SLOTS // count - 1

    def pair(self):
        """Outside of a cluster: replicas follow the first of their group."""
        for shard in self.tell.shards:
            for name in shard[1:]:
                self.nodes_of[name].replicate(self.nodes_of[shard[0]])

    def form(self):
        """Slots in equal parts, everybody knows everybody, every replica's link is up, and all agree on that."""
        shards = self.tell.shards
        for i, shard in enumerate(shards):
            primary = self.nodes_of[shard[0]]
            primary.ask("CLUSTER", "ADDSLOTSRANGE", *self.slots_of(i))
            primary.ask("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        members = list(self.nodes_of.values())
        for node, other in itertools.combinations(members, 2):  # gossip would take seconds to introduce them
            node.ask("CLUSTER", "MEET", *other.address)
        for node in members:
            wait_until(lambda: knows(node, len(members)), f"{node} knows all nodes", 40)
        pairs = [(self.nodes_of[name], self.nodes_of[shard[0]]) for shard in shards for name in shard[1:]]
        for replica, primary in pairs:
            replica.ask("CLUSTER", "REPLICATE", primary.id())
        for replica, primary in pairs:
            wait_until(lambda: replica.follows(primary), f"{replica} follows {primary}", 40)
        wait_until(lambda: agree(*members), "all nodes agree", 40)


def knows(node, count):
    table = node.ask("CLUSTER", "NODES")
    return len(table.splitlines()) == count and "handshake" not in table


def agree(*nodes):
    """Every node is ok, and all tell the same of everybody: roles, epochs, slots, nobody failing."""
    views = set()
    for node in nodes:
        if node.cluster_info("cluster_state") != "ok":
            return False
        lines = [line.split() for line in node.ask("CLUSTER", "NODES").splitlines()]
        views.add(frozenset((w[0], w[2].replace("myself,", ""), w[3], w[6], *w[8:]) for w in lines))
    return len(views) == 1 and not any("fail" in line[1] for line in next(iter(views)))


def play(name, ours, version):
    """Tells one story. Raises what went wrong."""
    tell = STORIES[name]
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        raise harness.Missing("scenarios need root and /dev/net/tun")
    begun = time.monotonic()
    with Stage(tell, ours, version) as nodes:
        formed = time.monotonic()
        tell(*nodes)
        print(f"formed in {formed - begun:.1f} s, told in {time.monotonic() - formed:.1f} s")
