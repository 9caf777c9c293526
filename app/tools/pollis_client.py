"""The RESP client of the installed tools. It needs only Python's standard library."""
from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Sequence
from typing import Any

SERVICE_SOCKET = "/run/pollis/pollis.sock"
LINE_MAX = 1 << 16
COUNT_DIGITS_MAX = 9


def password() -> str | None:
    return os.environ.get("POLLIS_PASSWORD") or os.environ.get("REDISCLI_AUTH")


def encode(words: Sequence[str | bytes]) -> bytes:
    arguments = [word if isinstance(word, bytes) else os.fsencode(word) for word in words]
    return b"*%d\r\n" % len(words) + b"".join([b"$%d\r\n%s\r\n" % (len(word), word) for word in arguments])


class Client:
    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        self.replies = connection.makefile("rb")

    def ask(self, *words: str | bytes) -> Any:
        self.send(encode(words))
        return self.read()

    def send(self, requests: bytes) -> None:
        # A node that refuses the client may have replied and closed already.
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(requests)

    def read(self) -> Any:
        """Returns the content of a bulk reply, a list for an array, or the whole line of any other."""
        line = self.replies.readline(LINE_MAX).strip()
        if not line:
            raise ConnectionError("the node closed the connection without a reply")
        kind, count = line[:1], line[1:]
        if kind not in b"+-:$*" or (kind in b"$*" and len(count) > COUNT_DIGITS_MAX):
            raise ConnectionError("the reply is not in the protocol of Redis")
        if kind in b"+-:" or not count.isdigit():
            return line
        if kind == b"*":
            return [self.read() for _ in range(int(count))]
        content = self.replies.read(int(count) + 2)
        if len(content) < int(count) + 2:
            raise ConnectionError("the node closed the connection during its reply")
        return content[:-2]
