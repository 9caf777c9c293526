"""scripts/bench-failover: what it reads from logs, and one failover by a cut wire, whose phases come in order and whose trace holds."""
import json
import os
import subprocess
import sys
import tempfile
import time

from lab.measure.failover_trace import Trace
from lab import ROOT, check

TIMEOUT_MS = 1000
IDS = {1: "a" * 40, 2: "b" * 40, 3: "c" * 40}
FAULT_S = time.mktime((2026, 11, 25, 12, 0, 0, 0, 0, -1))


def line(ms, words):
    return f"7:M 25 Nov 2026 12:00:0{ms // 1000}.{ms % 1000:03} * {words}\n"


def breaches(ms, words):
    return len(Trace({2: line(ms, words)}, IDS).breaches(1, FAULT_S, TIMEOUT_MS))


def logs_are_read():
    """Each kind of breach is seen, and what is none is not taken for one."""
    suspected = f"*** NODE {IDS[1]} possibly failing"
    for ms, words, count in (
            (1010, f"{suspected}: no answer for 1001 ms", 0),
            (1010, f"{suspected}: no answer for 999 ms", 1),   # its own claim
            (900, f"{suspected}: no answer for 1001 ms", 1),   # the fault came later than it says
            (1010, suspected, 0), (900, suspected, 1),         # a redis-server claims nothing
            (1010, f"*** NODE {IDS[3]} possibly failing", 1),  # nobody struck it
            (900, f"Marking node {IDS[1]} as failing (quorum reached).", 0)):
        check(breaches(ms, words) == count, f"{words} {ms} ms after the fault: not {count} breaches")
    trace = Trace({2: line(1020, f"Marking node {IDS[1]} as failing (quorum reached).") + line(1040, "Failover election won: I'm the new master."),
                   3: line(1015, suspected) + line(1030, "Starting a failover election for epoch 4.")}, IDS)
    check(trace.phases(1, 2, FAULT_S) == {"pfail": 1015, "fail": 1020, "wins": 1040}, "another's request for votes is not the successor's")


def one_failover():
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "result.json")
        done = subprocess.run([sys.executable, os.path.join(ROOT, "scripts", "bench-failover"), "--rounds", "1", "--kinds", "pollis-fast", "--how", "cut",
                               "--node-timeout", str(TIMEOUT_MS), "--json", path], capture_output=True, text=True, timeout=120, check=False)
        check(done.returncode == 0, f"bench-failover: {done.stdout[-1500:]}{done.stderr[-1500:]}")
        with open(path, encoding="utf-8") as f:
            phases = json.load(f)["kinds"]["pollis-fast"][0]
    order = [phases[name] for name in ("pfail", "fail", "asks", "wins", "acked")]
    check(order == sorted(order) and order[0] >= TIMEOUT_MS - 20, f"phases out of order or too early: {phases}")
    return order[-1]


def main():
    logs_are_read()
    begun = time.monotonic()
    acked = one_failover()
    print(f"bench_failover: a wire was cut, a successor served {acked} ms later (timeout {TIMEOUT_MS} ms); {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    main()
