"""Replication between two of ours while one frame in a hundred is lost, and over a partition: no whole sync but the first.

POLLIS_PARTITION_SECONDS: how long the replica's wire is cut (default 3; longer than repl-timeout, which is 2).
"""
import os
import time

from lab import Cluster, Wires, check, wait_until
from lab.sync import Shard

KEYS = 3000
RING_MB = 16  # of the stream: what a replica that is away can cost, whatever is written


def test_packet_loss_and_a_partition_need_no_full_sync():
    seconds = float(os.environ.get("POLLIS_PARTITION_SECONDS", "3"))
    options = ["--enable-debug-command", "yes", "--net-impair", "loss=1,seed=1", "--repl-timeout", "2", "--repl-ping-replica-period", "1"]
    with Cluster(2, options=options, network=Wires) as lab:
        shard = Shard(lab, 1, 20)
        shard.begin(KEYS, 2)
        shard.equal()
        before = shard.memory(1)

        def partition():
            lab.strike("cut", 2)
            time.sleep(seconds)
            wait_until(lambda: shard.info(1)["connected_slaves"] == 0, "the replica is silent: its primary has let it go")
            lab.recover("cut", 2)

        shard.continued(f"{seconds:.0f} s without a wire", partition)
        grown = (shard.memory(1) - before) / (1 << 20)
        shard.equal()
        shard.writer.stop()
        check(grown < RING_MB, f"{grown:.1f} MB more memory after the partition")
        check("was disconnected: silent" in lab.log(1) and "repl-timeout: no data received from the primary" in lab.log(2), "the logs say why")
        lost = sum(float(shard.nodes[who].info("dpdk")[f"impair_{way}_lost"]) for who in (1, 2) for way in ("rx", "tx"))
        check(lost > 20, f"only {lost} frames were lost")
        print(f"1 % loss, {lost:.0f} frames, and {seconds:.0f} s of partition: one whole sync, then +CONTINUE; equal; {grown:+.1f} MB "
              f"({shard.step.total():.0f} s)")
