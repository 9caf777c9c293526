"""Where the threads run that are not lcores."""
import os
import pathlib

import pytest

from lab import Missing, Node


def helper_cores(node):
    """The allowed cores of the helper threads, by name."""
    found = {}
    for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
        name = (task / "comm").read_text().strip()
        if name.startswith("pollis-"):
            found.setdefault(name, set()).update(os.sched_getaffinity(int(task.name)))
    assert {"pollis-disk", "pollis-resolve", "pollis-port"} <= set(found)
    return found


@pytest.mark.parametrize("spare", [True, False], ids=["a_core_is_free", "no_core_is_free"])
def test_helpers_use_a_free_core_or_else_that_of_the_control_lcore(spare, monkeypatch):
    if len(os.sched_getaffinity(0)) < 2:
        raise Missing("two cores are needed")
    control, other = sorted(os.sched_getaffinity(0))[:2]
    monkeypatch.setenv("POLLIS_LCORES", f"0@{control},1@{control if spare else other}")
    with Node(memory=300,
              prefix_command=["taskset", "-c", f"{control},{other}"]) as node:
        found = helper_cores(node)
        assert found == {name: {other if spare else control} for name in found}
