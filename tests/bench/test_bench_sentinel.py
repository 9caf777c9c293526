"""scripts/bench sentinel runs, and fills its tables. No speed is judged."""
import os
import subprocess

import pytest

from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_fault_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "sentinel", "--rounds", "1", "--servers", "taps", "--routes", "sentinel",
                           "--libraries", "redis-rb"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    rows = [words for words in map(str.split, done.stdout.splitlines()) if words[:1] == ["redis-rb"]]
    assert [row[3] for row in rows] == 4 * ["0"], done.stdout + done.stderr
