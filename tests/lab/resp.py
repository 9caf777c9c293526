"""A minimal RESP client, and replies as they came."""
from __future__ import annotations

import contextlib
import os
import socket
import ssl
import struct
from collections.abc import Sequence
from typing import Any, ClassVar, Self

with contextlib.suppress(ImportError):  # scripts/bench works without it
    import redis

ANSWER_S = 20.0
CONNECT_S = 0.7  # or a quarter of a longer time limit: a lost SYN is sent again after a second


class Down(Exception):
    """No answer: refused, reset, closed or too late."""


class Refusal(Exception):
    """An error reply."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.kind = text.split(" ", 1)[0]


def is_loading(error: Exception) -> bool:
    """Returns whether this client or redis-py has raised the error for -LOADING."""
    if isinstance(error, Refusal):
        return error.kind == "LOADING"
    return isinstance(error, redis.BusyLoadingError)


def request(words: Sequence[object]) -> bytes:
    """One command as an array of bulk strings."""
    arguments = [word if isinstance(word, bytes | bytearray) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join([b"$%d\r\n%s\r\n" % (len(word), word) for word in arguments])


class Connection:
    """A RESP2 connection. Closing resets it, so that the kernel delivers no request later."""

    password: ClassVar[str | None] = None  # with which all connections of this process log in

    def __init__(self, address: tuple[str, int], seconds: float = ANSWER_S,
                 tls: ssl.SSLContext | None = None) -> None:
        self.buffer = b""
        try:
            self.socket = socket.create_connection(address, timeout=max(seconds / 4, CONNECT_S))
        except OSError as e:
            raise Down(str(e)) from e
        self.socket.settimeout(seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        try:
            self.socket = tls.wrap_socket(self.socket) if tls else self.socket
        except OSError as e:
            raise Down(str(e)) from e
        if self.password:
            self.call("AUTH", self.password)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.socket.close()

    def send(self, *commands: Sequence[object]) -> None:
        try:
            self.socket.sendall(b"".join(map(request, commands)))
        except OSError as e:
            raise Down(str(e)) from e

    def more(self) -> None:
        try:
            data = self.socket.recv(65536)
        except OSError as e:
            raise Down(str(e)) from e
        if not data:
            raise Down("closed")
        self.buffer += data

    def line(self) -> bytes:
        while (end := self.buffer.find(b"\r\n")) < 0:
            self.more()
        line, self.buffer = self.buffer[:end], self.buffer[end + 2:]
        return line

    def receive(self) -> Any:
        """A reply; an error is a Refusal as a value."""
        line = self.line()
        kind, rest = line[:1], line[1:]
        if kind == b"+":
            return rest
        if kind == b"-":
            return Refusal(rest.decode(errors="replace"))
        if kind == b":":
            return int(rest)
        if kind == b"*":
            return [self.receive() for _ in range(int(rest))]
        size = int(rest)
        if size < 0:
            return None
        while len(self.buffer) < size + 2:
            self.more()
        value, self.buffer = self.buffer[:size], self.buffer[size + 2:]
        return value

    def call(self, *words: object) -> Any:
        self.send(words)
        answer = self.receive()
        if isinstance(answer, Refusal):
            raise answer
        return answer


class LocalConnection(Connection):
    """The same through a Unix socket."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.buffer, self.socket = b"", socket.socket(socket.AF_UNIX)
        self.socket.settimeout(20)
        if self.socket.connect_ex(os.fspath(path)) != 0:
            self.close()
            raise Down(path)


def say(client: redis.Redis, words: str | list[str]) -> Any:
    """The reply without redis-py's conversions. A string is split into arguments at blanks."""
    connection = client.connection_pool.get_connection("_")
    try:
        connection.send_command(*(words.split() if isinstance(words, str) else words))
        return connection.read_response()
    except redis.ResponseError as error:
        return f"error: {error}"
    finally:
        client.connection_pool.release(connection)


def fields(info: str | bytes) -> dict[str, str]:
    """The reply to INFO or CLUSTER INFO as a dict."""
    text = info.decode() if isinstance(info, bytes) else info
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)
