"""A replica that cannot reach its primary says why, in the log and in INFO."""
from lab import KERNEL_IP, NODE_IP, Node, check, wait_until


def test_the_log_names_the_cause_once_for_many_attempts():
    with Node("--replicaof", "127.0.0.1 6379") as node:
        client = node.redis()
        wait_until(lambda: "127.0.0.1 is a loopback" in node.log(), "the log names the cause")
        wait_until(lambda: client.info("replication")["master_link_end_unreachable"] >= 5, "five attempts")
        lines = sum("is a loopback" in line and "Risk replica_behind" not in line for line in node.log().splitlines())
        info = client.info("default")
        check(lines <= 1 + (info["uptime_in_seconds"] + 1) // 10, f"at most one line in 10 s: {lines}")
        check(b"is a loopback" in node.cli("INFO", "replication"), "INFO names the cause")
        client.execute_command("REPLICAOF", KERNEL_IP, 7001)
        wait_until(lambda: "refused the connection" in node.log(), "the log names a closed port")
        client.execute_command("REPLICAOF", NODE_IP, 7001)
        wait_until(lambda: f"{NODE_IP} is this node's own address" in node.log(), "the log names the own address")
