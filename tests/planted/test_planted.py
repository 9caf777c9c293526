"""scripts/lab planted: every planted bug is found by the tests that its file names."""
import pathlib

import pytest

from lab import run_script
from planted.bug import read_bugs


def test_planted_bugs_apply():
    run_script("lab", "planted", "--check")


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("area", ["failover", "others"])
def test_planted_bugs_are_found(area):
    bugs = [bug.name for bug in read_bugs(pathlib.Path(__file__).parent)
            if bug.name.startswith(("cluster_", "lossless_")) == (area == "failover")]
    assert bugs
    run_script("lab", "planted", *bugs)


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_planted_runner_tells_a_bug_from_none():
    run_script("lab", "planted", "--self-test")


@pytest.mark.long
@pytest.mark.alone  # some bugs show only if clients write fast enough
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("kind", ["races", "logic"])
def test_planted_bugs_are_found_by_live_clusters(kind):
    bugs = [bug.name for bug in read_bugs(pathlib.Path(__file__).parent)
            if "Must fail: live/" in bug.header and ("=thread" in bug.header) == (kind == "races")]
    assert bugs
    run_script("lab", "planted", "--live", *bugs)
