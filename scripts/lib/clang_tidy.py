#!/usr/bin/python3
"""Run clang-tidy over the C files of a build's compile_commands.json, two at a time, and remember what was clean.

usage: scripts/lib/clang_tidy.py BUILD [--changed | FILE...]

A file is looked at again when it, a header of ours that it includes (at any depth), a .clang-tidy or clang-tidy itself has changed.
--changed chooses the files that differ from the commit in .ci/linted, at which all were clean, and for a changed header one file that includes it.
Files that are named are looked at more closely: name those that you change.
Prints clang-tidy's own lines "file:line:column: error: what"; exits 1 if there are any.
"""
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
PROGRAM = "clang-tidy-22"
FILE_SECONDS_MAX = 300
JOBS = 2
# Steps that the path-sensitive analyser takes in a function, if all files are looked at and if some are named. 109 faults were planted in
# 24 files: its default of 225,000 steps gives 57 reports in 82 s, 75,000 the same in 39 s, and 30,000 all but two in 24 s.
STEPS_ALL = 30_000
STEPS_NAMED = 75_000
STAMPS = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "pollis" / "clang-tidy-clean"
COMMANDS = "clang-commands"  # in the build folder
GCC_ONLY = re.compile(r" -mno-stv| -fzero-init-padding-bits=unions")  # clang refuses these options
# With this macro clang's immintrin.h, which DPDK includes, declares only what the processor has. The rest took most of the time of a file.
FEW_INTRINSICS = "-D__SCE__"


def closure(path: str, seen: set[str]) -> set[str]:
    """path and all headers of ours below it."""
    if path not in seen and (ROOT / path).is_file():
        seen.add(path)
        text = (ROOT / path).read_text(errors="replace")
        for name in re.findall(r'^\s*#\s*include\s*"([^"]+)"', text, re.M):
            closure(name, seen)
    return seen


def key(path: str, common: bytes) -> str:
    digest = hashlib.sha256(common)
    for name in sorted(closure(path, set())):
        digest.update(name.encode() + b"\0" + (ROOT / name).read_bytes())
    return digest.hexdigest()


def lint(build: pathlib.Path, path: str, steps: int) -> str:
    """What clang-tidy has to say of one file, one finding a line."""
    # FORTIFY would replace the functions of libc that the checks know by name.
    extra = ["-Wno-unknown-warning-option", "-U_FORTIFY_SOURCE", FEW_INTRINSICS, "-Xclang", "-analyzer-config", "-Xclang", f"max-nodes={steps}"]
    command = [PROGRAM, "--extra-arg=-Wno-error", "--quiet", "-p", str(build / COMMANDS), *(f"--extra-arg={word}" for word in extra),
               "--header-filter=/(app|cluster|proto|tests)/", path]
    try:
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=FILE_SECONDS_MAX, check=False)
    except subprocess.TimeoutExpired:
        return f"{path}:1: clang-tidy took longer than {FILE_SECONDS_MAX} s"
    lines = [line for line in done.stdout.splitlines() if re.search(r":\d+:\d+: (?:error|warning): ", line)]
    if done.returncode != 0 and not lines:
        lines = [f"{path}:1: clang-tidy failed: {(done.stdout + done.stderr).strip()[-500:]}"]
    return "\n".join(re.sub(r"^(?:\.\./)+|^" + re.escape(str(ROOT)) + "/", "", line) for line in lines)


def changed_since(commit: str) -> list[str] | None:
    """All changed files, committed or not. Returns None if git does not know the commit."""
    try:
        return [name for words in (["diff", "--name-only", "--no-renames", commit, "--"], ["ls-files", "--others", "--exclude-standard"])
                for name in subprocess.check_output(["git", *words], cwd=ROOT, text=True, stderr=subprocess.DEVNULL).splitlines()]
    except (FileNotFoundError, subprocess.CalledProcessError):
        return None


def changed(compiled: set[str]) -> set[str]:
    names = changed_since((ROOT / ".ci" / "linted").read_text().strip())
    if names is None:
        print(".ci/linted names no commit of this clone, so all files are looked at", flush=True)
    if names is None or any(name.endswith(".clang-tidy") for name in names):
        return compiled
    files = set(names)
    chosen = compiled & files
    headers = {name for name in files if name.endswith(".h")}
    for path in sorted(compiled, key=lambda path: (path not in chosen, path)):
        if included := headers & closure(path, set()):
            chosen.add(path)
            headers -= included
    return chosen


def main() -> int:
    build = pathlib.Path(sys.argv[1]).resolve()
    compiled = {str((build / entry["file"]).resolve().relative_to(ROOT)) for entry in
                json.loads((build / "compile_commands.json").read_text()) if entry["file"].endswith(".c")}
    compiled = {path for path in compiled if not (ROOT / path).is_relative_to(build)}  # not generated
    if sys.argv[2:] == ["--changed"]:
        paths, steps = sorted(changed(compiled)), STEPS_ALL
    elif sys.argv[2:]:
        paths, steps = sorted(compiled & set(sys.argv[2:])), STEPS_NAMED
    else:
        paths, steps = sorted(compiled), STEPS_ALL
    version = subprocess.run([PROGRAM, "--version"], capture_output=True, check=True, timeout=60).stdout
    settings = [ROOT / ".clang-tidy", ROOT / "tests/.clang-tidy", pathlib.Path(__file__)]
    common = version + str(steps).encode() + b"".join(path.read_bytes() for path in settings)
    STAMPS.mkdir(parents=True, exist_ok=True)
    (build / COMMANDS).mkdir(exist_ok=True)
    commands = (build / "compile_commands.json").read_text()
    (build / COMMANDS / "compile_commands.json").write_text(GCC_ONLY.sub("", commands))
    keys = {path: key(path, common) for path in paths}
    todo = [path for path in paths if not (STAMPS / keys[path]).exists()]
    found = False
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        for path, text in zip(todo, pool.map(lambda path: lint(build, path, steps), todo)):
            if text:
                found = True
                print(text, flush=True)
            else:
                (STAMPS / keys[path]).touch()
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
