"""Redis Sentinel looks after a redis-server and a node of ours, its replica: it makes the node the primary when the other dies, and gives that back."""
import os
import subprocess
import tempfile
import time
from collections.abc import Callable

import redis
from lab import KERNEL_IP, NODE_IP, PORT, Node, check, die_with_parent

STOCK_PORT, SENTINEL_PORT = 7001, 26379
KEYS = 1000
# Sentinel opens a link at most once a second (sentinelReconnectInstance() of Redis 7.0), and counts the wait against the server. With
# 1000 ms it now and then takes the primary that it has just chosen for dead, and fails over once more.
DOWN_AFTER_MS = 3000


def wait(condition: Callable[[], bool], what: str, seconds: float = 30) -> float:
    begun = time.monotonic()
    while True:
        try:
            if condition():
                return time.monotonic() - begun
        except redis.ConnectionError:
            pass
        check(time.monotonic() < begun + seconds, f"not within {seconds} s: {what}")
        time.sleep(0.05)


def server(folder: str, *options: str) -> "subprocess.Popen[bytes]":
    return subprocess.Popen(["redis-server", *options, "--bind", KERNEL_IP, "--protected-mode", "no", "--dir", folder], stdout=subprocess.DEVNULL,
                            preexec_fn=die_with_parent)


def test_sentinel():
    with tempfile.TemporaryDirectory() as folder:
        ours, watched, log = (os.path.join(folder, name) for name in ("pollis.conf", "sentinel.conf", "sentinel.log"))
        with open(ours, "w", encoding="ascii") as f:
            f.write(f"replicaof {KERNEL_IP} {STOCK_PORT}\n")
        with open(watched, "w", encoding="ascii") as f:
            f.write(f"port {SENTINEL_PORT}\nsentinel monitor shop {KERNEL_IP} {STOCK_PORT} 1\nsentinel down-after-milliseconds shop {DOWN_AFTER_MS}\n"
                    f"sentinel failover-timeout shop 10000\nlogfile {log}\n")
        with Node("--config", ours, memory=512) as lab:
            stock = server(folder, "--port", str(STOCK_PORT), "--save", "")
            other, node = redis.Redis(KERNEL_IP, STOCK_PORT), lab.redis()
            sentinel = redis.Redis(KERNEL_IP, SENTINEL_PORT, decode_responses=True)
            wait(lambda: node.info("replication").get("master_link_status") == "up", "the node follows redis-server")
            for n in range(KEYS):
                other.set(f"key:{n}", n)
            looks = server(folder, watched, "--sentinel")
            try:
                wait(lambda: len(sentinel.sentinel_slaves("shop")) == 1, "Sentinel knows the node")
                time.sleep(2)  # it asks for INFO each second before it believes that a replica can take over
                stock.kill()
                stock.wait()
                taken = wait(lambda: node.role()[0] == b"master", "the node is made the primary")
                check(node.dbsize() == KEYS, f"{node.dbsize()} of {KEYS} keys")
                wait(lambda: "replicaof" not in open(ours, encoding="ascii").read(), "its file says so, too")
                wait(lambda: sentinel.sentinel_get_master_addr_by_name("shop") == (NODE_IP, PORT), "clients are told")

                # Sentinel would make it a replica, too, when it has looked at it for a while.
                stock = server(folder, "--port", str(STOCK_PORT), "--save", "", "--replicaof", NODE_IP, str(PORT))
                wait(lambda: other.info("replication").get("master_link_status") == "up", "redis-server follows the node")
                wait(lambda: sentinel.sentinel_slaves("shop")[0]["master-link-status"] == "ok", "Sentinel has seen that")
                time.sleep(2)
                sentinel.execute_command("SENTINEL", "FAILOVER", "shop")
                wait(lambda: node.role()[0] == b"slave" and node.info("replication")["master_link_status"] == "up", "the node follows again", 60)
                check(f"replicaof {KERNEL_IP} {STOCK_PORT}" in open(ours, encoding="ascii").read(), "its file says whom")
                check(other.dbsize() == node.dbsize() == KEYS, "no key is lost")
            except AssertionError as error:
                events = [line for line in open(log, encoding="utf-8") if "saved on disk" not in line]
                raise AssertionError(f"{error}; Sentinel's log ends:\n{''.join(events[-25:])}") from error
            finally:
                for process in (looks, stock):
                    process.kill()
                    process.wait()
    print(f"sentinel: the node leads {taken:.1f} s after the primary's death, and follows again after SENTINEL FAILOVER; {KEYS} keys are there")
