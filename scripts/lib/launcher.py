"""Starts a program of the tree, for scripts/bench and scripts/lab."""
import pathlib
import runpy
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


def run(module: str, folder: str = "tests") -> None:
    """As python3 -m in that folder, but in the caller's directory."""
    sys.path[:1] = [str(ROOT / folder), str(ROOT / "tests")]
    runpy.run_module(module, run_name="__main__", alter_sys=True)
