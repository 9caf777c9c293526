"""Spin finds no violation in election.pml, and finds one whenever a rule is left out."""
import pathlib
import re
import subprocess

import pytest

from lab import require

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

MODEL = pathlib.Path(__file__).with_name("election.pml")
NAMES = re.findall(r"^#define (\w+) +\d+", MODEL.read_text().split("#define RULE")[0], re.M)
SEARCHES = {
    "siblings": {"ASKERS": 3},
    "one stock voter": {"ASKERS": 3, "STOCK": 1},
    "stock voters": {"ASKERS": 3, "STOCK": 3},
    "two shards": {"ASKERS": 5},
    "a slot moves": {"ASKERS": 5, "MOVE": 1},
    "the primary returns": {"ASKERS": 1, "RETURN": 1},
}
SEARCH_OF = {
    "STALE_SLOT": "a slot moves",
    "SEE_FOLLOWED": "stock voters",
    **dict.fromkeys(("ONE_VOTE", "FLOOR", "SEE_LATE_WIN"), "two shards"),
    **dict.fromkeys(("HEARD", "LAPSE", "RENEW", "STANDS", "WIN_IS_HEARD", "SEE_RETURN"),
                    "the primary returns"),
}


def verify(**settings):
    require("spin", "gcc")
    settings = {"OFF": 0, "MOVE": 0, "RETURN": 0, "STOCK": 0, **settings}
    subprocess.run(["spin", *(f"-D{name}={value}" for name, value in settings.items()), "-a", MODEL],
                   check=True)
    subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=2000",
                    "-o", "pan", "pan.c"], check=True)
    return subprocess.run(["./pan", "-E", "-n", "-w24"], text=True, stdout=subprocess.PIPE).stdout


@pytest.mark.parametrize("search", SEARCHES)
def test_at_most_one_node_serves(search):
    output = verify(**SEARCHES[search])
    assert "errors: 0" in output and not re.search("not completed|too small", output), output
    assert int(re.search(r"(\d+) states, stored", output)[1]) > 10_000


@pytest.mark.parametrize("name", NAMES)
def test_an_omitted_rule_is_found_and_a_goal_is_reached(name):
    output = verify(OFF=name, **SEARCHES[SEARCH_OF.get(name, "siblings")])
    assert "assertion violated" in output, output
    assert (re.search(r"violated \(1\d\d!=", output) is not None) == name.startswith("SEE_")
