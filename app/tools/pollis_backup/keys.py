"""Batches of key names. Python would take longer for each key than the nodes take to copy it, so these work on whole batches."""
from __future__ import annotations

import binascii
import functools
import io
import itertools
import operator
from collections.abc import Sequence
from dataclasses import dataclass

from pollis_client import encode
from pollis_tool import SLOT_COUNT


def slot_of(key: bytes) -> int:
    tag, is_closed, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and is_closed else key, 0) % SLOT_COUNT


@dataclass
class Keys:
    encoded: bytes  # bulk strings, as SCAN returns them and a command takes them
    count: int
    bounds: range = range(SLOT_COUNT)  # no key is of another slot

    @staticmethod
    def of(names: list[bytes]) -> Keys:
        return Keys(encode(names).partition(b"\n")[2], len(names))

    @functools.cached_property
    def names(self) -> list[bytes]:
        lines = self.encoded.split(b"\r\n")
        if len(lines) == 2 * self.count + 1:
            return lines[1::2]
        rest = io.BytesIO(self.encoded)  # some name has a line break
        return [rest.read(int(rest.readline()[1:]) + 2)[:-2] for _ in range(self.count)]

    def slots(self) -> list[int]:
        if b"{" in self.encoded:
            return list(map(slot_of, self.names))
        return list(map(operator.mod, map(binascii.crc_hqx, self.names, itertools.repeat(0)), itertools.repeat(SLOT_COUNT)))

    def request(self, *words: str | bytes) -> bytes:
        """Returns one command that ends with all keys."""
        return b"*%d\r\n%b%b" % (len(words) + self.count, encode(words).partition(b"\n")[2], self.encoded)

    def requests(self, before: Sequence[str], after: Sequence[str] = ()) -> bytes:
        """Returns a command for each key, with these words around it."""
        head, _, tail = encode([*before, "", *after]).partition(b"$0\r\n\r\n")
        if self.encoded.count(b"\r\n$") == self.count - 1:  # each of these begins a bulk string
            return head + self.encoded.replace(b"\r\n$", b"\r\n" + tail + head + b"$") + tail
        return b"".join(encode([*before, name, *after]) for name in self.names)
