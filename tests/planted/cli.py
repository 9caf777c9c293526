"""Show that the tests find bugs that were put in on purpose.

Each tests/planted/NAME.bug plants one bug. Its header says which tests must fail:

    Must fail: SUITE/TEST [OPTIONS][, case WORDS].
        One line for each test. OPTIONS replace the test's own.
    Must fail: live/NAME OPTIONS[, case WORDS].
        In tests/planted/live: runs scripts/lab NAME with the node that has the bug.
    Must fail: live/FILE.py OPTIONS[, case WORDS].
        The same for tests/FILE.py and pytest.
    Build: OPTION.
        A further option for meson setup, if the bug needs one (-Db_sanitize=thread).

The tree is copied to a temporary directory and built, once for each such option. The named tests
must pass there. Then each core takes a copy and, for each bug, plants it, builds and runs only the
named tests, and restores the files.
A test that still passes has NOT FOUND the bug. With `case WORDS` the failing test must also print
WORDS, so that it fails for the right reason; `|` separates alternatives. A bug that does not apply,
or does not compile, is an error.
--live runs the tests live/... instead, which need root and /dev/net/tun, and about a minute each.
--check only verifies that every bug still applies, which takes a second.
--plant changes the source tree itself, to watch a test by hand. git checkout undoes that.
--self-test checks this script with changes that are harmless, do not apply, do not
compile, or fail for another reason.

Exit status: 0 every bug was found by every named test, 1 some was not, or an error.
"""
from __future__ import annotations

import argparse
import copy
import json
import os
import pathlib
import queue
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor

from planted.bug import Bug, Planted, read_bugs, write_files

ROOT = pathlib.Path(__file__).resolve().parents[2]
LEFT_OUT = shutil.ignore_patterns(".git", "build", "build-*", "__pycache__")
# Reports need only line numbers. meson ignores CFLAGS if it is given c_args.
QUICK_BUILD = ("-Dwhole=false", "-Ddebug=false", f"-Dc_args=-g1 {os.environ.get('CFLAGS', '')}")
SHARED_CACHE = {"CCACHE_NOHASHDIR": "1"}  # each tree has another directory
BUILD_SECONDS = 900
TEST_SECONDS = 600
LIVE = "live/"
LIVE_TARGETS = ("app/pollis", "tests/card_driver.so")
FOLDER = ROOT / "tests" / "planted"
CORES = os.cpu_count() or 1


def run(command: list[str], cwd: pathlib.Path, seconds: float, environment: dict[str, str] | None = None) -> tuple[int, str]:
    try:
        done = subprocess.run(command, cwd=cwd, timeout=seconds, text=True, errors="replace", env={**os.environ, **(environment or {})},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    except subprocess.TimeoutExpired as late:
        output = late.stdout or b""
        return -1, output.decode(errors="replace") if isinstance(output, bytes) else output
    return done.returncode, done.stdout


def expectations(bug: Bug, live: bool = False) -> list[tuple[str, str | None]]:
    """[(test, words or None)] from the header: those that need a live cluster, or the others."""
    found = re.findall(r"^Must fail: ([\w/., '-]+?)(?:, case (.*?))?\.?$", bug.header, re.M)
    if not found:
        raise Planted(f"{bug.name}: no line \"Must fail: TEST\"")
    return [(test, words or None) for test, words in found if test.startswith(LIVE) == live]


def build_option(bug: Bug) -> str | None:
    """What meson setup must be told for this bug, or None."""
    found = re.search(r"^Build: (\S+?)\.?$", bug.header, re.M)
    return found.group(1) if found else None


class Tree:
    """A configured copy of the source tree."""

    def __init__(self, directory: pathlib.Path, options: list[str]) -> None:
        self.source = directory / "tree"
        self.build = directory / "build"
        shutil.copytree(ROOT, self.source, ignore=LEFT_OUT, symlinks=True)
        command = ["meson", "setup", *QUICK_BUILD, str(self.build), str(self.source), *options]
        linker = {"CC_LD": os.environ.get("CC_LD", "mold")} if shutil.which("mold") else {}
        if linker.get("CC_LD") == "mold":  # its child could still hold a program open when we start it
            linker["LDFLAGS"] = f"-Wl,--no-fork {os.environ.get('LDFLAGS', '')}"
        code, output = run(command, directory, BUILD_SECONDS, linker)
        if code != 0:
            raise Planted("meson setup failed:\n" + output)
        code, output = run(["meson", "introspect", "--tests", str(self.build)], directory, 60)
        if code != 0:
            raise Planted("meson introspect failed:\n" + output)
        found = json.loads(output)
        self.tests = {test["name"]: test for test in found}
        if len(self.tests) < len(found):
            names = [test["name"] for test in found]
            raise Planted("two tests have one name: " + ", ".join(sorted({name for name in names if names.count(name) > 1})))

    def clone(self, directory: pathlib.Path) -> Tree:
        """A copy that need not be built again: ninja's paths are relative, and files keep their times."""
        other = copy.copy(self)
        other.source, other.build = directory / self.source.name, directory / self.build.name
        shutil.copytree(self.source.parent, directory, symlinks=True)
        other.tests = json.loads(json.dumps(self.tests).replace(f"{self.source.parent}/", f"{directory}/"))
        return other

    def command(self, name: str) -> list[str]:
        if name.startswith(LIVE):
            script, *options = name[len(LIVE):].split()
            if script.endswith(".py"):
                return [sys.executable, "-m", "pytest", "-x", "--tb=short", str(self.source / "tests" / script), *options]
            return [str(self.source / "scripts" / "lab"), script, *options]
        name, *options = shlex.split(name)
        if name not in self.tests:
            raise Planted(f"there is no test {name}")
        command = self.tests[name]["cmd"]
        return [command[0], *options] if options else command

    def targets(self, name: str) -> Iterable[str]:
        return LIVE_TARGETS if name.startswith(LIVE) else [str(pathlib.Path(self.command(name)[0]).relative_to(self.build))]

    def compile(self, names: Iterable[str], jobs: int = 1) -> None:
        targets = sorted({target for name in names for target in self.targets(name)})
        code, output = run(["ninja", f"-j{jobs}", *targets], self.build, BUILD_SECONDS, SHARED_CACHE)
        if code != 0:
            raise Planted("does not compile:\n" + output[-4000:])

    def test(self, name: str) -> tuple[bool, str]:
        """(passed, what it printed); a test that hangs has not passed."""
        return_code, output = run(self.command(name), self.build, TEST_SECONDS, {"POLLIS_BUILD": str(self.build)})
        return return_code == 0, output


def hunt(tree: Tree, bug: Bug, live: bool = False) -> bool:
    """True: every named test found the bug."""
    expected = expectations(bug, live)
    before = bug.plant(tree.source)
    try:
        tree.compile([test for test, _ in expected])
        everywhere = True
        for test, words in expected:
            passed, output = tree.test(test)
            if passed:
                verdict = "NOT FOUND"
            elif words is not None and not any(text in output for text in words.split("|")):
                verdict = f"NOT FOUND (failed, but not in \"{words}\"):\n{output[:500]}"
            else:
                verdict = "found"
            everywhere = everywhere and verdict == "found"
            print(f"{bug.name:28} {test:20} {verdict}", flush=True)
    finally:
        write_files(before)
    return everywhere


HARMLESS = """{header}

File: proto/inet/ranges.c
 {first}
+{line}
"""


def self_test(tree: Tree) -> bool:
    """Runs what must not count as found; True: none of it did."""
    fails = "Must fail: unit/ranges"
    words = {"header": fails + ".", "first": '#include "proto/inet/ranges.h"', "line": ""}
    expected = {
        "no_bug": (HARMLESS.format(**words), "not found"),
        "does_not_apply": (HARMLESS.format(**{**words, "first": "no such text"}), "error"),
        "applies_twice": (HARMLESS.format(**{**words, "first": "return"}), "error"),
        "does_not_compile": (HARMLESS.format(**{**words, "line": "this is not C"}), "error"),
        "names_no_test": (HARMLESS.format(**{**words, "header": "No test."}), "error"),
        "another_reason": ((FOLDER / "sequence_wrap.bug").read_text()
                           .replace("case one_segment_gives_its_first_missing_piece", "case no_such_case")
                           .replace("Must fail: pkt/open.\n", "").replace("Must fail: sim/tcp_pair.\n", ""), "not found"),
    }
    honest = True
    for name, (text, wanted) in expected.items():
        try:
            verdict = "found" if hunt(tree, Bug.parse(name, text)) else "not found"
        except Planted as error:
            verdict = "error"
            print(f"{name:28} {str(error).splitlines()[0][:80]}")
        honest = honest and verdict == wanted
        print(f"{name:28} {verdict}, {'as it must be' if verdict == wanted else 'BUT MUST BE ' + wanted}", flush=True)
    return honest


def hunt_group(bugs: list[Bug], directory: pathlib.Path, options: list[str], live: bool, workers: int) -> dict[str, bool]:
    """Those with the same options, so many at a time: {name: found}."""
    (directory / "0").mkdir(parents=True)
    named = {test for bug in bugs for test, _ in expectations(bug, live)}
    first = ready_tree(directory / "0", named, options, workers)
    idle: queue.SimpleQueue[Tree] = queue.SimpleQueue()
    for number in range(min(workers, len(bugs))):
        idle.put(first.clone(directory / str(number)) if number > 0 else first)

    def hunt_in_idle_tree(bug: Bug) -> bool:
        tree = idle.get()
        try:
            return hunt(tree, bug, live)
        except Planted as error:  # the other bugs are still tried
            print(f"{bug.name:28} {error}", flush=True)
            return False
        finally:
            idle.put(tree)

    with ThreadPoolExecutor(workers) as pool:
        return dict(zip((bug.name for bug in bugs), pool.map(hunt_in_idle_tree, bugs)))


def hunt_all(bugs: list[Bug], directory: pathlib.Path, options: list[str], live: bool) -> dict[str, bool]:
    """Those that need no build option are shared out among the cores. The others look for races, which need all cores: {name: found}."""
    found: dict[str, bool] = {}
    for number, option in enumerate(sorted({build_option(bug) or "" for bug in bugs})):
        alike = [bug for bug in bugs if (build_option(bug) or "") == option]
        found |= hunt_group(alike, directory / str(number), options + option.split(), live, 1 if live or option else CORES)
    return found


def choose(names: Iterable[str], live: bool) -> list[Bug]:
    """Those of the names, else all that some test of that kind must find."""
    everywhere = read_bugs(FOLDER)
    if unknown := set(names) - {bug.name for bug in everywhere}:
        raise Planted("there is no bug " + ", ".join(sorted(unknown)))
    return [bug for bug in everywhere if expectations(bug, live) and (not names or bug.name in names)]


def ready_tree(directory: pathlib.Path, named: set[str], options: list[str], workers: int = 1) -> Tree:
    """A tree in which the named tests pass."""
    tree = Tree(directory, ["-Ddebug_assertions=true", *options])
    tree.compile(named, CORES)
    with ThreadPoolExecutor(workers) as pool:
        results = list(pool.map(tree.test, sorted(named)))
    for test, (passed, output) in zip(sorted(named), results):
        if not passed:
            raise Planted(f"{test} fails without any planted bug:\n{output[-2000:]}")
    return tree


def named(name: str) -> Bug:
    for bug in read_bugs(FOLDER):
        if bug.name == name:
            return bug
    raise Planted(f"there is no bug {name}")


def all_apply() -> bool:
    bugs, stale = read_bugs(FOLDER), 0
    for bug in bugs:
        try:
            bug.changed_files(ROOT)
        except Planted as error:
            print(error)
            stale += 1
    print(f"{len(bugs) - stale} of {len(bugs)} planted bugs apply")
    return bool(bugs) and not stale


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/lab planted", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="bugs to try, without .bug (default: all)")
    parser.add_argument("--setup", action="append", default=[], metavar="OPTION",
                        help="further option for meson setup, for instance -Db_sanitize=address")
    parser.add_argument("--live", action="store_true", help="try the bugs that need a live cluster")
    parser.add_argument("--self-test", action="store_true", help="check that harmless bugs are not reported as found")
    parser.add_argument("--check", action="store_true", help="only verify that every bug applies")
    parser.add_argument("--plant", metavar="NAME", help="plant this bug in the source tree, and run nothing")
    options = parser.parse_args()
    if options.check:
        return 0 if all_apply() else 1
    with tempfile.TemporaryDirectory(prefix="planted-") as directory:
        try:
            if options.plant:
                named(options.plant).plant(ROOT)
                return 0
            if options.self_test:
                tree = ready_tree(pathlib.Path(directory), {"unit/ranges"}, options.setup)
                return 0 if self_test(tree) else 1
            found = hunt_all(choose(options.names, options.live), pathlib.Path(directory), options.setup, options.live)
        except (Planted, OSError) as error:
            print(f"planted: {error}", file=sys.stderr)
            return 1
    missed = [name for name in found if not found[name]]
    if missed:
        print("not found:", *missed)
    print(f"{len(found) - len(missed)} of {len(found)} planted bugs found")
    return 0 if found and not missed else 1


if __name__ == "__main__":
    sys.exit(main())
