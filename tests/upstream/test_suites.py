"""The test suites of Redis 7.0.15. Each test's output is the table of its suite."""
import pytest

from lab import ROOT, run_script

JOBS = {"cluster": 3, "integration": 2}  # their files mostly wait


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("suite", ["cluster", "integration", "commands", "standalone", "security",
                                   "tls", "aof", "set"])
def test_only_known_tests_fail(suite, monkeypatch):
    monkeypatch.delenv("POLLIS_SHAPE")  # each suite has its own default
    run_script("lab", "redis-suite", "--suite", suite, "--retry", "--jobs", str(JOBS.get(suite, 1)),
               "--logs", f"{ROOT}/build/results/{suite}")
