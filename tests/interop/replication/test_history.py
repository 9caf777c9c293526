"""A node that restarts from its file goes on where the file ends: +CONTINUE, in all pairings with redis-server.

One shard: node 1, with replicas 2 and r1, a redis-server. Each of them restarts while the others stay; nobody is sent everything again.
"""
import signal
import time

import pytest

from lab import Cluster, check, wait_until

KEYS = 3_000


def replication(lab, who):
    return dict(line.split(":", 1) for line in lab.cli(who, "INFO", "replication").splitlines() if ":" in line)


def syncs(lab, who):
    """Whole and partial ones that this primary has given."""
    text = lab.cli(who, "INFO", "stats") + "\n" + lab.cli(who, "INFO", "replication")
    found = dict(line.strip().split(":", 1) for line in text.splitlines() if ":" in line)
    return int(found["sync_full"]), int(found["sync_partial_ok"])


def follow(lab, primary, replicas):
    for who in replicas:
        lab.await_primary(who, primary)

    def all_do():
        end = replication(lab, primary)["master_repl_offset"]
        return all(replication(lab, who).get("master_link_status", "").strip() == "up" and replication(lab, who)["slave_repl_offset"] == end
                   for who in replicas)
    wait_until(all_do, f"{replicas} follow {primary}", 20)


def equal(lab, members, what):
    digests = {lab.cli(who, "DEBUG", "DIGEST") for who in members}
    check(len(digests) == 1, f"{what}: digests {digests}")


def write(lab, primary, word):
    wait_until(lambda: lab.info(primary)["cluster_state"] == "ok", f"{primary} serves", 20)
    ip, port = lab.address(primary)
    out = lab.tool("sh", "-c", f"seq 1 {KEYS} | sed 's/.*/SET &{word} {word} EX 1000&/' | redis-cli -h {ip} -p {port} --pipe")
    check("errors: 0" in out, out)


def restart(lab, who):
    """As an operator would: with save points, SIGTERM saves."""
    lab.cli(who, "CONFIG", "SET", "save", "3600 1")
    lab.kill(who, signal.SIGTERM)
    lab.start(who)


def story(lab):
    everybody = [1, 2, "r1"]
    lab.form({1: (0, 16383)}, {2: 1, "r1": 1})
    follow(lab, 1, [2, "r1"])
    write(lab, 1, "a")
    follow(lab, 1, [2, "r1"])

    begun = time.monotonic()
    restart(lab, 1)
    follow(lab, 1, [2, "r1"])
    check(syncs(lab, 1) == (0, 2), f"our primary restarted: whole and partial syncs {syncs(lab, 1)}")
    write(lab, 1, "b")
    for who in (2, "r1"):
        restart(lab, who)
        write(lab, 1, f"c{who}")
    follow(lab, 1, [2, "r1"])
    check(syncs(lab, 1) == (0, 4), f"replicas of ours restarted: {syncs(lab, 1)}")
    equal(lab, everybody, "with our primary")

    lab.ask_to_take_over("r1", 1)
    wait_until(lambda: replication(lab, "r1")["role"].strip() == "master", "r1 leads at the first attempt", 5)
    follow(lab, "r1", [1, 2])
    before = syncs(lab, "r1")
    restart(lab, 2)
    write(lab, "r1", "d")
    follow(lab, "r1", [1, 2])
    check(syncs(lab, "r1") == (before[0], before[1] + 1), f"our replica of a redis-server restarted: {before}, then {syncs(lab, 'r1')}")
    restart(lab, "r1")
    follow(lab, "r1", [1, 2])
    check(syncs(lab, "r1") == (0, 2), f"a redis-server restarted: {syncs(lab, 'r1')}")
    equal(lab, everybody, "with a redis-server as primary")
    return time.monotonic() - begun


@pytest.mark.core
@pytest.mark.asan
def test_a_restart_from_the_rdb_file_needs_no_full_sync():
    with Cluster(2, stock=1, options=("--cluster-node-timeout", "15000", "--enable-debug-command", "yes", "--repl-backlog-size", "16mb")) as lab:
        took = story(lab)
    print(f"history: five restarts from files, both ways with redis-server, each went on with +CONTINUE ({took:.1f} s)")
