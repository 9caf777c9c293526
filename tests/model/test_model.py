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
NUMBERS = dict(re.findall(r"^#define (\w+) +(\d+)$",
                          MODEL.read_text().split("#define RULE")[0], re.M))


class Bounds(NamedTuple):
    """Node 0 is the first primary. A set of nodes has a bit for each."""

    up: int = 7  # the nodes that exist
    nodes: int = 7  # those of the first roster
    set: int = 6  # its set, as far as they are among its nodes
    whole: int = 15
    always: int = 0  # nodes with appendfsync always
    arbiters: int = 0  # min-sync-replicas 0; a first roster of two nodes has a tiebreak
    census: int = 0  # sync-census
    notices: int = 0  # whether a crash sends a notice
    entries: int = 3
    epochs: int = 3
    restarts: int = 0
    shutdowns: int = 0  # a primary gives up its lease, or restarts with all of its data
    changes: int = 0  # a member is added or dropped
    lags: int = 0  # a node has a record, and has not saved its mark
    resets: int = 0  # a member leaves the shard and returns


PAIR = Bounds(up=3, nodes=3, arbiters=1, changes=1, entries=4)
SEARCHES = {
    "elections": Bounds(entries=4),
    "four-epochs": Bounds(epochs=4),
    "restart": Bounds(restarts=1, entries=4, epochs=2),
    "two-restarts": Bounds(restarts=2),
    "census": Bounds(restarts=2, census=1),
    "census-of-three-restarts": Bounds(restarts=3, census=1, epochs=2, always=1),
    "always": Bounds(restarts=1, always=7, lags=1, changes=1),
    "always-twice": Bounds(restarts=2, always=7, lags=1, epochs=2),
    "always-on-some": Bounds(restarts=1, always=5, lags=1, census=1),
    "not-whole": Bounds(set=4, whole=5, changes=1, lags=1, entries=4),
    "drop": Bounds(changes=2, restarts=1, census=1),
    "add": Bounds(nodes=3, changes=1, restarts=2, always=7, lags=1, census=1),
    "first-set": Bounds(nodes=1, changes=2, restarts=1, always=7, lags=1, entries=4),
    "replace": Bounds(up=15, changes=2, entries=4, epochs=2),
    "replace-and-restart": Bounds(up=15, changes=2, restarts=1, epochs=2),
    "reset": Bounds(resets=1, changes=1),
    "notices": Bounds(notices=1, shutdowns=1),
    "notices-and-restart": Bounds(notices=1, shutdowns=1, restarts=1, always=7, epochs=2),
    "arbiter": PAIR._replace(changes=2, entries=6, lags=1, notices=1),
    "arbiter-and-restarts": PAIR._replace(restarts=2, always=3, lags=1, census=1),
    "arbiter-and-spare": PAIR._replace(up=7, changes=2, restarts=1, epochs=2),
}
# The others fail within the default bounds.
BOUNDS_OF = {
    **dict.fromkeys(("NEW_SET", "MARK_OF_PRIMARY", "MARK_OF_REPLICA", "ON_DISK", "GREATEST_MARK",
                     "HAS_MARK", "PROOF", "WHOLE_REPLICA", "WHOLE_PRIMARY"), Bounds(restarts=1)),
    **dict.fromkeys(("ROSTER_FIRST", "MARK_RISES"), Bounds(restarts=1, entries=4, epochs=2)),
    **dict.fromkeys(("OLD_SET", "PIVOT", "KEEP_PENDING"), Bounds(nodes=3, changes=1)),
    **dict.fromkeys(("ACK_SYNCED", "REPLY_SYNCED", "LEASE_AT_START"),
                    Bounds(always=7, restarts=1, epochs=2)),
    **dict.fromkeys(("RESUME_LED", "STOP_READING", "SEE_HANDOVER"), Bounds(shutdowns=1, epochs=2)),
    **dict.fromkeys(("NOTICE", "SEE_NOTICE"), Bounds(notices=1, epochs=2)),
    "MEMBERS_ACK": Bounds(nodes=3, epochs=2),
    "ONE_CHANGE": Bounds(nodes=3, changes=2, epochs=2),
    "BUMP": Bounds(changes=1),
    "NO_MARK": Bounds(resets=1),
    "MARK_ALONE": Bounds(nodes=3, restarts=1, always=7, lags=1, entries=2),
    "LAST_RECORD": SEARCHES["not-whole"],
    "CENSUS_OF_ALL": Bounds(census=1, restarts=1),
    "CENSUS_SWITCH": Bounds(restarts=2, epochs=2),
    "FIRST_SET": Bounds(up=15, entries=2),
    "WHOLE_FILE": Bounds(always=7, restarts=2, epochs=2),
    "NEW_EPOCH": Bounds(always=7, restarts=1, entries=4, epochs=2),
    "SAME_PROCESS": Bounds(notices=1, shutdowns=1, epochs=2),
    "SEE_REPLACED": Bounds(up=15, changes=2, epochs=1),
    "SEE_CENSUS": Bounds(census=1, restarts=3, epochs=2, entries=2),
    "SEE_TWO_ON_DISK": Bounds(always=7, restarts=2, lags=1, epochs=2, entries=2),
    **dict.fromkeys(("TIEBREAK", "ONE_WINNER", "SAME_TIEBREAK", "TIEBREAK_KNOWN", "SEE_NEW_ARBITER"),
                    PAIR),
}


def build():
    """Builds the verifier in the test's own directory."""
    require("spin", "gcc")
    shutil.copy(MODEL, ".")
    subprocess.run(["spin", "-o2", "-a", MODEL.name], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DNOBOUNDCHECK",
                    "-DNOCOMP", "-DMEMLIM=2200", "-o", "pan", "pan.c"], check=True)


def verify(off, bounds, *options):
    bounds = bounds._replace(set=bounds.set & bounds.nodes)
    settings = {name.upper(): str(value) for name, value in bounds._asdict().items()}
    return subprocess.run(["./pan", *options], env={**os.environ, **settings, "OFF": off},
                          check=False, text=True, stdout=subprocess.PIPE).stdout


def trace(off, bounds):
    return "\n    ".join(["", *re.findall(r"node \d.*", verify(off, bounds, "-r", "-S"))])


@pytest.mark.alone  # it needs 2 GB
def test_all_rules_together_lose_nothing():
    build()
    for name, bounds in SEARCHES.items():
        output = verify("0", bounds, "-E", "-n", "-w24")
        assert "errors: 0" in output, f"{name}: {output}{trace('0', bounds)}"
        assert not re.search("not completed|too small", output), f"{name}: {output}"
        states = int(re.search(r"(\d+) states, stored", output)[1])
        print(f"{name}: no violation in {states} states", flush=True)
        assert states > 100_000


def test_each_omitted_rule_is_found_and_each_goal_is_reached():
    build()
    assert len(NUMBERS) == 45 + 9
    for name, off in NUMBERS.items():
        bounds = BOUNDS_OF.get(name, Bounds())
        output = verify(off, bounds, "-E", "-n", "-w22")
        assert "assertion violated" in output, f"{name}: {output}"
        is_goal = re.search(r"violated \(\(off!=1\d\d\)", output) is not None
        assert is_goal == name.startswith("SEE_"), name
        print(name, trace(off, bounds))
