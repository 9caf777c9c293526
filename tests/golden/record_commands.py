#!/usr/bin/env python3
"""Write what redis-server answers to COMMAND INFO, a line for each command and subcommand in alphabetical order.

    get :2 *2 +readonly +fast :1 :1 :1 ...

is the reply in RESP2 from the name on, with spaces for line ends and without lengths of strings, notes on keys, and the
list of subcommands that ends it.

record_commands.py FILE: commands/redis-VERSION.txt, where VERSION is that of the redis-server in PATH.
record_commands.py FILE PROGRAM...: commands/current.txt, with the lines on which all these servers agree against it.
"""
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from record_scripts import Connection

NOTES = re.compile(rb"\*8\r\n\$5\r\nnotes\r\n\$\d+\r\n[^\r]*\r\n")


def line_of(fields: bytes) -> str:
    text = NOTES.sub(b"*6\r\n", fields).replace(b"\r\n", b" ").decode().rstrip()
    return re.sub(r"\$\d+ ", "", text)


def rows(server: Connection) -> list[str]:
    """Of the next array of commands; each brings its subcommands."""
    found = []
    for _ in range(int(server.file.readline()[1:])):
        assert server.file.readline() == b"*10\r\n"
        found.append(line_of(b"".join(server.reply() for _ in range(9))))
        found += rows(server)
    return found


def rows_of(program: str) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        at = pathlib.Path(folder) / "socket"
        process = subprocess.Popen([program, "--port", "0", "--unixsocket", str(at), "--save", "", "--dir", folder],
                                   stdout=subprocess.DEVNULL)
        try:
            while not at.exists():
                time.sleep(0.05)
            server = Connection(at)
            server.socket.sendall(b"COMMAND\r\n")
            return set(rows(server))
        finally:
            process.kill()
            process.wait()


def record(path: pathlib.Path, programs: list[str]) -> int:
    found = rows_of("redis-server")
    if programs:
        names = {line.split()[0] for line in found}
        agreed = set.intersection(*map(rows_of, programs))
        found = {line for line in agreed - found if line.split()[0] in names}
    path.write_text("\n".join(sorted(found)) + "\n")
    return len(found)


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    print(f"{record(pathlib.Path(sys.argv[1]), sys.argv[2:])} commands recorded")
