"""A copy of the sources, in which a mutant is built and its tests are run."""
from __future__ import annotations

import os
import pathlib
import re
import resource
import subprocess
import sys
from typing import Any

from mutate.mutants import ROOT, Mutant

FLAGS = ["-std=gnu11", "-D_GNU_SOURCE", "-DPOLLIS_DEBUG", "-fno-strict-aliasing", "-w", "-I."]
CPU_SECONDS_MIN = 3  # what a test may use at least, or ten times what it needs
WALL_SECONDS = 600
SEEDS = "20"
QUICK = "#include <check.h>\n#define _mark_point(file, line) ((void)0)\n"  # else every assertion that holds writes to a file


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
