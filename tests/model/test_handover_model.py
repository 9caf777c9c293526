"""Spin finds no violation in handover.pml, and finds one whenever a rule is left out."""
import pathlib
import re
import subprocess

import pytest

from lab import require

pytestmark = pytest.mark.long

MODEL = pathlib.Path(__file__).with_name("handover.pml")
RULES = re.findall(r"^#define (\w+) +\d+", MODEL.read_text().split("#define RULE")[0], re.M)


def verify(off, revocable):
    require("spin", "gcc")
    subprocess.run(["spin", f"-DOFF={off}", f"-DREVOCABLE={revocable:d}", "-a", MODEL], check=True)
    subprocess.run(["gcc", "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"], check=True)
    return subprocess.run(["./pan", "-E", "-n", "-w22"], text=True, stdout=subprocess.PIPE).stdout


@pytest.mark.parametrize("revocable", [False, True])
def test_a_handover_loses_nothing_and_ends(revocable):
    output = verify(0, revocable)
    assert "errors: 0" in output and not re.search("not completed|too small", output), output
    assert int(re.search(r"(\d+) states, stored", output)[1]) > 1000


@pytest.mark.parametrize("rule", RULES)
def test_an_omitted_rule_is_found(rule):
    assert "assertion violated" in verify(rule, rule in ("HEARD_FIRST", "BACK_OUTBIDS"))
