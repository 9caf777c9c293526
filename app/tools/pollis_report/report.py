"""The output of pollis-report."""
from __future__ import annotations

import re
from collections.abc import Sequence

PRIVATE = re.compile(r"\b\d+(\.\d+){3}\b|\b([0-9a-f]{2}:){5}[0-9a-f]{2}\b"
                     r"|\b(en|wl)x[0-9a-f]{12}\b"  # an interface that is named after its MAC
                     r"|(\b[0-9a-f]{1,4}(:[0-9a-f]{1,4})*)?::[0-9a-f:]*"
                     r"|\b([0-9a-f]{1,4}:){7}[0-9a-f]{1,4}\b", re.IGNORECASE)


class Failure(Exception):
    """A step did not work. The text says why."""


class Report:
    def __init__(self, names: Sequence[str]) -> None:
        """names are host names and the like, which must not appear."""
        self.names = [re.compile(rf"(?<![\w-]){re.escape(name)}(?![\w-])") for name in names
                      if name]
        self.failures: list[str] = []
        self.shown: set[str] = set()

    def say(self, line: str = "") -> None:
        print(line, flush=True)

    def quote(self, line: str) -> None:
        """Prints a line with the words of another program."""
        for name in self.names:
            line = name.sub("HOST", line)
        self.say(PRIVATE.sub("ADDRESS", line))

    def quote_once(self, line: str) -> None:
        if line not in self.shown:
            self.shown.add(line)
            self.quote(line)

    def fail(self, what: str, why: Failure) -> None:
        self.failures.append(what)
        self.quote(f"  FAILED {what}: {why}")
