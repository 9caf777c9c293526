"""A little of scripts/lab chaos: faults on six nodes of ours, then manual failovers to and fro in a cluster with stock members."""
import os
import subprocess

import pytest

from lab import ROOT, check, stock


def chaos(*options):
    done = subprocess.run([os.path.join(ROOT, "scripts", "lab"), "chaos", *options], check=False, timeout=140, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    print(done.stdout, flush=True)
    check(done.returncode == 0, f"scripts/lab chaos {' '.join(options)}: exit status {done.returncode}")


def test_random_faults_lose_no_acknowledged_write():
    chaos("--seconds", "12", "--seed", "4")


def test_manual_failovers_with_stock_members_lose_no_write():
    chaos("--hand-back", "1", "--stock", "half", "--seed", "1")


@pytest.mark.parametrize("version", stock.CURRENT)
def test_restarts_beside_current_servers_lose_no_acknowledged_write(version):
    chaos("--stock", "half", "--version", stock.find(version).name, "--restarts", "--faults", "restart_primary", "--seconds", "12", "--seed", "2")
