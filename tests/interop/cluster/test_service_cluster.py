"""The slot map names each shard's service address, which follows that shard's primary."""
import contextlib
import pathlib
import signal
import time

import pytest

from lab import Connection, Down, Refusal, fields, stays, wait_until
from lab.background import Repeating, running
from lab.chaos.address_faults import Switch
from lab.counter import go_on
from lab.imports import as_dict
from lab.service_address import FAULTS
from lab.service_cluster import PAIR, TAG, TAG_SLOT, MapWriter, ServiceCluster, service_of
from lab.sync_shard import WAIT_S

MODES = pytest.mark.parametrize("sync", (False, True), ids=("async", "sync"))
SERVICES = [service_of(shard) for shard in range(3)]
TIMEOUT_MS = 1000


def refusal_at(address, *command):
    with Connection(address) as connection, pytest.raises(Refusal) as caught:
        connection.call(*command)
    return str(caught.value)


def named_nodes(lab, who):
    """The own addresses of the nodes that have a service address in CLUSTER NODES, and in CLUSTER SHARDS."""
    rows = [line.split()[1].partition(",") for line in lab.text(who, "CLUSTER", "NODES").splitlines()]
    nodes = [as_dict(node) for shard in lab.ask(who, "CLUSTER", "SHARDS") for node in as_dict(shard)["nodes"]]
    return ({own.partition(":")[0]: host for own, _, host in rows if host},
            {node["ip"]: node["endpoint"] for node in nodes if node["ip"] != node["endpoint"]})


def test_all_nodes_give_one_map_if_only_some_shards_have_an_address():
    with ServiceCluster(named=[0]) as lab:
        lab.await_map(SERVICES[0], lab.address(3), lab.address(4))
        for who in (2, 3, 4):
            assert refusal_at(lab.address(who), "SET", TAG, 1) == "MOVED {} {}:{}".format(TAG_SLOT, *SERVICES[0])
            assert named_nodes(lab, who) == 2 * ({lab.address(1)[0]: SERVICES[0][0]},)
        assert lab.ask(3, "CLUSTER", "SLOTS")[0][3][0].decode() == lab.address(2)[0]
        assert lab.state(2)["master_host"] == lab.address(1)[0]
        assert lab.state(1)["service_address_in_map"] == "1"

        lab.ask(3, "CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname")
        assert lab.map(3)[0] == SERVICES[0]
        lab.ask(3, "CONFIG", "SET", "cluster-preferred-endpoint-type", "ip")
        lab.ask(3, "CLUSTER", "SAVECONFIG")
        with open(lab.path(3, "nodes.conf"), encoding="ascii") as file:
            assert SERVICES[0][0] not in file.read()
        lab.recover("kill", 3)
        lab.await_map(SERVICES[0], lab.address(3), lab.address(4))

        for who in lab.members:
            lab.ask(who, "CONFIG", "SET", "service-address", "")
        lab.await_map(lab.address(1), lab.address(3), lab.address(4))


@MODES
@pytest.mark.parametrize("how", [pytest.param(how, marks=() if how == "freeze" else pytest.mark.long) for how in FAULTS[:3]])
def test_a_failover_ends_the_connections_and_leaves_the_map(sync, how):
    with ServiceCluster(sync=sync, timeout_ms=TIMEOUT_MS) as lab:
        holder, *replicas = lab.roles()
        voter = lab.layout[1][0]
        lab.await_map(*SERVICES)
        with lab.waiting() as waiting, lab.fault(how, holder):
            waiting.await_end()
            winner = lab.await_holder(*replicas)
            assert lab.serving() == winner
            wait_until(lambda: not lab.nodes(voter)[lab.endpoint(holder)][3], "the voter knows the winner")
            assert lab.map(voter) == SERVICES
            for named in named_nodes(lab, voter):
                assert [own for own, host in named.items() if host == SERVICES[0][0]] == [lab.address(winner)[0]]
        assert lab.roles()[0] == lab.serving()


@MODES
@pytest.mark.shapes("three")
@pytest.mark.parametrize("count", (2, pytest.param(20, marks=pytest.mark.long)))
def test_handovers_answer_each_request_and_apply_none_twice(sync, count):
    with ServiceCluster("--maxclients", "200", sync=sync) as lab:
        writers = [MapWriter(SERVICES[0], f"{TAG}{n}", depth=1 + n % 2 * 7) for n in range(20)]
        with running(*writers):
            for _ in range(count):
                holder, heir, *_ = lab.roles()
                go_on(writers)
                told = [len(writer.redirections) for writer in writers]
                lab.ask(heir, "CLUSTER", "FAILOVER")
                lab.await_holder(heir)
                go_on(writers)
                assert {writer.redirections[at] for writer, at in zip(writers, told)} == {f"MOVED {TAG_SLOT} {lab.endpoint(heir)}"}
                assert {writer.address for writer in writers} == {SERVICES[0]}
        assert [int(lab.ask(heir, "GET", writer.key)) for writer in writers] == [writer.value for writer in writers]


@MODES
def test_a_planned_stop_answers_each_request(sync):
    with ServiceCluster("--shutdown-on-sigterm", "failover", sync=sync) as lab:
        holder, *replicas = lab.roles()
        writers = [MapWriter(SERVICES[0], f"{TAG}{n}") for n in range(5)]
        with running(*writers):
            go_on(writers)
            lab.kill(holder, signal.SIGTERM)
            lab.await_holder(*replicas)
            go_on(writers)
        assert all(writer.redirections and writer.address == SERVICES[0] for writer in writers)


def test_a_handover_closes_a_connection_with_its_last_moved():
    """A library would otherwise send its next request there, just before the reset. An operator's pause delays no MOVED."""
    with ServiceCluster() as lab, Connection(SERVICES[0]) as client, Connection(SERVICES[0]) as in_multi:
        in_multi.call("MULTI")
        in_multi.call("INCR", TAG)
        lab.ask(1, "CLIENT", "PAUSE", 60000, "WRITE")
        client.send(("EVAL", "return redis.call('INCR', KEYS[1])", 1, TAG), *2 * [("INCR", TAG)])
        in_multi.send(("EXEC",))
        lab.ask(2, "CLUSTER", "FAILOVER")
        assert [str(each.receive()) for each in (in_multi, *3 * [client])] == 4 * [f"MOVED {TAG_SLOT} {lab.endpoint(2)}"]
        with pytest.raises(Down):
            client.receive()
        assert lab.serving() == 2


def test_requests_that_keep_coming_cost_the_held_ones_no_reply():
    """The client sends without waiting. Only what it sends after the last MOVED can lack a reply."""
    def send():
        with contextlib.suppress(Down):
            client.send(("INCR", TAG))

    with ServiceCluster() as lab:
        for _ in range(4):
            holder, heir = lab.roles()
            lab.ask(holder, "CLIENT", "PAUSE", 60000, "WRITE")
            with Connection(SERVICES[0]) as client, running(Repeating(send, 0.0001)):
                wait_until(lambda: fields(lab.ask(holder, "INFO", "clients"))["blocked_clients"] == "1", "a request is held")
                lab.ask(heir, "CLUSTER", "FAILOVER")
                assert str(client.receive()) == f"MOVED {TAG_SLOT} {lab.endpoint(heir)}"
            lab.ask(holder, "CLIENT", "UNPAUSE")


@MODES
@pytest.mark.parametrize("form", (pytest.param("FORCE", marks=pytest.mark.long), "TAKEOVER"))
def test_one_node_holds_the_address_after_a_forced_failover(sync, form):
    """The two are apart at first, so that each may take itself for the holder."""
    with ServiceCluster(sync=sync, network=Switch) as lab:
        holder, heir, *_ = lab.roles()
        lab.network.cut(pair for who in lab.everybody() for pair in ((who, holder), (holder, who)))
        lab.ask(heir, "CLUSTER", "FAILOVER", form)
        lab.await_holder(heir)
        lab.network.heal()
        wait_until(lambda: lab.state(holder)["role"] == "slave", "the two have contact", WAIT_S)
        contact = time.monotonic()
        assert lab.await_holder(*lab.members) == heir
        wait_until(lambda: lab.serving() == heir, "clients reach the winner")
        print(f"one holder after {time.monotonic() - contact:.3f} s")
        assert "risk_detail_service_address_conflict" not in fields(lab.ask(holder, "INFO", "risks"))


def test_without_a_lease_the_map_names_the_nodes():
    with ServiceCluster(layout=(*PAIR[:2], (4, 5)), empty=1) as lab:
        stays(lambda: lab.map(3) == [lab.address(1), lab.address(3)], "two shards have no lease", 0.5)
        assert lab.state(1)["service_address_in_map"] == "0"
        assert lab.serving() == 1

        lab.give_slot(16383, 3, 4)
        lab.await_map(*SERVICES)
        for who in lab.members:
            lab.ask(who, "CONFIG", "SET", "cluster-self-fencing", "no")
        lab.await_map(lab.address(1), *SERVICES[1:])


def test_an_announced_host_name_needs_a_name_for_the_address():
    with ServiceCluster(named=[]) as lab:
        for who in lab.everybody():
            lab.ask(who, "CONFIG", "SET", "cluster-announce-hostname", f"n{who}.test", "cluster-preferred-endpoint-type", "hostname")
        with pytest.raises(Refusal, match="add a host name"):
            lab.ask(1, "CONFIG", "SET", "service-address", SERVICES[0][0])
        for name in ("a.test", "b.test"):
            for who in lab.members:
                lab.ask(who, "CONFIG", "SET", "service-address", f"{SERVICES[0][0]} {name}")
            lab.await_map(*((host, SERVICES[0][1]) for host in (name, "n3.test", "n4.test")))
        assert lab.state(1)["service_address_takeovers"] == "1"
        assert as_dict(lab.ask(3, "CLUSTER", "SLOTS")[0][2][3]) == {"ip": SERVICES[0][0]}
        assert refusal_at(lab.address(3), "GET", TAG) == f"MOVED {TAG_SLOT} b.test:{SERVICES[0][1]}"

        lab.roles()
        with Connection(SERVICES[0]) as client:
            lab.ask(1, "CLIENT", "PAUSE", 300, "WRITE")
            lab.ask(2, "CLUSTER", "FAILOVER")
            client.send(("INCR", TAG))
            assert str(client.receive()) == f"MOVED {TAG_SLOT} n2.test:{SERVICES[0][1]}"


def test_two_shards_do_not_share_an_address():
    with ServiceCluster(named=[0]) as lab:
        lab.await_map(SERVICES[0], lab.address(3), lab.address(4))
        with lab.fault("freeze", 1):  # nobody answers the probes
            lab.ask(3, "CONFIG", "SET", "service-address", SERVICES[0][0])
            wait_until(lambda: lab.state(3)["service_address_state"] == "probing", "the second shard probes")
            stays(lambda: not lab.holds(3), "it leaves the address to the first", 2)
        wait_until(lambda: "risk_detail_service_address_conflict" in fields(lab.ask(3, "INFO", "risks")), "it names the conflict", WAIT_S)
        assert lab.map(4) == [SERVICES[0], lab.address(3), lab.address(4)]


def test_a_replica_that_changes_its_shard_serves_the_new_address():
    with ServiceCluster() as lab:
        lab.replicate(3, 2)
        wait_until(lambda: lab.state(2).get("service_address") == SERVICES[1][0], "it learns the address", WAIT_S)
        wait_until(lambda: "risk_detail_service_address_differs" in fields(lab.ask(3, "INFO", "risks")), "its directive is a risk", WAIT_S)
        wait_until(lambda: lab.state(2)["master_link_status"] == "up", "it is in sync", WAIT_S)
        lab.ask_to_take_over(2, 3, 1, 4)
        lab.await_holder(2)
        lab.await_map(*SERVICES)
        assert lab.serving() == 1
        with Connection(SERVICES[1]) as client:
            assert client.call("CLUSTER", "MYID") == lab.ask(2, "CLUSTER", "MYID")


def test_a_replica_that_is_reset_forgets_the_address():
    with ServiceCluster() as lab:
        lab.ask(2, "CLUSTER", "RESET", "SOFT")
        wait_until(lambda: lab.state(2)["service_address_state"] == "unused", "it forgets the address")
        stays(lambda: not lab.holds(2) and lab.serving() == 1, "the shard keeps it", 1.5)


def test_a_stock_winner_is_named_by_its_own_address():
    with ServiceCluster(layout=(*PAIR, ("r1",)), named=[0, 1, 2], empty=1, version="valkey-9.1") as lab:
        lab.await_map(*SERVICES)
        assert lab.map("r1") == [lab.address(who) for who in (1, 3, 4)]
        out = lab.tool("redis-cli", "--cluster", "reshard", "{}:{}".format(*SERVICES[1]), "--cluster-yes", "--cluster-slots", "2",
                       "--cluster-from", lab.text(3, "CLUSTER", "MYID"), "--cluster-to", lab.text(1, "CLUSTER", "MYID"))
        assert out.count("Moving slot") == 4, out
        wait_until(lambda: "[OK] All nodes agree" in lab.tool("redis-cli", "--cluster", "check", lab.endpoint(1)), "the nodes agree")

        lab.replicate(1, "r1")
        wait_until(lambda: lab.state("r1")["master_link_status"] == "up", "the stock replica is in sync", WAIT_S)
        writers = [MapWriter(SERVICES[0], f"{TAG}{n}") for n in range(3)]
        with running(*writers):
            go_on(writers)
            lab.ask_to_take_over("r1", 1, 3, 4)
            lab.await_map(lab.address("r1"), *SERVICES[1:])
            go_on(writers)
        wait_until(lambda: lab.state(2).get("master_host") == lab.address("r1")[0] and lab.state(2)["master_link_status"] == "up",
                   "the sibling follows", WAIT_S)
        lab.ask_to_take_over(2, "r1", 3, 4)
        lab.await_map(*SERVICES)
        assert lab.serving() == 2
        assert "extension" not in lab.log("r1").lower()


def test_the_control_lcore_sleeps_with_and_without_an_address():
    def sleeps(who):
        pid = lab.processes[who].pid
        return int(pathlib.Path(f"/proc/{pid}/task/{pid}/status").read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0])

    with ServiceCluster(named=[0]) as lab:
        before = {who: sleeps(who) for who in lab.everybody()}
        wait_until(lambda: all(sleeps(who) > count + 50 for who, count in before.items()), "each has slept many times", WAIT_S)
