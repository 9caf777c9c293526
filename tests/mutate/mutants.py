"""Finds the small changes that scripts/mutate can make in a C file."""
from __future__ import annotations

import bisect
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
INET = pathlib.Path("proto/inet")
PAIRS = {
    "boundary": [(" < ", " <= "), (" > ", " >= "), ("seq_lt(", "seq_le(")],
    "equality": [(" == ", " != ")],
    "logic": [(" && ", " || ")],
    "arithmetic": [(" + ", " - "), (" * ", " / "), (" += ", " -= "), ("++", "--")],
    "bits": [(" & ", " | "), (" |= ", " &= "), (" << ", " >> ")],
    "truth": [("true", "false")],
}
ASSERTED = re.compile(r"\bD?ASSERT\(|_Static_assert")
HINT = re.compile(r"__builtin_expect\(")  # its last argument changes no answer
STATEMENT = re.compile(r"(?<=[;{}:)]\n)\t+((?:[\w.\[\]]|->|\*(?=\w))+ [-+|&]?= [^;{}]*;|\w+\([^;{}]*\);|[\w.>\[\]-]+(?:\+\+|--);)(?=\n)")
NUMBER = re.compile(r"(?<![\w.\"%])(\d+)(?=u?(?:ll)?\b)(?!x)")


def without_comments(text: str) -> str:
    """The same length, so that places stay what they are."""
    return re.sub(r"/\*.*?\*/|\"(?:\\.|[^\"\\\n])*\"|'(?:\\.|[^'\\\n])+'", lambda m: re.sub(r"[^\n]", " ", m.group()), text, flags=re.S)


def functions(code: str) -> list[tuple[int, int]]:
    """[(begin, end)] of what stands in braces after a parameter list."""
    return [m.span(1) for m in re.finditer(r"^\w[^;={}]*\)\n(\{\n.*?^\}\n)", code, re.M | re.S)]


def end_of_parenthesis(code: str, at: int) -> int:
    depth = 0
    while True:
        depth += {"(": 1, ")": -1}.get(code[at], 0)
        if depth == 0:
            return at
        at += 1


class Mutant:
    """source with text in place of what stands at span."""

    def __init__(self, path: pathlib.Path, source: str, span: tuple[int, int], text: str, operator: str) -> None:
        self.path, self.source, self.span, self.text, self.operator = path, source, span, text, operator

    def changed(self) -> str:
        return self.source[:self.span[0]] + self.text + self.source[self.span[1]:]

    def describe(self) -> str:
        source = self.source
        number = source.count("\n", 0, self.span[0]) + 1
        old = " ".join(source[self.span[0]:self.span[1]].split())
        line = source.splitlines()[number - 1].strip()
        return f"{self.path.name}:{number} {self.operator}: {old} -> {' '.join(self.text.split())} in: {line}"


def mutants_of(path: pathlib.Path) -> list[Mutant]:
    source = (ROOT / path).read_text()
    code = without_comments(source)
    found = []
    for begin, end in functions(code):
        def add(at: int, old: str, text: str, operator: str) -> None:
            found.append(Mutant(path, source, (at, at + len(old)), text, operator))
        for operator, pairs in PAIRS.items():
            for one, other in pairs:
                for old, new in ((one, other), (other, one)):
                    for m in re.finditer((r"(?<!\w)" if old[0].isalpha() else "") + re.escape(old), code[begin:end]):
                        add(begin + m.start(), old, new, operator)
        for m in NUMBER.finditer(code, begin, end):
            add(m.start(1), m.group(1), str(int(m.group(1)) + 1), "number")
        for m in STATEMENT.finditer(code, begin, end):
            add(m.start(1), m.group(1), ";", "statement")
        for m in re.finditer(r"\bif \(", code[begin:end]):
            at = begin + m.end() - 1
            condition = source[at:end_of_parenthesis(code, at) + 1]
            add(at, condition, f"(!{condition})", "condition")
    lines = [0] + [m.end() for m in re.finditer("\n", code)]
    asserted = [(m.start(), end_of_parenthesis(code, code.index("(", m.start()))) for m in ASSERTED.finditer(code)]

    hints = {end_of_parenthesis(code, m.end() - 1) - 1 for m in HINT.finditer(code)}

    def counts(m: Mutant) -> bool:
        in_assertion = any(a <= m.span[0] <= b for a, b in asserted)
        line = code[lines[bisect.bisect_right(lines, m.span[0]) - 1]:m.span[0]]
        return not in_assertion and m.span[0] not in hints and not line.startswith("#")
    return sorted((m for m in found if counts(m)), key=lambda m: (m.span, m.text))
