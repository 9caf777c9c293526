"""Scenarios with known outcomes, by which test_twin.py checks the runner itself."""
from twin import check, same_data, story


@story("A X", cluster=False)
def a_control_that_passes(a, x):
    """X replicates what is written to A."""
    written = a.write(10)
    same_data(a, x)
    x.must_have(written)


@story("X", cluster=False)
def a_wrong_expectation(x):
    """No server has a key that was never written."""
    x.must_have({"never written": "value"})


@story("X", cluster=False)
def only_stock_passes(x):
    """Only Pollis has a section Dpdk in INFO."""
    check("# Dpdk" not in x.ask("INFO", "dpdk"), "X is Pollis")
