"""The winner of a failover tells its cause and its steps (app/doc/info.md)."""
import pytest

from lab import Cluster, fields, wait_until
from lab.shards import Shards

STEPS = ("detect", "wait", "vote", "consent", "save", "switch")


def last_failover(lab, who):
    info = fields(lab.text(who, "INFO", "cluster"))
    return {name.removeprefix("failover_last_"): value for name, value in info.items()
            if name.startswith("failover_last_")}


def explained(lab, winner, cause):
    """Returns the steps in ms, after a comparison of INFO with the log and the config epoch."""
    wait_until(lambda: f"Failover complete: cause {cause}," in lab.log(winner),
               f"{winner} logs a failover by {cause}")
    last = last_failover(lab, winner)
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
        lab.ask(4, "CLUSTER", "MEET", *lab.address(1))
        wait_until(lambda: lab.cli(4, "CLUSTER", "REPLICATE", lab.cli(1, "CLUSTER", "MYID")) == "OK",
                   "4 knows its primary")
        wait_until(lambda: shard.follows(4, 1) and lab.agree(), "4 follows 1")
        assert last_failover(lab, 4)["cause"] == "none"

        lab.ask_to_take_over(4, 1, 2, 3)
        steps = explained(lab, 4, "manual")
        assert steps["detect"] == 0 and steps["wait"] > 0 and steps["vote"] > 0
        wait_until(lambda: shard.follows(1, 4) and lab.agree(), "1 follows 4")
        assert last_failover(lab, 1)["cause"] == "none"

        lab.strike("stop", 4)
        assert explained(lab, 1, "node_timeout")["detect"] > 0
        lab.recover("stop", 4)
        wait_until(lambda: shard.follows(4, 1) and lab.agree(), "4 follows 1 again")

        lab.ask(4, "CLUSTER", "FAILOVER", "TAKEOVER")
        assert explained(lab, 4, "takeover")["vote"] == 0
