"""scripts/bench-interface runs, and no reply is wrong or missing. No speed is judged."""
import pytest

from lab import run_script


@pytest.mark.long
@pytest.mark.alone
def test_the_benchmark_of_a_shared_interface_runs():
    run_script("bench-interface", "--seconds", "0.2", "--rounds", "1")
    run_script("bench-interface", "--untuned", "--rounds", "1")
    run_script("bench", "veth", "--rounds", "1")
    run_script("bench", "latency", "--seconds", "0.1", "--rounds", "1")
