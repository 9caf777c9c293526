"""The table "flood": latency beside SYNs, half-open connections and hostile frames."""
from bench.vhost.servers import WIDE_CLIENT_IP, WIDE_IP, Pollis, checked, client, median_p99
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict

FLOOD_RATE = 100000  # requests per second that are due, so that p99 is not a matter of the client's speed
HALF_OPEN, HALF_OPEN_MIN, HOSTILE_FRAMES, FLOOD_P99_MAX = 2000, 0.9, 1000000, 2


def before(run: Run, name: str) -> float:
    """A counter of the server's when the measured phase began."""
    return run["server_after"][name] - run["server_growth"].get(name, 0)


def flood_row(name: str, run: Run) -> None:
    after, growth = run["server_after"], run["server_growth"]
    busy, rx, tx = (growth.get(k, 0) for k in ("busy_cycles", "rx_cycles", "tx_cycles"))
    frames = growth.get("rx_packets", 0)
    print(f"{name:<10} {run['flood']:>9.0f} {run['rps']:>10.0f} {run['p50_us']:>8.1f} {run['p99_us']:>8.1f} {run['p999_us']:>8.1f} "
          f"{frames / run['seconds']:>10.0f} {(busy - rx - tx) / frames:>10.0f} {(rx + tx) / frames:>6.0f} {after['used_memory']:>11.0f} "
          f"{after['data_mbufs_in_use']:>6.0f} {after['control_mbufs_in_use']:>7.0f} {before(run, 'half_open'):>9.0f} "
          f"{growth.get('cookies_sent', 0):>9.0f}  {100 * run['server_busy']:.0f} %", flush=True)
    if name == "hostile":
        drops = sorted((k, v) for k, v in growth.items() if k.startswith("drop_") or k == "resets_limited")
        print("           refused: " + ", ".join(f"{k.removeprefix('drop_')} {v:.0f}" for k, v in drops))


def flood_table(processes: Processes, seconds: float, rounds: int, ceiling: int) -> bool:
    """The 99th percentile of 64 clients alone and beside three sorts of strangers, in turn, and what of those is left."""
    node = Pollis(processes, WIDE_IP, WIDE_CLIENT_IP, options=["--gateway", WIDE_CLIENT_IP.split("/", maxsplit=1)[0]])
    client(processes, node, ["--load-only", "--connections", 16])
    common = ["--connections", 64, "--pipeline", 16, "--rate", FLOOD_RATE, "--seconds", seconds, "--warm-up", 0.3]
    quiet: tuple[str, list[object]] = ("nobody", [])
    attacks: tuple[tuple[str, list[object]], ...] = (
        ("SYN flood", ["--flood", ceiling / 2]),
        ("half-open", ["--flood", HALF_OPEN * 10, "--flood-frames", HALF_OPEN]),  # all sent in the warm-up
        ("hostile", ["--flood", HOSTILE_FRAMES / seconds, "--flood-frames", HOSTILE_FRAMES, "--hostile"]))
    print(f"\n{'beside':<10} {'frames/s':>9} {'requests/s':>10} {'p50 us':>8} {'p99 us':>8} {'p999 us':>8} {'received/s':>10} {'cycles/rcv':>10} "
          f"{'+rx,tx':>6} {'used_memory':>11} {'mbufs':>6} {'control':>7} {'half-open':>9} {'cookies':>9}  busy")
    rows: dict[str, list[Run]] = {name: [] for name in ("nobody", *(name for name, _ in attacks))}
    for _ in range(rounds):
        for attack in attacks:
            for name, options in (quiet, attack):
                rows[name].append(checked(processes, node, f"flood, {name}", [*common, *options]))
                flood_row(name, rows[name][-1])
    last = checked(processes, node, "flood, afterwards", common)
    flood_row("afterwards", last)
    processes.stop(node.node)
    return flood_verdict(rows, last)


def flood_verdict(rows: dict[str, list[Run]], last: Run) -> bool:
    quiet, good = median_p99(rows["nobody"]), True
    for name, runs in rows.items():
        p99 = median_p99(runs)
        if name != "nobody":
            good &= say_verdict(p99 <= FLOOD_P99_MAX * quiet, f"p99 {p99:.1f} us beside {name}, {p99 / quiet:.2f} times the {quiet:.1f} us between them "
                                f"(medians of {len(runs)} and {len(rows['nobody'])}); wanted: at most {FLOOD_P99_MAX} times")
    held = min(before(run, "half_open") for run in rows["half-open"])
    good &= say_verdict(held >= HALF_OPEN_MIN * HALF_OPEN, f"at least {held:.0f} connections were half open meanwhile; wanted: {HALF_OPEN}")
    first = rows["nobody"][0]["server_after"]
    left = {k: last["server_after"][k] - first[k] for k in ("used_memory", "data_mbufs_in_use", "control_mbufs_in_use")}
    return say_verdict(left["used_memory"] <= 0, f"left afterwards: {left}; wanted: no memory") and good
