"""Runs a command beside one server: external.py PORT COMMAND...

The command suite needs this, because it treats the node as an external server. It runs inside the
sandbox, in the copy of the tests. Unless it is standalone, the server owns all slots of a cluster.
As the primary of a replica set, it has its two replicas on the next ports.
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
IN_SET = bool(os.environ["SUITE_SET"])
START_SECONDS = 60
CONFIGURATION = """port {port}
dir {folder}
logfile log.txt
save ""
maxclients 10000
{mode}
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
    print(reason, flush=True)
    pathlib.Path("fatal").write_text(reason, "utf-8")
    return 1


def start(port: str, folder: str, mode: str) -> subprocess.Popen[bytes]:
    """The server ends with the sandbox."""
    pathlib.Path(folder).mkdir(exist_ok=True)
    file = pathlib.Path(f"server-{port}.conf")
    file.write_text(CONFIGURATION.format(port=port, folder=folder, mode=mode), "ascii")
    return subprocess.Popen([program("server"), file])


def main(port: str, *command: str) -> int:
    mode, steps = "cluster-enabled no", [("PING", "PONG")]
    others = [str(int(port) + n) for n in (1, 2)] if IN_SET else []
    if IN_SET:
        mode = "replica-set suite " + " ".join(f"{HOST}:{each}" for each in (port, *others))
        steps += [("CLUSTER INIT", "OK"), ("INFO replication", "sync_set_linked:2"),
                  ("INFO replication", "replica_set_state:primary")]
    elif not STANDALONE:
        mode = "cluster-enabled yes"
        steps += [("CLUSTER ADDSLOTSRANGE 0 16383", "OK"), ("CLUSTER INFO", "cluster_state:ok")]
    servers = [start(port, "tests/tmp", mode), *(start(each, f"tests/tmp/{each}", mode) for each in others)]
    for request, expected in steps:
        if not wait_for_reply(servers[0], port, request, expected):
            return fail(f"the server did not answer {request} with {expected}")
    status = subprocess.call(command)
    for server in servers:
        if server.poll() is not None:
            return fail(f"a server exited with status {server.returncode}")
    return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
