"""One node with several data lcores under everything that clients do at once, for as long as one likes: what scripts/lab stress runs.

    with stress_lab(lcores, cluster=False, queues=4, build=..., kept=...) as lab:
        Run(lab, seed).round(20)

A round: load; quiet, and what memory is in use then; load again; quiet: no more is in use. Then the node is told to end while clients wait, ends in
order, and starts again from its file. In a cluster a redis-server is its replica, is equal when all is quiet, then takes over and gives back, and
the links between the two break while whole snapshots travel.

What a sanitizer or an assertion writes into the node's log fails the run, as does an exit status other than 0.
"""
import contextlib
import os
import re
import shutil
import signal
import socket
import time

import redis

from lab import ROOT, Cluster, Connection, Down, RedisServer, Refusal, became, check, wait_until
from lab.stress.clients import ANSWER_S, all_clients

QUIET_S = 30  # until all that was under way has ended
NODE_TIMEOUT_MS = 30000  # under ThreadSanitizer a turn may take seconds
END_S = 90  # until the node has drained, saved and looked for leaks
MEMORY_SPARE = 256 << 10  # histories of latencies, tables that have grown with the first load's keys
WARM_ANSWERS = 20000  # by then each lcore has what it allocates at first use, 1.5 MB in all
WARM_LOADS_MAX = 20
FEED_KEPT = 256 << 10  # app/db/exec/feed.c: each lcore keeps a buffer for replicas of up to this size, or has just given a larger one back
MBUFS_SPARE = 64  # frames that the kernel sends on its own
WAITING = 8  # clients that wait for keys when the node ends
REPORT = re.compile(r"^SUMMARY: .*|^.*runtime error: .*|^\S+\.[ch]:\d+: \w+: .*", re.M)
SUPPRESSIONS = f"{ROOT}/tests/stress/tsan.supp"


@contextlib.contextmanager
def stress_lab(lcores, cluster, queues, build, kept):
    """One Pollis node, and in a cluster one redis-server. After a failure their logs and files are copied to kept."""
    environment = {"TSAN_OPTIONS": f"suppressions={SUPPRESSIONS}:history_size=7", "UBSAN_OPTIONS": "print_stacktrace=1", **os.environ}
    cores = ",".join(f"{i}@{i % os.cpu_count()}" for i in range(lcores + 1))
    own = ["--queues", str(queues), "--maxclients", "500", "--rx-mbufs", "0", "--cluster-enabled", "yes" if cluster else "no"]
    with Cluster(1, stock=int(cluster), options=["--cluster-node-timeout", str(NODE_TIMEOUT_MS), "--enable-debug-command", "yes"],
                 environment=environment, own_options=lambda who: own if who == 1 else (), lcores=lambda who: cores, memory=1024,
                 build=str(build)) as lab:
        try:
            yield lab
        except BaseException:
            shutil.copytree(lab.folder, kept, dirs_exist_ok=True)
            raise


class Run:
    def __init__(self, lab, seed):
        self.lab, self.seed, self.cluster = lab, seed, lab.stock > 0
        self.phase = self.answers = 0
        self.address = lab.address(1)
        self.target = None  # of MIGRATE
        self.node = redis.Redis(*self.address, socket_timeout=ANSWER_S)
        self.stock = redis.Redis(*lab.address("r1"), socket_timeout=ANSWER_S) if self.cluster else None

    def load(self, seconds, act=None):
        """All clients for so long, or until act() is through; each is answered."""
        with socket.create_connection(self.address, ANSWER_S) as probe:
            host = probe.getsockname()[0]  # where the node reaches us
        target = RedisServer(str(self.lab.folder), "--bind", f"127.0.0.1 {host}",
                             "--protected-mode", "no", "--dbfilename", "target.rdb")
        with target:
            self.target = (host, target.port)
            self.run_clients(seconds, act)
        self.node.config_set("maxmemory", 0)

    def run_clients(self, seconds, act):
        self.phase += 1
        clients = all_clients(self)
        until = time.monotonic() + seconds
        for client in clients:
            client.start()
        try:
            if act is not None:
                act()
            became(lambda: any(client.error for client in clients), until - time.monotonic(), every=0.1)
        finally:
            for client in clients:
                client.stopping = True
            for client in clients:
                client.join(timeout=ANSWER_S + 30)
        self.alive()
        failed = next((client.error for client in clients if client.error is not None), None)
        check(failed is None, f"{type(failed).__name__}: {failed}")
        late = [client.name for client in clients if client.is_alive()]
        check(not late, f"clients that do not end: {late}")
        self.answers += sum(client.answers for client in clients)

    def reports(self):
        """What sanitizers and assertions have said, each once."""
        return sorted(set(REPORT.findall(self.lab.log(1))))

    def alive(self):
        process = self.lab.processes[1]
        check(process.poll() is None, f"the node has ended with status {process.returncode}: {self.reports()[:3] or self.lab.log(1)[-1500:]}")

    def in_use(self):
        """Without keys and clients, when all that was under way has ended: bytes and mbufs."""
        for words in (("CLIENT", "UNPAUSE"), ("CONFIG", "SET", "notify-keyspace-events", ""), ("FLUSHALL",), ("SLOWLOG", "RESET"), ("LATENCY", "RESET")):
            self.node.execute_command(*words)
        links = 1 + int(self.cluster)

        def quiet():
            memory, clients, dpdk = (self.node.info(section) for section in ("memory", "clients", "dpdk"))
            return (memory["lazyfree_pending_objects"] == 0 and clients["blocked_clients"] == 0 and dpdk["connections"] <= links
                    and self.node.info("persistence")["rdb_bgsave_in_progress"] == 0)

        wait_until(quiet, lambda: f"all is quiet: {self.node.info('clients')}, {self.node.client_list()}", QUIET_S)
        memory = self.node.info("memory")
        return memory["used_memory"] - memory["mem_replication_backlog"], self.node.info("dpdk")["data_mbufs_in_use"]

    def back(self, before):
        """What is in use has not grown. Some of it is given back in steps."""
        spare = MEMORY_SPARE + (self.node.info("dpdk")["data_lcores"] * FEED_KEPT if self.cluster else 0)
        now = before

        def is_back():
            nonlocal now
            now = self.in_use()
            return now[0] <= before[0] + spare and now[1] <= before[1] + MBUFS_SPARE

        check(became(is_back, QUIET_S, every=0.5),
              f"in use without keys and clients: {before[0]} bytes and {before[1]} mbufs, after more load {now[0]} and {now[1]}")

    def end(self, how):
        """Clients wait for keys, and are told; the node ends in order."""
        waiting = [Connection(self.address, ANSWER_S) for _ in range(WAITING)]
        for i, client in enumerate(waiting):
            client.send(("BLPOP", f"nobody{i}", 0))
        if how == "SIGTERM":
            self.lab.processes[1].send_signal(signal.SIGTERM)
        else:
            waiting.append(Connection(self.address, ANSWER_S))
            waiting[-1].send(("SHUTDOWN", how))
        for client in waiting:
            try:
                answer = client.receive()
                if isinstance(answer, Refusal) and answer.kind == "MOVED":  # a replica's clients wait elsewhere
                    answer = client.receive()
                check(False, f"a client that waits was answered {answer}")
            except Down as down:
                check(not isinstance(down.__cause__, TimeoutError), "a client hears nothing of the end")
            client.close()
        status = self.lab.processes[1].wait(timeout=END_S)
        reports = self.reports()
        check(not reports, "\n".join([f"{len(reports)} reports", *reports]))
        check(status == 0, f"exit status {status}: {self.lab.log(1)[-1500:]}")

    def again(self):
        """Ends with its keys in the file, and starts with them."""
        self.node.execute_command("CLIENT", "UNPAUSE")
        for i in range(200):
            self.node.set(f"kept{i}", b"v" * i * 50)
        keys = {key for key in self.node.keys("*") if self.node.ttl(key) == -1}
        self.end("SAVE")
        self.lab.start(1)
        check(keys <= set(self.node.keys("*")), "keys are missing after a start from the file")

    def warm_up(self, seconds):
        """A slow node needs several loads. Otherwise what it allocates later would look like a leak."""
        for _ in range(WARM_LOADS_MAX):
            self.load(seconds)
            if self.answers >= WARM_ANSWERS:
                return

    def round(self, seconds):
        if self.cluster:
            self.join_replica()
        self.warm_up(seconds / 4)
        before = self.in_use()
        self.load(seconds / 2)
        if self.cluster:
            self.equal(self.stock)
        self.back(before)
        self.load(seconds / 4)
        if self.cluster:
            self.change_roles()
        else:
            self.again()
        self.end("SIGTERM")

    # ---- in a cluster ----

    def join_replica(self):
        lab = self.lab
        check(lab.cli(1, "CLUSTER", "ADDSLOTSRANGE", "0", "16383") == "OK", "all slots")
        lab.cli("r1", "CLUSTER", "MEET", *map(str, self.address))
        wait_until(lambda: len(lab.nodes(1)) == len(lab.nodes("r1")) == 2 and all(lab.info(who)["cluster_state"] == "ok" for who in (1, "r1")),
                   "both know each other", 30)
        check(lab.cli("r1", "CLUSTER", "REPLICATE", lab.cli(1, "CLUSTER", "MYID")) == "OK", "REPLICATE")
        self.follows(self.stock)

    def follows(self, replica):
        def up():
            info = replica.info("replication")
            return info["role"] == "slave" and info["master_link_status"] == "up"

        wait_until(up, "the replica has all", ANSWER_S)

    def equal(self, replica):
        for node in (self.node, self.stock):
            node.execute_command("CLIENT", "UNPAUSE")
        self.follows(replica)
        wait_until(lambda: self.node.execute_command("DEBUG", "DIGEST") == self.stock.execute_command("DEBUG", "DIGEST"),
                   "both have the same keys", ANSWER_S)

    def hand_over(self, old, new):
        old.execute_command("CLIENT", "UNPAUSE")
        self.follows(new)
        self.lab.ask_to_take_over(*(1 if node is self.node else "r1" for node in (new, old)))
        wait_until(lambda: new.info("replication")["role"] == "master", "it takes over", ANSWER_S)
        self.follows(old)

    def change_roles(self):
        """The redis-server takes over. Ours starts again without data, and its link breaks in the middle of whole snapshots."""
        self.hand_over(self.node, self.stock)
        self.end("NOSAVE")
        self.lab.start(1)

        def break_links():
            for _ in range(20):
                time.sleep(0.3)
                self.stock.execute_command("CLIENT", "KILL", "TYPE", "replica")

        self.load(0, break_links)
        self.equal(self.node)
        self.hand_over(self.stock, self.node)
