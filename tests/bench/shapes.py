"""Compares the cost of many commands, sizes, saves and loads with Valkey 9.1 and Redis 8.8.

A cost is the CPU time of all of the server's threads, for one request of a deep pipeline on a
Unix socket. It includes the system calls for that socket.
If the busy cycles of Pollis's data lcore are less, they count, so that polling is left out.
For saves and loads a cost is that of one element. A load leaves out Pollis's control lcore, which
reads no keys. It maps the hugepages at the start, and that varies by more than a load costs.
The machine's speed changes for seconds at a time, so the whole list is measured in several passes.
Each server's lowest cost counts. A ratio is the better peer's cost divided by Pollis's.

Needs root, /dev/net/tun and hugepages, which it reserves. Exit status 2: a target was missed.
"""
import argparse
import contextlib
import os
import pathlib
import random
from collections.abc import Callable, Iterator

from bench.shape_list import ARGUMENTS, COMMANDS, FILES, SIZES, File, Fill, Shape
from lab import check, stock
from lab.measure.header import print_header, say_verdict
from lab.measure.local import POLLIS, LocalServer, cpu_seconds, encode, servers
from lab.resp import LocalConnection

RATIO_MIN = 0.9
BEHIND_MAX = 5 / 90  # share of the shapes
Costs = list[float]  # nanoseconds, for each server


def render(shape: Shape, request: str, count: int, arguments: dict[bytes, bytes]) -> bytes:
    draw, value = random.Random(1).random, "v" * shape.value
    lines = (request.format(i=i, k=int(draw() * shape.keys), r=int(draw() * 100), v=value).encode()
             for i in range(count))
    commands = (command.split() for line in lines for command in line.split(b" ; "))
    if "@" in request:
        return encode([arguments.get(word, word) for word in words] for words in commands)
    return encode(commands)


def named_arguments() -> dict[bytes, bytes]:
    return {name.encode(): text.encode() for name, text in ARGUMENTS.items()}


def render_fill(shape: Shape, fill: Fill) -> bytes:
    return b"".join(render(shape, request, count, named_arguments()) for count, request in fill)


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


def measure_shape(everyone: list[LocalServer], shape: Shape, rounds: int) -> Costs:
    fill = render_fill(shape, shape.fill)
    for server in everyone:
        refill(server, fill)
    if "@dump" in shape.request:  # each server restores its own format
        batches = [render(shape, shape.request, shape.requests, {b"@dump": server.call("DUMP", "key:0")})
                   for server in everyone]
    else:
        batches = [render(shape, shape.request, shape.requests, named_arguments())] * len(everyone)
    seconds: list[list[float]] = [[] for _ in everyone]
    for number in range(rounds):
        for server, batch, its_seconds in zip(everyone, batches, seconds):
            if shape.refills and number > 0:
                refill(server, fill)
            with subscribers(server, shape):
                its_seconds.append(server.cost(batch))
    return [min(its_seconds) * 1e9 / shape.requests for its_seconds in seconds]


def seconds_of_start(server: LocalServer) -> float:
    server.restart()
    control = pathlib.Path(f"/proc/{server.process.pid}/task/{server.process.pid}")
    return server.seconds() - (cpu_seconds(control) if server.name == POLLIS else 0)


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
    fill = render_fill(Shape(name, ""), file.fill)
    timed = measure_saves if name.startswith("save") else measure_loads
    for server in everyone:
        refill(server, fill)
    return [seconds * 1e9 / file.elements for seconds in timed(everyone, rounds)]


def measure(everyone: list[LocalServer], name: str, shape: Shape | File, rounds: int) -> Costs:
    if isinstance(shape, Shape):
        return measure_shape(everyone, shape, rounds)
    return measure_file(everyone, name, shape, rounds)


def print_verdict(ratios: dict[str, float]) -> bool:
    slow = [name for name, ratio in ratios.items() if ratio < RATIO_MIN]
    behind = [name for name, ratio in ratios.items() if ratio < 1]
    allowed = int(len(ratios) * BEHIND_MAX)
    good = say_verdict(not slow, f"below {RATIO_MIN} of the better peer: "
                       f"{', '.join(slow) or 'no shape'}; wanted: none")
    return good & say_verdict(len(behind) <= allowed,
                              f"{len(ratios) - len(behind)} of {len(ratios)} shapes are level or "
                              f"ahead; wanted: at least {len(ratios) - allowed}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME",
                        help="only this shape, or else those whose names contain NAME")
    parser.add_argument("--list", action="store_true", help="print the names of the shapes")
    parser.add_argument("--rounds", type=int, default=2, help="of each shape in a pass (2)")
    parser.add_argument("--passes", type=int, default=4, help="through the list (4)")
    parser.add_argument("--ours-only", action="store_true", help="no peers, as for a profile")
    options = parser.parse_args()
    known: dict[str, Shape | File] = {shape.name: shape for shape in COMMANDS + SIZES}
    known |= {f"{verb}-{file.name}": file for file in FILES for verb in ("save", "load")}
    wanted = [name for name in known if not options.names or any(
        text == name if text in known else text in name for text in options.names)]
    if not wanted:
        parser.error("no shape has such a name: see --list")
    if options.list:
        print("\n".join(wanted))
        return 0
    names = [POLLIS, *(() if options.ours_only else stock.CURRENT)]
    print_header(*(stock.find(name).server for name in names[1:]))
    print(f"\n{'shape, ns':<22}", *(f"{name:>11}" for name in names), f"{'ratio':>6}")
    with servers(names) as everyone:
        passes = [[measure(everyone, name, known[name], options.rounds) for name in wanted]
                  for _ in range(options.passes)]
    ratios = {}
    for name, results in zip(wanted, zip(*passes)):
        costs = [min(its) for its in zip(*results)]
        if costs[1:]:
            ratios[name] = min(costs[1:]) / costs[0]
        print(f"{name:<22}", *(f"{cost:11.1f}" for cost in costs),
              f"{ratios[name]:6.2f}" if ratios else "")
    return 0 if not ratios or print_verdict(ratios) else 2
