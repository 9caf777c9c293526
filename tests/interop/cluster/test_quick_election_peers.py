"""A crash stays quick beside nodes of the last release and stock replicas, and while the voters
change. The node timeout is so long that no test could pass by it."""
import signal

import pytest

from lab import BUILD, SLOTS, Cluster, release, wait_until
from lab.quick_election import NEVER, SYNC_AT_ONCE, THIRDS, await_calm, cause, crash_under_writes


def crash(lab, primary, members):
    """Returns the winner."""
    replicas = [who for who in members if who != primary]
    await_calm(lab, primary, replicas)
    winner = crash_under_writes(lab, primary, replicas)
    assert cause(lab, winner) == "crash_notice"
    return winner


@pytest.mark.long
@pytest.mark.timeout(900)  # the first run builds the release
@pytest.mark.parametrize("order", ((4, 2, 3, 1), (2, 3, 4, 1), (4, 5, 1, 2, 3)),
                         ids=("replica-first", "voters-first", "shard-of-three-first"))
def test_each_member_can_crash_at_each_stage_of_a_rolling_upgrade(order):
    def start(who):
        lab.build = builds[who]
        lab.start(who)

    def make_primary(who, primary):
        await_calm(lab, primary, members - {primary})
        if who != primary:
            lab.ask_to_take_over(who, primary, 2, 3)
            await_calm(lab, who, members - {who})
        return who

    builds = dict.fromkeys(order, release.node_build(release.LAST))
    primary, members = 1, set(order) - {2, 3}
    with Cluster(len(order), options=(*NEVER, *SYNC_AT_ONCE), build=builds[1]) as lab:
        lab.form(THIRDS, dict.fromkeys(members - {1}, 1))
        for upgraded in order:
            primary = make_primary(min(members - {upgraded}), primary)
            lab.kill(upgraded, signal.SIGTERM)
            builds[upgraded] = BUILD
            start(upgraded)
            for who in sorted(members):
                primary = crash(lab, make_primary(who, primary), members)
                start(who)


@pytest.mark.parametrize("version", ("valkey-9.1", pytest.param("redis-8.8", marks=pytest.mark.long)))
def test_a_stock_replica_does_not_delay_its_sibling(version):
    with Cluster(4, 1, SYNC_AT_ONCE, version=version,
                 own_options=lambda who: NEVER if isinstance(who, int) else NEVER[:2]) as lab:
        lab.form(THIRDS, {4: 1, "r1": 1})
        assert crash(lab, 1, (1, 4, "r1")) == 4
        lab.await_primary("r1", 4)


@pytest.mark.long
def test_voters_are_replaced_removed_and_reset_one_after_another():
    """The voters 3 to 6 have the slots 0 to 3. Node 7 is the replica of node 3."""
    def retire(voter):
        lab.give_slot(voter - 3, voter, 6)
        wait_until(lambda: lab.agree(*nodes), "all nodes know the new owner")
        nodes.remove(voter)
        return lab.ask(voter, "CLUSTER", "MYID")

    def replace():
        await_calm(lab, 3, (7,))
        lab.kill(3)
        nodes.remove(3)
        assert cause(lab, 7) == "crash_notice"

    def remove():
        name = retire(4)
        lab.kill(4, signal.SIGTERM)
        for who in nodes:
            lab.cli(who, "CLUSTER", "FORGET", name.decode())  # it may have heard of that already

    def reset():
        retire(5)
        lab.ask(5, "CLUSTER", "RESET", "HARD")
        wait_until(lambda: not any(lab.flags(who, 5) for who in nodes), "all nodes notice the new ID")

    with Cluster(7, options=(*NEVER, *SYNC_AT_ONCE, "--cluster-allow-replica-migration", "no")) as lab:
        lab.form({**{who: (who - 3, who - 3) for who in (3, 4, 5, 6)}, 1: (4, SLOTS - 1)}, {2: 1, 7: 3})
        primary, nodes = 1, lab.everybody()
        for change in (replace, remove, reset):
            change()
            primary = crash(lab, primary, (1, 2))
            lab.start(3 - primary)
