#!/usr/bin/env -S PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3
"""mutate - mutation testing for proto/inet. Applies one small change at a time, from a fixed
list of operators, and checks that a test fails.

    scripts/mutate --sample 300 --seed 1        test a random sample of all mutants
    scripts/mutate --file tcp_input.c --list    list the mutants of one file

The sources are copied to a temporary directory. A mutant is one changed place in a function of
proto/inet: the objects that see it are compiled, linked into a library, and the unit tests, the
scripts of tests/pkt, the exhaustive exploration and a few seeds of sim_tcp_pair run against it, the
likeliest first, until one fails. The tests themselves are compiled once, from sources as they are.
Hangs are detected by CPU time, so a busy machine does not cause false kills. A mutant
that does not compile is replaced by the next one; one that no test can tell from the original
counts as a survivor.

The last line is `N of M killed`. Exit status: 0 at least --least percent were, 1 fewer, or the
tests fail without any change.
"""
from __future__ import annotations

import argparse
import bisect
import os
import pathlib
import random
import re
import resource
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
INET = pathlib.Path("proto/inet")
FLAGS = ["-std=gnu11", "-D_GNU_SOURCE", "-DPOLLIS_DEBUG", "-fno-strict-aliasing", "-w", "-I."]
CPU_SECONDS_MIN = 3  # what a test may use at least, or ten times what it needs
WALL_SECONDS = 600
SEEDS = "20"
QUICK = "#include <check.h>\n#define _mark_point(file, line) ((void)0)\n"  # else every assertion that holds writes to a file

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


class Bench:
    """The sources, the library as it is, and the tests."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.tree = directory / "tree"
        for folder in ("proto/base", "proto/inet", "tests/unit/proto/inet", "tests/pkt", "tests/sim"):
            (self.tree / folder).mkdir(parents=True)
            for path in (ROOT / folder).glob("*.*"):
                if path.is_file():
                    (self.tree / folder / path.name).write_bytes(path.read_bytes())
        (self.tree / "tests/unit/runner.h").write_bytes((ROOT / "tests/unit/runner.h").read_bytes())
        (directory / "good").mkdir()
        (directory / "changed").mkdir()
        self.objects: dict[pathlib.Path, pathlib.Path] = {}
        for path in sorted(path.relative_to(self.tree) for path in (self.tree / "proto").glob("*/*.c")):
            made = self.compile(path, "good")
            if made is None:
                sys.exit("mutate: proto does not compile")
            self.objects[path] = made
        self.seen_by = {path: self.headers(path) for path in self.objects}
        self.link(self.objects, "good")
        self.tests = self.build_tests()
        self.limits: dict[str, int] = {}

    def run(self, *command: str, **more: Any) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, cwd=self.tree, check=False, text=True, errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **more)

    def compile(self, path: pathlib.Path, kind: str) -> pathlib.Path | None:
        """The object, or None."""
        out = self.directory / kind / (str(path).replace("/", "_") + ".o")
        done = self.run("cc", *FLAGS, "-O1", "-fPIC", "-MMD", "-c", str(path), "-o", str(out))
        return out if done.returncode == 0 else None

    def headers(self, path: pathlib.Path) -> set[str]:
        text = self.objects[path].with_suffix(".d").read_text()
        return set(re.findall(r"proto/inet/\w+\.h", text)) | {str(path)}

    def link(self, objects: dict[pathlib.Path, pathlib.Path], kind: str) -> None:
        done = self.run("cc", "-shared", "-o", str(self.directory / kind / "libproto.so"), *map(str, objects.values()))
        if done.returncode != 0:
            sys.exit(f"mutate: {done.stdout}")

    def build_tests(self) -> dict[str, list[str]]:
        """{name: command}"""
        scripts = sorted(str(p.relative_to(self.tree)) for p in (self.tree / "tests/pkt").glob("*.pkt"))
        sources: dict[str, tuple[pathlib.Path, list[str]]] = {
            f"unit/{p.stem[5:]}": (p.relative_to(self.tree), []) for p in sorted((self.tree / "tests/unit/proto/inet").glob("test_*.c"))}
        sources["pkt"] = (pathlib.Path("tests/pkt/pkt.c"), ["tests/pkt/states.inc", *scripts])
        if (self.tree / "tests/sim/explore.c").is_file():
            sources["explore"] = (pathlib.Path("tests/sim/explore.c"), ["--depth", "5"])
        sources["pair"] = (pathlib.Path("tests/sim/tcp_pair.c"), ["--seeds", SEEDS])
        quick = self.directory / "quick.h"
        quick.write_text(QUICK)
        tests = {}
        for name, (source, arguments) in sources.items():
            program = self.directory / name.replace("/", "_")
            done = self.run("cc", *FLAGS, "-O1", *(["-include", str(quick)] if name.startswith("unit/") else []),
                            str(source), "-o", str(program), f"-L{self.directory / 'good'}", "-lproto", "-lcheck", "-lsubunit", "-lm", "-lrt", "-lpthread")
            if done.returncode != 0:
                sys.exit(f"mutate: {source}:\n{done.stdout}")
            tests[name] = [str(program), *arguments]
        return tests

    def fails(self, name: str, kind: str) -> bool:
        limit = self.limits.get(name, WALL_SECONDS)
        environment = {**os.environ, "LD_LIBRARY_PATH": str(self.directory / kind), "CK_FORK": "no"}
        try:
            return self.run(*self.tests[name], env=environment, timeout=WALL_SECONDS,
                            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (limit, limit))).returncode != 0
        except subprocess.TimeoutExpired:
            return True

    def begin(self) -> None:
        """Every test passes on what is not changed, and takes so long."""
        for name in self.tests:
            before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
            if self.fails(name, "good"):
                sys.exit(f"mutate: {name} fails without any change")
            used = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before
            self.limits[name] = CPU_SECONDS_MIN + int(10 * used)
        self.tests = dict(sorted(self.tests.items(), key=lambda test: self.limits[test[0]]))

    def killer(self, mutant: Mutant) -> str | None:
        """The test that notices; "" none; None: it does not compile."""
        path = self.tree / mutant.path
        path.write_text(mutant.changed())
        try:
            objects = dict(self.objects)
            for each, seen in self.seen_by.items():
                if str(mutant.path) in seen:
                    made = self.compile(each, "changed")
                    if made is None:
                        return None
                    objects[each] = made
        finally:
            path.write_text(mutant.source)
        self.link(objects, "changed")
        own = [name for name in self.tests if name == f"unit/{mutant.path.stem}"]
        for name in own + [name for name in self.tests if name not in own]:
            if self.fails(name, "changed"):
                return name
        return ""


def try_all(mutants: list[Mutant], wanted: int, tried: list[tuple[Mutant, str]]) -> None:
    """Adds (mutant, killer) of the first wanted that compile."""
    with tempfile.TemporaryDirectory(prefix="mutate-") as directory:
        bench = Bench(pathlib.Path(directory))
        bench.begin()
        began = time.monotonic()
        for mutant in mutants:
            if len(tried) == wanted:
                break
            killer = bench.killer(mutant)
            if killer is None:
                continue
            tried.append((mutant, killer))
            if killer == "":
                print(f"survives  {mutant.describe()}", flush=True)
            if len(tried) % 25 == 0:
                print(f"{len(tried)} of {wanted} after {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sample", type=int, default=50, help="number of mutants (50); 0: all")
    parser.add_argument("--seed", type=int, default=1, help="random seed of the sample (1)")
    parser.add_argument("--file", help="mutate only this file of proto/inet")
    parser.add_argument("--least", type=float, default=85, help="percent that must be killed (85)")
    parser.add_argument("--list", action="store_true", help="list the mutants without testing them")
    options = parser.parse_args()
    os.nice(19)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as Ctrl-C: the copy goes, and what was tried counts
    paths = [path.relative_to(ROOT) for path in sorted((ROOT / INET).glob(options.file or "*.[ch]"))]
    mutants = [mutant for path in paths for mutant in mutants_of(path)]
    random.Random(options.seed).shuffle(mutants)
    wanted = min(options.sample or len(mutants), len(mutants))
    if options.list:
        for mutant in mutants[:wanted]:
            print(mutant.describe())
        print(f"{wanted} of {len(mutants)}")
        return 0
    tried: list[tuple[Mutant, str]] = []
    try:
        try_all(mutants, wanted, tried)
    except KeyboardInterrupt:
        print("stopped")
    killed = sum(killer != "" for _, killer in tried)
    print(f"seed {options.seed}: {killed} of {len(tried)} killed, {100 * killed / max(len(tried), 1):.1f} %, of {len(mutants)} that there are")
    return 0 if tried and 100 * killed >= options.least * len(tried) else 1


if __name__ == "__main__":
    sys.exit(main())
