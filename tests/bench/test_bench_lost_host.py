"""scripts/bench lost-host runs, and loses no write. No speed is judged, and etcd is left out."""
import os
import subprocess

import pytest

from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.timeout(900)  # the first run compiles Go's library
@pytest.mark.parametrize("part, rows", [("one", 6), ("pairs", 6), ("zone", 6), ("clients", 14)])
def test_each_row_is_measured(part, rows):
    done = subprocess.run([f"{ROOT}/scripts/bench", "lost-host", "--rounds", "1", "--only", part], check=False,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    assert done.returncode == 0, done.stdout + done.stderr
    assert sum(" nan " in line for line in done.stdout.splitlines()) == rows  # there is no V
