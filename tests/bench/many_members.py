"""Times pollis-cluster set against pollis-status, on mock nodes."""
import argparse
import statistics
import subprocess
import sys
import time

from lab.managed import TOOL
from lab.mock_settings import MockSettings
from lab.settings import ROOT


def seconds_of(*argv: str) -> float:
    began = time.monotonic()
    subprocess.run([*argv, "--timeout", "60"], check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - began


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--members", type=int, default=1000, help="mock nodes (1000)")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each tool (5)")
    options = parser.parse_args()
    with MockSettings(options.members) as mocks:
        runs = [(seconds_of(TOOL, "set", mocks.endpoints[0], "maxmemory", "5", "--quiet"),
                 seconds_of(f"{ROOT}/app/tools/monitoring/pollis-status", mocks.endpoints[0])) for _ in range(options.rounds)]
    change, status = (statistics.median(run[tool] for run in runs) for tool in (0, 1))
    print(f"{options.members} members: pollis-cluster set {change:.2f} s, pollis-status {status:.2f} s, ratio {change / status:.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
