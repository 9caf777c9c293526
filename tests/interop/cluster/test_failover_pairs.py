"""Shards of every kind in one cluster: ours with a stock replica, stock with ours, ours with ours."""
import pytest

from lab import Cluster
from lab.shards import Shards


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_shards_of_every_pairing_fail_over_without_losing_a_write():
    with Cluster(4, stock=2) as lab:
        seconds = Shards(lab, [(1, "r1"), ("r2", 2), (3, 4)]).story()
        print(f"shards of every kind: three failovers and hand-backs, nothing acknowledged was lost ({seconds:.0f} s)")
