"""Each script, and each program that it lists, explains itself under its own name."""
import os
import pathlib
import re

import pytest

from lab import ROOT, run

SCRIPTS = sorted(path.name for path in pathlib.Path(ROOT, "scripts").iterdir() if path.is_file() and os.access(path, os.X_OK))
LISTINGS = {"lab": "Each NAME has", "sim": "Each KIND has", "bench": "each with its own --help"}


def help_of(script, *words):
    """Through a link in another folder, from which the script must still find the tree."""
    if not os.path.islink(script):
        os.symlink(f"{ROOT}/scripts/{script}", script)
    text = run(f"./{script}", *words, "--help").stdout
    assert re.match(rf"usage: (scripts/)?{' '.join((script, *words))}\s", text), text
    return text


@pytest.mark.parametrize("script", SCRIPTS)
def test_help_names_its_command(script):
    assert f"\n| `{script}" in pathlib.Path(ROOT, "scripts/README.md").read_text()
    text = help_of(script)
    if script in LISTINGS:
        names = re.findall(r"^  ([a-z-]+)  ", text.partition(LISTINGS[script])[2], re.M)
        assert len(names) >= 4
        for name in names:
            help_of(script, name)
