"""scripts/lab chaos-lossless, with and without sync-replication. The faults depend on timing, so these
tests are in the long tier. CI runs the same checker in the simulator."""
import pytest

from lab import drawn_from, run_script

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def test_a_shard_with_sync_replication_is_linearizable():
    run_script("lab", "chaos-lossless", "--seconds", "180", "--seed", str(drawn_from()))


def test_it_stays_linearizable_when_all_members_crash_with_always():
    run_script("lab", "chaos-lossless", "--seconds", "120", "--seed", str(drawn_from()), "--always")


def test_the_same_faults_lose_writes_without_the_mode():
    run_script("lab", "chaos-lossless", "--seconds", "180", "--seed", str(drawn_from()), "--off")


@pytest.mark.parametrize("options", [(), ("--always",), ("--address",)], ids=["census", "always", "address"])
def test_a_replica_set_is_strictly_serializable_across_slots_and_with_flushall(options):
    run_script("lab", "chaos-lossless", "--seconds", "120", "--seed", str(drawn_from()), "--set", *options)
