"""Resident bytes per element of realistic data, in Pollis and in stock servers.

Each data set goes into new servers with default settings, on the kernel's sockets. A figure is the
growth of the resident memory, once that has stopped falling, divided by the number of elements. A
ratio is the better peer's figure divided by Pollis's; with list-compress-depth it is Valkey's. The
last columns divide the memory of a replica after a full sync, and of the node after a restart from
its RDB file, by the primary's. Pollis takes memory in pages of 2 MB, so figures vary by about 2 %.

Needs root, and 3 GB of memory. Exit status 2: a target was missed.
"""
import argparse
import collections
import concurrent.futures
import functools
import statistics
from typing import NamedTuple

from bench import selection
from bench.data_sets import COMMON, COMPRESSED, HELD_OUT, LARGE_SORTED, DataSet, copies
from bench.kernel_server import PATIENCE_S, Server
from lab import Processes, check, wait_until
from lab.measure import programs
from lab.measure.header import say_verdict
from lab.measure.programs import Program
from lab.network import isolate, take_down_on_signals
from lab.process import die_with_parent

SETS = {data.name: data for data in COMMON + LARGE_SORTED + COMPRESSED + HELD_OUT}
# The sets of a group, its lowest ratio, and its lowest mean.
GROUPS = {"large sorted sets": (LARGE_SORTED, 0.75, 0), "compressed lists": (COMPRESSED, 0.9, 0), "held out": (HELD_OUT, 0, 0),
          "all but large sorted sets and compressed lists": (COMMON + HELD_OUT, 0.97, 1.05)}
COPY_MAX = 1.05
AT_ONCE = 4  # sets, because each waits for its servers to return memory
REST_S, SAMPLE_S = 2.5, 0.25  # Pollis returns pages that have been free for two passes, one a second
REST_BYTES = 256 << 10


class Row(NamedTuple):
    sizes: list[float]  # bytes per element, of each program
    replica: float  # in units of the primary
    restarted: float


def at_rest(servers: list[Server]) -> list[int]:
    """Stock servers would return their free pages only after 10 s."""
    samples: collections.deque[list[int]] = collections.deque(maxlen=1 + round(REST_S / SAMPLE_S))

    def rests() -> bool:
        for server in servers:
            if not server.program.is_node:
                server.call("MEMORY", "PURGE")
        samples.append([server.resident_bytes() for server in servers])
        return len(samples) == samples.maxlen and all(max(its) - min(its) < REST_BYTES for its in zip(*samples))

    wait_until(rests, "the resident memory stops changing", PATIENCE_S, every=SAMPLE_S)
    return samples[-1]


def measure(chosen: list[Program], data: DataSet) -> Row:
    die_with_parent()
    isolate()
    share = data.share()
    with Processes() as processes:
        servers = [Server(processes, program, *data.options).start() for program in chosen]
        empty = [server.resident_bytes() for server in servers]
        for server in servers:
            server.load(copies(share, data.tenants))
        grown = [full - before for full, before in zip(at_rest(servers), empty)]
        keys = {server.call("DBSIZE") for server in servers}
        primary, *others = servers
        for server in others:
            server.stop()
        replica = Server(processes, primary.program, *data.options).start()
        replica.follow(primary)
        primary.call("SAVE")
        restarted = Server(processes, primary.program, *data.options)
        (primary.folder / "dump.rdb").rename(restarted.folder / "dump.rdb")
        restarted.start()
        check(keys == {replica.call("DBSIZE")} == {restarted.call("DBSIZE")}, f"{data.name}: all servers have the same number of keys")
        return Row([size / (data.elements * data.tenants) for size in grown],
                   *((size - empty[0]) / grown[0] for size in at_rest([replica, restarted])))


def median(rounds: list[Row]) -> Row:
    return Row([statistics.median(its) for its in zip(*(row.sizes for row in rounds))],
               statistics.median(row.replica for row in rounds), statistics.median(row.restarted for row in rounds))


def ratio_of(data: DataSet, chosen: list[Program], row: Row) -> float:
    peers = list(zip(chosen, row.sizes))[1:]
    valkey = [size for program, size in peers if data in COMPRESSED and program.name.startswith("valkey")]
    return min(valkey or [size for _, size in peers]) / row.sizes[0]


def print_verdicts(ratios: dict[str, float], rows: dict[str, Row]) -> bool:
    """Prints the means of the groups that were measured completely."""
    verdicts = []
    for name, (sets, least, least_mean) in GROUPS.items():
        its = {data.name: ratios[data.name] for data in sets if data.name in ratios}
        mean = statistics.geometric_mean(its.values()) if len(its) == len(sets) else None
        if mean and len(its) > 1:
            print(f"{name}: {len(its)} sets, mean {mean:.2f}, from {min(its.values()):.2f} to {max(its.values()):.2f}")
        if its and least:
            low = [data for data, ratio in its.items() if ratio < least]
            verdicts.append((not low, f"{name}, below {least}: {', '.join(low) or 'no set'}; wanted: none"))
        if mean and least_mean:
            verdicts.append((mean >= least_mean, f"{name}: a mean of {mean:.2f}; wanted: {least_mean}"))
    large = [name for name, row in rows.items() if max(row.replica, row.restarted) > COPY_MAX]
    verdicts.append((not large, f"a replica or a restarted node above {COPY_MAX}: {', '.join(large) or 'no set'}; wanted: none"))
    return all([say_verdict(*verdict) for verdict in verdicts])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    selection.add_options(parser, SETS)
    programs.add_options(parser)
    options = parser.parse_args()
    sets = [SETS[name] for name in selection.selected(parser, options.only, list(SETS))]
    chosen = programs.chosen(options)
    isolate()
    take_down_on_signals()
    print(f"\n{'bytes':<22}{'per':<8}", *(f"{program.name:>11}" for program in chosen), " ratio  replica  restarted", flush=True)
    rows, ratios = {}, {}
    with concurrent.futures.ProcessPoolExecutor(AT_ONCE) as pool:
        scaled = [data._replace(tenants=min(max(round(data.tenants * options.scale), 1), 256)) for data in sets]
        results = pool.map(functools.partial(measure, chosen), [data for data in scaled for _ in range(options.rounds)])
        for data in sets:
            row = rows[data.name] = median([next(results) for _ in range(options.rounds)])
            if chosen[1:]:
                ratios[data.name] = ratio_of(data, chosen, row)
            print(f"{data.name:<22}{data.element:<8}", *(f"{size:11.1f}" for size in row.sizes),
                  f"{ratios[data.name]:6.2f}" if ratios else f"{'-':>6}", f"{row.replica:8.2f} {row.restarted:10.2f}", flush=True)
    print()
    return 0 if print_verdicts({} if options.against else ratios, rows) else 2
