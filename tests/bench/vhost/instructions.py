"""Counts the instructions of a request with callgrind, for --instructions."""
import os
import re
import subprocess

from bench.vhost.servers import fail
from lab import ROOT
from lab.measure.header import print_header

COUNT_BUILD = os.path.join(ROOT, "build/count")  # for a processor that valgrind knows


def instructions() -> None:
    """Per request, of the path without DPDK: the difference of two counts, so that start and loading cost nothing."""
    few, many = 32000, 64000
    subprocess.run([f"{ROOT}/scripts/build", "count"], check=True)
    print_header()
    for op in ("get", "set", "limit"):
        counts = []
        for requests in (few, many):
            out = subprocess.run(["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null",
                                  f"{COUNT_BUILD}/tests/bench/bench_path", op, str(requests)],
                                 capture_output=True, text=True, timeout=300, check=False)
            found = re.search(r"Collected : (\d+)", out.stderr)
            if out.returncode != 0 or found is None:
                fail(f"callgrind ended with status {out.returncode}:\n{out.stderr[-1500:]}")
            counts.append(int(found.group(1)))
        print(f"instructions per {op.upper()}: {(counts[1] - counts[0]) / (many - few):.0f}", flush=True)
