"""The simulators with seeds that no earlier run had. A failure prints the seed to replay."""
import secrets

import pytest

from lab import run_script

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


@pytest.mark.parametrize("kind", ["cluster", "tcp"])
def test_fresh_seeds_are_clean(kind):
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", kind, "--first", str(first), "--seeds", "50")


@pytest.mark.parametrize("options", [(), ("--fault", "migration")])
def test_few_fresh_seeds_of_whole_nodes_fail(options):
    """Rare combinations of faults lose writes, so a clean batch would be luck. The output has the causes."""
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", "node", *options, "--first", str(first), "--seeds", "100", "--rate", "60")


def test_fresh_seeds_keep_the_invariants_of_a_service_address():
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", "node", "--lossless", "--address", "--first", str(first), "--seeds", "100")


def test_fresh_seeds_are_linearizable_with_sync_replication():
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", "node", "--lossless", "--first", str(first), "--seeds", "300")


@pytest.mark.parametrize("fault, seeds", [
    ("aof", 100), ("single", 15), ("update_reaches_source", 3),
    ("update_reaches_heir", 3), ("source_awaits_claim", 3), ("heir_awaits_claim", 3)])
def test_fresh_seeds_lose_no_key(fault, seeds):
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", "node", "--fault", fault, "--first", str(first), "--seeds", str(seeds))


@pytest.mark.parametrize("scenario", ["flipped_bits", "flipped_bits_sync"])
def test_no_flipped_bit_at_1000_places_reaches_a_replica(scenario):
    first = 10_000 + secrets.randbelow(1_000_000_000)
    run_script("sim", "node", "--fault", scenario, "--first", str(first), "--seeds", "100")
