"""scripts/bench incident and bulk run, and fill their tables. No speed is judged."""
import os
import subprocess

import pytest

from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_case_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "incident", "--servers", "pollis", "--rounds", "1",
                           "--megabytes", "5", "--rate", "1000", "--data", "mixed"], check=False,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    rows = [line.split() for line in done.stdout.splitlines()]
    assert [row[-1] for row in rows if row[:2] == ["writes", "lost"]] == ["0"] * 3, done.stdout + done.stderr
    assert [row[-1] for row in rows if row[:2] == ["full", "syncs"]][1:] == ["0", "1"]
    assert "go-redis, s" in done.stdout


@pytest.mark.long
@pytest.mark.alone
def test_each_bulk_job_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "bulk", "--stock", "--rounds", "1", "--megabytes", "5"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    assert (done.returncode, done.stdout.count("time, s")) == (0, 4), done.stdout + done.stderr
