#!/usr/bin/env -S PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3
"""Record what redis-server makes of streams: streams/redis-<version>.txt, read by tests/unit/app/db/cmd/values/test_stream.c.

    tests/golden/record_streams.py > tests/golden/streams/redis-7.0.15.txt

Each story begins with an empty server. Its lines are the commands that were sent, then the payload of DUMP s in hex: behind "=" if the commands
alone decide about every byte, behind "~" if somebody read the stream, whose times are in it. Nodes are not compressed (rdbcompression no).
"""
from __future__ import annotations

import pathlib
import socket
import subprocess
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / "diff"), str(TESTS)]

# pylint: disable=wrong-import-position
from wire import Wire, parse

NUMBERS = (0, 1, -1, 63, 64, 127, 128, 4095, 4096, -4096, -4097, 32767, 32768, -32769, 8388607, 8388608, -8388609, 2147483647, 2147483648,
           -2147483649, 9223372036854775807, -9223372036854775808)
MANY = ["CONFIG SET stream-node-max-entries 3", *(f"XADD s {i}-0 f {i}" for i in range(1, 301)), "XDEL s 8 9 100 101 102 299"]
STORIES = {
    "integers are kept as such": ["XADD s 1-1 f " + " f ".join(map(str, NUMBERS)), "XADD s 1-2 5 +5 05 5 007 -0"],
    "texts of all lengths": [*(f"XADD s {1 + size}-0 {'n' * size} {'v' * size}" for size in (1, 62, 63, 64, 126, 127, 128, 300)),
                             "XADD s 5000-0 long " + "x" * 4096],
    "names of an entry's own": ["XADD s 1-0 a 1 b 2", "XADD s 2-0 a 1 c 2", "XADD s 3-0 b 2 a 1", "XADD s 4-0 a 3", "XADD s 5-0 a 4 b 5"],
    "a sequence number below the node's": ["XADD s 1000-5 f1 v1", "XADD s 1000-6 f1 300", "XADD s 1001-0 f2 x f3 y", "XDEL s 1000-5"],
    "nodes of 100 entries": [f"XADD s {i}-0 f {i}" for i in range(1, 251)],
    "nodes of 4096 bytes": [f"XADD s {i}-0 f {'v' * 700}" for i in range(1, 20)],
    "deleted ones stay in their node": [*(f"XADD s {i}-0 f {i}" for i in range(1, 131)), "XDEL s 3 7 7 101 129", "XADD s 131-1 f last", "XDEL s 131-1"],
    "a node goes with its last entry": ["CONFIG SET stream-node-max-entries 3", *(f"XADD s {i}-0 f {i}" for i in range(1, 9)), "XDEL s 4 5 6"],
    "trimmed to a length": [*(f"XADD s {i}-0 f {i}" for i in range(1, 251)), "XTRIM s MAXLEN 120"],
    "trimmed by whole nodes": [*(f"XADD s {i}-0 f {i}" for i in range(1, 251)), "XTRIM s MAXLEN ~ 120"],
    "trimmed by ID": [*(f"XADD s {i}-0 f {i}" for i in range(1, 251)), "XTRIM s MINID 117", "XTRIM s MINID ~ 250"],
    "many nodes trimmed to the smaller part": [*MANY, "XTRIM s MAXLEN 100"],
    "many nodes trimmed to the greater part": [*MANY, "XTRIM s MAXLEN 200"],
    "many nodes trimmed by an early ID": [*MANY, "XTRIM s MINID 130"],
    "many nodes trimmed by a late ID": [*MANY, "XTRIM s MINID 280", "XADD s 400-0 f 400"],
    "many nodes, all trimmed": [*MANY, "XTRIM s MINID 1000", "XADD s 400-0 f 400"],
    "trimmed while added to": [*(f"XADD s MAXLEN 5 {i}-0 f {i}" for i in range(1, 30)), "XADD s MINID 27 40-* f 0"],
    "empty, with a past": ["XADD s 1-1 a 1", "XDEL s 1-1"],
    "never had an entry": ["XGROUP CREATE s g 5-5 MKSTREAM", "XGROUP DESTROY s g"],
    "numbers set by hand": ["XADD s 1-1 a 1", "XSETID s 18446744073709551615-9 ENTRIESADDED 9223372036854775807 MAXDELETEDID 70000-1"],
    "greatest IDs": ["XADD s 18446744073709551615-18446744073709551614 a 1", "XADD s 18446744073709551615-* a 2"],
    "groups without readers": ["XADD s 1-1 a 1", "XSETID s 1-1 ENTRIESADDED 70001", "XGROUP CREATE s b 0", "XGROUP CREATE s a $",
                               "XGROUP CREATE s c 9-9 ENTRIESREAD 70000"],
    "groups, consumers, pending ones": [
        *(f"XADD s {i}-0 f {i}" for i in range(1, 11)), "XGROUP CREATE s g1 0", "XGROUP CREATE s g2 3", "XREADGROUP GROUP g1 zoe COUNT 4 STREAMS s >",
        "XREADGROUP GROUP g1 amy COUNT 2 STREAMS s >", "XREADGROUP GROUP g2 amy STREAMS s >", "XGROUP CREATECONSUMER s g1 idle", "XACK s g1 2 5",
        "XCLAIM s g1 amy 0 3 RETRYCOUNT 300 TIME 1", "XDEL s 4"],
}


def words(args: str) -> list[bytes]:
    return [word.encode() for word in args.split(" ")]


def connect(port: int) -> Wire:
    deadline = time.monotonic() + 10
    while True:
        try:
            return Wire(("127.0.0.1", port))
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.01)


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        server = subprocess.Popen(["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", folder, "--save", "", "--rdbcompression", "no"],
                                  stdout=subprocess.DEVNULL)
        try:
            wire = connect(port)
            for name, commands in STORIES.items():
                print(f"# {name}")
                wire.call(b"FLUSHALL")
                wire.call(b"CONFIG", b"SET", b"stream-node-max-entries", b"100")
                for command in commands:
                    reply = wire.call(*words(command))
                    if reply[:1] == b"-":
                        sys.exit(f"{command}: {reply!r}")
                    print(command)
                was_read = any(command.startswith("XREADGROUP") for command in commands)
                print("~" if was_read else "=", parse(wire.call(b"DUMP", b"s"))[1].hex())
        finally:
            server.kill()
            server.wait()


if __name__ == "__main__":
    main()
