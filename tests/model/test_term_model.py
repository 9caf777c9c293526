"""Spin finds no violation in term.pml, and finds one whenever a rule is left out."""
import pathlib
import re
import subprocess

import pytest

from lab import require

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

MODEL = pathlib.Path(__file__).with_name("term.pml")
NAMES = re.findall(r"^#define (\w+) +\d+", MODEL.read_text().split("#define RULE")[0], re.M)


def verify(off):
    require("spin", "gcc")
    subprocess.run(["spin", f"-DOFF={off}", "-a", MODEL], check=True)
    subprocess.run(["gcc", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=1000", "-o", "pan", "pan.c"],
                   check=True)
    return subprocess.run(["./pan", "-E", "-n", "-w22"], text=True, stdout=subprocess.PIPE).stdout


def test_all_agree_on_the_leader_and_no_slot_is_taken_back():
    output = verify(0)
    assert "errors: 0" in output and not re.search("not completed|too small", output), output
    assert int(re.search(r"(\d+) states, stored", output)[1]) > 10_000


@pytest.mark.parametrize("name", NAMES)
def test_an_omitted_rule_is_found_and_a_goal_is_reached(name):
    output = verify(name)
    assert "assertion violated" in output, output
    assert (re.search(r"violated \(+1\d\d!=", output) is not None) == name.startswith("SEE_")
