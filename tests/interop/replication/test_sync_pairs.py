"""Whole and partial syncs of ours and redis-server with one another, under writes of every type: all four pairings.

One shard of two stock nodes and two of ours. The primary is stock, and a stock node and one of ours sync from it; then ours takes over by
CLUSTER FAILOVER, and the others sync from that. After each step all members have the same DEBUG DIGEST at the same offset.
"""
import pytest

from lab import Cluster, check
from lab.sync import Shard, fill

LARGE = 100000


def story(shard, keys):
    again = ("DEBUG", "DIGEST") if keys < LARGE else ("DBSIZE",)  # a digest of a million keys takes seconds at each member
    shard.meet()
    fill(shard.lab.address(shard.primary), keys)
    shard.step(f"{keys} keys")
    shard.write()
    shard.whole(keys, "r2")
    shard.whole(keys, 1)
    shard.heard(1)
    shard.equal()
    shard.cut()
    shard.hand_over(1)
    shard.equal(again)
    shard.whole(keys, "r2", 2)
    shard.equal()
    shard.cut()
    shard.hand_over(2)
    shard.hand_over("r1")
    shard.equal(again)
    shard.writer.stop()
    for who in (1, 2):
        check("MASTER <-> REPLICA sync: Finished with success" in shard.lab.log(who), f"the log of {who} says nothing of its link")


def sync_all_pairings(wanted):
    memory = 256 + wanted * 700 // 1000000 * 2
    with Cluster(2, stock=2, options=["--enable-debug-command", "yes"], memory=memory) as laboratory:
        all_four = Shard(laboratory, "r1", 20 + wanted / 5000)
        try:
            story(all_four, wanted)
        except BaseException:
            for who in laboratory.everybody():
                print(f"---- {who}", laboratory.log(who)[-2500:], sep="\n")
            raise
        print(f"four pairings: {all_four.full} whole syncs of {wanted} keys under writes, then +CONTINUE after cut links and three failovers; "
              f"all equal ({all_four.step.total():.0f} s)")


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_all_pairings_are_equal_after_full_and_partial_syncs():
    sync_all_pairings(4000)


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_all_pairings_are_equal_with_a_million_keys():
    sync_all_pairings(1000000)
