"""scripts/bench quick-failover runs, and fills its tables. No speed is judged."""
import os
import subprocess

import pytest

from bench.quick_failover import LIBRARIES, ROWS
from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_row_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "quick-failover", "--rounds", "1", "--against", BUILD], check=False,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    said = done.stdout + done.stderr
    rows = {words[0]: words[1:] for words in map(str.split, done.stdout.splitlines()) if words}
    assert all(name in rows for name in (*ROWS, *LIBRARIES) if not name.startswith("clients")), said
    assert "nan" not in rows["ioredis"] and "lost writes" not in done.stdout, said
    assert [rows[name][2] for name in LIBRARIES] == ["0"] * len(LIBRARIES), f"a library hangs: {said}"
