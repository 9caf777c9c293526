"""Restarts after which a shard has to choose between waiting and losing data.

Each function plays one schedule in a Scene, with Pollis or stock, and returns its outage.
"""
from __future__ import annotations

import contextlib
import itertools
import math
import os
import time
from collections.abc import Callable

from lab import Connection, Down, Who, wait_until
from lab.measure.failover_probe import key_at
from lab.measure.outage import ENDS, WAIT_S, Layout, Outage, Scene
from lab.quick_election import role

KEYS = 100
POLL_S = 0.01
APPENDS = ("--appendonly", "yes")

ZONES = Layout((1, 1, 1), 0, timeout_ms=3000, options=APPENDS)
CUT_OFF = Layout(timeout_ms=3000, patience=7)
WITH_SPARES = Layout((1, 1))


class Created(Scene):
    """The replicas have had the last epochs, as after redis-cli --cluster create."""

    def form(self) -> None:
        for epoch, shard in enumerate(self.shards, len(self.shards) + len(self.voters) + 1):
            self.lab.ask(shard[1], "CLUSTER", "SET-CONFIG-EPOCH", epoch)
        super().form()


class Movable(Scene):
    """The second shard only provides addresses for the first."""

    def form(self) -> None:
        self.spares = self.shards.pop()
        for who in self.spares:
            self.kill_with_keeper(who)
        super().form()


def write(scene: Scene, who: Who, name: str, replicas: int = 1) -> list[str]:
    """Returns the new keys."""
    tag = wait_until(lambda: key_at(scene.lab.address(who)), f"{who} serves", WAIT_S, tolerate=(AssertionError,))
    keys = [f"{{{tag}}}{name}{n}" for n in range(KEYS)]
    with Connection(scene.lab.address(who), WAIT_S) as client:
        client.call("MSET", *(word for key in keys for word in (key, 1)))
        client.call("WAIT", replicas, 0)
    return keys


def accepts(scene: Scene, who: Who, key: str) -> bool:
    try:
        return bool(scene.lab.ask(who, "SET", f"{key}:sought", 1))
    except ENDS:
        return False


def outage(scene: Scene, nodes: list[Who], keys: list[str], meanwhile: Callable[[], object] = bool) -> Outage:
    """Starts the nodes, and returns the time until one accepts a write, and the keys that it lacks."""
    scene.lab.start(*nodes)
    began_s = time.monotonic()
    while (waited_ms := (time.monotonic() - began_s) * 1000) < scene.layout.patience * scene.layout.timeout_ms:
        meanwhile()
        for who in nodes:
            if accepts(scene, who, keys[0]):
                return Outage(waited_ms, len(keys) - scene.lab.ask(who, "EXISTS", *keys))
        time.sleep(POLL_S)
    return Outage(math.inf)


def zone_returns(scene: Scene) -> Outage:
    """The time counts from the return of the zone's uplink until its nodes are replicas."""
    lab = scene.lab
    old, new = zip(*scene.shards)
    for who in old:
        write(scene, who, "old")
    lab.network.cut(pair for a, b in itertools.product(old, new) for pair in ((a, b), (b, a)))
    for who in old:
        scene.kill_with_keeper(who)
    for who in new:
        lab.ask(who, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: all("master" in lab.flags(other, who) for other in new), f"all know that {who} leads")
    keys = {who: write(scene, who, "new", 0) for who in new}
    lab.start(*old)
    time.sleep(3 * scene.layout.timeout_ms / 1000)  # stock serves meanwhile, and Pollis waits for its replicas
    lab.network.heal()
    healed_s = time.monotonic()
    wait_until(lambda: all({role(lab, who) for who in shard} == {b"master", b"slave"} for shard in scene.shards),
               "each shard has one primary", WAIT_S)
    ms = (time.monotonic() - healed_s) * 1000
    scene.settle()
    return Outage(ms, sum(KEYS - lab.ask(shard[0], "EXISTS", *keys[who]) for who, shard in zip(new, scene.shards)))


def futile_handover(scene: Scene) -> Outage:
    """The time is that for which another shard refuses writes, while the restarted primary waits."""
    def watch() -> None:
        refused_s.append(time.monotonic() - last_s[0] if not accepts(scene, voter, key) else 0)
        last_s[0] = time.monotonic()

    voter, keys = scene.voters[0], write(scene, scene.primary, "old")
    key = f"{{{key_at(scene.lab.address(voter))}}}"
    scene.lab.network.cut(pair for who in scene.voters for pair in itertools.permutations((who, scene.replica)))
    scene.kill_with_keeper(scene.primary)
    refused_s: list[float] = []
    last_s = [time.monotonic()]
    own = outage(scene, [scene.primary], keys, watch)
    watch()
    return own._replace(ms=sum(refused_s) * 1000)


def replace_primary(scene: Scene) -> None:
    """Kills the primary. Pollis then elects its replica at once, and stock does not."""
    lab = scene.lab
    lab.kill(scene.primary)
    if isinstance(scene.primary, int):
        wait_until(lambda: all("master" in lab.flags(who, scene.replica) for who in scene.voters), "the election")


def new_addresses(scene: Scene) -> Outage:
    assert isinstance(scene, Movable)
    lab, keys = scene.lab, []
    for who in scene.shards[0]:
        keys += write(scene, scene.primary, f"for-{who}-")
        lab.ask(who, "SAVE")
    for who, spare in zip(reversed(scene.shards[0]), reversed(scene.spares)):
        scene.kill_with_keeper(who)
        for file in ("rdb", "nodes.conf"):
            os.replace(lab.path(who, file), lab.path(spare, file))
    return outage(scene, scene.spares, keys)


def shut_down(scene: Scene, *nodes: Who) -> None:
    for who in nodes:
        with contextlib.suppress(Down):
            scene.lab.ask(who, "SHUTDOWN", "SAVE")
        scene.lab.processes[who].wait(WAIT_S)


def missing_replica(scene: Scene) -> Outage:
    keys = write(scene, scene.primary, "old")
    shut_down(scene, scene.replica, scene.primary)
    return outage(scene, [scene.primary], keys)
