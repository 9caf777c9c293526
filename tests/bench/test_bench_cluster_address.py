"""scripts/bench cluster-address runs, and every library follows the addresses. No speed is judged."""
import os
import re
import subprocess

import pytest

from bench.cluster_address import NAMES
from lab import BUILD, ROOT, Missing


@pytest.mark.long
@pytest.mark.alone
def test_each_part_is_measured():
    done = subprocess.run([f"{ROOT}/scripts/bench", "cluster-address", "--rounds", "1", "--faults", "freeze"],
                          check=False, env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stderr)
    output = done.stdout + done.stderr
    tables = {title: rows for title, *rows in map(str.splitlines, done.stdout.split("\n\n"))}
    for part in ("async", "sync"):
        assert re.findall(r"^(\S+)(?: +\d+){5,6}$", "\n".join(tables.get(f"{part}, freeze", [])), re.M) == [*NAMES], output
    assert {"own, freeze", "valkey, freeze"} <= set(tables), output
    assert re.search(r"^(ok|NOT MET): ", done.stdout, re.M) and "with sync-replication" not in done.stdout, output
