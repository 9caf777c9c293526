"""A cluster in which primaries fail, and the time until all their shards take writes again.

    with Scene(Layout(), ours=True) as scene:
        outage = scene.measure(lambda: scene.lab.strike("kill", scene.primary))
        scene.restore()
"""
from __future__ import annotations

import contextlib
import math
import queue
import random
import signal
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple, Self

from lab import SLOTS, Cluster, Connection, Down, Refusal, Routers, Who, check, keeper, run, wait_until
from lab.background import running
from lab.measure.failover_probe import LOAD_S, Punctual, Writer, key_at, last_failover, ready_shard
from lab.quick_election import role

PEER = "valkey-9.1"
OURS = "pollis"
SEEK_S = 2.0  # for each attempt of a Seeker
RETRY_S = 0.002
PIPELINE = 32
WAIT_S = 90
TABLE = "ip outage"
ENDS = (Down, Refusal)


class Layout(NamedTuple):
    replicas: tuple[int, ...] = (1,)  # of each shard that fails
    voters: int = 2  # further primaries
    voters_run: str = ""  # OURS or a stock version; by default, the same as the other nodes
    peer: str = PEER  # the stock version that plays in the place of Pollis
    timeout_ms: int = 15000
    options: tuple[str, ...] = ()  # of the shards that fail
    memory: int = 256
    patience: int = 4  # node timeouts, after which an outage counts as endless


class Outage(NamedTuple):
    ms: float
    lost: int = 0  # acknowledged writes
    causes: tuple[str, ...] = ()  # as Pollis winners report them


class BulkWriter(Writer):
    """Sends pipelines of SET. An INCR follows each, so the key counts those that a node has."""

    def __init__(self, connection: Connection, key: str, size: int) -> None:
        super().__init__(connection, key)
        self.commands = [("SET", f"{key}:value", bytes(size)), ("INCR", key)] * PIPELINE

    def turn(self) -> None:
        with contextlib.suppress(Down):  # the replies that have arrived still count
            self.connection.send(*self.commands)
        try:
            for _ in self.commands:
                reply = self.connection.receive()
                check(not isinstance(reply, Refusal), str(reply))
                if isinstance(reply, int):
                    self.value, self.writes = reply, self.writes + 1
        except Down:
            self.stopping = True


class Seeker(Punctual):
    """Repeats a write at one node until that accepts it, and then puts itself into a queue."""

    def __init__(self, lab: Cluster, who: Who, key: str, accepted: queue.Queue[Seeker]) -> None:
        super().__init__(f"at {who}", RETRY_S)
        self.address, self.who, self.key, self.accepted = lab.address(who), who, key, accepted
        self.link: Connection | None = None
        self.accepted_s = math.inf

    def turn(self) -> None:
        try:
            self.link = self.link or Connection(self.address, SEEK_S)
            self.link.call("SET", f"{{{self.key}}}:sought", 1)
            self.accepted_s, self.stopping = time.monotonic(), True
            self.accepted.put(self)
        except Refusal:
            pass
        except Down:
            self.hang_up()

    def hang_up(self) -> None:
        if self.link:
            self.link.close()
        self.link = None


class Scene:
    """The shards that fail run Pollis if ours is true, and else the peer. own_options are for Pollis."""

    def __init__(self, layout: Layout, ours: bool, own_options: Sequence[str] = ()) -> None:
        def add(program: str) -> Who:
            if program == OURS:
                numbers.append(len(numbers) + 1)
                return numbers[-1]
            versions[name := f"r{len(versions) + 1}"] = program
            return name

        def options(who: Who) -> list[str]:
            return [*(() if who in self.voters else layout.options),
                    *(own_options if isinstance(who, int) else ())]

        numbers: list[int] = []
        versions: dict[str, str] = {}
        self.layout, program = layout, OURS if ours else layout.peer
        self.shards = [[add(program) for _ in range(1 + n)] for n in layout.replicas]  # primary first
        self.voters = [add(layout.voters_run or program) for _ in range(layout.voters)]
        common = ["--cluster-node-timeout", str(layout.timeout_ms), "--repl-diskless-sync-delay", "0",
                  "--cluster-allow-replica-migration", "no", "--enable-debug-command", "yes"]
        self.lab = Cluster(len(numbers), len(versions), common, network=Routers, version=versions,
                           own_options=options, memory=layout.memory)

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.lab)
            self.form()
            stack.pop_all()
        return self

    def __exit__(self, trouble: type[BaseException] | None, *_: object) -> None:
        self.lab.__exit__(trouble)

    @property
    def primary(self) -> Who:
        return self.shards[0][0]

    @property
    def replica(self) -> Who:
        return self.shards[0][1]

    def form(self) -> None:
        owners = [*(shard[0] for shard in self.shards), *self.voters]
        self.lab.assign_slots({who: (i * SLOTS // len(owners), (i + 1) * SLOTS // len(owners) - 1)
                               for i, who in enumerate(owners)})
        self.lab.meet(*(who for shard in self.shards for who in shard), *self.voters)
        for shard in self.shards:
            self.lab.replicate(*shard)
        self.settle()

    def settle(self) -> None:
        def is_whole() -> bool:
            shard[:] = sorted(shard, key=lambda who: role(self.lab, who) != b"master")
            ready = ready_shard(self.lab.address(shard[0]))
            return ready is not None and (len(ready.replicas) + 1, len(ready.voters) + 1) == (
                len(shard), len(self.shards) + len(self.voters))

        for shard in self.shards:
            wait_until(is_whole, "the shard is whole", WAIT_S, every=0.1, tolerate=ENDS)

    def restore(self) -> None:
        """Restarts the primaries that were replaced and the nodes that have ended, as replicas."""
        for shard in self.shards:
            self.kill_with_keeper(shard[0])
        self.drop()
        self.lab.start(*(who for who in self.lab.everybody() if not self.lab.alive(who)))
        self.settle()

    def kill_with_keeper(self, who: Who) -> None:
        keeper.end(keeper.keepers_of(self.lab.processes[who].pid), signal.SIGKILL)
        self.lab.kill(who)

    def addresses(self, *nodes: Who) -> str:
        """A set for drop()."""
        return "{" + ", ".join(self.lab.address(who)[0] for who in nodes) + "}"

    def drop(self, *matches: str) -> None:
        """From now on, the router drops exactly the packets that have one of these matches of nft."""
        rules = "".join(f"{match} drop\n" for match in matches)
        chains = "".join(f"chain {hook} {{\ntype filter hook {hook} priority 0\n{rules}}}\n"
                         for hook in ("prerouting", "output"))
        run("ip", "netns", "exec", self.lab.name, "nft", "-f", "-",
            input=f"table {TABLE}\ndelete table {TABLE}\ntable {TABLE} {{\n{chains}}}\n")

    @contextlib.contextmanager
    def writing(self, sizes: Sequence[int]) -> Iterator[dict[str, list[Writer]]]:
        """Each primary gets a counter, and a BulkWriter of each size. The counter's key names them."""
        writers = {}
        for address in (self.lab.address(shard[0]) for shard in self.shards):
            key = key_at(address)
            writers[key] = [Writer(Connection(address, WAIT_S), key, RETRY_S, ENDS),
                            *(BulkWriter(Connection(address, WAIT_S), f"{{{key}}}{i}", size)
                              for i, size in enumerate(sizes))]
        everyone = [writer for some in writers.values() for writer in some]
        with running(*everyone) as has_failed:
            wait_until(lambda: has_failed() or all(w.writes for w in everyone), "the first writes")
            time.sleep(random.uniform(*LOAD_S))
            check(all(w.is_alive() for w in everyone), "the primaries accept writes until the fault")
            yield writers

    def measure(self, strike: Callable[[], float | None], sizes: Sequence[int] = (),
                also_at: Iterable[Who] = (), kills_winner: bool = False) -> Outage:
        """strike() may return the monotonic time of the fault, if it had to prepare that.

        The write is repeated at the replicas, and at also_at. With kills_winner, the first node
        that accepts it is killed, and the time counts from then.
        """
        accepted: queue.Queue[Seeker] = queue.Queue()
        winners: dict[str, Seeker] = {}
        with self.writing(sizes) as writers:
            seekers = [Seeker(self.lab, who, key, accepted)
                       for key, shard in zip(writers, self.shards) for who in (*shard[1:], *also_at)]
            struck_s = time.monotonic()
            struck_s = strike() or struck_s
            with running(*seekers):
                while len(winners) < len(writers):
                    try:
                        winner = accepted.get(timeout=self.layout.patience * self.layout.timeout_ms / 1000)
                    except queue.Empty:
                        return Outage(math.inf)
                    if kills_winner:
                        kills_winner, struck_s = False, time.monotonic()
                        self.lab.strike("kill", winner.who)
                    else:
                        winners.setdefault(winner.key, winner)
        return Outage((max(winner.accepted_s for winner in winners.values()) - struck_s) * 1000,
                      sum(self.lost(winners[key].who, w) for key in writers for w in writers[key]),
                      tuple(last_failover(w.address).get("cause", "") for w in winners.values()))

    def lost(self, winner: Who, writer: Writer) -> int:
        kept = wait_until(lambda: self.lab.ask(winner, "GET", writer.key) or b"0", "the winner answers",
                          WAIT_S, tolerate=(Refusal,))
        return max(0, writer.value - int(kept))
