"""A synchronous shard with cluster-shard-timeout replaces a silent primary by itself, and a false alarm
is cheap (cluster/RULES.md "Silence in a synchronous shard" and "Wait for a syncing replica")."""
import signal
import time

import pytest

from lab import check, run_script, wait_until
from lab.silent_host import FAULTS, ONE, PAIRS, THREE, watched
from lab.sync_shard import WAIT_S, state

TIMEOUT_MS = 750  # no pause of a loaded machine is that long
TIMEOUT_S = TIMEOUT_MS / 1000
NEVER = ("--cluster-node-timeout", "600000")  # so only the beats can cause a failover
BUSY = "local n = 0 for i = 1, tonumber(ARGV[1]) do n = n + i % 7 end return n"
long = pytest.mark.long


def await_armed(site, primary):
    """A replica suspects nothing before the second beat. The primary gets an echo for each."""
    def received(who):
        return int(site.lab.info(who).get("cluster_stats_messages_module_received", 0))

    for who in [each for each in site.shard.members if each != primary] * 4:
        before = received(who)
        wait_until(lambda: received(who) > before, f"{who} gets a beat")


def await_successor(site, replicas):
    return wait_until(lambda: [who for who in replicas if state(site.lab, who)["role"] == "master"],
                      "a replica takes over", WAIT_S)[0]


def settle(site):
    roles = site.settle()
    await_armed(site, roles[0])
    return roles


@pytest.mark.repeats_on_kernel
@pytest.mark.parametrize("layout", [ONE, pytest.param(PAIRS, marks=long)], ids=["one", "pairs"])
def test_a_silent_primary_is_replaced_without_a_majority_of_primaries(layout):
    with watched(layout, TIMEOUT_MS, *NEVER) as site, site.shard.load():
        for how in FAULTS:
            primary, *replicas = settle(site)
            confirmed = site.total("cluster_silence_confirmed", replicas)
            with site.fault(how, primary):
                await_successor(site, replicas)
                site.shard.takes_writes()
                check(site.total("cluster_silence_confirmed", replicas) > confirmed, f"the beats showed the {how}")
        site.settle()
        site.shard.recovers()


@long
def test_a_primary_that_stops_without_a_handover_is_replaced():
    with watched(ONE, TIMEOUT_MS, *NEVER) as site, site.shard.load():
        primary, *replicas = settle(site)
        site.lab.kill(primary, signal.SIGTERM)
        await_successor(site, replicas)
        site.shard.recovers()


@long
@pytest.mark.shapes("kernel")
@pytest.mark.parametrize("layout", [ONE, PAIRS], ids=["one", "pairs"])
def test_a_busy_primary_and_a_stalled_replica_start_no_election(layout):
    with watched(layout, TIMEOUT_MS, *NEVER) as site, site.shard.load():
        lab, term = site.lab, site.term()
        primary, replica, *_ = settle(site)
        rounds, took_s = 10**7, 0
        while took_s < 2 * TIMEOUT_S:
            begun_s = time.monotonic()
            lab.ask(primary, "EVAL", BUSY, 0, rounds)
            rounds, took_s = 2 * rounds, time.monotonic() - begun_s
        lab.ask(primary, "CLIENT", "PAUSE", 3 * TIMEOUT_MS, "ALL")
        site.shard.takes_writes()
        with site.fault("stop", replica):
            time.sleep(3 * TIMEOUT_S)
        settle(site)
        lab.ask(primary, "CONFIG", "SET", "cluster-shard-timeout", 0)
        time.sleep(3 * TIMEOUT_S)
        check(site.settle()[0] == primary and site.term() == term, "there was no election")
        check(site.total("cluster_silence_confirmed") == 0, "no silence was confirmed")
        site.shard.recovers()


@long
@pytest.mark.parametrize("layout", [ONE, THREE], ids=["one", "three"])
def test_a_pause_during_a_sync_starts_no_election_but_a_loss_does(layout):
    refused = "cluster_detector_refused_sibling_not_ready"
    with watched(layout, TIMEOUT_MS, *NEVER) as site, site.shard.load():
        lab = site.lab
        syncing, *others = settle(site)
        for who in others:
            lab.ask(who, "CONFIG", "SET", "repl-diskless-sync-delay", 600)
        with site.fault("kill", syncing):  # it returns without data
            primary = await_successor(site, others)
        replica, = set(others) - {primary}
        lab.await_primary(syncing, primary)
        site.shard.takes_writes()
        await_armed(site, primary)
        with site.fault("stop", primary):
            wait_until(lambda: site.total(refused, [replica]), "the replica waits", every=0.01)
        site.shard.takes_writes()
        check(state(lab, primary)["role"] == "master", "the primary goes on")
        time.sleep(TIMEOUT_S)  # for its beats
        with site.fault("stop", primary):
            await_successor(site, [replica])
            lab.ask(replica, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
            site.shard.takes_writes()
        site.settle()
        site.shard.recovers()


@long
@pytest.mark.alone
@pytest.mark.parametrize("layout", ["one", "pairs"])
def test_the_history_is_strictly_serializable_with_pauses_near_the_timeout(layout):
    run_script("lab", "chaos-lossless", "--silences", layout, "--seconds", "60", "--seed", "1")
