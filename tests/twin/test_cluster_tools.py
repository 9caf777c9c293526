"""Each verb and option in the help of a --cluster tool has a scenario in story_cluster_options.py."""
import re
import subprocess

import pytest

import runner
from cluster_tool import COVERED, PREFIX
from lab import stock

MISPRINTS = {"primaries-id": "primary-id"}  # valkey-cli refuses the name that its help has


def listed(version):
    """Returns (verb, option) for each line of the help, and the options that any verb takes."""
    text = subprocess.run([stock.find(version).cli, "--cluster", "help"], text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
    commands, general = text.split("Cluster Manager Options:")
    pairs = set()
    for verb, lines in re.findall(r"^  ([a-z][a-z-]*)(.*(?:\n   .*)*)", commands, re.MULTILINE):
        options = re.findall(rf"{PREFIX}([a-z-]+)", lines)
        pairs |= {(verb, MISPRINTS.get(option, option)) for option in ("", *options)}
    return pairs, set(re.findall(rf"{PREFIX}([a-z-]+)", general))


@pytest.mark.parametrize("version", stock.CURRENT)
def test_every_verb_and_option_has_a_scenario(version):
    runner.load()
    pairs, general = listed(version)
    assert {("help", ""), ("import", "from-askpass")} <= pairs and "yes" in general
    assert pairs - COVERED[version] == set()
    assert general - {option for _, option in COVERED[version]} == set()
