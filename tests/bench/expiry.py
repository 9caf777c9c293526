"""The delay between a key's expiry and its event, among many keys without a TTL.

Needs root. Exit status 2: an event of Pollis came too late.
"""
import argparse
import statistics
import time

from bench.kernel_server import Server
from lab import Processes
from lab.measure import programs
from lab.measure.header import say_verdict
from lab.network import isolate, take_down_on_signals

TIMERS = 20
TTL_S = 1
LATEST_S = 0.2


def event_delays(server: Server) -> list[float]:
    """The timers run one after another, so that none waits for the others."""
    delays = []
    with server.connect() as events:
        events.call("SUBSCRIBE", "__keyevent@0__:expired")
        for n in range(TIMERS):
            begun = time.monotonic()
            server.call("SET", f"timer:{n}", "x", "EX", TTL_S)
            events.receive()
            delays.append(time.monotonic() - begun - TTL_S)
    return delays


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=2000000, help="without a TTL (2000000)")
    programs.add_options(parser)
    options = parser.parse_args()
    isolate()
    take_down_on_signals()
    latest = []
    for program in programs.chosen(options):
        with Processes() as processes:
            server = Server(processes, program, "--notify-keyspace-events", "Ex").start()
            server.call("DEBUG", "POPULATE", options.keys, "key", 64)
            delays = event_delays(server)
        latest.append(max(delays))
        print(f"{program.name}: events come {statistics.median(delays):.3f} s late, at most {max(delays):.3f} s", flush=True)
    return 0 if say_verdict(latest[0] <= LATEST_S, f"the latest event: {latest[0]:.3f} s; wanted: at most {LATEST_S}") else 2
