"""Migrations, new shards, kills, cuts and power failures with sync-replication, and no operator."""
import os
import time

import pytest

from lab import check
from lab.chaos.moves import completed
from lab.chaos.sharded import THREE_BY_THREE, sharded
from lab.chaos.soak import NEW_SHARD, TIMEOUT_S, Soak
from lab.sync_shard import MODE

SECONDS = 60 * float(os.environ.get("POLLIS_SOAK_MINUTES", "30"))
AT_A_TIME = int(os.environ.get("POLLIS_MOVES_AT_A_TIME", "3"))
REPORT_EPISODES = 10
REWRITES = ("--auto-aof-rewrite-min-size", "256kb")  # so that some base files are made during a migration


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 600)
def test_every_slot_stays_strictly_serializable_and_is_served_at_the_end():
    with sharded(THREE_BY_THREE, *MODE, *REWRITES, reserve=len(NEW_SHARD), sync_ms=10, timeout_ms=TIMEOUT_S * 1000) as cluster:
        soak, begun = Soak(cluster, AT_A_TIME), time.monotonic()
        while time.monotonic() < begun + SECONDS:
            soak.episode()
            if cluster.counts["episodes"] % REPORT_EPISODES == 0:
                cluster.check_whole_history()
                print(f"{time.monotonic() - begun:.0f} s: {cluster.summary()}", flush=True)
        check(completed(cluster) >= AT_A_TIME * cluster.counts["episodes"] // 3, "too few moves have succeeded")
