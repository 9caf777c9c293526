"""BullMQ on the three nodes of one-shard.md. When ioredis 5 has lost its only primary it picks any node, and stays there until a redirection."""
import json
import signal
import subprocess

import pytest

from lab import wait_until
from lab.client_programs import node_program
from lab.sync_shard import ALWAYS, sync_shard

WAIT_S = 120  # a job whose reply was lost runs when BullMQ finds it stalled, after up to 60 s


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("package", ["ioredis", "ioredis-5"])
def test_bullmq_works_through_six_crashes_and_a_planned_stop(package):
    def tell(line):
        print(line, file=client.stdin, flush=True)
        return json.loads(client.stdout.readline())

    def each_worker_runs_new_jobs():
        before = tell("busy")["added"]
        wait_until(lambda: all(now > then + 10 for now, then in zip(tell("state")["ran"], before)), lambda: f"all work: {tell('state')}", WAIT_S)

    program = [*node_program("queues.js"), package]
    with sync_shard(*ALWAYS, "--cluster-shard-timeout", "1000", voters=0, timeout_ms=15000) as shard:
        lab = shard.lab
        with subprocess.Popen([*program, *map(lab.endpoint, shard.members)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            each_worker_runs_new_jobs()
            for count, how in enumerate([signal.SIGKILL] * 6 + [signal.SIGTERM]):
                primary, *others = shard.settle()
                if count % 3 == 0:  # an idle client does not notice the failover
                    tell("idle")
                lab.kill(primary, how)
                shard.settle(*others)
                lab.start(primary)
                shard.settle()
                each_worker_runs_new_jobs()
            tell("idle")
            wait_until(lambda: not any(tell("state")["waiting"]), lambda: f"all jobs have run: {tell('state')}", WAIT_S)
            state = tell("state")
            print(state)
            assert [refusal for refusal in state["refusals"] if "READONLY" in refusal] == []
