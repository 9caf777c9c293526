"""Start-up failures: one line on standard error that names the cause and the remedy, exit status 1."""
import fcntl
import os
import re
import shutil
import signal
import subprocess
import tempfile

import pytest

from lab import BUILD, OPEN, Hugepages, Node, became, check, die_with_parent, run, wait_until

POLLIS = f"{BUILD}/app/pollis"
EAL = ["--no-huge", "-m", "256", "--no-pci", "--file-prefix", f"pollis-e{os.getpid()}"]
IP = ["--ip", "10.0.0.1/24", *OPEN]
CLUSTER = ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--cluster-enabled", "yes", "--cluster-config-file"]
BROKEN, HELD = "broken.conf", "held.conf"  # in the working directory
CASES = [
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", "--port", "6379"], "ip is missing"),
    (EAL + ["-l", "0,1", "--", "--ip", "10.0.0.1"], "prefix"),
    (EAL + ["-l", "0,1", "--", "--ip", "10.0.0.1/32"], "set gateway"),
    (EAL + ["-l", "0,1", "--", *IP, "--nosuch", "1"], "unknown directive 'nosuch'"),
    (EAL + ["-l", "0,1", "--", *IP, "--port", "x"], "integer"),
    (EAL + ["-l", "0,1", "--", *IP, "--lua-enable-deprecated-api", "yes"], "use lua-enable-deprecated-api no"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--tls-port", "7000"], "No tls-cert-file configured"),
    (EAL + ["-l", "0,1", "--", *IP, "--config", "/nonexistent"], "No such file"),
    (EAL + ["-l", "0,1", "--", *IP], "no port"),
    (EAL + ["-l", "0", "--vdev", "net_null0", "--", *IP], "two lcores"),
    # EAL_DATA_LCORES_MAX: with fifteen data lcores the start goes on to the next step.
    (EAL + ["--lcores", "(0-15)@0", "--", *IP], "no port"),
    (EAL + ["--lcores", "(0-16)@0", "--", *IP], "at most 15 data lcores"),
    (EAL + CLUSTER + [BROKEN], "broken.conf: the file is truncated"),
    (EAL + CLUSTER + [HELD], "held.conf is used by another node"),
    (EAL + CLUSTER + ["no/nodes.conf"], "No such file"),
    (EAL + ["-l", "0,77", "--", *IP], "core"),
    (EAL + ["-l", "0,1", "--vdev", "net_nosuch0", "--", *IP], "unknown driver in --vdev"),
    (EAL + ["-l", "0,1", "--vdev", "net_af_packet0,iface=nosuch", "--", *IP], "interface in --vdev does not exist"),
    (EAL + ["-l", "0,1", "--vdev", "net_virtio_user0,path=/nonexistent/s", "--", *IP], "start the vhost backend first"),
    (EAL + ["-l", "0,1", "--vdev", "net_vhost0,iface=/nonexistent/s", "--", *IP], "failed to start"),
    (EAL + ["-l", "0,1", "-a", "0000:99:00.0", "--", *IP], "no port: no PCI device has the address 0000:99:00.0"),
    (EAL + ["-l", "0,1", "-d", "/nonexistent.so", "--", *IP], "/nonexistent.so: cannot open shared object file"),
    (EAL + ["-l", "0,1", "--vdev", "net_ring0,nodeaction=a:0:CREATE,nodeaction=b:0:CREATE", "--", *IP, "--device", "2"],
     "no port is named 2: available ports: 0 (on net_ring0) 1 (on net_ring0)"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--device", "net_tap7"], "no port is named net_tap7: available ports: net_null0"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--profile", "nosuch"], "no profile nosuch.conf"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--profile", "net_tap"], "is for driver net_tap"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--profile-dir", "/nonexistent"], "/nonexistent"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--mtu", "100"], "mtu"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--rx-mbufs", "1000"], "rx-mbufs"),
    (["-l", "0,1", "-m", "4000000", "--no-pci", "--in-memory", "--", *IP], "pollis-hugepages reserve"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--mbuf-pool-ops-name", "nosuch", "--", *IP], "lacks the mempool driver for nosuch"),
    (EAL + ["-l", "0,1", "--nosuch", "--", *IP], "unknown EAL option"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--net-impair", "lots"], "net-impair"),
    (EAL + ["-l", "0,1", "--vdev", "net_null0", "--", *IP, "--maxclients", "900000"], "memory"),
]

# Without root: what needs a capability says which.
NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]
NOBODY_CASES = [
    (EAL + ["-l", "0,1", "--vdev", "net_tap0,iface=pollis-e0", "--", *IP], "CAP_NET_ADMIN"),
    (EAL + ["-l", "0,1", "--vdev", "net_af_packet0,iface=lo", "--", *IP], "CAP_NET_RAW"),
]


@pytest.fixture(autouse=True)
def working_directory(monkeypatch):
    """An empty folder that user nobody can read."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        monkeypatch.chdir(folder)
        yield
    shutil.rmtree(f"/var/run/dpdk/{EAL[-1]}", ignore_errors=True)


def as_nobody():
    return [*NOBODY, shutil.copy(POLLIS, os.getcwd())]


def check_case(command, argv, expected):
    done = subprocess.run(command + argv, capture_output=True, text=True, timeout=60, check=False)
    lines = [line for line in done.stderr.splitlines() if line.startswith("pollis: ")]
    check(done.returncode == 1, f"{argv}: exit status {done.returncode}: {done.stderr}")
    check(len(lines) == 1 and expected in lines[0], f"{argv}: expected '{expected}': {done.stderr}")


@pytest.mark.core
@pytest.mark.asan
def test_a_second_node_with_the_same_prefix_is_refused():
    """A second node with the same command line, and the same prefix, beside the first."""
    with Node("--maxclients", "100", memory=256) as lab:
        check_case(lab.command(), [], "another process uses this --file-prefix")
        check(lab.cli("PING") == b"PONG\n", "the first node goes on")


def start_and_end(files, seconds=20, lcores="0@0,1@1,2@0", more=()):
    """A node that may open so many files: it ends by itself, or serves until SIGTERM. (what it said, exit status, files that it had open)"""
    argv = ["prlimit", f"--nofile={files}", POLLIS, *EAL, "--lcores", lcores, "--vdev", "net_null0", *more, "--",
            *IP, "--save", "3600 1", "--dir", os.getcwd()]
    with tempfile.TemporaryFile("w+") as said:
        node = subprocess.Popen(argv, stdout=said, stderr=said, preexec_fn=die_with_parent)
        try:
            def ready():
                return b"Ready to accept" in os.pread(said.fileno(), 1 << 20, 0)

            opened = 0
            wait_until(lambda: ready() or node.poll() is not None, f"with {files} files it starts or ends", seconds)
            if ready() and not became(lambda: node.poll() is not None, 0.2):  # without signals it would seem to serve
                opened = len(os.listdir(f"/proc/{node.pid}/fd"))
            if node.poll() is None:
                node.send_signal(signal.SIGTERM)
            try:
                node.wait(timeout=seconds)
            except subprocess.TimeoutExpired:
                check(False, f"with {files} files SIGTERM does not end it")
            said.seek(0)
            return said.read(), node.returncode, opened
        finally:
            node.kill()
            node.wait()


@pytest.mark.core
@pytest.mark.asan
def test_a_node_that_is_short_of_files_ends_or_obeys_signals():
    """Whatever cannot be opened at start, no node stays that no signal ends. The first one leaves a file, which the others have open when they ask
    for signals."""
    said, status, enough = start_and_end(1024)
    check(status == 0 and enough > 10 and os.path.exists("dump.rdb"), f"status {status}: {said}")
    refusals = []
    for files in range(enough + 1, enough - 4, -1):
        said, status, _ = start_and_end(files)
        check(status in (0, 1), f"with {files} files: status {status}: {said[-1500:]}")
        refusals += [said] if status else []
    check(any("cannot receive signals" in said for said in refusals), f"no node was without signals: {[said[-200:] for said in refusals]}")


@pytest.mark.core
@pytest.mark.asan
def test_a_failure_inside_eal_is_reported_without_a_core_dump():
    """Where EAL cannot have a pipe it ends the process itself: its words are told all the same, and no core is dumped."""
    reasons = []
    for files in (8, 12, 16, 20, 24):
        said, status, _ = start_and_end(files)
        reasons += [line for line in said.splitlines() if line.startswith("pollis: ")]
        check(status == 1 and len(reasons) > 0, f"with {files} files: status {status}: {said[-1500:]}")
    check(any("Cannot create pipe" in reason for reason in reasons), f"no pipe was refused: {reasons}")


@pytest.mark.core
@pytest.mark.asan
def test_the_log_names_data_lcores_that_share_a_core():
    """Data lcores that share a core work, but a client that needs several of them is served slowly: the log says so."""
    for lcores, told in {"0@0,1@0,2@1": False, "0@0,1@1,2@1": True}.items():
        said, status, _ = start_and_end(1024, lcores=lcores)
        check(status == 0 and ("2 data lcores share 1 core:" in said) == told, f"{lcores}: status {status}: {said}")


@pytest.mark.core
@pytest.mark.asan
def test_the_log_names_all_ports_if_there_are_several():
    """The first port may be the wrong one: the log names them all, if there is a choice."""
    for more in ((), ("--vdev", "net_null1")):
        said, status, _ = start_and_end(1024, more=more)
        check(status == 0 and ("several ports: net_null0 net_null1. Using port 0" in said) == bool(more), f"{more}: status {status}: {said}")


@pytest.mark.core
@pytest.mark.asan
def test_no_library_of_dpdk_writes_into_the_log():
    said, status, _ = start_and_end(1024)
    check(status == 0 and all(re.match(r"\d+:[A-Z] ", line) for line in said.splitlines()), f"status {status}: {said}")


@pytest.mark.alone
def test_a_hugetlbfs_that_may_not_be_written_is_named():
    """There are hugepages, and a mounted hugetlbfs of root's."""
    point = os.path.abspath("huge")
    os.mkdir(point)
    with Hugepages(256):
        run("mount", "-t", "hugetlbfs", "-o", "mode=755", "none", point)
        try:
            check_case(as_nobody(), ["-l", "0,1", "-m", "128", "--no-pci", "--file-prefix", EAL[-1], "--huge-dir", point, "--",
                                     *IP], "no write permission on the hugetlbfs mount")
        finally:
            run("umount", point)


@pytest.mark.core
@pytest.mark.asan
def test_each_start_up_failure_names_its_cause_in_one_line():
    with open(BROKEN, "w", encoding="utf-8") as f:
        f.write("0123456789012345678901234567890123456789 10.0.0.1:6379@16379 myself,master - 0 0")
    with open(HELD, "w", encoding="utf-8") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        for argv, expected in CASES:
            check_case([POLLIS], argv, expected)


@pytest.mark.core
@pytest.mark.asan
def test_a_missing_capability_is_named():
    for argv, expected in NOBODY_CASES:
        check_case(as_nobody(), argv, expected)


def test_check_names_what_the_machine_or_the_process_lacks():
    for command, eal_args, expected in (
            (as_nobody(), "--no-huge --no-pci --vdev net_tap0", "This process lacks CAP_NET_ADMIN"),
            ([POLLIS], "--no-huge --no-pci --vdev net_tap0", "The node would start"),
            ([POLLIS], "--in-memory -m 4000000 --vdev net_null0", "pollis-hugepages reserve"),
            ([POLLIS], "--no-huge -a 0000:99:00.0", "no PCI device has the address")):
        with open("pollis.conf", "w", encoding="utf-8") as f:
            f.write(f"ip 10.0.0.1/24\nprotected-mode no\neal-args -l 0,1 {eal_args}\n")
        done = subprocess.run([*command, "--check", "pollis.conf"], capture_output=True, text=True, timeout=60, check=False)
        check(expected in done.stdout and (done.returncode == 0) == ("would start" in expected), f"{eal_args}: {done}")
