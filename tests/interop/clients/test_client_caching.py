"""The client-side caches of node-redis and redis-py return no stale value. After a write has been
acknowledged, the reader sends a PING, and must then read the new value."""
import subprocess

import pytest

from lab import NODE_IP, PORT, Node, check
from lab.client_programs import node_program, python_program

pytestmark = pytest.mark.shapes("three")

PAIRS, ROUNDS = 6, 300
GETS_PER_ROUND = 3  # of which the last one must come from the cache


@pytest.mark.parametrize("program, source", [(node_program, "caching.js"),
                                             (python_program, "caching.py")],
                         ids=["node-redis", "redis-py"])
def test_no_stale_value_after_an_acknowledged_write(program, source):
    command = [*program(source), NODE_IP, str(PORT), str(ROUNDS)]
    with Node() as node:
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=100)
        check(result.returncode == 0, result.stderr[-2000:])
        gets = node.redis().info("commandstats")["cmdstat_get"]["calls"]
        check(PAIRS * ROUNDS <= gets <= PAIRS * ROUNDS * (GETS_PER_ROUND - 1),
              f"{gets} GETs have reached the node")
