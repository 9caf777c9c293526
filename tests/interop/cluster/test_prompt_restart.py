"""A crashed primary that is restarted at once sends its clients to its successor.

The expected replies are those that a stock node gives once it has learnt its role. Before that, it
answers CLUSTERDOWN."""
import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import time

import pytest
from redis.crc import key_slot

from lab import Connection, Down, freeze, wait_until
from lab.localhost import PORTS, Localhost
from lab.measure.failover_probe import ask, key_at
from lab.resp import fields
from lab.settings import ROOT
from lab.systemd_unit import Unit

P = ("127.0.0.1", PORTS[0])
HOLD_S = 1.5
SLOW_LOAD = ("--key-load-delay", 100000)


@contextlib.contextmanager
def replaced_primary():
    """Yields the nodes, a key of the shard, and the reply that redirects it."""
    with Localhost() as host:
        for port in PORTS:
            host.member(port, "--enable-debug-command", "yes")
        host.create()
        successor, key = host.shard(P[1]).replicas[0], key_at(P)
        ask(P, "MSET", *(word for n in range(3000) for word in (f"{{{key}}}{n}", n)))
        ask(P, "SAVE")
        host.shard(P[1])
        host.nodes[P[1]].kill()
        host.nodes[P[1]].wait()
        wait_until(lambda: ask(successor, "ROLE")[0] == b"master", "the replica takes over", 60)
        yield host, key, f"MOVED {key_slot(key.encode())} {successor[0]}:{successor[1]}"


def restart(host):
    host.nodes[P[1]] = host.start("again", [
        host.program, "--port", P[1], "--dbfilename", f"{P[1]}.rdb", "--cluster-enabled", "yes",
        "--cluster-config-file", f"{P[1]}.conf", *SLOW_LOAD], cwd=host.folder)

    def connect():
        client = Connection(P, 20)
        client.call("INFO", "server")  # the keeper may still have had the listener
        return client
    return wait_until(connect, "the node listens", every=0.002, tolerate=(Down,))


def freeze_others(host):
    for port in PORTS[1:]:
        freeze(host.nodes[port])


def test_it_redirects_while_it_loads():
    with replaced_primary() as (host, key, moved):
        freeze_others(host)
        began = time.monotonic()
        with restart(host) as client:
            client.send(("INCR", key))
            for port in PORTS[1:]:
                host.nodes[port].send_signal(signal.SIGCONT)
            first = str(client.receive())
            assert first == moved or (first.startswith("CLUSTERDOWN") and time.monotonic() - began > HOLD_S)
            wait_until(lambda: client.send(("GET", key)) or str(client.receive()) == moved, "MOVED")
            assert fields(client.call("INFO"))["loading"] == "1"
            assert [P[0].encode(), P[1]] not in [shard[2][:2] for shard in client.call("CLUSTER", "SLOTS")]


def forget_replica(host):
    """A peer's role is saved up to 100 ms late, so a crash can leave a new replica as a primary."""
    path = pathlib.Path(host.folder, f"{P[1]}.conf")
    text = path.read_text()
    own_id = re.search(r"^(\w{40}) .* myself,", text, re.MULTILINE)[1]
    path.write_text(text.replace(f" slave {own_id} ", " master - "))


@pytest.mark.parametrize("knows_replica", (True, False))
def test_a_node_that_hears_nobody_refuses_after_a_bounded_wait(knows_replica):
    with replaced_primary() as (host, key, _):
        if not knows_replica:
            forget_replica(host)
        freeze_others(host)
        began = time.monotonic()
        with restart(host) as client:
            client.send(("GET", key))
            assert str(client.receive()).startswith("CLUSTERDOWN")
            assert time.monotonic() - began > HOLD_S


@pytest.mark.parametrize("was_ready", (True, False))
def test_the_unit_waits_only_after_a_start_that_has_failed(tmp_path, was_ready):
    """Runs the unit's commands in systemd's order, with a sleep that records its argument."""
    unit = Unit(f"{ROOT}/app/packaging/pollis.service.in")
    sleep, slept = pathlib.Path(tmp_path, "sleep"), pathlib.Path(tmp_path, "slept")
    sleep.write_text(f'#!/bin/sh\necho "$1" > {slept}\n')
    sleep.chmod(0o755)
    for name in ["ExecStartPost"] * was_ready + ["ExecStopPost"]:
        line = unit[name].lstrip("+-").replace(f"/run/{unit['RuntimeDirectory']}", str(tmp_path))
        subprocess.run(shlex.split(line), check=True, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert unit["RestartSec"] == "0" and "RuntimeDirectoryPreserve" not in unit.values
    assert (slept.read_text() if slept.exists() else "") == ("" if was_ready else "1\n")
