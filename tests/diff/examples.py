"""Replays the examples of known.py on the stock servers and the node."""
from __future__ import annotations

import functools
import shlex
from collections.abc import Sequence

import verdict
from compare import same
from known import Known
from lab import wait_until
from wire import Address, Wire, request

RESET = ("CONFIG SET maxmemory 0", "FLUSHALL", "SCRIPT FLUSH", "ACL LOG RESET")


def arguments(command: str) -> list[bytes]:
    return [argument.encode("latin-1") for argument in shlex.split(command.removeprefix("&"))]


def last_reply(address: Address, example: Sequence[str]) -> bytes:
    """Run an example on an emptied server."""
    first, second = Wire(address), Wire(address)
    for command in RESET:
        first.call(*arguments(command))
    wire, reply = first, b""
    for command in example:
        if command.startswith("&"):
            first.send(request(arguments(command)))
            wait_until(lambda: b"blocked_clients:1\r" in second.call(b"INFO", b"clients"),
                       f"{command} blocks")
            wire = second
        else:
            reply = wire.call(*arguments(command))
    if wire is second:
        reply = first.reply()
    first.close()
    second.close()
    return reply


def replay(entries: Sequence[Known], stocks: dict[str, Address], node: Address,
           differ: bool = True) -> int:
    """Print each entry with its replies. Return how many are not as `differ` expects."""
    wrong = 0
    for known in entries:
        theirs = {name: last_reply(address, known.example) for name, address in stocks.items()}
        ours = last_reply(node, known.example)
        compared = next((line for line in known.example if line[0] == "&"), known.example[-1])
        equal = functools.partial(same, arguments(compared))
        if verdict.passes(theirs, ours, equal) == differ:
            wrong += 1
            print("NO LONGER DIFFERS, move it to FIXED:" if differ else "DIFFERS AGAIN:", known.name)
        else:
            print("known:" if differ else "fixed:", known.name)
        for name, reply in {**theirs, "pollis": ours}.items():
            print(f"  {name:10} {reply[-120:]!r}", flush=True)
    return wrong
