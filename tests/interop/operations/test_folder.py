"""dir is a folder, whatever becomes of its name, and a failed save fails only its own command."""
import fcntl
import os
import shutil
import signal
import socket
from pathlib import Path

import pytest

from lab import OPEN, aof, keeper, stock, wait_until
from lab.localhost import POLLIS
from lab.node import pollis_command
from lab.process import READY, Processes, check_no_sanitizer_report, run
from lab.resp import Connection, Down, LocalConnection, Refusal, fields
from lab.settings import BUILD, ROOT, shape
from lab.tls import Certificates

PORT, OTHER_PORT = 7001, 7002
DATA, OLD = Path("data"), Path("old")
AOF = ("--appendonly", "yes")
CLUSTER = ("--cluster-enabled", "yes")
FILES = ("--logfile", "log", "--pidfile", "pid", "--unixsocket", "sock")
RESTRICTED = ("setpriv", "--bounding-set=-all", "--inh-caps=-all")  # root, but file modes apply

with_stock = pytest.mark.parametrize("name", (*stock.CURRENT, POLLIS))
without_stock = pytest.mark.parametrize("name", (POLLIS,))


class Servers(Processes):
    """The methods concern the server that was started last."""

    def __init__(self, name):
        super().__init__()
        self.program = f"{BUILD}/app/pollis" if name == POLLIS else stock.find(name).server

    def begin(self, *options, folder=DATA, port=PORT, prefix=(), cwd=None):
        self.port = port
        self.process = self.start(str(len(self.logs)), [
            *prefix, self.program, *options, "--dir", folder, "--port", port, "--save", "3600 1",
            "--enable-protected-configs", "yes", "--enable-debug-command", "yes",
            "--repl-diskless-sync-delay", 0], cwd=cwd)
        wait_until(lambda: self.process.poll() is not None or self.info("loading") == "0",
                   "the server starts", 40, tolerate=(Down,))
        assert self.process.poll() is None

    def call(self, *words):
        with Connection(("127.0.0.1", self.port), 20) as client:
            return client.call(*words)

    def info(self, field):
        return fields(self.call("INFO"))[field]

    def awaits(self, field, value):
        wait_until(lambda: self.info(field) == value, f"{field} is {value}", 40)

    def rewrite(self):
        self.call("BGREWRITEAOF")
        self.awaits("aof_rewrite_scheduled", "0")
        self.awaits("aof_rewrite_in_progress", "0")
        assert self.info("aof_last_bgrewrite_status") == "ok"

    def end(self):
        assert self.stop(self.process) == 0


@pytest.fixture
def server(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    DATA.mkdir()
    with Servers(name) as servers:
        yield servers
        for process in servers.logs:
            process.kill()
            print(servers.log(process)[-3000:])
            check_no_sanitizer_report(servers.log(process))


def names(folder):
    return set(os.listdir(folder))


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def replace_folder():
    DATA.rename(OLD)
    DATA.mkdir()


# ---- the folder and its name ----

@with_stock
@pytest.mark.parametrize("options", ((), AOF), ids=("rdb", "aof"))
def test_a_backup_in_the_place_of_the_folder_is_not_overwritten(server, options):
    server.begin(*options)
    server.call("SET", "key", "good")
    server.call("SAVE")
    shutil.copytree(DATA, "backup")
    server.call("SET", "key", "bad")
    DATA.rename(OLD)
    Path("backup").rename(DATA)
    before = contents(DATA)
    server.rewrite()
    server.end()
    assert contents(DATA) == before
    for folder, value in ((DATA, b"good"), (OLD, b"bad")):
        server.begin(*options, folder=folder)
        assert server.call("GET", "key") == value
        server.end()


@with_stock
def test_relative_files_follow_a_renamed_folder(server):
    (DATA / "acl").touch()
    server.begin(*FILES, *AOF, *CLUSTER, "--aclfile", "acl")
    DATA.rename(OLD)
    for command in ("ACL SETUSER alice", "ACL SAVE", "ACL LOAD", "CLUSTER ADDSLOTS 77",
                    "CLUSTER SAVECONFIG", "SAVE"):
        assert server.call(*command.split()) == b"OK"
    server.rewrite()
    assert {"pid", "sock"} < names(OLD)
    server.end()
    assert names(".") == {"old"}
    assert names(OLD) == {"acl", "appendonlydir", "dump.rdb", "log", "nodes.conf"}  # and no spare
    for file, text in (("acl", "alice"), ("nodes.conf", "connected 77"), ("log", "DB saved")):
        assert text in (OLD / file).read_text()


@with_stock
def test_absolute_names_do_not_follow_the_folder(server):
    for file in ("acl", "conf"):
        (DATA / file).touch()
    server.begin("data/conf", "--aclfile", DATA.absolute() / "acl", "--logfile", DATA.absolute() / "log")
    replace_folder()
    server.call("ACL", "SAVE")
    server.call("CONFIG", "REWRITE")
    server.end()
    assert names(DATA) == {"acl", "conf", "log"}


@with_stock
def test_a_full_sync_uses_the_renamed_folders(server):
    Path("primary").mkdir()
    server.begin("--repl-diskless-sync", "no", folder="primary", port=OTHER_PORT)
    server.call("SET", "key", "of-the-primary")
    server.begin()
    server.call("SET", "key", "own")
    Path("primary").rename("moved")
    replace_folder()
    server.call("REPLICAOF", "127.0.0.1", OTHER_PORT)
    wait_until(lambda: b"of-the-primary" in (OLD / "dump.rdb").read_bytes(), "the snapshot is kept",
               tolerate=(FileNotFoundError,))
    assert not names(DATA)


@pytest.mark.parametrize("name", (stock.DEBIAN, POLLIS))
def test_certificates_follow_a_renamed_folder(server):
    certificates = Certificates("data")
    context = certificates.context(certificates)
    (DATA / "ca").mkdir()
    shutil.copy(certificates.ca, DATA / "ca")
    run("openssl", "rehash", "data/ca")
    server.begin("--tls-port", OTHER_PORT, "--tls-cert-file", "good-node.crt",
                 "--tls-key-file", "good-node.key", "--tls-ca-cert-dir", "ca")
    DATA.rename(OLD)
    with Connection(("127.0.0.1", OTHER_PORT), 20, context) as client:
        (OLD / "good-node.crt").rename(OLD / "new.crt")
        assert client.call("CONFIG", "SET", "tls-cert-file", "new.crt") == b"OK"


@with_stock
def test_a_relative_socket_works_in_a_folder_with_a_long_name(server, monkeypatch):
    folder = Path("f" * 110).absolute()
    folder.mkdir()
    server.begin("--unixsocket", "sock", "--unixsocketperm", "600", folder=folder)
    monkeypatch.chdir(folder)
    with LocalConnection("sock") as client:
        assert client.call("PING") == b"PONG"
    assert os.stat("sock").st_mode & 0o777 == 0o600


@with_stock
@pytest.mark.parametrize("folder", ("/", DATA))
def test_an_absolute_socket_keeps_its_name(server, folder):
    """Tools such as ss and lsof show the name that was bound. A service starts in /."""
    path = str(DATA.absolute() / "sock")
    server.begin("--unixsocket", path, "--dbfilename", "pollis-test-absent.rdb", folder=folder)
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(path)
        assert client.getpeername() == path


@with_stock
@pytest.mark.parametrize("folder", (".", "./inner/"))
def test_the_user_need_not_search_the_parent(server, folder):
    start = DATA / "start"
    (start / folder).mkdir(parents=True)
    DATA.chmod(0)
    for count in (1, 2):
        server.begin(*FILES, *AOF, folder=folder, cwd=start, prefix=RESTRICTED)
        assert server.call("INCR", "starts") == count
        assert server.call("CONFIG", "GET", "dir")[1] == bytes((start / folder).resolve())
        server.end()
    assert names(start / folder) == {"appendonlydir", "dump.rdb", "log"}


@with_stock
def test_a_crash_leaves_its_report_and_its_core_in_the_folder(server):
    server.begin("--logfile", "log", prefix=("prlimit", "--core=8192"))
    replace_folder()
    server.process.send_signal(signal.SIGABRT)
    ending = os.waitid(os.P_PID, server.process.pid, os.WEXITED | os.WNOWAIT)
    wait_until(lambda: b"crashed by signal" in (OLD / "log").read_bytes(), "the report")
    assert names(".") == {"data", "old"} and not names(DATA)
    goes_elsewhere = set(Path("/proc/sys/kernel/core_pattern").read_text()) & set("|@/")
    assert len(names(OLD)) == 1 + (ending.si_code == os.CLD_DUMPED and not goes_elsewhere)


@without_stock
def test_the_keeper_unlocks_nodes_conf_in_a_renamed_folder(server):
    server.begin(*CLUSTER, "--keeper-timeout", 60000)
    DATA.rename(OLD)
    server.process.kill()
    server.process.wait()
    with open(OLD / "nodes.conf", "rb") as file:
        wait_until(lambda: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB) is None,
                   "the lock is free", tolerate=(BlockingIOError,))
    assert keeper.keepers_of(server.process.pid)


# ---- CONFIG SET dir ----

@with_stock
def test_a_save_ends_where_it_began_and_the_old_folder_is_released(server):
    server.begin("--rdb-key-save-delay", 50000)
    server.call("MSET", *range(20))
    server.call("BGSAVE")
    DATA.rename(OLD)
    Path("new").mkdir()
    server.call("CONFIG", "SET", "dir", Path("new").absolute(), "rdb-key-save-delay", 0)
    server.awaits("rdb_bgsave_in_progress", "0")
    assert (names(OLD), names("new")) == ({"dump.rdb"}, set())
    opened = Path(f"/proc/{server.process.pid}/fd")
    wait_until(lambda: OLD.resolve() not in map(Path.readlink, opened.iterdir()),
               "the old folder is closed", tolerate=(FileNotFoundError,))
    Path("new").rename("newer")
    server.call("SAVE")
    assert names("newer") == {"dump.rdb"}


def replace_folder_during_a_save(server):
    server.begin("--rdb-key-save-delay", 50000)
    server.call("MSET", *range(80))
    server.call("BGSAVE")
    wait_until(lambda: names(DATA), "the file is begun")
    replace_folder()
    server.call("CONFIG", "SET", "dir", DATA.absolute())


@with_stock
def test_a_save_ends_where_it_began_if_another_folder_takes_the_name(server):
    replace_folder_during_a_save(server)
    server.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    server.awaits("rdb_bgsave_in_progress", "0")
    assert server.call("SET", "key", 1) == b"OK"
    assert (names(OLD), names(DATA)) == ({"dump.rdb"}, set())


@with_stock
def test_the_last_save_goes_to_the_folder_that_has_taken_the_name(server):
    replace_folder_during_a_save(server)
    server.end()
    server.begin()
    assert server.call("DBSIZE") == 40


@with_stock
def test_only_a_successful_config_set_opens_the_folder_anew(server):
    server.begin()
    replace_folder()
    Path("file").touch()
    with pytest.raises(Refusal, match="Not a directory"):
        server.call("CONFIG", "SET", "dir", Path("file").absolute())
    with pytest.raises(Refusal):
        server.call("CONFIG", "SET", "dir", DATA.absolute(), "tls-port", OTHER_PORT)
    server.call("CONFIG", "SET", "hz", 20)
    server.call("SAVE")
    assert not names(DATA)
    server.call("CONFIG", "SET", "dir", DATA.absolute())
    server.call("SAVE")
    assert names(DATA) == {"dump.rdb"}


@with_stock
def test_dir_can_change_many_times_at_once(server):
    server.begin()
    folders = [DATA.absolute() / str(i) for i in range(100)]
    for folder in folders:
        folder.mkdir()
    with Connection(("127.0.0.1", PORT), 20) as client:
        client.send(*(("CONFIG", "SET", "dir", folder) for folder in folders), ("SAVE",))
        assert {client.receive() for _ in range(101)} == {b"OK"}
    assert list(DATA.absolute().glob("*/*")) == [folders[-1] / "dump.rdb"]


@without_stock
def test_the_append_only_file_keeps_the_node_in_its_folder(server):
    server.begin(*AOF)
    replace_folder()
    with pytest.raises(Refusal, match="set appendonly no first"):
        server.call("CONFIG", "SET", "dir", DATA.absolute())
    server.end()
    assert not names(DATA)


# ---- where relative paths have led since the first releases ----

@without_stock
def test_only_data_and_users_follow_config_set_dir(server):
    (DATA / "acl").touch()
    Path("new").mkdir()
    server.begin(*FILES, *CLUSTER, "--aclfile", "acl")
    for command in ("CONFIG SET dir new", "ACL SAVE", "CLUSTER ADDSLOTS 77", "CLUSTER SAVECONFIG"):
        server.call(*command.split())
    server.end()
    assert names("new") == {"acl", "dump.rdb"} and not names(DATA) & {"pid", "sock", "dump.rdb"}
    assert "connected 77" in (DATA / "nodes.conf").read_text()


@without_stock
def test_a_restart_reads_its_arguments_in_the_start_folder(server):
    Path("conf").write_text("include more\n")
    Path("more").write_text("timeout 77\n")
    server.begin("conf", *FILES)
    for command in ("SET key value", "CONFIG SET hz 33", "CONFIG REWRITE"):
        server.call(*command.split())
    with pytest.raises(Down):
        server.call("DEBUG", "RESTART")
    wait_until(lambda: (DATA / "log").read_text().count(f"{READY} connections tcp") == 2, "the second start", 40)
    assert server.call("GET", "key") == b"value"
    assert {b"33", b"77"} < set(server.call("CONFIG", "GET", "hz", "timeout"))


@without_stock
def test_the_paths_of_eal_and_profiles_begin_in_the_start_folder(server):
    """The driver removes its socket when the node ends."""
    shutil.copytree(f"{ROOT}/drivers-config", "profiles")
    eal = pollis_command("folder", "net_vhost0,iface=vhost", shape().lcores(), 512)
    node = server.serve("node", [*eal, "--ip", "10.77.0.2/24", *OPEN, "--dir", DATA, "--unixsocket", "sock",
                                 "--profile-dir", "profiles", "--keeper-timeout", 0, "--save", ""],
                        env=os.environ | {"RUNTIME_DIRECTORY": server.folder})
    assert (names("."), names(DATA)) == ({"data", "profiles", "vhost"}, {"sock"})
    assert Path(f"/proc/{node.pid}/cwd").samefile(".")
    assert server.stop(node) == 0
    assert (names("."), names(DATA)) == ({"data", "profiles"}, set())


# ---- saves that fail ----

@with_stock
def test_a_failed_save_fails_only_its_command(server):
    def check_health():
        assert server.call("SET", "key", 1) == b"OK" and server.info("rdb_last_bgsave_status") == "ok"

    server.begin()
    (DATA / "dump.rdb").mkdir()
    server.process.terminate()
    wait_until(lambda: "can't exit" in server.log(server.process), "the last save fails")
    check_health()
    for command in ("SAVE", "SHUTDOWN"):
        with pytest.raises(Refusal, match="^ERR"):
            server.call(command)
        check_health()
    assert server.call("FLUSHALL") == b"OK"
    check_health()
    (DATA / "dump.rdb").rmdir()
    assert server.call("SAVE") == b"OK"
    server.end()


def fail_in_background(server):
    server.begin()
    (DATA / "dump.rdb").mkdir()
    server.call("BGSAVE")
    server.awaits("rdb_last_bgsave_status", "err")
    with pytest.raises(Refusal):
        server.call("SAVE")
    with pytest.raises(Refusal, match="MISCONF"):
        server.call("SET", "key", 1)
    (DATA / "dump.rdb").rmdir()


@with_stock
def test_a_failed_background_save_stops_writes_until_a_save_succeeds(server):
    fail_in_background(server)
    assert server.call("SAVE") == server.call("SET", "key", 1) == b"OK"


@without_stock
def test_a_failed_background_save_is_repeated_before_a_save_point(server):
    fail_in_background(server)
    server.awaits("rdb_last_bgsave_status", "ok")
    assert server.call("SET", "key", 1) == b"OK"


# ---- file systems and modes ----

@with_stock
def test_files_are_written_where_folders_cannot_be_synced(server, name, tmp_path):
    disk = aof.Disk(tmp_path)
    disk.order("network")
    place = {"folder": disk.directory, "prefix": disk.prefix}
    server.begin(port=OTHER_PORT)
    server.call("SET", "key", "new")
    for file in (Path("conf"), disk.directory / "acl"):
        file.touch()
    server.begin("conf", *AOF, *CLUSTER, "--aclfile", "acl", **place)
    for command in ("SAVE", "ACL SAVE", "CONFIG REWRITE", "CLUSTER SAVECONFIG"):
        assert server.call(*command.split()) == b"OK"
    server.end()
    server.begin(*AOF, **place)
    server.call("SET", "key", "old")
    server.rewrite()
    server.end()
    server.begin(*AOF, "--replicaof", "127.0.0.1", OTHER_PORT, **place)
    server.awaits("master_link_status", "up")
    server.awaits("aof_rewrite_in_progress", "0")
    server.end()
    assert name != POLLIS or server.log(server.process).count("is kept as") == 2
    server.begin(*AOF, **place)
    assert server.call("GET", "key") == b"new"
    assert not any("Invalid argument" in server.log(process) for process in server.logs)


@with_stock
def test_the_umask_decides_the_modes(server):
    """Redis and Valkey differ in the manifest and the incr files."""
    server.begin(*FILES, *AOF, *CLUSTER, prefix=("sh", "-c", 'umask 007; exec "$@"', "sh"))
    server.call("SAVE")
    server.rewrite()
    modes = {"dump.rdb": 0o660, "log": 0o660, "pid": 0o660, "sock": 0o770, "nodes.conf": 0o640,
             "appendonlydir": 0o750, "appendonlydir/appendonly.aof.2.base.rdb": 0o660}
    assert {file: (DATA / file).stat().st_mode & 0o777 for file in modes} == modes


@without_stock
def test_the_spare_returns_at_the_start_and_stays_on_a_nearly_full_disk(server):
    run("mount", "-t", "tmpfs", "-o", "size=1g", "none", "data")
    try:
        for size, stays in (("1g", False), ("1m", True)):
            server.begin(*CLUSTER)
            wait_until((DATA / "nodes.conf.spare").exists, "the room is reserved")
            run("mount", "-o", f"remount,size={size}", "data")
            server.end()
            assert (DATA / "nodes.conf.spare").exists() == stays
    finally:
        run("umount", "-l", "data")
