"""What a primary owes its replicas: min-replicas, WAIT, keepalives, silence, output limits, told by a stock replica of ours."""
import os
import signal
import socket
import subprocess
import tempfile
import time

import pytest
import redis

from lab import NODE_IP, PORT, Node, RedisServer, check, freeze, wait_until

BACKLOG = 16 << 20
VALUE = b"v" * 65536
OWN = ("replica_cut_", "replicas_refused", "histories_broken", "sync_", "expires_", "master_link_end_",
       "repl_absent_replicas", "repl_stream_")  # fields that only ours has in this section
NOREPLICAS = "NOREPLICAS Not enough good replicas to write."


def info(node):
    return {name: str(value) for name, value in node.info("replication").items()}


def bound_kernel():
    """A stopped replica's socket in this namespace takes 4 MB at most, not the 33 MB that some hosts allow."""
    with open("/proc/sys/net/ipv4/tcp_rmem", "w") as f:
        f.write("4096 131072 4194304")


def refusal(node, *words):
    try:
        node.execute_command(*words)
    except redis.ResponseError as e:
        return str(e).removeprefix("ERR ")
    return None


class Story:
    """One primary, one stock replica of it."""

    def __init__(self, primary, address, replica):
        self.primary, self.address = primary, address
        self.server, self.replica = replica, replica.client

    def wait_online(self):
        wait_until(lambda: self.replica.info("replication")["master_link_status"] == "up" and info(self.primary)["connected_slaves"] == "1"
                   and self.primary.role()[2], "the replica is online")

    def stop(self):
        freeze(self.server.process)

    def go_on(self):
        self.server.process.send_signal(signal.SIGCONT)

    def play(self, ours):
        self.without_replica()
        self.with_one()
        self.silent()
        self.behind(ours)
        return sorted(name for name in info(self.primary) if not name.startswith(OWN))

    def without_replica(self):
        primary = self.primary
        primary.config_set("min-replicas-to-write", 1)
        said = refusal(primary, "SET", "k", "v")
        check(said == NOREPLICAS[len("NOREPLICAS "):] or said == NOREPLICAS, f"SET without a replica: {said}")
        check(primary.get("k") is None, "reads go on")
        primary.config_set("min-replicas-max-lag", 0)
        check(primary.set("k", "v"), "max-lag 0 asks for nothing")
        primary.config_set("min-replicas-max-lag", 1)
        primary.config_set("repl-ping-replica-period", 1)
        self.replica.execute_command("REPLICAOF", *self.address)
        self.wait_online()

    def with_one(self):
        primary = self.primary
        wait_until(lambda: info(primary)["min_slaves_good_slaves"] == "1", "it is a good one")
        check(primary.set("k", "v2") and primary.execute_command("WAIT", 1, 2000) == 1, "SET and WAIT 1")
        for _ in range(100):  # 2.5 s; it acknowledges once a second or a little later, which is a lag of 1
            check(primary.set("k", "v2"), "a replica that acknowledges each second stays a good one")
            time.sleep(0.025)
        role, offset, slaves = primary.role()
        check(role in (b"master", "master") and len(slaves) == 1 and int(slaves[0][2]) <= int(offset), f"ROLE: {primary.role()}")
        before = int(info(primary)["master_repl_offset"])
        wait_until(lambda: int(info(primary)["master_repl_offset"]) - before >= 28, "two keepalives in the stream")
        wait_until(lambda: info(primary)["master_repl_offset"] == str(self.replica.info("replication")["slave_repl_offset"]), "the same offset")

    def silent(self):
        primary = self.primary
        primary.config_set("min-replicas-max-lag", 10)  # nothing is refused yet
        self.stop()
        with redis.Redis(host=self.address[0], port=self.address[1], socket_timeout=20, single_connection_client=True) as fresh:
            check(fresh.execute_command("WAIT", 1, 0) == 1, "who wrote nothing waits for nobody")
            check(fresh.set("k", "v3") and fresh.execute_command("WAIT", 1, 100) == 0, "what a stopped replica has not applied is not acknowledged")
        primary.config_set("min-replicas-max-lag", 1)
        wait_until(lambda: (refusal(primary, "SET", "k", "v4") or "").endswith("Not enough good replicas to write."), "its lag is seen")
        primary.config_set("min-replicas-to-write", 0)
        primary.config_set("repl-timeout", 1)
        wait_until(lambda: info(primary)["connected_slaves"] == "0", "repl-timeout drops it")
        primary.config_set("repl-timeout", 60)
        full = self.counts()[0]
        self.go_on()
        self.wait_online()
        check(self.counts()[0] == full, "and it went on where it was")

    def counts(self):
        stats = self.primary.info("stats")
        section = self.primary.info("replication")
        return int(stats.get("sync_full", section.get("sync_full", 0))), int(stats.get("sync_partial_ok", section.get("sync_partial_ok", 0)))

    def behind(self, ours):
        """The soft limit of class replica; less than the hard one, but more than the backlog; the hard one."""
        primary = self.primary
        primary.config_set("client-output-buffer-limit", "replica 0 4mb 1")
        check("slave 0 4194304 1 " in primary.config_get("client-output-buffer-limit")["client-output-buffer-limit"], "as it was set")
        self.stop()
        self.write(10 << 20)
        wait_until(lambda: self.writes_on() and info(primary)["connected_slaves"] == "0", "beyond the soft limit for a second it is cut off")
        primary.config_set("client-output-buffer-limit", "replica 256mb 64mb 60")
        self.go_on()
        self.wait_online()
        self.equal()
        counts = self.counts()
        self.stop()
        self.write(BACKLOG + (12 << 20))
        check(info(primary)["connected_slaves"] == "1", "beyond the backlog it is waited for")
        self.go_on()
        self.equal()
        check(self.counts() == counts, "and gets the rest")
        primary.config_set("client-output-buffer-limit", "replica 24mb 0 0")
        self.stop()
        self.write(BACKLOG + (16 << 20))
        wait_until(lambda: self.writes_on() and info(primary)["connected_slaves"] == "0", "beyond the hard limit it is cut off")
        self.go_on()
        wait_until(lambda: self.counts()[0] == counts[0] + 1, "it begins anew")
        self.wait_online()
        self.equal()
        said = info(primary)
        check(not ours or (said["replica_cut_output_limit"], said["replica_cut_silent"]) == ("2", "1"), f"why it was cut off: {said}")

    def writes_on(self):
        return self.primary.set("tick", time.monotonic())  # redis-server looks at limits when it writes

    def write(self, count):
        with self.primary.pipeline(transaction=False) as p:
            for i in range(count // len(VALUE)):
                p.set(f"big{i % 8}", VALUE)
            p.execute()

    def equal(self):
        wait_until(lambda: self.primary.execute_command("WAIT", 1, 1000) == 1, "it follows")
        mine, its = (node.execute_command("DEBUG", "DIGEST") for node in (self.primary, self.replica))
        check(mine == its, f"digests {mine} and {its}")


def follow_by_tool(lab, folder):
    """SYNC, which has no history: redis-cli takes a snapshot, then prints what is written."""
    lab.cli("--rdb", f"{folder}/taken.rdb")
    judged = subprocess.run(["redis-check-rdb", f"{folder}/taken.rdb"], capture_output=True, text=True, check=False).stdout
    check("RDB looks OK" in judged and " 0 keys read" not in judged, f"redis-cli --rdb: {judged[-300:]}")
    lab.cli("--functions-rdb", f"{folder}/functions.rdb")
    judged = subprocess.run(["redis-check-rdb", f"{folder}/functions.rdb"], capture_output=True, text=True, check=False).stdout
    check("RDB looks OK" in judged and " 0 keys read" in judged, f"redis-cli --functions-rdb: {judged[-300:]}")
    with subprocess.Popen(["redis-cli", "-h", NODE_IP, "--replica"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as tool:
        os.set_blocking(tool.stdout.fileno(), False)
        said = b""

        def told():
            nonlocal said
            lab.cli("SET", "told", "now")
            said += tool.stdout.read() or b""
            return b'"SET","told","now"\n' in said

        try:
            wait_until(told, "redis-cli --replica prints what is written")
        finally:
            tool.kill()


def fill_places(client):
    """A node has 64 replicas at most (STREAM_READERS_MAX)."""
    def ask():
        s = socket.create_connection((NODE_IP, PORT), timeout=10)
        s.sendall(b"REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n")
        return s

    wait_until(lambda: info(client)["connected_slaves"] == "0", "no replica is left")
    replicas = [ask() for _ in range(64)]
    wait_until(lambda: info(client)["connected_slaves"] == "64", "64 replicas")
    check(info(client)["replicas_refused"] == "0", "all had a place")
    with ask() as refused:
        said = b""
        while said.count(b"\n") < 2:
            said += refused.recv(4096)
        check(said == b"+OK\r\n-ERR max number of replicas reached\r\n", f"one more: {said}")
    check(info(client)["replicas_refused"] == "1", "the refusal is counted")
    for s in replicas:
        s.close()


def play_ours(folder):
    """The names of INFO's fields."""
    with Node("--enable-debug-command", "yes", "--cluster-enabled", "yes", "--dir", folder) as lab:
        check(lab.cli("CLUSTER", "ADDSLOTSRANGE", "0", "16383") == b"OK\n", "all slots are ours")
        wait_until(lambda: b"cluster_state:ok" in lab.cli("CLUSTER", "INFO"), "the cluster of one is ok")
        bound_kernel()
        replica = RedisServer(folder, "--dbfilename", "a.rdb")
        with replica:
            fields = Story(lab.redis(), (NODE_IP, PORT), replica).play(True)
        for told in ("succeeded", "was disconnected: silent", "was disconnected: output_limit"):
            wait_until(lambda told=told: told in lab.log(), f"the log says '{told}'")
        follow_by_tool(lab, folder)
        fill_places(lab.redis())
        return fields


def play_stock(folder):
    replica = RedisServer(folder, "--dbfilename", "b.rdb")
    stock = RedisServer(folder, "--dbfilename", "c.rdb", "--repl-backlog-size", "16mb", "--repl-diskless-sync-delay", "0")
    with replica, stock as primary:
        return Story(primary, ("127.0.0.1", stock.port), replica).play(False)


def test_a_primary_serves_watches_and_limits_its_replicas():
    with tempfile.TemporaryDirectory() as home:
        play_ours(home)


@pytest.mark.long
def test_redis_server_passes_the_same_scenario_with_the_same_info_fields():
    with tempfile.TemporaryDirectory() as home:
        ours = play_ours(home)
        bound_kernel()
        theirs = play_stock(home)
    check(ours == theirs, f"INFO replication: only ours {set(ours) - set(theirs)}, only redis-server's {set(theirs) - set(ours)}")
