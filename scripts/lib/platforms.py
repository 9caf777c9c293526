"""Builds and tests the node for other DPDK releases, compilers and processors.

For each platform it builds the node without warnings, runs the core live tests with one data lcore,
and prints a row. "installed" and "debian-13" use the last commit, and the others the working tree.

--compile only checks the sources against the headers of the newest DPDK and of arm64.
--compile-glibc does the same for glibc 2.34, and checks that it has every function the node calls.
--readme runs scripts/quickstart and scripts/test of the last commit in a minimal Debian 13.

Needs root on an x86-64 Debian 12, and scripts/install-deps --long. Packages come from apt's mirror
and conda-forge, and are kept in ~/.cache/pollis/platforms (8 GB); delete that folder to get newer
ones. Builds and logs are in build/platforms. Nothing is installed on this machine.

Exit status: 0 if all passed, 1 on a failure, 77 if a requirement is missing.
"""
from __future__ import annotations

import argparse
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from compile_check import ROOT, Source, dpdk_options, findings, sources_of
from debian_archive import Archive, Unavailable
from platform_builds import (BUILDS, NEWEST_SUITE, PLATFORMS, Failed, follow_readme, glibc_sysroot,
                             require, step)
from results import pytest_run

BUILD = ROOT / os.environ.get("POLLIS_BUILD", "build/release")
GENERATOR = "app/bench/pollis-bench"
DOWNLOAD_S = 600
UNAVAILABLE = 77
# These tests run a copy of the program without root, or limit its open files. Neither works through
# a launcher script.
NEED_THE_PROGRAM = ("a_missing_capability_is_named", "short_of_files", "a_failure_inside_eal")
NEED_THE_KEEPER = ("clients_learn_of_a_crash_and_the_next_node", "a_crash_is_followed_by_an_election")


def dpdk_release(root: pathlib.Path) -> str:
    text = next(root.glob("usr/include/*/dpdk/rte_build_config.h")).read_text()
    number = dict(re.findall(r"#define RTE_VER_(\w+) (\d+)", text))
    return f"{number['YEAR']}.{int(number['MONTH']):02}"


def report(name: str, sources: Sequence[Source], found: Sequence[str]) -> bool:
    print(*found[:20], f"platforms: {name}: {len(sources)} files, {len(found) or 'no'} findings",
          sep="\n", flush=True)
    return bool(sources) and not found


def compile_newest_dpdk() -> bool:
    root = Archive(NEWEST_SUITE, "amd64", DOWNLOAD_S).unpacked("headers-newest", ["libdpdk-dev"],
                                                               dependencies=False)
    sources = [source for source in sources_of(BUILD) if source.uses_dpdk]
    found = findings(BUILD, sources, ["cc", "-march=corei7"],
                     dpdk_options(root, "x86_64-linux-gnu"), precompiled=["x86intrin.h"])
    return report(f"DPDK {dpdk_release(root)}", sources, found)


def compile_arm64() -> bool:
    require("clang-22")
    packages = ["libdpdk-dev", "libc6-dev", "linux-libc-dev", "libssl-dev", "liblua5.1-0-dev"]
    root = Archive("bookworm", "arm64", DOWNLOAD_S).unpacked("headers-arm64", packages,
                                                             dependencies=False)
    compiler = ["clang-22", "--target=aarch64-linux-gnu", f"--sysroot={root}", "-march=armv8-a+crc",
                "-idirafter", "/usr/include",  # the other libraries' headers are portable
                "-Wno-unknown-warning-option",  # some of the build's warnings are gcc's own
                "-Wno-cast-align", "-Wno-unneeded-internal-declaration"]  # as in meson.build
    sources = sources_of(BUILD)
    return report("arm64", sources,
                  findings(BUILD, sources, compiler, dpdk_options(root, "aarch64-linux-gnu")))


def symbols(option: str, *files: pathlib.Path) -> set[str]:
    return set(re.findall(r"(\w+)@+GLIBC", step("nm", "-D", option, *files)))


def compile_glibc() -> bool:
    root, sources = glibc_sysroot(), sources_of(BUILD)
    compiler = ["cc", "-march=corei7", f"--sysroot={root}", "-idirafter", "/usr/include",
                "-idirafter", "/usr/include/x86_64-linux-gnu"]
    libraries = [root / "lib64" / name for name in ("libc.so.6", "libm.so.6", "ld-linux-x86-64.so.2")]
    lacking = symbols("-u", BUILD / "app" / "pollis") - symbols("--defined-only", *libraries)
    found = findings(BUILD, sources, compiler, dpdk_options(pathlib.Path("/"), "x86_64-linux-gnu"),
                     ["x86intrin.h"])
    return report("glibc 2.34", sources,
                  [*(f"glibc 2.34 has no {name}" for name in sorted(lacking)), *found])


def check_sources(glibc: bool) -> int:
    checks = [compile_glibc] if glibc else [compile_newest_dpdk, compile_arm64]
    if "POLLIS_BUILD" not in os.environ:
        target = "app/pollis" if glibc else "build.ninja"
        subprocess.run([ROOT / "scripts" / "build", "release", target], check=True)
    try:
        with ThreadPoolExecutor() as pool:  # one may compile while the other downloads
            return 0 if all(pool.map(lambda check: check(), checks)) else 1
    except (Failed, Unavailable) as reason:
        print(f"platforms: not compiled: {reason}")
        return 1 if isinstance(reason, Failed) else UNAVAILABLE


def check_readme() -> int:
    try:
        print(follow_readme(), end="")
        return 0
    except (Failed, Unavailable) as reason:
        print(f"platforms: the README's commands did not pass: {reason}")
        return 1 if isinstance(reason, Failed) else UNAVAILABLE


def lend_generator(build: pathlib.Path) -> None:
    """The tests of virtio need pollis-bench as their peer, and get that of this machine."""
    if "POLLIS_BUILD" not in os.environ:
        step(ROOT / "scripts" / "build", "release", GENERATOR)
    (build / GENERATOR).parent.mkdir(exist_ok=True)
    (build / GENERATOR).unlink(missing_ok=True)
    (build / GENERATOR).symlink_to(BUILD / GENERATOR)


def test(name: str, build: pathlib.Path, match: str) -> tuple[str, list[str]]:
    """Runs the core live tests. Returns their summary, and a text for each that did not pass."""
    excluded = [*(NEED_THE_PROGRAM if build.name == "launcher" else ()),
                *(() if PLATFORMS[name].has_keeper else NEED_THE_KEEPER)]
    selection = " and ".join([f"({match or 'test_'})", *(f"not {word}" for word in excluded)])
    environment = {"POLLIS_BUILD": str(build), "POLLIS_PATIENCE": str(PLATFORMS[name].patience)}
    results = pytest_run(ROOT / "tests", ["interop", "-m", "core and one", "-k", selection,
                                          "-n", str(os.cpu_count())],
                         BUILDS / f"{name}.log", environment)
    failures = [f"{result.verdict} {result.name}: {result.detail.strip()}"
                for result in results if result.verdict != "passed"]
    return f"{len(results) - len(failures)} of {len(results)} passed", failures


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/lab platforms", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PLATFORM",
                        help=f"default: {', '.join(PLATFORMS)}")
    parser.add_argument("--compile", action="store_true")
    parser.add_argument("--compile-glibc", action="store_true")
    parser.add_argument("--readme", action="store_true")
    parser.add_argument("--build-only", action="store_true", help="run no tests")
    parser.add_argument("--match", default="", help="only the tests that match, as in pytest -k")
    args = parser.parse_args()
    if args.compile or args.compile_glibc:
        return check_sources(args.compile_glibc)
    if args.readme:
        return check_readme()
    if unknown := set(args.names) - set(PLATFORMS):
        parser.error(f"unknown platform {unknown.pop()}: choose from {', '.join(PLATFORMS)}")
    statuses = set()
    for name in args.names or PLATFORMS:
        verdict, details = "built", list[str]()
        try:
            build = PLATFORMS[name].build()
            if not args.build_only:
                lend_generator(build)
                verdict, details = test(name, build, args.match)
            statuses.add(1 if details else 0)
        except (Failed, Unavailable) as reason:
            verdict, details = "not built", [str(reason)]
            statuses.add(1 if isinstance(reason, Failed) else UNAVAILABLE)
        print(f"{name:<13}{PLATFORMS[name].about:<43}{verdict}", *details, sep="\n", flush=True)
    return 1 if 1 in statuses else max(statuses)


if __name__ == "__main__":
    sys.exit(main())
