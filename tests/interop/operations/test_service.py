"""The node as a service manager sees it: one file starts it, NOTIFY_SOCKET hears what it hears from redis-server, and ps shows no password."""
import os
import shutil
import signal
import socket
import subprocess
import tempfile

import pytest

from lab import BUILD, NODE_IP, PORT, Node, RedisServer, check, die_with_parent, shape, wait_until

PASSWORD = "a-secret-of-ours"


class Manager:
    """systemd's end of NOTIFY_SOCKET."""

    def __init__(self, folder):
        os.environ["NOTIFY_SOCKET"] = f"{folder}/notify"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(os.environ["NOTIFY_SOCKET"])
        self.socket.settimeout(10)

    def lines(self, last):
        """What was said up to that line."""
        said = []
        while last not in said:
            said += self.socket.recv(4096).decode().splitlines()
        return said


def file_node(folder, *options):
    """A node that is started with a file alone, as the unit does."""
    file = f"{folder}/pollis.conf"
    node = Node(command=lambda _: [f"{BUILD}/app/pollis", file, *shape().options, *options])
    with open(file, "w", encoding="utf-8") as f:
        f.write(f"ip {NODE_IP}/24\nprotected-mode no\nport {PORT}\ndir {folder}\nsave 3600 1\nlogfile {node.log_path}\npidfile pid\n"
                f"eal-args --lcores {shape().lcores()} --no-huge -m 1024 --no-pci --file-prefix {node.name} --vdev net_tap0,iface=dtap0\n")
    return node


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory() as path:
        yield path


def command_line(pid):
    with open(f"/proc/{pid}/cmdline", "rb") as f:
        return f.read().rstrip(b"\0.").decode()


def has_ended(pid):
    """Also where nobody has asked for its exit status yet."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
            return f.read().rsplit(")", 1)[1].split()[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def stock_says(folder, manager):
    with RedisServer(folder, "--supervised", "systemd", "--save", "3600 1") as client:
        ready = manager.lines("READY=1")
        client.set("key", "value")
        try:
            client.shutdown()
        except ConnectionError:
            pass
        return ready, manager.lines("STATUS=Saving the final RDB snapshot")


def test_systemd_hears_what_it_hears_from_redis_server(folder):
    manager = Manager(folder)
    stock_ready, stock_end = stock_says(folder, manager)
    os.unlink(f"{folder}/dump.rdb")
    with file_node(folder, "--supervised", "systemd", "--daemonize", "yes", "--requirepass", PASSWORD) as lab:
        said = manager.lines("READY=1")
        check(said == [line.replace("Redis", "Pollis") for line in stock_ready], f"{said}, stock: {stock_ready}")
        check(PASSWORD not in command_line(lab.process.pid), command_line(lab.process.pid))
        check(command_line(lab.process.pid) == f"{BUILD}/app/pollis {NODE_IP}:{PORT}", command_line(lab.process.pid))
        with open(f"{folder}/pid", encoding="utf-8") as f:
            check(f.read() == f"{lab.process.pid}\n", "the pid file names the process")
        client = lab.redis(password=PASSWORD)
        client.config_set("proc-title-template", "node {port}")
        wait_until(lambda: command_line(lab.process.pid) == f"node {PORT}", "CONFIG SET changes the title")
        client.config_set("proc-title-template", "{title} again")
        wait_until(lambda: command_line(lab.process.pid) == f"{BUILD}/app/pollis again", "{title} is still the name of the program")
        for n in range(1000):
            client.set(f"key{n}", "value")
        lab.process.send_signal(signal.SIGTERM)
        said = manager.lines("STOPPING=1")
        check(set(said) == set(stock_end), f"{said}, stock: {stock_end}")
        check(lab.process.wait(timeout=15) == 0, lab.log())
        check(not os.path.exists(f"{folder}/pid"), "the pid file is removed")
        lab.start()
        check(manager.lines("READY=1") == ["STATUS=Pollis is loading...", "STATUS=Ready to accept connections", "READY=1"], "after loading")
        check(lab.redis(password=PASSWORD).dbsize() == 1000, "ready means that all keys are there")
        check(f"Configuration loaded: {folder}/pollis.conf" in lab.log() and f"port={PORT}" in lab.log(), lab.log())


def test_a_node_that_cannot_save_does_not_announce_its_end(folder):
    """systemd ends a service that said STOPPING=1 and stays: whoever keeps keys that no disk took must not have said so."""
    manager = Manager(folder)
    data = f"{folder}/data"
    os.mkdir(data)
    with file_node(folder, "--supervised", "auto", "--dir", data) as lab:
        manager.lines("READY=1")
        client = lab.redis()
        client.set("key", "value")
        shutil.rmtree(data)
        lab.process.send_signal(signal.SIGTERM)
        said = manager.lines("STATUS=Error trying to save the DB, can't exit.")
        check("STOPPING=1" not in said, said)
        check("Error trying to save the DB, can't exit." in lab.log(), lab.log())
        check(client.get("key") == b"value", "it goes on")


def test_daemonize_starts_one_node_in_the_background(folder):
    os.environ.pop("NOTIFY_SOCKET", None)
    with file_node(folder) as lab:
        lab.kill(signal.SIGTERM)
        command = [*lab.command(), "--daemonize", "yes"]
        started = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False, preexec_fn=die_with_parent)
        check(started.returncode == 0, started.stderr)
        with open(f"{folder}/pid", encoding="utf-8") as f:
            pid = int(f.read())
        try:
            check(pid != lab.process.pid and "Ready to accept" in lab.log(), lab.log())
            again = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
            check(again.returncode == 1 and "another process uses this --file-prefix" in again.stderr, again.stderr)
        finally:
            os.kill(pid, signal.SIGTERM)
            wait_until(lambda: has_ended(pid), "it ends")
            check(not os.path.exists(f"{folder}/pid"), "the pid file is removed")
