"""The cases of scripts/bench failures. Each function causes one failure, and returns its outage."""
from __future__ import annotations

import contextlib
import functools
import math
import os
import pathlib
import resource
import signal
import time
from collections.abc import Callable
from typing import NamedTuple

from lab import Connection, Down, Processes, Refusal, check, stock, wait_until
from lab.background import running
from lab.measure import restarts
from lab.measure.failover_probe import Writer, ask, key_at
from lab.measure.outage import OURS, PEER, RETRY_S, Layout, Outage, Scene
from lab.oom import MemoryGroup
from lab.quick_election import slow_saves

SPLIT_S = 0.3
BRIEF_S = 0.05
SENTINEL_PORT = 26379
GRANTED = {b"failover-granted", b"success"}
NOTICES = "tcp flags & rst == rst ip length > 60"  # resets with a payload


def send(scene: Scene, how: signal.Signals = signal.SIGKILL) -> float:
    """Signals the primary of each shard that fails. Returns the time."""
    now_s = time.monotonic()
    for shard in scene.shards:
        scene.lab.processes[shard[0]].send_signal(how)
    return now_s


def kill(scene: Scene) -> Outage:
    return scene.measure(lambda: send(scene))


def out_of_memory(scene: Scene) -> Outage:
    """The replica restarts in a cgroup, takes over, and is filled. The moment of its end is not
    known, so the time counts from the sending of the last write that it acknowledged."""
    def strike() -> float:
        key = f"{{{key_at(address)}}}"
        writer = Writer(Connection(address, 20), f"{key}:alive", RETRY_S, (Down,))
        with running(writer):
            writer.await_more()
            group.exhaust(address, key)
        return writer.sent_at

    lab, victim = scene.lab, scene.replica
    address = lab.address(victim)
    lab.ask(scene.primary, "FLUSHALL")
    with MemoryGroup() as group, contextlib.ExitStack() as stack:
        stack.callback(scene.kill_with_keeper, victim)
        scene.kill_with_keeper(victim)
        lab.prefix_command = group.prefix
        lab.start(victim)
        lab.prefix_command = ()
        scene.settle()
        lab.ask_to_take_over(victim, scene.primary)
        lab.await_primary(scene.primary, victim)
        scene.settle()
        outage = scene.measure(strike)
        check(group.kills() > 0, "the OOM killer has acted")
    return outage


def second_crash(scene: Scene) -> Outage:
    return scene.measure(lambda: send(scene), kills_winner=True)


def lossy(scene: Scene) -> Outage:
    nodes = scene.addresses(*scene.lab.everybody())
    scene.drop(f"ip saddr {nodes} ip daddr {nodes} numgen random mod 100 0")
    return scene.measure(lambda: send(scene), [100])


def loaded(size: int, scene: Scene) -> Outage:
    return scene.measure(lambda: send(scene), [size] * 8)


def split(how: signal.Signals, scene: Scene) -> Outage:
    """Odd and even shards cannot reach each other at first, so each half votes for its own."""
    def strike() -> float:
        scene.drop(f"ip saddr {odd} ip daddr {even}", f"ip saddr {even} ip daddr {odd}")
        struck_s = send(scene, how)
        time.sleep(SPLIT_S)
        scene.drop()
        return struck_s

    for primary, _ in scene.shards:
        if isinstance(primary, int):  # Redis has no handover
            scene.lab.ask(primary, "CONFIG", "SET", "shutdown-on-sigterm", "failover")
    shards = [*scene.shards, *([who] for who in scene.voters)]
    even, odd = (scene.addresses(*(who for shard in shards[i::2] for who in shard)) for i in (0, 1))
    return scene.measure(strike)


def abort(scene: Scene) -> Outage:
    """A core is written only if it goes to the node's own folder."""
    if not set(pathlib.Path("/proc/sys/kernel/core_pattern").read_text("ascii")) & set("|@/"):
        most = resource.getrlimit(resource.RLIMIT_CORE)[1]
        resource.prlimit(scene.lab.processes[scene.primary].pid, resource.RLIMIT_CORE, (most, most))
    return scene.measure(lambda: send(scene, signal.SIGABRT))


def no_keeper(scene: Scene) -> Outage:
    return scene.measure(lambda: scene.kill_with_keeper(scene.primary))


def restart(scene: Scene) -> Outage:
    def strike() -> None:
        scene.kill_with_keeper(scene.primary)
        time.sleep(1)
        scene.lab.start(scene.primary)

    return scene.measure(strike, also_at=[scene.primary])


def frozen(scene: Scene) -> Outage:
    return scene.measure(lambda: send(scene, signal.SIGSTOP))


def cut(fields: tuple[str, ...], scene: Scene) -> Outage:
    return scene.measure(lambda: scene.drop(*(f"ip {f} {scene.addresses(scene.primary)}" for f in fields)))


def hung(scene: Scene) -> Outage:
    with Connection(scene.lab.address(scene.primary)) as client:
        return scene.measure(lambda: client.send(("DEBUG", "SLEEP", 60)))


def several(scene: Scene) -> Outage:
    def strike() -> float:
        scene.lab.strike("kill", scene.replica)
        return send(scene)

    return scene.measure(strike)


def kill_during_drops(scene: Scene, match: str) -> Outage:
    def strike() -> float:
        scene.drop(match)
        time.sleep(BRIEF_S)
        struck_s = send(scene)
        time.sleep(BRIEF_S)
        scene.drop()
        return struck_s

    return scene.measure(strike)


def behind(scene: Scene) -> Outage:
    ip, port = scene.lab.address(scene.primary)
    return kill_during_drops(scene, f"ip saddr {ip} tcp sport {port} ip daddr {scene.addresses(scene.replica)}")


def notice_lost(scene: Scene) -> Outage:
    return kill_during_drops(scene, NOTICES)


def notices_filtered(scene: Scene) -> Outage:
    scene.drop(NOTICES)
    return kill(scene)


def full_sync(scene: Scene) -> Outage:
    """The replica misses more than the backlog holds, and then gets a slow snapshot."""
    lab, key = scene.lab, key_at(scene.lab.address(scene.primary))
    lab.ask(scene.primary, "CONFIG", "SET", "rdb-key-save-delay", 20000)
    lab.strike("stop", scene.replica)
    lab.ask(scene.primary, "CLIENT", "KILL", "TYPE", "replica")
    with Connection(lab.address(scene.primary), 20) as client:
        for n in range(200):
            client.call("SET", f"{{{key}}}:{n}", os.urandom(100000))
    lab.recover("stop", scene.replica)
    wait_until(lambda: b"sync" in lab.ask(scene.replica, "ROLE"), "a full sync begins")
    return kill(scene)


def migration(states: set[bytes], scene: Scene, moves_key: bool = True) -> Outage:
    """The source is killed as soon as it shows one of the states. The key that is written is in the
    slot that moves, or else in its neighbor."""
    def strike() -> float:
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE",
                    scene.lab.ask(target, "CLUSTER", "MYID"))
        wait_until(lambda: states & set(source.call("CLUSTER", "GETSLOTMIGRATIONS")[0]),
                   "the migration gets on", every=0)
        return send(scene)

    address, target = scene.lab.address(scene.primary), scene.voters[0]
    with Connection(address, 20) as source:
        slot = source.call("CLUSTER", "KEYSLOT", key_at(address)) + (0 if moves_key else 1)
        return scene.measure(strike, also_at=[target])


def slow_voters(delay_ms: int, scene: Scene) -> Outage:
    slow_saves(scene.lab, delay_ms, *scene.voters)
    scene.settle()
    return kill(scene)


class Standalone(Scene):
    def form(self) -> None:
        self.lab.ask(self.replica, "REPLICAOF", *self.lab.address(self.primary))
        wait_until(lambda: b"connected" in self.lab.ask(self.replica, "ROLE"), "the replica is in sync")


def sentinel(scene: Scene) -> Outage:
    address = (scene.lab.network.gateway(scene.replica), SENTINEL_PORT)
    with Processes() as programs:
        config = pathlib.Path(programs.folder, "sentinel.conf")
        config.write_text("bind {}\nport {}\nsentinel monitor shard {} {} 1\n".format(
            *address, *scene.lab.address(scene.primary))
            + f"sentinel down-after-milliseconds shard {scene.layout.timeout_ms}\n", "ascii")
        programs.start("sentinel", [stock.find(PEER).server, config, "--sentinel"])
        wait_until(lambda: any(b"ok" in row for row in ask(address, "SENTINEL", "REPLICAS", "shard")),
                   "Sentinel knows the replica", tolerate=(Down, Refusal))
        return kill(scene)


SHORT = Layout(timeout_ms=2000, patience=6)
FOUR = Layout((1, 1, 1, 1), 6)
# Valkey 9.1 and Redis 8.8 do not reliably form a cluster of this size together.
FOUR_AMONG_REDIS = FOUR._replace(voters_run="redis-8.8", peer="redis-8.8", timeout_ms=3000, patience=12)


class Case(NamedTuple):
    summary: str
    play: Callable[[Scene], Outage]
    layout: Layout = SHORT
    rounds: int = 3
    limit: float = 0  # of V; 0: stock plays the case too, and is the limit
    counts_losses: bool = False  # Valkey has V's node timeout, and its lost writes are the limit
    fresh: bool = False  # each round needs a new cluster
    scene: type[Scene] = Scene
    of_stock: float = 1  # the limit, if stock plays the case too
    timeouts: float = 0  # the limit in node timeouts, in the place of that
    keeps_keys: bool = False  # Pollis must lose none


crashes, stops = (functools.partial(split, how) for how in (signal.SIGKILL, signal.SIGTERM))
GROUPS = {
    "quick": {
        "kill": Case("kill -9", kill, Layout(), 9, 0.03),
        "oom": Case("the OOM killer ends the primary", out_of_memory, Layout(), 5, 0.3),
        "second-crash": Case("the winner is killed at its first write", second_crash, Layout((2,)), 7, 0.3),
        "loss": Case("kill -9 with 1 % loss between all nodes", lossy, Layout(), 11, 0.3),
        "load-50k": Case("kill -9 under 8 pipelines of 32 SETs of 50 KB", functools.partial(loaded, 50000),
                         Layout(memory=1024), 50, counts_losses=True),
        "crashes": Case("4 of 10 primaries are killed, and the votes are split", crashes, FOUR, 3, 1.5),
        "stops": Case("the same with planned stops", stops, FOUR, 3, 1.5),
    },
    "redis-voters": {
        "crashes-redis": Case("crashes, with Redis 8.8 as the voters and as stock", crashes, FOUR_AMONG_REDIS, fresh=True),
        "stops-redis": Case("the same for stops", stops, FOUR_AMONG_REDIS, fresh=True),
    },
    "restarts": {
        "zone-returns": Case("the primaries return behind a cut, after TAKEOVER; ms until they follow",
                             restarts.zone_returns, restarts.ZONES, fresh=True, scene=restarts.Created,
                             of_stock=math.inf, keeps_keys=True),
        "no-handover": Case("a primary returns empty, and its replica reaches no voter; ms of another shard",
                            restarts.futile_handover, restarts.CUT_OFF, fresh=True),
        "new-addresses": Case("a shard restarts at new addresses, and the replica has the newer file",
                              restarts.new_addresses, restarts.WITH_SPARES, fresh=True, scene=restarts.Movable,
                              of_stock=1.5, keeps_keys=True),
        "no-replica": Case("a shard stops in order, and only its primary returns", restarts.missing_replica,
                           Layout(), fresh=True, of_stock=1.5, keeps_keys=True),
    },
    "others": {
        "voters-2200": Case("voters, always Pollis, take 2.2 s to save", functools.partial(slow_voters, 2200),
                            Layout(voters_run=OURS), 1, fresh=True),
        "voters-200": Case("the same with 200 ms", functools.partial(slow_voters, 200),
                           SHORT._replace(voters_run=OURS), 1, fresh=True),
        "load-10k": Case("load-50k with 10 KB", functools.partial(loaded, 10000), SHORT._replace(memory=1024)),
        "abort": Case("SIGABRT, with a core dump", abort, rounds=1),
        "no-keeper": Case("the node and its keeper are killed", no_keeper),
        "restart": Case("the same, and it returns empty after 1 s", restart, Layout(), 1, fresh=True),
        "frozen": Case("SIGSTOP", frozen),
        "link-down": Case("the primary neither sends nor receives", functools.partial(cut, ("saddr", "daddr"))),
        "mute": Case("it cannot send", functools.partial(cut, ("saddr",))),
        "deaf": Case("it cannot receive", functools.partial(cut, ("daddr",))),
        "hung": Case("a command does not end", hung),
        "several": Case("2 of 5 primaries and a replica are killed", several,
                        SHORT._replace(replicas=(2, 1), voters=3)),
        "behind": Case("kill -9 while the stream's packets are lost", behind),
        "full-sync": Case("kill -9 during a full sync", full_sync,
                          SHORT._replace(options=("--repl-backlog-size", "512kb")), fresh=True),
        "slot-claim": Case("kill -9 when an atomic migration's target may claim the slot",
                           functools.partial(migration, GRANTED), fresh=True),
        "slot-stays": Case("the same, for a slot that stays with the source's shard",
                           functools.partial(migration, GRANTED, moves_key=False), fresh=True),
        "slot-pause": Case("slot-claim when the source has paused, which lasts 10 s with any T",
                           functools.partial(migration, {b"failover-paused", *GRANTED}), Layout(), fresh=True),
        "notice-lost": Case("the first crash notices are lost", notice_lost),
        "no-notices": Case("a firewall drops resets that have a payload", notices_filtered),
        "one-shard": Case("kill -9 in a cluster of one shard", kill, SHORT._replace(voters=0), 1, fresh=True),
        "two-shards": Case("the same with two", kill, SHORT._replace(voters=1), 1, fresh=True),
        "sentinel": Case("kill -9 under Sentinel", sentinel,
                         SHORT._replace(voters=0, options=("--cluster-enabled", "no")), fresh=True,
                         scene=Standalone),
    },
}
CASES = {name: case for group in GROUPS.values() for name, case in group.items()}
