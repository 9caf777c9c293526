"""scripts/bench busy-set runs, and fills its tables. No speed is judged."""
import os
import subprocess

import pytest

from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_part_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "busy-set", "--rounds", "1", "--seconds", "5"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    names = [line.split()[0] for line in done.stdout.splitlines() if line.strip()]
    assert [names.count(name) for name in ("valkey", "taps", "stop", "cut")] == [1, 2, 3, 3], done.stdout + done.stderr
