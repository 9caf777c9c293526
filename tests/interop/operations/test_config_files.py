"""Configuration files as people have them: each gives the node that it describes, or one line that names file, line and cause.

Files that Redis and Valkey ship are read where they are installed. Whole nodes: who is served with protected-mode and bind.
"""
import os
import re
import subprocess
import tempfile

from lab import BUILD, NODE_IP, Node, check

POLLIS = f"{BUILD}/app/pollis"
FOLDER = tempfile.TemporaryDirectory()
INSTALLED = ["/etc/redis/redis.conf", "/etc/valkey/valkey.conf"]


def write(name, content):
    path = os.path.join(FOLDER.name, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(content if isinstance(content, bytes) else content.encode())
    return path


def checked(path, *options):
    """What --check says of a file: exit status, lines."""
    done = subprocess.run([POLLIS, "--check", path, "--ip", "10.0.0.2/24", *options], capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stdout


def check_refused(path, *expected):
    status, out = checked(path)
    check(status == 1 and all(word in out for word in expected), f"{path}: expected {expected}: {out}")


def check_includes():
    write("conf.d/10.conf", "port 7001\n")
    write("conf.d/20.conf", "port 7002\ntimeout x\n")
    main = write("main.conf", f"include {FOLDER.name}/conf.d/1*.conf\ninclude {FOLDER.name}/none/*.conf\n")
    check(checked(main)[0] == 0, "a pattern that matches, and one that does not")
    check_refused(write("all.conf", f"hz 10\ninclude {FOLDER.name}/conf.d/*.conf\n"), "20.conf:2: ", "integer")
    check_refused(write("absent.conf", f"include {FOLDER.name}/absent\n"), "absent: No such file")
    check_refused(write("self.conf", f"include {FOLDER.name}/self.conf\n"), "self.conf: more than")


def check_limits():
    """64 files (CONFIG_FILES_MAX), 16 within each other, 1 MB each; one more is refused."""
    write("one", "port 7000\n")
    for files, status in ((64, 0), (65, 1)):
        main = write("many", f"include {FOLDER.name}/one\n" * (files - 1))
        check(checked(main)[0] == status, f"{files} files")
    for deep, status in ((16, 0), (17, 1)):
        for i in range(1, deep):
            write(f"deep{i}", f"include {FOLDER.name}/deep{i + 1}\n")
        write(f"deep{deep}", "port 7000\n")
        check(checked(f"{FOLDER.name}/deep1")[0] == status, f"{deep} files within each other")
    for size, status in ((1 << 20, 0), ((1 << 20) + 1, 1)):
        check(checked(write("large", "#" * (size - 1) + "\n"))[0] == status, f"a file of {size} bytes")


def check_forms():
    for name, content in {"bom": b"\xef\xbb\xbfport 7000\n", "crlf": b"port 7000\r\n", "cr": b"port 7000\rhz 10\r", "blanks": b"port 7000 \t \n"}.items():
        status, out = checked(write(name, content))
        check(status == 0, f"{name}: {out}")
    check_refused(write("utf16", "port 7000\n".encode("utf-16")), "utf16:1: ", "save it as UTF-8")
    check_refused(write("two", "port x\nappendfsync never\n"), "two:1: ", "two:2: ")
    check_refused(write("late", "appendonly yes\nhz 10\n"), "late:1: appendonly")
    check_refused(write("dir", f"dir {FOLDER.name}/nowhere\n"), "nowhere: No such file")
    check_refused(write("log", f"logfile {FOLDER.name}/nowhere/log\n"), "Can't open the log file", "nowhere/log: No such file")


def check_installed():
    for path in filter(os.path.exists, INSTALLED):
        status, out = checked(path, "--dir", FOLDER.name, "--daemonize", "no")  # as the unit of Debian starts it
        check(status == 0, f"{path}: {out}")


def check_denied(options, remedy):
    with Node(*options, memory=512) as lab:
        said = lab.cli("GET", "a").decode()
        check(said.startswith("DENIED ") and remedy in said, f"{options}: {said}")
        check("all clients are refused" in lab.log(), "the log says so, too")


def check_debian():
    """Debian's own file, its folders moved: clients hear why they are refused, and are served after the two lines that the log names."""
    if not os.path.exists(INSTALLED[0]):
        return
    with open(INSTALLED[0], encoding="utf-8") as f:
        text = re.sub(r"(?m)^(pidfile|dir) .*", lambda line: f"{line[1]} {FOLDER.name}{'/pid' if line[1] == 'pidfile' else ''}", f.read())
    options = ["--daemonize", "no", "--logfile", ""]
    with Node("--config", write("debian.conf", text), *options, memory=512) as lab:
        said = lab.cli("PING").decode()
        check(said.startswith("DENIED Redis is running in protected mode"), said)
        check(f"Write 'bind {NODE_IP}'" in lab.log() and "Set requirepass" in lab.log(), lab.log())
    with Node("--config", write("mended.conf", text + f"bind {NODE_IP}\nrequirepass secret\n"), *options, memory=512) as lab:
        check(lab.cli("-a", "secret", "PING") == b"PONG\n", "served with the password")
        check(lab.cli("-a", "secret", "CONFIG", "GET", "dir").decode().split()[1] == os.path.realpath(FOLDER.name), "its folder")


def check_served(options, warned):
    with Node(*options, memory=512) as lab:
        check(lab.cli("PING") == b"PONG\n", f"{options}: served")
        check(("there is no password" in lab.log()) == warned, f"{options}: {lab.log()}")
        check(b"protected-mode\nno\n" in lab.cli("CONFIG", "GET", "protected-mode"), "what is done is shown")


def test_config_files():
    check_forms()
    check_includes()
    check_limits()
    check_installed()
    check_served([], True)
    check_served(["--protected-mode", "no", "--bind", f"127.0.0.1 {NODE_IP}"], False)
    check_denied(["--protected-mode", "yes"], "requirepass")
    check_denied(["--requirepass", "x", "--bind", "127.0.0.1", "-::1"], f"bind {NODE_IP}")
    check_debian()
    FOLDER.cleanup()
    print("configuration files: forms, includes, installed ones; who is served")
