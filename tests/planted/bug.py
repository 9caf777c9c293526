"""Reads the files in tests/planted, whose format its README describes, and plants their bugs."""
from __future__ import annotations

import dataclasses
import pathlib
import re


class Planted(Exception):
    """A condition that makes the result worthless."""


@dataclasses.dataclass(frozen=True)
class Change:
    path: str
    old: str
    new: str

    def apply(self, text: str) -> str:
        """Replaces the old text, which must occur exactly once. White space is ignored."""
        tokens = re.findall(r"\w+|\S", self.old)
        pattern = r"\s*".join(rf"\b{token}\b" if re.match(r"\w", token) else re.escape(token)
                              for token in tokens)
        found = list(re.finditer(pattern, text))
        if len(found) != 1:
            raise Planted(f"{self.path} has {len(found)} places with: {' '.join(self.old.split())}")
        return text[:found[0].start()] + self.new.strip() + text[found[0].end():]


@dataclasses.dataclass(frozen=True)
class Bug:
    name: str
    header: str
    changes: tuple[Change, ...]

    @staticmethod
    def parse(name: str, text: str) -> Bug:
        header, *parts = re.split(r"^File: (\S+)\n", text, flags=re.M)
        if not parts:
            raise Planted(f"{name}: no line \"File: PATH\"")
        changes = (Change(path, side(lines, "-"), side(lines, "+"))
                   for path, lines in zip(parts[::2], parts[1::2]))
        return Bug(name, header, tuple(changes))

    def changed_files(self, root: pathlib.Path) -> dict[pathlib.Path, str]:
        """Returns the text of each file with the bug in it. Nothing is written."""
        texts: dict[pathlib.Path, str] = {}
        for change in self.changes:
            path = root / change.path
            try:
                texts[path] = change.apply(texts.get(path) or path.read_text())
            except (Planted, OSError) as error:
                raise Planted(f"{self.name} does not apply: {error}") from None
        return texts

    def plant(self, root: pathlib.Path) -> dict[pathlib.Path, str]:
        """Changes the files under root, and returns their former text."""
        texts = self.changed_files(root)
        before = {path: path.read_text() for path in texts}
        write_files(texts)
        return before


def side(lines: str, sign: str) -> str:
    """Returns the lines that begin with the sign or with a space, without that character."""
    return "\n".join(line[1:] for line in lines.splitlines() if line.startswith((sign, " ")))


def write_files(texts: dict[pathlib.Path, str]) -> None:
    for path, text in texts.items():
        path.write_text(text)


def read_bugs(folder: pathlib.Path) -> list[Bug]:
    return [Bug.parse(path.stem, path.read_text()) for path in sorted(folder.rglob("*.bug"))]
