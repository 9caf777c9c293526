"""What scripts.js does by itself and by libraries, on a cluster of three: first of redis-servers, then of ours."""
import pytest

from lab import Cluster, check
from lab.client_programs import node_program


@pytest.mark.long
def test_node_js_libraries_work_on_a_cluster():
    program = node_program("scripts.js")
    with Cluster(3, stock=3) as lab:
        for members in (("r1", "r2", "r3"), (1, 2, 3)):
            lab.create(*members)
            said = lab.tool(*program, *map(str, lab.address(members[0])), "cluster")
            done = said.strip().splitlines()
            check(done and done[-1].startswith("node-redis:"), f"scripts.js at {members[0]}: {said[-1500:]}")
