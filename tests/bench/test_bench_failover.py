"""scripts/bench-failover: what it reads from logs, and one failover of each kind of server, whose phases come in order."""
import json
import os
import subprocess
import time

import pytest

from lab import ROOT, check, stock
from lab.measure.failover_trace import Trace

TIMEOUT_MS = 1000
IDS = {1: "a" * 40, 2: "b" * 40, 3: "c" * 40}
FAULT_S = time.mktime((2026, 11, 25, 12, 0, 0, 0, 0, -1))


def line(ms, words):
    return f"7:M 25 Nov 2026 12:00:0{ms // 1000}.{ms % 1000:03} * {words}\n"


def breaches(ms, words):
    return len(Trace({2: line(ms, words)}, IDS).breaches(1, FAULT_S, TIMEOUT_MS))


def test_logs_are_read():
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


def one_failover(path, *options):
    """Return what the script measured, after a check of the order of the phases."""
    done = subprocess.run([os.path.join(ROOT, "scripts", "bench-failover"), "--rounds", "1", "--node-timeout", str(TIMEOUT_MS),
                           "--json", path, *options], capture_output=True, text=True, check=False)
    check(done.returncode == 0, f"bench-failover: {done.stdout[-1500:]}{done.stderr[-1500:]}")
    result = json.loads(path.read_text(encoding="utf-8"))
    [[phases]] = result["kinds"].values()
    order = [phases[name] for name in ("pfail", "fail", "asks", "wins", "acked")]
    check(order == sorted(order), f"phases out of order: {phases}")
    return result


@pytest.mark.alone
def test_a_failover_of_pollis_is_measured(tmp_path):
    """The script itself fails if a node was suspected before the node timeout."""
    one_failover(tmp_path / "result.json", "--kinds", "pollis-fast", "--how", "cut")


@pytest.mark.alone
@pytest.mark.parametrize("version", [
    stock.DEBIAN, *(pytest.param(version, marks=pytest.mark.long) for version in stock.CURRENT)])
def test_a_failover_of_stock_is_measured(tmp_path, version):
    stock.find(version)
    result = one_failover(tmp_path / "result.json", "--kinds", "redis-server", "--stock", version, "--node-timeout", "500")
    assert result["peer"].startswith(version.replace("-", "-server "))
