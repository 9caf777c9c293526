"""Faults that end before the node timeout cost no failover, no write and no full sync.

The cases with Valkey in the nodes' place are the control.
"""
import contextlib
import time

import pytest

from lab import Cluster, Connection, Routers, aof, check, fields, wait_until
from lab.background import running
from lab.counter import PinnedCounter
from lab.cuts import rejecting
from lab.detector import SLOTS, TAG, between
from lab.sync_shard import ALWAYS

VALKEY = "valkey-9.1"
KEY = f"{TAG}n"


@contextlib.contextmanager
def unharmed_shard(server, *options, **more):
    """Yields the cluster, a primary that has a replica, and its writer."""
    def history():
        return lab.info(replica)["cluster_current_epoch"], fields(lab.text(primary, "INFO", "stats"))["sync_full"]

    counts = (0, 4) if server == VALKEY else (4, 0)
    directives = ["--cluster-node-timeout", "15000", "--repl-diskless-sync-delay", "0", *options]
    with Cluster(*counts, directives, version=VALKEY, **more) as lab:
        primary, *voters, replica = lab.everybody()
        lab.form(dict(zip((primary, *voters), SLOTS.values())), {replica: primary})
        before = history()
        with running(writer := PinnedCounter(Connection(lab.address(primary), 60), KEY, 0.005)):
            writer.await_more()
            yield lab, primary, writer
            writer.await_more()
        with Connection(lab.address(replica), 20) as reader:
            reader.call("READONLY")
            wait_until(lambda: int(reader.call("GET", KEY) or 0) == writer.writes, "the replica has all writes")
        check(history() == before, "there was no election and no full sync")


@pytest.mark.parametrize("server", [pytest.param(VALKEY, marks=pytest.mark.long), "pollis"])
def test_a_cut_or_pause_of_2_s_is_harmless_by_default(server):
    with unharmed_shard(server, network=Routers) as (lab, primary, writer):
        lab.network.cut(between(primary, lab.everybody()))
        time.sleep(2)
        writer.await_more()
        lab.network.heal()
        lab.strike("stop", primary)
        time.sleep(2)
        lab.recover("stop", primary)


@pytest.mark.repeats_on_kernel
@pytest.mark.parametrize("server", [pytest.param(VALKEY, marks=pytest.mark.long), "pollis"])
def test_a_reject_rule_of_2_s_is_harmless_by_default(server):
    with unharmed_shard(server, network=Routers) as (lab, primary, writer):
        with rejecting(lab, primary):
            time.sleep(2)
            writer.await_more()


@pytest.mark.long
@pytest.mark.parametrize("server, options", [(VALKEY, ()), ("pollis", ()), ("pollis", ("--cluster-shard-timeout", "1000"))],
                         ids=["valkey", "pollis", "beats"])
def test_a_command_or_disk_stall_of_7_s_is_harmless(server, options, tmp_path):
    disk = aof.Disk(tmp_path)
    with unharmed_shard(server, "--enable-debug-command", "yes", *ALWAYS, *options,
                        prefix_command=disk.prefix) as (lab, primary, writer):
        lab.ask(primary, "DEBUG", "SLEEP", 7)
        writer.await_more()
        time.sleep(1)  # heartbeats resume, so the two stalls do not add up
        disk.order("hang", f"*/{primary}.appendonlydir*")
        time.sleep(7)
        disk.withdraw("hang")
