"""The parts of scripts/test --long: which tests each has, and which files it depends on."""
import fnmatch
import re
import zlib
from typing import NamedTuple

# Inputs are words, each the beginning of a path, in which * also matches a slash. A part that runs
# whole nodes depends on all of NODE. One that examines a subject, such as NICs, names its code.
COMMON = "meson.build meson_options.txt scripts/build scripts/install-deps tests/conftest.py tests/pytest.ini"
NODE = "proto/ cluster/ app/main.c app/meson.build app/data/ app/db/ app/net/ app/node/ app/sys/ drivers-config/"
LIVE = f"{NODE} tests/lab/"
STARTUP = "app/main.c app/sys/process/ app/net/port/ drivers-config/"
INSTALLED = f"{STARTUP} app/db/config/ app/packaging/ scripts/package tests/bench/train.py scripts/hugepages tests/lab/"
SIMULATORS = "tests/sim/ tests/history/ scripts/sim"
PLANTED = "tests/planted/*.py scripts/planted"
PLANTED_LIVE = (f"{PLANTED} tests/planted/live/ tests/lab/chaos/ tests/lab/stress/ scripts/chaos scripts/stress "
                "app/data/repl/ app/db/exec/feed app/node/loop/control_calls app/node/requests/pause proto/base/counter "
                "tests/lab/card tests/interop/network/test_card.py app/net/tcp/ app/net/port/")
PLATFORM = ("scripts/platforms scripts/package scripts/lib/platform_builds.py scripts/lib/debian_archive.py "
            "tests/interop/operations/test_platforms.py app/packaging/debian/ app/sys/ app/net/port/ app/net/tls/ "
            "proto/base/ app/db/cmd/values/bits app/db/cmd/values/hll app/db/cmd/values/vectors "
            "app/db/store/keyspace_lock")


class Group(NamedTuple):
    """The long tests whose ID matches pattern, dealt out to as many parts as it has shares.
    The files of these tests are inputs without being named, unless pattern has a parameter."""

    name: str
    pattern: str
    inputs: str
    shares: int = 1

    def parts(self) -> list[str]:
        if self.shares == 1:
            return [self.name]
        return [f"{self.name}-{number}" for number in range(1, self.shares + 1)]


GROUPS = (  # a test belongs to the first one that matches
    Group("migration", r"interop/cluster/test_(import|migration|slot_export)", LIVE),
    Group("memory", r"interop/server/test_memory", "app/db/ app/data/ app/sys/memory/ app/net/resp/ app/node/ tests/lab/"),
    Group("stalls", r"interop/server/test_stalls", LIVE),
    Group("many-lcores", r"interop/lcores/test_fifteen_lcores", LIVE),
    Group("network", r"interop/(network|transports)/", LIVE),
    Group("twin", r"twin/", LIVE, 2),
    Group("upstream-cluster", r"upstream/.*-cluster\]", f"{LIVE} tests/upstream/ scripts/redis-suite"),
    Group("upstream", r"upstream/", f"{LIVE} scripts/redis-suite"),
    Group("simulators", r"sim/", f"{NODE} {SIMULATORS}"),
    Group("model", r"model/", "tests/model/"),
    Group("sync-recovery", r"interop/cluster/test_sync_(recovery|arbiter|machines|moves|upgrade)", f"{LIVE} tests/history/"),
    Group("sync-soak", r"interop/cluster/test_sync_soak", f"{LIVE} tests/history/"),
    Group("planted-races", r"planted/.*by_live_clusters.*-races\]", PLANTED_LIVE),
    Group("planted-live", r"planted/.*by_live_clusters", PLANTED_LIVE),
    # Any change of the node can shift the seed that finds a bug.
    Group("planted-failover", r"planted/.*-failover\]",
          f"{NODE} {SIMULATORS} tests/planted/ scripts/planted tests/scenario/ tests/unit/cluster/"),
    Group("planted", r"planted/", f"{NODE} {SIMULATORS} {PLANTED} tests/unit/ tests/pkt/ tests/fuzz/ tests/stress/"),
    Group("cards", r"cards/", f"{STARTUP} app/net/tcp/ proto/inet/ app/node/loop/ scripts/test-cards tests/lab/measure/failover_probe.py"),
    Group("benchmarks", r"bench/", "app/bench/ app/net/tcp/ app/net/port/ scripts/bench tests/lab/"),
    Group("package", r"interop/operations/test_(package|container|report|service_rights)", f"{INSTALLED} scripts/"),
    Group("containers", r"interop/operations/test_(image|systemd)", INSTALLED),
    Group("manual", r"interop/operations/test_manual", f"{LIVE} {INSTALLED} README.md app/doc/*.md tests/golden/releases/"),
    Group("risks", r"interop/operations/test_risks", f"{LIVE} app/packaging/"),
    *(Group(f"platform-{name}", rf"test_platforms.*-{name}\]", PLATFORM)
      for name in ("installed", "debian-13", "newest-dpdk", "arm64")),
    Group("platform-clang", r"test_platforms.*-clang\]", f"{PLATFORM} {NODE}"),
    Group("platform-headers", r"test_platforms", f"{PLATFORM} {NODE} app/bench/ scripts/lib/compile_check.py"),
    Group("live", r"", f"{LIVE} README.md scripts/ tests/history/ app/packaging/pollis_"),
)
OTHER_PARTS = {  # with their inputs; their tests are not marked long
    "lint": "*.clang-tidy scripts/check scripts/lib/clang_tidy.py *.h",  # scripts/check has the changed C files
    "shapes": f"{LIVE} tests/interop/ tests/diff/ tests/twin/",
    "sanitized": f"{LIVE} {SIMULATORS} tests/interop/ tests/diff/",
    "unsanitized": f"{NODE} app/bench/ tests/",
}
PARTS = (*OTHER_PARTS, *(part for group in GROUPS for part in group.parts()))


def dealt(test_id: str, count: int) -> int:
    """A number below count that is the same for a test in every run."""
    return zlib.crc32(test_id.encode()) % count


def group_of(test_id: str) -> Group:
    return next(group for group in GROUPS if re.search(group.pattern, test_id))


def part_of(test_id: str) -> str:
    group = group_of(test_id)
    return group.parts()[dealt(test_id, group.shares)]


def inputs_of(part: str) -> list[str]:
    own = OTHER_PARTS.get(part) or next(group.inputs for group in GROUPS if part in group.parts())
    return f"{COMMON} {own}".split()


def depends_on(part: str, path: str) -> bool:
    """A Markdown page counts only for an input that ends in .md."""
    words = inputs_of(part)
    if path.endswith(".md"):
        words = [word for word in words if word.endswith(".md")]
    elif re.match(r"tests/(?!unit/)", path) and part in group_of(path).parts():
        return True
    return any(fnmatch.fnmatchcase(path, f"{word}*") for word in words)
