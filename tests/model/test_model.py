"""Spin finds no violation in shard.pml, and finds one whenever a rule is left out."""
import os
import pathlib
import re
import shutil
import subprocess
from typing import NamedTuple

import pytest

from lab import require

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

MODEL = pathlib.Path(__file__).with_name("shard.pml")
NUMBERS = dict(re.findall(r"^#define (\w+) +(\d+)$", MODEL.read_text(), re.M))


class Bounds(NamedTuple):
    nodes: int = 3
    set: int = 6  # the first set, with a bit for each node
    entries: int = 3
    epochs: int = 3
    restarts: int = 0
    shutdowns: int = 0  # a primary gives up its lease, or restarts with all of its data


SEARCHES = [Bounds(3, 6, 5, 3, 0), Bounds(3, 6, 4, 4, 0), Bounds(3, 6, 4, 3, 1),
            Bounds(3, 6, 3, 3, 2), Bounds(3, 2, 4, 3, 1), Bounds(4, 6, 3, 3, 0),
            Bounds(4, 6, 4, 2, 1), Bounds(4, 6, 4, 3, 0), Bounds(4, 2, 4, 3, 0),
            Bounds(3, 6, 4, 3, 0, 1), Bounds(3, 6, 3, 3, 1, 1)]
# The others fail within the default bounds.
BOUNDS_OF = {
    "MEMBERS_ACK": Bounds(set=2, entries=2, epochs=2),
    "OLD_SET": Bounds(set=2, epochs=2),
    "ONE_CHANGE": Bounds(set=2, entries=4, epochs=2),
    "ON_DISK": Bounds(restarts=1),
    "FIRST_SET": Bounds(nodes=4, entries=2),
    "WHOLE_REPLICA": Bounds(restarts=1),
    "WHOLE_PRIMARY": Bounds(restarts=1),
    "SAME_PROCESS": Bounds(entries=2, epochs=2, shutdowns=1),
    "STOP_READING": Bounds(epochs=2, shutdowns=1),
    "SEE_HANDOVER": Bounds(entries=2, epochs=2, shutdowns=1),
    "SEE_NOTICE": Bounds(entries=2, epochs=2),
    "SEE_REPLACED": Bounds(nodes=4, epochs=1),
    "SEE_RESTARTED": Bounds(restarts=1),
}


def build(*options):
    """Builds the verifier in the test's own directory."""
    require("spin", "gcc")
    shutil.copy(MODEL, ".")
    subprocess.run(["spin", "-o2", "-a", MODEL.name], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DNOBOUNDCHECK",
                    "-DNOCOMP", "-DMEMLIM=4000", *options, "-o", "pan", "pan.c"], check=True)


def verify(off, bounds, *options):
    settings = {name.upper(): str(value) for name, value in bounds._asdict().items()}
    return subprocess.run(["./pan", *options], env={**os.environ, **settings, "OFF": off},
                          check=False, text=True, stdout=subprocess.PIPE).stdout


@pytest.mark.alone  # it needs 2 GB
def test_all_rules_together_lose_nothing():
    build()
    for bounds in SEARCHES:
        output = verify("0", bounds, "-E", "-n", "-w25")
        assert "errors: 0" in output, output
        assert not re.search("not completed|too small", output), output
        states = int(re.search(r"(\d+) states, stored", output)[1])
        print(f"{bounds}: no violation in {states} states")
        assert states > 100_000


def test_each_omitted_rule_is_found_and_each_witness_is_reached():
    build("-DREACH")
    assert len(NUMBERS) == 21 + 6
    for name, off in NUMBERS.items():
        bounds = BOUNDS_OF.get(name, Bounds())
        output = verify(off, bounds, "-E", "-n", "-i", "-m22", "-w22")
        assert "assertion violated" in output, f"{name}: {output}"
        is_witness = re.search(r"violated.*off!=3\d", verify(off, bounds, "-r")) is not None
        assert is_witness == name.startswith("SEE_"), name
        print(name, *re.findall(r"node .*", verify(off, bounds, "-r", "-S")), sep="\n    ")
