#!/usr/bin/python3 -BSE
"""What a harness starts in place of redis-server or valkey-server: server.py FILE [OPTIONS].

It routes the server's ports to a new node and then executes that node, so the pid and the signals
are the node's own. In a control run it executes the stock server.
"""
from __future__ import annotations

import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Sequence

HOST = os.environ["SUITE_HOST"]
BUS_PORT_OFFSET = 10000
POLL_SECONDS = 0.01


def home() -> pathlib.Path:
    return pathlib.Path(os.environ["SUITE_HOME"])


def value_of(name: str, lines: Sequence[str], options: Sequence[str]) -> str:
    """The last value of a directive, or "". The command line overrides the file."""
    values = [words[1] for words in map(str.split, lines) if len(words) > 1 and words[0] == name]
    values += [value for option, value in zip(options, options[1:]) if option == f"--{name}"]
    return values[-1].strip("\"'") if values else ""


def route(ports: Sequence[int], address: str) -> None:
    # Adding an element that exists is no error, so a restart needs no special case.
    elements = ", ".join(f"{port} : {address}" for port in ports)
    add = f"add element ip suite nodes {{ {elements} }}"
    if subprocess.run(["nft", add], capture_output=True, check=False, timeout=60).returncode == 0:
        return
    for port in ports:  # a port that belonged to another node
        subprocess.run(["nft", f"delete element ip suite nodes {{ {port} }}"],
                       capture_output=True, check=False, timeout=60)
    subprocess.run(["nft", add], check=True, timeout=60)


def is_running(pid: int) -> bool:
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2][:1] != b"Z"
    except OSError:
        return False


def index_of(interface: str) -> int:
    try:
        return socket.if_nametoindex(interface)
    except OSError:
        return 0


def attach(pid: int, tap: str, old_index: int, address: str, check: Sequence[str]) -> None:
    """Configures the tap when the node has created it. Ends the run if the node cannot start.

    old_index is that of the tap which the keeper of an earlier node still has, or 0.
    """
    steps = f"address add {HOST} peer {address}/32 dev {tap}\nlink set {tap} up\n"
    while is_running(pid):  # the sandbox's time limit bounds this loop
        if index_of(tap) not in (0, old_index):
            subprocess.run(["ip", "-batch", "-"], input=steps, text=True, check=False, timeout=60)
            (home() / f"run/reachable.{pid}").touch()
            return
        time.sleep(POLL_SECONDS)
    if os.environ["SUITE_BAD_STARTS"]:
        (home() / f"run/reachable.{pid}").touch()
        return
    report = subprocess.run(check, capture_output=True, text=True, check=False, timeout=60)
    reason = report.stdout + report.stderr if report.returncode else "see its log"
    (home() / "fatal").write_text(f"a node did not start: {reason}", "utf-8")


def node_arguments(path: pathlib.Path, options: Sequence[str]) -> list[str]:
    """Prepares the network for a node, and returns its arguments."""
    lines = path.read_text("latin-1").splitlines()
    tls_port = int(value_of("tls-port", lines, options) or 0)
    port = int(value_of("port", lines, options)) or tls_port
    bus_port = int(value_of("cluster-port", lines, options) or 0) or port + BUS_PORT_OFFSET
    address, tap = f"10.99.{port >> 8}.{port & 255}", f"suite{port}"
    ours = [*options, "--ip", f"{address}/16", "--bind", "*", "--protected-mode", "no", "--pidfile", "",
            "--profile", "net_tap", "--idle-mode", "adaptive", *os.environ["SUITE_OPTIONS"].split()]
    for name, default in (("cluster-announce-ip", HOST), ("maxclients", "1000"),
                          ("eval-cache-size", "0")):
        if not value_of(name, lines, options):
            ours += [f"--{name}", default]
    route(sorted({port, tls_port, bus_port} - {0}), address)

    pid, old_index = os.getpid(), index_of(tap)
    child = os.fork()
    if child == 0:
        if os.fork() == 0:  # twice, because some tests look for children of the server
            attach(pid, tap, old_index, address,
                   [os.environ["SUITE_SERVER"], "--check", str(path), *ours])
        os._exit(0)
    os.waitpid(child, 0)
    return ["--lcores", os.environ["SUITE_LCORES"], "--no-pci", "--no-huge", "--no-telemetry",
            "-m", os.environ["SUITE_MEMORY_MB"], "--file-prefix", tap,
            "--vdev", f"net_tap0,iface={tap}", "--", "--config", str(path), *ours]


def main(path: str, *options: str) -> None:
    if os.environ["SUITE_CONTROL"]:
        arguments = [path, *options, "--protected-mode", "no", "--pidfile", ""]
        (home() / f"run/reachable.{os.getpid()}").touch()
    else:
        arguments = node_arguments(pathlib.Path(path), options)
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and exec would keep that
        signal.signal(number, signal.SIG_DFL)
    server = os.environ["SUITE_SERVER"]
    os.execv(server, [server, *arguments])


if __name__ == "__main__":
    main(*sys.argv[1:])
