"""A cluster whose every node has a network of its own, so that any direction between any two of them can be cut.

    with ChaosLab(6, stock=0) as lab:      # who: 1 to 6 are ours, "r1" ... are redis-servers
        lab.join(); lab.form([(1, 2), (3, 4), (5, 6)])
        lab.cut([(1, 3)])                  # nothing from 1 reaches 3; the other direction works
        lab.heal()
        lab.members()                      # who is what, as each of them says

    node i: 10.79.i.2, its gateway 10.79.i.1 on dtap i in the lab's namespace, which forwards. A cut is a policy rule: what came in from
    dtap i and goes to 10.79.j.0/24 is dropped. Bridges cannot do that here: neither VLANs nor packet filters are in every kernel.
"""
import os
import signal
import subprocess
import time
from typing import NamedTuple

from chaos_client import Connection, Down
from cluster_lab import ClusterLab
from lab import check, run

NET = "10.79"
SLOTS = 16384
CUT_PREF = 1000
ASK_S = 1.5


class Member(NamedTuple):
    """What a node says of itself."""
    who: object
    role: str  # "master" or "slave"
    primary: str  # ip:port it follows, or ""
    link: bool  # is up
    ok: bool  # cluster_state
    replicas: int  # online
    reign: str
    view: frozenset  # (address, flags, primary's id, epoch, slots) of everybody
    offset: int


class ChaosLab(ClusterLab):
    def __init__(self, count, stock=0, options=()):
        super().__init__(count, stock, ["--enable-debug-command", "yes", "--maxclients", "200", *options])
        self.frozen = set()
        self.cuts = set()

    def watch_signals(self):
        for signum in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(signum, self.interrupted)

    def lay_out(self):
        run("ip", "netns", "exec", self.name, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")

    def __exit__(self, *trouble):
        try:
            super().__exit__(*trouble)
        finally:
            for who in self.everybody():
                if isinstance(who, str):
                    subprocess.run(["ip", "netns", "del", self.home(who)], check=False, timeout=60, stderr=subprocess.DEVNULL)

    @staticmethod
    def interrupted(*_):
        raise KeyboardInterrupt

    # ---- addresses and networks ----

    def number(self, who):
        return who if isinstance(who, int) else self.count + int(who[1:])

    def address(self, who):
        return f"{NET}.{self.number(who)}.2", 6379

    def text(self, who):
        return "{}:{}".format(*self.address(who))

    def at(self, text):
        """Who lives at ip:port; None: nobody of ours."""
        return next((who for who in self.everybody() if self.text(who) == text), None)

    def home(self, who):
        """The namespace that a stock server lives in."""
        return f"{self.name}-{who}"

    def device(self, who):
        return f"dtap{self.number(who)}"

    def command(self, who):
        command = super().command(who)
        if isinstance(who, int):
            command[command.index("--ip") + 2:command.index("--ip") + 2] = ["--gateway", f"{NET}.{who}.1"]
        return command

    def namespace(self, who):
        if isinstance(who, int):
            return self.name
        if not os.path.exists(f"/var/run/netns/{self.home(who)}"):
            self.build_home(who)
        return self.home(who)

    def build_home(self, who):
        home, net = self.home(who), f"{NET}.{self.number(who)}"
        run("ip", "netns", "add", home)
        run("ip", "-n", self.name, "link", "add", self.device(who), "type", "veth", "peer", "name", "eth0", "netns", home)
        run("ip", "-n", home, "addr", "add", f"{net}.2/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run("ip", "-n", home, "link", "set", device, "up")
        run("ip", "-n", home, "route", "add", "default", "via", f"{net}.1")
        run("ip", "-n", self.name, "addr", "add", f"{net}.1/24", "dev", self.device(who))
        run("ip", "-n", self.name, "link", "set", self.device(who), "up")

    def plug(self, who):
        if isinstance(who, int):
            run("ip", "-n", self.name, "addr", "add", f"{NET}.{who}.1/24", "dev", self.device(who))
            run("ip", "-n", self.name, "link", "set", self.device(who), "up")

    # ---- faults ----

    def freeze(self, who):
        self.processes[who].send_signal(signal.SIGSTOP)
        self.frozen.add(who)

    def thaw(self, who):
        self.processes[who].send_signal(signal.SIGCONT)
        self.frozen.discard(who)

    def cut(self, directions):
        """Nothing goes from a to b any more, for each (a, b)."""
        for a, b in directions:
            if (a, b) not in self.cuts:
                run("ip", "-n", self.name, "rule", "add", *self.rule(a, b))
                self.cuts.add((a, b))

    def heal(self):
        """No cut, nobody stopped, nobody dead."""
        for a, b in sorted(self.cuts, key=str):
            run("ip", "-n", self.name, "rule", "del", *self.rule(a, b))
        self.cuts.clear()
        for who in list(self.frozen):
            self.thaw(who)
        for who in self.everybody():
            if self.processes[who].poll() is not None:
                self.start(who)

    def rule(self, a, b):
        return ["pref", str(CUT_PREF + 32 * self.number(a) + self.number(b)), "iif", self.device(a), "to", f"{NET}.{self.number(b)}.0/24", "blackhole"]

    # ---- questions ----

    def ask(self, who, *words, seconds=ASK_S):
        with Connection(self.address(who), seconds) as node:
            return node.call(*words)

    def member(self, who):
        """None: does not answer."""
        if who in self.frozen or self.processes[who].poll() is not None:
            return None
        try:
            with Connection(self.address(who), ASK_S) as node:
                info = fields(node.call("INFO", "replication"))
                cluster = fields(node.call("CLUSTER", "INFO"))
                lines = [line.split() for line in node.call("CLUSTER", "NODES").decode().splitlines()]
        except Down:
            return None
        view = frozenset((words[1].split("@")[0], frozenset(words[2].split(",")) - {"myself"}, words[3], words[6], tuple(words[8:])) for words in lines)
        return Member(who, info.get("role", ""), f"{info['master_host']}:{info['master_port']}" if "master_host" in info else "",
                      info.get("master_link_status") == "up", cluster.get("cluster_state") == "ok",
                      sum("state=online" in value for name, value in info.items() if name.startswith("slave")),
                      f"{who}/{info.get('master_replid', '?')[:8]}", view, int(info.get("master_repl_offset", 0)))

    def members(self):
        return {who: self.member(who) for who in self.everybody()}

    def whole(self):
        """None when every shard has a primary and a replica in sync and all agree; else what is missing."""
        members = self.members()
        silent = [who for who, member in members.items() if member is None]
        if silent:
            return f"{silent} do not answer"
        for who, member in members.items():
            if not member.ok:
                return f"{who} says cluster_state fail"
            if member.role == "slave" and not (member.link and self.at(member.primary) in members and
                                               members[self.at(member.primary)].role == "master"):
                return f"{who} follows {member.primary}, link {'up' if member.link else 'down'}"
            if member.role == "master" and member.replicas != 1:
                return f"{who} has {member.replicas} replicas"
        views = {who: member.view for who, member in members.items()}
        first = next(iter(views.values()))
        for who, view in views.items():
            if view != first:
                return f"{who} has another view: {sorted(map(str, view ^ first))}"
        bad = [entry[0] for entry in first if entry[1] & {"fail", "fail?", "handshake", "noaddr"}]
        return f"{bad} are suspected" if bad else None

    def shards(self):
        """[(primary, replica)] of a whole cluster, by the first slot."""
        members = self.members()
        pairs = [(self.at(member.primary), who) for who, member in members.items() if member and member.role == "slave"]
        first = {}
        for address, _, _, _, slots in members[pairs[0][0]].view:
            first[self.at(address)] = int(slots[0].split("-")[0]) if slots else SLOTS
        return sorted(pairs, key=lambda pair: first[pair[0]])

    # ---- forming ----

    def form(self, pairs):
        """pairs: [(primary, replica)]"""
        first = pairs[0][0]
        ip, port = self.address(first)
        for i, (primary, _) in enumerate(pairs):
            low, high = i * SLOTS // len(pairs), (i + 1) * SLOTS // len(pairs) - 1
            check(self.ask(primary, "CLUSTER", "ADDSLOTSRANGE", low, high) == b"OK", f"slots of {primary}")
            check(self.ask(primary, "CLUSTER", "SET-CONFIG-EPOCH", i + 1) == b"OK", f"epoch of {primary}")
        for who in self.everybody():
            if who != first:
                check(self.ask(who, "CLUSTER", "MEET", ip, port) == b"OK", f"{who} meets {first}")
        everybody = self.everybody()
        self.wait(lambda: all(m and len(m.view) == len(everybody) and m.ok for m in self.members().values()), "everybody knows everybody", 40)
        for primary, replica in pairs:
            answer = self.ask(replica, "CLUSTER", "REPLICATE", self.ask(primary, "CLUSTER", "MYID"))
            check(answer == b"OK", f"REPLICATE at {replica}: {answer}")
        deadline = time.monotonic() + 40
        while (missing := self.whole()) is not None:
            check(time.monotonic() < deadline, f"the cluster does not form: {missing}")
            time.sleep(0.1)


def fields(text):
    return dict(line.split(":", 1) for line in text.decode().split("\r\n") if ":" in line)
