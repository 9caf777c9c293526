"""Builds the image with podman, and runs containers under runc.

    with Podman() as podman:
        image = podman.image()          # needs the machine's network: mark the test "downloads"
        podman.enter_network()
        node = podman.start("one", image)

No registry is used: debootstrap and conda-forge's GCC make stand-ins for the base images. Images are
kept in ~/.cache/pollis/podman. Containers, their mounts and their bridge are in namespaces of the
test.
"""
from __future__ import annotations

import contextlib
import ctypes
import fcntl
import json
import pathlib
import resource
import subprocess
import tempfile
from typing import Any, Self

from debian_archive import CACHE
from platform_builds import bootstrap_debian_13, clone_head, head_commit, install_gcc_16

from lab.expect import check
from lab.needs import require
from lab.network import CLONE_NEWNS, NET, isolate, take_down_on_signals
from lab.process import run

STORE = CACHE.parent / "podman"
RUNTIME = "/run/pollis-podman"
BASE, BUILD_BASE = "docker.io/library/debian:13-slim", "docker.io/library/gcc:16-trixie"
DOCKERFILE = "app/packaging/container/Dockerfile"
CGROUP = "pollis-test"  # relative, so that the limits of the test's own group apply
PODMAN = ("podman", "--root", str(STORE), "--runroot", f"{RUNTIME}/storage", "--tmpdir",
          f"{RUNTIME}/tmp", "--network-config-dir", f"{RUNTIME}/networks", "--runtime", "runc",
          "--cgroup-manager", "cgroupfs", "--events-backend", "none")
QUICK_BUILD = ("--build-arg=DEB_BUILD_OPTIONS=optimize=-lto noautodbgsym",
               "--build-arg=DEB_CFLAGS_APPEND=-g0")
# By default podman raises these limits, which needs CAP_SYS_RESOURCE.
LIMITS = (f"--ulimit=nofile={resource.getrlimit(resource.RLIMIT_NOFILE)[1]}", "--ulimit=nproc=4096")
COMMAND_S, BUILD_S = 180, 2400


def attempt(*arguments: str, seconds: float = COMMAND_S) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*PODMAN, *arguments], stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, errors="replace", timeout=seconds, check=False)


def podman(*arguments: str, seconds: float = COMMAND_S) -> str:
    done = attempt(*arguments, seconds=seconds)
    check(done.returncode == 0, f"{arguments}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


def has_image(tag: str) -> bool:
    return attempt("image", "exists", tag).returncode == 0


def import_image(root: pathlib.Path, tag: str) -> None:
    run("tar", "-C", str(root), "--exclude=*.deb", "-cf", f"{root}.tar", ".")
    podman("import", f"{root}.tar", tag)


class Container:
    def __init__(self, name: str) -> None:
        self.name = name

    def inspect(self) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(podman("container", "inspect", self.name))[0]
        return found

    def address(self) -> str:
        return str(self.inspect()["NetworkSettings"]["Networks"]["pollis"]["IPAddress"])

    def run(self, *argv: str) -> str:
        return podman("exec", self.name, *argv)

    def passes(self, *argv: str) -> bool:
        return attempt("exec", self.name, *argv).returncode == 0

    def log(self) -> str:
        done = attempt("logs", self.name)
        return done.stdout + done.stderr

    def wait(self) -> int:
        return int(podman("wait", self.name))

    def stop(self) -> int:
        """Sends the image's stop signal, and returns the exit status."""
        podman("stop", "--time", "120", self.name)
        return self.wait()

    def remove(self) -> None:
        podman("rm", "--force", "--time", "0", "--volumes", self.name)


class Podman:
    def __enter__(self) -> Self:
        require("podman", "runc", "iptables", "git")
        self.commit = head_commit()[:8]
        self.cleanup = contextlib.ExitStack()
        with self.cleanup:
            take_down_on_signals()
            STORE.mkdir(parents=True, exist_ok=True)
            # Two tests would disagree on what is mounted in the store.
            fcntl.flock(self.cleanup.enter_context(open(STORE / "test.lock", "wb")), fcntl.LOCK_EX)
            check(ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "unshare failed: root is needed")
            run("mount", "--make-rprivate", "/")
            resolver = pathlib.Path("/etc/resolv.conf").resolve()
            servers = resolver.read_text() if resolver.exists() else ""
            for folder in ("/run", "/var/lib/cni"):
                run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", folder)
            if resolver.is_relative_to("/run"):  # as with systemd-resolved
                resolver.parent.mkdir(parents=True, exist_ok=True)
                resolver.write_text(servers)
            self.remove_containers()  # of a test that was killed
            self.cleanup.callback(self.remove_containers)
            self.cleanup = self.cleanup.pop_all()
        return self

    def __exit__(self, trouble: type[BaseException] | None = None, *_: object) -> None:
        with self.cleanup:
            for name in podman("ps", "--all", "--format", "{{.Names}}").split() if trouble else ():
                print(f"The log of {name} ends with:", *Container(name).log().splitlines()[-25:],
                      sep="\n")

    @staticmethod
    def remove_containers() -> None:
        podman("rm", "--all", "--force", "--time", "0", "--volumes")
        podman("volume", "rm", "--all")
        for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
            own = line.split(":", 2)[2].lstrip("/")
            for hierarchy in pathlib.Path("/sys/fs/cgroup").iterdir():
                with contextlib.suppress(OSError):
                    (hierarchy / own / CGROUP).rmdir()

    @staticmethod
    def build(tag: str, *arguments: str) -> None:
        podman("build", "--pull-never", "--format", "docker", "--network", "host", *LIMITS,
               "--tag", tag, *arguments, seconds=BUILD_S)

    def image(self) -> str:
        """Returns the image of the last commit. Its stage with the package is pollis-build."""
        tag = f"pollis:{self.commit}"
        if has_image(tag):
            return tag
        with tempfile.TemporaryDirectory(dir=STORE) as name:
            root, source = pathlib.Path(name, "root"), pathlib.Path(name, "source")
            if not has_image(BUILD_BASE):
                bootstrap_debian_13(root)
                import_image(root, BASE)
                install_gcc_16(root)
                import_image(root, BUILD_BASE)
            if older := podman("images", "--quiet", "--filter", "reference=localhost/pollis*"):
                podman("rmi", "--force", "--no-prune", *set(older.split()))
            clone_head(source)
            context = (*QUICK_BUILD, "--file", str(source / DOCKERFILE), str(source))
            self.build("pollis-build", "--target", "build", *context)
            self.build(tag, *context)
        podman("image", "prune", "--force")
        return tag

    def derived_image(self, name: str, dockerfile: str) -> str:
        self.image()
        tag = f"pollis-{name}:{self.commit}"
        if not has_image(tag):
            with tempfile.TemporaryDirectory() as folder:
                pathlib.Path(folder, "Dockerfile").write_text(dockerfile)
                self.build(tag, folder)
        return tag

    def enter_network(self) -> None:
        """Leaves the machine's network for one that has only the containers' bridge."""
        isolate()
        podman("network", "create", "--disable-dns", "--subnet", f"{NET}.0/24", "pollis")

    @staticmethod
    def seccomp(allow_bpf: bool) -> str:
        """Returns an option for podman's profile, whose releases differ in their rule for bpf()."""
        profile = json.loads(pathlib.Path("/usr/share/containers/seccomp.json").read_text())
        for rule in profile["syscalls"]:
            rule["names"] = [name for name in rule["names"] if name != "bpf"]
        action = "SCMP_ACT_ALLOW" if allow_bpf else "SCMP_ACT_ERRNO"
        profile["syscalls"].append({"names": ["bpf"], "action": action})
        pathlib.Path(RUNTIME, "seccomp.json").write_text(json.dumps(profile))
        return f"--security-opt=seccomp={RUNTIME}/seccomp.json"

    @staticmethod
    def start(name: str, *arguments: str) -> Container:
        """arguments are those of "podman run". Each container gets an address not used before."""
        podman("run", "--detach", "--pull=never", "--network=pollis", *LIMITS,
               "--cgroups=no-conmon", f"--cgroup-parent={CGROUP}", "--name", name, *arguments)
        return Container(name)
