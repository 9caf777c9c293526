"""Redis Sentinel looks after a redis-server and a node of ours, its replica: it makes the node the primary when the other dies, and gives that back."""
import os
import tempfile
import time

import redis

from lab import KERNEL_IP, NODE_IP, PORT, Node, Processes, check, wait_until

STOCK_PORT, SENTINEL_PORT = 7001, 26379
KEYS = 1000
STARTING = (redis.ConnectionError,)
# Sentinel opens a link at most once a second (sentinelReconnectInstance() of Redis 7.0), and counts the wait against the server. With
# 1000 ms it now and then takes the primary that it has just chosen for dead, and fails over once more.
DOWN_AFTER_MS = 3000


def server(processes, name, *options):
    return processes.start(name, ["redis-server", *options, "--bind", KERNEL_IP, "--protected-mode", "no", "--dir", processes.folder])


def test_sentinel_promotes_the_node_and_demotes_it_again():
    with tempfile.TemporaryDirectory() as folder:
        ours, watched, log = (os.path.join(folder, name) for name in ("pollis.conf", "sentinel.conf", "sentinel.log"))
        with open(ours, "w", encoding="ascii") as f:
            f.write(f"replicaof {KERNEL_IP} {STOCK_PORT}\n")
        with open(watched, "w", encoding="ascii") as f:
            f.write(f"port {SENTINEL_PORT}\nsentinel monitor shop {KERNEL_IP} {STOCK_PORT} 1\nsentinel down-after-milliseconds shop {DOWN_AFTER_MS}\n"
                    f"sentinel failover-timeout shop 10000\nlogfile {log}\n")
        with Node("--config", ours, memory=512) as lab, Processes() as processes:
            stock = server(processes, "primary", "--port", STOCK_PORT, "--save", "")
            other, node = redis.Redis(KERNEL_IP, STOCK_PORT), lab.redis()
            sentinel = redis.Redis(KERNEL_IP, SENTINEL_PORT, decode_responses=True)
            wait_until(lambda: node.info("replication").get("master_link_status") == "up", "the node follows redis-server", 30, tolerate=STARTING)
            for n in range(KEYS):
                other.set(f"key:{n}", n)
            server(processes, "sentinel", watched, "--sentinel")
            try:
                wait_until(lambda: len(sentinel.sentinel_slaves("shop")) == 1, "Sentinel knows the node", 30, tolerate=STARTING)
                time.sleep(2)  # it asks for INFO each second before it believes that a replica can take over
                stock.kill()
                stock.wait()
                wait_until(lambda: node.role()[0] == b"master", "the node is made the primary", 30, tolerate=STARTING)
                check(node.dbsize() == KEYS, f"{node.dbsize()} of {KEYS} keys")
                wait_until(lambda: "replicaof" not in open(ours, encoding="ascii").read(), "its file says so, too", 30, tolerate=STARTING)
                wait_until(lambda: sentinel.sentinel_get_master_addr_by_name("shop") == (NODE_IP, PORT), "clients are told", 30, tolerate=STARTING)

                # Sentinel would make it a replica, too, when it has looked at it for a while.
                server(processes, "replica", "--port", STOCK_PORT, "--save", "", "--replicaof", NODE_IP, PORT)
                wait_until(lambda: other.info("replication").get("master_link_status") == "up", "redis-server follows the node", 30, tolerate=STARTING)
                wait_until(lambda: sentinel.sentinel_slaves("shop")[0]["master-link-status"] == "ok", "Sentinel has seen that", 30, tolerate=STARTING)
                time.sleep(2)
                sentinel.execute_command("SENTINEL", "FAILOVER", "shop")
                wait_until(lambda: node.role()[0] == b"slave" and node.info("replication")["master_link_status"] == "up",
                           "the node follows again", 60, tolerate=STARTING)
                check(f"replicaof {KERNEL_IP} {STOCK_PORT}" in open(ours, encoding="ascii").read(), "its file says whom")
                check(other.dbsize() == node.dbsize() == KEYS, "no key is lost")
            except AssertionError as error:
                events = [line for line in open(log, encoding="utf-8") if "saved on disk" not in line]
                raise AssertionError(f"{error}; Sentinel's log ends:\n{''.join(events[-25:])}") from error
