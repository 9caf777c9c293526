"""Founding and joining a replica set. No lost folder and no mistake starts a second history, or erases one."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from lab import BUILD, PORT, ROOT, Connection, Down, RedisServer, Refusal, fields, stays, wait_until
from lab.network import Bridge, Hosts
from lab.replica_set import NAME, ReplicaSet, replica_set
from lab.resp import LocalConnection
from lab.sync_shard import ALWAYS, WAIT_S

KEYS = {b"a": b"1", b"b": b"2"}
LINE = "shop 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003"


def ask(lab, who, *words):
    """Tries again if the node closes the connection without a reply, as it does when its state changes."""
    def attempt():
        with Connection(lab.address(who), WAIT_S) as client:
            client.send(words)
            return [client.receive()]

    reply, = wait_until(attempt, f"{who} answers", WAIT_S, tolerate=(Down,))
    if isinstance(reply, Refusal):
        raise reply
    return reply


def fill(lab):
    """Returns the roles."""
    roles = lab.settle()
    with Connection(lab.address(roles[0]), WAIT_S) as client:
        client.call("MSET", *(word for pair in KEYS.items() for word in pair))
        client.call("WAIT", 2, 0)
    return roles


def assert_whole(lab, *nodes):
    for who in lab.settle(*nodes):
        assert {key: lab.ask(who, "GET", key) for key in lab.ask(who, "KEYS", "*")} == KEYS


def await_reason(lab, who, reason):
    wait_until(lambda: lab.state(who).get("sync_waits_for") == reason,
               lambda: f"{who} waits for {reason}, not {lab.state(who).get('sync_waits_for')}", WAIT_S)


def assert_init_refused(lab, who, why):
    with pytest.raises(Refusal, match=why):
        ask(lab, who, "CLUSTER", "INIT")


def known_nodes(lab, who):
    return int(fields(ask(lab, who, "CLUSTER", "INFO"))["cluster_known_nodes"])


def hide_folder(lab, *nodes):
    """The nodes stop, and their volumes are not mounted any more."""
    lab.kill_together(*nodes)
    for who in nodes:
        os.rename(lab.home(who), lab.path(who, "hidden"))


def restore_folder(lab, *nodes):
    lab.lose_folder(*nodes)
    for who in nodes:
        os.rename(lab.path(who, "hidden"), lab.home(who))
    lab.start(*nodes)


def give_dump(lab, *nodes):
    """They start again with the RDB file of a standalone server."""
    with RedisServer(lab.folder, version="valkey-9.1") as client:
        client.mset(KEYS)
        client.save()
    lab.kill_together(*nodes)
    for who in nodes:
        shutil.copy(f"{lab.folder}/dump.rdb", lab.home(who))
    lab.start(*nodes)


def tool(lab, program, *words):
    environment = {**os.environ, "REDISCLI_AUTH": lab.password, "PATH": f"{BUILD}/app:{os.environ['PATH']}"}
    done = subprocess.run([f"{ROOT}/app/tools/{program}", *words], env=environment,
                          text=True, capture_output=True, timeout=120, check=False)
    assert "Traceback" not in done.stderr, done.stderr
    return done.returncode, done.stdout + done.stderr


def await_risks(lab, who, *expected):
    def names():
        report = json.loads(tool(lab, "monitoring/pollis-status", "--json", "--timeout", "30", lab.endpoint(who))[1])
        return {risk["name"] for risk in report.get("risks", [{"name": report.get("error")}])}
    wait_until(lambda: names() == set(expected), lambda: f"the risks are {expected}, not {names()}", WAIT_S, every=0.3)


# ---- lost folders ----

@pytest.mark.shapes("two", "kernel")
def test_one_lost_folder_joins_by_itself():
    """First a replica's, then the primary's. Neither waits for cluster-node-timeout."""
    with replica_set("--cluster-node-timeout", "600000") as lab:
        fill(lab)
        for place in 1, 0:
            lost = lab.settle()[place]
            lab.lose_folder(lost)
            lab.start(lost)
            assert_whole(lab)
            assert_init_refused(lab, lost, "already a member")
        wait_until(lambda: [known_nodes(lab, who) for who in (1, 2, 3)] == [3] * 3, "the old IDs are forgotten", WAIT_S)


@pytest.mark.parametrize("survivor", ["primary", "replica"])
def test_two_lost_folders_stop_the_set_until_a_takeover(survivor):
    with replica_set() as lab:
        roles = fill(lab)
        left = roles.pop(0 if survivor == "primary" else 1)
        wait_until(lambda: lab.ask(left, "DBSIZE") == len(KEYS), "the survivor has the keys")
        lab.lose_folder(*roles)
        lab.start(*roles)
        if survivor == "primary":
            wait_until(lambda: lab.state(left).get("sync_refusal") == "no_lease", "the set stops", WAIT_S)
        else:
            await_reason(lab, roles[0], "primary")
        wait_until(lambda: all(text in fields(ask(lab, left, "INFO", "risks")).get("risk_detail_shard_stopped", "")
                               for text in ("CLUSTER FAILOVER TAKEOVER", *(f"the former {lab.endpoint(who)}" for who in roles if survivor == "replica"))),
                   "the survivor names the lost members and the remedy", WAIT_S)
        assert_init_refused(lab, roles[0], "member")
        with pytest.raises(Refusal, match="LOADING|READONLY"):
            ask(lab, left, "SET", "c", 3)
        ask(lab, left, "CLUSTER", "FAILOVER", "TAKEOVER")
        assert_whole(lab)


def test_three_missing_volumes_wait_for_their_folders():
    with replica_set(*ALWAYS) as lab:
        fill(lab)
        hide_folder(lab, 1, 2, 3)
        lab.start(1, 2, 3)
        for who in 1, 2, 3:
            await_reason(lab, who, "init")
            with pytest.raises(Refusal, match="LOADING"):
                lab.ask(who, "DBSIZE")
        assert "check dir and the volumes" in lab.log(1)
        lab.kill_together(1, 2, 3)
        restore_folder(lab, 1, 2, 3)
        assert_whole(lab)


@pytest.mark.parametrize("password", ["one-password", None])
def test_a_member_that_was_replaced_while_its_volume_was_missing_returns(password):
    with replica_set(*ALWAYS, password=password) as lab:
        absent = fill(lab)[0]
        own_id = lab.ask(absent, "CLUSTER", "MYID").decode()
        hide_folder(lab, absent)
        lab.start(absent)
        assert own_id not in lab.state(lab.settle()[0])["sync_members"]
        restore_folder(lab, absent)
        assert_whole(lab)
        assert lab.state(absent)["replica_set_node"] == own_id


def test_the_folder_of_an_earlier_set_neither_joins_nor_erases_a_later_one():
    with replica_set(*ALWAYS) as lab:
        first = lab.settle()[0]
        others = [who for who in (1, 2, 3) if who != first]
        lab.ask(first, "SET", "earlier", 1)
        hide_folder(lab, first)
        lab.lose_folder(*others)
        lab.start(1, 2, 3)
        lab.found(at=others[0])
        fill(lab)
        restore_folder(lab, first)
        lab.lose_folder(others[1])
        lab.start(others[1])
        await_reason(lab, others[1], "one_history")
        assert [fields(ask(lab, who, "INFO", "keyspace"))["db0"].split(",")[0] for who in (first, others[0])] == ["keys=1", "keys=2"]


# ---- files of a standalone server ----

@pytest.mark.shapes("kernel")
def test_the_dump_of_one_node_becomes_the_data_and_several_are_refused():
    with ReplicaSet() as lab:
        give_dump(lab, 2, 3)
        await_reason(lab, 2, "empty_node")
        assert_init_refused(lab, 2, f"{lab.endpoint(3)} has data")
        lab.lose_folder(3)
        lab.start(3)
        await_reason(lab, 2, "init")
        assert_init_refused(lab, 1, f"{lab.endpoint(2)} has data")
        lab.found(at=2)
        assert_whole(lab)


def test_a_new_node_with_keys_does_not_join():
    with replica_set() as lab:
        primary, replica, _ = lab.settle()
        lab.lose_folder(replica)
        os.mkdir(lab.home(replica))
        give_dump(lab, replica)
        await_reason(lab, replica, "empty_folder")
        assert fields(lab.ask(replica, "INFO", "keyspace"))["db0"].startswith("keys=2,")
        assert known_nodes(lab, replica) == 1 and lab.ask(primary, "DBSIZE") == 0


# ---- mistakes ----

def test_init_needs_three_new_nodes_that_agree():
    own = {}
    with ReplicaSet(count=4, own_options=lambda who: own.get(who, ())) as lab:
        def restart_third():
            lab.kill(3)
            lab.start(3)

        await_reason(lab, 4, "own_address")
        assert_init_refused(lab, 4, "none of the three addresses")
        lab.kill(3)
        assert_init_refused(lab, 1, f"{lab.endpoint(3)} does not answer")
        for line, options, reason, why in ((("other", (1, 2, 3)), (), "same_name", "not in a set of this name"),
                                           ((NAME, (1, 3, 4)), (), "same_list", "lists other addresses"),
                                           ((NAME, (1, 2, 3)), ("--replica-set", ""), "same_name", "not in a set"),
                                           ((NAME, (1, 2, 3)), ("--requirepass", "another"), "login", "refuses AUTH")):
            lab.lines[3], own[3] = line, options
            restart_third()
            await_reason(lab, 1, reason)
            assert_init_refused(lab, 1, f"{lab.endpoint(3)} .*{why}")
        lab.lines[3], own[3] = (NAME, (3, 2, 1)), ()
        shutil.copy(f"{lab.home(2)}/nodes.conf", lab.home(3))  # as with a cloned machine
        restart_third()
        await_reason(lab, 1, "own_id")
        lab.lose_folder(3)
        lab.start(3)
        lab.found()


def test_a_node_without_room_for_a_client_is_not_taken_for_one_with_another_password():
    with ReplicaSet() as lab, Connection(lab.address(3), WAIT_S) as client:
        await_reason(lab, 1, "init")
        client.call("CONFIG", "SET", "maxclients", 1)
        await_reason(lab, 1, "answer")
        assert "refuses AUTH" not in lab.log(1)


def test_a_node_is_ready_only_when_it_serves_and_all_three_have_joined():
    def is_ready(who):
        state = lab.state(who)
        assert state.get("sync_ready") != "1" or (state["replica_set_state"] in ("primary", "replica") and state["sync_set_size"] == "2"), state
        return state.get("sync_ready") == "1"

    with ReplicaSet() as lab:
        await_reason(lab, 1, "init")
        assert [lab.state(who)["sync_ready"] for who in (1, 2, 3)] == ["0"] * 3
        lab.ask(1, "CLUSTER", "INIT")
        wait_until(lambda: sum(map(is_ready, (1, 2, 3))) == 3, "all are ready", WAIT_S)

        primary, replica, lost = lab.settle()
        lost_id = lab.ask(lost, "CLUSTER", "MYID")
        lab.lose_folder(lost)
        lab.ask(primary, "CLUSTER", "FORGET", lost_id)
        wait_until(lambda: [len(lab.state(who).get("sync_members", "")) for who in (primary, replica)] == [len(lost_id)] * 2, "two are left", WAIT_S)
        primary, replica = lab.settle(primary, replica)
        assert not is_ready(primary) and not is_ready(replica)
        await_risks(lab, primary, "member_missing")
        lab.start(lost)
        wait_until(lambda: sum(map(is_ready, (1, 2, 3))) == 3, "all are ready again", WAIT_S)


def test_of_simultaneous_inits_exactly_one_founds_the_set():
    with ReplicaSet() as lab, contextlib.ExitStack() as stack:
        for who in 1, 2, 3:
            await_reason(lab, who, "init")
        clients = [stack.enter_context(Connection(lab.address(who), WAIT_S)) for who in (1, 2, 3)]
        for client in clients:
            client.send(("CLUSTER", "INIT"))
        replies = [client.receive() for client in clients]
        assert replies.count(b"OK") == 1, replies
        fill(lab)
        assert_whole(lab)


@pytest.mark.shapes("kernel")
def test_a_stranger_waits_until_the_set_lists_it_as_another_machine():
    with replica_set(count=4, lines={4: ("staging", (1, 2, 4))}) as lab:
        fill(lab)
        await_reason(lab, 4, "same_name")
        lab.lines[4] = NAME, (1, 2, 4)
        lab.kill(4)
        lab.start(4)
        await_reason(lab, 4, "same_list")
        assert [known_nodes(lab, who) for who in (1, 4)] == [3, 1]

        old_id = lab.ask(3, "CLUSTER", "MYID")
        lab.kill(3)
        for who in 1, 2:
            ask(lab, who, "CONFIG", "SET", "replica-set", " ".join(lab.line(4)))
        wait_until(lambda: lab.state(4).get("master_link_status") == "up", "the new machine follows", WAIT_S)
        lab.ask(lab.primary(1, 2), "CLUSTER", "FORGET", old_id)
        assert_whole(lab, 1, 2, 4)
        lab.start(3)
        wait_until(lambda: "lists other addresses" in lab.log(3), "the old machine stays out", WAIT_S)
        assert known_nodes(lab, lab.primary(1, 2, 4)) == 3


def copy_folder(lab, source, target):
    """The source keeps running, as under a snapshot of its volume."""
    lab.lose_folder(target)
    shutil.copytree(lab.home(source), lab.home(target))


def assert_start_refused(lab, who, why):
    before = pathlib.Path(lab.home(who), "nodes.conf").read_bytes()
    with pytest.raises(AssertionError, match=why):
        lab.start(who)
    assert pathlib.Path(lab.home(who), "nodes.conf").read_bytes() == before


@pytest.mark.shapes("kernel")
def test_a_copy_of_a_members_folder_does_not_act_as_that_member():
    with replica_set(*ALWAYS, count=6) as lab:
        primary, replica, other = fill(lab)
        copy_folder(lab, primary, 4)
        for line, why in ((("staging", (4, 5, 6)), f"the replica set '{NAME}'"),
                          (("staging", (1, 2, 3)), f"the replica set '{NAME}'"),
                          ((NAME, (4, 5, 6)), f"other addresses, such as {lab.endpoint(1)}"),
                          ((NAME, (1, 2, 3)), f"the member at {lab.endpoint(primary)}")):  # a cloned machine
            lab.lines[4] = line
            assert_start_refused(lab, 4, why)
        copy_folder(lab, replica, other)
        assert_start_refused(lab, other, f"the member at {lab.endpoint(replica)}")
        shutil.rmtree(lab.home(other))
        lab.start(other)
        assert_whole(lab)

        lab.kill_together(5, 6)
        os.remove(f"{lab.home(4)}/nodes.conf")
        lab.lines |= {who: ("staging", (4, 5, 6)) for who in (4, 5, 6)}
        lab.start(4, 5, 6)
        lab.found(at=4, members=(4, 5, 6))
        assert_whole(lab, 4, 5, 6)
        lab.ask(lab.primary(4, 5, 6), "FLUSHALL")
        assert_whole(lab)


@pytest.mark.shapes("kernel")
def test_members_move_with_their_folders_until_no_address_is_the_same():
    with replica_set(*ALWAYS, count=6) as lab:
        fill(lab)
        members = [1, 2, 3]
        for old, new in (1, 4), (2, 5), (3, 6):
            own_id = lab.ask(old, "CLUSTER", "MYID")
            lab.kill(old)
            copy_folder(lab, old, new)
            members[old - 1] = new
            lab.lines |= {who: (NAME, tuple(members)) for who in members}
            for who in set(members) - {new}:
                ask(lab, who, "CONFIG", "SET", "replica-set", " ".join(lab.line(who)))
                wait_until(lambda: ",".join(lab.line(who)) in pathlib.Path(lab.home(who), "nodes.conf").read_text(), "the list is saved")
            lab.start(new)
            assert_whole(lab, *members)
            assert lab.ask(new, "CLUSTER", "MYID") == own_id


class NamedSet(ReplicaSet):
    """Its lists have host names while uses_names is set."""
    uses_names = True

    def line(self, who):
        name, members = self.lines.get(who, (NAME, (1, 2, 3)))
        return [name, *(f"db{member}:{PORT}" for member in members)] if self.uses_names else super().line(who)


@pytest.mark.shapes("kernel")
def test_a_folder_follows_its_host_name_and_not_a_clone(tmp_path):
    hosts, own = Hosts(tmp_path), {}
    with NamedSet(*ALWAYS, count=4, own_options=lambda who: own.get(who, ())) as lab:
        lab.kill_together(1, 2, 3, 4)
        for who in 1, 2, 3:
            hosts.set(f"db{who}", lab.address(who)[0])
        lab.start(1, 2, 3)
        lab.found()
        fill(lab)
        copy_folder(lab, 3, 4)
        assert_start_refused(lab, 4, f"the member at db3:{PORT}")
        own[4] = ("--replica-set", "", "--cluster-enabled", "yes")
        assert_start_refused(lab, 4, f"the replica set '{NAME}'")

        for lab.uses_names in False, True:  # the same machine, with a list in other words
            lab.kill(3)
            lab.start(3)
            assert_whole(lab)
        lab.kill(3)
        own.clear()
        copy_folder(lab, 3, 4)
        hosts.set("db3", lab.address(4)[0])  # as when a container gets another address
        lab.start(4)
        assert_whole(lab, 1, 2, 4)


@contextlib.contextmanager
def named_set(folder, count):
    """Yields a set with its keys on the first three hosts, and the names. The other hosts run nothing."""
    hosts = Hosts(folder)
    with NamedSet(*ALWAYS, count=count) as lab:
        lab.lose_folder(*range(1, count + 1))
        for who in 1, 2, 3:
            hosts.set(f"db{who}", lab.address(who)[0])
        lab.start(1, 2, 3)
        lab.found()
        fill(lab)
        wait_until(lambda: all(len(re.findall(r"@\d+,db\d", pathlib.Path(lab.home(who), "nodes.conf").read_text())) == 3 for who in (1, 2, 3)),
                   "the members have saved each other's names", WAIT_S)
        yield lab, hosts


@pytest.mark.shapes("kernel")
def test_members_follow_their_names_when_all_addresses_change(tmp_path):
    """As when containers are recreated."""
    with named_set(tmp_path, 6) as (lab, hosts):
        lab.kill_together(1, 2, 3)
        for who in 1, 2, 3:
            os.rename(lab.home(who), lab.home(who + 3))
            hosts.set(f"db{who}", lab.address(who + 3)[0])
        lab.start(4, 5, 6)
        assert_whole(lab, 4, 5, 6)
        primary, replica, _ = lab.settle(4, 5, 6)
        assert lab.state(replica)["master_host"] == lab.address(primary)[0]  # clients need not know the names


@pytest.mark.long
@pytest.mark.shapes("kernel")
def test_a_member_that_returns_under_its_name_without_folder_and_address_replaces_itself(tmp_path):
    with named_set(tmp_path, 4) as (lab, hosts):
        primary, replica, lost = lab.settle()
        lab.lose_folder(lost)
        hosts.set(f"db{lost}", lab.address(4)[0])
        lab.start(4)
        assert_whole(lab, primary, replica, 4)
        wait_until(lambda: known_nodes(lab, primary) == 3, "the old ID is forgotten", WAIT_S)


@pytest.mark.long
@pytest.mark.shapes("kernel")
def test_members_follow_their_names_when_other_nodes_have_got_all_their_addresses(tmp_path):
    with named_set(tmp_path, 6) as (lab, hosts):
        lab.kill_together(1, 2, 3)
        for who in 1, 2, 3:
            os.rename(lab.home(who), lab.home(who + 3))
            hosts.set(f"db{who}", lab.address(who + 3)[0])
            lab.lines[who] = "mail", (1, 2, 3)
        lab.start(1, 2, 3)
        lab.start(4, 5, 6)
        assert_whole(lab, 4, 5, 6)


@pytest.mark.shapes("kernel")
def test_a_member_that_loads_is_not_taken_for_one_with_another_password():
    own = {}
    with replica_set(own_options=lambda who: own.get(who, ())) as lab:
        primary = lab.settle()[0]
        lab.ask(primary, "MSET", *(word for number in range(40) for word in (number, os.urandom(1024))))
        lab.ask(primary, "SAVE")
        lab.kill_together(1, 2, 3)
        before = {who: len(lab.log(who)) for who in (1, 2, 3)}
        own[primary] = "--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"
        lab.start(1, 2, 3, ready="Server initialized")
        wait_until(lambda: "DB loaded" in lab.log(primary)[before[primary]:], "the primary has loaded its file", WAIT_S)
        for who in 1, 2, 3:
            assert not re.findall(".*(?:refuses this|Refused|joining|bus_refusals).*", lab.log(who)[before[who]:])


class BothFamilies(Bridge):
    def options(self, who):
        return ["--ip", f"{self.address(who)[0]}/24", f"fd00:78::{10 + who}/64", "--port", str(PORT)]


def test_a_member_with_both_ip_versions_forgets_its_former_address():
    with replica_set(*ALWAYS, count=4, network=BothFamilies, lines={4: (NAME, (1, 2, 4))}) as lab:
        fill(lab)
        lab.kill(3)
        copy_folder(lab, 3, 4)
        lab.start(4)
        assert_whole(lab, 1, 2, 4)
        wait_until(lambda: re.search(rf"{lab.endpoint(4)}@\S+ myself", pathlib.Path(lab.home(4), "nodes.conf").read_text()),
                   "the node has saved its new address")


def test_a_set_is_renamed_by_removing_its_line_from_the_folders():
    with replica_set(*ALWAYS) as lab:
        fill(lab)
        lab.kill_together(1, 2, 3)
        for who in 1, 2, 3:
            file = pathlib.Path(lab.home(who), "nodes.conf")
            file.write_text(re.sub("vars replicaSet .*\n", "", file.read_text()))
            lab.lines[who] = "store", (1, 2, 3)
        lab.start(1, 2, 3)
        assert_whole(lab)
        assert "vars replicaSet store," in file.read_text()


@pytest.mark.parametrize("sender", [4, 5, 6])
def test_a_meet_from_another_cluster_with_the_same_password_changes_nothing(sender):
    """Node 4 has all slots and a high epoch. Node 5 has none, and would introduce it. Node 6 knows nobody yet."""
    def refused_frames():
        return int(fields(ask(lab, primary, "INFO", "everything"))["cluster_refused_unknown_sender"])

    def knows_its_members():
        return [known_nodes(lab, who) for who in (1, 2, 3)] == [3] * 3

    with ReplicaSet(count=6, own_options=lambda who: ("--replica-set", "", "--cluster-enabled", "yes") * (who > 3)) as lab:
        lab.ask(4, "CLUSTER", "SET-CONFIG-EPOCH", 100)
        lab.ask(4, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        lab.meet(4, 5)
        lab.found()
        primary = fill(lab)[0]
        wait_until(knows_its_members, "the replicas have heard of each other", WAIT_S)
        before = refused_frames()
        lab.ask(sender, "CLUSTER", "MEET", *lab.address(primary))
        wait_until(lambda: refused_frames() > before, "the MEET has arrived", WAIT_S)
        stays(knows_its_members, "the set knows only its members", 1)
        assert_whole(lab)


def test_a_refusal_on_the_bus_advises_no_command_that_a_set_lacks():
    stranger = ("--replica-set", "", "--cluster-enabled", "yes")
    with replica_set(count=4, own_options=lambda who: stranger * (who > 3)) as lab:
        with Connection(lab.address(4), WAIT_S) as client:
            client.call("CONFIG", "SET", "requirepass", "another")
            client.call("CLUSTER", "MEET", *lab.address(1))
        advice = "both need the same password and replica-set line"
        wait_until(lambda: f"If it is your node, {advice}" in lab.log(1), "1 logs the refusal", WAIT_S)
        wait_until(lambda: f"it refuses {lab.address(4)[0]}; {advice}" in lab.text(1, "INFO", "risks"), "the risk says so too", WAIT_S)
        assert "CLUSTER MEET" not in lab.log(1)


def test_a_member_sends_no_password_to_a_stranger_at_a_listed_address():
    own = {}
    with replica_set(own_options=lambda who: own.get(who, ())) as lab:
        primary, replica, other = lab.settle()
        lab.kill(other)
        lab.lose_folder(primary)
        own[primary] = ("--replica-set", "", "--requirepass", "another", "--unixsocket", "stranger.sock")
        lab.start(primary)
        with LocalConnection(f"{lab.home(primary)}/stranger.sock") as stranger:
            stranger.call("AUTH", "another")
            wait_until(lambda: f"addr={lab.address(replica)[0]}:".encode() in stranger.call("CLIENT", "LIST"), "the replica connects", WAIT_S)
            stays(lambda: stranger.call("ACL", "LOG") == [], "no login has failed", 3)


def test_two_sets_on_one_host_need_only_other_ports_and_folders(tmp_path):
    """Their lists have host names."""
    sets = {"shop": (7001, 7002, 7003), "mail": (7004, 7005, 7006)}
    nodes = []
    try:
        for name, ports in sets.items():
            for port in ports:
                (tmp_path / str(port)).mkdir()
                nodes.append(subprocess.Popen([f"{BUILD}/app/pollis", "--port", str(port), "--dir", tmp_path / str(port), "--logfile", "log",
                                               "--keeper-timeout", "0", "--replica-set", name, *(f"localhost:{each}" for each in ports)]))

        def call(port, *words):
            with Connection(("127.0.0.1", port), WAIT_S) as client:
                return client.call(*words)

        for name, ports in sets.items():
            for port, words in ((ports[0], ("CLUSTER", "INIT")), (ports[0], ("SET", "name", name))):
                wait_until(lambda: call(port, *words), f"{name} takes {words}", WAIT_S, tolerate=(Down, Refusal))
        for name, ports in sets.items():
            for port in ports:
                assert wait_until(lambda: call(port, "GET", "name"), f"{port} serves", WAIT_S, tolerate=(Down, Refusal)) == name.encode()
    finally:
        for node in nodes:
            node.send_signal(signal.SIGKILL)
            node.wait()


# ---- settings and tools ----

def test_settings_that_contradict_the_line_are_refused_at_start():
    for options, why in ((f"--replica-set {LINE} --cluster-enabled no", "remove cluster-enabled no"),
                         (f"--sync-replication no --replica-set {LINE}", "remove sync-replication no"),
                         (f"--replica-set {LINE} --replicaof 127.0.0.1 7009", "remove replicaof"),
                         ("--replica-set shop 127.0.0.1:7001 127.0.0.1:7002", "three addresses")):
        done = subprocess.run([f"{BUILD}/app/pollis", *options.split()], text=True, capture_output=True, timeout=60, check=False)
        assert done.returncode == 1 and why in done.stdout + done.stderr, done


def test_the_folder_of_a_cluster_with_several_shards_is_refused(tmp_path):
    """The node would serve the keys of the other shard as missing."""
    (tmp_path / "nodes.conf").write_text(f"{'a' * 40} 127.0.0.1:7001@17001 myself,master - 0 0 1 connected 0-8000\n"
                                         f"{'b' * 40} 127.0.0.1:7002@17002 master - 0 0 2 connected 8001-16383\n"
                                         "vars currentEpoch 2 lastVoteEpoch 0\n")
    done = subprocess.run([f"{BUILD}/app/pollis", "--port", "7001", "--dir", tmp_path, "--replica-set", *LINE.split()],
                          text=True, capture_output=True, timeout=60, check=False)
    assert done.returncode == 1 and "has 2 shards" in done.stdout + done.stderr, done


def test_config_set_changes_only_the_addresses():
    with ReplicaSet(count=1) as lab:
        for name, value, why in (("replica-set", "", "only the addresses"), ("replica-set", LINE.replace("shop", "other"), "only the addresses"),
                                 ("sync-replication", "no", "synchronously"), ("cluster-shard-timeout", 0, "shard timeout"),
                                 ("replica-read-only", "no", "would lose"), ("cluster-replica-no-failover", "yes", "all three")):
            with pytest.raises(Refusal, match=why):
                lab.ask(1, "CONFIG", "SET", name, value)
        lab.ask(1, "CONFIG", "SET", "replica-set", LINE, "cluster-shard-timeout", 100)
        assert lab.state(1)["replica_set_member2"] == "127.0.0.1:7003"


def test_pollis_status_and_pollis_backup_understand_a_set(tmp_path):
    backup = "pollis_backup/pollis-backup"
    with ReplicaSet(*ALWAYS, "--maxmemory", "32mb") as lab:
        await_risks(lab, 1, "not_joined")
        status, text = tool(lab, backup, "save", lab.endpoint(1), f"{tmp_path}/early")
        assert status != 0 and "has not joined" in text
        lab.found()
        primary, replica, other = fill(lab)
        await_risks(lab, replica)
        lab.ask(other, "CONFIG", "SET", "replica-set", LINE)
        await_risks(lab, replica, "lists_differ")

        lab.ask(primary, "COPY", "a", "far", "DB", 9)
        status, text = tool(lab, backup, "save", lab.endpoint(replica), f"{tmp_path}/set")
        assert status == 0 and lab.state(replica)["sync_full"] == "0", text
        lab.ask(primary, "FLUSHALL")
        status, text = tool(lab, backup, "restore", lab.endpoint(replica), f"{tmp_path}/set")
        assert status == 0, text
        assert {"db0", "db9"} <= fields(lab.ask(primary, "INFO", "keyspace")).keys()
        assert lab.ask(primary, "MGET", *KEYS) == list(KEYS.values())
