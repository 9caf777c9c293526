"""Reads known-failures.toml."""
from __future__ import annotations

import dataclasses
import pathlib
import tomllib

from . import SetupError, catalog

PATH = pathlib.Path(__file__).resolve().parent / "known-failures.toml"


@dataclasses.dataclass(frozen=True)
class Known:
    feature: str
    cause: str
    skip: bool = False


def load(path: pathlib.Path = PATH) -> dict[str, dict[str, Known]]:
    """The known failures by file and test."""
    known: dict[str, dict[str, Known]] = {
        file.name: {} for suites in catalog.SUITES.values() for files in suites.values()
        for file in files}
    try:
        for name, entries in tomllib.loads(path.read_text("utf-8")).items():
            for entry in entries:
                tests = entry.pop("tests")
                known[name].update(dict.fromkeys(tests, Known(**entry)))
    except (KeyError, TypeError, tomllib.TOMLDecodeError) as error:
        raise SetupError(f"{path.name} has a bad file name or entry: {error}") from error
    return known
