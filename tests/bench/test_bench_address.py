"""scripts/bench address runs, and every library follows the address. No speed is judged."""
import os
import re
import subprocess

import pytest

from bench.address import LIBRARIES
from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_part_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "address", "--rounds", "1", "--faults", "freeze", "handover"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    output = done.stdout + done.stderr
    tables = {title: rows for title, *rows in map(str.splitlines, done.stdout.split("\n\n"))}
    for fault in ("freeze", "handover"):
        working = re.findall(r"^(\S+)(?: +\d+){6}$", "\n".join(tables.get(f"Pollis, {fault}", [])), re.M)
        assert working == [*LIBRARIES], output
    assert "Valkey, freeze" in tables and len(re.findall(r"^aim (met|missed): ", done.stdout, re.M)) == 2, output
    assert re.search(r"^(ok|NOT MET): ", done.stdout, re.M) and "were lost" not in done.stdout, output
