"""scripts/bench job-rate runs, and fills its table. No speed is judged."""
import os
import subprocess

import pytest

from bench.figures import job_rate
from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_server_runs_jobs():
    done = subprocess.run([f"{ROOT}/scripts/bench", "job-rate", "--rounds", "1"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    assert done.returncode == 0, done.stdout + done.stderr
    _, *rows = job_rate(done.stdout).table
    assert len(rows) == 2 and not any(cell.startswith("0") for row in rows for cell in row), done.stdout
