"""Configuration files as people have them: each gives the node that it describes, or one line that names file, line and cause.

Files that Redis and Valkey ship are read where they are installed. Whole nodes: who is served with protected-mode and bind.
"""
import os
import re
import socket
import subprocess
import tempfile

import pytest

from lab import BUILD, NODE_IP, OPEN, PORT, Missing, Node, check

POLLIS = f"{BUILD}/app/pollis"
INSTALLED = ["/etc/redis/redis.conf", "/etc/valkey/valkey.conf"]


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory() as path:
        yield path


def debian_file():
    if not os.path.exists(INSTALLED[0]):
        raise Missing(f"{INSTALLED[0]} not found: apt-get install redis-server")
    return INSTALLED[0]


def write(folder, name, content):
    path = os.path.join(folder, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(content if isinstance(content, bytes) else content.encode())
    return path


def checked(path, *options):
    """What --check says of a file: exit status, lines."""
    done = subprocess.run([POLLIS, "--check", path, "--ip", "10.0.0.2/24", *OPEN, *options], capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stdout


def check_refused(path, *expected):
    status, out = checked(path)
    check(status == 1 and all(word in out for word in expected), f"{path}: expected {expected}: {out}")


def test_includes_are_read_and_their_errors_are_located(folder):
    write(folder, "conf.d/10.conf", "port 7001\n")
    write(folder, "conf.d/20.conf", "port 7002\ntimeout x\n")
    main = write(folder, "main.conf", f"include {folder}/conf.d/1*.conf\ninclude {folder}/conf.d/none*.conf\n")
    check(checked(main)[0] == 0, "a pattern that matches, and one that does not")
    check_refused(write(folder, "all.conf", f"hz 10\ninclude {folder}/conf.d/*.conf\n"), "20.conf:2: ", "integer")
    check_refused(write(folder, "absent.conf", f"include {folder}/absent\n"), "absent: No such file")
    check_refused(write(folder, "self.conf", f"include {folder}/self.conf\n"), "self.conf: more than")


def test_the_limits_on_files_are_exact(folder):
    """64 files (CONFIG_FILES_MAX), 16 within each other, 1 MB each; one more is refused."""
    write(folder, "one", "port 7000\n")
    for files, status in ((64, 0), (65, 1)):
        main = write(folder, "many", f"include {folder}/one\n" * (files - 1))
        check(checked(main)[0] == status, f"{files} files")
    for deep, status in ((16, 0), (17, 1)):
        for i in range(1, deep):
            write(folder, f"deep{i}", f"include {folder}/deep{i + 1}\n")
        write(folder, f"deep{deep}", "port 7000\n")
        check(checked(f"{folder}/deep1")[0] == status, f"{deep} files within each other")
    for size, status in ((64 << 20, 0), ((64 << 20) + 1, 1)):
        check(checked(write(folder, "large", "#" * (size - 1) + "\n"))[0] == status, f"a file of {size} bytes")


def test_encodings_are_accepted_or_refused_with_the_line(folder):
    for name, content in {"bom": b"\xef\xbb\xbfport 7000\n", "crlf": b"port 7000\r\n", "cr": b"port 7000\rhz 10\r", "blanks": b"port 7000 \t \n"}.items():
        status, out = checked(write(folder, name, content))
        check(status == 0, f"{name}: {out}")
    check_refused(write(folder, "utf16", "port 7000\n".encode("utf-16")), "utf16:1: ", "save it as UTF-8")
    check_refused(write(folder, "two", "port x\nappendfsync never\n"), "two:1: ", "two:2: ")
    check_refused(write(folder, "late", "lua-enable-deprecated-api yes\nhz 10\n"), "late:1: lua-enable-deprecated-api")
    check_refused(write(folder, "dir", f"dir {folder}/nowhere\n"), "nowhere: No such file")
    check_refused(write(folder, "log", f"logfile {folder}/nowhere/log\n"), "Can't open the log file", "nowhere/log: No such file")


def test_installed_files_pass_the_check(folder):
    for path in [debian_file(), *filter(os.path.exists, INSTALLED[1:])]:
        status, out = checked(path, "--dir", folder, "--daemonize", "no")  # as the unit of Debian starts it
        check(status == 0, f"{path}: {out}")


def check_denied(options, remedy):
    with Node(*options, memory=512) as lab:
        said = lab.cli("GET", "a").decode()
        check(said.startswith("DENIED ") and remedy in said, f"{options}: {said}")
        check("all clients are refused" in lab.log(), "the log says so, too")


def test_debians_file_serves_after_the_changes_that_the_log_names(folder):
    """Debian's own file, its folders moved: clients are served after the two lines that the log names."""
    with open(debian_file(), encoding="utf-8") as f:
        text = re.sub(r"(?m)^(pidfile|dir) .*", lambda line: f"{line[1]} {folder}{'/pid' if line[1] == 'pidfile' else ''}", f.read())
    options = ["--daemonize", "no", "--logfile", ""]
    with Node("--config", write(folder, "debian.conf", text), *options, memory=512) as lab:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((NODE_IP, PORT), 10)
        check(f"set 'bind {NODE_IP}'" in lab.log() and "Set requirepass" in lab.log(), lab.log())
    with Node("--config", write(folder, "mended.conf", text + f"bind {NODE_IP}\nrequirepass secret\n"), *options, memory=512) as lab:
        check(lab.cli("-a", "secret", "PING") == b"PONG\n", "served with the password")
        check(lab.cli("-a", "secret", "CONFIG", "GET", "dir").decode().split()[1] == os.path.realpath(folder), "its folder")


def test_a_node_that_was_told_to_be_open_serves_without_a_warning():
    with Node(*OPEN, "--bind", f"127.0.0.1 {NODE_IP}", memory=512) as lab:
        check(lab.cli("PING") == b"PONG\n", "served")
        check("no password is set" not in lab.log(), lab.log())
        check(b"protected-mode\nno\n" in lab.cli("CONFIG", "GET", "protected-mode"), "what is done is shown")


def test_refused_clients_are_told_the_remedy():
    check_denied(["--protected-mode", "yes"], "requirepass")
