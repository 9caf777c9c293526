"""The table "idle": the cost of 100,000 connections, of which most are silent."""
from bench.vhost.servers import WIDE_CLIENT_IP, WIDE_CLIENT_MB, WIDE_IP, Pollis, checked, client
from lab import Processes
from lab.measure.header import say_verdict

IDLE_CONNECTIONS, IDLE_ACTIVE, IDLE_ADDRESSES, IDLE_BYTES_MAX, IDLE_LOSS_MAX = 100000, 10000, 8, 1024, 0.25


def idle_table(processes: Processes, seconds: float) -> bool:
    """Bytes of a connection that is silent, and what so many of them cost those that are not."""
    node = Pollis(processes, WIDE_IP, WIDE_CLIENT_IP, WIDE_CLIENT_MB, ["--maxclients", IDLE_CONNECTIONS + 100])
    client(processes, node, ["--load-only", "--connections", 16])
    few = checked(processes, node, "idle", ["--connections", 16, "--seconds", 0.1])
    rows = []
    print(f"\n{'connections':>11} {'of them ask':>11} {'requests/s':>10} {'cycles/req':>10} {'+rx,tx':>7} {'p50 us':>8} {'p99 us':>8} "
          f"{'retransmits':>11} {'tx lost':>7} {'mbufs in use':>12} {'used_memory':>11}  busy")
    for connections, active in ((IDLE_ACTIVE, 0), (IDLE_CONNECTIONS, IDLE_ACTIVE)) * 2:
        run = checked(processes, node, "idle", ["--connections", connections, "--addresses", IDLE_ADDRESSES, "--seconds", seconds] +
                      (["--active", active] if active else []))
        after, growth = run["server_after"], run["server_growth"]
        rows.append(run)
        print(f"{connections:>11} {active or connections:>11} {run['rps']:>10.0f} {run['cycles_per_request']:>10.0f} "
              f"{run['rx_tx_cycles_per_request']:>7.0f} {run['p50_us']:>8.0f} {run['p99_us']:>8.0f} {run['server_retransmits']:>11.0f} "
              f"{growth.get('drop_tx_full', 0):>7.0f} {after['data_mbufs_in_use']:>12.0f} {after['used_memory']:>11.0f}  "
              f"{100 * run['server_busy']:.0f} %", flush=True)
    processes.stop(node.node)
    after = rows[-1]["server_after"]
    heap = (after["used_memory"] - few["server_after"]["used_memory"]) / IDLE_CONNECTIONS
    slot = after["connection_bytes"]
    before, beside = max(r["rps"] for r in rows[0::2]), max(r["rps"] for r in rows[1::2])
    good = say_verdict(heap + slot <= IDLE_BYTES_MAX,
                       f"{heap + slot:.0f} bytes per idle connection: {slot:.0f} of the stack's tables and {heap:.0f} of the heap, measured; "
                       f"wanted: at most {IDLE_BYTES_MAX}. {after['connection_trouble_bytes']:.0f} more are set aside for connections with "
                       "losses, which no idle one uses")
    return say_verdict(beside >= (1 - IDLE_LOSS_MAX) * before,
                       f"{beside:.0f} requests/s beside {IDLE_CONNECTIONS} connections are {100 * (beside / before - 1):+.0f} % of {before:.0f} with "
                       f"{IDLE_ACTIVE} in all; wanted: within {100 * IDLE_LOSS_MAX:.0f} %") and good
