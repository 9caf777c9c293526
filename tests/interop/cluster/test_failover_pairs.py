"""Shards of every kind in one cluster: ours with a stock replica, stock with ours, ours with ours."""
import pytest

from lab import Cluster
from lab.shards import Shards

pytestmark = [pytest.mark.asan, pytest.mark.shapes("two", "three")]

PAIRS = [(1, "r1"), ("r2", 2), (3, 4)]  # primary, replica


def fail_over(lab, *numbers):
    """Forms all three shards, and fails these over and back."""
    shards = Shards(lab, PAIRS)
    shards.form()
    shards.fill(3000)
    for i in numbers:
        shards.fail_over(i)
        shards.hand_back(i)
    return shards


@pytest.mark.core
def test_a_replica_takes_over_from_either_kind_of_primary_without_losing_a_write():
    with Cluster(4, stock=2) as lab:
        fail_over(lab, 1, 2)


def test_a_stock_replica_takes_over_and_roles_survive_a_restart_of_all_nodes():
    with Cluster(4, stock=2) as lab:
        fail_over(lab, 0).restart_all()
