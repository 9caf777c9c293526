"""The Debian package: a few lines in pollis.conf and the unit's command line make a node, and its keys outlive an upgrade and a removal.

The package is installed on a copy of this machine's files that only this process sees and that ends with it: an overlay in a mount namespace.
"""
import glob
import os
import signal
import socket
import subprocess

import pytest
import redis

from lab import NODE_IP, ROOT, Hugepages, Node, check, require, run, shape, wait_until
from lab.machine_copy import COPY, copy_machine, on_copy
from lab.systemd_unit import Unit

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("package"), pytest.mark.timeout(3000)]  # the first builds it


def as_the_unit_says(_):
    """A command line with the user, the capabilities and the arguments that the unit names."""
    unit = Unit(f"{COPY}/lib/systemd/system/pollis.service")
    return ["chroot", COPY, "env", "-C", unit["WorkingDirectory"], "NOTIFY_SOCKET=/run/notify", *unit.as_service(), "--pdeathsig", "KILL",
            *unit.start_command(), *shape().options]


def when_up(command, *arguments):
    """A node of a cluster refuses commands for a moment after its start, as Redis does."""
    def reply():
        try:
            return [command(*arguments)]
        except redis.ResponseError as e:
            check("CLUSTERDOWN" in str(e), str(e))
            return None

    return wait_until(reply, "the cluster is up", 10)[0]


def package_of_this_commit():
    commit = run("git", "-C", ROOT, "rev-parse", "--short=8", "HEAD").stdout.strip()
    for package in glob.glob(f"{ROOT}/build/package/pollis_*.g{commit}_*.deb"):
        return package
    built = subprocess.run([f"{ROOT}/scripts/package"], capture_output=True, text=True, check=False)
    check(built.returncode == 0, built.stderr)
    return built.stdout.strip()


def install():
    """Builds, installs and configures the package. Returns its path, and systemd's end of NOTIFY_SOCKET."""
    require("dpkg-deb", "dh")
    package = package_of_this_commit()
    copy_machine()
    on_copy("dpkg", "--no-triggers", "--install", package)
    on_copy("install", "-d", "-o", "pollis", "/run/pollis")
    with open(f"{COPY}/etc/pollis/pollis.conf", "a", encoding="utf-8") as f:
        f.write(f"ip {NODE_IP}/24\neal-args --lcores {shape().lcores()} --no-huge -m 1024 --no-pci --vdev net_tap0,iface=dtap0\ncluster-enabled yes\n")
        f.write("protected-mode no\nunixsocket /run/pollis/pollis.sock\n")  # the socket of installing.md
    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    manager.bind(f"{COPY}/run/notify")
    os.chmod(f"{COPY}/run/notify", 0o777)
    manager.settimeout(10)
    return package, manager


def test_keys_outlive_an_upgrade_and_a_removal_of_the_package():
    package, manager = install()
    contents = run("dpkg-deb", "--contents", package).stdout
    for page in glob.glob("**/*.*", root_dir=f"{ROOT}/app/doc", recursive=True):
        check(f"/usr/share/doc/pollis/{page}" in contents, f"the package lacks the manual's {page}")
    unit = Unit(f"{COPY}/lib/systemd/system/pollis.service")
    said = on_copy(*unit.as_user(), "pollis", "--check", "/etc/pollis/pollis.conf")
    check(said == "The node would start.\n", f"--check counts on the unit's capabilities: {said}")
    with Node(command=as_the_unit_says) as lab:
        while b"READY=1" not in manager.recv(4096):
            pass
        lab.redis().execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        when_up(lab.redis().set, "key", "value")
        check("16384 of 16384 slots" in on_copy("pollis-slots"), "pollis-slots finds the service's node")
        check("1 shard, 1 node" in on_copy("sh", "-c", "pollis-status; test $? = 1"), "pollis-status finds it too")
        check("--trials" in on_copy("pollis-report", "--help"), "pollis-report finds its modules")
        as_nobody = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "env", "-i", "/usr/bin/pollis-backup")
        on_copy(*as_nobody, "save", NODE_IP, "/tmp/backup")
        lab.redis().set("key", "changed")
        on_copy(*as_nobody, "restore", "--flush", NODE_IP, "/tmp/backup")
        check(lab.redis().get("key") == b"value" and "pollis-backup.1" in contents, "an ordinary user can save and restore")
        lab.kill(signal.SIGTERM)
        on_copy("dpkg", "--no-triggers", "--install", package)
        lab.start()
        check(when_up(lab.redis().get, "key") == b"value", "an upgrade keeps keys and configuration")
        lab.kill(signal.SIGTERM)
    on_copy("dpkg", "--no-triggers", "--remove", "pollis")
    check(not os.path.exists(f"{COPY}/usr/bin/pollis") and os.path.exists(f"{COPY}/var/lib/pollis/dump.rdb"), "a removal leaves the keys")
    on_copy("dpkg", "--no-triggers", "--purge", "pollis")
    check(not os.path.exists(f"{COPY}/var/lib/pollis"), "a purge deletes them")


def test_pollis_capture_records_the_packets_of_the_service():
    """A node with hugepages and --in-memory, as the head of the unit says."""
    with Hugepages(512):
        _, manager = install()
        on_copy("sed", "-i", "s/--no-huge -m 1024/--in-memory -m 384/", "/etc/pollis/pollis.conf")
        with manager, Node(command=as_the_unit_says) as lab:
            dumping = subprocess.Popen(["chroot", COPY, "pollis-capture", "--seconds", "3", "/tmp/packets"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            wait_until(lambda: lab.cli("ECHO", "a-word-to-be-found") and dumping.poll() is not None, "pollis-capture ends", 60, every=0.1)
            lab.kill(signal.SIGTERM)
    with open(f"{COPY}/tmp/packets", "rb") as f:
        check(b"a-word-to-be-found" in f.read(), f"pollis-capture: {dumping.stdout.read()}")
