"""A port that is reset, hangs, is slow or is removed: tests/lab/faulty_port.c plays the card.

With redis-server the kernel's driver restarts the card, and keys and connections stay.
"""
import os
import signal

import pytest

from lab import BUILD, NODE_IP, PORT, Cluster, Connection, Node, check, run, stays, wait_until

KEYS = 1000


class Card:
    def __init__(self, folder):
        self.folder = folder
        self.prefix = ["env", f"LD_PRELOAD={BUILD}/tests/faulty_port.so",
                       f"POLLIS_PORT_FAULTS={folder}"]

    def set(self, *faults):
        for fault in faults:
            (self.folder / fault).touch()

    def clear(self, fault):
        (self.folder / fault).unlink()

    def strike(self, event):
        self.set(event)
        wait_until(lambda: not (self.folder / event).exists(), f"the card has played '{event}'")


@pytest.fixture
def card(tmp_path):
    check(os.path.exists(f"{BUILD}/tests/faulty_port.so"), "tests/faulty_port.so is built")
    return Card(tmp_path)


def fill(address):
    with Connection(address, 20) as connection:
        connection.send(*(("SET", f"{{b}}{n}", n) for n in range(KEYS)))
        check(all(connection.receive() == b"OK" for _ in range(KEYS)), "all keys are written")


def shard_with_voters(lab, replica="r3"):
    """Node 1 has the slot of {b}, its keys and a replica; r1 and r2 vote."""
    lab.create(1, "r1", "r2")
    lab.ask(replica, "CLUSTER", "MEET", *lab.address(1))
    primary = lab.cli(1, "CLUSTER", "MYID")
    wait_until(lambda: lab.cli(replica, "CLUSTER", "REPLICATE", primary) == "OK", "it replicates")
    wait_until(lambda: all("slave" in lab.flags(who, replica) for who in (1, "r1", "r2")),
               "all know the replica")
    fill(lab.address(1))
    wait_until(lambda: lab.ask(replica, "DBSIZE") == KEYS, "the replica has all keys")


@pytest.mark.shapes("three", "queues")
def test_resets_keep_keys_and_connections(card):
    value = os.urandom(300_000)
    with Node(prefix_command=card.prefix) as node, Connection((NODE_IP, PORT), 20) as client:
        fill((NODE_IP, PORT))
        client.call("SET", "long", value)
        for restarts in range(1, 21):
            client.send(*[("GET", "long"), ("INCR", "n")] * 3)  # under way during the reset
            card.strike("reset")
            replies = [client.receive() for _ in range(6)]
            check(replies[::2] == [value] * 3 and replies[-1] == 3 * restarts, "replies are whole")
            wait_until(lambda: node.dpdk()["port_restarts"] == restarts, "the port is restarted")
        check(client.call("DBSIZE") == KEYS + 2, "no key is lost")
        wait_until(lambda: node.dpdk()["data_mbufs_in_use"] < 3000, "no packet buffer is lost")


def test_a_reset_may_change_the_address(card):
    with Node(prefix_command=card.prefix) as node, Connection((NODE_IP, PORT), 20) as client:
        def neighbour():
            node.cli("PING")
            return run("ip", "neighbour", "show", NODE_IP).stdout.split()[4]

        check(client.call("INCR", "n") == 1, "the first INCR")
        before = neighbour()
        card.set("new-mac")
        card.strike("reset")
        wait_until(lambda: neighbour() != before, "the node has its new address")
        check(client.call("INCR", "n") == 2, "the connection goes on")


def test_a_hung_transmit_queue_is_restarted(card):
    card.set("card")
    node = Node("--idle-mode", "busy", prefix_command=card.prefix)  # a card wakes no lcore
    with node, Connection((NODE_IP, PORT), 40) as client:
        client.send(("BLPOP", "nothing", 3))  # its reply finds the queue hung
        wait_until(lambda: b"blocked_clients:1" in node.cli("INFO", "clients"), "the client waits")
        card.strike("hang")
        check(client.receive() == [] and client.call("PING") == b"PONG", "the client goes on")
        check("has a stalled transmit queue" in node.log(), node.log)


class OneFaultyCard(Cluster):
    """Only node 1 runs with prefix_command."""

    def command(self, who):
        return super().command(who)[0 if who == 1 else len(self.prefix_command):]


@pytest.mark.parametrize("replica, resets", [
    ("r3", 1),
    pytest.param("r3", 20, marks=pytest.mark.long),
    pytest.param(2, 20, marks=pytest.mark.long),
], ids=["once", "stock", "pollis"])
def test_a_reset_of_a_primary_leaves_its_replica_whole(card, replica, resets):
    ours = 2 if replica == 2 else 1
    with OneFaultyCard(ours, stock=4 - ours, options=["--cluster-node-timeout", "5000"],
                       prefix_command=card.prefix) as lab:
        shard_with_voters(lab, replica)
        for n in range(1, resets + 1):
            card.strike("reset")
            check(lab.ask(1, "SET", f"{{b}}after{n}", 1) == b"OK", "the primary takes writes")
            wait_until(lambda: lab.ask(replica, "DBSIZE") == KEYS + n, "the replica has every key")
        check(lab.log(1).count("Port 0 was restarted") == resets, lab.log(1))
        check("sync_full:1\n" in lab.cli(1, "INFO", "stats"), "there was no second full sync")


def test_a_port_that_stays_down_is_replaced_and_comes_back(card):
    with Cluster(1, stock=3, prefix_command=card.prefix) as lab:
        shard_with_voters(lab)
        card.set("broken")
        card.strike("reset")
        wait_until(lambda: lab.ask("r3", "ROLE")[0] == b"master", "the replica takes over")
        card.clear("broken")
        wait_until(lambda: "Port 0 was restarted" in lab.log(1), "the port is restarted")
        wait_until(lambda: "master_link_status:up" in lab.cli(1, "INFO"), "the node follows")
        check(lab.ask(1, "DBSIZE") == lab.ask("r3", "DBSIZE") == KEYS, "no key is lost")


def test_a_blocked_driver_call_does_not_stop_heartbeats(card):
    with Cluster(1, stock=2, options=["--cluster-node-timeout", "1000"],
                 prefix_command=card.prefix) as lab:
        lab.create()
        card.set("slow")
        wait_until((card.folder / "blocked").exists, "the node waits in the driver")
        stays(lambda: not lab.flags("r1", 1) & {"fail", "fail?"}, "the node is not suspected", 3)


@pytest.mark.parametrize("faults", [
    ("remove",), pytest.param(("broken", "reset"), marks=pytest.mark.long),
], ids=["removed", "never_restarted"])
def test_a_node_without_a_port_saves_its_keys_and_ends(card, tmp_path, faults):
    with Node("--dir", str(tmp_path), prefix_command=card.prefix) as node:
        fill((NODE_IP, PORT))
        card.set(*faults)
        check(node.process.wait(90) == 1, node.log)
        node.start()
        wait_until(lambda: node.cli("DBSIZE") == b"%d\n" % KEYS, "the keys are loaded")


def test_a_node_ends_in_order_while_its_port_is_down(card, tmp_path):
    with Node("--dir", str(tmp_path), "--save", "3600 1", prefix_command=card.prefix) as node:
        fill((NODE_IP, PORT))
        card.set("broken")
        card.strike("reset")
        wait_until(lambda: "Retrying" in node.log(), "the restart has failed")
        node.kill(signal.SIGTERM)
        check(node.process.returncode == 0 and (tmp_path / "dump.rdb").exists(), node.log)
