"""The settings of widely used deployments start the node with only ip and eal-args added. The same
visit is paid to a stock server and to the node, and both must behave alike."""
import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import socket
import stat
from typing import NamedTuple

import pytest

from lab import BUILD, KERNEL_IP, NODE_IP, Connection, Down, Namespace, Refusal, fields, process
from lab import shape, stock, wait_until
from lab.resp import LocalConnection

PASSWORD = "secret"
PASSWORDS = f"requirepass {PASSWORD}; masterauth {PASSWORD}"
SAVES = "save 900 1; save 300 10; save 60 10000"
NO_FLUSH = 'rename-command FLUSHDB ""; rename-command FLUSHALL ""'
AOF_TUNING = ("appendfilename appendonly.aof; appendfsync everysec; no-appendfsync-on-rewrite no; "
              "auto-aof-rewrite-percentage 100; auto-aof-rewrite-min-size 64mb; "
              "aof-rewrite-incremental-fsync yes")
LIMITS = ("client-output-buffer-limit normal 0 0 0; client-output-buffer-limit pubsub 32mb 8mb 60; "
          "client-output-buffer-limit slave 256mb 64mb 60")
GEERLINGGUY = (
    "daemonize yes; pidfile {dir}/pid; port 6379; bind 127.0.0.1; timeout 300; loglevel notice; "
    f"logfile {{dir}}/log; databases 16; {SAVES}; rdbcompression yes; dbfilename dump.rdb; "
    "dir {dir}; appendonly no; appendfsync everysec; no-appendfsync-on-rewrite no")
DAVIDWITTMAN = (
    "daemonize yes; supervised no; protected-mode yes; pidfile {dir}/pid; dir {dir}; port 6379; "
    'timeout 0; tcp-keepalive 0; tcp-backlog 511; loglevel notice; logfile ""; syslog-enabled yes; '
    f"syslog-ident redis_6379; syslog-facility USER; databases 16; {SAVES}; rdbcompression yes; "
    "stop-writes-on-bgsave-error yes; rdbchecksum yes; dbfilename dump.rdb; slave-read-only yes; "
    "slave-serve-stale-data yes; repl-disable-tcp-nodelay no; slave-priority 100; hz 10; "
    "min-slaves-max-lag 10; maxclients 10000; maxmemory-policy noeviction; appendonly no; "
    f"{AOF_TUNING}; lua-time-limit 5000; slowlog-log-slower-than 10000; slowlog-max-len 128; "
    'notify-keyspace-events ""; hash-max-ziplist-entries 512; hash-max-ziplist-value 64; '
    "list-max-ziplist-entries 512; list-max-ziplist-value 64; set-max-intset-entries 512; "
    f"zset-max-ziplist-entries 128; zset-max-ziplist-value 64; activerehashing yes; {LIMITS}")
GITLAB = (
    "bind 127.0.0.1; port 0; unixsocket {dir}/socket; unixsocketperm 777; tcp-backlog 511; "
    f"timeout 60; tcp-keepalive 300; daemonize no; dir {{dir}}; {SAVES}; maxclients 10000; hz 10; "
    "stop-writes-on-bgsave-error yes; maxmemory 0; maxmemory-policy noeviction; appendonly no; "
    f'maxmemory-samples 5; io-threads 1; io-threads-do-reads no; {LIMITS}; rename-command KEYS ""')
BITNAMI = f'appendonly yes; save ""; dir {{dir}}; {NO_FLUSH}'
BITNAMI_OPTIONS = f"--port 6379 --requirepass {PASSWORD} --masterauth {PASSWORD}"


class Deployment(NamedTuple):
    """settings: the lines of its file. options: if there are any, they --include that file.
    write: how the first SET ends."""

    settings: str
    write: str = "OK"
    options: str = ""


DEPLOYMENTS = {
    "cluster-tutorial": Deployment(
        "port 7000; cluster-enabled yes; cluster-config-file nodes.conf; "
        "cluster-node-timeout 5000; appendonly yes"),
    "docker": Deployment("", options="--save 60 1 --loglevel warning"),
    "bitnami-primary": Deployment(BITNAMI, options=BITNAMI_OPTIONS),
    "bitnami-replica": Deployment(
        f"{BITNAMI}; replica-announce-port 6379; replica-announce-ip replica-0.headless.test",
        "READONLY", f"{BITNAMI_OPTIONS} --replicaof {KERNEL_IP} 6380"),
    "bitnami-cluster": Deployment(
        f"bind 0.0.0.0 ::; protected-mode yes; port 6379; {PASSWORDS}; tcp-backlog 511; timeout 0; "
        'tcp-keepalive 300; daemonize no; pidfile {dir}/pid; loglevel notice; logfile ""; '
        "databases 16; always-show-logo yes; set-proc-title yes; save 900 1 300 10 60 10000; "
        "rdb-del-sync-files no; dir {dir}; repl-diskless-sync no; repl-diskless-sync-delay 5; "
        "repl-diskless-sync-max-replicas 0; repl-diskless-load disabled; acllog-max-len 128; "
        "lazyfree-lazy-eviction no; replica-lazy-flush no; oom-score-adj no; disable-thp yes; "
        f"oom-score-adj-values 0 200 800; appendonly yes; {AOF_TUNING}; aof-load-truncated yes; "
        "appenddirname appendonlydir; aof-use-rdb-preamble yes; aof-timestamp-enabled no; "
        "lua-time-limit 5000; cluster-enabled yes; cluster-config-file {dir}/nodes.conf; "
        f"cluster-announce-ip {NODE_IP}; cluster-preferred-endpoint-type ip; {LIMITS}; hz 10; "
        "latency-monitor-threshold 0; list-max-listpack-size -2; list-compress-depth 0; "
        "dynamic-hz yes; rdb-save-incremental-fsync yes; jemalloc-bg-thread yes"),
    "redis-ha": Deployment(
        "dir {dir}; port 6379; maxmemory 0; maxmemory-policy volatile-lru; min-replicas-max-lag 5; "
        "min-replicas-to-write 1; rdbchecksum yes; rdbcompression yes; repl-diskless-sync yes; "
        f"save 900 1; {NO_FLUSH}; slave-announce-ip {NODE_IP}; slave-announce-port 6379",
        "NOREPLICAS"),
    "spotahome-operator": Deployment(
        "slaveof 127.0.0.1 6379; port 6379; tcp-keepalive 60; save 900 1; save 300 10; "
        f"user pinger -@all +ping on >pingpass; {PASSWORDS}", "READONLY"),
    "opstree-operator": Deployment(
        "bind 0.0.0.0 ::; tcp-backlog 511; timeout 0; tcp-keepalive 300; daemonize no; "
        f"supervised no; pidfile {{dir}}/pid; {PASSWORDS}; protected-mode yes; port 6379; "
        "cluster-enabled yes; cluster-node-timeout 5000; cluster-require-full-coverage no; "
        f"cluster-migration-barrier 1; cluster-config-file {{dir}}/nodes.conf; {SAVES}; "
        f"appendonly yes; appendfilename appendonly.aof; dir {{dir}}; cluster-announce-ip {NODE_IP}; "
        "cluster-announce-hostname leader-0"),
    "geerlingguy-role": Deployment(GEERLINGGUY, "refused"),
    "geerlingguy-role-public": Deployment(
        f"{GEERLINGGUY}; bind 0.0.0.0; requirepass {PASSWORD}; {NO_FLUSH}; maxmemory 100mb; "
        "maxmemory-policy allkeys-lru; maxmemory-samples 5"),
    "davidwittman-role": Deployment(DAVIDWITTMAN, "refused"),
    "davidwittman-role-public": Deployment(f"{DAVIDWITTMAN}; {PASSWORDS}"),
    "gitlab": Deployment(GITLAB),
    "gitlab-public": Deployment(f"{GITLAB}; bind 0.0.0.0; port 6379; {PASSWORDS}"),
}
# Keeps the servers away from the machine's own system log.
NO_SYSLOG = ["unshare", "--mount", "sh", "-c",
             '[ ! -e /dev/log ] || mount --bind /dev/null /dev/log && exec "$@"', "sh"]


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


class Server:
    """A stock server or the node, with a namespace and a directory of its own."""

    def __init__(self, deployment, folder, is_stock):
        self.is_stock, self.dir, self.output = is_stock, folder / "data", str(folder / "output")
        self.dir.mkdir(parents=True)
        self.space = Namespace(f"pollis-d{os.getpid()}")
        lines = deployment.settings.format(dir=self.dir).split("; ")
        self.settings = {words[0]: words[1] for words in map(shlex.split, lines) if words}
        options = deployment.options.split()
        self.settings |= {name[2:]: value for name, value in zip(options, options[1:])
                          if name.startswith("--")}
        self.port, self.pid = int(self.settings.get("port", 6379)), None
        added = [] if is_stock else [
            f"ip {NODE_IP}/24", f"eal-args --lcores {shape().lcores()} --no-huge -m 1024 --no-pci "
            f"--file-prefix {self.space.name} --vdev net_tap0,iface=dtap0"]
        file = folder / "server.conf"  # protected mode is off by default in stock's container images
        file.write_text("\n".join(["protected-mode no", *added, *lines, ""]))
        self.command = [*NO_SYSLOG, stock.find().server if is_stock else f"{BUILD}/app/pollis",
                        *options, *(["--include"] if options else []), str(file)]

    def __enter__(self):
        self.space.join()
        if self.is_stock:
            self.space.ip("addr", "add", f"{NODE_IP}/32", "dev", "lo")
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)
        print(process.read_log(self.output))
        self.space.remove()
        shutil.rmtree(f"/var/run/dpdk/{self.space.name}", ignore_errors=True)

    def start(self):
        def taps():
            return {index for index, name in socket.if_nameindex() if name == "dtap0"}

        left = taps()  # with the keeper of the last node
        child = process.start_server(self.command, self.output, folder=str(self.dir))
        self.pid = child.pid
        if self.settings.get("daemonize") == "yes":
            assert child.wait(process.START_S) == 0
            self.pid = int(wait_until((self.dir / "pid").read_text, "the pid file is written",
                                      tolerate=(FileNotFoundError,)))
        if not self.is_stock:
            wait_until(lambda: has_ended(self.pid) or taps() - left, "the tap exists", process.START_S)
            assert not has_ended(self.pid), "the node has ended"
            self.space.ip("addr", "replace", f"{KERNEL_IP}/24", "dev", "dtap0")
        wait_until(self.is_ready, "the server answers", process.START_S, tolerate=(Down,))

    def is_ready(self):
        assert not has_ended(self.pid), "the server has ended"
        if self.settings.get("bind") == "127.0.0.1" and not self.is_stock and self.port != 0:
            return process.READY in process.read_log(self.settings["logfile"])  # its port is closed
        with self.connect("127.0.0.1" if self.is_stock else NODE_IP) as client:
            return log_in(client) == "DENIED" or outcome(client, "DBSIZE") != "LOADING"

    def connect(self, address=NODE_IP):
        if self.port == 0:
            return LocalConnection(self.settings["unixsocket"])
        return Connection((address, self.port), 4)

    def stop(self, how):
        if self.pid is not None and not has_ended(self.pid):
            os.kill(self.pid, how)
            wait_until(lambda: has_ended(self.pid), "the server ends")

    def files(self):
        return sorted(path.name for path in self.dir.iterdir() if path.suffix not in (".lock", ".spare"))


def outcome(client, command):
    """The reply, or the first word of an error."""
    try:
        reply = client.call(*command.split())
    except Refusal as error:
        return "unknown" if "unknown command" in str(error) else error.kind
    return reply.decode() if isinstance(reply, bytes) else reply


def log_in(client):
    return outcome(client, f"AUTH {PASSWORD}")


def is_refused(server):
    with contextlib.suppress(Down), server.connect() as client:
        return outcome(client, "PING") == "DENIED"
    return True


def use(server, seen):
    with server.connect() as client:
        seen["strangers"] = [outcome(client, command) for command in (
            "PING", "AUTH pinger pingpass", "PING", "GET key")]
        seen["password"] = log_in(client)
        for name in sorted(server.settings):
            values = client.call("CONFIG", "GET", name)[1:]
            seen[name] = [value.replace(bytes(server.dir), b"") for value in values]
        if "cluster-enabled" in server.settings:
            client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_until(lambda: b"cluster_state:ok" in client.call("CLUSTER", "INFO"), "it is up")
            seen["endpoint"] = client.call("CLUSTER", "SLOTS")[0][2][1::2]
        seen["write"] = outcome(client, "SET key value")
        seen["role"] = fields(client.call("INFO", "replication"))["role"]
        for command in ("REPLICAOF NO ONE", "CONFIG SET replica-priority 10",
                        "CONFIG SET min-replicas-to-write 0", "FLUSHDB", "FLUSHALL", "KEYS none",
                        "SET key value", "SELECT 15", "SET other value", "SELECT 16"):
            seen[command] = outcome(client, command)


def visit(server):
    """Returns what clients and the operator see, also after a restart."""
    seen = {"write": "refused"}
    server.start()
    if "pidfile" in server.settings:
        assert int((server.dir / "pid").read_text()) == server.pid
    if "unixsocket" in server.settings:
        seen["socket mode"] = stat.filemode(os.stat(server.settings["unixsocket"]).st_mode)
    if is_refused(server):
        return seen
    use(server, seen)
    server.stop(signal.SIGTERM)
    seen["files"] = server.files()
    if server.settings.get("appendonly") == "yes":
        (server.dir / "dump.rdb").unlink(missing_ok=True)
    server.start()
    with server.connect() as client:
        log_in(client)
        seen["kept"] = client.call("DBSIZE")
    assert seen["kept"] > 0
    return seen


@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_the_node_does_what_stock_does(name, tmp_path):
    with Server(DEPLOYMENTS[name], tmp_path / "stock", is_stock=True) as server:
        expected = visit(server)
    assert expected["write"] == DEPLOYMENTS[name].write
    with Server(DEPLOYMENTS[name], tmp_path / "node", is_stock=False) as server:
        assert visit(server) == expected
