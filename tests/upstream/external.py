"""Runs a command beside one server: external.py PORT COMMAND...

The command suite needs this, because it treats the node as an external server. It runs inside the
sandbox, in the copy of the tests. Unless it is standalone, the server owns all slots of a cluster.
"""
from __future__ import annotations

import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from lab import became

HOST = os.environ["SUITE_HOST"]
STANDALONE = bool(os.environ["SUITE_STANDALONE"])
START_SECONDS = 60
CONFIGURATION = """port {port}
dir tests/tmp
logfile log.txt
save ""
maxclients 10000
cluster-enabled {cluster}
enable-debug-command yes
enable-protected-configs yes
"""


def program(name: str) -> pathlib.Path:
    return next(pathlib.Path("src").glob(f"*-{name}"))


def wait_for_reply(server: subprocess.Popen[bytes], port: str, command: str, expected: str) -> bool:
    def replies() -> bool:
        reply = subprocess.run([program("cli"), "-h", HOST, "-p", port, *command.split()],
                               capture_output=True, text=True, check=False, timeout=START_SECONDS)
        return expected in reply.stdout

    ended_or_replied = became(lambda: server.poll() is not None or replies(), START_SECONDS)
    return ended_or_replied and server.poll() is None


def fail(reason: str) -> int:
    pathlib.Path("fatal").write_text(reason, "utf-8")
    return 1


def main(port: str, *command: str) -> int:
    configuration = CONFIGURATION.format(port=port, cluster="no" if STANDALONE else "yes")
    pathlib.Path("server.conf").write_text(configuration, "ascii")
    server = subprocess.Popen([program("server"), "server.conf"])  # it ends with the sandbox
    steps = [("PING", "PONG")]
    if not STANDALONE:
        steps += [("CLUSTER ADDSLOTSRANGE 0 16383", "OK"), ("CLUSTER INFO", "cluster_state:ok")]
    for request, expected in steps:
        if not wait_for_reply(server, port, request, expected):
            return fail(f"the server did not answer {request} with {expected}")
    status = subprocess.call(command)
    if server.poll() is not None:
        return fail(f"the server exited with status {server.returncode}")
    return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
