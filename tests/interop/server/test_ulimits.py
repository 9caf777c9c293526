"""Under a limit of the process, a node serves or says which limit stops it. No signal ends it."""
import contextlib
import os
import pathlib
import re

import pytest

from lab import BUILD, PORT, Connection, Processes, Refusal, stock, wait_until
from lab.process import READY, START_S
from lab.resp import fields
from lab.tls import Certificates

KB, MB = 1 << 10, 1 << 20
POLLIS, VALKEY = "pollis", "valkey-9.1"
ADDRESS = ("127.0.0.1", PORT)
RESOURCES = {"v": ("as", MB), "d": ("data", MB), "f": ("fsize", KB), "s": ("stack", KB), "n": ("nofile", 1)}
SWEEP = {"v": (128, 200, *range(300, 1000, 25), 1024, 2048),
         "d": (*range(72, 256, 12), 256, 512),
         "f": (64, 1024, 50 * KB, 100 * KB, 200 * KB),
         "s": (64, 128, 256, 512, 1024, 2048, 64 * KB),
         "n": (40, 48, 56, 64, 72, 80, 96, 128, 256)}
SERVES_FROM = {"v": 1024, "d": 256, "f": 0, "s": 512, "n": 128}  # sizing.md
IN_CI = {"v": (128, 400, 700), "d": (72, 120, 256), "f": (1024,), "s": (64, 512), "n": (40, 128)}
RECURSION = "local function f() return (string.gsub('a', 'a', f)) end pcall(f) return 1"
WRITE = """local value = string.rep('v', ARGV[2])
for i = 1, 1000000 / ARGV[2] do redis.call('SET', ARGV[1] .. ':' .. i, value) end"""


def program(server):
    return f"{BUILD}/app/pollis" if server == POLLIS else stock.find(server).server


def ulimit(option, value):
    """Sets the soft and the hard limit, as the shell does."""
    name, unit = RESOURCES[option]
    return ["prlimit", "--core=0", f"--{name}={value * unit}"]


def info(client):
    return fields(client.call("INFO"))


def await_files(client):
    jobs = ("loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
    wait_until(lambda: set(map(info(client).get, jobs)) == {"0"}, "the files are complete", 120)
    assert info(client)["rdb_last_bgsave_status"] == info(client)["aof_last_bgrewrite_status"] == "ok"


def sweep():
    for option, values in SWEEP.items():
        for value in values:
            for server, cluster in ((VALKEY, "no"), (POLLIS, "no"), (POLLIS, "yes")):
                is_short = value in IN_CI[option] and cluster == "no"
                yield pytest.param(option, value, server, cluster, marks=() if is_short else pytest.mark.long)


@pytest.mark.parametrize("option, value, server, cluster", list(sweep()))
def test_a_limit_gives_service_or_a_clear_refusal(option, value, server, cluster):
    with Processes(ulimit(option, value)) as processes:
        process = processes.start(server, [program(server), "--cluster-enabled", cluster], cwd=processes.folder)
        wait_until(lambda: process.poll() is not None or READY in processes.log(process), "it starts or ends", START_S)
        log = processes.log(process)
        if READY not in log:
            print("refused:", log.splitlines()[-1:])
            assert process.returncode == 1 and f"raise ulimit -{option}" in log, log
            assert server == POLLIS and value < SERVES_FROM[option], log
            return
        with Connection(ADDRESS, 60) as client:
            if cluster == "yes":
                client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
                wait_until(lambda: b"cluster_state:ok" in client.call("CLUSTER", "INFO"), "the cluster is up")
            assert client.call("SET", "key", "value") == client.call("SAVE") == b"OK"
            if server == POLLIS:  # Valkey runs scripts on the limited stack
                assert client.call("EVAL", RECURSION, 0) == 1
            client.call("CONFIG", "SET", "appendonly", "yes")
            await_files(client)
            assert client.call("GET", "key") == b"value"
        assert processes.stop(process) == 0, processes.log(process)


def fill(client, size):
    with pytest.raises(Refusal, match="OOM"):
        for turn in range(1000):
            client.call("EVAL", WRITE, 0, turn, size)
    return client.call("DBSIZE")


def sync_a_replica(processes, client, diskless):
    client.call("CONFIG", "SET", "repl-diskless-sync", diskless, "repl-diskless-sync-delay", 0)
    process = processes.serve("replica", [program(VALKEY), "--port", PORT + 1, "--replicaof", *ADDRESS, "--save", "",
                                          "--dbfilename", f"{diskless}.rdb"], cwd=processes.folder)
    with Connection((ADDRESS[0], PORT + 1), 60) as replica:
        wait_until(lambda: info(replica)["master_link_status"] == "up", "the replica has synced", 120)
        assert replica.call("DBSIZE") == client.call("DBSIZE")
    processes.stop(process)


def turn_tls_on(processes, client):
    certificates = Certificates(processes.folder)
    client.call("CONFIG", "SET", *(word.removeprefix("--") for word in certificates.directives()), "tls-port", PORT + 2)
    with Connection((ADDRESS[0], PORT + 2), 60, certificates.context(certificates)) as secure:
        assert secure.call("PING") == b"PONG"


def run_every_job(processes, client):
    for command in ("SAVE", "BGSAVE", "CONFIG REWRITE", "ACL SAVE", "CONFIG SET appendonly yes", "BGREWRITEAOF"):
        client.call(*command.split())
        await_files(client)
    for diskless in ("no", "yes"):
        sync_a_replica(processes, client, diskless)
    turn_tls_on(processes, client)


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize("server, option, value, size, jobs", [
    long(VALKEY, "d", 256, 50000, "all"), (POLLIS, "d", 256, 50000, "last save"), (POLLIS, "v", 600, 50000, "all"),
    long(POLLIS, "d", 256, 50000, "all"), long(POLLIS, "d", 256, 200, "all"), long(POLLIS, "v", 600, 200, "all")])
def test_background_jobs_run_for_the_first_time_on_a_full_node(server, option, value, size, jobs):
    """Stock needs maxmemory under such a limit."""
    with Processes() as processes:
        folder = pathlib.Path(processes.folder)
        (folder / "users.acl").touch()
        (folder / "node.conf").write_text(f"dir {folder}\naclfile {folder}/users.acl\nsave 3600 1\n"
                                          + ("" if server == POLLIS else "maxmemory 50mb\n"))
        argv = [*ulimit(option, value), program(server), folder / "node.conf"]
        process = processes.serve("full", argv)
        with Connection(ADDRESS, 120) as client:
            keys = fill(client, size)
            assert keys * size > 16 * MB
            if server == POLLIS:  # a client can fill the node before it looks at its limits again
                room = int(re.search(r"has room for (\d+) MB", processes.log(process))[1]) * MB
                assert room < 1.1 * int(info(client)["mem_capacity"])
            if jobs == "all":
                run_every_job(processes, client)
        process.terminate()
        assert process.wait(120) == 0, processes.log(process)
        processes.serve("again", argv)
        with Connection(ADDRESS, 120) as client:
            await_files(client)
            assert client.call("DBSIZE") == keys


@contextlib.contextmanager
def having_saved(server):
    """Yields the server's folder in /proc."""
    with Processes() as processes:
        process = processes.serve(server, [program(server), "--appendonly", "yes"], cwd=processes.folder)
        with Connection(ADDRESS, 60) as client:
            await_files(client)
            client.call("SAVE")
        yield pathlib.Path(f"/proc/{process.pid}")


@pytest.mark.parametrize("server", (VALKEY, POLLIS))
def test_the_core_of_an_empty_server_does_not_grow_with_the_machine(server):
    """Adds up the writable mappings that a core would have, whatever core_pattern does with it."""
    with having_saved(server) as proc:
        mappings = re.findall(r"(?ms)^Size: +(\d+) kB.*?^VmFlags:(.*?)$", (proc / "smaps").read_text())
        dumped = sum(int(size) * KB for size, flags in mappings if " wr" in flags and " dd" not in flags)
        print(f"{dumped // MB} MB")
        assert 0 < dumped < 400 * MB


@pytest.mark.parametrize("server", (VALKEY, POLLIS))
def test_a_save_has_the_priority_that_the_server_was_given(server):
    with having_saved(server) as proc:
        priorities = {os.getpriority(os.PRIO_PROCESS, int(thread)) for thread in os.listdir(proc / "task")}
        assert priorities == {os.getpriority(os.PRIO_PROCESS, 0)}
