"""scripts/bench interface runs, and no reply is wrong or missing. No speed is judged."""
import subprocess

import pytest

from lab import ROOT, run_script, stock


@pytest.mark.long
@pytest.mark.alone
def test_the_benchmark_of_a_shared_interface_runs():
    run_script("bench", "interface", "--seconds", "0.2", "--rounds", "1")
    run_script("bench", "interface", "--untuned", "--rounds", "1")
    run_script("bench", "veth", "--rounds", "1")
    run_script("bench", "fixed-rates", "--seconds", "0.1", "--rounds", "1")


@pytest.mark.long
def test_one_writer_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    done = subprocess.run([f"{ROOT}/scripts/bench", "one-writer", "--rounds", "1"], capture_output=True,
                          text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    assert done.stdout.count("; wanted: ") == 7
