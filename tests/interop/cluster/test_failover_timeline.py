"""The winner of a failover tells its cause and its steps (app/doc/reference/info.md)."""
import ctypes
import os
import re
import subprocess

import pytest

from lab import BUILD, ROOT, Cluster, run, wait_until
from lab.measure.failover_probe import STEPS, last_failover
from lab.network import CLONE_NEWNS
from lab.shards import Shards


def explained(lab, winner, cause):
    """Returns the steps in ms, after a comparison of INFO with the log and the config epoch."""
    wait_until(lambda: f"Failover complete: cause {cause}," in lab.log(winner),
               f"{winner} logs a failover by {cause}")
    last = last_failover(lab.address(winner))
    assert (last["cause"], last["epoch"]) == (cause, lab.info(winner)["cluster_my_epoch"])
    line = ", ".join(f"{step} {last[f'{step}_ms']}" for step in (*STEPS, "total"))
    assert lab.log(winner).count(f"cause {cause}, epoch {last['epoch']}; {line} ms") == 1
    steps = {step: float(last[f"{step}_ms"]) for step in STEPS}
    assert sum(steps.values()) == pytest.approx(float(last["total_ms"]))
    assert steps["save"] > 0 and steps["consent"] == 0
    return steps


def test_the_winner_explains_each_failover():
    with Cluster(4, options=["--cluster-node-timeout", "1000"]) as lab:
        lab.create(1, 2, 3)
        shard = Shards(lab, [(1, 4)])
        lab.meet()
        lab.replicate(1, 4)
        wait_until(lambda: shard.follows(4, 1) and lab.agree(), "4 follows 1")
        assert last_failover(lab.address(4))["cause"] == "none"

        lab.ask_to_take_over(4, 1, 2, 3)
        steps = explained(lab, 4, "manual")
        assert steps["detect"] == 0 and steps["wait"] > 0 and steps["vote"] > 0
        wait_until(lambda: shard.follows(1, 4) and lab.agree(), "1 follows 4")
        assert last_failover(lab.address(1))["cause"] == "none"

        lab.strike("stop", 4)
        assert explained(lab, 1, "node_timeout")["detect"] > 0
        lab.recover("stop", 4)
        wait_until(lambda: shard.follows(4, 1) and lab.agree(), "4 follows 1 again")

        lab.ask(4, "CLUSTER", "FAILOVER", "TAKEOVER")
        assert explained(lab, 4, "takeover")["vote"] == 0


def script(*options):
    done = subprocess.run([f"{ROOT}/scripts/cluster", *options], check=False, text=True, timeout=120,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def test_the_cluster_script_shows_a_failover():
    """A private /run keeps the script's fixed names apart from a cluster of the user."""
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    assert script("--failover") == (1, "cluster: there is no node 1: run scripts/cluster first\n")
    try:
        status, out = script("--replicas", "1")
        assert status == 0, out
        assert script("--failover", "4") == (
            1, "cluster: node 4 is not a running primary with a replica\n")
        status, out = script("--failover")
        assert status == 0, out
        assert "Killed the primary 10.78.0.11" in out and "cause crash_notice" in out
        assert re.findall(r"^  (\w+) +[\d.]+ ms", out, re.MULTILINE) == [*STEPS, "total"]
        assert re.search(r"gap of [\d.]+ ms.*\n.*lost: 0 of [1-9].*another shard: 0\.", out), out
        assert "A plain client of redis://10.78.0.211 saw a gap" in out, out
        wait_until(lambda: "master_link_status:up" in run(
            "ip", "netns", "exec", "pollis-cl", "redis-cli", "-h", "10.78.0.11", "INFO").stdout,
            "node 1 is back as a replica")
        status, out = script("--failover")
        assert status == 0 and "Killed the primary 10.78.0.12" in out, out
    finally:
        script("--stop")
