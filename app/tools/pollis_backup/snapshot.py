"""Gets a snapshot from a node, as a replica does that wants no stream.

The snapshot must begin as soon as it is requested, because writes are paused until then.

- Redis and Valkey delay a diskless sync by seconds. So they are not offered one, and fork at once for a file.
- Pollis delays only a PSYNC, and without the offer it would keep the whole snapshot in memory. So it gets the offer, and SYNC.
"""
from __future__ import annotations

import os
import selectors
import time
import zlib
from collections.abc import Iterator
from typing import BinaryIO

from pollis_backup.files import CHUNK
from pollis_backup.shards import Info, Link
from pollis_client import LINE_MAX
from pollis_tool import checked

POLL_S = 0.005


class Snapshot:
    """link becomes the replica's connection. control is a second one to the same node."""

    def __init__(self, link: Link, control: Link) -> None:
        self.link, self.control = link, control
        self.is_pollis = "pollis_version" in control.info("server")
        self.reply = ""  # the last line of the node that was not empty
        self.size = self.crc32 = 0  # of the bytes so far
        link.ask("REPLCONF", "rdb-only", "1", *(["capa", "eof"] if self.is_pollis else []))

    def request(self) -> None:
        self.link.send(["SYNC"] if self.is_pollis else ["PSYNC", "?", "-1"])

    def read_line(self) -> None:
        """The node sends an empty line each second, until it has something to say."""
        with self.link.blamed():
            line = self.link.client.replies.readline(LINE_MAX)
            if not line:
                raise ConnectionError("it closed the connection before its snapshot")
            self.reply = checked(line.strip(), "SYNC") or self.reply

    def await_start(self, before: Info, deadline: float) -> bool:
        """Returns whether the snapshot has begun. With repl-diskless-sync no, Pollis shows that only in INFO."""
        with selectors.PollSelector() as selector:
            selector.register(self.link.client.socket, selectors.EVENT_READ)
            while not self.reply and time.monotonic() < deadline:
                if selector.select(POLL_S):
                    self.read_line()
                elif self.is_pollis and self.control.info("stats")["sync_full"] != before["sync_full"]:
                    return True
        return bool(self.reply)

    def read(self, most: int) -> bytes:
        with self.link.blamed():
            if chunk := self.link.client.replies.read1(most):
                return chunk
            raise ConnectionError("it closed the connection during its snapshot")

    def chunks(self) -> Iterator[bytes]:
        """The file is announced with its length, or with a mark that follows its end."""
        while not self.reply.startswith("$"):
            self.read_line()
        if self.reply.startswith("$EOF:"):
            mark, tail = self.reply.removeprefix("$EOF:").encode(), b""
            while tail != mark:
                data = tail + self.read(CHUNK)
                tail = data[-len(mark):]
                yield data[:-len(mark)]
        else:
            left = int(self.reply[1:])
            while left > 0:
                chunk = self.read(min(left, CHUNK))
                left -= len(chunk)
                yield chunk

    def download(self, file: BinaryIO) -> None:
        for chunk in self.chunks():
            file.write(chunk)
            self.crc32 = zlib.crc32(chunk, self.crc32)
            self.size += len(chunk)
        file.flush()
        os.fsync(file.fileno())
