"""Temporary nodes on the other machine, on its kernel's sockets.

Each is the child of a shell that reads its commands from us. When that input ends, also because we
were killed, the shell ends the node and removes its folder. Commands go to the Unix socket in that
folder, so they cannot reach another server.
"""
from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator

from pollis_report.node import COMMAND_S, START_S, Node, fields, run
from pollis_report.report import Failure

SCRIPT = """\
folder=$(mktemp -d /tmp/pollis-report-XXXXXXXX) && cd "$folder" || exit
trap 'kill -9 $running 2>/dev/null; wait; cd /; rm -rf "$folder"' EXIT
trap exit HUP INT PIPE TERM
cat >pollis.conf <<END
{directives}save ""
keeper-timeout 0
dir $folder
unixsocket $folder/socket
END
(cd "$OLDPWD" && RUNTIME_DIRECTORY=$folder exec {program} --config "$folder/pollis.conf") >log 2>&1 </dev/null &
running=$! tries={tries}
until grep -qs 'Ready to accept' log; do
    kill -0 $running 2>/dev/null || running=
    [ -n "$running" ] && [ $((tries -= 1)) -gt 0 ] || {{ echo "$(tail -n 1 log)"; exit; }}
    sleep 0.1
done
echo "ready in $folder"
"""


class Peer:
    def __init__(self, node: Node, port: int, folder: str) -> None:
        self.port = port
        self.cli = [*(node.near or []), "redis-cli", "-s", f"{folder}/socket", "-a", node.password,
                    "--no-auth-warning"]

    def ask(self, *words: str) -> str:
        return run([*self.cli, *words]).strip()

    def info(self, section: str) -> dict[str, str]:
        return fields(self.ask("INFO", section))


@contextlib.contextmanager
def peer_started(node: Node, program: str, address: str, port: int, directives: str) -> Iterator[Peer]:
    """program is a command line for the shell. The peer has the password of node."""
    directives += f"bind {address}\nport {port}\nrequirepass {node.password}\nmasterauth {node.password}\n"
    shell = subprocess.Popen([*(node.near or []), "sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert shell.stdin is not None and shell.stdout is not None
    try:
        with contextlib.suppress(BrokenPipeError):
            shell.stdin.write(SCRIPT.format(directives=directives, program=program, tries=10 * START_S))
            shell.stdin.flush()
        line = shell.stdout.readline().strip()
        if not line.startswith("ready in "):
            raise Failure(f"no node starts on the other machine (see --peer): {line or 'no output'}")
        yield Peer(node, port, line.removeprefix("ready in "))
    finally:
        try:
            shell.communicate(timeout=COMMAND_S)
        except subprocess.TimeoutExpired:
            shell.kill()
            shell.wait()
