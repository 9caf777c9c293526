"""Starts a program of tests/ for the scripts that are only its name."""
import pathlib
import runpy
import sys

TESTS = pathlib.Path(__file__).resolve().parent.parent / "tests"


def run(module: str, *arguments: str, folder: str = "") -> None:
    """As python3 -m in tests/FOLDER, but in the caller's directory. The user's arguments come last."""
    sys.path[:1] = [str(TESTS / folder), str(TESTS)]
    sys.argv[1:1] = arguments
    runpy.run_module(module, run_name="__main__", alter_sys=True)
