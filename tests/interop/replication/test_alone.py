"""Replication of a node outside of cluster mode: one scenario, run on redis-server and on the node.

It has a stock replica under writes of every type, is backed up by redis-cli, restarts, follows its replica and leads again.
"""
import re
import signal
import subprocess
import tempfile

import redis

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, Processes, RedisServer, Refusal, check, drawn_from, run, wait_until
from lab.sync import HARMLESS, Draw, fill

WRITES, BATCH = 6000, 50
STARTING = (redis.ConnectionError, redis.BusyLoadingError)


class Stock:
    """redis-server as the one in question, with a file as the node has."""

    def __init__(self, processes):
        self.port, self.address, self.processes = 7000, KERNEL_IP, processes
        self.file = write_file(processes.folder, f"port {self.port}\nbind * -::*\n")
        self.start()

    def start(self):
        self.process = self.processes.start("stock", ["redis-server", self.file])

    def log(self):
        return self.processes.log(self.process)

    def end(self, how):
        self.process.send_signal(how)
        self.process.wait(timeout=15)


class Ours:
    def __init__(self, lab):
        self.address, self.port, self.lab = NODE_IP, PORT, lab
        self.start, self.end, self.log = lab.start, lab.kill, lab.log


def write_file(folder, more=""):
    path = f"{folder}/server.conf"
    with open(path, "w", encoding="utf-8") as f:
        f.write(f"{more}dir {folder}\nsave 3600 1000000\nenable-debug-command yes\nprotected-mode no\n"
                f"repl-diskless-sync-delay 0\nrepl-ping-replica-period 50\n")
    return path


def write_all_kinds(address, seed):
    """Keys of one command have no tag in common: with several data lcores they are several ones'."""
    draw = Draw(seed)
    with Connection(address, 20) as link:
        for _ in range(WRITES // BATCH):
            writes = [[word.replace("{", "").replace("}", "") for word in draw.write()] for _ in range(BATCH)]
            link.send(*writes[:-4], ("MULTI",), *writes[-4:], ("EXEC",))
            for answer in [link.receive() for _ in range(BATCH + 2)]:
                check(not isinstance(answer, Refusal) or str(answer).startswith(HARMLESS), f"refused: {answer}")


def same(a, b):
    """Both have one offset and one digest."""
    seen = []

    def equal():
        seen[:] = [(c.info("replication")["master_repl_offset"], c.execute_command("DEBUG", "DIGEST")) for c in (a, b)]
        return seen[0] == seen[1]
    wait_until(equal, lambda: f"offset and digest are the same: {seen}", tolerate=STARTING)


def follows(client, address, port):
    info = client.info("replication")
    return (info["role"], info.get("master_link_status"), info.get("master_host"), info.get("master_port")) == ("slave", "up", address, port)


def refused(client, *words):
    try:
        return f"not refused: {client.execute_command(*words)}"
    except redis.ResponseError as e:
        return str(e)


def back_up(x, client, folder):
    """redis-cli --rdb, whose file redis-server reads; and --replica, which shows the stream."""
    cli = ["redis-cli", "-h", x.address, "-p", str(x.port)]
    path = f"{folder}/backup.rdb"
    done = subprocess.run([*cli, "--rdb", path], capture_output=True, text=True, timeout=60, check=False)
    check(done.returncode == 0, f"--rdb: {done.stdout}{done.stderr}")
    with RedisServer(folder, "--dbfilename", "backup.rdb") as reader:
        wait_until(lambda: reader.dbsize() == client.dbsize(), "the backup is read", tolerate=STARTING)
        check(reader.execute_command("DEBUG", "DIGEST") == client.execute_command("DEBUG", "DIGEST"), "the backup has all")
    with subprocess.Popen([*cli, "--replica"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as listener:
        try:
            wait_until(lambda: client.info("replication")["connected_slaves"] == 1, "redis-cli follows", tolerate=STARTING)
            client.set("shown", "now")
            for line in listener.stdout:
                if "shown" in line:
                    break
            else:
                check(False, "--replica ended")
        finally:
            listener.kill()
    wait_until(lambda: client.info("replication")["connected_slaves"] == 0, "redis-cli has gone", tolerate=STARTING)


def day(x, folder):
    client = redis.Redis(x.address, x.port, socket_timeout=20)
    wait_until(client.ping, "it serves", tolerate=STARTING)
    check(client.execute_command("ROLE") == [b"master", 0, []], "ROLE of who was never followed")
    check(client.execute_command("WAIT", 0, 100) == 0 and client.execute_command("WAIT", 1, 100) == 0, "WAIT")
    check(client.execute_command("REPLICAOF", "NO", "ONE") in (True, b"OK"), "REPLICAOF NO ONE")
    check("Invalid master port" in refused(client, "REPLICAOF", "10.0.0.1", "x"), "a port that is none")
    roles_in_a_pipeline(client)
    client.config_set("repl-backlog-size", "64mb")
    check(client.info("replication")["repl_backlog_size"] == 64 << 20, "the backlog's size as it was set")
    fill((x.address, x.port), 3000)
    back_up(x, client, folder)
    with RedisServer(folder, "--dbfilename", "replica.rdb", "--bind", "*", "--protected-mode", "no", "--replicaof", f"{x.address} {x.port}") as replica:
        replica_port = replica.info("server")["tcp_port"]
        wait_until(lambda: follows(replica, x.address, x.port), "the replica follows", tolerate=STARTING)
        write_all_kinds((x.address, x.port), drawn_from())
        check(client.execute_command("WAIT", 1, 5000) in (0, 1), "WAIT on another connection")
        same(client, replica)
        check(client.execute_command("ROLE")[2][0][:2] == [KERNEL_IP.encode(), str(replica_port).encode()], "ROLE names the replica")
        restart(x, client, replica)
        change_places(x, client, replica, replica_port)


def roles_in_a_pipeline(client):
    """ROLE and INFO show the new role as soon as REPLICAOF is answered. Nothing listens at port 1."""
    for transaction in (False, True):
        pipe = client.pipeline(transaction=transaction)
        pipe.execute_command("REPLICAOF", KERNEL_IP, 1).execute_command("ROLE").info("replication")
        pipe.execute_command("REPLICAOF", "NO", "ONE").execute_command("ROLE").info("replication")
        _, role, info, _, role_after, info_after = pipe.execute()
        check(role[:3] == [b"slave", KERNEL_IP.encode(), 1] and role[4] == -1, f"ROLE behind REPLICAOF: {role}")
        check((info["role"], info["master_link_status"]) == ("slave", "down"), f"INFO behind REPLICAOF: {info}")
        check((role_after[0], info_after["role"]) == (b"master", "master"), f"behind REPLICAOF NO ONE: {role_after}")


def restart(x, client, replica):
    """Its file says where its history ends: the replica goes on there."""
    x.end(signal.SIGTERM)
    x.start()
    client.connection_pool.disconnect()
    wait_until(lambda: client.info("stats")["sync_partial_ok"] == 1, "the replica goes on where it was", tolerate=STARTING)
    check(client.info("stats")["sync_full"] == 0, "a whole sync after a restart")
    client.set("after", "the restart")
    same(client, replica)


def logged(x, *lines):
    """Operators look for these lines, with the letter of its role in front."""
    for line in lines:
        wait_until(lambda line=line: re.search(rf"(?m)^\d+:{line}", x.log()), f"the log has {line}", tolerate=STARTING)


def reconnect(x, client, replica, port):
    """Its primary is one of its clients, whom an operator sends away: it comes back where it was."""
    logged(x, rf"S .* \* REPLICAOF {KERNEL_IP}:{port} enabled \(user request from 'id=\d+ addr=", rf"S .* \* Connecting to MASTER {KERNEL_IP}:{port}",
           r"S .* \* MASTER <-> REPLICA sync started")
    before = replica.info("stats")["sync_partial_ok"]
    line, = client.client_list(_type="master")
    check((line["addr"], line["flags"], line["user"]) == (f"{KERNEL_IP}:{port}", "M", "(superuser)"), f"CLIENT LIST TYPE master: {line}")
    check(client.execute_command("CLIENT", "KILL", "TYPE", "master") == 1, "CLIENT KILL TYPE master")
    wait_until(lambda: replica.info("stats")["sync_partial_ok"] == before + 1, "it goes on where it was", tolerate=STARTING)
    wait_until(lambda: follows(client, KERNEL_IP, port), "it follows", tolerate=STARTING)
    check(replica.info("stats")["sync_full"] == 0, "it needs no whole sync")


def change_places(x, client, replica, port):
    """While they do nothing is written and no key expires: who was ahead of its new primary would be sent everything."""
    client.execute_command("CLIENT", "PAUSE", 20000, "WRITE")
    same(client, replica)
    replica.execute_command("REPLICAOF", "NO", "ONE")
    check(client.execute_command("REPLICAOF", KERNEL_IP, port) in (True, b"OK"), "REPLICAOF")
    client.execute_command("CLIENT", "UNPAUSE")
    check("READONLY" in refused(client, "SET", "a", "1") or "read only" in refused(client, "SET", "a", "1"), "a replica takes no writes")
    wait_until(lambda: follows(client, KERNEL_IP, port), "it follows", tolerate=STARTING)
    check(replica.info("stats")["sync_full"] == 0, "it needs no whole sync")
    reconnect(x, client, replica, port)
    write_all_kinds((KERNEL_IP, port), drawn_from() + 1)
    same(client, replica)
    check(client.execute_command("ROLE")[:4] == [b"slave", KERNEL_IP.encode(), port, b"connected"], "ROLE of a replica")
    check(client.config_get("replicaof") == {"replicaof": f"{KERNEL_IP} {port}"}, "CONFIG GET replicaof")
    client.config_rewrite()
    x.end(signal.SIGTERM)
    x.start()
    client.connection_pool.disconnect()
    wait_until(lambda: follows(client, KERNEL_IP, port), "it follows again, as its file says", tolerate=STARTING)
    same(client, replica)
    client.execute_command("REPLICAOF", "NO", "ONE")
    wait_until(lambda: client.set("mine", "again"), "it leads", tolerate=STARTING)
    logged(x, r"M .* \* MASTER MODE enabled \(user request from 'id=\d+ addr=", r"M .* # Setting secondary replication ID to \w{40}, valid up to offset: \d+")
    replica.execute_command("REPLICAOF", x.address, x.port)
    wait_until(lambda: follows(replica, x.address, x.port), "the other follows", tolerate=STARTING)
    same(client, replica)


def test_the_standalone_scenario_holds_for_redis_server():
    run("ip", "addr", "add", f"{KERNEL_IP}/32", "dev", "lo")
    with Processes() as processes:
        day(Stock(processes), processes.folder)


def test_a_standalone_node_leads_restarts_and_follows():
    with tempfile.TemporaryDirectory() as folder, Node("--config", write_file(folder)) as lab:
        day(Ours(lab), folder)
