"""Stock cluster clients (redis-cli -c, python3-redis, php-redis, ioredis, node-redis 4 and newest, valkey-glide) through ASK, MOVED and
failovers: no error but those that are a caller's to repeat with redis-server, too (clients.js, clients.php), reaches their caller."""
import contextlib
import logging
import time

from redis.cluster import RedisCluster
from redis.crc import key_slot

from lab import Cluster, check, wait_until
from lab.background import Background
from lab.client_programs import NODE_CLIENTS, ClusterClient, node_program, php_program, tag_of
from lab.shards import Shards

KEYS = 40


class Python(Background):
    def __init__(self, address, tag):
        super().__init__("python3-redis")
        self.cluster = RedisCluster(host=address[0], port=address[1], cluster_error_retry_attempts=100, socket_timeout=3, socket_connect_timeout=1)
        self.tag, self.calls = tag, 0

    def turn(self):
        key = f"python:{self.calls % 97}" if self.calls % 4 else f"{self.tag}:{self.calls % KEYS}"
        check(self.cluster.set(key, f"v{self.calls}") is True, f"SET {key}")
        self.cluster.get(key)
        self.calls += 2

    def stop(self):
        super().stop()
        return f"{self.calls} calls"


def asked(lab, who):
    return sum(int(line.split("count=")[1]) for line in lab.cli(who, "INFO", "errorstats").splitlines() if line.startswith("errorstat_ASK:"))


def cli_writes(lab, tag, what):
    """redis-cli -c from every node: a slot on its way, and one of each shard."""
    for key in [f"{tag}:{what}"] + [f"cli:{n}" for n in range(2)]:
        check(lab.cli(4, "-c", "SET", key, what).endswith("OK"), f"redis-cli -c SET {key}, {what}")
        check(lab.cli(1, "-c", "GET", key).endswith(what), f"redis-cli -c GET {key}, {what}")


def move_slot(lab, tag, source, target):
    """The slot of tag from a stock source to us: half of its keys, a while of ASK, the rest, then it is the target's."""
    slot = str(key_slot(tag.encode()))
    ip, port = lab.address(target)
    check(lab.cli(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", lab.cli(source, "CLUSTER", "MYID")) == "OK", "IMPORTING")
    check(lab.cli(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", lab.cli(target, "CLUSTER", "MYID")) == "OK", "MIGRATING")
    for half in (KEYS // 4, 100000):
        keys = lab.cli(source, "CLUSTER", "GETKEYSINSLOT", slot, str(half)).split()
        said = lab.cli(source, "MIGRATE", ip, str(port), "", "0", "5000", "KEYS", *keys)
        check(said in ("OK", "NOKEY"), f"MIGRATE to us: {said}")
        cli_writes(lab, tag, f"asked{half}")
        time.sleep(1)
    for who in (target, source):
        check(lab.cli(who, "CLUSTER", "SETSLOT", slot, "NODE", lab.cli(target, "CLUSTER", "MYID")) == "OK", "NODE")


def fail_over(lab, primary, replica):
    wait_until(lambda: "master_link_status:up" in lab.cli(replica, "INFO", "replication"), f"{replica} is in sync", 10)
    lab.kill(primary)
    wait_until(lambda: "master" in lab.flags(1, replica), f"{replica} takes over from {primary}", 20)
    wait_until(lambda: lab.info(1)["cluster_state"] == "ok", "the cluster is ok", 10)


def hand_over(lab, primary, replica):
    """Both live on: the primary holds its clients back until the replica has won, and sends them there."""
    wait_until(lambda: "master_link_status:up" in lab.cli(replica, "INFO", "replication"), f"{replica} is in sync", 10)
    lab.ask_to_take_over(replica, primary, 2, 3)
    wait_until(lambda: "slave" in lab.flags(3, primary), f"{primary} follows {replica}", 10)


def run(lab, programs, running):
    shards = Shards(lab, [(1, "r1"), ("r2", 2), (3, 4)])
    shards.form()
    tag = tag_of(*shards.ranges[1])
    clients = {name: running.enter_context(ClusterClient(name, argv, lab.address(1), tag)) for name, argv in programs.items()}
    for name, client in clients.items():
        wait_until(lambda: client.ended() or lab.cli(1, "-c", "EXISTS", f"{name}:2").endswith("1"), f"{name} writes", 60)
    clients["python3-redis"] = Python(lab.address(1), tag)
    clients["python3-redis"].start()
    wait_until(lambda: lab.cli(1, "-c", "EXISTS", "python:2").endswith("1"), "python3-redis writes")
    wait_until(lambda: int(lab.cli("r2", "CLUSTER", "COUNTKEYSINSLOT", str(key_slot(tag.encode())))) == KEYS // 4, "the slot has its keys")
    move_slot(lab, tag, "r2", 3)
    check(asked(lab, "r2") > 0, "somebody was sent on by ASK")
    shards.step("a slot moved to us, by ASK and MOVED")
    fail_over(lab, "r2", 2)
    time.sleep(2)
    cli_writes(lab, tag, "failed")
    shards.step("a stock primary killed, ours took over")
    said = {"php-redis": clients.pop("php-redis").stop()}  # 5.3.7 ends with SIGSEGV when a primary becomes a replica, redis-server's too
    hand_over(lab, 1, "r1")
    hand_over(lab, "r1", 1)
    time.sleep(1)
    cli_writes(lab, tag, "handed")
    shards.step("our primary handed over to a stock replica and took over again")
    said.update({name: client.stop() for name, client in clients.items()})
    calls = ", ".join(f"{name} {what}" for name, what in said.items())
    print(f"{calls}, redis-cli -c: no error through ASK, MOVED and three failovers")


def test_cluster_clients_see_no_error_through_redirections_and_failovers():
    logging.disable(logging.ERROR)  # python3-redis tells every redirection
    programs = {"php-redis": php_program("clients.php"), **{name: [*node_program("clients.js"), name] for name in NODE_CLIENTS}}
    with Cluster(4, stock=2) as cluster, contextlib.ExitStack() as running:
        run(cluster, programs, running)
