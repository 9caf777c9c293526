"""Compares the cost of many commands, sizes, saves and loads with Valkey and Redis.

A cost is the CPU time of all of the server's threads, for one request of a deep pipeline on a
Unix socket. It includes the system calls for that socket.
If the busy cycles of Pollis's data lcore are less, they count, so that polling is left out.
For saves and loads a cost is that of one element. A load leaves out Pollis's control lcore, which
reads no keys. It maps the hugepages at the start, and that varies by more than a load costs.
The machine's speed changes for seconds at a time, so the whole list is measured in several passes.
Each server's lowest cost counts. A ratio is the better peer's cost divided by Pollis's.
The shapes that do work for each element belong to families, whose geometric means end the table.
With --against, another build of the node is the only peer, and no shape may be 10 % slower.

Needs root, /dev/net/tun and hugepages, which it reserves. Exit status 2: a target was missed.
"""
import argparse
import contextlib
import functools
import os
import pathlib
import statistics
from collections.abc import Callable, Iterator

from bench.shape_inputs import NAMED, commands
from bench.shape_list import COMMANDS, FILES, SIZES, File, Fill, Shape
from bench.shape_work import FAMILIES, HELD_OUT
from lab import check
from lab.measure import programs
from lab.measure.header import say_verdict
from lab.measure.local import LocalServer, cpu_seconds, encode, servers
from lab.resp import LocalConnection

RATIO_MIN = 0.9
AGAINST_MIN = 1 / 1.1
MANY_MEMBERS_MIN = 0.7  # a tree costs more than a hash table
MANY_MEMBERS = ("sadd-30-srem-30-of-500K", "zremrangebyrank-200-of-1M", "zpopmin-20-zadd-20-of-10K")
WORK = tuple(shape for shapes in FAMILIES.values() for shape in shapes)
GROUPS = {**FAMILIES, "all families": WORK, "held out": HELD_OUT, "all cases": WORK + HELD_OUT}
MEANS_MIN = {"all families": 2.0, "held out": 1.7, "scripts": 1.6, "all cases": 2.1}
SHARED_FILL_MIN = 10_000_000  # bytes; shapes that follow each other with such a fill share it
BEHIND_MAX = 5 / 90  # share of the shapes
Costs = list[float]  # nanoseconds, for each server


def render(shape: Shape, request: str, count: int, arguments: dict[bytes, bytes],
           seed: int = 0) -> bytes:
    return encode(commands(shape, request, count, arguments, seed))


@functools.cache
def render_fill(fill: Fill, keys: int, value: int) -> bytes:
    shape = Shape("", "", keys=keys, value=value)
    return b"".join(render(shape, request, count, NAMED, seed)
                    for seed, (count, request) in enumerate(fill, 1))


def refill(server: LocalServer, requests: bytes) -> None:
    server.clear()
    server.pipeline(requests)


@contextlib.contextmanager
def subscribers(server: LocalServer, shape: Shape) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(LocalConnection(f"{server.folder}/socket"))
                 for _ in range(shape.subscribers)]
        for link in links:
            link.call("SUBSCRIBE", "news")
        yield


def measure_shape(everyone: list[LocalServer], shape: Shape, rounds: int, before: Fill) -> Costs:
    """The shapes of the families draw other inputs in each round, since ZADD with the same scores
    would change nothing, and the same members of a large set would be in the cache."""
    is_work = shape in WORK + HELD_OUT
    fill = render_fill(shape.fill, 0, 0) if is_work else render_fill(shape.fill, shape.keys, shape.value)
    for server in everyone:
        if not is_work or shape.fill != before or len(fill) < SHARED_FILL_MIN or shape.refills:
            refill(server, fill)
        server.call("CONFIG", "SET", "notify-keyspace-events", shape.events)
    seconds: list[list[float]] = [[] for _ in everyone]
    for number in range(rounds):
        seed = -number if is_work else 0
        if "@dump" in shape.request:  # each server restores its own format
            batches = [render(shape, shape.request, shape.requests, {b"@dump": server.call("DUMP", "key:0")})
                       for server in everyone]
        elif number == 0 or is_work:
            batches = [render(shape, shape.request, shape.requests, NAMED, seed)] * len(everyone)
        # The first server of a round takes about 6 % longer, so the order changes.
        for server, batch, its_seconds in [*zip(everyone, batches, seconds)][::-1 if number % 2 else 1]:
            if shape.refills and number > 0:
                refill(server, fill)
            with subscribers(server, shape):
                its_seconds.append(server.cost(batch))
    return [min(its_seconds) * 1e9 / shape.requests for its_seconds in seconds]


def seconds_of_start(server: LocalServer) -> float:
    server.restart()
    control = pathlib.Path(f"/proc/{server.process.pid}/task/{server.process.pid}")
    return server.seconds() - (cpu_seconds(control) if server.is_node else 0)


def lowest(everyone: list[LocalServer], rounds: int, cost: Callable[[LocalServer], float]) -> Costs:
    """The servers take turns, because the speed of the machine changes."""
    return [min(its) for its in zip(*([cost(server) for server in everyone] for _ in range(rounds)))]


def measure_saves(everyone: list[LocalServer], rounds: int) -> Costs:
    return lowest(everyone, rounds, lambda server: server.cost(encode([[b"SAVE"]])))


def measure_loads(everyone: list[LocalServer], rounds: int) -> Costs:
    """A start with the file, less a start without it."""
    keys = everyone[0].call("DBSIZE")
    for server in everyone:
        server.call("SAVE")
    with_file = lowest(everyone, rounds, seconds_of_start)
    for server in everyone:
        check(server.call("DBSIZE") == keys, f"{server.name} has loaded {keys} keys")
        os.unlink(f"{server.folder}/dump.rdb")
    return [full - empty for full, empty in zip(with_file, lowest(everyone, rounds, seconds_of_start))]


def measure_file(everyone: list[LocalServer], name: str, file: File, rounds: int) -> Costs:
    fill = render_fill(file.fill, Shape(name, "").keys, Shape(name, "").value)
    timed = measure_saves if name.startswith("save") else measure_loads
    for server in everyone:
        refill(server, fill)
    return [seconds * 1e9 / file.elements for seconds in timed(everyone, rounds)]


def measure_pass(everyone: list[LocalServer], shapes: dict[str, Shape | File], rounds: int) -> list[Costs]:
    fills = [(), *(shape.fill for shape in shapes.values())]
    return [measure_shape(everyone, shape, rounds, before) if isinstance(shape, Shape)
            else measure_file(everyone, name, shape, rounds)
            for (name, shape), before in zip(shapes.items(), fills)]


def print_means(ratios: dict[str, float]) -> dict[str, float]:
    """Prints and returns the means of the groups that were measured completely."""
    means = {}
    print()
    for name, shapes in GROUPS.items():
        if all(shape.name in ratios for shape in shapes):
            its = [ratios[shape.name] for shape in shapes]
            means[name] = statistics.geometric_mean(its)
            print(f"{name}: {len(its)} shapes, mean {means[name]:.2f}, from {min(its):.2f} to {max(its):.2f}")
    return means


def print_verdict(ratios: dict[str, float]) -> bool:
    slow = [name for name, ratio in ratios.items()
            if ratio < (MANY_MEMBERS_MIN if name in MANY_MEMBERS else RATIO_MIN)]
    behind = [name for name, ratio in ratios.items() if ratio < 1]
    allowed = int(len(ratios) * BEHIND_MAX)
    means = print_means(ratios)
    good = all([say_verdict(means[name] >= least, f"{name}: a mean of {means[name]:.2f}; wanted: {least}")
                for name, least in MEANS_MIN.items() if name in means])
    good &= say_verdict(not slow, f"below {RATIO_MIN} of the better peer, or {MANY_MEMBERS_MIN} where many "
                        f"members come and go: {', '.join(slow) or 'no shape'}; wanted: none")
    return good & say_verdict(len(behind) <= allowed,
                              f"{len(ratios) - len(behind)} of {len(ratios)} shapes are level or "
                              f"ahead; wanted: at least {len(ratios) - allowed}")


def print_comparison(ratios: dict[str, float]) -> bool:
    slow = [name for name, ratio in ratios.items() if ratio < AGAINST_MIN]
    print_means(ratios)
    print(f"mean {statistics.geometric_mean(ratios.values()):.2f}")
    return say_verdict(not slow, f"over 10 % slower than the other build: {', '.join(slow) or 'no shape'}; wanted: none")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="only this shape, or else those whose names contain NAME")
    parser.add_argument("--group", action="append", default=[], choices=GROUPS, metavar="GROUP",
                        help=f"the shapes of this group; may be repeated: {'; '.join(GROUPS)}")
    parser.add_argument("--median", action="store_true",
                        help="the pass with the median ratio counts, instead of the lowest costs")
    parser.add_argument("--list", action="store_true", help="print the names of the shapes")
    parser.add_argument("--rounds", type=int, default=2, help="of each shape in a pass (2)")
    parser.add_argument("--passes", type=int, default=4, help="through the list (4)")
    programs.add_options(parser)
    options = parser.parse_args()
    known: dict[str, Shape | File] = {shape.name: shape for shape in COMMANDS + SIZES + WORK + HELD_OUT}
    known |= {f"{verb}-{file.name}": file for file in FILES for verb in ("save", "load")}
    texts = options.names + [shape.name for group in options.group for shape in GROUPS[group]]
    wanted = {name: shape for name, shape in known.items() if not texts or any(
        text == name if text in known else text in name for text in texts)}
    if not wanted:
        parser.error("no shape has such a name: see --list")
    if options.list:
        print("\n".join(wanted))
        return 0
    chosen = programs.chosen(options)
    print(f"\n{'shape, ns':<28}", *(f"{program.name:>11}" for program in chosen), f"{'ratio':>6}")
    with servers(chosen) as everyone:
        passes = [measure_pass(everyone, wanted, options.rounds) for _ in range(options.passes)]
    ratios = {}
    for name, results in zip(wanted, zip(*passes)):
        costs = [min(its) for its in zip(*results)]
        if options.median:
            costs = sorted(results, key=lambda its: min(its[1:], default=1) / its[0])[(len(results) - 1) // 2]
        if costs[1:]:
            ratios[name] = min(costs[1:]) / costs[0]
        print(f"{name:<28}", *(f"{cost:11.1f}" for cost in costs),
              f"{ratios[name]:6.2f}" if ratios else "")
    judge = print_comparison if options.against else print_verdict
    return 0 if not ratios or judge(ratios) else 2
