"""A replica set obeys the directives by which a replica instructs Sentinel."""
import pytest

from lab import Down, Refusal, wait_until
from lab.network import Hosts
from lab.replica_set import NAME, PASSWORD
from lab.sentinels import SentinelSet, StockSentinels
from lab.sync_shard import WAIT_S


def await_rows(lab, field, expected):
    """Every sentinel lists the replicas with these values. Valkey's read INFO every 10 s."""
    def seen():
        return [sorted(row[field] for row in lab.rows(who, "REPLICAS")) for who in lab.members]

    wait_until(lambda: seen() == 3 * [sorted(expected)], lambda: f"{field} is {expected}: {seen()}", WAIT_S, every=0.1, tolerate=(Down,))


def order_failover(lab, who):
    with lab.connect_sentinel(who) as operator:
        operator.send(["AUTH", "default", PASSWORD], ["SENTINEL", "FAILOVER", NAME])
        operator.receive()
        return operator.receive()


def check_priorities(lab, primary, distant, near):
    """Returns after near has become the primary."""
    lab.ask(near, "CONFIG", "SET", "replica-priority", 0)
    lab.ask(distant, "CONFIG", "SET", "replica-priority", 0)
    await_rows(lab, "slave-priority", ["0", "0"])
    assert order_failover(lab, distant).kind == "NOGOODSLAVE"
    lab.ask(distant, "CONFIG", "SET", "replica-priority", 100)
    lab.ask(near, "CONFIG", "SET", "replica-priority", 10)
    await_rows(lab, "slave-priority", ["10", "100"])
    lab.ask(distant, "CONFIG", "SET", "replica-announced", "no")
    await_rows(lab, "slave-priority", ["10"])
    assert order_failover(lab, distant) == b"OK"
    assert wait_until(lambda: {lab.named(distant)} - {primary}, "the primary changes", WAIT_S, tolerate=(Down,)) == {near}


@pytest.mark.long
def test_valkeys_sentinels_obey_the_priority_and_hide_a_replica():
    with StockSentinels(down_after_ms=30000) as lab:
        check_priorities(lab, lab.ready(), "r2", "r3")


@pytest.mark.shapes("kernel")
def test_a_set_does_the_same_and_a_member_with_priority_0_does_not_stay_its_primary():
    def await_primary(who):
        wait_until(lambda: lab.state(who).get("replica_set_state") == "primary", f"{who} is the primary", WAIT_S)

    with SentinelSet() as lab:
        primary, *replicas = lab.settle()
        distant, near = sorted(replicas, key=lambda who: lab.ask(who, "CLUSTER", "MYID"))  # the lower ID wins a tie
        check_priorities(lab, primary, distant, near)

        wait_until(lambda: lab.ask(distant, "CONFIG", "SET", "replica-priority", 0, "replica-announced", "yes"), "it is set", tolerate=(Down,))
        lab.settle()
        await_rows(lab, "slave-priority", ["0", "100"])
        lab.kill(near)
        await_primary(primary)  # even if the other one was ahead, and had to win first
        lab.settle(primary, distant)
        wait_until(lambda: lab.ask(distant, "CLUSTER", "FAILOVER"), "the operator insists", WAIT_S, tolerate=(Down, Refusal))
        wait_until(lambda: "this node has the better priority" in lab.log(primary), "the other one takes over again", WAIT_S)
        await_primary(primary)


@pytest.mark.shapes("kernel")
def test_clients_get_the_address_that_a_replica_announces(tmp_path):
    hosts = Hosts(tmp_path)
    with SentinelSet() as lab:
        _, replica, other = lab.settle()
        hosts.set("outside.example", lab.address(replica)[0])
        lab.ask(replica, "CONFIG", "SET", "replica-announce-ip", "outside.example", "replica-announce-port", 7000)
        await_rows(lab, "name", ["outside.example:7000", lab.endpoint(other)])
        with pytest.raises(Refusal, match="45 characters: use cluster-announce-hostname"):
            lab.ask(replica, "CONFIG", "SET", "replica-announce-ip", 46 * "a")
