#!/usr/bin/env python3
"""Run each script of a file on redis-server, in RESP2 and RESP3, and write the file anew with what it answered.

    scripts/redis-7.0.15.txt: SCRIPT <tab> reply in RESP2 <tab> reply in RESP3, with C's escapes

To add a script, write a line with it alone and run this program: record_scripts.py FILE VALKEY REDIS
The last two are the server programs of Valkey 9.1 and Redis 8.8. Where they agree, their reply is recorded.
"""
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

from lab.resp import request


class Connection:
    def __init__(self, path: pathlib.Path) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(path))
        self.file = self.socket.makefile("rb")

    def reply(self) -> bytes:
        line = self.file.readline()
        kind, count = line[:1], line[1:-2]
        if kind in b"$=" and count != b"-1":
            return line + self.file.read(int(count) + 2)
        if kind in b"*~>%" and count != b"-1":
            return line + b"".join(self.reply() for _ in range(int(count) * (2 if kind == b"%" else 1)))
        return line

    def call(self, *words: bytes) -> bytes:
        self.socket.sendall(request(words))
        return self.reply()


def escape(text: bytes) -> str:
    names = {9: r"\t", 10: r"\n", 13: r"\r", 92: r"\\"}
    return "".join(names.get(c) or (chr(c) if 32 <= c < 127 else f"\\{c:03o}") for c in text)


def unescape(text: str) -> bytes:
    return text.encode("latin1").decode("unicode_escape").encode("latin1")


def replies_of(program: str, scripts: list[bytes]) -> list[tuple[bytes, bytes, bytes]]:
    with tempfile.TemporaryDirectory() as folder:
        at = pathlib.Path(folder) / "socket"
        server = subprocess.Popen([program, "--port", "0", "--unixsocket", str(at), "--save", "", "--dir", folder],
                                  stdout=subprocess.DEVNULL)
        try:
            while not at.exists():
                time.sleep(0.05)
            resp2, resp3 = Connection(at), Connection(at)
            resp3.call(b"HELLO", b"3")
            return [(s, resp2.call(b"EVAL", s, b"0"), resp3.call(b"EVAL", s, b"0")) for s in scripts]
        finally:
            server.kill()
            server.wait()


def record(path: pathlib.Path, valkey: str, redis: str) -> int:
    scripts = [unescape(line.split("\t")[0]) for line in path.read_text().splitlines()]
    columns = (replies_of(program, scripts) for program in ("redis-server", valkey, redis))
    rows = [one if one == other else old for old, one, other in zip(*columns)]
    path.write_text("".join("\t".join(map(escape, row)) + "\n" for row in rows))
    return len(rows)


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    print(f"{record(pathlib.Path(sys.argv[1]), *sys.argv[2:])} scripts recorded")
