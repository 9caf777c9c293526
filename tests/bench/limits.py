"""usage: scripts/bench limits [OPTIONS OF PYTEST]

Runs tests/bench/limits_*.py, one at a time, and prints what each measured. These compare
times with fixed limits, so they need root and an otherwise idle machine.
"""
import glob
import os
import sys

from lab import ROOT


def main() -> None:
    if "--help" in sys.argv:
        print(__doc__, end="")
        return
    os.chdir(f"{ROOT}/tests")
    os.execv(sys.executable, [sys.executable, "-m", "pytest", "-rP",
                              *sorted(glob.glob("bench/limits_*.py")), *sys.argv[1:]])
