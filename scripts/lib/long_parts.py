"""The parts of scripts/test --long, and the record of when each has passed."""
import pathlib
import re
import subprocess
import zlib
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
RECORD = ROOT / "tests" / "long-parts.tsv"
COLUMNS = ("part", "passed at", "seconds")


class Group(NamedTuple):
    """The long tests whose ID matches pattern, dealt out to as many parts as it has shares."""

    name: str
    pattern: str
    shares: int = 1

    def parts(self) -> list[str]:
        if self.shares == 1:
            return [self.name]
        return [f"{self.name}-{number}" for number in range(1, self.shares + 1)]


GROUPS = (  # a test belongs to the first one that matches
    Group("migration", r"interop/cluster/test_(import|migration|slot_export)"),
    Group("memory", r"interop/server/test_memory"),
    Group("stalls", r"interop/server/test_stalls"),
    Group("many-lcores", r"interop/lcores/test_fifteen_lcores"),
    Group("network", r"interop/(network|transports)/"),
    Group("twin", r"twin/", 2),
    Group("upstream-cluster", r"upstream/.*-cluster\]"),
    Group("upstream", r"upstream/"),
    Group("simulators", r"sim/"),
    Group("model", r"model/"),
    Group("sync-recovery", r"interop/cluster/test_sync_recovery"),
    Group("planted-races", r"planted/.*by_live_clusters.*-races\]"),
    Group("planted-live", r"planted/.*by_live_clusters"),
    Group("planted-failover", r"planted/.*-failover\]"),
    Group("planted", r"planted/"),
    Group("cards", r"cards/"),
    Group("benchmarks", r"bench/"),
    Group("package", r"interop/operations/test_(package|container|report|service_rights)"),
    Group("containers", r"interop/operations/test_(image|systemd)"),
    Group("manual", r"interop/operations/test_manual"),
    *(Group(f"platform-{name}", rf"test_platforms.*-{name}\]")
      for name in ("installed", "debian-13", "newest-dpdk", "arm64", "clang")),
    Group("platform-headers", r"test_platforms"),
    Group("live", r""),
)
OTHER_PARTS = ("lint", "shapes", "sanitized", "unsanitized")  # their tests are not marked long
PARTS = (*OTHER_PARTS, *(part for group in GROUPS for part in group.parts()))


def dealt(test_id: str, count: int) -> int:
    """A number below count that is the same for a test in every run."""
    return zlib.crc32(test_id.encode()) % count


def part_of(test_id: str) -> str:
    group = next(group for group in GROUPS if re.search(group.pattern, test_id))
    return group.parts()[dealt(test_id, group.shares)]


def git(*arguments: str) -> str | None:
    """Returns None if git fails, as it does outside a checkout."""
    try:
        done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True,
                              check=False)
    except FileNotFoundError:
        return None
    return done.stdout.strip() if done.returncode == 0 else None


def read_record() -> dict[str, list[str]]:
    rows = [line.split("\t") for line in RECORD.read_text().splitlines()[1:]]
    known = {part: values for part, *values in rows}
    return {part: known.get(part, ["-", "-"]) for part in PARTS}


def record_pass(part: str, seconds: float) -> None:
    """A tree with uncommitted changes is no commit, so its result is not recorded."""
    changes = git("status", "--porcelain", "--", ".", f":!{RECORD.relative_to(ROOT)}")
    commit = git("rev-parse", "--short=8", "HEAD")
    if changes == "" and commit is not None:
        record = read_record() | {part: [commit, f"{seconds:.0f}"]}
        rows = [COLUMNS, *((name, *values) for name, values in record.items())]
        RECORD.write_text("".join("\t".join(row) + "\n" for row in rows))
