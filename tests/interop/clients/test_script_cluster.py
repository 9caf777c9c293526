"""What scripts.js does by itself and by libraries, on a cluster of three: first of redis-servers, then of ours."""
import sys
import tempfile

import pytest

from lab import ROOT, Cluster, check
from test_script_clients import node_packages

FOR_CLUSTERS = ("redis@5", "connect-redis-9@npm:connect-redis@9")  # the older one knows no cluster of node-redis


def by_node(lab, first, folder):
    host, port = lab.address(first)
    said = lab.tool("env", f"NODE_PATH={folder}/node_modules", "node", f"{ROOT}/tests/interop/scripts.js", host, str(port), "cluster")
    done = said.strip().splitlines()
    check(done and done[-1].startswith("node-redis:"), f"scripts.js at {first}: {said[-1500:]}")
    return done


@pytest.mark.long
def test_script_cluster():
    with tempfile.TemporaryDirectory(prefix="pollis-scripts-") as folder:
        if not node_packages(folder, *FOR_CLUSTERS):
            print("skipped: npm's packages are not to be had")
            sys.exit(77)
        with Cluster(3, stock=3) as lab:
            for members in (("r1", "r2", "r3"), (1, 2, 3)):
                lab.create(*members)
                done = by_node(lab, members[0], folder)
    print("; ".join(done))
