"""The main table: GET and SET on Pollis, redis-server and Valkey."""
import itertools
import time

from bench.vhost.servers import VALKEY_PORT, Redis, RestingServer, best, load, pollis_for, run_once
from bench.vhost.shape_list import Shape
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict

BUSY_MIN = 0.95
RATIO_MIN = 5
GATE = ("get", 64, 1, 64)
AIMS = (("get-c64-p1-64B", "valkey_ratio", "Valkey", 20),
        ("get-c64-p16-64B", "valkey_ratio", "Valkey", 7),
        ("set-c16-p1-100000B", "ratio", "redis-server", 1.5),
        ("get-c16-p1-100000B-card", "valkey_ratio", "Valkey", 1.5),
        ("set-c16-p1-100000B-card", "valkey_ratio", "Valkey", 1.5))


def row_of(shape: Shape, pollis: Run, redis: Run, ceiling: int) -> Run:
    return {
        "shape": shape.name, "op": shape.op, "connections": shape.connections, "pipeline": shape.pipeline,
        "value_size": shape.value, "keys": shape.keys,
        "pollis_rps": round(pollis["rps"]), "redis_rps": round(redis["rps"]),
        "ratio": round(pollis["rps"] / redis["rps"], 2), "macswap_pps": ceiling,
        "cycles_per_request": round(pollis["cycles_per_request"]),
        "rx_tx_cycles_per_request": round(pollis["rx_tx_cycles_per_request"]),
        "packets_per_request": round(pollis["packets_per_request"], 4),
        "p50_us": pollis["p50_us"], "p99_us": pollis["p99_us"], "p999_us": pollis["p999_us"],
        "redis_p50_us": redis["p50_us"], "redis_p99_us": redis["p99_us"], "redis_p999_us": redis["p999_us"],
        "server_busy": round(pollis["server_busy"], 4), "client_limited": pollis["server_busy"] < BUSY_MIN,
        "retransmits": round(pollis["server_retransmits"]),
    }


def head(with_valkey: bool = False) -> str:
    valkey = f" {'valkey/s':>9} {'ratio':>6}" if with_valkey else ""
    return (f"{'shape':<29} {'pollis/s':>10} {'redis/s':>9} {'ratio':>6}{valkey} {'% of wire':>9} "
            f"{'cycles/req':>10} {'+rx,tx':>7} {'pkts/req':>8} {'p50 us':>8} {'p99 us':>8} "
            f"{'p999 us':>8}  {'redis p50':>9} {'p99':>8}  busy")


def print_row(row: Run) -> None:
    share = 100 * row["pollis_rps"] / row["macswap_pps"]
    valkey = f" {row['valkey_rps']:>9} {row['valkey_ratio']:>6.1f}" if "valkey_rps" in row else ""
    print(f"{row['shape']:<29} {row['pollis_rps']:>10} {row['redis_rps']:>9} {row['ratio']:>6.1f}{valkey} {share:>9.0f} "
          f"{row['cycles_per_request']:>10} {row['rx_tx_cycles_per_request']:>7} {row['packets_per_request']:>8.3f} "
          f"{row['p50_us']:>8.1f} {row['p99_us']:>8.1f} {row['p999_us']:>8.1f}  {row['redis_p50_us']:>9.1f} "
          f"{row['redis_p99_us']:>8.1f}  {100 * row['server_busy']:.0f} %{' client' if row['client_limited'] else ''}", flush=True)


def main_table(processes: Processes, wanted: list[Shape], valkey: str | None, rounds: int,
               seconds: float, ceiling: int, until: float) -> list[Run]:
    """Each round visits all shapes, so that a slow minute of the machine does not decide a row.

    No shape begins after the monotonic time until.
    """
    print(f"\n{head(valkey is not None)}", flush=True)
    peers = [Redis(processes)] + ([Redis(processes, "valkey", valkey, VALKEY_PORT)] if valkey else [])
    ours, port = pollis_for(processes, wanted[0]), wanted[0].port
    rows, loaded = [], None
    runs: dict[str, list[list[Run]]] = {}
    for _, shape in itertools.product(range(rounds), wanted):
        if time.monotonic() > until:
            break
        if shape.port != port:
            ours.rest(False)
            processes.stop(ours.node)
            ours, port = pollis_for(processes, shape), shape.port
            loaded = None
        if shape.value != loaded:
            load(processes, (ours, *peers), shape)
            loaded = shape.value
        servers: list[RestingServer] = [ours, *peers]
        runs.setdefault(shape.name, []).append([run_once(processes, server, shape, seconds) for server in servers])
    for shape in wanted:
        if shape.name not in runs:
            print(f"{shape.name:<29} left out: no time left")
            continue
        pollis_run, redis_run, *valkey_runs = (best(list(of_server)) for of_server in zip(*runs[shape.name]))
        rows.append(row_of(shape, pollis_run, redis_run, ceiling))
        for run in valkey_runs:
            rows[-1].update(valkey_rps=round(run["rps"]), valkey_p99_us=run["p99_us"],
                            valkey_ratio=round(pollis_run["rps"] / run["rps"], 2))
        print_row(rows[-1])
    return rows


def print_aims(rows: list[Run]) -> None:
    for shape, field, peer, aim in AIMS:
        for row in rows:
            if row["shape"] == shape and field in row:
                print(f"aim {'met' if row[field] >= aim else 'missed'}: {shape} is "
                      f"{row[field]:.1f} times {peer}; the aim is {aim}")


def verdict(rows: list[Run]) -> bool:
    for row in rows:
        if (row["op"], row["connections"], row["pipeline"], row["value_size"]) == GATE:
            return say_verdict(row["ratio"] > RATIO_MIN, f"{row['shape']} is {row['ratio']:.1f} times redis-server; wanted: more than {RATIO_MIN}")
    return True
