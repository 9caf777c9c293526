"""The image's entry script and probes. The plugins' variables and annotation are mocked, in the
formats that the SR-IOV device plugin and the Network Plumbing Working Group document."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import pytest

from lab import BUILD, KERNEL_IP, NODE_IP, PORT, ROOT, Connection, Down, Node, Processes, check, run, wait_until
from lab.machine_copy import COPY, copy_machine

SOURCE = f"{ROOT}/app/packaging/container"
INSTALLED = "/usr/share/pollis/container"
DEVICE = "0000:99:02.1"  # no machine of ours has it
PLUGIN = {"PCIDEVICE_INTEL_COM_SRIOV_VFIO": DEVICE,
          "PCIDEVICE_INTEL_COM_SRIOV_VFIO_INFO": json.dumps({DEVICE: {"generic": {"deviceID": DEVICE}}})}
POD_NETWORK = {"name": "cbr0", "interface": "eth0", "ips": ["10.244.1.5"], "default": True, "dns": {}}


def attached(device, *ips, **more):
    info = {"type": "pci", "version": "1.1.0", "pci": {"pci-address": device}}
    return {"name": "default/pollis", "interface": "net1", "ips": ips, "device-info": info, **more}


def printed(networks, cores="0, 1", **variables):
    pathlib.Path("status").write_text(networks if isinstance(networks, str) else json.dumps(networks))
    return printed_with({**PLUGIN, "POLLIS_NETWORK_STATUS": "status", "POLLIS_WAIT_SECONDS": "0",
                         "POLLIS_PREFIX_LENGTH": "24", **variables}, cores)


def printed_with(environment, cores="0, 1"):
    program = (f"import os, runpy; os.sched_getaffinity = lambda _: {{{cores}}}; "
               f"runpy.run_path({SOURCE + '/entrypoint'!r}, run_name='__main__')")
    done = subprocess.run([sys.executable, "-c", program, "--print"], env=environment, text=True,
                          capture_output=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def test_device_and_address_come_from_the_plugins():
    ours = attached(DEVICE, "192.0.2.7", "2001:db8::7", gateway=["192.0.2.1"])
    status, text = printed([POD_NETWORK, attached("0000:99:02.2", "192.0.2.8"), ours],
                           POLLIS_HUGEPAGES_MB="2048")
    check(status == 0, text)
    for expected in (f" --in-memory -m 2048 -a {DEVICE}\n", "\nip 192.0.2.7/24 2001:db8::7/64\n",
                     "\ngateway 192.0.2.1\n"):
        check(expected in text, f"{expected}: {text}")
    status, text = printed([POD_NETWORK, {"name": "old", "ips": ["192.0.2.9"]}])
    check(status == 0 and "\nip 192.0.2.9/24\n" in text, f"a plugin without device-info: {text}")


def test_lcores_are_pinned_only_to_exclusive_cores():
    _, text = printed([], cores="4, 6", POLLIS_IP="192.0.2.7", POLLIS_CPUS="2")
    check("--lcores 0@4,1@6 " in text and "idle-mode" not in text, text)
    _, text = printed([], cores="0, *range(2, 384)", POLLIS_IP="192.0.2.7", POLLIS_CPUS="1")
    check("--lcores (0-1)@(0,2-383) " in text and "idle-mode adaptive" in text, text)


def test_cores_can_be_left_for_helper_threads():
    _, text = printed_with({"POLLIS_CPUS": "4", "POLLIS_HELPER_CPUS": "1"}, cores="4, 5, 6, 9")
    check("--lcores 0@4,1@5,2@6\n" in text and "idle-mode" not in text, text)


def test_without_a_nic_the_node_shares_an_interface():
    for variables, expected in (({}, "1@1\ninterface eth0\n"),
                                ({"POLLIS_MEMORY_MB": "700"}, " --no-huge -m 700\ninterface eth0\n"),
                                ({**PLUGIN, "POLLIS_INTERFACE": "net1"}, "1@1\ninterface net1\n")):
        status, text = printed_with(variables)
        check(status == 0 and expected in text and "\nip " not in text, f"{expected}: {text}")
    status, text = printed_with({"POLLIS_PREFIX_LENGTH": "24"})
    check(status == 1 and "has no NIC" in text, f"a pod that was meant to have one: {text}")


def test_what_is_missing_is_named_in_one_line():
    ours = [attached(DEVICE, "192.0.2.7")]
    for networks, variables, expected in (
            ("", {}, "cannot read Multus's network-status"),
            ("{}", {}, "not a list"),
            ([POD_NETWORK], {}, "has no address for the device"),
            ([attached("0000:99:02.2", "192.0.2.8")], {}, "has no address for the device"),
            ([attached(DEVICE, "nonsense")], {}, "nonsense"),
            (ours, {"POLLIS_PREFIX_LENGTH": ""}, "set POLLIS_PREFIX_LENGTH"),
            (ours, {"POLLIS_CPUS": "1.5"}, "whole number"),
            (ours, {"POLLIS_HELPER_CPUS": "1"}, "set POLLIS_CPUS to 3 or more"),
            (ours, {"PCIDEVICE_OTHER": "0000:99:02.2"}, "several devices")):
        status, text = printed(networks, **variables)
        check(status == 1 and expected in text and text.count("\n") == 1, f"{expected}: {text}")


def make_image():
    copy_machine()
    shutil.copytree(SOURCE, f"{COPY}{INSTALLED}", dirs_exist_ok=True)
    shutil.copy(f"{ROOT}/app/tools/pollis_client.py", f"{COPY}{INSTALLED}/..")
    shutil.copy(f"{BUILD}/app/pollis", f"{COPY}/usr/bin")
    for folder in ("etc/pollis", "etc/podinfo", "var/lib/pollis"):
        shutil.rmtree(f"{COPY}/{folder}", ignore_errors=True)
        os.makedirs(f"{COPY}/{folder}")
    shutil.copy(f"{ROOT}/app/packaging/pollis.conf", f"{COPY}/etc/pollis")
    pathlib.Path(f"{COPY}/etc/podinfo/network-status").touch()


PASSWORD = 'a "secret" \\ #1'
# EAL passes over the absent NIC, and the tap takes its place. Only the tap needs CAP_NET_ADMIN.
VARIABLES = {**PLUGIN, "PATH": "/usr/sbin:/usr/bin", "POLLIS_PREFIX_LENGTH": "24",
             "POLLIS_MEMORY_MB": "512", "POLLIS_PASSWORD": PASSWORD,
             "POLLIS_EAL_ARGS": "--vdev net_tap0,iface=dtap0"}
IN_IMAGE = ["chroot", COPY, "env", "-i", *(f"{name}={value}" for name, value in VARIABLES.items()),
            "setpriv", "--no-new-privs", "--bounding-set", "-all,+ipc_lock,+net_admin"]
CONTAINER = ["unshare", "--pid", "--fork", "--kill-child", f"--mount-proc={COPY}/proc", *IN_IMAGE,
             f"{INSTALLED}/entrypoint"]


def passes(probe):
    return subprocess.run([*IN_IMAGE, f"{INSTALLED}/probe", probe], capture_output=True, timeout=30,
                          check=False).returncode == 0


def child_of(pid):
    children = wait_until(lambda: run("ps", "-o", "pid=", "--ppid", str(pid)).stdout,
                          "the container has a process", tolerate=(subprocess.CalledProcessError,))
    return int(children)


@pytest.mark.long
def test_the_entry_script_runs_as_process_1_and_the_probes_follow_the_node():
    make_image()
    check(not passes("live") and not passes("ready"), "without a node both probes fail")
    with subprocess.Popen(CONTAINER) as waiting:  # for the annotation
        try:
            first = child_of(waiting.pid)
            wait_until(lambda: os.kill(first, signal.SIGTERM) or waiting.wait(0.5) is not None,
                       "SIGTERM ends the wait", tolerate=(subprocess.TimeoutExpired,))
        finally:
            waiting.kill()
    pathlib.Path(f"{COPY}/etc/podinfo/network-status").write_text(
        json.dumps([POD_NETWORK, attached(DEVICE, NODE_IP)]))
    with Node(command=lambda _: CONTAINER) as lab:
        client, first = lab.redis(password=PASSWORD), child_of(lab.process.pid)
        node = child_of(first)
        check(b"NOAUTH" in lab.cli("PING"), "the password applies")
        check(passes("live") and passes("ready"), "both probes pass")
        client.execute_command("REPLICAOF", KERNEL_IP, 7000)
        check(passes("live") and not passes("ready"), "a replica without a link is not ready")
        client.execute_command("REPLICAOF", "NO", "ONE")
        wait_until(lambda: passes("ready"), "it is ready again")
        os.kill(node, signal.SIGSTOP)
        wait_until(lambda: set(run("ps", "-L", "-o", "state=", "-p", str(node)).stdout.split()) == {"T"},
                   "all its threads have stopped")
        check(not passes("live"), "a node that hangs is not live")
        os.kill(node, signal.SIGCONT)
        client.set("key", "value")
        os.kill(first, signal.SIGTERM)
        check(lab.process.wait(30) == 0, "SIGTERM ends the container with status 0")
        lab.start()
        check(lab.redis(password=PASSWORD).get("key") == b"value", "the keys were saved")
        with Connection((NODE_IP, PORT), 20) as subscriber, pytest.raises(Down, match="reset"):
            subscriber.call("AUTH", PASSWORD)
            subscriber.call("SUBSCRIBE", "news")
            os.kill(child_of(child_of(lab.process.pid)), signal.SIGKILL)
            subscriber.receive()
        check(lab.process.wait(30) == 128 + signal.SIGKILL, "the container ends after the keeper")


@pytest.mark.long
def test_the_entry_script_needs_neither_root_nor_a_capability():
    make_image()
    run("install", "-d", "-m", "770", f"{COPY}/run/pollis", f"{COPY}/var/lib/pollis")
    user = ["setpriv", "--reuid=65534", "--regid=0", "--clear-groups", "--pdeathsig=keep"]
    with Processes() as processes:
        container = processes.serve("node", [
            *CONTAINER[:CONTAINER.index("env")], "env", "-i", "PATH=/usr/bin", *user, CONTAINER[-1]])
        check("For the fast path" in processes.log(container), "it does not try XDP")
        check(run("chroot", COPY, *user, f"{INSTALLED}/probe", "ready").stdout == "PONG\n", "it is ready")
        check(run("redis-cli", "SET", "key", "value").stdout == "OK\n", "it serves")
        os.kill(child_of(container.pid), signal.SIGTERM)
        check(container.wait(30) == 0 and os.path.exists(f"{COPY}/var/lib/pollis/dump.rdb"), "it saves")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_six_containers_stay_ready_while_the_password_changes():
    """Each has its own volumes and port, and cannot write its configuration."""
    def inside(port, *command):
        mounts = "".join(f"mount --bind {COPY}/pods/{port}/{name} {COPY}/{place} && " for name, place in volumes.items())
        return ["unshare", "--mount", "sh", "-c", mounts + 'exec "$@"', "sh", "chroot", COPY, "env", "-i", "PATH=/usr/bin", "POLLIS_PASSWORD=old",
                "setpriv", "--reuid=65534", "--regid=0", "--clear-groups", "--pdeathsig=keep", *command]

    def verdicts():
        return [subprocess.run(inside(port, f"{INSTALLED}/probe", "ready"), capture_output=True, text=True, timeout=30, check=False).stdout
                for port in ports]

    ports, volumes = range(7001, 7007), {"run": "run/pollis", "data": "var/lib/pollis"}
    make_image()
    run("install", "-d", "-m", "770", f"{COPY}/run/pollis", *(f"{COPY}/pods/{port}/{name}" for port in ports for name in volumes))
    with Processes() as processes, contextlib.ExitStack() as stack:
        for port in ports:
            processes.serve(f"pod{port}", [*CONTAINER[:CONTAINER.index("chroot")], *inside(
                port, CONTAINER[-1], "--port", str(port), "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0")])
        run("redis-cli", "-a", "old", "--cluster", "create", "--cluster-yes", "--cluster-replicas", "1", *(f"127.0.0.1:{port}" for port in ports))
        admins = [stack.enter_context(Connection(("127.0.0.1", port), 60)) for port in ports]
        for admin in admins:
            admin.call("AUTH", "old")
        wait_until(lambda: sum(b"master_link_status:up" in admin.call("INFO") for admin in admins) == 3, "the replicas are in sync", 120)
        for step in ("PING", "ACL SETUSER default >new", "CONFIG SET masterauth new", "CONFIG SET requirepass new", "ACL SETUSER default off"):
            for admin in admins:
                admin.call(*step.split())
            assert verdicts() == ["PONG\n"] * 6, step
