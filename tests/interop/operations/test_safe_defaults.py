"""With default settings, a node serves no stranger, and shows its passwords and keys to none."""
import os
import pathlib
import shutil
import subprocess

import pytest

from lab import BUILD, KERNEL_IP, NODE_IP, OPEN, PORT, SLOTS, Cluster, Connection, Node, RedisServer, Refusal
from lab import fields, release, wait_until
from lab.localhost import NOBODY, Localhost
from lab.tls import TLS_PORT, Certificates

POLLIS = f"{BUILD}/app/pollis"
TAP = ["--no-huge", "-m", "256", "--no-pci", "--no-shconf", "-l", "0,1", "--vdev", "net_tap0,iface=dtap0", "--"]
WORD = "hunter2"  # has the form of a directive's name
RIGHTS = "~* &* +@all"
OTHER_USER, OTHER_GROUP = 1234, 5678
PERMISSIVE = ("sh", "-c", 'umask 0; exec "$@"', "sh")


def ask(*words, login=()):
    """On a new connection. An error becomes its first word."""
    with Connection((NODE_IP, PORT), 20) as client:
        try:
            if login:
                client.call("AUTH", *login)
            return client.call(*words)
        except Refusal as error:
            return error.kind


def output_of(*argv, folder):
    done = subprocess.run([POLLIS, *argv], cwd=folder, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stdout + done.stderr


def node_of(folder, text, users=None, **arguments):
    """A node with the defaults, and these lines in its file. users: the text of an ACL file."""
    if users is not None:
        (folder / "users.acl").write_text(f"{users}\n")
        text += "\naclfile users.acl"
    (folder / "node.conf").write_text(f"dir {folder}\n{text}\n")
    return Node("--config", str(folder / "node.conf"), memory=512, admission=(), **arguments)


def restart(node):
    node.kill()
    node.start()


# ---- protected mode ----

@pytest.mark.core
@pytest.mark.parametrize("text", ["", 'requirepass ""', "masterauth x", "user admin on >x", "user default on nopass"])
def test_a_dpdk_port_needs_a_password_or_a_word_on_protected_mode(text, tmp_path):
    (tmp_path / "node.conf").write_text(f"ip {NODE_IP}/24\n{text}\n")
    for argv in ([*TAP, "node.conf"], ["--check", "node.conf"]):
        status, output = output_of(*argv, folder=tmp_path)
        assert status == 1 and "set requirepass and masterauth, or 'protected-mode no'" in output, output
    for remedy in (OPEN, ("--protected-mode", "yes"), ("--requirepass", WORD)):
        assert output_of("--check", "node.conf", *remedy, folder=tmp_path)[0] == 0


@pytest.mark.shapes("one")
def test_a_saved_nopass_is_named_at_the_next_start(tmp_path):
    with node_of(tmp_path, "", f"user default on >{WORD} {RIGHTS}"), Connection((NODE_IP, PORT), 20) as client:
        for words in (("AUTH", WORD), ("ACL", "SETUSER", "default", "nopass"), ("ACL", "SAVE")):
            client.call(*words)
    argv = ["--check", "node.conf", "--ip", f"{NODE_IP}/24"]
    status, output = output_of(*argv, folder=tmp_path)
    assert status == 1 and "the aclfile gives the user default none: set requirepass" in output, output
    assert output_of(*argv, "--requirepass", WORD, folder=tmp_path)[0] == 0


@pytest.mark.shapes("two", "kernel")
def test_a_node_that_loses_its_password_refuses_other_machines(tmp_path):
    with node_of(tmp_path, f"requirepass {WORD}"):
        assert ask("CONFIG", "GET", "protected-mode", login=[WORD]) == [b"protected-mode", b"yes"]
        assert ask("CONFIG", "SET", "requirepass", "", login=[WORD]) == b"OK"
        assert ask("PING") == "DENIED"


# ---- requirepass ----

@pytest.mark.core
@pytest.mark.parametrize("line, users", [
    ("", ""), ("", f"user admin on >other {RIGHTS}"), ("", f"user default on nopass {RIGHTS} -keys"),
    (f"user default on nopass {RIGHTS} -keys", None)], ids=("empty-file", "no-default", "nopass", "nopass-line"))
def test_requirepass_applies_where_the_default_user_has_no_password(line, users, tmp_path):
    def check_protected():
        assert (ask("PING"), ask("PING", login=["wrong"]), ask("PING", login=[WORD])) == ("NOAUTH", "WRONGPASS", b"PONG")
        assert ask("KEYS", "*", login=[WORD]) == ("NOPERM" if "-keys" in f"{line}{users}" else [])

    with node_of(tmp_path, f"protected-mode no\nrequirepass {WORD}\n{line}", users) as node:
        check_protected()
        for command in ("CONFIG REWRITE", *(("ACL LOAD", "ACL SAVE", "ACL LOAD") if users is not None else ())):
            assert ask(*command.split(), login=[WORD]) == b"OK"
            check_protected()
        restart(node)
        check_protected()


def test_acl_load_keeps_a_password_from_config_set(tmp_path):
    with node_of(tmp_path, "protected-mode no", f"user default on nopass {RIGHTS}") as node:
        assert ask("CONFIG", "SET", "requirepass", WORD) == ask("ACL", "LOAD", login=[WORD]) == b"OK"
        assert ask("PING") == "NOAUTH"
        assert ask("CONFIG", "REWRITE", login=[WORD]) == b"OK"
        restart(node)
        assert (ask("PING"), ask("PING", login=[WORD])) == ("NOAUTH", b"PONG")


@pytest.mark.parametrize("users", ["", None], ids=("aclfile", "lines"))
def test_a_replaced_password_does_not_come_back(users, tmp_path):
    with node_of(tmp_path, f"requirepass {WORD}", users) as node:
        assert ask("ACL", "SETUSER", "default", "resetpass", ">new", login=[WORD]) == b"OK"
        assert ask(*("CONFIG REWRITE" if users is None else "ACL SAVE").split(), login=["new"]) == b"OK"
        restart(node)
        assert (ask("PING", login=[WORD]), ask("PING", login=["new"])) == ("WRONGPASS", b"PONG")
        assert "requirepass has no effect" in node.log()


@pytest.mark.shapes("two")
@pytest.mark.parametrize("users", ["", None], ids=("aclfile", "lines"))
def test_a_deliberate_nopass_lasts_until_requirepass_is_set_again(users, tmp_path):
    with node_of(tmp_path, f"protected-mode no\nrequirepass {WORD}", users) as node:
        assert ask("ACL", "SETUSER", "default", "nopass", login=[WORD]) == b"OK"
        assert ask("CONFIG", "SET", "requirepass", WORD) == b"OK"
        assert ask("PING") == "NOAUTH"
        assert ask("ACL", "SETUSER", "default", "nopass", login=[WORD]) == b"OK"
        for command in (*(("ACL SAVE", "ACL LOAD") if users is not None else ()), "CONFIG REWRITE"):
            assert ask(*command.split()) == b"OK"
        restart(node)
        assert ask("CONFIG", "GET", "requirepass") == [b"requirepass", b""]


# ---- TLS ----

@pytest.mark.parametrize("given, port", [((), TLS_PORT), (("--tls-replication", "no"), PORT)], ids=("default", "given"))
def test_a_cluster_with_tls_sends_masterauth_only_through_tls(given, port, tmp_path):
    options = [*Certificates(str(tmp_path)).directives(), "--tls-port", str(TLS_PORT), "--tls-cluster", "yes", *given,
               "--masteruser", "copy", "--masterauth", WORD, "--user", "copy", "on", f">{WORD}", *RIGHTS.split(),
               "--repl-diskless-sync-delay", "0"]
    with Cluster(2, options=options) as lab:
        lab.assign_slots({1: (0, SLOTS - 1)})
        lab.ask(2, "CLUSTER", "MEET", lab.address(1)[0], TLS_PORT)
        wait_until(lambda: lab.replicate(1, 2) is None, "2 knows 1", tolerate=(Refusal,))
        wait_until(lambda: "master_link_status:up" in lab.text(2, "INFO", "replication"), "2 is in sync")
        logins = wait_until(lambda: [line for line in lab.text(1, "CLIENT", "LIST").splitlines() if " user=copy " in line],
                            "2 is connected; it connects anew when it learns the primary's other port")
        assert all(f" laddr={lab.address(1)[0]}:{port} " in line for line in logins), logins


# ---- files ----

def open_to_others(folder):
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*") if path.stat().st_mode & 0o007)


def rights_of(path):
    status = path.stat()
    return status.st_uid, status.st_gid, status.st_mode & 0o777


def await_rewrite(client):
    wait_until(lambda: {fields(client("INFO", "persistence"))[f"aof_rewrite_{state}"]
                        for state in ("scheduled", "in_progress")} == {"0"}, "the rewrite ends")


@pytest.mark.core
@pytest.mark.parametrize("before, after", [(0o600, 0o600), (0o664, 0o660), (0o444, 0o440)], ids=oct)
def test_a_rewrite_keeps_the_owner_and_the_mode_but_shuts_others_out(before, after, tmp_path):
    with node_of(tmp_path, f"requirepass {WORD}\ncluster-enabled yes", "", prefix_command=PERMISSIVE):
        for name, command in (("node.conf", "CONFIG REWRITE"), ("users.acl", "ACL SAVE"),
                              ("nodes.conf", "CLUSTER SAVECONFIG")):
            path = tmp_path / name
            os.chown(path, OTHER_USER, OTHER_GROUP)
            path.chmod(before)
            assert ask(*command.split(), login=[WORD]) == b"OK"
            assert rights_of(path) == (OTHER_USER, OTHER_GROUP, after), name


def test_the_rights_of_a_group_do_not_pass_to_the_group_of_the_node():
    with Localhost() as host:
        path = pathlib.Path(host.folder, "node.conf")
        path.write_text("hz 11\n")
        os.chown(path, OTHER_USER, OTHER_GROUP)
        path.chmod(0o664)
        host.node(PORT, "--config", path)
        with Connection((host.ip, PORT), 20) as client:
            assert client.call("CONFIG", "REWRITE") == b"OK"
        assert rights_of(path) == (NOBODY, NOBODY, 0o600)


@pytest.mark.core
def test_other_users_get_no_rights_to_new_files_whatever_the_umask(tmp_path):
    with Node("--dir", str(tmp_path), "--appendonly", "yes", "--cluster-enabled", "yes", memory=512,
              prefix_command=PERMISSIVE):
        assert open_to_others(tmp_path) == []
        assert ask("SAVE") == b"OK" and b"Background" in ask("BGREWRITEAOF")
        await_rewrite(ask)
        assert {"dump.rdb", "nodes.conf", "appendonly.aof.2.base.rdb", "appendonly.aof.2.incr.aof",
                "appendonly.aof.manifest"} <= {path.name for path in tmp_path.rglob("*")}
        assert open_to_others(tmp_path) == []
        assert rights_of(tmp_path / "dump.rdb")[2] == 0o660


def test_a_snapshot_is_private_while_it_is_written(tmp_path):
    with Node("--dir", str(tmp_path), "--rdb-key-save-delay", "10000000", memory=512, prefix_command=PERMISSIVE):
        assert ask("MSET", *range(100)) == b"OK" and b"Background" in ask("BGSAVE")
        wait_until(lambda: list(tmp_path.glob("temp*")), "the save has begun")
        assert open_to_others(tmp_path) == []


def files_without_a_key(folder):
    files = shutil.copytree(release.RELEASES / "8b6c63b5" / "files", folder / "files")
    for path in files.rglob("*"):
        path.chmod(0o755 if path.is_dir() else 0o644)
    return files


def test_old_files_that_get_new_secrets_or_keys_are_closed_at_the_start(tmp_path):
    files = files_without_a_key(tmp_path)
    with Node(*release.storage_options(files, ["appendonlydir"]), memory=512):
        assert [rights_of(files / name)[2] for name in ("nodes.conf", "appendonlydir")] == [0o640, 0o750]


def test_a_file_that_is_kept_from_a_full_sync_is_closed(tmp_path):
    files = files_without_a_key(tmp_path)
    with Node("--dir", str(files), memory=512) as node, RedisServer(
            node.folder, "--bind", "*", *OPEN, "--repl-diskless-sync-delay", "0") as primary:
        assert ask("REPLICAOF", KERNEL_IP, primary.config_get("port")["port"]) == b"OK"
        (kept,) = wait_until(lambda: list(files.glob("dump.rdb.*")), "the old file is kept")
        assert rights_of(kept)[2] == 0o640


# ---- errors ----

@pytest.mark.parametrize("text", [
    "masterauth={}", "requirepass: {}", "REQUIREPASS{}", "primaryauth{} x", "tls-key-file-pass={}", "requirpass={}",
    '"requirepass {}"', "requirepass\n{}", "requirepass\n{} # new", "{}", "requirepass my {}", "requirepass {} # new",
    'requirepass "{}', "masterauth '{}", 'requirepass "my\n{}"', "port 1 requirepass {}", "bind ::1 requirepass {}",
    "user bob on {}", "user bob on <{}", "user bob on #{}", "user bob on >my -{}", "user bob on +get>{}",
    "user bob on +A{}", "user bob (+get >{})", "user bob (+nosuch >{})", "user bob (>{}", "user bob>{} odd",
    "user >{0}\nuser >{0}", "user bob on\n>{} ~*", "user bob on '>{}"])
def test_no_error_in_a_file_shows_a_password(text, tmp_path):
    (tmp_path / "bad").write_text(f"{text.format(WORD)}\n")
    (tmp_path / "main.conf").write_text("include bad\n")
    for argv in (["--config", "bad"], ["--config", "main.conf"], ["--aclfile", "bad"]):
        for mode in (["--check"], []):
            status, output = output_of(*mode, "--logfile", "log", *argv, folder=tmp_path)
            assert status == 1 and "bad:" in output and WORD not in output, output
    assert WORD not in (tmp_path / "log").read_text()


@pytest.mark.parametrize("words", [
    ["--masterauth={}"], ["--masterauth={}", "--port", "1"], ["--requirpass={}"], ["--requirepass{}", "--port", "1"],
    ["--requirepass my {}"], ["--requirepass", "my", "{}"], ["--requirepass '{}"], ["--requirepass", "my", "--{}"],
    ["--user", "bob", "on", "{}"], ["--user bob '>{}"], ["--config", "empty.conf", "{}"], ["empty.conf", "{}"],
    ["empty.conf", "-a{}"], ["requirepass {}"], ["requirepass={}"], ["-l", "0,1", "--requirepass={}"],
    ["--bind", "::1", "requirepass={}"]], ids=" ".join)
def test_no_error_in_an_option_shows_a_password(words, tmp_path):
    (tmp_path / "empty.conf").touch()
    for mode in (["--check"], []):
        status, output = output_of(*mode, *(word.format(WORD) for word in words), folder=tmp_path)
        assert status == 1 and output and WORD not in output, output


def test_no_reply_to_a_faulty_command_shows_a_password(tmp_path):
    with node_of(tmp_path, "protected-mode no\nloglevel debug", "") as node, Connection((NODE_IP, PORT), 20) as client:
        (tmp_path / "users.acl").write_text(f"user bob on {WORD}\nuser eve>{WORD} odd\n{WORD}\n")
        for line in ("CONFIG SET masterauth={} x", "CONFIG SET requirepass my {} word", "CONFIG SET requirepass {} hz x",
                     "CONFIG SET requirepass={}", "CONFIG SET masterauth {0} masterauth {0}", "ACL LOAD"):
            with pytest.raises(Refusal) as refusal:
                client.call(*line.format(WORD).split())
            assert WORD not in str(refusal.value)
        assert WORD not in node.log()
