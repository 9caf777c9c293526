"""Three primaries of ours, a stock redis-server as replica each: every primary dies, stock takes over with our votes."""
import pytest

from lab import Cluster
from lab.shards import Shards


@pytest.mark.shapes("queues")
def test_stock_replicas_take_over_without_losing_a_write():
    with Cluster(3, stock=3) as lab:
        seconds = Shards(lab, [(1, "r1"), (2, "r2"), (3, "r3")]).story()
        print(f"our primaries, stock replicas: three failovers and hand-backs, nothing acknowledged was lost ({seconds:.0f} s)")
