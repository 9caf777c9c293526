"""Machines on which Pollis is installed, for commands that an operator types as root.

    with Machines(3) as (a, b, c):      # eth0 has 192.0.2.11, .12 and .13; the test has .1
        a.run("systemctl start pollis")

Each is a copy of this machine's files with namespaces of its own. Its process 1 is this module, so
everything on it ends with the block. It has the files that meson installs, from the build under
test, and the programs of machine_bin/ in place of systemd and apt.
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys

from lab.expect import check
from lab.machine_copy import COPY, copy_machine
from lab.needs import require
from lab.process import check_no_sanitizer_report, die_with_parent, run
from lab.settings import BUILD, ROOT

NET = "192.0.2"
COMMAND_S = 90
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/", "LANG": "C"}
VARIABLES = "/run/shell-variables"


class Machine:
    def __init__(self, number: int) -> None:
        self.address = f"{NET}.{10 + number}"
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-m", __name__],
            cwd=f"{ROOT}/tests", stdout=subprocess.PIPE, preexec_fn=die_with_parent)
        assert self.holder.stdout is not None
        check(self.holder.stdout.readline() == b"ready\n", "the machine did not start")
        self.pid = run("pgrep", "--parent", str(self.holder.pid)).stdout.strip()
        run("ip", "link", "add", f"wire{number}", "master", "br0", "up", "type", "veth",
            "peer", "name", "eth0", "netns", self.pid)
        self.run(f"ip link set lo up; ip addr add {self.address}/24 dev eth0; ip link set eth0 up")

    def path(self, name: str) -> pathlib.Path:
        return pathlib.Path(f"/proc/{self.pid}/root{name}")

    def run(self, script: str) -> str:
        """Fails at the first command that does. Variables last from one call to the next."""
        lines = ["set -a", f". {VARIABLES}", script, f"export -p >{VARIABLES}"]
        argv = ["nsenter", "--target", self.pid, "--net", "--mount", "--pid", "--root", "--wd",
                "timeout", str(COMMAND_S), "bash", "-ec", "\n".join(lines)]
        done = subprocess.run(argv, env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False)
        check(done.returncode == 0, lambda: f"on {self.address}, status {done.returncode}:\n{script}\n"
              f"{done.stdout}{done.stderr}\nThe journal ends with:\n{self.journal()[-3000:]}")
        return done.stdout.strip()

    def append(self, name: str, text: str) -> None:
        with open(self.path(name), "a", encoding="utf-8") as file:
            file.write(text)

    def journal(self) -> str:
        return self.path("/run/journal").read_text(encoding="utf-8", errors="replace")

    def remove(self) -> None:
        """The kernel ends the other processes with process 1, before the holder's wait returns."""
        journal = self.journal()
        os.kill(int(self.pid), signal.SIGTERM)
        self.holder.communicate()
        check_no_sanitizer_report(journal)


class Machines:
    def __init__(self, count: int) -> None:
        self.count = count
        self.cleanup = contextlib.ExitStack()

    def __enter__(self) -> list[Machine]:
        require("unshare", "nsenter", "pgrep", "adduser")
        run("ip", "link", "add", "br0", "address", "02:00:c0:00:02:01", "up", "type", "bridge")
        run("ip", "addr", "add", f"{NET}.1/24", "dev", "br0")
        machines = []
        with self.cleanup:
            self.cleanup.callback(run, "ip", "link", "del", "br0")
            for number in range(1, self.count + 1):
                machines.append(Machine(number))
                self.cleanup.callback(machines[-1].remove)
            self.cleanup = self.cleanup.pop_all()
        return machines

    def __exit__(self, *_: object) -> None:
        self.cleanup.close()


def install() -> None:
    """Puts into the copy what the package would, from a build whose prefix is /usr/local."""
    with open(f"{BUILD}/meson-info/intro-installed.json", encoding="utf-8") as plan:
        files: dict[str, str] = json.load(plan)
    for source, target in files.items():
        path = pathlib.Path(COPY + target.replace("/usr/local/", "/usr/"))
        if os.path.isfile(source):
            path.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, path)
    os.symlink("/usr/share/pollis/pollis_backup/pollis-backup", f"{COPY}/usr/bin/pollis-backup")
    os.symlink("/usr/share/pollis/pollis_cluster/pollis-cluster", f"{COPY}/usr/bin/pollis-cluster")
    os.symlink("/usr/share/pollis/monitoring/pollis-status", f"{COPY}/usr/bin/pollis-status")
    for name in ("lib/systemd/system/pollis.service", "share/pollis/systemd/service_address.conf"):
        unit = pathlib.Path(COPY, "usr", name)
        unit.write_text(unit.read_text().replace("/usr/local/", "/usr/"))
    os.makedirs(f"{COPY}/etc/pollis", exist_ok=True)
    shutil.copy(f"{ROOT}/app/packaging/pollis.conf", f"{COPY}/etc/pollis")
    run("chroot", COPY, "sh", "-s", "configure",
        input=pathlib.Path(ROOT, "app/packaging/debian/pollis.postinst").read_text())
    shutil.copytree(f"{ROOT}/tests/lab/machine_bin", f"{COPY}/usr/local/bin", dirs_exist_ok=True)
    os.mkdir(f"{COPY}/usr/local/bin/lab")
    shutil.copy(f"{ROOT}/tests/lab/systemd_unit.py", f"{COPY}/usr/local/bin/lab")
    for name in ("/run/journal", VARIABLES):
        pathlib.Path(COPY + name).touch()
    os.mkdir(f"{COPY}/run/lock")


def be_process_1() -> None:
    run("mount", "-t", "sysfs", "sysfs", "/sys")
    copy_machine()
    install()
    os.chroot(COPY)
    os.chdir("/tmp")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # reaps the orphans
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    print("ready", flush=True)
    while True:
        signal.pause()


if __name__ == "__main__":
    be_process_1()
