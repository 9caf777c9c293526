"""Spin finds no violation in silence.pml, and finds one whenever a rule is left out."""
import pathlib
import re
import subprocess

import pytest

from lab import require

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

MODEL = pathlib.Path(__file__).with_name("silence.pml")
NAMES = re.findall(r"^#define (\w+) +\d+", MODEL.read_text().split("#define RULE")[0], re.M)


def verify(off, pair, voters):
    require("spin", "gcc")
    subprocess.run(["spin", f"-DOFF={off}", f"-DPAIR={pair:d}", f"-DVOTERS={voters:d}", "-a", MODEL], check=True)
    subprocess.run(["gcc", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=1000", "-o", "pan", "pan.c"],
                   check=True)
    return subprocess.run(["./pan", "-n", "-w22"], text=True, stdout=subprocess.PIPE).stdout


@pytest.mark.parametrize("pair", [False, True])
@pytest.mark.parametrize("voters", [False, True])
def test_a_lost_primary_is_replaced_and_a_false_alarm_is_cheap(pair, voters):
    output = verify(0, pair, voters)
    assert "errors: 0" in output and not re.search("not completed|too small", output), output
    assert int(re.search(r"(\d+) states, stored", output)[1]) > 1000


@pytest.mark.parametrize("name", NAMES)
def test_an_omitted_rule_is_found_and_a_goal_is_reached(name):
    output = verify(name, name == "SEE_ARBITER", name == "VOTERS_WAIT")
    assert "assertion violated" in output, output
    assert (re.search(r"violated \(+1\d\d!=", output) is not None) == name.startswith("SEE_")
