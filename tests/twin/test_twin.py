"""The twin scenarios as tests, and checks that the runner cannot pass without testing."""
import pytest

import runner
import runner_checks
from lab import shape, stock

STORIES = {tell.__name__: tell for tell in runner.load()}
QUICK = [tell for tell in STORIES.values() if tell.quick]
WITH_CURRENT_PEERS = (
    "a_manual_failover_loses_nothing",
    "a_replica_takes_over_from_a_killed_primary",
    "transactions_are_whole_while_the_primary_changes",
    "sharded_messages_are_published_at_any_member",
    "no_key_stays_behind_in_a_slot_that_is_given_away",
)


def parameters(cases):
    """A test's time limit covers a run of Pollis and, after a failure, the control."""
    return pytest.mark.parametrize("tell, version", [
        pytest.param(tell, version, id=runner.title(tell, version),
                     marks=pytest.mark.timeout(2 * (tell.seconds + 2 * runner.GRACE_S)))
        for tell, version in cases])


@pytest.mark.repeats_on_kernel
@parameters(runner.cases(QUICK))
def test_quick_scenario(tell, version):
    runner.verify(tell, shape().name, version)


@parameters((STORIES[name], version) for name in WITH_CURRENT_PEERS for version in stock.CURRENT)
def test_with_current_peers(tell, version):
    runner.verify(tell, shape().name, version)


@pytest.mark.long
@pytest.mark.shapes("three", "kernel")
@parameters(runner.cases(tell for tell in STORIES.values() if not tell.quick))
def test_scenario(tell, version):
    runner.verify(tell, shape().name, version)


@pytest.mark.long
@parameters(runner.cases(QUICK))
def test_quick_scenario_with_three_lcores(tell, version):
    runner.verify(tell, "three", version)


@pytest.fixture
def private_logs(monkeypatch, tmp_path):
    """Keeps the logs of deliberate failures out of build/twin."""
    monkeypatch.setattr(runner, "LOGS", tmp_path)
    return tmp_path


@pytest.mark.parametrize("version", (stock.DEBIAN, *stock.CURRENT))
def test_the_control_passes_with_stock(version):
    stock.find(version)
    outcome = runner.run_story(runner_checks.a_control_that_passes, "stock", version)
    assert outcome.word == "passed", outcome


def test_a_scenario_that_stock_fails_too_is_an_error(private_logs):
    with pytest.raises(AssertionError, match="error of the harness.*X lacks 1 of 1.*X lacks 1 of"):
        runner.verify(runner_checks.a_wrong_expectation, shape().name)
    assert len(list(private_logs.glob("*/X.log"))) == 2


def test_a_scenario_that_only_pollis_fails_is_a_failure(private_logs):
    with pytest.raises(AssertionError, match="redis-7.0 passes, Pollis fails: X is Pollis"):
        runner.verify(runner_checks.only_stock_passes, shape().name)


@pytest.mark.parametrize("rows, in_ci, status", [
    (["passed passed"], True, 0),
    (["passed passed", "passed FAILED"], False, 1),
    (["passed passed", "FAILED -"], False, 1),
    (["passed passed", "skipped -"], False, 0),
    (["passed passed", "skipped -"], True, 1),
    (["skipped -"], False, 1),
    ([], False, 1),
])
def test_exit_status_of_the_table(monkeypatch, rows, in_ci, status):
    monkeypatch.setenv("CI", "true" if in_ci else "")
    table = [dict(zip(runner.COLUMNS, map(runner.Outcome, row.split()))) for row in rows]
    assert runner.summarize(table) == status
