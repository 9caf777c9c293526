"""scripts/bench failures runs, and fills its table. No speed is judged."""
import os
import subprocess

import pytest

from bench.failure_cases import CASES
from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_each_case_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "failures", "--rounds", "1"], check=False,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    rows = {words[0]: words[1:] for words in map(str.split, done.stdout.splitlines()) if words}
    for name, case in CASES.items():
        assert name in rows and rows[name][1] == "1", f"{name}: {done.stdout}{done.stderr}"
        assert case.limit or rows[name][-1].isdigit(), f"stock has not played {name}: {done.stdout}"
