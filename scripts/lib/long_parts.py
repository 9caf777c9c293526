"""The parts of scripts/test --long, and which tests each has."""
import re

PATTERNS = {  # a long test belongs to the first part whose pattern its ID matches
    "migration": r"interop/cluster/test_(import|migration|slot_export)",
    "memory": r"interop/server/test_memory",
    "stalls": r"interop/server/test_stalls",
    "many-lcores": r"interop/lcores/test_fifteen_lcores",
    "network": r"interop/(network|transports)/",
    "twin": r"twin/",
    "upstream-cluster": r"upstream/.*-cluster\]",
    "upstream-set": r"upstream/.*-set\]",
    "upstream": r"upstream/",
    "simulators": r"sim/",
    "model": r"model/",
    "sync-recovery": r"interop/cluster/test_sync_(recovery|arbiter|machines|moves|upgrade)",
    "sync-soak": r"interop/cluster/test_sync_soak",
    "planted-races": r"planted/.*by_live_clusters.*-races\]",
    "planted-live": r"planted/.*by_live_clusters",
    "planted-failover": r"planted/.*-failover\]",
    "planted": r"planted/",
    "cards": r"cards/",
    "benchmarks": r"bench/",
    "package": r"interop/operations/test_(package|container|report|service_rights)",
    "containers": r"interop/operations/test_(image|systemd)",
    "manual": r"interop/operations/test_manual",
    "risks": r"interop/operations/test_risks",
    **{f"platform-{name}": rf"test_platforms.*-{name}\]"
       for name in ("installed", "debian-13", "newest-dpdk", "arm64", "clang")},
    "platform-readme": r"test_platforms.*readme",
    "platform-headers": r"test_platforms",
    "live": r"",
}
PARTS = ("lint", "shapes", "sanitized", "unsanitized", *PATTERNS)  # the first four have no long tests


def part_of(test_id: str) -> str:
    return next(part for part, pattern in PATTERNS.items() if re.search(pattern, test_id))
