"""Builds the node for each platform of scripts/lab platforms.

Each build function returns a folder that the live tests accept as POLLIS_BUILD. If the node needs
another system's libraries, app/pollis in that folder is a script that executes it with them.
"""
from __future__ import annotations

import os
import pathlib
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable
from typing import NamedTuple

from compile_check import ROOT
from debian_archive import CACHE, Archive, Unavailable, mirror

BUILDS = ROOT / "build" / "platforms"
NEWEST_SUITE = "forky"  # the Debian release that has DPDK 25.11 and GCC 16
LIBRARIES = ("libc6-dev", "libdpdk-dev", "libjemalloc-dev", "libxxhash-dev", "liblzf-dev",
             "libssl-dev", "liblua5.1-0-dev", "lua-bitop-dev", "libbsd-dev", "libsystemd-dev",
             "libmd-dev", "libmnl-dev", "libbpf-dev", "libxdp-dev", "libpcap-dev")
OPTIONS = ("-Dtests=false", "-Dwhole=false", "-Ddebug=false", "-Dwerror=true", "-Dmarch=")
CONDA_TARGET = "x86_64-conda-linux-gnu"
PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin"
Argument = str | pathlib.Path


class Failed(Exception):
    """A step failed. The text has the end of its output."""


def step(*command: Argument) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace")
    if done.returncode != 0:
        lines = done.stdout.splitlines()
        errors = [line for line in lines if re.search(r"\berror\b|undefined", line)]
        raise Failed("\n".join([shlex.join(map(str, command)), *(errors[:40] or lines[-20:])]))
    return done.stdout


def require(*programs: str) -> None:
    for program in programs:
        if shutil.which(program) is None:
            raise Unavailable(f"{program} is missing: scripts/install-deps --long")


def with_usr_of(root: pathlib.Path) -> list[Argument]:
    """Returns a prefix for a command that sees another system's /usr, and keeps its process ID."""
    return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0/usr" /usr && exec "$@"', root]


def in_chroot(root: pathlib.Path) -> list[Argument]:
    """Returns a prefix for a command in another system, whose processes and mounts end with it.

    Unlike chroot, pivot_root lets ip-netns and the tests make namespaces of their own there.
    """
    script = """set -e; mount --bind "$0" "$0"; cd "$0"
        mount --rbind /dev dev; mount --rbind /sys sys; mount -t proc proc proc
        mount -t tmpfs -o mode=755 run run; mkdir -m 1777 run/lock
        pivot_root . mnt; umount -l /mnt; cd /; "$@"; exit"""
    return ["unshare", "--mount", "--pid", "--kill-child", "bash", "-c", script, root,
            "env", PATH, "LC_ALL=C.UTF-8"]


def compile_node(name: str, prefix: list[Argument], *options: Argument) -> pathlib.Path:
    build = BUILDS / name
    if not (build / "build.ninja").exists():
        step(*prefix, "meson", "setup", *OPTIONS, *options, build, ROOT)
    step(*prefix, "ninja", "-k", "0", f"-j{os.cpu_count()}", "-C", build, "app/pollis")
    return build


def write_script(program: pathlib.Path, command: str) -> None:
    program.parent.mkdir(parents=True, exist_ok=True)
    program.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    program.chmod(0o755)


def launcher(name: str, *command: Argument) -> pathlib.Path:
    program = BUILDS / name / "launcher" / "app" / "pollis"
    write_script(program, shlex.join(map(str, command)))
    return program.parent.parent


def head_commit() -> str:
    return step("git", "-C", ROOT, "rev-parse", "HEAD").strip()


def clone_head(to: pathlib.Path) -> None:
    if not (to / ".git").exists():
        step("git", "init", to)
    step("git", "-C", to, "fetch", ROOT.as_uri(), "HEAD")
    step("git", "-C", to, "checkout", "--detach", "FETCH_HEAD")


def installed_here() -> pathlib.Path:
    """Installs from a clone with meson, and deletes the clone."""
    folder = BUILDS / "installed"
    source, program = folder / "source", folder / "app" / "pollis"
    prefix = folder / head_commit()
    if not (prefix / "bin" / "pollis").exists():
        clone_head(source)
        if not (source / "build" / "build.ninja").exists():
            step("meson", "setup", *OPTIONS, source / "build", source)
        step("meson", "configure", f"--prefix={prefix}", source / "build")
        step("ninja", f"-j{os.cpu_count()}", "-C", source / "build")
        step("meson", "install", "-C", source / "build")
        shutil.rmtree(source)
    program.parent.mkdir(exist_ok=True)
    program.unlink(missing_ok=True)
    program.symlink_to(prefix / "bin" / "pollis")
    return folder


def bootstrap_debian_13(root: pathlib.Path) -> None:
    """Installs a minimal system, unless root has one. Its apt uses this machine's mirror."""
    require("debootstrap")
    if not (root / "etc" / "debian_version").exists() or (root / "debootstrap").exists():
        shutil.rmtree(root, ignore_errors=True)
        step("debootstrap", "--variant=minbase", "trixie", root, mirror())
    settings = step("apt-config", "dump", "--no-empty", "Acquire::http", "Acquire::https",
                    "Acquire::Check-Valid-Until", "Acquire::Check-Date")
    (root / "etc/apt/apt.conf.d/90host").write_text(settings)


def install_conda(folder: pathlib.Path, package: str) -> None:
    require("micromamba")
    step("micromamba", "create", "-y", "-p", folder, "--override-channels", "-c", "conda-forge",
         package)


def install_gcc_16(root: pathlib.Path) -> None:
    """Makes conda-forge's GCC 16 the cc of another system. It uses that system's libraries."""
    home, programs = "usr/local/lib/gcc-16", root / "usr/local/bin"
    if (programs / "cc").exists():
        return
    install_conda(root / home, "gcc_impl_linux-64=16")
    shutil.rmtree(root / home / CONDA_TARGET / "sysroot")
    next((root / home).glob("lib/gcc/*/*/specs")).unlink()  # it gives every program an rpath
    for name, command in (("gcc-ar", "gcc-ar"), ("gcc", "gcc --sysroot=/"), ("cc", "gcc --sysroot=/")):
        write_script(programs / name, f"/{home}/bin/{CONDA_TARGET}-{command}")


def refuse_warnings(log: str) -> None:
    if warnings := re.findall(r"^\S+:\d+(?::\d+)?: warning: .*", log, re.MULTILINE):
        raise Failed("\n".join(warnings[:40]))


def follow_readme() -> str:
    """Runs the README's commands in a minimal Debian 13, and returns what scripts/test prints."""
    root = CACHE / "debian-13-readme"
    bootstrap_debian_13(root)
    install_gcc_16(root)
    clone_head(root / "usr" / "src" / "pollis")
    inside = [*in_chroot(root.resolve()), "env", "-i", "-C", "/usr/src/pollis", "HOME=/root",
              PATH, "LC_ALL=C.UTF-8"]
    offline = [*inside, "unshare", "--net", "sh", "-c"]
    step(*inside, "scripts/install-deps", "--node")
    refuse_warnings(step(*offline, "scripts/quickstart && scripts/quickstart --stop"))
    step(*inside, "scripts/install-deps", "--test")
    output = step(*offline, "ip link set lo up && scripts/test")
    refuse_warnings(output)
    return output


def debian_13() -> pathlib.Path:
    """Builds and installs the package in a chroot, with the commands of the manual."""
    root, commit = CACHE / "debian-13", head_commit()
    bootstrap_debian_13(root)
    install_gcc_16(root)
    source = root / "usr" / "src" / "pollis"
    inside = [*in_chroot(root), "env", "-C", "/usr/src/pollis", "DEBIAN_FRONTEND=noninteractive"]
    pattern = f"build/package/pollis_*.g{commit[:8]}_*.deb"
    if not any(source.glob(pattern)):
        clone_head(source)
        step(*inside, "scripts/install-deps", "--node")
        step(*inside, "DEB_BUILD_OPTIONS=optimize=-lto noautodbgsym", "DEB_CFLAGS_APPEND=-g0",
             "scripts/package", "--deps", "--no-pgo")
    log = (source / "build/package/log").read_text(errors="replace")
    refuse_warnings(log)
    package = next(source.glob(pattern)).relative_to(source)
    step(*inside, "apt-get", "install", "-y", "--allow-downgrades", f"./{package}")
    return launcher("debian-13", *with_usr_of(root), "/usr/bin/pollis")


def in_newest_debian() -> list[Argument]:
    """Returns a prefix for a command that uses the tools and libraries of NEWEST_SUITE."""
    packages = (*LIBRARIES, "gcc", "gcc-aarch64-linux-gnu", "clang", "meson", "pkgconf", "dash",
                "coreutils")
    return with_usr_of(Archive(NEWEST_SUITE, "amd64").unpacked("newest", packages, dependencies=True))


def newest_dpdk() -> pathlib.Path:
    inside = in_newest_debian()
    build = compile_node("newest-dpdk", [*inside, "env", PATH, "CC=gcc"])
    return launcher("newest-dpdk", *inside, build / "app" / "pollis")


def arm64() -> pathlib.Path:
    require("qemu-aarch64")
    root = Archive("bookworm", "arm64").unpacked("arm64", LIBRARIES, dependencies=True)
    libraries = root / "usr/lib/aarch64-linux-gnu"
    cross = BUILDS / "arm64.ini"
    text = f"""[binaries]
c = ['aarch64-linux-gnu-gcc', '--sysroot={root}', '-L{libraries}', '-Wl,-rpath-link={libraries}']
ar = 'aarch64-linux-gnu-ar'
pkg-config = 'pkg-config'
[properties]
sys_root = '{root}'
pkg_config_libdir = ['{libraries}/pkgconfig', '{root}/usr/share/pkgconfig']
[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'
"""
    if not cross.exists() or cross.read_text() != text:  # meson would start anew
        BUILDS.mkdir(parents=True, exist_ok=True)
        cross.write_text(text)
    build = compile_node("arm64", [*in_newest_debian(), "env", PATH], "--cross-file", cross)
    return launcher("arm64", "qemu-aarch64", "-cpu", "neoverse-n1", "-L", root,
                    build / "app" / "pollis")


def clang() -> pathlib.Path:
    require("clang-22")
    return compile_node("clang", ["env", "CC=clang-22"])


def glibc_sysroot() -> pathlib.Path:
    """Returns the headers and libraries of glibc 2.34, as RHEL 9 and its rebuilds have them."""
    folder = CACHE / "glibc-2.34"
    if not folder.exists():
        install_conda(folder, "sysroot_linux-64=2.34")
    return folder / CONDA_TARGET / "sysroot"


class Platform(NamedTuple):
    about: str
    build: Callable[[], pathlib.Path]
    patience: int = 1  # POLLIS_PATIENCE
    has_keeper: bool = True  # qemu-user refuses clone() with CLONE_VM for a new process


PLATFORMS = {
    "installed": Platform("this machine, meson install from a clone", installed_here),
    "debian-13": Platform("Debian 13, from its own package", debian_13),
    "newest-dpdk": Platform(f"DPDK and gcc of Debian {NEWEST_SUITE}", newest_dpdk),
    "arm64": Platform("Debian 12 for arm64, under qemu-user", arm64, patience=5, has_keeper=False),
    "clang": Platform("this machine, clang 22", clang),
}
