"""scripts/planted: every planted bug is found by the tests that its file names."""
import pytest

from lab import run_script


def test_planted_bugs_apply():
    run_script("planted", "--check")


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_planted_bugs_are_found():
    run_script("planted")


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_planted_runner_tells_a_bug_from_none():
    run_script("planted", "--self-test")


@pytest.mark.long
@pytest.mark.alone  # some bugs show only if clients write fast enough
@pytest.mark.timeout(3600)
def test_planted_bugs_are_found_by_live_clusters():
    run_script("planted", "--live")
