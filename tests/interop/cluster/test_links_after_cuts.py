"""Links between nodes keep trying during a cut, and a shard is ready only while its members answer.

scripts/bench cuts measures the times.
"""
import re
import time

import pytest

from lab import PORT, SLOTS, Cluster, Routers, run, wait_until
from lab.cuts import OLD_KERNEL, firewall
from lab.silent_host import ONE, watched
from lab.sync_shard import state

LONG_TIMEOUT = ("--cluster-node-timeout", "300000", "--repl-timeout", "300")
PACKETS = 5  # with the usual backoff, so many after the first 4 s take more than a minute


def check_that_links_keep_trying(**arguments):
    def counts():
        return [int(count) for count in re.findall(r"packets (\d+)", run("nft", "list", "ruleset").stdout)]

    with Cluster(2, options=[*LONG_TIMEOUT, "--cluster-ping-interval", "100"], network=Routers, **arguments) as lab:
        lab.form({1: (0, SLOTS - 1)}, {2: 1})
        primary, replica = lab.address(1)[0], lab.address(2)[0]
        links = (f"{primary} tcp dport {PORT + 10000}", f"{replica} tcp dport {PORT + 10000}",
                 f"{primary} tcp sport {PORT}", f"{replica} tcp dport {PORT}")
        with firewall(*(f"ip saddr {link} counter" for link in links), "drop"):
            lab.ask(1, "SET", "key", "value")
            time.sleep(4)
            before = counts()
            wait_until(lambda: all(now >= then + PACKETS for now, then in zip(counts(), before)),
                       lambda: f"each link is tried again and again: {before}, {counts()}", every=0.5)
        wait_until(lambda: lab.ask(2, "DBSIZE") == 1, "the write arrives")


@pytest.mark.shapes("kernel")
def test_the_bus_and_replication_keep_trying_during_a_cut():
    check_that_links_keep_trying()


def test_they_also_do_on_a_kernel_without_an_option_for_it(monkeypatch):
    monkeypatch.setenv("POLLIS_SHAPE", "kernel")
    check_that_links_keep_trying(prefix_command=OLD_KERNEL)


@pytest.mark.parametrize("role", [0, 1], ids=["primary", "replica"])
def test_no_member_is_ready_while_another_does_not_answer(role):
    def show(nodes, ready):
        wait_until(lambda: all(state(site.lab, who)["sync_ready"] == ready for who in nodes),
                   lambda: f"sync_ready:{ready} at {nodes}: {site.shard.describe()}")

    with watched(ONE, 0, *LONG_TIMEOUT) as site:
        roles = site.settle()
        show(roles, "1")
        with site.fault("stop", roles[role]):
            show([who for who in roles if who != roles[role]], "0")
        show(roles, "1")
