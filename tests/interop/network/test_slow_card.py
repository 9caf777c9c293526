"""A crashed node is restarted at once, and its card needs seconds to start.

The kernel refuses connections while redis-server restarts. Nothing answers while a card does.
"""
import errno
import signal
import socket
import time

import pytest

from lab import Down, Processes, Refusal, keeper, stays, wait_until
from lab.client_programs import python_program
from lab.process import freeze
from lab.quick_election import KEY, NEVER, THIRDS, await_calm, role
from lab.slow_card import slow_card

CLIENTS_S = 5  # for which the keeper refuses clients
HALVES = {1: (0, 8191), 2: (8192, 16383)}
WHOLE = {1: (0, 16383)}
SYNC = ("--sync-replication", "yes")


def form(lab, ranges, replicas):
    lab.form(ranges, dict.fromkeys(replicas, 1))
    await_calm(lab, 1, replicas)


def is_refused(address):
    with socket.socket() as s:
        s.settimeout(2)
        return s.connect_ex(address) == errno.ECONNREFUSED


def seconds_of_keeper(card, is_card=True):
    old, began = card.lab.processes[1].pid, time.monotonic()
    card.restart(is_card)
    wait_until(lambda: not keeper.keepers_of(old), "the keeper leaves")
    return time.monotonic() - began


@pytest.mark.long
def test_clients_move_to_the_successor_before_the_card_restarts():
    def writes_again():
        before = processes.log(client).count("\n")
        wait_until(lambda: processes.log(client).count("\n") > before + 1, "redis-py writes")

    with slow_card(4, *NEVER) as card, Processes() as processes:
        lab = card.lab
        form(lab, THIRDS, [4])
        client = processes.start("client", [*python_program("gaps.py"), *lab.address(2), KEY])
        writes_again()
        freeze(client)  # so it learns of the crash late
        card.restart()
        wait_until(lambda: "the keeper of the previous node" in card.log(), "the new node waits")
        assert is_refused(lab.address(1))
        client.send_signal(signal.SIGCONT)
        writes_again()
        wait_until(card.is_starting, "the card starts")
        writes_again()
        card.start()
        card.connect()
        wait_until(lambda: role(lab, 1) == b"slave" and lab.ask(1, "DBSIZE") == 1,
                   "the node returns as a replica", 60, tolerate=(Down, Refusal))


@pytest.mark.parametrize("count, ranges, replicas, options", [
    pytest.param(4, THIRDS, [4], (), id="three shards"),
    pytest.param(3, WHOLE, [2, 3], SYNC, id="three synchronous members", marks=pytest.mark.long),
    pytest.param(3, HALVES, [3], (*SYNC, "--min-sync-replicas", "0"), id="an arbiter", marks=pytest.mark.long)])
def test_the_keeper_stays_if_a_replica_takes_over(count, ranges, replicas, options):
    with slow_card(count, *NEVER, *options) as card:
        form(card.lab, ranges, replicas)
        assert seconds_of_keeper(card) >= CLIENTS_S
        wait_until(lambda: any(card.lab.cli(who, "INCR", KEY) == "1" for who in replicas),
                   "a replica takes writes without the node")


@pytest.mark.long
@pytest.mark.parametrize("count, stock, ranges, replicas, options", [
    pytest.param(3, 0, THIRDS, [], (), id="no replica"),
    pytest.param(3, 1, THIRDS, ["r1"], (), id="a stock replica"),
    pytest.param(3, 0, HALVES, [3], (), id="two shards"),
    pytest.param(4, 0, THIRDS, [4], ("--cluster-replica-no-failover", "yes"), id="no failover"),
    pytest.param(4, 0, THIRDS, [4], SYNC, id="the winner would lack a synchronous replica"),
    pytest.param(3, 0, WHOLE, [2, 3], (*SYNC, "--min-sync-replicas", "2"), id="it would lack the second")])
def test_a_node_that_its_shard_needs_restarts_at_once(count, stock, ranges, replicas, options):
    with slow_card(count, *options, stock=stock) as card:
        card.lab.form(ranges, dict.fromkeys(replicas, 1))
        stays(lambda: card.lab.alive(1), "the node has judged its shard", 1)
        assert seconds_of_keeper(card) < CLIENTS_S


@pytest.mark.long
def test_a_node_on_a_virtual_port_restarts_at_once():
    with slow_card(4, *NEVER, is_card=False) as card:
        form(card.lab, THIRDS, [4])
        assert seconds_of_keeper(card, is_card=False) < CLIENTS_S
