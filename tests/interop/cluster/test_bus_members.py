"""The guard of the bus splits no cluster, and each node that it refuses is admitted by one command."""
import os
import pathlib
import re
import signal
import subprocess

import pytest

from lab import NET, PORT, Routers, release, require, run, wait_until
from lab.guarded import BUS_PORT, PASSWORD, Guarded

pytestmark = pytest.mark.repeats_on_kernel
CRASH = signal.SIGKILL


def old_builds(*nodes):
    return dict.fromkeys(nodes, release.node_build(release.LAST))


def nodes_conf(lab, who):
    return pathlib.Path(lab.path(lab.files_of.get(who, who), "nodes.conf"))


def saved_keys(lab, who):
    return dict(re.findall(r"vars key:(\w{40}) ([0-9a-f]{64})\n", nodes_conf(lab, who).read_text()))


def await_keys(lab):
    for who in lab.members:
        wait_until(lambda: len(saved_keys(lab, who)) == len(lab.members) - 1, f"{who} has saved all keys")


def translate(*rules):
    """Lets the router change addresses. Each rule is a hook and its statement."""
    require("nft")
    chains = "".join(f"chain c{i} {{ type nat hook {hook} priority 0; {rule}; }}\n" for i, (hook, rule) in enumerate(rules))
    run("nft", "-f", "-", input=f"table ip nat {{\n{chains}}}\n")


# ---- what must not split a cluster ----

def test_links_may_come_from_another_address():
    """A node on the kernel's sockets must announce its address, as a stock node must."""
    def prepare(lab):
        translate(("postrouting", "masquerade"))
        for who in lab.everybody():
            lab.directives[who] = ["--requirepass", PASSWORD, "--masterauth", PASSWORD, "--cluster-announce-ip", lab.address(who)[0]]

    with Guarded(3, network=Routers, prepare=prepare) as lab:
        lab.found(1, 2, replicas=[3])
        lab.recover("kill", 2)
        lab.await_whole()


def test_a_member_that_was_reached_directly_may_move_behind_a_nat():
    """It announces the address that the others dial, and its links come from a third one."""
    def prepare(lab):
        lab.network.on_kernel.update((1, 2))

    with Guarded(2, network=Routers, prepare=prepare) as lab:
        lab.found(1, 2)
        wait_until(lambda: " direct\n" in nodes_conf(lab, 1).read_text(), "1 has reached 2 directly")
        lab.kill(2)
        public, inner = lab.address(2)[0], "10.79.2.3"
        lab.network.namespace(2).ip("addr", "add", f"{inner}/24", "dev", "wire")
        translate(("prerouting", f"ip daddr {public} dnat to {inner}"), ("postrouting", "masquerade"))
        lab.ask(1, "CONFIG", "SET", "cluster-announce-ip", lab.address(1)[0])
        lab.directives[2] = ["--requirepass", PASSWORD, "--cluster-announce-ip", public]
        lab.start(2)
        lab.await_whole()


def test_a_node_behind_a_nat_needs_no_announced_address():
    """Only a node on the kernel's sockets announces none. It is behind 10.79.99.2."""
    def prepare(lab):
        lab.network.on_kernel.update((1, 2))
        inner = lab.address(2)[0]
        translate(("prerouting", f"ip daddr 10.79.99.2 dnat to {inner}"), ("postrouting", f"ip saddr {inner} snat to 10.79.99.2"))

    with Guarded(2, network=Routers, prepare=prepare) as lab:
        lab.found(1, 2)
        assert f"10.79.99.2:{PORT}" in lab.nodes(1)
        await_keys(lab)
        for who in 1, 2:
            lab.recover("kill", who)
            lab.await_whole()


@pytest.mark.parametrize("command", ["CONFIG SET requirepass other", "ACL SETUSER default resetpass >other"])
def test_one_node_gets_a_new_password_without_an_overlap(command):
    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        await_keys(lab)
        lab.ask(1, *command.split())
        lab.passwords[1] = "other"
        for who in 2, 3:
            lab.restart(who, how=CRASH)
        lab.await_whole()


def test_a_node_joins_after_the_password_was_changed_by_acl_setuser_alone():
    with Guarded(3) as lab:
        lab.found(1, 2)
        for who in 1, 2, 3:
            lab.ask(who, "ACL", "SETUSER", "default", "resetpass", ">other")
            lab.passwords[who] = "other"
        lab.ask(3, "CLUSTER", "MEET", *lab.address(1))
        lab.members.append(3)
        lab.await_whole()


@pytest.mark.parametrize("directives", [
    f"--user default on >{PASSWORD} ~* &* +@all",
    f"--user default on >{PASSWORD} ~* &* +@all -psync --user copier on >word +psync +replconf +ping --masteruser copier --masterauth word",
], ids=["user_lines_alone", "masteruser"])
def test_users_are_logins(directives):
    with Guarded(2, spares=[1, 2]) as lab:
        lab.directives = dict.fromkeys((1, 2), directives.split())
        lab.start(1, 2)
        lab.found(1, 2)


def test_all_nodes_restart_in_turn_with_new_passwords_and_addresses():
    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        await_keys(lab)
        for who in 1, 2, 3:
            lab.passwords[who] = f"password-{who}"
            lab.restart(who, 50 + who)
            lab.await_whole()


@pytest.mark.parametrize("places", [(11, 52, 53), (12, 13, 11)], ids=["one_stays", "all_exchange"])
def test_a_stopped_cluster_is_upgraded_at_other_addresses(places):
    with Guarded(3, own_builds=old_builds(1, 2, 3)) as lab:
        lab.found(1, 2, 3)
        lab.stop(1, 2, 3)
        lab.own_builds.clear()
        lab.network.places = dict(enumerate(places, 1))
        lab.start(1, 2, 3)
        lab.await_whole()
        await_keys(lab)


def test_a_node_is_killed_and_moves_just_after_its_upgrade():
    with Guarded(3, own_builds=old_builds(3)) as lab:
        lab.members = [1, 2, 3]
        lab.assign_slots({1: (0, 16383)})
        for who in 2, 3:
            lab.ask(1, "CLUSTER", "MEET", *lab.address(who))
        lab.await_whole()
        lab.own_builds.clear()
        lab.restart(3)
        assert "vars secretKey " in nodes_conf(lab, 3).read_text()
        wait_until(lambda: lab.id_of(3) in saved_keys(lab, 1), "a peer has its key")
        lab.restart(3, 53, CRASH)
        lab.await_whole()


@pytest.mark.parametrize("saw_it", [False, True], ids=["stopped", "not_saved"])
def test_a_member_misses_a_join(saw_it):
    with Guarded(4) as lab:
        lab.found(1, 2, 3)
        await_keys(lab)
        before = nodes_conf(lab, 3).read_text()
        lab.members = [1, 2, 3, 4]
        if not saw_it:
            lab.stop(3)
        lab.ask(4, "CLUSTER", "MEET", *lab.address(1))
        if saw_it:
            lab.await_whole()
            lab.stop(3, how=CRASH)
        wait_until(lambda: lab.is_linked(2, {lab.id_of(4)}), "the others know the new node")
        nodes_conf(lab, 3).write_text(before)
        lab.start(3)
        lab.await_whole()


@pytest.mark.parametrize("places", [(12, 11, 13), (12, 13, 11)], ids=["two", "all"])
def test_members_exchange_their_addresses(places):
    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        await_keys(lab)
        moving = [who for who, place in enumerate(places, 1) if place != lab.network.place(who)]
        lab.stop(*moving)
        lab.network.places = dict(enumerate(places, 1))
        lab.start(*moving)
        lab.await_whole()


def test_a_node_joins_again_after_a_hard_reset():
    with Guarded(3) as lab:
        lab.found(1, 2, replicas=[3])
        await_keys(lab)
        old = saved_keys(lab, 1)[lab.id_of(3)]
        lab.ask(3, "CLUSTER", "RESET", "HARD")
        lab.ask(3, "CLUSTER", "MEET", *lab.address(1))
        lab.await_whole()
        assert wait_until(lambda: saved_keys(lab, 1).get(lab.id_of(3)), "its key is saved") != old
        lab.restart(3, 53, CRASH)
        lab.await_whole()


# ---- no extra command ----

def add_replica(lab, who, primary):
    lab.manage("add-node", lab.endpoint(who), lab.endpoint(primary), "--cluster-slave", "--cluster-master-id", lab.id_of(primary))
    wait_until(lambda: lab.is_in_sync(who), f"{who} is in sync")


def create(lab, *nodes):
    lab.manage("create", *map(lab.endpoint, nodes))
    lab.members = list(nodes)
    lab.await_whole()


def test_create_add_node_and_del_node():
    """The last add-node would wait for the ban of 60 s if the other members did not answer."""
    with Guarded(4) as lab:
        create(lab, 1, 2, 3)
        add_replica(lab, 4, 1)
        lab.members.append(4)
        lab.await_whole()
        lab.manage("del-node", lab.endpoint(1), lab.id_of(4))
        add_replica(lab, 4, 2)
        assert lab.endpoint(4) not in lab.nodes(3), "the ban still lasts"
        assert not any("Refused" in lab.log(who) for who in lab.members)


def test_a_node_joins_a_stock_cluster():
    with Guarded(1, stock=3) as lab:
        create(lab, "r1", "r2", "r3")
        add_replica(lab, 1, "r2")
        lab.members.append(1)
        lab.await_whole()


def test_create_with_a_stock_node_first():
    with Guarded(2, stock=2) as lab:
        create(lab, "r1", 1, "r2", 2)


def test_a_rolling_upgrade_and_the_way_back_need_no_step():
    def replace_all(builds):
        for replica, primary in pairs:
            for who in replica, primary:
                if who == primary:
                    lab.ask_to_take_over(replica, primary)
                    wait_until(lambda: lab.is_in_sync(primary), f"{primary} follows {replica}")
                lab.own_builds.pop(who, None)
                lab.own_builds.update({who: builds[who]} if builds else {})
                lab.restart(who)
                lab.await_whole()
                wait_until(lambda: lab.is_in_sync(who), f"{who} is in sync")
        pairs[:] = [pair[::-1] for pair in pairs]

    old, pairs = old_builds(1, 2, 3, 4), [(3, 1), (4, 2)]
    with Guarded(4, own_builds=old) as lab:
        lab.found(1, 2, replicas=[3, 4])
        replace_all(None)
        await_keys(lab)
        replace_all(old)
        assert [lab.ask(who, "DBSIZE") for who in lab.members] == [1] * 4


def test_going_back_to_the_last_release_at_a_new_address_needs_no_step():
    with Guarded(4, spares=[4], own_builds=old_builds(4)) as lab:
        lab.found(1, 2, replicas=[3])
        await_keys(lab)
        lab.replace(3, 4, 53)
        lab.await_whole()
        wait_until(lambda: lab.is_in_sync(4), "it replicates")


# ---- one extra command ----

def test_a_stock_node_joins_after_the_printed_command():
    with Guarded(3, stock=1) as lab:
        create(lab, 1, 2, 3)
        with subprocess.Popen(["redis-cli", "-a", PASSWORD, "--cluster", "add-node", lab.endpoint("r1"), lab.endpoint(1), "--cluster-slave",
                               "--cluster-master-id", lab.id_of(1)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as tool:
            try:
                lab.ask(2, *lab.printed_cure(1))
                assert tool.wait(60) == 0
            finally:
                tool.kill()
        lab.members.append("r1")
        lab.await_whole()
        wait_until(lambda: lab.is_in_sync("r1") and lab.risk(1, "bus_refusals") is None, "it replicates, and the risk has ended")


def test_a_primary_that_restarts_as_valkey_needs_the_printed_command_at_one_member():
    with Guarded(3, stock=1, spares=["r1"]) as lab:
        lab.found(1, 2, 3)
        lab.ask(2, "SAVE")
        lab.replace(2, "r1")
        lab.ask(3, *lab.printed_cure(3))
        lab.await_whole()
        assert lab.ask("r1", "DBSIZE") == 1
        wait_until(lambda: lab.id_of("r1") in (lab.risk(1, "members_without_key") or ""), "the risk names it")
        lab.replace("r1", 2)
        lab.await_whole()
        wait_until(lambda: lab.risk(1, "members_without_key") is None, "it has a key again")


def test_a_member_that_has_lost_its_key_needs_the_printed_command_at_one_member():
    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        await_keys(lab)
        lab.stop(2)
        nodes_conf(lab, 2).write_text(re.sub(r"vars secretKey .*\n", "", nodes_conf(lab, 2).read_text()))
        lab.start(2)
        lab.ask(3, *lab.printed_cure(3))
        lab.await_whole()


def test_going_back_to_stock_at_a_new_address_needs_the_printed_command():
    with Guarded(3, stock=1, spares=["r1"]) as lab:
        lab.found(1, 2, replicas=[3])
        lab.replace(3, "r1", 53)
        cure = lab.printed_cure(2)
        assert cure == ["CLUSTER", "MEET", f"{NET}.53", str(PORT)]
        lab.ask(2, *cure)
        lab.await_whole()
        wait_until(lambda: lab.is_in_sync("r1"), "it replicates")


def test_nodes_without_a_common_password_meet_at_both_ends():
    with Guarded(2, options=["--cluster-node-timeout", "5000"], spares=[2]) as lab:
        lab.found(1)
        lab.passwords[2] = "other"
        lab.start(2)
        lab.ask(2, "CLUSTER", "MEET", *lab.address(1))
        cure = lab.printed_cure(1)
        wait_until(lambda: f"{NET}.11:{BUS_PORT} refuses this one: it does not know it as a member, and accepts none of its passwords. "
                   f"If they belong together, run {' '.join(cure)} there" in lab.log(2), "the other end logs it too")
        assert "gave no valid password" in lab.log(1)
        assert len(lab.nodes(1)) == 1
        lab.ask(1, *cure)
        lab.ask(2, "CLUSTER", "MEET", *lab.address(1))
        lab.members.append(2)
        lab.await_whole()


def test_a_meet_with_a_member_that_loads_is_no_refusal():
    """The member answers on neither of our two links, and closes each when the other one has a frame."""
    slow = ["--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"]
    with Guarded(2, options=["--cluster-node-timeout", "15000", *slow]) as lab:
        lab.found(1, replicas=[2])
        lab.ask(1, "MSET", *(word for n in range(30) for word in (f"{{a}}{n}", os.urandom(1024))))
        lab.ask(1, "SAVE")
        lab.ask(2, "CONFIG", "SET", "cluster-quick-election", "no")
        lab.kill(1)
        lab.start(1, ready="Server initialized")
        lab.ask(2, "CLUSTER", "MEET", *lab.address(1))
        wait_until(lambda: "DB loaded" in lab.log(1), "it has loaded its file", 60)
        assert "refuses this" not in lab.log(2)


def test_both_ends_name_the_cure_when_a_node_has_been_reset():
    with Guarded(2) as lab:
        lab.found(2, replicas=[1])
        lab.ask(1, "CLUSTER", "RESET", "SOFT")
        cure = " ".join(lab.printed_cure(1))
        wait_until(lambda: f"it does not know it as a member. If they belong together, run {cure} there" in lab.log(2), "it logs that")
        wait_until(lambda: [lab.risk(who, "bus_refusals") for who in (1, 2)] == [
            f"it refuses {NET}.12; the cure is {cure} on this node", f"{NET}.11 refuses it; the cure is {cure} on that node"], "the risks")
        lab.ask(1, *cure.split())
        lab.await_whole()
        wait_until(lambda: not any(lab.risk(who, "bus_refusals") for who in (1, 2)), "the risks end")
